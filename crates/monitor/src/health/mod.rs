//! The one judge of a cluster's health: [`assess`] turns evidence into findings. Every view shows
//! that list, and judges nothing itself.
//!
//! 1. A cause hides its symptoms: the instances of a dead host and the peers of a dead instance are
//!    no findings. What clients can't do is one.
//! 2. Evidence that is late, or out of the viewer's reach, is a finding too.
//! 3. A next step works in the state that was found, and never risks the last copy of any data.
//!
//! A new kind of finding is a row in `kinds.rs`, and the rule that finds it in one of the modules
//! that `assess` calls.

mod boards;
mod definition;
mod deployment;
mod finding;
mod kinds;
mod messaging;
mod outages;
mod summary;
mod teamwork;
mod trends;
mod workloads;

pub(crate) use boards::judge_signs;
pub use definition::{Effect, KindDefinition, Onset, Severity, Source, Text};
pub use finding::{Finding, capitalize};
pub use kinds::FindingKind;
pub use messaging::beyond_end_notes;
pub use summary::{finding_reference, is_healthy, list_notes, summarize};
pub use trends::Trends;

use crate::cluster_snapshot::ClusterSnapshot;

/// All that a viewer knows of a cluster.
#[derive(Clone, Copy)]
pub struct Evidence<'a> {
    /// The hosts, instances, topics, jobs, connectors and records, as they were last sampled.
    pub snapshot: &'a ClusterSnapshot,
    /// How disks and groups have developed; `None` for a viewer that looks only once.
    pub trends: Option<&'a Trends>,
    /// The present Unix time.
    pub now: u64,
}

/// Returns the findings, the worst first, and among equally bad ones the causes first.
#[must_use]
pub fn assess(evidence: Evidence<'_>) -> Vec<Finding> {
    let snapshot = evidence.snapshot;
    let mut findings = deployment::find_missing_parts(snapshot);
    let outages = outages::find_outages(snapshot);
    findings.extend(boards::judge_hosts(evidence));

    if snapshot
        .state
        .known()
        .is_some_and(|state| !state.is_deployed)
    {
        findings.extend(outages.into_iter().filter(|outage| {
            matches!(
                outage.kind,
                FindingKind::HostDown | FindingKind::HostRefuses
            )
        }));
    } else {
        let has_outage = outages.iter().any(Finding::is_outage);
        findings.extend(messaging::judge_topics(evidence, &outages));
        findings.extend(workloads::judge_workloads(snapshot, &outages));
        findings.extend(outages);
        findings.extend(deployment::judge_records(evidence));

        let has_fault = has_outage || findings.iter().any(|f| f.severity == Severity::Fault);
        findings.extend(deployment::judge_drift(snapshot, has_fault));
    }

    teamwork::add_teammates_work(evidence, &mut findings);
    findings.sort_by_key(|finding| (finding.severity, finding.kind));
    findings
}

/// Returns the findings of a viewer that looks only once.
#[must_use]
pub fn assess_once(snapshot: &ClusterSnapshot) -> Vec<Finding> {
    let mut findings = assess(Evidence {
        snapshot,
        trends: None,
        now: sdtd_model::unix_time_seconds(),
    });
    findings.retain(|finding| finding.kind.definition().onset != Onset::AfterDelay);
    findings
}
