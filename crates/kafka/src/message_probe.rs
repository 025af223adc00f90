//! Writes a message to every broker and reads it back, through a temporary topic.
//! One message is also read at a consumer group's committed offset.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join, join_all};
use tracing::debug;

use sdtd_driver::messaging::{OffsetMetadata, PartitionOffsets, TopicPartition};

use super::admin::{NewTopic, ignore_unknown_topic};
use super::client::KafkaClient;
use super::error::{BrokerError, Result};
use super::exchange::{MessageExchange, OutgoingMessage, check_same_payload};
use super::groups::{GroupOffsets, MemberIdentity, describe_group};
use super::metadata::ClusterMetadata;

/// The start of the names of probe topics. Eight hex digits for the time and eight random ones follow.
pub const PREFIX: &str = "__sdtd_probe_";
/// The age at which a probe topic counts as left behind by an interrupted probe.
pub(crate) const LEFTOVER_AGE: Duration = Duration::from_secs(600);
const COPIES: usize = 3;

/// The result of a message probe: each broker's latency or error, the consumer group's result, and how cleanup went.
#[derive(Debug)]
pub struct ProbeReport {
    /// The temporary topic that was used. It is deleted unless `leftover` says otherwise.
    pub topic: String,
    /// The result for each broker, by its ID.
    pub brokers: BTreeMap<i32, Result<()>>,
    /// Whether a consumer group could commit an offset and read the message at it.
    pub group: Result<()>,
    /// Topics of earlier, interrupted probes that were deleted.
    pub deleted_leftovers: Vec<String>,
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
            .filter_map(|(id, r)| Some((*id, r.as_ref().err()?)))
    }
}

/// The latency or error of each broker's test message, and whether the consumer group worked.
struct MessageProbeResult {
    brokers: BTreeMap<i32, Result<()>>,
    group: Result<()>,
}

impl MessageProbeResult {
    /// Whether every broker returned its message, and the consumer group worked as well.
    fn is_successful(&self) -> bool {
        self.brokers.values().all(Result::is_ok) && self.group.is_ok()
    }
}

/// Tests each broker and a consumer group with messages in a temporary topic; deletes it and those of old probes.
/// Every broker leads one partition of the topic, which has the usual number of replicas: this finds brokers that do
/// not replicate. A consumer group commits an offset and reads the message at it. Topics that interrupted probes left
/// behind are deleted first.
///
/// # Errors
/// When there is no broker, or the topic can't be created. Failures of single brokers are in the report.
pub async fn run_message_probe(
    client: &KafkaClient,
    via: &dyn MessageExchange,
    limit: Duration,
) -> Result<ProbeReport> {
    let metadata = client.fetch_metadata().await?;
    let (deleted_leftovers, deletion_error) = delete_old_probe_topics(client, &metadata).await;
    let topic = new_topic_name();
    let tried = write_and_read(client, via, &topic, &metadata, limit).await;
    // Brokers forget a group once they have deleted all its topics; this is only sooner.
    delete_probe_group(client, &topic).await;
    let mut deleted = ignore_unknown_topic(client.delete_topics(&[&topic]).await);
    if deleted.is_ok() && tried.as_ref().is_ok_and(MessageProbeResult::is_successful) {
        deleted = client.wait_for_topic_deletion(&[&topic]).await;
    }
    let MessageProbeResult { brokers, group } = tried?;
    Ok(ProbeReport {
        topic,
        brokers,
        group,
        deleted_leftovers,
        leftover: deleted.err().or(deletion_error),
    })
}

/// Creates the probe's topic, writes a message to each broker and reads it back, and tries a consumer group.
/// The group commits an offset, at which a message is then read.
async fn write_and_read(
    client: &KafkaClient,
    via: &dyn MessageExchange,
    topic: &str,
    metadata: &ClusterMetadata,
    limit: Duration,
) -> Result<MessageProbeResult> {
    let brokers: Vec<i32> = metadata.brokers.iter().map(|b| b.id).collect();
    if brokers.is_empty() {
        return Err(BrokerError::NoBroker(Vec::new()));
    }
    client
        .create_topics(&[probe_topic(topic, &brokers)])
        .await?;
    // One view is enough: a broker that lags or hangs is then named by its own message.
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
    Ok(MessageProbeResult {
        brokers: brokers.into_iter().zip(tries).collect(),
        group,
    })
}

/// Commits offset 0 for a group named after the topic, and returns the offset that the coordinator
/// then has. On a new cluster this takes a while, since the topic for offsets is created first.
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

/// Creates a message with random content for a partition.
fn probe_message(topic: &str, partition: i32, leader: i32) -> OutgoingMessage {
    let payload = format!("{topic} {leader} {:016x}", fastrand::u64(..)).into_bytes();
    OutgoingMessage {
        topic: topic.to_owned(),
        partition,
        leader,
        payload,
    }
}

/// Waits for an exchange, and fails if it takes longer than `limit`.
async fn with_timeout(limit: Duration, work: impl Future<Output = Result<()>>) -> Result<()> {
    let late = BrokerError::NotYet {
        what: "the test message could not be read".to_owned(),
        after: limit,
    };
    tokio::time::timeout(limit, work).await.unwrap_or(Err(late))
}

/// Deletes probe topics older than 10 minutes and their groups. Returns the deleted topics, or the error if it fails.
async fn delete_old_probe_topics(
    client: &KafkaClient,
    metadata: &ClusterMetadata,
) -> (Vec<String>, Option<BrokerError>) {
    let old: Vec<&str> = old_probe_topics(metadata, sdtd_model::unix_time_seconds(), LEFTOVER_AGE);
    for group in &old {
        delete_probe_group(client, group).await;
    }
    match ignore_unknown_topic(client.delete_topics(&old).await) {
        Ok(()) => (old.into_iter().map(str::to_owned).collect(), None),
        Err(e) => (Vec::new(), Some(e)),
    }
}

/// Returns the names of temporary test topics older than `age` at `now` (Unix seconds), by the time in their names.
pub(crate) fn old_probe_topics(metadata: &ClusterMetadata, now: u64, age: Duration) -> Vec<&str> {
    let creation_time = |name: &str| {
        let digits = name.strip_prefix(PREFIX)?;
        let hex = digits.len() == 16 && digits.bytes().all(|b| b"0123456789abcdef".contains(&b));
        if hex {
            u64::from_str_radix(&digits[..8], 16).ok()
        } else {
            None
        }
    };
    let is_old = |name: &&str| creation_time(name).is_some_and(|t| t + age.as_secs() < now);
    metadata
        .topics
        .iter()
        .map(|t| t.name.as_str())
        .filter(is_old)
        .collect()
}

/// Returns the topic to create for a probe: each broker leads one uncompressed partition with up to three replicas.
fn probe_topic(name: &str, brokers: &[i32]) -> NewTopic {
    let n = brokers.len();
    let copies = n.min(COPIES);
    let replicas_of_partition = |i: usize| (0..copies).map(|c| brokers[(i + c) % n]).collect();
    let config = [
        // As for the users' topics, whatever the brokers' own default is.
        (
            "min.insync.replicas",
            if copies == COPIES { "2" } else { "1" },
        ),
        ("compression.type", "uncompressed"),
        ("cleanup.policy", "delete"),
    ];
    NewTopic {
        name: name.to_owned(),
        assignment: (0..n).map(replicas_of_partition).collect(),
        config: config.map(|(k, v)| (k.to_owned(), v.to_owned())).into(),
        ..NewTopic::default()
    }
}

/// Returns a unique name for a probe's topic, which contains the current time.
fn new_topic_name() -> String {
    let creation_time = sdtd_model::unix_time_seconds() & 0xffff_ffff;
    format!("{PREFIX}{creation_time:08x}{:08x}", fastrand::u32(..))
}
