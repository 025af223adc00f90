//! Takes into account what others do: a run that is under way, and a deploy from another copy of
//! the inventory.

use sdtd_host::lock::LockOwner;
use sdtd_model::units::format_rough_duration;

use super::Evidence;
use super::finding::Finding;
use super::kinds::FindingKind;

/// Adds their findings, whose next step replaces that of each finding that advises a deploy.
pub(super) fn add_teammates_work(evidence: Evidence<'_>, findings: &mut Vec<Finding>) {
    let Evidence { snapshot, now, .. } = evidence;
    let run = snapshot.active_run().map(|run| describe_run(run, now));
    let outdated = snapshot
        .state
        .known()
        .and_then(|state| state.outdated.clone());
    let outdated = Finding::of_notes(FindingKind::InventoryOutdated, outdated.as_slice());

    if outdated.is_some() {
        // Of course the cluster differs from this copy, and has more than it.
        let symptoms = [FindingKind::ClusterDrifted, FindingKind::Leftovers];
        findings.retain(|finding| !symptoms.contains(&finding.kind));
    }
    if let Some(step) = run.as_ref().or(outdated.as_ref()).map(Finding::help) {
        for finding in findings.iter_mut() {
            finding.replace_help("sdtd deploy", &step);
        }
    }
    findings.extend(run.into_iter().chain(outdated));
}

fn describe_run(run: &LockOwner, now: u64) -> Finding {
    let age = format_rough_duration(now.saturating_sub(run.since));
    let mut finding = Finding::new(FindingKind::RunUnderWay, run.holder());
    finding.began = Some(run.since);
    finding.with_cause(format!("run {} began {age} ago", run.run))
}
