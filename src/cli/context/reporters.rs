//! Starts the task that prints a run's events, and writes them to its log.

use std::path::PathBuf;

use tokio::task::JoinHandle;
use tracing::debug;

use sdtd_inventory::{FindingSeverity, LoadedInventory};
use sdtd_model::event::{EventKind, RunSummary};
use sdtd_model::event_sink::EventSink;
use sdtd_model::secret::mask_all;

use crate::cli::args::global::GlobalArgs;
use crate::report::{self, OutputFormat, OutputOptions, Reporters};

use super::inventory::OpenedInventory;
use super::unreachable::UnreachablePolicy;

/// The output side of a run. A command that contacts no host needs only this.
pub struct RunReporters {
    /// The sink for the run's events.
    pub events: EventSink,
    pub(super) reporters: JoinHandle<Reporters>,
    pub(super) screen: report::TerminalScreen,
    pub(super) id: String,
    pub(super) began: std::time::Instant,
}

impl RunReporters {
    /// Reports the summary of a run without hosts, and waits until all output is written.
    pub(crate) async fn finish_with_summary(self, mut summary: RunSummary) {
        summary.took_ms = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.events.emit(EventKind::RunFinished(summary));
        drop(self.events);
        if let Err(error) = self.reporters.await {
            debug!(%error, "the reporters have failed");
        }
    }
}

/// Starts a run's output and log, and emits the start event and the inventory's warnings.
/// With [`UnreachablePolicy::Ignore`] the run writes no log.
pub fn start_reporting(
    global: &GlobalArgs,
    opened: &OpenedInventory,
    command: &str,
    unreachable_policy: UnreachablePolicy,
) -> RunReporters {
    let began = std::time::Instant::now();
    let time = sdtd_model::unix_time_seconds();
    let id = format!("{time:010}-{}", std::process::id());

    let logs = (unreachable_policy != UnreachablePolicy::Ignore).then(|| opened.dirs.state.clone());
    let loaded = &opened.loaded;
    let (events, reporters, screen) = start_reporters(global, logs, loaded);

    events.emit(EventKind::RunStarted {
        command: command.to_owned(),
        arguments: list_arguments(),
        cluster: loaded.cluster.name.to_string(),
        run: id.clone(),
        time,
        version: env!("CARGO_PKG_VERSION").to_owned(),
    });
    for warning in loaded.warnings.to_problems(FindingSeverity::Warning) {
        events.emit_warning(warning);
    }

    RunReporters {
        events,
        reporters,
        screen,
        id,
        began,
    }
}

/// Starts the task that prints events, and logs them below `logs`.
fn start_reporters(
    global: &GlobalArgs,
    logs: Option<PathBuf>,
    loaded: &LoadedInventory,
) -> (EventSink, JoinHandle<Reporters>, report::TerminalScreen) {
    let cluster = loaded.cluster.name.to_string();
    let options = OutputOptions {
        format: if global.json {
            OutputFormat::Json
        } else {
            OutputFormat::Auto
        },
        level: global.verbosity(),
        state: logs.map(|logs| logs.join(&cluster)),
    };
    let reporters = Reporters::new(&options);
    let screen = reporters.terminal_screen();
    let (events, receiver) = sdtd_model::event_sink::event_channel();
    let reporters = report::report_events(receiver, reporters);
    (events, reporters, screen)
}

/// Returns this process's arguments, without what looks like a secret. The reporters mask the known
/// secrets.
fn list_arguments() -> Vec<String> {
    let arguments = std::env::args_os().skip(1);
    arguments
        .map(|word| mask_all(&word.to_string_lossy()))
        .collect()
}
