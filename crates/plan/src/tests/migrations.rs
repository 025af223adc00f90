//! Several settings that migrate in the same plan.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value as Json;

use sdtd_catalog::Catalog;
use sdtd_facts::{FixedKey, HostFacts, HostRecord};
use sdtd_inventory::{Cluster, load_inventory};
use sdtd_model::id::CpuArchitecture;

use crate::input::PlanInput;
use crate::input::plan_options::PlanOptions;
use crate::transitions::migrations::{MigrationPhase, migration_phases};

/// A service with a setting that migrates from `old` to `new` via `half` and `both`, and stays at
/// `both` until it is finalized.
const DESCRIPTOR: &str = "
title: A service with a setting that migrates
versions: { '1.0': {} }
settings:
  mode:
    type: text
    help: how it works
    default: new
    one_of: [old, new]
    fixed: true
    migrations:
      - { name: MODE, from: old, to: new, through: [{ value: half }, { value: both }], versions: ['1.0'] }
roles:
  node: { count: { key: { name: nodes } }, run: { command: [node] } }
";

fn catalog() -> Catalog {
    let folder = tempfile::tempdir().unwrap();
    for name in ["left", "right"] {
        let service = folder.path().join(name);
        std::fs::create_dir(&service).unwrap();
        std::fs::write(
            service.join("service.yaml"),
            DESCRIPTOR.replace("MODE", name),
        )
        .unwrap();
    }
    Catalog::load(&[folder.path().to_owned()]).unwrap()
}

/// Returns the values of `left.mode` and `right.mode` before and after each phase of a plan. The
/// inventory wants `new` for both, and the records have the values in `recorded`.
fn planned_values(recorded: [&str; 2], finalized: &[&str]) -> Vec<(String, String)> {
    let catalog = catalog();
    let text = "cluster: c\nhosts: { a: 10.0.0.1 }\nservices: { left: { nodes: 1 }, right: { nodes: 1 } }\n";
    let path = std::path::Path::new("inventory.yaml");
    let cluster = load_inventory(path, Some(text), &catalog, &BTreeMap::new())
        .unwrap()
        .cluster;
    let mut facts = HostFacts::bare("a", CpuArchitecture::X86_64, 1024);
    let keys = ["left", "right"].map(|name| FixedKey::setting(&name.parse().unwrap(), "mode"));
    let record = HostRecord {
        fixed: Arc::new(keys.into_iter().zip(recorded.map(str::to_owned)).collect()),
        ..HostRecord::empty("c", &"a".parse().unwrap())
    };
    facts.record = Some(record.into());
    let facts = BTreeMap::from([("a".parse().unwrap(), facts)]);
    let options = PlanOptions {
        migrations_to_finalize: finalized.iter().map(|name| name.parse().unwrap()).collect(),
        ..PlanOptions::default()
    };
    let state = crate::agree(&cluster, &catalog, &facts);
    let parts = migration_phases(PlanInput {
        options: &options,
        ..PlanInput::new(&cluster, &catalog, &facts, &state)
    });
    let values = |cluster: &Cluster| {
        let value = |name: &str| {
            cluster.services[name]
                .settings
                .get("mode")
                .and_then(Json::as_str)
        };
        format!("{} {}", value("left").unwrap(), value("right").unwrap())
    };
    let part = |phase: MigrationPhase<'_>| {
        let before = phase
            .transition
            .map(|transition| values(&transition.cluster_before));
        (before.unwrap_or_default(), values(&phase.cluster))
    };
    parts.into_iter().map(part).collect()
}

fn pairs(all: &[(&str, &str)]) -> Vec<(String, String)> {
    let pair = |(a, b): &(&str, &str)| ((*a).to_owned(), (*b).to_owned());
    all.iter().map(pair).collect()
}

#[test]
fn settings_migrate_one_after_the_other() {
    let both = planned_values(["old", "old"], &[]);
    let wanted = [
        ("old old", "half old"),
        ("half old", "both old"),
        ("both old", "both half"),
        ("both half", "both both"),
    ];
    assert_eq!(both, pairs(&wanted));
}

#[test]
fn unfinalized_setting_is_unaffected_by_another_migration() {
    let second = planned_values(["both", "half"], &[]);
    assert_eq!(
        second,
        pairs(&[("", "both half"), ("both half", "both both")])
    );
    let finalized = planned_values(["both", "both"], &["right"]);
    assert_eq!(
        finalized,
        pairs(&[("", "both both"), ("both both", "both new")])
    );
    assert_eq!(
        planned_values(["new", "new"], &[]),
        pairs(&[("", "new new")])
    );
}
