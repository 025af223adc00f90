//! Executes a plan, and makes no choices of its own.
//!
//! Every wave is a task that waits for the waves it names. Inside a wave the hosts work
//! independently, with at most `--forks` in parallel. A wave with a width goes through its batches
//! in turns, each behind its gate.
//!
//! Only these things are decided while the plan runs, since they can't be known before:
//!
//! - which instance goes last, since leaders move;
//! - whether a host downloads a package of its distribution, or this machine does it for the host;
//! - which hosts pass packages on to each other;
//! - whether a new version of a job stays, or its fallback starts.
//!
//! From the top down: `completion` orders the waves, `rolling` takes the turns, `readiness` waits
//! for gates and for started instances, and `batch` runs the steps on one host.

mod batch;
mod completion;
mod connectors;
mod distribution_packages;
pub(crate) mod log_excerpt;
mod progress_pace;
mod readiness;
mod relay;
mod rolling;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::{Mutex, Semaphore};

pub use log_excerpt::{compile_patterns, is_error_line, select_log_lines};
pub use relay::{PackageRelay, RelayPolicy};

use sdtd_host::HostStatePaths;
use sdtd_model::StopSignal;
use sdtd_model::event::Problem;
use sdtd_model::event_sink::EventSink;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_packages::PackageCache;
use sdtd_plan_model::{ClusterView, Wave};

use crate::verify::Prober;

/// Executes a plan: runs its waves on the hosts, as soon as the waves before them are done.
#[derive(Clone)]
pub struct Executor {
    /// Checks instances and services, and holds the connections to the hosts.
    pub prober: Prober,
    /// Where sdtd keeps its state on each host.
    pub state_paths: BTreeMap<HostName, HostStatePaths>,
    /// The packages of this machine, by SHA-256.
    pub packages: BTreeMap<String, PathBuf>,
    /// Downloads distribution packages for hosts that can't do it themselves.
    pub package_cache: Arc<PackageCache>,
    /// The sink for progress events.
    pub events: EventSink,
    /// Limits how many hosts are changed concurrently.
    pub forks: Arc<Semaphore>,
    /// Locked during a rolling change: two roles never have a member down simultaneously.
    pub rolls: Arc<Mutex<()>>,
    /// Lets hosts pass packages on to each other; `None`: this machine uploads all of them.
    pub relay: Option<Arc<PackageRelay>>,
    /// Asks the run to end early.
    pub stop: StopSignal,
}

impl Executor {
    fn is_stopped(&self) -> bool {
        self.stop.is_cancelled()
    }

    /// Returns an executor whose probes see the cluster as it is during this wave.
    ///
    /// The plan's view is the final one. It does not hold yet while members join one at a time, or
    /// during a security step.
    fn with_view_of_wave(self: &Arc<Self>, wave: &Wave) -> Arc<Self> {
        let base = wave.view.as_ref().unwrap_or(&self.prober.view);
        let view = match (&wave.role, &wave.members) {
            (Some(role), Some(members)) => base.with_role_members(role, members),
            _ if wave.view.is_some() => ClusterView::clone(base),
            _ => return Arc::clone(self),
        };

        Arc::new(Self {
            prober: self.prober.with_view(view),
            ..Self::clone(self)
        })
    }
}

/// Why a batch failed, and what that means for the next run.
struct BatchFailure {
    problem: Problem,
    /// Whether the host can't be reached.
    out_of_reach: bool,
    /// Whether the same command may succeed the next time, without any repair.
    is_transient: bool,
}

impl From<Problem> for BatchFailure {
    /// Unless more is known, a failure needs a repair on a host that is still reachable.
    fn from(problem: Problem) -> Self {
        Self {
            problem,
            out_of_reach: false,
            is_transient: false,
        }
    }
}

/// What the run of a plan has changed, and what has failed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExecutionReport {
    /// How many steps changed something, by host.
    pub changed: BTreeMap<HostName, usize>,
    /// The failures, by host.
    pub failed: BTreeMap<HostName, Vec<Problem>>,
    /// The instances whose steps failed, or that did not become ready.
    pub failed_instances: BTreeSet<InstanceId>,
    /// Hosts that became unreachable during the run.
    pub lost: BTreeSet<HostName>,
    /// Hosts where something must be repaired before the same command can continue.
    pub needs_repair: BTreeSet<HostName>,
    /// Problems that belong to no particular host.
    pub general: Vec<Problem>,
    /// Whether the run was asked to end early.
    pub interrupted: bool,
}

impl ExecutionReport {
    /// Whether nothing failed and the run was not interrupted.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.failed.is_empty() && self.general.is_empty() && !self.interrupted
    }
}
