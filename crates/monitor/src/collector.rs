//! Runs the samplers of a cluster, and turns their buffers into a snapshot.

use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use sdtd_driver::messaging::{BrokerAddress, MessageClient};
use sdtd_model::id::{HostName, InstanceId};
use sdtd_plan::cluster_description::{HostDescription, RoleMetrics};
use sdtd_run::fleet::host_state_paths;
use sdtd_run::verify::{InstanceStatus, Prober};
use sdtd_run::{Observed, Session};

use crate::broker_sampler::BrokerSampler;
use crate::host_sampler::{HostSampler, connect_prober_to_host};
use crate::host_usage::{HostUsage, ProcessState, ProcessUsage};
use crate::sample_history::MissingSource;
use crate::service_metrics::MetricsSampler;
use crate::status_sampler::StatusSampler;
use crate::topic_snapshots::{BrokerWindows, GroupSnapshot, PartitionSnapshot, TopicSnapshot};

/// The hosts, instances, topics and groups of a cluster as last sampled, and the sources that do not answer.
#[derive(Debug, Clone, Default, Serialize)]
pub struct ClusterSnapshot {
    /// The hosts, in the inventory's order.
    pub hosts: Vec<HostSnapshot>,
    /// The instances, host by host.
    pub instances: Vec<InstanceSnapshot>,
    /// The topics, sorted by name.
    pub topics: Vec<TopicSnapshot>,
    /// The consumer groups, sorted by name.
    pub groups: Vec<GroupSnapshot>,
    /// The brokers, whether they answer or not.
    #[serde(skip)]
    pub brokers: Vec<BrokerAddress>,
    /// The hosts, brokers and instances that do not answer.
    pub missing: Vec<MissingSource>,
}

impl ClusterSnapshot {
    /// Whether a run of sdtd, from whatever machine, holds the cluster's lock.
    #[must_use]
    pub fn has_active_run(&self) -> bool {
        let mut usages = self.hosts.iter().flat_map(|host| &host.usage);
        usages.any(|usage| usage.is_locked)
    }

    /// Returns the recorded reason why the host or instance of this name does not answer; `None` if it is not missing.
    #[must_use]
    pub fn find_silence_cause(&self, source: &str) -> Option<&str> {
        let missing = self.missing.iter().find(|missing| missing.source == source);
        missing.map(|missing| missing.cause.as_str())
    }

    /// Returns the partitions of all topics, including internal ones.
    pub fn all_partitions(&self) -> impl Iterator<Item = &PartitionSnapshot> {
        self.topics.iter().flat_map(|topic| &topic.partitions)
    }

    /// Whether no group can be missing: all sources answer, or at least the leaders of the topics that store groups.
    #[must_use]
    pub fn has_all_groups(&self) -> bool {
        let mut internal = self.topics.iter().filter(|topic| topic.is_internal);
        self.missing.is_empty()
            || !self.topics.is_empty() && internal.all(|topic| topic.messages.is_some())
    }
}

/// A host with its present usage and its recent CPU load.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HostSnapshot {
    /// Its name.
    pub name: HostName,
    /// Its usage in the last second; `None` if it does not answer.
    pub usage: Option<HostUsage>,
    /// The busy fraction of its CPU in each of the last 60 samples, the oldest first.
    pub cpu_history: Vec<f64>,
    /// The age of `usage`; zero without one.
    #[serde(skip)]
    pub usage_age: Duration,
}

impl HostSnapshot {
    /// Returns the mean busy fraction of its CPU in the last minute; `None` if it does not answer.
    #[must_use]
    pub fn mean_cpu_fraction(&self) -> Option<f64> {
        let sum: f64 = self.cpu_history.iter().sum();
        self.usage
            .as_ref()
            .map(|_| sum / self.cpu_history.len().max(1) as f64)
    }
}

/// An instance with the usage of its processes, its descriptor's metrics and their limits, and its role and health.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct InstanceSnapshot {
    /// Its ID.
    pub id: InstanceId,
    /// Its processes; `None` if its host does not answer.
    pub process: Option<ProcessUsage>,
    /// Its gauges, and the rates of its counters as `NAME/s`.
    pub metrics: IndexMap<String, f64>,
    /// The highest normal values of its gauges.
    pub limits: IndexMap<String, f64>,
    /// Its numbers that Prometheus gets under their own names.
    #[serde(skip)]
    pub exported: IndexMap<String, f64>,
    /// Its role and health; `None` unless they are sampled and its processes run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<InstanceStatus>,
}

impl InstanceSnapshot {
    /// Creates the snapshot of an instance of which nothing is known.
    #[must_use]
    pub fn unsampled(id: InstanceId) -> Self {
        Self {
            id,
            process: None,
            metrics: IndexMap::new(),
            limits: IndexMap::new(),
            exported: IndexMap::new(),
            status: None,
        }
    }

    /// Whether its host answers, and its processes run and are not frozen.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.process
            .is_some_and(|process| process.state == ProcessState::Running)
    }
}

/// The samples of one host and of its instances, and which of them do not answer.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HostReport {
    /// The host.
    pub host: HostSnapshot,
    /// Its instances.
    pub instances: Vec<InstanceSnapshot>,
    /// Those of the host and its instances that do not answer.
    pub missing: Vec<MissingSource>,
}

/// Samples hosts, instances and brokers in background tasks until it is dropped, and builds snapshots of the cluster.
#[derive(Default)]
pub struct Collector {
    hosts: Vec<Arc<HostSampler>>,
    brokers: Vec<Arc<BrokerSampler>>,
    statuses: Vec<Arc<StatusSampler>>,
    tasks: JoinSet<()>,
}

impl Collector {
    /// Starts to sample all hosts of the session and their instances' metrics; unreachable hosts once they answer.
    pub fn watch_hosts(&mut self, session: &Session, observed: &Observed, prober: &Prober) {
        let (paths, view) = (host_state_paths(&observed.cluster), &prober.view);
        let metrics = RoleMetrics::collect_from_catalog(&session.config.catalog, view);
        for (name, host) in &observed.cluster.hosts {
            let sampler = Arc::new(HostSampler::new(name, &paths[name].state, view, &metrics));
            if let Some((_, error)) = session
                .fleet
                .missing()
                .iter()
                .find(|(missing, _)| missing == name)
            {
                sampler.history.record_host_error(error);
            }
            self.hosts.push(Arc::clone(&sampler));
            let connection = connect_prober_to_host(
                Arc::clone(&sampler),
                prober.clone(),
                host.clone(),
                session.fleet.connector().clone(),
            );
            self.tasks
                .spawn(async move { sampler.sample_forever(connection.await).await });
        }
    }

    /// Starts to sample the host on which this program runs, and the metrics of its instances.
    pub fn watch_own_host(
        &mut self,
        host: &HostDescription,
        metrics: &RoleMetrics,
        prober: &Prober,
    ) {
        let sampler = Arc::new(HostSampler::new(
            &host.name,
            &host.state_folder,
            &prober.view,
            metrics,
        ));
        self.hosts.push(Arc::clone(&sampler));
        self.tasks.spawn(sampler.sample_forever(prober.clone()));
    }

    /// Starts to sample the role and health of the instances on those watched hosts to which the prober is connected.
    pub fn watch_statuses(&mut self, prober: &Prober) {
        let connected = self
            .hosts
            .iter()
            .filter(|host| prober.connected_hosts.contains_key(&host.host));
        for instance in connected.flat_map(|host| &host.instances) {
            let sampler = Arc::new(StatusSampler::new(instance));
            self.statuses.push(Arc::clone(&sampler));
            self.tasks.spawn(sampler.sample_forever(prober.clone()));
        }
    }

    /// Starts to sample the topics and consumer groups of these brokers.
    pub fn watch_brokers(&mut self, client: &Arc<dyn MessageClient>, brokers: &[BrokerAddress]) {
        for broker in brokers {
            let sampler = Arc::new(BrokerSampler::new(broker));
            self.brokers.push(Arc::clone(&sampler));
            self.tasks.spawn(sampler.sample_forever(Arc::clone(client)));
        }
    }

    /// Waits until every source has answered or failed once, and returns a snapshot. Most rates are still unknown.
    pub async fn first_snapshot(&self) -> ClusterSnapshot {
        self.snapshot_after(1).await
    }

    /// Waits until every source has failed or answered twice, which takes 5 seconds, and returns a snapshot.
    pub async fn snapshot_with_rates(&self) -> ClusterSnapshot {
        self.snapshot_after(2).await
    }

    /// Waits until every source has given `count` samples or is failing, and returns a snapshot.
    async fn snapshot_after(&self, count: usize) -> ClusterSnapshot {
        loop {
            let live_hosts = self
                .hosts
                .iter()
                .filter(|host| host.history.current_window().is_some());
            if self
                .hosts
                .iter()
                .all(|host| host.history.has_samples_or_error(count))
                && live_hosts
                    .flat_map(|host| &host.metrics)
                    .all(|metrics| metrics.history.has_samples_or_error(count))
                && self
                    .brokers
                    .iter()
                    .all(|broker| broker.history.has_samples_or_error(count))
                && self
                    .statuses
                    .iter()
                    .all(|status| status.history.has_samples_or_error(1))
            {
                return self.snapshot();
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Returns the last samples of all hosts, instances, topics and groups, without asking any host.
    #[must_use]
    pub fn snapshot(&self) -> ClusterSnapshot {
        self.snapshot_with_reports(self.report_hosts())
    }

    /// Returns what has been sampled so far of each watched host, with the roles and health of its running instances.
    #[must_use]
    pub fn report_hosts(&self) -> Vec<HostReport> {
        let mut reports: Vec<HostReport> =
            self.hosts.iter().map(|host| report_host(host)).collect();
        let instances = reports.iter_mut().flat_map(|report| &mut report.instances);
        for instance in instances.filter(|instance| instance.is_running()) {
            let sampler = self
                .statuses
                .iter()
                .find(|sampler| sampler.instance.id == instance.id);
            let window = sampler.and_then(|sampler| sampler.history.current_window());
            instance.status = window.map(|window| InstanceStatus::clone(&window.newest));
        }
        reports
    }

    /// Builds a snapshot from these host reports and the brokers' samples: topics, groups, and metrics of each broker.
    /// These metrics are `led_partitions` and `messages/s`.
    #[must_use]
    pub fn snapshot_with_reports(&self, reports: Vec<HostReport>) -> ClusterSnapshot {
        let windows = BrokerWindows::collect(&self.brokers);
        let mut snapshot = ClusterSnapshot {
            topics: windows.build_topic_snapshots(),
            groups: windows.build_group_snapshots(),
            ..ClusterSnapshot::default()
        };
        for report in reports {
            snapshot.hosts.push(report.host);
            snapshot.instances.extend(report.instances);
            snapshot.missing.extend(report.missing);
        }
        for sampler in &self.brokers {
            snapshot.brokers.push(sampler.broker.clone());
            snapshot
                .missing
                .extend(sampler.history.as_missing(&sampler.broker.instance));
            let instance = snapshot
                .instances
                .iter_mut()
                .find(|instance| instance.id == sampler.broker.instance);
            if let (Some(instance), Some(window)) = (instance, sampler.end_offsets.current_window())
            {
                let rates = window
                    .newest
                    .keys()
                    .filter_map(|id| window.rate_of(|ends| Some(*ends.get(id)? as f64)));
                instance
                    .metrics
                    .insert("led_partitions".to_owned(), window.newest.len() as f64);
                instance.metrics.extend(
                    rates
                        .reduce(|a, b| a + b)
                        .map(|rate| ("messages/s".to_owned(), rate)),
                );
            }
        }
        snapshot
    }
}

/// Returns the last samples of a host and its instances, and lists those of them as missing that do not answer.
fn report_host(sampler: &HostSampler) -> HostReport {
    let window = sampler.history.current_window();
    let usage = window
        .as_ref()
        .map(|window| HostUsage::clone(&window.newest));
    let mut missing = Vec::from_iter(sampler.history.as_missing(&sampler.host));
    let mut instances = Vec::new();
    for instance in &sampler.instances {
        let sources = sampler
            .metrics
            .iter()
            .filter(|metrics| metrics.instance.id == instance.id && usage.is_some());
        missing.extend(
            sources
                .clone()
                .find_map(|metrics| metrics.history.as_missing(&instance.id)),
        );
        instances.push(InstanceSnapshot {
            id: instance.id.clone(),
            process: usage
                .as_ref()
                .and_then(|usage| usage.units.get(&instance.unit).copied()),
            limits: sources
                .clone()
                .flat_map(MetricsSampler::gauge_limits)
                .collect(),
            exported: sources
                .clone()
                .flat_map(MetricsSampler::exported_values)
                .collect(),
            status: None,
            metrics: sources
                .flat_map(|metrics| metrics.current_values())
                .collect(),
        });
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
