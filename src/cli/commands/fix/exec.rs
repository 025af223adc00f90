//! `sdtd exec`: runs a command as root on many hosts concurrently.

use std::time::Duration;

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;
use sdtd_run::apply::shell_line;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::{InventoryArg, InventoryOption};
use crate::cli::context::run::begin_unlogged_run;
use crate::cli::context::scripts::{
    LineFilter, ScriptJob, end_interrupted_run, finish_run, run_scripts,
};
use crate::cli::error::CommandResult;

#[derive(Debug, Args)]
pub struct ExecArgs {
    #[command(flatten)]
    inventory: InventoryOption,
    /// Run it only on this host (may be repeated).
    #[arg(long, value_name = "HOST")]
    only: Vec<HostName>,
    /// Seconds that the command may take on each host.
    #[arg(long, default_value_t = 300, value_name = "SECONDS", value_parser = sdtd_model::units::parse_seconds)]
    within: u64,
    /// The command. A single argument is run by the shell, several are a program and its arguments.
    #[arg(required = true, trailing_var_arg = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// Runs `sdtd exec`.
///
/// # Errors
/// `Unreachable`, `Failed` if the command failed on a host, and `Interrupted` after Ctrl-C.
pub(crate) async fn run_exec_command(global: &GlobalArgs, args: &ExecArgs) -> CommandResult {
    let (inventory, command) = split_inventory_and_command(args);
    let run = begin_unlogged_run(global, &inventory, "exec").await?;
    let hosts = run.session.inventory.hosts.keys();
    let known: Vec<HostName> = hosts.cloned().collect();
    if let Some(host) = args.only.iter().find(|host| !known.contains(host)) {
        run.close().await;
        return Err(CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::UnknownHost,
            format!("the inventory has no host `{host}`"),
        )
        .into());
    }

    let command = shell_line(&command);
    let within = Duration::from_secs(args.within.max(1));
    let job_for_host = |host: HostName| ScriptJob {
        who: host.to_string(),
        host,
        // The debug log quotes a script from its last assignment on, and the command may have a secret.
        script: format!("(\n{command}\n) </dev/null 2>&1\ncode=$?\n(exit $code)"),
        within,
        shown: LineFilter::default(),
    };
    let is_wanted = |host: &HostName| args.only.is_empty() || args.only.contains(host);
    let wanted = known.into_iter().filter(is_wanted);

    let Some(ended) = run_scripts(global, &run, wanted.map(job_for_host).collect()).await? else {
        return Err(end_interrupted_run(run).await.into());
    };
    let mut missing = run.session.fleet.missing().to_vec();
    missing.retain(|(host, _)| is_wanted(host));
    Ok(finish_run(run, missing, ended).await?)
}

/// An existing YAML file before `--` counts as the inventory.
fn split_inventory_and_command(args: &ExecArgs) -> (InventoryArg, Vec<String>) {
    match &args.command[..] {
        [file, dashes, command @ ..] if dashes == "--" && !command.is_empty() => {
            let mut named = vec![file.clone()];
            let inventory = args.inventory.take_from(&mut named);
            if named.is_empty() {
                return (inventory, command.to_vec());
            }
            (inventory, args.command.clone())
        }
        command => (args.inventory.clone().into(), command.to_vec()),
    }
}
