//! Decides what the hosts' claims about the cluster are worth. One host is not believed.
//!
//! Every host keeps a copy of the cluster's state. A copy may be outdated, ahead of the others after
//! an interrupted run, or forged by root on that host. So whatever a host says about more than
//! itself goes through [`Majority::decide`]:
//!
//! 1. The hosts of the inventory vote. Hosts that have left it, or were replaced, do not.
//! 2. A host without the state in question, such as a new host, is not counted.
//! 3. A host that is off is counted, since it may know better than those that respond.
//! 4. A value is agreed if more than half of the counted hosts have it. It is also agreed if all
//!    voters have it, and more than half of the inventory's hosts respond.
//!
//! A minority can be ignored, because a run acts on new state only after all reachable hosts have
//! that state (`operations/schedule.rs`).

use sdtd_facts::{Facts, HostFacts};
use sdtd_inventory::{Cluster, Host};
use sdtd_model::id::HostName;

use crate::hosts::paths::HostPaths;

use super::files::StateFile;

/// The result of a vote.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict<T> {
    Agreed(T),
    /// No value has a majority. These are the distinct values, in the order of their first vote.
    Open(Vec<T>),
}

impl<T> Verdict<T> {
    /// Returns the agreed value.
    pub(super) fn agreed(self) -> Option<T> {
        match self {
            Self::Agreed(value) => Some(value),
            Self::Open(_) => None,
        }
    }

    /// Returns the agreed value, or the only value that was voted for.
    pub(super) fn uncontested(self) -> Option<T> {
        match self {
            Self::Agreed(value) => Some(value),
            Self::Open(mut values) => values.pop().filter(|_| values.is_empty()),
        }
    }
}

/// The numbers of hosts that decide whether a value has a majority.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Majority {
    voters: usize,
    /// The hosts that respond, with or without a vote.
    pub(super) present: usize,
    /// The hosts that are off.
    pub(super) absent: usize,
}

impl Majority {
    /// Counts at most one vote of each voter. A voter that abstains helps no value to a majority.
    pub(super) fn decide<T: PartialEq>(self, votes: impl IntoIterator<Item = T>) -> Verdict<T> {
        let mut counts: Vec<(T, usize)> = Vec::new();
        for vote in votes {
            match counts.iter_mut().find(|(value, _)| *value == vote) {
                Some((_, count)) => *count += 1,
                None => counts.push((vote, 1)),
            }
        }

        let Self {
            voters,
            present,
            absent,
        } = self;
        let winner = counts.iter().position(|&(_, count)| {
            count * 2 > voters + absent || (count == voters && present > absent)
        });
        match winner {
            Some(index) => Verdict::Agreed(counts.swap_remove(index).0),
            None => Verdict::Open(counts.into_iter().map(|(value, _)| value).collect()),
        }
    }

    /// Whether the voters agree that a claim is true.
    pub(super) fn confirms(self, votes: impl IntoIterator<Item = bool>) -> bool {
        self.decide(votes) == Verdict::Agreed(true)
    }

    /// Whether the voters agree that a claim is false.
    pub(super) fn refutes(self, votes: impl IntoIterator<Item = bool>) -> bool {
        self.decide(votes) == Verdict::Agreed(false)
    }
}

/// The hosts that count in a vote.
pub(super) struct Electorate<'a> {
    pub(super) cluster: &'a Cluster,
    /// The hosts that vote, sorted by name.
    pub(super) voters: Vec<(&'a Host, &'a HostFacts)>,
    pub(super) majority: Majority,
}

impl<'a> Electorate<'a> {
    /// Creates the electorate of those hosts that keep the state in question.
    pub(super) fn new(
        cluster: &'a Cluster,
        facts: &'a Facts,
        has_state: impl Fn(&Host, &HostFacts) -> bool,
    ) -> Self {
        let (mut voters, mut majority) = (Vec::new(), Majority::default());
        for (name, host) in cluster.listed_hosts() {
            match facts.get(name) {
                _ if cluster.replaced.contains_key(name) => {}
                Some(own) => {
                    majority.present += 1;
                    voters.extend(has_state(host, own).then_some((host, own)));
                }
                None => majority.absent += 1,
            }
        }
        voters.sort_by_key(|&(host, _)| &host.name);
        majority.voters = voters.len();
        Self {
            cluster,
            voters,
            majority,
        }
    }

    /// Creates the electorate of the hosts that have a record.
    pub(super) fn of_members(cluster: &'a Cluster, facts: &'a Facts) -> Self {
        Self::new(cluster, facts, |_, own| own.record.is_some())
    }

    pub(super) fn names(&self) -> Vec<HostName> {
        self.voters
            .iter()
            .map(|(host, _)| host.name.clone())
            .collect()
    }

    /// Asks each voter for its vote. A voter abstains with `None`.
    pub(super) fn poll<T: PartialEq>(
        &self,
        vote_of: impl Fn(&'a Host, &'a HostFacts) -> Option<T>,
    ) -> Verdict<T> {
        let voters = self.voters.iter();
        (self.majority).decide(voters.filter_map(|&(host, own)| vote_of(host, own)))
    }

    /// Returns the text of a file on each voter; `None` where it is missing.
    pub(super) fn texts_of<T: StateFile>(&self) -> impl Iterator<Item = Option<&'a str>> {
        let voters = self.voters.iter();
        voters.map(|(host, own)| T::text_on(&HostPaths::new(self.cluster, host), own))
    }

    /// Returns a file's content on each voter; `None` where it is missing or damaged.
    pub(super) fn read_files<T: StateFile>(&self) -> Vec<Option<T>> {
        self.texts_of::<T>().map(|text| T::parse(text?)).collect()
    }

    /// Returns the content that most voters have in a file.
    pub(super) fn agree_on_file<T: StateFile + PartialEq>(&self) -> Option<T> {
        self.majority.decide(self.read_files()).agreed().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner::assumed_facts;
    use crate::tests::setup::load_with_service;

    /// Decides with a character for each host: a vote, `-` for a host that is off, or `.` for a
    /// host without state.
    fn decide(hosts: &str) -> Option<char> {
        let names = (0..hosts.len()).map(|n| format!("h{n}: 10.0.0.{}", n + 1));
        let names = names.collect::<Vec<_>>().join(", ");
        let text = format!("{{ cluster: c, hosts: {{ {names} }}, services: {{ log: {{}} }} }}");
        let descriptor = "{ title: Log, versions: { '1': {} }, \
            roles: { broker: { count: everywhere, run: { command: [/bin/log] } } } }";
        let (cluster, _) = load_with_service(&text, "log", descriptor);

        let vote = |name: &str| hosts.chars().nth(name[1..].parse().unwrap()).unwrap();
        let mut facts = assumed_facts(&cluster);
        facts.retain(|name, _| vote(name.as_str()) != '-');
        Electorate::new(&cluster, &facts, |host, _| vote(host.name.as_str()) != '.')
            .poll(|host, _| Some(vote(host.name.as_str())))
            .agreed()
    }

    #[test]
    fn a_majority_or_all_voters_of_a_quorum_agree() {
        for hosts in ["a", "aa", "baa", "aa-", "a..", "a.-", "aaab-"] {
            assert_eq!(decide(hosts), Some('a'), "{hosts}");
        }
    }

    #[test]
    fn ties_and_minorities_decide_nothing() {
        for hosts in ["ab", "abc", "ab-", "ab.", "a--", "aab--", "aabb", "..."] {
            assert_eq!(decide(hosts), None, "{hosts}");
        }
    }
}
