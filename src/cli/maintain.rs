//! `sdtd maintain`: hosts are taken out of the cluster one after another, a command is run, and they come back.

use std::fmt::Write as _;
use std::time::Duration;

use clap::Args;

use sdtd_host::lock::ClusterLock;
use sdtd_inventory::{Cluster, HostConnection};
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Problem, RunSummary};
use sdtd_model::id::HostName;
use sdtd_plan::plan_text::warning_text;
use sdtd_run::session::{MaintenanceTask, OutagePolicy, command_line};

use crate::report;

use super::GlobalArgs;
use super::deploy::ask_to_continue;
use super::history::TimingsArg;
use super::inventory_arg::InventoryOption;
use super::roll_args::AcceptOutageArg;
use super::setup::{self, CommandRun, UnreachablePolicy};

/// Programs that can stop or reboot a host.
const REBOOT_PROGRAMS: [&str; 8] = [
    "reboot",
    "shutdown",
    "poweroff",
    "halt",
    "kexec",
    "telinit",
    "init",
    "systemctl",
];

/// Arguments of `sdtd maintain`: the hosts, the command, time limits for it and a reboot, accepted outages, timings.
#[derive(Debug, Args)]
pub struct MaintainArgs {
    #[command(flatten)]
    inventory: InventoryOption,
    /// The hosts, in this order.
    #[arg(value_name = "HOST", required_unless_present = "all")]
    hosts: Vec<String>,
    /// Maintain all hosts of the inventory.
    #[arg(long)]
    all: bool,
    /// Seconds that the command may take on each host.
    #[arg(long, default_value_t = 3600, value_name = "SECONDS", value_parser = sdtd_model::units::parse_seconds)]
    within: u64,
    /// Seconds to wait for a host that reboots.
    #[arg(long, default_value_t = 900, value_name = "SECONDS", value_parser = sdtd_model::units::parse_seconds)]
    back_within: u64,
    /// The command to run as root on each host: `-- reboot`, `-- apt-get -y upgrade`. A single argument is run by the
    /// shell, several are a program and its arguments.
    #[arg(required = true, last = true, value_name = "COMMAND")]
    command: Vec<String>,
    #[command(flatten)]
    accept: AcceptOutageArg,
    #[command(flatten)]
    timings: TimingsArg,
}

/// Runs `sdtd maintain`: asks, then on one host after another stops the services, runs a command, and starts them.
/// It refuses a command that could reboot this machine.
///
/// # Errors
/// As the exit codes tell; 3 when a host did not come back.
pub(crate) async fn run_maintain_command(
    global: &GlobalArgs,
    args: &MaintainArgs,
) -> Result<(), CommandFailure> {
    let mut names = args.hosts.clone();
    let inventory = args.inventory.take_from(&mut names);
    if names.is_empty() != args.all {
        let cause = "name the hosts, or choose all with --all";
        return Err(CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::InvalidArgument,
            cause,
        ));
    }
    let opened = setup::open_inventory(global, &inventory)?;
    let cluster = &opened.loaded.cluster;
    let hosts = selected_hosts(cluster, &names)?;
    let how = MaintenanceTask {
        command: command_line(&args.command),
        within: Duration::from_secs(args.within.max(1)),
        back_within: Duration::from_secs(args.back_within.max(1)),
    };
    refuse_local_reboot(cluster, &hosts, &how.command)?;
    let run = setup::begin_run(global, opened, "maintain", UnreachablePolicy::Fatal).await?;
    let log = run.log_file();
    let policy = args.accept.outage_policy(global);
    let done = maintain_hosts(global, run, &hosts, &how, policy).await;
    args.timings.show_after_run(global, &log, done)
}

/// Returns the hosts with these names, each once, or all hosts if none is named; fails for an unknown name.
fn selected_hosts(cluster: &Cluster, names: &[String]) -> Result<Vec<HostName>, CommandFailure> {
    if names.is_empty() {
        return Ok(cluster.hosts.keys().cloned().collect());
    }
    let mut hosts: Vec<HostName> = Vec::new();
    for name in names {
        let Some(host) = cluster.hosts.keys().find(|host| host.as_str() == name) else {
            let names: Vec<&str> = cluster.hosts.keys().map(HostName::as_str).collect();
            let cause = format!("there is no host `{name}` in the inventory");
            let help = format!("its hosts are {}", names.join(", "));
            return Err(CommandFailure::new(
                FailureKind::Usage,
                Problem::new(ErrorCode::UnknownHost, cause).with_help(help),
            ));
        };
        if !hosts.contains(host) {
            hosts.push(host.clone());
        }
    }
    Ok(hosts)
}

/// Fails if one of `hosts` is this machine and the command names a program that can reboot it, such as `systemctl`.
fn refuse_local_reboot(
    cluster: &Cluster,
    hosts: &[HostName],
    command: &str,
) -> Result<(), CommandFailure> {
    let is_local = |host: &&HostName| {
        let host = cluster.hosts.get(*host);
        host.is_some_and(|host| matches!(host.connection, HostConnection::Local { .. }))
    };
    match hosts.iter().find(is_local) {
        Some(host) if has_reboot_program(command) => {
            let cause = format!(
                "{host} is this machine (`connection: local`): `{command}` could stop sdtd itself"
            );
            let help = "reboot this machine yourself, then start its services with `sdtd start`";
            Err(CommandFailure::new(
                FailureKind::Refused,
                Problem::new(ErrorCode::InvalidArgument, cause).with_help(help),
            ))
        }
        _ => Ok(()),
    }
}

/// Whether a word of a shell command names one of [`REBOOT_PROGRAMS`], with or without a folder.
fn has_reboot_program(command: &str) -> bool {
    command
        .split(|c: char| c.is_whitespace() || ";&|<>()`'\"\\".contains(c))
        .map(|path| path.rsplit('/').next().unwrap_or_default())
        .any(|program| REBOOT_PROGRAMS.contains(&program))
}

/// Checks the maintenance for outages, shows what will happen, asks the user, and acquires the cluster's lock.
async fn confirm_and_lock(
    global: &GlobalArgs,
    run: &mut CommandRun,
    hosts: &[HostName],
    task: &MaintenanceTask,
    policy: OutagePolicy,
) -> Result<ClusterLock, CommandFailure> {
    let warnings = run.session.assess_maintenance(hosts, policy).await?;
    run.events.emit(EventKind::Planned {
        text: describe_maintenance(hosts, &task.command, &warnings),
        steps: hosts.len(),
        unchanged: 0,
    });
    ask_to_continue(global, run).await?;
    run.acquire_lock(global).await
}

/// Asks the user; under the lock, host by host, stops the instances, runs the command and starts them; ends the run.
async fn maintain_hosts(
    global: &GlobalArgs,
    mut run: CommandRun,
    hosts: &[HostName],
    task: &MaintenanceTask,
    policy: OutagePolicy,
) -> Result<(), CommandFailure> {
    let lock = match confirm_and_lock(global, &mut run, hosts, task, policy).await {
        Ok(lock) => lock,
        Err(failure) => {
            return Err(run
                .end_with_failure(Some(failure), "nothing was changed")
                .await);
        }
    };
    let done = run.session.maintain_hosts(hosts, task, policy).await;
    let lost = lock.loss_reason();
    lock.release().await;
    match done {
        Err(mut failure) => {
            failure.problems.extend(lost);
            Err(run
                .end_with_failure(Some(failure), "not all hosts were maintained")
                .await)
        }
        Ok(()) => {
            let summary = RunSummary {
                headline: format!(
                    "{} maintained, and the cluster is healthy",
                    report::count_noun(hosts.len(), "host")
                ),
                next: vec![format!("sdtd status {}", run.path.display())],
                ..RunSummary::default()
            };
            run.finish_with_summary(summary).await;
            Ok(())
        }
    }
}

/// Returns the text that tells the user what will be done on which hosts, preceded by warnings.
fn describe_maintenance(hosts: &[HostName], command: &str, warnings: &[Problem]) -> String {
    let mut text: String = warnings.iter().map(warning_text).collect();
    let names: Vec<&str> = hosts.iter().map(HostName::as_str).collect();
    let _ = writeln!(text, "on {}:", names.join(", "));
    let _ = writeln!(text, "  start the instances that do not run");
    let _ = writeln!(
        text,
        "then on each of these hosts, one at a time (leaders last):"
    );
    let _ = writeln!(
        text,
        "  check that the cluster is healthy; stop the host's instances"
    );
    let _ = writeln!(text, "  {command}");
    let _ = writeln!(
        text,
        "  wait for the host; start its instances; wait until the cluster is healthy"
    );
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_ends_a_boot_is_known_by_its_program() {
        for command in [
            "reboot",
            "/sbin/reboot",
            "apt-get -y upgrade && reboot",
            "'systemctl' 'reboot'",
            "sh -c \"reboot\"",
            "(reboot)",
            "echo $(reboot)",
            "echo `reboot`",
            "sudo\treboot",
            "reboot>/dev/null",
            "\\reboot",
        ] {
            assert!(has_reboot_program(command), "{command}");
        }
        for command in ["apt-get -y upgrade", "uptime", "echo rebooted"] {
            assert!(!has_reboot_program(command), "{command}");
        }
    }
}
