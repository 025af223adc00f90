//! Small problems of hosts that `sdtd check --apply` can fix: settings that are easy to undo.

use serde::Serialize;

use sdtd_facts::HostFacts;
use sdtd_inventory::{Cluster, Host};
use sdtd_plan_model::marked_block::read_marked_block;
use sdtd_plan_model::{FolderClaim, Step};

/// The kernel setting for swapping, and its recommended value.
const SWAPPINESS: (&str, &str) = ("vm.swappiness", "1");

/// The folder of kernel settings for the next boot. A user's own /etc/sysctl.conf is read later, and wins.
const SYSCTL_DIR: &str = "/etc/sysctl.d";

/// The name of the marked block with the swappiness.
const SWAPPINESS_BLOCK: &str = "swappiness";

/// The name of the marked block with the host's own name.
const OWN_NAME_BLOCK: &str = "own name";

/// The file with host names that the system looks up first.
const HOSTS: &str = "/etc/hosts";

/// A host problem that `sdtd check --apply` can fix: too high a swappiness, or an own name that does not resolve.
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
        /// The name.
        name: String,
    },
}

impl PreflightFix {
    /// Returns the fix that maps a host's name to its loopback; `None` if the name is an inventory address or unusual.
    /// Others that reach a host by that name would find the loopback, too.
    /// Usual names have only letters, digits, dashes and dots.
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

    /// Returns (file, block name) of the two marked blocks that fixes write: for swappiness, and in `/etc/hosts`.
    #[must_use]
    pub fn block_locations() -> [(String, &'static str); 2] {
        [
            (sysctl_file(), SWAPPINESS_BLOCK),
            (HOSTS.to_owned(), OWN_NAME_BLOCK),
        ]
    }

    /// Whether the fix can write its marked block: not if the present one lacks its begin or end mark.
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
    pub(super) fn reason(&self) -> String {
        match self {
            Self::Swappiness { now } => {
                let (key, _) = SWAPPINESS;
                let undo = format!("rm {}; sysctl -w {key}={now}", sysctl_file());
                format!("{key} is {now} (to undo: `{undo}`)")
            }
            Self::OwnName { name } => {
                format!(
                    "the host can't resolve its own name `{name}` (to undo: remove the block from {HOSTS})"
                )
            }
        }
    }

    /// Returns the steps that set the swappiness to 1 now and at boot, or that add the host's name to `/etc/hosts`.
    pub(super) fn steps(&self) -> Vec<Step> {
        let new_block_step = |path: String, name: &str, text: String| Step::Block {
            path,
            name: name.to_owned(),
            before: None,
            after: Some(text),
        };
        match self {
            Self::Swappiness { now } => {
                let (key, to) = SWAPPINESS;
                vec![
                    Step::Dir {
                        path: SYSCTL_DIR.to_owned(),
                        owner: None,
                        mode: "0755".to_owned(),
                        claim: FolderClaim::Folder,
                    },
                    new_block_step(sysctl_file(), SWAPPINESS_BLOCK, format!("{key}={to}")),
                    Step::Sysctl {
                        key: key.to_owned(),
                        before: now.to_string(),
                        after: to.to_owned(),
                    },
                ]
            }
            Self::OwnName { name } => {
                vec![new_block_step(
                    HOSTS.to_owned(),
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
