//! Checks a drill's finished load for lost messages.
//!
//! 1. Wait until the cluster is healthy.
//! 2. Read the topic once with each replica as the leader, since each must have every message. Then
//!    restore the preferred leaders.
//! 3. Read an unhealthy cluster only once, from its current leaders.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tracing::debug;

use sdtd_driver::DriverRequest;
use sdtd_driver::drill::record::LoadRecord;
use sdtd_driver::drill::{LoadCheck, LoadVerdict, TopicPosition};
use sdtd_driver::messaging::TopicPartition;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use super::leaders::{self, ReplicasByPartition};
use super::load::{check_reachable, choose_load_client};
use super::load_client::LoadClient;
use super::oracle::{self, LoadEvidence, MessageWriter, TopicReadResult};
use super::reading::read_from_beginning;
use super::{healed, settings};
use crate::admin::KafkaClient;
use crate::members::client_of_service;
use crate::messaging::single_message::LedPartition;
use crate::wire::Result as BrokerResult;

/// The timeout for fetching a single message.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a healthy cluster after the original leaders were restored.
const RESTORED_HEALTH_TIMEOUT: Duration = Duration::from_secs(30);

/// Reads the topic of a finished load, and returns the verdict.
///
/// # Errors
/// `LocalFileFailed` if the record can't be read; `DrillLoadFailed` if this machine can't reach the
/// brokers of a healthy cluster.
pub async fn check_load(
    driver_request: DriverRequest<'_>,
    load_check: &LoadCheck,
) -> Result<LoadVerdict, Problem> {
    let path = load_check.record.display();
    let record = LoadRecord::read(&load_check.record)
        .map_err(|e| Problem::new(ErrorCode::LocalFileFailed, format!("{path}: {e}")))?;

    let client = client_of_service(driver_request);
    let reader = choose_load_client(driver_request);
    let healed = healed::wait_until_healthy(driver_request, &client, load_check.within).await;

    let topic = &record.header.topic;
    let mut failures = Vec::new();
    let mut replicas = ReplicasByPartition::new();
    match leaders::replicas_of_topic(&client, topic).await {
        Ok(found) => replicas = found,
        Err(error) => failures.push(format!("the brokers of the topic are unknown: {error}")),
    }
    failures.extend(unsuitable_settings(&client, topic, &replicas).await);

    let readings = if healed.is_ok() {
        check_reachable(driver_request).await?;
        let (readings, trouble) =
            read_under_each_leader(&client, &reader, &record, &replicas).await;
        failures.extend(trouble);
        readings
    } else {
        vec![read_topic(&client, &reader, &record).await]
    };

    let verdict = oracle::judge_load(&LoadEvidence {
        record: &record,
        readings: &readings,
        replicas: &replicas,
        window: load_check.window,
        least: load_check.least,
        stalls: load_check.stalls,
    });

    let healed_ms = match healed {
        Ok(took) => {
            let after =
                healed::wait_until_healthy(driver_request, &client, RESTORED_HEALTH_TIMEOUT).await;
            failures.extend(after.err().unwrap_or_default());
            u64::try_from(took.as_millis()).ok()
        }
        Err(why) => {
            failures.extend(why);
            None
        }
    };

    let verdict = LoadVerdict {
        healed_ms,
        client: reader.name().to_owned(),
        ..verdict
    };
    Ok(verdict.with_failures(failures))
}

async fn unsuitable_settings(
    client: &KafkaClient,
    topic: &str,
    replicas: &ReplicasByPartition,
) -> Vec<String> {
    let min_replicas = replicas.values().map(Vec::len).min().unwrap_or_default();
    match settings::effective_settings(client, topic).await {
        Ok(have) => settings::unsuitable_settings(&have, min_replicas),
        Err(error) => vec![format!("the topic's settings are unknown: {error}")],
    }
}

/// Reads the topic with each replica made leader, restores the leaders, and returns (read results,
/// failure messages).
async fn read_under_each_leader(
    client: &KafkaClient,
    reader: &Arc<dyn LoadClient>,
    record: &LoadRecord,
    replicas: &ReplicasByPartition,
) -> (Vec<TopicReadResult>, Vec<String>) {
    let turns = replicas.values().map(Vec::len).max().unwrap_or_default();
    let mut readings = Vec::new();
    let mut failures = Vec::new();
    for turn in 0..turns {
        let order = leaders::rotate_replicas(replicas, turn);
        match read_under_leader(client, reader, record, &order).await {
            Ok(reading) => readings.push(reading),
            Err(error) => failures.push(format!("reading {}: {error}", turn + 1)),
        }
    }

    if let Err(error) =
        leaders::make_first_replicas_lead(client, &record.header.topic, replicas).await
    {
        failures.push(format!("the preferred leaders were not restored: {error}"));
    }
    (readings, failures)
}

/// Makes the first replica of each list the leader, and reads the topic.
/// If a partition's leader changed in the meantime, the result names no leader for it.
async fn read_under_leader(
    client: &KafkaClient,
    reader: &Arc<dyn LoadClient>,
    record: &LoadRecord,
    order: &ReplicasByPartition,
) -> BrokerResult<TopicReadResult> {
    let before = leaders::make_first_replicas_lead(client, &record.header.topic, order).await?;
    let mut reading = read_topic(client, reader, record).await;
    reading
        .leaders
        .retain(|index, id| before.get(index) == Some(id));
    Ok(reading)
}

/// Reads the whole topic, and looks up its leaders and the producers of duplicates; errors are
/// noted in the result.
async fn read_topic(
    client: &KafkaClient,
    reader: &Arc<dyn LoadClient>,
    record: &LoadRecord,
) -> TopicReadResult {
    let reader = Arc::clone(reader);
    let header = record.header.clone();
    let known = oracle::acknowledged_ends(record);
    let reading =
        tokio::task::spawn_blocking(move || read_from_beginning(reader.as_ref(), &header, &known))
            .await;
    let mut reading = reading.unwrap_or_else(|e| TopicReadResult {
        trouble: vec![format!("the consumer ended: {e}")],
        ..TopicReadResult::default()
    });

    match client.fetch_metadata_of(&[&record.header.topic]).await {
        Ok(metadata) => reading.leaders = leaders::current_leaders(&metadata, &record.header.topic),
        Err(error) => reading
            .trouble
            .push(format!("the leaders are unknown: {error}")),
    }

    let duplicates = reading.duplicates().into_iter();
    let positions: BTreeSet<TopicPosition> = duplicates
        .flat_map(|(first, again)| [first, again])
        .collect();
    for position in positions {
        if let Some(writer) = find_writer(client, &record.header.topic, &reading, position).await {
            reading.writers.insert(position, writer);
        }
    }
    reading
}

async fn find_writer(
    client: &KafkaClient,
    topic: &str,
    reading: &TopicReadResult,
    position: TopicPosition,
) -> Option<MessageWriter> {
    let partition = LedPartition {
        client,
        leader: *reading.leaders.get(&position.partition)?,
        partition: TopicPartition::new(topic, position.partition),
    };
    let message = partition
        .read_message(position.offset, FETCH_TIMEOUT)
        .await
        .inspect_err(|error| debug!(%error, "could not find the producer of a duplicate"))
        .ok()?;
    Some(MessageWriter {
        id: message.producer_id,
        epoch: message.producer_epoch,
    })
}
