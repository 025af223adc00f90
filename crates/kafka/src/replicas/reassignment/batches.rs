//! Splits replica moves into batches that are small enough to wait for.

use std::collections::BTreeMap;

use sdtd_model::batching::split_by_weight;
use sdtd_plan_model::{MoveBatch, MovedPartition};

use super::throttle::throttle_for_moves;

/// How many bytes one batch copies at most, unless a single partition is larger.
const MAX_BATCH_BYTES: u64 = 1 << 30;
/// How many partitions a batch has at most, however small they are.
const MAX_BATCH_PARTITIONS: u64 = 500;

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
    let (copied, reordered): (Vec<MovedPartition>, Vec<MovedPartition>) = moves
        .into_iter()
        .partition(|m| m.added_brokers().count() > 0);

    let weigh = |moved: &MovedPartition| {
        let min_bytes = MAX_BATCH_BYTES / MAX_BATCH_PARTITIONS;
        moved.copied_bytes().max(min_bytes)
    };
    [&copied, &reordered]
        .into_iter()
        .flat_map(|moves| split_by_weight(moves, MAX_BATCH_BYTES, weigh))
        .map(|moves| create_batch(moves.to_vec(), throttle_rate))
        .collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_partitions_move_in_few_batches_and_large_ones_by_their_bytes() {
        let batch_lengths = |count, bytes| {
            let moves = (0..count).map(|index| MovedPartition {
                topic: "t".to_owned(),
                index,
                from: vec![1],
                to: vec![2],
                bytes,
            });
            let batches = split_into_batches(moves.collect(), Some(1));
            assert!(batches.iter().all(|batch| batch.throttle.is_some()));
            Vec::from_iter(batches.iter().map(|batch| batch.moves.len()))
        };
        assert_eq!(batch_lengths(700, 50), [500, 200]);
        assert_eq!(batch_lengths(5, 400 << 20), [2, 2, 1]);
    }
}
