//! Finds the present hosts of recorded instances, after hosts were renamed or replaced.

use sdtd_inventory::Cluster;
use sdtd_model::id::InstanceId;

/// Returns a recorded instance's ID with its current host, following renames and replacements.
#[must_use]
pub(crate) fn current_instance(cluster: &Cluster, id: &InstanceId) -> InstanceId {
    let mut host = cluster.renamed.get(&id.host).unwrap_or(&id.host);
    // A replacement may have been replaced in turn; such a chain has no cycles.
    for _ in 0..=cluster.replaced.len() {
        match cluster.replaced.get(host) {
            Some(next) => host = &next.by,
            None => break,
        }
    }
    InstanceId {
        host: host.clone(),
        ..id.clone()
    }
}

/// Returns a line `INSTANCE REST` with the instance's present host.
pub(crate) fn line_with_current_instance(cluster: &Cluster, line: &str) -> String {
    let parsed = line.split_once(' ');
    let parsed = parsed.and_then(|(id, rest)| Some((id.parse::<InstanceId>().ok()?, rest)));
    match parsed {
        Some((id, rest)) => format!("{} {rest}", current_instance(cluster, &id)),
        None => line.to_owned(),
    }
}
