//! A host over SSH: the user's own OpenSSH client, one multiplexed connection.
//!
//! 1. The inventory's options come first, and the user's ssh configuration has the rest.
//! 2. All commands and tunnels of a host are channels of one ssh master process.
//! 3. A connection that was idle is tested before its next use, and replaced if it is dead. A
//!    command is never retried here: only its caller knows whether that is safe.

use std::fmt::Write as _;
use std::io;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use openssh::{ControlPersist, KnownHosts, Session, SessionBuilder, Stdio};
use tokio::sync::{Mutex, RwLock, Semaphore};
use tracing::debug;

use sdtd_model::retry::Retry;

use sdtd_model::dialer::BoxedStream;

use super::host_error::{HostError, connection_lost};
use super::persistent_connections::{PersistentConnections, SocketNameClaim};
use super::port_tunnel::{IdleMasterClient, PortTunnel, has_host_answered};
use super::running_command::RunningCommand;
use super::ssh_config::SshOptions;

/// The maximum number of concurrent commands on a connection. sshd allows ten (`MaxSessions`); two
/// are reserved for another run.
const MAX_CHANNELS: usize = 8;
/// How long a connection outlives a run that was killed. A living run keeps its connections open.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);
/// The shortest time that a persistent connection outlives a run: the next client must be able to
/// reach it.
const MIN_IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// The idle time after which a connection is tested before its next use.
/// This machine may have slept or changed its network, and ssh notices that only later.
const MAX_UNTESTED_IDLE: Duration = Duration::from_secs(30);
/// The timeout for testing an idle connection.
const LIVENESS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a spare shell may be used after its start, since its timeout on the host is running.
const MAX_SPARE_SHELL_AGE: Duration = Duration::from_secs(5);
/// How long requests fail fast after a failed reconnect, before the next attempt is made.
const RECONNECT_BACKOFF: Duration = Duration::from_secs(30);

/// The folders for the control sockets of SSH connections.
#[derive(Debug, Clone, Copy)]
pub struct SocketPaths<'a> {
    /// For connections of this run, and the generated configuration.
    pub run: &'a Path,
    /// For persistent connections; created if needed.
    pub kept: &'a Path,
}

/// The ssh master process of a connection, with an idle client that keeps it running.
struct SshMaster {
    /// Closed before the session, since the process only ends with its last client.
    client: IdleMasterClient,
    session: Arc<Session>,
}

impl SshMaster {
    async fn hold_open(session: Session) -> Result<Self, HostError> {
        let client = IdleMasterClient::connect(session.control_socket()).await;
        let client = client.map_err(|error| HostError::Lost(format!("ssh ended: {error}")))?;
        let session = Arc::new(session);
        Ok(Self { client, session })
    }

    async fn can_run_commands(&self) -> bool {
        let mut command = self.session.raw_command("true");
        command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let answer = tokio::time::timeout(LIVENESS_TIMEOUT, command.status()).await;
        matches!(answer, Ok(Ok(_)))
    }
}

/// An SSH connection to a host. If it was lost while idle, the next request replaces it.
pub struct SshConnection {
    master: RwLock<Arc<SshMaster>>,
    /// When the host last responded. This is wall-clock time, which advances during suspend.
    last_response: std::sync::Mutex<SystemTime>,
    /// When reconnecting last failed, and why. Locked by whoever tests the connection.
    unreachable: Box<Mutex<Option<(SystemTime, HostError)>>>,
    options: Box<SshOptions>,
    channels: Arc<Semaphore>,
    directory: PathBuf,
    /// The name under which a persistent connection stays open for later runs.
    claim: Option<SocketNameClaim>,
    /// Whether the connection was resumed from an earlier run, and has not been used yet.
    resumed: AtomicBool,
    /// A shell that waits for its script, and since when.
    spare_shell: Box<std::sync::Mutex<Option<(Instant, RunningCommand)>>>,
}

/// Counts generated configurations, so that each file has its own name.
static CONFIGURATIONS: AtomicU32 = AtomicU32::new(0);

impl SshConnection {
    /// Connects to a host over SSH, or resumes the connection that an earlier run left.
    ///
    /// # Errors
    /// [`HostError::Unreachable`], [`HostError::HostKeyUnknown`], [`HostError::HostKeyChanged`],
    /// [`HostError::Login`] or [`HostError::SshMissing`].
    pub async fn connect(
        options: &SshOptions,
        sockets: SocketPaths<'_>,
    ) -> Result<Self, HostError> {
        let claim = claim_persistent_name(options, sockets)?;
        let earlier = match &claim {
            Some(claim) => claim.resume_session().await,
            None => None,
        };

        let resumed = AtomicBool::new(earlier.is_some());
        let session = match earlier {
            Some(session) => {
                debug!(destination = %options.destination, "resumed an earlier run's connection");
                session
            }
            None => open_session(options, sockets.run, claim.as_ref()).await?,
        };

        Ok(Self {
            master: RwLock::new(Arc::new(SshMaster::hold_open(session).await?)),
            last_response: std::sync::Mutex::new(SystemTime::now()),
            unreachable: Box::default(),
            options: Box::new(options.clone()),
            channels: Arc::new(Semaphore::new(MAX_CHANNELS)),
            directory: sockets.run.to_owned(),
            claim,
            resumed,
            spare_shell: Box::default(),
        })
    }

    /// Keeps a running shell for [`Self::take_spare_shell`].
    pub(super) fn keep_spare_shell(&self, shell: RunningCommand) {
        let spare = self.spare_shell.lock();
        *spare.unwrap_or_else(PoisonError::into_inner) = Some((Instant::now(), shell));
    }

    /// Removes the spare shell, and returns it unless it is too old. A dropped shell exits, since
    /// its input ends.
    pub(super) fn take_spare_shell(&self) -> Option<RunningCommand> {
        let spare = self.spare_shell.lock();
        let (since, shell) = spare.unwrap_or_else(PoisonError::into_inner).take()?;
        (since.elapsed() <= MAX_SPARE_SHELL_AGE).then_some(shell)
    }

    /// Whether the connection was resumed from an earlier run, and so may be dead. Only the first
    /// call can return true.
    pub(super) fn take_resumed_flag(&self) -> bool {
        self.resumed.swap(false, Ordering::Relaxed)
    }

    /// Replaces the connection with a new one, for all who share it.
    pub(super) async fn reconnect(&self) -> Result<(), HostError> {
        drop(self.take_spare_shell());
        if let Some(claim) = &self.claim {
            claim.end_session().await;
        }

        let session = open_session(&self.options, &self.directory, self.claim.as_ref()).await?;
        let master = Arc::new(SshMaster::hold_open(session).await?);
        let old = std::mem::replace(&mut *self.master.write().await, master);
        drop(old);
        self.note_response();
        Ok(())
    }

    /// Reconnects if the ssh master has ended, unless the host has refused the last attempt.
    pub(super) async fn restore(&self) {
        let mut unreachable = self.unreachable.lock().await;
        let was_refused = unreachable
            .as_ref()
            .is_some_and(|(_, error)| !error.is_out_of_reach());
        if !was_refused && !self.current_master().await.client.is_open() {
            let error = self.reconnect().await.err();
            *unreachable = error.map(|error| (SystemTime::now(), error));
        }
    }

    /// Returns a working ssh master, and reconnects if necessary.
    async fn usable_master(&self) -> Result<Arc<SshMaster>, HostError> {
        let master = self.current_master().await;
        if master.client.is_open() && !self.was_idle() {
            return Ok(master);
        }

        // One request tests the connection at a time, so another may have done so meanwhile.
        let mut unreachable = self.unreachable.lock().await;
        let master = self.current_master().await;
        if master.client.is_open() && (!self.was_idle() || master.can_run_commands().await) {
            self.note_response();
            return Ok(master);
        }

        // Fail fast, or each request to a host that is down would wait for its own connect timeout.
        if let Some((when, error)) = &*unreachable
            && when.elapsed().is_ok_and(|since| since < RECONNECT_BACKOFF)
        {
            return Err(error.clone());
        }

        debug!(destination = %self.options.destination, "the connection is dead; reconnecting");
        if let Err(error) = self.reconnect().await {
            *unreachable = Some((SystemTime::now(), error.clone()));
            return Err(error);
        }
        *unreachable = None;
        Ok(self.current_master().await)
    }

    async fn current_master(&self) -> Arc<SshMaster> {
        Arc::clone(&*self.master.read().await)
    }

    fn was_idle(&self) -> bool {
        let last_response = self
            .last_response
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        // If the clock was set back, the idle time is unknown: test the connection.
        last_response
            .elapsed()
            .map_or(true, |since| since > MAX_UNTESTED_IDLE)
    }

    fn note_response(&self) {
        let mut last_response = self
            .last_response
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        *last_response = SystemTime::now();
    }

    /// Runs the user's ssh, which asks on the terminal about an unknown host key. The next
    /// connection shows whether the user has accepted it.
    ///
    /// # Errors
    /// [`HostError::Unreachable`] if ssh can't be run.
    pub async fn accept_host_key(options: &SshOptions, directory: &Path) -> Result<(), HostError> {
        let config = write_configuration(options, directory)?;
        let status = tokio::process::Command::new("ssh")
            .arg("-F")
            .arg(&config)
            .args(["-o", "StrictHostKeyChecking=ask", "-o", "LogLevel=ERROR"])
            // ssh asks through /dev/tty. The host must not prompt there, nor get the terminal.
            .args(["-o", "PasswordAuthentication=no"])
            .args(["-o", "KbdInteractiveAuthentication=no"])
            .args(["-o", "ConnectTimeout=10", "-T", "--"])
            .args([&options.destination, "true"])
            .stdin(std::process::Stdio::null())
            .stdout(std::process::Stdio::null())
            .stderr(std::process::Stdio::null())
            .status()
            .await
            .map_err(|error| HostError::Unreachable(format!("ssh: {error}")))?;

        debug!(destination = %options.destination, %status, "asked about the host's key");
        Ok(())
    }

    /// Starts a command in the host's login shell. Waits while [`MAX_CHANNELS`] others run.
    pub(super) async fn spawn_command(&self, command: &str) -> Result<RunningCommand, HostError> {
        let permit = Arc::clone(&self.channels)
            .acquire_owned()
            .await
            .map_err(connection_lost)?;
        let master = self.usable_master().await?;

        let mut child = Arc::clone(&master.session)
            .arc_raw_command(command)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .await
            .map_err(|error| HostError::Lost(join_causes(&error)))?;
        self.note_response();

        let (Some(stdin), Some(stdout), Some(stderr)) = (
            child.stdin().take(),
            child.stdout().take(),
            child.stderr().take(),
        ) else {
            return Err(HostError::Lost(
                "the command has no input or output streams".to_owned(),
            ));
        };
        Ok(RunningCommand {
            stdin: Box::pin(stdin),
            stdout: Box::pin(stdout),
            stderr: Box::pin(stderr),
            end: Box::pin(async move {
                let status = child.wait().await;
                drop(permit);
                match status {
                    Ok(status) => Ok(status.code()),
                    // The `openssh` crate turns the exit code 127 into a "command not found" error.
                    Err(openssh::Error::Remote(_)) => Ok(Some(127)),
                    Err(error) => Err(HostError::Lost(join_causes(&error))),
                }
            }),
        })
    }

    /// Opens a stream through SSH to an address and port as seen from the host.
    ///
    /// # Errors
    /// [`io::ErrorKind::ConnectionRefused`] if nothing listens there; others if the connection is
    /// lost.
    pub async fn dial(&self, address: &str, port: u16) -> io::Result<BoxedStream> {
        let master = self.usable_master().await.map_err(io::Error::other)?;
        let tunnel = PortTunnel::open(master.session.control_socket(), address, port).await;
        if has_host_answered(&tunnel) {
            self.note_response();
        }
        Ok(Box::pin(tunnel?))
    }

    /// Closes the connection, unless it is kept for later runs.
    pub async fn close(self) {
        drop(self.take_spare_shell());
        if self.claim.is_some() {
            return;
        }
        let Some(SshMaster { client, session }) = Arc::into_inner(self.master.into_inner()) else {
            return;
        };

        drop(client);
        if let Some(session) = Arc::into_inner(session)
            && let Err(error) = session.close().await
        {
            let destination = &self.options.destination;
            debug!(%destination, error = %join_causes(&error), "could not close the connection");
        }
    }
}

/// Reserves the host's persistent connection; `None` if `persist` is off, or another run uses it.
fn claim_persistent_name(
    options: &SshOptions,
    sockets: SocketPaths<'_>,
) -> Result<Option<SocketNameClaim>, HostError> {
    if options.persist.is_none() {
        return Ok(None);
    }
    PersistentConnections::open_folder(sockets.kept)
        .and_then(|kept| kept.claim_name(&options.connection_name()))
        .map_err(persistent_connection_error)
}

/// Makes a new connection. With a `claim`, it outlives the run.
async fn open_session(
    options: &SshOptions,
    directory: &Path,
    claim: Option<&SocketNameClaim>,
) -> Result<Session, HostError> {
    let config = write_configuration(options, directory)?;
    let check = if options.accept_new {
        KnownHosts::Add
    } else {
        KnownHosts::Strict
    };
    let idle = claim.and(options.persist).unwrap_or(IDLE_TIMEOUT);
    let idle = idle.max(MIN_IDLE_TIMEOUT);
    let idle_seconds = usize::try_from(idle.as_secs())
        .ok()
        .and_then(NonZeroUsize::new)
        .unwrap_or(NonZeroUsize::MIN);

    let began = Instant::now();
    let destination = &options.destination;
    debug!(%destination, user = options.user, port = options.port, "connecting");
    let mut builder = SessionBuilder::default();
    builder
        .known_hosts_check(check)
        .config_file(&config)
        .control_directory(claim.map_or(directory, SocketNameClaim::socket_folder))
        .control_persist(ControlPersist::IdleFor(idle_seconds))
        .connect_timeout(Duration::from_secs(10));
    let session = connect_when_admitted(&builder, destination)
        .await
        .inspect_err(|error| debug!(%destination, error = %join_causes(error), "could not connect"))
        .map_err(|error| classify_error(options, &error))?;
    debug!(%destination, took = ?began.elapsed(), is_persistent = claim.is_some(), "connected");

    match claim {
        None => Ok(session),
        Some(claim) => claim
            .keep_session(session)
            .map_err(persistent_connection_error),
    }
}

/// A jump host also hangs up when its target is off, but only after the three seconds of ARP.
const TURNED_AWAY_WITHIN: Duration = Duration::from_millis(2500);

/// Connects, and tries again while the server hangs up at once. sshd does that when too many logins
/// are under way (`MaxStartups`), as on a jump host. A host that is off fails later, and is not
/// tried again.
async fn connect_when_admitted(
    builder: &SessionBuilder,
    destination: &str,
) -> Result<Session, openssh::Error> {
    let mut retry = Retry::new("an SSH login", Duration::from_millis(200))
        .doubling_up_to(Duration::from_secs(2))
        .attempts(6);
    loop {
        let began = Instant::now();
        let error = match builder.connect_mux(destination).await {
            Ok(session) => return Ok(session),
            Err(error) => error,
        };
        let said = join_causes(&error);
        let is_turned_away = began.elapsed() < TURNED_AWAY_WITHIN
            && ["Connection closed by", "Connection reset by"]
                .iter()
                .any(|text| said.contains(text));
        if !is_turned_away || !retry.pause_after(said).await {
            return Err(error);
        }
    }
}

#[allow(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn persistent_connection_error(error: io::Error) -> HostError {
    HostError::Unreachable(format!("the connection can't be kept open: {error}"))
}

fn write_configuration(options: &SshOptions, directory: &Path) -> Result<PathBuf, HostError> {
    let number = CONFIGURATIONS.fetch_add(1, Ordering::Relaxed);
    let config = directory.join(format!("config-{number}"));
    let text = options.configuration();
    let text = text.map_err(|error| HostError::Unreachable(error.to_string()))?;
    std::fs::write(&config, text)
        .map_err(|error| HostError::Unreachable(format!("{}: {error}", config.display())))?;
    Ok(config)
}

/// Joins the messages of an error and its causes, since `openssh` has the reason in the causes.
fn join_causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        let more = error.to_string();
        if !text.contains(&more) {
            let _ = write!(text, ": {more}");
        }
        source = error.source();
    }
    text
}

/// ssh has one exit code for all failures, so only its error message distinguishes them.
fn classify_error(options: &SshOptions, error: &openssh::Error) -> HostError {
    if matches!(error, openssh::Error::Connect(cause) if cause.kind() == io::ErrorKind::NotFound) {
        return HostError::SshMissing;
    }

    let text = join_causes(error).replace("\r\n", "\n");
    // ssh frames its warnings with lines of `@`.
    let said = text
        .trim()
        .lines()
        .filter(|line| !line.starts_with('@'))
        .collect::<Vec<_>>()
        .join(" ");

    let destination = options.destination.clone();
    if text.contains("REMOTE HOST IDENTIFICATION HAS CHANGED") {
        return HostError::HostKeyChanged { destination };
    }
    if text.contains("Host key verification failed") || text.contains("host key is known") {
        return HostError::HostKeyUnknown { destination };
    }
    if text.contains("Permission denied") {
        return HostError::Login { destination, said };
    }
    HostError::Unreachable(said)
}
