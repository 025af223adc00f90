//! Membership in a consumer group by the classic protocol, with the `range` assignor that all
//! common clients offer.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, HeartbeatRequest, JoinGroupRequest,
    LeaveGroupRequest, SyncGroupRequest, consumer_protocol_assignment,
};
use kafka_protocol::protocol::Encodable;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::debug;

use sdtd_driver::messaging::{ConsumerGroup, OffsetMetadata, PartitionOffsets};
use sdtd_model::StopSignal;

use super::client::{MessagingClient, RETRY_PAUSE, retry_temporary_errors};
use super::group_admin::{CONSUMER_PROTOCOL, decode_assignment, decode_member_data};
use crate::admin::{GroupOffsets, MemberIdentity, check_group_error};
use crate::wire::{BrokerError, Result, to_str_bytes, topic_name};

/// How long the coordinator keeps a member that sends no heartbeat.
const SESSION_TIMEOUT_MS: i32 = 10_000;
/// How long a rebalance may take. It waits for members that died, whose sessions last 45 s by
/// default (KIP-735).
const REBALANCE_TIMEOUT_MS: u16 = 60_000;
/// How often a member sends a heartbeat, and commits offsets that have changed.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The version of subscriptions and assignments; groups that migrate to KIP-848 need at least this
/// one.
const MEMBER_DATA_VERSION: i16 = 3;
// Versions that Kafka 2.7 to 4 all support.
const JOIN_VERSION: i16 = 5;
const SYNC_VERSION: i16 = 3;
const LEAVE_VERSION: i16 = 2;
/// The error codes with which a healthy coordinator tells a member to rejoin.
const REJOIN_CODES: [ResponseError; 4] = [
    ResponseError::MemberIdRequired,
    ResponseError::RebalanceInProgress,
    ResponseError::UnknownMemberId,
    ResponseError::IllegalGeneration,
];

/// Whether joining a group may succeed later, after it failed with this error.
pub(super) fn is_temporary(error: &BrokerError) -> bool {
    error.is_retriable() || error.is_refused_only_with(&REJOIN_CODES)
}

/// The indexes of a member's partitions, each with the group's committed offset if it has one.
pub(super) type AssignedOffsets = BTreeMap<i32, Option<i64>>;

/// The offsets up to which messages were delivered, with the metadata to commit beside them.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Delivered {
    pub offsets: PartitionOffsets,
    pub metadata: OffsetMetadata,
}

/// A consumer's membership in a group. While it lasts, a task sends heartbeats and commits
/// delivered offsets.
pub(super) struct GroupMembership {
    client: MessagingClient,
    identity: MemberIdentity,
    delivered: watch::Sender<Delivered>,
    heartbeats: JoinSet<Result<()>>,
    /// Set by the heartbeat task when the group begins a rebalance.
    rebalance: StopSignal,
}

impl GroupMembership {
    /// Prepares the membership in a group, without joining it yet.
    pub fn new(client: &MessagingClient, group: &str) -> Self {
        Self {
            client: client.clone(),
            identity: MemberIdentity::outside_group(group, -1),
            delivered: watch::Sender::default(),
            heartbeats: JoinSet::new(),
            rebalance: StopSignal::default(),
        }
    }

    /// Joins the group, starts heartbeats and returns the assignment with the metadata of its
    /// offsets; fails if no coordinator works for `timeout`.
    pub async fn join(
        &mut self,
        topic: &str,
        timeout: Duration,
    ) -> Result<(AssignedOffsets, OffsetMetadata)> {
        let mut last_contact = Instant::now();
        let mut rejoins = 0;
        loop {
            match self.try_join(topic).await {
                Ok(assigned) => {
                    self.rebalance = StopSignal::default();
                    self.heartbeats.spawn(send_heartbeats(
                        self.client.clone(),
                        self.identity.clone(),
                        self.delivered.subscribe(),
                        self.rebalance.clone(),
                    ));
                    return Ok(assigned);
                }
                // Limit the rejoins: a coordinator that can't store the group would request them
                // forever.
                Err(error) if error.is_refused_only_with(&REJOIN_CODES) && rejoins < 3 => {
                    debug!(%error, "the coordinator asks to join the group again");
                    last_contact = Instant::now();
                    rejoins += 1;
                }
                Err(error) if is_temporary(&error) && last_contact.elapsed() < timeout => {
                    debug!(%error, "trying again to join the group");
                }
                Err(error) => return Err(error),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Sends one `JoinGroup` and one `SyncGroup` request, and computes the assignment if this
    /// member is the group leader. Returns this member's partitions with their committed offsets.
    async fn try_join(&mut self, topic: &str) -> Result<(AssignedOffsets, OffsetMetadata)> {
        let group = self.identity.group.clone();
        let coordinator = self.client.find_coordinator(&group).await?;

        // Send a quick request first, so that a frozen coordinator is detected without waiting for
        // the long rebalance timeout.
        self.client
            .fetch_committed_offsets(coordinator, &group)
            .await?;
        self.identity.coordinator = coordinator;

        let rebalance_client = self.client.with_own_connections(
            Duration::from_millis(REBALANCE_TIMEOUT_MS.into()) + HEARTBEAT_INTERVAL,
        );
        let subscription =
            ConsumerProtocolSubscription::default().with_topics(vec![to_str_bytes(topic)]);
        let assignor = JoinGroupRequestProtocol::default()
            .with_name(to_str_bytes("range"))
            .with_metadata(encode_member_data(&subscription)?);
        let request = JoinGroupRequest::default()
            .with_group_id(group.clone())
            .with_member_id(self.identity.member_id.clone())
            .with_session_timeout_ms(SESSION_TIMEOUT_MS)
            .with_rebalance_timeout_ms(REBALANCE_TIMEOUT_MS.into())
            .with_protocol_type(to_str_bytes(CONSUMER_PROTOCOL))
            .with_protocols(vec![assignor]);
        let joined = rebalance_client
            .send_to_broker(coordinator, &request, JOIN_VERSION)
            .await?;

        match ResponseError::try_from_code(joined.error_code) {
            None | Some(ResponseError::MemberIdRequired) => {
                self.identity.member_id = joined.member_id
            }
            Some(ResponseError::UnknownMemberId) => self.identity.member_id = Default::default(),
            Some(_) => {}
        }
        check_group_error(&group, joined.error_code)?;
        self.identity.generation = joined.generation_id;

        let request = SyncGroupRequest::default()
            .with_group_id(group.clone())
            .with_member_id(self.identity.member_id.clone())
            .with_generation_id(joined.generation_id)
            .with_assignments(self.assign_partitions(joined.members).await?);
        let synced = rebalance_client
            .send_to_broker(coordinator, &request, SYNC_VERSION)
            .await?;
        check_group_error(&group, synced.error_code)?;

        let mut stored = ConsumerGroup {
            name: group.to_string(),
            ..ConsumerGroup::default()
        };
        self.client.add_offsets(coordinator, &mut stored).await?;
        let assigned = decode_assignment(&synced.assignment)
            .into_iter()
            .filter(|id| id.topic == topic);
        let offsets = assigned.map(|id| (id.partition, stored.committed.get(&id).copied()));
        Ok((offsets.collect(), stored.metadata))
    }

    /// Fetches all topics, and divides each topic's partitions into ranges for its subscribers.
    /// Only the group leader receives `members`; for other members the result is empty.
    async fn assign_partitions(
        &self,
        mut members: Vec<JoinGroupResponseMember>,
    ) -> Result<Vec<SyncGroupRequestAssignment>> {
        if members.is_empty() {
            return Ok(Vec::new());
        }

        members.sort_by(|a, b| a.member_id.cmp(&b.member_id));
        let subscriptions: Vec<ConsumerProtocolSubscription> = members
            .iter()
            .map(|member| decode_member_data(&member.metadata).unwrap_or_default())
            .collect();

        let mut assignments = vec![ConsumerProtocolAssignment::default(); members.len()];
        for topic in self.client.fetch_metadata(None).await?.topics {
            let name = topic_name(&topic.name);
            let subscribers: Vec<usize> = (0..members.len())
                .filter(|member| subscriptions[*member].topics.contains(&name.0))
                .collect();
            let mut unassigned = topic.partitions.iter().map(|partition| partition.index);
            for (index, member) in subscribers.iter().enumerate() {
                let count = unassigned.len().div_ceil(subscribers.len() - index);
                let share = consumer_protocol_assignment::TopicPartition::default()
                    .with_topic(name.clone())
                    .with_partitions(unassigned.by_ref().take(count).collect());
                assignments[*member].assigned_partitions.push(share);
            }
        }

        let encoded = members
            .into_iter()
            .zip(assignments)
            .map(|(member, assignment)| {
                Ok(SyncGroupRequestAssignment::default()
                    .with_member_id(member.member_id)
                    .with_assignment(encode_member_data(&assignment)?))
            });
        encoded.collect()
    }

    /// Records the offsets up to which messages were delivered; the heartbeat task commits them.
    pub fn mark_delivered(&self, more: Delivered) {
        self.delivered.send_modify(|delivered| {
            delivered.offsets.extend(more.offsets);
            delivered.metadata.extend(more.metadata);
        });
    }

    /// Whether the member must join again, because a rebalance has begun or its heartbeats have
    /// failed.
    pub fn has_lost_assignment(&mut self) -> bool {
        if self.rebalance.is_cancelled() {
            return true;
        }
        let ended = self.heartbeats.try_join_next();
        if let Some(Ok(Err(error))) = &ended {
            debug!(%error, "the heartbeats have failed");
        }
        ended.is_some()
    }

    /// Stops the heartbeats and commits the delivered offsets, retrying temporary errors for
    /// `timeout`.
    pub async fn release_assignment(&mut self, timeout: Duration) -> Result<()> {
        self.heartbeats.shutdown().await;
        let Delivered { offsets, metadata } = self.delivered.send_replace(Delivered::default());
        if offsets.is_empty() {
            return Ok(());
        }

        retry_temporary_errors("commit the last offsets", timeout, || async {
            let identity = MemberIdentity {
                coordinator: self.client.find_coordinator(&self.identity.group).await?,
                ..self.identity.clone()
            };
            self.client
                .commit_offsets(&identity, &offsets, &metadata)
                .await
        })
        .await
    }

    /// Leaves the group. Errors are ignored, since the coordinator also removes a member whose
    /// session expires.
    pub async fn leave(self) {
        let request = LeaveGroupRequest::default()
            .with_group_id(self.identity.group)
            .with_member_id(self.identity.member_id);
        let coordinator = self.identity.coordinator;
        if let Err(error) = self
            .client
            .send_to_broker(coordinator, &request, LEAVE_VERSION)
            .await
        {
            debug!(%error, "could not leave the group");
        }
    }
}

/// Sends a heartbeat and commits changed offsets every second, until a request fails. Sets
/// `rebalance` when a rebalance begins.
async fn send_heartbeats(
    client: MessagingClient,
    identity: MemberIdentity,
    delivered: watch::Receiver<Delivered>,
    rebalance: StopSignal,
) -> Result<()> {
    let request = HeartbeatRequest::default()
        .with_group_id(identity.group.clone())
        .with_member_id(identity.member_id.clone())
        .with_generation_id(identity.generation);
    let mut committed = Delivered::default();
    loop {
        tokio::time::sleep(HEARTBEAT_INTERVAL).await;
        let response = client
            .send_to_broker(identity.coordinator, &request, i16::MAX)
            .await?;
        if response.error_code == ResponseError::RebalanceInProgress.code() {
            // Keep sending heartbeats: a slow sink may need longer than the session timeout to
            // deliver its messages.
            rebalance.cancel();
            continue;
        }
        check_group_error(&identity.group, response.error_code)?;

        let latest = delivered.borrow().clone();
        if latest != committed {
            client
                .commit_offsets(&identity, &latest.offsets, &latest.metadata)
                .await?;
            committed = latest;
        }
    }
}

/// Encodes a subscription or an assignment, preceded by its version.
fn encode_member_data(data: &impl Encodable) -> Result<Bytes> {
    let mut bytes = BytesMut::new();
    bytes.put_i16(MEMBER_DATA_VERSION);
    data.encode(&mut bytes, MEMBER_DATA_VERSION)
        .map_err(|error| BrokerError::Exchange(error.to_string()))?;
    Ok(bytes.freeze())
}
