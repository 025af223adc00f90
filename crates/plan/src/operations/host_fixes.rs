//! The operations of `sdtd check --apply`, which fixes small problems of hosts. Nothing restarts.

use sdtd_plan_model::{Batch, Plan};

use crate::check::HostCheck;
use crate::hosts::preflight_fixes::PreflightFix;
use crate::input::PlanInput;
use crate::view::cluster_view::cluster_view;

use super::command_plan::plan_of_operations;
use super::{FoundOperations, Operation, OperationKind};

/// Plans to fix all problems that the checks found and that sdtd can fix, on all hosts
/// concurrently.
#[must_use]
pub fn plan_fixes(input: PlanInput<'_>, checks: &[HostCheck]) -> Plan {
    let mut batches = Vec::new();
    for host in input.cluster.hosts.keys() {
        let here = checks.iter().filter(|check| &check.host == host);
        let fixes: Vec<&PreflightFix> = here.filter_map(|check| check.fix.as_ref()).collect();
        if !fixes.is_empty() {
            batches.push(Batch {
                host: host.clone(),
                instance: None,
                because: fixes.iter().map(|fix| fix.reason()).collect(),
                steps: fixes.iter().flat_map(|fix| fix.steps()).collect(),
            });
        }
    }

    let mut found = FoundOperations::default();
    found.push(Operation::on_hosts(
        OperationKind::FixHosts,
        "fix hosts",
        batches,
    ));
    plan_of_operations(input, cluster_view(input), found)
}
