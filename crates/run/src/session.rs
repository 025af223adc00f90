//! What every stage of a run is given: connections, options, and what the operator wants.
//!
//! A [`Session`] has the connections, the options, the inventory and the operator's secrets, and is
//! immutable. Reading the hosts returns a value, an [`Observed`]. The cluster's lock is held by a
//! scope, [`Session::with_lock`].

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, Semaphore};

use sdtd_catalog::Catalog;
use sdtd_driver::DriverRegistry;
use sdtd_host::lock;
use sdtd_host::lock::{ClusterLock, LockWait};
use sdtd_inventory::Cluster;
use sdtd_model::event::RunPhase;
use sdtd_model::event_sink::EventSink;
use sdtd_model::{Deadline, StopSignal};
use sdtd_packages::PackageCache;
use sdtd_plan::{Placement, PlanInput, cluster_view, planned_placement};
use sdtd_plan_model::{ClusterView, Plan};
use sdtd_security::ClusterSecrets;

use crate::choices::RunChoices;
use crate::error::RunError;
use crate::exec::{ExecutionReport, Executor, PackageRelay, RelayPolicy};
use crate::fleet::{Fleet, host_state_paths};
use crate::inventory_copy::InventoryCopy;
use crate::observed::Observed;
use crate::verify::Prober;

/// The options and tools of a run. They are the same from its start to its end.
#[derive(Clone)]
pub struct RunConfig {
    /// The run's id, by which the cluster's lock names its owner.
    pub run_id: String,
    /// The file that the inventory is from; `None` records no deploy, and compares with none.
    pub inventory_copy: Option<InventoryCopy>,
    /// The service descriptors.
    pub catalog: Catalog,
    /// The clients for services' own protocols.
    pub drivers: DriverRegistry,
    /// Finds and downloads packages on this machine.
    pub package_cache: Arc<PackageCache>,
    /// The cluster's folder on this machine.
    pub state_folder: PathBuf,
    /// How many hosts are queried or changed concurrently.
    pub forks: usize,
    /// The factor by which time limits for hosts and services are multiplied.
    pub patience: u32,
    /// How long the run waits while another one holds the cluster's lock.
    pub lock_wait: Duration,
    /// How long a run that only reads waits for a host that may be off; `None` waits as long as ssh
    /// does.
    pub straggler_wait: Option<Duration>,
    /// When hosts pass packages on to each other.
    pub relay_policy: RelayPolicy,
    /// A seed that is unique to this cluster. The first deploy derives generated values from it.
    pub seed: String,
    /// Receives secrets as soon as they are known, so that all output masks them.
    pub hide_secrets: fn(Vec<String>),
}

/// One run against one cluster. It holds nothing that was read from a host: that is an
/// [`Observed`].
#[derive(Clone)]
pub struct Session {
    /// The run's options and tools.
    pub config: Arc<RunConfig>,
    /// The connections to the hosts.
    pub fleet: Fleet,
    /// The cluster as the inventory describes it. [`Observed::cluster`] adds what the records say.
    pub inventory: Cluster,
    /// What the run has added to the inventory.
    pub choices: RunChoices,
    /// The operator's secrets.
    pub secrets: ClusterSecrets,
    /// The sink for progress events.
    pub events: EventSink,
    /// Asks the run to end early.
    pub stop: StopSignal,
}

impl Session {
    /// Returns a copy of the session that reports no events.
    #[must_use]
    pub fn without_events(&self) -> Self {
        Self {
            events: EventSink::discarding(),
            ..self.clone()
        }
    }

    /// Begins a wait that `--patience` lengthens, and that ends when the run is asked to stop.
    #[must_use]
    pub fn deadline(&self, usual: Duration) -> Deadline {
        Deadline::after(usual * self.config.patience).or_until(&self.stop)
    }

    /// Returns the planner's input, without packages and without responses of running services.
    #[must_use]
    pub fn plan_input<'a>(&'a self, observed: &'a Observed) -> PlanInput<'a> {
        PlanInput {
            seed: &self.config.seed,
            now: observed.now,
            ..PlanInput::new(
                &observed.cluster,
                &self.config.catalog,
                &observed.facts,
                &observed.state,
            )
        }
    }

    /// Returns which instances are on which hosts, and which of them join or leave.
    #[must_use]
    pub fn planned_placement(&self, observed: &Observed) -> Placement {
        planned_placement(self.plan_input(observed))
    }

    /// Returns the cluster's roles and instances, with their ports and addresses.
    #[must_use]
    pub fn cluster_view(&self, observed: &Observed) -> ClusterView {
        cluster_view(self.plan_input(observed))
    }

    /// Creates a prober that checks instances through the connected hosts.
    #[must_use]
    pub fn create_prober(&self, view: ClusterView) -> Prober {
        Prober::new(
            Arc::new(view),
            self.fleet.hosts(),
            self.config.drivers.clone(),
            self.secrets.clone(),
        )
        .with_patience(self.config.patience)
    }

    /// Runs `work` while this run holds the lock on the hosts of `cluster`.
    ///
    /// # Errors
    /// When another run holds the lock for longer than `lock_wait`, or no majority of the hosts is
    /// reachable.
    pub async fn with_lock<T>(
        &self,
        cluster: &Cluster,
        work: impl AsyncFnOnce(&ClusterLock) -> T,
    ) -> Result<T, RunError> {
        let hosts = self.fleet.hosts();
        let paths = host_state_paths(cluster);
        Ok(lock::with_lock(&hosts, &paths, &self.config.run_id, self.lock_wait(), work).await?)
    }

    /// Waits until no run holds the cluster's lock. Unlike taking it, this needs no root.
    ///
    /// # Errors
    /// When another run holds the lock for longer than `lock_wait`.
    pub async fn wait_until_unlocked(&self, cluster: &Cluster) -> Result<(), RunError> {
        let paths = host_state_paths(cluster);
        Ok(lock::wait_until_unlocked(&self.fleet.hosts(), &paths, self.lock_wait()).await?)
    }

    fn lock_wait(&self) -> LockWait<'_> {
        LockWait {
            timeout: self.config.lock_wait,
            stop: &self.stop,
        }
    }

    /// Executes a plan for `cluster`. `files` are the packages to upload, by SHA-256.
    ///
    /// The lock comes from [`Self::with_lock`]; its loss is part of the report. Commands call
    /// [`crate::apply::apply`] instead.
    pub async fn execute_plan(
        &self,
        lock: &ClusterLock,
        cluster: &Cluster,
        mut plan: Plan,
        files: BTreeMap<String, PathBuf>,
    ) -> ExecutionReport {
        self.events.emit_phase(RunPhase::Apply);
        plan.multiply_timeouts(self.config.patience);

        let executor = Arc::new(Executor {
            prober: self.create_prober(plan.view.clone()),
            state_paths: host_state_paths(cluster),
            packages: files,
            package_cache: Arc::clone(&self.config.package_cache),
            events: self.events.clone(),
            forks: Arc::new(Semaphore::new(self.config.forks.max(1))),
            rolls: Arc::new(Mutex::new(())),
            relay: PackageRelay::for_plan(&plan, cluster, self.config.relay_policy),
            stop: self.stop.clone(),
        });
        let mut report = executor.run_plan(&Arc::new(plan)).await;
        report.general.extend(lock.loss_reason());
        report
    }
}
