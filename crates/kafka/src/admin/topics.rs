//! Creates and deletes topics, adds partitions, and unregisters brokers.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::{
    BrokerId, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    UnregisterBrokerRequest,
};
use tracing::debug;

use sdtd_model::text_for_people::join_first;
use sdtd_plan_model::TopicSpec;

use super::client::KafkaClient;
use super::metadata::ClusterMetadata;
use crate::wire::{
    BrokerError, BrokerRefusal, Result, check_error_code, check_refusals, to_str_bytes, topic_name,
};

/// The last version of `DeleteTopics` that names topics, rather than using their IDs.
const DELETE_BY_NAME_VERSION: i16 = 5;

/// A topic to create, with either a number of replicas or the brokers of each partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewTopic {
    /// The topic's name.
    pub name: String,
    /// The number of partitions; ignored if `assignment` is set.
    pub partitions: i32,
    /// The number of replicas; ignored if `assignment` is set.
    pub replication: i16,
    /// The brokers with a replica of each partition, the preferred leader first. If empty, the
    /// cluster chooses them.
    pub assignment: Vec<Vec<i32>>,
    /// The topic's configs.
    pub config: BTreeMap<String, String>,
}

impl From<&TopicSpec> for NewTopic {
    fn from(spec: &TopicSpec) -> Self {
        Self {
            name: spec.name.clone(),
            partitions: spec.partitions,
            replication: spec.replication,
            assignment: Vec::new(),
            config: spec.config.clone(),
        }
    }
}

impl KafkaClient {
    /// Requests the creation of topics. The caller must wait for them: a timeout is no error here,
    /// since a busy controller goes on creating them.
    ///
    /// # Errors
    /// [`BrokerError::Refused`] lists all topics that the cluster refuses. The others are created.
    pub async fn create_topics(&self, topics: &[NewTopic]) -> Result<()> {
        if topics.is_empty() {
            return Ok(());
        }

        let request = CreateTopicsRequest::default()
            .with_topics(topics.iter().map(to_creatable_topic).collect())
            .with_timeout_ms(self.change_timeout_ms());
        let sent = self.send_to_controller(&request, i16::MAX, |response| {
            check_refusals(response.topics.iter().map(|t| {
                BrokerRefusal::from_code(
                    describe_topic(&t.name),
                    t.error_code,
                    t.error_message.as_deref(),
                )
            }))
        });

        match sent.await {
            Err(error) if error.is_refused_only_with(&[ResponseError::RequestTimedOut]) => Ok(()),
            Err(BrokerError::Timeout {
                addr,
                api: "CreateTopics",
                ..
            }) => {
                debug!(addr, "no answer; the topics may be created all the same");
                Ok(())
            }
            answered => answered,
        }
    }

    /// Requests the deletion of topics by name, without waiting until the brokers have removed
    /// them.
    ///
    /// # Errors
    /// [`BrokerError::Refused`] lists all topics that the cluster refuses. The others are deleted.
    pub async fn delete_topics(&self, names: &[&str]) -> Result<()> {
        if names.is_empty() {
            return Ok(());
        }

        let request = DeleteTopicsRequest::default()
            .with_topic_names(names.iter().map(|n| topic_name(n)).collect())
            .with_timeout_ms(self.change_timeout_ms());
        self.send_to_controller(&request, DELETE_BY_NAME_VERSION, |response| {
            check_refusals(response.responses.iter().map(|t| {
                let name = t
                    .name
                    .as_ref()
                    .map(|n| describe_topic(n))
                    .unwrap_or_default();
                BrokerRefusal::from_code(name, t.error_code, t.error_message.as_deref())
            }))
        })
        .await
    }

    /// Raises the number of a topic's partitions to `count`. The cluster chooses the brokers of the
    /// new ones.
    ///
    /// # Errors
    /// [`BrokerError::Refused`], for example if the topic has `count` partitions or more already.
    pub async fn create_partitions(&self, topic: &str, count: i32) -> Result<()> {
        let wanted = CreatePartitionsTopic::default()
            .with_name(topic_name(topic))
            .with_count(count)
            .with_assignments(None);
        let request = CreatePartitionsRequest::default()
            .with_topics(vec![wanted])
            .with_timeout_ms(self.change_timeout_ms());
        self.send_to_controller(&request, i16::MAX, |response| {
            check_refusals(response.results.iter().map(|t| {
                BrokerRefusal::from_code(
                    describe_topic(&t.name),
                    t.error_code,
                    t.error_message.as_deref(),
                )
            }))
        })
        .await
    }

    /// Unregisters a broker that has stopped for good, since its registration would block later
    /// upgrades (KIP-631).
    ///
    /// Does nothing if the broker is unknown, or if the cluster uses ZooKeeper and so has no such
    /// registry.
    pub async fn unregister_broker(&self, id: i32) -> Result<()> {
        let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(id));
        let sent = self.send_to_controller(&request, i16::MAX, |response| {
            let message = response.error_message.as_deref();
            let what = format!("the registration of broker {id}");
            check_error_code(what, response.error_code, message)
        });

        let nothing_to_do = [
            ResponseError::BrokerIdNotRegistered,
            ResponseError::UnsupportedVersion,
        ];
        match sent.await {
            Err(BrokerError::Unsupported { .. }) => Ok(()),
            Err(error) if error.is_refused_only_with(&nothing_to_do) => Ok(()),
            other => other,
        }
    }

    /// Waits until every live broker lists each topic with exactly that many partitions, each with a
    /// leader.
    ///
    /// # Errors
    /// [`BrokerError::NotYet`] after three times the request timeout.
    pub async fn wait_for_topics(&self, topics: &[(&str, usize)]) -> Result<()> {
        let names: Vec<&str> = topics.iter().map(|(name, _)| *name).collect();
        let describe_timeout = || {
            let names = join_names(&names);
            format!("not every broker knows the leaders of topic {names}")
        };
        self.poll_until_found(self.timeout() * 3, describe_timeout, || async {
            let metadata = self.fetch_metadata_of(&names).await?;
            let all = self.metadata_of_each_broker(&metadata, &names).await?;
            let led = all.iter().chain([&metadata]).all(|view| {
                let mut topics = topics.iter();
                topics.all(|(name, partitions)| has_leaders(view, name, *partitions))
            });
            Ok(led.then_some(()))
        })
        .await
    }

    async fn metadata_of_each_broker(
        &self,
        known: &ClusterMetadata,
        topics: &[&str],
    ) -> Result<Vec<ClusterMetadata>> {
        let brokers = known.brokers.iter();
        try_join_all(brokers.map(|broker| self.fetch_metadata_from(broker.id, Some(topics)))).await
    }

    /// Waits until one broker lists the topic with exactly `partitions` partitions, each with a
    /// leader, or times out.
    pub(crate) async fn wait_for_leaders(&self, topic: &str, partitions: usize) -> Result<()> {
        let describe_timeout = || format!("topic {topic} still has partitions without a leader");
        self.poll_until_found(self.timeout() * 3, describe_timeout, || async {
            let metadata = self.fetch_metadata_of(&[topic]).await?;
            Ok(has_leaders(&metadata, topic, partitions).then_some(()))
        })
        .await
    }

    /// Waits until no live broker lists any of these topics.
    ///
    /// # Errors
    /// [`BrokerError::NotYet`] after three times the request timeout.
    pub async fn wait_for_topic_deletion(&self, topics: &[&str]) -> Result<()> {
        let describe_timeout = || format!("topic {} is still listed", join_names(topics));
        let unknown = ResponseError::UnknownTopicOrPartition.code();
        self.poll_until_found(self.timeout() * 3, describe_timeout, || async {
            let known = self.fetch_metadata_of(&[]).await?;
            let all = self.metadata_of_each_broker(&known, topics).await?;
            let mut metadata = all.iter().flat_map(|view| &view.topics);
            Ok(metadata.all(|t| t.error == unknown).then_some(()))
        })
        .await
    }

    /// Returns the server-side timeout for a change: 80 % of this client's request timeout.
    pub(crate) fn change_timeout_ms(&self) -> i32 {
        i32::try_from(self.timeout().as_millis() * 4 / 5).unwrap_or(i32::MAX)
    }
}

/// Removes `UNKNOWN_TOPIC_OR_PARTITION` refusals from a result, which becomes `Ok` if there are no
/// others.
pub(crate) fn ignore_unknown_topic(result: Result<()>) -> Result<()> {
    match result {
        Err(e) if e.is_refused_only_with(&[ResponseError::UnknownTopicOrPartition]) => Ok(()),
        Err(BrokerError::Refused(mut all)) => {
            all.retain(|r| r.code != ResponseError::UnknownTopicOrPartition);
            Err(BrokerError::Refused(all))
        }
        other => other,
    }
}

fn has_leaders(metadata: &ClusterMetadata, topic: &str, partitions: usize) -> bool {
    metadata.topic(topic).is_some_and(|found| {
        found.partitions.len() == partitions && found.partitions.iter().all(|p| p.leader.is_some())
    })
}

fn to_creatable_topic(topic: &NewTopic) -> CreatableTopic {
    let manual = !topic.assignment.is_empty();
    let assignments = (0..).zip(&topic.assignment).map(|(index, brokers)| {
        CreatableReplicaAssignment::default()
            .with_partition_index(index)
            .with_broker_ids(brokers.iter().map(|id| BrokerId(*id)).collect())
    });
    let configs = topic.config.iter().map(|(key, value)| {
        CreatableTopicConfig::default()
            .with_name(to_str_bytes(key))
            .with_value(Some(to_str_bytes(value)))
    });

    CreatableTopic::default()
        .with_name(topic_name(&topic.name))
        .with_num_partitions(if manual { -1 } else { topic.partitions })
        .with_replication_factor(if manual { -1 } else { topic.replication })
        .with_assignments(assignments.collect())
        .with_configs(configs.collect())
}

fn join_names(topics: &[&str]) -> String {
    join_first(topics.iter().map(|name| (*name).to_owned()), 10, ", ")
}

fn describe_topic(name: &str) -> String {
    format!("topic {name}")
}
