//! Set-up that the unit tests of several modules share.

use std::collections::BTreeMap;

use sdtd_catalog::Catalog;
use sdtd_inventory::{Cluster, load_inventory};

/// Loads an inventory's text with the built-in catalog and one more service, whose `service.yaml`
/// is `descriptor`. Relative paths in the inventory are resolved against the service's temporary
/// directory, which is removed on return.
pub(crate) fn load_with_service(
    inventory: &str,
    service_name: &str,
    descriptor: &str,
) -> (Cluster, Catalog) {
    let temporary_folder = tempfile::tempdir().unwrap();
    let service_folder = temporary_folder.path().join(service_name);
    std::fs::create_dir(&service_folder).unwrap();
    std::fs::write(service_folder.join("service.yaml"), descriptor).unwrap();
    let path = service_folder.join("inventory");
    let catalog = Catalog::load(&[service_folder]).unwrap();
    let loaded = load_inventory(&path, Some(inventory), &catalog, &BTreeMap::new());
    (loaded.unwrap().cluster, catalog)
}
