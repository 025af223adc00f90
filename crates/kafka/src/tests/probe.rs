//! The probe's topic, and the messages in it.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponsePartition, OffsetFetchResponseTopic,
};
use kafka_protocol::messages::{
    ApiKey, BrokerId, CreateTopicsResponse, DeleteGroupsRequest, DeleteGroupsResponse,
    DeleteTopicsRequest, DeleteTopicsResponse, FindCoordinatorResponse, MetadataRequest,
    MetadataResponse, OffsetCommitResponse, OffsetFetchResponse,
};
use kafka_protocol::protocol::{Decodable, StrBytes};

use super::cluster;
use super::fake::{Fake, ReceivedRequest, SHORT_TIMEOUT, offers};
use crate::admin::KafkaClient;
use crate::messaging::single_message::{FoundMessage, encode_message, find_message};
use crate::topics::list::PROBE_PREFIX;
use crate::verify::exchange::{MessageExchange, OutgoingMessage};
use crate::verify::message_probe::{LEFTOVER_AGE, old_probe_topics, run_message_probe};
use crate::wire::{BrokerEndpoint, BrokerError};

const NOW_SECONDS: u64 = 0x6b01_5000;

#[test]
fn only_old_topics_with_exact_probe_names_are_deleted() {
    let names = [
        ("6b01500000000000", false),  // made now
        ("6b014e0000000001", false),  // eight minutes ago
        ("6b014d0000000001", true),   // thirteen minutes ago
        ("6b015fffffffffff", false),  // by a clock that is ahead
        ("6b014d000000000", false),   // too short
        ("6b014d00000000010", false), // too long
        ("6B014D0000000001", false),  // upper case
        ("6b014d000000000g", false),
        ("+b014d0000000001", false),
        ("", false),
    ];
    for (digits, expected) in names {
        for (prefix, ours) in [
            (PROBE_PREFIX, true),
            ("sdtd_probe_", false),
            ("x__sdtd_probe_", false),
        ] {
            let name = format!("{prefix}{digits}");
            let metadata = cluster(1, &[(&name, &[])]);
            assert_eq!(
                old_probe_topics(&metadata, NOW_SECONDS, LEFTOVER_AGE) == [name.as_str()],
                expected && ours,
                "{name}"
            );
        }
    }
}

/// Encodes batches as a broker stores them, each with its assigned offset.
fn stored(payloads: &[&str]) -> BytesMut {
    let mut log = BytesMut::new();
    for (offset, payload) in (0_i64..).zip(payloads) {
        let mut batch = BytesMut::from(&encode_message(payload.as_bytes()).unwrap()[..]);
        // The CRC does not cover the base offset.
        batch[..8].copy_from_slice(&offset.to_be_bytes());
        log.extend_from_slice(&batch);
    }
    log
}

#[test]
fn a_message_is_found_by_its_offset() {
    let log = stored(&["first", "second", ""]).freeze();
    let value = |found: FoundMessage| found.value;
    let at = |offset| find_message(log.clone(), offset).unwrap().map(value);
    assert_eq!(at(0).as_deref(), Some(&b"first"[..]));
    assert_eq!(at(1).as_deref(), Some(&b"second"[..]));
    assert_eq!(at(2).as_deref(), Some(&b""[..]));
    assert_eq!(at(3), None);
    assert_eq!(find_message(Bytes::new(), 0).unwrap(), None);
}

#[test]
fn truncated_or_corrupt_batch_yields_no_message() {
    let log = stored(&["message"]);
    for cut in 0..log.len() {
        assert!(
            !matches!(
                find_message(log.clone().freeze().slice(..cut), 0),
                Ok(Some(_))
            ),
            "{cut}"
        );
    }
    for index in 8..log.len() {
        for bit in 0..8 {
            let mut changed = log.clone();
            changed[index] ^= 1 << bit;
            let found = find_message(changed.freeze(), 0);
            // The CRC does not cover the leader epoch, which the broker sets.
            let is_unchecked = (12..16).contains(&index);
            assert_eq!(
                matches!(found, Ok(Some(_))),
                is_unchecked,
                "{index} {bit}: {found:?}"
            );
        }
    }
}

/// Responds with two brokers. Every requested topic exists, with a partition led by each broker.
fn two_brokers(received: &ReceivedRequest) -> Vec<u8> {
    let request = MetadataRequest::decode(&mut received.body.clone(), received.version).unwrap();
    let broker = |id: i32| {
        MetadataResponseBroker::default()
            .with_node_id(BrokerId(id))
            .with_host(StrBytes::from_static_str("b"))
            .with_port(id)
    };
    let led = |i: i32| {
        MetadataResponsePartition::default()
            .with_partition_index(i)
            .with_leader_id(BrokerId(i + 1))
    };
    let topics = request.topics.unwrap_or_default().into_iter().map(|t| {
        MetadataResponseTopic::default()
            .with_name(t.name)
            .with_partitions(vec![led(0), led(1)])
    });
    received.response(
        &MetadataResponse::default()
            .with_brokers(vec![broker(1), broker(2)])
            .with_controller_id(BrokerId(1))
            .with_topics(topics.collect()),
    )
}

/// The error codes with which a cluster responds to `CreateTopics` and `FindCoordinator`.
#[derive(Default)]
struct Codes {
    topic: i16,
    coordinator: i16,
}

/// What was deleted: `topic` or `group`, in order.
type Deleted = Arc<Mutex<Vec<&'static str>>>;

/// Returns a client of a cluster that responds with these codes, and records what is deleted.
fn with_codes(codes: Codes) -> (KafkaClient, Deleted) {
    let deleted = Deleted::default();
    let record = Arc::clone(&deleted);
    let fake = Fake::new(move |received| {
        Some(match received.key {
            ApiKey::ApiVersions => received.response(&offers(&[
                (ApiKey::ApiVersions, 3),
                (ApiKey::Metadata, 9),
                (ApiKey::CreateTopics, 5),
                (ApiKey::DeleteTopics, 4),
                (ApiKey::FindCoordinator, 3),
                (ApiKey::OffsetCommit, 8),
                (ApiKey::OffsetFetch, 7),
                (ApiKey::DeleteGroups, 2),
            ])),
            ApiKey::FindCoordinator => received.response(
                &FindCoordinatorResponse::default()
                    .with_error_code(codes.coordinator)
                    .with_node_id(BrokerId(1)),
            ),
            ApiKey::OffsetCommit => received.response(&OffsetCommitResponse::default()),
            ApiKey::OffsetFetch => {
                let partition = OffsetFetchResponsePartition::default().with_committed_offset(0);
                let topic = OffsetFetchResponseTopic::default().with_partitions(vec![partition]);
                received.response(&OffsetFetchResponse::default().with_topics(vec![topic]))
            }
            ApiKey::DeleteGroups => {
                let groups =
                    DeleteGroupsRequest::decode(&mut received.body.clone(), received.version);
                let names = groups.unwrap().groups_names;
                assert!(names.iter().all(|name| name.starts_with(PROBE_PREFIX)));
                record.lock().unwrap().push("group");
                received.response(&DeleteGroupsResponse::default())
            }
            ApiKey::CreateTopics => {
                let result = CreatableTopicResult::default().with_error_code(codes.topic);
                received.response(&CreateTopicsResponse::default().with_topics(vec![result]))
            }
            ApiKey::DeleteTopics => {
                let names =
                    DeleteTopicsRequest::decode(&mut received.body.clone(), received.version);
                assert!(
                    names
                        .unwrap()
                        .topic_names
                        .iter()
                        .all(|n| n.starts_with(PROBE_PREFIX))
                );
                record.lock().unwrap().push("topic");
                received.response(&DeleteTopicsResponse::default())
            }
            _ => two_brokers(received),
        })
    });
    let bootstrap = vec![BrokerEndpoint::new("b", 1)];
    (
        KafkaClient::new(Arc::new(fake), bootstrap).with_timeout(SHORT_TIMEOUT),
        deleted,
    )
}

/// An exchange in which broker 1 responds immediately, and broker 2 never.
struct SecondBrokerHangs;

#[async_trait::async_trait]
impl MessageExchange for SecondBrokerHangs {
    async fn write_message(
        &self,
        message: &OutgoingMessage,
        _: Duration,
    ) -> Result<i64, BrokerError> {
        if message.leader == 2 {
            std::future::pending::<()>().await;
        }
        Ok(0)
    }

    async fn read_message(
        &self,
        message: &OutgoingMessage,
        _: i64,
        _: Duration,
    ) -> Result<Vec<u8>, BrokerError> {
        Ok(message.payload.clone())
    }
}

#[tokio::test(start_paused = true)]
async fn hanging_broker_is_reported_and_topic_is_deleted() {
    let (client, deleted) = with_codes(Codes::default());
    let report = run_message_probe(&client, &SecondBrokerHangs, Duration::from_millis(20))
        .await
        .unwrap();
    assert!(report.brokers[&1].is_ok() && !report.is_successful());
    let failed: Vec<_> = report
        .failures()
        .map(|(id, e)| (id, e.to_string()))
        .collect();
    assert_eq!(
        failed,
        [(
            2,
            "the test message could not be read after 0.04 s".to_owned()
        )]
    );
    assert!(report.group.is_ok(), "{:?}", report.group);
    assert_eq!(*deleted.lock().unwrap(), ["group", "topic"]);
}

#[tokio::test(start_paused = true)]
async fn broken_offsets_topic_fails_the_probe() {
    let coordinator = ResponseError::CoordinatorNotAvailable.code();
    let (client, deleted) = with_codes(Codes {
        coordinator,
        ..Codes::default()
    });
    let report = run_message_probe(&client, &SecondBrokerHangs, Duration::from_millis(20))
        .await
        .unwrap();
    assert!(report.brokers[&1].is_ok() && !report.is_successful());
    let error = report.group.unwrap_err().to_string();
    assert!(error.contains("__consumer_offsets"), "{error}");
    assert_eq!(*deleted.lock().unwrap(), ["topic"]);
}

#[tokio::test(start_paused = true)]
async fn topic_is_deleted_even_if_its_creation_reported_an_error() {
    let (client, deleted) = with_codes(Codes {
        topic: ResponseError::UnknownServerError.code(),
        ..Codes::default()
    });
    let error = run_message_probe(&client, &SecondBrokerHangs, SHORT_TIMEOUT)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("UNKNOWN_SERVER"), "{error}");
    assert_eq!(*deleted.lock().unwrap(), ["group", "topic"]);
}

#[tokio::test(start_paused = true)]
async fn the_probe_goes_on_if_its_topic_appears_after_a_timeout() {
    let (client, _) = with_codes(Codes {
        topic: ResponseError::RequestTimedOut.code(),
        ..Codes::default()
    });
    let report = run_message_probe(&client, &SecondBrokerHangs, Duration::from_millis(20))
        .await
        .unwrap();
    assert!(report.brokers[&1].is_ok());
}
