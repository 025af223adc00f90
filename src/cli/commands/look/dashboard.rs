//! `sdtd dashboard`: serves a live web page of the cluster, and its metrics for Prometheus.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, ValueEnum};
use tokio::net::TcpListener;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, SCHEMA_VERSION};
use sdtd_monitor::{format_alerting_rules, format_grafana_dashboard};
use sdtd_plan::find_topic_service;
use sdtd_run::admission::admit_operator;
use sdtd_run::fleet::Fleet;
use sdtd_run::observe::observe_reachable;
use sdtd_run::{RunConfig, Session};
use sdtd_traffic::parse_duration;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::inventory::{OpenedInventory, open_inventory_to_look};
use crate::cli::context::live_cluster::begin_silent_run;
use crate::cli::context::resources::self_invocation;
use crate::cli::context::run::CommandRun;
use crate::cli::error::CommandResult;
use crate::cli::output::print_text;
use crate::dashboard::{
    AccessGuard, AccessOptions, Dashboard, DashboardPlace, MIN_PASSWORD_LENGTH, OperatorFiles,
    modification_time, serve_requests,
};
use crate::report::{OutputError, hide_secrets, print_note, standard_output};

/// The variable, in the secrets or in the environment, that has the dashboard's password.
const PASSWORD_VARIABLE: &str = "DASHBOARD_PASSWORD";

#[derive(Debug, Args)]
pub struct DashboardArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Listen on this address. Beyond loopback it needs DASHBOARD_PASSWORD, is read-only, and hides messages.
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:7380")]
    listen: SocketAddr,
    /// Accept requests for this host name too, such as that of a proxy (may be repeated).
    #[arg(long, value_name = "HOST")]
    name: Vec<String>,
    /// Offer no actions.
    #[arg(long)]
    read_only: bool,
    /// Hide the contents of messages, and the charts of their values.
    #[arg(long, conflicts_with = "messages")]
    no_messages: bool,
    /// Show the contents of messages beyond loopback too.
    #[arg(long)]
    messages: bool,
    /// Print a file for the metrics, and end; contacts no host.
    #[arg(long, value_name = "FILE")]
    print: Option<MonitoringFile>,
    /// With `--print prometheus-rules`: fire every alert after this time, instead of its own.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "print")]
    alert_after: Option<Duration>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum MonitoringFile {
    /// Alerting rules for Prometheus.
    PrometheusRules,
    /// A dashboard that Grafana imports.
    GrafanaDashboard,
}

/// Runs `sdtd dashboard`: serves the web page until Ctrl-C, whichever hosts are down.
///
/// # Errors
/// When the inventory is wrong, the address is taken, or a needed password is missing.
pub(crate) async fn run_dashboard_command(
    global: &GlobalArgs,
    args: &DashboardArgs,
) -> CommandResult {
    let opened = open_inventory_to_look(global, &args.inventory)?;
    if let Some(file) = args.print {
        return Ok(print_text(&format_monitoring_file(
            &opened,
            file,
            args.alert_after,
        ))?);
    }

    let is_loopback = args.listen.ip().is_loopback();
    let password = find_password(&opened, args.listen.ip())?;
    let listener = TcpListener::bind(args.listen).await.map_err(|error| {
        let cause = format!("the dashboard can't listen on {}: {error}", args.listen);
        Problem::new(ErrorCode::DashboardCannotListen, cause)
            .with_help("choose another address with `--listen`")
    })?;

    let guard = AccessGuard::new(AccessOptions {
        place: DashboardPlace::Operator,
        address: listener.local_addr().map_err(OutputError::from)?,
        names: args.name.clone(),
        password,
        allows_actions: is_loopback && !args.read_only,
        shows_messages: args.messages || is_loopback && !args.no_messages,
    });
    let cluster = opened.loaded.cluster.name.to_string();
    let operator = OperatorFiles {
        invocation: self_invocation(global, &opened.loaded.path)?,
        state_folder: opened.dirs.cluster_state_folder(&cluster),
    };
    let dashboard = Arc::new(Dashboard::new(cluster, guard, Some(operator)));

    print_link(global, &dashboard.guard, &listener)?;
    tokio::spawn(Arc::clone(&dashboard).refresh_forever());
    tokio::spawn(serve_requests(listener, Arc::clone(&dashboard)));
    let global = global.without_questions();
    let result = tokio::select! {
        result = stay_connected(&global, &args.inventory, opened, &dashboard) => result,
        _ = tokio::signal::ctrl_c() => Ok(()),
    };

    if dashboard.has_confirmed_action() {
        print_note("an action that was confirmed runs on to its end; `sdtd history show` shows it");
    }
    result
}

fn format_monitoring_file(
    opened: &OpenedInventory,
    file: MonitoringFile,
    alert_after: Option<Duration>,
) -> String {
    let cluster = &opened.loaded.cluster;
    let service = find_topic_service(cluster, &opened.catalog)
        .map(|(name, _)| name.as_str().replace('-', "_"));
    match file {
        MonitoringFile::PrometheusRules => {
            format_alerting_rules(alert_after.map(|delay| delay.as_secs()))
        }
        MonitoringFile::GrafanaDashboard => {
            format_grafana_dashboard(cluster.name.as_str(), service.as_deref())
        }
    }
}

/// Returns the password from the secrets or the environment, and masks it in all later output. Only
/// a dashboard on loopback may have none.
fn find_password(
    opened: &OpenedInventory,
    listen_address: std::net::IpAddr,
) -> Result<Option<String>, CommandFailure> {
    let stored = opened
        .secret_store
        .secrets()
        .variables
        .get(PASSWORD_VARIABLE)
        .cloned();
    let cause = match stored.or_else(|| std::env::var(PASSWORD_VARIABLE).ok()) {
        None if listen_address.is_loopback() => return Ok(None),
        None => "other machines could reach the dashboard, and it has no password".to_owned(),
        Some(password) if password.chars().count() < MIN_PASSWORD_LENGTH => {
            format!("the dashboard's password has fewer than {MIN_PASSWORD_LENGTH} characters")
        }
        Some(password) => {
            hide_secrets(vec![password.clone()]);
            return Ok(Some(password));
        }
    };

    let help = format!(
        "set {PASSWORD_VARIABLE} under `variables:` in {}, or in the environment",
        opened.secret_store.source()
    );
    Err(CommandFailure::new(
        FailureKind::Usage,
        Problem::new(ErrorCode::DashboardNeedsPassword, cause).with_help(help),
    ))
}

fn print_link(
    global: &GlobalArgs,
    guard: &AccessGuard,
    listener: &TcpListener,
) -> Result<(), CommandFailure> {
    let (url, login) = if guard.uses_login_link() {
        (guard.login_link(), "The link works once.")
    } else {
        (
            format!(
                "http://{}/",
                listener.local_addr().map_err(OutputError::from)?
            ),
            "Log in with any name and the password.",
        )
    };
    if global.json {
        let event = serde_json::json!({ "v": SCHEMA_VERSION, "event": "listening", "url": url });
        return Ok(standard_output().write_json_line(&event)?);
    }
    print_text(&format!("Open {url}\n{login} Ctrl-C ends the dashboard."))
}

/// Reads the inventory again and reconnects whenever the dashboard is outdated, or the inventory
/// was saved. Returns only if the first attempt can't begin.
async fn stay_connected(
    global: &GlobalArgs,
    inventory: &InventoryArg,
    opened: OpenedInventory,
    dashboard: &Dashboard,
) -> CommandResult {
    let path = opened.loaded.path.clone();
    let mut saved_at = modification_time(&path);
    let mut run = begin_silent_run(global, opened, "dashboard").await?;
    let mut observed = observe_reachable(&run.session).await;
    admit_operator(&run.session, &observed).await;
    if let Err(error) = observed.refuse_taken_hosts() {
        run.close().await;
        return Err(CommandFailure::from(error).into());
    }

    loop {
        Box::pin(dashboard.show_until_outdated(&run.session, &observed, &path, saved_at)).await;
        saved_at = modification_time(&path);
        match open_inventory_to_look(global, inventory) {
            Ok(opened) => reconnect_session(&mut run, opened).await,
            Err(failure) => print_note(&format!(
                "the dashboard keeps the previous inventory: {failure}"
            )),
        }
        observed = observe_reachable(&run.session).await;
    }
}

/// Replaces the run's session with a new session for the reloaded inventory.
async fn reconnect_session(run: &mut CommandRun, opened: OpenedInventory) {
    let connector = run.session.fleet.connector().clone();
    let hosts = opened.loaded.cluster.hosts.values().cloned().collect();
    let config = RunConfig {
        catalog: opened.catalog,
        inventory_copy: Some(opened.copy),
        ..RunConfig::clone(&run.session.config)
    };
    run.session = Session {
        choices: sdtd_run::RunChoices::default(),
        config: Arc::new(config),
        fleet: Fleet::new(connector.connect(hosts).await, connector),
        inventory: opened.loaded.cluster,
        secrets: opened.secret_store.secrets().clone(),
        events: run.events.clone(),
        stop: run.session.stop.clone(),
    };
}
