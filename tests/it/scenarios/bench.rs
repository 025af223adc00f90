//! A cluster on fake hosts, and the one flow over it: every run is watched, and what must hold of every run
//! is asserted.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex};

use sdtd::cli::verify::verify_cluster;
use sdtd_catalog::Catalog;
use sdtd_driver::DriverRegistry;
use sdtd_host::fake::{FakeCluster, FakeHostState};
use sdtd_host::{FakeHost, RemoteHost};
use sdtd_inventory::{Cluster, Host, HostReplacement};
use sdtd_model::error::CommandFailure;
use sdtd_model::event::EventKind;
use sdtd_model::event_sink::CollectedEvents;
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_packages::PackageCache;
use sdtd_plan::plan_options::SecurityAction;
use sdtd_plan::roll_options::RollOptions;
use sdtd_plan_model::Plan;
use sdtd_run::exec::{ExecutionReport, RelayPolicy};
use sdtd_run::session::{
    DeployOptions, HostConnector, MaintenanceTask, OutagePolicy, PackagePolicy, PreparedPlan,
    Request, RequestedAction, Session,
};
use sdtd_security::ClusterSecrets;

use crate::setup;

use super::data;
use super::driver::FakeDriver;
use super::packages;
use super::sim::Sim;
use super::still::within_the_plan;
use super::watch::Watch;

/// A cluster on fake hosts.
pub struct Bench {
    /// The hosts.
    pub world: Arc<Mutex<FakeCluster>>,
    /// What runs on them.
    pub sim: Arc<Mutex<Sim>>,
    /// What is looked for.
    pub watch: Arc<Mutex<Watch>>,
    /// The inventory's text.
    pub inventory: String,
    /// All that was told, as it would be kept.
    pub told: String,
    /// The same as events.
    pub events: Vec<EventKind>,
    /// The steps of the last run.
    pub done: Vec<String>,
    /// Instances that shall start empty.
    pub anew: BTreeSet<InstanceId>,
    /// A host whose instances start empty where they lost their data.
    pub replace: Option<HostName>,
    /// A dead host, and the one that takes its place.
    pub with: Option<(HostName, HostName)>,
    /// A service whose new version is finalized.
    pub finalize: Option<ServiceName>,
    /// A service of which a setting on its way gets to its end.
    pub ends: Option<ServiceName>,
    /// What values are made of at a first deploy.
    pub seed: String,
    /// Whether every file of a package is looked at.
    pub deep: bool,
    /// What is said of rolls.
    pub roll: RollOptions,
    /// Whether it was agreed to that something can't be used meanwhile.
    pub accepts_outage: bool,
    /// The step of security that a deploy takes.
    pub security: Option<SecurityAction>,
    /// The operator's secrets.
    pub secrets: ClusterSecrets,
    pub(super) catalog: Catalog,
    laptop: tempfile::TempDir,
    packages: tempfile::TempDir,
}

/// What came of a run.
pub struct Ran {
    /// What was planned.
    pub plan: Plan,
    /// What came of it.
    pub report: ExecutionReport,
    /// The steps that were done, in order.
    pub done: Vec<String>,
}

impl Bench {
    /// No hosts yet.
    pub fn new() -> Self {
        let catalog = setup::catalog();
        let packages = tempfile::tempdir().expect("a folder");
        packages::write(packages.path(), &catalog);
        let bench = Self {
            world: Arc::default(),
            sim: Arc::default(),
            watch: Arc::default(),
            inventory: String::new(),
            told: String::new(),
            events: Vec::new(),
            done: Vec::new(),
            anew: BTreeSet::new(),
            replace: None,
            with: None,
            finalize: None,
            ends: None,
            seed: "bench".to_owned(),
            deep: false,
            roll: RollOptions::default(),
            accepts_outage: false,
            security: None,
            secrets: ClusterSecrets::default(),
            catalog,
            laptop: tempfile::tempdir().expect("a folder"),
            packages,
        };
        bench.connect_parts();
        bench
    }

    /// Forgets all hosts and what was told of them.
    pub fn start_over(&mut self) {
        *self.world.lock().expect("whole") = FakeCluster::default();
        *self.sim.lock().expect("whole") = Sim::default();
        *self.watch.lock().expect("whole") = Watch::default();
        self.told.clear();
        self.events.clear();
        self.connect_parts();
    }

    /// What the fake hosts ask of the simulation and of the watch.
    fn connect_parts(&self) {
        let mut world = self.world.lock().expect("whole");
        let sim = Arc::clone(&self.sim);
        world.responder = Some(Arc::new(move |world, host, port, word| {
            sim.lock().expect("whole").answer(world, host, port, word)
        }));
        let (sim, watch) = (Arc::clone(&self.sim), Arc::clone(&self.watch));
        world.fault = Some(Arc::new(move |world, host, step| {
            let mut sim = sim.lock().expect("whole");
            watch
                .lock()
                .expect("whole")
                .step(world, &mut sim, host, step)
        }));
    }

    /// The cluster that the inventory describes.
    pub fn cluster(&self) -> Cluster {
        let mut cluster = setup::cluster(&self.inventory, &self.catalog);
        sdtd_run::session::assign_local_roots(&mut cluster, "/local".as_ref());
        cluster
    }

    /// A run's flow: all hosts connected, nothing known of earlier runs but what is kept on this machine.
    pub fn flow(&self) -> (Session, CollectedEvents) {
        let mut cluster = self.cluster();
        if let Some((old, by)) = self.with.clone() {
            let successor = HostReplacement { by, gone: false };
            cluster.replaced.insert(old, successor);
        }
        let fake = |host: &HostName| {
            (
                host.clone(),
                RemoteHost::Fake(FakeHost::new(&self.world, host)),
            )
        };
        let fleet = Arc::new(cluster.hosts.keys().map(fake).collect());
        let mut sim = self.sim.lock().expect("whole");
        sim.learn(&cluster, &self.catalog);
        drop(sim);
        let starter = data::starter(&cluster, &self.catalog);
        let mut world = self.world.lock().expect("whole");
        world.starter = Some(starter);
        let hosts = cluster.hosts.iter();
        let addresses = hosts.map(|(name, host)| (host.address.clone(), name.clone()));
        world.addresses.extend(addresses);
        drop(world);
        let (world, sim) = (Arc::clone(&self.world), Arc::clone(&self.sim));
        let (events, collected) = CollectedEvents::new();
        let shelf = PackageCache::new(self.laptop.path())
            .with_user_packages(self.packages.path())
            .offline();
        let flow = Session {
            secrets: self.secrets.clone(),
            cluster,
            catalog: self.catalog.clone(),
            connected_hosts: fleet,
            missing: Vec::new(),
            host_connector: self.joiner(),
            lost: Vec::new(),
            drivers: DriverRegistry::default().with("kafka", Arc::new(FakeDriver { world, sim })),
            events,
            package_cache: Arc::new(shelf),
            forks: 10,
            patience: 1,
            relay_policy: RelayPolicy::Always,
            stop: self.watch.lock().expect("whole").stop.clone(),
            hide_secrets: drop,
            seed: self.seed.clone(),
        };
        (flow, collected)
    }

    /// What is asked for besides the inventory.
    pub fn request(&self) -> Request {
        let throttle = Some(1 << 20);
        let action = if let Some((host, by)) = self.with.clone() {
            RequestedAction::ReplaceHost { host, by, throttle }
        } else if let Some(host) = self.replace.clone() {
            RequestedAction::RestoreHost { host, throttle }
        } else if let Some(service) = self.finalize.clone() {
            RequestedAction::FinalizeUpgrade(service)
        } else if let Some(service) = self.ends.clone() {
            RequestedAction::FinalizeMigration(service)
        } else if let Some(action) = self.security {
            RequestedAction::ChangeSecurity(action)
        } else {
            RequestedAction::Deploy(DeployOptions {
                instances_to_reinitialize: self.anew.clone(),
                verifies_packages: self.deep,
            })
        };
        self.request_for(action)
    }

    /// The request for an action, with what is said of rolls.
    pub fn request_for(&self, action: RequestedAction) -> Request {
        Request {
            action,
            roll_options: self.roll.clone(),
            accepts_outage: self.accepts_outage,
        }
    }

    /// What happens if something can't be used meanwhile.
    fn outage_policy(&self) -> OutagePolicy {
        match self.accepts_outage {
            true => OutagePolicy::Warn,
            false => OutagePolicy::Refuse,
        }
    }

    /// Connects to hosts that only the records name.
    fn joiner(&self) -> HostConnector {
        let world = Arc::clone(&self.world);
        HostConnector::new(move |hosts| {
            let fake = |host: Host| {
                let fake = FakeHost::new(&world, &host.name);
                (host.name, RemoteHost::Fake(fake))
            };
            std::future::ready((hosts.into_iter().map(fake).collect(), Vec::new()))
        })
    }

    /// The plan; the same when it is made twice.
    ///
    /// # Errors
    /// When there is none.
    pub async fn plan(&mut self) -> Result<PreparedPlan, CommandFailure> {
        let (mut flow, mut collected) = self.flow();
        let request = self.request();
        let planned = flow.prepare_plan(&request, PackagePolicy::Fetch).await;
        let again = flow.prepare_plan(&request, PackagePolicy::Fetch).await;
        match (&planned, &again) {
            (Ok(one), Ok(two)) => assert_eq!(one.plan, two.plan, "planning twice differs"),
            (Err(one), Err(two)) => assert_eq!(one.to_string(), two.to_string()),
            _ => panic!("planning twice differs"),
        }
        self.tell(&collected.take_kinds());
        planned
    }

    /// Keeps what was told.
    fn tell(&mut self, kinds: &[EventKind]) {
        self.events.extend_from_slice(kinds);
        for kind in kinds {
            let _ = writeln!(
                self.told,
                "{}",
                serde_json::to_string(kind).expect("an event")
            );
        }
    }

    /// Plans and applies, as `deploy` does; the invariants of every run are asserted.
    ///
    /// # Errors
    /// When there is no plan.
    pub async fn deploy(&mut self) -> Result<Ran, CommandFailure> {
        let planned = self.plan().await?;
        let (flow, _collected) = self.flow();
        let told = flow
            .check_outage(&planned.plan, &planned.facts, self.outage_policy())
            .await?;
        let told = told.into_iter().map(|problem| EventKind::Warning {
            code: problem.code,
            text: [vec![problem.cause], problem.log].concat().join("; "),
            help: problem.help,
        });
        self.tell(&told.collect::<Vec<_>>());
        Ok(self.carry_out(planned).await)
    }

    /// The same, planned once: for runs that are made by the hundred.
    ///
    /// # Errors
    /// When there is no plan.
    pub async fn deploy_at_once(&mut self) -> Result<Ran, CommandFailure> {
        let (mut flow, _collected) = self.flow();
        let planned = flow
            .prepare_plan(&self.request(), PackagePolicy::Fetch)
            .await?;
        self.secrets = flow.secrets;
        Ok(self.carry_out(planned).await)
    }

    /// The same, whatever comes of it: other clusters may live on the hosts, whom the simulated services do not know apart.
    ///
    /// # Errors
    /// When there is no plan.
    pub async fn deploy_unsettled(&mut self) -> Result<Ran, CommandFailure> {
        let (mut flow, _collected) = self.flow();
        let planned = flow
            .prepare_plan(&self.request(), PackagePolicy::Fetch)
            .await?;
        Ok(self.apply(planned).await)
    }

    async fn carry_out(&mut self, planned: PreparedPlan) -> Ran {
        let ran = self.apply(planned).await;
        if ran.report.is_complete() {
            self.settled().await;
        }
        ran
    }

    /// Applies a plan: no step outside it is done, and nothing happens that never must.
    pub async fn apply(&mut self, planned: PreparedPlan) -> Ran {
        let (mut flow, mut collected) = self.flow();
        let batches = || planned.plan.waves.iter().flat_map(|wave| &wave.batches);
        if batches().any(|batch| !flow.cluster.hosts.contains_key(&batch.host)) {
            flow.fetch_reachable_facts().await;
        }
        let before = {
            let world = self.world.lock().expect("whole");
            let mut sim = self.sim.lock().expect("whole");
            self.watch.lock().expect("whole").begin(&world, &mut sim);
            let is =
                |m: &&sdtd_plan_model::InstanceView| planned.plan.view.role_view(&m.id).is_none();
            let gone = planned.plan.view.leaving.iter().filter(is);
            sim.retired = gone.map(|m| m.unit.clone()).collect();
            if sim.voters.is_empty() {
                let members = planned.plan.view.members.iter();
                let voters = members.filter(|m| m.ports.contains_key("controller"));
                sim.first_voters = voters.map(|m| m.id.clone()).collect();
            }
            world.done.len()
        };
        let PreparedPlan { plan, files, .. } = planned;
        let report = flow.execute_plan(plan.clone(), files).await;
        self.tell(&collected.take_kinds());
        let done = self.world.lock().expect("whole").done[before..].to_vec();
        within_the_plan(&plan, &done, report.is_complete());
        self.done.clone_from(&done);
        let watch = self.watch.lock().expect("whole");
        assert!(
            watch.wrong.is_empty(),
            "{}\n{}",
            watch.wrong.join("\n"),
            done.join("\n")
        );
        Ran { plan, report, done }
    }

    /// Maintains hosts, as `maintain` does; what must hold of every run is asserted.
    ///
    /// # Errors
    /// As the command fails.
    pub async fn maintain(&mut self, hosts: &[&str], command: &str) -> Result<(), CommandFailure> {
        let (mut flow, mut collected) = self.flow();
        let before = {
            let world = self.world.lock().expect("whole");
            let mut sim = self.sim.lock().expect("whole");
            self.watch.lock().expect("whole").begin(&world, &mut sim);
            world.done.len()
        };
        let hosts: Vec<HostName> = hosts.iter().map(|h| h.parse().expect("a host")).collect();
        let how = MaintenanceTask {
            command: command.to_owned(),
            within: std::time::Duration::from_secs(60),
            back_within: std::time::Duration::from_secs(60),
        };
        let ended = flow
            .maintain_hosts(&hosts, &how, self.outage_policy())
            .await;
        self.tell(&collected.take_kinds());
        self.done = self.world.lock().expect("whole").done[before..].to_vec();
        let wrong = self.watch.lock().expect("whole").wrong.join("\n");
        assert!(wrong.is_empty(), "{wrong}");
        if ended.is_ok() {
            self.settled().await;
        }
        ended
    }

    /// After a run that was done: it verifies, and the next plan is empty.
    pub async fn settled(&mut self) {
        self.anew.clear();
        let (mut flow, mut collected) = self.flow();
        let next = flow
            .prepare_plan(&Request::default(), PackagePolicy::OnlyName)
            .await
            .unwrap_or_else(|e| panic!("no plan after it: {e}"));
        assert!(
            next.plan.is_empty(),
            "the next plan is not empty:\n{}",
            sdtd_plan::plan_text::plan_text(&next.plan, sdtd_plan::plan_text::PlanDetail::Full)
        );
        let holders = self.sim.lock().expect("whole").holders.clone();
        let members = next.plan.view.members.iter();
        let brokers: BTreeSet<_> = members
            .filter(|m| m.id.service.as_str() == "kafka")
            .map(|m| m.id.clone())
            .collect();
        assert!(
            holders.is_empty() || holders == brokers,
            "{holders:?} hold the data of {brokers:?}"
        );
        let limited = self.sim.lock().expect("whole").limited;
        assert!(!limited, "a limit of speed is left");
        let good = verify_cluster(&flow.create_prober(next.plan.view), &flow.events).await;
        let kinds = collected.take_kinds();
        self.tell(&kinds);
        assert!(good, "it does not verify: {kinds:?}");
    }

    /// A host takes a dead one's place from the next run on: who votes and holds what goes by numbers, not by names.
    pub fn takes_place(&mut self, host: &str, by: &str) {
        let name = |text: &str| text.parse::<HostName>().expect("a host's name");
        let (old, by) = (name(host), name(by));
        let mut sim = self.sim.lock().expect("whole");
        sim.rename(&old, &by);
        drop(sim);
        self.with = Some((old, by));
    }

    /// Another machine takes over: nothing of earlier runs is known there.
    pub fn new_laptop(&mut self) {
        self.laptop = tempfile::tempdir().expect("a folder");
    }

    /// Changes a host.
    pub fn on(&self, host: &str, change: impl FnOnce(&mut FakeHostState)) {
        let name: HostName = host.parse().expect("a host's name");
        let fake = FakeHost::new(&self.world, &name);
        let mut world = self.world.lock().expect("whole");
        change(world.hosts.get_mut(&name).expect("there"));
        drop(world);
        drop(fake);
    }
}
