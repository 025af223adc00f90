//! Notices topics that have left the inventory.
//!
//! sdtd never deletes such a topic, and says so once. The service can't tell it from a topic that a
//! program created, so the hosts' records keep the names that the inventory had.

use std::collections::BTreeSet;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan_model::service_change::ServiceChange;

use crate::current_instances::valid_records;
use crate::plan_input::PlanInput;

/// Returns a warning for each recorded topic that the inventory no longer has.
pub(super) fn unlisted_topic_warnings(input: PlanInput<'_>) -> Vec<Problem> {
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
/// The list only follows the inventory when a topic changes or leaves. Otherwise `sdtd topics apply`,
/// which writes no records, would leave a plan that is not empty.
pub(super) fn topics_to_record(input: PlanInput<'_>) -> BTreeSet<String> {
    let recorded = recorded_topics(input);
    let listed: BTreeSet<String> = input.cluster.topics.keys().cloned().collect();
    let mut resources = input.resources.iter();
    let changes_topics = resources.any(|one| matches!(one.change, ServiceChange::Topic(_)));
    if changes_topics || !recorded.is_subset(&listed) {
        listed
    } else {
        recorded
    }
}

fn recorded_topics(input: PlanInput<'_>) -> BTreeSet<String> {
    let records = valid_records(input.cluster, input.facts);
    records
        .flat_map(|record| record.topics.iter().cloned())
        .collect()
}
