//! The debug log: what all crates report through `tracing`.
//!
//! 1. A run that has a log also has a debug log, at the level `debug`. A failure that happened once
//!    can be explained without making it happen again.
//! 2. `SDTD_LOG` shows it on standard error too, for every command.
//! 3. Known secrets are masked, as in all output. That is only the last barrier: the secrets on the
//!    hosts are unknown until the facts are read. So nobody logs payloads. A line should not be
//!    shortened before it comes here either, since half a secret would not be recognized.
//! 4. Nothing grows without bound, and a debug log that can't be written never ends a run.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};

use regex_lite::{Captures, Regex};
use tracing::debug;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::prelude::*;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Event, EventKind, Problem};
use sdtd_model::secret::SECRET_MASK;

use super::Reporter;
use super::debug_log_file::{DebugLogFile, debug_log_path, remove_old_debug_logs};
use super::output::OutputResult;
use super::run_log::RunLog;
use super::secret_mask::SecretMask;
use super::style::remove_control_characters;

/// The environment variable that says what is shown on standard error.
pub const FILTER_VARIABLE: &str = "SDTD_LOG";
/// How the names of our crates begin. Libraries are left out: they don't know what is secret.
const OUR_CRATES: &str = "sdtd";
/// A log entry is truncated to this many bytes.
const MAX_ENTRY_BYTES: usize = 16 << 10;
/// The maximum size of the entries that are buffered in memory until a run begins.
const MAX_BACKLOG_BYTES: usize = 256 << 10;

static IS_ON_TERMINAL: AtomicBool = AtomicBool::new(false);
static RUN_FILES: Mutex<RunFiles> = Mutex::new(RunFiles::new());

/// Starts the debug log of this process.
///
/// # Errors
/// [`ErrorCode::InvalidArgument`] if `SDTD_LOG` is not a filter.
pub fn start_debug_log() -> Result<(), Problem> {
    let filter = std::env::var_os(FILTER_VARIABLE).unwrap_or_default();
    let shown = if filter.is_empty() {
        None
    } else {
        let filter = parse_filter(&filter.to_string_lossy())?;
        IS_ON_TERMINAL.store(io::stderr().is_terminal(), Ordering::Relaxed);
        StderrWriter::open().map(|writer| {
            tracing_subscriber::fmt::layer()
                .with_writer(Arc::new(writer))
                .with_filter(filter)
        })
    };

    let kept = tracing_subscriber::fmt::layer()
        .with_writer(|| RunFilesWriter)
        .with_filter(Targets::new().with_target(OUR_CRATES, LevelFilter::DEBUG));

    // This only fails if the process has a subscriber already, which then stays.
    let subscriber = tracing_subscriber::registry().with(kept).with(shown);
    let _ = tracing::subscriber::set_global_default(subscriber);
    Ok(())
}

/// Whether the debug log scrolls through the terminal, where it would tear rows that are redrawn.
pub(super) fn is_debug_log_on_terminal() -> bool {
    IS_ON_TERMINAL.load(Ordering::Relaxed)
}

/// Parses a filter such as `debug` or `debug,sdtd_host=trace`.
///
/// The parser of [`Targets`] takes any unknown word for a crate, so that a typo would show nothing.
fn parse_filter(text: &str) -> Result<Targets, Problem> {
    let mut filter = Targets::new();
    for part in text.split(',').map(str::trim) {
        let (target, level) = part.split_once('=').unwrap_or((OUR_CRATES, part));
        let level = match level.to_ascii_lowercase().as_str() {
            "off" => LevelFilter::OFF,
            "debug" => LevelFilter::DEBUG,
            "trace" => LevelFilter::TRACE,
            _ => return Err(invalid_filter(part)),
        };
        if !target.starts_with(OUR_CRATES) {
            return Err(invalid_filter(part));
        }
        filter = filter.with_target(target.replace('-', "_"), level);
    }
    Ok(filter)
}

fn invalid_filter(part: &str) -> Problem {
    let cause = format!("{FILTER_VARIABLE} has `{part}`, which is not a level or PART=LEVEL");
    let help = "write `debug`, `trace` or `off`, for all of sdtd or for a part of it: \
                `SDTD_LOG=debug,sdtd_host=trace`";
    Problem::new(ErrorCode::InvalidArgument, cause).with_help(help)
}

/// Masks and shortens an entry. Its further lines are indented, so that nothing that a host prints
/// looks like an entry.
fn prepare_entry(raw: &str) -> String {
    let lines: Vec<String> = raw.lines().map(remove_control_characters).collect();
    let mut entry = mask_urls(&SecretMask::default().mask_text(&lines.join("\n    ")));

    if entry.len() > MAX_ENTRY_BYTES {
        entry.truncate(entry.floor_char_boundary(MAX_ENTRY_BYTES));
        entry.push('…');
    }
    entry + "\n"
}

/// Masks the userinfo and the query of each URL. A package's URL may contain a token that the
/// secret mask does not know.
fn mask_urls(text: &str) -> String {
    static URL: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"(https?://)([^\s/@]+@)?([^\s?"]*)(\?[^\s"]*)?"#).expect("a valid pattern")
    });
    let masked = URL.replace_all(text, |url: &Captures<'_>| {
        let login = url
            .get(2)
            .map_or(String::new(), |_| format!("{SECRET_MASK}@"));
        let query = url
            .get(4)
            .map_or(String::new(), |_| format!("?{SECRET_MASK}"));
        format!("{}{login}{}{query}", &url[1], &url[3])
    });
    masked.into_owned()
}

/// Writes entries to standard error. The subscriber passes each entry in one call.
///
/// It has a descriptor of its own. An open question holds the lock of [`io::stderr`], and the task
/// that renews the cluster's lock must not wait for the answer.
struct StderrWriter(File);

impl StderrWriter {
    fn open() -> Option<Self> {
        let descriptor = io::stderr().as_fd().try_clone_to_owned().ok()?;
        Some(Self(descriptor.into()))
    }
}

impl Write for &StderrWriter {
    fn write(&mut self, raw: &[u8]) -> io::Result<usize> {
        let entry = prepare_entry(&String::from_utf8_lossy(raw));
        // If this can't be written, there is nowhere to report that.
        let _ = (&self.0).write_all(entry.as_bytes());
        Ok(raw.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes entries to [`RUN_FILES`]. The subscriber passes each entry in one call.
struct RunFilesWriter;

impl Write for RunFilesWriter {
    fn write(&mut self, raw: &[u8]) -> io::Result<usize> {
        lock_run_files().write_entry(&String::from_utf8_lossy(raw));
        Ok(raw.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The debug logs of the runs that go on in this process.
struct RunFiles {
    open: Vec<DebugLogFile>,
    /// The latest entries from while no file was open, such as those on reading the inventory. They
    /// are masked when they are written, since more secrets are known by then.
    backlog: VecDeque<String>,
    backlog_bytes: usize,
}

/// Nothing may be logged while this lock is held: the entry would wait for it forever.
fn lock_run_files() -> MutexGuard<'static, RunFiles> {
    RUN_FILES.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RunFiles {
    const fn new() -> Self {
        Self {
            open: Vec::new(),
            backlog: VecDeque::new(),
            backlog_bytes: 0,
        }
    }

    fn add_file(&mut self, file: DebugLogFile) {
        self.open.push(file);

        self.backlog_bytes = 0;
        for raw in std::mem::take(&mut self.backlog) {
            self.write_entry(&raw);
        }
    }

    fn write_entry(&mut self, raw: &str) {
        if self.open.is_empty() {
            self.add_to_backlog(raw);
            return;
        }

        // A file that fails is given up. The run's log is on the same disk, and warns the user.
        let entry = prepare_entry(raw);
        self.open.retain_mut(|file| file.append(&entry).is_ok());
    }

    fn add_to_backlog(&mut self, raw: &str) {
        self.backlog.push_back(raw.to_owned());
        self.backlog_bytes += raw.len();

        while self.backlog_bytes > MAX_BACKLOG_BYTES
            && let Some(oldest) = self.backlog.pop_front()
        {
            self.backlog_bytes -= oldest.len();
        }
    }
}

/// Keeps a run's debug log open from the run's first event until this is dropped. It adds the
/// events to it, so that the file tells the whole story by itself.
pub(super) struct DebugLogReporter {
    /// The cluster's state folder; `None` for a run without a log.
    state: Option<PathBuf>,
    opened: Option<PathBuf>,
}

impl DebugLogReporter {
    pub(super) fn new(state: Option<PathBuf>) -> Self {
        Self {
            state,
            opened: None,
        }
    }

    fn open_file(&mut self, run: &str) -> io::Result<()> {
        let Some(state) = &self.state else {
            return Ok(());
        };
        let path = debug_log_path(&RunLog::path_of_run(state, run));
        let file = DebugLogFile::open(&path)?;
        lock_run_files().add_file(file);

        remove_old_debug_logs(self.opened.insert(path))
    }
}

impl Reporter for DebugLogReporter {
    fn on_event(&mut self, event: &Event) -> OutputResult {
        if let EventKind::RunStarted { run, .. } = &event.kind
            && let Err(error) = self.open_file(run)
        {
            debug!(%error, "could not open the debug log, or remove old ones");
        }

        if is_worth_logging(&event.kind) {
            let json = SecretMask::default()
                .event_to_json(event)
                .map_err(io::Error::from)?;
            debug!(target: "sdtd::event", "{json}");
        }
        Ok(())
    }
}

impl Drop for DebugLogReporter {
    /// `sdtd watch` keeps logging after each run, which would evict that run's entries.
    fn drop(&mut self) {
        if let Some(path) = &self.opened {
            lock_run_files().open.retain(|file| file.path() != path);
        }
    }
}

fn is_worth_logging(event: &EventKind) -> bool {
    match event {
        // A plan's text has the contents of files.
        EventKind::Planned { .. } => false,
        // Progress comes many times a second.
        EventKind::Transfer { .. }
        | EventKind::Package { .. }
        | EventKind::BackupProgress { .. } => false,
        // The entry of each script lists its steps.
        EventKind::BatchStarted { .. } => false,
        EventKind::StepFinished { outcome, .. } => outcome.is_failed(),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;
    use crate::report::secret_mask::hide_secrets;

    #[test]
    fn a_filter_selects_parts_of_sdtd_and_no_library() {
        let filter = parse_filter("debug, sdtd-host=trace,sdtd_plan=off").unwrap();

        assert!(filter.would_enable("sdtd_run::exec", &Level::DEBUG));
        assert!(!filter.would_enable("sdtd_run::exec", &Level::TRACE));
        assert!(filter.would_enable("sdtd_host::lock", &Level::TRACE));
        assert!(!filter.would_enable("sdtd_plan::planner", &Level::DEBUG));
        assert!(!filter.would_enable("hyper_util", &Level::DEBUG));
    }

    #[test]
    fn the_login_and_the_query_of_a_url_are_masked() {
        let entry = prepare_entry("archive https://me:t0ken@files.local/a.tgz?key=t0ken failed");
        assert_eq!(
            entry,
            "archive https://••••@files.local/a.tgz?•••• failed\n"
        );
    }

    #[test]
    fn filter_with_unknown_level_or_target_is_rejected() {
        for text in ["degub", "1", "sdtd_host", "host=debug", "debug,"] {
            assert!(parse_filter(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_secret_is_masked_before_its_entry_is_cut() {
        hide_secrets(vec!["planted-at-the-cut".to_owned()]);
        let raw = "x".repeat(MAX_ENTRY_BYTES - 10) + "planted-at-the-cut, and more\n";

        let entry = prepare_entry(&raw);

        assert!(entry.ends_with("…\n") && !entry.contains("planted"));
    }

    #[test]
    fn debug_escaped_secret_is_masked() {
        let secret = "planted\"with\u{200b}escapes";
        hide_secrets(vec![secret.to_owned()]);

        let entry = prepare_entry(&format!("value={secret:?}\nsecond line\n"));

        assert_eq!(entry, "value=\"••••\"\n    second line\n");
    }

    #[test]
    fn backlog_is_capped_and_masked_when_a_run_begins() {
        let mut files = RunFiles::new();
        for number in 0..MAX_BACKLOG_BYTES / 100 {
            files.write_entry(&format!("{number:200}\n"));
        }
        files.write_entry("planted-before-it-was-known\n");
        hide_secrets(vec!["planted-before-it-was-known".to_owned()]);

        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("1.debug.log");
        files.add_file(DebugLogFile::open(&path).unwrap());

        let text = std::fs::read_to_string(path).unwrap();
        assert!(text.len() <= MAX_BACKLOG_BYTES && text.ends_with("\n••••\n"));
    }
}
