//! The commands, options, inventory keys and exit codes that version 1.0 promises still exist
//! (`docs/reference/compatibility.md`).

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
    present.extend(list_exit_codes(&print(&["reference", "exit-codes"])));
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

/// Lists the numbers in the first column of the reference's table.
fn list_exit_codes(reference: &str) -> impl Iterator<Item = String> {
    reference
        .lines()
        .filter_map(|line| line.split('|').nth(1)?.trim().parse::<u8>().ok())
        .map(|code| format!("exit-codes: {code}"))
}
