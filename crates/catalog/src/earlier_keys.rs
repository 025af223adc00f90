//! Reads service descriptors that were written for an earlier version, in which many keys had other names.
//!
//! Such a file is read as a tree, the tables below rename its keys and values, and the result is read as a descriptor.
//! Values such as `1.10` and `0755` must be in quotes there, since a tree would not keep all their digits.

use std::fmt;

use indexmap::IndexMap;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::descriptor::ServiceDescriptor;

/// The renamed or moved keys: the earlier path and the present one; `*` stands for all entries of a map or list.
/// They are applied in this order, so the maps above a key have their present names.
const MOVED_KEYS: &str = "
usual                                      suggested
folders                                    folder_name
unread_env                                 ignored_env
versions.*.least                           versions.*.requires
versions.*.from                            versions.*.upgrade_from
versions.*.not_from                        versions.*.no_upgrade_from
finalize.*.holds                           finalize.*.pins
finalize.*.raises.to                       finalize.*.raises.features
package.into                               package.link
package.choice                             package.chosen_by
config.known                               config.known_keys
config.adds                                config.required_values
settings.*.several                         settings.*.true_if_several
settings.*.learnt                          settings.*.discovered_by
settings.*.ways                            settings.*.migrations
settings.*.migrations.*.through.*.done     settings.*.migrations.*.through.*.before_next
settings.*.migrations.*.through.*.back     settings.*.migrations.*.through.*.undo_to
refuses.*.apart                            refuses.*.on_different_hosts
refuses.*.of                               refuses.*.keys_of
warns.*.apart                              warns.*.on_different_hosts
warns.*.of                                 warns.*.keys_of
roles.*.count.key.several                  roles.*.count.key.per_host
roles.*.count.beside                       roles.*.count.same_hosts_as
roles.*.id.from                            roles.*.id.first
roles.*.id.to                              roles.*.id.last
roles.*.id.setting                         roles.*.id.first_setting
roles.*.fronts                             roles.*.endpoints
roles.*.endpoints.*.at                     roles.*.endpoints.*.balancer_port
roles.*.endpoints.*.to                     roles.*.endpoints.*.balance
roles.*.endpoints.*.tunnel                 roles.*.endpoints.*.idle_timeout
roles.*.stands_in_front                    roles.*.load_balancer
roles.*.remembered                         roles.*.stored_addresses
roles.*.memory.heap.own                    roles.*.memory.heap.fixed_rule
roles.*.data.many                          roles.*.data.several_folders
roles.*.data.holds                         roles.*.data.marker
roles.*.data.since                         roles.*.data.created_by
roles.*.data.beside                        roles.*.data.suffix
roles.*.data.anew                          roles.*.data.may_reinitialize
roles.*.data.refill.begun                  roles.*.data.refill.started
roles.*.files.*.to                         roles.*.files.*.path
roles.*.files.*.bootstrap                  roles.*.files.*.first_start_only
roles.*.files.*.lists                      roles.*.files.*.member_list
roles.*.files.*.live                       roles.*.files.*.dynamic_keys
roles.*.live                               roles.*.dynamic_config
roles.*.once                               roles.*.init
roles.*.init.*.folders                     roles.*.init.*.each_folder
roles.*.init.*.on                          roles.*.init.*.instances
roles.*.init.*.late                        roles.*.init.*.after_start
roles.*.run.nofile                         roles.*.run.open_files
roles.*.run.after                          roles.*.run.after_units
roles.*.probe_lines                        roles.*.hidden_log_lines
roles.*.status.called                      roles.*.status.role_names
roles.*.status.counts                      roles.*.status.counted
roles.*.scale.flag                         roles.*.scale.option
roles.*.scale.leaves                       roles.*.scale.before_removal
roles.*.scale.told                         roles.*.scale.announced_to
roles.*.scale.least                        roles.*.scale.min_members
roles.*.scale.moves                        roles.*.lifecycle.replicated_data.moves
roles.*.scale.one-by-one.joined            roles.*.lifecycle.static_quorum.joined
roles.*.scale.one-by-one.second            roles.*.lifecycle.static_quorum.second_joined
roles.*.scale.one-by-one.alone             roles.*.lifecycle.static_quorum.alone_ready
roles.*.quorum.mode                        roles.*.lifecycle.static_quorum.state.probe
roles.*.quorum.leader                      roles.*.lifecycle.static_quorum.state.leader
roles.*.quorum.follower                    roles.*.lifecycle.static_quorum.state.follower
roles.*.quorum.alone                       roles.*.lifecycle.static_quorum.state.alone
roles.*.quorum.synced                      roles.*.lifecycle.static_quorum.state.synced
roles.*.votes.action                       roles.*.lifecycle.dynamic_quorum.voters
roles.*.votes.joined                       roles.*.lifecycle.dynamic_quorum.joined
roles.*.rolling.ready                      roles.*.ready
roles.*.rolling.before                     roles.*.restart.before
roles.*.rolling.within                     roles.*.restart.within
roles.*.rolling.drain.hook                 roles.*.restart.drain.before_stop
roles.*.rolling.drain.fill                 roles.*.restart.drain.after_start
roles.*.rolling.drain.leaves               roles.*.restart.drain.before_removal
roles.*.rolling.drain.within               roles.*.restart.drain.within
roles.*.rolling.mend.serves                roles.*.restart.unhealthy_first.healthy
roles.*.rolling.mend.before                roles.*.restart.unhealthy_first.before
roles.*.rolling.least                      roles.*.lifecycle.replicated_data.before_if_writable
roles.*.rolling.together                   roles.*.lifecycle.replicated_data.before_next
roles.*.rolling.settle                     roles.*.lifecycle.replicated_data.after_restart
";

/// The keys of probes that have other names now. Probes are in many places, so these are renamed everywhere.
const MOVED_PROBE_KEYS: &str = "
four-letter.port       send.port
four-letter.send       send.text
four-letter.pattern    send.pattern
any-of                 any_of
some.role              any_of_role.role
some.asks              any_of_role.probe
";

/// The probes without further keys that have other names now.
const RENAMED_PROBES: [(&str, &str); 2] = [
    ("quorum-others", "quorum_of_others"),
    ("quorum-leader", "quorum_leader"),
];

/// The values that have other names now: the place of the map, its key, the earlier value and the present one.
const RENAMED_VALUES: [(&str, &str, &str, &str); 3] = [
    ("roles.*.endpoints.*", "balance", "same", "sticky"),
    ("roles.*.endpoints.*", "balance", "one", "single"),
    ("roles.*.init.*", "instances", "each", "all"),
];

/// A YAML value: null, a boolean, an integer, a text, a list or an ordered map, but never a decimal number.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(untagged)]
enum YamlValue {
    Null,
    Boolean(bool),
    Integer(i64),
    Text(String),
    List(Vec<YamlValue>),
    Map(YamlMap),
}

/// A map of a YAML file.
type YamlMap = IndexMap<String, YamlValue>;

impl<'de> Deserialize<'de> for YamlValue {
    /// Reads any value except numbers with a decimal point. Keys are always texts, even `on` or `17`.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(YamlValueVisitor)
    }
}

/// The serde visitor that builds a [`YamlValue`] from any YAML value except a decimal number.
struct YamlValueVisitor;

impl<'de> Visitor<'de> for YamlValueVisitor {
    type Value = YamlValue;

    /// Describes the accepted values, for errors.
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text, a whole number, `true`, `false`, a list or a map")
    }

    /// Creates a null value.
    fn visit_unit<E: Error>(self) -> Result<YamlValue, E> {
        Ok(YamlValue::Null)
    }

    /// Creates a boolean.
    fn visit_bool<E: Error>(self, value: bool) -> Result<YamlValue, E> {
        Ok(YamlValue::Boolean(value))
    }

    /// Creates an integer from a signed number.
    fn visit_i64<E: Error>(self, value: i64) -> Result<YamlValue, E> {
        Ok(YamlValue::Integer(value))
    }

    /// Creates an integer from an unsigned number; fails if it does not fit an `i64`.
    fn visit_u64<E: Error>(self, value: u64) -> Result<YamlValue, E> {
        let value = i64::try_from(value).map_err(E::custom)?;
        Ok(YamlValue::Integer(value))
    }

    /// Creates a text.
    fn visit_str<E: Error>(self, text: &str) -> Result<YamlValue, E> {
        Ok(YamlValue::Text(text.to_owned()))
    }

    /// Creates a list.
    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<YamlValue, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
        }
        Ok(YamlValue::List(list))
    }

    /// Creates a map.
    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<YamlValue, A::Error> {
        let mut map = YamlMap::new();
        while let Some((key, value)) = entries.next_entry()? {
            map.insert(key, value);
        }
        Ok(YamlValue::Map(map))
    }
}

/// A descriptor converted from the keys of an earlier sdtd version, with hints on what to rename.
pub(super) struct EarlierDescriptor {
    /// The descriptor.
    pub descriptor: ServiceDescriptor,
    /// What to write now instead of which earlier key, such as `` `package.link` instead of `package.into` ``.
    pub replacements: Vec<String>,
}

/// Parses a descriptor with the keys of an earlier sdtd version; `None` if it has none, or is invalid after renaming.
pub(super) fn read_earlier_descriptor(text: &str) -> Option<EarlierDescriptor> {
    let mut root = parse_yaml_value(text)?;
    let replacements = rename_earlier_keys(&mut root);
    if replacements.is_empty() {
        return None;
    }
    // JSON is YAML too. A descriptor is not read as JSON, since that does not take a number for a text.
    let json = serde_json::to_string_pretty(&root).ok()?;
    let descriptor = serde_yaml::from_str(&json).ok()?;
    Some(EarlierDescriptor {
        descriptor,
        replacements,
    })
}

/// Renames outdated probe keys in a YAML text, such as a drill, and returns JSON; `None` if it has none or is invalid.
#[must_use]
pub fn upgrade_probe_keys(text: &str) -> Option<String> {
    let mut root = parse_yaml_value(text)?;
    let mut replacements = Vec::new();
    rename_probe_keys(&mut root, &mut replacements);
    if replacements.is_empty() {
        return None;
    }
    serde_json::to_string_pretty(&root).ok()
}

/// Parses a YAML text as a tree; `None` if it is invalid or has an unquoted decimal number, such as `1.10`.
fn parse_yaml_value(text: &str) -> Option<YamlValue> {
    let options = serde_yaml::options! { strict_booleans: true };
    serde_yaml::from_str_with_options(text, options).ok()
}

/// Renames, moves or drops a descriptor's outdated keys and values; returns hints of the form "new instead of old".
fn rename_earlier_keys(root: &mut YamlValue) -> Vec<String> {
    let mut replacements = Vec::new();
    rename_probe_keys(root, &mut replacements);
    for (earlier, present) in table_rows(MOVED_KEYS) {
        // Both paths are the same up to the last `*`.
        let common = earlier.rfind("*.").map_or(0, |at| at + 2);
        let mut is_found = false;
        for map in maps_at(root, &earlier[..common]) {
            is_found |= move_value(map, &earlier[common..], &present[common..]);
        }
        if is_found {
            add_replacement(&mut replacements, earlier, present);
        }
    }
    for (place, key, earlier, present) in RENAMED_VALUES {
        for map in maps_at(root, place) {
            if map.get(key) == Some(&YamlValue::Text(earlier.to_owned())) {
                map.insert(key.to_owned(), YamlValue::Text(present.to_owned()));
                let [earlier, present] = [earlier, present].map(|value| format!("{key}: {value}"));
                add_replacement(&mut replacements, &earlier, &present);
            }
        }
    }
    for source in maps_at(root, "package.sources.*.distribution") {
        if let Some(package) = source.shift_remove("package") {
            source.insert("packages".to_owned(), YamlValue::List(vec![package]));
            add_replacement(&mut replacements, "package: a", "packages: [a]");
        }
    }
    for endpoint in maps_at(root, "roles.*.endpoints.*") {
        if let (Some(YamlValue::Text(_)), Some(port)) =
            (endpoint.get("check"), endpoint.get("port").cloned())
        {
            move_value(endpoint, "check", "check.http.path");
            put_value(endpoint, "check.http.port", port);
            add_replacement(&mut replacements, "check: PATH", "check: { http: … }");
        }
    }
    for role in maps_at(root, "roles.*") {
        if take_value(role, "rolling.width").is_some() {
            add_replacement(&mut replacements, "rolling.width", "--max-unavailable");
        }
        if let Some(last) = take_value(role, "rolling.last") {
            add_replacement(&mut replacements, "rolling.last", "lifecycle");
            if let Some(place) = place_of_last_restart(role) {
                put_value(role, place, last);
            }
        }
    }
    replacements
}

/// Returns the `lifecycle` key that the old `rolling.last` probe moves to in a role; `None` for a static quorum.
fn place_of_last_restart(role: &YamlMap) -> Option<&'static str> {
    let has_section = |name: &str| match role.get("lifecycle") {
        Some(YamlValue::Map(sections)) => sections.contains_key(name),
        _ => false,
    };
    if has_section("static_quorum") {
        None
    } else if has_section("dynamic_quorum") {
        Some("lifecycle.dynamic_quorum.leader")
    } else if has_section("replicated_data") {
        Some("lifecycle.replicated_data.leader")
    } else {
        Some("lifecycle.primary_standby.primary")
    }
}

/// Renames outdated probe keys everywhere in a value, and adds a hint for each to `replacements`.
fn rename_probe_keys(value: &mut YamlValue, replacements: &mut Vec<String>) {
    match value {
        YamlValue::Text(text) => {
            for (earlier, present) in RENAMED_PROBES {
                if *text == earlier {
                    present.clone_into(text);
                    add_replacement(replacements, earlier, present);
                }
            }
        }
        YamlValue::List(items) => {
            for item in items {
                rename_probe_keys(item, replacements);
            }
        }
        YamlValue::Map(map) => {
            for (earlier, present) in table_rows(MOVED_PROBE_KEYS) {
                if move_value(map, earlier, present) {
                    add_replacement(replacements, earlier, present);
                }
            }
            for inner in map.values_mut() {
                rename_probe_keys(inner, replacements);
            }
        }
        YamlValue::Null | YamlValue::Boolean(_) | YamlValue::Integer(_) => {}
    }
}

/// Splits each line of a text into its first two words, an old and a new key path; skips shorter lines.
fn table_rows(table: &'static str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let row = |line: &'static str| {
        let mut columns = line.split_whitespace();
        columns.next().zip(columns.next())
    };
    table.lines().filter_map(row)
}

/// Adds the hint "`present` instead of `earlier`" to the list, unless it is there already.
fn add_replacement(replacements: &mut Vec<String>, earlier: &str, present: &str) {
    let replacement = format!("`{present}` instead of `{earlier}`");
    if !replacements.contains(&replacement) {
        replacements.push(replacement);
    }
}

/// Returns the maps at a place such as `roles.*.run`, where `*` stands for all entries of a map or list.
fn maps_at<'a>(value: &'a mut YamlValue, place: &str) -> Vec<&'a mut YamlMap> {
    let (first, rest) = place.split_once('.').unwrap_or((place, ""));
    let inner: Vec<&mut YamlValue> = match value {
        YamlValue::Map(map) => match first {
            "" => return vec![map],
            "*" => map.values_mut().collect(),
            _ => map.get_mut(first).into_iter().collect(),
        },
        YamlValue::List(items) if first == "*" => items.iter_mut().collect(),
        _ => Vec::new(),
    };
    let inner = inner.into_iter();
    inner.flat_map(|value| maps_at(value, rest)).collect()
}

/// Moves a value in nested maps from one dotted path to another, and returns whether it was there.
fn move_value(map: &mut YamlMap, from: &str, to: &str) -> bool {
    let value = take_value(map, from);
    let is_found = value.is_some();
    if let Some(value) = value {
        put_value(map, to, value);
    }
    is_found
}

/// Removes a value from a map by its path and returns it. Maps that are empty without it are removed too.
fn take_value(map: &mut YamlMap, path: &str) -> Option<YamlValue> {
    let Some((first, rest)) = path.split_once('.') else {
        return map.shift_remove(path);
    };
    let Some(YamlValue::Map(inner)) = map.get_mut(first) else {
        return None;
    };
    let value = take_value(inner, rest)?;
    if inner.is_empty() {
        map.shift_remove(first);
    }
    Some(value)
}

/// Sets the value at a dotted path, creating missing maps; does nothing if a value on the way is not a map.
fn put_value(map: &mut YamlMap, path: &str, value: YamlValue) {
    let Some((first, rest)) = path.split_once('.') else {
        map.insert(path.to_owned(), value);
        return;
    };
    let inner = map.entry(first.to_owned());
    let inner = inner.or_insert_with(|| YamlValue::Map(YamlMap::new()));
    if let YamlValue::Map(inner) = inner {
        put_value(inner, rest, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A descriptor with all earlier keys, and the same with the present ones.
    const EARLIER: &str = include_str!("tests/earlier-words.yaml");
    const PRESENT: &str = include_str!("tests/present-words.yaml");

    /// Writes all values of a descriptor, in order.
    fn to_text(descriptor: &ServiceDescriptor) -> String {
        serde_json::to_string_pretty(descriptor).unwrap()
    }

    #[test]
    fn an_earlier_descriptor_is_read_like_the_present_one() {
        let present: ServiceDescriptor = serde_yaml::from_str(PRESENT).unwrap();
        let earlier = read_earlier_descriptor(EARLIER).unwrap();
        assert_eq!(to_text(&earlier.descriptor), to_text(&present));
    }

    #[test]
    fn an_earlier_value_alone_is_converted() {
        let text = PRESENT.replace("balance: sticky", "balance: same");
        let earlier = read_earlier_descriptor(&text).unwrap();
        assert_eq!(
            earlier.replacements,
            ["`balance: sticky` instead of `balance: same`"]
        );
    }

    #[test]
    fn the_user_learns_what_to_write_instead_of_each_earlier_key() {
        let earlier = read_earlier_descriptor(EARLIER).unwrap();
        for (from, to) in table_rows(MOVED_KEYS).chain(table_rows(MOVED_PROBE_KEYS)) {
            let replacement = format!("`{to}` instead of `{from}`");
            assert!(earlier.replacements.contains(&replacement), "{replacement}");
        }
    }

    #[test]
    fn present_and_wrong_descriptors_are_not_taken_for_earlier_ones() {
        let wrong = "title: T\nusual: true\nversions: {}\nodd: 1\n";
        for text in [PRESENT, wrong, "title: ["] {
            assert!(read_earlier_descriptor(text).is_none(), "{text}");
        }
    }
}
