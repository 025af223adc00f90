//! How the members of a role depend on each other, and what sdtd guarantees while it restarts,
//! adds and removes them.
//!
//! - **Independent** (no section): the others go on while one restarts. Any number of members can
//!   join or leave at once.
//! - **`primary_standby`**: standby members restart first and the primary last, so that clients
//!   change over only once.
//! - **`static_quorum`**: the leader restarts last. Members join and leave one at a time, and all
//!   others know the new list before the next one does: each majority of the old list shares a
//!   member with each majority of the new one. A member is removed only while the others are a
//!   healthy majority, and never while it is the leader.
//! - **`dynamic_quorum`**: the leader restarts last. A new member gets its vote once it follows
//!   the leader, and a leaving one gives up its vote before it stops. If a member gets a new
//!   address, the list of voters has it first.
//! - **`replicated_data`**: the data of a leaving member move to the others before it stops. If
//!   the user lets several members be down at once, another one stops only while `before_next`
//!   holds.
//!
//! In all cases members restart one at a time unless the user allows more, each only after the
//! probes of `restart` hold.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::probe::{DriverAction, Probe};

/// How a role's members depend on each other. Without any section they are independent: the others
/// go on while one restarts. A process that does two jobs, such as storing data and voting, has
/// two sections.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Lifecycle {
    /// One member works, and another one takes over when it stops.
    #[serde(default)]
    pub primary_standby: Option<PrimaryStandbySpec>,
    /// Members elect a leader, and find each other by a list in their files. They join and
    /// leave one at a time. For services that read this list only when they start.
    #[serde(default)]
    pub static_quorum: Option<StaticQuorumSpec>,
    /// Members elect a leader, and the service itself keeps the list of voters.
    /// For services that change their voters while they run.
    #[serde(default)]
    pub dynamic_quorum: Option<DynamicQuorumSpec>,
    /// Members have replicas of each other's data. The map can be empty.
    #[serde(default)]
    pub replicated_data: Option<ReplicatedDataSpec>,
}

/// Members of which one works while the others are ready to take over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PrimaryStandbySpec {
    /// The probe that holds only for the member that works now. That one restarts last.
    pub primary: Probe,
}

/// A quorum whose members are listed in each other's files.
/// For services that can't change that list while they run. The leader restarts last.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StaticQuorumSpec {
    /// How to ask a member whether it is the leader or a follower.
    pub state: QuorumStateSpec,
    /// Probes that must hold for a new member before the others restart with the new list.
    /// Required if the role has `scale`.
    #[serde(default)]
    pub joined: Vec<Probe>,
    /// The same for the second member: it can't follow before the first one knows it, so
    /// this can only be that it answers. Required if the role has `scale`.
    #[serde(default)]
    pub second_joined: Vec<Probe>,
    /// Probes that must hold for the last remaining member before it restarts alone.
    #[serde(default)]
    pub alone_ready: Vec<Probe>,
}

/// How to ask the member of a static quorum for its state, and what it answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct QuorumStateSpec {
    /// The probe that asks a member for its state; the captured value is one of the values below.
    pub probe: Probe,
    /// The value of a leader, such as `leader`.
    pub leader: String,
    /// The value of a follower, such as `follower`.
    pub follower: String,
    /// The value of a single member without others, such as `standalone`; leave it out if
    /// that one is a leader too.
    #[serde(default)]
    pub alone: Option<String>,
    /// The probe that asks the leader for the number of followers in sync. Without it,
    /// followers count as in sync.
    #[serde(default)]
    pub synced: Option<Probe>,
}

/// A quorum whose voters a driver adds and removes. The leader restarts last.
/// For services that keep their own list of voters and can change it while they run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DynamicQuorumSpec {
    /// The probe that holds only for the leader.
    pub leader: Probe,
    /// The driver action that adds and removes voters.
    pub voters: DriverAction,
    /// Probes that must hold for a new member before it gets its vote.
    pub joined: Vec<Probe>,
}

/// Members that have replicas of each other's data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReplicatedDataSpec {
    /// The probe that holds for the member that restarts last, for services in which one member
    /// coordinates the others. Leave it out if `dynamic_quorum` names the leader.
    #[serde(default)]
    pub leader: Option<Probe>,
    /// The driver action that moves data to new members and away from leaving ones, for
    /// services that do not do that themselves.
    #[serde(default)]
    pub moves: Option<DriverAction>,
    /// Probes that replace `before` of `restart` if the user accepts missing replicas
    /// (`--min-isr-only`): all data are still writable without the instance. For services that
    /// accept writes before all replicas are in sync.
    #[serde(default)]
    pub before_if_writable: Option<Vec<Probe>>,
    /// The probe that must hold before another instance stops while some are down already
    /// (`--max-unavailable`), for services that know which members have replicas of the same data.
    #[serde(default)]
    pub before_next: Option<Probe>,
    /// What a driver does once all instances were restarted, for services whose load stays
    /// where it moved meanwhile.
    #[serde(default)]
    pub after_restart: Option<AfterRestartAction>,
}

/// A driver action that runs after a role's restart, such as electing the preferred leaders.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AfterRestartAction {
    /// The driver action.
    pub action: DriverAction,
    /// A description for the plan, such as `elect the preferred leader of each partition`.
    pub text: String,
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
    pub fn after_restart(&self) -> Option<&AfterRestartAction> {
        self.replicated_data.as_ref()?.after_restart.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what is asked of the member that restarts last, as text.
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
