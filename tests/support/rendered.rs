//! The steps that a plan has for one host.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use sdtd_catalog::Catalog;
use sdtd_inventory::{Cluster, HostConnection};
use sdtd_model::id::{HostName, ServiceName};
use sdtd_plan_model::{Plan, Step};

use super::plans::bare_plan;

/// The steps of a first deploy on one host.
#[derive(Default)]
pub struct Rendered {
    steps: Vec<Step>,
    /// For each step, the service of its instance or role, if it has one.
    services: Vec<Option<ServiceName>>,
}

impl Rendered {
    /// Plans a first deploy, and keeps the steps of one host.
    #[track_caller]
    pub fn new(
        cluster: &Cluster,
        catalog: &Catalog,
        host: &HostName,
        memory: &BTreeMap<HostName, u64>,
    ) -> Self {
        let plan = bare_plan(cluster, catalog, memory).unwrap_or_else(|e| panic!("no plan: {e}"));
        Self::of_host(&plan, host)
    }

    /// Keeps the steps of one host in a plan.
    pub fn of_host(plan: &Plan, host: &HostName) -> Self {
        let mut rendered = Self::default();
        for wave in &plan.waves {
            for batch in wave.batches.iter().filter(|batch| &batch.host == host) {
                let service = batch.instance.as_ref().map(|id| &id.service);
                let service = service.or(wave.role.as_ref().map(|role| &role.service));
                rendered.steps.extend_from_slice(&batch.steps);
                rendered
                    .services
                    .resize(rendered.steps.len(), service.cloned());
            }
        }
        rendered
    }

    /// Returns each step, with the service whose instance or role it changes, if there is one.
    pub fn steps(&self) -> impl Iterator<Item = (&Step, Option<&ServiceName>)> {
        let services = self.services.iter().map(Option::as_ref);
        self.steps.iter().zip(services)
    }

    /// Returns the files by path, except the host's record.
    pub fn files(&self) -> BTreeMap<&str, &str> {
        self.steps
            .iter()
            .filter_map(|step| match step {
                Step::File { path, after, .. } if !path.ends_with("/record.json") => {
                    Some((path.as_str(), after.as_str()))
                }
                _ => None,
            })
            .collect()
    }

    /// Returns the file whose path ends with `suffix`.
    #[track_caller]
    pub fn file(&self, suffix: &str) -> &str {
        let found = self
            .files()
            .into_iter()
            .find(|(path, _)| path.ends_with(suffix));
        found.unwrap_or_else(|| panic!("no file {suffix}")).1
    }

    /// Returns the `key=value` lines of a file.
    #[track_caller]
    pub fn keys(&self, suffix: &str) -> BTreeMap<&str, &str> {
        let lines = self
            .file(suffix)
            .lines()
            .filter(|line| !line.starts_with('#'));
        lines.filter_map(|line| line.split_once('=')).collect()
    }

    /// Returns the launcher scripts that are added to packages, by service and path.
    pub fn tools(&self) -> BTreeMap<String, &str> {
        let mut found = BTreeMap::new();
        for step in &self.steps {
            if let Step::Package { name, tools, .. } = step {
                found.extend(
                    tools
                        .iter()
                        .map(|(p, text)| (format!("{name}/{p}"), text.as_str())),
                );
            }
        }
        found
    }
}

/// Returns the cluster with every host made local, each with its own root and loopback address.
pub fn local(cluster: &Cluster) -> Cluster {
    let mut cluster = cluster.clone();
    for (n, host) in (2_u8..).zip(cluster.hosts.values_mut()) {
        host.address = Ipv4Addr::new(127, 0, 0, n).to_string();
        host.connection = HostConnection::Local {
            root: Some(local_root(&host.name).into()),
        };
    }
    cluster
}

/// Returns the folder that [`local`] makes the root of a host.
pub fn local_root(host: &HostName) -> String {
    format!("/root-of-{host}")
}
