//! Detects a power cut that hit several hosts simultaneously, and reports which writes may be lost.
//!
//! Units record an unclean shutdown when they start (`templates/_lib/track-boots.sh`).
//! A cut of a minority is only reported for data that have a single replica.

use std::collections::BTreeSet;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use sdtd_model::id::HostName;
use sdtd_model::text_for_people::join_first;
use sdtd_plan_model::{ClusterView, InstanceView};

use crate::board::{BoardSigns, HostOutage};

/// The seconds by which the clocks of hosts may differ.
const MAX_CLOCK_SKEW_S: u64 = 2;
/// How many hosts a report names before it only counts them.
const MAX_NAMED_HOSTS: usize = 5;

/// A simultaneous power cut of several hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PowerCut {
    /// The names of the affected hosts, formatted for messages.
    pub hosts: String,
    /// The Unix time of the last write that survived.
    pub last_write: u64,
    /// A user-facing description of the power cut's times and possible data loss.
    pub description: String,
}

/// Returns the power cut in which most hosts, or most instances of a role that can lose writes,
/// were without power at the same time.
pub(crate) fn find_power_cut(
    view: &ClusterView,
    boards: &[(&HostName, &BoardSigns)],
) -> Option<PowerCut> {
    let outages = boards
        .iter()
        .filter_map(|(host, board)| Some((*host, board.outage?)));
    let outages: Vec<(&HostName, HostOutage)> = outages.collect();
    let existed = |member: &&InstanceView| {
        let mut boards = boards.iter();
        !boards.any(|(host, board)| {
            **host == member.id.host && board.newer_units.contains(&member.unit)
        })
    };

    // Overlapping intervals all contain the start of one of them, so only starts need testing.
    let at = |time: u64| {
        let includes = move |outage: &HostOutage| {
            (outage.last_write..=outage.back_at + MAX_CLOCK_SKEW_S).contains(&time)
        };
        outages.iter().filter(move |(_, outage)| includes(outage))
    };
    let beginnings = outages.iter().map(|(_, outage)| outage.last_write);
    let time = beginnings.max_by_key(|time| (at(*time).count(), *time))?;
    let hosts: BTreeSet<&HostName> = at(time).map(|(host, _)| *host).collect();
    let outage = at(time)
        .map(|(_, outage)| *outage)
        .reduce(HostOutage::merge)?;

    let mut losses = Vec::new();
    let mut lossy = BTreeSet::new();
    let mut durable = BTreeSet::new();
    for role in &view.roles {
        let members: Vec<_> = view.members_of_role(&role.role).filter(existed).collect();
        let affected = members
            .iter()
            .filter(|member| hosts.contains(&member.id.host));
        let loss = match affected.count() {
            0 => None,
            count if count * 2 > members.len() => role.power_cut_loss.as_ref(),
            _ => Some(&role.single_cut_loss).filter(|loss| !loss.is_empty()),
        };

        let service = role.role.service.as_str();
        match loss {
            Some(loss) if loss.is_empty() => _ = durable.insert(service),
            Some(loss) => {
                lossy.insert(service);
                losses.push(format!("{service} may have lost {loss}"));
            }
            None => {}
        }
    }

    let all_hosts: BTreeSet<&HostName> =
        view.members.iter().map(|member| &member.id.host).collect();
    if losses.is_empty() && hosts.len() * 2 <= all_hosts.len() {
        return None;
    }
    let durable: Vec<&str> = durable.difference(&lossy).copied().collect();
    if !durable.is_empty() {
        let names = durable.join(", ");
        let verb = if durable.len() == 1 { "has" } else { "have" };
        losses.push(format!("{names} {verb} lost nothing"));
    }

    let names = join_first(hosts.iter().map(ToString::to_string), MAX_NAMED_HOSTS, ", ");
    let times = format!(
        "the last write was at {}, and power was back at {}",
        format_time(outage.last_write),
        format_time(outage.back_at)
    );
    Some(PowerCut {
        description: [vec![times], losses].concat().join("; "),
        last_write: outage.last_write,
        hosts: names,
    })
}

fn format_time(seconds: u64) -> String {
    let time = Timestamp::from_second(seconds.cast_signed()).unwrap_or_default();
    let local = time.to_zoned_datetime(TimeZone::system());
    local.strftime("%F %T").to_string()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Five hosts with a quorum member each. The first three have brokers too.
    fn view(loss: &str) -> ClusterView {
        let member = |id: String| {
            json!({ "id": id, "address": "", "local_address": "", "ports": {}, "version": "",
                "unit": id.split('.').next(), "log": "", "hooks": "", "env": {} })
        };
        let role = |service: &str, loss: &str| {
            json!({ "role": { "service": service, "role": "node" }, "status": {}, "verify": [],
                "ready": [], "ready_within": 1, "stop_within": 1, "power_cut_loss": loss })
        };
        let ids = (1..=5).map(|n| format!("ring.node@h{n}"));
        let ids = ids.chain((1..=3).map(|n| format!("log.node@h{n}")));
        let members: Vec<_> = ids.map(member).collect();
        serde_json::from_value(json!({ "cluster": "c", "members": members, "roots": {},
            "roles": [role("ring", ""), role("log", loss)], "verify": [] }))
        .unwrap()
    }

    /// Finds the cut with these outages: a host, two times, and a unit that was installed later.
    fn find_in(
        view: &ClusterView,
        outages: &[(&str, u64, u64)],
        newer_unit: &str,
    ) -> Option<PowerCut> {
        let boards = outages.iter().map(|(host, last_write, back_at)| {
            let mut board = BoardSigns::default();
            board.add_line(&format!("power-cut {last_write} {back_at}"));
            board.add_line(&format!("newer-unit {newer_unit}"));
            (host.parse().unwrap(), board)
        });
        let boards: Vec<(HostName, BoardSigns)> = boards.collect();
        find_power_cut(
            view,
            &Vec::from_iter(boards.iter().map(|(host, board)| (host, board))),
        )
    }

    fn find(loss: &str, outages: &[(&str, u64, u64)]) -> Option<PowerCut> {
        find_in(&view(loss), outages, "none")
    }

    #[test]
    fn a_service_that_was_installed_after_the_cut_has_lost_nothing() {
        let outages = [("h1", 100, 150), ("h2", 100, 150), ("h3", 100, 150)];
        let cut = find_in(&view("the last seconds"), &outages, "log").unwrap();
        assert!(!cut.description.contains("log"), "{cut:?}");
    }

    #[test]
    fn non_overlapping_outages_are_not_reported() {
        let outages = [("h1", 100, 150), ("h2", 200, 250), ("h3", 300, 350)];
        assert_eq!(find("the last seconds", &outages), None);
    }

    #[test]
    fn a_cut_of_most_instances_names_the_hosts_and_the_loss() {
        let outages = [("h1", 100, 150), ("h2", 103, 160), ("h5", 10, 20)];
        let cut = find("the last seconds", &outages).unwrap();
        assert_eq!((cut.hosts.as_str(), cut.last_write), ("h1, h2", 103));
        assert!(
            cut.description
                .ends_with("log may have lost the last seconds")
        );
        assert_eq!(find("", &outages), None, "nothing can be lost");
    }

    #[test]
    fn a_cut_of_most_hosts_is_reported_even_without_loss() {
        let outages = [("h3", 100, 150), ("h4", 90, 160), ("h5", 101, 140)];
        let cut = find("the last seconds", &outages).unwrap();
        assert!(
            cut.description.ends_with("; ring has lost nothing"),
            "{cut:?}"
        );
    }

    #[test]
    fn a_cut_of_one_host_is_reported_for_data_with_one_replica() {
        let mut view = view("the last seconds");
        let outages = [("h2", 100, 150)];
        assert_eq!(find_in(&view, &outages, "none"), None);

        view.roles[1].single_cut_loss = "messages of t".to_owned();
        let cut = find_in(&view, &outages, "none").unwrap();
        assert!(cut.description.ends_with("log may have lost messages of t"));
    }
}
