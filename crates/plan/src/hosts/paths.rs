//! The paths that sdtd uses on a host. On a local host, all paths are below its root directory.

use sdtd_inventory::{Cluster, Host, HostConnection};
use sdtd_model::id::{ClusterName, InstanceId, ServiceName};

/// The path suffix of a host's record.
pub(crate) const RECORD_SUFFIX: &str = "/record.json";
/// The end of the path of [`HostPaths::operators_file`]. Any command may change that file, so no
/// plan depends on it.
pub(crate) const OPERATORS_SUFFIX: &str = "/operators";
/// The path suffix of a host's secrets file.
pub(crate) const SECRETS_SUFFIX: &str = "/secrets.json";

/// The path suffix of a host's ledger.
pub(crate) const LEDGER_SUFFIX: &str = "/ledger";

/// The name of the file with the inventory's variables, in the unit's state folder.
pub(crate) const ENVIRONMENT_FILE: &str = "environment";

/// Whether a path is the folder itself or lies in it.
#[must_use]
pub(crate) fn is_within(path: &str, folder: &str) -> bool {
    let rest = path.strip_prefix(folder);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Returns the prefix of the names of a cluster's folders, links, units and users, with a dash;
/// usually empty.
pub(crate) fn name_prefix(cluster: &Cluster) -> String {
    let prefix = cluster.prefix.as_ref();
    prefix.map_or_else(String::new, |prefix| format!("{prefix}-"))
}

/// The paths that sdtd uses on one host for one cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostPaths {
    /// The root directory of a local host, prepended to every path; empty on a real host.
    pub root: String,
    pub(crate) cluster: ClusterName,
    /// The cluster's [`name_prefix`].
    prefix: String,
}

impl HostPaths {
    /// Creates the paths of a host for a cluster.
    #[must_use]
    pub fn new(cluster: &Cluster, host: &Host) -> Self {
        let root = match &host.connection {
            HostConnection::Ssh { .. } => String::new(),
            HostConnection::Local { root } => root
                .as_ref()
                .map(|root| root.display().to_string())
                .unwrap_or_default(),
        };
        Self {
            root,
            cluster: cluster.name.clone(),
            prefix: name_prefix(cluster),
        }
    }

    /// Prepends the root directory of a local host to a path; returns it unchanged for a real host.
    #[must_use]
    pub fn on_host(&self, path: &str) -> String {
        format!("{}{path}", self.root)
    }

    /// Returns the folder in which the host keeps sdtd's state of this cluster.
    #[must_use]
    pub fn state_folder(&self) -> String {
        self.on_host(&format!("/var/lib/sdtd/{}", self.cluster))
    }

    /// Returns the path of the host's record.
    #[must_use]
    pub fn record_file(&self) -> String {
        format!("{}{RECORD_SUFFIX}", self.state_folder())
    }

    /// Returns the path of the host's ledger, which lists everything that sdtd created there.
    #[must_use]
    pub fn ledger_file(&self) -> String {
        format!("{}{LEDGER_SUFFIX}", self.state_folder())
    }

    /// Returns the path of the file with the machines that the firewall admits for running sdtd.
    #[must_use]
    pub fn operators_file(&self) -> String {
        self.state_folder() + OPERATORS_SUFFIX
    }

    /// Returns the owner of files that belong to no service: root on a real host, and `None` on a
    /// local one, where it is sdtd's own user.
    pub(crate) fn system_file_owner(&self) -> Option<String> {
        self.root.is_empty().then(|| "root".to_owned())
    }

    /// Returns the folder in which the host keeps sdtd's state of a unit, such as markers of
    /// completed steps.
    #[must_use]
    pub fn unit_state_folder(&self, unit: &str) -> String {
        format!("{}/units/{unit}", self.state_folder())
    }

    /// Returns the folder of temporary files while hosts pass packages on to each other.
    #[must_use]
    pub fn relay_folder(&self) -> String {
        format!("{}/fan-out", self.state_folder())
    }

    /// Returns the folder of a service's hook scripts.
    #[must_use]
    pub fn hooks_folder(&self, service: &ServiceName) -> String {
        format!("{}/hooks/{service}", self.state_folder())
    }

    /// Returns the folder of unpacked packages, each named after its service, version and hash.
    #[must_use]
    pub fn package_store(&self) -> String {
        self.on_host("/opt/sdtd/store")
    }

    /// Returns the folder into which packages are uploaded.
    #[must_use]
    pub fn incoming_folder(&self) -> String {
        self.on_host("/opt/sdtd/incoming")
    }

    /// Returns the folder of a service's configuration, by the name from
    /// `Catalog::host_folder_name`.
    #[must_use]
    pub fn config_folder(&self, host_folder_name: &str) -> String {
        self.on_host(&format!("/etc/{}{host_folder_name}", self.prefix))
    }

    /// Returns the default folder of a service's data, by the name from
    /// `Catalog::host_folder_name`.
    #[must_use]
    pub fn data_folder(&self, host_folder_name: &str) -> String {
        self.on_host(&format!("/var/lib/{}{host_folder_name}", self.prefix))
    }

    /// Returns the folder of a service's logs, by the name from `Catalog::host_folder_name`.
    #[must_use]
    pub fn log_folder(&self, host_folder_name: &str) -> String {
        self.on_host(&format!("/var/log/{}{host_folder_name}", self.prefix))
    }

    /// Returns the path of the link to an installed package: the descriptor's `link` path with the
    /// cluster's prefix.
    #[must_use]
    pub fn package_link(&self, link: &str) -> String {
        let (above, name) = link.rsplit_once('/').unwrap_or_default();
        self.on_host(&format!("{above}/{}{name}", self.prefix))
    }

    /// Returns the name of an instance's unit without `.service`.
    #[must_use]
    pub fn unit_name(&self, id: &InstanceId) -> String {
        format!("{}{}", self.prefix, id.unit_name())
    }

    /// Returns the name of a service's system user with the cluster's prefix; `root` stays as it
    /// is.
    #[must_use]
    pub fn system_user(&self, name: &str) -> String {
        match name {
            "root" => name.to_owned(),
            _ => format!("{}{name}", self.prefix),
        }
    }

    /// Returns the file that login shells read: `/etc/profile`, or `env.sh` in the root folder of a
    /// local host.
    #[must_use]
    pub fn profile_file(&self) -> String {
        if self.root.is_empty() {
            "/etc/profile".to_owned()
        } else {
            self.on_host("/env.sh")
        }
    }

    /// Returns the name of the cluster's marked blocks in files that sdtd does not own, such as
    /// `/etc/profile`.
    #[must_use]
    pub fn block_name(&self) -> String {
        format!("sdtd {}", self.cluster)
    }

    /// Whether a path lies in a folder that only sdtd uses, for any cluster.
    #[must_use]
    pub fn is_sdtd_path(&self, path: &str) -> bool {
        let own_folders = ["/var/lib/sdtd", "/opt/sdtd"];
        own_folders
            .iter()
            .any(|own| is_within(path, &self.on_host(own)))
    }

    /// Returns the path of a systemd unit's file.
    #[must_use]
    pub fn systemd_unit_file(&self, unit: &str) -> String {
        self.on_host(&format!("/etc/systemd/system/{unit}.service"))
    }
}

/// Whether a file of a service's folder is a hook script, which is copied to hosts.
#[must_use]
pub fn is_hook_path(path: &str) -> bool {
    path.starts_with("hooks/")
}
