//! The checked inventory: what should be.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};

use sdtd_catalog::Catalog;
use sdtd_catalog::app_definition::{APP_ROLE, APP_VERSION, AppDefinition, secret_setting_name};
use sdtd_model::id::{
    ClusterName, ConnectorName, HostName, JobName, LoginName, RoleName, ServiceName,
};
use sdtd_model::job_secret_setting;
use sdtd_model::{ChartSpec, DesiredConnector, DesiredJob, DesiredTopic, OutsideAddress};

use super::firewall::Firewall;
use super::process::{LibraryPackage, ProcessOptions};
use super::security::ClusterSecurity;

/// What should be: the cluster that a checked inventory describes.
///
/// Once the hosts' records are read, the hosts that left, were replaced or were renamed are added.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Cluster {
    /// Its name.
    pub name: ClusterName,
    /// Precedes the names of its units, folders, links and users on the hosts, so that several
    /// clusters can share them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<ClusterName>,
    /// Its hosts, in the inventory's order.
    pub hosts: IndexMap<HostName, Host>,
    /// Its services, each after those that it needs. Packages that services need are included.
    pub services: IndexMap<ServiceName, Service>,
    /// Its topics.
    pub topics: BTreeMap<String, DesiredTopic>,
    /// Its jobs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub jobs: BTreeMap<JobName, DesiredJob>,
    /// Its connectors.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub connectors: BTreeMap<ConnectorName, DesiredConnector>,
    /// The charts of its dashboard, in the order written.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub charts: Vec<ChartSpec>,
    /// Its apps. Each is also one of `services`, whose folder `Catalog::add_apps` makes from this
    /// definition.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub apps: BTreeMap<ServiceName, AppDefinition>,
    /// Its security and its users.
    #[serde(default, skip_serializing_if = "ClusterSecurity::is_unset")]
    pub security: ClusterSecurity,
    /// Who may connect to its services; `None`: everyone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub firewall: Option<Firewall>,
    /// Whether drills are allowed on it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drills: bool,
    /// Replaced hosts, each with its replacement.
    /// They come from the hosts' records and from `sdtd replace`, not from the inventory.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub replaced: BTreeMap<HostName, HostReplacement>,
    /// The present names of renamed hosts, by old name. They come from the hosts' records.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed: BTreeMap<HostName, HostName>,
}

/// The host that takes over the instances and IDs of a dead one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostReplacement {
    /// The new host.
    pub by: HostName,
    /// Whether the old host can be reached and has nothing of the cluster any more.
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
    /// Its name in the inventory.
    pub name: HostName,
    /// How other hosts and clients reach it: a name or an address.
    pub address: String,
    /// The address at which clients outside the cluster's network reach it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outside: Option<OutsideAddress>,
    /// How sdtd reaches it.
    pub connection: HostConnection,
    /// Its rack, where the inventory names one.
    pub rack: Option<String>,
    /// The memory that may be used, in MiB; by default all that the host reports.
    pub memory_mb: Option<u64>,
    /// Whether the inventory no longer lists the host, and only the hosts' records do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leaving: bool,
}

impl Cluster {
    /// Sets the secrets of services, apps and jobs that are the password of a login, from the passwords
    /// by login.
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
    /// Whether its address is a name that other hosts must resolve: not an IP address, nor that of
    /// a local host.
    #[must_use]
    pub fn has_dns_name(&self) -> bool {
        let is_ip = self.address.parse::<std::net::IpAddr>().is_ok();
        matches!(self.connection, HostConnection::Ssh { .. }) && !is_ip
    }
}

/// How sdtd reaches a host: over SSH, or as a folder of this machine that stands for the host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HostConnection {
    /// Over SSH; what is not said here comes from the user's `~/.ssh/config`.
    Ssh {
        /// The login name.
        user: Option<String>,
        /// The port.
        port: Option<u16>,
        /// The private key's file.
        key: Option<PathBuf>,
        /// An ssh configuration file read instead of the user's own.
        config: Option<PathBuf>,
        /// The key exchange methods, as `KexAlgorithms` of ssh takes them.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        kex: Option<String>,
        /// For how many seconds without use the connection stays after a run.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        persist: Option<u64>,
    },
    /// A folder of this machine that stands for a host, with a loopback address of its own.
    Local {
        /// The directory that stands for the host's root; none: a directory of sdtd's own, by
        /// cluster and host.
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
    /// Its name in the catalog.
    pub name: ServiceName,
    /// The upstream version.
    pub version: String,
    /// How far the inventory decides the version. The rest is decided by what the hosts have.
    #[serde(skip)]
    pub version_choice: VersionChoice,
    /// A package file of the user's own.
    pub package: Option<PathBuf>,
    /// The services that it needs directly. Those that run processes are started first.
    pub needs: Vec<ServiceName>,
    /// For each needed package that is too new for it, the service that is used instead. Both are
    /// in `needs`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub stand_ins: BTreeMap<ServiceName, ServiceName>,
    /// The references that its templates, its connectors and its jobs use, such as `db.url`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub references: BTreeSet<String>,
    /// The secret settings of its connectors, by the name that stands for each in `${sdtd:NAME}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub connector_secrets: BTreeMap<String, String>,
    /// The libraries of its jobs and of its `requirements` setting, by the names of their packages.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub libraries: BTreeMap<ServiceName, LibraryPackage>,
    /// The number of instances of each role, or their hosts.
    pub roles: IndexMap<RoleName, RolePlacement>,
    /// How many instances of a role a host may have, for roles that allow several.
    pub per_host: u16,
    /// The heap or cache in MiB; by default it is computed from the host's memory.
    pub heap_mb: Option<u64>,
    /// Upstream keys.
    pub config: BTreeMap<String, String>,
    /// Ports by name, if they differ from the descriptor's.
    pub ports: BTreeMap<String, u16>,
    /// Data folders, if they differ from the default.
    pub data: Vec<String>,
    /// The values of the settings that the descriptor defines, with defaults.
    pub settings: BTreeMap<String, serde_json::Value>,
    /// Overrides for single hosts.
    pub hosts: BTreeMap<HostName, HostOverride>,
    /// JVM options, environment variables and files for its processes.
    #[serde(default, skip_serializing_if = "ProcessOptions::is_empty")]
    pub process: ProcessOptions,
    /// Additional process options for single roles.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub process_by_role: BTreeMap<RoleName, ProcessOptions>,
    /// The files and folders below its `folder` settings that hosts don't get, for the plan.
    #[serde(skip)]
    pub left_out_files: Vec<String>,
}

/// What the inventory says about the version of a service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum VersionChoice {
    /// It names the version.
    #[default]
    Exact,
    /// It names a line, such as `3.9`. A cluster that runs a patch of this line keeps it.
    Line,
    /// It has no `version:`. A cluster keeps the version that it runs.
    Unstated,
}

impl Service {
    /// Whether this service was made from an entry under `apps:`, a user's own program or static
    /// site.
    #[must_use]
    pub fn is_app(&self) -> bool {
        self.version == APP_VERSION && self.roles.contains_key(APP_ROLE)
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
    /// This number of instances. sdtd chooses their hosts, and keeps them.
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
    /// Data folders.
    pub data: Vec<String>,
    /// Additional process options.
    #[serde(default, skip_serializing_if = "ProcessOptions::is_empty")]
    pub process: ProcessOptions,
}
