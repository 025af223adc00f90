//! What a restore on new hosts needs besides the data: the inventory, and the keys with which
//! services have encrypted values in a store.
//!
//! 1. A backup holds the inventory and those keys. It only names the operator's other files: the
//!    secrets file must not get onto a host, where a backup may be.
//! 2. A key is restored together with its database, unless the inventory names a key itself.

use std::collections::BTreeSet;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan::{SecretSetting, secret_settings};
use sdtd_run::{Observed, Session};

use crate::backup_folder::BackupFolder;
use crate::dump_file::StoreFiles;
use crate::manifest::{BackupGap, Manifest, SavedKey, StoreDump};
use crate::prepared_restore::{KeyChange, PreparedRestore};
use crate::table_filter::TableFilter;

const INVENTORY_FILE: &str = "inventory.yaml";
const README_FILE: &str = "README.txt";
const MAX_KEY_BYTES: usize = 4096;

/// The operator's side of a cluster.
#[derive(Debug, Clone, Default)]
pub struct ClusterSetup {
    /// The text of the inventory, with its variables unresolved.
    pub inventory: String,
    /// Descriptions of the files and variables that the inventory needs, one line each.
    pub inputs: BTreeSet<String>,
}

impl ClusterSetup {
    /// Writes the inventory, and a README with the steps of a restore and the inputs that it needs.
    pub(crate) async fn write_to(&self, folder: &BackupFolder) -> Result<(), Problem> {
        let mut readme = format!(
            "This is a backup of sdtd. To bring the cluster back on new hosts, copy {INVENTORY_FILE} to another\n\
             folder, correct its hosts, and run there:\n\n    \
             sdtd deploy {INVENTORY_FILE}\n    sdtd restore --from THIS_FOLDER --replace\n"
        );
        if !self.inputs.is_empty() {
            readme += "\nThe inventory also needs these, which are not in the backup:\n\n";
            readme.extend(self.inputs.iter().map(|line| format!("    {line}\n")));
        }
        folder.write_text(INVENTORY_FILE, &self.inventory).await?;
        folder.write_text(README_FILE, &readme).await
    }
}

/// Lists the keys whose databases are among the tables of the dumps, each with its database's dump.
fn list_keys<'a, 'd>(
    session: &'a Session,
    dumps: &'d [StoreDump],
) -> Vec<(SecretSetting<'a>, &'d StoreDump)> {
    let secrets = secret_settings(&session.inventory, &session.config.catalog);
    let with_dump = |secret: SecretSetting<'a>| {
        let database = secret.spec.encrypts.as_ref()?;
        let needs = &session.inventory.services[secret.service].needs;
        let dump = dumps.iter().find(|dump| {
            let names = TableFilter::for_dump(session, dump);
            let mut tables = dump.summary.counts.keys();
            needs.contains(&dump.service) && tables.any(|table| names.covers(database, table))
        })?;
        Some((secret, dump))
    };
    secrets.into_iter().filter_map(with_dump).collect()
}

/// Adds the keys of a manifest's databases to its backup, or a gap for a key that no host keeps.
pub(crate) async fn save_keys(
    session: &Session,
    observed: &Observed,
    folder: &BackupFolder,
    manifest: &mut Manifest,
) -> Result<Vec<BackupGap>, Problem> {
    let mut gaps = Vec::new();
    for (secret, dump) in list_keys(session, &manifest.stores) {
        let (service, setting) = (secret.service.clone(), secret.name.clone());
        let Some(value) = secret.stored_value(&observed.state) else {
            gaps.push(BackupGap {
                service: dump.service.clone(),
                cause: format!("no reachable host has the `{setting}` of {service}"),
                is_failure: true,
            });
            continue;
        };

        let files = StoreFiles::new(folder, &service, &session.events);
        let part = format!("key-{}", manifest.keys.len());
        let mut writer = files.create_writer(&part).await?;
        writer.write_chunk(value.as_bytes()).await;
        manifest.keys.push(SavedKey {
            service,
            setting,
            file: writer.finish().await?,
        });
    }
    Ok(gaps)
}

impl PreparedRestore {
    /// Returns the keys that must change with the selected databases. Warns of a key that the
    /// inventory keeps from changing.
    pub(crate) async fn find_key_changes(&self) -> Result<Vec<KeyChange>, Problem> {
        let session = &self.session;
        let mut changes = Vec::new();
        for (secret, dump) in list_keys(session, &self.manifest.stores) {
            let (service, setting) = (secret.service, &secret.name);
            let database = secret.spec.encrypts.clone().unwrap_or_default();
            let mut keys = self.manifest.keys.iter();
            let saved = keys.find(|key| key.service == *service && key.setting == *setting);
            let Some(saved) = saved.filter(|_| dump.filter.includes(&database)) else {
                continue;
            };

            let value = self.read_key(saved).await?;
            let live = secret.stored_value(&self.observed.state);
            let is_same = live.as_ref() == Some(&value);
            // A restore that was killed may have stored the key, but not have deployed it.
            let may_be_pending = secret.has_earlier_value(&self.observed.state);
            if live.is_none() || (is_same && !may_be_pending) {
                continue;
            }
            if secret.is_in_inventory() && !is_same {
                let cause = format!(
                    "the inventory has another `{setting}` for {service} than the backup, so \
                     {service} can't read the passwords that it has stored"
                );
                let help = format!("remove `{setting}` from the inventory, and restore again");
                let warning = Problem::new(ErrorCode::BackupIncomplete, cause).with_help(help);
                session.events.emit_warning(warning);
                continue;
            }
            changes.push(KeyChange {
                service: service.clone(),
                setting: setting.clone(),
                database: (dump.service.clone(), database),
                value,
            });
        }
        Ok(changes)
    }

    async fn read_key(&self, key: &SavedKey) -> Result<String, Problem> {
        let files = StoreFiles::new(&self.folder, &key.service, &self.session.events);
        files.verify_checksum(&key.file).await?;
        let mut reader = files.open_reader(&key.file).await?;
        let mut bytes = Vec::new();
        while bytes.len() <= MAX_KEY_BYTES
            && let Some(chunk) = reader.read_chunk().await?
        {
            bytes.extend(chunk);
        }

        let value = String::from_utf8(bytes).ok().filter(|value| {
            (1..=MAX_KEY_BYTES).contains(&value.len()) && !value.contains(char::is_control)
        });
        let value = value.ok_or_else(|| files.damage_problem(&key.file.name, "it is no key"))?;
        (self.session.config.hide_secrets)(vec![value.clone()]);
        Ok(value)
    }

    /// Gives the hosts that keep these keys their new values. The next deploy configures the
    /// services with them.
    pub(crate) async fn store_keys(&self, changes: &[KeyChange]) -> Result<(), Problem> {
        let session = &self.session;
        let values: Vec<_> = changes
            .iter()
            .map(|key| (&key.service, key.setting.as_str(), key.value.as_str()))
            .collect();
        for (host, secrets) in sdtd_plan::replace_stored_secrets(&self.observed.state, &values) {
            session
                .write_state(host, Some(&secrets))
                .await
                .map_err(|reason| {
                    let cause = format!("{host} can't store the backup's keys: {reason}");
                    Problem::new(ErrorCode::StoreFailed, cause)
                })?;
        }
        Ok(())
    }
}
