//! Moves of data between members, as plans contain them and as hosts keep them until they are
//! complete.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;
use tracing::debug;

use sdtd_model::id::InstanceId;

use crate::plan::{ResourceChange, RoleRef};

/// The driver changes for members of a role that join, leave or start empty, grouped by when they
/// are applied.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RoleMoves {
    /// The changes that are applied before any member starts empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub first: Vec<ResourceChange>,
    /// The changes that restore the data of members that started empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refill: Vec<ResourceChange>,
    /// The driver changes that move the role's data, in execution order.
    pub changes: Vec<ResourceChange>,
    /// Members that start empty although they had data.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub reinitialized: BTreeSet<InstanceId>,
    /// The changes that are applied once the leaving members have stopped.
    pub after_removal: Vec<ResourceChange>,
    /// The changes that add members to the voters, if they are not voters yet.
    pub votes: Vec<ResourceChange>,
    /// Whether the voters are set statically in the members' files, so that no voter can join or
    /// leave.
    pub fixed: bool,
}

/// The planned driver changes that move data and votes between members, by role.
pub type MovesByRole = BTreeMap<RoleRef, RoleMoves>;

/// A line of the hosts' list of unfinished moves.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MoveRecordLine {
    /// The role whose moves are unfinished.
    pub role: RoleRef,
    /// The driver changes of the unfinished moves, in execution order.
    #[serde(deserialize_with = "read_changes")]
    pub changes: Vec<ResourceChange>,
    /// The changes that restore the data of members that start empty.
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "read_changes"
    )]
    pub refill: Vec<ResourceChange>,
    /// The members that start empty.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub reinitialized: BTreeSet<InstanceId>,
}

/// Formats the hosts' list of unfinished moves: a line of JSON for each role that has moves, or
/// members that start empty.
#[must_use]
pub fn format_move_records(moves: &MovesByRole) -> String {
    let mut text = String::new();
    for (role, moves) in moves {
        if moves.changes.is_empty() && moves.reinitialized.is_empty() {
            continue;
        }
        let line = MoveRecordLine {
            role: role.clone(),
            changes: moves.changes.clone(),
            refill: moves.first.iter().chain(&moves.refill).cloned().collect(),
            reinitialized: moves.reinitialized.clone(),
        };
        text += &serde_json::to_string(&line).unwrap_or_default();
        text.push('\n');
    }
    text
}

/// Parses a host's list of unfinished moves. It skips invalid lines.
#[must_use]
pub fn parse_move_records(text: &str) -> Vec<MoveRecordLine> {
    let mut records = Vec::new();
    for line in text.lines() {
        match serde_json::from_str(line) {
            Ok(record) => records.push(record),
            Err(error) => debug!(%error, "skipping a line in the list of unfinished moves"),
        }
    }
    records
}

/// Deserializes changes, skipping unknown kinds so that the rest of the line is still used.
fn read_changes<'de, D: Deserializer<'de>>(json: D) -> Result<Vec<ResourceChange>, D::Error> {
    let changes = Vec::<Json>::deserialize(json)?;
    Ok(changes.into_iter().filter_map(read_change).collect())
}

fn read_change(json: Json) -> Option<ResourceChange> {
    serde_json::from_value(json)
        .inspect_err(|error| debug!(%error, "skipping an unfinished move of an unknown kind"))
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_change_does_not_hide_the_rest_of_its_line() {
        let line = r#"{"role":{"service":"db","role":"node"},"changes":[{"change":{"new":{}}}],"reinitialized":["db.node@pi1"]}"#;

        let records = parse_move_records(line);

        let member: InstanceId = "db.node@pi1".parse().unwrap();
        assert_eq!(records[0].changes, []);
        assert_eq!(records[0].reinitialized, BTreeSet::from([member]));
    }
}
