//! Reads a role's placement: an instance count or a list of hosts.

use sdtd_catalog::descriptor::CountRule;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;

use super::reader::{InventoryReader, describe_value};
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::{did_you_mean, quote_for_message, quote_list};
use crate::model::cluster::{HostMap, RolePlacement};
use crate::yaml::tree::{MapEntry, SourceSpan, YamlNode, YamlValue};

/// The maximum count of a role. The numbers of a role's instances have three digits.
const MAX_INSTANCES: usize = 999;

/// The limits on the number of a role's instances.
#[derive(Clone, Copy)]
pub(super) struct PlacementLimits<'a> {
    pub(super) count: &'a CountRule,
    pub(super) hosts: &'a HostMap,
    pub(super) per_host: u16,
}

/// Finds a host by name. Reports an unknown host, with a suggestion.
pub(super) fn find_host(
    reader: &mut InventoryReader<'_>,
    name: &str,
    span: SourceSpan,
    hosts: &HostMap,
) -> Option<HostName> {
    if let Some((found, _)) = hosts.get_key_value(name) {
        return Some(found.clone());
    }

    let known = || hosts.keys().map(HostName::as_str);
    let by_address = hosts.values().find(|host| host.address == name);
    let help = by_address
        .map(|host| format!("write the host's name, `{}`", host.name))
        .or_else(|| did_you_mean(name, known()))
        .unwrap_or_else(|| format!("the hosts are {}", quote_list(known())));
    reader.add_finding(
        Finding::error(
            ErrorCode::UnknownReference,
            span,
            format!("there is no host {}", quote_for_message(name)),
        )
        .with_help(help),
    );
    None
}

/// Reads `on:`, which is `all` or a list of hosts.
pub(super) fn read_host_selection(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
    hosts: &HostMap,
) -> Option<Vec<HostName>> {
    match &node.value {
        YamlValue::Scalar(scalar) if scalar.text == "all" => Some(hosts.keys().cloned().collect()),
        YamlValue::Seq(items) => read_host_names(reader, node, items, hosts),
        _ => {
            let help = "write `all`, or a list of hosts: `[pi1, pi2]`";
            reader.report_wrong_type(node, "`on`", "`all` or a list of hosts", help);
            None
        }
    }
}

fn read_host_names(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
    items: &[YamlNode],
    hosts: &HostMap,
) -> Option<Vec<HostName>> {
    if items.is_empty() {
        reader.add_finding(
            Finding::error(
                ErrorCode::InvalidValue,
                node.span,
                "the list of hosts is empty",
            )
            .with_help("name at least one host"),
        );
        return None;
    }

    let mut found: Vec<(HostName, SourceSpan)> = Vec::new();
    let mut is_valid = true;
    for item in items {
        let name = reader.read_text(item, "a host's name");
        let Some(name) = name.and_then(|name| find_host(reader, name, item.span, hosts)) else {
            is_valid = false;
            continue;
        };
        if let Some((_, first)) = found.iter().find(|(other, _)| *other == name) {
            let finding = Finding::error(
                ErrorCode::DuplicateEntry,
                item.span,
                format!("host `{name}` is listed twice"),
            )
            .with_related(*first, "first listed here")
            .with_help("remove one of the two");
            reader.add_finding(finding);
            is_valid = false;
            continue;
        }
        found.push((name, item.span));
    }
    is_valid.then(|| found.into_iter().map(|(name, _)| name).collect())
}

/// Reads a role's count or list of hosts, and checks it against the limits.
pub(super) fn read_role_placement(
    reader: &mut InventoryReader<'_>,
    entry: &MapEntry,
    limits: PlacementLimits<'_>,
) -> Option<RolePlacement> {
    let PlacementLimits {
        count,
        hosts,
        per_host,
    } = limits;
    let key = entry.key.as_str();
    let amount = match &entry.node.value {
        YamlValue::Seq(items) => {
            RolePlacement::Hosts(read_host_names(reader, &entry.node, items, hosts)?)
        }
        YamlValue::Scalar(scalar) if scalar.text.parse::<u16>().is_ok() => {
            RolePlacement::Count(scalar.text.parse().ok()?)
        }
        YamlValue::Scalar(scalar) => {
            let help = if hosts.contains_key(scalar.text.as_str()) {
                format!("write a list: `{key}: [{}]`", scalar.text)
            } else {
                format!("write a number, such as `{key}: 3`, or a list of hosts")
            };
            let cause = format!(
                "`{key}` must be a number or a list of hosts, not {}",
                describe_value(&entry.node)
            );
            reader.add_finding(
                Finding::error(ErrorCode::InvalidValue, entry.node.span, cause).with_help(help),
            );
            return None;
        }
        YamlValue::Null | YamlValue::Map(_) => {
            let help = format!("write a number, such as `{key}: 3`, or a list of hosts");
            reader.report_wrong_type(
                &entry.node,
                &format!("`{key}`"),
                "a number or a list of hosts",
                &help,
            );
            return None;
        }
    };

    match placement_problem(&amount, count, hosts.len(), per_host) {
        None => Some(amount),
        // Without hosts every count is too high, and the missing hosts are already reported.
        Some(_) if hosts.is_empty() => None,
        Some((cause, help)) => {
            reader.add_finding(
                Finding::error(ErrorCode::InvalidMemberCount, entry.span_to_show(), cause)
                    .with_help(help),
            );
            None
        }
    }
}

/// Returns the cause and the help if a count is out of bounds, too high for the hosts, or not odd
/// as required. `hosts` is the number of hosts, with at most `per_host` instances on each.
#[must_use]
pub fn placement_problem(
    amount: &RolePlacement,
    count: &CountRule,
    hosts: usize,
    per_host: u16,
) -> Option<(String, String)> {
    let CountRule::Key {
        name,
        min,
        max,
        odd,
        per_host: allows_several,
        ..
    } = count
    else {
        return None;
    };

    let n = amount.instance_count(per_host);
    let places = hosts * usize::from(per_host);

    if n < usize::from(*min) {
        return Some((
            format!("`{name}` must be at least {min}"),
            format!("write `{name}: {min}` or more"),
        ));
    }
    if let Some(max) = max.filter(|max| n > usize::from(*max)) {
        return Some((
            format!("`{name}` must be at most {max}"),
            format!("write `{name}: {max}` or less"),
        ));
    }

    if n > places {
        let each = if per_host > 1 {
            format!(" with {per_host} each")
        } else {
            String::new()
        };
        let cause = if hosts == 1 {
            format!("`{name}` is {n}, but there is only 1 host{each}")
        } else {
            format!("`{name}` is {n}, but there are only {hosts} hosts{each}")
        };
        let fits = if *odd && places.is_multiple_of(2) {
            places.saturating_sub(1)
        } else {
            places
        };
        let several = if *allows_several && hosts > 0 {
            format!(
                ", or `per_host: {}` for several on a host",
                n.div_ceil(hosts)
            )
        } else {
            String::new()
        };
        return Some((
            cause,
            format!("write `{name}: {fits}`, or add hosts{several}"),
        ));
    }

    if n > MAX_INSTANCES {
        return Some((
            format!("`{name}` is {n}, and a role can have {MAX_INSTANCES} instances at most"),
            format!("write `{name}: {MAX_INSTANCES}` or less"),
        ));
    }

    if *odd && n.is_multiple_of(2) {
        let less = n.saturating_sub(1).max(1);
        let cause =
            format!("`{name}` must be odd: {n} members survive no more failures than {less}");
        let more = if n < places {
            format!(" or {}", n + 1)
        } else {
            String::new()
        };
        let help = match amount {
            RolePlacement::Count(_) if more.is_empty() => {
                format!("write {less}, or add a host and write {}", n + 1)
            }
            RolePlacement::Count(_) => format!("write {less}{more}"),
            RolePlacement::Hosts(_) => format!("list {less}{more} hosts"),
        };
        return Some((cause, help));
    }
    None
}

/// Returns a role's default count, reduced to fit the hosts.
pub(super) fn default_placement(
    reader: &mut InventoryReader<'_>,
    span: SourceSpan,
    limits: PlacementLimits<'_>,
) -> Option<RolePlacement> {
    let PlacementLimits {
        count,
        hosts,
        per_host,
    } = limits;
    let CountRule::Key { name, min, .. } = count else {
        return None;
    };
    let Some(fits) = suggested_count(count, hosts.len() * usize::from(per_host)) else {
        let help = format!("write a number, such as `{name}: {min}`, or a list of hosts");
        reader.add_finding(
            Finding::error(ErrorCode::MissingKey, span, format!("`{name}` is missing"))
                .with_help(help),
        );
        return None;
    };

    let amount = RolePlacement::Count(fits);
    if hosts.is_empty() {
        return None;
    }
    match placement_problem(&amount, count, hosts.len(), per_host) {
        None => Some(amount),
        Some((cause, _)) => {
            let help = format!("add hosts, or write the number under this service: `{name}: …`");
            reader.add_finding(
                Finding::error(ErrorCode::InvalidMemberCount, span, cause).with_help(help),
            );
            None
        }
    }
}

/// Returns a role's default count, at most `hosts` and rounded down to odd if required; `None` if
/// it has no default.
#[must_use]
pub fn suggested_count(count: &CountRule, hosts: usize) -> Option<u16> {
    let CountRule::Key { default, odd, .. } = count else {
        return None;
    };
    let fits = (*default)?.min(u16::try_from(hosts).unwrap_or(u16::MAX));
    let must_round_down = *odd && fits.is_multiple_of(2);
    Some(fits.saturating_sub(u16::from(must_round_down)))
}
