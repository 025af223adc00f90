//! What the debug log says about a script that is sent to a host.
//!
//! Scripts carry the contents of files, keys and passwords, and their output has the host's
//! secrets. The log masks only secrets that it knows, so:
//!
//! 1. A script is described, never copied: by its steps, or by the commands at its end.
//! 2. A script's stdin and stdout are not logged, except a hook's result, which users see anyway.
//! 3. A script's stderr is logged if the script fails, and otherwise only at the level `trace`.
//! 4. Lines are logged whole or not at all, since half a secret would not be masked.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use tracing::{Span, debug, debug_span, trace};

use sdtd_model::id::HostName;
use sdtd_plan_model::Step;

use super::host_error::HostError;
use super::running_command::{RunningCommand, last_lines};

/// How many lines of error output are logged.
const MAX_ERROR_LINES: usize = 20;
/// The maximum number of a script's commands that are logged.
const MAX_COMMANDS: usize = 5;
/// The maximum length of a logged command. A longer command probably carries a payload.
const MAX_COMMAND_BYTES: usize = 400;

/// Counts the scripts of this process, so that each script's log entries share a number.
static SCRIPTS: AtomicU64 = AtomicU64::new(1);

/// Returns the span for work on one host. It prefixes debug log entries with `host{name=pi1}`.
#[must_use]
pub fn host_span(host: &HostName) -> Span {
    debug_span!("host", name = %host)
}

/// Logs the start and the end of a script that is sent to a host.
pub(super) struct ScriptLog {
    host: String,
    number: u64,
    purpose: String,
    began: Instant,
}

impl ScriptLog {
    /// Logs that a script is sent. Its `purpose` is a few words, and is repeated at its end.
    pub(super) fn start(host: &str, purpose: &str, commands: &str) -> Self {
        let script = SCRIPTS.fetch_add(1, Ordering::Relaxed);
        debug!(%host, script, purpose, %commands, "sending a script");
        Self {
            host: host.to_owned(),
            number: script,
            purpose: purpose.to_owned(),
            began: Instant::now(),
        }
    }

    /// Logs the end of a script; the exit code is `None` if it was killed.
    pub(super) fn ended(&self, exit: Option<i32>, stderr: &str) {
        if exit != Some(0) {
            self.failed(exit, stderr);
            return;
        }

        let Self {
            host,
            number: script,
            purpose,
            began,
        } = self;
        debug!(%host, script, purpose, exit, took = ?began.elapsed(), "the script ended");
        if !stderr.is_empty() {
            trace!(%host, script, stderr = %error_lines(stderr), "the script printed errors");
        }
    }

    /// Logs the end of a script that did not do its work, whatever its exit code says.
    pub(super) fn failed(&self, exit: Option<i32>, stderr: &str) {
        debug!(
            host = %self.host,
            script = self.number,
            purpose = self.purpose,
            exit,
            took = ?self.began.elapsed(),
            stderr = %error_lines(stderr),
            "the script failed"
        );
    }

    /// Logs that a script could not be started, or that its end is unknown.
    pub(super) fn broke_off(&self, error: &HostError) {
        debug!(
            host = %self.host,
            script = self.number,
            purpose = self.purpose,
            took = ?self.began.elapsed(),
            %error,
            "the script broke off"
        );
    }

    /// Wraps a command so that its exit is logged when awaited. The caller keeps the stderr.
    pub(super) fn follow(self, command: RunningCommand) -> RunningCommand {
        let end = command.end;
        let logged_end = async move {
            end.await
                .inspect(|exit| self.ended(*exit, ""))
                .inspect_err(|error| self.broke_off(error))
        };
        RunningCommand {
            end: Box::pin(logged_end),
            ..command
        }
    }
}

fn error_lines(stderr: &str) -> String {
    last_lines(stderr, MAX_ERROR_LINES).join("\n")
}

/// Lists steps with their numbers, a line for each.
pub(super) fn describe_steps(first: usize, steps: &[Step]) -> String {
    let mut text = String::new();
    for (number, step) in (first..).zip(steps) {
        let _ = write!(text, "\nstep {number}: {step}");
        if let Step::Once { hook, .. } = step {
            let _ = write!(text, ", by {hook}");
        }
    }
    text
}

/// Returns the commands at the end of a script.
///
/// Our scripts set variables, define functions, and then call them. Reading backwards stops at the
/// first line that is not such a call, so nothing has to parse the rest.
pub(super) fn describe_script(script: &str) -> String {
    let lines: Vec<&str> = script
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();

    // The lines of a here-document look like any others.
    let count = if script.contains("<<") {
        0
    } else {
        let from_end = lines.iter().rev().take(MAX_COMMANDS);
        from_end.take_while(|line| is_plain_command(line)).count()
    };

    let (left_out, commands) = lines.split_at(lines.len() - count);
    let mut text = commands.join("\n");
    if !left_out.is_empty() {
        text.insert_str(0, &format!("({} lines left out)\n", left_out.len()));
    }
    text
}

fn is_plain_command(line: &str) -> bool {
    let first_word = line.split(' ').next().unwrap_or_default();
    let sets_variable = first_word == "export" || first_word.contains('=');
    let ends_function = first_word == "}" || first_word.ends_with("()");
    // `quote` writes a quote inside a text as `'\''`.
    let quotes = line.replace(r"'\''", "").matches('\'').count();
    let ends_text_of_several_lines = quotes % 2 == 1;

    !sets_variable
        && !ends_function
        && !ends_text_of_several_lines
        && line.len() <= MAX_COMMAND_BYTES
}

#[cfg(test)]
mod tests {
    use sdtd_model::format::shell::quote;

    use super::*;

    #[test]
    fn a_script_is_described_by_the_commands_at_its_end() {
        assert_eq!(describe_script("df -h\n"), "df -h");
        assert_eq!(
            describe_script("dir='/a'\nlift() {\n  rm \"$dir\"\n}\ncd /\nlift 'now'\n"),
            "(4 lines left out)\ncd /\nlift 'now'"
        );
    }

    #[test]
    fn no_payload_of_a_script_is_described() {
        let text = quote("it's\nplanted\nand it's planted\\");
        for script in [
            "export PASSWORD='planted'\n'/hook' dump".to_owned(),
            "key='planted'\nuse".to_owned(),
            format!("printf %s {text} >file\nsync"),
            "cat >file <<'end'\nplanted\nend\nsync".to_owned(),
            format!("echo {} | base64 -d", "planted".repeat(100)),
        ] {
            let described = describe_script(&script);
            assert!(!described.contains("planted"), "{described}");
        }
    }
}
