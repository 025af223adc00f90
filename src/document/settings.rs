//! The settings that an inventory names, without secrets.
//!
//! They come from the inventory's raw text rather than the parsed cluster, so a `${NAME}` is not
//! expanded, and defaults are not listed.

use serde_json::Value;
use tracing::debug;

use crate::report::SecretMask;

/// The parts of an inventory that are listed. The others say how hosts are reached, or who logs in.
const SECTIONS: [&str; 7] = [
    "security",
    "services",
    "topics",
    "connectors",
    "charts",
    "jobs",
    "apps",
];

/// Returns a row for each setting: its path in the inventory, and its value.
pub(super) fn list_settings(inventory: &str, mask: &SecretMask) -> Vec<Vec<String>> {
    let mut inventory: Value = serde_yaml::from_str(inventory)
        .inspect_err(|error| debug!(%error, "could not list the inventory's settings"))
        .unwrap_or_default();
    mask.mask_value_for_sharing(&mut inventory);

    let mut rows = Vec::new();
    for section in SECTIONS {
        add_rows(section, &inventory[section], &mut rows);
    }
    rows
}

fn add_rows(path: &str, value: &Value, rows: &mut Vec<Vec<String>>) {
    let text = match value {
        Value::Null => return,
        // Any variable may be a secret, whatever its name.
        Value::Object(variables) if path.ends_with(".env") => {
            let names = variables.keys().map(|name| format!("{name}=…"));
            names.collect::<Vec<_>>().join(" ")
        }
        // Drop a URL's query string, since any of its parameters may be an API key.
        Value::String(text) if path.starts_with("connectors.") && text.contains('?') => {
            format!("{}?…", text.split('?').next().unwrap_or_default())
        }
        Value::Object(fields) => {
            for (key, field) in fields {
                add_rows(&format!("{path}.{key}"), field, rows);
            }
            return;
        }
        Value::Array(items) => items.iter().map(plain_text).collect::<Vec<_>>().join(", "),
        Value::String(text) if text.is_empty() => value.to_string(),
        scalar => plain_text(scalar),
    };
    let path = path.trim_start_matches("services.").to_owned();
    rows.push(vec![path, text]);
}

fn plain_text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_listed_without_secrets() {
        let inventory = "ssh: { user: planted }\n\
            services:\n  mill:\n    on: [a, b]\n    motto: known-planted\n    \
            config: { ssl.key.password: planted, url: 'db://me:x/planted@a/', size: 3 }\n\
            apps: { shop: { env: { KEY: planted } } }\n";

        let rows = list_settings(inventory, &SecretMask::new(["known-planted"]));

        let text = format!("{rows:?}");
        assert!(!text.contains("planted"), "{text}");
        for row in [
            ["mill.on", "a, b"],
            ["mill.config.size", "3"],
            ["apps.shop.env", "KEY=…"],
        ] {
            assert!(rows.iter().any(|found| *found == row), "{text}");
        }
    }
}
