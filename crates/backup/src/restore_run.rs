//! Restores a backup: finds it, checks its files, fills the stores, and compares their counts with the manifest.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Outcome, Problem};
use sdtd_model::id::ServiceName;
use sdtd_model::text_for_people::join_first;
use sdtd_run::session::Session;
use sdtd_run::verify::Prober;

use crate::backup_folder::BackupFolder;
use crate::dump_file::StoreFiles;
use crate::manifest::{
    DumpContent, Manifest, RecordCounts, StoreDump, describe_counts, list_differences,
};
use crate::store::{Store, select_stores, unless_interrupted};

/// A backup that is ready to be restored: its checksums are verified, and its selected stores are in the inventory.
pub struct PreparedRestore {
    /// The backup's folder.
    pub folder: BackupFolder,
    /// Its manifest, with only the selected stores, in the order in which they are restored.
    pub manifest: Manifest,
    session: Session,
    prober: Prober,
}

impl PreparedRestore {
    /// Finds the backup at `source`, or the cluster's newest one in it, and checks the files of the selected stores.
    ///
    /// # Errors
    /// When there is no such backup, it is damaged, or the inventory lacks one of its stores.
    pub async fn prepare(
        session: &Session,
        prober: Prober,
        source: &BackupFolder,
        only: &BTreeSet<ServiceName>,
    ) -> Result<Self, CommandFailure> {
        let (folder, mut manifest) = find_backup(session, source, only).await?;
        let stores = manifest.stores.iter().map(|dump| &dump.service).collect();
        select_stores(stores, only, "the backup")?;
        let dumps = &mut manifest.stores;
        dumps.retain(|dump| only.is_empty() || only.contains(&dump.service));
        let restore = Self {
            folder,
            manifest,
            session: session.clone(),
            prober,
        };
        for dump in &restore.manifest.stores {
            let opened = restore.open_store(dump);
            opened.map_err(|problem| CommandFailure::new(FailureKind::Usage, problem))?;
        }
        session.events.emit_phase("checksums");
        unless_interrupted(session, restore.verify_checksums()).await?;
        restore.warn_of_new_offsets();
        Ok(restore)
    }

    /// Warns of the topics whose messages get other offsets than they had.
    fn warn_of_new_offsets(&self) {
        for dump in &self.manifest.stores {
            let DumpContent::Topics(topics) = &dump.content else {
                continue;
            };
            let shifted = topics.iter().filter(|(_, topic)| !topic.keeps_offsets);
            let names = join_first(shifted.map(|(name, _)| name.clone()), 10, ", ");
            if !names.is_empty() {
                let cause = format!("the messages of {names} get other offsets");
                let help = "consumer groups are adjusted; programs that store offsets elsewhere must forget them";
                let problem = Problem::new(ErrorCode::BackupIncomplete, cause).with_help(help);
                self.session.events.emit_warning(problem);
            }
        }
    }

    /// Reads all files of the backup and reports each store as intact; fails at the first wrong size or checksum.
    async fn verify_checksums(&self) -> Result<(), Problem> {
        for dump in &self.manifest.stores {
            let files = self.files_of(dump);
            for file in dump.files() {
                files.verify_checksum(file).await?;
            }
            self.emit_step(dump.service.as_str(), "intact", Outcome::unchanged_ok());
        }
        Ok(())
    }

    /// Counts the records now in the stores to restore; returns the counts of non-empty stores or instances, by name.
    ///
    /// # Errors
    /// When a store is not available.
    pub async fn find_present_data(
        &self,
    ) -> Result<BTreeMap<String, RecordCounts>, CommandFailure> {
        let mut present = BTreeMap::new();
        for dump in &self.manifest.stores {
            let store = self.open_store(dump)?;
            let counting = store.count_records(&dump.service);
            present.extend(unless_interrupted(&self.session, counting).await?);
        }
        present.retain(|_, counts: &mut RecordCounts| counts.values().any(|count| *count > 0));
        Ok(present)
    }

    /// Replaces the stores' data with the backup's, and fails if record counts then differ. Clients must be stopped.
    ///
    /// # Errors
    /// When a store fails, the user interrupts, or counts differ.
    pub async fn restore_and_compare(&self) -> Result<(), CommandFailure> {
        self.session.events.emit_phase("restore");
        let mut expired_by_store = Vec::new();
        for dump in &self.manifest.stores {
            let (store, files) = (self.open_store(dump)?, self.files_of(dump));
            let restoring = store.restore(&files, dump);
            expired_by_store.push(unless_interrupted(&self.session, restoring).await?);
            self.emit_step(dump.service.as_str(), "restored", Outcome::Changed);
        }
        self.session.events.emit_phase("verify");
        let mut problems = Vec::new();
        for (dump, expired) in self.manifest.stores.iter().zip(expired_by_store) {
            let store = self.open_store(dump)?;
            let counting = store.count_records(&dump.service);
            let counted = unless_interrupted(&self.session, counting).await?;
            for ((name, found), expired) in counted.iter().zip(&expired) {
                problems.extend(self.compare_counts(name, dump, found, expired).err());
            }
        }
        if problems.is_empty() {
            return Ok(());
        }
        Err(CommandFailure {
            kind: FailureKind::Unverified,
            problems,
        })
    }

    /// Emits success if `found` is a dump's counts minus `expired`, else fails with the differences; warns of expiry.
    fn compare_counts(
        &self,
        name: &str,
        dump: &StoreDump,
        found: &RecordCounts,
        expired: &RecordCounts,
    ) -> Result<(), Problem> {
        let mut expected = dump.counts.clone();
        for (table, count) in &mut expected {
            *count = count.saturating_sub(expired.get(table).copied().unwrap_or(0));
        }
        if expected != dump.counts {
            let counts = describe_counts(expired);
            let cause = format!("{name} left out records that have expired: {counts}");
            let problem = Problem::new(ErrorCode::BackupIncomplete, cause);
            self.session.events.emit_warning(problem);
        }
        let differences = list_differences(&expected, found);
        if !differences.is_empty() {
            let cause = format!("the counts of {name} differ from the backup");
            return Err(Problem::new(ErrorCode::RestoredCountsDiffer, cause)
                .with_log(differences)
                .with_help("stop programs that write to it; fewer records may have expired"));
        }
        let detail = Some(describe_counts(&expected));
        self.emit_step(name, "counts agree", Outcome::Ok { detail });
        Ok(())
    }

    /// Returns the store into which a dump is restored, without contacting it; fails if the inventory lacks it.
    fn open_store<'a>(&'a self, dump: &'a StoreDump) -> Result<Store<'a>, Problem> {
        Store::open(&self.session, &self.prober, &dump.service)
    }

    /// Returns the handle with which a dump's files in the backup's folder are read and verified.
    fn files_of(&self, dump: &StoreDump) -> StoreFiles {
        StoreFiles::new(&self.folder, &dump.service, &self.session.events)
    }

    /// Reports that a step has ended for a store or an instance.
    fn emit_step(&self, name: &str, step: &str, outcome: Outcome) {
        self.session.events.emit(EventKind::Checked {
            who: name.to_owned(),
            what: step.to_owned(),
            outcome,
        });
    }
}

/// Returns `source` if it is a backup, else this cluster's newest one in it that covers `only`; fails if there is none.
async fn find_backup(
    session: &Session,
    source: &BackupFolder,
    only: &BTreeSet<ServiceName>,
) -> Result<(BackupFolder, Manifest), CommandFailure> {
    if let Some(manifest) = source.read_manifest().await? {
        return Ok((source.clone(), manifest));
    }
    let (backups, warnings) = source.list_backups().await?;
    for warning in warnings {
        session.events.emit_warning(warning);
    }
    let cluster = &session.cluster.name;
    let newest = backups.into_iter().rfind(|backup| {
        let limited_to = &backup.manifest.only;
        let has_stores = limited_to.is_empty() || !only.is_empty() && only.is_subset(limited_to);
        backup.manifest.cluster == *cluster && has_stores
    });
    let Some(backup) = newest else {
        let location = &source.location;
        let cause = format!("{location} has no complete backup of the cluster `{cluster}`");
        let help = format!(
            "`sdtd backup --list {location}` shows what is there; any backup can be named by its own folder"
        );
        let problem = Problem::new(ErrorCode::BackupNotFound, cause).with_help(help);
        return Err(CommandFailure::new(FailureKind::Usage, problem));
    };
    Ok((source.subfolder(&backup.name), backup.manifest))
}
