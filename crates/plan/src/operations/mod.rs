//! The operations of a plan: one file for each kind of change that a cluster can need.
//!
//! 1. Functions named `push_…` add the operations that are needed to `FoundOperations`, in any
//!    order. An `Operation` says what is done on which hosts, what must hold before and after,
//!    and which other operations come first.
//! 2. `schedule.rs` orders them into waves.
//! 3. `restart_gates.rs` says when a member may go down, whatever the command.
//!
//! A deploy finds its operations by comparing the facts with the inventory, stage by stage
//! (`stage_context.rs`). `role_changes.rs` leads to all that concerns the members of a role, and
//! `instance_comparison.rs` decides whether an instance restarts.
//!
//! `start_stop.rs`, `maintenance.rs`, `destroy.rs` and `host_fixes.rs` have the operations of the
//! imperative commands (`command_plan.rs`).
//!
//! `jobs.rs`, `connectors.rs` and `service_removal.rs` have the waves before and after all stages.
//! The queries that must be made before planning are in `facts_requests.rs` and
//! `dynamic_config_questions.rs`.
//!
//! `docs/design/planning.md` shows it on one page.

pub(crate) mod clean_up;
mod command_plan;
pub(crate) mod connectors;
pub(crate) mod data_lists;
pub(crate) mod data_moves;
pub(crate) mod destroy;
mod disk_changes;
mod drain;
mod dynamic_changes;
pub(crate) mod dynamic_config_questions;
pub(crate) mod facts_requests;
pub(crate) mod firewall;
pub(crate) mod full_stop;
mod helper_unit;
pub(crate) mod host_fixes;
pub(crate) mod host_preparation;
mod instance_changes;
mod instance_comparison;
pub(crate) mod jobs;
mod joint_initialization;
pub(crate) mod lost_quorums;
pub(crate) mod maintenance;
mod member_removal;
pub(crate) mod names;
pub(crate) mod obsolete_roles;
pub(crate) mod package_installation;
mod relocation;
pub(crate) mod replaced_hosts;
mod restart_gates;
pub(crate) mod role_changes;
pub(crate) mod rollback_state;
pub(crate) mod schedule;
pub(crate) mod security_changes;
pub(crate) mod service_removal;
pub(crate) mod stage_context;
pub(crate) mod start_stop;
pub(crate) mod voters;

use std::collections::BTreeSet;

use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_plan_model::{Batch, Step, Wave};

use crate::desired::compare::StepCollector;

/// The kind of an operation, such as a rolling restart.
///
/// The order matters: an operation can only wait for those that are sorted before it. The kinds
/// from [`Self::StopInstances`] to [`Self::RecordDataFolders`] are repeated for each role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OperationKind {
    /// Replace damaged or missing ledgers. This is first, since any new file appends to the ledger.
    RepairLedgers,
    /// Save the state to which a rollback returns, if the change adds services. Once the records
    /// name these services, an interrupted run could no longer tell that they are new.
    SaveAddedServices,
    /// Fix small problems of hosts, for `sdtd check --apply`.
    FixHosts,
    /// Create users, folders, records and hooks.
    PrepareHosts,
    /// Keep replaced hosts from running what their replacement runs.
    SwitchOffReplacedHosts,
    /// Save the state to which a rollback returns, or remove it.
    UpdateRollbackState,
    /// Let each host keep the addresses of all names. The firewall admits these addresses.
    KeepNames,
    /// Let the firewall admit all hosts and ports that the stage uses, or remove it.
    ConfigureFirewall,
    /// Install the package of a service.
    InstallPackage,
    /// Stop services that have left the inventory, before the cluster is destroyed.
    StopRemovedServices,
    /// Stop the members of a role that no longer exists.
    RemoveObsoleteRole,
    /// Undo what a migration did outside of files.
    UndoMigration,
    /// Check that the members on a host may go down, before any of them stops.
    CheckGates,
    /// Stop instances at the user's request.
    StopInstances,
    /// Change files that require neither a restart nor a reload.
    TidyInstances,
    /// Write the files of instances that start later.
    ConfigureInstances,
    /// Start instances.
    StartInstances,
    /// Start members that join existing ones.
    AddMembers,
    /// Limit the speed at which reinitialized members get their data back.
    LimitRefill,
    /// Remove the votes of members that lost their data.
    RemoveLostVotes,
    /// Start members without their data.
    ReinitializeMembers,
    /// Let instances read their files again.
    ReloadInstances,
    /// Change the settings of running instances.
    ChangeWhileRunning,
    /// Record the new configuration of instances that were changed while they ran.
    RecordRunningChange,
    /// Change running instances so that they can start with their new files.
    PrepareForRestart,
    /// Give members the votes that an interrupted run left out.
    GiveMissingVotes,
    /// Move the leadership away from leaving members.
    MoveLeadership,
    /// Move data to members that joined.
    MoveDataToMembers,
    /// Restart instances one after another.
    RestartRolling,
    /// Delete the folders from which data have moved to another disk.
    RemoveOldFolders,
    /// Move data away from leaving members.
    MoveDataFromMembers,
    /// Run the initialization steps that need all members.
    InitializeJointly,
    /// Stop and remove leaving members.
    RemoveMembers,
    /// Record on all hosts which data folders are in use.
    RecordDataFolders,
    /// Restart instances at the user's request, one after another.
    RestartOnRequest,
    /// Wait until a role is healthy with the members of a host that is back, or has moved.
    WaitUntilHealthy,
    /// Remove leaving voters, one after another.
    RemoveVoters,
    /// Notify services that all instances have reached a new security phase.
    CompleteSecurityPhase,
    /// Change topics, users and cluster-wide settings.
    ChangeResources,
    /// Remove the lists of unfinished moves.
    ClearMoveRecords,
    /// Remove what is left on hosts that the inventory no longer lists.
    CleanLeavingHosts,
    /// Remove members and hosts that left from all records.
    UpdateLastRecords,
    /// Take hosts and ports that left out of the firewall.
    NarrowFirewall,
    /// Stop keeping the addresses of names that left.
    ForgetNames,
    /// Delete secrets on hosts that need not keep them.
    RemoveUnneededSecrets,
    /// Delete configuration files that no instance uses.
    RemoveObsoleteFiles,
    /// Delete packages that nothing uses.
    RemoveUnusedPackages,
    /// Remove the cluster from the hosts of the inventory.
    RemoveCluster,
}

/// The sections of a plan, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PlanSection {
    /// Preparation of hosts before any service changes.
    Hosts,
    /// Installation of packages.
    Packages,
    /// Removal of roles and services that no longer exist.
    ObsoleteRoles,
    /// Checks of all roles, before the first one changes.
    BeforeRoles,
    /// Changes of instances, role by role.
    Roles,
    /// Operations that need all roles to be started.
    AfterRoles,
    /// Removal of voters, once all roles are changed.
    Voters,
    /// Changes that drivers make once all services run, such as topics.
    Resources,
    /// The instances of apps and of other services that are clients of topics.
    Apps,
    /// The cleanup of the cluster as a whole.
    Cluster,
}

impl OperationKind {
    /// Returns the section of a plan to which operations of this kind belong.
    pub fn section(self) -> PlanSection {
        match self {
            Self::RepairLedgers
            | Self::SaveAddedServices
            | Self::FixHosts
            | Self::PrepareHosts
            | Self::SwitchOffReplacedHosts
            | Self::KeepNames
            | Self::ConfigureFirewall
            | Self::UpdateRollbackState => PlanSection::Hosts,
            Self::InstallPackage => PlanSection::Packages,
            Self::StopRemovedServices | Self::RemoveObsoleteRole | Self::UndoMigration => {
                PlanSection::ObsoleteRoles
            }
            Self::CheckGates => PlanSection::BeforeRoles,
            Self::RestartOnRequest | Self::WaitUntilHealthy => PlanSection::AfterRoles,
            Self::RemoveVoters => PlanSection::Voters,
            Self::CompleteSecurityPhase | Self::ChangeResources => PlanSection::Resources,
            Self::ClearMoveRecords
            | Self::CleanLeavingHosts
            | Self::UpdateLastRecords
            | Self::NarrowFirewall
            | Self::ForgetNames
            | Self::RemoveUnneededSecrets
            | Self::RemoveObsoleteFiles
            | Self::RemoveUnusedPackages
            | Self::RemoveCluster => PlanSection::Cluster,
            _ => PlanSection::Roles,
        }
    }

    /// Whether operations of this kind change a role's instances, data or votes.
    /// Files written before a start, and lists of data folders, don't count.
    fn changes_role(self) -> bool {
        let section = self.section();
        let is_of_role = matches!(
            section,
            PlanSection::ObsoleteRoles | PlanSection::Roles | PlanSection::Voters
        );
        is_of_role && !matches!(self, Self::ConfigureInstances | Self::RecordDataFolders)
    }
}

/// What an operation waits for. Only operations that are sorted before it count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Dependency {
    /// Waits for all operations that prepare hosts.
    HostPreparation,
    /// Waits for [`OperationKind::SwitchOffReplacedHosts`].
    ReplacedHostsOff,
    /// Waits for [`OperationKind::ConfigureFirewall`].
    Firewall,
    /// The installation of a service's package.
    Package(ServiceName),
    /// All changes of a service's instances.
    Service(ServiceName),
    /// All changes of any service's instances.
    AllServices,
    /// The changes of topics and users.
    Resources,
    /// The operations that record a service's data folders.
    DataRecords(ServiceName),
    /// The operations that record data folders, of all services.
    AllDataRecords,
    /// The operation that is sorted directly before this one, whatever its kind.
    Previous,
    /// Waits for all operations that are sorted before this one.
    Everything,
}

impl Dependency {
    /// Whether an operation belongs to the group that the dependency names.
    pub fn includes(&self, operation: &Operation) -> bool {
        let kind = operation.kind;
        let is_of = |service: &ServiceName| operation.service.as_ref() == Some(service);
        match self {
            Self::HostPreparation => kind.section() == PlanSection::Hosts,
            Self::ReplacedHostsOff => kind == OperationKind::SwitchOffReplacedHosts,
            Self::Firewall => kind == OperationKind::ConfigureFirewall,
            Self::Package(service) => kind == OperationKind::InstallPackage && is_of(service),
            Self::Service(service) => kind.changes_role() && is_of(service),
            Self::AllServices => kind.changes_role(),
            Self::Resources => kind == OperationKind::ChangeResources,
            Self::DataRecords(service) => {
                kind == OperationKind::RecordDataFolders && is_of(service)
            }
            Self::AllDataRecords => kind == OperationKind::RecordDataFolders,
            // Only the scheduler knows which operation is the previous one.
            Self::Previous => false,
            Self::Everything => true,
        }
    }
}

/// Whether the files of starting instances are written in a wave of their own, before the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum EarlyConfiguration {
    /// The files are written in the same wave as the start.
    #[default]
    Never,
    /// The files are written early if the start has to wait for other operations.
    WhileWaiting,
    /// The files are always written early, since instances on one host share files.
    Always,
}

/// A change of the cluster: steps on hosts, their conditions, and the operations that come first.
#[derive(Debug, Clone)]
pub(crate) struct Operation {
    /// The operation's kind.
    pub kind: OperationKind,
    /// The operation's section of the plan; usually the section of its kind.
    pub section: PlanSection,
    /// The service that the operation changes.
    pub service: Option<ServiceName>,
    /// The operation's sort position in its section: the position of its service or role, then that
    /// of its member.
    pub position: [usize; 2],
    /// The operations that must first complete on all hosts.
    pub after: Vec<Dependency>,
    /// The operations that must first complete on the same host.
    pub after_on_host: Vec<Dependency>,
    /// Whether the operation changes what the hosts vote on, so that nothing may change in services
    /// until it is complete on all hosts.
    pub is_barrier: bool,
    /// Whether the operation's files are written in a separate, earlier wave.
    pub early_configuration: EarlyConfiguration,
    /// The operation's steps, gates and readiness probes. The scheduler fills in the wave's
    /// dependencies.
    pub wave: Wave,
}

impl Operation {
    /// Creates an operation without dependencies.
    pub fn new(kind: OperationKind, wave: Wave) -> Self {
        Self {
            kind,
            section: kind.section(),
            service: wave.role.as_ref().map(|role| role.service.clone()),
            position: [0, 0],
            after: Vec::new(),
            after_on_host: Vec::new(),
            is_barrier: false,
            early_configuration: EarlyConfiguration::default(),
            wave,
        }
    }

    /// Creates an operation without dependencies from a title and steps on hosts.
    pub fn on_hosts(kind: OperationKind, title: impl Into<String>, batches: Vec<Batch>) -> Self {
        let wave = Wave {
            title: title.into(),
            batches,
            ..Wave::default()
        };
        Self::new(kind, wave)
    }

    /// Sets the operations that must be complete on all hosts before this one.
    pub fn after(mut self, dependencies: impl Into<Vec<Dependency>>) -> Self {
        self.after = dependencies.into();
        self
    }

    /// Sets the operations that must be complete on a host before this one changes it.
    pub fn after_on_host(mut self, dependencies: impl Into<Vec<Dependency>>) -> Self {
        self.after_on_host = dependencies.into();
        self
    }
}

/// The operations collected for a stage so far, and the number of resources that need no change.
#[derive(Debug, Default)]
pub(crate) struct FoundOperations {
    /// The operations, in any order.
    pub operations: Vec<Operation>,
    /// The number of resources that need no change.
    pub unchanged: usize,
}

impl FoundOperations {
    /// Makes the changes of a client service's instances wait for the topics and users that it
    /// uses.
    pub fn move_behind_resources(&mut self, client: &ServiceName) {
        let of_client = Dependency::Service(client.clone());
        // If a data directory were recorded before the first start, it would count as lost.
        let data_records = Dependency::DataRecords(client.clone());
        for operation in &mut self.operations {
            if of_client.includes(operation) || data_records.includes(operation) {
                operation.section = PlanSection::Apps;
                operation.after.push(Dependency::Resources);
            }
        }
    }

    /// Drops all batches but those of these instances, and those that install their packages.
    pub fn retain_changes_of(&mut self, instances: &BTreeSet<InstanceId>) {
        for Operation { service, wave, .. } in &mut self.operations {
            wave.batches.retain(|batch| match &batch.instance {
                Some(id) => instances.contains(id),
                None => instances
                    .iter()
                    .any(|id| Some(&id.service) == service.as_ref() && id.host == batch.host),
            });
        }
        self.operations
            .retain(|operation| !operation.wave.batches.is_empty());
    }

    /// Adds an operation, unless it has neither steps nor changes by drivers.
    pub fn push(&mut self, operation: Operation) {
        let wave = &operation.wave;
        if !wave.batches.is_empty() || !wave.resources.is_empty() {
            self.operations.push(operation);
        }
    }

    /// Turns collected steps into a host's batch, and counts what is unchanged; `None` without
    /// steps.
    pub fn batch_on(&mut self, host: &HostName, steps: StepCollector) -> Option<Batch> {
        self.unchanged += steps.unchanged;
        let StepCollector { steps, .. } = steps;
        (!steps.is_empty()).then(|| host_batch(host, steps))
    }
}

/// Creates a batch of steps that concern a whole host, not a single instance.
fn host_batch(host: &HostName, steps: Vec<Step>) -> Batch {
    Batch {
        host: host.clone(),
        instance: None,
        because: Vec::new(),
        steps,
    }
}
