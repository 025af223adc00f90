//! Kills a run of sdtd while it moves replicas, and repeats it.
//! Only the load's topic is moved; the users' topics are not touched.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use tokio::process::Child;
use tokio::time::Instant;
use tracing::debug;

use sdtd_driver::PartitionInfo;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use super::drill_context::DrillContext;
use super::drill_context::has_time_after;
use super::drill_spec::DrillSpec;
use super::killed_restart::{HostKeepAlive, run_again};
use super::proof::KilledMove;
use super::self_invocation::last_output;
use super::topic_replicas::fetch_partitions;

/// How long to wait until replicas begin to move.
const MOVE_START_TIMEOUT: Duration = Duration::from_secs(120);
/// How long to wait after the second run until all replicas are in sync.
const MOVE_END_TIMEOUT: Duration = Duration::from_secs(120);
/// The pause between two checks. It is short, since small replicas are copied quickly.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Starts sdtd to change a topic's replication factor, kills it once data move, and repeats it.
pub async fn run_and_kill_move(
    context: &DrillContext,
    drill: &DrillSpec,
    topic: &str,
    replicas: usize,
    output_file: &Path,
) -> Result<KilledMove, Problem> {
    let before = require_partitions(context, topic).await?;
    let of = before.len();
    let copies = replicas.to_string();
    let arguments = ["topics", "alter", topic, "--yes", "--replication", &copies];
    let mut arguments: Vec<OsString> = arguments.map(OsString::from).into();
    arguments.push(context.self_invocation.inventory.clone().into());

    let mut child = context.self_invocation.spawn(&arguments, output_file)?;
    let alive = wait_until_moving(context, topic, &before, &mut child).await?;
    // The run may have ended already.
    if let Err(error) = child.kill().await {
        debug!(%error, "could not kill the run");
    }
    if !alive {
        let text = format!(
            "the run ended before it could be killed: {}",
            last_output(output_file)
        );
        let problem = Problem::new(ErrorCode::FaultFailed, text);
        context.events.emit_warning(problem);
    }

    let now = require_partitions(context, topic).await?;
    let begun = count_changed_partitions(&before, &now);
    let detail = format!("killed when {begun} of {of} partitions had begun to move");
    context.report_progress(drill, "run", detail);

    let again = run_again(context, &arguments, output_file).await?;
    let done = wait_until_moved(context, topic, replicas, of).await?;
    Ok(KilledMove {
        alive,
        begun,
        done,
        of,
        again,
    })
}

/// Returns whether a partition's replicas changed while `child` still ran.
async fn wait_until_moving(
    context: &DrillContext,
    topic: &str,
    before: &[PartitionInfo],
    child: &mut Child,
) -> Result<bool, Problem> {
    let deadline = context.deadline(MOVE_START_TIMEOUT);
    let mut awake = HostKeepAlive(Instant::now());
    while has_time_after(&deadline, POLL_INTERVAL).await? {
        awake.keep_alive(context).await?;
        if !matches!(child.try_wait(), Ok(None)) {
            return Ok(false);
        }
        if count_changed_partitions(before, &require_partitions(context, topic).await?) > 0 {
            return Ok(matches!(child.try_wait(), Ok(None)));
        }
    }
    Ok(false)
}

/// Waits until all partitions have this many replicas, all in sync, or the timeout expires. Returns
/// the number of such partitions.
async fn wait_until_moved(
    context: &DrillContext,
    topic: &str,
    replicas: usize,
    partition_count: usize,
) -> Result<usize, Problem> {
    let deadline = context.deadline(MOVE_END_TIMEOUT);
    let mut awake = HostKeepAlive(Instant::now());
    let is_moved = |partition: &&PartitionInfo| {
        partition.replicas.len() == replicas && partition.in_sync.len() == replicas
    };
    loop {
        awake.keep_alive(context).await?;
        let done = require_partitions(context, topic)
            .await?
            .iter()
            .filter(is_moved)
            .count();
        if done == partition_count || !has_time_after(&deadline, POLL_INTERVAL).await? {
            return Ok(done);
        }
    }
}

fn count_changed_partitions(before: &[PartitionInfo], now: &[PartitionInfo]) -> usize {
    before
        .iter()
        .zip(now)
        .filter(|(before, now)| before.replicas != now.replicas)
        .count()
}

async fn require_partitions(
    context: &DrillContext,
    topic: &str,
) -> Result<Vec<PartitionInfo>, Problem> {
    let found = fetch_partitions(context, &context.prober, topic).await;
    found.ok_or_else(|| {
        Problem::new(
            ErrorCode::ServiceUnreachable,
            format!("the brokers of topic {topic} are unknown"),
        )
    })
}
