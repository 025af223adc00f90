//! `sdtd maintain`: takes one host after another out of the cluster, and runs a command on it.

use std::time::Duration;

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_inventory::{Cluster, HostConnection};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, RunSummary};
use sdtd_model::id::HostName;
use sdtd_run::apply::{MaintenanceOutcome, MaintenanceTask, maintain, shell_line};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryOption;
use crate::cli::args::roll::AcceptOutageArg;
use crate::cli::args::timings::TimingsArg;
use crate::cli::context::change::UNCHANGED_HEADLINE;
use crate::cli::context::inventory::open_inventory;
use crate::cli::context::operator::CommandOperator;
use crate::cli::context::run::{CommandRun, begin_run};
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::{CommandError, CommandResult};
use crate::report;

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
    /// The command to run as root on each host: `-- reboot`, `-- 'apt-get update && apt-get -y upgrade'`. A single
    /// argument is run by the shell, several are a program and its arguments.
    #[arg(required = true, last = true, value_name = "COMMAND")]
    command: Vec<String>,
    #[command(flatten)]
    accept: AcceptOutageArg,
    #[command(flatten)]
    timings: TimingsArg,
}

/// Runs `sdtd maintain`. A host that does not come back counts as unreachable.
pub(crate) async fn run_maintain_command(
    global: &GlobalArgs,
    args: &MaintainArgs,
) -> CommandResult {
    let mut names = args.hosts.clone();
    let inventory = args.inventory.take_from(&mut names);
    if names.is_empty() != args.all {
        let cause = "name the hosts, or choose all with --all";
        return Err(CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::InvalidArgument,
            cause,
        )
        .into());
    }

    let opened = open_inventory(global, &inventory)?;
    let cluster = &opened.loaded.cluster;
    let hosts = selected_hosts(cluster, &names)?;
    let task = MaintenanceTask {
        hosts,
        accepts_outage: args.accept.accept_unavailable,
        command: shell_line(&args.command),
        within: Duration::from_secs(args.within.max(1)),
        back_within: Duration::from_secs(args.back_within.max(1)),
    };
    refuse_local_reboot(cluster, &task.hosts, &task.command)?;

    let run = begin_run(global, opened, "maintain", UnreachablePolicy::Fatal).await?;
    let mut operator = CommandOperator {
        global,
        run: &run,
        edit: None,
        remembers_inventory: false,
    };
    let outcome = maintain(&run.session, &task, &mut operator).await;

    let log = run.log_file();
    let result = report_maintenance(run, &task, outcome).await;
    args.timings.show_after_run(global, &log, result)
}

async fn report_maintenance(
    run: CommandRun,
    task: &MaintenanceTask,
    outcome: MaintenanceOutcome,
) -> CommandResult {
    match outcome {
        MaintenanceOutcome::Declined => {
            Err(run.fail(CommandError::Declined, UNCHANGED_HEADLINE).await)
        }
        MaintenanceOutcome::NotBegun(failure) => Err(run.fail(failure, UNCHANGED_HEADLINE).await),
        MaintenanceOutcome::Incomplete { error, lock_loss } => {
            let mut failure = CommandFailure::from(error);
            failure.problems.extend(lock_loss);
            Err(run.fail(failure, "not all hosts were maintained").await)
        }
        MaintenanceOutcome::Done => {
            let hosts = report::count_noun(task.hosts.len(), "host");
            let summary = RunSummary {
                headline: format!("{hosts} maintained, and the cluster is healthy"),
                next: vec![format!("sdtd status {}", run.path.display())],
                ..RunSummary::default()
            };
            run.finish_with_summary(summary).await;
            Ok(())
        }
    }
}

/// Returns the named hosts without duplicates; all hosts if none is named.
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

/// Fails if the command could reboot the machine on which sdtd runs.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reboot_commands_are_detected_by_program_name() {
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
