//! What every command needs first: the catalog, the inventory, connections.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use tempfile::TempDir;
use tokio::task::{AbortHandle, JoinHandle};

use super::last_inventory::find_inventory;
pub use super::last_inventory::remember_inventory;
use super::user_folders::UserFolders;
use sdtd_catalog::Catalog;
use sdtd_drill::drill_run::SelfInvocation;
use sdtd_driver::DriverRegistry;
use sdtd_host::HostError;
use sdtd_host::host_problems;
use sdtd_host::lock::{self, ClusterLock, LockWait};
use sdtd_inventory::{
    FindingSeverity, FindingStyle, Host, InventoryError, InventoryVariables, LoadedInventory,
    ReadContext, find_secrets_source,
};
use sdtd_model::StopSignal;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Problem};
use sdtd_model::event_sink::EventSink;
use sdtd_model::id::HostName;
use sdtd_packages::PackageCache;
use sdtd_plan::PlanInput;
use sdtd_plan::secret_settings::secrets_to_mask;
use sdtd_run::session::sudo::become_root_if_free;
use sdtd_run::session::{
    ConnectOptions, ConnectResult, HostConnector, Session, accept_host_keys, assign_local_roots,
    connect_hosts,
};
use sdtd_security::SecretStore;

use crate::report;
use crate::report::{Output, OutputFormat, OutputOptions, Reporters, SecretMask};

use super::termination::TerminationSignals;
use super::verification_state::VerificationState;
use super::{GlobalArgs, InventoryArg, sockets, sudo_prompt};

/// Loads the built-in catalog, extended by the user's own folders. Prints notes about them, once in a run of sdtd.
///
/// # Errors
/// When a folder can't be read or a descriptor is wrong.
pub fn load_catalog(global: &GlobalArgs) -> Result<Catalog, CommandFailure> {
    Catalog::load(&global.templates).map_err(|e| {
        CommandFailure::from_cause(FailureKind::Usage, ErrorCode::CatalogInvalid, e.to_string())
    })
}

/// A checked inventory with the catalog that it was checked against, the operator's secrets, and sdtd's own folders.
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

/// Finds, reads and checks the inventory, and masks its secrets in all later output. Contacts no host.
///
/// # Errors
/// When there is none, or anything in it is wrong.
pub fn open_inventory(
    global: &GlobalArgs,
    inventory: &InventoryArg,
) -> Result<OpenedInventory, CommandFailure> {
    open_edited_inventory(global, inventory, |_, text| Ok(text.to_owned()))
}

/// Reads and checks the inventory and its secrets, applies `edit` to its text in memory, and checks the result.
/// The file stays as it is. The secrets are masked in all later output.
///
/// # Errors
/// When there is no inventory, it is invalid, or `edit` fails. An edit that makes it invalid is refused as unsafe.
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
        loaded = read(Some(&text)).map_err(|failure| CommandFailure { kind, ..failure })?;
    }
    catalog.add_apps(&loaded.cluster.apps).map_err(|e| {
        CommandFailure::from_cause(FailureKind::Usage, ErrorCode::CatalogInvalid, e.to_string())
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

/// Opens the secret store that an inventory's text names, and masks its values in all output; `None` if unparsable.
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

/// Converts the errors of an inventory into a usage error: a problem for each with `--json`, else one text with all.
/// For people, the mistakes are shown with their lines.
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
        return CommandFailure { kind, problems };
    }
    let style = match Output::is_terminal() {
        true => FindingStyle::Coloured,
        false => FindingStyle::Plain,
    };
    CommandFailure::from_cause(kind, ErrorCode::InventoryInvalid, findings.render(style))
}

/// A run of a command: its ID, session with the hosts, reporters, Ctrl-C task, secret store, and local paths.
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

/// The cluster's lock while a service is changed through its own protocol; empty without root's rights.
pub struct ServiceChangeLock(Option<ClusterLock>);

impl ServiceChangeLock {
    pub async fn release(self) {
        if let Some(lock) = self.0 {
            lock.release().await;
        }
    }
}

/// Whether a run ends if any host fails to connect, skips hosts that are out of reach, or skips all that fail.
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

/// The output side of a run without host connections: its event sink, printing task, screen, ID and start time.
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
    pub(crate) async fn finish_with_summary(self, mut summary: sdtd_model::event::RunSummary) {
        summary.took_ms = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.events.emit(EventKind::RunFinished(summary));
        drop(self.events);
        let _ = self.reporters.await;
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

/// Starts a run and its reporters, and connects to all hosts; fails for an unreachable one unless the policy allows it.
/// It asks for sudo's password if a host needs one.
///
/// # Errors
/// When a host can't be reached and `unreachable_policy` says that this is fatal.
pub(crate) async fn begin_run(
    global: &GlobalArgs,
    opened: OpenedInventory,
    command: &str,
    unreachable_policy: UnreachablePolicy,
) -> Result<CommandRun, CommandFailure> {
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
///
/// # Errors
/// When a host can't be reached and `unreachable_policy` says that this is fatal.
pub(crate) async fn begin_run_with(
    global: &GlobalArgs,
    opened: OpenedInventory,
    command: &str,
    unreachable_policy: UnreachablePolicy,
    root_need: RootNeed,
) -> Result<CommandRun, CommandFailure> {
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
    let (connected, missing) = hosts;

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
    let session = Session {
        cluster: loaded.cluster,
        catalog,
        connected_hosts: Arc::new(connected),
        missing,
        host_connector: joiner,
        lost: Vec::new(),
        drivers: create_drivers(),
        events: events.clone(),
        package_cache: Arc::new(package_cache(global, &dirs)),
        forks: global.forks,
        patience: global.patience,
        relay_policy: global.relay_policy(),
        stop: StopSignal::default(),
        secrets: secret_store.secrets().clone(),
        hide_secrets: report::hide_secrets,
        seed: uuid::Uuid::new_v4().to_string(),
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
        return Err(interruption);
    }

    let missing = &run.session.missing;
    if missing.iter().any(|(_, e)| unreachable_policy.ends_run(e)) {
        let headline = match missing.iter().all(|(_, e)| e.is_out_of_reach()) {
            true => "hosts are unreachable; nothing was changed",
            false => "sdtd has no access to some hosts; nothing was changed",
        };
        let failure = run.session.report_unreachable_hosts(missing);
        return Err(run.end_with_failure(Some(failure), headline).await);
    }
    Ok(run)
}

/// Connects to hosts. If `asks` is set, asks the user about unknown host keys, and connects to those hosts too.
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

/// Opens the inventory and connects to the reachable hosts, for a run without progress output or a log.
/// The command prints its results itself.
///
/// # Errors
/// When the inventory is wrong.
pub(crate) async fn begin_unlogged_run(
    global: &GlobalArgs,
    inventory: &InventoryArg,
    command: &str,
) -> Result<CommandRun, CommandFailure> {
    let opened = open_inventory(global, inventory)?;
    begin_run(
        &global.without_screen(),
        opened,
        command,
        UnreachablePolicy::Ignore,
    )
    .await
}

/// Fails if `failed` lists any host; the error names them, except with `--json`, whose output has done so.
///
/// # Errors
/// When there are any.
pub fn fail_if_unreachable(
    global: &GlobalArgs,
    failed: &[(HostName, HostError)],
) -> Result<(), CommandFailure> {
    if failed.is_empty() {
        return Ok(());
    }
    let problems = if global.json {
        Vec::new()
    } else {
        host_problems(failed)
    };
    Err(CommandFailure {
        kind: FailureKind::Unreachable,
        problems,
    })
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
///
/// # Errors
/// When the path of this program is unknown.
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

/// Creates the registry of protocol clients (drivers), with the only built-in one: that for the message brokers.
#[must_use]
pub fn create_drivers() -> DriverRegistry {
    DriverRegistry::default().with("kafka", Arc::new(sdtd_kafka::driver::KafkaDriver))
}

/// Starts the task that prints events and logs them below `logs`; returns its sink, its handle and the live screen.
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

/// Starts a task for Ctrl-C: the first requests `stop` and warns through `events`, the second ends sdtd at once.
fn handle_interrupts(stop: &StopSignal, events: Option<EventSink>) -> AbortHandle {
    let stop = stop.clone();
    let task = tokio::spawn(async move {
        while tokio::signal::ctrl_c().await.is_ok() {
            if stop.is_requested() {
                std::process::exit(i32::from(FailureKind::Interrupted.exit_code()));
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

/// Starts a task that ends the run in good order on SIGTERM or SIGHUP, as the first Ctrl-C does.
fn handle_terminations(stop: &StopSignal) -> AbortHandle {
    let stop = stop.clone();
    let mut signals = TerminationSignals::listen();
    let task = tokio::spawn(async move {
        signals.receive().await;
        stop.request();
    });
    task.abort_handle()
}

impl CommandRun {
    /// Saves the session's secrets if they changed; warns the user to back them up if they hold a new CA key.
    ///
    /// # Errors
    /// When they can't be saved.
    pub fn save_secrets(&mut self) -> Result<(), CommandFailure> {
        let (store, secrets) = (&mut self.secret_store, &self.session.secrets);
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

    /// Reports a failed run's summary and closes it; returns the failure without its problems, which are printed now.
    pub(crate) async fn end_with_failure(
        self,
        failure: Option<CommandFailure>,
        headline: &str,
    ) -> CommandFailure {
        let failure = failure.unwrap_or(CommandFailure {
            kind: FailureKind::Failed,
            problems: Vec::new(),
        });
        let summary = sdtd_model::event::RunSummary {
            exit: failure.kind.exit_code(),
            headline: headline.to_owned(),
            problems: failure.problems,
            ..Default::default()
        };
        self.finish_with_summary(summary).await;
        CommandFailure {
            kind: failure.kind,
            problems: Vec::new(),
        }
    }

    /// Returns the path of the run's log.
    #[must_use]
    pub fn log_file(&self) -> PathBuf {
        report::RunLog::path_of_run(&self.state_folder(), &self.id)
    }

    /// Returns the marker file that tells whether the cluster's last change was verified; it does not read it.
    #[must_use]
    pub fn verification_state(&self) -> VerificationState {
        VerificationState::of_cluster(&self.state_folder())
    }

    /// Returns the folder on this machine for the cluster's run logs and other state.
    pub fn state_folder(&self) -> PathBuf {
        self.dirs
            .cluster_state_folder(self.session.cluster.name.as_str())
    }

    /// Acquires the cluster's lock. Waits for it as long as `--lock-wait` says.
    ///
    /// # Errors
    /// When somebody else holds it, or a host can't be asked.
    pub(crate) async fn acquire_lock(
        &self,
        global: &GlobalArgs,
    ) -> Result<ClusterLock, CommandFailure> {
        let hosts = &self.session.connected_hosts;
        let paths = self.session.host_state_paths();
        self.terminations
            .get_or_init(|| handle_terminations(&self.session.stop));
        lock::acquire_lock(hosts, &paths, &self.id, self.lock_wait(global)).await
    }

    /// Acquires the cluster's lock for a change that a service makes itself, such as a new topic.
    /// Only root can take the lock, so a run without its rights just waits until the lock is free.
    ///
    /// # Errors
    /// When somebody else holds it, or a host can't be asked.
    pub(crate) async fn lock_for_service_change(
        &self,
        global: &GlobalArgs,
    ) -> Result<ServiceChangeLock, CommandFailure> {
        if !self.lacks_root {
            return Ok(ServiceChangeLock(Some(self.acquire_lock(global).await?)));
        }
        let hosts = &self.session.connected_hosts;
        let paths = self.session.host_state_paths();
        lock::wait_until_unlocked(hosts, &paths, self.lock_wait(global)).await?;
        Ok(ServiceChangeLock(None))
    }

    fn lock_wait(&self, global: &GlobalArgs) -> LockWait<'_> {
        LockWait {
            timeout: std::time::Duration::from_secs(global.lock_wait),
            stop: &self.session.stop,
        }
    }

    /// Reports the summary of a run, closes all connections, and waits until all output is written.
    pub(crate) async fn finish_with_summary(self, mut summary: sdtd_model::event::RunSummary) {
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
        drop(self.events);
        self.session.close().await;
        let _ = self.reporters.await;
        drop(self.sockets);
    }
}
