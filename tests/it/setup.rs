//! From an inventory's text to a plan, without any host.

use std::collections::BTreeMap;
use std::path::Path;

use sdtd_catalog::Catalog;
use sdtd_facts::HostFacts;
use sdtd_inventory::{Cluster, InventoryVariables, ReadContext, check_inventory};
use sdtd_model::id::{CpuArchitecture, HostName};
use sdtd_plan::{PlanError, plan_of_facts};
use sdtd_plan_model::Plan;

use crate::golden::project;

/// The built-in catalog with the odd services of the tests.
pub fn catalog() -> Catalog {
    Catalog::load(&[project("tests/catalog")]).expect("the catalog can be read")
}

/// A checked inventory; its findings end the test.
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
            panic!("the inventory is not good:\n{}\n{text}", causes.join("\n"))
        }
    }
}

/// What a bare host says of itself.
pub fn bare(name: &HostName, memory_mb: u64) -> HostFacts {
    HostFacts::bare(name.as_str(), CpuArchitecture::Aarch64, memory_mb)
}

/// The plan of a cluster whose hosts are bare; those not named have 4 GiB.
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
