//! Opens the catalog, the inventory and its secrets. Nothing here contacts a host.
//!
//! The secrets are opened first, since the inventory may use their variables. From then on their
//! values are masked in all output.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_catalog::Catalog;
use sdtd_inventory::{
    FindingSeverity, FindingStyle, InventoryError, InventoryVariables, LoadedInventory,
    ReadContext, VariableUse, find_secrets_source, list_variable_uses,
};
use sdtd_model::OperatorSystem;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::secret::secret_parts;
use sdtd_model::security::SecretsSource;
use sdtd_model::text_input::read_small_text;
use sdtd_plan::{PlanInput, secrets_to_mask};
use sdtd_run::InventoryCopy;
use sdtd_run::fleet::assign_local_roots;
use sdtd_security::SecretStore;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::report::{self, Output};

use super::environment::text_variables;
use super::last_inventory::find_inventory;
use super::local_hosts::check_local_hosts;
use super::trust::FolderTrust;
use super::user_folders::UserFolders;

/// Loads the built-in catalog, extended by the folders of `--templates`.
pub fn load_catalog(global: &GlobalArgs) -> Result<Catalog, CommandFailure> {
    Catalog::load(&global.templates)
        .map_err(|e| CommandFailure::from_error(FailureKind::Usage, ErrorCode::CatalogInvalid, e))
}

/// A validated inventory, with the catalog and the secrets that it was loaded with.
pub struct OpenedInventory {
    /// The validated inventory, with its warnings and its text.
    pub loaded: LoadedInventory,
    /// The same, for the comparison with the last deploy.
    pub copy: InventoryCopy,
    /// The operator's secrets.
    pub secret_store: SecretStore,
    /// The service descriptors, with those of the inventory's apps.
    pub catalog: Catalog,
    /// The folders for sdtd's own files on this machine.
    pub dirs: UserFolders,
    /// The checksums of the ssh configuration files that the user has allowed.
    pub allowed_ssh_configs: BTreeSet<String>,
}

/// Finds, reads and checks the inventory, and masks its secrets in all later output. Contacts no
/// host.
pub fn open_inventory(
    global: &GlobalArgs,
    inventory: &InventoryArg,
) -> Result<OpenedInventory, CommandFailure> {
    open_edited_inventory(global, inventory, |_, text| Ok(text.to_owned()))
}

/// Like [`open_inventory`], for a command that contacts no host. It does not run the inventory's
/// secrets command, so the variables that would come from it get a placeholder.
pub fn open_inventory_offline(
    global: &GlobalArgs,
    inventory: &InventoryArg,
) -> Result<OpenedInventory, CommandFailure> {
    open_for(Purpose::Offline, global, inventory, |_, text| {
        Ok(text.to_owned())
    })
}

/// Like [`open_inventory`], for a command that deploys nothing. A variable that only gives a value
/// under `secrets:` may be missing: the value that the hosts store counts then.
pub fn open_inventory_to_look(
    global: &GlobalArgs,
    inventory: &InventoryArg,
) -> Result<OpenedInventory, CommandFailure> {
    open_for(Purpose::Look, global, inventory, |_, text| {
        Ok(text.to_owned())
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Offline,
    Look,
    Change,
}

/// The beginning of the value of a variable whose real value is not known.
const PLACEHOLDER: &str = "secret-not-read-";

/// Like [`open_inventory`], but applies `edit` to the text in memory. The file stays as it is.
///
/// # Errors
/// `Usage` if the inventory is missing or invalid, `Refused` if the edit makes it invalid, and the
/// error of `edit`.
pub fn open_edited_inventory(
    global: &GlobalArgs,
    inventory: &InventoryArg,
    edit: impl FnOnce(&Catalog, &str) -> Result<String, CommandFailure>,
) -> Result<OpenedInventory, CommandFailure> {
    open_for(Purpose::Change, global, inventory, edit)
}

fn open_for(
    purpose: Purpose,
    global: &GlobalArgs,
    inventory: &InventoryArg,
    edit: impl FnOnce(&Catalog, &str) -> Result<String, CommandFailure>,
) -> Result<OpenedInventory, CommandFailure> {
    let dirs = UserFolders::find()?;
    let mut catalog = load_catalog(global)?;
    let path = find_inventory(inventory, &dirs)?;

    let mut env: InventoryVariables = text_variables().collect();
    // A pipe can be read only once. The loader reports a file that can't be read.
    let first_text = read_small_text(&path).ok();
    let written = first_text.as_deref().unwrap_or_default();
    let absolute_path = std::path::absolute(&path).unwrap_or_default();
    let context = ReadContext {
        catalog: &catalog,
        variables: &env,
        folder: absolute_path.parent().unwrap_or(&absolute_path),
    };
    let mut trust = FolderTrust::new(global, &dirs, &path);

    let uses = list_variable_uses(written);
    let secret_store = match find_secrets_source(written, &context) {
        None => None,
        Some(source @ SecretsSource::Command { .. }) if purpose == Purpose::Offline => {
            for VariableUse { name, .. } in uses.iter().filter(|usage| !usage.has_default) {
                env.entry(name.clone())
                    .or_insert_with(|| format!("{PLACEHOLDER}{name}"));
            }
            Some(SecretStore::unread(source))
        }
        Some(source) => {
            trust.check_secrets(&source)?;
            let store = SecretStore::open(source)
                .map_err(|problem| CommandFailure::new(FailureKind::Usage, problem))?;
            report::hide_secrets(store.secrets().values_to_mask());
            env.extend(store.secrets().variables.clone());
            Some(store)
        }
    };
    let secret_uses = uses.iter().filter(|usage| usage.may_be_secret);
    let values = secret_uses.filter_map(|usage| env.get(&usage.name));
    report::hide_secrets(values.flat_map(|value| secret_parts(value)).collect());
    if purpose == Purpose::Look {
        add_placeholders_for_stored_secrets(&uses, &mut env);
    }

    let read = |text: Option<&str>| {
        let loaded = sdtd_inventory::load_inventory(&path, text, &catalog, &env);
        loaded.map_err(|error| inventory_failure(global, &error))
    };
    let loaded = read(first_text.as_deref())?;
    let secret_store = secret_store.ok_or_else(|| {
        Problem::new(
            ErrorCode::InternalError,
            "a valid inventory names no place for secrets",
        )
    })?;

    let text = edit(&catalog, &loaded.text)?;
    let edited = (text != loaded.text).then(|| read(Some(&text))).transpose();
    let edited = edited.map_err(|failure| failure.with_kind(FailureKind::Refused))?;
    if edited.is_some() {
        trust.advise_for_edit();
    }
    let copy = InventoryCopy::new(&loaded, edited.as_ref());
    let mut loaded = edited.unwrap_or(loaded);

    catalog.add_apps(&loaded.cluster.apps).map_err(|e| {
        CommandFailure::from_error(FailureKind::Usage, ErrorCode::CatalogInvalid, e)
    })?;
    let mut allowed_ssh_configs = BTreeSet::new();
    if purpose == Purpose::Look {
        for service in loaded.cluster.services.values_mut() {
            let is_known = |text: &str| !text.contains(PLACEHOLDER);
            let settings = &mut service.settings;
            settings.retain(|_, value| value.as_str().is_none_or(is_known));
        }
    }
    if purpose != Purpose::Offline {
        check_local_hosts(&loaded.cluster, OperatorSystem::current(Path::exists))?;
        let ssh_configs = trust.check_hosts(&loaded.cluster)?;
        trust.check_disclosures(&loaded, &secret_store, &ssh_configs)?;
        allowed_ssh_configs.extend(ssh_configs.into_iter().map(|file| file.checksum));
    }
    assign_local_roots(&mut loaded.cluster, &dirs.data);
    report::hide_secrets(secrets_to_mask(PlanInput::of_new_hosts(
        &loaded.cluster,
        &catalog,
        &BTreeMap::new(),
    )));

    Ok(OpenedInventory {
        secret_store,
        loaded,
        copy,
        catalog,
        dirs,
        allowed_ssh_configs,
    })
}

fn add_placeholders_for_stored_secrets(uses: &[VariableUse], env: &mut InventoryVariables) {
    for VariableUse { name, .. } in uses {
        let mut same = uses.iter().filter(|other| other.name == *name);
        if same.all(|usage| usage.is_stored_on_hosts && !usage.has_default) {
            env.entry(name.clone())
                .or_insert_with(|| format!("{PLACEHOLDER}{name}"));
        }
    }
}

/// Converts the errors of an inventory into a usage error: one problem for each with `--json`, else
/// one text that shows them with their lines.
pub(crate) fn inventory_failure(global: &GlobalArgs, error: &InventoryError) -> CommandFailure {
    let kind = FailureKind::Usage;
    let findings = match error {
        InventoryError::Findings(findings) => findings,
        InventoryError::Read { .. } => {
            let code = ErrorCode::InventoryUnreadable;
            return CommandFailure::from_cause(kind, code, error.to_string());
        }
    };
    if global.json {
        let problems = findings.to_problems(FindingSeverity::Error);
        return CommandFailure::of_problems(kind, problems);
    }
    let text = if Output::is_terminal() {
        report::adopt_colors(&findings.render(FindingStyle::Coloured))
    } else {
        findings.render(FindingStyle::Plain)
    };
    CommandFailure::from_cause(kind, ErrorCode::InventoryInvalid, text)
}
