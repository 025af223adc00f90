//! Describes consumer groups of both protocols, classic and KIP-848, and reads and commits their offsets.

use std::collections::BTreeMap;

use bytes::Bytes;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerProtocolAssignment, DescribeGroupsRequest,
    FindCoordinatorRequest, GroupId, ListGroupsRequest, OffsetFetchRequest,
};
use kafka_protocol::protocol::{Decodable, StrBytes};

use sdtd_driver::messaging::{
    ConsumerGroup, GroupMember, OffsetMetadata, PartitionOffsets, TopicPartition,
};

use super::broker_pool::BrokerPool;
use crate::client::to_str_bytes;
use crate::error::{BrokerRefusal, Result, check_refusals};
use crate::groups::{
    COMMIT_BY_NAME, FETCH_ONE_GROUP, FIND_ONE_GROUP, build_commit_request, check_group_error,
    group_id,
};

/// The protocol type of consumers, and also the type of groups that use KIP-848.
pub(super) const CONSUMER: &str = "consumer";
/// The type of Kafka Streams' own groups (KIP-1071). Their offsets are read, but not their members.
const STREAMS: &str = "streams";
/// The first version of `OffsetFetch` that asks for several groups (KIP-709, Kafka 3.0).
const FETCH_MANY_GROUPS: i16 = 8;
const GROUPS_PER_REQUEST: usize = 1000;

/// The group, coordinator, member ID and generation with which a client sends group requests.
#[derive(Debug, Clone)]
pub(super) struct MemberIdentity {
    pub group: GroupId,
    pub coordinator: i32,
    pub member_id: StrBytes,
    pub generation: i32,
}

impl MemberIdentity {
    /// Returns the identity of a client that is not a member. It may commit only while the group is empty.
    pub fn outside_group(group: &str, coordinator: i32) -> Self {
        Self {
            group: group_id(group),
            coordinator,
            member_id: StrBytes::default(),
            generation: -1,
        }
    }
}

impl BrokerPool {
    /// Asks which broker coordinates a group. On a new cluster, this creates the topic for all offsets.
    pub async fn find_coordinator(&self, group: &str) -> Result<i32> {
        let request = FindCoordinatorRequest::default().with_key(to_str_bytes(group));
        let response = self
            .ask_any(|broker| self.send_to_broker(broker, &request, FIND_ONE_GROUP))
            .await?;
        check_group_error(group, response.error_code)?;
        Ok(response.node_id.0)
    }

    /// Fetches all consumer groups that a broker coordinates, with their members and committed offsets.
    pub async fn describe_groups(&self, broker: i32) -> Result<Vec<ConsumerGroup>> {
        let listed = self
            .send_to_broker(broker, &ListGroupsRequest::default(), i16::MAX)
            .await?;
        check_refusals([BrokerRefusal::from_code(
            "its consumer groups",
            listed.error_code,
            None,
        )])?;
        let (mut groups, mut classic, mut incremental) = (Vec::new(), Vec::new(), Vec::new());
        for group in listed.groups {
            if !["", CONSUMER, STREAMS].contains(&group.protocol_type.as_str()) {
                continue;
            }
            if group.group_state.as_str() == "Empty" || group.protocol_type.as_str() == STREAMS {
                groups.push(group_without_members(&group.group_id, &group.group_state));
            } else if group.group_type.eq_ignore_ascii_case(CONSUMER) {
                incremental.push(group.group_id);
            } else {
                classic.push(group.group_id);
            }
        }
        if !classic.is_empty() {
            groups.extend(self.describe_classic_groups(broker, classic).await?);
        }
        if !incremental.is_empty() {
            groups.extend(
                self.describe_incremental_groups(broker, incremental)
                    .await?,
            );
        }
        for some in groups.chunks_mut(GROUPS_PER_REQUEST) {
            match self.add_offsets_of_many(broker, some).await {
                // An older broker. Any other cause shows again.
                Err(error) if !error.is_retriable() => {
                    for group in some {
                        self.add_offsets(broker, group).await?;
                    }
                }
                result => result?,
            }
        }
        Ok(groups)
    }

    /// Fetches the committed offsets of several groups in one request.
    async fn add_offsets_of_many(&self, broker: i32, groups: &mut [ConsumerGroup]) -> Result<()> {
        let wanted = groups.iter().map(|group| {
            OffsetFetchRequestGroup::default()
                .with_group_id(group_id(&group.name))
                .with_topics(None)
        });
        let request = OffsetFetchRequest::default().with_groups(wanted.collect());
        let response = self
            .send_to_broker(broker, &request, FETCH_MANY_GROUPS)
            .await?;

        let answers = response.groups.iter();
        let answers: BTreeMap<&str, _> = answers.map(|one| (one.group_id.as_str(), one)).collect();
        for group in groups {
            let Some(answer) = answers.get(group.name.as_str()) else {
                self.add_offsets(broker, group).await?;
                continue;
            };
            check_group_error(&group.name, answer.error_code)?;
            for topic in &answer.topics {
                for one in &topic.partitions {
                    check_group_error(&group.name, one.error_code)?;
                    let id = TopicPartition::new(&topic.name, one.partition_index);
                    add_offset(group, id, one.committed_offset, one.metadata.as_deref());
                }
            }
        }
        Ok(())
    }

    /// Fetches state and members of groups with the classic protocol; leaves out groups that the broker refuses.
    async fn describe_classic_groups(
        &self,
        broker: i32,
        ids: Vec<GroupId>,
    ) -> Result<Vec<ConsumerGroup>> {
        let response = self
            .send_to_broker(
                broker,
                &DescribeGroupsRequest::default().with_groups(ids),
                i16::MAX,
            )
            .await?;
        let mut groups = Vec::new();
        for described in response.groups.iter().filter(|group| group.error_code == 0) {
            let mut group = group_without_members(&described.group_id, &described.group_state);
            group
                .members
                .extend(described.members.iter().map(|member| GroupMember {
                    id: member.member_id.to_string(),
                    client: member.client_id.to_string(),
                    address: member.client_host.trim_start_matches('/').to_owned(),
                    partitions: decode_assignment(&member.member_assignment),
                }));
            groups.push(group);
        }
        Ok(groups)
    }

    /// Fetches state and members of groups with the protocol of KIP-848; leaves out groups that the broker refuses.
    async fn describe_incremental_groups(
        &self,
        broker: i32,
        ids: Vec<GroupId>,
    ) -> Result<Vec<ConsumerGroup>> {
        let response = self
            .send_to_broker(
                broker,
                &ConsumerGroupDescribeRequest::default().with_group_ids(ids),
                i16::MAX,
            )
            .await?;
        let mut groups = Vec::new();
        for described in response.groups.iter().filter(|group| group.error_code == 0) {
            let mut group = group_without_members(&described.group_id, &described.group_state);
            for member in &described.members {
                let topics = member.assignment.topic_partitions.iter();
                group.members.push(GroupMember {
                    id: member.member_id.to_string(),
                    client: member.client_id.to_string(),
                    address: member.client_host.trim_start_matches('/').to_owned(),
                    partitions: topics
                        .flat_map(|topic| name_partitions(&topic.topic_name, &topic.partitions))
                        .collect(),
                });
            }
            groups.push(group);
        }
        Ok(groups)
    }

    /// Fetches all offsets that a group has committed from its coordinator.
    pub async fn fetch_committed_offsets(
        &self,
        coordinator: i32,
        group: &str,
    ) -> Result<PartitionOffsets> {
        let mut group = group_without_members(group, "");
        self.add_offsets(coordinator, &mut group).await?;
        Ok(group.committed)
    }

    async fn add_offsets(&self, coordinator: i32, group: &mut ConsumerGroup) -> Result<()> {
        let request = OffsetFetchRequest::default()
            .with_group_id(group_id(&group.name))
            .with_topics(None);
        let response = self
            .send_to_broker(coordinator, &request, FETCH_ONE_GROUP)
            .await?;
        check_group_error(&group.name, response.error_code)?;
        for topic in &response.topics {
            for one in &topic.partitions {
                check_group_error(&group.name, one.error_code)?;
                let id = TopicPartition::new(&topic.name, one.partition_index);
                add_offset(group, id, one.committed_offset, one.metadata.as_deref());
            }
        }
        Ok(())
    }

    /// Commits offsets of a group in one request.
    pub(super) async fn commit_offsets(
        &self,
        identity: &MemberIdentity,
        offsets: &PartitionOffsets,
        metadata: &OffsetMetadata,
    ) -> Result<()> {
        let request = build_commit_request(&identity.group, offsets, metadata)
            .with_member_id(identity.member_id.clone())
            .with_generation_id_or_member_epoch(identity.generation);
        let response = self
            .send_to_broker(identity.coordinator, &request, COMMIT_BY_NAME)
            .await?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions
            .try_for_each(|partition| check_group_error(&identity.group, partition.error_code))
    }
}

/// A negative offset means that the group has none.
fn add_offset(group: &mut ConsumerGroup, id: TopicPartition, offset: i64, metadata: Option<&str>) {
    if offset < 0 {
        return;
    }
    if let Some(text) = metadata.filter(|text| !text.is_empty()) {
        group.metadata.insert(id.clone(), text.to_owned());
    }
    group.committed.insert(id, offset);
}

/// Creates a group with a name and a state, but without members or offsets.
fn group_without_members(name: &str, state: &str) -> ConsumerGroup {
    ConsumerGroup {
        name: name.to_owned(),
        state: state.to_owned(),
        ..ConsumerGroup::default()
    }
}

/// Pairs each partition index with the topic's name.
pub(super) fn name_partitions(topic: &str, indexes: &[i32]) -> Vec<TopicPartition> {
    indexes
        .iter()
        .map(|index| TopicPartition::new(topic, *index))
        .collect()
}

/// Decodes the partitions in a member's assignment; none if it is empty or invalid.
pub(super) fn decode_assignment(bytes: &Bytes) -> Vec<TopicPartition> {
    let assignment: ConsumerProtocolAssignment = decode_member_data(bytes).unwrap_or_default();
    let topics = assignment.assigned_partitions.iter();
    topics
        .flat_map(|topic| name_partitions(&topic.topic, &topic.partitions))
        .collect()
}

/// Decodes a subscription or assignment of any version as version 0, which later ones only extend; `None` if invalid.
pub(super) fn decode_member_data<T: Decodable>(bytes: &Bytes) -> Option<T> {
    T::decode(&mut bytes.get(2..)?, 0).ok()
}
