//! Finds instances that must start empty although they had data, and checks that nothing is lost by
//! it.

use sdtd_driver::ProbeAnswer;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::InstanceId;
use sdtd_plan::PlanInput;
use sdtd_plan::hosts::role_moves::instances_to_reinitialize;
use sdtd_plan::packages::PackageOffers;
use sdtd_plan::planner::instances_with_lost_data;
use sdtd_plan::transitions::host_replacement;

use crate::observed::Observed;

use super::planner::{RequestPlanner, plan_failure};
use super::request::RequestedAction;

/// Adds the instances that must start empty to the planner's options: those that an interrupted run
/// had begun, those that take over from a dead host, and those that lost their data on the restored
/// host.
///
/// # Errors
/// When the restored host is unreachable, or a template can't be rendered.
pub(super) fn mark_instances_to_reinitialize(
    planner: &mut RequestPlanner<'_>,
    packages: &PackageOffers,
) -> Result<(), CommandFailure> {
    let Observed { cluster, facts, .. } = planner.observed;
    let interrupted = instances_to_reinitialize(cluster, facts);
    planner
        .options
        .instances_to_reinitialize
        .extend(interrupted);

    let taken_over = host_replacement::replacements_to_start(cluster, facts);
    if !taken_over.is_empty() {
        mark_lost_instances(planner, packages, |id| taken_over.contains(id))?;
    }

    let RequestedAction::RestoreHost { host, .. } = &planner.request.action else {
        return Ok(());
    };
    if !facts.contains_key(host) {
        let cause = format!("{host} is unreachable, so its instances can't be restored");
        let help = "install the host again under its old name so that `ssh` reaches it, and run the same command again";
        return Err(CommandFailure::new(
            FailureKind::Unreachable,
            Problem::new(ErrorCode::ReplacementUnreachable, cause).with_help(help),
        ));
    }
    mark_lost_instances(planner, packages, |id| &id.host == host)
}

fn mark_lost_instances(
    planner: &mut RequestPlanner<'_>,
    packages: &PackageOffers,
    is_selected: impl Fn(&InstanceId) -> bool,
) -> Result<(), CommandFailure> {
    let input = PlanInput {
        packages,
        ..planner.input()
    };
    let mut lost = instances_with_lost_data(input).map_err(plan_failure)?;
    lost.retain(is_selected);
    planner.options.instances_to_reinitialize.extend(lost);
    Ok(())
}

/// Checks that other members have the data of the instances that start empty.
///
/// Problems that end by waiting are no reason to fail: each instance waits for them when it is its
/// turn.
///
/// # Errors
/// When something would be lost: all of it is named.
pub(super) async fn check_may_reinitialize(
    planner: &RequestPlanner<'_>,
) -> Result<(), CommandFailure> {
    if planner.options.instances_to_reinitialize.is_empty() {
        return Ok(());
    }

    let prober = planner.create_prober();
    let mut problems = Vec::new();
    for id in &planner.options.instances_to_reinitialize {
        let role = planner.catalog().role_spec(&id.service, &id.role);
        let data = role.and_then(|role| role.data.as_ref());
        let Some(member) = prober.view.find_instance(id) else {
            continue;
        };
        for probe in data.into_iter().flat_map(|data| &data.may_reinitialize) {
            if let ProbeAnswer::Broken(why) = prober.probe_instance(probe, member).await {
                let problem = Problem::new(ErrorCode::DataNotRecoverable, format!("{id}: {why}"));
                let help = "bring back a host that has the data, or its disk; nothing was changed";
                problems.push(problem.with_help(help));
            }
        }
    }
    CommandFailure::if_any(FailureKind::Refused, problems)
}
