//! `sdtd deploy`: makes the cluster what the inventory says, and proves that it works.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;

use sdtd_host::host_problems;
use sdtd_host::lock::ClusterLock;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, HostSummary, InstanceSummary, Problem, RunSummary};
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_plan::client_addresses::client_addresses;
use sdtd_plan::plan_text::{PlanDetail, changes_text, plan_text};
use sdtd_plan::planner::missing_marker_warnings;
use sdtd_plan_model::{ClusterView, Plan};
use sdtd_run::exec::ExecutionReport;
use sdtd_run::session::{
    DeployOptions, DriftPolicy, OutagePolicy, PackagePolicy, PreparedPlan, RecheckedPlan,
    ReplacedFiles, Request, RequestedAction,
};

use crate::report;

use super::history::TimingsArg;
use super::inventory_edit::InventoryEdit;
use super::plan::SavedPlan;
use super::roll_args::RollArgs;
use super::setup::{self, CommandRun, UnreachablePolicy};
use super::{GlobalArgs, InventoryArg};

/// The headline of a run whose plan was refused.
const REFUSED: &str = "the plan was refused; nothing was changed";
/// The headline of a run that the user declined, or that could not begin.
const UNCHANGED: &str = "nothing was changed";
/// The headline of a run for which no plan could be made.
pub(super) const NO_PLAN: &str = "no plan could be made; nothing was changed";

/// How often a run plans again because the hosts changed. One more change ends it.
const MAX_REPLANS: u32 = 3;

/// Arguments of `sdtd deploy`: a saved plan, instances to reinitialize, comparing packages, rolling options, timings.
#[derive(Debug, Args)]
pub struct DeployArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Apply a plan that was saved with `plan --out`, exactly as it is.
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// Start an instance with empty data because its data are lost (may be repeated). Refused if the service can
    /// tell that the other instances lack some of them.
    #[arg(long, value_name = "INSTANCE")]
    reinitialize: Vec<InstanceId>,
    /// Delete the data of a service or an app that is no longer in the inventory, or that leaves a
    /// host on which it has data of its own (may be repeated). Without this, such data are never deleted.
    #[arg(long, value_name = "SERVICE")]
    delete_data: Vec<ServiceName>,
    /// Compare every file of the installed packages with the original, and send damaged packages again.
    #[arg(long)]
    deep: bool,
    #[command(flatten)]
    roll: RollArgs,
    #[command(flatten)]
    timings: TimingsArg,
}

/// Runs `sdtd deploy`: asks the user, changes the hosts as the inventory or a saved plan says, and verifies them.
///
/// # Errors
/// As the exit codes tell.
pub(crate) async fn run_deploy_command(
    global: &GlobalArgs,
    args: &DeployArgs,
) -> Result<(), CommandFailure> {
    let saved = args
        .plan
        .as_deref()
        .map(super::plan::load_saved_plan)
        .transpose()?;
    let opened = setup::open_inventory(global, &args.inventory)?;
    let run = setup::begin_run(global, opened, "deploy", UnreachablePolicy::OutOfReach).await?;
    let request = args.roll.request(RequestedAction::Deploy(DeployOptions {
        instances_to_reinitialize: args.reinitialize.iter().cloned().collect(),
        data_to_delete: args.delete_data.iter().cloned().collect(),
        verifies_packages: args.deep,
    }));
    let Some(saved) = saved else {
        return apply_request(global, run, request.into(), &args.timings).await;
    };
    let log = run.log_file();
    let done = apply_saved_plan(global, run, &request, saved).await;
    args.timings.show_after_run(global, &log, done)
}

/// A change that a command asks for: the request to plan for the cluster, and an optional edit of the inventory file.
pub struct RequestedChange {
    /// The action to plan, with its options.
    pub request: Request,
    /// The edit that is written once the user agrees; `None` leaves the file as it is.
    pub edit: Option<InventoryEdit>,
}

impl From<Request> for RequestedChange {
    /// Wraps a request as a change that does not edit the inventory file.
    fn from(request: Request) -> Self {
        let edit = None;
        Self { request, edit }
    }
}

/// Plans a request, asks the user, writes the edited inventory, applies and verifies the plan, and ends the run.
///
/// # Errors
/// As the exit codes tell; nothing is written unless the user agrees.
pub(crate) async fn apply_request(
    global: &GlobalArgs,
    mut run: CommandRun,
    change: RequestedChange,
    timings: &TimingsArg,
) -> Result<(), CommandFailure> {
    let RequestedChange { request, edit } = change;
    let log = run.log_file();
    let done = match run
        .session
        .prepare_plan(&request, PackagePolicy::Fetch)
        .await
    {
        Ok(planned) => confirm_and_apply_plan(global, run, planned, edit).await,
        Err(failure) => Err(run.end_with_failure(Some(failure), NO_PLAN).await),
    };
    timings.show_after_run(global, &log, done)
}

/// Asks the user and applies a saved plan. Refuses it if the hosts or the inventory have changed since.
async fn apply_saved_plan(
    global: &GlobalArgs,
    mut run: CommandRun,
    request: &Request,
    saved: SavedPlan,
) -> Result<(), CommandFailure> {
    let package_policy = if saved.is_masked {
        PackagePolicy::Fetch
    } else {
        PackagePolicy::OnlyName
    };
    let planned = run.session.prepare_plan(request, package_policy).await;
    let planned = match planned {
        Ok(planned) => planned,
        Err(failure) => return Err(run.end_with_failure(Some(failure), NO_PLAN).await),
    };
    if !saved.is_still_valid(&planned.plan) {
        let problem = Problem::new(
            ErrorCode::PlanOutdated,
            "the cluster or the inventory has changed since the plan was saved",
        );
        let failure = CommandFailure::new(
            FailureKind::Refused,
            problem.with_help("make a new plan with `sdtd plan --out`"),
        );
        let headline = "the saved plan was refused; nothing was changed";
        return Err(run.end_with_failure(Some(failure), headline).await);
    }
    let planned = PreparedPlan {
        plan: if saved.is_masked {
            planned.plan
        } else {
            saved.plan
        },
        files: saved.files,
        on_drift: DriftPolicy::Refuse,
        ..planned
    };
    confirm_and_apply_plan(global, run, planned, None).await
}

/// The last action of a run, after its plan was applied: verify the cluster, show its instances, or nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FollowUpAction {
    /// Verify the cluster and plan again: the new plan must be empty.
    VerifyAndPlan,
    /// Verify the cluster only, since the inventory may differ from what was restored.
    Verify,
    /// Show the state of the instances.
    ShowInstances,
    /// Nothing: the request starts no instances.
    Nothing,
}

impl FollowUpAction {
    /// Returns what follows once this request is applied: verify the cluster, show its instances, or nothing.
    fn of_request(request: &Request) -> Self {
        match request.action {
            RequestedAction::Rollback => Self::Verify,
            RequestedAction::Start(_) | RequestedAction::Restart(_) => Self::ShowInstances,
            RequestedAction::Stop(_)
            | RequestedAction::Destroy(_)
            | RequestedAction::FixHosts
            | RequestedAction::AddSudoersRules(_)
            | RequestedAction::ChangeJob { .. } => Self::Nothing,
            _ => Self::VerifyAndPlan,
        }
    }

    /// Whether the cluster must be verified after the plan was applied.
    fn requires_verification(self) -> bool {
        matches!(self, Self::VerifyAndPlan | Self::Verify)
    }
}

/// Shows a plan, asks the user, writes `edit` and applies the plan under the lock, verifies if needed, ends the run.
/// Starts, restarts, stops, removals and preflight fixes are not verified.
///
/// # Errors
/// As the exit codes tell.
pub(crate) async fn confirm_and_apply_plan(
    global: &GlobalArgs,
    mut run: CommandRun,
    planned: PreparedPlan,
    edit: Option<InventoryEdit>,
) -> Result<(), CommandFailure> {
    let follow_up = FollowUpAction::of_request(&planned.request);
    let (planned, lock) =
        match confirm_plan_and_lock(global, &mut run, planned, edit.as_ref()).await {
            Ok(agreed) => agreed,
            Err((failure, headline)) => {
                return Err(run.end_with_failure(Some(failure), headline).await);
            }
        };
    if follow_up == FollowUpAction::VerifyAndPlan {
        setup::remember_inventory(&run.dirs, &run.path);
    }
    let PreparedPlan {
        plan,
        files,
        missing,
        lost,
        ..
    } = planned;
    let skipped = SkippedHosts {
        hosts: host_problems(&missing),
        lost,
    };
    let Some(lock) = lock else {
        return finish_unchanged(run, plan, follow_up, skipped).await;
    };
    let (view, left) = (plan.view.clone(), plan.left.clone());
    if follow_up.requires_verification() {
        run.verification_state().set_pending();
    }
    let replaced = ReplacedFiles::of_plan(&plan);
    let mut applied = run.session.execute_plan(plan, files).await;
    applied.general.extend(lock.loss_reason());
    let rollback = match (follow_up, lock.loss_reason()) {
        (FollowUpAction::VerifyAndPlan, None) => {
            roll_back_failed_services(&run, &replaced, &mut applied).await
        }
        _ => None,
    };
    if !applied.is_complete() {
        lock.release().await;
        return Err(fail_run(run, applied, skipped, rollback).await);
    }

    // Still under the lock: a run that waits for it would change what is being verified.
    let verified = match follow_up.requires_verification() {
        true => Some(verify_despite_skipped_hosts(&run, &view, follow_up, &skipped).await),
        false => None,
    };
    lock.release().await;

    let mut summary = RunSummary {
        hosts: host_summaries(&applied),
        ..RunSummary::default()
    };
    if let Some(verified) = verified {
        match verified {
            Ok(Some(instances)) => summary.instances = instances,
            Ok(None) => {
                "changed, but not verified".clone_into(&mut summary.headline);
                return skipped.finish_run(run, summary).await;
            }
            Err((failure, headline)) => {
                return Err(run.end_with_failure(Some(failure), headline).await);
            }
        }
        let (headline, next) = match follow_up {
            FollowUpAction::Verify => ("rolled back and verified", "sdtd plan"),
            _ => ("deployed and verified", "sdtd status"),
        };
        headline.clone_into(&mut summary.headline);
        summary.addresses = client_addresses(&run.session.cluster, &run.session.catalog, &view);
        summary.next = next_steps(follow_up, left);
        summary.next.push(format!("{next} {}", run.path.display()));
    } else {
        "done".clone_into(&mut summary.headline);
    }
    if follow_up == FollowUpAction::ShowInstances {
        summary.instances = super::status::instance_summaries(&run.session.create_prober(view))
            .await
            .0;
    }
    skipped.finish_run(run, summary).await
}

/// Has the user confirm a plan, locks, writes `edit`; returns the final plan and the lock (`None` if nothing to do).
/// Checks the plan for outages first, and saves new secrets last. If the hosts have changed, it plans and asks again.
/// An error comes with the headline for the run's summary.
async fn confirm_plan_and_lock(
    global: &GlobalArgs,
    run: &mut CommandRun,
    mut planned: PreparedPlan,
    edit: Option<&InventoryEdit>,
) -> Result<(PreparedPlan, Option<ClusterLock>), (CommandFailure, &'static str)> {
    let mut replaced = 0;
    loop {
        let warnings = warn_or_refuse_outage(global, run, &planned).await;
        let warnings = warnings.map_err(|failure| (failure, REFUSED))?;
        planned.plan.warnings.extend(warnings);
        emit_plan(global, run, &planned.plan, edit);
        if planned.plan.is_empty() && edit.is_none() {
            return Ok((planned, None));
        }
        let lock = ask_and_lock(global, run, &planned.request).await;
        let lock = lock.map_err(|failure| (failure, UNCHANGED))?;
        let failure = match run.session.recheck_plan(planned).await {
            Ok(RecheckedPlan::Replaced { by, changes }) => {
                lock.release().await;
                let cause = format!(
                    "the hosts have changed since the plan was made: {}",
                    changes.join("; ")
                );
                let problem = Problem::new(ErrorCode::PlanOutdated, cause);
                run.events
                    .emit_warning(problem.with_help("the new plan is below"));
                planned = by;
                replaced += 1;
                if replaced == MAX_REPLANS {
                    planned.on_drift = DriftPolicy::Refuse;
                }
                continue;
            }
            Ok(RecheckedPlan::Valid(planned)) => match run
                .save_secrets()
                .and_then(|()| edit.map_or(Ok(()), InventoryEdit::write))
            {
                Ok(()) => return Ok((planned, Some(lock))),
                Err(failure) => failure,
            },
            Err(failure) => failure,
        };
        lock.release().await;
        return Err((failure, UNCHANGED));
    }
}

/// Emits the event that shows the user a plan's changes, preceded by the diff of the inventory edit, if any.
fn emit_plan(
    global: &GlobalArgs,
    run: &CommandRun,
    plan: &Plan,
    inventory_edit: Option<&InventoryEdit>,
) {
    let detail = if global.verbose {
        PlanDetail::Full
    } else {
        PlanDetail::Usual
    };
    run.events.emit(EventKind::Planned {
        text: plan_with_edit(inventory_edit, &changes_text(plan, detail)),
        steps: plan.step_count(),
        unchanged: plan.unchanged,
    });
}

/// Asks the user whether to go on, then acquires the cluster's lock. Fails if the user says no.
/// To remove the cluster, the user must type its name.
async fn ask_and_lock(
    global: &GlobalArgs,
    run: &CommandRun,
    request: &Request,
) -> Result<ClusterLock, CommandFailure> {
    if matches!(request.action, RequestedAction::Destroy(_)) {
        let no_terminal_error =
            "deleting the cluster needs your confirmation, and there is no terminal to ask on";
        let consequence = "All of the above will be deleted.";
        confirm_by_name(global, run, no_terminal_error, consequence).await?;
    } else {
        ask_to_continue(global, run).await?;
    }
    run.acquire_lock(global).await
}

/// Ends a run whose plan is empty, first verifying an unverified earlier deploy; fails if hosts were skipped.
/// Only `VerifyAndPlan` verifies.
async fn finish_unchanged(
    run: CommandRun,
    plan: Plan,
    follow_up: FollowUpAction,
    skipped: SkippedHosts,
) -> Result<(), CommandFailure> {
    let things = format!("{} items are up to date", plan.unchanged);
    let mut summary = RunSummary {
        headline: format!("no changes: {things}"),
        ..RunSummary::default()
    };
    if follow_up == FollowUpAction::VerifyAndPlan {
        summary.addresses =
            client_addresses(&run.session.cluster, &run.session.catalog, &plan.view);
    }
    if follow_up == FollowUpAction::VerifyAndPlan && run.verification_state().is_pending() {
        let why = "the last change was not verified; verifying it now";
        run.events
            .emit_warning(Problem::new(ErrorCode::VerificationPending, why));
        match verify_despite_skipped_hosts(&run, &plan.view, follow_up, &skipped).await {
            Ok(Some(instances)) => {
                summary.instances = instances;
                summary.headline = format!("no changes, verified: {things}");
            }
            Ok(None) => {}
            Err((failure, _)) => {
                let headline = "no changes, but the verification failed";
                return Err(run.end_with_failure(Some(failure), headline).await);
            }
        }
    }
    skipped.finish_run(run, summary).await
}

/// Checks the live cluster for outages a plan would cause; returns warnings, or fails if the user can't accept them.
/// An outage is accepted with `--accept-unavailable` or by confirming the plan; some are always refused.
async fn warn_or_refuse_outage(
    global: &GlobalArgs,
    run: &CommandRun,
    planned: &PreparedPlan,
) -> Result<Vec<Problem>, CommandFailure> {
    let request = &planned.request;
    if FollowUpAction::of_request(request) == FollowUpAction::Nothing {
        return Ok(Vec::new());
    }
    let is_asked = !global.yes && report::can_confirm();
    let policy = match request.accepts_outage || is_asked {
        true => OutagePolicy::Warn,
        false => OutagePolicy::Refuse,
    };
    let session = &run.session;
    session
        .check_outage(&planned.plan, &planned.facts, policy)
        .await
}

/// Returns the plan's text, preceded by the inventory's lines that will change.
fn plan_with_edit(inventory_edit: Option<&InventoryEdit>, plan: &str) -> String {
    let before = |inventory_edit: &InventoryEdit| {
        format!(
            "{}\n{}\n",
            inventory_edit.path.display(),
            inventory_edit.diff
        )
    };
    format!("{}{plan}", inventory_edit.map(before).unwrap_or_default())
}

/// Returns advice for after a run: the changes that the plan left out, or to correct the inventory after a rollback.
fn next_steps(follow_up: FollowUpAction, left: Vec<Problem>) -> Vec<String> {
    if follow_up == FollowUpAction::Verify {
        let again = "correct the inventory: the next `sdtd deploy` applies it again";
        return vec![again.to_owned()];
    }
    let line = |left: Problem| match left.help {
        Some(help) => format!("{}; {help}", left.cause),
        None => left.cause,
    };
    left.into_iter().map(line).collect()
}

/// The hosts that a run skipped because they were unreachable, each with its error.
struct SkippedHosts {
    /// Hosts of the inventory.
    hosts: Vec<Problem>,
    /// Hosts that the inventory no longer lists.
    lost: Vec<Problem>,
}

impl SkippedHosts {
    /// Whether no host was skipped.
    fn is_empty(&self) -> bool {
        self.hosts.is_empty() && self.lost.is_empty()
    }

    /// Returns the problems of all skipped hosts.
    fn into_problems(self) -> Vec<Problem> {
        self.hosts.into_iter().chain(self.lost).collect()
    }

    /// Reports the summary and closes the run; if hosts were skipped, it adds them to the summary and fails.
    async fn finish_run(
        self,
        run: CommandRun,
        mut summary: RunSummary,
    ) -> Result<(), CommandFailure> {
        if self.is_empty() {
            run.finish_with_summary(summary).await;
            return Ok(());
        }
        let count = report::count_noun(self.hosts.len() + self.lost.len(), "host");
        let headline = format!(
            "{count} unreachable and skipped; other hosts: {}",
            summary.headline
        );
        summary.exit = FailureKind::Unreachable.exit_code();
        summary.headline = headline;
        let again = (!self.hosts.is_empty())
            .then_some("run the same command again once all hosts are reachable");
        summary.next = again.into_iter().map(str::to_owned).collect();
        summary.problems = self.into_problems();
        run.finish_with_summary(summary).await;
        Err(CommandFailure {
            kind: FailureKind::Unreachable,
            problems: Vec::new(),
        })
    }
}

/// Verifies the cluster and returns the instances' states; if checks fail while hosts are skipped, `Ok(None)`.
/// Only a success clears the pending verification. An error comes with the headline for the run's summary.
async fn verify_despite_skipped_hosts(
    run: &CommandRun,
    view: &ClusterView,
    follow_up: FollowUpAction,
    skipped: &SkippedHosts,
) -> Result<Option<Vec<InstanceSummary>>, (CommandFailure, &'static str)> {
    let verified = tokio::select! {
        verified = verify_result(run, view, follow_up) => verified,
        () = run.session.stop.wait_until_requested() => {
            let problem = Problem::new(ErrorCode::Interrupted, "the verification was interrupted");
            let failure = CommandFailure::new(FailureKind::Interrupted, problem.with_help("run `sdtd verify`"));
            Err((failure, "deployed, but not verified"))
        }
    };
    match verified {
        Ok(instances) => {
            run.verification_state().clear_pending();
            Ok(Some(instances))
        }
        Err((failure, _)) if failure.kind == FailureKind::Unverified && !skipped.is_empty() => {
            Ok(None)
        }
        Err(failed) => Err(failed),
    }
}

/// Verifies the cluster and, except after a rollback, that a new plan is empty; returns the instances' states.
/// An error comes with the headline for the run's summary.
async fn verify_result(
    run: &CommandRun,
    view: &ClusterView,
    follow_up: FollowUpAction,
) -> Result<Vec<InstanceSummary>, (CommandFailure, &'static str)> {
    run.events.emit_phase("verify");
    let prober = run.session.create_prober(view.clone());
    let verified = super::verify::verify_cluster(&prober, &run.events);
    let instances = super::status::instance_summaries(&prober);
    let (is_verified, left, (instances, are_healthy)) =
        tokio::join!(verified, find_remaining_changes(run, follow_up), instances);
    if !is_verified {
        let failure = CommandFailure {
            kind: FailureKind::Unverified,
            problems: Vec::new(),
        };
        return Err((failure, "deployed, but the verification failed"));
    }
    let unstable = "deployed and verified, but a second plan found changes";
    match left {
        // They were asked while the verification still waited for them.
        Ok(None) if !are_healthy => Ok(super::status::instance_summaries(&prober).await.0),
        Ok(None) => Ok(instances),
        Ok(Some(left)) => {
            let text = plan_text(&left, PlanDetail::Steps);
            let problem = Problem::new(
                ErrorCode::PlanNotStable,
                format!("a second plan right after the deployment is not empty:\n{text}"),
            )
            .with_help(
                "another program changes what sdtd writes; `sdtd plan` shows the differences",
            );
            Err((CommandFailure::new(FailureKind::Failed, problem), unstable))
        }
        Err(failure) => Err((
            failure,
            "deployed and verified, but a second plan could not be made",
        )),
    }
}

/// Plans again after a deploy and returns the changes still left; `None` if there are none, or after a rollback.
/// It also warns of missing data markers.
async fn find_remaining_changes(
    run: &CommandRun,
    follow_up: FollowUpAction,
) -> Result<Option<Plan>, CommandFailure> {
    if follow_up == FollowUpAction::Verify {
        return Ok(None);
    }
    let mut session = run.session.without_events();
    let again = session
        .prepare_plan(&Request::default(), PackagePolicy::OnlyName)
        .await?;
    for warning in missing_marker_warnings(session.plan_input(&again.facts)) {
        run.events.emit_warning(warning);
    }
    Ok((!again.plan.is_empty()).then_some(again.plan))
}

/// Asks the user whether to go on; fails if the answer is no or there is no terminal. `--yes` skips this.
///
/// # Errors
/// When the user says no, or nobody is there to answer.
pub(crate) async fn ask_to_continue(
    global: &GlobalArgs,
    run: &CommandRun,
) -> Result<(), CommandFailure> {
    if global.yes {
        return Ok(());
    }
    run.events.flush().await;
    if !report::can_confirm() {
        let problem = Problem::new(
            ErrorCode::NotConfirmed,
            "the plan needs your confirmation, and there is no terminal to ask on",
        );
        return Err(CommandFailure::new(
            FailureKind::Usage,
            problem.with_help("add `--yes` to confirm it in advance"),
        ));
    }
    let ask = || report::ask_yes("Continue?");
    match run.screen.suspend(ask) {
        Ok(true) => Ok(()),
        Ok(false) => Err(CommandFailure {
            kind: FailureKind::Usage,
            problems: Vec::new(),
        }),
        Err(e) => Err(CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::NotConfirmed,
            e.to_string(),
        )),
    }
}

/// Asks the user to type the cluster's name, and fails if the answer differs. With `--yes` it does not ask.
/// `no_terminal_error` is the error's text if there is no terminal; `consequence` says what will happen.
///
/// # Errors
/// When another name is typed, or nobody is there to answer.
pub(super) async fn confirm_by_name(
    global: &GlobalArgs,
    run: &CommandRun,
    no_terminal_error: &str,
    consequence: &str,
) -> Result<(), CommandFailure> {
    if global.yes {
        return Ok(());
    }
    run.events.flush().await;
    if !report::can_confirm() {
        let problem = Problem::new(ErrorCode::NotConfirmed, no_terminal_error)
            .with_help("add `--yes` to confirm it in advance");
        return Err(CommandFailure::new(FailureKind::Usage, problem));
    }
    let name = run.session.cluster.name.to_string();
    let question = format!("{consequence} Type the cluster's name to confirm ({name}): ");
    let answer = run
        .screen
        .suspend(|| report::ask_line(&question))
        .unwrap_or_default();
    match answer == name {
        true => Ok(()),
        false => Err(CommandFailure {
            kind: FailureKind::Usage,
            problems: Vec::new(),
        }),
    }
}

/// Rolls back failed services that have automatic rollback; returns a headline on the outcome, `None` if not tried.
/// What fails in the rollback is added to `applied`. Nothing is rolled back after an interruption.
async fn roll_back_failed_services(
    run: &CommandRun,
    replaced: &ReplacedFiles,
    applied: &mut ExecutionReport,
) -> Option<String> {
    let services = run.session.services_to_roll_back(replaced, applied);
    if services.is_empty() || applied.interrupted {
        return None;
    }
    let outcome = match run.session.roll_back_services(&services, replaced).await {
        Ok(Some(report)) if report.is_complete() => "and the earlier version runs again",
        Ok(None) => "and there was nothing to roll back",
        Ok(Some(report)) => {
            for (host, problems) in report.failed {
                applied.failed.entry(host).or_default().extend(problems);
            }
            applied.general.extend(report.general);
            "and the rollback did not succeed either"
        }
        Err(failure) => {
            applied.general.extend(failure.problems);
            "and it could not be rolled back"
        }
    };
    let names: Vec<&str> = services.iter().map(ServiceName::as_str).collect();
    Some(format!(
        "the change of {} failed, {outcome}",
        names.join(" and ")
    ))
}

/// Ends a run whose plan was not completely applied: reports the failures of each host, and returns the error.
/// The outcome of a `rollback` replaces the usual headline.
async fn fail_run(
    run: CommandRun,
    applied: ExecutionReport,
    skipped: SkippedHosts,
    rollback: Option<String>,
) -> CommandFailure {
    let (kind, headline) = if applied.interrupted {
        (
            FailureKind::Interrupted,
            "interrupted; steps that had begun were finished",
        )
    } else if skipped.is_empty() && applied.lost.is_empty() {
        (FailureKind::Failed, "not all steps were done")
    } else {
        (
            FailureKind::Unreachable,
            "not all steps were done: hosts are unreachable",
        )
    };
    let summary = RunSummary {
        exit: kind.exit_code(),
        headline: rollback.unwrap_or_else(|| headline.to_owned()),
        hosts: host_summaries(&applied),
        next: vec![help_for_failed_run(&applied).to_owned()],
        problems: applied
            .general
            .into_iter()
            .chain(skipped.into_problems())
            .collect(),
        ..RunSummary::default()
    };
    run.finish_with_summary(summary).await;
    CommandFailure {
        kind,
        problems: Vec::new(),
    }
}

/// Returns the advice after a failed run: repeat the command, or fix what failed first.
fn help_for_failed_run(applied: &ExecutionReport) -> &'static str {
    if applied.interrupted || (applied.needs_repair.is_empty() && applied.general.is_empty()) {
        "run the same command again: it continues from here"
    } else {
        "correct what failed, then run the same command again: it continues from here"
    }
}

/// Counts the changes and lists the failures of each host.
fn host_summaries(applied: &ExecutionReport) -> Vec<HostSummary> {
    let mut hosts: BTreeMap<_, HostSummary> = BTreeMap::new();
    let empty = |host: &sdtd_model::id::HostName| HostSummary {
        host: host.clone(),
        changed: 0,
        failed: Vec::new(),
    };
    for (host, changed) in &applied.changed {
        hosts
            .entry(host.clone())
            .or_insert_with(|| empty(host))
            .changed += changed;
    }
    for (host, failed) in &applied.failed {
        hosts
            .entry(host.clone())
            .or_insert_with(|| empty(host))
            .failed
            .extend(failed.clone());
    }
    hosts.into_values().collect()
}
