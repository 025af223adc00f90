//! The end of an instance's logs: the script that prints it, and the parser of its output.
//!
//! An instance has two logs: its own log file, and its stdout and stderr. The second is in
//! the journal, or in its `.out` file on a host without systemd.
//!
//! A process that dies before it opens its log file leaves the lines of its predecessor there, with
//! another cause. Only the output of such a failed start is shown.

use std::time::Duration;

use sdtd_model::format::shell::quote;
use sdtd_plan_model::InstanceView;

use super::step_script::{AS_SERVICE_FUNCTIONS, HostStatePaths};

/// The prefix of the line that separates the two logs. That line has the cutoff time.
const CUTOFF_PREFIX: &str = "@sdtd-since ";

/// Returns the shell function `read_log FILE OPTION…`, which runs `tail` on a log of an instance.
///
/// The function refuses symlinks. The service could plant one right after that check, so root reads
/// the file as the service's user.
fn read_log_function(member: &InstanceView) -> String {
    let user = quote(member.user.as_deref().unwrap_or_default());
    format!(
        r#"{AS_SERVICE_FUNCTIONS}read_log() {{
  file=$1; shift
  if [ -L "$file" ] || [ -p "$file" ]; then echo "$file is not a plain file, and was not read"
  elif [ "$(id -u)" = 0 ]; then as_service {user} tail "$@" "$file"
  else tail "$@" "$file"
  fi
}}
"#
    )
}

/// Returns `read_log`, and the shell function `print_failed_start LINES`. That prints the end of the
/// last process's output, or fails unless the process has died without writing to its log file.
#[must_use]
pub fn log_functions(state_paths: &HostStatePaths, member: &InstanceView) -> String {
    let folder = quote(&format!("{}/units/{}", state_paths.state, member.unit));
    let (is_dead, print_output) = if state_paths.pidfiles {
        (
            format!("! sh {folder}/ctl pid >/dev/null && read -r start <{folder}/output-start"),
            format!(
                r#"read_log {} -c "+$start" | tail -n "$1""#,
                output_file(member)
            ),
        )
    } else {
        let unit = quote(&format!("{}.service", member.unit));
        (
            format!(r#"[ "$(systemctl show -p MainPID --value {unit})" = 0 ]"#),
            format!(
                r#"journalctl --no-pager -q -o cat -n "$1" --since="@$(stat -c %Y {folder}/running)" _SYSTEMD_UNIT={unit}"#
            ),
        )
    };
    // Each start writes the file `running`.
    format!(
        r#"{}print_failed_start() {{
  [ -e {folder}/running ] && ! [ {} -nt {folder}/running ] && {is_dead} &&
    output=$({print_output}) && [ -n "$output" ] && printf '%s\n' "$output"
}} 2>/dev/null
"#,
        read_log_function(member),
        quote(&member.log)
    )
}

fn output_file(member: &InstanceView) -> String {
    let stem = member.log.strip_suffix(".log").unwrap_or(&member.log);
    quote(&format!("{stem}.out"))
}

/// Returns the script that prints the last `lines` of both logs.
pub(super) fn log_tail_script(
    state_paths: &HostStatePaths,
    member: &InstanceView,
    lines: usize,
    since: Option<Duration>,
) -> String {
    let seconds = since.map(|since| since.as_secs());
    let log = quote(&member.log);
    let mut script = log_functions(state_paths, member);
    if since.is_some() {
        script += &format!("if print_failed_start {lines}; then exit; fi\n");
    }
    script += &format!("read_log {log} -n {lines} 2>/dev/null\necho\n");

    // The cutoff is computed on the host, because the logs' timestamps come from the host's clock.
    if let Some(seconds) = seconds {
        script +=
            &format!("date --date='-{seconds} seconds' '+{CUTOFF_PREFIX}%F %T' 2>/dev/null\n");
    }

    if state_paths.pidfiles {
        let output_file = output_file(member);
        script += &format!("read_log {output_file} -n {lines} 2>/dev/null\n");
    } else {
        let unit = quote(&member.unit);
        let since = seconds.map_or_else(String::new, |seconds| format!(" --since=-{seconds}s"));
        script +=
            &format!("journalctl --no-pager -q -o cat -n {lines}{since} -u {unit} 2>/dev/null\n");
    }
    script
}

/// Returns the lines of both logs in the script's output, without those that are too old.
pub(super) fn parse_log_tail(output: Vec<String>) -> Vec<String> {
    let mut lines = Vec::new();
    let mut separator = None;
    for line in output {
        match line.strip_prefix(CUTOFF_PREFIX) {
            Some(begin) => separator = Some((begin.to_owned(), lines.len())),
            None => lines.push(line),
        }
    }

    if let Some((begin, first_log_length)) = separator {
        // Each log is in order by itself, but the second one may be older than the first.
        let mut second = lines.split_off(first_log_length);
        drop_older_lines(&mut lines, &begin);
        drop_older_lines(&mut second, &begin);
        lines.append(&mut second);
    }
    lines
}

/// Removes the lines from before a time such as `2026-01-31 12:00:00`. A log without times stays
/// complete.
fn drop_older_lines(lines: &mut Vec<String>, begin: &str) {
    let last_old = lines
        .iter()
        .rposition(|line| leading_time(line, begin).is_some_and(|time| time.as_str() < begin));
    let Some(last_old) = last_old else {
        return;
    };

    // Lines without a time, such as a stack trace, belong to the line above them.
    let continuation = lines[last_old + 1..]
        .iter()
        .take_while(|line| !line.is_empty() && leading_time(line, begin).is_none())
        .count();
    lines.drain(..=last_old + continuation);
}

/// Returns the time that a line begins with, if it has the form of `example`.
fn leading_time(line: &str, example: &str) -> Option<String> {
    let line = line.trim_start_matches(['[', '(']);
    let time: String = line.chars().take(example.len()).collect();
    let time = time.replacen('T', " ", 1);
    (zero_digits(&time) == zero_digits(example)).then_some(time)
}

fn zero_digits(text: &str) -> String {
    text.replace(|c: char| c.is_ascii_digit(), "0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_lines_are_dropped_with_their_stack_traces() {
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
}
