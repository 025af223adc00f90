//! What the hosts' facts alone tell `sdtd status`, without a question to a running service.

use sdtd_facts::Facts;
use sdtd_model::event::Problem;

use crate::check::name_resolution::kept_addresses_note;
use crate::desired::DesiredInstance;
use crate::desired::damage::is_deployed_as_desired;
use crate::input::PlanInput;
use crate::planning_context::{desired_instances, with_final_phase};
use crate::records::damaged_files::{describe_damaged_files, find_damaged_files};
use crate::records::outdated_instances::{PendingDeploy, find_pending_deploy};
use crate::records::removed_services::removed_service_notes;
use crate::transitions::migrations::recorded_migration_notes;
use crate::transitions::newer_version::NewerVersion;
use crate::transitions::relocation::pending_addresses_note;
use crate::transitions::version_advice::{newer_versions, support_warnings};
use crate::transitions::versions::recorded_finalization_notes;

/// The notes on a cluster that follow from its facts, by subject.
#[derive(Debug, Default)]
pub struct StatusNotes {
    /// Upgrades that are not finalized.
    pub upgrades: Vec<Problem>,
    /// Migrations that are interrupted or not finalized.
    pub migrations: Vec<Problem>,
    /// The note that hosts have new addresses, which the services or other hosts do not know yet.
    pub pending_addresses: Option<Problem>,
    /// Services that the inventory no longer lists, and their kept data.
    pub removed: Vec<Problem>,
    /// A note for each host on which files of sdtd are damaged.
    pub damaged: Vec<Problem>,
    /// The running instances that a deploy would change.
    pub pending: Option<PendingDeploy>,
    /// A line for each file that was edited on its host.
    pub edited: Vec<String>,
    /// Why the files can't be rendered, and were therefore not compared.
    pub render_error: Option<String>,
    /// Versions that are untested or at their end of life.
    pub unsupported: Vec<Problem>,
    /// Newer versions in the catalog.
    pub newer: Vec<NewerVersion>,
}

/// Collects the notes on a cluster. It renders the files of all instances, to compare them.
#[must_use]
pub fn status_notes(input: PlanInput<'_>) -> StatusNotes {
    StatusNotes {
        upgrades: recorded_finalization_notes(input),
        migrations: recorded_migration_notes(input),
        pending_addresses: pending_addresses_note(input).or_else(|| kept_addresses_note(input)),
        removed: removed_service_notes(input),
        unsupported: support_warnings(input),
        newer: newer_versions(input),
        ..compare_files(input)
    }
}

fn compare_files(input: PlanInput<'_>) -> StatusNotes {
    with_final_phase(input, |input, context| {
        let rendered = desired_instances(input, context);
        let desired = rendered.as_deref().unwrap_or_default();
        let damaged = find_damaged_files(context, desired);
        // The desired files depend on the hosts' secrets and records, which may be the damaged files.
        let pending = find_pending_deploy(input.cluster, desired, input.facts);
        StatusNotes {
            pending: pending.filter(|_| damaged.is_empty()),
            damaged: describe_damaged_files(&damaged, input.facts),
            edited: list_edited_files(desired, input.facts),
            render_error: rendered.as_ref().err().map(ToString::to_string),
            ..StatusNotes::default()
        }
    })
}

fn list_edited_files(desired: &[DesiredInstance], facts: &Facts) -> Vec<String> {
    let mut lines = Vec::new();
    for instance in desired {
        let id = &instance.member.id;
        let host = &facts[&id.host];
        if !is_deployed_as_desired(instance, host) {
            continue;
        }
        for wanted in instance.files.iter().chain([&instance.unit]) {
            let is_kept_current = !wanted.first_start_only && !wanted.is_internal;
            let present = host.files.get(&wanted.path).filter(|_| is_kept_current);
            if present.is_some_and(|file| file.text != wanted.text) {
                lines.push(format!("{id}: {} is written again", wanted.path));
            }
        }
    }
    lines
}
