//! Judges partitions and consumer groups.

use std::collections::BTreeSet;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::format::shell::quote_if_needed;
use sdtd_model::text_for_people::join_first;

use crate::blocked_partitions::{BrokerHosts, count_blocked_partitions};
use crate::cluster_snapshot::ClusterSnapshot;
use crate::topic_snapshots::GroupSnapshot;

use super::Evidence;
use super::finding::Finding;
use super::kinds::FindingKind;
use super::outages::is_named_as_down;

/// The maximum number of notes on partitions that take no writes; `sdtd topics list` has all topics.
const MAX_PARTITION_NOTES: usize = 10;

pub(super) fn judge_topics(evidence: Evidence<'_>, outages: &[Finding]) -> Vec<Finding> {
    let snapshot = evidence.snapshot;
    let mut findings = Vec::from_iter(find_blocked_partitions(snapshot, outages));
    findings.extend(find_missing_replicas(snapshot, outages));
    if snapshot.has_unsampled_broker && !outages.iter().any(Finding::is_outage) {
        findings.push(Finding::new(
            FindingKind::NotChecked,
            "the topics and groups",
        ));
    }

    for group in &snapshot.groups {
        let notes = beyond_end_notes(group);
        if !notes.is_empty() {
            findings.push(Finding::new(FindingKind::GroupBeyondEnd, &group.name).with_notes(notes));
        }
        let behind_since = evidence
            .trends
            .and_then(|trends| trends.behind_since(group));
        findings.extend(behind_since.zip(group.lag).map(|(since, lag)| {
            let mut finding = Finding::new(FindingKind::GroupFallsBehind, &group.name);
            finding.since = since;
            finding.with_value(lag.unsigned_abs())
        }));
    }
    findings
}

/// Returns the brokers that are down, and that serve no client either.
fn list_dead_brokers(snapshot: &ClusterSnapshot, outages: &[Finding]) -> BTreeSet<i32> {
    let dead = snapshot.brokers.iter().filter(|broker| {
        // A host that only sdtd can't reach still has a broker that answers.
        let answers = snapshot.answering_brokers.contains(&broker.id);
        let is_host_down =
            (outages.iter()).any(|outage| outage.subject == broker.instance.host.as_str());
        is_named_as_down(outages, &broker.instance) && !(is_host_down && answers)
    });
    dead.map(|broker| broker.id).collect()
}

fn find_blocked_partitions(snapshot: &ClusterSnapshot, outages: &[Finding]) -> Option<Finding> {
    let hosts = BrokerHosts::of_brokers(&snapshot.brokers);
    let dead = list_dead_brokers(snapshot, outages);

    let (mut count, mut notes, mut leaderless) = (0, Vec::new(), BTreeSet::new());
    for topic in &snapshot.topics {
        let mut info = topic.to_info();
        // The controller needs some seconds to notice a dead leader, or has lost its own quorum.
        let led_by_dead = info
            .partitions
            .extract_if(.., |p| p.leader.is_some_and(|id| dead.contains(&id)));
        for partition in led_by_dead {
            count += 1;
            leaderless.extend(partition.leader);
        }
        count += count_blocked_partitions(&info);
        notes.extend(hosts.blocked_partition_notes(&info));
    }

    notes.truncate(MAX_PARTITION_NOTES);
    if !leaderless.is_empty() {
        let names = join_first(leaderless.iter().map(|id| hosts.name_of(*id)), 3, ", ");
        let cause = format!("partitions take no writes, since their leaders on {names} are gone");
        let help = "a replica in sync takes over within a minute if the controller works; \
                    `sdtd start` brings stopped instances back";
        notes.push(Problem::new(ErrorCode::PartitionUnavailable, cause).with_help(help));
    }
    let finding = Finding::of_notes(FindingKind::PartitionsOffline, &notes)?;
    Some(finding.with_value(count as u64))
}

fn find_missing_replicas(snapshot: &ClusterSnapshot, outages: &[Finding]) -> Option<Finding> {
    let dead = list_dead_brokers(snapshot, outages);
    let (mut count, mut names) = (0, Vec::new());
    for topic in &snapshot.topics {
        let degraded = topic.partitions.iter().filter(|partition| {
            let mut replicas = partition.info.replicas.iter();
            replicas.any(|id| !partition.info.in_sync.contains(id) || dead.contains(id))
        });
        let degraded = degraded.count();
        count += degraded;
        names.extend((degraded > 0).then(|| topic.name.clone()));
    }
    let finding = Finding::new(FindingKind::ReplicasMissing, "").with_value(count as u64);
    (count > 0).then(|| finding.with_cause(format!("they are in {}", join_first(names, 5, ", "))))
}

/// Returns a note for each topic in which a group's offset is beyond the end of partitions.
#[must_use]
pub fn beyond_end_notes(group: &GroupSnapshot) -> Vec<Problem> {
    let name = &group.name;
    let partitions = group
        .partitions
        .iter()
        .filter(|partition| partition.is_beyond_end);
    let ids: Vec<_> = partitions.map(|partition| &partition.id).collect();

    let mut notes = Vec::new();
    for of_topic in ids.chunk_by(|a, b| a.topic == b.topic) {
        let topic = &of_topic[0].topic;
        let indexes: Vec<_> = of_topic.iter().map(|id| id.partition.to_string()).collect();
        let indexes = indexes.join(",");
        let cause = format!(
            "group {name} is beyond the end of {topic} (partition {indexes}): messages that it has \
             read are lost, and it may skip the new ones that get their offsets"
        );
        let help = format!(
            "stop its members, and run `sdtd groups reset {} --topic {topic} --partition {indexes} \
             --to TIME` with a time just before the loss, such as \"10 minutes ago\"",
            quote_if_needed(name)
        );
        notes.push(Problem::new(ErrorCode::GroupBeyondEnd, cause).with_help(help));
    }
    notes
}
