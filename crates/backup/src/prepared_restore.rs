//! A backup that was found and checked, and all that can be done with it without changing data.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use tracing::debug;

use sdtd_catalog::descriptor::RestoreMethod;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Outcome, Problem, RunPhase};
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_run::verify::Prober;
use sdtd_run::{Observed, RunError, Session};

use crate::backup_folder::{BackupFolder, StoredBackup};
use crate::data_summary::describe_counts;
use crate::dump_file::StoreFiles;
use crate::manifest::{BackupGap, DumpContent, Manifest, StoreDump};
use crate::retention::describe_lost_data;
use crate::selection::{DataSelector, select_data};
use crate::store::{Store, StoreAccess, emit_step, unless_interrupted};
use crate::store_results::{PresentData, SkippedTables, StageFailure};
use crate::topic_restore::{about_topic, expiry_problem};
use crate::topic_store::CONCURRENT_TOPICS;

/// A key of a backup that differs from the cluster's. It has no `Debug`, so that nothing prints it.
#[derive(Clone)]
pub struct KeyChange {
    /// The service that encrypts with the key.
    pub service: ServiceName,
    /// The name of the key's setting.
    pub setting: String,
    /// The store and the database whose values the key decrypts.
    pub(crate) database: (ServiceName, String),
    pub(crate) value: String,
}

/// A backup whose checksums are verified, and whose selected stores are in the inventory.
pub struct PreparedRestore {
    /// The backup's folder.
    pub folder: BackupFolder,
    /// The backup's manifest, with only the selected stores, in the order in which they are
    /// restored. The dump of an instance names the instance that it is restored to.
    pub manifest: Manifest,
    /// The keys that the restore replaces together with their databases.
    pub key_changes: Vec<KeyChange>,
    /// The topics that are left out because their files are damaged, each with its store.
    pub(crate) damaged: Vec<(ServiceName, Problem)>,
    pub(crate) observed: Observed,
    pub(crate) session: Session,
    pub(crate) prober: Prober,
}

impl PreparedRestore {
    /// Finds the backup at `source`, or the cluster's newest one in it that has the selected data,
    /// checks their files, and warns of its gaps.
    ///
    /// # Errors
    /// When there is no such backup, it is damaged, or the inventory lacks one of its stores.
    pub async fn prepare(
        session: &Session,
        observed: &Observed,
        prober: Prober,
        source: &BackupFolder,
        only: &[DataSelector],
    ) -> Result<Self, RunError> {
        let (folder, manifest) = find_backup(session, source, only).await?;
        for gap in &manifest.gaps {
            session.events.emit_warning(gap.to_warning());
        }
        Self::check(session, observed, prober, folder, manifest).await
    }

    /// Finds a store for each dump of a manifest, and reads all files for their checksums.
    pub(crate) async fn check(
        session: &Session,
        observed: &Observed,
        prober: Prober,
        folder: BackupFolder,
        mut manifest: Manifest,
    ) -> Result<Self, RunError> {
        let as_usage_error = RunError::InvalidRequest;
        manifest.stores = assign_instances(manifest.stores, &prober).map_err(as_usage_error)?;
        let mut restore = Self {
            folder,
            manifest,
            key_changes: Vec::new(),
            damaged: Vec::new(),
            observed: observed.clone(),
            session: session.clone(),
            prober,
        };
        for dump in &restore.manifest.stores {
            let store = restore.open_store(dump).map_err(as_usage_error)?;
            store.ensure_deployed().map_err(RunError::refused)?;
        }

        session.events.emit_phase(RunPhase::Checksums);
        for dump in std::mem::take(&mut restore.manifest.stores) {
            let skipped = unless_interrupted(session, restore.verify_checksums(&dump)).await?;
            if skipped.names.is_empty() {
                emit_step(session, &dump.name(), "intact", Outcome::unchanged_ok());
            }
            for problem in skipped.problems {
                session.events.emit_warning(problem.clone());
                restore.damaged.push((dump.service.clone(), problem));
            }
            restore.manifest.stores.push(dump.without(&skipped.names));
        }
        restore.key_changes = restore.find_key_changes().await?;
        Ok(restore)
    }

    /// Each topic has a file of its own, so a damaged file only costs its topic. Any other damage
    /// is an error.
    async fn verify_checksums(&self, dump: &StoreDump) -> Result<SkippedTables, Problem> {
        let files = self.files_of(dump);
        let mut skipped = SkippedTables::default();
        let DumpContent::Topics(topics) = &dump.content else {
            for file in dump.files() {
                files.verify_checksum(file).await?;
            }
            return Ok(skipped);
        };

        let checks = Vec::from_iter(topics.values().map(|t| files.verify_checksum(&t.file)));
        let results: Vec<_> = stream::iter(checks)
            .buffered(CONCURRENT_TOPICS)
            .collect()
            .await;
        for (name, result) in topics.keys().zip(results) {
            match result {
                Ok(()) => {}
                Err(problem) if skipped.names.len() + 1 == topics.len() => return Err(problem),
                Err(problem) => {
                    let help = format!("restore it from another backup, with `--only {name}`");
                    skipped.names.insert(name.clone());
                    skipped
                        .problems
                        .push(about_topic(name, problem).with_help(help));
                }
            }
        }
        Ok(skipped)
    }

    /// Returns a problem for each gap of the backup in the selected data.
    #[must_use]
    pub fn list_gaps(&self) -> Vec<Problem> {
        // A gap has no list of tables, but its sentence names them.
        let is_selected = |gap: &&BackupGap| {
            let dumps = self
                .manifest
                .stores
                .iter()
                .filter(|dump| dump.service == gap.service);
            let mut tables = dumps.flat_map(|dump| &dump.filter.only).peekable();
            tables.peek().is_none() || tables.any(|name| gap.cause.contains(name))
        };
        let gaps = self.manifest.list_missing_data().filter(is_selected);
        gaps.map(BackupGap::to_warning).collect()
    }

    /// Warns of the properties that a restore of topics can't preserve. Returns the topics whose
    /// messages are older than their retention, all of which are among `accepted_losses`.
    ///
    /// # Errors
    /// When the brokers don't respond, or would delete restored messages of other topics.
    pub async fn check_topics(&self, accepted_losses: &[String]) -> Result<Vec<String>, RunError> {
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
                filled.retain(|name, _| expiring.contains(name) && !accepted_losses.contains(name));
                if !filled.is_empty() {
                    return Err(RunError::refused(expiry_problem(&filled)));
                }
                for warning in store.list_restore_warnings(topics).await? {
                    self.session.events.emit_warning(warning);
                }
            }
        }
        Ok(expiring)
    }

    /// Counts the selected data that the stores have now, by the name of each dump whose store has
    /// any.
    ///
    /// # Errors
    /// When a store is not available.
    pub async fn find_present_data(&self) -> Result<BTreeMap<String, Vec<PresentData>>, RunError> {
        let mut present = BTreeMap::new();
        for dump in &self.manifest.stores {
            present.insert(dump.name(), self.count_present_data(dump).await?);
        }
        present.retain(|_, data| !data.is_empty());
        Ok(present)
    }

    pub(crate) async fn count_present_data(
        &self,
        dump: &StoreDump,
    ) -> Result<Vec<PresentData>, RunError> {
        let store = self.open_store(dump)?;
        let mut present = unless_interrupted(&self.session, store.count_records()).await?;
        present.retain_mut(|data| {
            let tables = data.counts.len();
            data.counts.retain(|name, _| dump.filter.includes(name));
            // A hook counts one record for an unreadable table, so this damage is in other tables.
            if data.counts.len() < tables && data.counts.values().all(|count| *count == 0) {
                data.unreadable.clear();
            }
            !data.is_empty()
        });
        Ok(present)
    }

    /// Loads each dump beside the data of its store, reads it back, and deletes it again. Returns
    /// the problems of the stores and tables for which that fails. The caller must hold the cluster's lock.
    ///
    /// # Errors
    /// When the run is interrupted.
    pub async fn rehearse(&self) -> Result<Vec<(ServiceName, Problem)>, RunError> {
        self.session.events.emit_phase(RunPhase::Rehearsal);
        let mut problems = self.damaged.clone();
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
            let found = match staged? {
                Ok(skipped) => skipped.problems,
                Err(failure) => vec![failure.into_problem()],
            };
            problems.extend(
                found
                    .into_iter()
                    .map(|problem| (dump.service.clone(), problem)),
            );
        }
        Ok(problems)
    }

    /// Stages a dump, and reports its success. The outer error is an interruption.
    pub(crate) async fn stage(
        &self,
        store: &Store<'_>,
        dump: &StoreDump,
    ) -> Result<Result<SkippedTables, StageFailure>, RunError> {
        let files = self.files_of(dump);
        let staged =
            unless_interrupted(&self.session, async { Ok(store.stage(&files, dump).await) })
                .await?;
        if let Ok(loaded) = staged.as_ref().map(|skipped| dump.without(&skipped.names))
            && !loaded.is_of_empty_instance()
            && !loaded.is_all_skipped()
        {
            let detail = Some(describe_counts(&loaded.summary.counts));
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

        // Damage makes an instance unhealthy, and a restore is what repairs it.
        let running = self.prober.view.members.iter().filter(|member| {
            let facts = self.observed.facts.get(&member.id.host);
            facts.is_some_and(|own| own.units.get(&member.unit).is_some_and(|unit| unit.active))
        });
        store.accept_unhealthy(running.map(|member| &member.id).collect());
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
/// One that is empty, or in which a selected store has failed, is only chosen if there is no other. The manifest
/// has only the selected data.
async fn find_backup(
    session: &Session,
    source: &BackupFolder,
    only: &[DataSelector],
) -> Result<(BackupFolder, Manifest), RunError> {
    if let Some(mut manifest) = source.read_manifest().await? {
        select_data(session, &mut manifest, only).map_err(RunError::InvalidRequest)?;
        return Ok((source.clone(), manifest));
    }
    let (mut backups, warnings) = source.list_backups().await?;
    for warning in warnings {
        session.events.emit_warning(warning);
    }
    backups.retain(|backup| backup.manifest.cluster == session.inventory.name);

    // Both lists have the newest backup first.
    let mut candidates = Vec::new();
    let mut passed_over = Vec::new();
    for mut backup in backups.into_iter().rev() {
        let is_limited = !backup.manifest.only.is_empty();
        match select_data(session, &mut backup.manifest, only) {
            Ok(()) if only.is_empty() && is_limited => {
                passed_over.push((limited_backup_problem(source, &backup), None));
            }
            Ok(()) => candidates.push(backup),
            Err(problem) => passed_over.push((problem, (!is_limited).then_some(backup))),
        }
    }

    // Of equals, `min_by_key` returns the first.
    let count_flaws = |backup: &&StoredBackup| {
        (
            backup.manifest.is_empty(),
            !backup.manifest.failed_services().is_empty(),
        )
    };
    let Some(chosen) = candidates.iter().min_by_key(count_flaws) else {
        let newest = passed_over.into_iter().next();
        let problem = newest.map_or_else(|| no_backup_problem(session, source), |(own, _)| own);
        return Err(RunError::InvalidRequest(problem));
    };

    let is_newer = |backup: &&StoredBackup| backup.manifest.time > chosen.manifest.time;
    let mut lacking = passed_over.iter().filter_map(|(_, backup)| backup.as_ref());
    let warning = if let Some(newer) = candidates.first().filter(is_newer) {
        let location = source.subfolder(&newer.name).location;
        Some((
            newer,
            if newer.manifest.is_empty() {
                "empty"
            } else {
                "incomplete"
            },
            Some(format!("to take that one, name it: {location}")),
        ))
    } else {
        lacking
            .find(is_newer)
            .map(|newer| (newer, "lacks these data", None))
    };
    if let Some((newer, reason, help)) = warning {
        let cause = format!(
            "{} is newer, but {reason}, so {} is taken",
            newer.name, chosen.name
        );
        let problem = Problem::new(ErrorCode::BackupIncomplete, cause);
        session.events.emit_warning(Problem { help, ..problem });
    }
    warn_of_lost_data(session, source, chosen, &candidates);
    Ok((source.subfolder(&chosen.name), chosen.manifest.clone()))
}

/// Names the newest of `backups` that is older than the chosen one, and has data which that lacks.
fn warn_of_lost_data(
    session: &Session,
    source: &BackupFolder,
    chosen: &StoredBackup,
    backups: &[StoredBackup],
) {
    let mut older = backups
        .iter()
        .filter(|other| other.manifest.time < chosen.manifest.time);
    let found =
        older.find_map(|old| Some((old, describe_lost_data(&old.manifest, &[&chosen.manifest])?)));
    if let Some((old, lost)) = found {
        let cause = format!("{} lacks data that {} has: {lost}", chosen.name, old.name);
        let help = format!(
            "to take that one, name it: {}",
            source.subfolder(&old.name).location
        );
        let problem = Problem::new(ErrorCode::BackupIncomplete, cause);
        session.events.emit_warning(problem.with_help(help));
    }
}

fn limited_backup_problem(source: &BackupFolder, backup: &StoredBackup) -> Problem {
    let options = backup
        .manifest
        .only
        .iter()
        .map(|name| format!("--only {name}"));
    let options = options.collect::<Vec<_>>().join(" ");
    let cause = format!(
        "{} has no backup of the whole cluster: the newest was made with `{options}`",
        source.location
    );
    Problem::new(ErrorCode::BackupNotFound, cause).with_help(format!("add `{options}`"))
}

fn no_backup_problem(session: &Session, source: &BackupFolder) -> Problem {
    let (location, cluster) = (&source.location, &session.inventory.name);
    let cause = format!("{location} has no backup of the cluster `{cluster}`");
    let help = format!(
        "`sdtd backup --list {location}` shows what is there; any backup can be named by its own \
         folder"
    );
    Problem::new(ErrorCode::BackupNotFound, cause).with_help(help)
}
