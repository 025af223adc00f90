//! Consent before an inventory uses this machine. Students exchange inventories.
//!
//! 1. Three keys can run something here: the commands under `secrets:`, an `ssh.config` that is not
//!    plain, and the `root:` of a local host that comes with scripts in it. The user is asked once
//!    for each of them and each folder, and again when it changes.
//! 2. An inventory owns the files in its folder. Any other file, and a variable of the environment,
//!    is the user's. The user is asked once before each of them can reach each address.
//!    sdtd also writes the secrets file, so that needs consent even without an address.
//! 3. The answers are kept in the user's state folder, which no inventory can move.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use tracing::debug;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_host::{SshConfigError, SshConfigFile};
use sdtd_inventory::{Cluster, HostConnection, LoadedInventory};
use sdtd_model::digest::sha256_hex;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::security::SecretsSource;
use sdtd_run::fleet::{is_password_variable, ssh_options};
use sdtd_security::SecretStore;

use crate::cli::args::global::GlobalArgs;
use crate::report;

use super::user_folders::UserFolders;

const ROOT_SCRIPTS: &str = "the scripts in the `root:` of a local host";

const HOW_TO_TRUST: &str = "if you trust it, run `sdtd status --yes` with this inventory once. \
                            `sdtd plan --offline` runs nothing";
const HOW_TO_TRUST_EDIT: &str = "if you trust it, run this command on a terminal, or add `--yes`";

/// What the user allows the inventories of one folder to do.
pub(super) struct FolderTrust<'a> {
    folder: PathBuf,
    /// Whether the folder is the home directory, or above it. Then it has files such as `.ssh`.
    has_home: bool,
    /// The folder with a file for each consent.
    consents: PathBuf,
    global: &'a GlobalArgs,
    /// The advice for a user who can't be asked.
    help: &'static str,
}

impl<'a> FolderTrust<'a> {
    pub(super) fn new(global: &'a GlobalArgs, dirs: &UserFolders, inventory: &Path) -> Self {
        let resolve = |path: &Path| real_path(path).unwrap_or_else(|_| path.to_owned());
        let inventory = std::path::absolute(inventory).unwrap_or_default();
        let folder = resolve(inventory.parent().unwrap_or(&inventory));
        Self {
            has_home: std::env::home_dir().is_some_and(|home| resolve(&home).starts_with(&folder)),
            folder,
            // `_trusted` is not a valid cluster name, so it can't collide with a cluster's folder.
            consents: dirs.state.join("_trusted"),
            global,
            help: HOW_TO_TRUST,
        }
    }

    /// Adapts the advice to a command that edits the inventory. `status` knows nothing of the edit,
    /// such as a spare's address.
    pub(super) fn advise_for_edit(&mut self) {
        self.help = HOW_TO_TRUST_EDIT;
    }

    /// Fails unless the user allows the commands under `secrets:`.
    pub(super) fn check_secrets(&self, source: &SecretsSource) -> Result<(), CommandFailure> {
        let SecretsSource::Command { read, save, .. } = source else {
            return Ok(());
        };
        let commands: Vec<String> = [read].into_iter().chain(save).cloned().collect();
        self.require_to_run("commands under `secrets:`", &commands, &commands.join("\0"))
    }

    /// Fails unless the user allows what connecting to the hosts would run. Returns the ssh
    /// configuration files, which are then allowed.
    pub(super) fn check_hosts(
        &self,
        cluster: &Cluster,
    ) -> Result<Vec<SshConfigFile>, CommandFailure> {
        let mut configs = BTreeSet::new();
        for host in cluster.hosts.values() {
            if let Some(options) = ssh_options(host, false) {
                options.check_values().map_err(ssh_failure)?;
                configs.extend(options.config);
            }
        }
        // With `--yes`, record consent before the first deploy creates the scripts, so that later
        // commands don't prompt.
        for root in local_roots(cluster) {
            if self.global.gives_consent() || root.join("var/lib/sdtd").exists() {
                let root = root.display().to_string();
                self.require_to_run(ROOT_SCRIPTS, std::slice::from_ref(&root), &root)?;
            }
        }

        let mut allowed = Vec::new();
        for config in configs {
            let file = SshConfigFile::read(&config).map_err(ssh_failure)?;
            let mut shown = Vec::new();
            for (path, lines) in &file.risky_lines {
                // Any file can be named here, also a private key.
                if real_path(path).is_ok_and(|path| self.owns(&path)) {
                    shown.extend_from_slice(lines);
                } else {
                    shown.push(format!("the file {}", path.display()));
                }
            }
            let what = "ssh with these lines of its `ssh.config`";
            self.require_to_run(what, &shown, &file.checksum)?;
            allowed.push(file);
        }
        Ok(allowed)
    }

    /// Records consent to the scripts that a confirmed change writes into the local hosts' roots.
    /// Scripts that were there before have passed [`Self::check_hosts`].
    pub(super) fn allow_local_roots(&self, cluster: &Cluster) {
        for root in local_roots(cluster) {
            self.record(&self.consent_file(ROOT_SCRIPTS, &root.display().to_string()));
        }
    }

    /// Fails unless the user allows the inventory to use its secrets file, and its addresses to get
    /// what it takes from this machine. A value can leave in many ways, such as in a login or in a
    /// DNS query, so it does not matter where the inventory uses it.
    pub(super) fn check_disclosures(
        &self,
        loaded: &LoadedInventory,
        secrets: &SecretStore,
        ssh_configs: &[SshConfigFile],
    ) -> Result<(), CommandFailure> {
        let secrets_file = self.check_secrets_file(&loaded.cluster, secrets)?;
        let addresses = remote_addresses(&loaded.cluster, ssh_configs);
        if addresses.is_empty() {
            return Ok(());
        }

        let mut items = self.list_taken_items(loaded, secrets, ssh_configs)?;
        items.extend(secrets_file);
        let mut shown = Vec::new();
        let mut missing = Vec::new();
        for item in items {
            let consents = addresses.iter().map(|to| self.consent_file(&item, to));
            let new: Vec<PathBuf> = consents.filter(|consent| !consent.exists()).collect();
            if !new.is_empty() {
                shown.push(item);
                missing.extend(new);
            }
        }

        let addresses = Vec::from_iter(addresses).join(", ");
        let cause = format!("the inventory gives its hosts ({addresses}) these things of yours");
        self.require(cause, &shown, &missing)
    }

    /// Requires consent to a secrets file that the inventory does not own, and returns its path.
    ///
    /// The path comes from the store. The inventory may name another one once it has the variables
    /// of the file.
    fn check_secrets_file(
        &self,
        cluster: &Cluster,
        store: &SecretStore,
    ) -> Result<Option<String>, CommandFailure> {
        let SecretsSource::File(file) = store.source() else {
            return Ok(None);
        };
        let file = real_path(file)?;
        let default = self.folder.join(format!("{}.secrets.yaml", cluster.name));
        if self.owns(&file) || file == default {
            return Ok(None);
        }

        let file = file.display().to_string();
        let consent = self.consent_file("the secrets file", &file);
        if !consent.exists() {
            let cause = "the inventory reads and writes its secrets in this file of yours";
            self.require(cause.to_owned(), std::slice::from_ref(&file), &[consent])?;
        }
        Ok(Some(file))
    }

    /// Names each variable of the environment that the inventory uses, and each file that it reads
    /// but does not own.
    fn list_taken_items(
        &self,
        loaded: &LoadedInventory,
        store: &SecretStore,
        ssh_configs: &[SshConfigFile],
    ) -> Result<BTreeSet<String>, CommandFailure> {
        let mut variables = loaded.inputs.variables.clone();
        variables.retain(|name| !store.secrets().variables.contains_key(name));
        // An `ssh.config` can vouch for a host's key. Then ssh does not ask about a stranger's host.
        if !ssh_configs.is_empty() {
            let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
            variables.extend(names.filter(|name| is_password_variable(name)));
        }
        variables.retain(|name| std::env::var_os(name).is_some_and(|value| !value.is_empty()));

        let variables = variables.iter().map(|name| format!("the variable {name}"));
        let mut items: BTreeSet<String> = variables.collect();
        for path in &loaded.inputs.paths {
            let path = real_path(path)?;
            if !self.owns(&path) {
                items.insert(path.display().to_string());
            }
        }
        Ok(items)
    }

    fn owns(&self, real_path: &Path) -> bool {
        !self.has_home && real_path.starts_with(&self.folder)
    }

    /// Requires consent to `lines`, which holds for as long as `content` is the same.
    fn require_to_run(
        &self,
        what: &str,
        lines: &[String],
        content: &str,
    ) -> Result<(), CommandFailure> {
        let consent = self.consent_file(what, content);
        if consent.exists() {
            return Ok(());
        }
        let cause = format!("the inventory makes this machine run {what}");
        self.require(cause, lines, &[consent])
    }

    fn consent_file(&self, subject: &str, detail: &str) -> PathBuf {
        let text = format!("{}\0{subject}\0{detail}", self.folder.display());
        self.consents.join(sha256_hex(&text))
    }

    /// Asks about `lines`, if there are any, and then creates the files `consents`.
    fn require(
        &self,
        cause: String,
        lines: &[String],
        consents: &[PathBuf],
    ) -> Result<(), CommandFailure> {
        if lines.is_empty() {
            return Ok(());
        }
        ask_consent(self.global, cause, lines, self.help)?;

        for consent in consents {
            self.record(consent);
        }
        Ok(())
    }

    fn record(&self, consent: &Path) {
        let created = std::fs::create_dir_all(&self.consents);
        if let Err(error) = created.and_then(|()| std::fs::write(consent, "")) {
            debug!(%error, "could not keep a consent, so the next run asks again");
        }
    }
}

/// Shows `cause` with its `lines`, and asks whether the user trusts their author.
///
/// # Errors
/// `NotConfirmed` with `help`, unless the user agrees or has given `--yes`.
pub fn ask_consent(
    global: &GlobalArgs,
    cause: String,
    lines: &[String],
    help: &str,
) -> Result<(), CommandFailure> {
    // Control characters could hide a part of a command.
    let shown: Vec<String> = lines.iter().map(|line| format!("{line:?}")).collect();
    let question = format!("{cause}:\n  {}\nDo you trust it?", shown.join("\n  "));
    if global.gives_consent()
        || !global.yes && report::can_ask() && report::ask_yes(&question).unwrap_or(false)
    {
        return Ok(());
    }

    let problem = Problem::new(ErrorCode::NotConfirmed, cause).with_log(shown);
    Err(CommandFailure::new(
        FailureKind::Usage,
        problem.with_help(help),
    ))
}

/// Returns the addresses of the inventory that are not this machine's. A local host gets nothing
/// before a deploy, which may run any program of the inventory here.
fn remote_addresses(cluster: &Cluster, ssh_configs: &[SshConfigFile]) -> BTreeSet<String> {
    // The names of a file are one entry, so that their number does not multiply the consents.
    let redirects = ssh_configs
        .iter()
        .map(|file| Vec::from_iter(file.host_names.clone()).join(", "));
    let mut addresses: BTreeSet<String> = redirects.filter(|names| !names.is_empty()).collect();
    for host in cluster.hosts.values() {
        if matches!(host.connection, HostConnection::Ssh { .. }) {
            addresses.insert(host.address.clone());
        }
        addresses.extend(
            host.outside
                .iter()
                .map(|outside| outside.address.as_str().to_owned()),
        );
    }
    addresses
}

fn local_roots(cluster: &Cluster) -> impl Iterator<Item = &PathBuf> {
    cluster
        .hosts
        .values()
        .filter_map(|host| match &host.connection {
            HostConnection::Local { root } => root.as_ref(),
            HostConnection::Ssh { .. } => None,
        })
}

/// Resolves the symlinks and `..` of a path, also if its file does not exist yet.
///
/// The kernel can open paths that can't be resolved, such as those whose result is longer than
/// `PATH_MAX`. Their owner is unknown, so they are refused.
fn real_path(path: &Path) -> Result<PathBuf, CommandFailure> {
    let error = match path.canonicalize() {
        Ok(real) => return Ok(real),
        Err(error) => error,
    };
    if let (Ok(false), Some(folder), Some(name)) =
        (path.try_exists(), path.parent(), path.file_name())
    {
        return Ok(real_path(folder)?.join(name));
    }

    let cause = format!("can't tell where {} leads: {error}", path.display());
    let problem = Problem::new(ErrorCode::LocalFileFailed, cause)
        .with_help("replace the links on this path with the files themselves");
    Err(CommandFailure::new(FailureKind::Usage, problem))
}

#[allow(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn ssh_failure(error: SshConfigError) -> CommandFailure {
    let problem = Problem::new(ErrorCode::InvalidValue, error.to_string())
        .with_help("change the value under `ssh:`, or rename the file or its folder");
    CommandFailure::new(FailureKind::Usage, problem)
}
