//! Plain lines for pipes, files and continuous integration: append-only, without redrawing.

use sdtd_model::event::Event;

use super::event_formatter::{EventFormatter, OutputLayout};
use super::output::OutputResult;
use super::{Output, Reporter, Verbosity};

/// Writes the events of a run as plain lines, for pipes and files.
#[derive(Debug)]
pub struct PlainReporter {
    formatter: EventFormatter,
    output: Output,
}

impl PlainReporter {
    /// Creates a reporter that writes events to `output` as plain lines, at this verbosity.
    #[must_use]
    pub fn new(output: Output, level: Verbosity) -> Self {
        Self {
            formatter: EventFormatter::new(level, OutputLayout::Lines),
            output,
        }
    }
}

impl Reporter for PlainReporter {
    fn on_event(&mut self, event: &Event) -> OutputResult {
        let lines = self.formatter.format_event(event);
        self.output.write_lines(&lines)
    }
}
