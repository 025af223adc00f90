//! Checks that the address behind each host's name is known, and that all hosts keep it.

use sdtd_inventory::{Host, HostConnection};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use crate::hosts::names::{KnownAddresses, NamesPaths, names_of};
use crate::input::PlanInput;
use crate::render::context::RenderContext;

use super::{CheckKind, HostCheck};

/// Checks the name of each listed host that has one.
pub(super) fn name_checks(context: &RenderContext<'_>) -> Vec<HostCheck> {
    let known = &context.state.addresses;
    let hosts = context.cluster.listed_hosts().map(|(_, host)| host);
    hosts
        .filter(|host| host.has_dns_name())
        .filter_map(|host| name_check(context, known, host))
        .collect()
}

/// Returns `None` if no host can look names up.
fn name_check(
    context: &RenderContext<'_>,
    known: &KnownAddresses,
    host: &Host,
) -> Option<HostCheck> {
    let name = &host.address;
    let check = |found: String| HostCheck::pass(CheckKind::NameResolution, &host.name, found);
    let asked = context.facts.iter().filter(|(_, facts)| facts.looks_up);
    asked.clone().next()?;

    let Some(address) = known.of(host) else {
        let check = check(format!("no host finds an address for its name `{name}`"));
        // A host that is off must not stop a deploy of the others.
        return Some(if context.facts.contains_key(&host.name) {
            let help = "write its IP address in the inventory, or add the name to your DNS";
            check.fail(ErrorCode::NameNotResolved, help)
        } else {
            let help = "switch it on; until then, some services may not start";
            check.warn(ErrorCode::NameNotResolved, help)
        });
    };

    let without_answer: Vec<&str> = asked
        .filter(|(other, facts)| **other != host.name && known.answer(facts, name).is_none())
        .map(|(other, _)| other.as_str())
        .collect();
    if without_answer.is_empty() {
        return Some(check(format!("{name} is {address}")));
    }
    let hosts = without_answer.join(", ");
    let source = if name.ends_with(".local") {
        "install avahi-daemon and libnss-mdns on all hosts"
    } else {
        "add the name to your DNS"
    };
    let help = format!(
        "a deploy gives them {address}; to have them find a new address by themselves, {source}"
    );
    let found = format!("{hosts} can't look up its name `{name}`");
    Some(check(found).warn(ErrorCode::NameNotResolved, help))
}

/// Returns a note if deployed hosts don't keep the addresses of the names, or keep outdated ones.
#[must_use]
pub(crate) fn kept_addresses_note(input: PlanInput<'_>) -> Option<Problem> {
    let cluster = input.cluster;
    if names_of(cluster.listed_hosts().map(|(_, host)| host)).is_empty() {
        return None;
    }

    let known = &input.state.addresses;
    let mut hosts = Vec::new();
    for (name, host) in cluster.listed_hosts() {
        let facts = input.facts.get(name).filter(|facts| facts.record.is_some());
        let (Some(facts), HostConnection::Ssh { .. }) = (facts, &host.connection) else {
            continue;
        };
        let paths = NamesPaths::new(cluster, host);
        if let Some((peer, wrong)) = paths.overruled_name(known, facts) {
            let cause =
                format!("on {name}, `{peer}` leads to {wrong}, which is not that host's address");
            let help = format!(
                "remove your own line for that name from /etc/hosts on {name}, or correct the name in your DNS"
            );
            return Some(Problem::new(ErrorCode::NameNotResolved, cause).with_help(help));
        }
        let is_outdated = !paths.outdated_names(known, facts).is_empty();
        if is_outdated || !facts.is_unit_running(&paths.helper.unit) {
            hosts.push(name.as_str());
        }
    }

    let cause = format!(
        "on {}, the addresses of the other hosts are not kept up to date",
        hosts.join(", ")
    );
    let note = Problem::new(ErrorCode::NameNotResolved, cause).with_help("run `sdtd deploy`");
    (!hosts.is_empty()).then_some(note)
}

#[cfg(test)]
mod tests {
    use sdtd_facts::{FileFact, HostRecord};

    use super::*;
    use crate::planner::assumed_facts;
    use crate::tests::setup::load_with_service;

    #[test]
    fn a_lookup_that_overrules_the_given_address_is_named() {
        let text = "{ cluster: c, hosts: { a: 10.0.0.1, b: b.local }, services: { log: {} } }";
        let descriptor = "{ title: Log, versions: { '1': {} }, \
            roles: { broker: { count: everywhere, run: { command: [/bin/log] } } } }";
        let (cluster, catalog) = load_with_service(text, "log", descriptor);
        let mut facts = assumed_facts(&cluster);
        let peer = facts.get_mut("b").unwrap();
        peer.addresses = [[10, 0, 0, 2].into()].into();
        peer.resolves.insert("b.local".into(), "10.0.0.2".into());

        let (host, own) = (&cluster.hosts["a"], facts.get_mut("a").unwrap());
        own.record = Some(HostRecord::empty("c", &host.name).into());
        own.resolves.insert("b.local".into(), "10.0.0.9".into());
        let given = FileFact {
            text: "b.local 10.0.0.2\n".into(),
            mode: "0644".into(),
            owner: "root".into(),
        };
        own.files
            .insert(NamesPaths::new(&cluster, host).given, given);

        let state = crate::agree(&cluster, &catalog, &facts);
        let note = kept_addresses_note(PlanInput::new(&cluster, &catalog, &facts, &state)).unwrap();
        assert!(note.cause.starts_with("on a, `b.local` leads to 10.0.0.9"));
    }
}
