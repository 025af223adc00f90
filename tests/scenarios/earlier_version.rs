//! State that an earlier version of sdtd left on hosts can still be read.

use std::collections::BTreeMap;

use sdtd_facts::{FileFact, HostFacts};
use sdtd_model::id::CpuArchitecture;
use sdtd_plan::hosts::paths::HostPaths;
use sdtd_plan::hosts::role_moves::interrupted_moves;
use sdtd_plan_model::service_change::ServiceChange;

use crate::support::simulator::Simulator;
use crate::support::simulator::records::read;

#[test]
fn replica_moves_begun_by_an_earlier_version_are_recognized() {
    let mut simulator = Simulator::new();
    simulator.inventory = read("5a4b57d/kafka-on-zookeeper/inventory.yaml");
    let cluster = simulator.cluster();

    let (name, host) = cluster.hosts.first().unwrap();
    let mut facts = HostFacts::bare(name.as_str(), CpuArchitecture::X86_64, 1024);
    let file = FileFact {
        text: read("5a4b57d/moving"),
        mode: "0644".to_owned(),
        owner: "root".to_owned(),
    };
    let path = HostPaths::new(&cluster, host).moves_file();
    facts.files.insert(path, file);

    let moves = interrupted_moves(&cluster, &BTreeMap::from([(name.clone(), facts)]));
    let changes: Vec<_> = moves
        .into_values()
        .flat_map(|interrupted| interrupted.changes)
        .collect();
    let are_replica_changes = changes
        .iter()
        .all(|change| matches!(change.change, ServiceChange::Replicas(_)));
    assert!(are_replica_changes, "{changes:?}");
    assert_eq!(changes.len(), 3, "{changes:?}");
}
