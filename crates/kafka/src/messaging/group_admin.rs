//! Describes the consumer groups of a broker, of both protocols: classic and KIP-848.

use std::collections::BTreeMap;

use bytes::Bytes;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerProtocolAssignment, DescribeGroupsRequest, GroupId,
    ListGroupsRequest, OffsetFetchRequest,
};
use kafka_protocol::protocol::Decodable;
use tracing::debug;

use sdtd_driver::messaging::{ConsumerGroup, GroupMember, TopicPartition};

use super::client::MessagingClient;
use crate::admin::{GroupOffsets, add_offset, check_group_error, group_id};
use crate::wire::response_body::decode_response;
use crate::wire::{Result, check_error_code};

/// The protocol type of consumers, and also the type of groups that use KIP-848.
pub(super) const CONSUMER_PROTOCOL: &str = "consumer";
/// The type of Kafka Streams' own groups (KIP-1071). Their offsets are read, but not their members.
const STREAMS_PROTOCOL: &str = "streams";
/// The first version of `OffsetFetch` that asks for several groups (KIP-709, Kafka 3.0).
const FETCH_MANY_GROUPS_VERSION: i16 = 8;
const GROUPS_PER_REQUEST: usize = 1000;

impl MessagingClient {
    /// Fetches all consumer groups that a broker coordinates, with their members and committed
    /// offsets.
    pub async fn describe_groups(&self, broker: i32) -> Result<Vec<ConsumerGroup>> {
        let listed = self
            .send_to_broker(broker, &ListGroupsRequest::default(), i16::MAX)
            .await?;
        check_error_code("its consumer groups", listed.error_code, None)?;

        // Each protocol has its own request for members. An empty group needs none.
        let mut groups = Vec::new();
        let mut classic = Vec::new();
        let mut incremental = Vec::new();
        for group in listed.groups {
            if !["", CONSUMER_PROTOCOL, STREAMS_PROTOCOL].contains(&group.protocol_type.as_str()) {
                continue;
            }
            if group.group_state.as_str() == "Empty"
                || group.protocol_type.as_str() == STREAMS_PROTOCOL
            {
                groups.push(group_without_members(&group.group_id, &group.group_state));
            } else if group.group_type.eq_ignore_ascii_case(CONSUMER_PROTOCOL) {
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

        for chunk in groups.chunks_mut(GROUPS_PER_REQUEST) {
            match self.add_offsets_of_many(broker, chunk).await {
                // Probably a broker too old for batched `OffsetFetch`. Any other error recurs
                // below.
                Err(error) if !error.is_retriable() => {
                    debug!(broker, %error, "fetching the offsets of each group by itself");
                    for group in chunk {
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
            .send_to_broker(broker, &request, FETCH_MANY_GROUPS_VERSION)
            .await?;

        let by_group: BTreeMap<&str, _> = response
            .groups
            .iter()
            .map(|fetched| (fetched.group_id.as_str(), fetched))
            .collect();
        for group in groups {
            let Some(fetched) = by_group.get(group.name.as_str()) else {
                self.add_offsets(broker, group).await?;
                continue;
            };
            check_group_error(&group.name, fetched.error_code)?;
            for topic in &fetched.topics {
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
        }
        Ok(())
    }

    /// Fetches state and members of groups with the classic protocol; leaves out groups that the
    /// broker refuses.
    async fn describe_classic_groups(
        &self,
        broker: i32,
        ids: Vec<GroupId>,
    ) -> Result<Vec<ConsumerGroup>> {
        let request = DescribeGroupsRequest::default().with_groups(ids);
        let response = self.send_to_broker(broker, &request, i16::MAX).await?;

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

    /// Fetches state and members of groups with the protocol of KIP-848; leaves out groups that the
    /// broker refuses.
    async fn describe_incremental_groups(
        &self,
        broker: i32,
        ids: Vec<GroupId>,
    ) -> Result<Vec<ConsumerGroup>> {
        let request = ConsumerGroupDescribeRequest::default().with_group_ids(ids);
        let response = self.send_to_broker(broker, &request, i16::MAX).await?;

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
}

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

/// Decodes a subscription or assignment of any version as version 0, which later ones only extend;
/// `None` if invalid.
pub(super) fn decode_member_data<T: Decodable>(bytes: &Bytes) -> Option<T> {
    decode_response(Bytes::copy_from_slice(bytes.get(2..)?), 0).ok()
}
