//! The peer addresses that hooks get: those of the other members of an instance's role.

use std::collections::BTreeMap;

use sdtd_model::id::InstanceId;
use sdtd_plan_model::RoleRef;

/// The addresses of the members of each role, from which an instance's list of peers is sliced.
/// Each role has a single string, so that this is cheap even with hundreds of members.
#[derive(Debug, Default)]
pub(crate) struct PeerAddresses {
    /// The addresses of each role's members, each followed by a space.
    by_role: BTreeMap<RoleRef, String>,
    /// The position of each instance's own address in the text of its role.
    positions: BTreeMap<InstanceId, usize>,
}

impl PeerAddresses {
    /// Collects the addresses of these members.
    pub(crate) fn new<'a>(members: impl Iterator<Item = (&'a InstanceId, &'a str)>) -> Self {
        let mut all = Self::default();
        for (id, address) in members {
            let of_role = all.by_role.entry(RoleRef::of_instance(id)).or_default();
            all.positions.insert(id.clone(), of_role.len());
            of_role.push_str(address);
            of_role.push(' ');
        }
        all
    }

    /// Returns the addresses of the other members of an instance's role, separated by spaces. A
    /// leaving instance is not a member, and gets the addresses of all members.
    pub(crate) fn peers_of(&self, id: &InstanceId) -> String {
        let Some(all) = self.by_role.get(&RoleRef::of_instance(id)) else {
            return String::new();
        };
        let position = self.positions.get(id).copied().unwrap_or(all.len());
        let (before, rest) = all.split_at(position);
        let after = rest.split_once(' ').map_or("", |(_, after)| after);
        [before, after].concat().trim_end().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_address_is_excluded_only_once() {
        let id = |text: &str| text.parse::<InstanceId>().expect("an instance");
        let members = [
            ("db.node@a", "10.0.0.1"),
            ("db.node.2@a", "10.0.0.1"),
            ("db.node@b", "10.0.0.11"),
            ("db.proxy@b", "10.0.0.11"),
        ];
        let members = members.map(|(text, address)| (id(text), address));
        let all = PeerAddresses::new(members.iter().map(|(id, address)| (id, *address)));
        for (text, peers) in [
            ("db.node@a", "10.0.0.1 10.0.0.11"),
            ("db.node@b", "10.0.0.1 10.0.0.1"),
            ("db.node@c", "10.0.0.1 10.0.0.1 10.0.0.11"),
            ("db.proxy@b", ""),
            ("db.reader@b", ""),
        ] {
            assert_eq!(all.peers_of(&id(text)), peers, "{text}");
        }
    }
}
