//! A static quorum that has lost the data of all its members, and begins anew.
//!
//! 1. Its members start together, with their `first_start_only` files, as in a first deploy.
//! 2. The services that keep state in it are stopped before, and started after. A client that has
//!    seen the old quorum is refused by the new one, and each makes its state again when it starts.
//! 3. It is refused if a service keeps data in it, which nothing could make again.

use std::collections::BTreeSet;

use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_plan_model::RoleRef;

use crate::input::PlanInput;
use crate::planning_context::with_final_phase;

/// Whether all members of a role start empty, in this run or in an interrupted one before it.
#[must_use]
pub fn begins_anew(input: PlanInput<'_>, role: &RoleRef) -> bool {
    let now = &input.options.instances_to_reinitialize;
    let earlier = input.state.moves.get(role);
    let starts_empty = |id: &InstanceId| {
        now.contains(id)
            || earlier.is_some_and(|moves| moves.instances_to_reinitialize.contains(id))
    };
    let spec = input.catalog.role_spec(&role.service, &role.role);
    now.iter().any(|id| role.includes(id))
        && spec.is_some_and(|spec| {
            spec.lifecycle.static_quorum.is_some()
                && spec.data.as_ref().is_some_and(|data| data.may_begin_anew)
        })
        && input
            .state
            .data_folders
            .instances()
            .filter(|id| role.includes(id))
            .all(|id| starts_empty(&id))
}

/// Returns the services that keep state in a quorum that begins anew.
pub(crate) fn clients_of_lost_quorums(input: PlanInput<'_>) -> BTreeSet<ServiceName> {
    let roles = input
        .options
        .instances_to_reinitialize
        .iter()
        .map(RoleRef::of_instance);
    let lost = roles.filter(|role| begins_anew(input, role));
    lost.flat_map(|role| clients_of_store(input, &role.service, false))
        .collect()
}

/// Returns the deployed services that keep state in `store`, or only those that keep data there.
#[must_use]
pub fn clients_of_store(
    input: PlanInput<'_>,
    store: &ServiceName,
    only_data: bool,
) -> Vec<ServiceName> {
    // During a migration, the inventory has a value that is not in effect yet.
    with_final_phase(input, |input, _| {
        let clients = input.cluster.services.values().filter(|service| {
            let folder = input.catalog.service_folder(&service.name);
            let mut states = folder
                .into_iter()
                .flat_map(|folder| &folder.descriptor.external_state);
            service.needs.contains(store)
                && input.state.has_service(&service.name)
                && states.any(|state| {
                    state.store.as_ref() == Some(store)
                        && state.when.holds_with(&service.settings)
                        && (state.is_data || !only_data)
                })
        });
        clients.map(|service| service.name.clone()).collect()
    })
}
