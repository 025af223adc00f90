//! Builds inventories for the lab's hosts.

use std::fmt::Write as _;

/// An inventory of three ZooKeeper servers, five brokers and a topic. Tests vary its fields.
#[derive(Clone)]
pub struct Inventory {
    /// The value of `ssh:`, as YAML.
    pub ssh: String,
    /// `queued.max.requests` of the brokers.
    pub requests: u32,
    /// Further broker settings, as YAML pairs that each begin with a comma.
    pub extra_config: &'static str,
}

/// The topic that the inventory declares.
pub const TOPIC: &str = "velib-stations";

impl Inventory {
    /// Returns the default inventory.
    pub fn new() -> Self {
        Self {
            ssh: format!("{{ config: {} }}", super::ssh_config().display()),
            requests: 400,
            extra_config: "",
        }
    }

    fn write_hosts(&self, text: &mut String) {
        let _ = writeln!(text, "cluster: lab\nssh: {}\nhosts:", self.ssh);
        for n in 1..=5 {
            let _ = writeln!(text, "  pi{n}: {{ address: 10.77.0.{n}, memory: 1G }}");
        }
    }

    /// Renders the inventory as YAML.
    pub fn text(&self) -> String {
        let mut text = String::new();
        self.write_hosts(&mut text);
        let (requests, extra_config) = (self.requests, self.extra_config);
        let _ = write!(
            text,
            "services:\n  zookeeper: {{ servers: 3 }}\n  \
             kafka: {{ brokers: 5, config: {{ queued.max.requests: {requests}{extra_config} }} }}\n\
             topics:\n  {TOPIC}: {{ partitions: 10, replication: 3, config: {{ retention.ms: 604800000 }} }}\n"
        );
        text
    }

    /// Renders the same hosts with other services.
    pub fn with_services(&self, services: &str) -> String {
        let mut text = String::new();
        self.write_hosts(&mut text);
        text.push_str(services);
        text
    }
}

/// Adds the lab's ssh configuration to an inventory for `pi1.local` to `pi5.local`. These names need
/// a `Cli::on_laptop`.
pub fn adapt_to_lab(inventory: &str) -> String {
    let ssh = format!("ssh: {{ config: {}, ", super::ssh_config().display());
    inventory.replace("ssh: { ", &ssh)
}
