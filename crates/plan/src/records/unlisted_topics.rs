//! Detects topics that have left the inventory.
//!
//! sdtd never deletes such a topic, and warns about it once. The service can't distinguish it from
//! one that a client created, so the hosts' records keep the names that the inventory had.

use std::collections::BTreeSet;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ServiceName;
use sdtd_plan_model::ServiceChange;

use crate::input::PlanInput;

/// Returns a warning for each recorded topic that the inventory no longer has.
pub(crate) fn unlisted_topic_warnings(input: PlanInput<'_>) -> Vec<Problem> {
    let mut folders = input
        .catalog
        .folders_of(input.cluster.services.keys())
        .into_iter();
    if folders.all(|(_, folder)| folder.descriptor.topics.is_none()) {
        // The topics are among the data of a removed service.
        return Vec::new();
    }

    let mut warnings = Vec::new();
    for topic in recorded_topics(input) {
        if !input.cluster.topics.contains_key(&topic) {
            let cause = format!("topic {topic} is no longer in the inventory, but is not deleted");
            let help = format!("to delete it with its messages, run `sdtd topics delete {topic}`");
            warnings.push(Problem::new(ErrorCode::TopicUnlisted, cause).with_help(help));
        }
    }
    warnings
}

/// Returns the topics that the hosts' records name after the plan.
///
/// The list only follows the inventory when a topic changes or leaves. Otherwise
/// `sdtd topics apply`, which writes no records, would leave a plan that is not empty.
pub(crate) fn topics_to_record(input: PlanInput<'_>) -> BTreeSet<String> {
    let recorded = recorded_topics(input);
    let listed: BTreeSet<String> = input.cluster.topics.keys().cloned().collect();
    if has_new_topics(input) || !recorded.is_subset(&listed) {
        listed
    } else {
        recorded
    }
}

/// Whether the plan changes a topic, or adds a service with topics of its own. An interrupted run
/// may have created those before it wrote any record.
fn has_new_topics(input: PlanInput<'_>) -> bool {
    let is_recorded = |name: &ServiceName| input.state.version_of(name).is_some();
    let folders = input.catalog.folders_of(input.cluster.services.keys());
    let mut folders = folders.into_iter();
    let mut changes = input.resources.iter();
    changes.any(|resource| matches!(resource.change, ServiceChange::Topic(_)))
        || folders
            .any(|(name, folder)| !folder.descriptor.own_topics.is_empty() && !is_recorded(name))
}

/// Returns the topics that the inventory had when they were last deployed.
fn recorded_topics(input: PlanInput<'_>) -> BTreeSet<String> {
    let record = input.shared();
    record.map_or_else(BTreeSet::new, |record| record.topics.clone())
}
