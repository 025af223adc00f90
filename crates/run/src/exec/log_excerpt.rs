//! Chooses the lines of a service's log that explain why it does not work.
//!
//! The newest distinct errors come first, then warnings. A log without either is shown by its tail,
//! and a short one whole: the reason for an error is often in a line without a level.
//! Lines that sdtd's own probes cause are left out, as are stack frames, except the innermost
//! frames of a Python traceback.

use std::collections::BTreeSet;

use regex_lite::Regex;

use sdtd_model::text_for_people::without_digits;

/// The number of characters at which a line is truncated.
const MAX_LINE_CHARS: usize = 400;
/// How many lines of a stack trace are shown with the message above it: only those with exceptions.
const MAX_EXCEPTION_LINES: usize = 2;
/// The number of lines up to which a log is shown whole.
const MAX_WHOLE_LINES: usize = 5;
/// How many characters of a line are searched for its level.
const LEVEL_SEARCH_CHARS: usize = 120;

/// The end of the first line of a traceback of Python.
const TRACEBACK_HEADER: &str = "Traceback (most recent call last):";
/// How many of the last lines of such a traceback are shown.
const MAX_TRACEBACK_LINES: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LogSeverity {
    Error,
    Warning,
    Other,
}

/// A log message with the lines that belong to it, such as a stack trace.
struct LogMessage<'a> {
    severity: LogSeverity,
    lines: Vec<&'a str>,
}

impl<'a> LogMessage<'a> {
    fn is_traceback(&self) -> bool {
        self.lines[0].ends_with(TRACEBACK_HEADER)
    }

    fn matches_any(&self, patterns: &[Regex]) -> bool {
        self.lines
            .iter()
            .any(|line| patterns.iter().any(|pattern| pattern.is_match(line)))
    }

    /// The first line, then the end of a Python traceback, or else the lines that name exceptions.
    fn lines_to_show(&self) -> Vec<&'a str> {
        let mut rest = self.lines[1..].to_vec();
        if self.is_traceback() {
            // These frames are those of Python's own import machinery.
            rest.retain(|line| !line.contains("File \"<frozen "));
            rest.drain(..rest.len().saturating_sub(MAX_TRACEBACK_LINES));
        } else {
            rest.retain(|line| names_exception(line));
            rest.truncate(MAX_EXCEPTION_LINES);
        }
        rest.insert(0, self.lines[0]);
        rest
    }
}

/// Compiles regular expressions. Invalid ones are left out: the catalog has refused them when it
/// was loaded.
#[must_use]
pub fn compile_patterns(patterns: &[String]) -> Vec<Regex> {
    let compiled = patterns.iter().map(|pattern| Regex::new(pattern));
    compiled.filter_map(Result::ok).collect()
}

/// Selects up to `max_lines` lines of a log. A whole message is left out if one of its lines
/// matches `probe_lines`.
#[must_use]
pub fn select_log_lines(log: &[String], probe_lines: &[Regex], max_lines: usize) -> Vec<String> {
    let mut messages = group_into_messages(log);
    messages.retain(|message| !message.matches_any(probe_lines));

    let mut chosen = Vec::new();
    for severity in [LogSeverity::Error, LogSeverity::Warning] {
        let alike = messages.iter().filter(|m| m.severity == severity);
        let room = max_lines.saturating_sub(chosen.len());
        chosen.extend(newest_distinct_lines(&alike.collect::<Vec<_>>(), room));
    }

    let lines: Vec<&str> = messages.iter().flat_map(|m| m.lines.clone()).collect();
    if chosen.is_empty() || lines.len() <= max_lines.min(MAX_WHOLE_LINES) {
        let last = &lines[lines.len().saturating_sub(max_lines)..];
        return last.iter().map(|line| shorten_line(line)).collect();
    }
    chosen
}

/// A message begins at a line with a level, an exception or a traceback. The lines without a level
/// that follow belong to it, up to an empty one.
fn group_into_messages(log: &[String]) -> Vec<LogMessage<'_>> {
    let mut messages: Vec<LogMessage<'_>> = Vec::new();
    let mut is_open = false;
    for line in log.iter().map(String::as_str) {
        if line.trim().is_empty() {
            is_open = false;
            continue;
        }

        // A traceback has indented frames, and ends with the line of its exception.
        if let Some(message) = messages
            .last_mut()
            .filter(|last| is_open && last.is_traceback())
        {
            message.lines.push(line);
            is_open = line.starts_with(' ');
            continue;
        }

        let level = if line.ends_with(TRACEBACK_HEADER) {
            Some(LogSeverity::Error)
        } else {
            find_severity(line)
        };
        match messages.last_mut().filter(|_| is_open && level.is_none()) {
            Some(message) => message.lines.push(line),
            None => {
                let unlabelled = if names_exception(line) {
                    LogSeverity::Error
                } else {
                    LogSeverity::Other
                };
                messages.push(LogMessage {
                    severity: level.unwrap_or(unlabelled),
                    lines: vec![line],
                });
                is_open = level.is_some() || unlabelled == LogSeverity::Error;
            }
        }
    }
    messages
}

/// Whether a line of a log has the level of an error, or else names an exception.
#[must_use]
pub fn is_error_line(line: &str) -> bool {
    match find_severity(line) {
        Some(severity) => severity == LogSeverity::Error,
        None => names_exception(line),
    }
}

fn find_severity(line: &str) -> Option<LogSeverity> {
    let end = line
        .char_indices()
        .nth(LEVEL_SEARCH_CHARS)
        .map_or(line.len(), |(at, _)| at);
    let mut words_of_line = line[..end].split(|c: char| !c.is_ascii_alphanumeric());
    words_of_line.find_map(|word| match word {
        "ERROR" | "FATAL" | "PANIC" | "SEVERE" | "CRITICAL" | "ALERT" | "EMERG" => {
            Some(LogSeverity::Error)
        }
        "WARN" | "WARNING" => Some(LogSeverity::Warning),
        "INFO" | "DEBUG" | "TRACE" | "NOTICE" => Some(LogSeverity::Other),
        _ => None,
    })
}

/// Whether a line names a class such as `java.net.BindException`. Stack frames don't count.
fn names_exception(line: &str) -> bool {
    let is_frame = line.trim_start().starts_with("at ") || line.trim_start().starts_with("... ");
    let mut words_of_line = line.split([' ', ':', ';', ',']);
    !is_frame && words_of_line.any(|word| word.ends_with("Exception") || word.ends_with("Error"))
}

/// Returns the lines of the newest messages, in the log's order. Messages that differ only in
/// digits, such as their timestamp, are deduplicated.
fn newest_distinct_lines(messages: &[&LogMessage<'_>], max_lines: usize) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let mut chosen = Vec::new();
    let mut room = max_lines;
    for message in messages.iter().rev() {
        let lines = message.lines_to_show();
        let key: Vec<String> = lines.iter().map(|line| without_digits(line)).collect();
        if lines.len() > room || !seen.insert(key) {
            continue;
        }
        room -= lines.len();
        chosen.push(lines);
    }

    let in_order = chosen.iter().rev().flatten();
    in_order.map(|line| shorten_line(line)).collect()
}

fn shorten_line(line: &str) -> String {
    match line.char_indices().nth(MAX_LINE_CHARS) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choose(log: &str, max_lines: usize) -> Vec<String> {
        let log: Vec<String> = log.lines().map(str::to_owned).collect();
        let probes = [
            "Processing [a-z]{4} command from",
            "Unable to read additional data",
        ];
        let probes = compile_patterns(&probes.map(str::to_owned));
        select_log_lines(&log, &probes, max_lines)
    }

    #[test]
    fn errors_precede_warnings_and_are_deduplicated() {
        let log = "\
10:00:00 WARN cannot open channel to 2
10:00:01 ERROR unexpected exception, exiting abnormally
java.io.IOException: /data is not writable
\tat a.b.C.d(C.java:1)
Caused by: java.nio.AccessDeniedException: /data
\t... 3 more
10:00:02 WARN cannot open channel to 3
10:00:03 INFO starting
10:00:04 INFO reading configuration";
        let expected = [
            "10:00:01 ERROR unexpected exception, exiting abnormally",
            "java.io.IOException: /data is not writable",
            "Caused by: java.nio.AccessDeniedException: /data",
            "10:00:02 WARN cannot open channel to 3",
        ];
        assert_eq!(choose(log, 15), expected);
        assert_eq!(choose(log, 3), expected[..3]);
    }

    #[test]
    fn probe_noise_is_dropped_with_its_stack_trace() {
        let log = "\
1 INFO binding to port
2 INFO Processing srvr command from /127.0.0.1:4000
3 WARN Unexpected exception
EndOfStreamException: Unable to read additional data from client
\tat a.b.C.d(C.java:1)
4 INFO waiting for peers";
        assert_eq!(
            choose(log, 15),
            ["1 INFO binding to port", "4 INFO waiting for peers"]
        );
    }

    #[test]
    fn a_traceback_is_shown_once_with_its_frames() {
        let traceback = [
            "Traceback (most recent call last):",
            "  File \"api.py\", line 3, in <module>",
            "    log(INFO, rows[0])",
            "db.errors.UndefinedTable: no table",
        ];
        let start = format!(
            "INFO starting\n{}\nMain process exited\n",
            traceback.join("\n")
        );
        assert_eq!(choose(&start.repeat(3), 15), traceback);
    }

    #[test]
    fn error_without_a_log_level_is_selected() {
        let log = "starting\nError: Could not find or load main class Main\nbye";
        assert_eq!(
            choose(log, 1),
            ["Error: Could not find or load main class Main"]
        );
        assert_eq!(choose("one\ntwo\nthree", 2), ["two", "three"]);
        assert_eq!(choose("INFO no ERROR here", 2), ["INFO no ERROR here"]);
    }
}
