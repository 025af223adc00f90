//! Cleans up after an interrupted run: cancels its moves, and removes its throttles.

use std::collections::BTreeMap;

use sdtd_plan_model::{ReplicaChange, ReplicationThrottle, ResourceChange, ServiceChange};

/// Returns the change that removes all replication throttles of an interrupted run's changes;
/// `None` if they have none.
pub(super) fn throttle_removal(interrupted: &[ResourceChange]) -> Option<ReplicaChange> {
    let throttle = joint_throttle(interrupted);
    (!throttle.is_empty()).then_some(ReplicaChange::RemoveThrottle(throttle))
}

/// Returns the change that cancels an interrupted run's moves and removes its throttles; `None` if
/// it had no moves.
pub(super) fn cancellation(interrupted: &[ResourceChange]) -> Option<ReplicaChange> {
    let mut partitions: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for change in replica_changes(interrupted) {
        match change {
            ReplicaChange::Move(batch) => {
                for moved in &batch.moves {
                    let indexes = partitions.entry(moved.topic.clone()).or_default();
                    indexes.push(moved.index);
                }
            }
            // The interrupted run may itself have been a cancellation.
            ReplicaChange::Cancel {
                partitions: earlier,
                ..
            } => {
                for (topic, indexes) in earlier {
                    partitions.entry(topic.clone()).or_default().extend(indexes);
                }
            }
            _ => {}
        }
    }

    for indexes in partitions.values_mut() {
        indexes.sort_unstable();
        indexes.dedup();
    }
    (!partitions.is_empty()).then(|| ReplicaChange::Cancel {
        partitions,
        throttle: joint_throttle(interrupted),
    })
}

/// Merges the throttles of these changes into one, which is used to remove them all.
fn joint_throttle(interrupted: &[ResourceChange]) -> ReplicationThrottle {
    let mut joint = ReplicationThrottle::default();
    for change in replica_changes(interrupted) {
        let throttle = match change {
            ReplicaChange::Move(batch) => batch.throttle.as_ref(),
            // A throttle that was to be removed may still be set.
            ReplicaChange::SetThrottle(throttle)
            | ReplicaChange::RemoveThrottle(throttle)
            | ReplicaChange::Cancel { throttle, .. } => Some(throttle),
            ReplicaChange::MinInSyncReplicas { .. }
            | ReplicaChange::RestoreLeaders { .. }
            | ReplicaChange::UnregisterBroker { .. } => None,
        };
        if let Some(throttle) = throttle {
            joint.merge(throttle.clone());
        }
    }
    joint
}

fn replica_changes(changes: &[ResourceChange]) -> impl Iterator<Item = &ReplicaChange> {
    changes.iter().filter_map(|change| match &change.change {
        ServiceChange::Replicas(change) => Some(change),
        _ => None,
    })
}
