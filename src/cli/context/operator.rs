//! The operator of a command: a person at a terminal, the dashboard, or `--yes`.

use async_trait::async_trait;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Problem};
use sdtd_plan::changes_text;
use sdtd_plan_model::Plan;
use sdtd_run::OperatorError;
use sdtd_run::apply::{Answer, Confirmation, Operator};
use sdtd_security::ClusterSecrets;

use crate::cli::args::global::GlobalArgs;
use crate::cli::error::{CommandError, CommandResult};
use crate::report;

use super::inventory_edit::InventoryEdit;
use super::last_inventory::remember_inventory;
use super::run::CommandRun;
use super::trust::FolderTrust;

/// Shows plans through a run's reporters, and asks on its standard input.
pub struct CommandOperator<'a> {
    pub global: &'a GlobalArgs,
    pub run: &'a CommandRun,
    /// The inventory edit to write after confirmation.
    pub edit: Option<InventoryEdit>,
    /// Whether this inventory becomes the default for later commands.
    pub remembers_inventory: bool,
}

#[async_trait(?Send)]
impl Operator for CommandOperator<'_> {
    fn show_plan(&mut self, plan: &Plan) {
        let mut text = changes_text(plan, self.global.plan_detail());
        if let Some(edit) = &self.edit {
            text = format!("{}\n{}\n{text}", edit.path.display(), edit.diff);
        }
        self.run.events.emit(EventKind::Planned {
            text,
            steps: plan.step_count(),
            unchanged: plan.unchanged,
        });

        // `commit` is not called for an empty plan, so remember the inventory here.
        if plan.is_empty() && self.edit.is_none() {
            self.remember_inventory();
        }
    }

    fn reads_warnings(&self) -> bool {
        !self.global.yes && report::can_confirm()
    }

    fn has_edit(&self) -> bool {
        self.edit.is_some()
    }

    async fn confirm(&mut self, confirmation: Confirmation) -> Result<Answer, OperatorError> {
        let answer = match confirmation {
            Confirmation::Plan => ask_yes_or_no(self.global, self.run).await?,
            Confirmation::Undoing => {
                let consequence = "This undoes a deploy that your inventory has not seen.";
                ask_for_name(self.global, self.run, "undoing a deploy", consequence).await?
            }
            Confirmation::Destruction => {
                let consequence = "All of the above will be deleted.";
                ask_for_name(self.global, self.run, "deleting the cluster", consequence).await?
            }
        };
        if answer == Answer::Yes {
            self.run.handle_terminations();
        }
        Ok(answer)
    }

    fn commit(&mut self, secrets: &ClusterSecrets) -> Result<(), OperatorError> {
        self.run.save_secrets(secrets)?;
        if let Some(edit) = self.edit.take() {
            edit.write()?;
        }
        FolderTrust::new(self.global, &self.run.dirs, &self.run.path)
            .allow_local_roots(&self.run.session.inventory);
        self.remember_inventory();
        Ok(())
    }
}

impl CommandOperator<'_> {
    fn remember_inventory(&self) {
        if self.remembers_inventory {
            remember_inventory(&self.run.dirs, &self.run.path);
        }
    }
}

/// Asks the user whether to go on, unless `--yes` has answered that.
///
/// # Errors
/// When the user says no, or nobody is there to answer.
pub async fn ask_to_continue(global: &GlobalArgs, run: &CommandRun) -> CommandResult {
    require_yes(ask_yes_or_no(global, run).await?)
}

/// Has the user type the cluster's name, unless `--yes` is given. `action` is a phrase such as
/// "replacing data", and `consequence` a sentence.
///
/// # Errors
/// When another name is typed, or nobody is there to answer.
pub async fn confirm_by_name(
    global: &GlobalArgs,
    run: &CommandRun,
    action: &str,
    consequence: &str,
) -> CommandResult {
    require_yes(ask_for_name(global, run, action, consequence).await?)
}

fn require_yes(answer: Answer) -> CommandResult {
    match answer {
        Answer::Yes => Ok(()),
        Answer::No => Err(CommandError::Declined),
    }
}

async fn ask_yes_or_no(global: &GlobalArgs, run: &CommandRun) -> Result<Answer, CommandFailure> {
    if global.yes {
        return Ok(Answer::Yes);
    }
    prepare_question(run, "the plan").await?;

    match run.screen.suspend(|| report::ask_yes("Continue?")) {
        Ok(true) => Ok(Answer::Yes),
        Ok(false) => Ok(Answer::No),
        Err(error) => Err(CommandFailure::from_error(
            FailureKind::Usage,
            ErrorCode::NotConfirmed,
            error,
        )),
    }
}

async fn ask_for_name(
    global: &GlobalArgs,
    run: &CommandRun,
    action: &str,
    consequence: &str,
) -> Result<Answer, CommandFailure> {
    if global.yes {
        return Ok(Answer::Yes);
    }
    prepare_question(run, action).await?;

    let name = run.session.inventory.name.as_str();
    let question = format!("{consequence} Type the cluster's name to confirm ({name}): ");
    match run.screen.suspend(|| report::ask_line(&question)) {
        Ok(typed) if typed == name => Ok(Answer::Yes),
        _ => Ok(Answer::No),
    }
}

/// Flushes the run's output, so that it precedes the prompt. Fails if nobody can answer.
async fn prepare_question(run: &CommandRun, subject: &str) -> Result<(), CommandFailure> {
    run.events.flush().await;
    if report::can_confirm() {
        return Ok(());
    }

    let cause = format!("{subject} needs your confirmation, and there is no terminal to ask on");
    let problem = Problem::new(ErrorCode::NotConfirmed, cause)
        .with_help("add `--yes` to confirm it in advance");
    Err(CommandFailure::new(FailureKind::Usage, problem))
}
