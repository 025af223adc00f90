//! The services whose data can be backed up, and what all of them can do: dump, restore and count.

use std::collections::BTreeSet;

use sdtd_catalog::ServiceDescriptor;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ServiceName;
use sdtd_run::session::Session;
use sdtd_run::verify::Prober;

use crate::dump_file::StoreFiles;
use crate::hook_store::HookStore;
use crate::manifest::{DumpContent, RecordCounts, StoreDump};
use crate::topic_store::TopicStore;

/// A service of a running cluster whose data can be backed up: by its hook, or as topics.
pub(crate) enum Store<'a> {
    Hook(HookStore<'a>),
    Topics(TopicStore<'a>),
}

impl<'a> Store<'a> {
    /// Returns a service's hook or topic store, without contacting it; fails if the service can't be backed up.
    pub fn open(
        session: &'a Session,
        prober: &'a Prober,
        service: &'a ServiceName,
    ) -> Result<Self, Problem> {
        let descriptor = descriptor_of(session, service);
        if let Some(spec) = descriptor.and_then(|descriptor| descriptor.backup.as_ref()) {
            return Ok(Self::Hook(HookStore {
                session,
                prober,
                service,
                spec,
            }));
        }
        let Some(action) = descriptor.and_then(|descriptor| descriptor.topics.as_ref()) else {
            let cause = format!("the inventory has no store `{service}`");
            return Err(Problem::new(ErrorCode::NoServiceForCommand, cause)
                .with_help("add the service and deploy it, or choose other stores with `--only`"));
        };
        TopicStore::new(session, prober, service, action).map(Self::Topics)
    }

    /// Returns the sort key of dumps: 0 for `dump_first` stores (programs' positions), 1 for other hooks, 2 for topics.
    /// So no position is ahead of the data that a program has written, or of the messages that it reads.
    pub fn dump_rank(&self) -> u8 {
        match self {
            Self::Hook(store) if store.spec.dump_first => 0,
            Self::Hook(_) => 1,
            Self::Topics(_) => 2,
        }
    }

    /// Writes the store's data to files, and returns these with the counts of what is in them.
    pub async fn dump(&self, files: &StoreFiles) -> Result<(DumpContent, RecordCounts), Problem> {
        Ok(match self {
            Self::Hook(store) => {
                let (file, counts) = store.dump(files).await?;
                (DumpContent::Hook(file), counts)
            }
            Self::Topics(store) => {
                let (topics, counts) = store.dump(files).await?;
                (DumpContent::Topics(topics), counts)
            }
        })
    }

    /// Restores a dump into the store, replacing its data; returns the expired record counts of each restored target.
    pub async fn restore(
        &self,
        files: &StoreFiles,
        dump: &StoreDump,
    ) -> Result<Vec<RecordCounts>, Problem> {
        match (self, &dump.content) {
            (Self::Hook(store), DumpContent::Hook(file)) => store.restore(files, file).await,
            (Self::Topics(store), DumpContent::Topics(topics)) => {
                store.restore(files, topics).await?;
                Ok(vec![RecordCounts::new()])
            }
            _ => Err(Problem::new(
                ErrorCode::BackupDamaged,
                format!("the backup is of another kind of {}", dump.service),
            )),
        }
    }

    /// Counts the records of the service, or of each instance if they share no data, with the name of each.
    pub async fn count_records(
        &self,
        service: &ServiceName,
    ) -> Result<Vec<(String, RecordCounts)>, Problem> {
        match self {
            Self::Hook(store) => store.count_records().await,
            Self::Topics(store) => Ok(vec![(service.to_string(), store.count_records().await?)]),
        }
    }
}

/// Returns the descriptor of a service of the inventory.
pub(crate) fn descriptor_of<'a>(
    session: &'a Session,
    service: &ServiceName,
) -> Option<&'a ServiceDescriptor> {
    let folder = session.catalog.service_folder(service)?;
    let is_listed = session.cluster.services.contains_key(service);
    is_listed.then_some(&folder.descriptor)
}

/// Whether a service of the inventory has a backup hook or topics.
pub(crate) fn is_store(session: &Session, service: &ServiceName) -> bool {
    descriptor_of(session, service)
        .is_some_and(|descriptor| descriptor.backup.is_some() || descriptor.topics.is_some())
}

/// Returns the stores that `only` names, or all if it is empty; fails if it names another, or if there are none.
/// `owner` says in errors what has the stores, such as `the inventory`.
pub(crate) fn select_stores<'a>(
    mut stores: Vec<&'a ServiceName>,
    only: &BTreeSet<ServiceName>,
    owner: &str,
) -> Result<Vec<&'a ServiceName>, CommandFailure> {
    let problem = match only.iter().find(|name| !stores.contains(name)) {
        _ if stores.is_empty() => Problem::new(
            ErrorCode::NoServiceForCommand,
            format!("{owner} has no service whose data can be backed up"),
        ),
        Some(name) => {
            let names = Vec::from_iter(stores.iter().map(|store| store.as_str())).join(", ");
            let cause = format!("{owner} has no store `{name}`");
            Problem::new(ErrorCode::InvalidArgument, cause).with_help(format!("it has {names}"))
        }
        None => {
            stores.retain(|name| only.is_empty() || only.contains(*name));
            return Ok(stores);
        }
    };
    Err(CommandFailure::new(FailureKind::Usage, problem))
}

/// Waits for the result of `work`, but drops it and fails as soon as the user interrupts the run.
pub(crate) async fn unless_interrupted<T>(
    session: &Session,
    work: impl Future<Output = Result<T, Problem>>,
) -> Result<T, CommandFailure> {
    tokio::select! {
        result = Box::pin(work) => Ok(result?),
        () = session.stop.wait_until_requested() => Err(CommandFailure::from_cause(
            FailureKind::Interrupted,
            ErrorCode::Interrupted,
            "the run was interrupted",
        )),
    }
}
