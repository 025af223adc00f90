//! The producer against a broker that refuses its topic.

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{ApiKey, MetadataResponse};

use sdtd_driver::messaging::{BatchCompression, Messaging, ProducerOptions, QueuedMessage};
use sdtd_model::dialer::Dialer;
use sdtd_model::error_code::ErrorCode;

use super::driver::{call, service, view};
use super::fake::{Fake, offers};
use crate::driver::KafkaDriver;
use crate::wire::topic_name;

#[tokio::test]
async fn a_forbidden_topic_is_not_reported_as_unknown() {
    let dialer: Arc<dyn Dialer> = Arc::new(Fake::new(|asked| {
        Some(match asked.key {
            ApiKey::ApiVersions => {
                asked.answer(&offers(&[(ApiKey::ApiVersions, 3), (ApiKey::Metadata, 9)]))
            }
            ApiKey::Metadata => {
                let topic = MetadataResponseTopic::default()
                    .with_name(Some(topic_name("velib")))
                    .with_error_code(ResponseError::TopicAuthorizationFailed.code());
                asked.answer(&MetadataResponse::default().with_topics(vec![topic]))
            }
            _ => return None,
        })
    }));
    let (view, service) = (view(), service());
    let brokers = KafkaDriver.list_brokers(call(&view, &service, &dialer));
    let client = KafkaDriver.create_client(dialer, &brokers);
    let options = ProducerOptions {
        topic: "velib".to_owned(),
        compression: BatchCompression::None,
        timeout: Duration::from_secs(1),
        max_batch_bytes: None,
    };
    let (_sender, input) = tokio::sync::mpsc::channel(1);
    let mut on_acknowledged = |_: &[QueuedMessage]| {};
    let result = client.produce(&options, input, &mut on_acknowledged).await;
    let problem = result.unwrap_err();
    assert_eq!(problem.code, Some(ErrorCode::ClientRefused), "{problem:?}");
}
