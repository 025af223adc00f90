//! Consent before an inventory makes this machine run anything. Students exchange inventories.
//!
//! 1. Three keys can do that: the commands under `secrets:`, an `ssh.config` with a `ProxyCommand`
//!    or the like, and the `root:` of a local host that comes with scripts in it.
//! 2. The user is asked once for each of them and each folder, and again when it changes.
//! 3. The answers are kept in the user's state folder, which no inventory can move.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use tracing::debug;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_inventory::{Cluster, HostConnection};
use sdtd_model::digest::sha256_hex;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::security::SecretsSource;

use crate::cli::args::global::GlobalArgs;
use crate::report;

use super::user_folders::UserFolders;

/// The keywords of ssh_config(5) that only set the target and authentication. Many others run a
/// program, load a library, write a file, or open this machine to the host.
const HARMLESS_SSH_KEYWORDS: [&str; 14] = [
    "batchmode",
    "connecttimeout",
    "globalknownhostsfile",
    "host",
    "hostname",
    "identitiesonly",
    "identityfile",
    "loglevel",
    "port",
    "proxyjump",
    "serveralivecountmax",
    "serveraliveinterval",
    "user",
    "userknownhostsfile",
];

/// Characters that ssh treats specially in an `Include` path. With any of them, ssh could read a
/// different file than the one that was checked.
const INCLUDE_METACHARACTERS: [char; 7] = ['"', '\\', '*', '?', '[', '$', '%'];

/// What the user allows the inventories of one folder to run.
pub(super) struct FolderTrust {
    folder: PathBuf,
    /// The folder with a file for each consent.
    consents: PathBuf,
    assumes_yes: bool,
}

impl FolderTrust {
    pub(super) fn new(global: &GlobalArgs, dirs: &UserFolders, folder: &Path) -> Self {
        Self {
            folder: folder.canonicalize().unwrap_or_else(|_| folder.to_owned()),
            // `_trusted` is not a valid cluster name, so it can't collide with a cluster's folder.
            consents: dirs.state.join("_trusted"),
            assumes_yes: global.yes,
        }
    }

    /// Fails unless the user allows the commands under `secrets:`.
    pub(super) fn check_secrets(&self, source: &SecretsSource) -> Result<(), CommandFailure> {
        let SecretsSource::Command { read, save, .. } = source else {
            return Ok(());
        };
        self.require(
            "commands under `secrets:`",
            [read].into_iter().chain(save).cloned().collect(),
        )
    }

    /// Fails unless the user allows what connecting to the hosts would run.
    pub(super) fn check_hosts(&self, cluster: &Cluster) -> Result<(), CommandFailure> {
        let mut configs = BTreeSet::new();
        for host in cluster.hosts.values() {
            match &host.connection {
                HostConnection::Ssh { config, key, .. } => {
                    refuse_special_path("ssh.key", key.as_deref(), &['"', '\\'])?;
                    refuse_special_path("ssh.config", config.as_deref(), &INCLUDE_METACHARACTERS)?;
                    configs.extend(config);
                }
                HostConnection::Local { root: None } => {}
                HostConnection::Local { root: Some(root) } => {
                    // With `--yes`, record consent before the first deploy creates the scripts, so
                    // that later commands don't prompt.
                    if self.assumes_yes || root.join("var/lib/sdtd").exists() {
                        self.require(
                            "the scripts in the `root:` of a local host",
                            vec![root.display().to_string()],
                        )?;
                    }
                }
            }
        }

        for config in configs {
            // ssh reports a file that can't be read.
            let bytes = std::fs::read(config).unwrap_or_default();
            let text = String::from_utf8_lossy(&bytes);
            let lines = text
                .lines()
                .map(str::trim)
                .filter(|line| !is_harmless(line));
            self.require(
                "ssh with these lines of its `ssh.config`",
                lines.map(str::to_owned).collect(),
            )?;
        }
        Ok(())
    }

    fn require(&self, what: &str, lines: Vec<String>) -> Result<(), CommandFailure> {
        let subject = format!("{}\0{what}\0{}", self.folder.display(), lines.join("\0"));
        let consent = self.consents.join(sha256_hex(&subject));
        if lines.is_empty() || consent.exists() {
            return Ok(());
        }

        let cause = format!("the inventory makes this machine run {what}");
        // Control characters could hide a part of a command.
        let shown: Vec<String> = lines.iter().map(|line| format!("{line:?}")).collect();
        let question = format!("{cause}:\n  {}\nDo you trust it?", shown.join("\n  "));
        if self.assumes_yes || report::can_ask() && report::ask_yes(&question).unwrap_or(false) {
            self.remember(&consent);
            return Ok(());
        }

        let help = "if you trust it, run `sdtd status --yes` with this inventory once. \
                    `sdtd plan --offline` runs nothing";
        let problem = Problem::new(ErrorCode::NotConfirmed, cause).with_log(shown);
        Err(CommandFailure::new(
            FailureKind::Usage,
            problem.with_help(help),
        ))
    }

    fn remember(&self, consent: &Path) {
        let written =
            std::fs::create_dir_all(&self.consents).and_then(|()| std::fs::write(consent, ""));
        if let Err(error) = written {
            debug!(%error, "could not keep a consent, so the next run asks again");
        }
    }
}

/// Rejects a path with special characters: it goes into ssh's config, which can't escape them all.
fn refuse_special_path(
    key: &str,
    path: Option<&Path>,
    special_chars: &[char],
) -> Result<(), CommandFailure> {
    let path = path.map(Path::to_string_lossy).unwrap_or_default();
    let Some(special) = path
        .chars()
        .find(|c| c.is_control() || special_chars.contains(c))
    else {
        return Ok(());
    };
    let cause = format!("the path of `{key}` has {special:?}, which ssh would misread: {path:?}");
    let problem =
        Problem::new(ErrorCode::InvalidValue, cause).with_help("rename the file or its folder");
    Err(CommandFailure::new(FailureKind::Usage, problem))
}

fn is_harmless(line: &str) -> bool {
    let line = line.to_lowercase();
    let words: Vec<_> = line
        .split([' ', '\t', '='])
        .filter(|word| !word.is_empty())
        .collect();
    match words[..] {
        [] | ["stricthostkeychecking", "yes" | "ask"] => true,
        [first, ..] if first.starts_with('#') => true,
        // ssh puts the name of a jump host into a shell command.
        [keyword, ..] => {
            HARMLESS_SSH_KEYWORDS.contains(&keyword)
                && !line.contains(['`', '$', ';', '|', '&', '<', '>'])
        }
    }
}
