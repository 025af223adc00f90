//! Runs a command on hosts while their instances are stopped, one host after another.
//!
//! 1. Instances that do not run on these hosts are started first.
//! 2. For each host, leaders last: wait until the cluster is healthy, stop the instances, run the
//!    command, wait out a reboot, and start the instances again.
//! 3. The first failure ends the run. The host's instances are started again if it is reachable.

use std::fmt::Write as _;
use std::time::Duration;

use tokio::time::Instant;

use sdtd_host::lock::ClusterLock;
use sdtd_host::{EXIT_TIMED_OUT, HostError, RemoteHost};
use sdtd_model::Deadline;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Outcome, Problem, RunPhase};
use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;
use sdtd_plan::{
    InstanceSelection, plan_start, plan_start_host, plan_stop_host, plan_stops, warning_text,
};

use crate::error::RunError;
use crate::exec::ExecutionReport;
use crate::observe::observe_all;
use crate::observed::Observed;
use crate::prepare::{OutagePolicy, check_outage};
use crate::session::Session;

use super::operator::{Answer, Confirmation, Operator, outage_policy};

/// The pause between two attempts to reach a host that is rebooting.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);
/// How many consecutive polls must show the same boot ID and no shutdown before a host counts as
/// not rebooted.
const MIN_SAME_BOOT_POLLS: u32 = 5;
/// How long one check of a host's boot may take.
const BOOT_CHECK_TIMEOUT: Duration = Duration::from_secs(20);
/// How many lines of a failed command's output are shown.
const MAX_OUTPUT_LINES: usize = 20;
/// The script that prints the ID of a host's current boot, and whether the host is shutting down.
const BOOT_STATE_SCRIPT: &str = "echo \"@boot $(cat /proc/sys/kernel/random/boot_id)\"\n\
    if [ -e /run/systemd/shutdown/scheduled ] || [ \"$(systemctl is-system-running 2>/dev/null)\" = stopping ]; then \
    echo @down; fi";
/// The environment that answers the questions of debconf, needrestart, dpkg and ucf, since the
/// command has no terminal. A configuration file that was changed on the host is kept.
///
/// `DPKG_FORCE` replaces dpkg's defaults, so it repeats them: `security-mac` and `downgrade`.
const UNATTENDED_ENVIRONMENT: &str = "export DEBIAN_FRONTEND=noninteractive \
    DPKG_FORCE=security-mac,downgrade,confold UCF_FORCE_CONFFOLD=1";

/// How a maintenance has ended.
#[derive(Debug)]
pub enum MaintenanceOutcome {
    /// The operator declined the maintenance.
    Declined,
    /// Nothing was changed: the outage was refused, no operator could confirm, or the cluster is
    /// locked.
    NotBegun(RunError),
    /// The maintenance stopped at this failure, and the remaining hosts were not maintained.
    Incomplete {
        /// The error that stopped the maintenance.
        error: RunError,
        /// Why the cluster lock was lost, unless `error` says so.
        lock_loss: Option<Problem>,
    },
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
    /// The timeout of the command.
    pub within: Duration,
    /// How long a host may take to come back after a reboot.
    pub back_within: Duration,
}

/// Why a host is waited for after its command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RebootExpectation {
    /// The host has reported that it is shutting down.
    Certain,
    /// The connection was lost, which may have another cause than a reboot.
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
        Err(error) => return MaintenanceOutcome::NotBegun(RunError::Operator(error)),
    }

    let locked = session.with_lock(&observed.cluster, async |lock| {
        match maintain_hosts(session, lock, task, policy).await {
            Ok(()) => MaintenanceOutcome::Done,
            Err(error) => MaintenanceOutcome::Incomplete {
                lock_loss: (lock.loss_reason()).filter(|loss| !error.to_problems().contains(loss)),
                error,
            },
        }
    });
    locked.await.unwrap_or_else(MaintenanceOutcome::NotBegun)
}

async fn maintain_hosts(
    session: &Session,
    lock: &ClusterLock,
    task: &MaintenanceTask,
    policy: OutagePolicy,
) -> Result<(), RunError> {
    // An interrupted run may have left instances stopped. Those on other hosts stay as they are: no
    // record says who stopped them.
    let observed = observe_all(session).await?;
    let selection = InstanceSelection(task.hosts.iter().map(ToString::to_string).collect());
    let start = plan_start(session.plan_input(&observed), &selection);
    let started = session.execute_plan(lock, &observed.cluster, start, Default::default());
    fail_if_incomplete(&started.await)?;

    // The first assessment left out the instances that were just started.
    assess_outage(session, task, policy).await?;

    // Leaders move, so they are probed again before each host.
    let mut left = task.hosts.clone();
    while !left.is_empty() {
        let observed = observe_all(session).await?;
        let host = left.remove(find_next_host(session, &observed, &left).await);
        session
            .events
            .emit_phase(RunPhase::Titled(format!("maintain {host}")));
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
) -> Result<(Observed, Vec<Problem>), RunError> {
    let observed = observe_all(session).await?;
    let stops = plan_stops(session.plan_input(&observed), &task.hosts);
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
            let role_spec = session.config.catalog.role_spec(&role.service, &role.role);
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
) -> Result<(), RunError> {
    let input = session.plan_input(observed);
    let stop = plan_stop_host(input, host);
    let start = plan_start_host(input, host);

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
    if matches!(result, Err(RunError::Unreachable(_))) {
        return result;
    }
    let started = session
        .execute_plan(lock, &observed.cluster, start, Default::default())
        .await;
    result.and(fail_if_incomplete(&started))
}

fn command_outcome(result: &Result<(), RunError>) -> Outcome {
    let Err(failure) = result else {
        return Outcome::Changed;
    };
    let code = failure
        .to_problems()
        .first()
        .map_or(ErrorCode::HostCommandFailed, |problem| problem.code);
    Outcome::Failed {
        error: Problem::new(code, failure.to_string()),
    }
}

/// Runs the command on a host, and waits out a reboot.
async fn run_maintenance_command(
    session: &Session,
    host: &HostName,
    task: &MaintenanceTask,
) -> Result<(), RunError> {
    let hosts = session.fleet.hosts();
    let Some(remote) = hosts.get(host) else {
        let cause = format!("{host} is not connected");
        let problem = Problem::new(ErrorCode::HostUnreachable, cause);
        return Err(RunError::from(problem));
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

/// Returns the script that runs a command without input, and then prints the host's boot state.
fn command_script(command: &str) -> String {
    // The `echo` terminates the command's last line, which may lack a newline.
    format!(
        "(\n{UNATTENDED_ENVIRONMENT}\n{command}\n) </dev/null 2>&1\ncode=$?\necho\n{BOOT_STATE_SCRIPT}\n(exit $code)"
    )
}

/// What a maintenance command has printed, and how it ended.
struct CommandRun {
    ended: Result<Option<i32>, HostError>,
    last_lines: Vec<String>,
    /// Whether the host was shutting down after the command; `None` if the script ended earlier.
    is_shutting_down: Option<bool>,
}

impl CommandRun {
    async fn execute(remote: &RemoteHost, task: &MaintenanceTask) -> Self {
        let script = command_script(&task.command);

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

        lines.drain(..lines.len().saturating_sub(MAX_OUTPUT_LINES));
        Self {
            ended,
            last_lines: lines,
            is_shutting_down,
        }
    }

    /// A timeout kills the script before it prints the boot state. If that was printed, the exit
    /// code is the command's own.
    fn has_timed_out(&self) -> bool {
        self.is_shutting_down.is_none() && matches!(self.ended, Ok(Some(EXIT_TIMED_OUT)))
    }

    fn to_failure(&self, cause: String) -> RunError {
        let help = "its services were started again; the remaining hosts were not maintained";
        let problem = Problem::new(ErrorCode::HostCommandFailed, cause)
            .with_log(self.last_lines.clone())
            .with_help(help);
        RunError::from(problem)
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
) -> Result<bool, RunError> {
    let deadline = Deadline::after(task.back_within);
    let mut last_report = Instant::now();
    let mut same_boot_polls = 0;
    let mut why = "it is still shutting down".to_owned();

    while deadline.pause(RECONNECT_INTERVAL).await.is_ok() {
        let now = match remote.reconnect().await {
            Ok(()) => fetch_boot_state(remote).await,
            Err(error) => Err(error),
        };
        match now {
            Ok(now) if now.id != before.id => return Ok(true),
            Ok(now) if now.is_shutting_down => same_boot_polls = 0,
            Ok(_) => same_boot_polls += 1,
            Err(error) => {
                same_boot_polls = 0;
                why = error.to_string();
            }
        }
        if same_boot_polls >= MIN_SAME_BOOT_POLLS && reboot == RebootExpectation::Possible {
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
    Err(RunError::unreachable(
        Problem::new(ErrorCode::HostNotBack, cause).with_help(help),
    ))
}

/// Quotes and joins a program and its arguments into one line for the shell. A single argument is
/// treated as a complete shell line, and not quoted.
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
    remote
        .run_script(BOOT_STATE_SCRIPT, BOOT_CHECK_TIMEOUT, &mut parse_line)
        .await?;

    let Some(id) = id.filter(|id| !id.is_empty()) else {
        return Err(HostError::Lost("it does not report its boot id".to_owned()));
    };
    Ok(BootState {
        id,
        is_shutting_down,
    })
}

fn unreachable_failure(host: &HostName, error: &HostError) -> RunError {
    let problem = Problem::new(error.code(), format!("{host}: {error}"));
    RunError::unreachable(problem.with_help("run the same command again"))
}

fn fail_if_incomplete(report: &ExecutionReport) -> Result<(), RunError> {
    if report.interrupted {
        // The user has just interrupted the run, and needs no explanation.
        return Err(RunError::Interrupted(Vec::new()));
    }
    if report.is_complete() {
        return Ok(());
    }

    let failed = report.failed.values().flatten().cloned();
    let problems = report.general.iter().cloned().chain(failed).collect();
    if report.lost.is_empty() {
        Err(RunError::Failed(problems))
    } else {
        Err(RunError::Unreachable(problems))
    }
}

#[cfg(test)]
mod tests {
    use sdtd_testkit::ShellTest;

    use super::*;

    /// Builds a package with one configuration file, and installs it below `root/`.
    fn install_package(test: &ShellTest, version: u32) -> String {
        let control = format!(
            "Package: mill\nVersion: {version}\nArchitecture: all\nMaintainer: m\nDescription: d\n"
        );
        test.write("mill/DEBIAN/control", &control);
        test.write("mill/DEBIAN/conffiles", "/etc/mill.conf\n");
        test.write("mill/etc/mill.conf", &format!("of version {version}\n"));

        let command = "chmod 755 mill/DEBIAN && dpkg-deb --build mill && PATH=$PATH:/usr/sbin:/sbin \
            dpkg --root=\"$PWD/root\" --log=log --force-not-root --install mill.deb";
        let output = test.run(&command_script(command));
        assert!(output.is_success(), "{}", output.stdout);
        test.read("root/etc/mill.conf")
    }

    #[test]
    fn an_upgrade_keeps_a_changed_configuration_file_without_asking() {
        sdtd_testkit::require_programs(&["dpkg"]);
        let test = ShellTest::new(&["sh"]);
        test.write("root/var/lib/dpkg/status", "");
        assert_eq!(install_package(&test, 1), "of version 1\n");
        assert_eq!(install_package(&test, 2), "of version 2\n");

        test.write("root/etc/mill.conf", "changed\n");
        assert_eq!(install_package(&test, 3), "changed\n");
    }
}
