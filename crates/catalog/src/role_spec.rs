//! Roles: how many instances there are, what they read and write, how they run, and how they are
//! restarted and checked.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::id::{RoleName, ServiceName};
use sdtd_model::security::SecurityPhase;
use sdtd_model::units::{Mebibytes, Seconds};

use super::client_address::ClientAddressSpec;
use super::data_folder::DataFolderSpec;
use super::lifecycle::{DynamicQuorumSpec, Lifecycle, StaticQuorumSpec};
use super::load_balancing::LoadBalancedEndpoint;
use super::outside_listener::OutsideListener;
use super::probe::{DriverAction, Probe};
use super::scaling_spec::ScalingSpec;
use super::security_spec::RoleTlsSpec;
use super::setting_condition::SettingCondition;

/// A kind of process of a service, such as a worker. Each process of a role is an instance.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RoleSpec {
    /// The settings with which this role exists; mutually exclusive roles may share a count.
    #[serde(default)]
    pub when: SettingCondition,
    /// The number of instances.
    pub count: CountRule,
    /// A description of what is not highly available while the role has a single instance
    /// (*template*). The plan that creates this instance shows the description, unless it is empty.
    #[serde(default)]
    pub when_alone: Option<String>,
    /// Other roles of the service with which this role never shares a host (anti-affinity), for
    /// services in which one role is the standby of another. It is enough that one of the two roles
    /// names the other.
    #[serde(default)]
    pub never_with: Vec<RoleName>,
    /// The range of the instance numbers, such as broker IDs, if the service has any. Templates
    /// read an instance's number as `instance.id`.
    #[serde(default)]
    pub id: Option<InstanceNumberRule>,
    /// The ports of an instance, by name; the first is the port for clients.
    #[serde(default)]
    pub ports: IndexMap<String, u16>,
    /// The addresses that are printed at the end of a deployment, by the name that clients use for
    /// them, such as `bootstrap`. The addresses of `endpoints` and `outside` are printed without
    /// this key.
    #[serde(default)]
    pub addresses: IndexMap<String, ClientAddressSpec>,
    /// The ports at which clients reach the instances through the load balancer, by name.
    #[serde(default)]
    pub endpoints: IndexMap<String, LoadBalancedEndpoint>,
    /// A separate port for clients outside the cluster's network. For services whose members
    /// advertise each other's addresses to clients.
    #[serde(default)]
    pub outside: Option<OutsideListener>,
    /// How the role uses TLS with `security: on`. Without this key, plans report that all of the
    /// role's ports stay open.
    #[serde(default)]
    pub tls: Option<RoleTlsSpec>,
    /// Whether the role is a load balancer: each of its instances listens on the balancer ports of
    /// all `endpoints`. The role's templates read these as the list `endpoints`. For services that
    /// proxy the clients of other services.
    #[serde(default)]
    pub load_balancer: bool,
    /// Makes the role a monitor: the role's templates read `cluster.description`, and with security
    /// the role's certificate is authorized to inspect topics and groups. For services that monitor
    /// the other services.
    #[serde(default)]
    pub monitor: Option<MonitorSpec>,
    /// The names of ports whose addresses other members store in their data. These ports can't
    /// change after the first deployment. If a member's host gets a new address, the cluster is
    /// stopped and started again, unless the driver of a `dynamic_quorum` can update the address.
    #[serde(default)]
    pub stored_addresses: Vec<String>,
    /// A hook that rewrites the addresses in an instance's data after the cluster was stopped for
    /// an address change. The hook runs before the instance starts, and may run more than once.
    #[serde(default)]
    pub readdress_hook: Option<String>,
    /// The memory that an instance needs.
    #[serde(default)]
    pub memory: Option<MemorySpec>,
    /// The directories for persistent data, which must not be lost.
    #[serde(default)]
    pub data: Option<DataFolderSpec>,
    /// The files that sdtd writes for an instance.
    #[serde(default)]
    pub files: Vec<RoleFileSpec>,
    /// Steps that initialize an instance, such as formatting its data directory. Each step runs
    /// only once.
    #[serde(default)]
    pub init: Vec<InitStepSpec>,
    /// The process of an instance.
    pub run: ProcessSpec,
    /// Regular expressions for log lines that sdtd's own probes cause; matching lines are hidden
    /// when the log is shown. For services that log each health check.
    #[serde(default)]
    pub hidden_log_lines: Vec<String>,
    /// A description of the acknowledged writes that are lost if most instances lose power
    /// simultaneously (*template*, with `config`, `service`, `services`, `topics` and `is_minority`),
    /// such as `the writes of the last 3 seconds`. `sdtd status` shows the description after a power cut.
    /// The template renders empty if no writes are lost. Without this key, the loss of a role with
    /// `data` is shown as unknown.
    #[serde(default)]
    pub power_cut_loss: Option<String>,
    /// Like `power_cut_loss`, for a power cut of a minority of the instances (*template*). For
    /// services in which some data have a single replica.
    #[serde(default)]
    pub single_cut_loss: String,
    /// The topics that an instance consumes (*template*, with `service` and `host.name`), as lines
    /// `TOPIC GROUP`. `sdtd status` reports a missing topic, and a consumer group that has stalled.
    /// For services that copy messages into a store.
    #[serde(default)]
    pub consumes: String,
    /// Readiness probes, which must hold after an instance was started or restarted, before
    /// anything else changes.
    #[serde(default)]
    pub ready: Vec<Probe>,
    /// How running instances are restarted.
    #[serde(default)]
    pub restart: RestartSpec,
    /// How the members of the role depend on each other; if not given, the other members keep
    /// serving while one member restarts.
    #[serde(default)]
    pub lifecycle: Lifecycle,
    /// The driver action that changes settings of a running instance: the keys in the
    /// `dynamic_keys` of the role's files. For services that change settings through their own
    /// protocol.
    #[serde(default)]
    pub dynamic_config: Option<DriverAction>,
    /// How members are added and removed.
    #[serde(default)]
    pub scale: Option<ScalingSpec>,
    /// The probes of `sdtd status`.
    #[serde(default)]
    pub status: StatusProbes,
    /// The metrics that `sdtd top` shows for each instance. Each entry is sampled every 5 seconds.
    #[serde(default)]
    pub metrics: Vec<MetricsSpec>,
    /// A template in the service's folder that judges settings together with what only the plan
    /// knows, such as the heap. Each line `CAUSE => HELP` of its output refuses the plan. For
    /// services whose limits must fit their memory.
    #[serde(default)]
    pub conflicts: Option<String>,
    /// Probes that must hold for each instance in `sdtd verify`.
    #[serde(default)]
    pub verify: Vec<Probe>,
}

/// How many instances a role has.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum CountRule {
    /// A key of the inventory sets the number of instances.
    Key {
        /// The inventory key, such as `workers`.
        name: String,
        /// The default number of instances; reduced if there are fewer hosts.
        #[serde(default)]
        default: Option<u16>,
        /// The minimum number of instances, such as 0 for roles that are optional.
        #[serde(default = "default_min_count")]
        min: u16,
        /// The maximum number of instances, for roles such as a single primary.
        #[serde(default)]
        max: Option<u16>,
        /// Whether the number of instances must be odd, since an even number adds no fault
        /// tolerance to a quorum.
        #[serde(default)]
        odd: bool,
        /// Whether a host may have several instances (`per_host:` in the inventory). The second
        /// instance's ports are one higher, and the names of its directories, files and unit get a
        /// number. For services in which a single process can't make full use of a large host.
        #[serde(default)]
        per_host: bool,
        /// The service with which the default is two instances, on three or more hosts behind SSH.
        /// Such a cluster without that service must state the number. A deployed single instance
        /// stays single. For roles with the only copy of data, and a fixed `true_if_several` setting.
        #[serde(default)]
        standby_with: Option<ServiceName>,
        /// A needed service that should not be alone on its host if it has a single instance: the
        /// first instance of this role goes there. For services whose tutorials assume one machine.
        #[serde(default)]
        first_beside: Option<ServiceName>,
    },
    /// One instance on each host that `on:` in the inventory names; on all hosts if not given.
    Everywhere,
    /// One instance on each host of another role of the service, which must be listed before this
    /// role. For processes that supervise another process on the same host.
    SameHostsAs(RoleName),
    /// One instance on each host of the first role of another service, which must be under `needs`.
    /// For services that serve another service on the same host.
    SameHostsAsService(ServiceName),
}

impl CountRule {
    /// Returns the service with which the role gets a standby by default, if a cluster with this
    /// many hosts behind SSH has room for one and for the quorum that chooses between the two.
    #[must_use]
    pub fn standby_service(&self, ssh_hosts: usize) -> Option<&ServiceName> {
        match self {
            Self::Key { standby_with, .. } if ssh_hosts >= 3 => standby_with.as_ref(),
            _ => None,
        }
    }
}

fn default_min_count() -> u16 {
    1
}

impl RoleSpec {
    /// Whether a port exists in a security phase. Without `tls` any port does, even an unknown one.
    #[must_use]
    pub fn has_port_in(&self, port: &str, phase: SecurityPhase) -> bool {
        self.tls
            .as_ref()
            .is_none_or(|tls| tls.has_port_in(port, phase))
    }

    /// Returns the static quorum, if the role has one and can be scaled.
    #[must_use]
    pub fn scalable_static_quorum(&self) -> Option<&StaticQuorumSpec> {
        self.scale
            .as_ref()
            .and(self.lifecycle.static_quorum.as_ref())
    }

    /// Returns the roles whose files must list this role's leaving members before these stop.
    #[must_use]
    pub fn roles_listing_leavers(&self) -> &[RoleName] {
        self.scale.as_ref().map_or(&[], |scale| &scale.announced_to)
    }

    /// Returns the dynamic quorum, if the role has one and can be scaled.
    #[must_use]
    pub fn scalable_dynamic_quorum(&self) -> Option<&DynamicQuorumSpec> {
        self.scale
            .as_ref()
            .and(self.lifecycle.dynamic_quorum.as_ref())
    }

    /// Returns the driver action that moves data as members join or leave, if the role has one and
    /// can be scaled.
    #[must_use]
    pub fn data_moves(&self) -> Option<&DriverAction> {
        let data = self.lifecycle.replicated_data.as_ref()?;
        self.scale.as_ref().and(data.moves.as_ref())
    }

    /// Returns how many instances a host may have, given the inventory's `per_host`.
    #[must_use]
    pub fn max_per_host(&self, per_host: u16) -> u16 {
        match self.count {
            CountRule::Key { per_host: true, .. } => per_host.max(1),
            _ => 1,
        }
    }

    /// Checks that a static quorum which can grow has probes for its new members.
    pub(super) fn validate(&self) -> Result<(), String> {
        match self.scalable_static_quorum() {
            Some(quorum) if quorum.joined.is_empty() || quorum.second_joined.is_empty() => {
                Err("`joined` and `second_joined` are missing".to_owned())
            }
            _ => Ok(()),
        }
    }
}

impl CountRule {
    /// Returns the inventory key that sets the number, such as `workers`; `None` if hosts decide.
    #[must_use]
    pub fn inventory_key(&self) -> Option<&str> {
        match self {
            Self::Key { name, .. } => Some(name),
            Self::Everywhere | Self::SameHostsAs(_) | Self::SameHostsAsService(_) => None,
        }
    }
}

/// The range from which instances get their numbers.
/// A number is assigned once, recorded on the hosts, and never changes.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InstanceNumberRule {
    /// The first instance number.
    pub first: u32,
    /// The last instance number.
    pub last: u32,
    /// The setting with the first instance number, which replaces `first`, for services whose users
    /// work with the numbers.
    #[serde(default)]
    pub first_setting: Option<String>,
}

impl InstanceNumberRule {
    /// Returns the first instance number: that of the setting `first_setting`, else `first`.
    #[must_use]
    pub fn first_number(&self, settings: &BTreeMap<String, serde_json::Value>) -> u32 {
        self.first_setting
            .as_ref()
            .and_then(|name| settings.get(name)?.as_u64())
            .and_then(|number| u32::try_from(number).ok())
            .unwrap_or(self.first)
    }
}

/// The memory that an instance needs on its host: a heap or a cache, and a fixed overhead.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemorySpec {
    /// The heap size: a share of the host's memory within limits. The inventory's `heap:` overrides
    /// the size.
    #[serde(default)]
    pub heap: Option<MemorySizeRule>,
    /// The cache size, with a rule like that of `heap`, for services without a Java heap whose
    /// memory use is configured. The inventory's `cache:` overrides the size, and templates read it
    /// as `instance.cache_mb`. A service has heaps or caches, not both.
    #[serde(default)]
    pub cache: Option<MemorySizeRule>,
    /// The process's memory besides its heap or cache, in MiB. sdtd uses this amount for planning,
    /// but does not enforce it.
    #[serde(with = "Mebibytes")]
    pub overhead: u64,
}

impl MemorySpec {
    /// Returns the rule for the size of the heap or cache; `None` if the role has neither.
    #[must_use]
    pub fn size_rule(&self) -> Option<MemorySizeRule> {
        self.heap.or(self.cache)
    }
}

/// The size of a heap or cache, as a percentage of the host's memory within limits.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemorySizeRule {
    /// The share of the host's memory, in percent.
    pub percent: u64,
    /// The minimum size, in MiB.
    #[serde(with = "Mebibytes")]
    pub min: u64,
    /// The maximum size, in MiB.
    #[serde(with = "Mebibytes")]
    pub max: u64,
    /// Whether the service's `heap:` in the inventory only lowers `max`, and sets the heap of its
    /// other roles. The role's own `heap:`, under `roles:`, sets this one.
    #[serde(default)]
    pub fixed_rule: bool,
}

/// A file that sdtd writes for an instance: the template, the path, and the action that a change
/// requires.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RoleFileSpec {
    /// The template in the service's folder, such as `files/server.conf.j2`, or a shared template
    /// in `_lib/`.
    pub template: String,
    /// The file's path on the host (*template*), such as `{{ paths.config }}/server.conf`. An empty
    /// string omits the file, for versions that don't need it.
    pub path: String,
    /// The file's permissions, in octal.
    #[serde(default = "default_file_mode")]
    pub mode: String,
    /// The action that a running instance needs after a change of the file.
    #[serde(default)]
    pub on_change: FileChangeAction,
    /// Whether the file is written only as long as no instance of the role has data.
    #[serde(default)]
    pub first_start_only: bool,
    /// A key in the file (`key=a,b,c`) with the bootstrap list by which an instance finds the other
    /// members at startup, for services that discover the remaining members from any member. If
    /// only this list changes, an instance needs no restart as long as the list from its last start
    /// contains more than half of the members. With a `dynamic_quorum`, whose members store each
    /// other in their data, such a change never needs a restart.
    #[serde(default)]
    pub member_list: Option<String>,
    /// A file in the service's folder that lists the keys (`key=value`) that can change without a
    /// restart. Each line has a key; or a key, its dynamic name, and a factor for its value. If
    /// only such keys change, the role's `dynamic_config` applies them; without `dynamic_config`,
    /// they take effect at the next start. For services that change settings through their own
    /// protocol.
    #[serde(default)]
    pub dynamic_keys: Option<String>,
    /// A template in the service's folder that warns of what a change of the file does to existing
    /// data, such as a shorter retention. The template reads the deployed and the new content as
    /// `before` and `after`, parsed as YAML or JSON by the file's extension, and else as Java
    /// properties. Each line `CAUSE => HELP` of its output is a warning in the plan.
    #[serde(default)]
    pub change_warnings: Option<String>,
}

fn default_file_mode() -> String {
    "0644".to_owned()
}

/// The action that a running instance needs after a change of a file: a restart, a reload or
/// nothing.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum FileChangeAction {
    /// No action: the instance reads the file on demand.
    Nothing,
    /// A reload, by the role's `reload` command or `reload_signal`.
    Reload,
    /// A restart.
    #[default]
    Restart,
}

/// A hook that initializes an instance once, such as by formatting its data directory.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InitStepSpec {
    /// The step's name, such as `format`. Hosts record the step's completion under this name, so
    /// the name must not change.
    pub name: String,
    /// What the step does, for the plan and the progress, such as `format its folder`; else the
    /// name is shown.
    #[serde(default)]
    pub text: Option<String>,
    /// The hook in the service's folder: exit code 0 means success, any other code is a failure.
    /// The hook gets `SDTD_RESUMED=1` if an earlier run was interrupted, and `SDTD_JOINS=1` if
    /// other instances already have data.
    pub hook: String,
    /// The settings with which the step runs, for services that need the step only in one of their
    /// modes.
    #[serde(default)]
    pub when: SettingCondition,
    /// Whether the step runs for each data directory, and again when a directory is added, for
    /// services that mark each of their directories.
    #[serde(default)]
    pub each_folder: bool,
    /// The instances on which the step runs.
    #[serde(default)]
    pub instances: InitStepScope,
    /// Whether the step runs after all members are ready, including new members, instead of before
    /// the first start. For services that need a one-time command on a running member.
    #[serde(default)]
    pub after_start: bool,
    /// The `template` of one of the role's files. An `after_start` step runs again whenever that
    /// file changes. For services in which a hook applies settings, such as a list of databases.
    #[serde(default)]
    pub again_after: Option<String>,
    /// A probe with which each plan checks that the result of an `after_start` step is still in
    /// effect. If the probe's answer is a definite no, the step runs again, and the plan and `sdtd
    /// status` show the answer. For services whose settings can be changed by hand.
    #[serde(default)]
    pub again_unless: Option<Probe>,
    /// The timeout, in seconds.
    #[serde(default = "default_start_timeout", with = "Seconds")]
    pub within: u64,
}

/// The instances on which an initialization step runs: all, or only the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum InitStepScope {
    /// All instances.
    #[default]
    All,
    /// Only the first instance, which has the lowest number.
    First,
}

fn default_start_timeout() -> u64 {
    120
}

/// The process of an instance: how it starts, reloads and stops.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProcessSpec {
    /// The command and its arguments (*templates*; empty arguments are omitted).
    pub command: Vec<String>,
    /// A command (*templates*) that runs as the service's user before each start, including a start
    /// at boot. For services that can't recover by themselves from the state that a crash leaves.
    #[serde(default)]
    pub before_start: Vec<String>,
    /// A directory (*template*) that the process sees as `/tmp`, which is otherwise read-only. On a
    /// local host, the process sees the machine's `/tmp`. For services that run users' programs.
    #[serde(default)]
    pub tmp_folder: Option<String>,
    /// The argument of `command` before which the options of the inventory's `jvm:` are inserted,
    /// such as `-cp`. Without this key, the role does not run Java, and `jvm:` is refused.
    #[serde(default)]
    pub jvm_options_before: Option<String>,
    /// The process's environment variables (*templates*).
    #[serde(default)]
    pub env: IndexMap<String, String>,
    /// The command that makes the process reload its files (*templates*), for `on_change: reload`.
    #[serde(default)]
    pub reload: Vec<String>,
    /// The signal that is sent instead of running the command `reload`, for services that reload
    /// their files on a signal.
    #[serde(default)]
    pub reload_signal: Option<ReloadSignal>,
    /// Whether a stop sends SIGTERM only to the main process, for services that terminate their
    /// child processes themselves.
    #[serde(default)]
    pub stops_own_children: bool,
    /// Whether the process sees all processes in `/proc`, for services that search `/proc` for
    /// children which forbid tracing (`PR_SET_DUMPABLE`). Otherwise the process sees only the
    /// processes that it may trace.
    #[serde(default)]
    pub sees_all_processes: bool,
    /// When the process is started again after it has exited.
    #[serde(default)]
    pub restart_policy: RestartPolicy,
    /// Linux capabilities that the process gets although it does not run as root, such as
    /// `CAP_NET_BIND_SERVICE` for ports below 1024. For processes that would otherwise need root.
    #[serde(default)]
    pub capabilities: Vec<String>,
    /// Paths that the process writes besides its data and logs (*templates*; empty paths are
    /// omitted), such as a directory that all hosts mount. For services that keep files in a
    /// location that the user chooses.
    #[serde(default)]
    pub writes: Vec<String>,
    /// The maximum number of files and connections that the process may have open (file
    /// descriptors).
    #[serde(default = "default_open_files")]
    pub open_files: u64,
    /// The stop timeout in seconds, after which the process is killed.
    #[serde(default = "default_stop_timeout", with = "Seconds")]
    pub stop_within: u64,
    /// The timeout in seconds for the process to become ready after a start.
    #[serde(default = "default_start_timeout", with = "Seconds")]
    pub ready_within: u64,
    /// The systemd units that must start before the process, such as `time-sync.target`.
    #[serde(default)]
    pub after_units: Vec<String>,
}

/// When a process is started again after it has exited.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum RestartPolicy {
    /// After a failure. During a deploy on a local host, after any exit.
    #[default]
    OnFailure,
    /// Also after exit code 0, for services that exit with that code when they lose an election.
    Always,
    /// Not after exit code 0, and never on a local host, for programs that must not do their work
    /// twice. Such programs must exit with code 0 even if they fail, or systemd restarts them.
    Once,
}

/// A signal that makes a process reload its files: SIGHUP, SIGUSR1 or SIGUSR2.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum ReloadSignal {
    /// SIGHUP, which most services use.
    Hup,
    /// SIGUSR1.
    Usr1,
    /// SIGUSR2.
    Usr2,
}

fn default_open_files() -> u64 {
    65_536
}

fn default_stop_timeout() -> u64 {
    30
}

/// The rules for rolling restarts. Instances restart one at a time, unless the user allows more.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestartSpec {
    /// Probes that must hold before an instance is stopped.
    #[serde(default)]
    pub before: Vec<Probe>,
    /// The timeout in seconds for `before`, or the role's `ready`, to hold.
    #[serde(default = "default_restart_timeout", with = "Seconds")]
    pub within: u64,
    /// Hooks that move an instance's work to other instances before it stops, and back after it
    /// starts.
    #[serde(default)]
    pub drain: Option<DrainHooks>,
    /// How to detect instances that are running but unhealthy, which restart before all others.
    #[serde(default)]
    pub unhealthy_first: Option<UnhealthyRestartSpec>,
    /// Whether the service is automatically rolled back to its previous files and package if a
    /// changed instance does not become ready. For services without data, whose previous version
    /// can always run again.
    #[serde(default)]
    pub roll_back_on_failure: bool,
}

/// How to detect instances that are running but unhealthy. These instances restart first, since the
/// other instances can't become healthy until then.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnhealthyRestartSpec {
    /// Probes that hold for each healthy instance. An instance that fails these probes for 20
    /// seconds is restarted first.
    pub healthy: Vec<Probe>,
    /// Probes that must hold before an unhealthy instance is stopped, instead of `before` of
    /// `restart`.
    #[serde(default)]
    pub before: Vec<Probe>,
}

/// Hooks that move an instance's work to other instances before it stops, and back after it starts.
/// For services that don't hand over their work by themselves. Each hook may run more than once:
/// after an interrupted or failed run, the next run moves the work back again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DrainHooks {
    /// The hook that runs before a restart or maintenance, but not for `sdtd stop`; plans call this
    /// hook `drain`. Exit code 0 means success; after any other code the instance is not stopped.
    #[serde(default)]
    pub before_stop: Option<String>,
    /// The hook that runs after a drained instance was started again, before the instance is ready;
    /// plans call this hook `fill`.
    #[serde(default)]
    pub after_start: Option<String>,
    /// The hook that runs instead of `before_stop` before an instance is removed; if the
    /// instance stays after all, `after_start` runs.
    #[serde(default)]
    pub before_removal: Option<String>,
    /// The timeout for each hook, in seconds.
    #[serde(default = "default_restart_timeout", with = "Seconds")]
    pub within: u64,
}

fn default_restart_timeout() -> u64 {
    600
}

impl Default for RestartSpec {
    fn default() -> Self {
        Self {
            before: Vec::new(),
            within: default_restart_timeout(),
            drain: None,
            unhealthy_first: None,
            roll_back_on_failure: false,
        }
    }
}

/// The probes by which `sdtd status` determines an instance's role, version and health.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StatusProbes {
    /// The probe whose captured value is the instance's role in the cluster, such as `leader`.
    #[serde(default)]
    pub role: Option<Probe>,
    /// Display names for captured values that are not self-explanatory, such as `"true": active`.
    #[serde(default)]
    pub role_names: BTreeMap<String, String>,
    /// The probe whose captured value is the running version.
    #[serde(default)]
    pub version: Option<Probe>,
    /// Probes that hold if the instance is healthy. Values captured by a pattern are not shown.
    #[serde(default)]
    pub health: Vec<Probe>,
    /// Probes that hold unless the service itself reports lost, unreadable or stuck data. If one of
    /// these probes fails, the instance is shown as unhealthy, but is still used for backups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data: Vec<Probe>,
    /// The unit of the last captured value of `health`, such as `region`: `sdtd status` then shows
    /// `2 regions`. For roles whose members share their work.
    #[serde(default)]
    pub counted: Option<String>,
    /// The probe whose captured value is JSON about all connectors and the instance's own tasks, as
    /// in `crates/plan-model/src/connector_model.rs`. For services that run `connectors`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connectors: Option<Probe>,
    /// The probe whose captured value is JSON about all jobs, as in `docs/design/jobs.md`. The
    /// dashboard and alerts read this JSON. For services that run `jobs`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jobs: Option<Probe>,
}

/// Marks a role as a monitor of the cluster. For services that monitor the other services.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MonitorSpec {
    /// The settings with which the monitor may also read messages; never if not given.
    #[serde(default)]
    pub reads_messages_when: Option<SettingCondition>,
}

/// A probe that returns text, and the patterns that extract metrics from that text.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MetricsSpec {
    /// The probe whose captured value contains the metrics. An `http` probe without a pattern
    /// captures the entire response body.
    pub probe: Probe,
    /// Gauges, which are shown unchanged, as regular expressions by name. The first group is the
    /// value, and the values of several matches are added up.
    #[serde(default)]
    pub gauges: IndexMap<String, String>,
    /// Counters, which only increase and are shown as a rate per second; written like `gauges`.
    #[serde(default)]
    pub counters: IndexMap<String, String>,
    /// Alert thresholds: the highest normal value of each gauge, by name. A gauge that stays above
    /// its threshold raises an alert.
    #[serde(default)]
    pub limits: IndexMap<String, f64>,
    /// A regular expression for metrics that `/metrics` exports under their own names: the first
    /// group is the name, the second the value. For services whose metrics have well-known names in
    /// Prometheus.
    #[serde(default)]
    pub export: Option<String>,
}
