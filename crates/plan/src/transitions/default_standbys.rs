//! The standby that a role gets by default (`standby_with` of its count). Defaults are for new
//! clusters, so a service that was deployed without a standby stays as it is.

use sdtd_catalog::{Catalog, ServiceDescriptor};
use sdtd_facts::FixedKey;
use sdtd_inventory::{Cluster, RolePlacement, Service};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::RoleName;

use crate::input::PlanInput;
use crate::state::ClusterState;

/// A role with a default standby.
struct StandbyRole<'a> {
    descriptor: &'a ServiceDescriptor,
    /// The inventory key of the role's count.
    count_key: &'a str,
    /// The fixed setting that says whether the role has a standby.
    setting: &'a String,
}

impl<'a> StandbyRole<'a> {
    fn find(catalog: &'a Catalog, service: &Service, role: &RoleName) -> Option<Self> {
        let descriptor = &catalog.service_folder(&service.name)?.descriptor;
        let count_key = descriptor.roles.get(role)?.count.inventory_key()?;
        let mut settings = descriptor.settings.iter();
        let (setting, _) =
            settings.find(|(_, spec)| spec.true_if_several.as_deref() == Some(count_key))?;
        Some(Self {
            descriptor,
            count_key,
            setting,
        })
    }

    /// Gives a service a single instance of the role, and takes away what only a standby needs.
    fn drop_standby(&self, service: &mut Service, role: &RoleName) {
        let needed_before = self.descriptor.dependencies_with(&service.settings);
        service.settings.insert(self.setting.clone(), false.into());
        service.roles.insert(role.clone(), RolePlacement::Count(1));

        let needed = self.descriptor.dependencies_with(&service.settings);
        service
            .needs
            .retain(|need| needed.contains(need) || !needed_before.contains(need));
        let roles: Vec<_> = self
            .descriptor
            .roles_with(&service.settings)
            .map(|(name, _)| name)
            .collect();
        service.roles.retain(|name, _| roles.contains(&name));
    }
}

/// Takes the default standby from each service that the records have without one.
pub(crate) fn keep_single_instances(
    cluster: &mut Cluster,
    catalog: &Catalog,
    state: &ClusterState,
) {
    for index in 0..cluster.services.len() {
        for role in cluster.services[index].default_standbys.clone().into_keys() {
            let Some(standby) = StandbyRole::find(catalog, &cluster.services[index], &role) else {
                continue;
            };
            let key = FixedKey::setting(&cluster.services[index].name, standby.setting);
            if state
                .fixed_value(&key)
                .is_some_and(|value| value == "false")
            {
                let service = &mut cluster.services[index];
                standby.drop_standby(service, &role);
                service.default_standbys.remove(&role);
            }
        }
    }
}

/// Refuses a single copy that nobody has chosen: a new service whose standby lacks another service.
pub(crate) fn missing_standby_refusals(input: PlanInput<'_>) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (name, service) in &input.cluster.services {
        for (role, needed) in &service.default_standbys {
            if !input.cluster.services.contains_key(needed)
                && let Some(StandbyRole { count_key, .. }) =
                    StandbyRole::find(input.catalog, service, role)
            {
                let cause = format!(
                    "{name} would lose all its data with the disk of its only {role}: a standby needs {needed}"
                );
                let help = format!(
                    "add `{needed}: {{}}` under `services`. To do without a standby, write `{count_key}: 1` under `{name}`"
                );
                let problem = Problem::new(ErrorCode::NotHighlyAvailable, cause);
                problems.push(problem.about(name).with_help(help));
            }
        }
    }
    problems
}
