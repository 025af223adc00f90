//! What searches and charts share to begin reading a topic.

use std::collections::BTreeMap;
use std::time::Duration;

use tracing::debug;

use sdtd_driver::TopicInfo;
use sdtd_driver::messaging::{LogPosition, MessageClient, TopicPartition};

/// How long a partition may be unavailable before it is reported as missing.
pub(super) const PARTITION_TIMEOUT: Duration = Duration::from_secs(10);

/// Asks the leaders for the offset of a position, by partition. Those that fail are left out.
pub(super) async fn find_offsets(
    client: &dyn MessageClient,
    topic: &TopicInfo,
    position: LogPosition,
) -> BTreeMap<i32, i64> {
    let mut by_leader: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
    for partition in &topic.partitions {
        if let Some(leader) = partition.leader {
            let id = TopicPartition::new(&topic.name, partition.index);
            by_leader.entry(leader).or_default().push(id);
        }
    }

    let mut offsets = BTreeMap::new();
    for (leader, partitions) in by_leader {
        match client.find_offsets(leader, &partitions, position).await {
            Ok(found) => offsets.extend(found.into_iter().map(|(id, at)| (id.partition, at))),
            Err(problem) => debug!(leader, cause = problem.cause, "no offsets of a position"),
        }
    }
    offsets
}
