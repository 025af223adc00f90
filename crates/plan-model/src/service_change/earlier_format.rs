//! Reads changes that a version up to 0.1.0 wrote on hosts, in the list of unfinished moves.
//!
//! Up to 0.1.0 a change had no tag: drivers tried one type after another. Hosts only ever kept
//! changes of replicas, under the key `spread`. Their content has the same format today; only the
//! names of the changes differ.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value as Json;

use super::{MoveBatch, ReplicaChange, ReplicationThrottle, ServiceChange};

/// Parses a change of replicas that sdtd up to 0.1.0 wrote; `None` for any other JSON.
pub(crate) fn decode_earlier_change(change: &Json) -> Option<ServiceChange> {
    let change = EarlierReplicaChange::deserialize(change.get("spread")?).ok()?;
    Some(ServiceChange::Replicas(change.into()))
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum EarlierReplicaChange {
    Move(MoveBatch),
    MinInSync {
        topic: String,
        to: u16,
    },
    Settle {
        partitions: BTreeMap<String, Vec<i32>>,
    },
    Limit(ReplicationThrottle),
    Sweep(ReplicationThrottle),
    CallOff {
        partitions: BTreeMap<String, Vec<i32>>,
        throttle: ReplicationThrottle,
    },
    Unregister {
        broker: i32,
    },
}

impl From<EarlierReplicaChange> for ReplicaChange {
    fn from(change: EarlierReplicaChange) -> Self {
        match change {
            EarlierReplicaChange::Move(batch) => Self::Move(batch),
            EarlierReplicaChange::MinInSync { topic, to } => Self::MinInSyncReplicas { topic, to },
            EarlierReplicaChange::Settle { partitions } => Self::RestoreLeaders { partitions },
            EarlierReplicaChange::Limit(throttle) => Self::SetThrottle(throttle),
            EarlierReplicaChange::Sweep(throttle) => Self::RemoveThrottle(throttle),
            EarlierReplicaChange::CallOff {
                partitions,
                throttle,
            } => Self::Cancel {
                partitions,
                throttle,
            },
            EarlierReplicaChange::Unregister { broker } => Self::UnregisterBroker { broker },
        }
    }
}
