//! The validated inventory: the desired state of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};

use sdtd_catalog::Catalog;
use sdtd_catalog::app_definition::{APP_ROLE, APP_VERSION, AppDefinition, secret_setting_name};
use sdtd_catalog::descriptor::MemorySizeRule;
use sdtd_model::id::{
    ClusterName, ConnectorName, HostName, JobName, LoginName, RoleName, ServiceName,
};
use sdtd_model::job_secret_setting;
use sdtd_model::syntax::AccountName;
use sdtd_model::{ChartSpec, DesiredConnector, DesiredJob, DesiredTopic, OutsideAddress};

use super::firewall::Firewall;
use super::process::{LibraryPackage, ProcessOptions, UserVariables};
use super::security::ClusterSecurity;

/// The desired state of a cluster, as a validated inventory describes it.
///
/// Once the hosts' records are read, the hosts that left, were replaced or were renamed are added.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Cluster {
    /// The cluster's name.
    pub name: ClusterName,
    /// Prepended to the names of the cluster's units, directories, symlinks and users, so that
    /// several clusters can share hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<ClusterName>,
    /// The cluster's hosts, in inventory order.
    pub hosts: IndexMap<HostName, Host>,
    /// The cluster's services in dependency order, including the packages that they depend on.
    pub services: IndexMap<ServiceName, Service>,
    /// The declared topics, by name.
    pub topics: BTreeMap<String, DesiredTopic>,
    /// The declared jobs, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub jobs: BTreeMap<JobName, DesiredJob>,
    /// The declared connectors, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub connectors: BTreeMap<ConnectorName, DesiredConnector>,
    /// The dashboard's charts, in inventory order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub charts: Vec<ChartSpec>,
    /// The declared apps. Each is also in `services`; `Catalog::add_apps` generates its service
    /// folder from this definition.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub apps: BTreeMap<ServiceName, AppDefinition>,
    /// The cluster's security settings and users.
    #[serde(default, skip_serializing_if = "ClusterSecurity::is_unset")]
    pub security: ClusterSecurity,
    /// The networks that may connect to the services; `None` allows everyone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub firewall: Option<Firewall>,
    /// Whether fault drills are allowed on this cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drills: bool,
    /// Replaced hosts, each with its replacement.
    /// They come from the hosts' records and from `sdtd replace`, not from the inventory.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub replaced: BTreeMap<HostName, HostReplacement>,
    /// The current names of renamed hosts, by old name. They come from the hosts' records.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed: BTreeMap<HostName, HostName>,
}

/// The host that takes over the instances and IDs of a dead host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostReplacement {
    /// The host that replaces the dead host.
    pub by: HostName,
    /// Whether the old host is reachable and no longer holds anything of the cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gone: bool,
}

/// The hosts by name, in the order written.
pub(crate) type HostMap = IndexMap<HostName, Host>;

/// The services of a cluster by name, in the order written or, once sorted, in the order of their
/// dependencies.
pub(crate) type ServiceMap = IndexMap<ServiceName, Service>;

/// A host of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    /// The host's name in the inventory.
    pub name: HostName,
    /// The DNS name or IP address at which other hosts and clients reach this host.
    pub address: String,
    /// The address at which clients outside the cluster's network reach this host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outside: Option<OutsideAddress>,
    /// How sdtd connects to the host.
    pub connection: HostConnection,
    /// The host's rack, if the inventory names one.
    pub rack: Option<String>,
    /// The memory that may be used, in MiB; by default all that the host reports.
    pub memory_mb: Option<u64>,
    /// Whether the inventory no longer lists the host, and only the hosts' records do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leaving: bool,
}

impl Cluster {
    /// Copies login passwords into the secret settings of the services, apps and jobs that use
    /// them.
    pub fn hand_out_passwords(
        &mut self,
        catalog: &Catalog,
        passwords: &BTreeMap<LoginName, String>,
    ) {
        for (name, service) in &mut self.services {
            let folder = catalog.service_folder(name);
            if let Some(login) = folder.and_then(|folder| folder.descriptor.login.as_ref())
                && let Some(password) = passwords.get(name.as_str())
            {
                let setting = login.password.clone();
                service.settings.insert(setting, password.as_str().into());
            }
            for (variable, login) in &service.variables.logins {
                if let Some(password) = passwords.get(login) {
                    let setting = UserVariables::secret_setting(variable);
                    service.settings.insert(setting, password.as_str().into());
                }
            }
        }

        for (name, app) in &self.apps {
            for (variable, login) in &app.logins {
                if let (Some(service), Some(password)) =
                    (self.services.get_mut(name), passwords.get(login))
                {
                    let setting = secret_setting_name(variable);
                    service.settings.insert(setting, password.as_str().into());
                }
            }
        }

        for (name, job) in &self.jobs {
            for (variable, login) in &job.logins {
                if let (Some(engine), Some(password)) =
                    (self.services.get_mut(&job.engine), passwords.get(login))
                {
                    let setting = job_secret_setting(name, variable);
                    engine.settings.insert(setting, password.as_str().into());
                }
            }
        }
    }

    /// Returns the hosts that the inventory lists, in its order.
    pub fn listed_hosts(&self) -> impl Iterator<Item = (&HostName, &Host)> {
        self.hosts.iter().filter(|(_, host)| !host.leaving)
    }

    /// Returns the reachable hosts that the inventory no longer lists, but the hosts' records do.
    pub fn leaving_hosts(&self) -> impl Iterator<Item = (&HostName, &Host)> {
        self.hosts.iter().filter(|(_, host)| host.leaving)
    }

    /// Whether the inventory lists the host; false for an unknown host, and for one that is leaving
    /// the cluster.
    #[must_use]
    pub fn is_listed(&self, host: &HostName) -> bool {
        self.hosts.get(host).is_some_and(|host| !host.leaving)
    }
}

impl Host {
    /// Whether the host's address is a name that other hosts must resolve. False for an IP address
    /// and for a local host.
    #[must_use]
    pub fn has_dns_name(&self) -> bool {
        let is_ip = self.address.parse::<std::net::IpAddr>().is_ok();
        matches!(self.connection, HostConnection::Ssh { .. }) && !is_ip
    }
}

/// How sdtd connects to a host: over SSH, or locally, with a directory as the host's root.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HostConnection {
    /// Over SSH. Unset options come from the user's `~/.ssh/config`.
    Ssh {
        /// The user name for the SSH login.
        user: Option<AccountName>,
        /// The port of the host's SSH server.
        port: Option<u16>,
        /// The path of the SSH private key.
        key: Option<PathBuf>,
        /// An ssh configuration file read instead of the user's own.
        config: Option<PathBuf>,
        /// The key exchange algorithms, in the syntax of ssh's `KexAlgorithms`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        kex: Option<String>,
        /// How long the idle connection stays open after a run, in seconds.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        persist: Option<u64>,
    },
    /// A host simulated by a directory on this machine, with its own loopback address.
    Local {
        /// The host's root directory. With `None`, sdtd derives one from the cluster and host
        /// names.
        root: Option<PathBuf>,
    },
}

impl HostConnection {
    /// Returns an SSH connection without settings, for which the user's own SSH configuration
    /// applies.
    #[must_use]
    pub fn default_ssh() -> Self {
        Self::Ssh {
            user: None,
            port: None,
            key: None,
            config: None,
            kex: None,
            persist: None,
        }
    }
}

/// A service of the inventory, with defaults for what the inventory leaves out.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Service {
    /// The service's name in the catalog.
    pub name: ServiceName,
    /// The upstream version of the service's software.
    pub version: String,
    /// How precisely the inventory pins the version. The hosts' state decides what it leaves open.
    #[serde(skip)]
    pub version_choice: VersionChoice,
    /// A user-supplied package file.
    pub package: Option<PathBuf>,
    /// The service's direct dependencies. Dependencies that run processes are started first.
    pub needs: Vec<ServiceName>,
    /// Maps each dependency whose version is too new for this service to the package used instead.
    /// Both are in `needs`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub stand_ins: BTreeMap<ServiceName, ServiceName>,
    /// The references used by the service's templates, connectors and jobs, such as `db.url`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub references: BTreeSet<String>,
    /// The secret settings of the service's connectors, keyed by the `NAME` in `${sdtd:NAME}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub connector_secrets: BTreeMap<String, String>,
    /// The variables for the users' code, if the descriptor has `runs_user_code`.
    #[serde(default, skip_serializing_if = "UserVariables::is_empty")]
    pub variables: UserVariables,
    /// The libraries of the service's jobs, and those that settings name, by package name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub libraries: BTreeMap<ServiceName, LibraryPackage>,
    /// The number of instances of each role, or their hosts.
    pub roles: IndexMap<RoleName, RolePlacement>,
    /// The roles whose number the inventory leaves open although they should have a standby, each
    /// with the service that a standby needs.
    #[serde(skip)]
    pub default_standbys: BTreeMap<RoleName, ServiceName>,
    /// How many instances of a role a host may have, for roles that allow several.
    pub per_host: u16,
    /// The heap or cache in MiB; by default it is computed from the host's memory.
    pub heap_mb: Option<u64>,
    /// The heaps or caches of single roles, in MiB.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub heap_by_role: BTreeMap<RoleName, u64>,
    /// Configuration keys of the upstream software, from `config:`.
    pub config: BTreeMap<String, String>,
    /// Ports by name, if they differ from the descriptor's.
    pub ports: BTreeMap<String, u16>,
    /// Data folders, if they differ from the default.
    pub data: Vec<String>,
    /// The values of the settings that the descriptor defines, with defaults.
    pub settings: BTreeMap<String, serde_json::Value>,
    /// The service's values that are overridden on single hosts, by host.
    pub hosts: BTreeMap<HostName, HostOverride>,
    /// JVM options, environment variables and files for the service's processes.
    #[serde(default, skip_serializing_if = "ProcessOptions::is_empty")]
    pub process: ProcessOptions,
    /// Additional process options for single roles.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub process_by_role: BTreeMap<RoleName, ProcessOptions>,
    /// The paths under the service's `folder` settings that are not uploaded. The plan lists them.
    #[serde(skip)]
    pub left_out_files: Vec<String>,
}

/// What the inventory says about the version of a service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum VersionChoice {
    /// The inventory names an exact version.
    #[default]
    Exact,
    /// The inventory names a release line, such as `3.9`. A cluster on this line keeps its patch.
    Line,
    /// The inventory has no `version:`. A cluster keeps the version that it runs.
    Unstated,
}

impl Service {
    /// Whether this service was made from an entry under `apps:`, a user's own program or static
    /// site.
    #[must_use]
    pub fn is_app(&self) -> bool {
        self.version == APP_VERSION && self.roles.contains_key(APP_ROLE)
    }

    /// Returns the folders that `data:` names for a host; empty if it has the default one.
    #[must_use]
    pub fn data_on(&self, host: &HostName) -> &[String] {
        let own = self.hosts.get(host).map(|own| &own.data);
        own.filter(|folders| !folders.is_empty())
            .unwrap_or(&self.data)
    }

    /// Returns the `heap:` that the inventory gives to a role on a host, in MiB, and the keys below
    /// the service that lead to it. For a role with a `fixed_rule`, only its own `heap:` counts.
    #[must_use]
    pub fn given_heap<'a>(
        &self,
        host: &'a HostName,
        role: &'a RoleName,
        rule: MemorySizeRule,
    ) -> Option<(u64, Vec<&'a str>)> {
        let of_role = self
            .heap_by_role
            .get(role)
            .map(|mb| (*mb, vec!["roles", role.as_str()]));
        if rule.fixed_rule {
            return of_role;
        }
        let of_host = self.hosts.get(host).and_then(|own| own.heap_mb);
        let of_host = of_host.map(|mb| (mb, vec!["hosts", host.as_str()]));
        of_host
            .or(of_role)
            .or(self.heap_mb.map(|mb| (mb, Vec::new())))
    }

    /// Returns the process options of a role on a host. The host's values override the role's,
    /// which override the service's.
    #[must_use]
    pub fn process_options(&self, host: &HostName, role: &RoleName) -> ProcessOptions {
        let mut options = self.process.clone();
        if let Some(of_role) = self.process_by_role.get(role) {
            options.merge(of_role);
        }
        if let Some(of_host) = self.hosts.get(host) {
            options.merge(&of_host.process);
        }
        options
    }
}

impl RolePlacement {
    /// Returns the number of instances. For a list of hosts, each has `per_host` of them.
    #[must_use]
    pub fn instance_count(&self, per_host: u16) -> usize {
        match self {
            Self::Count(n) => usize::from(*n),
            Self::Hosts(list) => list.len() * usize::from(per_host),
        }
    }
}

/// The number of a role's instances, or the hosts that they run on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RolePlacement {
    /// A number of instances. sdtd chooses their hosts, and keeps that choice.
    Count(u16),
    /// One instance on each of these hosts, or as many as `per_host` says.
    Hosts(Vec<HostName>),
}

/// The values of a service that differ on one host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostOverride {
    /// The heap or cache in MiB.
    pub heap_mb: Option<u64>,
    /// Upstream keys, which override those of the service.
    pub config: BTreeMap<String, String>,
    /// The service's data directories on this host.
    pub data: Vec<String>,
    /// Additional options for the service's processes on this host.
    #[serde(default, skip_serializing_if = "ProcessOptions::is_empty")]
    pub process: ProcessOptions,
}
