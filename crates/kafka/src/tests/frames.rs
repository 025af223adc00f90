//! Framing, version negotiation, and malformed responses.

use std::time::Duration;

use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{
    ApiKey, ApiVersionsResponse, DeleteTopicsRequest, DescribeQuorumRequest, MetadataRequest,
    MetadataResponse, OffsetCommitRequest, OffsetFetchRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use super::fake::{Fake, ReceivedRequest, SHORT_TIMEOUT, framed, offers};
use crate::wire::{BrokerError, KafkaRequest};

const OFFERED_APIS: &[(ApiKey, i16)] = &[(ApiKey::ApiVersions, 3), (ApiKey::Metadata, 9)];

fn metadata() -> MetadataResponse {
    let name = TopicName(StrBytes::from_static_str("velib-stations"));
    let topic = MetadataResponseTopic::default().with_name(Some(name));
    MetadataResponse::default().with_topics(vec![topic])
}

/// Returns a fake broker that handles `ApiVersions` itself, and passes other requests to `respond`.
fn broker(respond: impl Fn(&ReceivedRequest) -> Option<Vec<u8>> + Send + Sync + 'static) -> Fake {
    Fake::new(move |received| match received.key {
        ApiKey::ApiVersions => Some(received.response(&offers(OFFERED_APIS))),
        _ => respond(received),
    })
}

#[tokio::test(start_paused = true)]
async fn the_highest_common_version_is_used() {
    let fake = broker(|received| {
        assert_eq!(received.version, 9);
        Some(received.response(&metadata()))
    });
    let mut connection = fake.connect().await.unwrap();
    assert_eq!(
        connection.common_version::<MetadataRequest>(i16::MAX),
        Some(9)
    );
    let response = connection
        .send(&MetadataRequest::default(), SHORT_TIMEOUT)
        .await
        .unwrap();
    assert_eq!(response, metadata());
    let missing = connection
        .send(&DescribeQuorumRequest::default(), SHORT_TIMEOUT)
        .await
        .unwrap_err();
    assert_eq!(
        missing.to_string(),
        "b:1: the broker supports no version of DescribeQuorum that sdtd knows"
    );
    assert!(!connection.is_broken());
}

#[tokio::test(start_paused = true)]
async fn version_cap_is_respected_and_may_leave_no_common_version() {
    let fake = broker(|received| {
        assert_eq!(received.version, 4);
        Some(received.response(&metadata()))
    });
    let mut connection = fake.connect().await.unwrap();
    connection
        .send_capped(&MetadataRequest::default(), 4, SHORT_TIMEOUT)
        .await
        .unwrap();
    let none = connection
        .send_capped(&MetadataRequest::default(), -1, SHORT_TIMEOUT)
        .await;
    assert!(matches!(none, Err(BrokerError::Unsupported { .. })));
}

/// A broker does not read the next request of a client that is over its quota.
#[tokio::test(start_paused = true)]
async fn no_request_is_sent_while_the_broker_throttles_the_connection() {
    let fake =
        broker(|received| Some(received.response(&metadata().with_throttle_time_ms(90_000))));
    let mut connection = fake.connect().await.unwrap();
    let began = tokio::time::Instant::now();

    for seconds in [0, 90] {
        let request = MetadataRequest::default();
        connection.send(&request, SHORT_TIMEOUT).await.unwrap();
        assert_eq!(began.elapsed().as_secs(), seconds);
    }
}

#[tokio::test(start_paused = true)]
async fn api_versions_falls_back_to_version_0() {
    let fake = Fake::new(|received| {
        Some(match (received.key, received.version) {
            (ApiKey::ApiVersions, 0) => received.response(&offers(OFFERED_APIS)),
            (ApiKey::ApiVersions, _) => {
                received.response_in_version(0, &ApiVersionsResponse::default().with_error_code(35))
            }
            _ => received.response(&metadata()),
        })
    });
    let mut connection = fake.connect().await.unwrap();
    assert_eq!(
        connection
            .send(&MetadataRequest::default(), SHORT_TIMEOUT)
            .await
            .unwrap(),
        metadata()
    );
}

#[tokio::test(start_paused = true)]
async fn trailing_bytes_in_response_are_ignored() {
    let fake = broker(|received| {
        let whole = received.response(&metadata());
        Some(framed(&[&whole[4..], b"and more"].concat()))
    });
    let mut connection = fake.connect().await.unwrap();
    for _ in 0..2 {
        assert_eq!(
            connection
                .send(&MetadataRequest::default(), SHORT_TIMEOUT)
                .await
                .unwrap(),
            metadata()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn truncated_response_is_an_error() {
    let length = broker(|received| Some(received.response(&metadata())));
    let whole = {
        let mut connection = length.connect().await.unwrap();
        connection
            .send(&MetadataRequest::default(), SHORT_TIMEOUT)
            .await
            .unwrap();
        // id, tag, throttle, brokers, cluster, controller, topics with one name, operations, tags
        4 + 1 + 4 + 1 + 1 + 4 + 1 + (2 + 15 + 1 + 1 + 4 + 1) + 4 + 1
    };
    for cut in 0..whole {
        // The frame's length matches the truncated body.
        let fake =
            broker(move |received| Some(framed(&received.response(&metadata())[4..4 + cut])));
        let mut connection = fake.connect().await.unwrap();
        let response = connection
            .send(&MetadataRequest::default(), SHORT_TIMEOUT)
            .await;
        assert!(
            matches!(response, Err(BrokerError::Malformed { .. })),
            "{cut}: {response:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_array_length_beyond_the_frame_is_an_error() {
    let fake = broker(|received| {
        // The correlation ID, tagged fields and throttle time, then the broker count as a varint.
        let header = &received.response(&metadata())[4..13];
        Some(framed(&[header, b"\xff\xff\xff\xff\x0f"].concat()))
    });
    let mut connection = fake.connect().await.unwrap();
    let response = connection
        .send(&MetadataRequest::default(), SHORT_TIMEOUT)
        .await;
    assert!(matches!(response, Err(BrokerError::Malformed { .. })));
}

#[tokio::test(start_paused = true)]
async fn offset_requests_use_no_version_that_names_topics_by_id() {
    let offered = [(ApiKey::OffsetCommit, 10), (ApiKey::OffsetFetch, 10)];
    let fake = Fake::new(move |received| Some(received.response(&offers(&offered))));
    let connection = fake.connect().await.unwrap();
    let versions = [
        connection.common_version::<OffsetCommitRequest>(i16::MAX),
        connection.common_version::<OffsetFetchRequest>(i16::MAX),
    ];
    assert_eq!(versions, [Some(9); 2]);
}

#[tokio::test(start_paused = true)]
async fn truncated_stream_times_out() {
    for cut in 0..40 {
        let fake = Fake::new(move |received| {
            let whole = received.response(&offers(OFFERED_APIS));
            // The pipe is closed after the bytes, since the next request never comes.
            Some(whole[..cut.min(whole.len() - 1)].to_vec())
        });
        let limit = Duration::from_millis(20);
        let stream = sdtd_model::dialer::Dialer::dial(&fake, "b", 1)
            .await
            .unwrap();
        let opened =
            crate::wire::BrokerConnection::over_stream("b:1".to_owned(), stream, limit).await;
        assert!(matches!(opened, Err(BrokerError::Timeout { .. })), "{cut}");
    }
}

/// Returns after how many seconds a request times out at a broker that only responds to
/// `ApiVersions`.
async fn time_until_timeout(known: &'static [(ApiKey, i16)], request: &impl KafkaRequest) -> u64 {
    let fake = Fake::new(|received| match received.key {
        ApiKey::ApiVersions => Some(received.response(&offers(known))),
        _ => Some(Vec::new()),
    });
    let mut connection = fake.connect().await.unwrap();
    let started = tokio::time::Instant::now();
    let response = connection.send(request, Duration::from_secs(10)).await;
    assert!(matches!(response, Err(BrokerError::Timeout { .. })));
    started.elapsed().as_secs()
}

#[tokio::test(start_paused = true)]
async fn only_forwarded_requests_wait_until_a_kraft_broker_gives_up_on_its_controller() {
    const KRAFT_APIS: &[(ApiKey, i16)] = &[
        (ApiKey::DescribeQuorum, 1),
        (ApiKey::Metadata, 9),
        (ApiKey::DeleteTopics, 5),
    ];
    let zookeeper = &KRAFT_APIS[1..];
    let (forwarded, local) = (DeleteTopicsRequest::default(), MetadataRequest::default());
    assert_eq!(time_until_timeout(KRAFT_APIS, &forwarded).await, 40);
    assert_eq!(time_until_timeout(KRAFT_APIS, &local).await, 10);
    assert_eq!(time_until_timeout(zookeeper, &forwarded).await, 10);
}

#[tokio::test(start_paused = true)]
async fn frame_with_invalid_length_is_rejected_without_reading() {
    for length in [-1_i32, 0, 3, (32 << 20) + 1, i32::MAX, i32::MIN] {
        let fake = broker(move |_| Some(length.to_be_bytes().to_vec()));
        let mut connection = fake.connect().await.unwrap();
        let response = connection
            .send(&MetadataRequest::default(), SHORT_TIMEOUT)
            .await
            .unwrap_err();
        assert!(
            response
                .to_string()
                .contains(&format!("a frame of {length} bytes")),
            "{response}"
        );
        assert!(connection.is_broken());
    }
}

#[tokio::test(start_paused = true)]
async fn wrong_correlation_id_is_rejected() {
    let fake = broker(|received| {
        let mut frame = received.response(&metadata());
        frame[7] ^= 1;
        Some(frame)
    });
    let mut connection = fake.connect().await.unwrap();
    let response = connection
        .send(&MetadataRequest::default(), SHORT_TIMEOUT)
        .await
        .unwrap_err();
    assert!(
        response.to_string().contains("correlation id"),
        "{response}"
    );
    assert!(connection.is_broken());
}

#[tokio::test(start_paused = true)]
async fn non_kafka_server_is_a_transport_error() {
    let other: [&'static [u8]; 4] = [
        b"HTTP/1.1 400 Bad Request\r\n\r\n",
        b"SSH-2.0-OpenSSH_9.2p1\r\n",
        b"\0\0\0\x04\0\0\0\0",
        b"\x15\x03\x03\0\x02\x02\x0a",
    ];
    for bytes in other {
        let fake = Fake::new(move |_| Some(bytes.to_vec()));
        let opened = fake.connect().await;
        assert!(
            matches!(&opened, Err(e) if e.is_transport_error()),
            "{:?}",
            opened.err()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn timeout_breaks_the_connection() {
    let fake = broker(|_| Some(Vec::new()));
    let mut connection = fake.connect().await.unwrap();
    let response = connection
        .send(&MetadataRequest::default(), Duration::from_millis(20))
        .await;
    assert_eq!(
        response.unwrap_err().to_string(),
        "b:1: no answer to Metadata within 0.02 s"
    );
    assert!(connection.is_broken());
}
