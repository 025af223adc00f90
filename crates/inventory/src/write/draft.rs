//! Generates a commented, deployable inventory from the answers to `sdtd init`.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use indexmap::IndexMap;

use sdtd_catalog::descriptor::{CountRule, ServiceVariant};
use sdtd_catalog::{Catalog, ServiceFolder};
use sdtd_model::format::yaml::write_scalar;
use sdtd_model::id::{ClusterName, HostName, ServiceName};

/// The answers from which `sdtd init` writes a first inventory.
#[derive(Debug, Clone)]
pub struct InventoryDraft {
    /// The cluster's name.
    pub cluster: ClusterName,
    /// The cluster's hosts.
    pub hosts: DraftHosts,
    /// The cluster's services in start order, with their instance counts by inventory key.
    pub services: IndexMap<ServiceName, IndexMap<String, u16>>,
    /// The variants that were chosen; all other services have their default settings.
    pub variants: BTreeMap<ServiceName, ServiceVariant>,
}

/// The hosts of a new inventory: those to reach over SSH, or a number of hosts on this machine.
#[derive(Debug, Clone)]
pub enum DraftHosts {
    /// The new cluster's hosts are reached over SSH.
    Ssh {
        /// The SSH login name; `None` uses the user's SSH configuration.
        user: Option<String>,
        /// The name and the address of each host.
        hosts: Vec<(HostName, String)>,
    },
    /// A number of hosts that all run on the operator's machine.
    Local(u16),
}

impl DraftHosts {
    /// Returns the number of hosts.
    #[must_use]
    pub fn len(&self) -> usize {
        match self {
            Self::Ssh { hosts, .. } => hosts.len(),
            Self::Local(n) => usize::from(*n),
        }
    }

    /// Whether there are no hosts.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Formats `hosts:`, and for hosts reached over SSH also `ssh:`, as YAML with comments.
    fn to_yaml(&self) -> String {
        let mut out = String::new();
        match self {
            Self::Local(n) => {
                out.push_str(
                    "\n# Local hosts on this machine: each has its own folder and loopback address.\n\
                     # memory: how much of this machine's memory each may use.\nhosts:\n",
                );
                for n in 1..=*n {
                    let _ = writeln!(out, "  n{n}: {{ connection: local, memory: 1G }}");
                }
            }
            Self::Ssh { user, hosts } => {
                out.push_str(
                    "\n# Everything else comes from ~/.ssh/config: keys, ports, jump hosts.\n",
                );
                let _ = match user {
                    Some(user) => writeln!(out, "ssh: {{ user: {} }}", write_scalar(user)),
                    None => writeln!(out, "# ssh: {{ user: pi, key: ~/.ssh/id_ed25519 }}"),
                };
                out.push_str(
                    "\n# The name of each host, and the address by which other hosts and clients reach it.\n\
                     # With more settings: pi1: { address: pi1.local, memory: 1G, rack: shelf-a }\nhosts:\n",
                );
                for (name, address) in hosts {
                    let _ = writeln!(out, "  {name}: {}", write_scalar(address));
                }
            }
        }
        out
    }
}

impl InventoryDraft {
    /// Formats the inventory as commented YAML, with each service's default version written out.
    #[must_use]
    pub fn to_yaml(&self, catalog: &Catalog) -> String {
        let mut out = format!(
            "# Written by `sdtd init`; change it as you like. sdtd's docs/reference/inventory.md describes all keys, and\n\
             # `sdtd schema` prints a schema for editors. `sdtd plan --offline` checks this file.\n\
             cluster: {}\n",
            self.cluster
        );
        out.push_str(&self.hosts.to_yaml());
        if matches!(self.hosts, DraftHosts::Ssh { .. }) {
            out.push_str(
                "\n# Only the hosts and the machine that runs sdtd can connect to the services. Name further clients here;\n\
                 # see docs/guides/firewall.md.\n# firewall: { allow: [192.168.1.20] }\n",
            );
        }

        out.push_str(
            "\n# The number of instances, which sdtd places; or a list of hosts, such as [a, b, c]. Packages that they\n\
             # need are added automatically. Upstream settings go below `config: { key: value }`.\nservices:\n",
        );
        let mut has_topics = false;
        for (name, counts) in &self.services {
            let folder = catalog.service_folder(name);
            has_topics |= folder.is_some_and(|folder| folder.descriptor.topics.is_some());
            out.push_str(&service_line(name, folder, self.variants.get(name), counts));
        }

        if has_topics {
            out.push_str(
                "\n# Each deploy creates these topics and keeps them as written here.\n# topics:\n#   events: { partitions: 6 }\n",
            );
        }
        out
    }
}

/// Formats a service's line. The version is pinned, since a newer sdtd may have another default.
fn service_line(
    name: &ServiceName,
    folder: Option<&ServiceFolder>,
    variant: Option<&ServiceVariant>,
    counts: &IndexMap<String, u16>,
) -> String {
    let version = folder.and_then(|folder| folder.descriptor.default_version());
    let version = version.map(|version| format!("version: {}", write_scalar(version)));

    let settings = variant
        .iter()
        .flat_map(|variant| &variant.settings)
        .map(|(key, value)| match value.as_str() {
            Some(text) => format!("{key}: {}", write_scalar(text)),
            // JSON is valid YAML.
            None => format!("{key}: {value}"),
        });

    let counts = counts.iter().map(|(key, n)| format!("{key}: {n}"));
    let mut roles = folder
        .into_iter()
        .flat_map(|folder| folder.descriptor.roles.values());
    let everywhere = roles.any(|role| matches!(role.count, CountRule::Everywhere));
    let on = everywhere.then(|| "on: all".to_owned());

    let options: Vec<String> = version
        .into_iter()
        .chain(settings)
        .chain(counts)
        .chain(on)
        .collect();
    format!("  {name}: {{ {} }}\n", options.join(", "))
}
