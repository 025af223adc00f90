//! Makes a backup: dumps one store after another, commits the folder, and deletes old backups.

use std::collections::BTreeSet;
use std::time::Duration;

use sdtd_model::error::CommandFailure;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Outcome, Problem};
use sdtd_model::id::{ClusterName, ServiceName};
use sdtd_model::unix_time_seconds;
use sdtd_run::session::Session;
use sdtd_run::verify::Prober;

use crate::backup_folder::{BackupFolder, StoredBackup};
use crate::dump_file::StoreFiles;
use crate::manifest::{FORMAT, Manifest, StoreDump, describe_counts};
use crate::store::{Store, descriptor_of, is_store, select_stores, unless_interrupted};

/// The stores that a backup is limited to, and how many backups are kept.
#[derive(Debug, Clone, Default)]
pub struct BackupOptions {
    /// The services to back up; all stores if empty.
    pub only: BTreeSet<ServiceName>,
    /// How many backups of the same cluster and the same `only` stay, including the new one; all if `None`.
    pub keep: Option<u32>,
}

/// Dumps the selected stores into a new backup in `destination`, then deletes old backups beyond `options.keep`.
///
/// # Errors
/// When a store or the folder fails. Nothing of the new backup stays then, and no old one is deleted.
pub async fn create_backup(
    session: &Session,
    prober: &Prober,
    destination: &BackupFolder,
    options: &BackupOptions,
) -> Result<StoredBackup, CommandFailure> {
    let services = session.cluster.services.keys();
    let stores = services.filter(|name| is_store(session, name)).collect();
    let services = select_stores(stores, &options.only, "the inventory")?;
    session.events.emit_phase("backup");
    if options.only.is_empty() {
        warn_of_other_data(session);
    }
    let (earlier, _) = destination.list_backups().await?;
    let (name, time) = choose_name(session, &earlier).await;
    let mut manifest = Manifest {
        format: FORMAT,
        cluster: session.cluster.name.clone(),
        time,
        only: options.only.clone(),
        stores: Vec::new(),
    };
    let partial = destination.create_partial(&name).await?;
    let writing = async {
        for (service, store) in open_stores(session, prober, services).await? {
            let dump = dump_store(session, service, &store, &partial).await?;
            manifest.stores.push(dump);
        }
        let complete = destination.subfolder(&name);
        partial.commit_as(&complete, &manifest).await
    };
    if let Err(failure) = unless_interrupted(session, writing).await {
        // A later backup deletes what this can't.
        let _ = partial.delete().await;
        return Err(failure);
    }
    for old in backups_to_delete(&earlier, &manifest, options.keep) {
        match destination.subfolder(&old.name).delete().await {
            Ok(()) => session.events.emit(EventKind::Checked {
                who: old.name.clone(),
                what: "deleted".to_owned(),
                outcome: Outcome::Changed,
            }),
            Err(problem) => session.events.emit_warning(problem),
        }
    }
    Ok(StoredBackup { name, manifest })
}

/// Returns a new backup's name (cluster and timestamp) and its Unix time; waits while an earlier backup has that name.
async fn choose_name(session: &Session, earlier: &[StoredBackup]) -> (String, u64) {
    loop {
        let time = unix_time_seconds();
        let name = backup_folder_name(&session.cluster.name, time);
        if earlier.iter().all(|backup| backup.name != name) {
            return (name, time);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Returns the name of the folder of a cluster's backup that began at a time, in seconds since 1970.
fn backup_folder_name(cluster: &ClusterName, time: u64) -> String {
    let timestamp = jiff::Timestamp::from_second(time.cast_signed()).unwrap_or_default();
    format!("{cluster}-{}", timestamp.strftime("%Y%m%dT%H%M%SZ"))
}

/// Opens the services' stores, reads the consumer groups' offsets of those with topics, and sorts them in dump order.
async fn open_stores<'a>(
    session: &'a Session,
    prober: &'a Prober,
    services: Vec<&'a ServiceName>,
) -> Result<Vec<(&'a ServiceName, Store<'a>)>, Problem> {
    let mut stores = Vec::new();
    for service in services {
        let mut store = Store::open(session, prober, service)?;
        if let Store::Topics(topics) = &mut store {
            topics.read_positions().await?;
        }
        stores.push((service, store));
    }
    stores.sort_by_key(|(_, store)| store.dump_rank());
    Ok(stores)
}

/// Dumps one store into a backup's folder, emits its record counts, and returns its entry for the manifest.
async fn dump_store(
    session: &Session,
    service: &ServiceName,
    store: &Store<'_>,
    folder: &BackupFolder,
) -> Result<StoreDump, Problem> {
    let files = StoreFiles::new(folder, service, &session.events);
    let (content, counts) = store.dump(&files).await?;
    session.events.emit(EventKind::Checked {
        who: service.to_string(),
        what: "saved".to_owned(),
        outcome: Outcome::Ok {
            detail: Some(describe_counts(&counts)),
        },
    });
    Ok(StoreDump {
        service: service.clone(),
        version: session.cluster.services[service].version.clone(),
        counts,
        content,
    })
}

/// Emits a warning that names the services whose data the backup leaves out, since they can't be backed up.
fn warn_of_other_data(session: &Session) {
    let mut names = Vec::new();
    for (name, service) in &session.cluster.services {
        let Some(descriptor) = descriptor_of(session, name) else {
            continue;
        };
        let mut roles = descriptor.roles_with(&service.settings);
        let has_data = descriptor.has_remote_data || roles.any(|(_, role)| role.data.is_some());
        if has_data && !is_store(session, name) {
            names.push(name.as_str());
        }
    }
    if !names.is_empty() {
        let cause = format!("the backup leaves out the data of {}", names.join(", "));
        let problem = Problem::new(ErrorCode::BackupIncomplete, cause);
        let help = "if you need them, save them with the service's own tools";
        session.events.emit_warning(problem.with_help(help));
    }
}

/// Returns the old backups to delete so that the newest `keep` of this cluster and selection stay; none without `keep`.
/// One that the user has renamed, or a link to one, is never among them.
fn backups_to_delete<'a>(
    earlier: &'a [StoredBackup],
    new: &Manifest,
    keep: Option<u32>,
) -> Vec<&'a StoredBackup> {
    let Some(keep) = keep else {
        return Vec::new();
    };
    let alike = earlier
        .iter()
        .filter(|old| old.name == backup_folder_name(&new.cluster, old.manifest.time))
        .filter(|old| old.manifest.cluster == new.cluster && old.manifest.only == new.only);
    alike.rev().skip(keep.saturating_sub(1) as usize).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_backup_and_a_link_are_not_deleted() {
        let backup = |name: &str, time| StoredBackup {
            name: name.to_owned(),
            manifest: Manifest {
                format: FORMAT,
                cluster: "c".parse().unwrap(),
                time,
                only: BTreeSet::new(),
                stores: Vec::new(),
            },
        };
        let earlier = [
            backup("before-upgrade", 0),
            backup("c-19700101T000001Z", 1),
            backup("c-19700101T000002Z", 2),
            backup("latest", 2),
        ];
        let surplus = backups_to_delete(&earlier, &backup("new", 3).manifest, Some(2));
        let names: Vec<&str> = surplus.iter().map(|old| old.name.as_str()).collect();
        assert_eq!(names, ["c-19700101T000001Z"]);
    }
}
