//! Reads `firewall:`.

use std::net::IpAddr;

use ipnet::IpNet;

use sdtd_model::error_code::ErrorCode;

use super::reader::{InventoryReader, describe_value, parse_switch};
use crate::diagnostics::finding::Finding;
use crate::model::cluster::{HostConnection, HostMap, ServiceMap};
use crate::model::firewall::Firewall;
use crate::schema::keys;
use crate::yaml::tree::{YamlNode, YamlValue};

/// The key under `allow:` that stands for every service.
const ALL_SERVICES_KEY: &str = "all";

/// Reads `firewall:`. Returns `None` if it is off, or if all hosts are local.
pub(crate) fn read_firewall(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    hosts: &HostMap,
    services: &ServiceMap,
) -> Option<Firewall> {
    let mut connections = hosts.values().map(|host| &host.connection);
    let is_local = connections.all(|connection| matches!(connection, HostConnection::Local { .. }));
    let Some(entry) = root.entry("firewall") else {
        return (!is_local).then(|| Firewall {
            is_default: true,
            ..Firewall::default()
        });
    };

    let firewall = match &entry.node.value {
        YamlValue::Scalar(scalar) if parse_switch(&scalar.text) == Some(false) => return None,
        YamlValue::Scalar(scalar) if parse_switch(&scalar.text) == Some(true) => {
            Firewall::default()
        }
        YamlValue::Scalar(_) | YamlValue::Seq(_) => {
            let cause = format!("`firewall` cannot be {}", describe_value(&entry.node));
            let help = "write `on`, `off`, or `{ allow: [192.168.1.20] }` with the addresses of \
                        your clients";
            let finding = Finding::error(ErrorCode::InvalidValue, entry.node.span, cause);
            reader.add_finding(finding.with_help(help));
            return None;
        }
        _ => read_allowed_clients(reader, &entry.node, services),
    };
    if is_local {
        let cause = "`firewall` has no effect on local hosts";
        let finding = Finding::warning(ErrorCode::KeyWithoutEffect, entry.key_span, cause);
        reader.add_finding(finding.with_help("remove it"));
        return None;
    }
    Some(firewall)
}

fn read_allowed_clients(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
    services: &ServiceMap,
) -> Firewall {
    let mut firewall = Firewall::default();
    for allow in reader.known_entries(node, "`firewall`", keys::FIREWALL) {
        let YamlValue::Map(entries) = &allow.node.value else {
            firewall.all = read_networks(reader, &allow.node);
            continue;
        };
        for entry in entries {
            let networks = read_networks(reader, &entry.node);
            if let Some(name) = services.keys().find(|name| name.as_str() == entry.key) {
                firewall.by_service.insert(name.clone(), networks);
            } else if entry.key == ALL_SERVICES_KEY {
                firewall.all = networks;
            } else {
                let known = services
                    .keys()
                    .map(|name| name.as_str())
                    .chain([ALL_SERVICES_KEY]);
                reader.report_unknown_key(entry, "`allow`", &known.collect::<Vec<_>>());
            }
        }
    }
    firewall
}

fn read_networks(reader: &mut InventoryReader<'_>, node: &YamlNode) -> Vec<IpNet> {
    let items = match &node.value {
        YamlValue::Null => &[],
        YamlValue::Seq(items) => items.as_slice(),
        _ => std::slice::from_ref(node),
    };
    items
        .iter()
        .filter_map(|item| read_network(reader, item))
        .collect()
}

fn read_network(reader: &mut InventoryReader<'_>, node: &YamlNode) -> Option<IpNet> {
    let text = reader.read_text(node, "a network")?;
    let network = text
        .parse()
        .or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    let help = match network {
        Ok(network) if network == network.trunc() => return Some(network),
        // `ip address` shows a single machine in this form, but as a rule it would allow the whole
        // subnet.
        Ok(network) => format!(
            "write `{}` for that machine, or `{}` for its whole network",
            network.addr(),
            network.trunc()
        ),
        Err(_) => "write `192.168.1.20` for one machine, `192.168.1.0/24` for a network, or \
                   `0.0.0.0/0` for everyone. Names do not work here"
            .to_owned(),
    };

    let cause = format!(
        "{} is neither an IP address nor a network",
        describe_value(node)
    );
    reader.add_finding(Finding::error(ErrorCode::InvalidValue, node.span, cause).with_help(help));
    None
}
