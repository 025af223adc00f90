//! `sdtd connect`: forwards local ports to the cluster's client addresses through SSH.

use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Stdio;

use anyhow::Context as _;
use clap::Args;
use rustix::process::{Pid, Signal, getpgrp, getpid, kill_process};
use serde_json::json;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tracing::debug;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_inventory::Cluster;
use sdtd_model::event::{ClientAddress, SCHEMA_VERSION};
use sdtd_model::id::{JobName, ServiceName};
use sdtd_plan::{LocalProgram, Tunnel, Variables, local_environment, plan_tunnels};
use sdtd_run::Observed;
use sdtd_run::fleet::is_password_variable;
use sdtd_run::tunnels::OpenTunnels;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryOption;
use crate::cli::context::inventory::open_inventory_to_look;
use crate::cli::context::live_cluster::{create_recorded_prober, with_opened_inventory};
use crate::cli::context::run::{CommandRun, RootNeed};
use crate::cli::context::termination::TerminationSignals;
use crate::cli::error::{CommandError, CommandResult, usage_error};
use crate::report::{address_lines, can_ask_secret, print_note, standard_output};

use super::shell::template_failure;

#[derive(Debug, Args)]
pub struct ConnectArgs {
    /// An app or a job whose variables the command gets. It need not be deployed.
    app: Option<String>,
    #[command(flatten)]
    inventory: InventoryOption,
    /// What to run on this machine meanwhile: a line for the shell, or a program and its arguments.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// Runs `sdtd connect`.
///
/// # Errors
/// `Usage` for an unknown app or a cluster that is not deployed, `Unreachable`, or the command's
/// own exit code.
pub(crate) async fn run_connect_command(global: &GlobalArgs, args: &ConnectArgs) -> CommandResult {
    let mut names: Vec<String> = args.app.iter().cloned().collect();
    let opened = open_inventory_to_look(global, &args.inventory.take_from(&mut names))?;
    let cluster = &opened.loaded.cluster;
    let state_folder = opened.dirs.cluster_state_folder(cluster.name.as_str());
    let program = names
        .first()
        .map(|name| find_program(cluster, name, &state_folder));
    let program = program.transpose()?;

    // Only root can read the secrets on the hosts.
    let needs_secrets = program.is_some() && !args.command.is_empty();
    let root_need = if needs_secrets {
        RootNeed::Always
    } else {
        RootNeed::IfFree
    };
    with_opened_inventory(
        global,
        opened,
        "connect",
        root_need,
        async |run, observed| {
            let (open, left_out) = open_tunnels(run, observed, program.as_ref())?;
            let result = if run.session.stop.is_cancelled() {
                Err(CommandError::Reported(FailureKind::Interrupted))
            } else if args.command.is_empty() {
                print_and_wait(global, &open.tunnels, &left_out).await
            } else {
                let variables = program_variables(run, observed, &open.tunnels, program.as_ref())?;
                // From here on, every Ctrl-C goes to the child command and none stops sdtd.
                run.interrupts.abort();
                run_local_command(&args.command, variables).await
            };
            open.close().await;
            result
        },
    )
    .await
}

fn find_program(
    cluster: &Cluster,
    name: &str,
    state_folder: &Path,
) -> Result<LocalProgram, CommandFailure> {
    if let Some((name, app)) = cluster.apps.iter().find(|(app, _)| app.as_str() == name) {
        let data = state_folder.join("apps").join(name.as_str());
        let own = [
            ("APP_NAME", Some(name.to_string())),
            ("APP_HOST", Some("localhost".to_owned())),
            ("APP_DATA", Some(data.display().to_string())),
            ("BIND", Some("127.0.0.1".to_owned())),
            ("PORT", app.port.map(|port| port.to_string())),
            ("TZ", app.timezone.clone()),
        ];
        let own = own
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?)));
        return Ok(LocalProgram::App(name.clone(), own.collect()));
    }
    if let Some(job) = cluster.jobs.keys().find(|job| job.as_str() == name) {
        return Ok(LocalProgram::Job(job.clone()));
    }

    let apps = cluster.apps.keys().map(ServiceName::as_str);
    let known: Vec<&str> = apps
        .chain(cluster.jobs.keys().map(JobName::as_str))
        .collect();
    let mut help =
        "`sdtd connect` without a name reaches all services, and a command comes after `--`"
            .to_owned();
    if !known.is_empty() {
        help = format!("it has {}. {help}", known.join(", "));
    }
    Err(usage_error(
        format!("the inventory has no app or job `{name}`"),
        &help,
    ))
}

/// Opens the tunnels. Also returns the addresses that can't be forwarded, each with the reason.
fn open_tunnels(
    run: &CommandRun,
    observed: &Observed,
    program: Option<&LocalProgram>,
) -> Result<(OpenTunnels, Vec<(String, String)>), CommandError> {
    let prober = create_recorded_prober(run, observed);
    prober.credentials.identity()?;
    let mut plan = plan_tunnels(&observed.cluster, &run.session.config.catalog, &prober.view);
    if plan.tunnels.is_empty() {
        let cause = "no deployed service has an address for clients";
        return Err(usage_error(cause, "run `sdtd deploy` first").into());
    }
    // The app runs locally and binds its own port, so that port gets no tunnel.
    if let Some(LocalProgram::App(name, own)) = program {
        let is_own = |tunnel: &Tunnel| own.get("PORT") == Some(&tunnel.local_port.to_string());
        plan.tunnels
            .retain(|tunnel| tunnel.role.service != *name || !is_own(tunnel));
    }

    let open = OpenTunnels::open(&run.session, prober, plan.tunnels.clone())
        .context("no port of this machine can be opened")?;
    for (wanted, tunnel) in plan.tunnels.iter().zip(&open.tunnels) {
        for address in tunnel
            .client_addresses()
            .filter(|_| wanted.local_port != tunnel.local_port)
        {
            let ClientAddress {
                service,
                name,
                address,
                ..
            } = address;
            let port = wanted.local_port;
            print_note(&format!(
                "port {port} is in use or reserved here, so {service} {name} is at {address}"
            ));
        }
    }
    for (host, _) in &observed.missing {
        print_note(&format!(
            "{host} does not answer; it is used when it returns"
        ));
    }
    Ok((open, plan.left_out))
}

async fn print_and_wait(
    global: &GlobalArgs,
    tunnels: &[Tunnel],
    left_out: &[(String, String)],
) -> CommandResult {
    let mut terminations = TerminationSignals::listen();
    let mut interrupts = signal(SignalKind::interrupt()).context("Ctrl-C can't be handled")?;
    let addresses: Vec<ClientAddress> = tunnels.iter().flat_map(Tunnel::client_addresses).collect();

    let mut out = standard_output();
    if global.json {
        let document = json!({ "v": SCHEMA_VERSION, "addresses": addresses, "left_out": left_out });
        out.write_json_line(&document)?;
    } else {
        let mut lines = address_lines(&addresses);
        if !left_out.is_empty() {
            lines.push("  Not through SSH".to_owned());
            lines.extend(
                left_out
                    .iter()
                    .map(|(name, reason)| format!("  {name}: {reason}")),
            );
            lines.push(String::new());
        }
        lines.push("Connected. Ctrl-C ends it.".to_owned());
        out.write_lines(&lines)?;
    }

    tokio::select! {
        _ = interrupts.recv() => {}
        () = terminations.receive() => {}
    }
    Ok(())
}

fn program_variables(
    run: &CommandRun,
    observed: &Observed,
    tunnels: &[Tunnel],
    program: Option<&LocalProgram>,
) -> Result<Variables, CommandError> {
    let Some(program) = program else {
        return Ok(Variables::new());
    };
    if let LocalProgram::App(_, own) = program
        && let Some(folder) = own.get("APP_DATA")
    {
        std::fs::create_dir_all(folder).with_context(|| format!("{folder} can't be created"))?;
    }

    let environment = local_environment(run.session.plan_input(observed), tunnels, program);
    let environment = environment.map_err(template_failure)?;
    for reference in &environment.remote_references {
        print_note(&format!(
            "${{{reference}}} has no tunnel, and keeps its address in the cluster's network"
        ));
    }
    Ok(environment.variables)
}

/// Runs a command with sdtd's streams and terminal, and ends with its exit code.
async fn run_local_command(words: &[String], variables: Variables) -> CommandResult {
    let mut line = Vec::new();
    // The shell names a missing program, and exits with 127.
    match words {
        [_] => line.extend(["sh", "-c"]),
        _ => line.extend(["sh", "-c", r#"exec "$@""#, "sdtd connect"]),
    }
    line.extend(words.iter().map(String::as_str));

    let mut terminations = TerminationSignals::listen();
    let mut interrupts = signal(SignalKind::interrupt()).context("Ctrl-C can't be handled")?;
    let mut command = Command::new(line[0]);
    command.args(&line[1..]).envs(variables);
    for (name, _) in std::env::vars_os() {
        if is_password_variable(&name.to_string_lossy()) {
            command.env_remove(name);
        }
    }
    // Without a terminal the command gets a process group, so that signals reach its children too.
    let has_terminal = can_ask_secret();
    if !has_terminal {
        command.process_group(0);
    }
    let mut child = command.spawn().context("the command can't be started")?;
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let watchdog = pid
        .map(|pid| spawn_watchdog(pid, has_terminal))
        .transpose()?;
    let forward = |signal| {
        let send = if has_terminal {
            kill_process
        } else {
            rustix::process::kill_process_group
        };
        if let Some(Err(error)) = pid.map(|pid| send(pid, signal)) {
            debug!(%error, "could not forward a signal");
        }
    };

    let status = loop {
        tokio::select! {
            status = child.wait() => break status.context("the command was lost")?,
            // A terminal sends Ctrl-C to the command itself.
            _ = interrupts.recv(), if !has_terminal => forward(Signal::INT),
            () = terminations.receive() => forward(Signal::TERM),
        }
    };
    if let Some(mut watchdog) = watchdog
        && let Err(error) = watchdog.kill().await
    {
        debug!(%error, "could not stop the watchdog");
    }
    let code = status.code().or(status.signal().map(|signal| 128 + signal));
    CommandError::of_exit_code(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1))
}

/// Starts a process that terminates the command if sdtd is killed: its input closes when sdtd ends.
fn spawn_watchdog(command: Pid, shares_group: bool) -> anyhow::Result<Child> {
    // A negative target is a process group. At a terminal that is the job, if sdtd leads one.
    let target = if !shares_group {
        -command.as_raw_pid()
    } else if getpgrp() == getpid() {
        -getpid().as_raw_pid()
    } else {
        command.as_raw_pid()
    };
    Command::new("sh")
        .args(["-c", &format!("read -r _; kill -TERM {target}")])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
        .context("sh can't be started")
}
