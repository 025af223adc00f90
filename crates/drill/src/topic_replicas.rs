//! The replicas of the load's topic: how many it has, and on which brokers they are.

use std::time::Duration;

use tokio::time::timeout;
use tracing::debug;

use sdtd_driver::PartitionInfo;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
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
    let driver_request = prober.driver_request(&context.action.action, &context.service, None);
    let topics = context.driver.topics()?;
    let found = timeout(LIST_TOPICS_TIMEOUT, topics.list_topics(driver_request))
        .await
        .inspect_err(|_| debug!(topic, "listing the topics timed out"))
        .ok()?
        .inspect_err(|problem| debug!(topic, cause = %problem.cause, "could not list the topics"))
        .ok()?;
    let found = found.into_iter().find(|t| t.name == topic)?;
    Some(found.partitions)
}
