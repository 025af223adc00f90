//! The plan as data: all decisions are in it, and the executor makes no others.
//!
//! A [`Plan`] consists of [`Wave`]s, a wave of [`Batch`]es, and a batch of [`Step`]s on one host.
//!
//! 1. A wave names the waves that it depends on, its gate (the precondition for stopping a member),
//!    its readiness condition, and how many members may be down at once.
//! 2. A step knows the state before and after. So it can be shown as a diff, and is checked again
//!    on the host.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use sdtd_catalog::descriptor::{
    DriverAction, DynamicQuorumSpec, Probe, QuorumStateSpec, StatusProbes, UnhealthyRestartSpec,
};
use sdtd_facts::{DirFact, PathClaim};
use sdtd_model::event::Problem;
use sdtd_model::id::{ClusterName, HostName, InstanceId, RoleName, ServiceName};
use sdtd_model::security::{CertificateSpec, SecurityState};
use sdtd_model::units::format_rough_duration;

use crate::job_model::JobChange;
use crate::service_change::{LeaderElection, MonitorAccess, ServiceChange, VoterChange};

/// The version of the plan format. A saved plan of another version is refused.
pub const PLAN_FORMAT_VERSION: u32 = 8;

/// The end of the name that the marker of a data folder gets once its data are in another folder.
pub const MOVED_SUFFIX: &str = ".moved";

/// All changes that a command will make, in order.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The version of the plan's format ([`PLAN_FORMAT_VERSION`]).
    pub format: u32,
    /// The hash of the plan's inputs. A saved plan is refused if the inputs have changed.
    pub basis: String,
    /// The cluster as it will be, as probes and drivers see it.
    pub view: ClusterView,
    /// The changes. Each wave runs after the waves that it depends on.
    pub waves: Vec<Wave>,
    /// The number of resources on hosts that need no change.
    pub unchanged: usize,
    /// Problems that do not prevent the plan.
    #[serde(default)]
    pub warnings: Vec<Problem>,
    /// Follow-up work for other commands, such as finalizing an upgrade.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<Problem>,
    /// How the plan uses the memory of each host.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub memory: Vec<MemoryBudget>,
    /// The instances of the view that the cluster did not have before.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub new_instances: BTreeSet<InstanceId>,
    /// The size in bytes of each data directory that the plan deletes, by host and path, where
    /// known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deleted_bytes: BTreeMap<HostName, BTreeMap<String, u64>>,
    /// What the packages are whose names say nothing to users, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub package_titles: BTreeMap<String, String>,
}

impl Plan {
    /// Creates a plan of the present format, without warnings, notes or memory budgets.
    #[must_use]
    pub fn new(basis: String, view: ClusterView, waves: Vec<Wave>) -> Self {
        Self {
            format: PLAN_FORMAT_VERSION,
            basis,
            view,
            waves,
            unchanged: 0,
            warnings: Vec::new(),
            left: Vec::new(),
            memory: Vec::new(),
            new_instances: BTreeSet::new(),
            deleted_bytes: BTreeMap::new(),
            package_titles: BTreeMap::new(),
        }
    }

    /// Whether the plan has no waves, so that it changes nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waves.is_empty()
    }

    /// Returns the number of steps on hosts, of changes by drivers, and of changes of jobs and
    /// connectors.
    #[must_use]
    pub fn step_count(&self) -> usize {
        let in_wave = |w: &Wave| w.batches.iter().map(|b| b.steps.len()).sum::<usize>();
        self.waves
            .iter()
            .map(|w| in_wave(w) + w.resources.len() + w.jobs.len() + w.connectors.len())
            .sum()
    }
}

/// A part of a plan: steps on hosts, then changes by drivers, then changes of jobs and connectors.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Wave {
    /// The wave's human-readable title; unique in a plan.
    pub title: String,
    /// The role that the wave changes, if it concerns a single role.
    pub role: Option<RoleRef>,
    /// The indexes of the waves that must complete before this wave starts.
    pub after: Vec<usize>,
    /// The waves whose batches on the same host must be done before this wave's batch there.
    pub after_on_host: Vec<usize>,
    /// The maximum number of concurrent batches; `None`: as many as `--forks` allows.
    pub width: Option<u16>,
    /// The probes that the instance of a batch must pass before the batch starts.
    pub before: Vec<Probe>,
    /// The probes that instances must pass afterwards: after each batch if the wave has a width,
    /// else at its end.
    pub ready: Vec<Probe>,
    /// The probe that finds the instances that must go last; it is repeated before each batch.
    pub restarted_last: Option<Probe>,
    /// The probe that must pass before another instance is stopped while some are already down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before_next: Option<Probe>,
    /// How unhealthy instances go first, with gates of their own instead of `before`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unhealthy_first: Option<UnhealthyRestartSpec>,
    /// Whether an instance that may still be starting counts as unhealthy too. One without data has
    /// no recovery to finish, and may be failing only for want of its new files.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub interrupts_starts: bool,
    /// The members of the wave's role during the wave, if they differ from the members in the
    /// plan's view. They differ while members join and leave one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<BTreeSet<InstanceId>>,
    /// The cluster as probes and drivers see it during a security step, instead of the plan's view.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub view: Option<Arc<ClusterView>>,
    /// The probe that decides, just before a batch would start, whether it runs or is skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provided: Option<Probe>,
    /// The timeout for `before` and `ready`, in seconds.
    pub within: u64,
    /// The wave's steps, in batches by host.
    pub batches: Vec<Batch>,
    /// Changes made by drivers, after the batches.
    pub resources: Vec<ResourceChange>,
    /// Changes of jobs, applied sequentially. A failed change does not prevent the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jobs: Vec<JobChange>,
    /// Changes of connectors, applied sequentially. A failed change does not prevent the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub connectors: Vec<crate::connector_model::ConnectorChange>,
}

/// Identifies a role by its service's name and its own, written `service.role`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RoleRef {
    /// The name of the service that the role belongs to.
    pub service: ServiceName,
    /// The role's name within its service.
    pub role: RoleName,
}

impl RoleRef {
    /// Returns the role of an instance.
    #[must_use]
    pub fn of_instance(id: &InstanceId) -> Self {
        Self {
            service: id.service.clone(),
            role: id.role.clone(),
        }
    }

    /// Whether an instance has this role.
    #[must_use]
    pub fn includes(&self, id: &InstanceId) -> bool {
        self.service == id.service && self.role == id.role
    }
}

impl fmt::Display for RoleRef {
    /// Writes the role as `service.role`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.service, self.role)
    }
}

/// The steps of a wave on one host. They are sent as one script, which ends at the first failure.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Batch {
    /// The host on which the batch runs.
    pub host: HostName,
    /// The instance that the batch changes, if it concerns a single instance.
    pub instance: Option<InstanceId>,
    /// Human-readable reasons for the batch.
    pub because: Vec<String>,
    /// The batch's steps, in execution order.
    pub steps: Vec<Step>,
}

impl Batch {
    /// Whether the batch installs a package file, which must be sent to the host; apt packages
    /// don't count.
    #[must_use]
    pub fn needs_package(&self) -> bool {
        self.steps.iter().any(|s| matches!(s, Step::Package { .. }))
    }

    /// Whether the batch starts or restarts a unit.
    #[must_use]
    pub fn starts_instance(&self) -> bool {
        let is_start = |to| matches!(to, UnitChange::Start | UnitChange::Restart);
        let mut steps = self.steps.iter();
        steps.any(|step| matches!(step, Step::Unit { to, .. } if is_start(*to)))
    }
}

/// A [`ServiceChange`] in a plan, with the driver that makes it and a human-readable description.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ResourceChange {
    /// The service whose driver makes the change.
    pub service: ServiceName,
    /// The driver's action.
    pub action: DriverAction,
    /// A human-readable description of the change.
    pub text: String,
    /// What the driver has to change.
    pub change: ServiceChange,
}

impl ResourceChange {
    /// Creates the change that follows a rolling restart: the election of preferred leaders.
    #[must_use]
    pub fn after_restart(role: &RoleRef, action: &DriverAction) -> Self {
        Self {
            service: role.service.clone(),
            action: action.clone(),
            text: "elect the preferred leader of each partition".to_owned(),
            change: ServiceChange::LeaderElection(LeaderElection::Preferred),
        }
    }

    /// Creates the change that stores a member's new address in the voter list.
    #[must_use]
    pub fn update_voter_address(quorum: &DynamicQuorumSpec, id: &InstanceId) -> Self {
        Self {
            text: format!("update the address of {id} in the list of voters"),
            ..Self::add_voter(quorum, id)
        }
    }

    /// Creates the change that adds a member to the quorum's voters.
    #[must_use]
    pub fn add_voter(quorum: &DynamicQuorumSpec, id: &InstanceId) -> Self {
        Self {
            service: id.service.clone(),
            action: quorum.voters.clone(),
            text: format!("{id} gets a vote"),
            change: ServiceChange::Voter(VoterChange::Add(id.clone())),
        }
    }

    /// Creates the change that removes a member from the quorum's voters.
    #[must_use]
    pub fn remove_voter(quorum: &DynamicQuorumSpec, id: &InstanceId) -> Self {
        Self {
            text: format!("{id} gives up its vote"),
            change: ServiceChange::Voter(VoterChange::Remove(id.clone())),
            ..Self::add_voter(quorum, id)
        }
    }
}

/// One change on a host. A step is idempotent, and fails if the host has changed since planning.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case")]
pub enum Step {
    /// A system user and group of the same name.
    User {
        /// The name of the system user to create, which is also the name of the user's group.
        name: String,
    },
    /// Ensures that a directory exists, with a given owner and mode.
    Dir {
        /// The directory's path.
        path: String,
        /// The directory's owner; `None`: the user that runs the step.
        owner: Option<String>,
        /// The directory's mode, in octal.
        mode: String,
        /// How the host's ledger records the directory, if this step creates it.
        #[serde(default)]
        claim: FolderClaim,
    },
    /// A file with a given text.
    File {
        /// The file's path.
        path: String,
        /// The file's current content; `None`: the file does not exist.
        before: Option<String>,
        /// The file's desired content.
        after: String,
        /// The file's owner; `None`: the user that runs the step.
        owner: Option<String>,
        /// The file's mode, in octal.
        mode: String,
        /// Whether the file is sdtd's own bookkeeping, of no interest to users.
        #[serde(default)]
        is_internal: bool,
    },
    /// A new key with its certificate, in a file that only its owner can read.
    Certificate {
        /// The PEM file's path.
        path: String,
        /// The PEM file's owner; `None`: the user that runs the step.
        owner: Option<String>,
        /// The attributes of the certificate to issue.
        spec: CertificateSpec,
        /// The file's text. Plans leave it empty: the executor generates the key.
        #[serde(skip)]
        pem: String,
    },
    /// A marked block in a file that sdtd does not own.
    Block {
        /// The path of the file that contains the marked block.
        path: String,
        /// The block's name in its marks.
        name: String,
        /// The block's current content; `None`: the block does not exist.
        before: Option<String>,
        /// The block's desired content; `None`: the block is removed.
        after: Option<String>,
    },
    /// A setting of the running kernel.
    Sysctl {
        /// The sysctl key, in dotted form.
        key: String,
        /// The current value of the kernel setting.
        before: String,
        /// The desired value of the kernel setting.
        after: String,
    },
    /// A package: uploaded if missing, verified, unpacked in a temporary directory, and renamed
    /// into the store.
    Package {
        /// The name of the service that the package belongs to.
        name: String,
        /// The package's version.
        version: String,
        /// The SHA-256 of the archive; empty: not fetched yet, so this plan can be read but not
        /// applied.
        sha256: String,
        /// The package's directory in the host's package store.
        store: String,
        /// The archive's size in bytes.
        size: u64,
        /// Leading path components dropped when unpacking.
        strip: usize,
        /// Whether the archive is compressed with gzip.
        gzip: bool,
        /// The owner of the unpacked tree; `None`: the user that runs the step.
        owner: Option<String>,
        /// Files written into the tree, over its own: tools in `bin/`.
        tools: BTreeMap<String, String>,
        /// The targets of links that are added to the tree, in place of its own files.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        links: BTreeMap<String, String>,
        /// Whether only the owner may read the tree.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        private: bool,
    },
    /// A package of the host's distribution.
    Distribution {
        /// The package's name.
        package: String,
        /// The SHA-256 of the offline package upload from the operator's machine, if there is one.
        /// Plans never set it: a host installs the package by itself if it can.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        uploaded: Option<String>,
        /// The package's own units that installing it would start, and that must not run.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        quiet: Vec<String>,
    },
    /// Ensures that a symbolic link points to a given target.
    Link {
        /// The link's path.
        path: String,
        /// The link's current target; `None`: the link does not exist.
        before: Option<String>,
        /// The link's desired target.
        to: String,
    },
    /// A hook that runs once only, such as to format a data folder.
    Once {
        /// What the hook does, for people.
        name: String,
        /// The hook's path on the host.
        hook: String,
        /// The marker file that records that the hook has completed.
        marker: String,
        /// The user that runs the hook; `None`: the user that runs the step.
        user: Option<String>,
        /// The hook's environment variables.
        env: BTreeMap<String, String>,
        /// The hook's timeout in seconds.
        within: u64,
    },
    /// Changes the state of a unit, for example by starting or stopping it.
    Unit {
        /// The unit's name, without a suffix.
        unit: String,
        /// The change to the unit.
        to: UnitChange,
        /// The stop timeout in seconds.
        within: u64,
    },
    /// Removes a file, link or folder with everything in it.
    Remove {
        /// The path to remove.
        path: String,
        /// Whether the path holds a user's data.
        data: bool,
    },
    /// Fails unless a directory is empty. This step precedes the removal of a directory whose data
    /// no other instance has, unless the user has asked to delete the data.
    RequireEmpty {
        /// The directory's path.
        path: String,
        /// The service whose data the folder is for.
        service: ServiceName,
    },
    /// Renames a data folder to `PATH.damaged`, with a number if that exists, and leaves an empty
    /// one in its place. The cluster owns the renamed folder.
    SetAside {
        /// The data directory's path.
        path: String,
    },
    /// Copies the data of a stopped instance into an empty folder. The copy appears at once, and
    /// just before that the old folder's marker gets [`MOVED_SUFFIX`]: no instance starts on both.
    MoveData {
        /// The folder that has the data.
        from: String,
        /// The empty folder.
        to: String,
        /// The path in a folder that exists as long as it holds the data.
        marker: String,
        /// The user that copies; `None`: the user that runs the step.
        user: Option<String>,
        /// The size of the data when the plan was made, if known.
        bytes: Option<u64>,
    },
    /// Removes a directory only if it is empty, since other programs may use it too.
    RemoveEmpty {
        /// The directory's path.
        path: String,
    },
    /// Empties a folder that existed before sdtd used it, and restores its mode and owner.
    GiveBack {
        /// The directory's path.
        path: String,
        /// The directory's original mode, in octal.
        mode: String,
        /// The directory's original owner.
        owner: String,
    },
    /// Removes a system user that sdtd created.
    RemoveUser {
        /// The name of the system user to remove.
        name: String,
    },
}

/// How a folder is cleaned up later. The ledger records this when a step creates the folder, or
/// takes it over.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FolderClaim {
    /// A directory that other programs may use too; it is removed only if it is empty.
    #[default]
    Folder,
    /// A directory that services write to; it is removed recursively.
    Tree,
    /// An empty directory that existed before sdtd used it; it is restored to its original state.
    Borrowed,
    /// A directory that only sdtd uses, so the ledger need not list it.
    Internal,
}

impl FolderClaim {
    /// Returns the ledger entry for a folder that a step creates or takes over; `None` if it needs
    /// none. `before` is the folder that exists already.
    #[must_use]
    pub fn ledger_entry(self, before: Option<&DirFact>) -> Option<PathClaim> {
        match (self, before) {
            (Self::Borrowed, Some(DirFact { mode, owner })) => Some(PathClaim::Borrowed {
                mode: mode.clone(),
                owner: owner.clone(),
            }),
            (Self::Internal, _) => None,
            (Self::Tree, None) => Some(PathClaim::Tree),
            (_, None) => Some(PathClaim::Folder),
            (_, Some(_)) => None,
        }
    }
}

/// A change of a unit's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UnitChange {
    /// Starts the unit, and enables it at boot.
    Start,
    /// Stops the unit, and confirms that its process has exited.
    Stop,
    /// Restarts the unit.
    Restart,
    /// Makes the running unit reload its config files.
    Reload,
    /// Only records the new configuration as applied: the instance received it dynamically.
    Adopt,
    /// Enables the unit at boot, without starting it now.
    Enable,
    /// Stops the unit, and disables it at boot.
    Disable,
}

impl Step {
    /// Creates the step that removes a file, link or folder which holds none of the user's data.
    #[must_use]
    pub fn remove(path: String) -> Self {
        Self::Remove { path, data: false }
    }
}

impl fmt::Display for Step {
    /// Writes a short description of the step, such as `new file /etc/a`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User { name } => write!(f, "user {name}"),
            Self::Dir { path, .. } => write!(f, "folder {path}"),
            Self::File {
                path, before: None, ..
            } => write!(f, "new file {path}"),
            Self::File { path, .. } => write!(f, "file {path}"),
            Self::Block {
                path,
                after: Some(_),
                ..
            } => write!(f, "block in {path}"),
            Self::Block { path, .. } => write!(f, "remove the block from {path}"),
            Self::Certificate { path, spec, .. } => write!(
                f,
                "new key and certificate {path}, valid for {}",
                format_rough_duration(spec.life)
            ),
            Self::Sysctl { key, after, .. } => write!(f, "kernel setting {key}={after}"),
            Self::Package { name, version, .. } => write!(f, "package {name} {version}"),
            Self::Distribution { package, quiet, .. } => {
                write!(f, "distribution package {package}")?;
                match quiet.as_slice() {
                    [] => Ok(()),
                    units => write!(f, " (without starting {})", units.join(", ")),
                }
            }
            Self::Link { path, to, .. } => write!(f, "link {path} to {to}"),
            Self::Once { name, .. } => f.write_str(name),
            Self::Unit { unit, to, .. } => write!(f, "{to} {unit}"),
            Self::Remove { path, .. } => write!(f, "remove {path}"),
            Self::RequireEmpty { path, .. } => write!(f, "check that {path} has no data"),
            Self::SetAside { path } => write!(f, "move {path} aside, to {path}.damaged"),
            Self::MoveData { from, to, .. } => write!(f, "copy the data from {from} to {to}"),
            Self::RemoveEmpty { path } => write!(f, "remove {path} if it is empty"),
            Self::GiveBack { path, .. } => {
                write!(f, "empty {path} and keep it: it is older than the cluster")
            }
            Self::RemoveUser { name } => write!(f, "remove user {name}"),
        }
    }
}

impl fmt::Display for UnitChange {
    /// Writes the change as a verb, such as `restart`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Start => "start",
            Self::Stop => "stop",
            Self::Restart => "restart",
            Self::Reload => "reload",
            Self::Adopt => "do not restart",
            Self::Enable => "enable",
            Self::Disable => "disable",
        })
    }
}

/// The cluster as probes and drivers see it: its instances, and the probes of each role.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ClusterView {
    /// The cluster's name.
    pub cluster: ClusterName,
    /// All instances, service by service in dependency order, then by number.
    pub members: Vec<InstanceView>,
    /// Instances that are being removed, also those on hosts that the inventory no longer lists.
    /// They are still probed, but no longer counted on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leaving: Vec<InstanceView>,
    /// How the members of each role are probed.
    pub roles: Vec<RoleView>,
    /// Unreachable hosts. Their instances are neither changed nor waited for.
    #[serde(default)]
    pub absent: BTreeSet<HostName>,
    /// Topics whose partitions may start empty where their only replica is lost.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub accepted_losses: BTreeSet<String>,
    /// The security phase, and the authorities that sdtd trusts.
    #[serde(default, skip_serializing_if = "SecurityState::is_plain")]
    pub security: SecurityState,
    /// The root folders of local hosts.
    pub roots: BTreeMap<HostName, String>,
    /// The probes that `sdtd verify` makes for whole services.
    pub verify: Vec<(ServiceName, Vec<Probe>)>,
}

impl ClusterView {
    /// Returns the services that have a monitor, each with the monitor's access level.
    pub fn list_monitors(&self) -> impl Iterator<Item = (&ServiceName, MonitorAccess)> {
        self.roles
            .iter()
            .filter_map(|role| Some((&role.role.service, role.monitor?)))
    }

    /// Returns the members of a role, without leaving ones.
    pub fn members_of_role<'a>(
        &'a self,
        role: &'a RoleRef,
    ) -> impl Iterator<Item = &'a InstanceView> {
        self.members
            .iter()
            .filter(move |m| m.id.service == role.service && m.id.role == role.role)
    }

    /// Returns the instances that serve a service's clients: those of its last role in starting
    /// order.
    pub fn client_facing_instances<'a>(
        &'a self,
        service: &'a ServiceName,
    ) -> impl Iterator<Item = &'a InstanceView> {
        let mut roles = self.roles.iter().map(|role| &role.role);
        let last = roles.rfind(|role| &role.service == service);
        last.into_iter().flat_map(|role| self.members_of_role(role))
    }

    /// Returns all members of an instance's role, including the instance itself.
    pub fn peers<'a>(&'a self, member: &'a InstanceView) -> impl Iterator<Item = &'a InstanceView> {
        let has_same_role =
            |m: &&InstanceView| m.id.service == member.id.service && m.id.role == member.id.role;
        self.members.iter().filter(has_same_role)
    }

    /// Whether the host of an instance is reachable.
    #[must_use]
    pub fn is_host_reachable(&self, member: &InstanceView) -> bool {
        !self.absent.contains(&member.id.host)
    }

    /// Returns the instances of a service, without leaving ones.
    pub fn instances_of_service<'a>(
        &'a self,
        service: &'a ServiceName,
    ) -> impl Iterator<Item = &'a InstanceView> {
        self.members
            .iter()
            .filter(move |m| &m.id.service == service)
    }

    /// Finds an instance by its ID, also among the leaving ones.
    #[must_use]
    pub fn find_instance(&self, id: &InstanceId) -> Option<&InstanceView> {
        self.members
            .iter()
            .chain(&self.leaving)
            .find(|m| &m.id == id)
    }

    /// Returns the cluster as it is while a role has exactly these members; its other instances
    /// count as leaving.
    #[must_use]
    pub fn with_role_members(&self, role: &RoleRef, members: &BTreeSet<InstanceId>) -> Self {
        let mut view = self.clone();
        view.members.retain(|m| !role.includes(&m.id));
        view.leaving.retain(|m| !role.includes(&m.id));
        let all = self.members.iter().chain(&self.leaving);
        let of_role = all.filter(|m| role.includes(&m.id)).cloned();
        let (stay, other_members): (Vec<_>, Vec<_>) =
            of_role.partition(|m| members.contains(&m.id));
        view.members.extend(stay);
        view.leaving.extend(other_members);
        view
    }

    /// Returns the probes and time limits of an instance's role; `None` for an unknown role.
    #[must_use]
    pub fn role_view(&self, id: &InstanceId) -> Option<&RoleView> {
        self.roles
            .iter()
            .find(|r| r.role.service == id.service && r.role.role == id.role)
    }
}

/// The probes and time limits of a role.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RoleView {
    /// The role that these probes and time limits belong to.
    pub role: RoleRef,
    /// How its members report whether they are the leader, if they are a static quorum.
    pub quorum: Option<QuorumStateSpec>,
    /// Whether the role only works while more than half of its members run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_majority: bool,
    /// The probes of `sdtd status`.
    pub status: StatusProbes,
    /// The probes of `sdtd verify` for each instance.
    pub verify: Vec<Probe>,
    /// The probes of `sdtd verify` for each instance that clients outside the cluster's network can
    /// reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub verify_outside: Vec<Probe>,
    /// The probes that an instance must pass to be ready.
    pub ready: Vec<Probe>,
    /// The readiness timeout of an instance, in seconds.
    pub ready_within: u64,
    /// The stop timeout of an instance, in seconds.
    pub stop_within: u64,
    /// Whether an instance that exits is not restarted while sdtd waits for its readiness.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub starts_once: bool,
    /// Patterns of the lines that probes cause in an instance's log.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hidden_log_lines: Vec<String>,
    /// A description of the acknowledged writes that are lost if most instances lose power
    /// simultaneously; empty if none are lost, and `None` if the role stores nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub power_cut_loss: Option<String>,
    /// Like [`Self::power_cut_loss`], for a minority of the instances.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub single_cut_loss: String,
    /// Whether an instance that starts empty recovers its data from its peers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub can_be_rebuilt: bool,
    /// The access that the role's instances have to topics; `None` unless the role is a monitor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monitor: Option<MonitorAccess>,
    /// The name of the client port, if it is not the role's first port: a load balancer's first
    /// endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_port: Option<String>,
}

/// An instance as probes and drivers see it: addresses, ports, version, unit and files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceView {
    /// The instance's ID, written `SERVICE.ROLE@HOST`.
    pub id: InstanceId,
    /// The instance's number, if its role numbers its members.
    pub number: Option<u32>,
    /// The address at which other hosts reach the instance.
    pub address: String,
    /// The address at which the instance is reached from its own host.
    pub local_address: String,
    /// The address for clients outside the cluster's network, as `address:port`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outside: Option<String>,
    /// The instance's ports by name; clients use the first port.
    pub ports: indexmap::IndexMap<String, u16>,
    /// The ports to which sdtd connects with TLS. Each is listed under its own name, and under the
    /// name of the port that it replaces.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tls_ports: BTreeMap<String, u16>,
    /// The version that the instance should run.
    pub version: String,
    /// The name of the instance's unit, without a suffix.
    pub unit: String,
    /// The user that runs the instance; `None`: the user that runs sdtd.
    pub user: Option<String>,
    /// The path of the instance's log file.
    pub log: String,
    /// The directory of the instance's hook scripts on the host.
    pub hooks: String,
    /// The environment variables of the instance's hook scripts.
    pub env: BTreeMap<String, String>,
}

impl InstanceView {
    /// Returns the port to which probes and drivers connect for a port name: the TLS port that
    /// replaces the named port, if any, else the named port.
    #[must_use]
    pub fn port_for_probes(&self, name: &str) -> Option<u16> {
        self.tls_ports
            .get(name)
            .or_else(|| self.ports.get(name))
            .copied()
    }

    /// Returns the port that the instance's clients use: its first one.
    #[must_use]
    pub fn client_port(&self) -> Option<u16> {
        self.ports.first().map(|(_, port)| *port)
    }
}

/// How much memory a host has, and how much of it each planned instance needs, in MiB.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryBudget {
    /// The host whose memory is budgeted.
    pub host: HostName,
    /// The host's total memory in MiB.
    pub total_mb: u64,
    /// The part of the host's memory that services may use.
    pub usable_mb: u64,
    /// The total memory that the host's instances need.
    pub planned_mb: u64,
    /// The memory that each instance needs.
    pub parts: Vec<MemoryDemand>,
}

/// The memory that an instance needs on its host, in MiB.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryDemand {
    /// The instance that needs the memory.
    pub instance: InstanceId,
    /// The instance's heap size in MiB.
    pub heap_mb: u64,
    /// The heap size that the instance would get on a host with enough memory, if larger than
    /// `heap_mb`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usual_heap_mb: Option<u64>,
    /// The memory that the instance needs in addition to its heap.
    pub overhead_mb: u64,
}
