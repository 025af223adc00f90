//! Checks that no two roles get the same systemd unit name on a host. Units are named
//! `<service>-<role>`, and both parts may contain dashes.

use std::collections::BTreeMap;

use sdtd_catalog::Catalog;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::{HostName, InstanceId, RoleName};

use super::placed_role::{possible_hosts, roles_with_placement};
use crate::diagnostics::finding::Finding;
use crate::model::cluster::{Cluster, Service};
use crate::yaml::tree::YamlNode;

/// A systemd unit that may exist on a host.
struct UnitName<'a> {
    name: String,
    service: &'a Service,
    role: &'a RoleName,
    host: &'a HostName,
}

/// Returns an error for each pair of roles whose instances may get the same systemd unit name on a
/// host.
pub(super) fn find_unit_name_clashes(
    cluster: &Cluster,
    root: &YamlNode,
    catalog: &Catalog,
) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    let mut units: BTreeMap<(&HostName, String), UnitName<'_>> = BTreeMap::new();
    for unit in list_units(cluster, catalog) {
        let place = (unit.host, unit.name.clone());
        let Some(other) = units.get(&place) else {
            units.insert(place, unit);
            continue;
        };

        let cause = format!(
            "role `{}` of {} and role `{}` of {} would have the same unit `{}`",
            other.role, other.service.name, unit.role, unit.service.name, unit.name
        );
        if findings.iter().all(|known| known.cause != cause) {
            let place = |service: &Service| root.span_to_show(&["services", service.name.as_str()]);
            let help =
                "place them on different hosts, or rename one of the roles in its `service.yaml`";
            findings.push(
                Finding::error(ErrorCode::DuplicateEntry, place(unit.service), cause)
                    .with_related(place(other.service), "the other one")
                    .with_help(help),
            );
        }
    }
    findings
}

/// Lists the systemd unit name of each instance that any role may have on each of its possible
/// hosts.
fn list_units<'a>(cluster: &'a Cluster, catalog: &'a Catalog) -> Vec<UnitName<'a>> {
    let mut units = Vec::new();
    for service in cluster.services.values() {
        for (role, spec, amount) in roles_with_placement(service, catalog) {
            let (_, hosts) = possible_hosts(amount, &cluster.hosts);
            for host in hosts {
                for copy in 1..=spec.max_per_host(service.per_host) {
                    let instance = InstanceId {
                        service: service.name.clone(),
                        role: role.clone(),
                        host: host.clone(),
                        copy,
                    };
                    units.push(UnitName {
                        name: instance.unit_name(),
                        service,
                        role,
                        host,
                    });
                }
            }
        }
    }
    units
}
