//! Finds the coordinator of a consumer group, and commits and reads the group's offsets there.
//!
//! No member joins the group here. The coordinator stores the offsets of consumers with manual
//! assignment in the same way, and joining would cost three seconds, for which the first member of
//! a new group waits for others.

use std::collections::BTreeMap;

use async_trait::async_trait;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    DeleteGroupsRequest, FindCoordinatorRequest, GroupId, OffsetCommitRequest, OffsetFetchRequest,
};
use kafka_protocol::protocol::StrBytes;

use sdtd_driver::messaging::{ConsumerGroup, OffsetMetadata, PartitionOffsets, TopicPartition};

use super::client::KafkaClient;
use crate::wire::{
    BrokerRefusal, KafkaRequest, Result, check_error_code, check_refusals, to_str_bytes, topic_name,
};

/// The last version of `FindCoordinator` that asks for a single group.
const FIND_ONE_GROUP_VERSION: i16 = 3;
/// The last version of `OffsetCommit` that names topics and does not use the new rebalance
/// protocol.
const COMMIT_BY_NAME_VERSION: i16 = 8;
/// The last version of `OffsetFetch` that asks for a single group.
const FETCH_ONE_GROUP_VERSION: i16 = 7;

/// The group, coordinator, member ID and generation with which a client sends group requests.
#[derive(Debug, Clone)]
pub(crate) struct MemberIdentity {
    pub group: GroupId,
    pub coordinator: i32,
    pub member_id: StrBytes,
    pub generation: i32,
}

impl MemberIdentity {
    /// Returns the identity of a client that is not a member. It may commit only while the group is
    /// empty.
    pub fn outside_group(group: &str, coordinator: i32) -> Self {
        Self {
            group: group_id(group),
            coordinator,
            member_id: StrBytes::default(),
            generation: -1,
        }
    }
}

/// Requests for a group's committed offsets, shared by all clients that can send to brokers.
#[async_trait]
pub(crate) trait GroupOffsets: Sync {
    /// Sends a request that any broker can serve, in no version above `max_version`.
    async fn ask_any_broker<R>(&self, request: &R, max_version: i16) -> Result<R::Response>
    where
        R: KafkaRequest<Response: Send> + Sync;

    /// Sends a request to one broker, in no version above `max_version`.
    async fn ask_broker<R>(
        &self,
        broker: i32,
        request: &R,
        max_version: i16,
    ) -> Result<R::Response>
    where
        R: KafkaRequest<Response: Send> + Sync;

    /// Finds the broker that coordinates a group. On a new cluster, this creates the topic
    /// `__consumer_offsets`.
    async fn find_coordinator(&self, group: &str) -> Result<i32> {
        let request = FindCoordinatorRequest::default().with_key(to_str_bytes(group));
        let response = self
            .ask_any_broker(&request, FIND_ONE_GROUP_VERSION)
            .await?;
        // The broker's own message only repeats the error's name.
        check_group_error(group, response.error_code)?;
        Ok(response.node_id.0)
    }

    /// Commits offsets of a group in one request.
    async fn commit_offsets(
        &self,
        identity: &MemberIdentity,
        offsets: &PartitionOffsets,
        metadata: &OffsetMetadata,
    ) -> Result<()> {
        let request = commit_request(identity, offsets, metadata);
        let response = self
            .ask_broker(identity.coordinator, &request, COMMIT_BY_NAME_VERSION)
            .await?;

        for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
            check_group_error(&identity.group, partition.error_code)?;
        }
        Ok(())
    }

    /// Fetches all offsets that a group has committed.
    async fn fetch_committed_offsets(
        &self,
        coordinator: i32,
        group: &str,
    ) -> Result<PartitionOffsets> {
        let mut group = ConsumerGroup {
            name: group.to_owned(),
            ..ConsumerGroup::default()
        };
        self.add_offsets(coordinator, &mut group).await?;
        Ok(group.committed)
    }

    /// Fetches a group's committed offsets with their metadata, and adds them to `group`.
    async fn add_offsets(&self, coordinator: i32, group: &mut ConsumerGroup) -> Result<()> {
        let request = OffsetFetchRequest::default()
            .with_group_id(group_id(&group.name))
            .with_topics(None);
        let response = self
            .ask_broker(coordinator, &request, FETCH_ONE_GROUP_VERSION)
            .await?;
        check_group_error(&group.name, response.error_code)?;

        for topic in &response.topics {
            for partition in &topic.partitions {
                check_group_error(&group.name, partition.error_code)?;
                let id = TopicPartition::new(&topic.name, partition.partition_index);
                add_offset(
                    group,
                    id,
                    partition.committed_offset,
                    partition.metadata.as_deref(),
                );
            }
        }
        Ok(())
    }
}

#[async_trait]
impl GroupOffsets for KafkaClient {
    async fn ask_any_broker<R>(&self, request: &R, max_version: i16) -> Result<R::Response>
    where
        R: KafkaRequest<Response: Send> + Sync,
    {
        self.send_to_any_capped(request, max_version).await
    }

    async fn ask_broker<R>(&self, broker: i32, request: &R, max_version: i16) -> Result<R::Response>
    where
        R: KafkaRequest<Response: Send> + Sync,
    {
        self.send_to_broker_capped(broker, request, max_version)
            .await
    }
}

impl KafkaClient {
    /// Deletes a consumer group without members. It is no error if the group does not exist.
    pub(crate) async fn delete_group(&self, group: &str) -> Result<()> {
        let request = DeleteGroupsRequest::default().with_groups_names(vec![group_id(group)]);
        let coordinator = self.find_coordinator(group).await?;
        let response = self.send_to_broker(coordinator, &request).await?;

        let refusals = response
            .results
            .iter()
            .map(|result| BrokerRefusal::from_code(describe_group(group), result.error_code, None));
        match check_refusals(refusals) {
            Err(error) if error.is_refused_only_with(&[ResponseError::GroupIdNotFound]) => Ok(()),
            other => other,
        }
    }
}

fn commit_request(
    identity: &MemberIdentity,
    offsets: &PartitionOffsets,
    metadata: &OffsetMetadata,
) -> OffsetCommitRequest {
    let mut topics: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (id, offset) in offsets {
        let text = metadata.get(id).map_or("", String::as_str);
        topics.entry(&id.topic).or_default().push(
            OffsetCommitRequestPartition::default()
                .with_partition_index(id.partition)
                .with_committed_offset(*offset)
                .with_committed_metadata(Some(to_str_bytes(text))),
        );
    }

    let topics = topics.into_iter().map(|(name, partitions)| {
        OffsetCommitRequestTopic::default()
            .with_name(topic_name(name))
            .with_partitions(partitions)
    });
    OffsetCommitRequest::default()
        .with_group_id(identity.group.clone())
        .with_member_id(identity.member_id.clone())
        .with_generation_id_or_member_epoch(identity.generation)
        .with_topics(topics.collect())
}

/// Adds an offset of a response to a group. A negative offset means that the group has none.
pub(crate) fn add_offset(
    group: &mut ConsumerGroup,
    id: TopicPartition,
    offset: i64,
    metadata: Option<&str>,
) {
    if offset < 0 {
        return;
    }
    if let Some(text) = metadata.filter(|text| !text.is_empty()) {
        group.metadata.insert(id.clone(), text.to_owned());
    }
    group.committed.insert(id, offset);
}

/// Fails with a refusal that names the group, unless the protocol's error code means success.
pub(crate) fn check_group_error(group: &str, code: i16) -> Result<()> {
    check_error_code(describe_group(group), code, None)
}

/// Converts the name of a group to the type that the protocol uses.
pub(crate) fn group_id(name: &str) -> GroupId {
    GroupId(to_str_bytes(name))
}

/// Returns `consumer group NAME`, as error messages name a group.
pub(crate) fn describe_group(group: &str) -> String {
    format!("consumer group {group}")
}
