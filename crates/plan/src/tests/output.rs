//! Tests of the output before and after a deployment, with made-up services.

use std::collections::BTreeMap;

use sdtd_catalog::Catalog;
use sdtd_inventory::{Cluster, load_inventory};
use sdtd_model::id::InstanceId;
use sdtd_plan_model::{
    Batch, MoveBatch, MovedPartition, Plan, ReplicaChange, ResourceChange, ServiceChange, Step,
    Wave,
};

use crate::plan_of_facts;
use crate::planner::assumed_facts;
use crate::view::client_addresses::client_addresses;
use crate::view::plan_text::{PlanDetail, changes_text};

const DB_DESCRIPTOR: &str = "
title: Db
versions: { '1': {} }
roles:
  node:
    count: { key: { name: nodes, default: 2 } }
    ports: { sql: 5000, http: 8000 }
    addresses: { servers: { port: sql, scheme: db }, ui: { port: http, page: true } }
    endpoints:
      primary: { port: sql, balancer_port: 5100, mode: tcp }
      ui: { port: http, balancer_port: 8100 }
    run: { command: [db] }
";
const BALANCER_DESCRIPTOR: &str = "
title: Balancer
versions: { '1': {} }
settings: { address: { type: text, help: the floating address } }
floating_address: address
roles:
  proxy: { count: everywhere, ports: { stats: 9000 }, load_balancer: true, run: { command: [lb] } }
";

fn plan_first_deploy(services: &str) -> (Cluster, Catalog, Plan) {
    let root = tempfile::tempdir().unwrap();
    let folders = [("db", DB_DESCRIPTOR), ("lb", BALANCER_DESCRIPTOR)].map(|(name, descriptor)| {
        let folder = root.path().join(name);
        std::fs::create_dir(&folder).unwrap();
        std::fs::write(folder.join("service.yaml"), descriptor).unwrap();
        folder
    });
    let catalog = Catalog::load(&folders).unwrap();

    let text = format!("cluster: c\nhosts: {{ a: a.lan, b: b.lan }}\nservices: {{ {services} }}");
    let path = root.path().join("inventory");
    let loaded = load_inventory(&path, Some(&text), &catalog, &BTreeMap::new());
    let cluster = loaded.unwrap().cluster;
    let plan = plan_of_facts(&cluster, &catalog, &assumed_facts(&cluster)).unwrap();
    (cluster, catalog, plan)
}

fn list_addresses(services: &str) -> Vec<String> {
    let (cluster, catalog, plan) = plan_first_deploy(services);
    let addresses = client_addresses(&cluster, &catalog, &plan.view).into_iter();
    addresses
        .map(|entry| {
            let kind = if entry.is_page { "page" } else { "clients" };
            format!("{kind} {}: {}", entry.name, entry.address)
        })
        .collect()
}

#[test]
fn clients_get_all_instances_in_one_address() {
    assert_eq!(
        list_addresses("db: {}"),
        [
            "clients servers: db://a.lan:5000,b.lan:5000",
            "page ui: http://a.lan:8000 http://b.lan:8000",
        ]
    );
}

#[test]
fn a_load_balancer_adds_its_ports_and_replaces_the_pages() {
    assert_eq!(
        list_addresses("db: {}, lb: {}"),
        [
            "clients servers: db://a.lan:5000,b.lan:5000",
            "clients primary via lb: a.lan:5100,b.lan:5100",
            "page ui via lb: http://a.lan:8100",
        ]
    );
}

#[test]
fn a_floating_address_replaces_the_hosts_of_the_load_balancer() {
    assert_eq!(
        list_addresses("db: {}, lb: { address: 10.0.0.9/24 }")[1..],
        [
            "clients primary via lb: 10.0.0.9:5100",
            "page ui via lb: http://10.0.0.9:8100",
        ]
    );
}

#[test]
fn clients_of_a_load_balancer_use_its_first_endpoint() {
    let (_, _, plan) = plan_first_deploy("db: {}, lb: {}");
    let proxy: InstanceId = "lb.proxy@a".parse().unwrap();
    let role = plan.view.role_view(&proxy).unwrap();
    assert_eq!(role.client_port.as_deref(), Some("db-primary"));
}

#[test]
fn overview_sums_bytes_to_copy() {
    let (_, _, mut plan) = plan_first_deploy("db: {}");
    let package = |name: &str, mebibytes: u64| Step::Package {
        name: name.to_owned(),
        version: "1".to_owned(),
        sha256: "0".repeat(64),
        store: String::new(),
        size: mebibytes << 20,
        strip: 0,
        gzip: false,
        owner: None,
        tools: BTreeMap::new(),
        links: BTreeMap::new(),
        private: false,
    };
    let moved = |index| MovedPartition {
        topic: "rides".to_owned(),
        index,
        from: vec![1],
        to: vec![2],
        bytes: 60 << 20,
    };
    plan.waves.push(Wave {
        batches: vec![Batch {
            host: "a".parse().unwrap(),
            instance: None,
            because: Vec::new(),
            steps: vec![package("runtime", 40), package("db", 2)],
        }],
        resources: vec![ResourceChange {
            service: "db".parse().unwrap(),
            action: "db/replicas".to_owned().try_into().unwrap(),
            text: String::new(),
            change: ServiceChange::Replicas(ReplicaChange::Move(MoveBatch {
                moves: vec![moved(0), moved(1)],
                throttle: None,
            })),
        }],
        ..Wave::default()
    });

    let text = changes_text(&plan, PlanDetail::Usual);
    assert_eq!(
        text.lines().take(3).collect::<Vec<_>>(),
        [
            "Add      db.node 1 on a, b",
            "Move     replicas of 2 partitions, 120 MiB to copy",
            "Install  nftables from apt, runtime 1, db 1 on a (42 MiB to copy per host)",
        ]
    );
}
