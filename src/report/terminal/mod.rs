//! The live view: finished work scrolls up as lines, and work in progress is redrawn below them.
//!
//! The only folder that knows `indicatif` (in `rows`). Lines are written while the rows are
//! hidden, so that the two never mix.

mod rows;

use std::collections::BTreeMap;

pub use rows::TerminalScreen;
use rows::{ProgressRows, RowKey, RowStyle};

use sdtd_model::event::{Event, EventKind};
use sdtd_model::id::{HostName, InstanceId};

use super::event_formatter::{EventFormatter, OutputLayout};
use super::{Output, Reporter, Verbosity, style};
use crate::report::OutputResult;

/// The time after which a wait that was not reported again counts as ended.
const WAIT_EXPIRY_MS: u64 = 15_000;

/// Shows a run on a terminal: finished work as lines, and work in progress as live rows below them.
pub struct TerminalReporter {
    formatter: EventFormatter,
    output: Output,
    rows: ProgressRows,
    /// When each wait was last reported, in milliseconds of the run.
    waits: BTreeMap<RowKey, u64>,
    /// The hosts or checks that have finished in this phase.
    counted: usize,
}

impl std::fmt::Debug for TerminalReporter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Terminal")
            .field("out", &self.output)
            .finish_non_exhaustive()
    }
}

impl TerminalReporter {
    /// Creates a live view on standard output; its lines go through `output`.
    #[must_use]
    pub fn new(output: Output, level: Verbosity) -> Self {
        Self::with_rows(ProgressRows::on_stdout(&output), output, level)
    }

    /// Creates a live view on a screen in memory, without moving spinners.
    #[cfg(test)]
    pub(super) fn in_memory(
        term: indicatif::InMemoryTerm,
        output: Output,
        level: Verbosity,
    ) -> Self {
        let target = indicatif::ProgressDrawTarget::term_like(Box::new(term));
        Self::with_rows(ProgressRows::on_target(target, &output), output, level)
    }

    fn with_rows(rows: ProgressRows, output: Output, level: Verbosity) -> Self {
        let formatter = EventFormatter::new(level, OutputLayout::Live);
        Self {
            formatter,
            output,
            rows,
            waits: BTreeMap::new(),
            counted: 0,
        }
    }

    /// Returns a handle that can hide the live rows, for example during a question.
    #[must_use]
    pub fn terminal_screen(&self) -> TerminalScreen {
        self.rows.terminal_screen()
    }

    fn update_rows(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Phase { .. } => self.begin_phase(),
            EventKind::HostFacts { .. } => self.count_up("host", "answered"),
            EventKind::Checked { who, .. } => {
                // A backup's progress names the service, even if the store is one of its instances.
                let name = match who.parse::<InstanceId>() {
                    Ok(instance) => instance.service.to_string(),
                    Err(_) => who.clone(),
                };
                self.rows.remove_row(&RowKey::Package(name));
                self.count_up("check", "done");
            }
            EventKind::BackupProgress { service, done } => {
                self.update_package(service, "copying", *done, None);
            }
            EventKind::Package {
                package,
                doing,
                done,
                total,
            } => {
                self.update_package(package, doing, *done, *total);
            }
            EventKind::PackageReady { package, .. } => {
                self.rows.remove_row(&RowKey::Package(package.clone()));
            }
            EventKind::HostFailed { host, .. } => self.rows.remove_row(&RowKey::Host(host.clone())),
            EventKind::WaveStarted { wave, .. } => {
                // Recreate the status row, so that its elapsed time starts with the wave.
                self.rows.remove_row(&RowKey::Status);
                self.update_wave(wave);
            }
            EventKind::WaveFinished { wave, .. } => self.end_wave(wave),
            EventKind::BatchStarted {
                wave, host, next, ..
            }
            | EventKind::StepFinished {
                wave, host, next, ..
            } => {
                self.update_step(wave, host, next.as_deref().unwrap_or("working"));
            }
            EventKind::Transfer {
                host,
                what,
                done,
                total,
                ..
            } => {
                self.update_transfer(host, what, *done, *total);
            }
            EventKind::Waiting { wave, who, why } => {
                let key = RowKey::Waiting(wave.clone(), who.clone());
                self.waits.insert(key.clone(), event.at_ms);
                self.set_row(key, RowStyle::Spinner, who, &format!("waiting: {why}"));
            }
            EventKind::RunFinished(_) => self.clear_rows(),
            EventKind::RunStarted { .. }
            | EventKind::Planned { .. }
            | EventKind::Warning { .. }
            | EventKind::Downloads { .. }
            | EventKind::Note { .. } => {}
        }
    }

    fn begin_phase(&mut self) {
        self.clear_rows();
        self.counted = 0;
        self.set_row(RowKey::Status, RowStyle::Spinner, "", "working");
    }

    /// Increases the counter in the status row, as in `3 hosts answered`.
    fn count_up(&mut self, noun: &str, verb: &str) {
        self.counted += 1;
        let text = format!("{} {verb}", style::count_noun(self.counted, noun));
        self.set_row(RowKey::Status, RowStyle::Spinner, "", &text);
    }

    /// Shows the progress of a package's download or build, or of a backup, in its own row; removes
    /// the status row.
    fn update_package(&self, package: &str, doing: &str, done: u64, total: Option<u64>) {
        self.rows.remove_row(&RowKey::Status);
        let key = RowKey::Package(package.to_owned());
        let (row_style, size) = match total {
            Some(total) => (RowStyle::Bytes(done, total), style::format_bytes(total)),
            None if done > 0 => (RowStyle::Spinner, style::format_bytes(done)),
            None => (RowStyle::Spinner, String::new()),
        };
        self.set_row(key, row_style, package, &format!("{doing}  {size}"));
    }

    /// Shows the progress of an upload in the host's row.
    fn update_transfer(&self, host: &HostName, what: &str, done: u64, total: u64) {
        let key = RowKey::Host(host.clone());
        let text = format!("{what}  {}", style::format_bytes(total));
        let row_style = if done < total {
            RowStyle::Bytes(done, total)
        } else {
            RowStyle::Spinner
        };
        self.set_row(key, row_style, host.as_str(), &text);
    }

    /// Shows in the status row how many batches of a wave have ended, and on how many hosts it has
    /// failed.
    fn update_wave(&self, wave: &str) {
        let Some(progress) = self.formatter.progress().wave(wave) else {
            return;
        };
        let failed = match progress.failed_host_count() {
            0 => String::new(),
            failed => format!(", {failed} failed"),
        };
        let text = format!(
            "{}/{}{failed}",
            progress.ended,
            style::count_noun(progress.batches, "part")
        );
        self.set_row(RowKey::Status, RowStyle::Title, wave, &text);
    }

    /// Shows a host's last step in its row, or removes the row if its batch has ended. Whatever was
    /// waited for on that host is over.
    fn update_step(&mut self, wave: &str, host: &HostName, step: &str) {
        let key = RowKey::Host(host.clone());
        let at = format!("@{host}");
        self.remove_waits(|of, who| of == wave && (who == host.as_str() || who.ends_with(&at)));

        if self.formatter.progress().is_batch_finished(wave, host) {
            self.rows.remove_row(&key);
        } else if let Some(batch) = self.formatter.progress().batch(wave, host) {
            let text = format!("{}/{}  {step}", batch.seen, batch.steps);
            self.set_row(key, RowStyle::Spinner, host.as_str(), &text);
        }

        self.update_wave(wave);
    }

    /// Removes the status row of a finished wave, and the live rows of its hosts and waits.
    fn end_wave(&mut self, wave: &str) {
        self.remove_waits(|of, _| of == wave);
        let progress = self.formatter.progress();
        self.rows.remove_rows_if(|key| match key {
            RowKey::Status => true,
            RowKey::Host(host) => progress.batch(wave, host).is_some(),
            RowKey::Package(_) | RowKey::Waiting(..) => false,
        });
    }

    /// Removes the row of each wait for which `is_over(wave, awaited host or instance)` is true.
    fn remove_waits(&mut self, is_over: impl Fn(&str, &str) -> bool) {
        let is_finished =
            |key: &RowKey| matches!(key, RowKey::Waiting(wave, who) if is_over(wave, who));
        self.waits.retain(|key, _| !is_finished(key));
        self.rows.remove_rows_if(is_finished);
    }

    fn remove_old_waits(&mut self, now_ms: u64) {
        self.waits
            .retain(|_, at| now_ms.saturating_sub(*at) <= WAIT_EXPIRY_MS);
        let waits = &self.waits;
        self.rows
            .remove_rows_if(|key| matches!(key, RowKey::Waiting(..)) && !waits.contains_key(key));
    }

    fn clear_rows(&mut self) {
        self.waits.clear();
        self.rows.remove_rows_if(|_| true);
    }

    /// Creates or updates a live row, with its name padded, secrets masked, and control characters
    /// removed.
    fn set_row(&self, key: RowKey, style: RowStyle, name: &str, text: &str) {
        let width = if key == RowKey::Status {
            0
        } else {
            self.formatter.name_column_width()
        };
        let name = match style::remove_control_characters(name) {
            name if name.is_empty() => name,
            name => style::pad_right(&name, width) + "  ",
        };
        self.rows.set_row(
            key,
            style,
            self.output.format_text(&name),
            self.output
                .format_text(&style::remove_control_characters(text)),
        );
    }
}

impl Reporter for TerminalReporter {
    fn on_event(&mut self, event: &Event) -> OutputResult {
        let lines = self.formatter.format_event(event);
        self.remove_old_waits(event.at_ms);
        // Remove finished rows first, so that a row is never shown along with its final line.
        self.update_rows(event);
        if lines.is_empty() {
            return Ok(());
        }
        let out = &mut self.output;
        self.rows.print_above(|| out.write_lines(&lines))
    }
}
