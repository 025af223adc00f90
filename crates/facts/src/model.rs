//! The data model of a host's facts.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use sdtd_model::id::{CpuArchitecture, HostName};

use super::ledger::{Ledger, NeighborCluster};
use super::record::RecordClaim;

/// The facts of the reachable hosts, by name.
pub type Facts = BTreeMap<HostName, HostFacts>;

/// The state of a host, as its facts script reports it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HostFacts {
    /// The host name that the system has for itself.
    pub hostname: String,
    /// The host's systemd machine ID; empty if it has none.
    pub machine_id: String,
    /// The architecture of the host's userland, which may differ from the kernel's.
    pub arch: CpuArchitecture,
    /// The display name of the operating system, such as `Debian GNU/Linux 13 (trixie)`.
    pub os: String,
    /// The codename of the distribution's release, such as `trixie`; empty if it has none.
    #[serde(default)]
    pub release: String,
    /// The host's total memory in MiB.
    pub memory_mb: u64,
    /// The number of online CPUs.
    pub cpus: u32,
    /// The kernel's page size in bytes.
    pub page_size: u64,
    /// The host's clock, in seconds since 1970.
    pub time: i64,
    /// How many seconds the host's clock is ahead of the operator's; negative if it is behind.
    pub clock_offset: i64,
    /// The user that the script ran as.
    pub user: String,
    /// Whether systemd runs the host's services.
    pub systemd: bool,
    /// The space of the file system under each requested path.
    pub disks: BTreeMap<String, DiskSpace>,
    /// The disk usage of each measured directory, in bytes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sizes: BTreeMap<String, u64>,
    /// The requested users that exist.
    pub users: BTreeSet<String>,
    /// The existing users whose home and shell match those of sdtd's service accounts.
    #[serde(default)]
    pub service_accounts: BTreeSet<String>,
    /// The requested files that exist.
    pub files: BTreeMap<String, FileFact>,
    /// The requested folders that exist.
    pub dirs: BTreeMap<String, DirFact>,
    /// The requested folders that exist and are empty.
    #[serde(default)]
    pub empty: BTreeSet<String>,
    /// The requested links that exist, with their targets.
    pub links: BTreeMap<String, String>,
    /// The names of the packages in the host's package store.
    pub store: BTreeSet<String>,
    /// The packages in the store that units of other clusters use.
    #[serde(default)]
    pub used: BTreeSet<String>,
    /// Files in the store that differ from the package as it was sent, by package. Empty unless
    /// packages were verified.
    #[serde(default)]
    pub damaged: BTreeMap<String, BTreeSet<String>>,
    /// The paths of the record, the ledger, and the requested keys and links, where they are invalid.
    #[serde(default)]
    pub damaged_files: BTreeSet<String>,
    /// The requested marker files that exist, such as those of completed initialization steps.
    pub markers: BTreeSet<String>,
    /// The requested units, by name without a suffix.
    pub units: BTreeMap<String, UnitFact>,
    /// The TCP ports on which programs listen.
    pub listening: Vec<ListeningPort>,
    /// The host's own IPv4 addresses; empty if they are unknown.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub addresses: BTreeSet<Ipv4Addr>,
    /// The MAC addresses of the machines on the host's links with which it has talked lately (ARP).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mac_addresses: BTreeMap<Ipv4Addr, String>,
    /// The IPv4 addresses to which the host resolves the requested host names and its own name.
    pub resolves: BTreeMap<String, String>,
    /// Whether the host has `getent`. If so, a requested name that is missing in
    /// [`Self::resolves`] does not resolve there.
    #[serde(default)]
    pub looks_up: bool,
    /// `vm.swappiness`; `None` if it can't be read, or has no effect because the host has no swap.
    pub swappiness: Option<u32>,
    /// The host's record of the cluster, if it has one. A damaged one is rebuilt after parsing.
    pub record: Option<RecordClaim>,
    /// What sdtd created on the host for this cluster; `None` if the host has no ledger yet.
    #[serde(default)]
    pub ledger: Option<Ledger>,
    /// Whether the ledger was derived from the record, since it was missing or damaged, and still
    /// has to be written to the host.
    #[serde(default)]
    pub is_ledger_derived: bool,
    /// The other clusters that sdtd deployed to the host, by name.
    #[serde(default)]
    pub neighbours: BTreeMap<String, NeighborCluster>,
}

impl HostFacts {
    /// Creates the facts of a host on which nothing is installed, for tests and for plans that are
    /// made without any host.
    #[must_use]
    pub fn bare(hostname: &str, arch: CpuArchitecture, memory_mb: u64) -> Self {
        Self {
            hostname: hostname.to_owned(),
            machine_id: String::new(),
            arch,
            os: "bare".to_owned(),
            release: String::new(),
            memory_mb,
            cpus: 4,
            page_size: 4096,
            time: 0,
            clock_offset: 0,
            user: "root".to_owned(),
            systemd: true,
            disks: BTreeMap::new(),
            sizes: BTreeMap::new(),
            users: BTreeSet::new(),
            service_accounts: BTreeSet::new(),
            damaged_files: BTreeSet::new(),
            files: BTreeMap::new(),
            dirs: BTreeMap::new(),
            empty: BTreeSet::new(),
            links: BTreeMap::new(),
            store: BTreeSet::new(),
            used: BTreeSet::new(),
            addresses: BTreeSet::new(),
            mac_addresses: BTreeMap::new(),
            damaged: BTreeMap::new(),
            markers: BTreeSet::new(),
            units: BTreeMap::new(),
            listening: Vec::new(),
            looks_up: false,
            resolves: BTreeMap::from([(hostname.to_owned(), "127.0.1.1".to_owned())]),
            swappiness: None,
            record: None,
            ledger: None,
            is_ledger_derived: false,
            neighbours: BTreeMap::new(),
        }
    }

    /// Whether sdtd created a path for this cluster, or the cluster's services write there.
    #[must_use]
    pub fn owns_path(&self, path: &str) -> bool {
        self.ledger
            .as_ref()
            .is_some_and(|ledger| ledger.owns_path(path))
    }

    /// Whether a file, folder or link exists at a path. Only requested paths are known.
    #[must_use]
    pub fn has_path(&self, path: &str) -> bool {
        self.files.contains_key(path)
            || self.dirs.contains_key(path)
            || self.links.contains_key(path)
    }

    /// Whether a unit is active or starting; false for an unknown unit.
    #[must_use]
    pub fn is_unit_running(&self, unit: &str) -> bool {
        self.units.get(unit).is_some_and(|unit| unit.active)
    }
}

/// The size and the free space of a file system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSpace {
    /// The file system's total size in MiB.
    pub total_mb: u64,
    /// The file system's free space in MiB.
    pub free_mb: u64,
    /// Where the disk is mounted; `None` for the root file system, and for one in memory.
    #[serde(default)]
    pub mount_point: Option<String>,
}

/// The text, permissions and owner of a file on a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileFact {
    /// The file's content; a garbled text ([`is_garbled`]) for a file above its size limit.
    pub text: String,
    /// The permissions, as four octal digits.
    pub mode: String,
    /// The owner's user name.
    pub owner: String,
}

/// Whether the text of a file has NULs, or bytes that were not UTF-8. The file's checksum can't
/// be computed from such a text.
#[must_use]
pub fn is_garbled(text: &str) -> bool {
    text.contains(['\0', char::REPLACEMENT_CHARACTER])
}

/// The permissions and owner of a folder on a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirFact {
    /// The permissions, as four octal digits.
    pub mode: String,
    /// The owner's user name.
    pub owner: String,
}

/// The `ActiveState` of a systemd unit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum UnitState {
    /// The unit runs.
    Active,
    /// The unit runs, and reloads its configuration.
    Reloading,
    /// The unit has not run its command yet, or waits to be restarted.
    Activating,
    /// The unit is being stopped.
    Deactivating,
    /// The unit was stopped, or never started.
    #[default]
    Inactive,
    /// A state that sdtd only shows, such as `failed`.
    #[serde(untagged)]
    Other(String),
}

impl From<&str> for UnitState {
    fn from(name: &str) -> Self {
        match name {
            "active" => Self::Active,
            "reloading" => Self::Reloading,
            "activating" => Self::Activating,
            "deactivating" => Self::Deactivating,
            "inactive" => Self::Inactive,
            other => Self::Other(other.to_owned()),
        }
    }
}

impl std::fmt::Display for UnitState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Active => "active",
            Self::Reloading => "reloading",
            Self::Activating => "activating",
            Self::Deactivating => "deactivating",
            Self::Inactive => "inactive",
            Self::Other(name) => name,
        })
    }
}

/// The state of a systemd unit, or of an instance that a control script runs on a local host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnitFact {
    /// Whether the unit's process runs or is being started.
    pub active: bool,
    /// The unit's `ActiveState`.
    pub state: UnitState,
    /// Whether the unit starts at boot.
    pub enabled: bool,
    /// The PID of the unit's main process.
    pub pid: Option<u32>,
    /// The uptime of the main process, in seconds.
    pub uptime_s: Option<u64>,
    /// How often systemd has restarted the unit automatically (`NRestarts`).
    pub restarts: u32,
    /// The anonymous memory of the main process in MiB (`RssAnon`).
    pub memory_mb: Option<u64>,
    /// Whether a signal such as `SIGSTOP` has stopped the main process, or one of its children.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_frozen: bool,
    /// The fingerprint of the configuration with which the unit was started.
    pub running: Option<String>,
}

impl UnitFact {
    /// Whether the unit keeps crashing: systemd is starting it, or has restarted it less than a
    /// minute ago. Stopping it loses nothing.
    #[must_use]
    pub fn is_crash_looping(&self) -> bool {
        let young = self.uptime_s.is_none_or(|s| s < MIN_STABLE_UPTIME_S);
        self.state == UnitState::Activating || (self.restarts > 0 && young)
    }
}

/// Seconds for which an instance must run after an automatic restart to count as stable.
const MIN_STABLE_UPTIME_S: u64 = 60;

/// A TCP port on which a program listens.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ListeningPort {
    /// The address to which the socket is bound.
    pub address: String,
    /// The number of the listening TCP port.
    pub port: u16,
    /// The ID of the process, if the login user may see it.
    pub pid: Option<u32>,
    /// The name of the process, if the login user may see it.
    pub process: Option<String>,
}
