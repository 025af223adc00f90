//! Passes the events of a run to all its reporters.

use std::path::PathBuf;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Event, EventKind, Problem, SCHEMA_VERSION};

use super::debug_log::{DebugLogReporter, is_debug_log_on_terminal};
use super::output::OutputResult;
use super::{
    JsonReporter, Output, PlainReporter, Reporter, RunLog, SecretMask, TerminalReporter,
    TerminalScreen, Verbosity,
};

/// The format of standard output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OutputFormat {
    /// Live on a terminal, plain lines elsewhere.
    #[default]
    Auto,
    /// Each event is printed as one JSON object.
    Json,
}

/// The options for a run's output.
#[derive(Debug, Clone, Default)]
pub struct OutputOptions {
    /// The format of standard output.
    pub format: OutputFormat,
    /// The verbosity of standard output; ignored by [`OutputFormat::Json`].
    pub level: Verbosity,
    /// The folder for logs of runs; `None` writes no log.
    pub state: Option<PathBuf>,
}

/// A boxed reporter of any kind, such as the one for the terminal or for the run's log.
type OutputSink = Box<dyn Reporter + Send>;

/// Passes every event to the reporter for standard output and to the run's log.
///
/// A reporter that cannot write is dropped with a warning to the others, so that a full disk ends
/// the log but not the deploy.
#[derive(Default)]
pub struct Reporters {
    sinks: Vec<OutputSink>,
    screen: TerminalScreen,
}

impl std::fmt::Debug for Reporters {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reporters")
            .field("sinks", &self.sinks.len())
            .finish_non_exhaustive()
    }
}

impl Reporters {
    /// Creates the reporter for standard output and, if there is a state folder, the one for the
    /// run's log.
    #[must_use]
    pub fn new(options: &OutputOptions) -> Self {
        let out = Output::stdout();
        let mut screen = TerminalScreen::default();
        let mut sinks: Vec<OutputSink> = Vec::new();
        let can_redraw = Output::is_terminal() && !is_debug_log_on_terminal();
        match options.format {
            OutputFormat::Json => sinks.push(Box::new(JsonReporter::new(out))),
            OutputFormat::Auto if can_redraw && options.level > Verbosity::Quiet => {
                let terminal = TerminalReporter::new(out, options.level);
                screen = terminal.terminal_screen();
                sinks.push(Box::new(terminal));
            }
            OutputFormat::Auto => sinks.push(Box::new(PlainReporter::new(out, options.level))),
        }
        if let Some(state) = &options.state {
            sinks.push(Box::new(RunLog::new(state, SecretMask::default())));
        }
        sinks.push(Box::new(DebugLogReporter::new(options.state.clone())));
        Self { sinks, screen }
    }

    /// Combines any reporters, for tests.
    #[must_use]
    pub fn from_reporters(sinks: Vec<Box<dyn Reporter + Send>>) -> Self {
        Self {
            sinks,
            screen: TerminalScreen::default(),
        }
    }

    /// Returns a handle that hides live output while something else uses the terminal, such as a
    /// question.
    #[must_use]
    pub fn terminal_screen(&self) -> TerminalScreen {
        self.screen.clone()
    }

    /// Passes an event to all reporters. Drops those that fail, and returns the last error.
    fn report_to_all(&mut self, event: &Event) -> OutputResult {
        let mut result = Ok(());
        self.sinks.retain_mut(|sink| match sink.on_event(event) {
            Ok(()) => true,
            Err(error) => {
                result = Err(error);
                false
            }
        });
        result
    }
}

impl Reporter for Reporters {
    /// Passes an event to all reporters. If one fails, drops it, warns the others, and returns its
    /// error.
    fn on_event(&mut self, event: &Event) -> OutputResult {
        let result = self.report_to_all(event);
        if let Err(error) = &result {
            let text = format!("output of this run can't be written any more: {error}");
            let help = "free disk space or check the permissions; the run continues";
            let problem = Problem::new(ErrorCode::OutputFailed, text).with_help(help);
            let kind = EventKind::warning(problem);
            // A reporter that fails on this warning is dropped too, without another warning.
            let _ = self.report_to_all(&Event {
                v: SCHEMA_VERSION,
                at_ms: event.at_ms,
                kind,
            });
        }
        result
    }
}
