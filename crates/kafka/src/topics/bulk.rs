//! Creates and configures many topics with few requests.
//!
//! 1. This is only a shortcut: whatever it leaves undone, `apply.rs` does for each change, and
//!    reports the failures.
//! 2. It takes only changes whose order does not matter. A topic's settings change atomically.

use std::collections::BTreeMap;

use sdtd_model::batching::split_by_weight;
use sdtd_plan_model::{TopicChange, TopicSpec};

use super::apply::{find_differences, retry_while_name_is_taken};
use super::comparison::TopicFinding;
use crate::admin::{AlterMode, ConfigAlteration, ConfigResource, KafkaClient, MIN_ISR, NewTopic};
use crate::wire::Result;

/// The most partitions and settings of one request. A KRaft controller refuses 10,000 records, and a
/// board must create the replicas within the timeout.
const MAX_RECORDS: u64 = 2_000;
/// A partition counts as this many records, since each of its replicas needs files.
const PARTITION_RECORDS: u64 = 4;

/// Changes of topics that can be applied together.
#[derive(Default)]
pub(crate) struct BulkChanges {
    new_topics: Vec<TopicSpec>,
    /// The topics that probably exist and need no change.
    expected_topics: Vec<TopicSpec>,
    settings: BTreeMap<ConfigResource, Vec<ConfigAlteration>>,
    resets_min_isr: bool,
}

impl BulkChanges {
    /// Returns `None` if a change adds partitions or moves replicas.
    pub(crate) fn collect<'a>(changes: impl Iterator<Item = &'a TopicChange>) -> Option<Self> {
        let mut bulk = Self::default();
        for change in changes {
            match change {
                TopicChange::Create(spec) => bulk.new_topics.push(spec.clone()),
                TopicChange::Ensure(spec) => bulk.expected_topics.push(spec.clone()),
                TopicChange::SetConfig { topic, key, to, .. } => {
                    bulk.add_setting(topic, ConfigAlteration::Set(key.clone(), to.clone()));
                }
                TopicChange::RemoveConfig { topic, key, .. } => {
                    bulk.resets_min_isr |= key == MIN_ISR;
                    bulk.add_setting(topic, ConfigAlteration::Delete(key.clone()));
                }
                TopicChange::AddPartitions { .. } | TopicChange::SetReplication { .. } => {
                    return None;
                }
            }
        }
        Some(bulk)
    }

    fn add_setting(&mut self, topic: &str, setting: ConfigAlteration) {
        let topic = ConfigResource::Topic(topic.to_owned());
        self.settings.entry(topic).or_default().push(setting);
    }

    /// Applies the changes. Returns `false` if an existing topic differs from the plan's assumption,
    /// or if a change must wait for replicas that are moving.
    pub(crate) async fn apply(self, client: &KafkaClient) -> Result<bool> {
        if self.resets_min_isr && !client.list_reassignments().await?.is_empty() {
            return Ok(false);
        }

        for specs in split_by_weight(&self.new_topics, MAX_RECORDS, count_records) {
            if !retry_while_name_is_taken(client, || create_missing(client, specs)).await? {
                return Ok(false);
            }
            let counts = specs.iter().map(|spec| {
                let partitions = usize::try_from(spec.partitions).unwrap_or(0);
                (spec.name.as_str(), partitions)
            });
            client.wait_for_topics(&Vec::from_iter(counts)).await?;
        }

        let settings = Vec::from_iter(self.settings);
        client
            .alter_configs_of_all(&settings, AlterMode::Apply)
            .await?;

        Ok(self.expected_topics.is_empty()
            || find_differences(client, &self.expected_topics)
                .await?
                .is_empty())
    }
}

fn count_records(spec: &TopicSpec) -> u64 {
    u64::from(spec.partitions.unsigned_abs()) * PARTITION_RECORDS + spec.config.len() as u64
}

/// Requests the topics that do not exist. Returns `false` if another one needs a correction.
async fn create_missing(client: &KafkaClient, specs: &[TopicSpec]) -> Result<bool> {
    let mut missing = Vec::new();
    for finding in find_differences(client, specs).await? {
        match finding {
            TopicFinding::Change(TopicChange::Create(spec)) => missing.push(NewTopic::from(&spec)),
            _ => return Ok(false),
        }
    }
    client.create_topics(&missing).await?;
    Ok(true)
}
