//! Kills a run of sdtd halfway through a rolling restart, and repeats it.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;
use tracing::debug;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::InstanceId;
use sdtd_plan_model::{InstanceView, RoleRef};

use super::drill_context::DrillContext;
use super::drill_context::has_time_after;
use super::drill_host::UnitProcess;
use super::drill_spec::DrillSpec;
use super::proof::KilledRun;
use super::self_invocation::last_output;
use super::target::candidate_targets;

/// How long the child run of sdtd may take.
const RUN_TIMEOUT: Duration = Duration::from_secs(1200);
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// How often idle hosts get a request, so that their connections stay open.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// The process of each instance; `None` for one that does not run.
type ProcessesByInstance = BTreeMap<InstanceId, Option<UnitProcess>>;

/// Starts a rolling restart, kills sdtd after the first member, and repeats it. Returns the role,
/// and what was observed.
pub async fn run_and_kill_restart(
    context: &DrillContext,
    drill: &DrillSpec,
    output_file: &Path,
) -> Result<(String, KilledRun), Problem> {
    let all = candidate_targets(&context.prober.view, drill);
    let first = all.first().map(|m| RoleRef::of_instance(&m.id));
    let role = first
        .ok_or_else(|| Problem::new(ErrorCode::NoDrillTarget, "there is no instance to restart"))?;
    let members: Vec<&InstanceView> = context.prober.view.members_of_role(&role).collect();

    // Partitions with a single replica are briefly unavailable, which is acceptable in a drill.
    let arguments = ["restart", "--yes", "--accept-unavailable", "--only"];
    let mut arguments: Vec<OsString> = arguments.map(OsString::from).into();
    arguments.extend([
        role.to_string().into(),
        context.self_invocation.inventory.clone().into(),
    ]);

    let before = find_processes(context, &members).await?;
    let mut child = context.self_invocation.spawn(&arguments, output_file)?;
    let deadline = context.deadline(RUN_TIMEOUT);
    let mut awake = HostKeepAlive(Instant::now());
    let alive = loop {
        awake.keep_alive(context).await?;
        if !matches!(child.try_wait(), Ok(None)) {
            break false;
        }
        if count_new_processes(&before, &find_processes(context, &members).await?) > 0 {
            break matches!(child.try_wait(), Ok(None));
        }
        if !has_time_after(&deadline, POLL_INTERVAL).await? {
            break false;
        }
    };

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

    let restarted = count_new_processes(&before, &find_processes(context, &members).await?);
    let detail = format!(
        "killed when {restarted} of {} had been restarted",
        members.len()
    );
    context.report_progress(drill, "run", detail);

    let again = run_again(context, &arguments, output_file).await?;
    let run = KilledRun {
        alive,
        restarted,
        of: members.len(),
        again,
    };
    Ok((role.to_string(), run))
}

/// Runs sdtd to its end, warns if it fails, and returns its exit code; `None` after a signal or 20
/// minutes.
pub(super) async fn run_again(
    context: &DrillContext,
    arguments: &[OsString],
    output_file: &Path,
) -> Result<Option<i32>, Problem> {
    let mut child = context.self_invocation.spawn(arguments, output_file)?;
    let deadline = context.deadline(RUN_TIMEOUT);
    let mut awake = HostKeepAlive(Instant::now());
    loop {
        awake.keep_alive(context).await?;
        match child.try_wait() {
            Ok(Some(status)) => {
                if !status.success() {
                    let text = format!(
                        "the next run ended with {status}: {}",
                        last_output(output_file)
                    );
                    let problem = Problem::new(ErrorCode::DrillFailed, text);
                    context.events.emit_warning(problem);
                }
                return Ok(status.code());
            }
            Ok(None) if has_time_after(&deadline, POLL_INTERVAL).await? => {}
            Ok(None) => return Ok(None),
            Err(error) => {
                debug!(%error, "could not wait for the next run");
                return Ok(None);
            }
        }
    }
}

/// Counts the instances that run as another process than before.
fn count_new_processes(before: &ProcessesByInstance, now: &ProcessesByInstance) -> usize {
    let has_new_process = |(id, had): &(&InstanceId, &Option<UnitProcess>)| {
        let now = now.get(id).copied().flatten();
        // An instance that is down is being restarted; it counts when it is back.
        matches!((had, now), (Some(had), Some(now)) if !had.is_same_process(&now))
    };
    before.iter().filter(has_new_process).count()
}

/// The time of the last request to all hosts, which keeps their connections open.
pub(super) struct HostKeepAlive(pub(super) Instant);

impl HostKeepAlive {
    /// Sends a request to all hosts if the last one was at least 10 seconds ago, so that idle
    /// connections stay open.
    pub(super) async fn keep_alive(&mut self, context: &DrillContext) -> Result<(), Problem> {
        if self.0.elapsed() < KEEP_ALIVE_INTERVAL {
            return Ok(());
        }
        let hosts = context
            .state_paths
            .keys()
            .filter_map(|host| context.drill_host(host));
        let each = hosts.map(|host| async move { host.find_processes(&[]).await.map(|_| ()) });
        self.0 = Instant::now();
        join_all(each).await.into_iter().collect()
    }
}

async fn find_processes(
    context: &DrillContext,
    members: &[&InstanceView],
) -> Result<ProcessesByInstance, Problem> {
    let each = members.iter().map(|member| async {
        let host = context.require_drill_host(&member.id.host)?;
        let units = [member.unit.clone()];
        let found = host.find_processes(&units).await?;
        let process = found.get(&member.unit).copied().flatten();
        Ok::<_, Problem>((member.id.clone(), process))
    });
    join_all(each).await.into_iter().collect()
}
