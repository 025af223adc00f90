//! Upstream configuration keys in descriptors: rules name only known keys, and `required_values`
//! has every command that probes send.

use sdtd_catalog::Probe;
use sdtd_catalog::descriptor::{KeyScope, parse_known_keys};

use super::descriptors::{for_each_service, probes_of_role};

#[test]
fn rules_name_only_known_keys() {
    for_each_service(|name, folder| {
        let descriptor = &folder.descriptor;
        let rules = || descriptor.refuses.iter().chain(&descriptor.warns);
        let topic_rules = rules().filter(|rule| rule.keys_of == KeyScope::Topics);
        let topic_keys = folder.text_file("topic-config.txt").unwrap_or_default();
        for key in topic_rules.flat_map(|rule| &rule.keys) {
            let is_known = parse_known_keys(topic_keys).any(|(known, _)| known == key);
            assert!(
                is_known,
                "{name} has a rule for `{key}`, which no topic has"
            );
        }

        let service_rules = rules().filter(|rule| rule.keys_of == KeyScope::Service);
        let keys = service_rules.flat_map(|rule| &rule.keys);
        let mut keys: Vec<&str> = keys.map(String::as_str).collect();
        let Some(config) = &descriptor.config else {
            assert!(
                keys.is_empty(),
                "{name} has rules for keys that nobody can set"
            );
            return;
        };
        keys.extend(config.required_values.keys().map(String::as_str));
        let known = folder.text_file(&config.known_keys).unwrap_or_default();
        for key in keys {
            let matches_wildcard =
                |line: &str| line.strip_suffix('*').is_some_and(|p| key.starts_with(p));
            let is_known =
                parse_known_keys(known).any(|(line, _)| line == key || matches_wildcard(line));
            assert!(
                is_known,
                "{name} has a rule for `{key}`, which {} lacks",
                config.known_keys
            );
        }
    });
}

#[test]
fn required_values_include_every_command_that_probes_send() {
    for_each_service(|name, folder| {
        let config = folder.descriptor.config.iter();
        let lists = config.flat_map(|config| config.required_values.values());
        let required: Vec<&String> = lists.flatten().collect();
        if required.is_empty() {
            return;
        }

        for role in folder.descriptor.roles.values() {
            for probe in probes_of_role(role) {
                if let Probe::Send { text, .. } = probe {
                    assert!(
                        required.contains(&text),
                        "{name} sends `{text}`, which `required_values` lacks"
                    );
                }
            }
        }
    });
}
