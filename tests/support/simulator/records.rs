//! Clusters that earlier versions deployed, as captured by `tests/fixtures/records/record`.

use std::collections::BTreeMap;

use sdtd_facts::{DirFact, FileFact, UnitFact, UnitState};
use sdtd_model::id::HostName;
use sdtd_testkit::fake_host::FakeHostState;

use crate::support::golden::project_path;

use super::Simulator;

/// Reads a file below `tests/fixtures/records`.
pub fn read(name: &str) -> String {
    let path = project_path("tests/fixtures/records").join(name);
    std::fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

/// Puts the hosts into the state that an earlier version left them in, with all units running.
pub(super) fn load(simulator: &mut Simulator, name: &str) {
    simulator.start_over();
    simulator.inventory = read(&format!("{name}/inventory.yaml"));
    let hosts = parse_hosts(&read(&format!("{name}/hosts.txt")));
    simulator.world.lock().unwrap().hosts.extend(hosts);
    let cluster = simulator.cluster();
    let mut services = simulator.services.lock().unwrap();
    services.load_roles(&cluster, &simulator.catalog);
}

/// Parses a `hosts.txt`.
fn parse_hosts(text: &str) -> BTreeMap<HostName, FakeHostState> {
    let mut hosts: BTreeMap<HostName, FakeHostState> = BTreeMap::new();
    let mut name: Option<HostName> = None;
    let mut lines = text.lines().peekable();
    while let Some(line) = lines.next() {
        let (kind, rest) = line.split_once(' ').unwrap_or_else(|| panic!("{line}"));
        if kind == "host" {
            name = Some(rest.parse().unwrap());
            continue;
        }

        let host = hosts.entry(name.clone().unwrap()).or_default();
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

/// Returns a running unit, with the fingerprint from its `running` file.
fn running_unit(host: &FakeHostState, unit: &str) -> UnitFact {
    let end = format!("/units/{unit}/running");
    let running = host.files.iter().find(|(path, _)| path.ends_with(&end));
    UnitFact {
        active: true,
        state: UnitState::Active,
        enabled: true,
        pid: Some(1),
        running: running.map(|(_, file)| file.text.trim().to_owned()),
        ..UnitFact::default()
    }
}
