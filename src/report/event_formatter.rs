//! Which lines of a run are shown, and when: the same for a terminal, a pipe and an old run's log.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_model::event::{Event, EventKind, Outcome, RunPhase};

use super::lines;
use super::progress::{RunProgress, WaveProgress};
use super::style::format_bytes;
use super::summary::summary_lines;

/// The amount of output: quiet, normal or verbose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Verbosity {
    /// Only failures, warnings and the summary are printed.
    Quiet,
    /// The default: phases, the plan, waves and checks.
    #[default]
    Normal,
    /// Each step, each host's facts, and notes.
    Verbose,
}

/// Whether the output consists of lines only, or also has live rows below them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OutputLayout {
    /// Nothing but lines: they also say what begins and what is waited for.
    Lines,
    /// Live rows below show what goes on; lines say what ended.
    Live,
}

/// The time after which a wait is shown again with the same reason.
const SAME_REASON_INTERVAL_MS: u64 = 30_000;
/// The minimum time after which a wait is shown again with a new reason.
const NEW_REASON_INTERVAL_MS: u64 = 10_000;

/// Turns a run's events into lines for people, as the verbosity asks.
#[derive(Debug)]
pub(super) struct EventFormatter {
    level: Verbosity,
    layout: OutputLayout,
    progress: RunProgress,
    facts: FactsProgress,
    widths: ColumnWidths,
    /// The activities of packages that were shown already, as (package, activity).
    doing: BTreeSet<(String, String)>,
    /// For each (wave, who) that is waited for, the reason that was shown last, and when.
    waits: BTreeMap<(String, String), (String, u64)>,
}

/// The number of hosts that have sent their facts in a phase, when that began, and when the last
/// one did.
#[derive(Debug, Default)]
struct FactsProgress {
    began_ms: u64,
    last_ms: u64,
    answered: usize,
}

/// The width of the longest name so far in each column, so that lines are aligned.
#[derive(Debug, Default)]
struct ColumnWidths {
    host: usize,
    who: usize,
}

impl EventFormatter {
    /// Creates a formatter that has seen no events.
    pub fn new(level: Verbosity, layout: OutputLayout) -> Self {
        Self {
            level,
            layout,
            progress: RunProgress::default(),
            facts: FactsProgress::default(),
            widths: ColumnWidths::default(),
            doing: BTreeSet::new(),
            waits: BTreeMap::new(),
        }
    }

    /// Returns the progress of the run so far.
    pub fn progress(&self) -> &RunProgress {
        &self.progress
    }

    /// Returns the width of the column with the hosts' names.
    pub fn name_column_width(&self) -> usize {
        self.widths.host
    }

    /// Updates the run's progress with an event, and returns the lines that verbosity and layout
    /// show for it, if any.
    pub fn format_event(&mut self, event: &Event) -> Vec<String> {
        let ended = self.progress.count_event(event);
        let mut lines: Vec<_> = self.format_facts(event).into_iter().collect();
        match &event.kind {
            EventKind::StepFinished { .. } | EventKind::BatchStarted { .. } => {
                lines.extend(self.format_step(event));
                if let Some(ended) = ended.filter(|_| self.layout == OutputLayout::Lines) {
                    let line = lines::batch_finished(&ended, self.widths.host);
                    lines.extend(self.line_at(Verbosity::Normal, line));
                }
            }
            EventKind::WaveStarted { .. }
            | EventKind::WaveFinished { .. }
            | EventKind::Waiting { .. } => lines.extend(self.format_wave(event)),
            EventKind::Package { .. }
            | EventKind::PackageReady { .. }
            | EventKind::Transfer { .. } => lines.extend(self.format_transfer(event)),
            EventKind::Downloads { files } => {
                lines.extend(self.line_at(Verbosity::Normal, lines::downloads_ahead(files)));
            }
            EventKind::RunStarted {
                command,
                cluster,
                run,
                version,
                ..
            } => {
                let line = lines::run_started(command, cluster, version, run);
                lines.extend(self.line_at(Verbosity::Normal, line));
            }
            EventKind::Phase { name } => {
                // The phase `moves` is part of planning, and prints nothing below its heading.
                let level = match name {
                    RunPhase::Moves => Verbosity::Verbose,
                    _ => Verbosity::Normal,
                };
                lines.extend(self.line_at(level, lines::phase_heading(name)))
            }
            EventKind::HostFacts { host, summary } => {
                let width = widen_to(&mut self.widths.host, host.as_str());
                let line = lines::host_facts(host.as_str(), width, summary);
                lines.extend(self.line_at(Verbosity::Verbose, line));
            }
            EventKind::HostFailed { host, error } => {
                let width = widen_to(&mut self.widths.host, host.as_str());
                lines.push(lines::host_failed(host.as_str(), width, error));
            }
            EventKind::Planned {
                text,
                steps,
                unchanged,
            } => {
                if self.level >= Verbosity::Normal {
                    lines.extend(lines::plan_lines(text, *steps, *unchanged));
                }
            }
            EventKind::Checked { who, what, outcome } => {
                let width = widen_to(&mut self.widths.who, who);
                let level = level_of(outcome, Verbosity::Normal);
                lines.extend(self.line_at(level, lines::check_finished(who, width, what, outcome)));
            }
            EventKind::BackupProgress { service, done } => {
                let text = format!("{} copied", format_bytes(*done));
                if self.layout == OutputLayout::Lines
                    && self.should_report_wait("backup", service, &text, event.at_ms)
                {
                    let line = lines::package_progress(service, &text);
                    lines.extend(self.line_at(Verbosity::Normal, line));
                }
            }
            EventKind::Warning { code, text, help } => {
                lines.extend(lines::warning_lines(*code, text, help.as_deref()))
            }
            EventKind::Note { text } => {
                lines.extend(self.line_at(Verbosity::Verbose, lines::note_line(text)))
            }
            EventKind::RunFinished(summary) if summary.headline.is_empty() => {}
            EventKind::RunFinished(summary) => lines.extend(summary_lines(summary)),
        }
        lines
    }

    fn line_at(&self, level: Verbosity, line: String) -> Option<String> {
        (self.level >= level).then_some(line)
    }

    /// Counts hosts that sent facts; when the run moves on, returns the line `N hosts answered` and
    /// resets the count.
    fn format_facts(&mut self, event: &Event) -> Option<String> {
        match &event.kind {
            EventKind::HostFacts { .. } => {
                self.facts.answered += 1;
                self.facts.last_ms = event.at_ms;
                None
            }
            EventKind::HostFailed { .. } | EventKind::Warning { .. } | EventKind::Note { .. } => {
                None
            }
            _ => {
                let began_ms = event.at_ms;
                let seen = std::mem::replace(
                    &mut self.facts,
                    FactsProgress {
                        began_ms,
                        ..FactsProgress::default()
                    },
                );
                let ms = seen.last_ms.saturating_sub(seen.began_ms);
                let line = (seen.answered > 0).then(|| lines::hosts_answered(seen.answered, ms))?;
                self.line_at(Verbosity::Normal, line)
            }
        }
    }

    fn format_step(&mut self, event: &Event) -> Option<String> {
        match &event.kind {
            EventKind::BatchStarted { host, .. } => {
                widen_to(&mut self.widths.host, host.as_str());
                None
            }
            EventKind::StepFinished {
                host,
                step,
                outcome,
                took_ms,
                ..
            } => {
                let width = widen_to(&mut self.widths.host, host.as_str());
                let level = level_of(outcome, Verbosity::Verbose);
                self.line_at(
                    level,
                    lines::step_finished(host.as_str(), width, step, outcome, *took_ms),
                )
            }
            _ => None,
        }
    }

    /// Returns the line for the start or end of a wave, or for a wait in it. With live rows, only
    /// the end has a line.
    fn format_wave(&mut self, event: &Event) -> Option<String> {
        match &event.kind {
            EventKind::WaveStarted { wave, batches, .. } => {
                let line = lines::wave_started(wave, *batches);
                self.line_at(Verbosity::Normal, line)
                    .filter(|_| self.layout == OutputLayout::Lines)
            }
            EventKind::WaveFinished { wave, outcome } => {
                self.waits.retain(|(of, _), _| of != wave);
                let nothing = WaveProgress::default();
                let counted = self.progress.wave(wave).unwrap_or(&nothing);
                let level = level_of(outcome, Verbosity::Normal);
                self.line_at(
                    level,
                    lines::wave_finished(wave, counted, outcome, event.at_ms),
                )
            }
            EventKind::Waiting { wave, who, why } => {
                if self.layout == OutputLayout::Live
                    || !self.should_report_wait(wave, who, why, event.at_ms)
                {
                    return None;
                }
                let width = self.widths.host;
                self.line_at(Verbosity::Normal, lines::waiting(who, width, wave, why))
            }
            _ => None,
        }
    }

    fn format_transfer(&mut self, event: &Event) -> Option<String> {
        match &event.kind {
            EventKind::Package { package, doing, .. } => {
                let is_new = self.doing.insert((package.clone(), doing.clone()));
                let shown = is_new && self.layout == OutputLayout::Lines;
                self.line_at(Verbosity::Normal, lines::package_progress(package, doing))
                    .filter(|_| shown)
            }
            EventKind::PackageReady {
                package,
                origin,
                size,
            } => self.line_at(
                Verbosity::Normal,
                lines::package_ready(package, origin, *size),
            ),
            EventKind::Transfer {
                host,
                what,
                done,
                total,
                ..
            } if done >= total => {
                let width = widen_to(&mut self.widths.host, host.as_str());
                self.line_at(
                    Verbosity::Verbose,
                    lines::transfer_finished(host.as_str(), width, what, *total),
                )
            }
            _ => None,
        }
    }

    /// Rate-limits the lines about a wait, and records when one is shown. The first is immediate.
    fn should_report_wait(&mut self, wave: &str, who: &str, why: &str, at_ms: u64) -> bool {
        let key = (wave.to_owned(), who.to_owned());
        let is_due = self.waits.get(&key).is_none_or(|(last_reason, when)| {
            let pause = if last_reason == why {
                SAME_REASON_INTERVAL_MS
            } else {
                NEW_REASON_INTERVAL_MS
            };
            at_ms.saturating_sub(*when) >= pause
        });
        if is_due {
            self.waits.insert(key, (why.to_owned(), at_ms));
        }
        is_due
    }
}

/// Returns the verbosity from which an outcome is shown. A failure always is.
fn level_of(outcome: &Outcome, usual: Verbosity) -> Verbosity {
    if outcome.is_failed() {
        Verbosity::Quiet
    } else {
        usual
    }
}

/// Widens a column so that a name fits, and returns its new width.
fn widen_to(width: &mut usize, name: &str) -> usize {
    *width = (*width).max(name.chars().count()).max(4);
    *width
}
