//! Turns an inventory's text into a plan, without any host.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::LazyLock;

use sdtd_catalog::Catalog;
use sdtd_facts::HostFacts;
use sdtd_inventory::{Cluster, InventoryVariables, ReadContext, check_inventory};
use sdtd_model::id::{CpuArchitecture, HostName};
use sdtd_plan::{PlanError, plan_of_facts};
use sdtd_plan_model::Plan;

use super::golden::project_path;

/// Returns the built-in catalog plus the services in `tests/fixtures/services`.
pub fn catalog() -> Catalog {
    // Parsing all descriptors takes longer than most tests, so it is done once.
    static PARSED: LazyLock<Catalog> = LazyLock::new(|| {
        let catalog = Catalog::load(&[project_path("tests/fixtures/services")]).unwrap();
        catalog.iter().for_each(drop);
        catalog
    });
    PARSED.clone()
}

/// Parses an inventory; panics if it has errors.
#[track_caller]
pub fn cluster(text: &str, catalog: &Catalog) -> Cluster {
    let env = InventoryVariables::from([("HOME".to_owned(), "/home/me".to_owned())]);
    let folder = Path::new("/inventories");
    let context = ReadContext {
        catalog,
        variables: &env,
        folder,
    };
    match check_inventory(text, &context) {
        Ok((cluster, _)) => cluster,
        Err(findings) => {
            let causes: Vec<_> = findings.iter().map(|f| format!("{f:?}")).collect();
            panic!("the inventory is invalid:\n{}\n{text}", causes.join("\n"))
        }
    }
}

/// Returns the facts of a host on which nothing is installed.
pub fn bare(name: &HostName, memory_mb: u64) -> HostFacts {
    HostFacts::bare(name.as_str(), CpuArchitecture::Aarch64, memory_mb)
}

/// Plans a first deploy. Hosts that are not in `memory` have 4 GiB.
pub fn bare_plan(
    cluster: &Cluster,
    catalog: &Catalog,
    memory: &BTreeMap<HostName, u64>,
) -> Result<Plan, PlanError> {
    let fact = |name: &HostName| {
        let memory_mb = memory.get(name).copied().unwrap_or(4096);
        (name.clone(), bare(name, memory_mb))
    };
    let facts = cluster.hosts.keys().map(fact).collect();
    plan_of_facts(cluster, catalog, &facts)
}
