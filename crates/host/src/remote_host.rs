//! The interface to a host, independent of the transport.
//!
//! A step, hook or script that fails is a result of its request. An `Err` means that there is no
//! result, usually because the connection was lost or sudo refused.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use sdtd_facts::{FactsRequest, HostFacts};
use sdtd_model::dialer::BoxedStream;
use sdtd_model::format::shell::quote;
use sdtd_plan_model::{InstanceView, Step};

use super::host_error::HostError;
use super::in_memory_host::InMemoryHost;
use super::interactive_script::InteractiveScript;
use super::lock_request::{LockRequest, LockResponse};
use super::package_upload::PackageUpload;
use super::running_command::RunningCommand;
use super::shell_host::{CommandChannel, ShellHost};
use super::step_result::{HookResult, StepResult};
use super::step_script::HostStatePaths;

/// How long a host may take to look up a name; a resolver tries several servers in turn.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(60);

/// A host that sdtd reads facts from, and changes.
#[allow(clippy::large_enum_variant, reason = "only tests have the small one")]
pub enum RemoteHost {
    /// A host with a shell: over SSH, or this machine.
    Shell(ShellHost),
    /// A host in memory, for tests.
    Fake(Box<dyn InMemoryHost>),
}

impl RemoteHost {
    /// Collects the facts about the host with a single script.
    ///
    /// # Errors
    /// [`HostError::Facts`] if the script's output can't be used; others if there is no output.
    pub async fn collect_facts(&self, request: &FactsRequest) -> Result<HostFacts, HostError> {
        match self {
            Self::Shell(shell) => shell.collect_facts(request).await,
            Self::Fake(fake) => fake.collect_facts(request),
        }
    }

    /// Runs steps until one fails. `report` gets the number of each, from `first`, and its result.
    ///
    /// # Errors
    /// [`HostError::Lost`] or [`HostError::TimedOut`] before the last step has reported. The steps
    /// that were not reported may have run.
    pub async fn run_steps(
        &self,
        state_paths: &HostStatePaths,
        first: usize,
        steps: &[Step],
        report: &mut (dyn FnMut(usize, StepResult) + Send),
    ) -> Result<(), HostError> {
        match self {
            Self::Shell(shell) => shell.run_steps(state_paths, first, steps, report).await,
            Self::Fake(fake) => fake.run_steps(state_paths, first, steps, report),
        }
    }

    /// Uploads the bytes of a package that the host still lacks, and returns how many it sent.
    ///
    /// # Errors
    /// As [`ShellHost::upload_package`].
    pub async fn upload_package(
        &self,
        state_paths: &HostStatePaths,
        upload: PackageUpload<'_>,
        report: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<u64, HostError> {
        match self {
            Self::Shell(shell) => shell.upload_package(state_paths, upload, report).await,
            Self::Fake(fake) => fake.upload_package(state_paths, upload, report),
        }
    }

    /// Opens a stream to an address and port as seen from the host.
    ///
    /// # Errors
    /// [`io::ErrorKind::ConnectionRefused`] if nothing listens there; others if the connection is
    /// lost.
    pub async fn dial(&self, address: &str, port: u16) -> io::Result<BoxedStream> {
        match self {
            Self::Shell(shell) => shell.dial(address, port).await,
            Self::Fake(fake) => fake.dial(address, port),
        }
    }

    /// Dials all `ports` concurrently, and returns the first in the list that accepts in time.
    ///
    /// # Errors
    /// When this host can't be asked.
    pub async fn find_reachable_port(
        &self,
        address: &str,
        ports: &[u16],
        within: Duration,
    ) -> Result<Option<u16>, HostError> {
        let Some(address) = self.look_up(address).await? else {
            return Ok(None);
        };
        let tries = ports.iter().map(async |port| {
            let dialled = tokio::time::timeout(within, self.dial(&address, *port)).await;
            matches!(dialled, Ok(Ok(_))).then_some(*port)
        });
        let results = futures_util::future::join_all(tries).await;
        Ok(results.into_iter().flatten().next())
    }

    /// Returns the address that this host finds for a name. sshd would look it up for each port,
    /// and meanwhile answer nothing: a `.local` name that is gone takes five seconds each time.
    async fn look_up(&self, name: &str) -> Result<Option<String>, HostError> {
        if matches!(self, Self::Fake(_)) || name.parse::<IpAddr>().is_ok() {
            return Ok(Some(name.to_owned()));
        }
        let mut address = None;
        let mut read = |line: &str| {
            let first = line.split_whitespace().next();
            address = address.or(first.and_then(|word| word.parse::<IpAddr>().ok()));
        };
        let script = format!("getent ahostsv4 {}", quote(name));
        self.run_script(&script, LOOKUP_TIMEOUT, &mut read).await?;
        Ok(address.map(|address| address.to_string()))
    }

    /// Runs a hook of an instance as the instance's user.
    ///
    /// # Errors
    /// [`HostError::TimedOut`] after `within`; others if the connection is lost.
    pub async fn run_hook(
        &self,
        member: &InstanceView,
        hook: &str,
        within: Duration,
    ) -> Result<HookResult, HostError> {
        match self {
            Self::Shell(shell) => shell.run_hook(member, hook, within).await,
            Self::Fake(fake) => Ok(fake.run_hook(member, hook)),
        }
    }

    /// Sends a lock request to this host alone. [`crate::lock`] combines all hosts' responses.
    pub async fn request_lock(
        &self,
        state_paths: &HostStatePaths,
        request: &LockRequest,
    ) -> Result<LockResponse, HostError> {
        match self {
            Self::Shell(shell) => shell.request_lock(state_paths, request).await,
            Self::Fake(fake) if fake.hangs() => std::future::pending().await,
            Self::Fake(fake) => fake.request_lock(request),
        }
    }

    /// Runs a script that must not call `exit`, and passes on each line of its output. Returns its
    /// exit code, which is 124 after `within`.
    ///
    /// The script's last commands are written to the debug log, so pass secrets in variables.
    ///
    /// # Errors
    /// As [`ShellHost::run_script`].
    pub async fn run_script(
        &self,
        script: &str,
        within: Duration,
        line: &mut (dyn FnMut(&str) + Send),
    ) -> Result<Option<i32>, HostError> {
        match self {
            Self::Shell(shell) => shell.run_script(script, within, line).await,
            Self::Fake(fake) => fake.run_script(script, line),
        }
    }

    /// Starts a script that exchanges lines with sdtd, and is killed after `within`; `None` on a
    /// fake host.
    pub async fn start_interactive_script(
        &self,
        script: &str,
        within: Duration,
    ) -> Result<Option<InteractiveScript>, HostError> {
        match self {
            Self::Shell(shell) => shell
                .start_interactive_script(script, within)
                .await
                .map(Some),
            Self::Fake(_) => Ok(None),
        }
    }

    /// Starts a script, and returns its raw streams; it is killed after `within`.
    ///
    /// # Errors
    /// [`HostError::Lost`], also on a fake host.
    pub async fn start_streaming_script(
        &self,
        script: &str,
        within: Duration,
    ) -> Result<RunningCommand, HostError> {
        match self {
            Self::Shell(shell) => shell.start_streaming_script(script, within).await,
            Self::Fake(_) => Err(HostError::Lost("the host has no shell".to_owned())),
        }
    }

    /// Reads the last `lines` of an instance's log file and of its journal; empty if that fails.
    ///
    /// Lines older than `since` are left out if the log has times.
    pub async fn read_log_tail(
        &self,
        state_paths: &HostStatePaths,
        member: &InstanceView,
        lines: usize,
        since: Option<Duration>,
    ) -> Vec<String> {
        match self {
            Self::Shell(shell) => {
                let tail = shell.read_log_tail(state_paths, member, lines, since).await;
                // The failure is in the debug log.
                tail.unwrap_or_default()
            }
            Self::Fake(fake) => fake.read_log_tail(member),
        }
    }

    /// Replaces the connection to the host with a new one, for everybody who uses this value.
    ///
    /// # Errors
    /// As [`crate::SshConnection::connect`].
    pub async fn reconnect(&self) -> Result<(), HostError> {
        match self {
            Self::Shell(shell) => shell.reconnect().await,
            Self::Fake(fake) => fake.reconnect(),
        }
    }

    /// Reconnects if the SSH connection has ended, without the backoff that requests observe after
    /// a failed attempt. A failure is only logged.
    pub async fn restore_connection(&self) {
        if let Self::Shell(shell) = self
            && let CommandChannel::Ssh(ssh) = &shell.channel
        {
            ssh.restore().await;
        }
    }

    /// Closes the connection; a persistent SSH connection stays open for the next run.
    pub async fn close(self) {
        if let Self::Shell(shell) = self {
            shell.close().await;
        }
    }
}
