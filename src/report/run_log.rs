//! A run's log: its events as JSON lines, on disk while it runs, so that `kill -9` loses at most
//! one line. The run holds a lock on the file, which tells a running run from a killed one.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use sdtd_model::event::{Event, EventKind};

use super::output::OutputResult;
use super::{Reporter, SecretMask};

/// The minimum time between two logged progress events of a transfer.
const MIN_PROGRESS_INTERVAL_MS: u64 = 1000;

/// Why the log of a run can't be read: the file is unreadable, or one of its lines is not an event.
#[derive(Debug, thiserror::Error)]
pub enum RunLogError {
    /// The file could not be read.
    #[error("cannot read the run's log {path}", path = path.display())]
    Read {
        /// The log's path.
        path: PathBuf,
        /// The I/O error from reading the run log.
        #[source]
        source: io::Error,
    },
    /// A line in the middle is not an event that this version knows.
    #[error("line {line} of {path} is not an event", path = path.display())]
    Line {
        /// The log's path.
        path: PathBuf,
        /// The number of the run log's invalid line, counted from 1.
        line: usize,
        /// The error from parsing the line as a JSON event.
        #[source]
        source: serde_json::Error,
    },
}

/// Writes the events of a run to its log, `<state>/runs/<run-id>.jsonl`.
#[derive(Debug)]
pub struct RunLog {
    state: PathBuf,
    secrets: SecretMask,
    file: Option<(PathBuf, File)>,
    /// Events that are buffered until `RunStarted`, whose run ID names the file.
    early: Vec<Event>,
    /// When the progress of each transfer was last logged, in milliseconds of the run.
    last_progress_ms: BTreeMap<String, u64>,
}

impl RunLog {
    /// Creates the reporter for a log below the folder `state`. The file is only created when the
    /// run starts.
    #[must_use]
    pub fn new(state: impl Into<PathBuf>, secrets: SecretMask) -> Self {
        Self {
            state: state.into(),
            secrets,
            file: None,
            early: Vec::new(),
            last_progress_ms: BTreeMap::new(),
        }
    }

    /// Returns `<state>/runs/<run>.jsonl`, with unsafe characters of the ID replaced by `_`.
    #[must_use]
    pub fn path_of_run(state: &Path, run: &str) -> PathBuf {
        let is_safe_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        let name: String = run
            .chars()
            .map(|c| if is_safe_char(c) { c } else { '_' })
            .collect();
        state.join("runs").join(name + ".jsonl")
    }

    fn open_file(&mut self, run: &str) -> io::Result<()> {
        let path = Self::path_of_run(&self.state, run);
        if let Some(dir) = path.parent() {
            fs::create_dir_all(dir).map_err(|error| error_with_path(dir, &error))?;
        }

        // Mode 0600: other users of this machine must not read plans and service logs.
        let mut options = OpenOptions::new();
        let opened = options.create(true).append(true).mode(0o600).open(&path);
        let file = opened.map_err(|error| error_with_path(&path, &error))?;
        // Without locks, the run only seems killed until it ends.
        if let Err(error) = file.lock() {
            tracing::debug!(%error, "could not lock the run's log");
        }
        self.file = Some((path, file));
        Ok(())
    }

    fn write_event(&mut self, event: &Event) -> io::Result<()> {
        let line = self.secrets.event_to_json(event)? + "\n";
        // One unbuffered write per line, so that the line survives if this process is killed.
        match &mut self.file {
            Some((path, file)) => file
                .write_all(line.as_bytes())
                .map_err(|error| error_with_path(path, &error)),
            None => Ok(()),
        }
    }

    /// Whether an unfinished transfer's progress was logged a moment ago. If not, notes the time.
    fn is_too_frequent(&mut self, event: &Event) -> bool {
        let (key, ended) = match &event.kind {
            EventKind::Transfer {
                host, done, total, ..
            } => (format!("h {host}"), done >= total),
            EventKind::Package {
                package,
                done,
                total,
                ..
            } => (
                format!("p {package}"),
                total.is_some_and(|total| *done >= total),
            ),
            _ => return false,
        };

        let logged = self.last_progress_ms.get(&key);
        if !ended
            && logged.is_some_and(|at| event.at_ms.saturating_sub(*at) < MIN_PROGRESS_INTERVAL_MS)
        {
            return true;
        }
        self.last_progress_ms.insert(key, event.at_ms);
        false
    }
}

fn error_with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

impl Reporter for RunLog {
    fn on_event(&mut self, event: &Event) -> OutputResult {
        if self.is_too_frequent(event) {
            return Ok(());
        }
        match (&event.kind, self.file.is_some()) {
            (EventKind::RunStarted { run, .. }, false) => {
                self.open_file(run)?;
                self.write_event(event)?;
                let early = std::mem::take(&mut self.early);
                Ok(early.iter().try_for_each(|event| self.write_event(event))?)
            }
            (_, true) => Ok(self.write_event(event)?),
            (_, false) => {
                self.early.push(event.clone());
                Ok(())
            }
        }
    }
}

/// Reads all events of a log. An incomplete last line is ignored.
///
/// # Errors
/// When the file cannot be read, or a whole line of it is not an event.
pub fn read_log(path: &Path) -> Result<Vec<Event>, RunLogError> {
    let bytes = fs::read(path).map_err(|source| RunLogError::Read {
        path: path.to_owned(),
        source,
    })?;
    let mut events = Vec::new();
    for (index, line) in bytes.split_inclusive(|byte| *byte == b'\n').enumerate() {
        let torn = !line.ends_with(b"\n");
        match serde_json::from_slice(line) {
            Ok(event) => events.push(event),
            Err(_) if torn || line.trim_ascii().is_empty() => {}
            Err(source) => {
                let (path, line) = (path.to_owned(), index + 1);
                return Err(RunLogError::Line { path, line, source });
            }
        }
    }
    Ok(events)
}

/// Whether a run still writes to this log.
pub(super) fn is_being_written(path: &Path) -> bool {
    File::open(path)
        .is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Lists the logs of runs, `<state>/runs/*.jsonl`, oldest first; none if the folder does not exist.
///
/// # Errors
/// When the directory is there and cannot be read.
pub fn list_logs(state: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(state.join("runs")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        other => other?,
    };
    let mut paths = Vec::new();
    for entry in entries {
        let path = entry?.path();
        if path
            .extension()
            .is_some_and(|extension| extension == "jsonl")
        {
            paths.push(path);
        }
    }
    paths.sort();
    Ok(paths)
}

/// Passes the events of an earlier run to a reporter, without waiting between them.
///
/// # Errors
/// When the reporter cannot write.
pub fn replay(events: &[Event], reporter: &mut dyn Reporter) -> OutputResult {
    events.iter().try_for_each(|event| reporter.on_event(event))
}
