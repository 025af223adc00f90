//! A cluster as it was last sampled: the evidence that the judge and the charts read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};

use sdtd_driver::messaging::BrokerAddress;
use sdtd_host::lock::LockOwner;
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_plan::{BackupRecord, Subscription, UnfinishedRestores, Workloads};
use sdtd_plan_model::{
    ClusterView, ConnectorsByService, JobReport, ObservedConnector, RoleView, join_reports,
};
use sdtd_run::verify::{FailedCheck, InstanceStatus};

use crate::consumer_progress::Progress;
use crate::deadlines::CertificateExpiry;
use crate::deployment_state::StateEvidence;
use crate::diagnosis::Diagnosis;
use crate::host_usage::{HostUsage, ProcessState, ProcessUsage};
use crate::power_cuts::PowerCut;
use crate::sample_history::MissingSource;
use crate::topic_snapshots::{GroupSnapshot, PartitionSnapshot, TopicSnapshot};

/// The jobs of each deployed engine, or why they are unknown.
pub type ReportsByEngine = BTreeMap<ServiceName, Result<Vec<JobReport>, String>>;

/// A cluster as it was last sampled.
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
    /// The brokers, including unresponsive ones.
    #[serde(skip)]
    pub brokers: Vec<BrokerAddress>,
    /// The hosts, brokers and instances that do not respond.
    pub missing: Vec<MissingSource>,
    /// The power cut that has hit several hosts within the last day.
    #[serde(skip)]
    pub power_cut: Option<PowerCut>,
    /// The certificate of each service and route that expires first, and that of the authority.
    #[serde(skip)]
    pub certificates: Vec<CertificateExpiry>,
    /// The roles and instances that the cluster should have; `None` if no host is watched.
    #[serde(skip)]
    pub view: Option<Arc<ClusterView>>,
    /// The jobs, connectors and consumers that the cluster should have.
    #[serde(skip)]
    pub workloads: Arc<Workloads>,
    /// The IDs of the brokers that respond.
    #[serde(skip)]
    pub answering_brokers: BTreeSet<i32>,
    /// Whether a broker has neither responded nor failed yet.
    #[serde(skip)]
    pub has_unsampled_broker: bool,
    /// How the consumers of `workloads` get on, as far as the brokers tell.
    #[serde(skip)]
    pub consumers: Vec<(Subscription, Progress)>,
    /// The jobs as the engines' agents report them; `None` unless the agents were asked.
    #[serde(skip)]
    pub engine_jobs: Option<ReportsByEngine>,
    /// How the cluster compares with its inventory.
    #[serde(skip)]
    pub state: StateEvidence,
    /// The checks of `sdtd verify` that have failed; empty unless they were made.
    #[serde(skip)]
    pub failed_checks: Vec<FailedCheck>,
}

impl ClusterSnapshot {
    /// Returns what the responding hosts know of backups at the Unix time `now`.
    #[must_use]
    pub fn backup_record(&self, now: u64) -> BackupRecord {
        let usages = self.hosts.iter().flat_map(|host| &host.usage);
        let records: Vec<_> = usages.filter_map(|usage| usage.deadlines.backups).collect();
        BackupRecord::combine(&records, now)
    }

    /// Whether a run of sdtd, from any machine, holds the cluster's lock.
    #[must_use]
    pub fn has_active_run(&self) -> bool {
        let mut usages = self.hosts.iter().flat_map(|host| &host.usage);
        usages.any(|usage| usage.is_locked)
    }

    /// Returns the run that holds the cluster's lock, unless the lock is damaged.
    #[must_use]
    pub fn active_run(&self) -> Option<&LockOwner> {
        let usages = self.hosts.iter().flat_map(|host| &host.usage);
        let mut locked = usages.filter(|usage| usage.is_locked);
        locked.find_map(|usage| usage.lock_owner.as_ref())
    }

    /// Returns the restores that have not ended, unless most responding hosts deny them.
    #[must_use]
    pub fn unfinished_restores(&self) -> UnfinishedRestores {
        let deadlines = self
            .hosts
            .iter()
            .flat_map(|host| &host.usage)
            .map(|usage| &usage.deadlines);
        let lists: Vec<_> = deadlines
            .filter(|own| own.backups.is_some())
            .map(|own| &own.restores)
            .collect();

        let mut all: UnfinishedRestores = lists.iter().flat_map(|list| (*list).clone()).collect();
        all.retain(|store, _| {
            let is_listed = self.roles().any(|role| role.role.service == *store);
            let count = lists.iter().filter(|list| list.contains_key(store)).count();
            // In a tie, a needless warning does less harm than partial data that go unnoticed.
            is_listed && count * 2 >= lists.len()
        });
        all
    }

    /// Returns the host or instance of this name if it does not respond.
    #[must_use]
    pub fn find_missing(&self, source: &str) -> Option<&MissingSource> {
        self.missing.iter().find(|missing| missing.source == source)
    }

    /// Returns why the host or instance of this name does not respond; `None` if it responds.
    #[must_use]
    pub fn find_silence_cause(&self, source: &str) -> Option<&str> {
        self.find_missing(source)
            .map(|missing| missing.cause.as_str())
    }

    /// Lists the hosts with instances that nothing samples, since no dashboard runs there.
    #[must_use]
    pub fn list_unsampled_hosts(&self) -> BTreeSet<&HostName> {
        let members = self.view.iter().flat_map(|view| &view.members);
        let hosts = members.map(|member| &member.id.host);
        hosts
            .filter(|name| self.hosts.iter().all(|host| host.name != **name))
            .collect()
    }

    /// Whether a later sample must tell if a consumer has stalled.
    #[must_use]
    pub fn has_undecided_consumer(&self) -> bool {
        (self.consumers.iter()).any(|(_, progress)| *progress == Progress::Undecided)
    }

    fn roles(&self) -> impl Iterator<Item = &RoleView> {
        self.view.iter().flat_map(|view| &view.roles)
    }

    fn is_deployed(&self, service: &ServiceName) -> bool {
        (self.state.known()).is_none_or(|state| !state.absent_services.contains(service))
    }

    fn statuses_of<'a>(
        &'a self,
        service: &'a ServiceName,
    ) -> impl Iterator<Item = (&'a HostName, &'a InstanceStatus)> {
        let instances = self
            .instances
            .iter()
            .filter(move |instance| instance.id.service == *service);
        instances.filter_map(|instance| Some((&instance.id.host, instance.status.as_ref()?)))
    }

    /// Returns the connectors of each deployed service that runs connectors.
    #[must_use]
    pub fn connectors_by_service(&self) -> ConnectorsByService {
        let workers = self.roles().filter(|role| role.status.connectors.is_some());
        let services = workers
            .map(|role| &role.role.service)
            .filter(|name| self.is_deployed(name));
        let all = services.map(|service| {
            let lists = || {
                self.statuses_of(service)
                    .filter_map(|(host, status)| Some((host, status.connectors.as_ref()?)))
            };
            let reports =
                lists().flat_map(|(host, list)| list.iter().map(move |report| (host, report)));
            (
                service.clone(),
                lists().next().map(|_| join_reports(reports)),
            )
        });
        all.collect()
    }

    /// Returns the jobs of each deployed engine that the inventory has jobs for.
    #[must_use]
    pub fn jobs_by_engine(&self) -> ReportsByEngine {
        if let Some(jobs) = &self.engine_jobs {
            return jobs.clone();
        }
        let engines = self
            .workloads
            .jobs
            .values()
            .filter(|name| self.is_deployed(name));
        let all = engines.map(|engine| {
            let jobs = self
                .statuses_of(engine)
                .find_map(|(_, status)| status.jobs.clone());
            (
                engine.clone(),
                jobs.ok_or_else(|| format!("{engine} does not report its jobs")),
            )
        });
        all.collect()
    }

    /// Returns the connectors as the responding workers report them, sorted by name.
    #[must_use]
    pub fn connectors(&self) -> Vec<ObservedConnector> {
        join_reports(self.instances.iter().flat_map(|instance| {
            let reports = instance.status.iter().flat_map(|status| &status.connectors);
            reports.flatten().map(|report| (&instance.id.host, report))
        }))
    }

    /// Returns the jobs of all engines, each as the first responding instance reports it, sorted by
    /// name.
    #[must_use]
    pub fn jobs(&self) -> Vec<&JobReport> {
        let statuses = self.instances.iter().flat_map(|instance| &instance.status);
        let mut jobs: Vec<_> = statuses.flat_map(|status| &status.jobs).flatten().collect();
        jobs.sort_by_key(|job| &job.name);
        jobs.dedup_by_key(|job| &job.name);
        jobs
    }

    /// Returns the partitions of all topics, including internal ones.
    pub fn all_partitions(&self) -> impl Iterator<Item = &PartitionSnapshot> {
        self.topics.iter().flat_map(|topic| &topic.partitions)
    }

    /// Whether the list of groups is complete: all sources respond, or at least the leaders of the
    /// internal topics that store groups.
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
    /// The host's name.
    pub name: HostName,
    /// The host's usage in the last second; `None` if it does not respond.
    pub usage: Option<HostUsage>,
    /// The busy fraction of the host's CPU in each of the last 60 samples, the oldest first.
    pub cpu_history: Vec<f64>,
    /// The age of `usage`; zero without one.
    #[serde(skip)]
    pub usage_age: Duration,
}

impl HostSnapshot {
    /// Returns the host's mean CPU busy fraction in the last minute; `None` if it does not respond.
    #[must_use]
    pub fn mean_cpu_fraction(&self) -> Option<f64> {
        let sum: f64 = self.cpu_history.iter().sum();
        self.usage
            .as_ref()
            .map(|_| sum / self.cpu_history.len().max(1) as f64)
    }
}

/// An instance as it was last sampled.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct InstanceSnapshot {
    /// The instance's ID.
    pub id: InstanceId,
    /// The usage of the instance's processes; `None` if its host does not respond.
    pub process: Option<ProcessUsage>,
    /// The instance's gauges, and the rates of its counters as `NAME/s`.
    pub metrics: IndexMap<String, f64>,
    /// The alert thresholds of the instance's gauges, by name.
    pub limits: IndexMap<String, f64>,
    /// The metrics that are exported to Prometheus under their original names.
    #[serde(skip)]
    pub exported: IndexMap<String, f64>,
    /// The instance's role and health; `None` unless statuses are sampled and its processes run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<InstanceStatus>,
    /// Why the instance does not work; `None` if it works, or was not asked yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diagnosis: Option<Diagnosis>,
}

impl InstanceSnapshot {
    /// Creates the snapshot of an instance that has not been sampled.
    #[must_use]
    pub fn unsampled(id: InstanceId) -> Self {
        Self {
            id,
            process: None,
            metrics: IndexMap::new(),
            limits: IndexMap::new(),
            exported: IndexMap::new(),
            status: None,
            diagnosis: None,
        }
    }

    /// Whether the instance's service manager keeps starting it again.
    #[must_use]
    pub fn is_crashing(&self) -> bool {
        (self.diagnosis.as_ref()).is_some_and(|diagnosis| diagnosis.is_crash_looping)
    }

    /// Whether the instance's host responds, and its processes run and are not frozen.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.process
            .is_some_and(|process| process.state == ProcessState::Running)
    }
}

/// The samples of one host and of its instances, and which of them do not respond.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HostReport {
    /// The snapshot of the host itself, with its resource usage.
    pub host: HostSnapshot,
    /// The instances on the host.
    pub instances: Vec<InstanceSnapshot>,
    /// The sources that do not respond: the host itself, or some of its instances.
    pub missing: Vec<MissingSource>,
}
