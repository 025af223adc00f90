//! A host with a shell: every request is one script on its standard input.

use std::io::{self, SeekFrom};
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncSeekExt, AsyncWriteExt, BufReader};

use sdtd_facts::{FactsRequest, HostFacts, parse_facts};
use sdtd_model::dialer::{BoxedStream, Dialer};
use sdtd_model::format::shell::quote;
use sdtd_plan_model::{InstanceView, Step};

use super::direct_network::DirectNetwork;
use super::host_error::HostError;
use super::interactive_script::{GO, InteractiveScript, READER};
use super::local_machine::LocalMachine;
use super::lock_request::{LockRequest, LockResponse, lock_script, parse_response};
use super::package_upload::PackageUpload;
use super::running_command::{BoxedReader, BoxedWriter, RunningCommand};
use super::ssh_connection::SshConnection;
use super::step_result::{HookResult, StepResult};
use super::step_script::{HostStatePaths, steps_script};
use super::sudo::{self, AS_ROOT, SudoPassword};

/// How commands reach a host: over SSH, as processes of this machine, or not at all.
pub enum CommandChannel {
    /// Over SSH.
    Ssh(SshConnection),
    /// This machine.
    Local(LocalMachine),
    /// Only its ports can be opened, over the network.
    PortsOnly(DirectNetwork),
}

/// The privileges of commands: those of the login user, or root's by sudo, with or without a password.
#[derive(Clone)]
pub enum PrivilegeMethod {
    /// Commands run as the login user.
    No,
    /// By sudo, without a password.
    Sudo,
    /// By sudo, with this password.
    Password(SudoPassword),
}

/// A host with a shell: the channel by which commands reach it, and how they get root's privileges.
pub struct ShellHost {
    /// How commands reach the host.
    pub channel: CommandChannel,
    /// How commands get root's privileges.
    pub rights: PrivilegeMethod,
}

/// The longest that collecting facts may take. A small host under load has needed a quarter of it.
const FACTS_WITHIN: Duration = Duration::from_secs(60);
/// The longest that sudo may take to start a command: 20 seconds if it can't resolve the host's name.
const SUDO_WITHIN: Duration = Duration::from_secs(60);
/// The most bytes that are read of a host's answer: more is a fault, not an answer.
const ANSWER_LIMIT: u64 = 16 << 20;
/// The beginning of the line in which a script reports its exit code.
const EXIT: &str = "@sdtd-exit ";
/// The beginning of the line in which a host reports, by its own clock, from when on log lines are wanted.
const SINCE: &str = "@sdtd-since ";
/// The exit code of `timeout` for a command that took too long.
const TIMED_OUT: i32 = 124;
/// The exit code of `timeout` for a failure of its own.
const TIMEOUT_FAILED: i32 = 125;
/// How many bytes of a package are read at once.
const CHUNK: usize = 256 << 10;

/// Returns the shell commands that run a hook with its instance's variables and user. Redirections may be appended.
#[must_use]
pub fn hook_command(member: &InstanceView, hook: &str) -> String {
    let mut text = String::new();
    for (key, value) in &member.env {
        text.push_str(&format!("export {key}={}\n", quote(value)));
    }
    if let Some(user) = member.user.as_deref().map(quote) {
        text.push_str(&format!(
            "setpriv --reuid={user} --regid=\"$(id -gn {user})\" --init-groups "
        ));
    }
    text + &quote(&format!("{}/{hook}", member.hooks))
}

impl ShellHost {
    /// Whether commands reach the host over SSH.
    #[must_use]
    pub fn is_remote(&self) -> bool {
        matches!(self.channel, CommandChannel::Ssh(_))
    }

    /// Starts a command on the host under `timeout`, through sudo if so configured, and sends sudo's password if any.
    async fn spawn_command(
        &self,
        command: &str,
        within: Duration,
    ) -> Result<RunningCommand, HostError> {
        let inner = format!("timeout -k 10 {} {command}", within.as_secs().max(1));
        let command = match &self.rights {
            PrivilegeMethod::No => inner,
            PrivilegeMethod::Sudo => format!("{AS_ROOT} {inner}"),
            PrivilegeMethod::Password(password) => password.wrap_command(&inner)?,
        };
        let process = match &self.channel {
            CommandChannel::Ssh(ssh) => ssh.spawn_command(&command).await?,
            CommandChannel::Local(local) => local.spawn_command(&command)?,
            CommandChannel::PortsOnly(_) => {
                return Err(HostError::Lost(
                    "this sdtd can't run commands there".to_owned(),
                ));
            }
        };
        let PrivilegeMethod::Password(password) = &self.rights else {
            return Ok(process);
        };
        tokio::time::timeout(SUDO_WITHIN, password.answer_prompt(process))
            .await
            .unwrap_or(Err(HostError::TimedOut(SUDO_WITHIN)))
    }

    /// Runs all later commands as root, if that needs no password. Call it while they still run as
    /// the login user.
    ///
    /// # Errors
    /// [`HostError::SudoNeedsPassword`]; or when sudo refuses, or the connection is lost.
    pub async fn become_root(&mut self) -> Result<(), HostError> {
        let (ended, user) = self.retry_if_resumed(|| self.probe_sudo()).await?;
        if ended.code == Some(0) {
            self.rights = PrivilegeMethod::Sudo;
            return Ok(());
        }
        if sudo::asks_for_password(&ended.complaint) {
            return Err(HostError::SudoNeedsPassword { user });
        }
        Err(HostError::Sudo(last_lines(&ended.complaint, 3).join("; ")))
    }

    /// Returns how sudo without a password ended, and the name of the login user.
    async fn probe_sudo(&self) -> Result<(CommandEnd, String), HostError> {
        // A login may print lines of its own first.
        let mut user = String::new();
        let ended = self
            .run_lines(sudo::PROBE, SUDO_WITHIN, &mut |line| {
                line.clone_into(&mut user)
            })
            .await?;
        match ended.code {
            Some(TIMED_OUT) => Err(HostError::TimedOut(SUDO_WITHIN)),
            _ if user.is_empty() => Err(self.refusal_error(&ended)),
            _ => Ok((ended, user)),
        }
    }

    /// Tries a password once, and runs all later commands as root with it.
    ///
    /// # Errors
    /// [`HostError::SudoPasswordWrong`]; or when sudo refuses, or the connection is lost.
    pub async fn become_root_with(&mut self, password: SudoPassword) -> Result<(), HostError> {
        self.rights = PrivilegeMethod::Password(password);
        let tried = self.run_script(":", SUDO_WITHIN, &mut |_| {}).await;
        tried.map(drop)
    }

    /// Runs a shell script, passes each line of its output to `line`, and returns its exit code and error output.
    async fn run_lines(
        &self,
        text: &str,
        within: Duration,
        line: &mut (dyn FnMut(&str) + Send),
    ) -> Result<CommandEnd, HostError> {
        let began = Instant::now();
        let work = async {
            let RunningCommand {
                mut stdin,
                stdout,
                stderr,
                end,
            } = self.spawn_command("sh -s", within).await?;
            let write = async {
                // A script that ends early closes its input: that is no failure of its own.
                let _ = stdin.write_all(text.as_bytes()).await;
                let _ = stdin.shutdown().await;
                drop(stdin);
            };
            let (_, out, complaint) =
                tokio::join!(write, read_lines(stdout, line), read_all(stderr));
            out.map_err(connection_lost)?;
            let code = match end.await? {
                // `timeout -k` of the Rust coreutils 0.0.30 says so when the time is up.
                Some(TIMEOUT_FAILED) if began.elapsed() >= within => Some(TIMED_OUT),
                code => code,
            };
            Ok(CommandEnd {
                code,
                complaint: complaint.map_err(connection_lost)?,
            })
        };
        tokio::time::timeout(within + Duration::from_secs(5), work)
            .await
            .unwrap_or(Err(HostError::TimedOut(within)))
    }

    /// Collects the facts about the host. Reconnects and asks again if an earlier run's connection is dead.
    ///
    /// # Errors
    /// When the host can't be asked, or its answer can't be used.
    pub async fn collect_facts(&self, request: &FactsRequest) -> Result<HostFacts, HostError> {
        self.retry_if_resumed(|| self.request_facts(request)).await
    }

    /// Makes a request that changes nothing; repeats it on a new connection if an earlier run's is dead.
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
                self.reconnect().await?;
                request().await
            }
            answer => answer,
        }
    }

    /// Runs the script that collects the facts on the host, without a retry, and parses its output.
    async fn request_facts(&self, request: &FactsRequest) -> Result<HostFacts, HostError> {
        let mut answer = String::new();
        let mut append_line = |line: &str| {
            answer.push_str(line);
            answer.push('\n');
        };
        let ended = self
            .run_lines(&request.to_script(), FACTS_WITHIN, &mut append_line)
            .await?;
        if answer.is_empty() {
            return Err(self.refusal_error(&ended));
        }
        Ok(parse_facts(&answer)?)
    }

    /// Classifies a command that gave no answer by its error output: `Sudo` if sudo refused, else a lost connection.
    fn refusal_error(&self, ended: &CommandEnd) -> HostError {
        let said = ended.complaint.trim().replace('\n', "; ");
        let by_sudo =
            said.contains("sudo") || said.contains("password") || said.contains("try again");
        if !matches!(self.rights, PrivilegeMethod::No) && by_sudo {
            return HostError::Sudo(said);
        }
        HostError::Lost(format!("exit {}: {said}", ended.code.unwrap_or(-1)))
    }

    /// Runs steps as one script until one fails, which is no `Err`; gives `report` each step's number and result.
    /// The first step has the number `first`.
    ///
    /// # Errors
    /// When the connection is lost before the last step answered.
    pub async fn run_steps(
        &self,
        state_paths: &HostStatePaths,
        first: usize,
        steps: &[Step],
        report: &mut (dyn FnMut(usize, StepResult) + Send),
    ) -> Result<(), HostError> {
        let within = steps.iter().map(step_timeout).sum();
        let mut bad = None;
        let mut done = 0;
        let mut parse_step_line = |line: &str| {
            let mut fields = line.split(' ');
            if fields.next() != Some("@sdtd") {
                return;
            }
            let number = fields.next().and_then(|n| n.parse::<usize>().ok());
            match (number, fields.next()) {
                (Some(n), Some("changed")) => report(n, StepResult::Changed),
                (Some(n), Some("ok")) => report(n, StepResult::Ok),
                (Some(n), Some(status)) => bad = Some((n, status.to_owned())),
                _ => return,
            }
            done += 1;
        };
        let ended = self
            .run_lines(
                &steps_script(state_paths, first, steps),
                within,
                &mut parse_step_line,
            )
            .await?;
        let last_error_lines = || last_lines(&ended.complaint, 20);
        match bad {
            Some((n, status)) => report(
                n,
                match status.as_str() {
                    "stale" => StepResult::Stale(last_error_lines()),
                    "resend" => StepResult::Resend(last_error_lines()),
                    "bring" => StepResult::PackageUnavailable(last_error_lines()),
                    _ => StepResult::Failed(last_error_lines()),
                },
            ),
            None if done == steps.len() => {}
            None if done == 0 => return Err(self.refusal_error(&ended)),
            None => {
                return Err(HostError::Lost(format!(
                    "after step {done}: {}",
                    ended.complaint
                )));
            }
        }
        Ok(())
    }

    /// Uploads the bytes of a package that the host still lacks, without checking its hash; returns how many it sent.
    ///
    /// # Errors
    /// When the file can't be read or the connection is lost.
    pub async fn upload_package(
        &self,
        state_paths: &HostStatePaths,
        upload: PackageUpload<'_>,
        report: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<u64, HostError> {
        let part = quote(&state_paths.package_path(upload.sha256));
        // Write at a fixed offset instead of appending, so that late bytes of a broken connection do no harm.
        let command = format!(
            "sh -c 'export LC_ALL=C; f=$1; mkdir -p \"${{f%/*}}\" && : >>\"$f\" && n=$(stat -c %s \"$f\") && echo @had $n && \
             exec dd of=\"$f\" bs=256k seek=$n oflag=seek_bytes conv=notrunc status=none' sh {part}"
        );
        let within = Duration::from_secs(60 + upload.size / 50_000);
        let mut process = self.spawn_command(&command, within).await?;
        let mut stdout = BufReader::new(process.stdout);
        let Some(have) = read_existing_size(&mut stdout)
            .await
            .map_err(connection_lost)?
        else {
            drop(process.stdin);
            let complaint = read_all(process.stderr).await.unwrap_or_default();
            return Err(self.upload_error(&CommandEnd {
                code: process.end.await?,
                complaint,
            }));
        };
        let have = have.min(upload.size);
        let poured =
            send_file_range(upload.file, have..upload.size, &mut process.stdin, report).await;
        drop(process.stdin);
        let complaint = read_all(process.stderr).await.map_err(connection_lost)?;
        match process.end.await? {
            Some(0) => poured.map_err(connection_lost),
            code => Err(self.upload_error(&CommandEnd { code, complaint })),
        }
    }

    /// Classifies a failed upload: sudo refused, the host can't store it (with its message), or a lost connection.
    fn upload_error(&self, ended: &CommandEnd) -> HostError {
        match self.refusal_error(ended) {
            HostError::Lost(_) if !ended.complaint.trim().is_empty() && ended.code.is_some() => {
                HostError::StorageFailed(last_lines(&ended.complaint, 3).join("; "))
            }
            other => other,
        }
    }

    /// Opens a stream to an address and port as seen from the host.
    ///
    /// # Errors
    /// When nothing listens there or the connection is lost.
    pub async fn dial(&self, address: &str, port: u16) -> io::Result<BoxedStream> {
        match &self.channel {
            CommandChannel::Ssh(ssh) => ssh.dial(address, port).await,
            CommandChannel::Local(local) => local.dial(address, port).await,
            CommandChannel::PortsOnly(network) => network.dial(address, port).await,
        }
    }

    /// Runs a hook script of an instance as the instance's user, and returns its exit code and output.
    ///
    /// # Errors
    /// When the connection is lost or the hook takes too long.
    pub async fn run_hook(
        &self,
        member: &InstanceView,
        hook: &str,
        within: Duration,
    ) -> Result<HookResult, HostError> {
        let text = format!(
            "{} </dev/null\necho \"@sdtd $?\"\n",
            hook_command(member, hook)
        );
        let mut lines = Vec::new();
        let ended = self
            .run_lines(&text, within, &mut |line| lines.push(line.to_owned()))
            .await?;
        let last = lines.pop().unwrap_or_default();
        let (unended, code) = last.rsplit_once("@sdtd ").unwrap_or_default();
        lines.extend((!unended.is_empty()).then(|| unended.to_owned()));
        let code = code.parse().ok();
        if code.is_none() {
            return Err(match ended.code {
                Some(TIMED_OUT) => HostError::TimedOut(within),
                _ => self.refusal_error(&ended),
            });
        }
        // What a successful hook logs is not its answer.
        if code != Some(0) {
            lines.extend(last_lines(&ended.complaint, 5));
        }
        Ok(HookResult { code, lines })
    }

    /// Takes, renews, releases or breaks the cluster's lock on this host, and returns the host's response.
    ///
    /// # Errors
    /// When the connection is lost.
    pub async fn request_lock(
        &self,
        state_paths: &HostStatePaths,
        request: &LockRequest,
    ) -> Result<LockResponse, HostError> {
        let mut answer = None;
        let mut keep_first_response =
            |line: &str| answer = answer.take().or_else(|| parse_response(line));
        let ended = self
            .run_lines(
                &lock_script(state_paths, request),
                FACTS_WITHIN,
                &mut keep_first_response,
            )
            .await?;
        answer.ok_or_else(|| self.refusal_error(&ended))
    }

    /// Runs a script that must not call `exit`, passes on each output line, and returns its status; 124 after a timeout.
    ///
    /// # Errors
    /// When the connection is lost, sudo refuses, or the script does not stop after `within`.
    pub async fn run_script(
        &self,
        script: &str,
        within: Duration,
        line: &mut (dyn FnMut(&str) + Send),
    ) -> Result<Option<i32>, HostError> {
        // The script prints its exit code itself, since sudo has exit codes and error messages of its own.
        let mut code = None;
        let mut handle_line = |text: &str| match text.rsplit_once(EXIT) {
            Some((unended, number)) => {
                // Output without a final line break shares its line with the exit code.
                if !unended.is_empty() {
                    line(unended);
                }
                code = number.parse().ok();
            }
            None => line(text),
        };
        let script = format!("{script}\necho \"{EXIT}$?\"\n");
        let ended = self.run_lines(&script, within, &mut handle_line).await?;
        match (code, ended.code) {
            (Some(code), _) => Ok(Some(code)),
            (None, Some(TIMED_OUT)) => Ok(Some(TIMED_OUT)),
            _ => Err(self.refusal_error(&ended)),
        }
    }

    /// Starts a script on the host that exchanges lines with sdtd; it is killed after `within`.
    ///
    /// # Errors
    /// When the connection is lost.
    pub async fn start_interactive_script(
        &self,
        script: &str,
        within: Duration,
    ) -> Result<InteractiveScript, HostError> {
        let process = self.spawn_command(READER, within).await?;
        InteractiveScript::begin(process, script).await
    }

    /// Starts a script on the host and returns its raw input and output streams; it is killed after `within`.
    ///
    /// # Errors
    /// When the connection is lost.
    pub async fn start_streaming_script(
        &self,
        script: &str,
        within: Duration,
    ) -> Result<RunningCommand, HostError> {
        let mut process = self.spawn_command(READER, within).await?;
        let (text, stdin) = (format!("{script}\n{GO}\n"), &mut process.stdin);
        let sent = stdin.write_all(text.as_bytes()).await;
        sent.and(stdin.flush().await).map_err(connection_lost)?;
        Ok(process)
    }

    /// Reads the last `lines` of an instance's log file, then of its journal, without lines older than `since`.
    /// On hosts without systemd, the instance's `.out` file takes the place of the journal.
    ///
    /// # Errors
    /// When the connection is lost.
    pub async fn read_log_tail(
        &self,
        state_paths: &HostStatePaths,
        member: &InstanceView,
        lines: usize,
        since: Option<Duration>,
    ) -> Result<Vec<String>, HostError> {
        let (log, unit) = (quote(&member.log), quote(&member.unit));
        let seconds = since.map(|since| since.as_secs());
        let log_command = if state_paths.pidfiles {
            let stem = member.log.strip_suffix(".log").unwrap_or(&member.log);
            let output_file = quote(&format!("{stem}.out"));
            format!("tail -n {lines} {output_file} 2>/dev/null\n")
        } else {
            let since = seconds
                .map(|s| format!(" --since=-{s}s"))
                .unwrap_or_default();
            format!("journalctl --no-pager -q -o cat -n {lines}{since} -u {unit} 2>/dev/null\n")
        };
        // Use the host's clock, as its services do in their logs. This line also separates the two logs.
        let clock =
            seconds.map(|s| format!("date --date='-{s} seconds' '+{SINCE}%F %T' 2>/dev/null\n"));
        let clock = clock.unwrap_or_default();
        let text = format!("tail -n {lines} {log} 2>/dev/null\necho\n{clock}{log_command}");
        let (mut found, mut begin) = (Vec::new(), None);
        let mut collect_line = |line: &str| match line.strip_prefix(SINCE) {
            Some(time) => begin = Some((time.to_owned(), found.len())),
            None => found.push(line.to_owned()),
        };
        self.run_lines(&text, FACTS_WITHIN, &mut collect_line)
            .await?;
        if let Some((begin, log_end)) = begin {
            // Each log is in order by itself, but the second one may be older than the first.
            let mut second = found.split_off(log_end);
            drop_older_lines(&mut found, &begin);
            drop_older_lines(&mut second, &begin);
            found.append(&mut second);
        }
        Ok(found)
    }

    /// Replaces the host's SSH connection with a new one for all its users; does nothing for a host without SSH.
    ///
    /// # Errors
    /// When the host can't be reached.
    pub async fn reconnect(&self) -> Result<(), HostError> {
        match &self.channel {
            CommandChannel::Ssh(ssh) => ssh.reconnect().await,
            CommandChannel::Local(_) | CommandChannel::PortsOnly(_) => Ok(()),
        }
    }

    /// Closes the connection; a persistent SSH connection stays open for the next run.
    pub async fn close(self) {
        if let CommandChannel::Ssh(ssh) = self.channel {
            ssh.close().await;
        }
    }
}

/// The exit code and the error output of a command that has ended.
struct CommandEnd {
    code: Option<i32>,
    complaint: String,
}

/// Reads an upload's output up to `@had N`, and returns N, the bytes already on the host; `None` without that line.
///
/// A login may print lines of its own before that.
async fn read_existing_size(stream: &mut BufReader<BoxedReader>) -> io::Result<Option<u64>> {
    let mut lines = stream.take(ANSWER_LIMIT).lines();
    while let Some(line) = lines.next_line().await? {
        if let Some(number) = line.strip_prefix("@had ") {
            return Ok(number.trim().parse().ok());
        }
    }
    Ok(None)
}

/// Writes a range of a file to a stream, reporting the file offset, and closes the stream; returns the bytes sent.
async fn send_file_range(
    file: &Path,
    bytes: Range<u64>,
    to: &mut BoxedWriter,
    report: &(dyn Fn(u64) + Send + Sync),
) -> io::Result<u64> {
    let mut file = tokio::fs::File::open(file).await?;
    file.seek(SeekFrom::Start(bytes.start)).await?;
    let mut file = file.take(bytes.end.saturating_sub(bytes.start));
    let mut sent = 0;
    let mut chunk = vec![0; CHUNK];
    loop {
        let n = file.read(&mut chunk).await?;
        if n == 0 {
            break;
        }
        to.write_all(&chunk[..n]).await?;
        sent += n as u64;
        report(bytes.start + sent);
    }
    to.shutdown().await?;
    Ok(sent)
}

/// Converts an I/O error into the error for a lost connection.
fn connection_lost(error: io::Error) -> HostError {
    HostError::Lost(error.to_string())
}

/// Returns how long a step may take: 60 seconds, or longer for packages, units, one-time hooks and removals.
/// Slow SD cards and large packages are normal.
fn step_timeout(step: &Step) -> Duration {
    Duration::from_secs(match step {
        Step::Package { size, .. } => 120 + size / 500_000,
        Step::Unit { within, .. } | Step::Once { within, .. } => within + 60,
        Step::Distribution { .. } => 1200,
        Step::Remove { .. } => 300,
        _ => 60,
    })
}

/// Passes each line of a stream to `line`, until the stream ends or 16 MiB are read.
async fn read_lines(stream: BoxedReader, line: &mut (dyn FnMut(&str) + Send)) -> io::Result<()> {
    let mut reader = BufReader::new(stream.take(ANSWER_LIMIT));
    let mut bytes = Vec::new();
    while reader.read_until(b'\n', &mut bytes).await? > 0 {
        // Only the end of the line: a carriage return before it may be part of a file's text.
        let text = String::from_utf8_lossy(&bytes);
        line(text.strip_suffix('\n').unwrap_or(&text));
        bytes.clear();
    }
    Ok(())
}

/// Reads a stream as text, until it ends or 16 MiB are read.
async fn read_all(stream: BoxedReader) -> io::Result<String> {
    let mut bytes = Vec::new();
    stream.take(ANSWER_LIMIT).read_to_end(&mut bytes).await?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Removes the log lines from before a time such as `2026-01-31 12:00:00`; a log without times stays complete.
fn drop_older_lines(lines: &mut Vec<String>, begin: &str) {
    let time = |line: &str| -> Option<String> {
        let line = line.trim_start_matches(['[', '(']);
        let text: String = line.chars().take(begin.len()).collect();
        let zero_digits = |text: &str| text.replace(|c: char| c.is_ascii_digit(), "0");
        let text = text.replacen('T', " ", 1);
        (zero_digits(&text) == zero_digits(begin)).then_some(text)
    };
    let is_old = |line: &String| time(line).is_some_and(|time| time.as_str() < begin);
    let Some(last_old) = lines.iter().rposition(is_old) else {
        return;
    };
    let next = lines[last_old + 1..]
        .iter()
        .position(|line| line.is_empty() || time(line).is_some());
    let end = next.map_or(lines.len(), |next| last_old + 1 + next);
    lines.drain(..end);
}

/// Returns the last `n` lines of a text that are not blank.
fn last_lines(text: &str, n: usize) -> Vec<String> {
    let lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim().is_empty())
        .collect();
    lines[lines.len().saturating_sub(n)..]
        .iter()
        .map(|line| (*line).to_owned())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_log_what_is_older_goes_with_its_stack_traces() {
        let log = "\
2026-01-31 11:59:59,000 ERROR old
\tat an.old.trace
[2026-01-31 12:00:01,000] INFO new
\tat a.new.trace

from the journal";
        let mut lines: Vec<String> = log.lines().map(str::to_owned).collect();
        let all = lines.clone();
        drop_older_lines(&mut lines, "2026-01-31 12:00:00");
        assert_eq!(lines, all[2..]);
        drop_older_lines(&mut lines, "2026-01-31 13:00:00");
        assert_eq!(lines, ["", "from the journal"]);
        drop_older_lines(&mut lines, "2026-01-31 13:00:00");
        assert_eq!(lines.len(), 2, "nothing tells its time");
    }

    #[tokio::test]
    async fn old_output_does_not_hide_new_lines_of_the_log() {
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
        let host = ShellHost {
            channel: CommandChannel::Local(LocalMachine),
            rights: PrivilegeMethod::No,
        };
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
        let host = ShellHost {
            channel: CommandChannel::Local(LocalMachine),
            rights: PrivilegeMethod::No,
        };
        let lines = host.read_log_tail(&state_paths, &member, 10, None).await;
        assert_eq!(lines.unwrap(), ["", "started"]);
    }

    #[tokio::test]
    async fn a_slow_hook_is_no_lost_connection() {
        let test = sdtd_testkit::ShellTest::new(&["sh"]);
        test.write_program("slow", "sleep 20");
        let member: InstanceView = serde_json::from_value(serde_json::json!({
            "id": "mill.pump@pi1", "number": null, "address": "", "local_address": "",
            "ports": {}, "version": "1", "unit": "one", "user": null, "log": "",
            "hooks": test.folder(), "env": {},
        }))
        .unwrap();
        let host = ShellHost {
            channel: CommandChannel::Local(LocalMachine),
            rights: PrivilegeMethod::No,
        };
        let within = Duration::from_secs(1);
        let result = host.run_hook(&member, "slow", within).await;
        assert_eq!(result.err(), Some(HostError::TimedOut(within)));
    }
}
