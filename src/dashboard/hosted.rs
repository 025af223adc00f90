//! The process of the service `dashboard` on a host. See
//! `docs/design/dashboard.md`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tracing::debug;

use crate::failure::CommandFailure;
use sdtd_driver::DriverRegistry;
use sdtd_host::{
    CommandChannel, DirectNetwork, HostStatePaths, LocalMachine, RemoteHost, ShellHost,
};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_monitor::Collector;
use sdtd_plan::ClusterDescription;
use sdtd_run::verify::Prober;
use sdtd_security::{ClientIdentity, Credentials, IssuedCertificate};

use crate::report::notification::{AlertSender, parse_secret_url};
use crate::report::{hide_secrets, print_note};

use super::access::{AccessGuard, AccessOptions, DashboardPlace, MIN_PASSWORD_LENGTH};
use super::alert_sender::{AlertSettings, send_alerts_forever};
use super::cluster_state::{ClusterConnection, FIRST_SAMPLES_TIMEOUT};
use super::peers::PeerDashboards;
use super::routes::serve_requests;
use super::shared_state::Dashboard;

/// The content of `templates/dashboard/files/settings.json.j2`.
#[derive(Deserialize)]
struct HostedSettings {
    instance: InstanceId,
    listen: SocketAddr,
    /// Host names that the dashboard accepts in addition to the cluster's and its hosts' names.
    names: Vec<String>,
    password: String,
    peer_token: String,
    shows_messages: bool,
    /// The URL to which alerts are posted; empty for none.
    webhook: String,
    /// The URL that the sender of alerts calls regularly; empty for none.
    #[serde(default)]
    heartbeat: String,
    /// Overrides the delay of every alert, in seconds; 0 keeps each alert's default.
    alert_after_s: u64,
    /// The file in which the dashboard records the alerts that were sent.
    messages_file: PathBuf,
    /// The file with the [`ClusterDescription`].
    description_file: PathBuf,
    /// The file with the instance's key and certificate, which exists only with security.
    key_file: PathBuf,
}

/// Serves the dashboard with these settings until it is killed. SIGHUP reloads the cluster's files.
///
/// # Errors
/// When a file can't be read, a setting is invalid, or the address is taken.
pub(crate) async fn serve_on_host(
    settings_file: &Path,
    drivers: DriverRegistry,
) -> Result<(), CommandFailure> {
    let mut reloads = signal(SignalKind::hangup()).context("can't listen for SIGHUP")?;
    let settings: HostedSettings = read_json_file(settings_file)?;
    hide_secrets(vec![settings.password.clone(), settings.peer_token.clone()]);
    let guard = AccessGuard::new(build_access_options(&settings)?);
    let webhook = parse_secret_url("webhook in the inventory", &settings.webhook)?;
    let heartbeat = parse_secret_url("heartbeat in the inventory", &settings.heartbeat)?;

    let connection = open_connection(&settings, &drivers).await?;
    let listener = TcpListener::bind(settings.listen).await.map_err(|error| {
        let cause = format!("the dashboard can't listen on {}: {error}", settings.listen);
        Problem::new(ErrorCode::DashboardCannotListen, cause)
    })?;

    let cluster = connection.prober.view.cluster.to_string();
    let dashboard = Arc::new(Dashboard::new(cluster, guard, None));
    replace_connection_and_names(&dashboard, connection);
    tokio::spawn(Arc::clone(&dashboard).refresh_forever());

    if webhook.is_some() || heartbeat.is_some() {
        let alert_settings = AlertSettings {
            sender: AlertSender {
                webhook,
                command: None,
                alert_after: (settings.alert_after_s > 0)
                    .then(|| Duration::from_secs(settings.alert_after_s)),
            },
            heartbeat,
            messages_file: settings.messages_file.clone(),
        };
        tokio::spawn(send_alerts_forever(Arc::clone(&dashboard), alert_settings));
    }
    print_note(&format!("listening on {}", settings.listen));

    let reload_forever = async {
        while reloads.recv().await.is_some() {
            // A failed reload ends the process. A deploy detects that, whereas it would not detect
            // a dashboard that keeps serving the stale cluster description.
            let connection = open_connection(&settings, &drivers).await?;
            // The previous connection serves until the new one knows its rates, so that the charts
            // have no gap.
            connection.collector.snapshot_with_rates().await;
            replace_connection_and_names(&dashboard, connection);
        }
        Ok(())
    };
    tokio::select! {
        never = serve_requests(listener, Arc::clone(&dashboard)) => never,
        result = reload_forever => result,
    }
}

/// Swaps in a new connection, and allows the cluster's and its hosts' names in the `Host` header.
fn replace_connection_and_names(dashboard: &Dashboard, connection: ClusterConnection) {
    // The load balancer's health checks send the cluster's name as the host name.
    let mut names = vec![connection.diagram.title.clone()];
    for host in &connection.diagram.hosts {
        names.extend([host.name.clone(), host.address.clone()]);
    }
    dashboard.guard.replace_cluster_names(names);
    dashboard.replace_connection(Arc::new(connection));
}

fn read_json_file<T: DeserializeOwned>(path: &Path) -> anyhow::Result<T> {
    let bytes = std::fs::read(path).with_context(|| format!("can't read {}", path.display()))?;
    serde_json::from_slice(&bytes).with_context(|| {
        format!(
            "{} is damaged, or from another version of sdtd",
            path.display()
        )
    })
}

fn build_access_options(settings: &HostedSettings) -> Result<AccessOptions, Problem> {
    if settings.password.chars().count() < MIN_PASSWORD_LENGTH {
        let cause =
            format!("the dashboard's password has fewer than {MIN_PASSWORD_LENGTH} characters");
        return Err(Problem::new(ErrorCode::DashboardNeedsPassword, cause)
            .with_help("change or remove `password:` in the inventory"));
    }
    Ok(AccessOptions {
        place: DashboardPlace::Host {
            peer_token: settings.peer_token.clone(),
        },
        address: settings.listen,
        names: settings.names.clone(),
        password: Some(settings.password.clone()),
        allows_actions: false,
        shows_messages: settings.shows_messages,
    })
}

/// Reads the cluster's files, and starts to sample this host, the brokers and the other dashboards.
async fn open_connection(
    settings: &HostedSettings,
    drivers: &DriverRegistry,
) -> Result<ClusterConnection, CommandFailure> {
    let description: ClusterDescription = read_json_file(&settings.description_file)?;
    let own_host = description
        .hosts
        .iter()
        .find(|host| host.name == settings.instance.host);
    let own = own_host.zip(description.view.find_instance(&settings.instance));
    let (own_host, own_instance) =
        own.with_context(|| format!("the cluster has no {}", settings.instance))?;

    let credentials = read_credentials(&description, &settings.key_file)?;
    let prober = create_prober(&description, &own_host.name, drivers, credentials);
    let paths = HostStatePaths {
        state: own_host.state_folder.clone(),
        // A dashboard uploads nothing.
        incoming: String::new(),
        pidfiles: description.view.roots.contains_key(&own_host.name),
    };
    let mut collector = Collector::on_host(description.unchecked_roles);
    collector.expect_workloads(description.workloads);
    collector.watch_connected_host(&own_host.name, &paths, &description.metrics, &prober);
    collector.watch_statuses(&prober);
    if let Some((service, action)) = &description.topics {
        collector.watch_topic_service(&prober, service, action);
    }
    let peers = PeerDashboards::start_polling(&prober, own_instance, &settings.peer_token);
    if tokio::time::timeout(FIRST_SAMPLES_TIMEOUT, collector.first_snapshot())
        .await
        .is_err()
    {
        debug!("the first samples are late");
    }
    Ok(ClusterConnection {
        client: collector.message_client(),
        collector,
        peers,
        prober,
        absent_hosts: Vec::new(),
        planned_memory_mb: [(own_host.name.clone(), description.planned_memory_mb)].into(),
        diagram: description.diagram,
        exposures: description.exposures,
        scalable_roles: Vec::new(),
        drills: Vec::new(),
        topic_service: description.topics,
        charts: description.charts,
    })
}

/// The key file exists only if the cluster has security.
fn read_credentials(
    description: &ClusterDescription,
    key_file: &Path,
) -> anyhow::Result<Credentials> {
    let security = &description.view.security;
    if security.is_plain() {
        return Ok(Credentials::from_identity(None));
    }
    let pem = std::fs::read_to_string(key_file)
        .with_context(|| format!("can't read {}", key_file.display()))?;
    let own = IssuedCertificate {
        key: pem.clone(),
        certificate: pem,
    };
    Ok(Credentials::from_identity(Some(ClientIdentity {
        issued: own,
        trust: security.trust_pem(),
    })))
}

/// The prober runs commands only on `own_host`, and reaches the other hosts only by TCP.
fn create_prober(
    description: &ClusterDescription,
    own_host: &HostName,
    drivers: &DriverRegistry,
    credentials: Credentials,
) -> Prober {
    let mut view = description.view.clone();
    for member in view
        .members
        .iter_mut()
        .filter(|member| member.id.host != *own_host)
    {
        member.local_address.clone_from(&member.address);
    }

    let mut hosts = BTreeMap::new();
    for host in &description.hosts {
        let channel = if host.name == *own_host {
            CommandChannel::Local(LocalMachine)
        } else {
            CommandChannel::PortsOnly(DirectNetwork::default())
        };
        hosts.insert(
            host.name.clone(),
            RemoteHost::Shell(ShellHost::new(&host.name, channel)),
        );
    }
    Prober::from_credentials(
        Arc::new(view),
        hosts.into_iter().collect(),
        drivers.clone(),
        credentials,
    )
}
