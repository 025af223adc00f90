//! Plans new offsets for a consumer group. It changes nothing.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::Serialize;

use sdtd_driver::messaging::{LogPosition, MessageClient, PartitionOffsets, TopicPartition};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_monitor::{GroupSnapshot, PartitionSnapshot};

/// Where a reset moves the offsets of a group.
#[derive(Debug, Clone, Copy)]
pub enum ResetTarget<'a> {
    /// To this position in each partition.
    Position(LogPosition),
    /// By this many offsets in each partition; backwards if negative.
    Shift(i64),
    /// To the offsets of this other group.
    Group(&'a GroupSnapshot),
}

/// The old and new offset of a group in a partition, and how many stored messages lie between them.
#[derive(Debug, Clone, Serialize)]
pub struct OffsetChange {
    /// The partition in which the group's offset is reset.
    #[serde(flatten)]
    pub id: TopicPartition,
    /// The committed offset; `None` if there is none.
    pub old: Option<i64>,
    /// The offset after the reset.
    pub new: i64,
    /// The messages that the group reads a second time.
    pub read_again: i64,
    /// The messages that the group never reads.
    pub skipped: i64,
}

impl OffsetChange {
    /// Creates the change to `wanted`, clamped to the `stored` range, and counts the messages read
    /// again or skipped.
    fn new(id: &TopicPartition, old: Option<i64>, wanted: i64, stored: &Range<i64>) -> Self {
        let [from, new] = [old.unwrap_or(stored.start), wanted]
            .map(|offset| offset.max(stored.start).min(stored.end));
        Self {
            id: id.clone(),
            old,
            new,
            read_again: (from - new).max(0),
            skipped: (new - from).max(0),
        }
    }
}

/// Computes a group's new offsets, each clamped to its log. A partition without an offset to shift
/// or to copy is left out.
///
/// # Errors
/// `PartitionUnavailable`, or the client's problem, if the leader of a partition does not respond:
/// a reset covers all partitions or none.
pub async fn plan_offset_reset(
    client: &dyn MessageClient,
    group: &GroupSnapshot,
    partitions: &BTreeMap<TopicPartition, &PartitionSnapshot>,
    target: ResetTarget<'_>,
) -> Result<Vec<OffsetChange>, Problem> {
    let mut by_leader: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
    for (id, partition) in partitions {
        let leader = partition
            .info
            .leader
            .filter(|_| partition.offsets.is_some());
        by_leader
            .entry(leader.ok_or_else(|| unavailable_problem(id))?)
            .or_default()
            .push(id.clone());
    }

    let old = committed_offsets(group);
    let wanted = match target {
        ResetTarget::Shift(by) => old
            .iter()
            .map(|(id, offset)| (id.clone(), offset.saturating_add(by)))
            .collect(),
        ResetTarget::Group(other) => committed_offsets(other),
        ResetTarget::Position(position) => find_all_offsets(client, &by_leader, position).await?,
    };

    // Fetch the log bounds last, so that no wanted offset is beyond the end that was fetched.
    let starts = find_all_offsets(client, &by_leader, LogPosition::Start).await?;
    let ends = find_all_offsets(client, &by_leader, LogPosition::End).await?;
    let changes = partitions.keys().filter_map(|id| {
        Some(OffsetChange::new(
            id,
            old.get(id).copied(),
            *wanted.get(id)?,
            &(starts[id]..ends[id]),
        ))
    });
    Ok(changes.collect())
}

/// Fetches the offsets of a position from each partition's leader; fails unless every partition
/// gets an offset.
async fn find_all_offsets(
    client: &dyn MessageClient,
    by_leader: &BTreeMap<i32, Vec<TopicPartition>>,
    position: LogPosition,
) -> Result<PartitionOffsets, Problem> {
    let mut offsets = PartitionOffsets::new();
    for (leader, partitions) in by_leader {
        offsets.extend(client.find_offsets(*leader, partitions, position).await?);
        if let Some(missing) = partitions.iter().find(|id| !offsets.contains_key(id)) {
            return Err(unavailable_problem(missing));
        }
    }
    Ok(offsets)
}

fn committed_offsets(group: &GroupSnapshot) -> PartitionOffsets {
    group
        .partitions
        .iter()
        .filter_map(|partition| Some((partition.id.clone(), partition.committed?)))
        .collect()
}

fn unavailable_problem(id: &TopicPartition) -> Problem {
    let cause = format!("no leader answers for partition {id}; nothing was changed");
    let help = "try again when `sdtd status` is healthy, or choose other partitions with `--topic` and `--partition`";
    Problem::new(ErrorCode::PartitionUnavailable, cause).with_help(help)
}
