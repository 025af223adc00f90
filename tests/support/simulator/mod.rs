//! A cluster on simulated hosts, which is changed by the same `apply` as a real one.
//!
//! Tokio's clock is paused, so a wait of ten minutes takes no time. Every run is checked against
//! the same invariants:
//!
//! 1. Planning twice gives the same plan, and no step is done that was not planned.
//! 2. A roll never has two members of a role down, and a quorum never loses its majority.
//! 3. Every step runs under the cluster's lock, and the lock is released afterwards.
//! 4. After a deploy, verification passes and the next plan is empty.

pub mod commands;
mod data_folders;
mod driver;
mod dynamic_config;
mod ensemble;
pub mod invariants;
pub mod operator;
mod output;
pub mod packages;
pub mod records;
pub mod scenario_file;
pub mod services;
pub mod step_observer;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex};

use sdtd_catalog::Catalog;
use sdtd_driver::DriverRegistry;
use sdtd_host::RemoteHost;
use sdtd_inventory::{Cluster, Host};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Problem};
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_packages::PackageCache;
use sdtd_plan::{RollOptions, SecurityAction, postponed_migration_note};
use sdtd_plan_model::Plan;
use sdtd_run::apply::{
    Answer, MaintenanceOutcome, MaintenanceTask, RollbackResult, RunOutcome, Verification,
};
use sdtd_run::exec::{ExecutionReport, RelayPolicy};
use sdtd_run::fleet::{Fleet, HostConnector, assign_local_roots};
use sdtd_run::observe::observe_reachable;
use sdtd_run::prepare::{
    DeployOptions, PackagePolicy, PreparedPlan, Request, RequestedAction, prepare_plan,
};
use sdtd_run::verify::verify_cluster;
use sdtd_run::{RunConfig, RunError, Session, apply};
use sdtd_security::ClusterSecrets;
use sdtd_testkit::CollectedEvents;
use sdtd_testkit::fake_host::{FakeCluster, FakeHost, FakeHostState};

use crate::support::plans;

use driver::FakeDriver;
use invariants::assert_steps_match_plans;
use operator::SimulatedOperator;
use services::SimulatedServices;
use step_observer::StepObserver;

/// The id of every simulated run.
const RUN_ID: &str = "simulated";

/// Runs a future with Tokio's clock paused, so that sleeps return immediately.
pub fn with_paused_time<T>(work: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().start_paused(true).build();
    runtime.unwrap().block_on(work)
}

/// A cluster on fake hosts.
pub struct Simulator {
    /// The hosts.
    pub world: Arc<Mutex<FakeCluster>>,
    /// The services that run on the hosts.
    pub services: Arc<Mutex<SimulatedServices>>,
    /// Injects faults, and records violations of the invariants.
    pub observer: Arc<Mutex<StepObserver>>,
    /// The inventory's text.
    pub inventory: String,
    /// All events so far, one JSON document per line.
    pub event_log: String,
    /// The same events, unserialized.
    pub events: Vec<EventKind>,
    /// The steps of the last run.
    pub done: Vec<String>,
    /// The instances given to `--reinitialize`.
    pub reinitialize: BTreeSet<InstanceId>,
    /// The services given to `--delete-data`.
    pub data_to_delete: BTreeSet<ServiceName>,
    /// The host given to `--replace`, whose instances may start empty.
    pub replace: Option<HostName>,
    /// A dead host and its replacement (`--replace … --with …`).
    pub replacement: Option<(HostName, HostName)>,
    /// The service whose upgrade is finalized.
    pub finalize: Option<ServiceName>,
    /// The service whose migration is finalized.
    pub finalize_migration: Option<ServiceName>,
    /// The seed of the values that a first deploy generates.
    pub seed: String,
    /// Whether every file of a package is verified.
    pub verifies_packages: bool,
    /// The options for rolling restarts.
    pub roll: RollOptions,
    /// Whether `--accept-unavailable` is given.
    pub accepts_outage: bool,
    /// The names given to `--accept-loss`.
    pub accepted_losses: BTreeSet<String>,
    pub hosts_to_forget: BTreeSet<HostName>,
    /// The security change that a deploy makes.
    pub security: Option<SecurityAction>,
    /// The operator's secrets.
    pub secrets: ClusterSecrets,
    /// The services that sdtd knows.
    pub catalog: Catalog,
    cache_folder: tempfile::TempDir,
    state_folder: tempfile::TempDir,
    packages: tempfile::TempDir,
}

/// The plan of a run, and its outcome.
pub struct RunResult {
    pub plan: Plan,
    pub report: ExecutionReport,
    pub verification: Verification,
    pub rollback: Option<RollbackResult>,
    /// The steps that were done, in order.
    pub done: Vec<String>,
}

impl Simulator {
    /// Creates a simulator without hosts.
    pub fn new() -> Self {
        let catalog = plans::catalog();
        let packages = tempfile::tempdir().unwrap();
        packages::write(packages.path(), &catalog);
        let simulator = Self {
            world: Arc::default(),
            services: Arc::default(),
            observer: Arc::default(),
            inventory: String::new(),
            event_log: String::new(),
            events: Vec::new(),
            done: Vec::new(),
            reinitialize: BTreeSet::new(),
            data_to_delete: BTreeSet::new(),
            replace: None,
            replacement: None,
            finalize: None,
            finalize_migration: None,
            seed: "bench".to_owned(),
            verifies_packages: false,
            roll: RollOptions::default(),
            accepts_outage: false,
            accepted_losses: BTreeSet::new(),
            hosts_to_forget: BTreeSet::new(),
            security: None,
            secrets: ClusterSecrets::default(),
            catalog,
            cache_folder: tempfile::tempdir().unwrap(),
            state_folder: tempfile::tempdir().unwrap(),
            packages,
        };
        simulator.connect_parts();
        simulator
    }

    /// Forgets all hosts and events.
    pub fn start_over(&mut self) {
        *self.world.lock().unwrap() = FakeCluster::default();
        *self.services.lock().unwrap() = SimulatedServices::default();
        *self.observer.lock().unwrap() = StepObserver::default();
        self.event_log.clear();
        self.events.clear();
        self.connect_parts();
    }

    /// Connects the fake hosts to the simulated services and to the step observer.
    fn connect_parts(&self) {
        let mut world = self.world.lock().unwrap();
        let services = Arc::clone(&self.services);
        world.responder = Some(Arc::new(move |world, host, port, word| {
            services.lock().unwrap().answer(world, host, port, word)
        }));
        let (services, observer) = (Arc::clone(&self.services), Arc::clone(&self.observer));
        world.fault = Some(Arc::new(move |world, host, step| {
            let mut services = services.lock().unwrap();
            observer
                .lock()
                .unwrap()
                .step(world, &mut services, host, step)
        }));
    }

    /// Parses the inventory.
    pub fn cluster(&self) -> Cluster {
        let mut cluster = plans::cluster(&self.inventory, &self.catalog);
        assign_local_roots(&mut cluster, "/local".as_ref());
        cluster
    }

    /// Creates the session of a new run, with all hosts connected.
    pub fn create_session(&self) -> (Session, CollectedEvents) {
        let cluster = self.cluster();
        let fake = |host: &HostName| {
            (
                host.clone(),
                RemoteHost::from(FakeHost::new(&self.world, host)),
            )
        };
        let connected_hosts = cluster.hosts.keys().map(fake).collect();
        let mut services = self.services.lock().unwrap();
        services.load_roles(&cluster, &self.catalog);
        drop(services);

        let starter = data_folders::starter(&cluster, &self.catalog);
        let mut world = self.world.lock().unwrap();
        world.starter = Some(starter);
        let hosts = cluster.hosts.iter();
        let addresses = hosts.map(|(name, host)| (host.address.clone(), name.clone()));
        world.addresses.extend(addresses);
        for (name, host) in &cluster.hosts {
            if let Some(state) = world.hosts.get_mut(name) {
                state.address = host.address.parse().ok();
            }
        }
        // A host that died in an earlier run has kept that run's lock, which has expired by now.
        for host in world.hosts.values_mut() {
            host.lock.take_if(|(owner, _)| owner.run == RUN_ID);
        }
        drop(world);

        let (world, services) = (Arc::clone(&self.world), Arc::clone(&self.services));
        let (events, collected) = CollectedEvents::new();
        let package_cache = PackageCache::new(self.cache_folder.path())
            .with_user_packages(self.packages.path())
            .offline();
        let config = RunConfig {
            inventory_copy: None,
            straggler_wait: None,
            run_id: RUN_ID.to_owned(),
            catalog: self.catalog.clone(),
            drivers: DriverRegistry::default()
                .with("kafka", Arc::new(FakeDriver { world, services })),
            package_cache: Arc::new(package_cache),
            state_folder: self.state_folder.path().to_owned(),
            forks: 10,
            patience: 1,
            lock_wait: std::time::Duration::ZERO,
            relay_policy: RelayPolicy::Always,
            seed: self.seed.clone(),
            hide_secrets: drop,
        };
        let session = Session {
            choices: sdtd_run::RunChoices::default(),
            config: Arc::new(config),
            fleet: Fleet::new((connected_hosts, Vec::new()), self.host_connector()),
            inventory: cluster,
            secrets: self.secrets.clone(),
            events,
            stop: self.observer.lock().unwrap().stop.clone(),
        };
        (session, collected)
    }

    /// Returns the request that the option fields describe.
    pub fn request(&self) -> Request {
        let throttle = Some(1 << 20);
        let action = if let Some((host, by)) = self.replacement.clone() {
            RequestedAction::ReplaceHost { host, by, throttle }
        } else if let Some(host) = self.replace.clone() {
            RequestedAction::RestoreHost { host, throttle }
        } else if let Some(service) = self.finalize.clone() {
            RequestedAction::FinalizeUpgrade(service)
        } else if let Some(service) = self.finalize_migration.clone() {
            RequestedAction::FinalizeMigration(service)
        } else if let Some(action) = self.security {
            RequestedAction::ChangeSecurity(action)
        } else {
            RequestedAction::Deploy(DeployOptions {
                instances_to_reinitialize: self.reinitialize.clone(),
                data_to_delete: self.data_to_delete.clone(),
                hosts_to_forget: self.hosts_to_forget.clone(),
                verifies_packages: self.verifies_packages,
            })
        };
        self.request_for(action)
    }

    /// Returns the request for an action, with the current roll options.
    pub fn request_for(&self, action: RequestedAction) -> Request {
        Request {
            action,
            roll_options: self.roll.clone(),
            accepts_outage: self.accepts_outage,
            accepted_losses: self.accepted_losses.clone(),
        }
    }

    /// Creates an operator who agrees to everything.
    pub fn create_operator(&self) -> SimulatedOperator {
        SimulatedOperator {
            world: Arc::clone(&self.world),
            services: Arc::clone(&self.services),
            observer: Arc::clone(&self.observer),
            reply: Box::new(|_| Answer::Yes),
            shown: Vec::new(),
            remainder: None,
            committed: None,
        }
    }

    /// Returns the connector for hosts that only the records name.
    fn host_connector(&self) -> HostConnector {
        let world = Arc::clone(&self.world);
        HostConnector::new(move |hosts| {
            let fake = |host: Host| {
                let fake = FakeHost::new(&world, &host.name);
                (host.name, RemoteHost::from(fake))
            };
            std::future::ready((hosts.into_iter().map(fake).collect(), Vec::new()))
        })
    }

    /// Plans twice, and asserts that both results are the same.
    pub async fn plan(&mut self) -> Result<PreparedPlan, RunError> {
        let (session, mut collected) = self.create_session();
        let request = self.request();
        let planned = prepare_plan(&session, &request, PackagePolicy::Fetch).await;
        let session = match &planned {
            Ok(planned) => planned.continue_session(&session),
            Err(_) => session,
        };
        let again = prepare_plan(&session, &request, PackagePolicy::Fetch).await;
        match (&planned, &again) {
            (Ok(first), Ok(second)) => {
                assert_eq!(first.plan, second.plan, "planning twice differs")
            }
            (Err(first), Err(second)) => assert_eq!(first.to_string(), second.to_string()),
            _ => panic!("planning twice differs"),
        }
        self.record_events(&collected.take_kinds());
        planned
    }

    /// Appends events to the event log.
    fn record_events(&mut self, kinds: &[EventKind]) {
        self.events.extend_from_slice(kinds);
        for kind in kinds {
            let _ = writeln!(self.event_log, "{}", serde_json::to_string(kind).unwrap());
        }
    }

    /// Plans and applies, as `sdtd deploy` does, and asserts all invariants. A new run must find
    /// nothing to do afterwards.
    pub async fn deploy(&mut self) -> Result<RunResult, RunError> {
        let planned = self.plan().await?;
        let result = self.apply(planned).await?;
        if result.report.is_complete() {
            self.assert_converged().await;
            let verification = &result.verification;
            assert!(
                matches!(verification, Verification::Passed | Verification::NotDue),
                "{verification:?}"
            );
        }
        Ok(result)
    }

    /// Like `deploy`, for tests with hundreds of runs: it plans only once, and relies on the run's
    /// own verification.
    pub async fn deploy_fast(&mut self) -> Result<RunResult, RunError> {
        let result = self.deploy_unverified().await?;
        if result.report.is_complete() {
            match &result.verification {
                Verification::Passed => {
                    self.reinitialize.clear();
                    self.assert_data_placed(&result.plan);
                }
                Verification::NotDue => self.assert_converged().await,
                other => panic!("the deploy is not verified: {other:?}"),
            }
        }
        Ok(result)
    }

    /// Deploys, and ignores how the verification ends. This is for hosts that several clusters
    /// share, which the simulated services can't tell apart.
    pub async fn deploy_unverified(&mut self) -> Result<RunResult, RunError> {
        self.run_request(&self.request(), &mut self.create_operator())
            .await
    }

    /// Plans and applies a request with this operator, and asserts the invariants of a run.
    pub async fn run_request(
        &mut self,
        request: &Request,
        operator: &mut SimulatedOperator,
    ) -> Result<RunResult, RunError> {
        let (session, mut collected) = self.create_session();
        let steps_before = self.world.lock().unwrap().done.len();
        let outcome = apply::apply(&session, request, operator).await;
        self.record_events(&collected.take_kinds());
        self.check_run(outcome, operator, steps_before)
    }

    /// Applies a plan that was made before, and asserts the invariants of a run.
    pub async fn apply(&mut self, planned: PreparedPlan) -> Result<RunResult, RunError> {
        let (session, mut collected) = self.create_session();
        if planned.observed.cluster.leaving_hosts().next().is_some() {
            // The session that made the plan has also connected to the leaving hosts.
            observe_reachable(&session.without_events()).await;
        }

        let steps_before = self.world.lock().unwrap().done.len();
        let known_warnings = planned.plan.warnings.len();
        let mut operator = self.create_operator();
        let outcome = apply::apply_prepared(&session, planned, &mut operator).await;

        // Warnings of outages are only part of the plan that is shown.
        let warnings = operator.shown.iter().flat_map(|plan| &plan.warnings);
        let warnings = warnings
            .skip(known_warnings)
            .cloned()
            .map(|problem| EventKind::Warning {
                code: problem.code,
                text: [vec![problem.cause], problem.log].concat().join("; "),
                help: problem.help,
            });
        self.record_events(&warnings.collect::<Vec<_>>());
        self.record_events(&collected.take_kinds());
        self.check_run(outcome, &operator, steps_before)
    }

    fn check_run(
        &mut self,
        outcome: RunOutcome,
        operator: &SimulatedOperator,
        steps_before: usize,
    ) -> Result<RunResult, RunError> {
        let done = self.world.lock().unwrap().done[steps_before..].to_vec();
        self.assert_unlocked();
        if let Some(secrets) = &operator.committed {
            self.secrets = secrets.clone();
        }

        let (report, verification, rollback) = match outcome {
            RunOutcome::Complete(run) => (run.report.unwrap_or_default(), run.verification, None),
            RunOutcome::Incomplete(run) => (
                run.report,
                Verification::NotDue,
                run.rollback.map(|rollback| rollback.result),
            ),
            RunOutcome::NoPlan(failure)
            | RunOutcome::Refused(failure)
            | RunOutcome::NotBegun(failure) => {
                assert!(
                    done.is_empty() && operator.committed.is_none(),
                    "{failure}\n{done:?}"
                );
                return Err(failure);
            }
            RunOutcome::Declined => {
                assert!(done.is_empty() && operator.committed.is_none(), "{done:?}");
                return Err(Problem::new(ErrorCode::NotConfirmed, "declined").into());
            }
        };

        let plan = operator.shown.last().unwrap().clone();
        let mut plans = vec![&plan];
        plans.extend(&operator.remainder);
        if let Some(RollbackResult::Done(back) | RollbackResult::Incomplete(back)) = &rollback {
            plans.push(back);
        }
        assert_steps_match_plans(&plans, &done, report.is_complete());
        self.assert_no_violations(&done);

        self.done.clone_from(&done);
        Ok(RunResult {
            plan,
            report,
            verification,
            rollback,
            done,
        })
    }

    fn assert_no_violations(&self, done: &[String]) {
        let violations = self.observer.lock().unwrap().violations.join("\n");
        assert!(violations.is_empty(), "{violations}\n{}", done.join("\n"));
    }

    fn assert_unlocked(&self) {
        for (name, host) in &self.world.lock().unwrap().hosts {
            let is_locked = host
                .lock
                .as_ref()
                .is_some_and(|(owner, _)| owner.run == RUN_ID);
            assert!(host.dead || !is_locked, "{name} is still locked");
        }
    }

    /// Maintains hosts, as `sdtd maintain` does, and asserts all invariants.
    pub async fn maintain(&mut self, hosts: &[&str], command: &str) -> Result<(), RunError> {
        let (session, mut collected) = self.create_session();
        let steps_before = {
            let world = self.world.lock().unwrap();
            let mut services = self.services.lock().unwrap();
            self.observer.lock().unwrap().begin(&world, &mut services);
            world.done.len()
        };

        let task = MaintenanceTask {
            hosts: hosts.iter().map(|host| host.parse().unwrap()).collect(),
            accepts_outage: self.accepts_outage,
            command: command.to_owned(),
            within: std::time::Duration::from_secs(60),
            back_within: std::time::Duration::from_secs(60),
        };
        let outcome = apply::maintain(&session, &task, &mut self.create_operator()).await;
        self.record_events(&collected.take_kinds());

        self.done = self.world.lock().unwrap().done[steps_before..].to_vec();
        self.assert_unlocked();
        self.assert_no_violations(&self.done);
        match outcome {
            MaintenanceOutcome::Done => self.assert_converged().await,
            MaintenanceOutcome::NotBegun(error) | MaintenanceOutcome::Incomplete { error, .. } => {
                return Err(error);
            }
            MaintenanceOutcome::Declined => unreachable!("the operator agrees to everything"),
        }
        Ok(())
    }

    /// Asserts that a new run has an empty plan, and that verification passes.
    pub async fn assert_converged(&mut self) {
        let was_repair = self.replace.is_some() || !self.reinitialize.is_empty();
        self.reinitialize.clear();
        let (session, mut collected) = self.create_session();
        let next = prepare_plan(&session, &Request::default(), PackagePolicy::OnlyName)
            .await
            .unwrap_or_else(|e| panic!("planning fails after the run: {e}"));
        if was_repair && postponed_migration_note(session.plan_input(&next.observed)).is_some() {
            return;
        }
        assert!(
            next.plan.is_empty(),
            "the next plan is not empty:\n{}",
            sdtd_plan::plan_text(&next.plan, sdtd_plan::PlanDetail::Full)
        );

        self.assert_data_placed(&next.plan);

        let prober = next
            .continue_session(&session)
            .create_prober(next.plan.view);
        let is_verified = verify_cluster(&prober, &session.events).await.is_empty();
        let kinds = collected.take_kinds();
        self.record_events(&kinds);
        assert!(is_verified, "verification fails: {kinds:?}");
    }

    /// Asserts that exactly the plan's brokers hold data, and that no move is throttled any more.
    fn assert_data_placed(&self, plan: &Plan) {
        let holders = self.services.lock().unwrap().holders.clone();
        let members = plan.view.members.iter();
        let brokers: BTreeSet<_> = members
            .filter(|m| m.id.service.as_str() == "kafka")
            .map(|m| m.id.clone())
            .collect();
        assert!(
            holders.is_empty() || brokers.is_empty() || holders == brokers,
            "{holders:?} hold the data of {brokers:?}"
        );

        let is_throttled = self.services.lock().unwrap().is_throttled;
        assert!(!is_throttled, "a replication throttle was left behind");
    }

    /// Replaces a dead host from the next run on. The new host inherits its ids, and with them its
    /// votes and replicas.
    pub fn replace_host(&mut self, host: &str, by: &str) {
        let name = |text: &str| text.parse::<HostName>().unwrap();
        let (old, by) = (name(host), name(by));
        let mut services = self.services.lock().unwrap();
        services.rename(&old, &by);
        drop(services);
        self.replacement = Some((old, by));
    }

    /// Adds a tiny package, such as `db-1.0`, to the operator's package directory.
    pub fn add_package(&self, stem: &str) {
        let archive = packages::tar(&format!("{stem}/share/about"), stem);
        std::fs::write(self.packages.path().join(format!("{stem}.tar")), archive).unwrap();
    }

    /// Switches to another operator's machine, which has an empty package cache.
    pub fn switch_operator_machine(&mut self) {
        self.cache_folder = tempfile::tempdir().unwrap();
    }

    /// Changes the state of a host, which is created if it is new.
    pub fn edit_host(&self, host: &str, change: impl FnOnce(&mut FakeHostState)) {
        let name: HostName = host.parse().unwrap();
        let fake = FakeHost::new(&self.world, &name);
        let mut world = self.world.lock().unwrap();
        change(world.hosts.get_mut(&name).unwrap());
        drop(world);
        drop(fake);
    }
}
