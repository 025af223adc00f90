//! Sets and removes replication throttles for replica moves (KIP-73).
//!
//! A throttle has two parts: topics list the throttled replicas, and brokers have the rate. The
//! change contains both, so a plan or journal is enough to remove exactly what a run left behind.
//! List entries that others added stay, and so do rates with another value.

use std::collections::BTreeSet;

use sdtd_plan_model::{MovedPartition, ReplicationThrottle, ThrottledReplicas};

use crate::admin::{
    AlterMode, ConfigAlteration, ConfigEntry, ConfigResource, ConfigSource, KafkaClient,
    ignore_unknown_topic,
};
use crate::wire::Result;

/// The topic setting that lists the replicas whose sending is throttled.
pub const LEADER_THROTTLED_REPLICAS: &str = "leader.replication.throttled.replicas";
/// The topic setting that lists the replicas whose fetching is throttled.
pub const FOLLOWER_THROTTLED_REPLICAS: &str = "follower.replication.throttled.replicas";
/// The broker settings with the throttle rates for sending and fetching, in bytes per second.
pub const THROTTLE_RATE_KEYS: [&str; 2] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
];
/// The list entry that throttles all replicas of a topic. sdtd never sets it.
const ALL_REPLICAS: &str = "*";

/// Returns a replica in the form of Kafka's throttle settings, `PARTITION:BROKER`.
pub(super) fn throttled_replica(partition: i32, broker: i32) -> String {
    format!("{partition}:{broker}")
}

/// Returns the throttle for these moves: the replicas that send or fetch data, and their brokers.
/// Sets nothing.
pub(super) fn throttle_for_moves(rate: u64, moves: &[MovedPartition]) -> ReplicationThrottle {
    let mut throttle = ReplicationThrottle {
        rate,
        ..ReplicationThrottle::default()
    };
    for moved in moves.iter().filter(|m| m.added_brokers().count() > 0) {
        let sending = throttle.sending.entry(moved.topic.clone()).or_default();
        sending.extend(
            moved
                .from
                .iter()
                .map(|id| throttled_replica(moved.index, *id)),
        );
        throttle.brokers.extend(moved.from.iter().copied());

        let fetching = throttle.fetching.entry(moved.topic.clone()).or_default();
        fetching.extend(
            moved
                .added_brokers()
                .map(|id| throttled_replica(moved.index, id)),
        );
        throttle.brokers.extend(moved.added_brokers());
    }
    throttle
}

/// Sets the throttle's rate on its live brokers, and adds its replicas to the topics' lists. A rate
/// that somebody else has set is kept.
pub(super) async fn set_throttle(
    client: &KafkaClient,
    throttle: &ReplicationThrottle,
) -> Result<()> {
    // Set the rates first, since a listed replica is not throttled without a rate.
    let rate = throttle.rate.to_string();
    for broker in registered_brokers(client, throttle).await? {
        let changes: Vec<ConfigAlteration> = fetch_throttle_rates(client, broker)
            .await?
            .into_iter()
            .filter(|(_, found)| found.is_none())
            .map(|(key, _)| ConfigAlteration::Set(key.to_owned(), rate.clone()))
            .collect();
        alter_configs_if_any(client, &ConfigResource::Broker(broker), &changes).await?;
    }

    update_throttle_lists(client, throttle, |_, current, ours| {
        let all: BTreeSet<String> = current.union(ours).cloned().collect();
        (all != *current).then_some(all)
    })
    .await
}

/// Stops throttling the new replicas that are not in `behind`, both in the cluster and in
/// `throttle`. Idempotent.
///
/// Writes with acks=all wait for in-sync replicas, yet Kafka throttles these whenever they lag
/// (`RemoteLeaderEndPoint.shouldFollowerThrottle`). While other replicas use up the quota, they
/// would fetch nothing for seconds.
pub(super) async fn unthrottle_in_sync_replicas(
    client: &KafkaClient,
    throttle: &mut ReplicationThrottle,
    behind: &ThrottledReplicas,
) -> Result<()> {
    let mut caught_up = ReplicationThrottle::default();
    let mut rest = ThrottledReplicas::new();
    for (topic, all) in &throttle.fetching {
        let behind = behind.get(topic);
        let is_behind = |replica: &String| behind.is_some_and(|b| b.contains(replica));
        let (late, in_sync): (BTreeSet<_>, BTreeSet<_>) = all.iter().cloned().partition(is_behind);
        rest.insert(topic.clone(), late);
        if !in_sync.is_empty() {
            caught_up.fetching.insert(topic.clone(), in_sync);
        }
    }

    // The broker's response may be stale: add the lagging replicas again, so that they stay
    // throttled.
    update_throttle_lists(client, &caught_up, |topic, current, ours| {
        Some(
            current
                .difference(ours)
                .chain(&rest[topic])
                .cloned()
                .collect(),
        )
    })
    .await?;
    throttle.fetching = rest;
    Ok(())
}

/// Removes this throttle from the settings of its topics and live brokers. Throttles that others
/// have set stay.
pub(super) async fn remove_throttle(
    client: &KafkaClient,
    throttle: &ReplicationThrottle,
) -> Result<()> {
    // The broker's response may be stale: write the list even if it does not show sdtd's entries.
    update_throttle_lists(client, throttle, |_, current, ours| {
        Some(current.difference(ours).cloned().collect())
    })
    .await?;

    let sdtd_rates = throttle.earlier.iter().chain([&throttle.rate]);
    let sdtd_rates: BTreeSet<String> = sdtd_rates.map(u64::to_string).collect();
    for broker in registered_brokers(client, throttle).await? {
        let changes: Vec<ConfigAlteration> = fetch_throttle_rates(client, broker)
            .await?
            .into_iter()
            .filter(|(_, found)| found.as_ref().is_none_or(|f| f.is_one_of(&sdtd_rates)))
            .map(|(key, _)| ConfigAlteration::Delete(key.to_owned()))
            .collect();
        alter_configs_if_any(client, &ConfigResource::Broker(broker), &changes).await?;
    }
    Ok(())
}

/// Rewrites the lists of the throttle's topics. Deleted topics and lists with `*` are skipped.
///
/// `update` gets the topic, its current list and the throttle's replicas. It returns the new list,
/// or `None` to change nothing.
async fn update_throttle_lists(
    client: &KafkaClient,
    throttle: &ReplicationThrottle,
    update: impl Fn(&str, &BTreeSet<String>, &BTreeSet<String>) -> Option<BTreeSet<String>>,
) -> Result<()> {
    let topics = Vec::from_iter(throttle.topics());
    let names = topics.iter().map(|topic| topic.as_str());
    let keys = [LEADER_THROTTLED_REPLICAS, FOLLOWER_THROTTLED_REPLICAS];
    let found = client.describe_existing_topics(names, &keys).await?;

    let mut all_changes = Vec::new();
    for topic in topics {
        let resource = ConfigResource::Topic(topic.clone());
        let Some(entries) = found.get(&resource) else {
            continue;
        };

        let mut changes = Vec::new();
        for (key, all) in [
            (LEADER_THROTTLED_REPLICAS, &throttle.sending),
            (FOLLOWER_THROTTLED_REPLICAS, &throttle.fetching),
        ] {
            let Some(sdtd_replicas) = all.get(topic) else {
                continue;
            };
            let current = throttled_replicas(entries, key);
            let Some(new_list) =
                update(topic, &current, sdtd_replicas).filter(|_| !current.contains(ALL_REPLICAS))
            else {
                continue;
            };
            changes.push(if new_list.is_empty() {
                ConfigAlteration::Delete(key.to_owned())
            } else {
                let new_list: Vec<String> = new_list.into_iter().collect();
                ConfigAlteration::Set(key.to_owned(), new_list.join(","))
            });
        }

        if !changes.is_empty() {
            all_changes.push((resource, changes));
        }
    }

    let altered = client.alter_configs_of_all(&all_changes, AlterMode::Apply);
    ignore_unknown_topic(altered.await)
}

/// Returns the throttle's brokers that are registered now. A dead broker keeps its rate until a
/// later removal.
async fn registered_brokers(
    client: &KafkaClient,
    throttle: &ReplicationThrottle,
) -> Result<Vec<i32>> {
    let metadata = client.fetch_metadata_of(&[]).await?;
    let brokers = throttle.brokers.iter().copied();
    Ok(brokers
        .filter(|id| metadata.broker(*id).is_some())
        .collect())
}

/// A broker's current throttle rate, if it is revealed, and whether it is set on that broker or for
/// all.
struct CurrentThrottleRate {
    /// The rate; `None` if the broker does not reveal it (before Kafka 2.6).
    value: Option<String>,
    /// Whether the rate is set on this broker, rather than as a cluster-wide default.
    own: bool,
}

impl CurrentThrottleRate {
    /// Whether the rate is set on the broker itself and is one of these, which sdtd uses.
    fn is_one_of(&self, rates: &BTreeSet<String>) -> bool {
        self.own && self.value.as_ref().is_some_and(|v| rates.contains(v))
    }
}

/// Fetches a broker's leader and follower throttle rates, each with its key; `None` where no
/// dynamic value is set.
async fn fetch_throttle_rates(
    client: &KafkaClient,
    broker: i32,
) -> Result<Vec<(&'static str, Option<CurrentThrottleRate>)>> {
    let resource = ConfigResource::Broker(broker);
    let of = std::slice::from_ref(&resource);
    let found = client.describe_configs(of, &THROTTLE_RATE_KEYS).await?;
    let entries = found.get(&resource).map_or(&[][..], Vec::as_slice);

    let read_rate = |key: &'static str| {
        let entry = entries
            .iter()
            .find(|e| e.name == key && e.source.is_dynamic());
        let rate = entry.map(|e| CurrentThrottleRate {
            value: e.value.clone(),
            own: e.source == ConfigSource::Broker,
        });
        (key, rate)
    };
    Ok(THROTTLE_RATE_KEYS.into_iter().map(read_rate).collect())
}

async fn alter_configs_if_any(
    client: &KafkaClient,
    resource: &ConfigResource,
    changes: &[ConfigAlteration],
) -> Result<()> {
    if changes.is_empty() {
        return Ok(());
    }
    client
        .alter_configs(resource, changes, AlterMode::Apply)
        .await
}

/// Parses the `PARTITION:BROKER` entries of the throttle setting `key`; empty unless it is set on
/// the topic itself.
fn throttled_replicas(entries: &[ConfigEntry], key: &str) -> BTreeSet<String> {
    let is_topic_setting = |e: &&ConfigEntry| e.name == key && e.source == ConfigSource::Topic;
    let value = entries
        .iter()
        .find(is_topic_setting)
        .and_then(|e| e.value.as_deref());
    let parts = value.unwrap_or_default().split(',').map(str::trim);
    parts.filter(|p| !p.is_empty()).map(str::to_owned).collect()
}
