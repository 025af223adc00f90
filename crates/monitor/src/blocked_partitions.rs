//! Explains which partitions reject writes and why, naming hosts instead of broker IDs.

use std::collections::BTreeMap;

use sdtd_driver::messaging::BrokerAddress;
use sdtd_driver::{PartitionInfo, TopicInfo, WriteObstacle};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_model::text_for_people::join_first;
use sdtd_plan_model::ClusterView;

/// How many partitions of a topic are named in one note.
const MAX_NAMED_PARTITIONS: usize = 10;

/// The host of each broker, by the broker's ID.
pub struct BrokerHosts(BTreeMap<i32, HostName>);

impl BrokerHosts {
    pub(crate) fn of_brokers(brokers: &[BrokerAddress]) -> Self {
        Self(
            brokers
                .iter()
                .map(|broker| (broker.id, broker.instance.host.clone()))
                .collect(),
        )
    }

    /// Collects the hosts of a service's brokers.
    #[must_use]
    pub fn of_service(view: &ClusterView, service: &ServiceName) -> Self {
        let mut hosts = BTreeMap::new();
        for broker in view.client_facing_instances(service) {
            if let Some(id) = broker.number.and_then(|number| i32::try_from(number).ok()) {
                hosts.insert(id, broker.id.host.clone());
            }
        }
        Self(hosts)
    }

    /// Returns the name of a broker's host, or `broker 7` if the inventory has no such broker.
    #[must_use]
    pub fn name_of(&self, broker: i32) -> String {
        let host = self.0.get(&broker);
        host.map_or_else(|| format!("broker {broker}"), ToString::to_string)
    }

    /// Describes why a partition rejects writes; `None` if it is writable.
    #[must_use]
    pub fn describe_obstacle(
        &self,
        topic: &TopicInfo,
        partition: &PartitionInfo,
    ) -> Option<String> {
        Some(match topic.write_obstacle(partition)? {
            WriteObstacle::TooFewInSync { in_sync, needed } => {
                format!("{in_sync} in sync, {needed} needed")
            }
            WriteObstacle::NoLeader => {
                let hosts = self.names_of(last_in_sync_replicas(partition));
                match partition.replicas.len() {
                    1 => format!("no leader, and no replica but on {hosts}"),
                    _ => format!("no leader, and the last messages are only on {hosts}"),
                }
            }
        })
    }

    /// Returns a note for each reason why partitions of a topic reject writes.
    #[must_use]
    pub fn blocked_partition_notes(&self, topic: &TopicInfo) -> Vec<Problem> {
        let mut by_reason: BTreeMap<String, Vec<&PartitionInfo>> = BTreeMap::new();
        for partition in &topic.partitions {
            if let Some(reason) = self.describe_obstacle(topic, partition) {
                by_reason.entry(reason).or_default().push(partition);
            }
        }

        let mut notes = Vec::new();
        for (reason, partitions) in by_reason {
            let indexes = join_first(
                partitions.iter().map(|p| p.index.to_string()),
                MAX_NAMED_PARTITIONS,
                ", ",
            );
            let name = &topic.name;
            let cause = match partitions.len() {
                1 => format!("partition {indexes} of {name} takes no writes: {reason}"),
                _ => format!("partitions {indexes} of {name} take no writes: {reason}"),
            };
            let problem = Problem::new(ErrorCode::PartitionUnavailable, cause);
            notes.push(problem.with_help(self.advise(topic, partitions[0])));
        }
        notes
    }

    fn advise(&self, topic: &TopicInfo, partition: &PartitionInfo) -> String {
        let name = &topic.name;
        if let Some(WriteObstacle::TooFewInSync { in_sync, .. }) = topic.write_obstacle(partition) {
            return format!(
                "bring the missing brokers back, or write with fewer copies: `sdtd topics alter \
                 {name} --config min.insync.replicas={in_sync}`"
            );
        }

        let hosts = self.names_of(last_in_sync_replicas(partition));
        let way_out = match partition.replicas.len() {
            1 => format!("`sdtd replace {hosts}` shows how to go on"),
            _ => format!("`sdtd topics elect {name} --unclean` goes on without these messages"),
        };
        format!("switch {hosts} on, or run `sdtd start`; if the disk is dead, {way_out}")
    }

    fn names_of(&self, brokers: &[i32]) -> String {
        let names: Vec<String> = brokers.iter().map(|id| self.name_of(*id)).collect();
        names.join(" and ")
    }
}

/// Returns the ISR of a leaderless partition, or all replicas if the ISR is empty. The last replica
/// stays in the ISR unless the cluster uses eligible leader replicas (KIP-966).
fn last_in_sync_replicas(partition: &PartitionInfo) -> &[i32] {
    if partition.in_sync.is_empty() {
        &partition.replicas
    } else {
        &partition.in_sync
    }
}

/// Counts the partitions of a topic that reject writes.
#[must_use]
pub fn count_blocked_partitions(topic: &TopicInfo) -> usize {
    let partitions = topic.partitions.iter();
    partitions
        .filter_map(|partition| topic.write_obstacle(partition))
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notes_of(min_in_sync: usize, partitions: &[(Option<i32>, &[i32], &[i32])]) -> Vec<String> {
        let partitions = (0..).zip(partitions);
        let topic = TopicInfo {
            name: "chat".to_owned(),
            internal: false,
            replication: 0,
            config: BTreeMap::new(),
            min_in_sync: Some(min_in_sync),
            max_batch_bytes: None,
            partitions: partitions
                .map(|(index, (leader, replicas, in_sync))| PartitionInfo {
                    index,
                    leader: *leader,
                    replicas: replicas.to_vec(),
                    in_sync: in_sync.to_vec(),
                })
                .collect(),
        };
        let hosts = BrokerHosts([(3, "pi3".parse().unwrap())].into());
        let notes = hosts.blocked_partition_notes(&topic);
        notes.into_iter().map(|note| note.cause).collect()
    }

    #[test]
    fn partitions_under_min_isr_share_a_note() {
        let notes = notes_of(
            2,
            &[
                (Some(1), &[1, 3], &[1]),
                (Some(1), &[1, 2], &[1, 2]),
                (Some(2), &[3, 2], &[2]),
            ],
        );
        assert_eq!(
            notes,
            ["partitions 0, 2 of chat take no writes: 1 in sync, 2 needed"]
        );
    }

    #[test]
    fn single_replica_partition_is_blocked_only_without_leader() {
        let notes = notes_of(2, &[(Some(1), &[1], &[1]), (None, &[3], &[])]);
        assert_eq!(
            notes,
            ["partition 1 of chat takes no writes: no leader, and no replica but on pi3"]
        );
    }
}
