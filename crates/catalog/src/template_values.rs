//! The values that the templates of an instance can read.
//!
//! The planner fills in these types, and the reference is generated from them, so both always have
//! the same names.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::marker::PhantomData;

use indexmap::IndexMap;
use minijinja::value::{Serde, Value};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Serialize, Serializer};

use super::load_balancing::{BackendSelection, LoadBalancerMode};
use super::probe::Probe;

/// The values for the templates of an instance's files, and for the texts of its role that are
/// marked *template*.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct TemplateValues {
    /// The cluster.
    pub cluster: ClusterValues,
    /// The host on which the instance runs.
    pub host: HostValues,
    /// The instance's service, with its settings from the inventory.
    pub service: ServiceValues,
    /// The `values` of the service's version in `service.yaml`, such as `release.tag`.
    pub release: BTreeMap<String, String>,
    /// The upstream keys that keep the value of the earlier version until an upgrade is finalized.
    /// Usually empty.
    pub pinned: BTreeMap<String, String>,
    /// The instance itself.
    pub instance: InstanceValues,
    /// Files and folders on the host.
    pub paths: PathValues,
    /// The security phase, and the files of the instance's certificate.
    pub security: SecurityValues,
    /// All members of the instance's role, including the instance itself,
    /// by number or else by host.
    pub members: MemberList,
    /// The members that are being removed, by role. It only has the roles with
    /// `announced_to` in `scale`.
    pub leaving: BTreeMap<String, MemberList>,
    /// The load-balanced endpoints of all services, for the templates of a load balancer.
    pub endpoints: SharedValue<Vec<EndpointValues>>,
    /// All services of the cluster, by name.
    pub services: BTreeMap<String, OtherServiceValues>,
    /// The values of the references that the service's `uses`, its connectors and its jobs name, such as
    /// `references["db.url"]`.
    pub references: BTreeMap<String, String>,
    /// The secret settings of the service's connectors, by the `NAME` of the `${sdtd:NAME}` that
    /// stands for each.
    pub connector_secrets: BTreeMap<String, String>,
    /// The inventory's jobs that the service runs, by name.
    pub jobs: BTreeMap<String, JobValues>,
}

/// The parts of a job that only its engine's hosts may know.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct JobValues {
    /// The values of its secret variables, by name.
    pub secrets: BTreeMap<String, String>,
    /// The digest of these values that the job's definition has.
    pub secrets_digest: String,
}

/// What the security phase requires of an instance, and the files of its certificate.
/// An instance must work with others that are one phase ahead or behind.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct SecurityValues {
    /// Whether the instance must accept TLS: from the phase `open` on.
    pub accepts_tls: bool,
    /// Whether its own connections must use TLS: from the phase `moved` on.
    pub uses_tls: bool,
    /// Whether it must refuse plaintext: in the phase `closed`.
    pub is_closed: bool,
    /// The PEM file with its key and its certificate, whose subject is `CN=SERVICE`.
    /// Only roles with `tls` get it.
    pub key_file: String,
    /// The PEM file with the certificates of the trusted authorities. Only roles with `tls` get it.
    pub trust_file: String,
    /// The text of that file.
    pub trust_pem: String,
    /// By service, those that need it and have a role without `tls`. Empty without security;
    /// no list is empty.
    pub plaintext_dependents: BTreeMap<String, Vec<String>>,
}

/// The template values of the cluster: its name and, for monitors, its description as JSON.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct ClusterValues {
    /// Its name in the inventory.
    pub name: String,
    /// Its hosts, instances and probes as JSON, in the format of `sdtd serve-dashboard`.
    /// Empty unless the role has `monitor`.
    pub description: String,
}

/// The template values of an instance's host.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct HostValues {
    /// Its name in the inventory, such as `pi1`.
    pub name: String,
    /// The address at which other hosts reach it, such as `pi1.local`.
    pub address: String,
    /// The address on which services listen: `0.0.0.0`, or the host's own address if it has
    /// `connection: local`.
    pub bind: String,
    /// The address at which the host reaches itself: `127.0.0.1`, or its own address if it has
    /// `connection: local`.
    pub local_address: String,
    /// Its rack; empty if the inventory names none.
    pub rack: String,
    /// The architecture of its programs: `x86_64`, `aarch64` or `armhf`.
    /// Empty if the host is unreachable.
    pub arch: String,
    /// The memory that may be used, in MiB.
    pub memory_mb: u64,
    /// The number of its processor cores; 1 if the host is unreachable.
    pub cpus: u32,
}

/// The template values of an instance's service.
/// Each of its `settings` from `service.yaml` is a value here, such as `service.greeting`.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct ServiceValues {
    /// The settings that the descriptor defines. A setting with the name of another value
    /// here is hidden by it.
    #[serde(flatten)]
    pub settings: BTreeMap<String, serde_json::Value>,
    /// Its name in the catalog.
    pub name: String,
    /// Its version.
    pub version: String,
    /// The upstream keys of the inventory's `config:`, with those for this host.
    pub config: BTreeMap<String, String>,
    /// The system user that runs it; empty on a host with `connection: local`.
    pub user: String,
}

/// The template values of an instance, such as its number, ports and data folders.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct InstanceValues {
    /// Its ID, such as `db.node@pi1`.
    pub name: String,
    /// Its number, such as a broker ID. Undefined if the role has no `id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u32>,
    /// Its systemd unit without `.service`, such as `db-node`.
    pub unit: String,
    /// Its role.
    pub role: String,
    /// The end of names that belong to it: empty for the first instance of the role on the host,
    /// then `-2`, `-3`.
    pub suffix: String,
    /// Its ports by name, such as `instance.ports.client`.
    pub ports: IndexMap<String, u16>,
    /// The `address:port` for clients outside the cluster's network; empty if they can't reach it.
    pub outside: String,
    /// Its data folders; empty if the role has no `data`.
    pub data: Vec<String>,
    /// Its heap in MiB. Undefined if the role has no `heap`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heap_mb: Option<u64>,
    /// Its cache in MiB. Undefined if the role has no `cache`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cache_mb: Option<u64>,
}

/// The folders on an instance's host. Those of its service belong to all its instances there.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct PathValues {
    /// The root folder of a host with `connection: local`, which is part of all other paths;
    /// else empty.
    pub root: String,
    /// The folder of the installed package; empty if the service has none.
    pub home: String,
    /// The link that points at the installed package, such as `/opt/thing`;
    /// empty if the service has none.
    pub link: String,
    /// The service's configuration folder, such as `/etc/thing`.
    pub config: String,
    /// The service's folder for data, such as `/var/lib/thing`. `instance.data` has the
    /// folders of the instance.
    pub data: String,
    /// The service's log folder, such as `/var/log/thing`.
    pub logs: String,
    /// The service's folder for temporary files.
    pub tmp: String,
    /// The folder that has a folder for each setting of the type `folder`;
    /// empty if the inventory gives none.
    pub files: String,
    /// The folder with the Python packages of its setting of the type `requirements`;
    /// empty if the inventory gives none.
    pub wheels: String,
    /// The folder that has all packages of the host, also those of jobs.
    pub packages: String,
    /// The folder with the service's hooks.
    pub hooks: String,
    /// The folder in which sdtd keeps the state of the instance's unit.
    pub state: String,
}

/// A member of a role as templates see it: its number, name, role, host, address, rack and ports.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct MemberValues {
    /// Its number; null if the role has no `id`.
    pub id: Option<u32>,
    /// Its ID, such as `db.node@pi1`.
    pub name: String,
    /// Its role in `service.yaml`.
    pub role: String,
    /// The name of its host in the inventory, such as `pi1`. To connect to it, use `address`.
    pub host_name: String,
    /// The address at which other hosts reach it, such as `pi1.local`.
    pub address: String,
    /// The rack of its host; empty if the inventory names none.
    pub rack: String,
    /// Its ports by name.
    pub ports: IndexMap<String, u16>,
    /// The `address:port` of each of its ports, by the port's name.
    pub at: BTreeMap<String, String>,
    /// The `address:port` for clients, which is that of its first port; null if it has no ports.
    pub client: Option<String>,
}

/// A load-balanced endpoint of a service: a port on the load balancer, and the instances behind it.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct EndpointValues {
    /// Its name in the cluster, `SERVICE-ENDPOINT`.
    pub title: String,
    /// Its name in the descriptor of the service.
    pub name: String,
    /// The service.
    pub service: String,
    /// The role whose instances are behind it.
    pub role: String,
    /// The port on which the load balancer listens.
    pub listen_port: u16,
    /// The beginning of the paths of its requests; null if it has the port to itself.
    pub path: Option<String>,
    /// The host names that its requests ask for; empty for any.
    pub hosts: Vec<String>,
    /// The setting of its service that has its own certificate; null if it has none.
    pub certificate: Option<String>,
    /// The name of the port at which its instances say `up` or `down`; null if they have none.
    pub agent_port: Option<String>,
    /// The protocol.
    pub mode: LoadBalancerMode,
    /// How the load balancer chooses the instance for a client.
    pub balance: BackendSelection,
    /// The probe that holds for the instances that get clients, as `service.yaml` writes it;
    /// null if there is none.
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub check: Option<Probe>,
    /// The setting of its service that has its password; null if the load balancer asks for none.
    pub password: Option<String>,
    /// Whether requests that pages of other sites make are refused.
    pub same_origin: bool,
    /// Seconds that a long-lived connection may be idle; null for the load balancer's own limit.
    pub idle_timeout: Option<u64>,
    /// The instances behind it.
    pub members: Vec<BackendValues>,
}

/// An instance behind a load-balanced endpoint.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct BackendValues {
    /// A name that is unique among the instances of the endpoint, such as `pi1` or `pi1-2`.
    pub name: String,
    /// The name of its host in the inventory.
    pub host_name: String,
    /// The address of its host.
    pub address: String,
    /// The port on which it listens.
    pub port: Option<u16>,
    /// The port to which the endpoint's `check` connects.
    pub check_port: Option<u16>,
    /// The number of the endpoint's `agent_port`; null without one.
    pub agent_port: Option<u16>,
}

/// The template values of any service, under `services.<name>`.
/// The members of each of its roles are a list with the role's name: `services.db.node` lists the
/// members of the role `node`.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct OtherServiceValues {
    /// Its version.
    pub version: String,
    /// The upstream keys of the inventory's `config:`, without those for single hosts.
    pub config: BTreeMap<String, String>,
    /// The values of its `settings`, secrets included, such as `services.db.settings.password`.
    pub settings: BTreeMap<String, serde_json::Value>,
    /// The folder of its package on the host of the instance; null if it is not installed there.
    pub home: Option<String>,
    /// The system user that runs it; empty on a host with `connection: local`.
    pub user: String,
    /// The members of its roles.
    #[serde(flatten)]
    pub members: BTreeMap<String, MemberList>,
}

/// The template values of all members of a role, converted once and shared between instances.
pub type MemberList = SharedValue<Vec<MemberValues>>;

/// A value that many instances share: converted for the template engine once, and cheap to clone.
#[derive(Debug, Clone)]
pub struct SharedValue<T> {
    value: Value,
    original: PhantomData<T>,
}

impl<T: Serialize> SharedValue<T> {
    /// Converts a value for the template engine.
    #[must_use]
    pub fn new(original: &T) -> Self {
        Self {
            value: Value::from(Serde(original)),
            original: PhantomData,
        }
    }
}

impl<T: Serialize + Default> Default for SharedValue<T> {
    fn default() -> Self {
        Self::new(&T::default())
    }
}

impl<T> Serialize for SharedValue<T> {
    /// The template engine recognizes its own value here, and does not convert it again.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.value.serialize(serializer)
    }
}

// The reference shows the original type.
impl<T: JsonSchema> JsonSchema for SharedValue<T> {
    fn inline_schema() -> bool {
        T::inline_schema()
    }

    fn schema_name() -> Cow<'static, str> {
        T::schema_name()
    }

    fn schema_id() -> Cow<'static, str> {
        T::schema_id()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        T::json_schema(generator)
    }
}

#[cfg(test)]
mod tests {
    use minijinja::context;

    use super::*;
    use crate::TemplateRenderer;

    #[test]
    fn shared_lists_are_read_like_others_also_under_the_names_of_roles() {
        let member = MemberValues {
            id: None,
            name: "db.node@pi1".to_owned(),
            role: "node".to_owned(),
            host_name: "pi1".to_owned(),
            address: "pi1.local".to_owned(),
            rack: String::new(),
            ports: IndexMap::from([("client".to_owned(), 80)]),
            at: BTreeMap::from([("client".to_owned(), "pi1.local:80".to_owned())]),
            client: Some("pi1.local:80".to_owned()),
        };
        let members = MemberList::new(&vec![member]);
        let service = OtherServiceValues {
            version: "1".to_owned(),
            config: BTreeMap::new(),
            settings: BTreeMap::new(),
            home: None,
            user: String::new(),
            members: BTreeMap::from([("node".to_owned(), members)]),
        };
        let values = context! { db => Value::from(Serde(service)) };
        let text = "{{ db.version }} {{ db.node[0].at.client }} {{ db.node[0].id is none }}";
        let rendered = TemplateRenderer::new().render("t", text, &values);
        assert_eq!(rendered.as_deref(), Ok("1 pi1.local:80 True"));
    }
}
