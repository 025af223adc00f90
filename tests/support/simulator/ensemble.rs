//! A model of ZooKeeper's leader election, based on the member list that each server was started
//! with.

use std::collections::BTreeMap;

use sdtd_model::id::HostName;

/// The running members, each with its view of the ensemble.
pub type EnsembleViews = BTreeMap<HostName, EnsembleView>;

/// One member's view of the ensemble, including itself. With an empty list it is standalone.
#[derive(Debug, Clone, Default)]
pub struct EnsembleView {
    /// The member's own server id.
    pub number: Option<u32>,
    /// The host of each server id.
    pub list: BTreeMap<u32, HostName>,
}

impl EnsembleView {
    fn majority(&self) -> usize {
        self.list.len() / 2 + 1
    }

    /// Whether this member counts the other's votes, which carry a server id.
    fn counts_votes_of(&self, other: &EnsembleView) -> bool {
        other.number.is_some_and(|n| self.list.contains_key(&n))
    }

    /// Whether this member can connect to the other host, as a follower must.
    fn can_reach(&self, other: &HostName) -> bool {
        self.list.values().any(|host| host == other)
    }
}

/// Whether a member would accept this leader, regardless of the others.
fn accepts(lists: &EnsembleViews, member: &HostName, leader: &HostName) -> bool {
    lists
        .get(member)
        .is_some_and(|view| member == leader || view.can_reach(leader))
}

/// Returns the running hosts for each server id in a member's list.
fn voters<'a>(
    lists: &'a EnsembleViews,
    member: &'a EnsembleView,
) -> impl Iterator<Item = Vec<&'a HostName>> {
    let under = |number: &u32| {
        let all = lists.iter();
        all.filter(|(_, view)| view.number == Some(*number))
            .map(|(host, _)| host)
            .collect()
    };
    member.list.keys().map(under)
}

/// Whether a majority of a member's list would accept it as the leader.
fn may_lead(lists: &EnsembleViews, member: &HostName) -> bool {
    let view = &lists[member];
    let follow = |same: &Vec<&HostName>| same.iter().any(|other| accepts(lists, other, member));
    view.list.is_empty() || voters(lists, view).filter(follow).count() >= view.majority()
}

/// Finds a split brain: two members that can both lead, and either ignore each other's votes or
/// have the same id.
pub fn find_split_brain(lists: &EnsembleViews) -> Option<(HostName, HostName)> {
    for (member, view) in lists {
        for (other, other_view) in lists.iter().filter(|(other, _)| *other > member) {
            let same = view.number.is_some() && view.number == other_view.number;
            let strangers = !view.counts_votes_of(other_view) && !other_view.counts_votes_of(view);
            // A standalone server can lead; a member that needs it for a majority can't.
            if (same || strangers) && may_lead(lists, member) && may_lead(lists, other) {
                return Some((member.clone(), other.clone()));
            }
        }
    }
    None
}

/// Returns the leader: the current one if it can still lead, otherwise the last member that can.
pub fn leader(lists: &EnsembleViews, current: Option<&HostName>) -> Option<HostName> {
    let may = |member: &&HostName| lists.contains_key(*member) && may_lead(lists, member);
    let incumbent = current.filter(may);
    incumbent.or_else(|| lists.keys().rfind(may)).cloned()
}

/// Whether a member follows the leader, which requires a majority of the member's list. If the
/// leader has a quorum without the member, the election is over and the member's own vote does not
/// count (`FastLeaderElection`).
pub fn follows(lists: &EnsembleViews, member: &HostName, leader: &HostName) -> bool {
    let Some(view) = lists.get(member) else {
        return false;
    };
    let mut without = lists.clone();
    without.remove(member);
    let is_election_over = without.contains_key(leader) && may_lead(&without, leader);
    let counts = |same: &Vec<&HostName>| {
        let mut same = same
            .iter()
            .filter(|other| !is_election_over || **other != member);
        same.any(|other| accepts(lists, other, leader))
    };
    let with_it = voters(lists, view).filter(counts).count();
    member != leader && view.can_reach(leader) && with_it >= view.majority()
}
