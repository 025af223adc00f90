//! The replicas of the load's topic: how many it has, and on which brokers they are.

use std::time::Duration;

use tokio::time::timeout;
use tracing::debug;

use sdtd_driver::{PartitionInfo, TopicInfo};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::text_for_people::join_first;
use sdtd_run::verify::Prober;

use super::drill_context::DrillContext;

/// The highest replication factor that the topic gets.
const MAX_REPLICATION_FACTOR: usize = 3;
/// How long listing the topics may take. The target is not queried during a fault, but its peers
/// may be slow.
const LIST_TOPICS_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the replication factors of the load's topic before and after a replica is added. Fails
/// with `NoDrillTarget` if there is no member for another replica.
pub fn replication_factors(members: usize) -> Result<(usize, usize), Problem> {
    let to = members.min(MAX_REPLICATION_FACTOR);
    if to < 2 {
        return Err(Problem::new(
            ErrorCode::NoDrillTarget,
            "there is no broker for another replica",
        ));
    }
    Ok((to - 1, to))
}

/// Fetches the leaders and replicas of a topic's partitions; `None` if no broker responds or the
/// topic does not exist.
pub async fn fetch_partitions(
    context: &DrillContext,
    prober: &Prober,
    topic: &str,
) -> Option<Vec<PartitionInfo>> {
    let found = list_topics(context, prober).await?;
    let found = found.into_iter().find(|t| t.name == topic)?;
    Some(found.partitions)
}

/// Returns a warning about the topics that have fewer replicas than the load's: a drill proves
/// nothing about them.
pub async fn find_weaker_topics(context: &DrillContext, load_topic: &str) -> Option<Problem> {
    let topics = list_topics(context, &context.prober).await?;
    let replicas = topics
        .iter()
        .find(|topic| topic.name == load_topic)?
        .replication;
    let weaker = topics
        .iter()
        .filter(|topic| !topic.internal && topic.replication < replicas);
    let names = join_first(weaker.map(|topic| topic.name.clone()), 5, ", ");

    let cause = format!(
        "the verdict is about the drill's own topic, which has {replicas} replicas. These topics have fewer, \
         and may lose messages in the same fault: {names}"
    );
    let help = format!("`sdtd topics alter NAME --replication {replicas}` adds replicas");
    (!names.is_empty()).then(|| Problem::new(ErrorCode::FewReplicas, cause).with_help(help))
}

async fn list_topics(context: &DrillContext, prober: &Prober) -> Option<Vec<TopicInfo>> {
    let driver_request = prober.driver_request(&context.action.action, &context.service, None);
    let topics = context.driver.topics()?;
    timeout(LIST_TOPICS_TIMEOUT, topics.list_topics(driver_request))
        .await
        .inspect_err(|_| debug!("listing the topics timed out"))
        .ok()?
        .inspect_err(|problem| debug!(cause = %problem.cause, "could not list the topics"))
        .ok()
}
