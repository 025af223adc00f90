//! From events to people, programs and files: the only place that prints.
//!
//! ```text
//! EventSink ─ channel ─▶ report_events ─▶ Reporters ┬▶ TerminalReporter | PlainReporter | JsonReporter
//!                                                   ├▶ RunLog (<state>/runs/<run>.jsonl)
//! tracing::debug! in all crates ────────────────────┴▶ debug log (<run>.debug.log; SDTD_LOG)
//! ```
//! An old run is shown again by `replay(&read_log(path)?, …)`. Commands that print a document and
//! no events write it through [`Output`]. Nothing here asks, decides or talks to a host.

mod ask;
pub mod bench_text;
pub mod cluster_tables;
pub mod connector_table;
mod debug_log;
mod debug_log_file;
mod drive;
mod encoding;
mod error_text;
mod event_formatter;
pub mod job_table;
mod json;
mod lines;
mod message_printer;
pub mod notification;
mod output;
mod passthrough;
mod past_run;
mod plain;
mod progress;
mod reporters;
mod run_log;
mod secret_mask;
mod status_line;
mod status_report;
mod style;
mod summary;
mod table;
mod terminal;
#[cfg(test)]
mod tests;
mod timing;
pub mod top_screen;
mod top_view;
mod wrap;

pub use ask::{
    ANSWERS_VARIABLE, Question, ask_line, ask_secret, ask_until_valid, ask_yes, can_ask,
    can_ask_secret, can_confirm, is_answered_by_program, print_failure, print_note,
};
pub use debug_log::{FILTER_VARIABLE, start_debug_log};
pub use debug_log_file::debug_log_path;
pub use drive::report_events;
pub use encoding::{adopt_colors, escape_control_characters, remove_control_characters};
pub use error_text::{error_explanation, error_reference};
pub use event_formatter::Verbosity;
pub use json::JsonReporter;
pub use message_printer::{MessagePrinter, PrinterOptions};
pub use output::{
    CapturedOutput, Output, OutputError, OutputResult, standard_output, wait_for_closed_pipe,
};
pub use passthrough::{RawMode, StandardStreams, TerminalFilter};
pub use past_run::{PastRun, RunState, summarize_run};
pub use plain::PlainReporter;
pub use reporters::{OutputFormat, OutputOptions, Reporters};
pub use run_log::{RunLog, RunLogError, list_logs, read_log, replay};
pub use secret_mask::{SecretMask, hide_secrets};
pub use status_line::StatusLine;
pub use status_report::{FindingRow, StatusReport};
pub use style::{StatusMark, count_noun, format_bytes, format_duration};
pub use summary::address_lines;
pub use table::format_table;
pub use terminal::{TerminalReporter, TerminalScreen};
pub use timing::{PhaseTiming, phase_timings, timing_lines};
pub use top_view::format_all_views;

use sdtd_model::event::Event;

/// An output for the events of a run, such as the terminal or a log file.
pub trait Reporter {
    /// Writes what this output shows for an event.
    ///
    /// # Errors
    /// When it cannot be written.
    fn on_event(&mut self, event: &Event) -> OutputResult;
}
