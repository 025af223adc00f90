//! The firewall: one nftables table on each host, which `templates/_lib/firewall.nft.j2` explains.
//!
//! 1. Before any instance of a stage changes, all hosts admit the hosts that join or leave in it.
//! 2. After the last stage, the hosts and ports that have left are taken out.
//! 3. A rollback leaves the firewall alone.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use ipnet::IpNet;
use serde_json::{Value, json};

use sdtd_facts::{Facts, HostFacts};
use sdtd_inventory::{Cluster, Firewall, Host, HostConnection};
use sdtd_plan_model::{Batch, InstanceView, Step};

use crate::check::exposure::{clients_of_port, clients_of_random_ports};
use crate::desired::compare::StepCollector;
use crate::desired::{DesiredFile, sdtd_file};
use crate::hosts::firewall::{ADMISSION_SECONDS, FirewallPaths, NFT_PACKAGE, has_nft};
use crate::hosts::names::{KnownAddresses, floating_address};
use crate::input::PlanError;
use crate::records::predicted_facts::facts_after_waves;

use super::clean_up::push_final_operation;
use super::helper_unit::{helper_file, helper_removal, load_helper, write_helper_files};
use super::stage_context::StageContext;
use super::{Dependency, FoundOperations, Operation, OperationKind};

/// Whether the firewall rules include the hosts and instances that leave in the stage.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Leavers {
    Included,
    Gone,
}

/// Adds the operations that deploy the inventory's firewall to the hosts, or remove their firewall.
///
/// # Errors
/// [`PlanError::Render`] if a template of the firewall can't be rendered.
pub(crate) fn push_firewall_changes(
    stage: &StageContext<'_>,
    found: &mut FoundOperations,
) -> Result<(), PlanError> {
    let cluster = stage.context.cluster;
    let options = stage.input.options;
    let is_partial = !options.instances_to_roll_back.is_empty();
    if options.is_rollback && (is_partial || cluster.firewall.is_none()) {
        return Ok(());
    }
    let title = match cluster.firewall {
        Some(_) => "set up the firewall",
        None => "remove the firewall",
    };

    let batches = firewall_batches(stage, stage.context.facts, Leavers::Included, found)?;
    let first = Operation::on_hosts(OperationKind::ConfigureFirewall, title, batches);

    let has_leavers = !stage.leaving.is_empty() || cluster.leaving_hosts().next().is_some();
    if has_leavers && stage.stage.is_final() && cluster.firewall.is_some() {
        let facts = facts_after_waves(stage.context.facts, std::slice::from_ref(&first.wave), &[]);
        let batches = firewall_batches(stage, &facts, Leavers::Gone, found)?;
        let title = "remove old members from the firewall";
        push_final_operation(OperationKind::NarrowFirewall, title, batches, found);
    }
    found.push(first.after_on_host([Dependency::HostPreparation]));
    Ok(())
}

fn firewall_batches(
    stage: &StageContext<'_>,
    facts: &Facts,
    leavers: Leavers,
    found: &mut FoundOperations,
) -> Result<Vec<Batch>, PlanError> {
    let cluster = stage.context.cluster;
    let sources = list_sources(stage, leavers);
    let mut batches = Vec::new();
    for host in hosts_of(cluster, leavers) {
        let (Some(facts), HostConnection::Ssh { .. }) = (facts.get(&host.name), &host.connection)
        else {
            continue;
        };

        let paths = FirewallPaths::new(cluster, host);
        // A rollback changes the ports and users that the rules cover, but not whom they allow.
        let firewall = if stage.input.options.is_rollback {
            let Some(deployed) = paths.read_settings(facts) else {
                continue;
            };
            Some(deployed)
        } else {
            cluster.firewall.clone()
        };
        let steps = match &firewall {
            // A leaving host gets no new firewall. An existing one is updated, since it must admit
            // the hosts that take over the data.
            Some(_) if host.leaving && !facts.dirs.contains_key(&paths.helper.folder) => continue,
            Some(firewall) => {
                let mut files = render_files(stage, firewall, host, leavers)?;
                files.push(hosts_file(&paths, facts, &sources));
                loading_steps(paths, facts, &files)
            }
            None => StepCollector {
                steps: helper_removal(paths.helper, facts),
                unchanged: 0,
            },
        };
        batches.extend(found.batch_on(&host.name, steps));
    }
    Ok(batches)
}

fn hosts_of(cluster: &Cluster, leavers: Leavers) -> impl Iterator<Item = &Host> {
    // A replaced host that comes back must not rejoin with its old data.
    cluster.hosts.values().filter(move |host| {
        !host.leaving || leavers == Leavers::Included && !cluster.replaced.contains_key(&host.name)
    })
}

fn loading_steps(paths: FirewallPaths, facts: &HostFacts, files: &[DesiredFile]) -> StepCollector {
    let mut steps = StepCollector::default();
    if !has_nft(facts) {
        steps.steps.push(Step::Distribution {
            package: NFT_PACKAGE.to_owned(),
            uploaded: None,
            // Starting this unit would flush the rules of all other software.
            quiet: vec!["nftables.service".to_owned()],
        });
    }

    write_helper_files(&paths.helper, facts, files, &mut steps);
    load_helper(paths.helper, facts, &mut steps);
    steps
}

fn render_files(
    stage: &StageContext<'_>,
    firewall: &Firewall,
    host: &Host,
    leavers: Leavers,
) -> Result<Vec<DesiredFile>, PlanError> {
    let context = stage.context;
    let paths = FirewallPaths::new(context.cluster, host);
    let leaving = stage
        .leaving
        .iter()
        .filter(|_| leavers == Leavers::Included);
    let all = stage
        .desired
        .iter()
        .chain(leaving)
        .map(|instance| &instance.member);
    let instances: Vec<&InstanceView> = all.filter(|member| member.id.host == host.name).collect();

    let mut ports: BTreeMap<Vec<IpNet>, BTreeSet<u16>> = BTreeMap::new();
    let mut users = BTreeMap::new();
    for instance in &instances {
        for port in instance.ports.values() {
            let clients = clients_of_port(context, firewall, instance, *port);
            ports.entry(clients).or_default().insert(*port);
        }
        if let Some(user) = instance.user.as_ref().filter(|user| *user != "root") {
            let clients = clients_of_random_ports(context, firewall, instance);
            users.insert(user, clients.as_deref().map(by_family));
        }
    }
    let groups = ports
        .iter()
        .map(|(clients, ports)| (ports, by_family(clients)));
    let values = json!({
        "cluster": context.cluster.name,
        "folder": paths.helper.folder,
        "units": instances.iter().map(|member| &member.unit).collect::<BTreeSet<_>>(),
        "port_groups": groups.collect::<Vec<_>>(),
        "users": users,
        "admission_seconds": ADMISSION_SECONDS,
    });

    let settings = serde_json::to_string(firewall).unwrap_or_default() + "\n";
    let mut files = vec![sdtd_file(paths.settings, settings)];
    for (path, template, mode) in [
        (paths.helper.script, "firewall.sh.j2", "0755"),
        (paths.rules, "firewall.nft.j2", "0644"),
        (paths.helper.unit_file, "firewall.service.j2", "0644"),
    ] {
        let text = context.render_shared_template(template, values.clone())?;
        files.push(helper_file(path, mode, text));
    }
    Ok(files)
}

/// Splits networks by nftables address family: `ip` and `ip6`.
fn by_family(networks: &[IpNet]) -> Value {
    let (ip, ip6): (Vec<IpNet>, Vec<IpNet>) = networks.iter().partition(|net| net.addr().is_ipv4());
    json!({ "ip": ip, "ip6": ip6 })
}

/// A host that every firewall admits.
struct Source<'a> {
    host: &'a Host,
    is_off: bool,
    /// Its addresses, separated by spaces.
    addresses: String,
}

fn list_sources<'a>(stage: &'a StageContext<'_>, leavers: Leavers) -> Vec<Source<'a>> {
    let context = stage.context;
    let sources = hosts_of(context.cluster, leavers).map(|host| Source {
        host,
        is_off: !context.facts.contains_key(&host.name),
        addresses: source_addresses(stage, &context.state.addresses, host).join(" "),
    });
    let mut sources: Vec<_> = sources.collect();
    sources.sort_by_key(|source| &source.host.name);
    sources
}

/// A host that is off keeps the addresses that this firewall admits already.
fn hosts_file(paths: &FirewallPaths, facts: &HostFacts, sources: &[Source<'_>]) -> DesiredFile {
    let mut text = String::new();
    for Source {
        host,
        is_off,
        addresses,
    } in sources
    {
        let kept = is_off
            .then(|| paths.admitted_addresses(facts, &host.name))
            .filter(|admitted| admitted.contains(&host.address.as_str()))
            .map(|admitted| admitted.join(" "));
        text.extend([
            host.name.as_str(),
            " ",
            kept.as_ref().unwrap_or(addresses),
            "\n",
        ]);
    }
    DesiredFile {
        is_internal: false,
        ..sdtd_file(paths.hosts.clone(), text)
    }
}

/// Returns a host's address, and its other addresses in the same /16: a board with both Ethernet
/// and Wi-Fi connects from either. Addresses outside that /16 belong to containers, VPNs and the
/// like.
fn source_addresses(stage: &StageContext<'_>, known: &KnownAddresses, host: &Host) -> Vec<String> {
    let context = stage.context;
    let main: Option<Ipv4Addr> = host.address.parse().ok().or_else(|| known.of(host));
    let floating = floating_address(context.cluster, context.catalog);

    let mut addresses = vec![host.address.clone()];
    for own in context
        .facts
        .get(&host.name)
        .iter()
        .flat_map(|facts| &facts.addresses)
    {
        let text = own.to_string();
        let is_nearby = main.is_some_and(|ip| ip.octets()[..2] == own.octets()[..2]);
        if is_nearby && text != host.address && floating != Some(text.as_str()) {
            addresses.push(text);
        }
    }

    // If a DNS name has a single address, admit only the name: the old address must not stay
    // admitted after the name has moved to another.
    if host.has_dns_name() && addresses.len() == 2 {
        addresses.pop();
    }
    addresses
}
