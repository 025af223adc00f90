//! Replaces the stores' data by those of a backup.
//!
//! 1. Each store loads its dump beside its data, while its clients still run. A table that fails
//!    is left out from here on. If a whole store fails, no store is changed.
//! 2. The clients stop. Only then is it known whether a store has data, and who else uses it.
//! 3. The data of the stores that can't swap are saved on this machine, until all succeeds.
//!    If the backup lacks a part of a store, or a part is left out, that store's data are always
//!    saved, and kept. Live data that can't be read are named, and don't block the restore.
//! 4. One store after another is replaced and compared. Meanwhile a marker on the hosts records the
//!    unfinished restore. An interruption waits for the end of a store, and a failure does not stop
//!    the other stores.

use std::collections::BTreeSet;
use std::path::Path;

use tracing::debug;

use sdtd_catalog::descriptor::RestoreMethod;
use sdtd_catalog::hook_environment;
use sdtd_host::lock::ClusterLock;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Outcome, Problem, RunPhase, describe_problems};
use sdtd_model::format::shell::quote;
use sdtd_plan::{HostPaths, UnfinishedRestore, UnfinishedRestores};
use sdtd_run::RunError;

use crate::backup_folder::BackupFolder;
use crate::backup_run::BackupDraft;
use crate::data_summary::describe_counts;
use crate::manifest::{DumpContent, StoreDump};
use crate::prepared_restore::KeyChange;
use crate::prepared_restore::PreparedRestore;
use crate::script_stream::ScriptStream;
use crate::store::{Store, StoreAccess, emit_step, interruption, unless_interrupted};
use crate::store_clients::StoreClients;
use crate::store_results::{PresentData, ReplaceFailure, StageFailure};

/// The options of a restore, and the state that earlier restores have left.
pub struct RestoreOptions<'a> {
    /// Whether existing data in the stores may be replaced.
    pub may_replace: bool,
    /// The local directory in which the replaced data are saved first. Its parent must exist.
    pub folder_for_saved_data: &'a Path,
    /// The earlier restores that have not ended.
    pub unfinished: UnfinishedRestores,
    /// The names of the dumps whose stores had data when the user was asked.
    pub filled_stores: BTreeSet<String>,
}

/// Which data a store has after a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreState {
    /// The store still has its earlier data.
    Unchanged,
    /// The store has the backup's data.
    Restored,
    /// The store may have only a part of the earlier data or of the backup's.
    Partial,
}

/// Why a restore failed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The restore was refused, interrupted, or could not load a store.
    #[error(transparent)]
    Run(#[from] RunError),
    /// All stores were loaded, but their data differ from the backup or could not be compared.
    #[error("{}", describe_problems(.0))]
    Unverified(Vec<Problem>),
}

impl From<Problem> for RestoreError {
    fn from(problem: Problem) -> Self {
        Self::Run(problem.into())
    }
}

/// How a restore has ended.
pub struct RestoreReport {
    /// Whether the restore has succeeded, or why it has failed.
    pub result: Result<(), RestoreError>,
    /// The state of each store of the manifest, in its order.
    pub states: Vec<StoreState>,
    /// A problem for each table or topic of the backup that was left out.
    pub skipped: Vec<Problem>,
    /// The keys that the hosts have got. Their services need a deploy.
    pub stored_keys: Vec<KeyChange>,
    /// The safety backup of the replaced data, if it is still needed.
    pub saved: Option<BackupFolder>,
    /// Whether clients may have been stopped. None is started again.
    pub has_stopped_clients: bool,
}

impl RestoreReport {
    /// Whether no store was changed.
    #[must_use]
    pub fn is_unchanged(&self) -> bool {
        self.states
            .iter()
            .all(|state| *state == StoreState::Unchanged)
    }
}

impl PreparedRestore {
    /// Stops the clients, and replaces the stores' data.
    pub async fn restore(
        &self,
        lock: &ClusterLock,
        clients: &StoreClients,
        options: RestoreOptions<'_>,
    ) -> RestoreReport {
        let mut run = RestoreRun {
            restore: self,
            options,
            dumps: self.manifest.stores.clone(),
            staged: Vec::new(),
            report: RestoreReport {
                result: Ok(()),
                states: vec![StoreState::Unchanged; self.manifest.stores.len()],
                skipped: self.damaged.iter().map(|(_, own)| own.clone()).collect(),
                stored_keys: Vec::new(),
                saved: None,
                has_stopped_clients: false,
            },
        };
        run.report.result = Box::pin(run.take_steps(lock, clients)).await;

        for dump in &run.staged {
            // This store was already opened for staging, so no error is expected.
            if let Ok(store) = self.open_store(dump) {
                self.discard_staged(&store).await;
            }
        }

        // Keep the safety backup only if a store has changed and may now lack some of its data.
        let mut report = run.report;
        let is_complete =
            report.skipped.is_empty() && !run.dumps.iter().any(|dump| self.is_incomplete(dump));
        let is_needless = (report.result.is_ok() && is_complete) || report.is_unchanged();
        if let Some(saved) = report.saved.take_if(|_| is_needless)
            && let Err(problem) = saved.delete().await
        {
            self.session.events.emit_warning(problem);
        }
        report
    }

    /// Whether replacing a store by its dump can delete a table or file that the dump lacks. Topics
    /// are replaced one by one, so a missing topic stays as it is.
    fn is_incomplete(&self, dump: &StoreDump) -> bool {
        let has_failed = self.manifest.failed_services().contains(&dump.service);
        !matches!(dump.content, DumpContent::Topics(_))
            && (has_failed || !dump.filter.skipped.is_empty())
    }

    /// Returns the refusal of a restore into stores that have these data.
    #[must_use]
    pub fn refuse_present_data<'p>(present: impl IntoIterator<Item = &'p PresentData>) -> RunError {
        let lines = present.into_iter().map(PresentData::describe);
        let problem = Problem::new(ErrorCode::StoreHasData, "the cluster has data already")
            .with_log(lines.collect())
            .with_help(
                "add `--replace` if they may be lost, such as those that apps have written since \
                 the deploy",
            );
        RunError::refused(problem)
    }
}

struct RestoreRun<'a> {
    restore: &'a PreparedRestore,
    options: RestoreOptions<'a>,
    /// The dumps of the manifest, without the tables that were left out.
    dumps: Vec<StoreDump>,
    /// The dumps whose stores may have staged data.
    staged: Vec<&'a StoreDump>,
    report: RestoreReport,
}

impl RestoreRun<'_> {
    async fn take_steps(
        &mut self,
        lock: &ClusterLock,
        clients: &StoreClients,
    ) -> Result<(), RestoreError> {
        self.stage_dumps().await?;
        if self.dumps.iter().all(StoreDump::is_all_skipped) {
            return Err(RunError::Failed(std::mem::take(&mut self.report.skipped)).into());
        }

        self.report.has_stopped_clients = true;
        clients.stop(&self.restore.session, lock).await?;
        let to_save = self.check_present_data().await?;
        self.save_present_data(&to_save).await?;

        let replaced = self.replace_stores().await;
        self.rewind_clients().await;
        let rewound = self.rewind_jobs(lock, clients).await;
        let stored = self.store_keys().await;
        replaced.and(rewound).and(stored.map_err(Into::into))
    }

    /// Rewinds the jobs if topics were changed.
    async fn rewind_jobs(
        &self,
        lock: &ClusterLock,
        clients: &StoreClients,
    ) -> Result<(), RestoreError> {
        for (dump, state) in self.dumps.iter().zip(&self.report.states) {
            if let DumpContent::Topics(topics) = &dump.content
                && *state != StoreState::Unchanged
            {
                let session = &self.restore.session;
                clients.rewind_jobs(session, lock, topics).await?;
            }
        }
        Ok(())
    }

    /// Gives the hosts the keys of the databases that were restored.
    async fn store_keys(&mut self) -> Result<(), Problem> {
        let mut keys = self.restore.key_changes.clone();
        keys.retain(|key| {
            let (store, database) = &key.database;
            let mut dumps = self.dumps.iter().zip(&self.report.states);
            dumps.any(|(dump, state)| {
                *state == StoreState::Restored
                    && dump.service == *store
                    && dump.filter.includes(database)
            })
        });
        self.restore.store_keys(&keys).await?;
        self.report.stored_keys = keys;
        Ok(())
    }

    /// Tells the services that use a restored store that their later writes to it are undone. That
    /// is not known if only some of its tables were restored.
    async fn rewind_clients(&self) {
        let restore = self.restore;
        let dumps = restore.manifest.stores.iter().zip(&self.report.states);
        let changed: Vec<_> = dumps
            .filter(|(dump, state)| **state != StoreState::Unchanged && dump.filter.only.is_empty())
            .map(|(dump, _)| &dump.service)
            .collect();

        for (name, service) in &restore.session.inventory.services {
            if !service.needs.iter().any(|needed| changed.contains(&needed)) {
                continue;
            }
            if let Ok(store) = Store::open(&restore.session, &restore.prober, name, None)
                && let StoreAccess::Hook(store) = store.access
                && let Err(problem) = store.rewind(restore.manifest.time).await
            {
                restore.session.events.emit_warning(problem);
            }
        }
    }

    async fn stage_dumps(&mut self) -> Result<(), RunError> {
        let restore = self.restore;
        restore.session.events.emit_phase(RunPhase::Rehearsal);
        let mut failures = Vec::new();
        for (index, dump) in restore.manifest.stores.iter().enumerate() {
            let store = restore.open_store(dump)?;
            let is_needed = match store.restore_method() {
                RestoreMethod::Overwrite => false,
                // An empty store has nothing to lose, and the trial would double the time.
                RestoreMethod::Rehearsal => self.options.filled_stores.contains(&dump.name()),
                RestoreMethod::Swap => true,
            };
            debug!(
                store = dump.name(),
                is_needed, "decided whether a dump is staged"
            );
            if !is_needed {
                continue;
            }

            self.staged.push(dump);
            match restore.stage(&store, dump).await? {
                Ok(skipped) => {
                    self.dumps[index] = dump.without(&skipped.names);
                    self.report.skipped.extend(skipped.problems);
                }
                Err(failure) => failures.push(failure),
            }
            // The real load needs the disk space of the trial copy.
            if store.restore_method() == RestoreMethod::Rehearsal {
                restore.discard_staged(&store).await;
                self.staged.pop();
            }
        }

        let Some(last) = failures.pop() else {
            return Ok(());
        };
        let mut problems: Vec<_> = failures
            .into_iter()
            .map(StageFailure::into_problem)
            .collect();
        problems.push(last.into_problem_with_alternative());
        Err(RunError::Failed(problems))
    }

    /// Fails if others use a store, or if it has data that may not be replaced. Returns the dumps
    /// of the stores whose data must be saved.
    async fn check_present_data(&self) -> Result<Vec<StoreDump>, RunError> {
        let restore = self.restore;
        let mut to_save = Vec::new();
        for dump in self.dumps.iter().filter(|dump| !dump.is_all_skipped()) {
            let store = restore.open_store(dump)?;
            if let (StoreAccess::Topics(topics), DumpContent::Topics(dumps)) =
                (&store.access, &dump.content)
            {
                unless_interrupted(&restore.session, topics.wait_until_unused(dumps)).await?;
            }

            // A store that swaps keeps its data until the new ones are in place.
            let swaps = store.restore_method() == RestoreMethod::Swap;
            if swaps && self.options.may_replace && !restore.is_incomplete(dump) {
                continue;
            }
            // Counting damaged data can take minutes, so a store that had data is not asked again.
            if !self.options.filled_stores.contains(&dump.name()) {
                let present = restore.count_present_data(dump).await?;
                if present.is_empty() {
                    continue;
                }
                if !self.options.may_replace {
                    return Err(PreparedRestore::refuse_present_data(&present));
                }
            }
            to_save.push(dump.clone());
        }
        Ok(to_save)
    }

    /// Fails only if the copy can't be written, since the data may be just what is damaged.
    async fn save_present_data(&mut self, dumps: &[StoreDump]) -> Result<(), RunError> {
        if dumps.is_empty() {
            return Ok(());
        }
        let session = &self.restore.session;
        let stores: Result<Vec<_>, _> = dumps
            .iter()
            .map(|dump| self.restore.open_store(dump))
            .collect();
        let stores = stores?;
        let only = dumps.iter().map(|dump| dump.service.clone()).collect();
        let folder = BackupFolder::on_this_machine(self.options.folder_for_saved_data);

        session.events.emit_phase(RunPhase::Save);
        let mut draft = BackupDraft::begin(session, &folder, only).await?;
        let filled = draft.dump_stores(stores, &self.restore.observed).await;
        for failure in &draft.failures {
            session.events.emit_warning(Problem {
                cause: format!("not in the copy of the present data: {}", failure.cause),
                help: None,
                ..failure.clone()
            });
        }

        let is_of_folder = |problem: &Problem| problem.code == ErrorCode::BackupFolderFailed;
        match draft.finish(filled).await {
            Ok((backup, _)) => self.report.saved = Some(folder.subfolder(&backup.name)),
            Err(RunError::Failed(mut problems)) if problems.iter().any(is_of_folder) => {
                let cause = "the data that are to be replaced can't be saved first";
                let help = format!("make room for them in {}", folder.location);
                problems.push(Problem::new(ErrorCode::BackupFolderFailed, cause).with_help(help));
                return Err(RunError::Failed(problems));
            }
            // No store could be read at all, as the warnings have said.
            Err(RunError::Failed(_)) => {}
            Err(other) => return Err(other),
        }
        Ok(())
    }

    async fn replace_stores(&mut self) -> Result<(), RestoreError> {
        let restore = self.restore;
        let session = &restore.session;
        session.events.emit_phase(RunPhase::Restore);
        let mut all_problems = Vec::new();

        for (index, dump) in self.dumps.clone().iter().enumerate() {
            if dump.is_all_skipped() {
                continue;
            }
            if session.stop.is_cancelled() {
                all_problems.extend(interruption().to_problems());
                return Err(RunError::Interrupted(all_problems).into());
            }
            let store = restore.open_store(dump)?;
            let earlier = self
                .mark_restore_started(dump, store.restore_method())
                .await?;

            let (state, problems) = match store.replace(&restore.files_of(dump), dump).await {
                Ok(replaced) => {
                    self.dumps[index] = dump.without(&replaced.skipped.names);
                    self.report.skipped.extend(replaced.skipped.problems);
                    (StoreState::Restored, replaced.differences)
                }
                Err(ReplaceFailure::Unchanged(problem)) => (StoreState::Unchanged, vec![problem]),
                Err(ReplaceFailure::Partial(problems)) => (StoreState::Partial, problems),
            };
            debug!(
                store = dump.name(),
                ?state,
                ?problems,
                "the restore of a store has ended"
            );
            self.report.states[index] = state;
            if state == StoreState::Restored && problems.is_empty() {
                let detail = Some(describe_counts(&self.dumps[index].summary.counts));
                emit_step(
                    session,
                    &dump.name(),
                    "restored and compared",
                    Outcome::Ok { detail },
                );
            }
            all_problems.extend(problems);

            // A partial store keeps its marker. An earlier marker stays until all that it names is
            // restored.
            if state != StoreState::Partial {
                self.options.unfinished.remove(&dump.service);
                if let Some(entry) = earlier
                    && (state == StoreState::Unchanged || !entry.is_within(&dump.filter.only))
                {
                    self.options.unfinished.insert(dump.service.clone(), entry);
                }
                all_problems.extend(self.write_unfinished().await.err());
            }
        }

        let mut stores = self.dumps.iter().zip(&self.report.states);
        if all_problems.is_empty() {
            Ok(())
        } else if stores
            .all(|(dump, state)| *state == StoreState::Restored || dump.is_all_skipped())
        {
            Err(RestoreError::Unverified(all_problems))
        } else {
            Err(RunError::Failed(all_problems).into())
        }
    }

    /// Records on all hosts that a store is being replaced. Returns the store's earlier marker.
    async fn mark_restore_started(
        &mut self,
        dump: &StoreDump,
        method: RestoreMethod,
    ) -> Result<Option<UnfinishedRestore>, Problem> {
        let earlier = self.options.unfinished.get(&dump.service).cloned();

        // Keep an interrupted restore's safety backup: this run has only saved partial data.
        let saved_earlier = earlier.as_ref().and_then(|earlier| earlier.saved.clone());
        let saved_now = match &self.report.saved {
            Some(folder) if method != RestoreMethod::Swap => Some(folder.location.to_string()),
            _ => None,
        };
        let only = match &earlier {
            Some(earlier) if earlier.only.is_empty() => BTreeSet::new(),
            Some(earlier) if !dump.filter.only.is_empty() => &earlier.only | &dump.filter.only,
            _ => dump.filter.only.clone(),
        };
        let entry = UnfinishedRestore {
            only,
            backup: self.restore.folder.location.to_string(),
            saved: saved_earlier.or(saved_now),
        };

        self.options.unfinished.insert(dump.service.clone(), entry);
        self.write_unfinished().await?;
        Ok(earlier)
    }

    async fn write_unfinished(&self) -> Result<(), Problem> {
        let session = &self.restore.session;
        let unfinished = Some(&self.options.unfinished).filter(|all| !all.is_empty());
        let hosts = session.fleet.hosts();
        for (name, host) in session.inventory.listed_hosts() {
            let Some(remote) = hosts.get(name) else {
                continue;
            };
            let state = quote(&HostPaths::new(&session.inventory, host).state_folder());

            // The restored data may still be in the page cache. Sync them before the marker says
            // that the restore has ended.
            let members = self.restore.prober.view.members.iter();
            let folders = members
                .filter(|member| &member.id.host == name)
                .filter_map(|member| member.env.get(hook_environment::DATA))
                .flat_map(|folders| folders.split_terminator(':'));
            let folders: String = folders.map(|path| format!(" {}/.", quote(path))).collect();
            let script = format!(
                "for folder in {state}{folders}; do \
                 if [ -d \"$folder\" ]; then sync -f \"$folder\" || exit; fi; done"
            );

            let cause = format!("{name} can't note the state of the restore");
            let failure = Problem::new(ErrorCode::StoreFailed, cause);
            let syncing = ScriptStream::start(Some(remote), &script, failure.clone()).await?;
            syncing.finish().await?;
            let written = session.write_state(name, unfinished).await;
            written.map_err(|reason| failure.with_log(vec![reason]))?;
        }
        Ok(())
    }
}
