//! How the hosts' Linux release determines the versions of services and the need for a second Java.

use std::collections::BTreeMap;

use sdtd_catalog::Catalog;
use sdtd_facts::Facts;
use sdtd_inventory::Cluster;
use sdtd_model::error_code::ErrorCode;
use sdtd_plan::{
    PlanError, PlanInput, apt_package_check, choose_versions, missing_apt_packages, plan_of_facts,
    release_change_warnings,
};
use sdtd_plan_model::{Plan, Step};

use crate::support::plans::{bare, catalog, cluster};

/// A cluster on the hosts `a`, `b` and `c`.
struct Hosts {
    cluster: Cluster,
    catalog: Catalog,
    facts: Facts,
}

impl Hosts {
    fn new(releases: [&str; 3], services: &str) -> Self {
        let catalog = catalog();
        let mut cluster = read_services(services, &catalog);
        let mut facts = Facts::new();
        for (name, release) in cluster.hosts.keys().zip(releases) {
            facts
                .entry(name.clone())
                .or_insert(bare(name, 8192))
                .release = release.to_owned();
        }
        choose_versions(
            &mut cluster,
            &catalog,
            &facts,
            &sdtd_plan::ClusterState::default(),
        );
        Self {
            cluster,
            catalog,
            facts,
        }
    }

    fn version_of(&self, service: &str) -> &str {
        &self.cluster.services[service].version
    }

    fn plan(&self) -> Plan {
        plan_of_facts(&self.cluster, &self.catalog, &self.facts).unwrap()
    }

    /// Returns the steps of a first deploy on one host.
    fn steps_on(&self, host: &str) -> Vec<Step> {
        let batches = self.plan().waves.into_iter().flat_map(|wave| wave.batches);
        batches
            .filter(|batch| batch.host.as_str() == host)
            .flat_map(|batch| batch.steps)
            .collect()
    }

    fn links_on(&self, host: &str) -> BTreeMap<String, String> {
        let steps = self.steps_on(host).into_iter();
        steps
            .filter_map(|step| match step {
                Step::Link { path, to, .. } => Some((path, to)),
                _ => None,
            })
            .collect()
    }

    /// Returns the text that a file of a host has after a first deploy.
    fn file_on(&self, host: &str, name: &str) -> String {
        let mut steps = self.steps_on(host).into_iter().rev();
        let text = steps.find_map(|step| match step {
            Step::File { path, after, .. } if path.ends_with(name) => Some(after),
            _ => None,
        });
        text.unwrap()
    }

    /// Gives the hosts the records and links of a first deploy, then upgrades all to Debian 13.
    fn deploy_and_upgrade_hosts(&mut self, services: &str) {
        let mut facts = self.facts.clone();
        for (name, host) in &mut facts {
            let record = self.file_on(name.as_str(), "record.json");
            host.record = Some(serde_json::from_str(&record).unwrap());
            host.links = self.links_on(name.as_str());
            host.release = "trixie".to_owned();
        }
        self.facts = facts;
        self.cluster = read_services(services, &self.catalog);
        let state = sdtd_plan::agree(&self.cluster, &self.catalog, &self.facts);
        choose_versions(&mut self.cluster, &self.catalog, &self.facts, &state);
    }
}

fn read_services(services: &str, catalog: &Catalog) -> Cluster {
    let hosts = "hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }";
    cluster(
        &format!("cluster: c\n{hosts}\nservices: {{ {services} }}\n"),
        catalog,
    )
}

const DATABASE_SERVICES: &str = "zookeeper: { servers: 3 }, postgresql: { servers: [a, b] }";

#[test]
fn a_new_service_gets_the_version_that_its_own_hosts_have() {
    for (releases, postgresql, java) in [
        (["trixie", "trixie", "trixie"], "17", "21"),
        (["bookworm", "bookworm", "bookworm"], "15", "17"),
        (["noble", "noble", "noble"], "16", "21"),
        (["trixie", "trixie", "bookworm"], "17", "17"),
        (["trixie", "bookworm", "trixie"], "15", "17"),
        (["unknown", "", "unknown"], "17", "21"),
    ] {
        let hosts = Hosts::new(releases, DATABASE_SERVICES);
        let versions = (hosts.version_of("postgresql"), hosts.version_of("java"));
        assert_eq!(versions, (postgresql, java), "{releases:?}");
    }

    let named = Hosts::new(
        ["trixie"; 3],
        &format!("java: {{ version: 17 }}, {DATABASE_SERVICES}"),
    );
    assert_eq!(named.version_of("java"), "17");
}

#[test]
fn an_upgrade_of_the_hosts_changes_no_version_and_is_reported() {
    let services = format!("{DATABASE_SERVICES}, haproxy: {{ on: [a] }}");
    let mut hosts = Hosts::new(["bookworm"; 3], &services);
    hosts.deploy_and_upgrade_hosts(&services);

    assert_eq!(hosts.version_of("postgresql"), "15");
    assert_eq!(hosts.version_of("java"), "17");
    let warnings = release_change_warnings(PlanInput::of_new_hosts(
        &hosts.cluster,
        &hosts.catalog,
        &hosts.facts,
    ));
    let changed: Vec<&str> = warnings
        .iter()
        .map(|warning| warning.cause.as_str())
        .collect();
    assert_eq!(
        changed,
        [
            "a has changed from bookworm to trixie, and with it the packages of haproxy, postgresql",
            "b has changed from bookworm to trixie, and with it the packages of postgresql",
        ]
    );
}

#[test]
fn a_version_missing_from_a_release_is_reported_with_where_it_can_run() {
    let hosts = Hosts::new(["trixie", "bookworm", "trixie"], DATABASE_SERVICES);
    let input = PlanInput::of_new_hosts(&hosts.cluster, &hosts.catalog, &hosts.facts);
    let missing = missing_apt_packages(input, input.packages);
    let (host, packages) = missing.first_key_value().unwrap();

    let apt_result = Err("Unable to locate package postgresql-15".to_owned());
    let help = apt_package_check(input, host, packages, apt_result).help;
    let advice =
        "trixie has postgresql 17, not 15, and all hosts of a service need the same version";
    assert!(help.as_ref().unwrap().starts_with(advice), "{help:?}");
}

const MIXED_JAVA_SERVICES: &str = "zookeeper: { servers: [a, b, c] }, cassandra: { servers: [a] }";

#[test]
fn a_service_that_needs_an_older_java_gets_it_beside_the_newer_one() {
    let hosts = Hosts::new(["trixie"; 3], MIXED_JAVA_SERVICES);

    let links = hosts.links_on("a");
    let (new, old) = (&links["/opt/java"], &links["/opt/java17"]);
    assert!(
        new.contains("/java-21-") && old.contains("/java17-17-"),
        "{links:?}"
    );
    assert!(hosts.file_on("a", "zookeeper-server.service").contains(new));
    assert!(hosts.file_on("a", "cassandra-server.service").contains(old));
    assert!(!hosts.file_on("a", "nodetool.sh").contains(new));
    assert!(!hosts.links_on("b").contains_key("/opt/java17"));

    let alone = Hosts::new(["trixie"; 3], "cassandra: {}");
    assert!(!alone.links_on("a").contains_key("/opt/java"));
}

#[test]
fn a_cluster_that_has_the_older_java_gets_no_second_one() {
    let mut hosts = Hosts::new(["bookworm"; 3], MIXED_JAVA_SERVICES);
    assert!(!hosts.cluster.services.contains_key("java17"));

    hosts.deploy_and_upgrade_hosts(MIXED_JAVA_SERVICES);
    assert!(!hosts.cluster.services.contains_key("java17"));
}

#[test]
fn the_second_java_has_the_sources_of_the_first() {
    let catalog = catalog();
    let [first, second] = ["java", "java17"].map(|name| {
        let folder = catalog.service_folder(&name.parse().unwrap()).unwrap();
        let package = folder.descriptor.package.as_ref().unwrap();
        let values = &folder.descriptor.versions["17"].values;
        serde_json::json!([package.sources, package.file_names, values])
    });
    assert_eq!(first, second);
}

#[test]
fn a_patch_of_the_older_java_needs_no_second_one() {
    let services = format!("java: {{ version: 17.0.21 }}, {MIXED_JAVA_SERVICES}");
    let hosts = Hosts::new(["trixie"; 3], &services);
    assert!(!hosts.cluster.services.contains_key("java17"));
}

#[test]
fn a_service_is_refused_on_a_host_whose_python_its_lock_lacks() {
    let releases = ["jammy", "noble", "bookworm"];
    for host in ["b", "c"] {
        Hosts::new(releases, &format!("jupyter: {{ servers: [{host}] }}")).plan();
    }

    let hosts = Hosts::new(releases, "jupyter: { servers: [a] }");
    let result = plan_of_facts(&hosts.cluster, &hosts.catalog, &hosts.facts);
    let Err(PlanError::Blocked(problems)) = result else {
        panic!("the plan is not blocked");
    };
    let codes: Vec<_> = problems.iter().map(|problem| problem.code).collect();
    assert_eq!(codes, [ErrorCode::PythonUnsupported]);
}
