//! The operations of `sdtd check --apply`, which fixes small problems of hosts. Nothing restarts.

use sdtd_plan_model::{Batch, Plan};

use crate::check::HostCheck;
use crate::hosts::preflight_fixes::PreflightFix;
use crate::hosts::sudoers::{SudoUsers, sudoers_batch};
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
    plan_one_operation(input, "fix hosts", batches)
}

/// Plans to let these users run sudo without a password, on the reachable hosts.
#[must_use]
pub fn plan_sudoers_rules(input: PlanInput<'_>, users: &SudoUsers) -> Plan {
    let batches = users
        .iter()
        .filter(|(host, _)| input.facts.contains_key(*host))
        .filter_map(|(host, user)| sudoers_batch(host, user));
    plan_one_operation(input, "allow sudo without a password", batches.collect())
}

fn plan_one_operation(input: PlanInput<'_>, title: &str, batches: Vec<Batch>) -> Plan {
    let mut found = FoundOperations::default();
    found.push(Operation::on_hosts(OperationKind::FixHosts, title, batches));
    plan_of_operations(input, cluster_view(input), found)
}
