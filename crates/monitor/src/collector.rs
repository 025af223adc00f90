//! Runs the samplers of a cluster, and turns their buffers into a snapshot.

use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use serde::Serialize;
use tokio::task::JoinSet;

use sdtd_driver::messaging::{BrokerAddress, MessageClient};
use sdtd_model::id::{HostName, InstanceId};
use sdtd_run::session::Session;
use sdtd_run::verify::Prober;

use crate::broker_sampler::BrokerSampler;
use crate::host_sampler::HostSampler;
use crate::host_usage::{HostUsage, ProcessUsage};
use crate::sample_history::MissingSource;
use crate::topic_snapshots::{BrokerWindows, GroupSnapshot, TopicSnapshot};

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
    /// The hosts, brokers and instances that do not answer.
    pub missing: Vec<MissingSource>,
}

impl ClusterSnapshot {
    /// Whether no group can be missing: all sources answer, or at least the leaders of the topics that store groups.
    #[must_use]
    pub fn has_all_groups(&self) -> bool {
        let mut internal = self.topics.iter().filter(|topic| topic.is_internal);
        self.missing.is_empty()
            || !self.topics.is_empty() && internal.all(|topic| topic.messages.is_some())
    }
}

/// A host with its present usage and its recent CPU load.
#[derive(Debug, Clone, Serialize)]
pub struct HostSnapshot {
    /// Its name.
    pub name: HostName,
    /// Its usage in the last second; `None` if it does not answer.
    pub usage: Option<HostUsage>,
    /// The busy fraction of its CPU in each of the last 60 samples, the oldest first.
    #[serde(skip)]
    pub cpu_history: Vec<f64>,
}

/// An instance with the usage of its processes and the metrics that its descriptor defines.
#[derive(Debug, Clone, Serialize)]
pub struct InstanceSnapshot {
    /// Its ID.
    pub id: InstanceId,
    /// Its processes; `None` if its host does not answer.
    pub process: Option<ProcessUsage>,
    /// Its gauges, and the rates of its counters as `NAME/s`.
    pub metrics: IndexMap<String, f64>,
}

/// Samples hosts and brokers in background tasks, which end when it is dropped.
#[derive(Default)]
pub struct Collector {
    hosts: Vec<Arc<HostSampler>>,
    brokers: Vec<Arc<BrokerSampler>>,
    tasks: JoinSet<()>,
}

impl Collector {
    /// Starts to sample all hosts of the session and the metrics of their instances.
    pub fn watch_hosts(&mut self, session: &Session, prober: &Prober) {
        let paths = session.host_state_paths();
        for (name, host) in &session.cluster.hosts {
            let sampler = Arc::new(HostSampler::new(session, &prober.view, host, &paths[name]));
            self.hosts.push(Arc::clone(&sampler));
            self.tasks
                .spawn(sampler.sample_forever(prober.clone(), session.host_connector.clone()));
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
            {
                return self.snapshot();
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Returns what has been sampled so far, without asking any host.
    #[must_use]
    pub fn snapshot(&self) -> ClusterSnapshot {
        let windows = BrokerWindows::collect(&self.brokers);
        let mut snapshot = ClusterSnapshot {
            topics: windows.build_topic_snapshots(),
            groups: windows.build_group_snapshots(),
            ..ClusterSnapshot::default()
        };
        for host in &self.hosts {
            add_host(&mut snapshot, host);
        }
        for sampler in &self.brokers {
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

/// Adds a host and its instances to a snapshot, and lists those of them as missing that do not answer.
fn add_host(snapshot: &mut ClusterSnapshot, sampler: &HostSampler) {
    let usage = sampler
        .history
        .current_window()
        .map(|window| HostUsage::clone(&window.newest));
    snapshot
        .missing
        .extend(sampler.history.as_missing(&sampler.host.name));
    for instance in &sampler.instances {
        let sources = sampler
            .metrics
            .iter()
            .filter(|metrics| metrics.instance.id == instance.id && usage.is_some());
        snapshot.missing.extend(
            sources
                .clone()
                .find_map(|metrics| metrics.history.as_missing(&instance.id)),
        );
        snapshot.instances.push(InstanceSnapshot {
            id: instance.id.clone(),
            process: usage
                .as_ref()
                .and_then(|usage| usage.units.get(&instance.unit).copied()),
            metrics: sources
                .flat_map(|metrics| metrics.current_values())
                .collect(),
        });
    }
    let cpu_history = sampler
        .history
        .samples()
        .iter()
        .map(|usage| usage.cpu)
        .collect();
    snapshot.hosts.push(HostSnapshot {
        name: sampler.host.name.clone(),
        usage,
        cpu_history,
    });
}
