//! Makes a backup: dumps one store after another, commits the folder, and deletes old backups.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tracing::debug;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Outcome, Problem, RunPhase};
use sdtd_model::id::{JobName, ServiceName};
use sdtd_model::unix_time_seconds;
use sdtd_plan_model::JobPositions;
use sdtd_run::observe::read_job_positions;
use sdtd_run::verify::Prober;
use sdtd_run::{Observed, RunError, Session};

use crate::backup_folder::{BackupFolder, StoredBackup};
use crate::cluster_setup::{ClusterSetup, save_keys};
use crate::data_summary::describe_counts;
use crate::dump_file::StoreFiles;
use crate::manifest::{BACKUP_FORMAT_VERSION, BackupGap, Manifest, StoreDump};
use crate::prepared_restore::PreparedRestore;
use crate::retention::{backup_folder_name, plan_eviction};
use crate::selection::select_data;
use crate::store::{
    Store, StoreAccess, descriptor_of, emit_step, has_dump_for_each, is_store, select_stores,
    unless_interrupted,
};
use crate::table_filter::TableFilter;

/// The selection, retention and verification of a new backup.
#[derive(Debug, Clone, Default)]
pub struct BackupOptions {
    /// The services to back up; all stores if empty.
    pub only: BTreeSet<ServiceName>,
    /// How many backups of the same cluster and `only` stay, including the new one; all if `None`.
    pub keep: Option<u32>,
    /// Whether a test restore precedes the commit. The caller must then hold the cluster's lock.
    pub rehearses: bool,
}

/// Dumps the selected stores into a new backup in `destination`, then deletes old backups beyond
/// `options.keep`. Also returns the failures that have left gaps in the backup.
///
/// # Errors
/// When the folder can't be written, or all stores fail. The new backup is then discarded, and no
/// old backup is deleted.
pub async fn create_backup(
    session: &Session,
    observed: &Observed,
    prober: &Prober,
    destination: &BackupFolder,
    options: &BackupOptions,
    setup: &ClusterSetup,
) -> Result<(StoredBackup, Vec<Problem>), RunError> {
    let services = select_stores(session, &options.only)?;
    let mut stores = Vec::new();
    for service in &services {
        let instances: Vec<_> = prober.view.client_facing_instances(service).collect();
        // A service without any instance must fail as a store, and not be skipped silently.
        if has_dump_for_each(session, service) && !instances.is_empty() {
            for instance in instances {
                stores.push(Store::open(session, prober, service, Some(&instance.id))?);
            }
        } else {
            stores.push(Store::open(session, prober, service, None)?);
        }
    }

    session.events.emit_phase(RunPhase::Backup);
    let mut draft = BackupDraft::begin(session, destination, options.only.clone()).await?;
    if options.only.is_empty() {
        for service in list_other_data(session) {
            draft.add_omission(
                service,
                format!("the backup leaves out the data of {service}"),
            );
        }
    }
    for (service, restore) in observed
        .state
        .restores
        .clone()
        .iter()
        .filter(|(name, _)| services.contains(name))
    {
        draft.add_failure(service, restore.to_note(service));
    }

    let filled = async {
        setup.write_to(&draft.partial).await?;
        draft.dump_stores(stores, observed).await?;
        if options.rehearses {
            draft.rehearse(observed, prober).await?;
        }
        Ok(())
    };
    let filled = filled.await;
    let earlier = std::mem::take(&mut draft.earlier);
    let (backup, failures) = draft.finish(filled).await?;

    let eviction = options
        .keep
        .map(|keep| plan_eviction(&earlier, &backup.manifest, keep));
    let eviction = eviction.unwrap_or_default();
    for warning in eviction.kept {
        session.events.emit_warning(warning);
    }
    for old in eviction.deleted {
        match destination.subfolder(&old.name).delete().await {
            Ok(()) => emit_step(session, &old.name, "deleted", Outcome::Changed),
            Err(problem) => session.events.emit_warning(problem),
        }
    }
    Ok((backup, failures))
}

/// A backup that is being written. [`Self::finish`] must end it.
pub(crate) struct BackupDraft<'a> {
    session: &'a Session,
    destination: &'a BackupFolder,
    partial: BackupFolder,
    backup: StoredBackup,
    /// The backups that the destination had before.
    earlier: Vec<StoredBackup>,
    /// The failures that have left gaps in the backup.
    pub failures: Vec<Problem>,
}

impl<'a> BackupDraft<'a> {
    pub async fn begin(
        session: &'a Session,
        destination: &'a BackupFolder,
        only: BTreeSet<ServiceName>,
    ) -> Result<Self, Problem> {
        let (earlier, _) = destination.list_backups().await?;
        let (name, time) = choose_name(session, &earlier).await;
        let manifest = Manifest {
            format: BACKUP_FORMAT_VERSION,
            cluster: session.inventory.name.clone(),
            time,
            only,
            stores: Vec::new(),
            gaps: Vec::new(),
            is_rehearsed: false,
            keys: Vec::new(),
        };
        Ok(Self {
            session,
            destination,
            partial: destination.create_partial(&name).await?,
            backup: StoredBackup { name, manifest },
            earlier,
            failures: Vec::new(),
        })
    }

    /// Dumps stores in their order, and then the keys of their databases. A failed store becomes a
    /// gap; it is an error if all fail.
    pub async fn dump_stores(
        &mut self,
        stores: Vec<Store<'_>>,
        observed: &Observed,
    ) -> Result<(), RunError> {
        let session = self.session;
        let mut ready = Vec::new();
        for mut store in stores {
            if let Err(problem) = store.ensure_deployed() {
                self.add_failure(store.service, about_store(&store, problem));
                continue;
            }
            // Fetch committed offsets before any dump, so that none is ahead of the saved data.
            if let StoreAccess::Topics(topics) = &mut store.access {
                let reading = async {
                    topics.jobs = self.read_positions_of_jobs(store.service, observed).await;
                    Ok(topics.fetch_committed_offsets().await)
                };
                if let Err(problem) = unless_interrupted(session, reading).await? {
                    self.add_failure(store.service, about_store(&store, problem));
                    continue;
                }
            }
            ready.push(store);
        }

        ready.sort_by_key(Store::dump_rank);
        for store in ready {
            unless_interrupted(session, self.dump_store(&store)).await?;
        }
        if self.backup.manifest.stores.is_empty() {
            return Err(RunError::Failed(self.failures.clone()));
        }

        for gap in save_keys(session, observed, &self.partial, &mut self.backup.manifest).await? {
            let problem = Problem::new(ErrorCode::SecretMissing, gap.cause);
            self.add_failure(&gap.service, problem);
        }
        Ok(())
    }

    /// Returns the positions of the jobs in the topics of `store`. An engine that does not respond
    /// leaves a gap, but no data are missing.
    async fn read_positions_of_jobs(
        &mut self,
        store: &ServiceName,
        observed: &Observed,
    ) -> BTreeMap<JobName, JobPositions> {
        let session = self.session;
        let mut all = BTreeMap::new();
        for (name, job) in &session.inventory.jobs {
            match read_job_positions(session, observed, &job.engine, name).await {
                Ok(positions) => {
                    all.insert(name.clone(), positions);
                }
                Err(Problem { cause, .. }) => self.add_omission(
                    store,
                    format!("the position of job {name} is missing, so it may repeat its output after a restore: {cause}"),
                ),
            }
        }
        all
    }

    /// Fails only if the backup folder can't be written. A failure of the store becomes a gap.
    async fn dump_store(&mut self, store: &Store<'_>) -> Result<(), Problem> {
        let (session, service) = (self.session, store.service);
        let files = StoreFiles::new(&self.partial, service, &session.events);
        let dumped = match store.dump(&files).await {
            Ok(dumped) => dumped,
            Err(problem) if problem.code == ErrorCode::BackupFolderFailed => {
                return Err(problem);
            }
            Err(problem) => {
                self.add_failure(service, about_store(store, problem));
                return Ok(());
            }
        };

        for omission in dumped.omissions {
            self.add_omission(service, format!("{}: {omission}", store.name()));
        }
        for failure in dumped.failures {
            let cause = format!("{service}: {}", failure.cause);
            self.add_failure(service, Problem { cause, ..failure });
        }

        let dump = StoreDump {
            service: service.clone(),
            instance: store.instance.cloned(),
            version: store.version.clone(),
            summary: dumped.summary,
            content: dumped.content,
            filter: TableFilter::default(),
        };
        if !dump.is_of_empty_instance() {
            let detail = Some(describe_counts(&dump.summary.counts));
            emit_step(session, &store.name(), "saved", Outcome::Ok { detail });
        }
        self.backup.manifest.stores.push(dump);
        Ok(())
    }

    /// Rehearses the restore of all stores. A store that fails keeps its files, but becomes a gap.
    async fn rehearse(&mut self, observed: &Observed, prober: &Prober) -> Result<(), RunError> {
        let mut manifest = self.backup.manifest.clone();
        select_data(self.session, &mut manifest, &[])?;
        let folder = self.partial.clone();
        let restore =
            PreparedRestore::check(self.session, observed, prober.clone(), folder, manifest)
                .await?;
        for (service, problem) in restore.rehearse().await? {
            let cause = format!("{service} can't be restored: {}", problem.cause);
            self.add_failure(&service, Problem { cause, ..problem });
        }
        self.backup.manifest.is_rehearsed = true;
        Ok(())
    }

    fn add_omission(&mut self, service: &ServiceName, cause: String) {
        let gap = BackupGap {
            service: service.clone(),
            cause,
            is_failure: false,
        };
        self.session.events.emit_warning(gap.to_warning());
        self.backup.manifest.gaps.push(gap);
    }

    fn add_failure(&mut self, service: &ServiceName, problem: Problem) {
        debug!(%service, cause = %problem.cause, output = ?problem.log, "the backup has a gap");
        self.backup.manifest.gaps.push(BackupGap {
            service: service.clone(),
            cause: problem.cause.clone(),
            is_failure: true,
        });
        self.failures.push(problem);
    }

    /// Commits the backup under its final name, or deletes it if `filled` is a failure.
    pub async fn finish(
        self,
        filled: Result<(), RunError>,
    ) -> Result<(StoredBackup, Vec<Problem>), RunError> {
        let complete = self.destination.subfolder(&self.backup.name);
        let committed = match filled {
            Ok(()) => self
                .partial
                .commit_as(&complete, &self.backup.manifest)
                .await
                .map_err(Into::into),
            failed => failed,
        };

        if let Err(failure) = committed {
            // If this deletion fails, a later backup removes the partial folder.
            if let Err(problem) = self.partial.delete().await {
                debug!(cause = %problem.cause, "could not delete a partial backup");
            }
            return Err(failure);
        }
        Ok((self.backup, self.failures))
    }
}

fn about_store(store: &Store<'_>, problem: Problem) -> Problem {
    Problem {
        cause: format!("{} is missing: {}", store.name(), problem.cause),
        ..problem
    }
}

/// Returns a new backup's name and time. Waits for the next second if the name is already taken.
async fn choose_name(session: &Session, earlier: &[StoredBackup]) -> (String, u64) {
    loop {
        let time = unix_time_seconds();
        let name = backup_folder_name(&session.inventory.name, time);
        if earlier.iter().all(|backup| backup.name != name) {
            return (name, time);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Returns the services that have data, but can't be backed up.
fn list_other_data(session: &Session) -> Vec<&ServiceName> {
    let mut names = Vec::new();
    for (name, service) in &session.inventory.services {
        let Some(descriptor) = descriptor_of(session, name) else {
            continue;
        };
        let mut roles = descriptor.roles_with(&service.settings);
        let has_data = roles.any(|(_, role)| role.data.is_some());
        let has_own_files = descriptor.external_state.iter().any(|state| {
            state.is_data && state.store.is_none() && state.when.holds_with(&service.settings)
        });
        // The state of jobs is no data of a store.
        let is_engine = session.config.catalog.job_agent_hook(name).is_some();
        if (has_data || has_own_files && !is_engine) && !is_store(session, name) {
            names.push(name);
        }
    }
    names
}
