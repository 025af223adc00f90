//! Events for programs: one JSON object a line, nothing else on standard output.

use std::io;

use sdtd_model::event::Event;

use super::output::OutputResult;
use super::{Output, Reporter};

/// Writes each event as a line of JSON.
#[derive(Debug)]
pub struct JsonReporter {
    output: Output,
}

impl JsonReporter {
    /// Creates a reporter for this output.
    #[must_use]
    pub fn new(output: Output) -> Self {
        Self { output }
    }
}

impl Reporter for JsonReporter {
    fn on_event(&mut self, event: &Event) -> OutputResult {
        let line = self
            .output
            .secret_mask()
            .event_to_json(event)
            .map_err(io::Error::from)?;
        self.output.write_unmasked_json(&line)
    }
}
