//! The services whose data can be backed up, and the steps that all of them have.

use std::collections::BTreeSet;

use sdtd_catalog::ServiceDescriptor;
use sdtd_catalog::descriptor::{DataLayout, RestoreMethod};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Outcome, Problem};
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_run::verify::Prober;
use sdtd_run::{RunError, Session};

use crate::dump_file::StoreFiles;
use crate::hook_store::HookStore;
use crate::manifest::{DumpContent, StoreDump};
use crate::sharded_store::ShardedStore;
use crate::store_results::{
    DumpedData, PresentData, ReplaceFailure, ReplacedData, SkippedTables, StageFailure,
};
use crate::topic_store::TopicStore;

/// A service of a running cluster whose data can be backed up, or one of its instances if each has
/// data of its own.
pub(crate) struct Store<'a> {
    pub service: &'a ServiceName,
    pub instance: Option<&'a InstanceId>,
    /// The version that the cluster runs, which the inventory may leave open.
    pub version: String,
    has_instances: bool,
    pub access: StoreAccess<'a>,
}

/// How the data of a store are reached.
pub(crate) enum StoreAccess<'a> {
    Hook(HookStore<'a>),
    Shards(ShardedStore<'a>),
    Topics(Box<TopicStore<'a>>),
}

impl<'a> Store<'a> {
    /// Returns a store without contacting it; fails if the service can't be backed up.
    pub fn open(
        session: &'a Session,
        prober: &'a Prober,
        service: &'a ServiceName,
        instance: Option<&'a InstanceId>,
    ) -> Result<Self, Problem> {
        let descriptor = descriptor_of(session, service);
        let access = if let Some(spec) =
            descriptor.and_then(|descriptor| descriptor.backup.as_ref())
        {
            let hook = HookStore {
                session,
                prober,
                service,
                instance,
                spec,
                last_resorts: Vec::new(),
            };
            if spec.layout == DataLayout::Sharded {
                StoreAccess::Shards(ShardedStore { hook })
            } else {
                StoreAccess::Hook(hook)
            }
        } else if let Some(action) = descriptor.and_then(|descriptor| descriptor.topics.as_ref()) {
            StoreAccess::Topics(Box::new(TopicStore::new(session, prober, service, action)?))
        } else {
            let cause = format!("the inventory has no store `{service}`");
            return Err(Problem::new(ErrorCode::NoServiceForCommand, cause)
                .with_help("add the service and deploy it, or choose other stores with `--only`"));
        };

        let first = prober.view.instances_of_service(service).next();
        Ok(Self {
            service,
            instance,
            version: first
                .map(|member| member.version.clone())
                .unwrap_or_default(),
            has_instances: first.is_some(),
            access,
        })
    }

    /// Lets the hook run on these instances even if they are unhealthy, when no other can run it.
    pub fn accept_unhealthy(&mut self, instances: Vec<&'a InstanceId>) {
        if let StoreAccess::Hook(hook) | StoreAccess::Shards(ShardedStore { hook }) =
            &mut self.access
        {
            hook.last_resorts = instances;
        }
    }

    /// Fails for a service that is only in the inventory.
    pub fn ensure_deployed(&self) -> Result<(), Problem> {
        if self.has_instances {
            return Ok(());
        }
        let cause = format!("{} is not deployed", self.service);
        Err(Problem::new(ErrorCode::NothingDeployed, cause)
            .with_help("run `sdtd deploy`, or name another inventory with `-i FILE`"))
    }

    /// Returns the name of the store's instance, or else of its service.
    pub fn name(&self) -> String {
        match self.instance {
            Some(instance) => instance.to_string(),
            None => self.service.to_string(),
        }
    }

    /// Returns the sort key of dumps: first the stores that hold programs' offsets and checkpoints,
    /// and topics last. So no saved offset is ahead of the data that a program has written, or of
    /// the messages that it reads.
    pub fn dump_rank(&self) -> u8 {
        match &self.access {
            StoreAccess::Hook(store) if store.spec.dump_first => 0,
            StoreAccess::Hook(_) | StoreAccess::Shards(_) => 1,
            StoreAccess::Topics(_) => 2,
        }
    }

    pub fn restore_method(&self) -> RestoreMethod {
        match &self.access {
            StoreAccess::Hook(store) => store.spec.restore_by,
            StoreAccess::Shards(_) | StoreAccess::Topics(_) => RestoreMethod::Rehearsal,
        }
    }

    /// Writes the store's data to files.
    pub async fn dump(&self, files: &StoreFiles) -> Result<DumpedData, Problem> {
        match &self.access {
            StoreAccess::Hook(store) => store.dump(files).await,
            StoreAccess::Shards(store) => store.dump(files).await,
            StoreAccess::Topics(store) => store.dump(files).await,
        }
    }

    /// Loads a dump beside the store's data, and returns the tables whose records don't come back.
    /// [`Self::discard_staged`] must follow, however it ends.
    pub async fn stage(
        &self,
        files: &StoreFiles,
        dump: &StoreDump,
    ) -> Result<SkippedTables, StageFailure> {
        match (&self.access, &dump.content) {
            (StoreAccess::Hook(store), DumpContent::Hook(_)) => store.stage(files, dump).await,
            (StoreAccess::Shards(store), DumpContent::Shards(_)) => store.stage(files, dump).await,
            (StoreAccess::Topics(store), DumpContent::Topics(topics)) => {
                Ok(store.stage(files, topics).await?)
            }
            _ => Err(other_kind_problem(dump).into()),
        }
    }

    /// Deletes the staged data, and the old data that a swap has put aside.
    pub async fn discard_staged(&self) -> Result<(), Problem> {
        match &self.access {
            StoreAccess::Hook(store) => store.discard_staged().await,
            StoreAccess::Shards(store) => store.hook.discard_staged().await,
            StoreAccess::Topics(store) => store.discard_staged().await,
        }
    }

    /// Replaces the store's data by those of a dump, which must be staged if the store swaps.
    pub async fn replace(
        &self,
        files: &StoreFiles,
        dump: &StoreDump,
    ) -> Result<ReplacedData, ReplaceFailure> {
        match (&self.access, &dump.content) {
            (StoreAccess::Hook(store), DumpContent::Hook(_)) => store.replace(files, dump).await,
            (StoreAccess::Shards(store), DumpContent::Shards(_)) => {
                store.replace(files, dump).await
            }
            (StoreAccess::Topics(store), DumpContent::Topics(topics)) => {
                store.replace(files, topics).await
            }
            _ => Err(ReplaceFailure::Unchanged(other_kind_problem(dump))),
        }
    }

    /// Counts the records of the store, or of each instance that has a copy. Fails only if the
    /// store is not available.
    pub async fn count_records(&self) -> Result<Vec<PresentData>, Problem> {
        match &self.access {
            StoreAccess::Hook(store) => store.count_records().await,
            StoreAccess::Shards(store) => Ok(vec![store.count_records().await?]),
            StoreAccess::Topics(store) => Ok(vec![store.count_records(self.name()).await?]),
        }
    }
}

fn other_kind_problem(dump: &StoreDump) -> Problem {
    let cause = format!("the backup is of another kind of {}", dump.service);
    Problem::new(ErrorCode::BackupDamaged, cause)
        .with_help("restore it with the sdtd that made it, or the other stores with `--only`")
}

/// Reports that a step has ended for a store or a backup.
pub(crate) fn emit_step(session: &Session, name: &str, step: &str, outcome: Outcome) {
    session.events.emit(EventKind::Checked {
        who: name.to_owned(),
        what: step.to_owned(),
        outcome,
    });
}

/// Whether each instance of a service has data, and so a dump, of its own.
pub(crate) fn has_dump_for_each(session: &Session, service: &ServiceName) -> bool {
    let spec = descriptor_of(session, service).and_then(|descriptor| descriptor.backup.as_ref());
    spec.is_some_and(|spec| spec.layout == DataLayout::Separate)
}

/// Returns the descriptor of a service of the inventory.
pub(crate) fn descriptor_of<'a>(
    session: &'a Session,
    service: &ServiceName,
) -> Option<&'a ServiceDescriptor> {
    let folder = session.config.catalog.service_folder(service)?;
    let is_listed = session.inventory.services.contains_key(service);
    is_listed.then_some(&folder.descriptor)
}

/// Whether a service of the inventory has a backup hook or topics.
pub(crate) fn is_store(session: &Session, service: &ServiceName) -> bool {
    descriptor_of(session, service)
        .is_some_and(|descriptor| descriptor.backup.is_some() || descriptor.topics.is_some())
}

/// Returns the inventory's stores that `only` names, or all if it is empty; fails if it names
/// another, or if there are none.
pub(crate) fn select_stores<'a>(
    session: &'a Session,
    only: &BTreeSet<ServiceName>,
) -> Result<Vec<&'a ServiceName>, RunError> {
    let services = session.inventory.services.keys();
    let mut stores: Vec<_> = services.filter(|name| is_store(session, name)).collect();
    if stores.is_empty() {
        let cause = "the inventory has no service whose data can be backed up";
        let problem = Problem::new(ErrorCode::NoServiceForCommand, cause);
        return Err(RunError::InvalidRequest(problem));
    }
    if let Some(name) = only.iter().find(|name| !stores.contains(name)) {
        let names: Vec<&str> = stores.iter().map(|store| store.as_str()).collect();
        let names = names.join(", ");
        let problem = Problem::new(
            ErrorCode::InvalidArgument,
            format!("the inventory has no store `{name}`"),
        )
        .with_help(format!("it has {names}"));
        return Err(RunError::InvalidRequest(problem));
    }

    stores.retain(|name| only.is_empty() || only.contains(*name));
    Ok(stores)
}

/// Waits for the result of `work`, but drops it and fails as soon as the user interrupts the run.
pub(crate) async fn unless_interrupted<T>(
    session: &Session,
    work: impl Future<Output = Result<T, Problem>>,
) -> Result<T, RunError> {
    tokio::select! {
        biased;
        () = session.stop.cancelled() => Err(interruption()),
        result = Box::pin(work) => Ok(result?),
    }
}

pub(crate) fn interruption() -> RunError {
    let problem = Problem::new(ErrorCode::Interrupted, "the run was interrupted");
    RunError::Interrupted(vec![problem])
}
