//! Formats a snapshot in Prometheus' text format, version 0.0.4. An unknown value has no sample.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use indexmap::IndexMap;

use sdtd_plan_model::{JobReport, ObservedConnector};

use crate::cluster_snapshot::{ClusterSnapshot, HostSnapshot, InstanceSnapshot};
use crate::health::{Finding, FindingKind, judge_signs};
use crate::host_usage::ProcessState;
use crate::topic_snapshots::{GroupSnapshot, TopicSnapshot};

/// The lines of each metric by name, since the format requires them to be contiguous.
#[derive(Default)]
struct MetricFamilies(IndexMap<String, String>);

/// Adds samples that share their labels and the prefix of their names.
struct SampleWriter<'a> {
    families: &'a mut MetricFamilies,
    prefix: &'a str,
    labels: String,
}

impl MetricFamilies {
    fn writer_for<'a>(&'a mut self, prefix: &'a str, labels: &[(&str, &str)]) -> SampleWriter<'a> {
        let mut pairs = Vec::new();
        for (name, value) in labels {
            let value = value
                .replace('\\', "\\\\")
                .replace('"', "\\\"")
                .replace('\n', "\\n");
            pairs.push(format!("{name}=\"{value}\""));
        }
        SampleWriter {
            families: self,
            prefix,
            labels: if pairs.is_empty() {
                String::new()
            } else {
                format!("{{{}}}", pairs.join(","))
            },
        }
    }
}

impl SampleWriter<'_> {
    /// Adds a sample unless its value is `None`. The first sample of a metric adds `HELP` and
    /// `TYPE`.
    fn add_sample(&mut self, name: &str, help: &str, value: impl Into<Option<f64>>) {
        let Some(value) = value.into() else { return };
        let name = format!("{}{name}", self.prefix);
        // A service chooses the names of its own metrics, and one bad name fails the whole scrape.
        if !is_metric_name(&name) {
            return;
        }

        // Prometheus reserves the suffix `_sum` for summaries, and a service's own metrics may be
        // counters.
        let is_untyped = self.prefix.is_empty() || name.ends_with("_sum");
        let kind = if is_untyped { "untyped" } else { "gauge" };

        let lines = self.families.0.entry(name.clone());
        let lines =
            lines.or_insert_with(|| format!("# HELP {name} {help}\n# TYPE {name} {kind}\n"));
        let _ = writeln!(lines, "{name}{} {value}", self.labels);
    }
}

fn is_metric_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | ':');
    text.starts_with(|c: char| !c.is_ascii_digit()) && text.chars().all(is_allowed)
}

/// Returns 1 if a subject has a finding of this kind, else 0.
fn indicate(findings: &[Finding], kind: FindingKind, subject: &str) -> f64 {
    f64::from((findings.iter()).any(|finding| finding.kind == kind && finding.subject == subject))
}

/// Formats the findings, and the metrics of hosts, instances, topics and groups for Prometheus.
///
/// `findings` include those that are too young to be shown: the rules have the delays.
#[must_use]
pub fn format_metrics(snapshot: &ClusterSnapshot, findings: &[Finding], now: u64) -> String {
    let mut families = MetricFamilies::default();
    families.writer_for("sdtd_", &[]).add_sample(
        "run_active",
        "Whether a run of sdtd holds the cluster's lock",
        f64::from(snapshot.has_active_run()),
    );

    for finding in findings {
        add_finding_metrics(&mut families, finding, now);
    }
    add_deadline_metrics(&mut families, snapshot, findings, now);
    for host in &snapshot.hosts {
        add_host_metrics(&mut families, host, snapshot);
    }
    for instance in &snapshot.instances {
        add_instance_metrics(&mut families, instance);
    }
    for connector in snapshot.connectors() {
        add_connector_metrics(&mut families, &connector, findings);
    }
    for job in snapshot.jobs() {
        add_job_metrics(&mut families, job, findings);
    }

    if let Some(broker) = snapshot.brokers.first() {
        let prefix = format!("{}_", broker.instance.service).replace('-', "_");
        add_broker_metrics(&mut families, &prefix, snapshot);
        for topic in &snapshot.topics {
            add_topic_metrics(&mut families, &prefix, topic);
        }
        for group in &snapshot.groups {
            add_group_metrics(&mut families, &prefix, group);
        }
    }

    families.0.into_values().collect()
}

fn add_finding_metrics(families: &mut MetricFamilies, finding: &Finding, now: u64) {
    let labels = [
        ("kind", &*format!("{:?}", finding.kind)),
        ("subject", &finding.subject),
        (
            "host",
            finding.host.as_ref().map_or("", |host| host.as_str()),
        ),
        ("level", finding.severity.as_str()),
    ];
    let mut writer = families.writer_for("sdtd_finding", &labels);
    let has_value = finding.sentence_template().english.contains("{value}");
    let value = if has_value { finding.value } else { 1 };
    writer.add_sample(
        "",
        "A finding, with the number in its sentence or else 1",
        value as f64,
    );
    let seconds = now.saturating_sub(finding.since);
    writer.add_sample(
        "_seconds",
        "For how long the finding has been seen",
        seconds as f64,
    );
}

fn add_deadline_metrics(
    families: &mut MetricFamilies,
    snapshot: &ClusterSnapshot,
    findings: &[Finding],
    now: u64,
) {
    let record = snapshot.backup_record(now);
    let interval_s = record.interval_s();
    let mut writer = families.writer_for("sdtd_backup_", &[]);
    #[rustfmt::skip]
    let samples = [
        ("last_timestamp_seconds", "When the last complete backup began", record.last),
        ("interval_seconds", "The time between two scheduled backups", interval_s),
        ("overdue", "Whether a scheduled backup is overdue", interval_s.map(|_| indicate(findings, FindingKind::BackupOverdue, "") as u64)),
    ];
    for (name, help, value) in samples {
        writer.add_sample(name, help, value.map(|value| value as f64));
    }

    for certificate in &snapshot.certificates {
        let purpose = format!("{:?}", certificate.purpose).to_lowercase();
        let labels = [("subject", &*certificate.subject), ("purpose", &*purpose)];
        let mut writer = families.writer_for("sdtd_certificate_", &labels);
        writer.add_sample(
            "expiry_timestamp_seconds",
            "When the certificate expires",
            certificate.expires_at as f64,
        );
        writer.add_sample(
            "expiring",
            "Whether it expires soon, or has expired",
            f64::from(certificate.is_expiring(now)),
        );
    }
}

fn add_host_metrics(
    families: &mut MetricFamilies,
    host: &HostSnapshot,
    snapshot: &ClusterSnapshot,
) {
    let mut writer = families.writer_for("sdtd_host_", &[("host", host.name.as_str())]);
    writer.add_sample(
        "up",
        "Whether the host answers",
        f64::from(snapshot.find_silence_cause(host.name.as_str()).is_none()),
    );

    let Some(usage) = &host.usage else { return };
    #[rustfmt::skip]
    let samples = [
        ("cpu_busy_ratio", "Busy fraction of the CPU in the last minute", host.mean_cpu_fraction()),
        ("memory_used_bytes", "Memory that is not available", Some(usage.memory_used_bytes as f64)),
        ("memory_size_bytes", "All memory", Some(usage.memory_total_bytes as f64)),
        ("disk_busy_ratio", "Busy fraction of the busiest data disk", Some(usage.disk_busy)),
        ("disk_free_bytes", "Free space of the data disk with the least", usage.disk_free_bytes.map(|free| free as f64)),
        ("disk_size_bytes", "Size of that disk", Some(usage.disk_size_bytes as f64)),
        ("disk_write_bytes_per_second", "Writes to the busiest data disk", Some(usage.disk_write_bytes_per_s)),
        ("receive_bytes_per_second", "Traffic in, on the busiest interface", Some(usage.received_bytes_per_s)),
        ("transmit_bytes_per_second", "Traffic out, on that interface", Some(usage.sent_bytes_per_s)),
        ("temperature_celsius", "Temperature of the first sensor", usage.temperature_c),
    ];
    for (name, help, value) in samples {
        writer.add_sample(name, help, value);
    }

    for (kind, value) in judge_signs(&usage.board) {
        let labels = [("host", host.name.as_str()), ("kind", &format!("{kind:?}"))];
        families.writer_for("sdtd_host_", &labels).add_sample(
            "board_fault",
            "A sign of a sick board; 0 without it",
            value.unwrap_or(0) as f64,
        );
    }
}

fn add_connector_metrics(
    families: &mut MetricFamilies,
    connector: &ObservedConnector,
    findings: &[Finding],
) {
    let has = |kind| indicate(findings, kind, &connector.name);
    let mut writer = families.writer_for("sdtd_connector_", &[("connector", &connector.name)]);
    #[rustfmt::skip]
    let samples = [
        ("down", "Whether it carries no data", has(FindingKind::ConnectorDown)),
        ("rejecting", "Whether it has lately put bad messages aside", has(FindingKind::ConnectorRejects)),
        ("working_tasks", "Its tasks that carry data", connector.working_tasks as f64),
    ];
    for (name, help, value) in samples {
        writer.add_sample(name, help, value);
    }
}

fn add_job_metrics(families: &mut MetricFamilies, job: &JobReport, findings: &[Finding]) {
    let flow = job.status.flow;
    let mut writer = families.writer_for("sdtd_job_", &[("job_name", &job.name)]);
    #[rustfmt::skip]
    let samples = [
        ("down", "Whether it makes no progress", Some(indicate(findings, FindingKind::JobDown, &job.name) as u64)),
        ("records_in_total", "The records that it has read since its last start", flow.records_in),
        ("records_out_total", "The records that it has written since its last start", flow.records_out),
        ("lag", "The messages in its topics that it has not read yet", flow.lag),
    ];
    for (name, help, value) in samples {
        if let Some(value) = value {
            writer.add_sample(name, help, value as f64);
        }
    }
}

fn add_instance_metrics(families: &mut MetricFamilies, instance: &InstanceSnapshot) {
    let Some(process) = instance.process else {
        return;
    };

    let id = instance.id.to_string();
    // Prometheus itself sets the label `instance`.
    let labels = [("member", id.as_str()), ("host", instance.id.host.as_str())];
    let mut writer = families.writer_for("sdtd_instance_", &labels);
    let is_healthy = instance
        .status
        .as_ref()
        .map(|status| f64::from(status.is_healthy));
    #[rustfmt::skip]
    let samples = [
        ("up", "Whether the instance has a process", Some(f64::from(process.state != ProcessState::Down))),
        ("frozen", "Whether a signal has stopped it", Some(f64::from(process.state == ProcessState::Frozen))),
        ("healthy", "Whether its health probes hold", is_healthy),
        ("cpu_cores", "Cores that it uses", Some(process.cpu_cores)),
        ("memory_bytes", "Its anonymous memory", Some(process.memory_bytes as f64)),
    ];
    for (name, help, value) in samples {
        writer.add_sample(name, help, value);
    }

    for (name, value) in &instance.metrics {
        let mut writer =
            families.writer_for("sdtd_instance_", &[labels[0], labels[1], ("name", name)]);
        writer.add_sample("metric", "A metric of the service's descriptor", *value);
        writer.add_sample(
            "metric_limit",
            "Its highest normal value",
            instance.limits.get(name).copied(),
        );
    }

    let mut writer = families.writer_for("", &labels);
    for (name, value) in &instance.exported {
        writer.add_sample(name, "As the service reports it", *value);
    }
}

fn add_broker_metrics(families: &mut MetricFamilies, prefix: &str, snapshot: &ClusterSnapshot) {
    let mut count = 0.0;
    for broker in &snapshot.brokers {
        if snapshot
            .find_silence_cause(&broker.instance.to_string())
            .is_none()
        {
            count += 1.0;
            let address = format!("{}:{}", broker.address, broker.port);
            let id = broker.id.to_string();
            let mut writer = families.writer_for(prefix, &[("address", &address), ("id", &id)]);
            writer.add_sample("broker_info", "A broker that answers", 1.0);
        }
    }
    families
        .writer_for(prefix, &[])
        .add_sample("brokers", "Brokers that answer", count);

    let offline = snapshot
        .all_partitions()
        .filter(|partition| partition.offsets.is_none());
    families.writer_for("sdtd_", &[]).add_sample(
        "partitions_offline",
        "Partitions without a leader that answers",
        (count > 0.0).then_some(offline.count() as f64),
    );
}

fn add_topic_metrics(families: &mut MetricFamilies, prefix: &str, topic: &TopicSnapshot) {
    let label = ("topic", topic.name.as_str());
    let count = topic.partitions.len() as f64;
    families.writer_for(prefix, &[label]).add_sample(
        "topic_partitions",
        "Partitions of the topic",
        count,
    );
    let size = topic.disk_bytes.map(|bytes| bytes as f64);
    families.writer_for("sdtd_", &[label]).add_sample(
        "topic_disk_bytes",
        "Size of all its replicas",
        size,
    );

    let prefix = format!("{prefix}topic_partition_");
    for partition in &topic.partitions {
        let info = &partition.info;
        let offsets = partition.offsets.as_ref();
        let mut writer =
            families.writer_for(&prefix, &[("partition", &info.index.to_string()), label]);
        let is_preferred = info.leader.is_some() && info.leader.as_ref() == info.replicas.first();
        #[rustfmt::skip]
        let samples = [
            ("current_offset", "Offset after the newest message", offsets.map(|range| range.end as f64)),
            ("oldest_offset", "Offset of the oldest message", offsets.map(|range| range.start as f64)),
            ("leader", "Broker that leads the partition", info.leader.map(f64::from)),
            ("leader_is_preferred", "Whether that is its first replica", Some(f64::from(is_preferred))),
            ("replicas", "Replicas of the partition", Some(info.replicas.len() as f64)),
            ("in_sync_replica", "Replicas in sync", Some(info.in_sync.len() as f64)),
            ("under_replicated_partition", "Whether a replica is out of sync", Some(f64::from(!partition.is_healthy))),
        ];
        for (name, help, value) in samples {
            writer.add_sample(name, help, value);
        }
    }
}

fn add_group_metrics(families: &mut MetricFamilies, prefix: &str, group: &GroupSnapshot) {
    let prefix = format!("{prefix}consumergroup_");
    let label = ("consumergroup", group.name.as_str());
    let members = group.members.len() as f64;
    families
        .writer_for(&prefix, &[label])
        .add_sample("members", "Members of the group", members);

    let mut sums: BTreeMap<&str, (f64, Option<f64>)> = BTreeMap::new();
    for partition in &group.partitions {
        let offset = partition.committed.map(|offset| offset as f64);
        let lag = partition.lag.map(|lag| lag as f64);
        let id = &partition.id;
        let labels = [
            label,
            ("partition", &id.partition.to_string()),
            ("topic", &id.topic),
        ];
        let mut writer = families.writer_for(&prefix, &labels);
        writer.add_sample(
            "current_offset",
            "Committed offset in the partition",
            offset,
        );
        writer.add_sample("lag", "Unread messages in the partition", lag);

        // One unknown lag makes the sum unknown.
        let (offset_sum, lag_sum) = sums.entry(&id.topic).or_insert((0.0, Some(0.0)));
        *offset_sum += offset.unwrap_or(0.0);
        *lag_sum = lag_sum.zip(lag).map(|(sum, lag)| sum + lag);
    }

    for (topic, (offset_sum, lag_sum)) in sums {
        let mut writer = families.writer_for(&prefix, &[label, ("topic", topic)]);
        writer.add_sample(
            "current_offset_sum",
            "Sum of the committed offsets in the topic",
            offset_sum,
        );
        writer.add_sample("lag_sum", "Unread messages in the topic", lag_sum);
    }
}
