//! Describes and incrementally alters the configs of topics and brokers.

use std::collections::BTreeMap;
use std::fmt;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse, IncrementalAlterConfigsRequest,
};

use sdtd_model::batching::split_by_weight;

use super::MIN_ISR;
use super::client::KafkaClient;
use super::metadata::ClusterMetadata;
use crate::wire::{BrokerRefusal, Result, check_refusals, to_str_bytes};

const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;
const SET_OPERATION: i8 = 0;
const DELETE_OPERATION: i8 = 1;
/// The most settings that one request changes. With ZooKeeper, the broker writes each topic's
/// settings in turn, and must be done within the timeout.
const MAX_ALTERATIONS: u64 = 200;

/// A resource that has settings: a topic, a broker, or all brokers together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigResource {
    /// The configs of the topic with this name.
    Topic(String),
    /// The configs of the broker with this ID.
    Broker(i32),
    /// The defaults of all brokers, which the cluster stores.
    AllBrokers,
}

impl ConfigResource {
    fn to_wire(&self) -> (i8, String) {
        match self {
            Self::Topic(name) => (TOPIC_RESOURCE, name.clone()),
            Self::Broker(id) => (BROKER_RESOURCE, id.to_string()),
            Self::AllBrokers => (BROKER_RESOURCE, String::new()),
        }
    }

    fn from_wire(kind: i8, name: &str) -> Option<Self> {
        match (kind, name) {
            (TOPIC_RESOURCE, name) => Some(Self::Topic(name.to_owned())),
            (BROKER_RESOURCE, "") => Some(Self::AllBrokers),
            (BROKER_RESOURCE, id) => Some(Self::Broker(id.parse().ok()?)),
            _ => None,
        }
    }
}

impl fmt::Display for ConfigResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic(name) => write!(f, "topic {name}"),
            Self::Broker(id) => write!(f, "broker {id}"),
            Self::AllBrokers => f.write_str("all brokers"),
        }
    }
}

/// Where the value of a setting comes from, such as the topic, the broker's file, or the default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigSource {
    /// The value is a topic-level override.
    Topic,
    /// A dynamic per-broker config, stored by the cluster.
    Broker,
    /// A dynamic cluster-wide default, stored by the cluster.
    AllBrokers,
    /// A static config from the broker's properties file.
    File,
    /// The value is Kafka's built-in default.
    Default,
    /// Another source, by its number in the protocol.
    Other(i8),
}

impl ConfigSource {
    /// Returns the source for its number in the protocol.
    pub(crate) fn from_wire(raw: i8) -> Self {
        match raw {
            1 => Self::Topic,
            2 => Self::Broker,
            3 => Self::AllBrokers,
            4 => Self::File,
            5 => Self::Default,
            other => Self::Other(other),
        }
    }

    /// Whether the cluster stores the value, as opposed to a broker's file or a default.
    pub fn is_dynamic(self) -> bool {
        matches!(self, Self::Topic | Self::Broker | Self::AllBrokers)
    }
}

impl fmt::Display for ConfigSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic => f.write_str("set on the topic"),
            Self::Broker => f.write_str("set on the broker"),
            Self::AllBrokers => f.write_str("set for all brokers"),
            Self::File => f.write_str("from the brokers' file"),
            Self::Default => f.write_str("the default"),
            Self::Other(n) => write!(f, "source {n}"),
        }
    }
}

/// A setting as a broker reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigEntry {
    /// The setting's key.
    pub name: String,
    /// The value as the broker formats it; `None` if the setting is sensitive.
    pub value: Option<String>,
    /// Where the value comes from.
    pub source: ConfigSource,
}

/// The settings of several topics and brokers.
pub type ConfigsByResource = BTreeMap<ConfigResource, Vec<ConfigEntry>>;

/// Whether the cluster applies changes of settings, or only checks them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlterMode {
    /// The cluster applies the changes.
    Apply,
    /// The cluster only validates the changes (a dry run).
    ValidateOnly,
}

/// A change of one setting: a new value, or the removal of the value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigAlteration {
    /// Sets the key to the value.
    Set(String, String),
    /// Removes the value of the key, so that the one from the next source applies.
    Delete(String),
}

impl ConfigAlteration {
    /// Sets the key, or removes it if there is no value.
    #[must_use]
    pub fn new(key: &str, value: Option<&String>) -> Self {
        match value {
            Some(value) => Self::Set(key.to_owned(), value.clone()),
            None => Self::Delete(key.to_owned()),
        }
    }
}

impl KafkaClient {
    /// Fetches the settings of topics and brokers: all of them, or only `keys` if there are any.
    ///
    /// # Errors
    /// [`crate::BrokerError::Refused`] if one of the resources is refused, as an unknown topic is.
    pub async fn describe_configs(
        &self,
        resources: &[ConfigResource],
        keys: &[&str],
    ) -> Result<ConfigsByResource> {
        let mut found = ConfigsByResource::new();
        let (broker_resources, other_resources): (Vec<_>, Vec<_>) = resources
            .iter()
            .partition(|r| matches!(r, ConfigResource::Broker(_)));

        if !other_resources.is_empty() {
            let request = describe_configs_request(&other_resources, keys);
            collect_configs(self.send_to_any(&request).await?, keys, &mut found)?;
        }

        for resource in broker_resources {
            // Only the broker itself knows its static config.
            if let ConfigResource::Broker(id) = resource {
                let response = self
                    .send_to_broker(*id, &describe_configs_request(&[resource], keys))
                    .await?;
                collect_configs(response, keys, &mut found)?;
            }
        }
        Ok(found)
    }

    /// Sets or removes settings of one resource, or has the cluster only check these changes.
    ///
    /// # Errors
    /// [`crate::BrokerError::Refused`] for an unknown key, a value out of range, or a setting that
    /// needs a restart.
    pub async fn alter_configs(
        &self,
        resource: &ConfigResource,
        changes: &[ConfigAlteration],
        mode: AlterMode,
    ) -> Result<()> {
        self.alter_configs_of_all(&[(resource.clone(), changes.to_vec())], mode)
            .await
    }

    /// Like [`Self::alter_configs`], for one broker, or for any number of other resources.
    ///
    /// # Errors
    /// [`crate::BrokerError::Refused`] lists the resources that the cluster refuses. The others are
    /// changed.
    pub async fn alter_configs_of_all(
        &self,
        changes: &[(ConfigResource, Vec<ConfigAlteration>)],
        mode: AlterMode,
    ) -> Result<()> {
        let mut refusals = Vec::new();
        for batch in split_by_weight(changes, MAX_ALTERATIONS, |(_, keys)| keys.len() as u64) {
            let request = IncrementalAlterConfigsRequest::default()
                .with_resources(batch.iter().map(to_altered_resource).collect())
                .with_validate_only(mode == AlterMode::ValidateOnly);
            let response = match batch {
                [(ConfigResource::Broker(id), _)] => self.send_to_broker(*id, &request).await?,
                _ => self.send_to_any(&request).await?,
            };
            refusals.extend(response.responses.iter().map(|r| {
                let what = describe_resource(r.resource_type, &r.resource_name);
                BrokerRefusal::from_code(what, r.error_code, r.error_message.as_deref())
            }));
        }
        check_refusals(refusals)
    }

    /// Like [`Self::describe_configs`], for topics. Those that do not exist are left out.
    pub async fn describe_existing_topics(
        &self,
        topics: impl Iterator<Item = &str>,
        keys: &[&str],
    ) -> Result<ConfigsByResource> {
        let resources = Vec::from_iter(topics.map(|name| ConfigResource::Topic(name.to_owned())));
        let mut found = ConfigsByResource::new();
        if resources.is_empty() {
            return Ok(found);
        }

        let request = describe_configs_request(&Vec::from_iter(&resources), keys);
        let mut response = self.send_to_any(&request).await?;
        let unknown = ResponseError::UnknownTopicOrPartition.code();
        response.results.retain(|r| r.error_code != unknown);
        collect_configs(response, keys, &mut found)?;
        Ok(found)
    }

    /// Fetches the effective `min.insync.replicas` of each topic in `metadata`, set on the topic or
    /// inherited.
    ///
    /// # Errors
    /// [`crate::BrokerError::Refused`] if a topic was deleted since the metadata were fetched.
    pub async fn effective_min_isr(
        &self,
        metadata: &ClusterMetadata,
    ) -> Result<BTreeMap<String, usize>> {
        let topics: Vec<ConfigResource> = metadata
            .topics
            .iter()
            .map(|t| ConfigResource::Topic(t.name.clone()))
            .collect();
        let configs = self.describe_configs(&topics, &[MIN_ISR]).await?;

        let mut by_topic = BTreeMap::new();
        for (resource, entries) in configs {
            if let ConfigResource::Topic(name) = resource
                && let Some(entry) = entries.iter().find(|entry| entry.name == MIN_ISR)
                && let Some(Ok(value)) = entry.value.as_deref().map(str::parse)
            {
                by_topic.insert(name, value);
            }
        }
        Ok(by_topic)
    }
}

fn describe_configs_request(
    resources: &[&ConfigResource],
    keys: &[&str],
) -> DescribeConfigsRequest {
    // Kafka 2.7.0 returns nothing for several keys, and too much for one: `collect_configs`
    // filters.
    let keys = (keys.len() == 1).then(|| keys.iter().map(|k| to_str_bytes(k)).collect::<Vec<_>>());
    let resources = resources.iter().map(|resource| {
        let (kind, name) = resource.to_wire();
        DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(to_str_bytes(&name))
            .with_configuration_keys(keys.clone())
    });
    DescribeConfigsRequest::default().with_resources(resources.collect())
}

fn collect_configs(
    response: DescribeConfigsResponse,
    keys: &[&str],
    into: &mut ConfigsByResource,
) -> Result<()> {
    check_refusals(response.results.iter().map(|r| {
        let what = describe_resource(r.resource_type, &r.resource_name);
        BrokerRefusal::from_code(what, r.error_code, r.error_message.as_deref())
    }))?;

    for result in &response.results {
        if let Some(resource) =
            ConfigResource::from_wire(result.resource_type, &result.resource_name)
        {
            let mut entries: Vec<ConfigEntry> =
                result.configs.iter().map(read_config_entry).collect();
            entries.retain(|e| keys.is_empty() || keys.contains(&e.name.as_str()));
            entries.sort_by(|a, b| a.name.cmp(&b.name));
            into.insert(resource, entries);
        }
    }
    Ok(())
}

fn read_config_entry(raw: &DescribeConfigsResourceResult) -> ConfigEntry {
    ConfigEntry {
        name: raw.name.to_string(),
        value: raw
            .value
            .as_ref()
            .map(ToString::to_string)
            .filter(|_| !raw.is_sensitive),
        source: ConfigSource::from_wire(raw.config_source),
    }
}

fn describe_resource(kind: i8, name: &str) -> String {
    ConfigResource::from_wire(kind, name).map_or_else(|| name.to_owned(), |known| known.to_string())
}

fn to_altered_resource(
    (resource, changes): &(ConfigResource, Vec<ConfigAlteration>),
) -> AlterConfigsResource {
    let (kind, name) = resource.to_wire();
    AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(to_str_bytes(&name))
        .with_configs(changes.iter().map(to_alterable_config).collect())
}

fn to_alterable_config(change: &ConfigAlteration) -> AlterableConfig {
    let (name, operation, value) = match change {
        ConfigAlteration::Set(name, value) => (name, SET_OPERATION, Some(to_str_bytes(value))),
        ConfigAlteration::Delete(name) => (name, DELETE_OPERATION, None),
    };
    AlterableConfig::default()
        .with_name(to_str_bytes(name))
        .with_config_operation(operation)
        .with_value(value)
}
