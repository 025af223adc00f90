//! Judges what the hosts' records and files say: missing parts, unfinished changes, backups, drift.

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::text_for_people::join_first;

use crate::cluster_snapshot::ClusterSnapshot;
use crate::deadlines::describe_backups;
use crate::deployment_state::{DeploymentState, Drift, StateEvidence};

use super::Evidence;
use super::finding::Finding;
use super::kinds::FindingKind;

/// The number of differences that a note lists; `sdtd plan` shows all.
const MAX_DIFFERENCES: usize = 10;

pub(super) fn find_missing_parts(snapshot: &ClusterSnapshot) -> Vec<Finding> {
    let Some((state, view)) = snapshot.state.known().zip(snapshot.view.as_ref()) else {
        return Vec::new();
    };
    let mut findings = Vec::from_iter(Finding::of_notes(FindingKind::HostTaken, &state.taken));
    if state.is_deployed {
        let absent = state.absent.iter();
        findings.extend(absent.map(|id| Finding::of_instance(FindingKind::NotDeployed, id)));
    } else {
        findings.push(Finding::new(FindingKind::NotDeployed, &view.cluster));
    }
    findings
}

pub(super) fn judge_records(evidence: Evidence<'_>) -> Vec<Finding> {
    let Evidence { snapshot, now, .. } = evidence;
    let mut findings = Vec::new();
    for (store, restore) in snapshot.unfinished_restores() {
        let finding = Finding::new(FindingKind::RestoreUnfinished, &store);
        findings.push(finding.with_notes(vec![restore.to_note(&store)]));
    }
    let backups = snapshot.backup_record(now);
    if backups.is_overdue(now) {
        let cause = describe_backups(&backups, now).unwrap_or_default();
        findings.push(Finding::new(FindingKind::BackupOverdue, "").with_cause(cause));
    }

    match &snapshot.state {
        StateEvidence::Known(state) => findings.extend(judge_state(state)),
        StateEvidence::Pending => {
            findings.push(Finding::new(FindingKind::NotChecked, "files and settings"))
        }
        StateEvidence::OutOfReach(roles) => {
            let unsampled = snapshot
                .list_unsampled_hosts()
                .into_iter()
                .map(ToString::to_string);
            let parts: Vec<String> = roles
                .iter()
                .map(ToString::to_string)
                .chain(unsampled)
                .collect();
            let cause = Some(parts.join(", ")).filter(|parts| !parts.is_empty());
            let cause = cause.map(|parts| format!("nor is the health of {parts}"));
            findings.push(
                Finding::new(FindingKind::OutOfReach, "").with_cause(cause.unwrap_or_default()),
            );
        }
    }
    findings
}

fn judge_state(state: &DeploymentState) -> Vec<Finding> {
    let notes = &state.notes;
    let half_done = notes.pending.iter().filter(|pending| pending.is_half_done);
    let mut unfinished: Vec<Problem> = half_done.map(|pending| pending.to_note()).collect();
    if unfinished.is_empty() && state.is_unverified {
        let cause =
            "the last change from this machine was interrupted, or has not passed its checks";
        let problem = Problem::new(ErrorCode::NotDeployed, cause);
        unfinished.push(problem.with_help("run `sdtd deploy`: it continues"));
    }

    let by_kind = [
        (FindingKind::FilesDamaged, notes.damaged.clone()),
        (FindingKind::ChangeUnfinished, unfinished),
        (FindingKind::ChangeOpen, state.list_open_changes()),
        (
            FindingKind::Leftovers,
            [&state.leaving[..], &notes.removed].concat(),
        ),
        (FindingKind::SecurityNote, state.security.clone()),
        (FindingKind::VersionUnsupported, notes.unsupported.clone()),
    ];
    let of_notes = by_kind
        .iter()
        .filter_map(|(kind, notes)| Finding::of_notes(*kind, notes));

    let failures = [
        (FindingKind::BackupFailed, &state.backup_failure),
        (
            FindingKind::BackupCommandFailed,
            &state.backup_command_failure,
        ),
    ];
    let of_backups = failures.into_iter().filter_map(|(kind, failure)| {
        let failure = failure.as_ref()?;
        let mut finding = Finding::new(kind, "").with_cause(&failure.cause);
        finding.began = Some(failure.since);
        Some(finding)
    });
    of_notes.chain(of_backups).collect()
}

/// With a fault, a deploy would repair that too, and services may not respond. So only the changes
/// of the inventory count then.
pub(super) fn judge_drift(snapshot: &ClusterSnapshot, has_fault: bool) -> Option<Finding> {
    let state = snapshot.state.known()?;
    if !state.refused_members.is_empty() {
        return Finding::of_notes(FindingKind::ClusterDrifted, &state.refused_members);
    }
    if let Some(pending) = &state.notes.pending {
        let finding = Finding::of_notes(FindingKind::ClusterDrifted, &[pending.to_note()]);
        return finding.filter(|_| !pending.is_half_done);
    }
    match &state.drift {
        _ if has_fault => None,
        Drift::Skipped => Some(Finding::new(
            FindingKind::NotChecked,
            "the settings in effect",
        )),
        Drift::Unknown(cause) => {
            Some(Finding::new(FindingKind::DriftUnknown, "").with_cause(cause))
        }
        Drift::Compared(differences) if differences.is_empty() => None,
        Drift::Compared(differences) => Some(describe_differences(differences)),
    }
}

fn describe_differences(differences: &[String]) -> Finding {
    let cause = match differences.len() {
        ..=MAX_DIFFERENCES => "the next deploy makes these changes".to_owned(),
        count => format!(
            "the next deploy makes {count} changes, which `sdtd plan` shows; the first are these"
        ),
    };
    let note = Problem::new(ErrorCode::NotDeployed, cause)
        .with_log(differences.iter().take(MAX_DIFFERENCES).cloned().collect())
        .with_help("to keep a value, write it into the inventory; else run `sdtd deploy`");

    let first = join_first(differences.iter().cloned(), 3, "; ");
    let mut finding = Finding::new(FindingKind::ClusterDrifted, "").with_notes(vec![note]);
    finding.log.clear();
    finding.with_cause(format!("the next deploy changes this: {first}"))
}
