//! Clusters that earlier versions deployed, as `tests/records/record` wrote down what they left on their hosts.

use std::collections::BTreeMap;

use sdtd_facts::{DirFact, FileFact, HostFacts, UnitFact};
use sdtd_host::fake::FakeHostState;
use sdtd_model::id::{CpuArchitecture, HostName};
use sdtd_plan::host_paths::HostPaths;
use sdtd_plan::role_moves::interrupted_moves;
use sdtd_plan_model::service_change::ServiceChange;

use crate::golden::project;

use super::bench::Bench;

/// Reads a file of the records.
fn read(name: &str) -> String {
    let path = project("tests/records").join(name);
    std::fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

/// Brings the hosts of a bench into the state that an earlier version left them in; all that ran there runs.
pub(super) fn load(bench: &mut Bench, name: &str) {
    bench.start_over();
    bench.inventory = read(&format!("{name}/inventory.yaml"));
    let hosts = parse_hosts(&read(&format!("{name}/hosts.txt")));
    bench.world.lock().expect("whole").hosts.extend(hosts);
    let cluster = bench.cluster();
    let mut sim = bench.sim.lock().expect("whole");
    sim.learn(&cluster, &bench.catalog);
}

/// Parses the hosts of a cluster.
fn parse_hosts(text: &str) -> BTreeMap<HostName, FakeHostState> {
    let mut hosts: BTreeMap<HostName, FakeHostState> = BTreeMap::new();
    let mut name: Option<HostName> = None;
    let mut lines = text.lines().peekable();
    while let Some(line) = lines.next() {
        let (kind, rest) = line.split_once(' ').unwrap_or_else(|| panic!("{line}"));
        if kind == "host" {
            name = Some(rest.parse().expect("a host"));
            continue;
        }
        let host = hosts.entry(name.clone().expect("a host")).or_default();
        let (first, path) = rest.split_once(' ').unwrap_or((rest, ""));
        let owner = || "root".to_owned();
        match kind {
            "folder" => {
                let (mode, owner) = (first.to_owned(), owner());
                host.dirs.insert(path.to_owned(), DirFact { mode, owner });
            }
            "link" => _ = host.links.insert(first.to_owned(), path.to_owned()),
            "package" => _ = host.store.insert(first.to_owned()),
            "unit" => {
                _ = host
                    .units
                    .insert(first.to_owned(), running_unit(host, first))
            }
            "file" => {
                let mut text = String::new();
                while let Some(line) = lines.next_if(|line| line.starts_with('|')) {
                    text += &line[1..];
                    text.push('\n');
                }
                let (mode, owner) = (first.to_owned(), owner());
                let file = FileFact { text, mode, owner };
                host.files.insert(path.to_owned(), file);
            }
            other => panic!("no such line: {other}"),
        }
        (host.memory_mb, host.time) = (4096, 1_700_000_000);
    }
    hosts
}

/// A unit that runs with the configuration that its files tell of.
fn running_unit(host: &FakeHostState, unit: &str) -> UnitFact {
    let end = format!("/units/{unit}/running");
    let running = host.files.iter().find(|(path, _)| path.ends_with(&end));
    UnitFact {
        active: true,
        state: "active".to_owned(),
        enabled: true,
        pid: Some(1),
        running: running.map(|(_, file)| file.text.trim().to_owned()),
        ..UnitFact::default()
    }
}

#[test]
fn moves_that_an_earlier_version_began_are_known() {
    let mut bench = Bench::new();
    bench.inventory = read("5a4b57d/kafka-on-zookeeper/inventory.yaml");
    let cluster = bench.cluster();
    let (name, host) = cluster.hosts.first().expect("a host");
    let mut facts = HostFacts::bare(name.as_str(), CpuArchitecture::X86_64, 1024);
    let file = FileFact {
        text: read("5a4b57d/moving"),
        mode: "0644".to_owned(),
        owner: "root".to_owned(),
    };
    let path = HostPaths::new(&cluster, host).moves_file();
    facts.files.insert(path, file);
    let moves = interrupted_moves(&cluster, &BTreeMap::from([(name.clone(), facts)]));
    let changes: Vec<_> = moves.into_values().flat_map(|one| one.changes).collect();
    let are_replica_changes = changes
        .iter()
        .all(|change| matches!(change.change, ServiceChange::Replicas(_)));
    assert!(are_replica_changes, "{changes:?}");
    assert_eq!(changes.len(), 3, "{changes:?}");
}
