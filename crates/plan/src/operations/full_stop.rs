//! Stops whole services before the first stage, for changes that no rolling restart can make: a
//! relocation, a migration with `stop`, and a quorum that begins anew. The stages then start them as
//! they start any stopped instance, also after an interruption.

use std::collections::BTreeSet;

use sdtd_facts::Facts;
use sdtd_inventory::Cluster;
use sdtd_model::id::ServiceName;
use sdtd_plan_model::{Batch, ClusterView, InstanceView, Step, UnitChange, Wave};

use crate::desired::init_marker_path;
use crate::hosts::paths::HostPaths;
use crate::input::PlanInput;
use crate::records::predicted_facts::facts_after_waves;

use super::FoundOperations;
use super::host_preparation::with_temporary_hook;
use super::schedule::schedule;
use super::stage_context::RoleContext;
use super::start_stop::{InstanceSelection, push_stops};

/// Returns the waves that stop the selected instances, and the facts after them.
pub(crate) fn stop_waves(
    input: PlanInput<'_>,
    view: &ClusterView,
    selection: &InstanceSelection,
) -> (Vec<Wave>, Facts) {
    let mut found = FoundOperations::default();
    push_stops(input, view, selection, &mut found);
    let waves = schedule(found.operations, input.facts);

    let mut facts = facts_after_waves(input.facts, &waves, &[]);
    // Otherwise the ports of the stopped instances would seem to be taken by other programs.
    for host in facts.values_mut() {
        if let Some(record) = &host.record {
            host.listening
                .retain(|listener| !record.ports().contains(&listener.port));
        }
    }
    (waves, facts)
}

/// Selects the instances of these services, and of all that need them; `None` if there are none.
pub(crate) fn select_with_dependents(
    cluster: &Cluster,
    view: &ClusterView,
    mut services: BTreeSet<ServiceName>,
) -> Option<InstanceSelection> {
    // Services are in dependency order.
    for (name, service) in &cluster.services {
        if service.needs.iter().any(|need| services.contains(need)) {
            services.insert(name.clone());
        }
    }
    // The name of a service may be that of a host too.
    let roles = view
        .roles
        .iter()
        .filter(|role| services.contains(&role.role.service));
    let roles = Vec::from_iter(roles.map(|role| role.role.to_string()));
    (!roles.is_empty()).then_some(InstanceSelection(roles))
}

/// Adds steps to a batch, just before it starts its instance; nothing if it starts none.
pub(super) fn insert_before_start(batch: &mut Batch, steps: Vec<Step>) {
    let is_start = |step: &Step| {
        matches!(
            step,
            Step::Unit {
                to: UnitChange::Start,
                ..
            }
        )
    };
    if let Some(start) = batch.steps.iter().position(is_start) {
        batch.steps.splice(start..start, steps);
    }
}

impl RoleContext<'_> {
    /// Adds the role's hook of a migration with `stop` to a batch that starts an instance.
    pub(super) fn add_migration_hook(&self, member: &InstanceView, batch: &mut Batch) {
        insert_before_start(batch, self.migration_hook_steps(member).unwrap_or_default());
    }

    /// The hook is installed only for its run, but its marker stays: once the instance has started
    /// with the new value, the hook must not run again.
    fn migration_hook_steps(&self, member: &InstanceView) -> Option<Vec<Step>> {
        let (id, context) = (&member.id, self.stage.context);
        let transition = self
            .stage
            .input
            .transition
            .filter(|one| one.service == id.service)?;
        let hook = transition.stop.as_ref()?.before_start.get(&id.role)?;
        if context.placement.joining.contains(id) || self.stage.is_reinitialized(id) {
            return None;
        }

        let paths = HostPaths::new(context.cluster, &context.cluster.hosts[&id.host]);
        let state = paths.unit_state_folder(&member.unit);
        let (path, marker) = (
            format!("{state}/migrate"),
            init_marker_path(&state, "migrate"),
        );
        let run = Step::Once {
            name: hook.text.clone(),
            hook: path.clone(),
            marker: marker.clone(),
            user: member.user.clone(),
            env: member.env.clone(),
            within: hook.within,
        };
        let text = context
            .catalog
            .service_folder(&id.service)?
            .text_file(&hook.hook)?;
        let mut steps = with_temporary_hook(&paths, &path, &marker, text, vec![run]);
        steps.retain(|step| *step != Step::remove(marker.clone()));
        Some(steps)
    }
}
