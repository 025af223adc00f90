//! Small problems of hosts that `sdtd check --apply` can fix: settings that are easy to undo.

use serde::Serialize;

use sdtd_facts::HostFacts;
use sdtd_inventory::{Cluster, Host};
use sdtd_plan_model::{FolderClaim, Step, read_marked_block};

/// The kernel setting for swapping.
const SWAPPINESS_KEY: &str = "vm.swappiness";
const RECOMMENDED_SWAPPINESS: &str = "1";

/// The folder of kernel settings for the next boot. A user's own /etc/sysctl.conf is read later,
/// and wins.
const SYSCTL_DIR: &str = "/etc/sysctl.d";

/// The name of the marked block with the swappiness.
const SWAPPINESS_BLOCK: &str = "swappiness";

/// The name of the marked block with the host's own name.
const OWN_NAME_BLOCK: &str = "own name";

/// The file with host names that the system looks up first.
const HOSTS_FILE: &str = "/etc/hosts";

/// A problem of a host that `sdtd check --apply` can fix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum PreflightFix {
    /// The kernel swaps too readily.
    Swappiness {
        /// The present value of `vm.swappiness`.
        now: u32,
    },
    /// The host can't resolve its own name.
    OwnName {
        /// The host's own name, which does not resolve.
        name: String,
    },
}

impl PreflightFix {
    /// Returns the fix that maps a host's name to its loopback.
    ///
    /// Returns `None` if the inventory uses the name as an address, since other hosts would then be
    /// given the loopback too, or if the name contains anything but letters, digits, dashes and
    /// dots.
    #[must_use]
    pub fn for_own_name(cluster: &Cluster, name: &str) -> Option<Self> {
        let is_reached = |host: &Host| host.address.eq_ignore_ascii_case(name);
        let is_name_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.');
        let plain =
            name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(is_name_char);
        let safe = plain && !cluster.hosts.values().any(is_reached);
        let name = name.to_owned();
        safe.then_some(Self::OwnName { name })
    }

    /// Returns the file and the name of each marked block that fixes write.
    #[must_use]
    pub fn block_locations() -> [(String, &'static str); 2] {
        [
            (sysctl_file(), SWAPPINESS_BLOCK),
            (HOSTS_FILE.to_owned(), OWN_NAME_BLOCK),
        ]
    }

    /// Whether the fix can write its marked block. It can't if the existing block lacks its begin
    /// or end mark.
    #[must_use]
    pub fn can_write(&self, facts: &HostFacts) -> bool {
        let [swappiness, own_name] = Self::block_locations();
        let (path, name) = match self {
            Self::Swappiness { .. } => swappiness,
            Self::OwnName { .. } => own_name,
        };
        let file = facts.files.get(&path);
        file.is_none_or(|file| read_marked_block(&file.text, name).is_ok())
    }

    /// Returns the reason for the fix, and how to undo it.
    pub(crate) fn reason(&self) -> String {
        match self {
            Self::Swappiness { now } => {
                let undo = format!("rm {}; sysctl -w {SWAPPINESS_KEY}={now}", sysctl_file());
                format!("{SWAPPINESS_KEY} is {now} (to undo: `{undo}`)")
            }
            Self::OwnName { name } => {
                format!(
                    "the host can't resolve its own name `{name}` (to undo: remove the block from {HOSTS_FILE})"
                )
            }
        }
    }

    /// Returns the steps that make the fix, now and for the next boot.
    pub(crate) fn steps(&self) -> Vec<Step> {
        let new_block_step = |path: String, name: &str, text: String| Step::Block {
            path,
            name: name.to_owned(),
            before: None,
            after: Some(text),
        };
        match self {
            Self::Swappiness { now } => {
                let line = format!("{SWAPPINESS_KEY}={RECOMMENDED_SWAPPINESS}");
                vec![
                    Step::Dir {
                        path: SYSCTL_DIR.to_owned(),
                        owner: None,
                        mode: "0755".to_owned(),
                        claim: FolderClaim::Folder,
                    },
                    new_block_step(sysctl_file(), SWAPPINESS_BLOCK, line),
                    Step::Sysctl {
                        key: SWAPPINESS_KEY.to_owned(),
                        before: now.to_string(),
                        after: RECOMMENDED_SWAPPINESS.to_owned(),
                    },
                ]
            }
            Self::OwnName { name } => {
                vec![new_block_step(
                    HOSTS_FILE.to_owned(),
                    OWN_NAME_BLOCK,
                    format!("127.0.1.1 {name}"),
                )]
            }
        }
    }
}

/// Returns the path of sdtd's file with kernel settings.
fn sysctl_file() -> String {
    format!("{SYSCTL_DIR}/99-sdtd.conf")
}
