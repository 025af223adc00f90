//! Writes a message to every broker and reads it back, through a temporary topic.
//!
//! 1. Topics that interrupted probes left behind are deleted first.
//! 2. Every broker leads one partition of the topic, which has the usual number of replicas. This
//!    finds brokers that do not replicate.
//! 3. A consumer group commits an offset, and the message at that offset is read.
//! 4. The topic is deleted after any failure, even of its creation.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join, join_all};
use tracing::debug;

use sdtd_driver::messaging::{OffsetMetadata, PartitionOffsets, TopicPartition};

use super::exchange::{MessageExchange, OutgoingMessage, check_same_payload};
use crate::admin::{
    ClusterMetadata, GroupOffsets, KafkaClient, MemberIdentity, NewTopic, describe_group,
    ignore_unknown_topic,
};
use crate::topics::list::PROBE_PREFIX;
use crate::wire::{BrokerError, Result};

/// The age at which a probe topic counts as left behind by an interrupted probe.
pub(crate) const LEFTOVER_AGE: Duration = Duration::from_secs(600);
const MAX_REPLICATION_FACTOR: usize = 3;

/// The result of a message probe.
#[derive(Debug)]
pub struct ProbeReport {
    /// Whether each broker returned its message, by its ID.
    pub brokers: BTreeMap<i32, Result<()>>,
    /// Whether a consumer group could commit an offset and read the message at it.
    pub group: Result<()>,
    /// Why this probe's topic, or one of an earlier probe, could not be deleted.
    pub leftover: Option<BrokerError>,
}

impl ProbeReport {
    /// Whether every broker returned its message, and the consumer group worked as well.
    pub fn is_successful(&self) -> bool {
        !self.brokers.is_empty() && self.brokers.values().all(Result::is_ok) && self.group.is_ok()
    }

    /// Returns the brokers that did not return their message, with the errors.
    pub fn failures(&self) -> impl Iterator<Item = (i32, &BrokerError)> {
        self.brokers
            .iter()
            .filter_map(|(id, result)| Some((*id, result.as_ref().err()?)))
    }
}

/// Tests each broker and a consumer group. Writing and reading a message may each take `limit`.
///
/// # Errors
/// If no broker responds, or the topic can't be created. Failures of single brokers are in the
/// report.
pub async fn run_message_probe(
    client: &KafkaClient,
    via: &dyn MessageExchange,
    limit: Duration,
) -> Result<ProbeReport> {
    let metadata = client.fetch_metadata().await?;
    let swept = delete_old_probe_topics(client, &metadata).await;

    let topic = new_topic_name();
    let tried = write_and_read(client, via, &topic, &metadata, limit).await;

    // Brokers drop a group by themselves once all its topics are deleted; this only does it sooner.
    delete_probe_group(client, &topic).await;
    let mut deleted = ignore_unknown_topic(client.delete_topics(&[&topic]).await);
    if deleted.is_ok() && tried.as_ref().is_ok_and(ProbeReport::is_successful) {
        deleted = client.wait_for_topic_deletion(&[&topic]).await;
    }

    Ok(ProbeReport {
        leftover: deleted.and(swept).err(),
        ..tried?
    })
}

async fn write_and_read(
    client: &KafkaClient,
    via: &dyn MessageExchange,
    topic: &str,
    metadata: &ClusterMetadata,
    limit: Duration,
) -> Result<ProbeReport> {
    let brokers: Vec<i32> = metadata.brokers.iter().map(|b| b.id).collect();
    if brokers.is_empty() {
        return Err(BrokerError::NoBroker(Vec::new()));
    }

    client
        .create_topics(&[probe_topic(topic, &brokers)])
        .await?;
    // One broker's metadata is enough: a broker that lags or hangs then fails its own message.
    client.wait_for_leaders(topic, brokers.len()).await?;

    let messages: Vec<OutgoingMessage> = (0..)
        .zip(&brokers)
        .map(|(i, id)| probe_message(topic, i, *id))
        .collect();
    let tries = messages
        .iter()
        .map(|m| with_timeout(limit * 2, via.write_and_read_back(m, limit)));
    let (tries, offset) = join(
        join_all(tries),
        commit_and_fetch_offset(client, topic, limit),
    )
    .await;

    let group = match (&messages[..], &tries[..], offset) {
        (_, _, Err(e)) => Err(e),
        // If the message itself failed, that is reported for its broker, not for the group.
        ([message, ..], [Ok(_), ..], Ok(offset)) => {
            let found = via.read_message(message, offset, limit).await;
            found.and_then(|found| check_same_payload(message, &found))
        }
        _ => Ok(()),
    };
    Ok(ProbeReport {
        brokers: brokers.into_iter().zip(tries).collect(),
        group,
        leftover: None,
    })
}

/// Commits offset 0 for a group named after the topic, and fetches the offset back. On a new
/// cluster this takes a while, since `__consumer_offsets` is created first.
async fn commit_and_fetch_offset(
    client: &KafkaClient,
    topic: &str,
    limit: Duration,
) -> Result<i64> {
    let describe_timeout = || "no consumer group can commit an offset".to_owned();
    client
        .poll_until_found(limit, describe_timeout, || async {
            try_commit_and_fetch_offset(client, topic).await.map(Some)
        })
        .await
}

async fn try_commit_and_fetch_offset(client: &KafkaClient, topic: &str) -> Result<i64> {
    let group = topic;
    let coordinator = client.find_coordinator(group).await?;

    let identity = MemberIdentity::outside_group(group, coordinator);
    let offsets = PartitionOffsets::from([(TopicPartition::new(topic, 0), 0)]);
    client
        .commit_offsets(&identity, &offsets, &OffsetMetadata::new())
        .await?;

    let committed = client.fetch_committed_offsets(coordinator, group).await?;
    committed.into_values().next().ok_or_else(|| {
        BrokerError::Exchange(format!(
            "{}: its offset was not stored",
            describe_group(group)
        ))
    })
}

async fn delete_probe_group(client: &KafkaClient, group: &str) {
    if let Err(error) = client.delete_group(group).await {
        debug!(group, %error, "could not delete the group of a probe");
    }
}

fn probe_message(topic: &str, partition: i32, leader: i32) -> OutgoingMessage {
    let payload = format!("{topic} {leader} {:016x}", fastrand::u64(..)).into_bytes();
    OutgoingMessage {
        topic: topic.to_owned(),
        partition,
        leader,
        payload,
    }
}

async fn with_timeout(limit: Duration, work: impl Future<Output = Result<()>>) -> Result<()> {
    let late = BrokerError::NotYet {
        what: "the test message could not be read".to_owned(),
        after: limit,
    };
    tokio::time::timeout(limit, work).await.unwrap_or(Err(late))
}

async fn delete_old_probe_topics(client: &KafkaClient, metadata: &ClusterMetadata) -> Result<()> {
    let old = old_probe_topics(metadata, sdtd_model::unix_time_seconds(), LEFTOVER_AGE);
    for topic in &old {
        debug!(topic, "deleting the topic of an interrupted probe");
        delete_probe_group(client, topic).await;
    }
    ignore_unknown_topic(client.delete_topics(&old).await)
}

/// Returns the probe topics that are older than `age` at `now`, which is in seconds since 1970.
pub(crate) fn old_probe_topics(metadata: &ClusterMetadata, now: u64, age: Duration) -> Vec<&str> {
    metadata
        .topics
        .iter()
        .map(|topic| topic.name.as_str())
        .filter(|name| creation_time(name).is_some_and(|time| time + age.as_secs() < now))
        .collect()
}

/// Parses the creation time from a probe topic's name. Old probe topics get deleted, so this
/// returns `None` for any name that [`new_topic_name`] could not have generated.
fn creation_time(topic: &str) -> Option<u64> {
    let digits = topic.strip_prefix(PROBE_PREFIX)?;
    if digits.len() != 16 || !digits.bytes().all(|b| b"0123456789abcdef".contains(&b)) {
        return None;
    }
    u64::from_str_radix(&digits[..8], 16).ok()
}

/// Returns a probe topic in which each broker leads one partition with up to three replicas.
fn probe_topic(name: &str, brokers: &[i32]) -> NewTopic {
    let count = brokers.len();
    let copies = count.min(MAX_REPLICATION_FACTOR);
    let assignment = (0..count)
        .map(|first| {
            (0..copies)
                .map(|copy| brokers[(first + copy) % count])
                .collect()
        })
        .collect();

    // Use the same min ISR as for users' topics, regardless of the brokers' default.
    let min_isr = if copies == MAX_REPLICATION_FACTOR {
        "2"
    } else {
        "1"
    };
    let config = [
        ("min.insync.replicas", min_isr),
        ("compression.type", "uncompressed"),
        ("cleanup.policy", "delete"),
    ];
    NewTopic {
        name: name.to_owned(),
        assignment,
        config: config.map(|(k, v)| (k.to_owned(), v.to_owned())).into(),
        ..NewTopic::default()
    }
}

fn new_topic_name() -> String {
    let creation_time = sdtd_model::unix_time_seconds() & 0xffff_ffff;
    format!("{PROBE_PREFIX}{creation_time:08x}{:08x}", fastrand::u32(..))
}
