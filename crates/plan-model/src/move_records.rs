//! Moves of data between members, as plans contain them and as hosts keep them until they are complete.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;

use sdtd_model::id::InstanceId;

use crate::plan::{ResourceChange, RoleRef};
use crate::service_change::earlier_format::decode_earlier_change;

/// The driver changes that move data and votes while members of a role join, leave or start empty, by when they apply.
/// It also names the members that start empty, and says whether the voters are fixed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RoleMoves {
    /// What happens before any member starts empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub first: Vec<ResourceChange>,
    /// What restores the data of members that started empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refill: Vec<ResourceChange>,
    /// The moves in order.
    pub changes: Vec<ResourceChange>,
    /// Members that start empty although they had data.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub reinitialized: BTreeSet<InstanceId>,
    /// What happens once the leaving members have stopped.
    pub after_removal: Vec<ResourceChange>,
    /// The changes that give members the votes which they lack.
    pub votes: Vec<ResourceChange>,
    /// Whether only the members' files name the voters, so that none can join or leave.
    pub fixed: bool,
}

/// The planned driver changes that move data and votes between members, by role.
pub type MovesByRole = BTreeMap<RoleRef, RoleMoves>;

/// A line of the hosts' list of unfinished moves: a role, its moves, and members that start empty with their refill.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MoveRecordLine {
    /// The role.
    pub role: RoleRef,
    /// The moves in order.
    #[serde(deserialize_with = "read_changes")]
    pub changes: Vec<ResourceChange>,
    /// What restores the data of members that start empty.
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "read_changes"
    )]
    pub refill: Vec<ResourceChange>,
    /// The members that start empty.
    // Hosts may still have a list with this key's earlier name.
    #[serde(alias = "anew", default, skip_serializing_if = "BTreeSet::is_empty")]
    pub reinitialized: BTreeSet<InstanceId>,
}

/// Formats the hosts' list of unfinished moves: a JSON line for each role with moves or with members that start empty.
#[must_use]
pub fn format_move_records(moves: &MovesByRole) -> String {
    let format_record_line = |(role, moves): (&RoleRef, &RoleMoves)| {
        let refill = moves.first.iter().chain(&moves.refill);
        let line = MoveRecordLine {
            role: role.clone(),
            changes: moves.changes.clone(),
            refill: refill.cloned().collect(),
            reinitialized: moves.reinitialized.clone(),
        };
        serde_json::to_string(&line).unwrap_or_default() + "\n"
    };
    moves
        .iter()
        .filter(|(_, moves)| !moves.changes.is_empty() || !moves.reinitialized.is_empty())
        .map(format_record_line)
        .collect()
}

/// Parses the list of unfinished moves that a host keeps, and silently skips invalid lines.
/// It also reads what an earlier version wrote.
#[must_use]
pub fn parse_move_records(text: &str) -> Vec<MoveRecordLine> {
    let lines = text.lines().map(serde_json::from_str);
    lines.filter_map(Result::ok).collect()
}

/// Deserializes changes in the present format or in that of earlier versions, and silently skips unknown ones.
/// The rest of the line counts all the same.
fn read_changes<'de, D: Deserializer<'de>>(json: D) -> Result<Vec<ResourceChange>, D::Error> {
    let changes = Vec::<Json>::deserialize(json)?;
    Ok(changes.into_iter().filter_map(read_change).collect())
}

/// Parses a change in the present format or in that of earlier versions; `None` if it is unknown.
fn read_change(mut json: Json) -> Option<ResourceChange> {
    let payload = json.get_mut("change")?;
    if let Some(change) = decode_earlier_change(payload) {
        *payload = serde_json::to_value(change).ok()?;
    }
    serde_json::from_value(json).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_that_start_empty_are_read_under_both_names() {
        for key in ["reinitialized", "anew"] {
            let role = r#""role":{"service":"db","role":"node"}"#;
            let line = format!(r#"{{{role},"changes":[],"{key}":["db.node@pi1"]}}"#);

            let records = parse_move_records(&line);

            let member: InstanceId = "db.node@pi1".parse().unwrap();
            assert_eq!(records[0].reinitialized, BTreeSet::from([member]), "{key}");
        }
    }
}
