//! `sdtd plan`: what deploy would do, and why.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use serde::{Deserialize, Serialize};

use crate::failure::{CommandFailure, FailureKind};
use sdtd_inventory::FindingSeverity;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_plan::{
    PlanDetail, assumed_board_facts, mask_plan, memory_text, plan_of_facts, plan_text,
};
use sdtd_plan_model::{Plan, Step};
use sdtd_run::prepare::{
    DeployOptions, OutagePolicy, PackagePolicy, PreparedPlan, Request, RequestedAction,
    check_outage, prepare_plan,
};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::args::roll::AcceptLossArg;
use crate::cli::context::inventory::{OpenedInventory, open_inventory, open_inventory_offline};
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::{UnreachablePolicy, fail_if_hosts_are_missing};
use crate::cli::error::{CommandError, CommandResult};
use crate::cli::output::output_error;
use crate::report::{SecretMask, standard_output};

#[derive(Debug, Args)]
pub struct PlanArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Exit with code 10 if anything would change.
    #[arg(long)]
    check: bool,
    /// Save the plan to a file for `deploy --plan FILE`.
    #[arg(long, value_name = "FILE", conflicts_with = "offline")]
    out: Option<PathBuf>,
    /// Start an instance empty, because its data are lost or damaged (may be repeated).
    #[arg(long, value_name = "INSTANCE", conflicts_with = "offline")]
    reinitialize: Vec<InstanceId>,
    #[command(flatten)]
    loss: AcceptLossArg,
    /// Delete the data of a service or an app that leaves the inventory or a host (may be repeated).
    #[arg(long, value_name = "SERVICE", conflicts_with = "offline")]
    delete_data: Vec<ServiceName>,
    /// Compare every file of the installed packages with the original.
    #[arg(long)]
    deep: bool,
    /// Contact no host: check the inventory and plan with assumed host facts.
    #[arg(long)]
    offline: bool,
}

/// The part of a saved plan that contains its format version.
#[derive(Deserialize)]
struct SavedPlanFormat {
    plan: PlanFormat,
}

/// Only the format's number, which can be parsed whatever the other fields are.
#[derive(Deserialize)]
struct PlanFormat {
    format: u32,
}

/// The content of a file that `sdtd plan --out` writes: a plan, and the paths of its packages.
#[derive(Serialize, Deserialize)]
pub struct SavedPlan {
    /// The plan that `sdtd plan --out` saved.
    pub plan: Plan,
    /// The paths of the packages that the plan sends, by SHA-256.
    pub files: BTreeMap<String, PathBuf>,
    /// Whether secrets in the plan are masked. A masked plan is recomputed from the same basis when
    /// it is applied.
    #[serde(default)]
    pub is_masked: bool,
}

impl SavedPlan {
    /// Creates the saved form of a plan, in which all secrets are masked.
    fn without_secrets(plan: &Plan, files: BTreeMap<String, PathBuf>) -> Self {
        let masked = mask_all_secrets(plan);
        Self {
            is_masked: masked != *plan,
            plan: masked,
            files,
        }
    }

    /// Whether the fresh plan `present` was made from the same inputs and state. If this plan is
    /// masked, both must also show the same changes.
    pub fn is_still_valid(&self, present: &Plan) -> bool {
        let shown = Plan {
            waves: mask_all_secrets(present).waves,
            ..self.plan.clone()
        };
        self.plan.basis == present.basis
            && (!self.is_masked
                || plan_text(&shown, PlanDetail::Steps) == plan_text(&self.plan, PlanDetail::Steps))
    }
}

/// Masks the known secrets, and in files also the values of keys such as `password`.
fn mask_all_secrets(plan: &Plan) -> Plan {
    let mut plan = mask_plan(plan);
    let mask = SecretMask::default();
    for batch in plan.waves.iter_mut().flat_map(|wave| &mut wave.batches) {
        for step in &mut batch.steps {
            if let Step::File { before, after, .. } = step {
                before
                    .iter_mut()
                    .chain([after])
                    .for_each(|text| *text = mask.mask_text(text));
            }
        }
    }
    plan
}

/// Runs `sdtd plan`. With `--out` it also fetches the packages, and saves new secrets.
///
/// # Errors
/// `Unreachable` after the plan is printed, and `Pending` for changes with `--check`.
pub(crate) async fn run_plan_command(global: &GlobalArgs, args: &PlanArgs) -> CommandResult {
    if args.offline {
        let opened = open_inventory_offline(global, &args.inventory)?;
        let mut plan = plan_offline(&opened)?;
        let warnings = &opened.loaded.warnings;
        plan.warnings
            .extend(warnings.to_problems(FindingSeverity::Warning));
        return print_plan(global, args, &plan);
    }

    let opened = open_inventory(global, &args.inventory)?;
    let brief = global.without_stragglers();
    let run = begin_run(&brief, opened, "plan", UnreachablePolicy::OutOfReach).await?;
    let request = Request::from(RequestedAction::Deploy(DeployOptions {
        instances_to_reinitialize: args.reinitialize.iter().cloned().collect(),
        data_to_delete: args.delete_data.iter().cloned().collect(),
        verifies_packages: args.deep,
        ..DeployOptions::default()
    }));
    let request = args.loss.add_to(request);
    let package_policy = match args.out {
        Some(_) => PackagePolicy::Fetch,
        None => PackagePolicy::FetchWheelsToCheck,
    };
    let planned = match prepare_plan(&run.session, &request, package_policy).await {
        Ok(planned) => planned,
        Err(failure) => {
            return Err(run.fail(failure, "no plan could be made").await);
        }
    };

    // Outage warnings are only valid now, so they are shown but not saved.
    let notes = check_outage(
        &planned.continue_session(&run.session),
        &planned.plan,
        &planned.observed,
        OutagePolicy::Warn,
    )
    .await;
    let notes = notes.unwrap_or_else(|error| error.to_problems());

    // A saved plan refers to the certificate authority, so the CA must be persisted with it.
    let saved_secrets = if args.out.is_some() {
        run.save_secrets(&planned.secrets)
    } else {
        Ok(())
    };
    run.close().await;
    saved_secrets?;

    let PreparedPlan {
        mut plan,
        files,
        observed,
        ..
    } = planned;
    if let Some(path) = &args.out {
        save_plan(path, &SavedPlan::without_secrets(&plan, files))?;
    }

    plan.warnings.extend(notes);
    if observed.missing.is_empty() {
        return print_plan(global, args, &plan);
    }

    // The exit code for unreachable hosts takes precedence over the one for pending changes.
    let printed = print_plan(global, args, &plan);
    printed.or_else(|failure| match failure.kind() {
        FailureKind::Pending => Ok(()),
        _ => Err(failure),
    })?;
    fail_if_hosts_are_missing(&global.without_screen(), &observed)
}

fn print_plan(global: &GlobalArgs, args: &PlanArgs, plan: &Plan) -> CommandResult {
    let mut out = standard_output();
    let printed = if global.json {
        out.write_json(&mask_plan(plan))
    } else {
        let mut text = plan_text(plan, global.plan_detail());
        // An empty plan has no overview, and `plan` is where people look up the use of memory.
        if plan.is_empty() {
            text = format!("{text}\n{}", memory_text(plan));
        }
        out.write_diff(text.trim_end())
    };
    printed.map_err(output_error)?;

    if args.check && !plan.is_empty() {
        return Err(CommandError::Reported(FailureKind::Pending));
    }
    Ok(())
}

/// Writes a plan as JSON, into a file that only its owner can read.
fn save_plan(path: &std::path::Path, saved: &SavedPlan) -> anyhow::Result<()> {
    let text = serde_json::to_string_pretty(saved).unwrap_or_default();
    let written = std::fs::OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)
        .and_then(|mut file| {
            // `mode` applies only on creation, so an existing file needs a chmod.
            if file.metadata()?.is_file() {
                file.set_permissions(std::fs::Permissions::from_mode(0o600))?;
            }
            writeln!(file, "{text}")
        });
    written.with_context(|| format!("can't write {}", path.display()))
}

/// Plans a first deploy with assumed facts, without contacting hosts or downloading packages.
pub fn plan_offline(opened: &OpenedInventory) -> Result<Plan, CommandFailure> {
    let cluster = &opened.loaded.cluster;
    let facts = assumed_board_facts(cluster);
    plan_of_facts(cluster, &opened.catalog, &facts).map_err(CommandFailure::from)
}

/// Reads a saved plan. A plan with a different format version is rejected.
pub fn load_saved_plan(path: &std::path::Path) -> Result<SavedPlan, CommandFailure> {
    let unusable_plan_error = |why: String| {
        CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::SavedPlanUnusable,
            format!("{}: {why}", path.display()),
        )
    };
    let text = std::fs::read_to_string(path).map_err(|e| unusable_plan_error(e.to_string()))?;

    // Parse only the format version first: the rest may not deserialize if the version differs.
    let saved: SavedPlanFormat =
        serde_json::from_str(&text).map_err(|e| unusable_plan_error(e.to_string()))?;
    if saved.plan.format != sdtd_plan_model::PLAN_FORMAT_VERSION {
        let problem = Problem::new(
            ErrorCode::SavedPlanUnusable,
            format!(
                "{}: another version of sdtd wrote this plan",
                path.display()
            ),
        );
        return Err(CommandFailure::new(
            FailureKind::Refused,
            problem.with_help("make a new plan with `sdtd plan --out`"),
        ));
    }
    serde_json::from_str(&text).map_err(|e| unusable_plan_error(e.to_string()))
}
