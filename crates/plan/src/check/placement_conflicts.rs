//! Conflict rules that apply only if the instances of certain roles are not all on one host.

use std::collections::BTreeSet;

use sdtd_catalog::descriptor::{ServiceDescriptor, SettingConflict};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, RoleName, ServiceName};

use crate::input::PlanInput;
use crate::placement::Placement;

/// Returns a problem for each rule that applies because its roles are not all on one host.
///
/// `list` selects the rules of a descriptor: those that refuse, or those that warn.
pub(crate) fn placement_conflicts(
    input: PlanInput<'_>,
    placement: &Placement,
    list: impl Fn(&ServiceDescriptor) -> &[SettingConflict],
) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (name, service) in &input.cluster.services {
        let Some(folder) = input.catalog.service_folder(name) else {
            continue;
        };
        for refusal in list(&folder.descriptor) {
            let hosts = hosts_with_roles(placement, name, &refusal.on_different_hosts);
            let has_jobs = input.cluster.jobs.values().any(|job| job.engine == *name);
            if hosts.len() <= 1
                || !refusal.when.holds_with(&service.settings)
                || refusal.with_jobs && !has_jobs
            {
                continue;
            }

            let hosts: Vec<&str> = hosts.into_iter().map(HostName::as_str).collect();
            let cause = format!("{name} on {}: {}", hosts.join(", "), refusal.because);
            let help = refusal.help.replace("{host}", hosts[0]);
            problems.push(
                Problem::new(ErrorCode::PlacementConflict, cause)
                    .about(name)
                    .with_help(help),
            );
        }
    }
    problems
}

fn hosts_with_roles<'a>(
    placement: &'a Placement,
    service: &ServiceName,
    roles: &[RoleName],
) -> BTreeSet<&'a HostName> {
    let all = placement.instances.iter().map(|(id, _)| id);
    let of = all.filter(|id| &id.service == service && roles.contains(&id.role));
    of.map(|id| &id.host).collect()
}
