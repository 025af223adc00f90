//! The marker files that services write into their data directories when they start.

use std::sync::Arc;

use sdtd_catalog::Catalog;
use sdtd_facts::FileFact;
use sdtd_inventory::{Cluster, HostConnection};
use sdtd_plan_model::MOVED_SUFFIX;
use sdtd_testkit::fake_host::{FakeHostState, UnitStarter};

/// Returns the callback that writes a unit's marker file into each of its data directories.
pub fn starter(cluster: &Cluster, catalog: &Catalog) -> UnitStarter {
    let (cluster, catalog) = (cluster.clone(), catalog.clone());
    let prefix = cluster.prefix.as_ref().map(|prefix| format!("{prefix}-"));
    let prefix = prefix.unwrap_or_default();
    Arc::new(move |state, host, full_name| {
        let Some(unit) = full_name.strip_prefix(&prefix) else {
            return;
        };
        let mounts = required_mounts(state, full_name);
        for (name, service) in &cluster.services {
            let roles = catalog.service_folder(name).map(|f| &f.descriptor.roles);
            for (role, spec) in roles.into_iter().flatten() {
                let marker = spec.data.as_ref().and_then(|data| data.marker.as_ref());
                let (Some(marker), Some(suffix)) =
                    (marker, unit.strip_prefix(&format!("{name}-{role}")))
                else {
                    continue;
                };

                let marker = marker.replace("{{ cluster.name }}", cluster.name.as_str());
                // The unit's guard keeps it from starting on a folder whose data have moved.
                let has_moved = |folder| {
                    let moved = format!("{folder}/{marker}{MOVED_SUFFIX}");
                    state.files.contains_key(&moved)
                };
                if mounts.iter().any(has_moved) {
                    let unit = state.units.get_mut(full_name);
                    unit.into_iter().for_each(|unit| unit.active = false);
                    return;
                }
                if !mounts.is_empty() {
                    for folder in &mounts {
                        write_marker(state, format!("{folder}/{marker}"));
                    }
                    continue;
                }

                // A host that is no longer in the inventory counts as a real host, without a root
                // prefix.
                let connection = cluster.hosts.get(host).map(|host| &host.connection);
                let root = match connection {
                    Some(HostConnection::Local { root: Some(root) }) => root.display().to_string(),
                    _ => String::new(),
                };
                let default_folders = [format!("/var/lib/{name}/{role}")];
                let folders = if service.data.is_empty() {
                    &default_folders[..]
                } else {
                    &service.data[..]
                };
                for folder in folders {
                    write_marker(state, format!("{root}{folder}{suffix}/{marker}"));
                }
            }
        }
    })
}

/// Returns the data directories of a systemd unit, from its `RequiresMountsFor`.
fn required_mounts(state: &FakeHostState, unit: &str) -> Vec<String> {
    let file = state
        .files
        .get(&format!("/etc/systemd/system/{unit}.service"));
    let mut lines = file.iter().flat_map(|file| file.text.lines());
    let line = lines.find_map(|line| line.strip_prefix("RequiresMountsFor="));
    line.into_iter()
        .flat_map(str::split_whitespace)
        .map(str::to_owned)
        .collect()
}

fn write_marker(state: &mut FakeHostState, path: String) {
    let file = FileFact {
        text: "data".to_owned(),
        mode: "0640".to_owned(),
        owner: "root".to_owned(),
    };
    state.files.insert(path, file);
}
