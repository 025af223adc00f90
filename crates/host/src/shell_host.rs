//! A host with a shell: every request is one script on its standard input.
//!
//! 1. Every command runs under the host's `timeout`, so that it ends even if sdtd is gone.
//! 2. A script responds in marked lines, such as `@sdtd 3 changed`. Other lines are ignored, since
//!    a login shell may print a banner.
//! 3. A script prints its result itself, since sudo and `timeout` have exit codes of their own. So
//!    a failed script is not an `Err`; a script that prints no result is.
//! 4. Every script is in the debug log, without its payload (see `script_log`).

use std::io;
use std::time::{Duration, Instant};

use tokio::io::{AsyncWriteExt, BufReader};
use tracing::{debug, trace};

use sdtd_facts::{FactsRequest, HostFacts, parse_facts};
use sdtd_model::dialer::{BoxedStream, Dialer};
use sdtd_model::format::shell::{export_command, quote};
use sdtd_model::unix_time_seconds;
use sdtd_plan_model::{InstanceView, Step};

use super::direct_network::DirectNetwork;
use super::host_error::{HostError, connection_lost};
use super::interactive_script::{InteractiveScript, SCRIPT_READER, frame_script};
use super::local_machine::LocalMachine;
use super::lock_request::{LockRequest, LockResponse, lock_script, parse_response};
use super::log_tail::{log_tail_script, parse_log_tail};
use super::package_upload::{PackageUpload, read_existing_size};
use super::running_command::{RunningCommand, last_lines, read_all, read_lines};
use super::script_log::{ScriptLog, describe_script, describe_steps};
use super::ssh_connection::SshConnection;
use super::step_result::{HookResult, StepResult};
use super::step_script::{AS_SERVICE_FUNCTIONS, HostStatePaths, steps_script};
use super::sudo::{AS_ROOT_PREFIX, PROBE_PREFIX, SudoPassword, wait_for_root_shell};

/// The timeout for collecting facts. A small host under load has needed a quarter of this time.
const FACTS_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for sudo to start a command. sudo needs 20 seconds if it can't resolve the
/// host's name.
const SUDO_TIMEOUT: Duration = Duration::from_secs(60);
/// The time allowed for the syncs of a batch. They also flush what services have written.
const SYNC_TIMEOUT: Duration = Duration::from_secs(120);
/// How long to wait for a response after the host's own `timeout` has expired.
const TIMEOUT_GRACE: Duration = Duration::from_secs(5);
/// The maximum number of lines that are kept of a hook's output, or of a log.
const MAX_KEPT_LINES: usize = 100_000;
/// The beginning of the line in which a script reports its exit code.
const EXIT_CODE_PREFIX: &str = "@sdtd-exit ";
/// The exit code of `timeout` for a command that took too long.
pub const EXIT_TIMED_OUT: i32 = 124;
/// The exit code of `timeout` for a failure of its own.
const EXIT_TIMEOUT_FAILED: i32 = 125;

/// How commands reach a host.
pub enum CommandChannel {
    /// Commands are sent to the host over SSH.
    Ssh(SshConnection),
    /// Commands run as processes on the operator's machine.
    Local(LocalMachine),
    /// No commands can run: only the host's ports can be opened, over the network.
    PortsOnly(DirectNetwork),
}

/// How commands get root's privileges.
#[derive(Clone)]
pub enum PrivilegeMethod {
    /// Commands run unprivileged, as the login user.
    No,
    /// Commands run through sudo, which needs no password.
    Sudo,
    /// Commands run through sudo, which is given this password.
    Password(SudoPassword),
}

/// A host that runs shell scripts.
pub struct ShellHost {
    /// The host's name in the debug log.
    pub name: String,
    /// How commands reach the host.
    pub channel: CommandChannel,
    /// How commands get root's privileges.
    pub rights: PrivilegeMethod,
    /// The factor for the timeouts that no caller passes: of facts, locks, steps and uploads.
    pub patience: u32,
}

/// How a command has ended.
struct CommandEnd {
    /// The command's exit code; `None` if a signal killed the command.
    code: Option<i32>,
    stderr: String,
}

/// Returns the shell commands that run a hook with its instance's variables and user. Arguments and
/// redirections may be appended.
#[must_use]
pub fn hook_command(member: &InstanceView, hook: &str) -> String {
    let mut text = String::new();
    for (key, value) in &member.env {
        text += &export_command(key, value);
        text.push('\n');
    }
    if let Some(user) = member.user.as_deref().map(quote) {
        text.push_str(&format!("{AS_SERVICE_FUNCTIONS}as_service {user} "));
    }
    text + &quote(&format!("{}/{hook}", member.hooks))
}

impl ShellHost {
    /// Creates a host whose commands run as the login user.
    #[must_use]
    pub fn new(name: impl std::fmt::Display, channel: CommandChannel) -> Self {
        Self {
            name: name.to_string(),
            channel,
            rights: PrivilegeMethod::No,
            patience: 1,
        }
    }

    fn facts_timeout(&self) -> Duration {
        FACTS_TIMEOUT * self.patience
    }

    /// Whether commands reach the host over SSH.
    #[must_use]
    pub fn is_remote(&self) -> bool {
        matches!(self.channel, CommandChannel::Ssh(_))
    }

    /// Runs all later commands as root, if that needs no password. Call it while they still run as
    /// the login user.
    ///
    /// # Errors
    /// [`HostError::SudoNeedsPassword`]; [`HostError::Sudo`] if sudo refuses.
    pub async fn become_root(&mut self) -> Result<(), HostError> {
        let shell = self.retry_if_resumed(|| self.probe_sudo()).await?;
        self.rights = PrivilegeMethod::Sudo;
        // Most runs collect facts next, and another sudo would take half as long as that script.
        if let CommandChannel::Ssh(ssh) = &self.channel {
            ssh.keep_spare_shell(shell);
        }
        Ok(())
    }

    /// Starts a root shell without a password. The host ends the shell after the facts' timeout.
    async fn probe_sudo(&self) -> Result<RunningCommand, HostError> {
        let log = ScriptLog::start(&self.name, "try sudo", "sudo -k -n");
        let shell = with_timeout("sh -s", self.facts_timeout());
        let command = format!("{PROBE_PREFIX} {shell}");
        let start = async { wait_for_root_shell(self.spawn_in_channel(&command).await?).await };
        tokio::time::timeout(SUDO_TIMEOUT, start)
            .await
            .unwrap_or(Err(HostError::TimedOut(SUDO_TIMEOUT)))
            .inspect(|_| log.ended(Some(0), ""))
            .inspect_err(|error| log.broke_off(error))
    }

    /// Tries a password once, and runs all later commands as root with it.
    ///
    /// # Errors
    /// [`HostError::SudoPasswordWrong`]; [`HostError::Sudo`] if sudo refuses for another reason.
    pub async fn become_root_with(&mut self, password: SudoPassword) -> Result<(), HostError> {
        debug!(host = %self.name, "trying a password for sudo");
        self.rights = PrivilegeMethod::Password(password);
        self.run_script(":", SUDO_TIMEOUT, &mut |_| {}).await?;
        Ok(())
    }

    pub(super) async fn collect_facts(
        &self,
        request: &FactsRequest,
    ) -> Result<HostFacts, HostError> {
        self.retry_if_resumed(|| self.request_facts(request)).await
    }

    async fn request_facts(&self, request: &FactsRequest) -> Result<HostFacts, HostError> {
        let script = request.to_script();
        let asked = format!(
            "{} paths, {} units",
            request.paths.len(),
            request.units.len()
        );
        let log = ScriptLog::start(&self.name, "collect facts", &asked);

        // The output has the host's secrets before the mask knows them: never log it.
        let mut answer = String::new();
        let ended = self
            .run_lines(&log, &script, self.facts_timeout(), &mut |line| {
                answer.push_str(line);
                answer.push('\n');
            })
            .await?;
        log.ended(ended.code, &ended.stderr);

        if answer.is_empty() {
            return Err(self.no_response_error(&ended));
        }
        let mut facts = parse_facts(&answer, request)?;
        facts.clock_offset = facts.time.saturating_sub_unsigned(unix_time_seconds());
        Ok(facts)
    }

    /// Makes a read-only request. A connection that was resumed from an earlier run may be dead, so
    /// its first request is retried on a new connection.
    async fn retry_if_resumed<T, F>(&self, request: impl Fn() -> F) -> Result<T, HostError>
    where
        F: Future<Output = Result<T, HostError>>,
    {
        let is_resumed = match &self.channel {
            CommandChannel::Ssh(ssh) => ssh.take_resumed_flag(),
            CommandChannel::Local(_) | CommandChannel::PortsOnly(_) => false,
        };

        match request().await {
            Err(error) if is_resumed && error.is_out_of_reach() => {
                debug!(host = %self.name, %error, "the connection of an earlier run is dead");
                self.reconnect().await?;
                request().await
            }
            answer => answer,
        }
    }

    pub(super) async fn run_steps(
        &self,
        state_paths: &HostStatePaths,
        first: usize,
        steps: &[Step],
        report: &mut (dyn FnMut(usize, StepResult) + Send),
    ) -> Result<(), HostError> {
        let script = steps_script(state_paths, first, steps);
        let within = batch_timeout(steps, self.patience);
        let log = ScriptLog::start(&self.name, "run steps", &describe_steps(first, steps));

        // A failure is reported after the script's end, when its error output is complete.
        let mut failure = None;
        let mut answered = 0;
        let ended = self
            .run_lines(&log, &script, within, &mut |line| {
                let Some((number, status)) = parse_step_line(line) else {
                    return;
                };
                // No host can report other steps than it was sent, or more successes.
                let is_surplus = answered >= steps.len() && matches!(status, "changed" | "ok");
                if is_surplus || !(first..first + steps.len()).contains(&number) {
                    return;
                }
                answered += 1;
                match status {
                    "changed" => report(number, StepResult::Changed),
                    "ok" => report(number, StepResult::Ok),
                    _ => failure = Some((number, status.to_owned())),
                }
            })
            .await?;

        if let Some((number, status)) = failure {
            let step = steps.get(number.wrapping_sub(first)).map(Step::to_string);
            debug!(host = %self.name, number, step, status, "a step did not succeed");
            log.failed(ended.code, &ended.stderr);
            report(number, failed_step_result(&status, &ended.stderr));
            return Ok(());
        }
        if answered == steps.len() {
            log.ended(ended.code, &ended.stderr);
            return Ok(());
        }

        log.failed(ended.code, &ended.stderr);
        if answered == 0 {
            return Err(self.no_response_error(&ended));
        }
        let cause = format!("after step {answered}: {}", ended.stderr);
        Err(HostError::Lost(cause))
    }

    /// Uploads the bytes of a package that the host still lacks, and returns how many it sent.
    /// `report` gets the bytes that the host has so far.
    ///
    /// # Errors
    /// [`HostError::StorageFailed`] if the host can't write them; [`HostError::Lost`] also if the
    /// file can't be read.
    pub async fn upload_package(
        &self,
        state_paths: &HostStatePaths,
        upload: PackageUpload<'_>,
        report: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<u64, HostError> {
        let began = Instant::now();
        let host = &self.name;
        let file = upload.file.display();
        debug!(%host, %file, size = upload.size, "uploading a package");

        self.send_package(state_paths, upload, report)
            .await
            .inspect(|sent| debug!(%host, %file, sent, took = ?began.elapsed(), "uploaded"))
            .inspect_err(|error| debug!(%host, %file, %error, "the upload failed"))
    }

    async fn send_package(
        &self,
        state_paths: &HostStatePaths,
        upload: PackageUpload<'_>,
        report: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<u64, HostError> {
        let command = upload.receiving_command(state_paths);
        let mut process = self
            .spawn_command(&self.rights, &command, upload.timeout() * self.patience)
            .await?;

        let mut stdout = BufReader::new(process.stdout);
        let existing = read_existing_size(&mut stdout).await;
        let Some(existing) = existing.map_err(connection_lost)? else {
            drop(process.stdin);
            let stderr = read_all(process.stderr).await.unwrap_or_default();
            let code = process.end.await?;
            return Err(self.upload_error(&CommandEnd { code, stderr }));
        };

        let offset = existing.min(upload.size);
        let sent = upload.send_from(offset, &mut process.stdin, report).await;
        drop(process.stdin);

        // Prefer the host's error message: on this side, a full disk looks like a broken pipe.
        let stderr = read_all(process.stderr).await.map_err(connection_lost)?;
        match process.end.await? {
            Some(0) => sent.map_err(connection_lost),
            code => Err(self.upload_error(&CommandEnd { code, stderr })),
        }
    }

    fn upload_error(&self, ended: &CommandEnd) -> HostError {
        match self.no_response_error(ended) {
            HostError::Lost(_) if !ended.stderr.trim().is_empty() && ended.code.is_some() => {
                HostError::StorageFailed(last_lines(&ended.stderr, 3).join("; "))
            }
            other => other,
        }
    }

    pub(super) async fn dial(&self, address: &str, port: u16) -> io::Result<BoxedStream> {
        let dialed = match &self.channel {
            CommandChannel::Ssh(ssh) => ssh.dial(address, port).await,
            CommandChannel::Local(local) => local.dial(address, port).await,
            CommandChannel::PortsOnly(network) => network.dial(address, port).await,
        };

        let host = &self.name;
        match &dialed {
            Ok(_) => trace!(%host, %address, port, "opened a tunnel"),
            Err(error) => debug!(%host, %address, port, %error, "could not open a tunnel"),
        }
        dialed
    }

    pub(super) async fn run_hook(
        &self,
        member: &InstanceView,
        hook: &str,
        within: Duration,
    ) -> Result<HookResult, HostError> {
        let command = hook_command(member, hook);
        let script = format!("{command} </dev/null\necho \"@sdtd $?\"\n");
        let purpose = format!("run {hook} of {}", member.id);
        let log = ScriptLog::start(&self.name, &purpose, &format!("{}/{hook}", member.hooks));

        let mut lines = Vec::new();
        let ended = self
            .run_lines(&log, &script, within, &mut |line| {
                if lines.len() <= MAX_KEPT_LINES {
                    lines.push(line.to_owned());
                }
            })
            .await?;
        if lines.len() > MAX_KEPT_LINES {
            log.failed(ended.code, &ended.stderr);
            let lines = vec![format!(
                "{hook} has printed more than {MAX_KEPT_LINES} lines"
            )];
            return Ok(HookResult { code: None, lines });
        }

        // Output without a final line break shares its line with the exit code.
        let last = lines.pop().unwrap_or_default();
        let (partial_line, code) = last.rsplit_once("@sdtd ").unwrap_or_default();
        if !partial_line.is_empty() {
            lines.push(partial_line.to_owned());
        }
        let Ok(code) = code.parse::<i32>() else {
            log.failed(ended.code, &ended.stderr);
            return Err(match ended.code {
                Some(EXIT_TIMED_OUT) => HostError::TimedOut(within),
                _ => self.no_response_error(&ended),
            });
        };
        log.ended(Some(code), &ended.stderr);

        // stderr is part of the result only on failure. Otherwise it is just the hook's log.
        if code != 0 {
            if let Some(answer) = lines.last() {
                debug!(host = %self.name, %hook, %answer, "the hook does not hold");
            }
            lines.extend(last_lines(&ended.stderr, 5));
        }
        Ok(HookResult {
            code: Some(code),
            lines,
        })
    }

    pub(super) async fn request_lock(
        &self,
        state_paths: &HostStatePaths,
        request: &LockRequest,
    ) -> Result<LockResponse, HostError> {
        let script = lock_script(state_paths, request);
        let log = ScriptLog::start(&self.name, "lock", request.shell_function());

        let mut response = None;
        let ended = self
            .run_lines(&log, &script, self.facts_timeout(), &mut |line| {
                if response.is_none() {
                    response = parse_response(line);
                }
            })
            .await?;
        log.ended(ended.code, &ended.stderr);

        response.ok_or_else(|| self.no_response_error(&ended))
    }

    /// Runs a script that must not call `exit`, and passes on each line of its output. Returns its
    /// exit code, which is 124 after `within`.
    ///
    /// # Errors
    /// [`HostError::Lost`] or [`HostError::Sudo`] if the script gives no exit code;
    /// [`HostError::TimedOut`] if it does not even stop.
    pub async fn run_script(
        &self,
        script: &str,
        within: Duration,
        line: &mut (dyn FnMut(&str) + Send),
    ) -> Result<Option<i32>, HostError> {
        let log = ScriptLog::start(&self.name, "run commands", &describe_script(script));
        let script = format!("{script}\necho \"{EXIT_CODE_PREFIX}$?\"\n");

        let mut code = None;
        let ended = self
            .run_lines(&log, &script, within, &mut |text| {
                let Some((partial_line, number)) = text.rsplit_once(EXIT_CODE_PREFIX) else {
                    line(text);
                    return;
                };
                // Output without a final line break shares its line with the exit code.
                if !partial_line.is_empty() {
                    line(partial_line);
                }
                code = number.parse().ok();
            })
            .await?;

        if code.is_none() && ended.code != Some(EXIT_TIMED_OUT) {
            log.failed(ended.code, &ended.stderr);
            return Err(self.no_response_error(&ended));
        }
        let code = code.or(ended.code);
        log.ended(code, &ended.stderr);
        Ok(code)
    }

    /// Starts a script that exchanges lines with sdtd; it is killed after `within`.
    ///
    /// # Errors
    /// [`HostError::Lost`], or an error of sudo.
    pub async fn start_interactive_script(
        &self,
        script: &str,
        within: Duration,
    ) -> Result<InteractiveScript, HostError> {
        let process = self.start_script("exchange lines", script, within).await?;
        Ok(InteractiveScript::new(process))
    }

    pub(super) async fn start_streaming_script(
        &self,
        script: &str,
        within: Duration,
    ) -> Result<RunningCommand, HostError> {
        self.start_script("stream data", script, within).await
    }

    /// Starts a script whose standard input stays open for the caller.
    async fn start_script(
        &self,
        purpose: &str,
        script: &str,
        within: Duration,
    ) -> Result<RunningCommand, HostError> {
        let log = ScriptLog::start(&self.name, purpose, &describe_script(script));
        let started = self.start_unlogged_script(&self.rights, script, within);
        let process = started.await.inspect_err(|error| log.broke_off(error))?;
        Ok(log.follow(process))
    }

    /// Like `start_script`, but with the given privileges, and without an entry in the debug log.
    pub(super) async fn start_unlogged_script(
        &self,
        rights: &PrivilegeMethod,
        script: &str,
        within: Duration,
    ) -> Result<RunningCommand, HostError> {
        let mut process = self.spawn_command(rights, SCRIPT_READER, within).await?;
        let text = frame_script(script);
        let sent = process.stdin.write_all(text.as_bytes()).await;
        sent.and(process.stdin.flush().await)
            .map_err(connection_lost)?;
        Ok(process)
    }

    pub(super) async fn read_log_tail(
        &self,
        state_paths: &HostStatePaths,
        member: &InstanceView,
        lines: usize,
        since: Option<Duration>,
    ) -> Result<Vec<String>, HostError> {
        let script = log_tail_script(state_paths, member, lines, since);
        let purpose = format!("read the log of {}", member.id);
        let log = ScriptLog::start(&self.name, &purpose, &describe_script(&script));

        let mut output = Vec::new();
        let ended = self
            .run_lines(&log, &script, self.facts_timeout(), &mut |line| {
                if output.len() < MAX_KEPT_LINES {
                    output.push(line.to_owned());
                }
            })
            .await?;
        log.ended(ended.code, &ended.stderr);

        Ok(parse_log_tail(output))
    }

    pub(super) async fn reconnect(&self) -> Result<(), HostError> {
        match &self.channel {
            CommandChannel::Ssh(ssh) => ssh.reconnect().await,
            CommandChannel::Local(_) | CommandChannel::PortsOnly(_) => Ok(()),
        }
    }

    pub(super) async fn close(self) {
        if let CommandChannel::Ssh(ssh) = self.channel {
            ssh.close().await;
        }
    }

    /// Runs a script, and passes each line of its output to `line`. An `Err` is logged here. Any
    /// other end is logged by the caller, who can tell success from failure.
    async fn run_lines(
        &self,
        log: &ScriptLog,
        script: &str,
        within: Duration,
        line: &mut (dyn FnMut(&str) + Send),
    ) -> Result<CommandEnd, HostError> {
        tokio::time::timeout(
            within + TIMEOUT_GRACE,
            self.run_to_end(script, within, line),
        )
        .await
        .unwrap_or(Err(HostError::TimedOut(within)))
        .inspect_err(|error| log.broke_off(error))
    }

    async fn run_to_end(
        &self,
        script: &str,
        within: Duration,
        line: &mut (dyn FnMut(&str) + Send),
    ) -> Result<CommandEnd, HostError> {
        let began = Instant::now();
        let spare = match &self.channel {
            CommandChannel::Ssh(ssh) => ssh.take_spare_shell(),
            CommandChannel::Local(_) | CommandChannel::PortsOnly(_) => None,
        };
        let RunningCommand {
            mut stdin,
            stdout,
            stderr,
            end,
        } = match spare {
            Some(shell) if within == self.facts_timeout() => shell,
            _ => self.spawn_command(&self.rights, "sh -s", within).await?,
        };

        // Serve all three streams concurrently, or a full pipe would block the script.
        let write = async {
            // A script that exits early closes its stdin, so a failed write is not an error.
            let _ = stdin.write_all(script.as_bytes()).await;
            let _ = stdin.shutdown().await;
            drop(stdin);
        };
        let ((), read, stderr) = tokio::join!(write, read_lines(stdout, line), read_all(stderr));
        read?;

        let code = match end.await? {
            // `timeout -k` of the Rust coreutils 0.0.30 exits with 125 instead of 124 on a timeout.
            Some(EXIT_TIMEOUT_FAILED) if began.elapsed() >= within => Some(EXIT_TIMED_OUT),
            code => code,
        };
        let stderr = stderr.map_err(connection_lost)?;
        Ok(CommandEnd { code, stderr })
    }

    /// Starts a command with the given privileges; the host ends it after `within`.
    async fn spawn_command(
        &self,
        rights: &PrivilegeMethod,
        command: &str,
        within: Duration,
    ) -> Result<RunningCommand, HostError> {
        let limited = with_timeout(command, within);
        let command = match rights {
            PrivilegeMethod::No => limited,
            PrivilegeMethod::Sudo => format!("{AS_ROOT_PREFIX} {limited}"),
            PrivilegeMethod::Password(password) => password.wrap_command(&limited)?,
        };

        let process = self.spawn_in_channel(&command).await?;
        let PrivilegeMethod::Password(password) = rights else {
            return Ok(process);
        };
        tokio::time::timeout(SUDO_TIMEOUT, password.answer_prompt(process))
            .await
            .unwrap_or(Err(HostError::TimedOut(SUDO_TIMEOUT)))
    }

    async fn spawn_in_channel(&self, command: &str) -> Result<RunningCommand, HostError> {
        match &self.channel {
            CommandChannel::Ssh(ssh) => ssh.spawn_command(command).await,
            CommandChannel::Local(local) => local.spawn_command(command),
            CommandChannel::PortsOnly(_) => Err(HostError::Lost(
                "this sdtd can't run commands there".to_owned(),
            )),
        }
    }

    /// Classifies a command that printed no result. Only its stderr distinguishes a refusal by sudo
    /// from a lost connection.
    fn no_response_error(&self, ended: &CommandEnd) -> HostError {
        let message = ended.stderr.trim().replace('\n', "; ");
        let uses_sudo = !matches!(self.rights, PrivilegeMethod::No);
        let sounds_like_sudo = ["sudo", "password", "try again"]
            .iter()
            .any(|words| message.contains(words));

        if uses_sudo && sounds_like_sudo {
            return HostError::Sudo(message);
        }
        HostError::Lost(format!("exit {}: {message}", ended.code.unwrap_or(-1)))
    }
}

fn with_timeout(command: &str, within: Duration) -> String {
    format!("timeout -k 10 {} {command}", within.as_secs().max(1))
}

/// Parses `@sdtd NUMBER STATUS`, the status line of `step` in `steps.sh`.
fn parse_step_line(line: &str) -> Option<(usize, &str)> {
    let mut fields = line.strip_prefix("@sdtd ")?.split(' ');
    let number = fields.next()?.parse().ok()?;
    Some((number, fields.next()?))
}

fn failed_step_result(status: &str, stderr: &str) -> StepResult {
    let lines = last_lines(stderr, 20);
    match status {
        "stale" => StepResult::Stale(lines),
        "resend" => StepResult::Resend(lines),
        "bring" => StepResult::PackageUnavailable(lines),
        _ => StepResult::Failed(lines),
    }
}

/// Returns the time allowed for a batch. It is generous, since slow SD cards and large packages are
/// normal. The plan has multiplied each step's `within` by `patience` already.
fn batch_timeout(steps: &[Step], patience: u32) -> Duration {
    let patience = u64::from(patience);
    let seconds = steps.iter().map(|step| match step {
        Step::Package { size, .. } => (120 + size / 500_000) * patience,
        Step::Unit { within, .. } | Step::Once { within, .. } => within + 60 * patience,
        Step::Distribution { .. } => 1200 * patience,
        Step::Remove { .. } => 300 * patience,
        Step::MoveData { .. } => 24 * 3600,
        _ => 60 * patience,
    });
    Duration::from_secs(SYNC_TIMEOUT.as_secs() * patience + seconds.sum::<u64>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn old_stdout_lines_do_not_hide_new_log_lines() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name).display().to_string();
        let (old, new) = ("2001-01-31 12:00:00 old", "2999-01-31 12:00:00 new");
        std::fs::write(path("one.log"), format!("{old}\n{new}\n")).unwrap();
        std::fs::write(path("one.out"), format!("{old}\n")).unwrap();
        let member: InstanceView = serde_json::from_value(serde_json::json!({
            "id": "mill.pump@pi1", "number": null, "address": "", "local_address": "",
            "ports": {}, "version": "1", "unit": "one", "user": null, "log": path("one.log"),
            "hooks": "", "env": {},
        }))
        .unwrap();
        let state_paths = HostStatePaths {
            state: path("state"),
            incoming: path("incoming"),
            pidfiles: true,
        };
        let host = ShellHost::new("pi1", CommandChannel::Local(LocalMachine));
        let last_minute = Some(Duration::from_secs(60));
        let lines = host
            .read_log_tail(&state_paths, &member, 10, last_minute)
            .await
            .unwrap();
        assert_eq!(lines, [new, ""]);
    }

    #[tokio::test]
    async fn output_is_found_below_a_folder_with_log_in_its_name() {
        let test = sdtd_testkit::ShellTest::new(&["sh"]);
        test.write("my.logs/one.out", "started\n");
        let member: InstanceView = serde_json::from_value(serde_json::json!({
            "id": "mill.pump@pi1", "number": null, "address": "", "local_address": "",
            "ports": {}, "version": "1", "unit": "one", "user": null,
            "log": test.path_text("my.logs/one.log"), "hooks": "", "env": {},
        }))
        .unwrap();
        let state_paths = HostStatePaths {
            state: test.path_text("state"),
            incoming: test.path_text("incoming"),
            pidfiles: true,
        };
        let host = ShellHost::new("pi1", CommandChannel::Local(LocalMachine));
        let lines = host.read_log_tail(&state_paths, &member, 10, None).await;
        assert_eq!(lines.unwrap(), ["", "started"]);
    }

    #[test]
    fn patience_multiplies_the_timeout_of_an_installation() {
        let steps = [Step::Distribution {
            package: "mill".to_owned(),
            uploaded: None,
            quiet: Vec::new(),
        }];
        assert_eq!(batch_timeout(&steps, 5), batch_timeout(&steps, 1) * 5);
    }

    #[tokio::test]
    async fn slow_hook_is_a_timeout_and_not_a_lost_connection() {
        let test = sdtd_testkit::ShellTest::new(&["sh"]);
        test.write_program("slow", "sleep 20");
        let member: InstanceView = serde_json::from_value(serde_json::json!({
            "id": "mill.pump@pi1", "number": null, "address": "", "local_address": "",
            "ports": {}, "version": "1", "unit": "one", "user": null, "log": "",
            "hooks": test.folder(), "env": {},
        }))
        .unwrap();
        let host = ShellHost::new("pi1", CommandChannel::Local(LocalMachine));
        let within = Duration::from_secs(1);
        let result = host.run_hook(&member, "slow", within).await;
        assert_eq!(result.err(), Some(HostError::TimedOut(within)));
    }
}
