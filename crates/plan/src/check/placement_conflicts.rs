//! Conflict rules that apply only if the instances of certain roles are not all on one host.

use std::collections::BTreeSet;

use minijinja::value::{Serde, Value};
use serde_json::json;

use sdtd_catalog::descriptor::{ServiceDescriptor, SettingConflict};
use sdtd_catalog::{RenderError, TemplateRenderer};
use sdtd_inventory::Service;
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
            if hosts.len() <= 1 || !refusal.when.holds_with(&service.settings) {
                continue;
            }
            match evaluate_condition(input, service, refusal) {
                Ok(true) => {}
                Ok(false) => continue,
                Err(error) => {
                    let cause = format!("a rule of {name} can't be evaluated: {}", error.cause);
                    problems.push(Problem::new(ErrorCode::PlacementConflict, cause));
                    continue;
                }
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

/// Evaluates a rule's `if`; true if the rule has none.
fn evaluate_condition(
    input: PlanInput<'_>,
    service: &Service,
    rule: &SettingConflict,
) -> Result<bool, RenderError> {
    let Some(condition) = &rule.condition else {
        return Ok(true);
    };
    let jobs = input.cluster.jobs.iter();
    let own_jobs = jobs.filter(|(_, job)| job.engine == service.name);
    let names: Vec<_> = own_jobs.map(|(name, _)| name).collect();

    let values = Value::from(Serde(json!({ "service": service.settings, "jobs": names })));
    let result = TemplateRenderer::new().evaluate("a rule", condition, &values)?;
    Ok(result.is_true())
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
