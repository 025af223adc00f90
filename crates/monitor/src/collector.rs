//! Runs the samplers of a cluster, and turns their buffers into a snapshot.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::task::JoinSet;

use sdtd_catalog::descriptor::DriverAction;
use sdtd_driver::messaging::{BrokerAddress, MessageClient};
use sdtd_host::HostStatePaths;
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_plan::{RoleMetrics, Workloads};
use sdtd_plan_model::{ClusterView, RoleRef};
use sdtd_run::fleet::host_state_paths;
use sdtd_run::verify::{InstanceStatus, Prober};
use sdtd_run::{Observed, Session};

use crate::broker_sampler::BrokerSampler;
use crate::cluster_snapshot::{ClusterSnapshot, HostReport, HostSnapshot, InstanceSnapshot};
use crate::consumer_progress::MIN_STALL;
use crate::deadlines::list_certificates;
use crate::deployment_state::StateEvidence;
use crate::host_sampler::{HostSampler, connect_prober_to_host};
use crate::host_usage::{HostUsage, ProcessState, ProcessUsage};
use crate::power_cuts::find_power_cut;
use crate::status_sampler::StatusSampler;
use crate::topic_snapshots::{BrokerWindows, GroupSnapshot};

/// How often a caller that waits for samples looks at the buffers.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// How often sources are sampled.
#[derive(Default)]
enum Pace {
    /// Until the collector is dropped.
    #[default]
    Continuous,
    /// Once, so no rates are known. Of the processes whose state is given, only those that run are
    /// asked anything: the others would be waited for.
    Once(BTreeMap<InstanceId, ProcessState>),
}

/// Samples a cluster in background tasks, until it is dropped.
///
/// A new collector samples nothing. Each `watch_…` method adds sources.
#[derive(Default)]
pub struct Collector {
    pace: Pace,
    hosts: Vec<Arc<HostSampler>>,
    brokers: Vec<Arc<BrokerSampler>>,
    client: Option<Arc<dyn MessageClient>>,
    statuses: Vec<Arc<StatusSampler>>,
    /// The cluster whose hosts are watched.
    view: Option<Arc<ClusterView>>,
    workloads: Arc<Workloads>,
    state: Mutex<StateEvidence>,
    /// The factor by which the timeouts of a single look are multiplied.
    patience: u32,
    tasks: JoinSet<()>,
}

impl Collector {
    /// Creates a collector that samples each source once. `processes` are the states that the caller
    /// knows already.
    #[must_use]
    pub fn for_one_look(processes: BTreeMap<InstanceId, ProcessState>) -> Self {
        Self {
            pace: Pace::Once(processes),
            ..Self::default()
        }
    }

    /// Creates the collector of a viewer on a host, which can't run all probes of these roles.
    #[must_use]
    pub fn on_host(unchecked_roles: Vec<RoleRef>) -> Self {
        let collector = Self::default();
        collector.replace_state(StateEvidence::OutOfReach(unchecked_roles));
        collector
    }

    /// Sets the jobs, connectors and consumers. Call this before the brokers are watched.
    pub fn expect_workloads(&mut self, workloads: Workloads) {
        self.workloads = Arc::new(workloads);
    }

    pub(crate) fn replace_state(&self, state: StateEvidence) {
        *self.state.lock().unwrap_or_else(PoisonError::into_inner) = state;
    }

    fn current_state(&self) -> StateEvidence {
        (self.state.lock().unwrap_or_else(PoisonError::into_inner)).clone()
    }

    /// Returns the client for messages; `None` unless brokers are watched.
    #[must_use]
    pub fn message_client(&self) -> Option<Arc<dyn MessageClient>> {
        self.client.clone()
    }

    /// Returns where a watched host keeps sdtd's files.
    #[must_use]
    pub fn state_paths(&self, host: &HostName) -> Option<&HostStatePaths> {
        let sampler = self.hosts.iter().find(|sampler| sampler.host == *host)?;
        Some(&sampler.paths)
    }

    /// Returns the state of a process as far as a single look knows it in advance.
    fn known_process(&self, id: &InstanceId) -> Option<ProcessState> {
        match &self.pace {
            Pace::Once(processes) => processes.get(id).copied(),
            Pace::Continuous => None,
        }
    }

    /// Starts to sample the hosts of the cluster, and the metrics of their instances.
    ///
    /// A host that is unreachable now is sampled as soon as it responds.
    pub fn watch_hosts(&mut self, session: &Session, observed: &Observed, prober: &Prober) {
        let metrics = RoleMetrics::collect_from_catalog(&session.config.catalog, &prober.view);
        let paths = host_state_paths(&observed.cluster);
        for (name, host) in &observed.cluster.hosts {
            if observed.is_lost(name) {
                continue;
            }
            let Some((_, error)) = observed.missing.iter().find(|(missing, _)| missing == name)
            else {
                self.watch_connected_host(name, &paths[name], &metrics, prober);
                continue;
            };

            let sampler = self.add_host(name, &paths[name], &metrics, prober);
            sampler.history.record_host_error(error);
            if matches!(self.pace, Pace::Continuous) {
                let connector = session.fleet.connector().clone();
                let connection = connect_prober_to_host(
                    Arc::clone(&sampler),
                    prober.clone(),
                    host.clone(),
                    connector,
                );
                (self.tasks).spawn(async move { sampler.sample_forever(connection.await).await });
            }
        }
    }

    /// Starts to sample a host to which the prober is connected, and the metrics of its instances.
    pub fn watch_connected_host(
        &mut self,
        host: &HostName,
        paths: &HostStatePaths,
        metrics: &RoleMetrics,
        prober: &Prober,
    ) {
        let sampler = self.add_host(host, paths, metrics, prober);
        match self.pace {
            Pace::Continuous => self.tasks.spawn(sampler.sample_forever(prober.clone())),
            Pace::Once(_) => self.tasks.spawn(sampler.sample_once(prober.clone())),
        };
    }

    fn add_host(
        &mut self,
        host: &HostName,
        paths: &HostStatePaths,
        metrics: &RoleMetrics,
        prober: &Prober,
    ) -> Arc<HostSampler> {
        let mut sampler = HostSampler::new(host, paths, &prober.view, metrics);
        if matches!(self.pace, Pace::Once(_)) {
            sampler.metrics.retain(|metrics| {
                let runs = self.known_process(&metrics.instance.id) == Some(ProcessState::Running);
                runs && !metrics.gauge_limits().is_empty()
            });
        }
        let sampler = Arc::new(sampler);
        self.hosts.push(Arc::clone(&sampler));
        self.view = Some(Arc::clone(&prober.view));
        self.patience = prober.patience;
        sampler
    }

    /// Starts to sample the role and health of instances.
    ///
    /// Call this after the hosts are watched: it covers the hosts to which `prober` is connected.
    pub fn watch_statuses(&mut self, prober: &Prober) {
        // A viewer on a host may not read the logs.
        let reads_logs = !matches!(self.current_state(), StateEvidence::OutOfReach(_));
        let connected = self
            .hosts
            .iter()
            .filter(|host| prober.connected_hosts.contains_key(&host.host));
        for host in connected {
            for instance in &host.instances {
                let sampler = Arc::new(StatusSampler::new(instance, host, reads_logs));
                self.statuses.push(Arc::clone(&sampler));
                let process = self
                    .known_process(&instance.id)
                    .unwrap_or(ProcessState::Running);
                match self.pace {
                    Pace::Continuous => self.tasks.spawn(sampler.sample_forever(prober.clone())),
                    Pace::Once(_) => self
                        .tasks
                        .spawn(sampler.sample_once(prober.clone(), process)),
                };
            }
        }
    }

    /// Starts to sample the brokers of the service with topics, if its driver has a client.
    pub fn watch_topic_service(
        &mut self,
        prober: &Prober,
        service: &ServiceName,
        action: &DriverAction,
    ) {
        let driver = prober.drivers.get(&action.driver);
        if let Some(messaging) = driver.and_then(|driver| driver.messaging()) {
            let request = prober.driver_request(&action.action, service, None);
            let brokers = messaging.list_brokers(request);
            let client = messaging.create_client(Arc::clone(request.dialer), &brokers);
            self.watch_brokers(&client, &brokers);
        }
    }

    /// Starts to sample the topics and consumer groups of these brokers.
    pub fn watch_brokers(&mut self, client: &Arc<dyn MessageClient>, brokers: &[BrokerAddress]) {
        self.client = Some(Arc::clone(client));
        for broker in brokers {
            let sampler = Arc::new(BrokerSampler::new(broker, &self.workloads));
            self.brokers.push(Arc::clone(&sampler));

            let (client, patience) = (Arc::clone(client), self.patience.max(1));
            match (&self.pace, self.known_process(&broker.instance)) {
                (Pace::Continuous, _) => _ = self.tasks.spawn(sampler.sample_forever(client)),
                (Pace::Once(_), None | Some(ProcessState::Running)) => {
                    (self.tasks)
                        .spawn(async move { sampler.sample_once(&*client, patience).await });
                }
                (Pace::Once(_), Some(_)) => sampler
                    .history
                    .record_result(Err("it does not run".to_owned())),
            }
        }
    }

    /// Waits for the first snapshot, and samples the brokers again if only that can tell whether a
    /// group is beyond the end of a partition, or a consumer has stalled.
    pub async fn conclusive_snapshot(&self) -> ClusterSnapshot {
        let first = self.first_snapshot().await;
        if first.has_undecided_consumer() {
            tokio::time::sleep(MIN_STALL).await;
        } else if !first.groups.iter().any(GroupSnapshot::may_be_beyond_end) {
            return first;
        }

        if let Some(client) = &self.client {
            let answering = self
                .brokers
                .iter()
                .filter(|sampler| first.answering_brokers.contains(&sampler.broker.id));
            join_all(answering.map(|sampler| sampler.sample_once(&**client, self.patience.max(1))))
                .await;
        }
        self.snapshot()
    }

    /// Waits for the first sample of each host, and returns whether one has lost its power lately.
    pub(crate) async fn has_power_outage(&self) -> bool {
        while !self
            .hosts
            .iter()
            .all(|host| host.history.has_samples_or_error(1))
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let mut windows = self
            .hosts
            .iter()
            .filter_map(|host| host.history.current_window());
        windows.any(|window| window.newest.board.outage.is_some())
    }

    /// Waits until every source has responded or failed once. Most rates are still unknown then.
    pub async fn first_snapshot(&self) -> ClusterSnapshot {
        self.snapshot_after(1).await
    }

    /// Waits until every source has failed or responded twice, which takes 5 seconds.
    pub async fn snapshot_with_rates(&self) -> ClusterSnapshot {
        self.snapshot_after(2).await
    }

    async fn snapshot_after(&self, count: usize) -> ClusterSnapshot {
        while !self.has_samples_or_errors(count) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.snapshot()
    }

    fn has_samples_or_errors(&self, count: usize) -> bool {
        let hosts_are_ready = self.hosts.iter().all(|host| {
            // The metrics of a host that was never reached are not sampled at all.
            let is_silent = host.history.current_window().is_none();
            let mut metrics = host.metrics.iter();
            host.history.has_samples_or_error(count)
                && (is_silent || metrics.all(|sampler| sampler.history.has_samples_or_error(count)))
        });

        let mut brokers = self.brokers.iter();
        let mut statuses = self.statuses.iter();
        hosts_are_ready
            && brokers.all(|broker| broker.history.has_samples_or_error(count))
            // A status has no rates, so one sample is enough.
            && statuses.all(|status| status.history.has_samples_or_error(1))
    }

    /// Returns the last samples, without contacting any host.
    #[must_use]
    pub fn snapshot(&self) -> ClusterSnapshot {
        self.snapshot_with_reports(self.report_hosts())
    }

    /// Returns the last samples of each watched host and its instances.
    #[must_use]
    pub fn report_hosts(&self) -> Vec<HostReport> {
        let mut reports: Vec<HostReport> =
            self.hosts.iter().map(|host| report_host(host)).collect();

        for report in &mut reports {
            if matches!(self.pace, Pace::Once(_)) {
                report.host.usage_age = Duration::ZERO;
            }
            for instance in &mut report.instances {
                self.add_status(instance);
            }
        }
        reports
    }

    fn add_status(&self, instance: &mut InstanceSnapshot) {
        if let Some(state) = self.known_process(&instance.id) {
            instance.process = Some(ProcessUsage {
                state,
                ..instance.process.unwrap_or_default()
            });
        }
        let mut samplers = self.statuses.iter();
        let Some(sampler) = samplers.find(|sampler| sampler.instance.id == instance.id) else {
            return;
        };

        let status = sampler
            .history
            .current_window()
            .filter(|_| instance.is_running());
        instance.status = status.map(|window| InstanceStatus::clone(&window.newest));
        let diagnosis = sampler.diagnosis.current_window();
        instance.diagnosis = diagnosis.and_then(|window| Option::clone(&window.newest));
    }

    /// Builds a snapshot from these host reports and the samples of the brokers.
    ///
    /// This is for a dashboard on a host, which gets the reports of other hosts from its peers.
    #[must_use]
    pub fn snapshot_with_reports(&self, reports: Vec<HostReport>) -> ClusterSnapshot {
        let windows = BrokerWindows::collect(&self.brokers);
        let mut snapshot = ClusterSnapshot {
            topics: windows.build_topic_snapshots(),
            groups: windows.build_group_snapshots(),
            consumers: windows.list_consumers(&self.workloads, self.brokers.len()),
            answering_brokers: windows.answering,
            has_unsampled_broker: !self
                .brokers
                .iter()
                .all(|broker| broker.history.has_samples_or_error(1)),
            view: self.view.clone(),
            workloads: Arc::clone(&self.workloads),
            state: self.current_state(),
            ..ClusterSnapshot::default()
        };

        for report in reports {
            snapshot.hosts.push(report.host);
            snapshot.instances.extend(report.instances);
            snapshot.missing.extend(report.missing);
        }
        let hosts = snapshot.hosts.iter();
        let boards: Vec<_> = hosts
            .filter_map(|host| Some((&host.name, &host.usage.as_ref()?.board)))
            .collect();
        let live_view = snapshot
            .state
            .known()
            .and_then(|state| state.live_view.as_ref());
        let view = live_view.or(self.view.as_deref());
        snapshot.power_cut = view.and_then(|view| find_power_cut(view, &boards));
        let hosts = snapshot.hosts.iter();
        let deadlines =
            hosts.filter_map(|host| Some((&host.name, &host.usage.as_ref()?.deadlines)));
        snapshot.certificates = list_certificates(self.view.as_deref(), deadlines);

        for sampler in &self.brokers {
            let id = &sampler.broker.instance;
            snapshot.brokers.push(sampler.broker.clone());
            snapshot.missing.extend(sampler.history.as_missing(id));
            if let Some(instance) = snapshot
                .instances
                .iter_mut()
                .find(|sampled| sampled.id == *id)
            {
                add_broker_metrics(instance, sampler);
            }
        }
        snapshot
    }
}

/// Adds `partitions_led` and `messages/s` to the metrics that the broker's descriptor defines.
fn add_broker_metrics(instance: &mut InstanceSnapshot, sampler: &BrokerSampler) {
    let Some(window) = sampler.end_offsets.current_window() else {
        return;
    };
    let led = window.newest.len() as f64;
    instance.metrics.insert("partitions_led".to_owned(), led);

    let rates = window
        .newest
        .keys()
        .filter_map(|id| window.rate_of(|ends| Some(*ends.get(id)? as f64)));
    // Use `reduce`, not `sum`: without any rate the total is unknown, not 0.
    if let Some(rate) = rates.reduce(|a, b| a + b) {
        instance.metrics.insert("messages/s".to_owned(), rate);
    }
}

fn report_host(sampler: &HostSampler) -> HostReport {
    let window = sampler.history.current_window();
    let usage = window
        .as_ref()
        .map(|window| HostUsage::clone(&window.newest));
    let mut missing = sampler
        .history
        .as_missing(&sampler.host)
        .into_iter()
        .collect::<Vec<_>>();

    let mut instances = Vec::new();
    for instance in &sampler.instances {
        let mut snapshot = InstanceSnapshot::unsampled(instance.id.clone());

        // An unresponsive host is reported as a whole, so its instances are not listed as missing.
        if let Some(usage) = &usage {
            snapshot.process = usage.units.get(&instance.unit).copied();

            let mut first_failure = None;
            for metrics in &sampler.metrics {
                if metrics.instance.id == instance.id {
                    snapshot.metrics.extend(metrics.current_values());
                    snapshot.limits.extend(metrics.gauge_limits());
                    snapshot.exported.extend(metrics.exported_values());
                    first_failure = first_failure.or(metrics.history.as_missing(&instance.id));
                }
            }
            missing.extend(first_failure);
        }
        instances.push(snapshot);
    }

    let samples = sampler.history.samples();
    let host = HostSnapshot {
        name: sampler.host.clone(),
        usage,
        cpu_history: samples.iter().map(|usage| usage.cpu).collect(),
        usage_age: window.map_or(Duration::ZERO, |window| window.newest_at.elapsed()),
    };
    HostReport {
        host,
        instances,
        missing,
    }
}
