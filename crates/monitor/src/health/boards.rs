//! Judges the hosts that respond: their boards, disks, load and certificates, and the limits of
//! their instances' metrics.

use std::collections::BTreeSet;

use sdtd_model::text_for_people::join_first;

use crate::board::BoardSigns;
use crate::cluster_snapshot::{ClusterSnapshot, HostSnapshot, InstanceSnapshot};
use crate::deadlines::CertificatePurpose;
use crate::host_usage::HostUsage;

use super::Evidence;
use super::finding::Finding;
use super::kinds::FindingKind;

/// The temperature at which a Raspberry Pi starts throttling, in degrees Celsius.
const THROTTLE_TEMPERATURE_C: u64 = 80;
/// The terabytes a year from which a card wears fast. An idle host writes about one; see
/// `docs/concepts/card-wear.md`.
const HEAVY_WEAR_TB: u64 = 5;
/// The free fraction below which a data disk is filling up, unless it has `AMPLE_FREE_BYTES`.
const LOW_DISK_FRACTION: f64 = 0.15;
const AMPLE_FREE_BYTES: u64 = 10 << 30;
/// The free fraction below which a data disk is filling up if it will be full within a day.
const FORECAST_DISK_FRACTION: f64 = 0.4;
/// The free space below which writes fail at any moment.
const FULL_DISK_BYTES: u64 = 16 << 20;
/// The busy fraction of a CPU from which a host is overloaded.
const BUSY_CPU_FRACTION: f64 = 0.85;

pub(super) fn judge_hosts(evidence: Evidence<'_>) -> Vec<Finding> {
    let snapshot = evidence.snapshot;
    let mut findings = Vec::new();
    for host in &snapshot.hosts {
        let Some(usage) = &host.usage else { continue };
        for (kind, value) in judge_signs(&usage.board) {
            let finding = value.map(|value| Finding::of_host(kind, &host.name).with_value(value));
            findings.extend(finding.map(|finding| match kind {
                FindingKind::CardWear => finding.with_cause(describe_writers(snapshot, host)),
                _ => finding,
            }));
        }
        findings.extend(judge_disk(evidence, host, usage));

        let cpu = host
            .mean_cpu_fraction()
            .filter(|cpu| *cpu >= BUSY_CPU_FRACTION);
        findings.extend(cpu.map(|cpu| {
            Finding::of_host(FindingKind::HostOverloaded, &host.name).with_value(percent(cpu))
        }));
    }

    findings.extend(snapshot.power_cut.iter().map(|cut| {
        let mut finding = Finding::new(FindingKind::PowerCut, &cut.hosts);
        finding.began = Some(cut.last_write);
        finding.with_cause(&cut.description)
    }));
    findings.extend(snapshot.instances.iter().filter_map(judge_metrics));
    findings.extend(judge_certificates(evidence));
    findings
}

/// Returns each kind of finding about boards, with its value if it applies to this board.
pub(crate) fn judge_signs(signs: &BoardSigns) -> [(FindingKind, Option<u64>); 7] {
    let from = |limit: u64, value: u64| (value >= limit).then_some(value);
    [
        (FindingKind::RootReadOnly, signs.read_only.then_some(1)),
        (FindingKind::DiskErrors, from(1, signs.disk_errors)),
        (FindingKind::UnderVoltage, signs.under_voltage.then_some(1)),
        (
            FindingKind::HostHot,
            from(THROTTLE_TEMPERATURE_C, signs.degrees),
        ),
        (FindingKind::HostThrottled, signs.throttled.then_some(1)),
        (
            FindingKind::ClockNotSynchronized,
            signs.unsynchronized.then_some(1),
        ),
        (
            FindingKind::CardWear,
            from(HEAVY_WEAR_TB, signs.card_tb_per_year),
        ),
    ]
}

fn percent(fraction: f64) -> u64 {
    (fraction * 100.0) as u64
}

fn judge_disk(evidence: Evidence<'_>, host: &HostSnapshot, usage: &HostUsage) -> Option<Finding> {
    let free = usage
        .disk_free_bytes
        .filter(|_| usage.disk_size_bytes > 0)?;
    let fraction = free as f64 / usage.disk_size_bytes as f64;
    let is_low = fraction < LOW_DISK_FRACTION && free < AMPLE_FREE_BYTES;
    let is_full_soon = fraction < FORECAST_DISK_FRACTION
        && (evidence.trends)
            .is_some_and(|trends| trends.is_full_in_a_day(&host.name, free, evidence.now));

    let mut brokers = evidence.snapshot.brokers.iter();
    let has_topics = brokers.any(|broker| broker.instance.host == host.name);
    (is_low || is_full_soon).then(|| {
        Finding::of_host(FindingKind::DiskFilling, &host.name)
            .with_value(percent(fraction))
            .with_fault_if(free < FULL_DISK_BYTES)
            .with_other_help_if(!has_topics)
    })
}

/// Names the instance that has written most on a host, and the topic or the jobs behind that.
fn describe_writers(snapshot: &ClusterSnapshot, host: &HostSnapshot) -> String {
    let here = snapshot
        .instances
        .iter()
        .filter(|instance| instance.id.host == host.name);
    let written = here.filter_map(|instance| Some((instance.process?.written_bytes, &instance.id)));
    // Without privileges, the writes of processes are unknown.
    let writer = written
        .filter(|(bytes, _)| *bytes > 0)
        .max()
        .map(|(_, id)| id);
    let mut parts = Vec::from_iter(writer.map(|id| format!("{id} writes most")));

    let mut brokers = snapshot
        .brokers
        .iter()
        .filter(|broker| broker.instance.host == host.name);
    let broker = brokers.find(|broker| writer.is_none_or(|id| *id == broker.instance));
    if let Some(topic) = broker.and_then(|broker| find_busiest_topic(snapshot, broker.id)) {
        parts.push(format!("the busiest topic there is {topic}"));
    }

    let jobs = snapshot
        .jobs()
        .into_iter()
        .filter(|job| job.status.state.is_active());
    let jobs = join_first(jobs.map(|job| job.name.clone()), 3, ", ");
    if !jobs.is_empty() && (writer.is_none() || broker.is_none()) {
        parts.push(format!("these jobs write checkpoints: {jobs}"));
    }
    parts.join("; ")
}

/// Returns the topic with the highest rate in a broker's replicas; without rates, the one that has
/// had the most messages.
fn find_busiest_topic(snapshot: &ClusterSnapshot, broker: i32) -> Option<&str> {
    let loads = snapshot.topics.iter().map(|topic| {
        let here = || {
            topic
                .partitions
                .iter()
                .filter(|p| p.info.replicas.contains(&broker))
        };
        let rate: f64 = here()
            .filter_map(|partition| partition.messages_per_s)
            .sum();
        let total: i64 = here()
            .filter_map(|partition| Some(partition.offsets.as_ref()?.end))
            .sum();
        (rate as u64, total, topic.name.as_str())
    });
    loads
        .filter(|(_, total, _)| *total > 0)
        .max()
        .map(|(.., name)| name)
}

fn judge_metrics(instance: &InstanceSnapshot) -> Option<Finding> {
    let mut excesses = Vec::new();
    for (name, limit) in &instance.limits {
        if let Some(value) = instance.metrics.get(name)
            && value > limit
        {
            excesses.push(format!("{name} {value} > {limit}"));
        }
    }
    let finding = Finding::of_instance(FindingKind::MetricAboveLimit, &instance.id);
    (!excesses.is_empty()).then(|| finding.with_cause(excesses.join(", ")))
}

/// Returns a finding for each subject with a certificate that expires soon.
fn judge_certificates(evidence: Evidence<'_>) -> Vec<Finding> {
    let mut subjects = BTreeSet::new();
    let certificates = evidence.snapshot.certificates.iter();
    let expiring = certificates
        .filter(|found| found.is_expiring(evidence.now) && subjects.insert(&found.subject));
    let findings = expiring.map(|certificate| {
        let mut finding = Finding::new(FindingKind::CertificateExpiring, &certificate.subject);
        finding.host.clone_from(&certificate.host);
        finding
            .with_cause(certificate.describe(evidence.now))
            .with_fault_if(certificate.expires_at <= evidence.now)
            .with_other_help_if(certificate.purpose == CertificatePurpose::Route)
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds_of(lines: &[&str]) -> Vec<FindingKind> {
        let mut signs = BoardSigns::default();
        lines.iter().for_each(|line| signs.add_line(line));
        let found = judge_signs(&signs).into_iter();
        found
            .filter_map(|(kind, value)| value.map(|_| kind))
            .collect()
    }

    #[test]
    fn errors_remount_ro_option_does_not_count_as_read_only() {
        assert_eq!(kinds_of(&["root rw,errors=remount-ro"]), []);
        assert_eq!(
            kinds_of(&["root rw,emergency_ro"]),
            [FindingKind::RootReadOnly]
        );
    }

    #[test]
    fn past_under_voltage_counts_and_past_throttling_does_not() {
        assert_eq!(kinds_of(&["throttled 50000"]), [FindingKind::UnderVoltage]);
        assert_eq!(kinds_of(&["throttled e0000"]), []);
        assert_eq!(kinds_of(&["throttled 40004"]), [FindingKind::HostThrottled]);
    }
}
