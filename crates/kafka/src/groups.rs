//! Offsets of consumer groups: committed, read back and deleted through the group's coordinator.
//!
//! No member joins here. A coordinator keeps the offsets of consumers that choose their partitions themselves in the
//! same way, and lets the first member of a new group wait three seconds for others.

use std::collections::BTreeMap;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    DeleteGroupsRequest, FindCoordinatorRequest, GroupId, OffsetCommitRequest, OffsetFetchRequest,
};

use sdtd_driver::messaging::{OffsetMetadata, PartitionOffsets, TopicPartition};

use super::client::{KafkaClient, to_str_bytes, topic_name};
use super::error::{BrokerError, BrokerRefusal, Result, check_refusals};

/// The last version of `FindCoordinator` that asks for a single group.
pub(crate) const FIND_ONE_GROUP: i16 = 3;
/// The last version of `OffsetCommit` that names topics and does not use the new rebalance protocol.
pub(crate) const COMMIT_BY_NAME: i16 = 8;
/// The last version of `OffsetFetch` that asks for a single group.
pub(crate) const FETCH_ONE_GROUP: i16 = 7;
/// The value by which a coordinator says that there is no offset.
const NO_OFFSET: i64 = -1;

impl KafkaClient {
    /// Commits an offset for a consumer group in a partition, without joining the group.
    ///
    /// # Errors
    /// When the group has no coordinator yet, or that refuses. Most refusals are temporary: see
    /// [`BrokerError::is_retriable`].
    pub(crate) async fn commit_offset(
        &self,
        group: &str,
        topic: &str,
        partition: i32,
        offset: i64,
    ) -> Result<()> {
        let request = build_commit_request(
            group,
            &[(TopicPartition::new(topic, partition), offset)].into(),
            &OffsetMetadata::new(),
        );
        let coordinator = self.group_coordinator(group).await?;
        let answer = self
            .send_to_broker_capped(coordinator, &request, COMMIT_BY_NAME)
            .await?;
        let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        check_refusals(
            partitions.map(|p| BrokerRefusal::from_code(describe_group(group), p.error_code, None)),
        )
    }

    /// Fetches the offset that a consumer group has committed in a partition; fails if it has none.
    ///
    /// # Errors
    /// When the group's coordinator does not answer or refuses, or has no such offset.
    pub(crate) async fn committed_offset(
        &self,
        group: &str,
        topic: &str,
        partition: i32,
    ) -> Result<i64> {
        let topic = OffsetFetchRequestTopic::default()
            .with_name(topic_name(topic))
            .with_partition_indexes(vec![partition]);
        let request = OffsetFetchRequest::default()
            .with_group_id(group_id(group))
            .with_topics(Some(vec![topic]));
        let coordinator = self.group_coordinator(group).await?;
        let answer = self
            .send_to_broker_capped(coordinator, &request, FETCH_ONE_GROUP)
            .await?;
        let answered_partitions = || answer.topics.iter().flat_map(|topic| &topic.partitions);
        let codes = answered_partitions().map(|p| p.error_code);
        check_refusals(
            std::iter::once(answer.error_code)
                .chain(codes)
                .map(|code| BrokerRefusal::from_code(describe_group(group), code, None)),
        )?;
        let mut offsets = answered_partitions().map(|p| p.committed_offset);
        offsets.find(|offset| *offset != NO_OFFSET).ok_or_else(|| {
            BrokerError::Exchange(format!(
                "{}: its offset was not stored",
                describe_group(group)
            ))
        })
    }

    /// Deletes a consumer group without members. It is no error if the group does not exist.
    ///
    /// # Errors
    /// When its coordinator does not answer, or refuses.
    pub(crate) async fn delete_group(&self, group: &str) -> Result<()> {
        let request = DeleteGroupsRequest::default().with_groups_names(vec![group_id(group)]);
        let coordinator = self.group_coordinator(group).await?;
        let answer = self.send_to_broker(coordinator, &request).await?;
        let results = answer.results.iter();
        let deleted = check_refusals(
            results.map(|r| BrokerRefusal::from_code(describe_group(group), r.error_code, None)),
        );
        match deleted {
            Err(e) if e.is_refused_only_with(&[ResponseError::GroupIdNotFound]) => Ok(()),
            other => other,
        }
    }

    /// Asks which broker coordinates a group. On a new cluster, this creates the topic for all offsets.
    async fn group_coordinator(&self, group: &str) -> Result<i32> {
        let request = FindCoordinatorRequest::default().with_key(to_str_bytes(group));
        let answer = self.send_to_any_capped(&request, FIND_ONE_GROUP).await?;
        // The broker's own message only repeats the error's name.
        check_group_error(group, answer.error_code)?;
        Ok(answer.node_id.0)
    }
}

/// Builds the request by which a client that is not a member commits offsets of a group.
pub(crate) fn build_commit_request(
    group: &str,
    offsets: &PartitionOffsets,
    metadata: &OffsetMetadata,
) -> OffsetCommitRequest {
    let mut topics: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (id, offset) in offsets {
        topics.entry(&id.topic).or_default().push(
            OffsetCommitRequestPartition::default()
                .with_partition_index(id.partition)
                .with_committed_offset(*offset)
                .with_committed_metadata(Some(to_str_bytes(
                    metadata.get(id).map_or("", String::as_str),
                ))),
        );
    }
    let topics = topics.into_iter().map(|(name, partitions)| {
        OffsetCommitRequestTopic::default()
            .with_name(topic_name(name))
            .with_partitions(partitions)
    });
    OffsetCommitRequest::default()
        .with_group_id(group_id(group))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(topics.collect())
}

/// Fails with a refusal that names the group, unless the protocol's error code means success.
pub(crate) fn check_group_error(group: &str, code: i16) -> Result<()> {
    check_refusals([BrokerRefusal::from_code(describe_group(group), code, None)])
}

/// Converts the name of a group to the type that the protocol uses.
pub(crate) fn group_id(name: &str) -> GroupId {
    GroupId(to_str_bytes(name))
}

/// Returns `consumer group NAME`, as error messages name a group.
fn describe_group(group: &str) -> String {
    format!("consumer group {group}")
}
