//! A backup that was found and checked, and all that can be done with it without changing data.

use std::collections::{BTreeMap, BTreeSet};

use tracing::debug;

use sdtd_catalog::descriptor::RestoreMethod;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Outcome, Problem, RunPhase};
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_run::verify::Prober;
use sdtd_run::{RunError, Session};

use crate::backup_folder::BackupFolder;
use crate::data_summary::{RecordCounts, describe_counts};
use crate::dump_file::StoreFiles;
use crate::manifest::{DumpContent, Manifest, StoreDump};
use crate::store::{Store, StoreAccess, emit_step, select_stores, unless_interrupted};
use crate::store_results::StageFailure;

/// A backup whose checksums are verified, and whose selected stores are in the inventory.
pub struct PreparedRestore {
    /// The backup's folder.
    pub folder: BackupFolder,
    /// The backup's manifest, with only the selected stores, in the order in which they are
    /// restored. The dump of an instance names the instance that it is restored to.
    pub manifest: Manifest,
    pub(crate) session: Session,
    pub(crate) prober: Prober,
}

impl PreparedRestore {
    /// Finds the backup at `source`, or the cluster's newest one in it, checks the files of the
    /// selected stores, and warns of its gaps.
    ///
    /// # Errors
    /// When there is no such backup, it is damaged, or the inventory lacks one of its stores.
    pub async fn prepare(
        session: &Session,
        prober: Prober,
        source: &BackupFolder,
        only: &BTreeSet<ServiceName>,
    ) -> Result<Self, RunError> {
        let (folder, mut manifest) = find_backup(session, source, only).await?;
        let stores: BTreeSet<_> = manifest.stores.iter().map(|dump| &dump.service).collect();
        select_stores(stores.into_iter().collect(), only, "the backup")?;

        manifest
            .stores
            .retain(|dump| only.is_empty() || only.contains(&dump.service));
        manifest
            .gaps
            .retain(|gap| only.is_empty() || only.contains(&gap.service));
        for gap in &manifest.gaps {
            session.events.emit_warning(gap.to_warning());
        }
        Self::check(session, prober, folder, manifest).await
    }

    /// Finds a store for each dump of a manifest, and reads all files for their checksums.
    pub(crate) async fn check(
        session: &Session,
        prober: Prober,
        folder: BackupFolder,
        mut manifest: Manifest,
    ) -> Result<Self, RunError> {
        let as_usage_error = RunError::InvalidRequest;
        manifest.stores = assign_instances(manifest.stores, &prober).map_err(as_usage_error)?;
        let restore = Self {
            folder,
            manifest,
            session: session.clone(),
            prober,
        };
        for dump in &restore.manifest.stores {
            let store = restore.open_store(dump).map_err(as_usage_error)?;
            store.ensure_deployed().map_err(RunError::refused)?;
        }

        session.events.emit_phase(RunPhase::Checksums);
        for dump in &restore.manifest.stores {
            let files = restore.files_of(dump);
            for file in dump.files() {
                unless_interrupted(session, files.verify_checksum(file)).await?;
            }
            emit_step(session, &dump.name(), "intact", Outcome::unchanged_ok());
        }
        Ok(restore)
    }

    /// Warns of the properties that a restore of topics can't preserve. Returns the topics whose
    /// messages are older than their retention.
    ///
    /// # Errors
    /// When the brokers don't respond.
    pub async fn warn_of_changes(&self) -> Result<Vec<String>, RunError> {
        let mut expiring = Vec::new();
        for dump in &self.manifest.stores {
            if let (StoreAccess::Topics(store), DumpContent::Topics(topics)) =
                (self.open_store(dump)?.access, &dump.content)
            {
                let mut filled = topics.clone();
                filled.retain(|name, _| dump.summary.counts.get(name) > Some(&0));
                expiring = store
                    .list_expiring_topics(&filled, self.manifest.time)
                    .await?;
                for warning in store.list_restore_warnings(topics, &expiring).await? {
                    self.session.events.emit_warning(warning);
                }
            }
        }
        Ok(expiring)
    }

    /// Counts the records that the stores have now, for each store or instance that has any.
    ///
    /// # Errors
    /// When a store is not available.
    pub async fn find_present_data(&self) -> Result<BTreeMap<String, RecordCounts>, RunError> {
        let mut present = BTreeMap::new();
        for dump in &self.manifest.stores {
            present.extend(self.count_present_data(dump).await?);
        }
        Ok(present)
    }

    pub(crate) async fn count_present_data(
        &self,
        dump: &StoreDump,
    ) -> Result<Vec<(String, RecordCounts)>, RunError> {
        let store = self.open_store(dump)?;
        let mut present = unless_interrupted(&self.session, store.count_records()).await?;
        present.retain(|(_, counts)| counts.values().any(|count| *count > 0));
        Ok(present)
    }

    /// Loads each dump beside the data of its store, reads it back, and deletes it again. Returns
    /// the problems of the stores in which that fails. The caller must hold the cluster's lock.
    ///
    /// # Errors
    /// When the run is interrupted.
    pub async fn rehearse(&self) -> Result<Vec<(ServiceName, Problem)>, RunError> {
        self.session.events.emit_phase(RunPhase::Rehearsal);
        let mut problems = Vec::new();
        for dump in &self.manifest.stores {
            let store = self.open_store(dump)?;
            if store.restore_method() == RestoreMethod::Overwrite {
                let cause = format!(
                    "{} can't rehearse a restore; only its checksums were checked",
                    dump.name()
                );
                self.session
                    .events
                    .emit_warning(Problem::new(ErrorCode::BackupIncomplete, cause));
                continue;
            }
            let staged = self.stage(&store, dump).await;
            self.discard_staged(&store).await;
            let problem = staged?.err().map(StageFailure::into_problem);
            problems.extend(problem.map(|problem| (dump.service.clone(), problem)));
        }
        Ok(problems)
    }

    /// Stages a dump, and reports its success. The outer error is an interruption.
    pub(crate) async fn stage(
        &self,
        store: &Store<'_>,
        dump: &StoreDump,
    ) -> Result<Result<(), StageFailure>, RunError> {
        let files = self.files_of(dump);
        let staged =
            unless_interrupted(&self.session, async { Ok(store.stage(&files, dump).await) })
                .await?;
        if staged.is_ok() && !dump.is_of_empty_instance() {
            let detail = Some(describe_counts(&dump.summary.counts));
            emit_step(
                &self.session,
                &dump.name(),
                "loaded and read back",
                Outcome::Ok { detail },
            );
        }
        Ok(staged)
    }

    /// Deletes a store's staged data. After a failure, they waste space until the next restore.
    pub(crate) async fn discard_staged(&self, store: &Store<'_>) {
        if let Err(problem) = store.discard_staged().await {
            let help = "the next restore or `sdtd backup --verify` deletes the trial copy";
            self.session.events.emit_warning(problem.with_help(help));
        }
    }

    /// Returns the store into which a dump is restored, without contacting it; fails if the
    /// inventory lacks it.
    pub(crate) fn open_store<'a>(&'a self, dump: &'a StoreDump) -> Result<Store<'a>, Problem> {
        let mut store = Store::open(
            &self.session,
            &self.prober,
            &dump.service,
            dump.instance.as_ref(),
        )?;
        if let (StoreAccess::Topics(topics), DumpContent::Topics(dumps)) =
            (&mut store.access, &dump.content)
        {
            topics.only = Some(dumps.keys().cloned().collect());
        }
        Ok(store)
    }

    pub(crate) fn files_of(&self, dump: &StoreDump) -> StoreFiles {
        StoreFiles::new(&self.folder, &dump.service, &self.session.events)
    }
}

/// Assigns each instance's dump to the same instance, or else to an instance of its service that
/// has no dump. An empty dump for which there is no instance is left out.
fn assign_instances(mut dumps: Vec<StoreDump>, prober: &Prober) -> Result<Vec<StoreDump>, Problem> {
    let mut taken: BTreeSet<InstanceId> = dumps
        .iter()
        .filter_map(|dump| dump.instance.clone())
        .collect();
    let has_unknown_instance = |dump: &StoreDump| match &dump.instance {
        Some(id) => prober.view.members.iter().all(|member| member.id != *id),
        None => false,
    };
    dumps.retain(|dump| {
        !has_unknown_instance(dump) || dump.summary.counts.values().any(|count| *count > 0)
    });

    for dump in dumps.iter_mut().filter(|dump| has_unknown_instance(dump)) {
        let free = prober
            .view
            .instances_of_service(&dump.service)
            .map(|instance| instance.id.clone())
            .find(|id| !taken.contains(id));
        let Some(id) = free else {
            let cause = format!(
                "the backup has data of {}, and the cluster has no instance for them",
                dump.name()
            );
            let help = format!(
                "deploy one more instance of {}, or choose other stores with `--only`",
                dump.service
            );
            return Err(Problem::new(ErrorCode::NoServiceForCommand, cause).with_help(help));
        };

        debug!(dump = dump.name(), instance = %id, "a dump goes to another instance");
        taken.insert(id.clone());
        dump.instance = Some(id);
    }
    Ok(dumps)
}

/// Returns `source` if it is a backup, else this cluster's newest one in it that has all of `only`.
/// A backup in which a selected store has failed is only chosen if there is no other.
async fn find_backup(
    session: &Session,
    source: &BackupFolder,
    only: &BTreeSet<ServiceName>,
) -> Result<(BackupFolder, Manifest), RunError> {
    if let Some(manifest) = source.read_manifest().await? {
        return Ok((source.clone(), manifest));
    }
    let (mut backups, warnings) = source.list_backups().await?;
    for warning in warnings {
        session.events.emit_warning(warning);
    }

    let cluster = &session.inventory.name;
    backups.retain(|backup| {
        let limited_to = &backup.manifest.only;
        let has_stores = limited_to.is_empty() || (!only.is_empty() && only.is_subset(limited_to));
        backup.manifest.cluster == *cluster && has_stores
    });
    let Some(newest) = backups.last() else {
        let location = &source.location;
        let cause =
            format!("{location} has no backup of all these stores of the cluster `{cluster}`");
        let help = format!(
            "`sdtd backup --list {location}` shows what is there; any backup can be named by its \
             own folder"
        );
        let problem = Problem::new(ErrorCode::BackupNotFound, cause).with_help(help);
        return Err(RunError::InvalidRequest(problem));
    };

    let complete = backups.iter().rfind(|backup| {
        let mut failed = backup.manifest.failed_services().into_iter();
        !failed.any(|service| only.is_empty() || only.contains(service))
    });
    let backup = complete.unwrap_or(newest);
    if backup.name != newest.name {
        let cause = format!(
            "{} is newer, but incomplete, so {} is taken",
            newest.name, backup.name
        );
        let help = format!(
            "to take that one, name it: {}",
            source.subfolder(&newest.name).location
        );
        session
            .events
            .emit_warning(Problem::new(ErrorCode::BackupIncomplete, cause).with_help(help));
    }
    Ok((source.subfolder(&backup.name), backup.manifest.clone()))
}
