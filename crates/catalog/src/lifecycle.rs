//! How the members of a role depend on each other, and what sdtd guarantees while it restarts,
//! adds and removes them.
//!
//! - **Independent** (no section): the other members keep serving while one restarts. Any number of
//!   members can join or leave concurrently.
//! - **`primary_standby`**: standby members restart first and the primary last, so that clients
//!   fail over only once.
//! - **`static_quorum`**: the leader restarts last. Members join and leave one at a time, and all
//!   members have the new member list before the next change, so that every majority of the old
//!   list overlaps every majority of the new list. A member is removed only while the others are a
//!   healthy majority, and never while it is the leader.
//! - **`dynamic_quorum`**: the leader restarts last. A new member becomes a voter once it follows
//!   the leader, and a leaving member is removed from the voters before it stops. If a member gets
//!   a new address, the voter list is updated first.
//! - **`replicated_data`**: the data of a leaving member move to the others before it stops. If the
//!   user allows several members to be down at the same time, each further member stops only while
//!   `before_next` holds.
//!
//! In all cases members restart one at a time unless the user allows more, each only after the
//! probes of `restart` hold.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::probe::{DriverAction, Probe};

/// How a role's members depend on each other. Without any section the members are independent: the
/// other members keep serving while one member restarts. A process with two functions, such as
/// storing data and voting, has two sections.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Lifecycle {
    /// One member is the primary, and a standby takes over when the primary stops (failover).
    #[serde(default)]
    pub primary_standby: Option<PrimaryStandbySpec>,
    /// Members elect a leader, and find each other by a member list in their files. Members join
    /// and leave one at a time. For services that read this list only at startup.
    #[serde(default)]
    pub static_quorum: Option<StaticQuorumSpec>,
    /// Members elect a leader, and the service itself keeps the list of voters. For services that
    /// change their voters at runtime.
    #[serde(default)]
    pub dynamic_quorum: Option<DynamicQuorumSpec>,
    /// Members have replicas of each other's data. The map can be empty.
    #[serde(default)]
    pub replicated_data: Option<ReplicatedDataSpec>,
}

/// A primary member, and standby members that are ready to take over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PrimaryStandbySpec {
    /// The probe that holds only for the current primary. The primary restarts last.
    pub primary: Probe,
}

/// A quorum whose members are listed in each other's files. For services that can't change that
/// list at runtime. The leader restarts last.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StaticQuorumSpec {
    /// How to query whether a member is the leader or a follower.
    pub state: QuorumStateSpec,
    /// Probes that must hold for a new member before the other members restart with the new list.
    /// Required if the role has `scale`.
    #[serde(default)]
    pub joined: Vec<Probe>,
    /// Like `joined`, for the second member. That member can't become a follower before the first
    /// member knows it, so these probes can only check that it responds. Required if the role has
    /// `scale`.
    #[serde(default)]
    pub second_joined: Vec<Probe>,
    /// Probes that must hold for the last remaining member before it restarts alone.
    #[serde(default)]
    pub alone_ready: Vec<Probe>,
}

/// How to query the state of a static quorum's member, and the possible responses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct QuorumStateSpec {
    /// The probe that queries a member's state; the captured value equals `leader`, `follower` or
    /// `alone`.
    pub probe: Probe,
    /// The state that a leader reports, such as `leader`.
    pub leader: String,
    /// The state that a follower reports, such as `follower`.
    pub follower: String,
    /// The state that a role's only member reports, such as `standalone`. Omit this key if such a
    /// member reports that it is the leader.
    #[serde(default)]
    pub alone: Option<String>,
    /// The probe that queries the leader for the number of in-sync followers. Without this key, all
    /// followers count as in sync.
    #[serde(default)]
    pub synced: Option<Probe>,
}

/// A quorum whose voters a driver adds and removes. The leader restarts last. For services that
/// keep their own list of voters and can change it at runtime.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DynamicQuorumSpec {
    /// The probe that holds only for the leader.
    pub leader: Probe,
    /// The driver action that adds and removes voters.
    pub voters: DriverAction,
    /// Probes that must hold for a new member before it becomes a voter.
    pub joined: Vec<Probe>,
}

/// Members that have replicas of each other's data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReplicatedDataSpec {
    /// The probe that holds for the member that restarts last, for services in which one member
    /// coordinates the others. Omit this key if `dynamic_quorum` names the leader.
    #[serde(default)]
    pub leader: Option<Probe>,
    /// The driver action that moves data to new members and away from leaving members, for services
    /// that do not move the data themselves.
    #[serde(default)]
    pub moves: Option<DriverAction>,
    /// Probes that replace `before` of `restart` if the user accepts missing replicas
    /// (`--min-isr-only`). These probes check that all data are still writable without the
    /// instance. For services that accept writes before all replicas are in sync.
    #[serde(default)]
    pub before_if_writable: Option<Vec<Probe>>,
    /// The probe that must hold before another instance stops while some instances are already down
    /// (`--max-unavailable`), for services that know which members have replicas of the same data.
    #[serde(default)]
    pub before_next: Option<Probe>,
    /// The driver action that elects the preferred leader of each partition after all instances
    /// were restarted, for services whose load does not move back by itself.
    #[serde(default)]
    pub after_restart: Option<DriverAction>,
}

impl Lifecycle {
    /// Returns the probe that finds the member to restart last, such as a leader.
    /// `None` means that the order does not matter.
    #[must_use]
    pub fn restarted_last(&self) -> Option<Probe> {
        if let Some(spec) = &self.primary_standby {
            return Some(spec.primary.clone());
        }
        if self.static_quorum.is_some() {
            return Some(Probe::QuorumLeader);
        }
        if let Some(spec) = &self.dynamic_quorum {
            return Some(spec.leader.clone());
        }
        self.replicated_data.as_ref()?.leader.clone()
    }

    /// Returns how members report their state, if the role has a static quorum.
    #[must_use]
    pub fn quorum_state(&self) -> Option<&QuorumStateSpec> {
        self.static_quorum.as_ref().map(|quorum| &quorum.state)
    }

    /// Returns the probes that replace `restart.before` with `--min-isr-only`, if there are any.
    #[must_use]
    pub fn before_if_writable(&self) -> Option<&[Probe]> {
        let data = self.replicated_data.as_ref()?;
        data.before_if_writable.as_deref()
    }

    /// Returns the probe that must hold before another instance stops while some are down.
    #[must_use]
    pub fn before_next(&self) -> Option<&Probe> {
        self.replicated_data.as_ref()?.before_next.as_ref()
    }

    /// Returns what a driver does once all instances were restarted; `None` if nothing.
    #[must_use]
    pub fn after_restart(&self) -> Option<&DriverAction> {
        self.replicated_data.as_ref()?.after_restart.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses a lifecycle, and returns the probe that finds the member to restart last, as text.
    fn restarted_last(text: &str) -> Option<String> {
        let lifecycle: Lifecycle = serde_yaml::from_str(text).unwrap();
        lifecycle.restarted_last().map(|probe| probe.to_string())
    }

    #[test]
    fn the_leader_of_each_lifecycle_restarts_last() {
        let port = Some("port a".to_owned());
        assert_eq!(restarted_last("{}"), None);
        assert_eq!(restarted_last("{ replicated_data: {} }"), None);
        for text in [
            "{ primary_standby: { primary: { tcp: a } } }",
            "{ dynamic_quorum: { leader: { tcp: a }, voters: store/voters, joined: [] } }",
            "{ replicated_data: { leader: { tcp: a } } }",
        ] {
            assert_eq!(restarted_last(text), port, "{text}");
        }
        let text = "{ static_quorum: { state: { probe: { tcp: a }, leader: l, follower: f } } }";
        assert_eq!(restarted_last(text).as_deref(), Some("is the leader"));
    }
}
