//! Reads `config:`, a map of upstream keys: the configuration keys of the service's own software.
//!
//! A key that sdtd sets itself is an error. An unknown key is only a warning, and is passed
//! through.

use std::collections::BTreeMap;

use tracing::debug;

use sdtd_catalog::TemplateRenderer;
use sdtd_catalog::descriptor::{ReservedKey, parse_known_keys};
use sdtd_model::error_code::ErrorCode;

use super::reader::InventoryReader;
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::{did_you_mean, quote_for_message};
use crate::yaml::tree::{YamlNode, YamlValue};

/// The keys against which a `config:` map is checked.
pub(super) struct UpstreamKeys<'a> {
    /// The service or topic that the keys belong to, for messages.
    pub(super) owner: &'a str,
    /// The known keys, one per line: `prefix.*` matches all keys with a prefix, `#` begins a
    /// comment. `None` if there is no list.
    pub(super) known: Option<&'a str>,
    /// Keys that can't be set, since sdtd sets them, with the reason.
    pub(super) reserved: Option<&'a BTreeMap<String, ReservedKey>>,
    /// The inventory keys allowed beside this `config:`. Some of them replace reserved keys.
    pub(super) sibling_keys: Vec<&'a str>,
}

impl UpstreamKeys<'_> {
    /// Returns the known keys, and patterns such as `prefix.*`; nothing if there is no list.
    fn patterns(&self) -> impl Iterator<Item = &str> {
        parse_known_keys(self.known.unwrap_or_default()).map(|(pattern, _)| pattern)
    }

    /// Describes the expected type if `value` does not match the key's known type; otherwise
    /// `None`.
    fn describe_expected_value(&self, key: &str, value: &str) -> Option<String> {
        let mut known = parse_known_keys(self.known.unwrap_or_default());
        let (_, value_type) = known.find(|(name, _)| *name == key)?;

        // A list may have spaces after its commas, and some lists may be empty.
        let value = &value.trim().replace(", ", ",");
        match value_type {
            "" => None,
            // Some services expand `${…}` themselves, so the value's type is unknown.
            _ if value.contains("${") => None,
            lists if lists.contains(',') && value.is_empty() => None,
            "integer" => value
                .parse::<i64>()
                .is_err()
                .then(|| "a whole number without a unit".to_owned()),
            "number" => value
                .parse::<f64>()
                .is_err()
                .then(|| "a number without a unit".to_owned()),
            words => {
                let is_known = words
                    .split('|')
                    .any(|word| word.eq_ignore_ascii_case(value));
                (!is_known).then(|| format!("one of `{}`", words.replace('|', "`, `")))
            }
        }
    }

    /// Whether `key` is in the list of known keys. Without a list, every key counts as known.
    fn is_known(&self, key: &str) -> bool {
        self.patterns().next().is_none()
            || self
                .patterns()
                .any(|pattern| matches_key_pattern(pattern, key))
    }

    /// Returns the rule for a key that can't be set because sdtd sets it; `None` for other keys.
    fn reserved_key(&self, key: &str) -> Option<&ReservedKey> {
        self.reserved?
            .iter()
            .find(|(pattern, _)| matches_key_pattern(pattern, key))
            .map(|(_, reserved)| reserved)
    }

    /// Returns the inventory line to suggest instead of a reserved `config:` key; `None` if it has
    /// no substitute here.
    fn substitute_line(&self, reserved: &ReservedKey, node: &YamlNode) -> Option<String> {
        let value = short_plain_text(node)?;
        let values = minijinja::context! { value };
        let line = TemplateRenderer::new().render("instead", reserved.substitute()?, &values);
        let line = line
            .inspect_err(
                |error| debug!(%error, "could not render the substitute of a reserved key"),
            )
            .ok()
            .filter(|line| !line.contains('\n'))?;
        let (key, _) = line.split_once(':')?;
        self.sibling_keys.contains(&key).then_some(line)
    }

    /// Whether the list of known keys contains a key by its full name, not only by a pattern.
    pub(super) fn lists_by_name(&self, key: &str) -> bool {
        self.patterns().any(|pattern| pattern == key)
    }
}

/// Whether a key matches a pattern, which may end in `*` for one or more characters.
pub(super) fn matches_key_pattern(pattern: &str, key: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(prefix) => key.len() > prefix.len() && key.starts_with(prefix),
        None => pattern == key,
    }
}

pub(super) fn read_config(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
    keys: &UpstreamKeys<'_>,
) -> BTreeMap<String, String> {
    let mut config = BTreeMap::new();
    for entry in reader.map_entries(node, "`config`") {
        let key = &entry.key;
        if let Some(reserved) = keys.reserved_key(key) {
            let help = keys.substitute_line(reserved, &entry.node).map_or_else(
                || "remove this key".to_owned(),
                |line| format!("remove this key, and write `{line}` beside `config:`"),
            );
            let cause = format!(
                "{} cannot be set here: {}",
                quote_for_message(key),
                reserved.reason()
            );
            reader.add_finding(
                Finding::error(ErrorCode::ReservedKey, entry.key_span, cause).with_help(help),
            );
            continue;
        }

        let is_allowed = |c: char| c.is_ascii_graphic() && !"=:#!\\'\"".contains(c);
        if key.is_empty() || !key.chars().all(is_allowed) {
            let finding = Finding::error(
                ErrorCode::UnknownKey,
                entry.key_span,
                format!("{} is not an upstream key", quote_for_message(key)),
            )
            .with_help("upstream keys look like `a.b.c`, without spaces");
            reader.add_finding(finding);
            continue;
        }

        if !keys.is_known(key) {
            let cause = format!("{} has no known key {}", keys.owner, quote_for_message(key));
            let help = did_you_mean(key, keys.patterns()).unwrap_or_else(|| {
                "it is passed on unchanged; check its spelling in the upstream manual".to_owned()
            });
            reader.add_finding(
                Finding::warning(ErrorCode::UnknownKey, entry.key_span, cause).with_help(help),
            );
        }

        let Some(value) = read_config_value(reader, &entry.node, key) else {
            continue;
        };
        if let Some(expected) = keys.describe_expected_value(key, &value) {
            let cause = format!(
                "{} takes {expected} for {}",
                keys.owner,
                quote_for_message(key)
            );
            let finding = Finding::error(ErrorCode::InvalidValue, entry.span_to_show(), cause);
            reader.add_finding(finding.with_help(describe_unit(key)));
        }
        config.insert(key.clone(), value);
    }
    config
}

/// Returns advice for a wrong value. Upstream keys have their unit in their name.
fn describe_unit(key: &str) -> &'static str {
    match key.rsplit(['.', '_']).next() {
        Some("ms") => "write milliseconds: an hour is 3600000, and a day 86400000",
        Some("bytes") => "write bytes: 1 MiB is 1048576, and 1 GiB 1073741824",
        _ => "correct the value, or remove the key",
    }
}

fn short_plain_text(node: &YamlNode) -> Option<String> {
    const MAX_LENGTH: usize = 80;
    let text = match &node.value {
        YamlValue::Scalar(scalar) => scalar.written.as_ref().unwrap_or(&scalar.text).clone(),
        YamlValue::Seq(items) => {
            let items: Option<Vec<String>> = items.iter().map(short_plain_text).collect();
            items?.join(",")
        }
        YamlValue::Null | YamlValue::Map(_) => return None,
    };
    let is_short = !text.is_empty() && text.chars().count() <= MAX_LENGTH;
    (is_short && !text.chars().any(char::is_control)).then_some(text)
}

fn read_config_value(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
    key: &str,
) -> Option<String> {
    let help = match node.value {
        YamlValue::Seq(_) => "write the list as one text, separated by commas: `a,b,c`",
        YamlValue::Null => "write `\"\"` for an empty value, or remove the key",
        YamlValue::Map(_) => "write the keys with dots: `a.b.c: value`",
        YamlValue::Scalar(_) => {
            return reader
                .read_long_text(node, &quote_for_message(key))
                .map(str::to_owned);
        }
    };
    reader.report_wrong_type(
        node,
        &quote_for_message(key),
        "a text, a number or `true` or `false`",
        help,
    );
    None
}

#[cfg(test)]
mod tests {
    use super::matches_key_pattern;

    #[test]
    fn wildcard_pattern_matches_by_prefix() {
        assert!(matches_key_pattern(
            "listener.name.*",
            "listener.name.internal.x"
        ));
        assert!(!matches_key_pattern("listener.name.*", "listener.name."));
        assert!(!matches_key_pattern("a.b", "a.b.c"));
    }
}
