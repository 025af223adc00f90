//! The rules for what a host reports. Root on a host can say anything, and a service controls the
//! files in its directories.
//!
//! 1. Facts about things that sdtd did not ask for are dropped, so each path and each name of a unit,
//!    user or peer in the facts is sdtd's own text.
//! 2. Each other text follows the rule that the inventory has for it, and has a size limit.
//! 3. An invalid fact becomes unknown. A record or a ledger with an invalid value is damaged.
//!
//! The functions name every field of their struct, so a new field does not compile without a rule.
//! A valid value may still be a lie: the planner compares the hosts with each other.

use std::net::Ipv4Addr;

use sdtd_model::id::ClusterName;
use sdtd_model::security::{AuthorityCertificate, SecurityRecord, SecurityState};
use sdtd_model::syntax::{AccountName, check_address, is_single_line, is_topic_name, is_word};

use crate::fixed_key::FixedKey;
use crate::footprint::{ExternalPath, RoleFootprint, ServiceFootprint};
use crate::ledger::{Ledger, PathClaim};
use crate::model::{HostFacts, UnitState};
use crate::record::{HostAccess, HostRecord};
use crate::request::FactsRequest;

/// The maximum length of a path (`PATH_MAX` in limits.h), and of any other line.
const MAX_LINE_BYTES: usize = 4096;
/// The maximum length of a text that is only shown, such as the name of the operating system.
const MAX_LABEL_BYTES: usize = 200;
/// The maximum length of an authority's certificate, which has about 600 bytes.
const MAX_PEM_BYTES: usize = 8192;
/// The maximum of a recorded number. Services have signed 32-bit IDs, and the planner adds to them.
const MAX_NUMBER: u64 = i32::MAX as u64;
/// What `stat` prints for an owner without a name.
const UNKNOWN_ACCOUNT: &str = "UNKNOWN";
/// The text of a file, or the target of a link, that is not passed on.
pub(crate) const GARBLED_TEXT: &str = "\u{fffd}";

fn is_line(text: &str) -> bool {
    text.len() <= MAX_LINE_BYTES && is_single_line(text)
}

fn is_label(text: &str) -> bool {
    text.len() <= MAX_LABEL_BYTES && is_single_line(text)
}

fn is_account(text: &str) -> bool {
    text.parse::<AccountName>().is_ok()
}

fn is_address(text: &str) -> bool {
    check_address(text).is_ok()
}

/// Whether a text is an absolute path other than `/`, without `..`. Only the root of a local host
/// may have that component, and `state`, the cluster's state folder, shows where.
fn is_path(text: &str, state: &str) -> bool {
    let root = state.rfind("/../").map_or("", |at| &state[..at + 3]);
    let below_root = text.strip_prefix(root).unwrap_or(text);
    is_line(text)
        && text.starts_with('/')
        && below_root.split('/').all(|part| part != "..")
        && text.split('/').any(|part| !matches!(part, "" | "."))
}

fn replace_invalid(text: &mut String, is_valid: fn(&str) -> bool, replacement: &str) {
    if !is_valid(text) {
        replacement.clone_into(text);
    }
}

/// Drops the facts that were not requested, and replaces invalid ones.
pub(crate) fn sanitize_facts(facts: &mut HostFacts, request: &FactsRequest) {
    let HostFacts {
        hostname,
        machine_id,
        os,
        release,
        user,
        disks,
        sizes,
        users,
        service_accounts,
        files,
        dirs,
        empty,
        links,
        store,
        used,
        damaged_files,
        markers,
        units,
        listening,
        resolves,
        // Typed by the parser.
        arch: _,
        memory_mb: _,
        cpus: _,
        page_size: _,
        time: _,
        systemd: _,
        addresses: _,
        looks_up: _,
        swappiness: _,
        // Only compared.
        mac_addresses: _,
        // Filled in later.
        clock_offset: _,
        damaged: _,
        record: _,
        ledger: _,
        is_ledger_derived: _,
        neighbours: _,
    } = facts;

    for word in [&mut *hostname, machine_id, release] {
        replace_invalid(word, is_word, "");
    }
    replace_invalid(os, is_label, "unknown");
    replace_invalid(user, is_account, UNKNOWN_ACCOUNT);

    disks.retain(|path, _| request.disks.contains(path));
    sizes.retain(|path, _| request.sizes.contains(path));
    users.retain(|name| request.users.contains(name));
    service_accounts.retain(|name| request.users.contains(name));
    files.retain(|path, _| request.covers_path(path));
    dirs.retain(|path, _| request.covers_path(path));
    empty.retain(|path| dirs.contains_key(path));
    links.retain(|path, _| request.covers_path(path));
    damaged_files.retain(|path| request.keys.contains(path));
    markers.retain(|path| request.markers.contains(path));
    units.retain(|name, _| request.units.contains(name));
    resolves.retain(|name, address| {
        (name == hostname || request.names.contains(name)) && address.parse::<Ipv4Addr>().is_ok()
    });
    store.retain(|name| is_word(name));
    used.retain(|name| is_word(name));

    let file_owners = files.values_mut().map(|file| &mut file.owner);
    for owner in file_owners.chain(dirs.values_mut().map(|dir| &mut dir.owner)) {
        replace_invalid(owner, is_account, UNKNOWN_ACCOUNT);
    }
    for (path, target) in links.iter_mut().filter(|(_, target)| !is_line(target)) {
        GARBLED_TEXT.clone_into(target);
        damaged_files.insert(path.clone());
    }
    for unit in units.values_mut() {
        if let UnitState::Other(state) = &mut unit.state {
            replace_invalid(state, is_word, "unknown");
        }
        unit.running.take_if(|fingerprint| !is_line(fingerprint));
    }
    listening.retain(|socket| {
        let is_address_char = |c: char| c.is_ascii_hexdigit() || ".:*".contains(c);
        is_label(&socket.address) && socket.address.chars().all(is_address_char)
    });
    for socket in listening {
        socket.process.take_if(|name| !is_label(name));
    }
}

/// Removes the invalid entries of a ledger. Returns whether there were any.
pub(crate) fn drop_invalid_entries(ledger: &mut Ledger, state: &str) -> bool {
    let Ledger {
        paths,
        users,
        blocks,
    } = ledger;
    let count = paths.len() + users.len() + blocks.len();

    paths.retain(|path, claim| {
        let is_valid_claim = match claim {
            PathClaim::Borrowed { mode, owner } => {
                mode.len() == 4 && mode.chars().all(|c| c.is_digit(8)) && is_account(owner)
            }
            PathClaim::File | PathClaim::Folder | PathClaim::Tree => true,
        };
        is_valid_claim && is_path(path, state)
    });
    users.retain(|name| is_word(name));
    blocks.retain(|path| is_path(path, state));
    paths.len() + users.len() + blocks.len() < count
}

/// Returns the name of the first field of a record that has an invalid value. `state` is the folder
/// in which the record is kept.
#[must_use]
pub fn invalid_record_field(record: &HostRecord, state: &str) -> Option<&'static str> {
    let HostRecord {
        cluster,
        placement,
        numbers,
        versions,
        release,
        finalized,
        fixed,
        security:
            SecurityRecord {
                state: security,
                previous: previous_security,
            },
        owns,
        data,
        units,
        prefix,
        hosts,
        topics,
        services,
        // Validated by their types.
        format: _,
        host: _,
        ports: _,
        is_relocating: _,
        missed_relocation: _,
        replaced: _,
        renamed: _,
    } = record;

    let is_name = |text: &String| text.parse::<ClusterName>().is_ok();
    let is_number = |number: &u32| u64::from(*number) <= MAX_NUMBER;
    let is_version = |(service, version): (&String, &String)| is_name(service) && is_word(version);
    let is_counter = |(role, number): (&String, &u32)| is_word(role) && is_number(number);
    let is_fixed_value =
        |(key, value): (&FixedKey, &String)| is_line(&key.to_string()) && is_line(value);
    let is_host_path = |path: &String| is_path(path, state);
    let mut security_states = previous_security.iter().chain([security]);
    let mut footprints = services.values();

    let fields = [
        ("cluster", is_name(cluster)),
        ("placement", placement.values().flatten().all(is_number)),
        ("numbers", numbers.iter().all(is_counter)),
        ("versions", versions.iter().all(is_version)),
        ("release", release.is_empty() || is_word(release)),
        ("finalized", finalized.iter().all(is_version)),
        ("fixed", fixed.iter().all(is_fixed_value)),
        ("security", security_states.all(is_valid_security)),
        ("owns", owns.iter().all(is_host_path)),
        ("data", data.iter().all(is_host_path)),
        ("units", units.iter().all(|unit| is_word(unit))),
        ("prefix", prefix.iter().all(is_name)),
        ("hosts", hosts.values().all(is_valid_access)),
        ("topics", topics.iter().all(|name| is_topic_name(name))),
        ("services", footprints.all(|f| is_valid_footprint(f, state))),
    ];
    let (name, _) = fields.into_iter().find(|(_, is_valid)| !is_valid)?;
    Some(name)
}

fn is_valid_security(state: &SecurityState) -> bool {
    let SecurityState {
        authorities,
        issuer,
        phase: _,
    } = state;

    // The alphabet of RFC 7468.
    let is_pem_char = |c: char| c.is_ascii_alphanumeric() || "+/= -\r\n".contains(c);
    let is_valid_authority = |authority: &AuthorityCertificate| {
        let AuthorityCertificate {
            id,
            pem,
            expires_at: _,
        } = authority;
        is_word(id) && pem.len() <= MAX_PEM_BYTES && pem.chars().all(is_pem_char)
    };
    *issuer < authorities.len().max(1) && authorities.iter().all(is_valid_authority)
}

fn is_valid_access(access: &HostAccess) -> bool {
    let HostAccess {
        address,
        outside,
        root,
        rack,
        memory_mb,
        // Validated by their types.
        user: _,
        port: _,
    } = access;

    is_address(address)
        && outside.iter().all(|outside| is_address(&outside.address))
        && root
            .iter()
            .all(|root| root.is_empty() || (is_line(root) && root.starts_with('/')))
        && rack.iter().all(|rack| is_line(rack))
        && memory_mb.iter().all(|memory_mb| *memory_mb <= MAX_NUMBER)
}

fn is_valid_footprint(footprint: &ServiceFootprint, state: &str) -> bool {
    let ServiceFootprint {
        roles,
        user,
        paths,
        data,
        external,
        // Validated by their types.
        is_removed: _,
        needs: _,
    } = footprint;

    let is_valid_role = |role: &RoleFootprint| role.stop_within <= MAX_NUMBER;
    let is_valid_external = |external: &ExternalPath| {
        // A store may name its paths without a leading slash, as databases are named.
        !external.path.starts_with('-') && is_path(&format!("/{}", external.path), "")
    };
    roles.iter().all(is_valid_role)
        && user.iter().all(|user| is_word(user))
        && paths.iter().chain(data).all(|path| is_path(path, state))
        && external.iter().all(is_valid_external)
}

#[cfg(test)]
mod tests {
    use super::is_path;

    #[test]
    fn only_the_root_of_a_local_host_may_go_upwards() {
        let state = "/home/me/../h1/var/lib/sdtd/c";
        assert!(is_path("/home/me/../h1/etc/a", state) && is_path("/mnt/a", state));
        for path in ["/home/me/../h1/../a", "/etc/..", "/", "/./", "etc", "-r"] {
            assert!(!is_path(path, state), "{path}");
        }
    }
}
