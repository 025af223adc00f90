//! Checks that hosts can resolve the names by which their services reach other hosts.

use sdtd_facts::HostFacts;
use sdtd_inventory::{Host, HostConnection};
use sdtd_model::error_code::ErrorCode;

use crate::desired::DesiredInstance;
use crate::render::context::RenderContext;

use super::{CheckKind, HostCheck};

/// What the user can do about a name that a host can't resolve.
const UNRESOLVED_NAME_HELP: &str = "add the name to your DNS or to /etc/hosts on this host, or write IP addresses in the inventory";

/// Checks that a host resolves the DNS names of all hosts. It fails for a name that its services
/// need, and warns of others.
pub(super) fn name_resolution_checks(
    context: &RenderContext<'_>,
    host: &Host,
    facts: &HostFacts,
    desired: &[DesiredInstance],
) -> Vec<HostCheck> {
    // A local host's address is always an IP address of this machine.
    if !facts.looks_up || !matches!(host.connection, HostConnection::Ssh { .. }) {
        return Vec::new();
    }

    let other_hosts = context.cluster.listed_hosts().map(|(_, other)| other);
    let named: Vec<&Host> = other_hosts.filter(|other| other.has_dns_name()).collect();
    let mut all: Vec<HostCheck> = named
        .iter()
        .filter_map(|other| {
            let found = wrong_resolution(host, facts, other)?;
            let check = HostCheck::pass(CheckKind::NameResolution, &host.name, found);
            Some(if needs_name_of(context, host, other, desired) {
                check.fail(ErrorCode::NameNotResolved, UNRESOLVED_NAME_HELP)
            } else {
                check.warn(ErrorCode::NameNotResolved, UNRESOLVED_NAME_HELP)
            })
        })
        .collect();

    if all.is_empty() && !named.is_empty() {
        all.push(HostCheck::pass(
            CheckKind::NameResolution,
            &host.name,
            "it resolves the names of all hosts",
        ));
    }
    all
}

/// Describes the problem if a host can't resolve another host's name, or resolves it to loopback.
fn wrong_resolution(host: &Host, facts: &HostFacts, other: &Host) -> Option<String> {
    let name = &other.address;
    let of = &other.name;
    match facts.resolves.get(name) {
        None => Some(format!("it can't resolve the name `{name}` of {of}")),
        Some(at) if at.starts_with("127.") && of != &host.name => Some(format!(
            "it resolves the name `{name}` of {of} to its own address {at}"
        )),
        Some(_) => None,
    }
}

/// Whether `host` must resolve the name of `other`: the name occurs in the files of `host`'s
/// instances, or in the files of servers on `other` that these instances use.
fn needs_name_of(
    context: &RenderContext<'_>,
    host: &Host,
    other: &Host,
    desired: &[DesiredInstance],
) -> bool {
    let servers: Vec<_> = desired
        .iter()
        .filter(|instance| {
            instance.member.id.host == other.name && names_host(instance, &other.address)
        })
        .map(|instance| &instance.member.id.service)
        .collect();

    let mut here = desired
        .iter()
        .filter(|instance| instance.member.id.host == host.name);
    here.any(|instance| {
        let service = &instance.member.id.service;
        let wanted = context.cluster.services.get(service);
        let uses_server = servers.iter().any(|server| {
            *server == service || wanted.is_some_and(|wanted| wanted.needs.contains(*server))
        });
        uses_server || names_host(instance, &other.address)
    })
}

/// Whether an instance's files contain the name of a host.
fn names_host(desired: &DesiredInstance, name: &str) -> bool {
    let files = desired.files.iter().chain([&desired.unit]);
    files
        .into_iter()
        .any(|file| contains_name(&file.text, name))
}

/// Whether a text contains a host name that is not part of a longer one.
fn contains_name(text: &str, name: &str) -> bool {
    let is_name_char = |c: char| c.is_ascii_alphanumeric() || c == '-';
    let mut found = text.match_indices(name);
    found.any(|(at, _)| {
        let before = &text[..at];
        let mut after = text[at + name.len()..].chars();
        let longer = match after.next() {
            Some('.') => after.next().is_some_and(is_name_char),
            next => next.is_some_and(is_name_char),
        };
        !longer && !before.ends_with(|c| is_name_char(c) || c == '.')
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_name_does_not_match_inside_longer_name() {
        for (text, wanted) in [
            ("at=PLAINTEXT://pi1:9092", true),
            ("pi1", true),
            ("ask pi1.", true),
            ("pi1.local:9092", false),
            ("pi11:9092", false),
            ("api1:9092", false),
            ("my.pi1:9092", false),
            ("pi11,pi1", true),
        ] {
            assert_eq!(contains_name(text, "pi1"), wanted, "{text}");
        }
    }
}
