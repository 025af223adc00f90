//! sdtd's own units on a host, which serve all instances: the firewall and the keeper of names.

use sdtd_facts::FactsRequest;
use sdtd_inventory::{Cluster, Host};

use super::paths::HostPaths;

/// The kinds of helper units. Each has a script and a unit template in `templates/_lib/`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HelperKind {
    Firewall,
    Names,
}

impl HelperKind {
    pub const ALL: [Self; 2] = [Self::Firewall, Self::Names];

    pub fn name(self) -> &'static str {
        match self {
            Self::Firewall => "firewall",
            Self::Names => "names",
        }
    }

    /// Returns the prefix of the helper's unit name; the cluster's name follows it.
    pub fn unit_prefix(self) -> String {
        format!("sdtd-{}-", self.name())
    }
}

/// The names of a helper's parts on a host.
pub(crate) struct HelperUnit {
    pub kind: HelperKind,
    /// The systemd unit, without a suffix.
    pub unit: String,
    pub unit_file: String,
    /// The directory that contains the helper's other files.
    pub folder: String,
    pub script: String,
    /// The marker file that exists if the helper's files were loaded since their last change.
    pub marker: String,
}

impl HelperUnit {
    pub fn new(kind: HelperKind, cluster: &Cluster, host: &Host) -> Self {
        let paths = HostPaths::new(cluster, host);
        let folder = format!("{}/{}", paths.state_folder(), kind.name());
        let unit = format!("{}{}", kind.unit_prefix(), cluster.name);
        Self {
            kind,
            unit_file: paths.systemd_unit_file(&unit),
            unit,
            script: format!("{folder}/{}.sh", kind.name()),
            marker: format!("{folder}/loaded"),
            folder,
        }
    }

    /// Adds the helper's files to a facts request, even if the inventory does not need the helper:
    /// it must then be removed from the host.
    pub fn add_to_request(self, is_needed: bool, request: &mut FactsRequest) {
        request
            .paths
            .extend([self.folder, self.unit_file, self.script]);
        request.markers.insert(self.marker);
        if is_needed {
            request.units.insert(self.unit);
        }
    }
}
