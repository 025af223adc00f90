//! Splits replica moves into batches that are small enough to wait for.

use std::collections::BTreeMap;

use sdtd_plan_model::{MoveBatch, MovedPartition};

use super::throttle::throttle_for_moves;

/// How many bytes one batch copies at most, unless a single partition is larger.
const MAX_BATCH_BYTES: u64 = 1 << 30;
/// How many partitions a batch has at most. With more than 1,000 partitions, batches are larger:
/// there are about 50.
const MAX_BATCH_PARTITIONS: usize = 20;
/// How many partitions a batch has at most if it copies nothing.
const MAX_BATCH_PARTITIONS_WITHOUT_COPY: usize = 500;

/// Creates a batch of moves, with a throttle if there is a throttle rate and the moves copy
/// anything.
pub(super) fn create_batch(moves: Vec<MovedPartition>, throttle_rate: Option<u64>) -> MoveBatch {
    let throttle = throttle_rate.map(|rate| throttle_for_moves(rate, &moves));
    MoveBatch {
        throttle: throttle.filter(|t| !t.is_empty()),
        moves,
    }
}

/// Splits moves into batches of limited bytes and count, throttled if given a rate; those copying
/// nothing come last.
pub(super) fn split_into_batches(
    moves: Vec<MovedPartition>,
    throttle_rate: Option<u64>,
) -> Vec<MoveBatch> {
    let max_partitions = MAX_BATCH_PARTITIONS.max(moves.len().div_ceil(50));
    let (copied, order): (Vec<MovedPartition>, Vec<MovedPartition>) = moves
        .into_iter()
        .partition(|m| m.added_brokers().count() > 0);

    let mut batches = Vec::new();
    let mut batch = Vec::new();
    let mut bytes = 0_u64;
    for moved in copied {
        let more = bytes.saturating_add(moved.copied_bytes());
        if batch.len() >= max_partitions || !batch.is_empty() && more > MAX_BATCH_BYTES {
            batches.push(create_batch(std::mem::take(&mut batch), throttle_rate));
            bytes = 0;
        }
        bytes = bytes.saturating_add(moved.copied_bytes());
        batch.push(moved);
    }
    if !batch.is_empty() {
        batches.push(create_batch(batch, throttle_rate));
    }

    let chunks = order.chunks(MAX_BATCH_PARTITIONS_WITHOUT_COPY);
    batches.extend(chunks.map(|chunk| create_batch(chunk.to_vec(), None)));
    batches
}

/// Returns the indexes of the moved partitions, by topic.
pub(super) fn partitions_by_topic<'a>(
    moves: impl Iterator<Item = &'a MovedPartition>,
) -> BTreeMap<String, Vec<i32>> {
    let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for moved in moves {
        topics
            .entry(moved.topic.clone())
            .or_default()
            .push(moved.index);
    }
    for partitions in topics.values_mut() {
        partitions.sort_unstable();
        partitions.dedup();
    }
    topics
}
