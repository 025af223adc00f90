//! A command's run: its connections to the hosts, its output, and how it ends.
//!
//! 1. The first Ctrl-C lets the steps that have begun finish. The second exits immediately.
//! 2. SIGTERM and SIGHUP count as the first Ctrl-C once the run has something to finish.
//! 3. The reporters end when the last event sink is dropped, so whatever holds one, such as a clone
//!    of the session, must be dropped before the run is closed.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use tempfile::TempDir;
use tokio::task::{AbortHandle, JoinHandle};
use tracing::debug;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_host::lock::ClusterLock;
use sdtd_inventory::Host;
use sdtd_inventory::LocalInputs;
use sdtd_model::StopSignal;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Problem, RunSummary};
use sdtd_model::event_sink::EventSink;
use sdtd_model::id::ServiceName;
use sdtd_run::fleet::{
    ConnectOptions, ConnectResult, Fleet, HostConnector, accept_host_keys, become_root_if_free,
    connect_hosts,
};
use sdtd_run::observe::{dead_host_advice, report_unreachable_hosts};
use sdtd_run::{Observed, RunConfig, Session};
use sdtd_security::{ClusterSecrets, SecretStore};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::error::CommandError;
use crate::exit_code::exit_code;
use crate::report::{self, Reporters};

use super::inventory::{OpenedInventory, open_inventory_to_look};
use super::reporters::{RunReporters, start_reporting};
use super::resources::{create_drivers, package_cache};
use super::sockets::{create_socket_folder, persistent_socket_folder};
use super::sudo_prompt::{become_root, stored_passwords};
use super::termination::TerminationSignals;
use super::unreachable::UnreachablePolicy;
use super::user_folders::UserFolders;

/// A command's connections and output. End it with `close`, `finish_with_summary` or `fail`, or
/// output may be lost.
pub struct CommandRun {
    /// The session, which plans and applies changes.
    pub session: Session,
    /// The sink for the run's events.
    pub events: EventSink,
    /// The task that reports events. It ends when every sink is dropped.
    pub reporters: JoinHandle<Reporters>,
    /// The task that handles Ctrl-C.
    pub interrupts: AbortHandle,
    /// The task that handles SIGTERM and SIGHUP, from when the run first takes the lock.
    terminations: OnceLock<AbortHandle>,
    /// The live output, which is hidden while the user is asked.
    pub screen: report::TerminalScreen,
    /// Where the operator's secrets are kept.
    pub secret_store: SecretStore,
    /// The inventory's file.
    pub path: PathBuf,
    /// The inventory's text, as it was read.
    pub inventory_text: String,
    /// What the inventory takes from this machine.
    pub inventory_inputs: LocalInputs,
    /// The folders for sdtd's own files on this machine.
    pub dirs: UserFolders,
    /// The run's id.
    pub id: String,
    /// The folder of SSH control sockets; deleted at the end of the run.
    pub sockets: TempDir,
    /// When the run started.
    pub began: std::time::Instant,
    /// Whether commands run as the login user on some hosts, which only [`RootNeed::IfFree`] allows.
    lacks_root: bool,
}

/// Whether a command needs root privileges on the hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RootNeed {
    /// The command needs root, and prompts for the sudo password if necessary.
    Always,
    /// The command only talks to services, and runs unprivileged where sudo needs a password. The
    /// hosts' records, which locate the services, are world-readable.
    IfFree,
}

/// Starts a run and its reporters, and connects to all hosts. It asks for sudo's password if a host
/// needs one.
///
/// # Errors
/// When a host's error ends the run under `unreachable_policy`, or the user interrupts the prompt.
pub(crate) async fn begin_run(
    global: &GlobalArgs,
    opened: OpenedInventory,
    command: &str,
    unreachable_policy: UnreachablePolicy,
) -> Result<CommandRun, CommandError> {
    begin_run_with(
        global,
        opened,
        command,
        unreachable_policy,
        RootNeed::Always,
    )
    .await
}

/// Like [`begin_run`], but the command says whether it needs root privileges.
pub(crate) async fn begin_run_with(
    global: &GlobalArgs,
    opened: OpenedInventory,
    command: &str,
    unreachable_policy: UnreachablePolicy,
    root_need: RootNeed,
) -> Result<CommandRun, CommandError> {
    let stored = stored_passwords(global, &opened.secret_store);
    let RunReporters {
        events,
        reporters,
        screen,
        id,
        began,
    } = start_reporting(global, &opened, command, unreachable_policy);
    let OpenedInventory {
        secret_store,
        loaded,
        copy,
        catalog,
        dirs,
        allowed_ssh_configs,
    } = opened;

    let sockets = create_socket_folder()?;
    let access = ConnectOptions {
        accept_new: global.accept_new,
        allowed_ssh_configs,
        sockets: sockets.path().to_owned(),
        kept: persistent_socket_folder(),
        forks: global.forks,
        straggler_wait: global.straggler_wait(),
        patience: global.patience,
    };
    let asks = (report::can_ask() && !global.yes).then(|| events.clone());

    let hosts = loaded.cluster.hosts.values().cloned().collect();
    let mut hosts = connect_with_questions(hosts, &access, asks.as_ref()).await;
    events.flush().await;
    let lacks_root = match root_need {
        RootNeed::IfFree => Ok(become_root_if_free(&mut hosts).await),
        RootNeed::Always => become_root(global, &mut hosts, &stored, &screen)
            .await
            .map(|()| false),
    };

    // Hosts that are connected later in the run need the same options and passwords. They have no
    // straggler timeout: a host that is just slow would otherwise never be connected.
    let access = ConnectOptions {
        straggler_wait: None,
        ..access
    };
    let later = Arc::new((access, asks, global.sudo_keyring.clone(), stored));
    let joiner = HostConnector::new(move |hosts| {
        let later = Arc::clone(&later);
        async move {
            let (access, asks, keyring, stored) = &*later;
            let mut hosts = connect_with_questions(hosts, access, asks.as_ref()).await;
            match root_need {
                RootNeed::IfFree => _ = become_root_if_free(&mut hosts).await,
                // Only the password prompt can fail, and there is none here.
                RootNeed::Always => _ = keyring.become_root(&mut hosts, stored, None).await,
            }
            hosts
        }
    });

    let config = RunConfig {
        run_id: id.clone(),
        inventory_copy: Some(copy),
        catalog,
        drivers: create_drivers(),
        package_cache: Arc::new(package_cache(global, &dirs, &loaded)),
        state_folder: dirs.cluster_state_folder(loaded.cluster.name.as_str()),
        forks: global.forks,
        patience: global.patience,
        lock_wait: std::time::Duration::from_secs(global.lock_wait),
        straggler_wait: global.straggler_wait(),
        relay_policy: global.relay_policy(),
        seed: uuid::Uuid::new_v4().to_string(),
        hide_secrets: report::hide_secrets,
    };
    let session = Session {
        choices: sdtd_run::RunChoices::default(),
        config: Arc::new(config),
        fleet: Fleet::new(hosts, joiner),
        inventory: loaded.cluster,
        secrets: secret_store.secrets().clone(),
        events: events.clone(),
        stop: StopSignal::default(),
    };

    let questions = (unreachable_policy != UnreachablePolicy::Ignore).then(|| events.clone());
    let interrupts = handle_interrupts(&session.stop, questions);

    let run = CommandRun {
        secret_store,
        session,
        events,
        reporters,
        interrupts,
        terminations: OnceLock::new(),
        screen,
        path: loaded.path,
        inventory_text: loaded.text,
        inventory_inputs: loaded.inputs,
        dirs,
        id,
        sockets,
        began,
        lacks_root: matches!(lacks_root, Ok(true)),
    };
    if let Err(interruption) = lacks_root {
        run.close().await;
        return Err(interruption.into());
    }

    let missing = run.session.fleet.missing();
    if missing.iter().any(|(_, e)| unreachable_policy.ends_run(e)) {
        let headline = if missing.iter().all(|(_, error)| error.is_out_of_reach()) {
            "hosts are unreachable; nothing was changed"
        } else {
            "sdtd has no access to some hosts; nothing was changed"
        };
        let mut failure = CommandFailure::from(report_unreachable_hosts(&run.events, missing));
        if unreachable_policy == UnreachablePolicy::Fatal {
            let advice = dead_host_advice(&format!("`{command}` needs all hosts"), missing);
            failure.problems.extend(advice.map(|advice| match command {
                "destroy" => advice.with_help(
                    "switch the host on. Or take a host that is dead out of the inventory, lower \
                     the numbers of members and replicas there until they fit, and run this again",
                ),
                _ => advice,
            }));
        }
        return Err(run.fail(failure, headline).await);
    }
    Ok(run)
}

/// If `asks` is set, the user is asked about unknown host keys.
async fn connect_with_questions(
    hosts: Vec<Host>,
    access: &ConnectOptions,
    asks: Option<&EventSink>,
) -> ConnectResult {
    let (mut connected, mut failed) = connect_hosts(&hosts, access).await;
    if let Some(events) = asks {
        events.flush().await;
        accept_host_keys(&hosts, access, &mut connected, &mut failed).await;
    }
    (connected, failed)
}

/// Opens the inventory and connects to the reachable hosts, for a command that prints its results
/// itself. The run shows no progress, and writes no log.
pub(crate) async fn begin_unlogged_run(
    global: &GlobalArgs,
    inventory: &InventoryArg,
    command: &str,
) -> Result<CommandRun, CommandError> {
    let opened = open_inventory_to_look(global, inventory)?;
    begin_run(
        &global.without_screen(),
        opened,
        command,
        UnreachablePolicy::Ignore,
    )
    .await
}

/// The first Ctrl-C requests `stop` and warns through `events`. The second exits immediately.
fn handle_interrupts(stop: &StopSignal, events: Option<EventSink>) -> AbortHandle {
    let stop = stop.clone();
    let task = tokio::spawn(async move {
        while tokio::signal::ctrl_c().await.is_ok() {
            if stop.is_cancelled() {
                std::process::exit(i32::from(exit_code(FailureKind::Interrupted)));
            }
            stop.cancel();
            let Some(events) = &events else { continue };
            let cause = "interrupted: the run ends after the steps that have begun";
            let help = "press Ctrl-C again to stop at once; run the same command again to continue";
            events.emit_warning(Problem::new(ErrorCode::Interrupted, cause).with_help(help));
        }
    });
    task.abort_handle()
}

impl CommandRun {
    /// Saves these secrets if they differ from the stored ones. If they have the key of a new
    /// authority, the user is told to back them up.
    pub fn save_secrets(&self, secrets: &ClusterSecrets) -> Result<(), CommandFailure> {
        let mut store = self.secret_store.clone();
        let has_new_authority = store.secrets().newest_authority() != secrets.newest_authority();
        self.screen.suspend(|| store.save(secrets))?;

        if has_new_authority {
            let cause = format!(
                "the key of the new certificate authority is only in {}",
                store.source()
            );
            self.events.emit_warning(
                Problem::new(ErrorCode::SecretsNeedBackup, cause)
                    .with_help("back it up now: without it, sdtd can't operate the cluster"),
            );
        }
        Ok(())
    }

    /// Returns the path of the run's log.
    #[must_use]
    pub fn log_file(&self) -> PathBuf {
        report::RunLog::path_of_run(&self.state_folder(), &self.id)
    }

    /// Returns the folder on this machine for the cluster's run logs and other state.
    pub fn state_folder(&self) -> PathBuf {
        self.session.config.state_folder.clone()
    }

    /// Checks that a service is deployed. Otherwise a server that listens on its ports is not this
    /// cluster's.
    ///
    /// # Errors
    /// `Refused` if no responding host has a record of the service.
    pub fn ensure_deployed(
        &self,
        observed: &Observed,
        service: &ServiceName,
    ) -> Result<(), CommandFailure> {
        if !observed.lacks_service(service) {
            return Ok(());
        }
        let (cluster, file) = (&observed.cluster.name, self.path.display());
        let cause = format!("{service} of cluster {cluster} is not deployed");
        let help = format!("run `sdtd deploy {file}`, or name another inventory with `-i FILE`");
        let problem = Problem::new(ErrorCode::NothingDeployed, cause).with_help(help);
        Err(CommandFailure::new(FailureKind::Refused, problem))
    }

    /// From now on, SIGTERM and SIGHUP stop the run gracefully, as the first Ctrl-C does. Until a
    /// run takes the lock, these signals may kill the process immediately.
    pub fn handle_terminations(&self) {
        self.terminations.get_or_init(|| {
            let stop = self.session.stop.clone();
            let mut signals = TerminationSignals::listen();
            let task = tokio::spawn(async move {
                signals.receive().await;
                stop.cancel();
            });
            task.abort_handle()
        });
    }

    /// Runs `work` under the cluster's lock, for which it waits as long as `--lock-wait` says.
    ///
    /// # Errors
    /// When another run holds the lock, or most hosts are unreachable.
    pub async fn with_lock<T>(
        &self,
        observed: &Observed,
        work: impl AsyncFnOnce(&ClusterLock) -> T,
    ) -> Result<T, CommandFailure> {
        self.handle_terminations();
        Ok(self.session.with_lock(&observed.cluster, work).await?)
    }

    /// Runs a change that a service makes itself, such as a new topic, under the cluster's lock.
    /// Only root can take the lock, so an unprivileged run just waits until the lock is free.
    ///
    /// # Errors
    /// When another run holds the lock, most hosts are unreachable, or `change` fails.
    pub async fn change_service<T>(
        &self,
        observed: &Observed,
        change: impl AsyncFnOnce() -> Result<T, CommandFailure>,
    ) -> Result<T, CommandFailure> {
        if self.lacks_root {
            self.session.wait_until_unlocked(&observed.cluster).await?;
            return change().await;
        }
        self.with_lock(observed, async |_| change().await).await?
    }

    /// Ends a run that has failed, with this headline above its problems.
    pub async fn fail(self, error: impl Into<CommandError>, headline: &str) -> CommandError {
        let summary = RunSummary {
            headline: headline.to_owned(),
            ..RunSummary::default()
        };
        self.fail_with_summary(error, summary).await
    }

    /// Ends a run that has failed. The error's exit code and problems become part of the summary.
    pub async fn fail_with_summary(
        self,
        error: impl Into<CommandError>,
        mut summary: RunSummary,
    ) -> CommandError {
        let error = error.into();
        debug!(?error, "the run has failed");

        let kind = error.kind();
        summary.exit = exit_code(kind);
        summary.cancelled = matches!(error, CommandError::Declined);
        if let CommandError::Failed(failure) = error {
            summary.problems = failure.problems;
        }
        self.finish_with_summary(summary).await;
        CommandError::Reported(kind)
    }

    /// Ends a run whose command prints its result itself. Only the run's log gets the summary.
    pub(crate) async fn finish_silently(self, result: &Result<(), CommandError>) {
        let mut summary = RunSummary::default();
        if let Err(error) = result {
            summary.exit = exit_code(error.kind());
            summary.cancelled = matches!(error, CommandError::Declined);
        }
        if let Err(CommandError::Failed(failure)) = result {
            summary.problems.clone_from(&failure.problems);
        }
        self.finish_with_summary(summary).await;
    }

    /// Reports the summary of a run, closes all connections, and waits until all output is written.
    pub(crate) async fn finish_with_summary(self, mut summary: RunSummary) {
        summary.took_ms = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.events.emit(EventKind::RunFinished(summary));
        self.close().await;
    }

    /// Closes all connections, and waits until all output is written. Reports no summary.
    pub(crate) async fn close(self) {
        self.interrupts.abort();
        if let Some(task) = self.terminations.get() {
            task.abort();
        }
        self.session.fleet.close().await;

        // The reporters end when the last sink is dropped.
        drop(self.events);
        drop(self.session);
        if let Err(error) = self.reporters.await {
            debug!(%error, "the reporters have failed");
        }
        drop(self.sockets);
    }
}
