//! Notes about topics and other data with few replicas: when members join, these could have more.

use tracing::debug;

use sdtd_driver::TopicInfo;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ServiceName;
use sdtd_model::text_for_people::join_first;
use sdtd_plan::Placement;

use super::data_moves::{DEFAULT_REPLICAS, ScalingRole, count_members_before};
use super::planner::RequestPlanner;

/// How many topics are named in the message.
const MAX_LISTED_NAMES: usize = 10;

/// Returns notes on the topics that could have more replicas, if members join or are rebalanced.
///
/// Topics that the inventory names are left out, and those that get more replicas with the new
/// members. So is everything if the request sets a minimum.
pub(super) async fn few_replicas_notes(
    planner: &RequestPlanner<'_>,
    placement: &Placement,
) -> Vec<Problem> {
    let mut notes = Vec::new();
    let action = &planner.request.action;
    let is_rebalance = action.is_rebalance();
    if action.data_moves().min_replication.is_some()
        || (placement.joining.is_empty() && !is_rebalance)
    {
        return notes;
    }

    let view = planner.cluster_view();
    for role in view.roles.iter().map(|role| &role.role) {
        let joining = ScalingRole::of_role(role, placement).joining;
        if !is_rebalance && joining.is_empty() {
            continue;
        }
        let data = planner.role_spec(role).and_then(|spec| spec.data.as_ref());
        if let Some(hook) = data.and_then(|data| data.sole_copies_hook.as_ref()) {
            let mut members: Vec<_> = view.members_of_role(role).collect();
            members.retain(|member| !placement.joining.contains(&member.id));
            let prober = planner.session.create_prober(view.clone());
            match prober.find_sole_copies(hook, &members, &[]).await {
                Ok(names) => notes.extend(sole_copies_note(&role.service, names)),
                Err(problem) => debug!(%role, ?problem, "could not list data with a single copy"),
            }
        }

        let action = planner.role_spec(role).and_then(|spec| spec.data_moves());
        let driver = action.and_then(|action| planner.drivers().get(&action.driver));
        let driver = driver.and_then(|driver| driver.topics());
        let (Some(action), Some(driver)) = (action, driver) else {
            continue;
        };

        let prober = planner.session.create_prober(view.clone());
        let driver_request = prober.driver_request(&action.action, &role.service, None);
        // These notes are optional. The planning that needs the service reports if it is down.
        let topics = driver
            .list_topics(driver_request)
            .await
            .inspect_err(|problem| debug!(%role, cause = problem.cause, "could not list topics"))
            .unwrap_or_default();

        let replication_factor = view.members_of_role(role).count().min(DEFAULT_REPLICAS);
        let is_in_inventory =
            |topic: &TopicInfo| planner.observed.cluster.topics.contains_key(&topic.name);
        let members_before = count_members_before(&view, role, &joining);
        let few = topics
            .iter()
            .filter(|topic| Some(topic.replication) != members_before)
            .filter(|t| !t.internal && t.replication < replication_factor && !is_in_inventory(t));
        notes.extend(few_replicas_note(
            &few.collect::<Vec<_>>(),
            replication_factor,
        ));
    }
    notes
}

fn sole_copies_note(service: &ServiceName, names: Vec<String>) -> Option<Problem> {
    if names.is_empty() {
        return None;
    }
    let named = join_first(names, MAX_LISTED_NAMES, ", ");
    let cause = format!(
        "{service}: these data have a single copy, so any lost disk takes a part of them: {named}"
    );
    let help = format!(
        "`docs/services/{service}.md` says under \"Replicas\" how they get more; back them up until then"
    );
    Some(Problem::new(ErrorCode::FewReplicas, cause).with_help(help))
}

fn few_replicas_note(few: &[&TopicInfo], replication_factor: usize) -> Option<Problem> {
    let describe_topic = |topic: &&TopicInfo| format!("{} ({})", topic.name, topic.replication);
    let named = join_first(few.iter().map(describe_topic), MAX_LISTED_NAMES, ", ");
    let text = format!("these topics have fewer than {replication_factor} replicas: {named}");
    let help = format!(
        "add replicas with `sdtd rebalance --replicas {replication_factor}`, or write the topics \
         below `topics:` in the inventory"
    );
    (!few.is_empty()).then(|| Problem::new(ErrorCode::FewReplicas, text).with_help(help))
}
