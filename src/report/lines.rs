//! Formats a run's events as human-readable lines, shared by the terminal and plain reporters.
//!
//! Pure functions; which of the lines are shown, and when, is decided in `event_formatter`.

use std::collections::BTreeMap;

use sdtd_model::error_code::{ErrorCode, code_suffix};
use sdtd_model::event::{Outcome, Problem, RunPhase};
use sdtd_model::text_for_people::describe_plan_size;

use super::output::color_diff_line;
use super::progress::{FinishedBatch, WaveProgress};
use super::style::{
    StatusMark, count_noun, faint, format_bytes, format_duration, pad_right,
    remove_control_characters, strong,
};

/// Returns the first line of a run: command and cluster, followed by sdtd's version and the run's
/// ID.
pub(super) fn run_started(command: &str, cluster: &str, version: &str, run: &str) -> String {
    let title = strong(&format!(
        "{} {}",
        remove_control_characters(command),
        remove_control_characters(cluster)
    ));
    format!(
        "{title}  {}",
        faint(&format!(
            "sdtd {version}, run {}",
            remove_control_characters(run)
        ))
    )
}

/// Returns the title of a run's phase in bold, such as `Planning` for `plan`.
pub(super) fn phase_heading(phase: &RunPhase) -> String {
    strong(phase_title(phase))
}

fn phase_title(phase: &RunPhase) -> &str {
    match phase {
        RunPhase::Facts => "Checking the hosts",
        RunPhase::Packages => "Preparing packages",
        RunPhase::Bundle => "Writing the bundle",
        RunPhase::Plan => "Planning",
        RunPhase::Moves => "Planning the data moves",
        RunPhase::Apply => "Applying",
        RunPhase::Backup => "Backing up",
        RunPhase::Checksums => "Checking the backup",
        RunPhase::Rehearsal => "Loading it beside the live data",
        RunPhase::Save => "Saving the data that will be overwritten",
        RunPhase::Restore => "Restoring",
        RunPhase::Verify => "Verifying",
        RunPhase::Titled(title) => title,
    }
}

/// Returns the line for a host that has answered: a check mark, its padded name, and the given
/// summary of its facts.
pub(super) fn host_facts(host: &str, width: usize, summary: &str) -> String {
    status_row(
        StatusMark::Done,
        host,
        width,
        &remove_control_characters(summary),
        "",
    )
}

/// Returns the line with the number of hosts that answered, and how long it took.
pub(super) fn hosts_answered(number: usize, ms: u64) -> String {
    let text = format!("{} answered", count_noun(number, "host"));
    format!(
        "  {} {text}  {}",
        StatusMark::Done.colored(),
        faint(&format_duration(ms))
    )
}

/// Returns the line for a host that can't be reached or used, with the cause.
pub(super) fn host_failed(host: &str, width: usize, error: &Problem) -> String {
    status_row(
        StatusMark::Failed,
        host,
        width,
        &remove_control_characters(&error.cause),
        "",
    )
}

/// Formats the total and the sizes of the archives that are about to be downloaded.
pub(super) fn downloads_ahead(files: &BTreeMap<String, u64>) -> String {
    let describe = |(name, size): (&String, &u64)| format!("{name} {}", format_bytes(*size));
    let sizes: Vec<String> = files.iter().map(describe).collect();
    let total = format_bytes(files.values().sum());
    package_progress(&format!("{total} to download"), &sizes.join(", "))
}

/// Returns the line for a package that is being downloaded or built.
pub(super) fn package_progress(package: &str, doing: &str) -> String {
    format!(
        "  {} {}  {}",
        StatusMark::Held.colored(),
        remove_control_characters(package),
        faint(&remove_control_characters(doing))
    )
}

/// Returns the line for a package that is ready, with its size and origin.
pub(super) fn package_ready(package: &str, origin: &str, size: u64) -> String {
    let about = faint(&format!(
        "{}, {}",
        format_bytes(size),
        remove_control_characters(origin)
    ));
    format!(
        "  {} {}  {about}",
        StatusMark::Done.colored(),
        remove_control_characters(package)
    )
}

/// Returns the lines of a plan, colored like a diff, followed by the number of steps.
pub(super) fn plan_lines(text: &str, steps: usize, unchanged: usize) -> Vec<String> {
    let mut lines: Vec<_> = text
        .trim_end()
        .lines()
        .map(|line| format!("  {}", color_diff_line(line)).trim_end().to_owned())
        .collect();
    let summary = describe_plan_size(steps, unchanged);
    lines.push(match steps {
        0 => format!("  {} {summary}", StatusMark::Done.colored()),
        _ => format!("  {}", strong(&summary)),
    });
    lines
}

/// Returns the line of a wave that starts: its title and its number of batches.
pub(super) fn wave_started(wave: &str, batches: usize) -> String {
    format!(
        "{}  {}",
        strong(&remove_control_characters(wave)),
        faint(&count_noun(batches, "part"))
    )
}

/// Returns the line for a finished wave: its result, hosts, changes and duration.
pub(super) fn wave_finished(
    title: &str,
    wave: &WaveProgress,
    outcome: &Outcome,
    now_ms: u64,
) -> String {
    let (mark, detail) = match outcome {
        Outcome::Changed | Outcome::Ok { .. } if wave.changed > 0 => {
            (StatusMark::Done, String::new())
        }
        Outcome::Changed => (StatusMark::Done, String::new()),
        Outcome::Ok { detail } => (StatusMark::Held, detail.clone().unwrap_or_default()),
        Outcome::Failed { error } => (StatusMark::Failed, error.cause.clone()),
        Outcome::Skipped { reason } => (StatusMark::Skipped, format!("skipped: {reason}")),
    };

    let title = strong(&remove_control_characters(title));
    let mut parts = Vec::new();
    let detail = remove_control_characters(&detail);
    if !detail.is_empty() {
        parts.push(detail);
    }
    if matches!(mark, StatusMark::Done | StatusMark::Held) && wave.host_count() > 0 {
        parts.push(count_noun(wave.host_count(), "host"));
        parts.push(match wave.changed {
            0 => "unchanged".to_owned(),
            changed => count_noun(changed, "change"),
        });
    }

    let time = faint(&format_duration(wave.duration_ms(now_ms)));
    format!("{} {title}  {}  {time}", mark.colored(), parts.join(", "))
}

/// Returns the line for a host's finished batch: its wave, steps, changes and duration.
///
/// The line names its wave, since waves run concurrently and the title above may be another wave's.
pub(super) fn batch_finished(ended: &FinishedBatch, width: usize) -> String {
    let (mark, changed) = match ended.changed {
        0 => (StatusMark::Held, "unchanged".to_owned()),
        changed => (StatusMark::Done, format!("{changed} changed")),
    };
    let counts = format!("{}, {changed}", count_noun(ended.steps, "step"));
    let text = with_detail(&ended.wave, &counts);
    status_row(
        mark,
        ended.host.as_str(),
        width,
        &text,
        &format_duration(ended.took_ms),
    )
}

/// Returns the line for a finished step, with its result and duration.
pub(super) fn step_finished(
    host: &str,
    width: usize,
    step: &str,
    outcome: &Outcome,
    ms: u64,
) -> String {
    let (mark, detail) = match outcome {
        Outcome::Changed => (StatusMark::Done, String::new()),
        Outcome::Ok { detail } => (StatusMark::Held, detail.clone().unwrap_or_default()),
        Outcome::Failed { error } => (StatusMark::Failed, error.cause.clone()),
        Outcome::Skipped { reason } => (StatusMark::Skipped, reason.clone()),
    };
    let time = if mark == StatusMark::Skipped {
        String::new()
    } else {
        format_duration(ms)
    };
    status_row(mark, host, width, &with_detail(step, &detail), &time)
}

/// Returns the line for a finished check, with its result and error code.
pub(super) fn check_finished(who: &str, width: usize, what: &str, outcome: &Outcome) -> String {
    let (mark, detail) = match outcome {
        Outcome::Changed => (StatusMark::Done, String::new()),
        Outcome::Ok { detail } => (StatusMark::Done, detail.clone().unwrap_or_default()),
        Outcome::Failed { error } => (StatusMark::Failed, error.cause.clone()),
        Outcome::Skipped { reason } => (StatusMark::Skipped, reason.clone()),
    };
    let tail = match outcome {
        Outcome::Failed { error } => code_suffix(error.code),
        _ => String::new(),
    };
    status_row(
        mark,
        who,
        width,
        &with_detail(what, &detail),
        tail.trim_start(),
    )
}

/// Returns the line for a finished upload: the host, what was sent, and its size.
pub(super) fn transfer_finished(host: &str, width: usize, what: &str, total: u64) -> String {
    status_row(
        StatusMark::Done,
        host,
        width,
        &format!("sent {}", remove_control_characters(what)),
        &format_bytes(total),
    )
}

/// Returns the line for a wait: who is waited for, in which wave, and why.
pub(super) fn waiting(who: &str, width: usize, wave: &str, why: &str) -> String {
    status_row(StatusMark::Waiting, who, width, &with_detail(wave, why), "")
}

/// Returns the lines of a warning: its text with the error code, then the remedy.
pub(super) fn warning_lines(code: ErrorCode, text: &str, help: Option<&str>) -> Vec<String> {
    let mut lines = vec![format!(
        "{} {}{}",
        StatusMark::Warning.colored(),
        remove_control_characters(text),
        faint(&code_suffix(code))
    )];
    lines.extend(help.map(help_line));
    lines
}

/// Formats a note as a line that begins with a faint bullet, without control characters.
pub(super) fn note_line(text: &str) -> String {
    format!(
        "{} {}",
        StatusMark::Held.colored(),
        remove_control_characters(text)
    )
}

/// Returns the lines of a problem: `who` unless the cause names it, the cause and error code, log
/// lines and remedy.
pub(super) fn problem_lines(who: &str, error: &Problem) -> Vec<String> {
    // Most causes name their host themselves.
    let named = who.is_empty() || error.cause.starts_with(&format!("{who}:"));
    let who = if named {
        String::new()
    } else {
        format!("{}: ", strong(&remove_control_characters(who)))
    };

    let mut cause: Vec<String> = error.cause.lines().map(remove_control_characters).collect();
    if let Some(first) = cause.first_mut() {
        first.push_str(&faint(&code_suffix(error.code)));
    }
    // Further lines are marked as quoted, so that none can pass for a result or a remedy.
    let cause = cause.join(&format!("\n  {} ", faint("│")));
    let head = format!("{} {who}{cause}", StatusMark::Failed.colored());

    let log = error.log.iter().map(|line| {
        format!(
            "  {} {}",
            faint("│"),
            faint(&remove_control_characters(line))
        )
    });
    let help = error.help.as_deref().map(help_line);
    std::iter::once(head).chain(log).chain(help).collect()
}

fn help_line(help: &str) -> String {
    format!("  {} {}", strong("help:"), remove_control_characters(help))
}

/// Returns `WHAT: DETAIL`, or only `WHAT` if the detail is empty.
fn with_detail(what: &str, detail: &str) -> String {
    if detail.is_empty() {
        remove_control_characters(what)
    } else {
        format!(
            "{}: {}",
            remove_control_characters(what),
            remove_control_characters(detail)
        )
    }
}

/// Returns a line with a status mark, a padded name, a text, and more text in a faint color.
fn status_row(mark: StatusMark, who: &str, width: usize, text: &str, tail: &str) -> String {
    let tail = if tail.is_empty() {
        String::new()
    } else {
        format!("  {}", faint(tail))
    };
    format!(
        "  {} {}  {text}{tail}",
        mark.colored(),
        pad_right(&remove_control_characters(who), width)
    )
}
