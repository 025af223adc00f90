//! Checks the access from outside the cluster's network.

use std::collections::BTreeSet;

use tracing::debug;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;
use sdtd_plan_model::InstanceView;

use crate::render::context::RenderContext;

use super::exposure::describe_access;
use super::{CheckKind, HostCheck};

/// The maximum number of addresses that are listed in one line.
const MAX_LISTED_ADDRESSES: usize = 3;

/// Warns of services that are open to outside clients, and of instances that outside clients can't
/// reach.
pub(super) fn outside_access_checks(context: &RenderContext<'_>) -> Vec<HostCheck> {
    let mut checks = Vec::new();
    for (name, service) in &context.cluster.services {
        let Some(folder) = context.catalog.service_folder(name) else {
            continue;
        };
        for (role, spec) in folder.descriptor.roles_with(&service.settings) {
            let Some(access) = &spec.outside else {
                continue;
            };

            let of_role = |m: &&InstanceView| &m.id.service == name && &m.id.role == role;
            let (open, closed): (Vec<&InstanceView>, Vec<&InstanceView>) = context
                .planned_instances()
                .filter(of_role)
                .partition(|member| member.outside.is_some());
            let Some(first) = open.first() else {
                continue;
            };

            // A template that can't be rendered fails the plan, in `list_exposures`.
            let can = describe_access(context, first, &access.port)
                .inspect_err(|error| debug!(%name, %error, "could not describe the outside port"))
                .unwrap_or_default();
            let firewall = context.cluster.firewall.as_ref();
            if firewall.is_some_and(|firewall| firewall.clients_of([name]).is_empty()) {
                let found = format!(
                    "the firewall refuses all clients at the `outside` addresses of {name}"
                );
                let help = format!("name them: `firewall: {{ allow: {{ {name}: [ADDRESS] }} }}`");
                let check = HostCheck::pass(CheckKind::OutsideAccess, &first.id.host, found);
                checks.push(check.warn(ErrorCode::OutsideAccess, help));
            } else if !can.is_empty() {
                let endpoints = open.iter().filter_map(|member| member.outside.clone());
                let endpoints =
                    sdtd_model::text_for_people::join_first(endpoints, MAX_LISTED_ADDRESSES, ", ");
                let mut found = format!(
                    "{name} is open to clients at {endpoints}: anyone who reaches these addresses and passes the firewall can {can}"
                );
                if spec.tls.is_some() {
                    found.push_str(", unless security is on and finalized");
                }
                let help = "allow only addresses that you trust under `firewall.allow`, or use a VPN instead of `outside`";
                let hosts: BTreeSet<&HostName> = open.iter().map(|m| &m.id.host).collect();
                for host in hosts {
                    let check = HostCheck::pass(CheckKind::OutsideAccess, host, found.clone());
                    checks.push(check.warn(ErrorCode::OutsideAccess, help));
                }
            }

            let hosts: BTreeSet<&HostName> = closed.iter().map(|m| &m.id.host).collect();
            for host in hosts {
                let found = format!(
                    "it has no `outside` address, but other hosts of {name} have one: outside clients can't use the data on this host"
                );
                let help = "give all hosts of the service an `outside` address, or none";
                checks.push(
                    HostCheck::pass(CheckKind::OutsideAccess, host, found)
                        .warn(ErrorCode::OutsideAccess, help),
                );
            }
        }
    }
    checks
}
