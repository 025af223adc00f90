//! Upstream configuration keys in descriptors: rules name only known keys, and ZooKeeper allows
//! every command that its probes send.

use std::collections::BTreeMap;

use sdtd_catalog::Probe;
use sdtd_catalog::descriptor::{KeyScope, parse_known_keys};

use crate::support::plans::{catalog, cluster};
use crate::support::rendered::Rendered;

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
        let keys: Vec<&str> = keys.map(String::as_str).collect();
        let Some(config) = &descriptor.config else {
            assert!(
                keys.is_empty(),
                "{name} has rules for keys that nobody can set"
            );
            return;
        };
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

/// Returns ZooKeeper's allowlist of commands in `zoo.cfg`, given the one in the inventory.
fn render_allowlist(given: &str) -> String {
    let catalog = catalog();
    let text = format!(
        "cluster: c\nhosts: {{ a: 10.0.0.1 }}\nservices:\n  \
         zookeeper: {{ servers: 1, config: {{ 4lw.commands.whitelist: '{given}' }} }}"
    );
    let cluster = cluster(&text, &catalog);
    let hosts = cluster.hosts.keys();
    let memory: BTreeMap<_, _> = hosts.map(|host| (host.clone(), 2048)).collect();

    let rendered = Rendered::new(&cluster, &catalog, &"a".parse().unwrap(), &memory);
    rendered.keys("zoo.cfg")["4lw.commands.whitelist"].to_owned()
}

#[test]
fn zookeepers_allowlist_is_completed_only_if_it_lacks_a_command() {
    for (given, expected) in [
        ("stat, ruok", "stat,ruok,isro,mntr,srvr"),
        ("", "isro,mntr,ruok,srvr"),
        ("srvr , isro, ruok,mntr", "srvr , isro, ruok,mntr"),
        ("*", "*"),
        ("stat, *", "stat, *"),
    ] {
        assert_eq!(render_allowlist(given), expected, "{given}");
    }
}

#[test]
fn zookeeper_allows_every_command_that_its_probes_send() {
    let allowlist = render_allowlist("stat");
    let catalog = catalog();
    let folder = catalog
        .service_folder(&"zookeeper".parse().unwrap())
        .unwrap();

    for probe in folder.descriptor.roles.values().flat_map(probes_of_role) {
        if let Probe::Send { text, .. } = probe {
            let is_allowed = allowlist.split(',').any(|command| command == text);
            assert!(is_allowed, "`{text}` is not in {allowlist}");
        }
    }
}
