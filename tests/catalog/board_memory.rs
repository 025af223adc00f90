//! `memory:` against what real boards report, and the inventories that must fit such boards.

use std::collections::BTreeMap;
use std::path::Path;

use sdtd_catalog::Catalog;
use sdtd_inventory::{Cluster, InventoryVariables, load_inventory};
use sdtd_plan::{PlanError, assumed_board_facts, assumed_facts, plan_of_facts};
use sdtd_plan_model::Plan;

use crate::support::golden::project_path;
use crate::support::plans::{catalog, cluster};

/// The MiB with which Raspberry Pis are sold, and those that they report.
const BOARDS: [(u64, u64); 4] = [(1024, 906), (2048, 1845), (4096, 3790), (8192, 7810)];

fn plan_on_boards(cluster: &Cluster, catalog: &Catalog, reported: u64) -> Result<Plan, PlanError> {
    let mut facts = assumed_facts(cluster);
    for host in facts.values_mut() {
        host.memory_mb = reported;
    }
    plan_of_facts(cluster, catalog, &facts)
}

fn kafka_on_one_host(nominal: u64) -> Cluster {
    let text = format!(
        "cluster: c\nhosts: {{ a: {{ address: 10.0.0.1, memory: {nominal}M }} }}\n\
         services: {{ zookeeper: {{ servers: 1 }}, kafka: {{ brokers: 1 }} }}"
    );
    cluster(&text, &catalog())
}

/// Plans an inventory on boards of the size that it names, with its `memory:` and without.
fn assert_fits_its_boards(path: &Path) {
    let mut catalog = catalog();
    let loaded = load_inventory(path, None, &catalog, &InventoryVariables::new());
    let mut cluster = loaded.unwrap().cluster;
    catalog.add_apps(&cluster.apps).unwrap();
    sdtd_run::fleet::assign_local_roots(&mut cluster, "/local".as_ref());

    let nominal = cluster.hosts[0].memory_mb.expect("the first host's size");
    let reported = BTreeMap::from(BOARDS)[&nominal];
    if let Err(error) = plan_on_boards(&cluster, &catalog, reported) {
        panic!("{}: {error}", path.display());
    }

    for host in cluster.hosts.values_mut() {
        host.memory_mb = None;
    }
    if let Err(error) = plan_on_boards(&cluster, &catalog, reported) {
        panic!("{} without `memory:`: {error}", path.display());
    }
}

#[test]
fn every_example_and_inventory_fits_real_boards() {
    let entries = |folder: &Path| {
        let entries = std::fs::read_dir(folder).into_iter().flatten();
        entries.map(|entry| entry.unwrap().path())
    };
    let folders = entries(&project_path("examples")).chain([project_path("inventories")]);
    let files = folders.flat_map(|folder| entries(&folder).collect::<Vec<_>>());
    let inventories: Vec<_> = files
        .filter(|path| path.extension().is_some_and(|ending| ending == "yaml"))
        .filter(|path| !path.to_string_lossy().contains(".secrets"))
        .collect();

    assert!(inventories.len() >= 14, "{inventories:?}");
    for path in inventories {
        assert_fits_its_boards(&path);
    }
}

#[test]
fn the_table_of_what_fits_holds_on_real_boards() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("job")).unwrap();
    std::fs::write(folder.path().join("job/main.py"), "print(1)\n").unwrap();
    let path = folder.path().join("inventory.yaml");

    // The row for 2 GB is `examples/velib/no-code.yaml`.
    for (size, rest) in [
        ("1G", "{ zookeeper: { servers: 1 }, kafka: { brokers: 1 } }"),
        (
            "1G",
            "{ zookeeper: { servers: 1 }, postgresql: { servers: 1 } }",
        ),
        ("1G", "{ cassandra: { servers: 1 } }"),
        (
            "4G",
            "{ kafka: { mode: kraft, combined: true, brokers: 1 }, postgresql: { servers: 1 }, \
             spark: { masters: 1, workers: 1, heap: 1536M, python: true } }\n\
             jobs: { count: { from: ./job, file: main.py } }",
        ),
    ] {
        let hosts = format!("hosts: {{ a: {{ address: 10.0.0.1, memory: {size} }} }}");
        std::fs::write(&path, format!("cluster: c\n{hosts}\nservices: {rest}\n")).unwrap();
        assert_fits_its_boards(&path);
    }
}

#[test]
fn a_board_may_be_declared_with_its_own_size_but_not_a_larger_one() {
    for (nominal, reported) in BOARDS {
        let plan = |declared| plan_on_boards(&kafka_on_one_host(declared), &catalog(), reported);

        assert_eq!(plan(nominal).unwrap().memory[0].total_mb, reported);
        let refusal = plan(nominal * 3 / 2).unwrap_err().to_string();
        assert!(refusal.contains("has only"), "{refusal}");
    }
}

#[test]
fn a_plan_without_hosts_assumes_real_boards() {
    for (nominal, reported) in BOARDS.into_iter().chain([(3650, 3650)]) {
        let facts = assumed_board_facts(&kafka_on_one_host(nominal));
        assert!(facts.values().all(|host| host.memory_mb == reported));
    }
}

#[test]
fn local_hosts_may_together_declare_more_than_this_machine_has() {
    let catalog = catalog();
    let text = std::fs::read_to_string(project_path("examples/local/inventory.yaml")).unwrap();
    let mut cluster = cluster(&text, &catalog);
    sdtd_run::fleet::assign_local_roots(&mut cluster, "/local".as_ref());

    let plan = plan_on_boards(&cluster, &catalog, 1845).unwrap();

    assert!(plan.memory.iter().all(|budget| budget.total_mb == 1024));
}
