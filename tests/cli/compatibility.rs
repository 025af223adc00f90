//! The commands, keys and codes of version 1.0 still exist (`docs/reference/compatibility.md`).

use std::collections::BTreeSet;

use serde_json::Value;

use crate::support::cli::Cli;
use crate::support::golden::assert_keeps_promises;

#[test]
fn the_interface_of_version_1_0_still_exists() {
    let cli = Cli::new();
    let print = |arguments: &[&str]| cli.run(arguments).assert_success().stdout;
    let mut present = list_options(&print(&["completions", "bash"]));

    let schema = serde_json::from_str(&print(&["schema"])).unwrap();
    add_keys(&mut present, "inventory: ", &schema);
    for name in ["catalog", "drills", "exit-codes", "templates"] {
        add_table_keys(&mut present, name, &print(&["reference", name]));
    }
    for line in print(&["reference", "errors"]).lines() {
        present.extend(
            line.strip_prefix("### ")
                .map(|code| format!("errors: {code}")),
        );
    }
    assert_keeps_promises("interface.txt", &present);
}

/// Lists each command and its own long options, from the completions for bash.
fn list_options(script: &str) -> BTreeSet<String> {
    const HIDDEN_COMMANDS: [&str; 5] = ["bench__worker", "help", "manual", "reference", "serve__"];
    let lines: Vec<_> = script.lines().map(str::trim).collect();
    let mut options = BTreeSet::new();
    for pair in lines.windows(2) {
        let (Some(command), Some(words)) =
            (pair[0].strip_suffix(')'), pair[1].strip_prefix("opts=\""))
        else {
            continue;
        };
        let command = command.replace("__subcmd__", " ");
        if HIDDEN_COMMANDS
            .iter()
            .any(|name| command.replace(' ', "__").contains(&format!("__{name}")))
        {
            continue;
        }

        options.insert(format!("commands: {command}"));
        for option in words
            .split([' ', '"'])
            .filter(|word| word.starts_with("--"))
        {
            if !options.contains(&format!("commands: sdtd {option}")) {
                options.insert(format!("commands: {command} {option}"));
            }
        }
    }
    options
}

/// Adds the path of each key in a JSON Schema. Upstream's keys below `config` are not ours.
fn add_keys(keys: &mut BTreeSet<String>, path: &str, schema: &Value) {
    let properties = schema["properties"].as_object().into_iter().flatten();
    for (key, inner) in properties {
        keys.insert(format!("{path}{key}"));
        if key != "config" {
            add_keys(keys, &format!("{path}{key}."), inner);
        }
    }
    if schema["additionalProperties"].is_object() {
        add_keys(keys, &format!("{path}*."), &schema["additionalProperties"]);
    }
    for kind in ["anyOf", "oneOf"] {
        for choice in schema[kind].as_array().into_iter().flatten() {
            add_keys(keys, path, choice);
        }
    }
}

/// Adds the first cell of each row that begins with a key or a number, with its table's heading.
fn add_table_keys(keys: &mut BTreeSet<String>, reference: &str, text: &str) {
    let mut heading = "";
    for line in text.lines() {
        if line.starts_with('#') {
            heading = line.trim_start_matches('#').trim();
        }
        let cell = line
            .strip_prefix("| ")
            .and_then(|row| row.split(" |").next());
        if let Some(cell) = cell.filter(|cell| cell.starts_with('`') || cell.parse::<u8>().is_ok())
        {
            keys.insert(format!("{reference}: {heading}: {cell}"));
        }
    }
}
