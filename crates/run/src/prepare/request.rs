//! The request of a command. Each plan is made for one request; what follows it is planned for a
//! new request.
//!
//! A [`Request`] is a [`RequestedAction`], such as `Scale` or `Rollback`, and says how members may
//! be restarted for it. [`prepare_plan`](super::prepare_plan) turns it into a plan.

use std::collections::BTreeSet;

use sdtd_model::id::{HostName, InstanceId, JobName, ServiceName};
use sdtd_plan::{InstanceSelection, PlanOptions, RollOptions, SecurityAction};
use sdtd_plan_model::JobAction;

pub use sdtd_plan::DataRemoval;

/// What a command asks for, and how members may be restarted for it.
#[derive(Debug, Clone, Default)]
pub struct Request {
    /// The change that the command requests.
    pub action: RequestedAction,
    /// How members are restarted, such as how many in parallel.
    pub roll_options: RollOptions,
    /// Whether data with a single replica may be unavailable during restarts.
    pub accepts_outage: bool,
    /// Topics whose partitions may start empty where their only replica is lost.
    pub accepted_losses: BTreeSet<String>,
}

/// What a command does to a cluster.
#[derive(Debug, Clone)]
pub enum RequestedAction {
    /// Change the cluster to what the inventory says.
    Deploy(DeployOptions),
    /// Deploy after the inventory's member counts were changed: data move to new members and away
    /// from leaving members.
    Scale(DataMoveOptions),
    /// Distribute the data evenly among the members.
    Rebalance(DataMoveOptions),
    /// Cancel the data moves that an interrupted run began.
    CancelMoves,
    /// Restore the instances of a host that has lost its data, such as one with a new disk.
    RestoreHost {
        /// The host to restore.
        host: HostName,
        /// The limit for data moves, in bytes per second and member.
        throttle: Option<u64>,
    },
    /// Let another host take over the instances and numbers of a dead one.
    ReplaceHost {
        /// The dead host.
        host: HostName,
        /// The host that takes over.
        by: HostName,
        /// The limit for data moves, in bytes per second and member.
        throttle: Option<u64>,
    },
    /// Enable what only a service's new version can do. It can't be undone.
    FinalizeUpgrade(ServiceName),
    /// Give a service's migrated setting its last value. It can't be undone.
    FinalizeMigration(ServiceName),
    /// Deploy, and take a step of security that a deploy would not take by itself.
    ChangeSecurity(SecurityAction),
    /// Restore each host's state before its last change.
    Rollback,
    /// Start instances that do not run.
    Start(InstanceSelection),
    /// Stop running instances.
    Stop(InstanceSelection),
    /// Restart running instances one after another.
    Restart(InstanceSelection),
    /// Remove the cluster from its hosts.
    Destroy(DataRemoval),
    /// Apply the fixes that `sdtd check` proposes.
    FixHosts,
    /// Start or stop one job, or write a savepoint of it.
    ChangeJob {
        /// The service that runs the job.
        engine: ServiceName,
        /// The job's name.
        job: JobName,
        /// What to do with the job.
        action: JobAction,
    },
}

/// The options of [`RequestedAction::Deploy`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeployOptions {
    /// Instances that lost their data and must start empty.
    pub instances_to_reinitialize: BTreeSet<InstanceId>,
    /// Services that have left the inventory and whose data are to be deleted.
    pub data_to_delete: BTreeSet<ServiceName>,
    /// Replaced hosts that are gone for good, and that no later run tries to clean.
    pub hosts_to_forget: BTreeSet<HostName>,
    /// Whether every file of the packages on the hosts is compared with the archives.
    pub verifies_packages: bool,
}

/// The speed limit for moving data between members, and the minimum number of replicas.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DataMoveOptions {
    /// The limit in bytes per second and member; `None` without a limit.
    pub throttle: Option<u64>,
    /// The minimum number of replicas of topics that the inventory does not name; `None` leaves
    /// them as they are.
    pub min_replication: Option<u16>,
}

impl Default for RequestedAction {
    fn default() -> Self {
        Self::Deploy(DeployOptions::default())
    }
}

impl From<RequestedAction> for Request {
    fn from(action: RequestedAction) -> Self {
        Self {
            action,
            ..Self::default()
        }
    }
}

impl RequestedAction {
    /// Returns the action's options for moving data between members; the defaults if it has none.
    pub(super) fn data_moves(&self) -> DataMoveOptions {
        match self {
            Self::Scale(options) | Self::Rebalance(options) => *options,
            Self::RestoreHost { throttle, .. } | Self::ReplaceHost { throttle, .. } => {
                DataMoveOptions {
                    throttle: *throttle,
                    min_replication: None,
                }
            }
            _ => DataMoveOptions::default(),
        }
    }

    pub(super) fn is_rebalance(&self) -> bool {
        matches!(self, Self::Rebalance(_))
    }
}

impl Request {
    pub(super) fn plan_options(&self) -> PlanOptions {
        let mut options = PlanOptions {
            roll_options: self.roll_options.clone(),
            accepts_outage: self.accepts_outage,
            accepted_losses: self.accepted_losses.clone(),
            is_rollback: matches!(self.action, RequestedAction::Rollback),
            ..PlanOptions::default()
        };
        match &self.action {
            RequestedAction::Deploy(deploy) => {
                options
                    .instances_to_reinitialize
                    .clone_from(&deploy.instances_to_reinitialize);
                options.data_to_delete.clone_from(&deploy.data_to_delete);
            }
            RequestedAction::FinalizeUpgrade(service) => {
                options.upgrades_to_finalize.insert(service.clone());
            }
            RequestedAction::FinalizeMigration(service) => {
                options.migrations_to_finalize.insert(service.clone());
            }
            RequestedAction::ChangeSecurity(action) => options.security = *action,
            _ => {}
        }
        options
    }
}
