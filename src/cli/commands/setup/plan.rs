//! `sdtd plan`: what deploy would do, and why.

use std::path::PathBuf;

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_inventory::FindingSeverity;
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_model::unix_time_seconds;
use sdtd_plan::{assumed_board_facts, mask_plan, memory_text, plan_of_facts, plan_text};
use sdtd_plan_model::Plan;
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
use crate::report::standard_output;

use super::saved_plan::SavedPlan;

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
    let time = unix_time_seconds();
    let planned = if args.out.is_some() {
        let session = SavedPlan::reproducible_session(&run.session, time);
        prepare_plan(&session, &request, PackagePolicy::Fetch).await
    } else {
        prepare_plan(&run.session, &request, PackagePolicy::FetchWheelsToCheck).await
    };
    let planned = match planned {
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
        mut plan, observed, ..
    } = planned;
    if let Some(path) = &args.out {
        SavedPlan::new(&plan, time).save(path)?;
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
    printed?;

    if args.check && !plan.is_empty() {
        return Err(CommandError::Reported(FailureKind::Pending));
    }
    Ok(())
}

/// Plans a first deploy with assumed facts, without contacting hosts or downloading packages.
pub fn plan_offline(opened: &OpenedInventory) -> Result<Plan, CommandFailure> {
    let cluster = &opened.loaded.cluster;
    let facts = assumed_board_facts(cluster);
    plan_of_facts(cluster, &opened.catalog, &facts).map_err(CommandFailure::from)
}
