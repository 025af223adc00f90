//! Template values that all instances of a plan share, such as the members of each role.

use std::collections::BTreeMap;
use std::convert::Infallible;

use sdtd_catalog::descriptor::Probe;
use sdtd_catalog::hook_environment::members_variable;
use sdtd_catalog::template_values::{
    BackendValues, EndpointValues, MemberList, MemberValues, OtherServiceValues, SharedValue,
};
use sdtd_inventory::{Host, PlacedEndpoint, Service};
use sdtd_model::id::{InstanceId, RoleName, ServiceName};
use sdtd_plan_model::{InstanceView, RoleRef};

use super::context::{RenderContext, ServiceContext};
use super::peer_addresses::PeerAddresses;

impl RenderContext<'_> {
    /// Returns the number of an instance; `None` if its role has no numbers.
    pub(crate) fn instance_number(&self, id: &InstanceId) -> Option<u32> {
        let numbers = self.shared.numbers.get_or_init(|| {
            // Staying instances come last, so that their entry wins if an instance is listed twice.
            let leaving = self.placement.leaving.iter();
            let all = leaving.chain(self.placement.instances.iter().rev());
            all.cloned().collect()
        });
        numbers.get(id).copied().flatten()
    }

    /// Returns the addresses of the other members of an instance's role, separated by spaces.
    pub(crate) fn peer_addresses(&self, id: &InstanceId) -> String {
        let addresses = self.shared.peer_addresses.get_or_init(|| {
            let members = self.placement.instances.iter().filter_map(|(id, _)| {
                let host = self.cluster.hosts.get(&id.host)?;
                Some((id, host.address.as_str()))
            });
            PeerAddresses::new(members)
        });
        addresses.peers_of(id)
    }

    /// Returns a hook variable for each role of a service, with its members as `address:port`,
    /// separated by spaces.
    pub(crate) fn member_variables(
        &self,
        service_context: &ServiceContext<'_>,
    ) -> BTreeMap<String, String> {
        let key = service_context.name.clone();
        let Ok(variables) = self.shared.member_variables.get_or_make(key, || {
            Ok::<_, Infallible>(self.list_member_variables(service_context))
        });
        variables
    }

    fn list_member_variables(
        &self,
        service_context: &ServiceContext<'_>,
    ) -> BTreeMap<String, String> {
        let mut variables: BTreeMap<String, String> = BTreeMap::new();
        for (id, _) in &self.placement.instances {
            if &id.service != service_context.name {
                continue;
            }
            let role_spec = service_context.folder.descriptor.roles.get(&id.role);
            let Some((role_spec, host)) = role_spec.zip(self.cluster.hosts.get(&id.host)) else {
                continue;
            };

            let members = variables
                .entry(members_variable(id.role.as_str()))
                .or_default();
            if !members.is_empty() {
                members.push(' ');
            }
            members.push_str(&host.address);
            if let Some((_, port)) = service_context.instance_ports(id, role_spec).first() {
                members.push_str(&format!(":{port}"));
            }
        }
        variables
    }

    /// Returns the members of a role as templates read them (`members`).
    pub(crate) fn role_members(&self, role: &RoleRef) -> MemberList {
        let make = || self.group_by_role(self.placed_instances());
        let members = self.shared.roles.get_or_init(make).get(role);
        members.cloned().unwrap_or_default()
    }

    /// Returns the leaving members of the roles whose removals are announced to other roles
    /// (`leaving`).
    pub(crate) fn leaving_members(
        &self,
        service_context: &ServiceContext<'_>,
    ) -> BTreeMap<String, MemberList> {
        let make = || self.group_by_role(&self.leaving_instances());
        let leaving = self.shared.leaving.get_or_init(make);

        let roles = service_context.folder.descriptor.roles.iter();
        let announced_roles = roles.filter(|(_, role)| !role.roles_listing_leavers().is_empty());
        let members = announced_roles.map(|(name, _)| {
            let role = RoleRef {
                service: service_context.name.clone(),
                role: name.clone(),
            };
            let members = leaving.get(&role).cloned().unwrap_or_default();
            (name.to_string(), members)
        });
        members.collect()
    }

    fn group_by_role(&self, members: &[InstanceView]) -> BTreeMap<RoleRef, MemberList> {
        let mut all: BTreeMap<RoleRef, Vec<MemberValues>> = BTreeMap::new();
        for member in members {
            let of_role = all.entry(RoleRef::of_instance(&member.id)).or_default();
            of_role.push(self.member_values(member));
        }
        let share = |(role, members): (RoleRef, Vec<MemberValues>)| {
            let members = MemberList::new(&members);
            (role, members)
        };
        all.into_iter().map(share).collect()
    }

    /// Returns an instance as the templates of other instances read it.
    fn member_values(&self, m: &InstanceView) -> MemberValues {
        let host = self.cluster.hosts.get(&m.id.host);
        let rack = host.and_then(|h| h.rack.clone());
        let endpoint = |port: u16| format!("{}:{port}", m.address);
        let ports = m.ports.iter();
        let at = ports.map(|(name, port)| (name.clone(), endpoint(*port)));
        MemberValues {
            id: m.number,
            name: m.id.to_string(),
            role: m.id.role.to_string(),
            host_name: m.id.host.to_string(),
            address: m.address.clone(),
            rack: rack.unwrap_or_default(),
            ports: m.ports.clone(),
            at: at.collect(),
            client: m.client_port().map(endpoint),
        }
    }

    /// Returns the load-balanced endpoints of all services as templates read them (`endpoints`).
    pub(crate) fn balanced_endpoints(&self) -> SharedValue<Vec<EndpointValues>> {
        let make = || SharedValue::new(&self.endpoint_list());
        self.shared.endpoints.get_or_init(make).clone()
    }

    /// Returns the load-balanced endpoints of all services, with their instances.
    fn endpoint_list(&self) -> Vec<EndpointValues> {
        let instances = self.placed_instances();
        let endpoints = self.cluster.balanced_endpoints(self.catalog).into_iter();
        let values = endpoints.map(|endpoint| endpoint_values(&endpoint, instances));
        values.collect()
    }

    /// Returns all services by name, including `seen_by` itself, as that service sees them on a
    /// host (`services`).
    pub(crate) fn other_services(
        &self,
        seen_by: &Service,
        host: &Host,
    ) -> BTreeMap<String, OtherServiceValues> {
        let mut services = BTreeMap::new();
        for name in self.cluster.services.keys() {
            let actual = seen_by.stand_ins.get(name).unwrap_or(name);
            if let Some(service) = self.other_service(actual, host) {
                services.insert(name.to_string(), service);
            }
        }
        services
    }

    fn other_service(&self, name: &ServiceName, host: &Host) -> Option<OtherServiceValues> {
        let folder = self.catalog.service_folder(name)?;
        let service = self.cluster.services.get(name)?;
        let members = |role: &RoleName| {
            self.role_members(&RoleRef {
                service: name.clone(),
                role: role.clone(),
            })
        };
        let roles = folder.descriptor.roles.keys();
        Some(OtherServiceValues {
            version: service.version.clone(),
            config: service.config.clone(),
            settings: service.settings.clone(),
            home: self.homes.get(&(host.name.clone(), name.clone())).cloned(),
            user: self.system_user(host, name).unwrap_or_default(),
            members: roles
                .map(|role| (role.to_string(), members(role)))
                .collect(),
        })
    }
}

/// Returns a load-balanced endpoint with its instances, as templates read it.
fn endpoint_values(endpoint: &PlacedEndpoint<'_>, instances: &[InstanceView]) -> EndpointValues {
    let spec = endpoint.spec;
    let check_port = spec.check.as_ref().and_then(Probe::port_name);
    let is_behind =
        |m: &&InstanceView| m.id.service == endpoint.service.name && &m.id.role == endpoint.role;
    let backend = |m: &InstanceView| BackendValues {
        name: format!("{}{}", m.id.host, m.id.name_suffix()),
        host_name: m.id.host.to_string(),
        address: m.address.clone(),
        port: m.ports.get(&spec.port).copied(),
        check_port: m.ports.get(check_port.unwrap_or(&spec.port)).copied(),
        agent_port: spec
            .agent_port
            .as_ref()
            .and_then(|name| m.ports.get(name).copied()),
    };
    EndpointValues {
        title: endpoint.title(),
        name: endpoint.name.to_owned(),
        service: endpoint.service.name.to_string(),
        role: endpoint.role.to_string(),
        listen_port: endpoint.listen_port(),
        path: spec.path.clone(),
        hosts: spec.hosts.clone(),
        certificate: spec.certificate.clone(),
        agent_port: spec.agent_port.clone(),
        mode: spec.mode,
        balance: spec.balance,
        check: spec.check.clone(),
        password: spec.password.clone(),
        same_origin: spec.same_origin,
        idle_timeout: spec.idle_timeout,
        members: instances.iter().filter(is_behind).map(backend).collect(),
    }
}
