//! Notes the last complete backup and the schedule on the hosts, where `sdtd status` and the
//! dashboards read them. `state/backups.rs` in `sdtd-plan` has the rules for readers.

use futures_util::future::join_all;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan::{BackupRecord, LastBackup};
use sdtd_run::{Observed, Session};

use crate::manifest::Manifest;

/// Whether a backup has the data of all services of its cluster.
#[must_use]
pub fn is_complete_backup(manifest: &Manifest) -> bool {
    manifest.only.is_empty() && manifest.list_missing_data().next().is_none()
}

/// Notes a new backup on the hosts if it is complete. A host that fails is only a warning.
pub async fn note_backup(session: &Session, observed: &Observed, manifest: &Manifest) {
    if !is_complete_backup(manifest) {
        return;
    }
    let record = BackupRecord {
        last: Some(manifest.time),
        schedule: None,
    };
    for problem in write_backup_record(session, observed, record).await {
        session.events.emit_warning(problem);
    }
}

/// Writes the values that `wanted` has to the responding hosts that have others. Returns a problem
/// for each host that fails.
pub async fn write_backup_record(
    session: &Session,
    observed: &Observed,
    wanted: BackupRecord,
) -> Vec<Problem> {
    let writes = observed
        .state
        .backups
        .by_host
        .iter()
        .map(async |(host, own)| {
            if let Some(last) = wanted.last.filter(|last| own.last != Some(*last)) {
                session.write_state(host, Some(&LastBackup(last))).await?;
            }
            if let Some(schedule) = wanted.schedule.filter(|new| own.schedule != Some(*new)) {
                session.write_state(host, Some(&schedule)).await?;
            }
            Ok::<_, String>(())
        });
    let results = observed
        .state
        .backups
        .by_host
        .keys()
        .zip(join_all(writes).await);
    let problems = results.filter_map(|(host, result)| {
        let cause = format!(
            "{host} can't note the state of backups: {:.200}",
            result.err()?
        );
        let help = "check its disk; `sdtd watch` and the next backup try again";
        Some(Problem::new(ErrorCode::BackupOverdue, cause).with_help(help))
    });
    problems.collect()
}
