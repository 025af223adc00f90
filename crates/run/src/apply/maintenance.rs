//! Runs a command on hosts while their instances are stopped, one host after another.
//!
//! 1. Instances that do not run on these hosts are started first.
//! 2. For each host, leaders last: wait until the cluster is healthy, stop the instances, run the
//!    command, wait out a reboot, and start the instances again.
//! 3. The first failure ends it all. The host's instances are started again, unless it is lost.

use std::fmt::Write as _;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use sdtd_host::lock::ClusterLock;
use sdtd_host::{HostError, RemoteHost};
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Outcome, Problem};
use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;
use sdtd_plan::operations::maintenance;
use sdtd_plan::operations::start_stop::{self, InstanceSelection};
use sdtd_plan::planning_context;
use sdtd_plan::view::plan_text::warning_text;

use crate::exec::ExecutionReport;
use crate::observe::observe_all;
use crate::observed::Observed;
use crate::prepare::{OutagePolicy, check_outage};
use crate::session::Session;

use super::operator::{Answer, Confirmation, Operator, outage_policy};

/// The pause between two attempts to reach a host that is rebooting.
const TRY_EVERY: Duration = Duration::from_secs(1);
/// How often in a row a host must answer, on the same boot and not shutting down, to count as not
/// rebooted.
const STILL_UP: u32 = 5;
/// How long one check of a host's boot may take.
const LOOK: Duration = Duration::from_secs(20);
/// The exit code of a command that took too long.
const TIMED_OUT: i32 = 124;
/// How many lines of a failed command's output are shown.
const LINES: usize = 20;
/// The script that prints the ID of a host's current boot, and whether the host is shutting down.
const BOOT: &str = "echo \"@boot $(cat /proc/sys/kernel/random/boot_id)\"\n\
    if [ -e /run/systemd/shutdown/scheduled ] || [ \"$(systemctl is-system-running 2>/dev/null)\" = stopping ]; then \
    echo @down; fi";

/// How a maintenance has ended.
#[derive(Debug)]
pub enum MaintenanceOutcome {
    /// The operator said no.
    Declined,
    /// Nothing was changed: it was refused, nobody could be asked, or the cluster is locked.
    NotBegun(CommandFailure),
    /// It ended at this failure, and the remaining hosts were not maintained.
    Incomplete(CommandFailure),
    /// All hosts were maintained, and their instances are ready again.
    Done,
}

/// A shell command to run on hosts while their instances are stopped.
#[derive(Debug, Clone)]
pub struct MaintenanceTask {
    /// The hosts, in this order, except that leaders go last.
    pub hosts: Vec<HostName>,
    /// Whether data with a single replica may be unavailable meanwhile.
    pub accepts_outage: bool,
    /// The command, as a line for the shell.
    pub command: String,
    /// How long it may take.
    pub within: Duration,
    /// How long a host may take to come back.
    pub back_within: Duration,
}

/// Why a host is waited for after its command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RebootExpectation {
    /// It is shutting down.
    Certain,
    /// Its connection was lost, which may have another cause.
    Possible,
}

/// The ID of a host's current boot, and whether the host is shutting down.
#[derive(Debug, Clone, PartialEq, Eq)]
struct BootState {
    id: String,
    is_shutting_down: bool,
}

/// Asks the operator, and maintains one host after another under the cluster's lock.
pub async fn maintain(
    session: &Session,
    task: &MaintenanceTask,
    operator: &mut dyn Operator,
) -> MaintenanceOutcome {
    let policy = outage_policy(task.accepts_outage, operator);
    let (observed, warnings) = match assess_outage(session, task, policy).await {
        Ok(assessed) => assessed,
        Err(failure) => return MaintenanceOutcome::NotBegun(failure),
    };

    session.events.emit(EventKind::Planned {
        text: describe_maintenance(task, &warnings),
        steps: task.hosts.len(),
        unchanged: 0,
    });
    match operator.confirm(Confirmation::Plan).await {
        Ok(Answer::Yes) => {}
        Ok(Answer::No) => return MaintenanceOutcome::Declined,
        Err(failure) => return MaintenanceOutcome::NotBegun(failure),
    }

    let locked = session.with_lock(&observed.cluster, async |lock| {
        match maintain_hosts(session, lock, task, policy).await {
            Ok(()) => MaintenanceOutcome::Done,
            Err(mut failure) => {
                let loss = lock.loss_reason();
                let unreported = loss.filter(|loss| !failure.problems.contains(loss));
                failure.problems.extend(unreported);
                MaintenanceOutcome::Incomplete(failure)
            }
        }
    });
    locked.await.unwrap_or_else(MaintenanceOutcome::NotBegun)
}

async fn maintain_hosts(
    session: &Session,
    lock: &ClusterLock,
    task: &MaintenanceTask,
    policy: OutagePolicy,
) -> Result<(), CommandFailure> {
    // An interrupted run may have left instances stopped. Those on other hosts stay as they are: no
    // record says who stopped them.
    let observed = observe_all(session).await?;
    let selection = InstanceSelection(task.hosts.iter().map(ToString::to_string).collect());
    let start = start_stop::plan_start(session.plan_input(&observed), &selection);
    let started = session.execute_plan(lock, &observed.cluster, start, Default::default());
    fail_if_incomplete(&started.await)?;

    // The first assessment left out the instances that were just started.
    assess_outage(session, task, policy).await?;

    // Leaders move, so they are looked for again before each host.
    let mut left = task.hosts.clone();
    while !left.is_empty() {
        let observed = observe_all(session).await?;
        let host = left.remove(find_next_host(session, &observed, &left).await);
        session.events.emit_phase(format!("maintain {host}"));
        maintain_host(session, lock, &host, task, &observed).await?;
    }
    Ok(())
}

/// Returns warnings of what is unavailable while the hosts are stopped, or fails if `policy`
/// forbids that.
async fn assess_outage(
    session: &Session,
    task: &MaintenanceTask,
    policy: OutagePolicy,
) -> Result<(Observed, Vec<Problem>), CommandFailure> {
    let observed = observe_all(session).await?;
    let stops = maintenance::plan_stops(session.plan_input(&observed), &task.hosts);
    let warnings = check_outage(session, &stops, &observed, policy).await?;
    Ok((observed, warnings))
}

fn describe_maintenance(task: &MaintenanceTask, warnings: &[Problem]) -> String {
    let mut text: String = warnings.iter().map(warning_text).collect();
    let names: Vec<&str> = task.hosts.iter().map(HostName::as_str).collect();
    let _ = writeln!(
        text,
        "on {}:\n  \
           start the instances that do not run\n\
         then on each of these hosts, one at a time (leaders last):\n  \
           check that the cluster is healthy; stop the host's instances\n  \
           {}\n  \
           wait for the host; start its instances; wait until the cluster is healthy",
        names.join(", "),
        task.command
    );
    text
}

/// Returns the index of the first host that has no leader, or 0 if all have one.
async fn find_next_host(session: &Session, observed: &Observed, left: &[HostName]) -> usize {
    let prober = session.create_prober(session.cluster_view(observed));
    for (n, host) in left.iter().enumerate() {
        let mut leads = false;
        for member in prober.view.members.iter().filter(|m| &m.id.host == host) {
            let role = sdtd_plan_model::RoleRef::of_instance(&member.id);
            let role_spec = planning_context::catalog_role_spec(&session.config.catalog, &role);
            let last = role_spec.and_then(|spec| spec.lifecycle.restarted_last());
            if let Some(last) = last {
                leads |= prober.probe_instance(&last, member).await.is_yes();
            }
        }
        if !leads {
            return n;
        }
    }
    0
}

async fn maintain_host(
    session: &Session,
    lock: &ClusterLock,
    host: &HostName,
    task: &MaintenanceTask,
    observed: &Observed,
) -> Result<(), CommandFailure> {
    let input = session.plan_input(observed);
    let stop = maintenance::plan_stop_host(input, host);
    let start = maintenance::plan_start_host(input, host);

    let stopped = session
        .execute_plan(lock, &observed.cluster, stop, Default::default())
        .await;
    let untouched = stopped.changed.values().sum::<usize>() == 0;
    if !stopped.is_complete() && untouched {
        return fail_if_incomplete(&stopped);
    }

    let mut result = fail_if_incomplete(&stopped);
    if result.is_ok() {
        result = run_maintenance_command(session, host, task).await;
        session.events.emit(EventKind::Checked {
            who: host.to_string(),
            what: task.command.clone(),
            outcome: command_outcome(&result),
        });
    }

    // The instances are started even after a failure, unless the host is lost.
    if matches!(&result, Err(failure) if failure.kind == FailureKind::Unreachable) {
        return result;
    }
    let started = session
        .execute_plan(lock, &observed.cluster, start, Default::default())
        .await;
    result.and(fail_if_incomplete(&started))
}

fn command_outcome(result: &Result<(), CommandFailure>) -> Outcome {
    let Err(failure) = result else {
        return Outcome::Changed;
    };
    let code = failure.problems.first().and_then(|problem| problem.code);
    let code = code.unwrap_or(ErrorCode::HostCommandFailed);
    Outcome::Failed {
        error: Problem::new(code, failure.to_string()),
    }
}

/// Runs the command on a host, and waits out a reboot.
async fn run_maintenance_command(
    session: &Session,
    host: &HostName,
    task: &MaintenanceTask,
) -> Result<(), CommandFailure> {
    let hosts = session.fleet.hosts();
    let Some(remote) = hosts.get(host) else {
        let cause = format!("{host} is not connected");
        let problem = Problem::new(ErrorCode::HostUnreachable, cause);
        return Err(CommandFailure::new(FailureKind::Failed, problem));
    };
    let before = fetch_boot_state(remote)
        .await
        .map_err(|error| unreachable_failure(host, &error))?;

    let run = CommandRun::execute(remote, task).await;

    let reboot = match &run.ended {
        Ok(_) if run.is_shutting_down == Some(false) || run.has_timed_out() => None,
        Ok(_) => Some(RebootExpectation::Certain),
        Err(error) if error.is_out_of_reach() => Some(RebootExpectation::Possible),
        Err(error) => return Err(run.to_failure(format!("{host}: {error}"))),
    };
    let rebooted = match reboot {
        Some(reboot) => wait_for_return(session, host, remote, &before, reboot, task).await?,
        None => false,
    };

    let command = &task.command;
    let cause = match &run.ended {
        Ok(Some(0)) => return Ok(()),
        // A command such as `reboot` may cut its own connection.
        Err(_) if rebooted => return Ok(()),
        Ok(_) if run.has_timed_out() => {
            let within = task.within.as_secs();
            format!("{host}: `{command}` took longer than {within} s")
        }
        Ok(Some(code)) => format!("{host}: `{command}` ended with exit {code}"),
        Ok(None) => format!("{host}: `{command}` ended with a signal"),
        Err(error) => format!(
            "{host}: the connection was lost while `{command}` ran ({error}), and the host did not reboot: the result is unknown"
        ),
    };
    Err(run.to_failure(cause))
}

/// What a maintenance command has printed, and how it ended.
struct CommandRun {
    ended: Result<Option<i32>, HostError>,
    last_lines: Vec<String>,
    /// What the host said after the command; `None` if the script did not get that far.
    is_shutting_down: Option<bool>,
}

impl CommandRun {
    async fn execute(remote: &RemoteHost, task: &MaintenanceTask) -> Self {
        // The `echo` ends a last line that the command left open.
        let script = format!(
            "(\n{}\n) </dev/null 2>&1\ncode=$?\necho\n{BOOT}\n(exit $code)",
            task.command
        );

        let mut lines: Vec<String> = Vec::new();
        let mut is_shutting_down: Option<bool> = None;
        let mut parse_line = |line: &str| match line {
            "" => {}
            "@down" => is_shutting_down = Some(true),
            line if line.starts_with("@boot ") => {
                is_shutting_down = is_shutting_down.or(Some(false));
            }
            line => lines.push(line.to_owned()),
        };
        let ended = remote
            .run_script(&script, task.within, &mut parse_line)
            .await;

        lines.drain(..lines.len().saturating_sub(LINES));
        Self {
            ended,
            last_lines: lines,
            is_shutting_down,
        }
    }

    /// A timeout kills the script before it prints the boot state. If that was printed, the exit
    /// code is the command's own.
    fn has_timed_out(&self) -> bool {
        self.is_shutting_down.is_none() && matches!(self.ended, Ok(Some(TIMED_OUT)))
    }

    fn to_failure(&self, cause: String) -> CommandFailure {
        let help = "its services were started again; the remaining hosts were not maintained";
        let problem = Problem::new(ErrorCode::HostCommandFailed, cause)
            .with_log(self.last_lines.clone())
            .with_help(help);
        CommandFailure::new(FailureKind::Failed, problem)
    }
}

/// Waits until a host is back, and returns whether it rebooted. If a reboot is certain, the host is
/// only back with a new boot ID.
async fn wait_for_return(
    session: &Session,
    host: &HostName,
    remote: &RemoteHost,
    before: &BootState,
    reboot: RebootExpectation,
    task: &MaintenanceTask,
) -> Result<bool, CommandFailure> {
    let began = Instant::now();
    let mut last_report = began;
    let mut same_boot_answers = 0;
    let mut why = "it is still shutting down".to_owned();

    while began.elapsed() < task.back_within {
        sleep(TRY_EVERY).await;
        let now = match remote.reconnect().await {
            Ok(()) => fetch_boot_state(remote).await,
            Err(error) => Err(error),
        };
        match now {
            Ok(now) if now.id != before.id => return Ok(true),
            Ok(now) if now.is_shutting_down => same_boot_answers = 0,
            Ok(_) => same_boot_answers += 1,
            Err(error) => {
                same_boot_answers = 0;
                why = error.to_string();
            }
        }
        if same_boot_answers >= STILL_UP && reboot == RebootExpectation::Possible {
            return Ok(false);
        }

        if last_report.elapsed() > Duration::from_secs(5) {
            last_report = Instant::now();
            session.events.emit(EventKind::Waiting {
                wave: format!("maintain {host}"),
                who: host.to_string(),
                why: why.clone(),
            });
        }
    }

    let cause = format!(
        "{host} did not come back within {} s after `{}`: {why}",
        task.back_within.as_secs(),
        task.command
    );
    let help = "start the host, then run the same command again: it starts the host's instances first; the remaining hosts were not maintained";
    Err(CommandFailure::new(
        FailureKind::Unreachable,
        Problem::new(ErrorCode::HostNotBack, cause).with_help(help),
    ))
}

/// Quotes and joins a program and its arguments into one line for the shell. A single argument is
/// taken for such a line already.
#[must_use]
pub fn shell_line(arguments: &[String]) -> String {
    match arguments {
        [line] => line.clone(),
        args => args.iter().map(|w| quote(w)).collect::<Vec<_>>().join(" "),
    }
}

async fn fetch_boot_state(remote: &RemoteHost) -> Result<BootState, HostError> {
    let mut id: Option<String> = None;
    let mut is_shutting_down = false;
    let mut parse_line = |line: &str| {
        is_shutting_down |= line == "@down";
        if id.is_none() {
            id = line.strip_prefix("@boot ").map(str::to_owned);
        }
    };
    remote.run_script(BOOT, LOOK, &mut parse_line).await?;

    let Some(id) = id.filter(|id| !id.is_empty()) else {
        return Err(HostError::Lost("it does not report its boot id".to_owned()));
    };
    Ok(BootState {
        id,
        is_shutting_down,
    })
}

fn unreachable_failure(host: &HostName, error: &HostError) -> CommandFailure {
    let problem = Problem::new(error.code(), format!("{host}: {error}"));
    CommandFailure::new(
        FailureKind::Unreachable,
        problem.with_help("run the same command again"),
    )
}

fn fail_if_incomplete(report: &ExecutionReport) -> Result<(), CommandFailure> {
    if report.interrupted {
        // The user has just interrupted the run, and needs no explanation.
        return Err(CommandFailure::of_problems(
            FailureKind::Interrupted,
            Vec::new(),
        ));
    }
    if report.is_complete() {
        return Ok(());
    }

    let kind = if report.lost.is_empty() {
        FailureKind::Failed
    } else {
        FailureKind::Unreachable
    };
    let failed = report.failed.values().flatten().cloned();
    let problems = report.general.iter().cloned().chain(failed).collect();
    Err(CommandFailure::of_problems(kind, problems))
}
