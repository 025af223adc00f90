//! A session with a cluster's hosts: connects, collects facts, makes the plan for a request, and executes it.

mod apt_availability;
mod connect;
pub mod connections;
mod data_moves;
mod deleted_data;
mod dynamic_drift;
mod failure_rollback;
mod feature_raise;
mod few_replicas;
mod foreign_things;
mod host_replacement;
mod job_queries;
mod leaving_hosts;
mod local_tools;
mod maintenance;
mod migration_facts;
mod outage;
mod package_search;
mod package_verification;
mod plaintext_clients;
mod preflight;
mod recheck;
mod reinitialization;
mod renamed_hosts;
mod request;
mod request_planner;
mod resources;
mod security;
pub mod sudo;

pub use connect::{ConnectOptions, accept_host_keys, connect_hosts, ssh_options};
pub use failure_rollback::ReplacedFiles;
pub use leaving_hosts::{ConnectResult, HostConnector};
pub use maintenance::{MaintenanceTask, shell_line as command_line};
pub use outage::OutagePolicy;
pub use package_search::{PackagePolicy, fetch_packages};
pub use recheck::{DriftPolicy, RecheckedPlan};
pub use request::{DataMoveOptions, DataRemoval, DeployOptions, Request, RequestedAction};
pub use request_planner::PreparedPlan;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::sync::{Mutex, Semaphore};
use tokio::task::JoinSet;

use sdtd_catalog::Catalog;
use sdtd_driver::DriverRegistry;
use sdtd_facts::FactsError;
use sdtd_host::ConnectedHosts;
use sdtd_host::HostError;
use sdtd_host::step_script::HostStatePaths;
use sdtd_host::{host_problem, host_problems};
use sdtd_inventory::{Cluster, Host, HostConnection};
use sdtd_model::StopSignal;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::EventKind;
use sdtd_model::event_sink::EventSink;
use sdtd_model::id::HostName;
use sdtd_packages::PackageCache;
use sdtd_plan::cluster_view::cluster_view;
use sdtd_plan::facts_requests;
use sdtd_plan::host_paths::HostPaths;
use sdtd_plan::host_releases::choose_versions;
use sdtd_plan::ownership::derive_missing_ledgers;
use sdtd_plan::placement::Placement;
use sdtd_plan::secret_settings::secrets_to_mask;
use sdtd_plan::{PlanError, PlanInput, planning_context};
use sdtd_plan_model::{ClusterView, Plan};
use sdtd_security::ClusterSecrets;

use crate::exec::{ExecutionReport, Executor, PackageRelay, RelayPolicy};
use crate::verify::Prober;

pub use sdtd_facts::Facts;

/// Holds what a run needs: the cluster, host connections and errors, catalog, drivers, packages, secrets and options.
#[derive(Clone)]
pub struct Session {
    /// The cluster as the inventory describes it, and the leaving hosts that records list.
    pub cluster: Cluster,
    /// The service descriptors.
    pub catalog: Catalog,
    /// The connected hosts.
    pub connected_hosts: ConnectedHosts,
    /// Hosts of the inventory that could not be connected to.
    pub missing: Vec<(HostName, HostError)>,
    /// Connects to hosts that only the records list.
    pub host_connector: HostConnector,
    /// Unreachable hosts that only the records list.
    pub lost: Vec<(HostName, HostError)>,
    /// The clients for services' own protocols.
    pub drivers: DriverRegistry,
    /// Where events go.
    pub events: EventSink,
    /// Finds and downloads packages on this machine.
    pub package_cache: Arc<PackageCache>,
    /// How many hosts are changed at once.
    pub forks: usize,
    /// The factor by which time limits for hosts and services are multiplied.
    pub patience: u32,
    /// When hosts pass packages on to each other.
    pub relay_policy: RelayPolicy,
    /// Asks the run to end early.
    pub stop: StopSignal,
    /// A text that no other cluster has. Generated values are derived from it at the first deploy.
    pub seed: String,
    /// The operator's secrets. Planning adds those that a plan needs; they must be saved before it is executed.
    pub secrets: ClusterSecrets,
    /// Gets the values of secret settings as soon as they are known, so that no output shows them.
    pub hide_secrets: fn(Vec<String>),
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

    /// Returns reachable hosts' facts and the others' errors; updates the cluster from records (hosts, security).
    ///
    /// It also adds versions, host replacements and the security state. The errors are only those of listed hosts.
    pub async fn fetch_reachable_facts(&mut self) -> (Facts, Vec<(HostName, HostError)>) {
        let asked = facts_requests::facts_requests(&self.cluster, &self.catalog);
        let (mut facts, mut failed) = self.send_facts_requests(asked.clone()).await;
        if choose_versions(&mut self.cluster, &self.catalog, &facts)
            && !self.has_asked_enough(asked)
        {
            (facts, failed) = self.without_events().fetch_facts_of(|_| true).await;
        }

        failed.retain(|(host, error)| {
            let stays = self.cluster.is_listed(host);
            if !stays {
                self.lost.push((host.clone(), error.clone()));
            }
            stays
        });
        for (host, _) in &self.lost {
            self.cluster.hosts.shift_remove(host);
        }
        self.follow_renamed_hosts(&mut facts).await;
        sdtd_plan::host_replacement::add_recorded_replacements(&mut self.cluster, &facts);
        self.add_leaving_hosts(&mut facts).await;
        self.adopt_recorded_security(&facts);
        self.fetch_migration_facts(&mut facts, &mut failed).await;
        derive_missing_ledgers(&self.cluster, &self.catalog, &mut facts);
        (self.hide_secrets)(secrets_to_mask(self.plan_input(&facts)));
        failed.extend(self.missing.iter().cloned());
        failed.sort_by(|a, b| a.0.cmp(&b.0));
        (facts, failed)
    }

    /// Whether these requests cover all that the cluster's present services need.
    fn has_asked_enough(&self, asked: migration_facts::FactsRequests) -> bool {
        let mut all = asked.clone();
        for (host, request) in facts_requests::facts_requests(&self.cluster, &self.catalog) {
            all.entry(host).or_default().merge(request);
        }
        all == asked
    }

    /// Collects the facts of the selected hosts, and returns them with the errors of the hosts that failed.
    async fn fetch_facts_of(
        &self,
        takes: impl Fn(&HostName) -> bool,
    ) -> (Facts, Vec<(HostName, HostError)>) {
        let mut requests = facts_requests::facts_requests(&self.cluster, &self.catalog);
        requests.retain(|name, _| takes(name));
        self.send_facts_requests(requests).await
    }

    /// Collects the facts of hosts, and returns them with the errors of those that failed; skips unconnected hosts.
    /// Asks several hosts at once, and sends an event for each that answers.
    async fn send_facts_requests(
        &self,
        requests: migration_facts::FactsRequests,
    ) -> (Facts, Vec<(HostName, HostError)>) {
        let forks = Arc::new(Semaphore::new(self.forks.max(1)));
        let mut tasks = JoinSet::new();
        for (name, request) in requests {
            let (connected_hosts, forks) = (Arc::clone(&self.connected_hosts), Arc::clone(&forks));
            tasks.spawn(async move {
                let _permit = forks.acquire().await;
                let facts = connected_hosts.get(&name)?.collect_facts(&request).await;
                Some((name, facts))
            });
        }
        let (mut facts, mut failed) = (Facts::new(), Vec::new());
        for (name, answer) in tasks.join_all().await.into_iter().flatten() {
            match answer {
                Ok(found) => {
                    self.events.emit(EventKind::HostFacts {
                        host: name.clone(),
                        summary: format!("{}, {}, {} MiB", found.os, found.arch, found.memory_mb),
                    });
                    facts.insert(name, found);
                }
                Err(error) => failed.push((name, error)),
            }
        }
        (facts, failed)
    }

    /// Collects facts and updates the cluster from them; fails if a listed host is unreachable or of another cluster.
    ///
    /// # Errors
    /// When a listed host can't be asked: all of them are named.
    pub async fn fetch_all_facts(&mut self) -> Result<Facts, CommandFailure> {
        self.events.emit_phase("facts");
        let (facts, failed) = self.fetch_reachable_facts().await;
        if !failed.is_empty() {
            return Err(self.report_unreachable_hosts(&failed));
        }
        self.refuse_taken_hosts(&facts)?;
        Ok(facts)
    }

    /// Collects facts and updates the cluster from them; also returns the unreachable hosts, which must be a minority.
    ///
    /// # Errors
    /// When a host refuses for another reason, or no majority of the hosts is within reach.
    pub async fn fetch_facts_within_reach(
        &mut self,
    ) -> Result<(Facts, Vec<(HostName, HostError)>), CommandFailure> {
        self.events.emit_phase("facts");
        let (facts, failed) = self.fetch_reachable_facts().await;
        let failure = self.report_unreachable_hosts(&failed);
        let away = failed.iter().all(|(_, error)| error.is_out_of_reach());
        let (all, there) = (self.cluster.listed_hosts().count(), facts.keys());
        let there = there.filter(|host| self.cluster.is_listed(host)).count();
        if !away || there * 2 <= all {
            return Err(failure);
        }
        self.refuse_taken_hosts(&facts)?;
        Ok((facts, failed))
    }

    /// Emits an event for each failed host; returns one failure: `Unreachable`, or `Refused` if all need a newer sdtd.
    #[must_use]
    pub fn report_unreachable_hosts(&self, failed: &[(HostName, HostError)]) -> CommandFailure {
        let problems = host_problems(failed);
        for (host, error) in failed {
            self.events.emit(EventKind::HostFailed {
                host: host.clone(),
                error: host_problem(host, error),
            });
        }
        let newer = |(_, error): &(HostName, HostError)| {
            matches!(error, HostError::Facts(FactsError::Newer(_)))
        };
        let kind = if failed.iter().all(newer) {
            FailureKind::Refused
        } else {
            FailureKind::Unreachable
        };
        CommandFailure { kind, problems }
    }

    /// Bundles cluster, catalog, facts and seed as the planner's input, without packages and the services' answers.
    pub fn plan_input<'a>(&'a self, facts: &'a Facts) -> PlanInput<'a> {
        PlanInput {
            seed: &self.seed,
            ..PlanInput::of_facts(&self.cluster, &self.catalog, facts)
        }
    }

    /// Computes which instances are on which hosts, and which join or leave, from the inventory and the hosts' records.
    #[must_use]
    pub fn planned_placement(&self, facts: &Facts) -> Placement {
        planning_context::planned_placement(&self.cluster, &self.catalog, facts)
    }

    /// Builds the view of the cluster's roles, instances, ports and addresses from the inventory and the facts.
    #[must_use]
    pub fn cluster_view(&self, facts: &Facts) -> ClusterView {
        cluster_view(self.plan_input(facts))
    }

    /// Creates a prober that checks instances through the connected hosts.
    #[must_use]
    pub fn create_prober(&self, view: ClusterView) -> Prober {
        Prober::new(
            Arc::new(view),
            Arc::clone(&self.connected_hosts),
            self.drivers.clone(),
            self.secrets.clone(),
        )
        .with_patience(self.patience)
    }

    /// Executes a plan with its time limits multiplied by `patience`, and returns the report, which has any failures.
    /// `files` are the packages to upload, by SHA-256.
    pub async fn execute_plan(
        &self,
        mut plan: Plan,
        files: BTreeMap<String, PathBuf>,
    ) -> ExecutionReport {
        self.events.emit_phase("apply");
        plan.multiply_timeouts(self.patience);
        let relay = PackageRelay::for_plan(&plan, &self.cluster, self.relay_policy);
        let executor = Arc::new(Executor {
            prober: self.create_prober(plan.view.clone()),
            state_paths: self.host_state_paths(),
            packages: files,
            package_cache: Arc::clone(&self.package_cache),
            events: self.events.clone(),
            forks: Arc::new(Semaphore::new(self.forks.max(1))),
            rolls: Arc::new(Mutex::new(())),
            relay,
            stop: self.stop.clone(),
        });
        executor.run_plan(&Arc::new(plan)).await
    }

    /// Returns where sdtd keeps its state on each host.
    #[must_use]
    pub fn host_state_paths(&self) -> BTreeMap<HostName, HostStatePaths> {
        let paths_of_host = |(name, host): (&HostName, &Host)| {
            let paths = HostPaths::new(&self.cluster, host);
            let state_paths = HostStatePaths {
                state: paths.state_folder(),
                incoming: paths.incoming_folder(),
                pidfiles: matches!(host.connection, HostConnection::Local { .. }),
            };
            (name.clone(), state_paths)
        };
        self.cluster.hosts.iter().map(paths_of_host).collect()
    }

    /// Closes the connections to all hosts, unless another copy of the session still uses them.
    pub async fn close(self) {
        let Some(connected_hosts) = Arc::into_inner(self.connected_hosts) else {
            return;
        };
        let mut tasks = JoinSet::new();
        for (_, remote) in connected_hosts {
            tasks.spawn(remote.close());
        }
        tasks.join_all().await;
    }
}

/// Converts a planning error into a failure: `Usage` for a template, `Refused` for a refusal, `Failed` for a check.
#[must_use]
pub fn plan_failure(error: PlanError) -> CommandFailure {
    match error {
        PlanError::Render(error) => CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::CatalogInvalid,
            error.to_string(),
        ),
        PlanError::Refused(problems) => CommandFailure {
            kind: FailureKind::Refused,
            problems,
        },
        PlanError::Blocked(problems) => CommandFailure {
            kind: FailureKind::Failed,
            problems,
        },
    }
}

/// Gives every local host without a root folder one of its own below `base`.
pub fn assign_local_roots(cluster: &mut Cluster, base: &Path) {
    let name = cluster.name.to_string();
    for (host, host_spec) in &mut cluster.hosts {
        if let HostConnection::Local { root: root @ None } = &mut host_spec.connection {
            *root = Some(base.join(&name).join(host.as_str()));
        }
    }
}
