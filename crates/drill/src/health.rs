//! Waits until the judge of health finds nothing that bears on a drill.

use std::collections::BTreeMap;
use std::time::Duration;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::event_sink::EventSink;
use sdtd_model::text_for_people::join_first;
use sdtd_monitor::{Collector, Effect, Finding, FindingKind, assess_once};
use sdtd_plan::RoleMetrics;
use sdtd_run::verify::run_checks;

use super::drill_context::DrillContext;
use super::drill_context::has_time_after;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many findings an error message lists.
const MAX_LISTED_FINDINGS: usize = 3;

/// Waits until all hosts, instances, partitions and services are healthy.
///
/// # Errors
/// `ClusterNotHealthy`, with the findings, after `within`; or `Interrupted`.
pub async fn wait_until_healthy(context: &DrillContext, within: Duration) -> Result<(), Problem> {
    let deadline = context.deadline(within);
    loop {
        let findings = list_obstacles(context).await;
        if findings.is_empty() {
            return Ok(());
        }

        if !has_time_after(&deadline, POLL_INTERVAL).await? {
            let notes = findings.iter().flat_map(Finding::to_problems);
            let cause = format!(
                "the cluster is not healthy after {} s: {}",
                deadline.limit_s(),
                join_first(notes.map(|note| note.cause), MAX_LISTED_FINDINGS, "; ")
            );
            return Err(Problem::new(ErrorCode::ClusterNotHealthy, cause)
                .with_help("`sdtd status` and `sdtd verify` show what is wrong"));
        }
    }
}

async fn list_obstacles(context: &DrillContext) -> Vec<Finding> {
    let prober = context.prober.with_shared_answers();
    let mut collector = Collector::for_one_look(BTreeMap::new());
    for (host, _) in prober.connected_hosts.iter() {
        let paths = &context.state_paths[host];
        collector.watch_connected_host(host, paths, &RoleMetrics::default(), &prober);
    }
    collector.watch_statuses(&prober);
    collector.watch_topic_service(&prober, &context.service, &context.action);

    let mut snapshot = collector.first_snapshot().await;
    let obstacles = keep_obstacles(assess_once(&snapshot));
    if !obstacles.is_empty() {
        return obstacles;
    }
    // Checks of whole services are expensive, so they run only once all instances are healthy.
    snapshot.failed_checks =
        run_checks(&context.prober, &EventSink::discarding(), Duration::ZERO).await;
    keep_obstacles(assess_once(&snapshot))
}

/// Keeps the findings about hosts and services. An overdue backup, for one, is no obstacle.
fn keep_obstacles(mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.retain(|finding| {
        let is_unseen_host = finding.kind == FindingKind::NotChecked && finding.host.is_some();
        finding.kind.definition().effect != Effect::None || is_unseen_host
    });
    findings
}
