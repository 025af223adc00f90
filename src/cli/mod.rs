//! The command line: parses the arguments, runs the command, and returns its exit code.
//!
//! This file only dispatches. `commands` has the commands, `args` the arguments that they share,
//! and `context` their shared setup: the inventory, the run and its reporters.

mod args;
mod commands;
mod context;
mod error;
mod help;
mod output;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;

use crate::exit_code::exit_code;

use self::args::global::GlobalArgs;
use self::commands::change::{maintain, migrate, rebalance, rollback, scale, start_stop, upgrade};
use self::commands::data::{connect, consume, groups, jobs, produce, shell, topics};
use self::commands::fix::{disconnect, exec, explain, history, replace, support, unlock};
use self::commands::look::{dashboard, diagram, logs, serve_dashboard, status, top, watch};
use self::commands::protect::{backup, restore, secret, security, users};
use self::commands::setup::{check, deploy, destroy, init, plan};
use self::commands::testing::{bench, drill, verify};
use self::commands::tools::{
    bundle, completions, lock_requirements, manual, reference, schema, service,
};
use self::error::{CommandError, CommandResult};

/// Turns a handful of Linux hosts into a correct, highly available data cluster, over SSH.
#[derive(Debug, Parser)]
#[command(name = "sdtd", version)]
pub struct Cli {
    #[command(flatten)]
    global: GlobalArgs,
    #[command(subcommand)]
    command: Command,
}

/// The subcommands of `sdtd`.
#[derive(Debug, Subcommand)]
enum Command {
    /// Write a first inventory.
    ///
    /// It asks a few questions on a terminal. Options answer them in advance.
    Init(init::InitArgs),
    /// Check whether the hosts are ready.
    ///
    /// It looks at memory, disks, ports, clocks and names.
    Check(check::CheckArgs),
    /// Show what `deploy` would change, and why.
    ///
    /// It changes nothing.
    Plan(plan::PlanArgs),
    /// Make the cluster match the inventory, and verify it.
    Deploy(deploy::DeployArgs),
    /// Draw the hosts, instances and connections.
    ///
    /// It contacts no host.
    Diagram(diagram::DiagramArgs),
    /// Write a report with the diagram, benchmarks and drills.
    ///
    /// It is one HTML or Markdown file, in English or French, without secrets.
    Report(commands::look::report::ReportArgs),
    /// Show the state, version and health of each instance.
    Status(status::StatusArgs),
    /// Test whether the cluster works.
    ///
    /// It tests ports, quorums and registrations, and writes and reads a message.
    Verify(verify::VerifyArgs),
    /// List, create, change and delete topics.
    Topics(topics::TopicsArgs),
    /// Write lines, files or invented samples to a topic.
    Produce(produce::ProduceArgs),
    /// Print, search or follow the messages of a topic.
    ///
    /// It reads alone, or as a member of a consumer group.
    Consume(consume::ConsumeArgs),
    /// Show consumer groups and their lag, or reset offsets.
    #[command(subcommand)]
    Groups(groups::GroupsCommand),
    /// List, stop and start jobs, and show their logs.
    #[command(subcommand)]
    Jobs(jobs::JobsCommand),
    /// Open a service's client, or a shell of an app, job or host.
    ///
    /// It runs on a healthy host, and is logged in already. It passes on input, output, signals and
    /// the exit code, so it also works in pipes.
    Shell(shell::ShellArgs),
    /// Bring the cluster's ports to localhost, through SSH.
    ///
    /// Without a command it prints the addresses and waits. With an app's name, the command gets
    /// that app's variables, which then point at these ports.
    Connect(connect::ConnectArgs),
    /// Watch hosts, instances, topics and groups live.
    Top(top::TopArgs),
    /// Serve a live web page, and metrics for Prometheus.
    Dashboard(dashboard::DashboardArgs),
    /// Serve the read-only dashboard on a host; the service `dashboard` starts this.
    #[command(hide = true)]
    ServeDashboard(serve_dashboard::ServeDashboardArgs),
    /// Check the cluster regularly, and send alerts.
    ///
    /// Alerts go to a webhook or a command. It can also make backups on a schedule.
    Watch(watch::WatchArgs),
    /// Measure throughput and latency, and name the limit.
    Bench(bench::BenchArgs),
    /// Generate the load of a benchmark; `sdtd bench` starts this.
    #[command(hide = true)]
    BenchWorker,
    /// Start stopped instances, in the right order.
    Start(start_stop::StartStopArgs),
    /// Stop running instances, in reverse order.
    Stop(start_stop::StopArgs),
    /// Restart instances one at a time.
    ///
    /// Each restarts only while the others are healthy.
    Restart(start_stop::RestartArgs),
    /// Change the number of brokers, servers or other members.
    ///
    /// It changes both the inventory and the cluster.
    Scale(scale::ScaleArgs),
    /// Distribute data evenly among the members.
    Rebalance(rebalance::RebalanceArgs),
    /// Run a command such as `reboot` on one host at a time.
    ///
    /// Each host's services are stopped meanwhile, and only while the cluster is healthy.
    Maintain(maintain::MaintainArgs),
    /// Rebuild a dead host or disk from the other replicas.
    Replace(replace::ReplaceArgs),
    /// Change the version of a service while it runs.
    ///
    /// `--finalize` makes the change permanent.
    Upgrade(upgrade::UpgradeArgs),
    /// Change a setting that needs several steps, such as KRaft.
    ///
    /// All steps but the last can be undone.
    Migrate(migrate::MigrateArgs),
    /// Undo the last change of settings and packages.
    Rollback(rollback::RollbackArgs),
    /// Save databases, topics and files in a folder.
    ///
    /// The folder is on this machine or on a host. `--list` shows the backups in it.
    Backup(backup::BackupArgs),
    /// Fill a deployed cluster from a backup.
    ///
    /// Afterwards it compares the counts of every store with the backup.
    Restore(restore::RestoreArgs),
    /// Remove the cluster from its hosts.
    ///
    /// It first lists what will be deleted.
    Destroy(destroy::DestroyArgs),
    /// Show or follow the logs of instances.
    Logs(logs::LogsArgs),
    /// Run a command as root on all hosts at once.
    ///
    /// It gets no input. For a terminal, or the tools of a service, use `sdtd shell`.
    Exec(exec::ExecArgs),
    /// List earlier runs, or show the output of one again.
    ///
    /// It knows the runs from this machine.
    History(history::HistoryArgs),
    /// Collect one file for someone who helps you.
    ///
    /// Secrets are masked in it.
    Support(support::SupportArgs),
    /// Pack the packages for a site without internet access.
    ///
    /// Those of the hosts' distribution, such as Python, are only named.
    Bundle(bundle::BundleArgs),
    /// Lock an app's Python requirements, or a plugin's jars.
    ///
    /// It resolves them for the hosts, and writes them with their hashes to a lock file.
    LockRequirements(lock_requirements::LockRequirementsArgs),
    /// Cause faults on purpose, and check that nothing is lost.
    Drill(drill::DrillArgs),
    /// Remove the cluster's lock after a run died.
    Unlock(unlock::UnlockArgs),
    /// Close SSH connections that earlier runs kept open.
    ///
    /// Runs keep them open if the inventory says `ssh: { persist: … }`.
    Disconnect(disconnect::DisconnectArgs),
    /// Show or switch TLS and logins while the cluster runs.
    #[command(subcommand)]
    Security(security::SecurityCommand),
    /// List the logins of programs, or print a client's settings.
    #[command(subcommand)]
    Users(users::UsersCommand),
    /// Print a password or another secret of a service.
    Secret(secret::SecretArgs),
    /// Create, check and render a service of your own.
    ///
    /// It contacts no host.
    #[command(subcommand)]
    Service(service::ServiceCommand),
    /// Explain an error code: its cause and its remedy.
    Explain(explain::ExplainArgs),
    /// Print completions for a shell.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Print the JSON Schema of the inventory.
    Schema,
    /// Print a reference as Markdown.
    #[command(hide = true)]
    Reference {
        /// The reference to print.
        #[arg(value_parser = [
            "inventory", "catalog", "templates", "drills", "errors", "commands",
            "exit-codes", "findings",
        ])]
        which: String,
    },
    /// Write the man pages.
    #[command(hide = true)]
    Manual {
        /// The folder that gets them.
        folder: std::path::PathBuf,
    },
}

/// Runs sdtd with the arguments of this process, and returns its exit code.
pub fn main() -> ExitCode {
    // Processes that outlive sdtd, such as local services, must not inherit a file or a lock of its
    // caller.
    close_fds::set_fds_cloexec(3, &[]);
    sdtd_security::forbid_core_files();

    let cli = match parse_command_line() {
        Ok(cli) => cli,
        Err(error) => {
            let code = if error.use_stderr() {
                exit_code(FailureKind::Usage)
            } else {
                0
            };
            let _ = error.print();
            return ExitCode::from(code);
        }
    };

    let runtime = match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime,
        Err(error) => {
            let failure =
                CommandFailure::from_error(FailureKind::Failed, ErrorCode::InternalError, error);
            return report_error(&cli.global, &failure.into());
        }
    };

    let code = match runtime.block_on(run_command(&cli)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(CommandError::Exited(code)) => ExitCode::from(code),
        // `consume` and `shell` reserve stdout for the user's data, even with `--json`.
        Err(failure) if matches!(cli.command, Command::Consume(_) | Command::Shell(_)) => {
            report_error(&cli.global.without_screen(), &failure)
        }
        Err(failure) => report_error(&cli.global, &failure),
    };
    runtime.shutdown_background();
    code
}

fn parse_command_line() -> Result<Cli, clap::Error> {
    let mut command = help::add_help(Cli::command());
    let mut matches = command.try_get_matches_from_mut(std::env::args_os())?;
    Cli::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut command))
}

async fn run_command(cli: &Cli) -> CommandResult {
    crate::report::start_debug_log()
        .map_err(|problem| CommandFailure::new(FailureKind::Usage, problem))?;
    let global = &cli.global;
    match &cli.command {
        Command::Init(args) => init::run_init_command(global, args)?,
        Command::Check(args) => check::run_check_command(global, args).await?,
        Command::Plan(args) => plan::run_plan_command(global, args).await?,
        Command::Diagram(args) => diagram::run_diagram_command(global, args)?,
        Command::Report(args) => commands::look::report::run_report_command(global, args).await?,
        Command::Deploy(args) => deploy::run_deploy_command(global, args).await?,
        Command::Status(args) => status::run_status_command(global, args).await?,
        Command::Verify(args) => verify::run_verify_command(global, args).await?,
        Command::Topics(args) => topics::run_topics_command(global, args).await?,
        Command::Produce(args) => produce::run_produce_command(global, args).await?,
        Command::Consume(args) => consume::run_consume_command(global, args).await?,
        Command::Groups(command) => groups::run_groups_command(global, command).await?,
        Command::Jobs(command) => jobs::run_jobs_command(global, command).await?,
        Command::Shell(args) => shell::run_shell_command(global, args).await?,
        Command::Connect(args) => connect::run_connect_command(global, args).await?,
        Command::Top(args) => top::run_top_command(global, args).await?,
        Command::Dashboard(args) => dashboard::run_dashboard_command(global, args).await?,
        Command::ServeDashboard(args) => serve_dashboard::run_serve_dashboard_command(args).await?,
        Command::Watch(args) => watch::run_watch_command(global, args).await?,
        Command::Bench(args) => bench::run_bench_command(global, args).await?,
        Command::BenchWorker => bench::run_worker().await?,
        Command::Start(args) => start_stop::run_start(global, args).await?,
        Command::Stop(args) => start_stop::run_stop(global, args).await?,
        Command::Restart(args) => start_stop::run_restart(global, args).await?,
        Command::Scale(args) => scale::run_scale_command(global, args).await?,
        Command::Rebalance(args) => rebalance::run_rebalance(global, args).await?,
        Command::Maintain(args) => maintain::run_maintain_command(global, args).await?,
        Command::Replace(args) => replace::run_replace_command(global, args).await?,
        Command::Upgrade(args) => upgrade::run_upgrade_command(global, args).await?,
        Command::Migrate(args) => migrate::run_migrate_command(global, args).await?,
        Command::Rollback(args) => rollback::run_rollback_command(global, args).await?,
        Command::Backup(args) => backup::run_backup_command(global, args).await?,
        Command::Restore(args) => restore::run_restore_command(global, args).await?,
        Command::Destroy(args) => destroy::run_destroy_command(global, args).await?,
        Command::Logs(args) => logs::run_logs(global, args).await?,
        Command::Exec(args) => exec::run_exec_command(global, args).await?,
        Command::History(args) => history::run_history_command(global, args)?,
        Command::Support(args) => support::run_support_command(global, args).await?,
        Command::Bundle(args) => bundle::run_bundle_command(global, args).await?,
        Command::LockRequirements(args) => {
            lock_requirements::run_lock_requirements_command(global, args).await?;
        }
        Command::Drill(args) => drill::run_drill_command(global, args).await?,
        Command::Unlock(args) => unlock::run_unlock_command(global, args).await?,
        Command::Disconnect(args) => disconnect::run_disconnect_command(global, args).await?,
        Command::Security(command) => security::run_security_command(global, command).await?,
        Command::Users(command) => users::run_users_command(global, command).await?,
        Command::Secret(args) => secret::run_secret_command(global, args).await?,
        Command::Service(command) => service::run_service_command(global, command)?,
        Command::Explain(args) => explain::run_explain_command(global, args)?,
        Command::Completions { shell } => {
            completions::run_completions_command(Cli::command(), *shell)?
        }
        Command::Manual { folder } => manual::run_manual_command(Cli::command(), folder)?,
        Command::Schema => schema::run_schema_command(global)?,
        Command::Reference { which } => {
            reference::run_reference_command(global, &Cli::command(), which)?
        }
    }
    Ok(())
}

/// Prints a command's error, unless the user has seen it, and returns its exit code.
fn report_error(global: &GlobalArgs, error: &CommandError) -> ExitCode {
    if let CommandError::Failed(failure) = error {
        tracing::debug!(?failure, "the command has failed");
        crate::report::print_failure(failure, global.json);
    }
    ExitCode::from(exit_code(error.kind()))
}
