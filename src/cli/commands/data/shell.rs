//! `sdtd shell`: opens the client of a service, or a shell of an app, a job or a host.
//!
//! Standard output and the exit code are the command's. sdtd's own messages go to standard error.

use std::io;
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, interval, sleep_until};
use tracing::debug;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_catalog::{Catalog, RenderError, ShellSpec};
use sdtd_host::{
    HostError, RemoteHost, RunningCommand, ShellControl, ShellRequest, WindowSize, host_problem,
};
use sdtd_inventory::Cluster;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, JobName, ServiceName};
use sdtd_plan::{ShellCommand, host_shell_script, service_shell_script};
use sdtd_plan_model::InstanceView;
use sdtd_run::Observed;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryOption;
use crate::cli::context::inventory::open_inventory_to_look;
use crate::cli::context::live_cluster::{create_recorded_prober, with_opened_inventory};
use crate::cli::context::run::{CommandRun, RootNeed};
use crate::cli::context::termination::TerminationSignals;
use crate::cli::error::{CommandError, CommandResult, usage_error};
use crate::report::{RawMode, StandardStreams, TerminalFilter, print_note};

/// How long a command may take to exit after SIGTERM, before its session is closed.
const TERMINATION_GRACE: Duration = Duration::from_secs(10);
/// The exit codes of shells for a process that SIGPIPE or SIGTERM has ended.
const EXIT_BROKEN_PIPE: u8 = 141;
const EXIT_TERMINATED: u8 = 143;

#[derive(Debug, Args)]
pub struct ShellArgs {
    /// A service, an app, a job or a host. NAME@HOST chooses the host too.
    name: String,
    #[command(flatten)]
    inventory: InventoryOption,
    /// What to run instead of the client: a line for the shell, or a program and its arguments.
    /// Options alone are given to the client.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// What a name on the command line stands for.
enum Target {
    Host(HostName),
    Service {
        service: ServiceName,
        spec: Box<ShellSpec>,
        job: Option<JobName>,
        host: Option<HostName>,
    },
}

/// Runs `sdtd shell`.
///
/// # Errors
/// `Usage` for a name without a shell, `Unreachable`, or the command's own exit code.
pub(crate) async fn run_shell_command(global: &GlobalArgs, args: &ShellArgs) -> CommandResult {
    let opened = open_inventory_to_look(global, &args.inventory.clone().into())?;
    let target = find_target(&opened.loaded.cluster, &opened.catalog, &args.name)?;
    let has_terminal = StandardStreams::are_terminal();
    if args.command.is_empty() && !has_terminal && !StandardStreams::is_input_redirected() {
        let name = &args.name;
        let help =
            format!("name a command, as in `sdtd shell {name} -- COMMAND`, or pipe its input in");
        return Err(usage_error("there is no terminal to type on", &help).into());
    }

    let root_need = match target {
        Target::Host(_) => RootNeed::IfFree,
        Target::Service { .. } => RootNeed::Always,
    };
    let terminal_type = std::env::var("TERM").ok().filter(|_| has_terminal);
    let command = ShellCommand {
        words: &args.command,
        terminal_type: terminal_type.as_deref().unwrap_or("dumb"),
    };
    with_opened_inventory(global, opened, "shell", root_need, async |run, observed| {
        let input = run.session.plan_input(observed);
        let (host, instance, script) = match &target {
            Target::Host(name) => {
                ensure_reachable(observed, name)?;
                let script = host_shell_script(input, &observed.cluster.hosts[name], command);
                (name.clone(), None, script.map_err(template_failure)?)
            }
            Target::Service {
                service,
                spec,
                job,
                host,
            } => {
                let instance = choose_instance(run, observed, service, spec, host.as_ref()).await?;
                let script = service_shell_script(input, spec, &instance.id, job.as_ref(), command);
                let script = script.map_err(template_failure)?;
                let script = script.ok_or_else(|| not_deployed(service))?;
                (instance.id.host.clone(), Some(instance), script)
            }
        };

        let data = instance
            .as_ref()
            .and_then(|instance| instance.env.get(sdtd_catalog::hook_environment::DATA));
        let request = ShellRequest {
            script: &script,
            user: instance
                .as_ref()
                .and_then(|instance| instance.user.as_deref()),
            read_only: data.map_or("", String::as_str),
            window: has_terminal.then(window_size),
        };
        run_session(run, &host, &request).await
    })
    .await
}

/// Resolves a name. A service or app takes precedence over a job, and a job over a host.
fn find_target(cluster: &Cluster, catalog: &Catalog, name: &str) -> Result<Target, CommandFailure> {
    let find_host = |name: &str| {
        cluster
            .hosts
            .keys()
            .find(|host| host.as_str() == name)
            .cloned()
    };
    let hosts = || cluster.hosts.keys().map(HostName::as_str);
    let shell_of = |service| catalog.service_folder(service)?.descriptor.shell.as_ref();
    let known_names = || {
        let services = cluster
            .services
            .keys()
            .filter(|service| shell_of(service).is_some());
        let jobs = cluster.jobs.keys().map(JobName::as_str);
        let names: Vec<&str> = services
            .map(ServiceName::as_str)
            .chain(jobs)
            .chain(hosts())
            .collect();
        format!("these have a shell: {}", names.join(", "))
    };

    let (subject, host) = match name.split_once('@') {
        None => (name, None),
        Some((subject, host)) => {
            let host = find_host(host).ok_or_else(|| {
                let problem = Problem::new(
                    ErrorCode::UnknownHost,
                    format!("the inventory has no host `{host}`"),
                );
                let help = format!("its hosts are {}", hosts().collect::<Vec<_>>().join(", "));
                CommandFailure::new(FailureKind::Usage, problem.with_help(help))
            })?;
            (subject, Some(host))
        }
    };

    let service = cluster
        .services
        .keys()
        .find(|service| service.as_str() == subject);
    let job = cluster.jobs.iter().find(|(job, _)| job.as_str() == subject);
    let (service, job) = match (service, job, find_host(name)) {
        (Some(service), ..) => (service, None),
        (None, Some((job, desired)), _) => (&desired.engine, Some(job.clone())),
        (None, None, Some(host)) => return Ok(Target::Host(host)),
        (None, None, None) if find_host(subject).is_some() => {
            let cause =
                format!("`{subject}` is a host, and `@` can only follow a service or a job");
            return Err(usage_error(cause, &format!("run `sdtd shell {subject}`")));
        }
        (None, None, None) => {
            let cause = format!(
                "cluster {} has no service, app, job or host `{subject}`",
                cluster.name
            );
            return Err(usage_error(cause, &known_names()));
        }
    };
    let Some(spec) = shell_of(service) else {
        return Err(usage_error(
            format!("{service} has no client"),
            &known_names(),
        ));
    };
    Ok(Target::Service {
        service: service.clone(),
        spec: Box::new(spec.clone()),
        job,
        host,
    })
}

/// Returns the best deployed instance on a reachable host. An unhealthy one is better than none,
/// since a shell helps to find its fault.
async fn choose_instance(
    run: &CommandRun,
    observed: &Observed,
    service: &ServiceName,
    spec: &ShellSpec,
    host: Option<&HostName>,
) -> Result<InstanceView, CommandError> {
    let prober = create_recorded_prober(run, observed);
    let view = &prober.view;
    let mut candidates: Vec<&InstanceView> = match &spec.role {
        Some(role) => view
            .instances_of_service(service)
            .filter(|member| member.id.role == *role)
            .collect(),
        None => view.client_facing_instances(service).collect(),
    };
    let first = *candidates.first().ok_or_else(|| not_deployed(service))?;

    if let Some(host) = host {
        let Some(instance) = candidates.iter().find(|member| member.id.host == *host) else {
            let hosts: Vec<&str> = candidates
                .iter()
                .map(|member| member.id.host.as_str())
                .collect();
            let help = format!("choose one of {}, or leave out `@{host}`", hosts.join(", "));
            return Err(usage_error(format!("{host} has no client of {service}"), &help).into());
        };
        ensure_reachable(observed, host)?;
        return Ok((*instance).clone());
    }

    candidates.retain(|member| view.is_host_reachable(member));
    let fallback = candidates.first().copied().unwrap_or(first);
    ensure_reachable(observed, &fallback.id.host)?;
    let role = run
        .session
        .config
        .catalog
        .role_spec(service, &first.id.role);
    let primary = role.and_then(|role| role.lifecycle.primary_standby.as_ref());
    let healthy = prober
        .find_healthy(&candidates, primary.map(|spec| &spec.primary))
        .await;
    if healthy.is_none() {
        let wanted = if primary.is_some() {
            "a healthy primary"
        } else {
            "healthy"
        };
        let host = &fallback.id.host;
        print_note(&format!(
            "no instance of {service} is {wanted}, so this is {host}; see `sdtd status`"
        ));
    }
    Ok(healthy.unwrap_or(fallback).clone())
}

fn not_deployed(service: &ServiceName) -> CommandFailure {
    usage_error(
        format!("{service} is not deployed"),
        "run `sdtd deploy` first",
    )
}

fn ensure_reachable(observed: &Observed, host: &HostName) -> Result<(), CommandFailure> {
    match observed.missing.iter().find(|(missing, _)| missing == host) {
        Some((host, error)) => Err(host_failure(host, error)),
        None => Ok(()),
    }
}

fn host_failure(host: &HostName, error: &HostError) -> CommandFailure {
    CommandFailure::new(FailureKind::Unreachable, host_problem(host, error))
}

pub(super) fn template_failure(error: RenderError) -> CommandFailure {
    CommandFailure::from_error(FailureKind::Failed, ErrorCode::TemplateInvalid, error)
}

fn window_size() -> WindowSize {
    let size = crossterm::terminal::size().ok();
    let (columns, rows) = size.filter(|(columns, _)| *columns > 0).unwrap_or((80, 24));
    WindowSize { rows, columns }
}

async fn run_session(
    run: &CommandRun,
    host: &HostName,
    request: &ShellRequest<'_>,
) -> CommandResult {
    let hosts = run.session.fleet.hosts();
    let Some(RemoteHost::Shell(remote)) = hosts.get(host) else {
        return Err(host_failure(host, &HostError::Lost("it is not connected".to_owned())).into());
    };
    if run.session.stop.is_cancelled() {
        return Err(CommandError::Reported(FailureKind::Interrupted));
    }
    let streams = StandardStreams::duplicate().context("the standard streams can't be used")?;
    let opened = remote.open_user_shell(request).await;
    let (command, mut control) = opened.map_err(|error| host_failure(host, &error))?;

    let raw_mode = request.window.map(|_| RawMode::enter()).transpose();
    let raw_mode = raw_mode.context("the terminal can't be used")?;
    let ended = tokio::select! {
        ended = forward_streams(streams, command, request.window.is_some()) => ended,
        ended = forward_signals(&mut control) => ended,
    };
    drop(raw_mode);
    control.close().await;

    // The usual advice promises that a second run resumes, which a user's command does not.
    let code = ended.map_err(|error| {
        let help = "your last command may have run in part: check its result before you repeat it";
        CommandFailure::new(
            FailureKind::Unreachable,
            host_problem(host, &error).with_help(help),
        )
    })?;
    CommandError::of_exit_code(code)
}

/// Copies the streams until the command has ended, and returns its exit code. Only a command that
/// `owns_terminal` may send control sequences to it.
async fn forward_streams(
    streams: StandardStreams,
    command: RunningCommand,
    owns_terminal: bool,
) -> Result<u8, HostError> {
    let RunningCommand {
        stdin,
        stdout,
        stderr,
        end,
    } = command;
    let input = async {
        // The command need not read all of its input. Dropping its stdin sends EOF.
        if let Err(error) = copy_stream(streams.input, stdin, None).await {
            debug!(%error, "the input of the shell was cut off");
        }
        std::future::pending().await
    };
    let output = async {
        let [output, errors] =
            [(stdout, streams.output), (stderr, streams.errors)].map(|(from, to)| {
                let filter = TerminalFilter::for_stream(&to).filter(|_| !owns_terminal);
                copy_stream(from, to, filter)
            });
        match tokio::try_join!(output, errors) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(EXIT_BROKEN_PIPE),
            Err(error) => {
                print_note(&format!("the output can't be written: {error}"));
                return Ok(1);
            }
        }
        let code = end.await?.and_then(|code| u8::try_from(code).ok());
        code.ok_or_else(|| HostError::Lost("the shell was killed".to_owned()))
    };
    tokio::select! {
        ended = input => ended,
        ended = output => ended,
    }
}

/// Each read and write of a standard stream is a task of its own, so the buffer is larger than that
/// of `tokio::io::copy`.
async fn copy_stream(
    mut source: impl AsyncRead + Unpin,
    mut destination: impl AsyncWrite + Unpin,
    mut filter: Option<TerminalFilter>,
) -> io::Result<()> {
    let mut buffer = vec![0; 256 << 10];
    loop {
        let length = source.read(&mut buffer).await?;
        if length == 0 {
            return Ok(());
        }
        let chunk = &buffer[..length];
        let encoded = filter.as_mut().map(|filter| filter.encode_chunk(chunk));
        destination
            .write_all(encoded.as_ref().map_or(chunk, String::as_bytes))
            .await?;
        destination.flush().await?;
    }
}

/// Forwards signals and window sizes. Returns only if the command ignores a request to terminate.
async fn forward_signals(control: &mut ShellControl) -> Result<u8, HostError> {
    let listen = |kind| signal(kind).map_err(|error| HostError::Lost(error.to_string()));
    let mut interrupts = listen(SignalKind::interrupt())?;
    let mut resizes = listen(SignalKind::window_change())?;
    let mut terminations = TerminationSignals::listen();
    let mut heartbeats = interval(ShellControl::HEARTBEAT_INTERVAL);
    let mut deadline = None;

    loop {
        tokio::select! {
            _ = heartbeats.tick() => control.send_heartbeat().await?,
            _ = interrupts.recv() => control.send_signal("INT").await?,
            _ = resizes.recv() => control.resize(window_size()).await?,
            () = terminations.receive() => {
                // An interactive shell ignores SIGTERM, and exits when its session closes.
                if StandardStreams::are_terminal() {
                    return Ok(EXIT_TERMINATED);
                }
                control.send_signal("TERM").await?;
                deadline.get_or_insert(Instant::now() + TERMINATION_GRACE);
            }
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                return Ok(EXIT_TERMINATED);
            }
        }
    }
}
