//! Finds the running instances whose dynamic configuration may differ, for drivers to compare.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_catalog::descriptor::DriverAction;
use sdtd_catalog::{DynamicKey, DynamicKeys};
use sdtd_facts::HostFacts;
use sdtd_model::format::properties;
use sdtd_plan_model::DynamicConfig;

use crate::desired::DesiredInstance;
use crate::desired::config_fingerprint::{FingerprintDifference, compare_fingerprint};
use crate::input::{PlanError, PlanInput};
use crate::planning_context::{desired_instances, with_final_phase};
use crate::records::previous_state;
use crate::render::context::RenderContext;

/// Collects the dynamic keys of an instance, with their desired values and their values in the
/// instance's current files.
#[must_use]
pub(crate) fn collect_dynamic_config(
    context: &RenderContext<'_>,
    desired: &DesiredInstance,
    facts: &HostFacts,
) -> DynamicConfig {
    let member = desired.member.id.clone();
    let mut wanted = BTreeMap::new();
    let mut before = BTreeMap::new();
    let mut keys: Vec<DynamicKey> = Vec::new();
    for file in &desired.files {
        keys.extend(file.dynamic_keys.iter().cloned());
        wanted.extend(values_of_keys(&file.dynamic_keys, &file.text));
        if let Some(now) = facts.files.get(&file.path) {
            before.extend(values_of_keys(&file.dynamic_keys, &now.text));
        }
    }

    let mut set_by_inventory = BTreeSet::new();
    if let Some(service) = context.cluster.services.get(&member.service) {
        set_by_inventory.extend(service.config.keys().cloned());
        if let Some(of_host) = service.hosts.get(&member.host) {
            set_by_inventory.extend(of_host.config.keys().cloned());
        }
    }
    set_by_inventory.retain(|key| keys.iter().any(|dynamic| dynamic.key == *key));

    DynamicConfig {
        set_by_inventory,
        member,
        keys,
        wanted,
        before,
    }
}

/// Returns the values that a properties file sets for these dynamic keys.
fn values_of_keys(keys: &DynamicKeys, text: &str) -> BTreeMap<String, String> {
    let mut values = properties::parse(text);
    values.retain(|key, _| keys.contains(key));
    // Services ignore whitespace around a value.
    values
        .values_mut()
        .for_each(|value| *value = value.trim().to_owned());
    values
}

/// Returns the desired dynamic configuration of each running instance that may have drifted, with
/// the action of the driver that can compare it.
///
/// # Errors
/// [`PlanError::Render`] if a template can't be rendered.
pub fn dynamic_config_questions(
    input: PlanInput<'_>,
) -> Result<Vec<(DriverAction, DynamicConfig)>, PlanError> {
    with_final_phase(input, |input, context| {
        let mut desired = desired_instances(input, context)?;
        if input.options.is_rollback {
            previous_state::restore_previous_state(context, &mut desired);
        }
        let asked = desired
            .iter()
            .filter_map(|instance| dynamic_config_question(context, instance));
        Ok(asked.collect())
    })
}

/// Returns `None` if the instance is down, or if its configuration can't differ.
fn dynamic_config_question(
    context: &RenderContext<'_>,
    desired: &DesiredInstance,
) -> Option<(DriverAction, DynamicConfig)> {
    let id = &desired.member.id;
    let action = context
        .catalog
        .role_spec(&id.service, &id.role)?
        .dynamic_config
        .clone()?;
    let facts = context.facts.get(&id.host)?;
    let unit = facts.units.get(&desired.member.unit)?;

    let live = collect_dynamic_config(context, desired, facts);
    let may_differ =
        live.may_differ() || compare_fingerprint(desired, unit) != FingerprintDifference::Nothing;
    (unit.active && !unit.is_crash_looping() && may_differ).then_some((action, live))
}
