//! What every command needs first: the catalog, the inventory, connections.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use tempfile::TempDir;
use tokio::task::{AbortHandle, JoinHandle};
use tracing::debug;

use super::last_inventory::find_inventory;
pub use super::last_inventory::remember_inventory;
use super::user_folders::UserFolders;
use sdtd_catalog::Catalog;
use sdtd_drill::drill_run::SelfInvocation;
use sdtd_driver::DriverRegistry;
use sdtd_host::HostError;
use sdtd_host::host_problems;
use sdtd_host::lock::ClusterLock;
use sdtd_inventory::{
    FindingSeverity, FindingStyle, Host, InventoryError, InventoryVariables, LoadedInventory,
    ReadContext, find_secrets_source,
};
use sdtd_model::StopSignal;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Problem, RunSummary};
use sdtd_model::event_sink::EventSink;
use sdtd_model::id::HostName;
use sdtd_packages::PackageCache;
use sdtd_plan::PlanInput;
use sdtd_plan::transitions::secret_settings::secrets_to_mask;
use sdtd_run::fleet::sudo::become_root_if_free;
use sdtd_run::fleet::{
    ConnectOptions, ConnectResult, Fleet, HostConnector, accept_host_keys, assign_local_roots,
    connect_hosts,
};
use sdtd_run::observe::report_unreachable_hosts;
use sdtd_run::{Observed, RunConfig, Session};
use sdtd_security::{ClusterSecrets, SecretStore};

use crate::exit_code::exit_code;
use crate::report;
use crate::report::{Output, OutputFormat, OutputOptions, Reporters, SecretMask};

use super::error::{CommandError, CommandResult};
use super::termination::TerminationSignals;
use super::{GlobalArgs, InventoryArg, sockets, sudo_prompt};

/// Loads the built-in catalog, extended by the folders of `--templates`.
pub fn load_catalog(global: &GlobalArgs) -> Result<Catalog, CommandFailure> {
    Catalog::load(&global.templates)
        .map_err(|e| CommandFailure::from_error(FailureKind::Usage, ErrorCode::CatalogInvalid, e))
}

/// A checked inventory, with what it was checked against.
pub struct OpenedInventory {
    /// The inventory.
    pub loaded: LoadedInventory,
    /// The operator's secrets.
    pub secret_store: SecretStore,
    /// The service descriptors, with those of the inventory's apps.
    pub catalog: Catalog,
    /// The folders for sdtd's own files on this machine.
    pub dirs: UserFolders,
}

/// Finds, reads and checks the inventory, and masks its secrets in all later output. Contacts no
/// host.
pub fn open_inventory(
    global: &GlobalArgs,
    inventory: &InventoryArg,
) -> Result<OpenedInventory, CommandFailure> {
    open_edited_inventory(global, inventory, |_, text| Ok(text.to_owned()))
}

/// Like [`open_inventory`], but applies `edit` to the text in memory. The file stays as it is.
///
/// # Errors
/// `Usage` if the inventory is missing or invalid, `Refused` if the edit makes it invalid, and the
/// error of `edit`.
pub fn open_edited_inventory(
    global: &GlobalArgs,
    inventory: &InventoryArg,
    edit: impl FnOnce(&Catalog, &str) -> Result<String, CommandFailure>,
) -> Result<OpenedInventory, CommandFailure> {
    let dirs = UserFolders::find()?;
    let mut catalog = load_catalog(global)?;
    let path = find_inventory(inventory, &dirs)?;

    let mut env: InventoryVariables = std::env::vars().collect();
    // A pipe can be read only once. The loader reports a file that can't be read.
    let first_text = std::fs::read_to_string(&path).ok();
    let secret_store = open_secret_store(
        &path,
        first_text.as_deref().unwrap_or_default(),
        &catalog,
        &env,
    )?;
    env.extend(
        secret_store
            .iter()
            .flat_map(|store| store.secrets().variables.clone()),
    );

    let read = |text: Option<&str>| {
        let loaded = sdtd_inventory::load_inventory(&path, text, &catalog, &env);
        loaded.map_err(|error| inventory_failure(global, &error))
    };
    let mut loaded = read(first_text.as_deref())?;
    let secret_store = secret_store.ok_or_else(|| {
        Problem::new(
            ErrorCode::InternalError,
            "a valid inventory names no place for secrets",
        )
    })?;

    let text = edit(&catalog, &loaded.text)?;
    if text != loaded.text {
        let kind = FailureKind::Refused;
        loaded = read(Some(&text)).map_err(|failure| failure.with_kind(kind))?;
    }

    catalog.add_apps(&loaded.cluster.apps).map_err(|e| {
        CommandFailure::from_error(FailureKind::Usage, ErrorCode::CatalogInvalid, e)
    })?;
    assign_local_roots(&mut loaded.cluster, &dirs.data);
    report::hide_secrets(secrets_to_mask(PlanInput::of_facts(
        &loaded.cluster,
        &catalog,
        &BTreeMap::new(),
    )));

    Ok(OpenedInventory {
        secret_store,
        loaded,
        catalog,
        dirs,
    })
}

/// Opens the secret store that an inventory's text names, and masks its values in all output.
/// Returns `None` if the text can't be parsed.
fn open_secret_store(
    path: &Path,
    text: &str,
    catalog: &Catalog,
    variables: &InventoryVariables,
) -> Result<Option<SecretStore>, CommandFailure> {
    let path = std::path::absolute(path).unwrap_or_default();
    let context = ReadContext {
        catalog,
        variables,
        folder: path.parent().unwrap_or(&path),
    };
    let Some(source) = find_secrets_source(text, &context) else {
        return Ok(None);
    };

    let store = SecretStore::open(source)
        .map_err(|problem| CommandFailure::new(FailureKind::Usage, problem))?;
    report::hide_secrets(store.secrets().values_to_mask());
    Ok(Some(store))
}

/// Converts the errors of an inventory into a usage error: one problem for each with `--json`, else
/// one text that shows them with their lines.
pub(super) fn inventory_failure(global: &GlobalArgs, error: &InventoryError) -> CommandFailure {
    let kind = FailureKind::Usage;
    let findings = match error {
        InventoryError::Findings(findings) => findings,
        InventoryError::Read { .. } => {
            let code = ErrorCode::InventoryUnreadable;
            return CommandFailure::from_cause(kind, code, error.to_string());
        }
    };
    if global.json {
        let problems = findings.to_problems(FindingSeverity::Error);
        return CommandFailure::of_problems(kind, problems);
    }
    let style = match Output::is_terminal() {
        true => FindingStyle::Coloured,
        false => FindingStyle::Plain,
    };
    CommandFailure::from_cause(kind, ErrorCode::InventoryInvalid, findings.render(style))
}

/// A command's connections and output. One of its methods must end it, or output may be lost.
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
    /// The folders for sdtd's own files on this machine.
    pub dirs: UserFolders,
    /// The run's id.
    pub id: String,
    /// The folder of SSH control sockets; deleted at the end of the run.
    pub sockets: TempDir,
    /// When it began.
    pub began: std::time::Instant,
    /// Whether commands run as the login user on some hosts, which only [`RootNeed::IfFree`] allows.
    lacks_root: bool,
}

/// Whether a command needs root's rights on the hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RootNeed {
    /// It does, and asks for sudo's password if it must.
    Always,
    /// It only talks to services, and does without where sudo asks for a password. Anybody can read
    /// the hosts' records, which say where the services are.
    IfFree,
}

/// Which errors of hosts end a run before it begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnreachablePolicy {
    /// The run ends if any host can't be reached.
    Fatal,
    /// The run skips hosts that are off or unreachable. Other errors, such as a refused login, end it.
    OutOfReach,
    /// The run skips all hosts with errors. It only reads: it writes no log, and the first Ctrl-C ends it without a
    /// message.
    Ignore,
}

impl UnreachablePolicy {
    /// Whether a host with this error ends the run.
    fn ends_run(self, error: &HostError) -> bool {
        match self {
            Self::Fatal => true,
            Self::OutOfReach => !error.is_out_of_reach(),
            Self::Ignore => false,
        }
    }
}

/// The output side of a run. A command that contacts no host needs only this.
pub struct RunReporters {
    /// The sink for the run's events.
    pub events: EventSink,
    reporters: JoinHandle<Reporters>,
    screen: report::TerminalScreen,
    id: String,
    began: std::time::Instant,
}

impl RunReporters {
    /// Reports the summary of a run without hosts, and waits until all output is written.
    pub(crate) async fn finish_with_summary(self, mut summary: RunSummary) {
        summary.took_ms = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.events.emit(EventKind::RunFinished(summary));
        drop(self.events);
        if let Err(error) = self.reporters.await {
            debug!(%error, "the reporters have failed");
        }
    }
}

/// Starts a run's output and log, and emits the start event and the inventory's warnings.
/// With [`UnreachablePolicy::Ignore`] the run writes no log.
pub fn start_reporting(
    global: &GlobalArgs,
    opened: &OpenedInventory,
    command: &str,
    unreachable_policy: UnreachablePolicy,
) -> RunReporters {
    let began = std::time::Instant::now();
    let time = sdtd_model::unix_time_seconds();
    let id = format!("{time:010}-{}", std::process::id());

    let logs = (unreachable_policy != UnreachablePolicy::Ignore).then(|| opened.dirs.state.clone());
    let loaded = &opened.loaded;
    let (events, reporters, screen) = start_reporters(global, logs, loaded);

    events.emit(EventKind::RunStarted {
        command: command.to_owned(),
        cluster: loaded.cluster.name.to_string(),
        run: id.clone(),
        time,
        version: env!("CARGO_PKG_VERSION").to_owned(),
    });
    for warning in loaded.warnings.to_problems(FindingSeverity::Warning) {
        events.emit_warning(warning);
    }

    RunReporters {
        events,
        reporters,
        screen,
        id,
        began,
    }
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

/// Like [`begin_run`], but the command says whether it needs root's rights.
pub(crate) async fn begin_run_with(
    global: &GlobalArgs,
    opened: OpenedInventory,
    command: &str,
    unreachable_policy: UnreachablePolicy,
    root_need: RootNeed,
) -> Result<CommandRun, CommandError> {
    let stored = sudo_prompt::stored_passwords(global, &opened.secret_store);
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
        catalog,
        dirs,
    } = opened;

    let sockets = sockets::create_socket_folder()?;
    let access = ConnectOptions {
        accept_new: global.accept_new,
        sockets: sockets.path().to_owned(),
        kept: sockets::persistent_socket_folder(),
        forks: global.forks,
    };
    let asks = (report::can_ask() && !global.yes).then(|| events.clone());

    let hosts = loaded.cluster.hosts.values().cloned().collect();
    let mut hosts = connect_with_questions(hosts, &access, asks.as_ref()).await;
    events.flush().await;
    let lacks_root = match root_need {
        RootNeed::IfFree => Ok(become_root_if_free(&mut hosts).await),
        RootNeed::Always => sudo_prompt::become_root(global, &mut hosts, &stored, &screen)
            .await
            .map(|()| false),
    };

    // Hosts that are connected later in the run need the same options and passwords.
    let later = Arc::new((access, asks, global.sudo_keyring.clone(), stored));
    let joiner = HostConnector::new(move |hosts| {
        let later = Arc::clone(&later);
        async move {
            let (access, asks, keyring, stored) = &*later;
            let mut hosts = connect_with_questions(hosts, access, asks.as_ref()).await;
            match root_need {
                RootNeed::IfFree => _ = become_root_if_free(&mut hosts).await,
                // Only a question can fail.
                RootNeed::Always => _ = keyring.become_root(&mut hosts, stored, None).await,
            }
            hosts
        }
    });

    let config = RunConfig {
        run_id: id.clone(),
        catalog,
        drivers: create_drivers(),
        package_cache: Arc::new(package_cache(global, &dirs)),
        state_folder: dirs.cluster_state_folder(loaded.cluster.name.as_str()),
        forks: global.forks,
        patience: global.patience,
        lock_wait: std::time::Duration::from_secs(global.lock_wait),
        relay_policy: global.relay_policy(),
        seed: uuid::Uuid::new_v4().to_string(),
        hide_secrets: report::hide_secrets,
    };
    let session = Session {
        config: Arc::new(config),
        fleet: Fleet::new(hosts, joiner),
        inventory: loaded.cluster,
        secrets: secret_store.secrets().clone(),
        events: events.clone(),
        stop: StopSignal::default(),
    };

    let questions = (unreachable_policy != UnreachablePolicy::Ignore).then(|| events.clone());
    let interrupts = handle_interrupts(&session.stop, questions);
    let path = loaded.path;
    let run = CommandRun {
        secret_store,
        session,
        events,
        reporters,
        interrupts,
        terminations: OnceLock::new(),
        screen,
        path,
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
        let headline = match missing.iter().all(|(_, e)| e.is_out_of_reach()) {
            true => "hosts are unreachable; nothing was changed",
            false => "sdtd has no access to some hosts; nothing was changed",
        };
        let failure = report_unreachable_hosts(&run.events, missing);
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
    let opened = open_inventory(global, inventory)?;
    begin_run(
        &global.without_screen(),
        opened,
        command,
        UnreachablePolicy::Ignore,
    )
    .await
}

/// Fails if `failed` lists any host. The error names them, except with `--json`, whose document has
/// done so.
pub fn fail_if_unreachable(global: &GlobalArgs, failed: &[(HostName, HostError)]) -> CommandResult {
    if failed.is_empty() {
        return Ok(());
    }
    if global.json {
        return Err(CommandError::Reported(FailureKind::Unreachable));
    }
    Err(CommandFailure::of_problems(FailureKind::Unreachable, host_problems(failed)).into())
}

/// Returns the names of the hosts that do not answer, and the problems of those that refuse sdtd.
pub fn split_host_errors(failed: &[(HostName, HostError)]) -> (Vec<String>, Vec<Problem>) {
    let (silent, refusing): (Vec<_>, Vec<_>) = failed
        .iter()
        .cloned()
        .partition(|(_, error)| error.is_out_of_reach());
    let names = silent.iter().map(|(host, _)| host.to_string());
    (names.collect(), host_problems(&refusing))
}

/// Returns the package cache of this machine, with the user's own packages of `--packages`.
pub fn package_cache(global: &GlobalArgs, dirs: &UserFolders) -> PackageCache {
    let cache = PackageCache::new(dirs.cache.join("packages"));
    match &global.packages {
        Some(place) => cache.with_user_packages(place),
        None => cache,
    }
}

/// Returns the program, inventory and options with which sdtd starts itself again.
pub fn self_invocation(global: &GlobalArgs, inventory: &Path) -> Result<SelfInvocation, Problem> {
    let mut options: Vec<OsString> = Vec::new();
    for folder in &global.templates {
        options.extend(["--templates".into(), folder.into()]);
    }
    if let Some(place) = &global.packages {
        options.extend(["--packages".into(), place.into()]);
    }
    if global.patience > 1 {
        options.push(format!("--patience={}", global.patience).into());
    }
    Ok(SelfInvocation {
        program: std::env::current_exe()
            .map_err(|error| Problem::new(ErrorCode::LocalProgramFailed, error.to_string()))?,
        inventory: inventory.to_owned(),
        options,
        sudo_keyring: global.sudo_keyring.clone(),
    })
}

/// Creates the registry of the built-in drivers.
#[must_use]
pub fn create_drivers() -> DriverRegistry {
    DriverRegistry::default().with("kafka", Arc::new(sdtd_kafka::driver::KafkaDriver))
}

/// Starts the task that prints events, and logs them below `logs`.
fn start_reporters(
    global: &GlobalArgs,
    logs: Option<PathBuf>,
    loaded: &LoadedInventory,
) -> (EventSink, JoinHandle<Reporters>, report::TerminalScreen) {
    let cluster = loaded.cluster.name.to_string();
    let options = OutputOptions {
        format: if global.json {
            OutputFormat::Json
        } else {
            OutputFormat::Auto
        },
        level: global.verbosity(),
        secrets: SecretMask::default(),
        state: logs.map(|logs| logs.join(&cluster)),
    };
    let reporters = Reporters::new(&options);
    let screen = reporters.terminal_screen();
    let (events, receiver) = sdtd_model::event_sink::event_channel();
    let reporters = report::report_events(receiver, reporters);
    (events, reporters, screen)
}

/// The first Ctrl-C requests `stop` and warns through `events`. The second ends sdtd at once.
fn handle_interrupts(stop: &StopSignal, events: Option<EventSink>) -> AbortHandle {
    let stop = stop.clone();
    let task = tokio::spawn(async move {
        while tokio::signal::ctrl_c().await.is_ok() {
            if stop.is_requested() {
                std::process::exit(i32::from(exit_code(FailureKind::Interrupted)));
            }
            stop.request();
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

    /// From now on, SIGTERM and SIGHUP end the run in good order, as the first Ctrl-C does. Until a
    /// run takes the lock, they may end it at once.
    pub fn handle_terminations(&self) {
        self.terminations.get_or_init(|| {
            let stop = self.session.stop.clone();
            let mut signals = TerminationSignals::listen();
            let task = tokio::spawn(async move {
                signals.receive().await;
                stop.request();
            });
            task.abort_handle()
        });
    }

    /// Runs `work` under the cluster's lock, for which it waits as long as `--lock-wait` says.
    ///
    /// # Errors
    /// When somebody else holds it, or most hosts can't be asked.
    pub async fn with_lock<T>(
        &self,
        observed: &Observed,
        work: impl AsyncFnOnce(&ClusterLock) -> T,
    ) -> Result<T, CommandFailure> {
        self.handle_terminations();
        self.session.with_lock(&observed.cluster, work).await
    }

    /// Runs a change that a service makes itself, such as a new topic, under the cluster's lock.
    /// Only root can take the lock, so a run without its rights just waits until the lock is free.
    ///
    /// # Errors
    /// When somebody else holds it, most hosts can't be asked, or `change` fails.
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
        if let CommandError::Failed(failure) = error {
            summary.problems = failure.problems;
        }
        self.finish_with_summary(summary).await;
        CommandError::Reported(kind)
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
