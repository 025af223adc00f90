//! The record of a load: a JSON Lines file. An entry only counts once it is synced to disk.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The version of the record's format.
const FORMAT_VERSION: u32 = 1;
/// How long an entry waits for others, so that they share one sync (group commit).
const GROUP_COMMIT_DELAY: Duration = Duration::from_millis(20);
/// The maximum number of entries in one group commit.
const MAX_GROUP_ENTRIES: usize = 256;

/// The first line of a load's record: the parameters from which all its messages can be
/// reconstructed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadRecordHeader {
    /// The version of the load record's format.
    pub v: u32,
    /// The load's ID, which is part of each of its messages.
    pub run: String,
    /// The topic that the load writes to.
    pub topic: String,
    /// The topic's number of partitions when the load started.
    pub partitions: i32,
    /// The load's rate in messages per second.
    pub rate: u32,
    /// The size of a message in bytes.
    pub size: usize,
    /// When the load started, in milliseconds since 1970.
    pub began: u64,
}

impl LoadRecordHeader {
    /// Creates the header for `rate` messages per second of `size` bytes. Its start time is 0 until
    /// the load starts.
    #[must_use]
    pub fn new(run: String, topic: String, partitions: i32, (rate, size): (u32, usize)) -> Self {
        Self {
            v: FORMAT_VERSION,
            run,
            topic,
            partitions,
            rate,
            size,
            began: 0,
        }
    }
}

/// An event of a load. Times are in milliseconds since 1970 and never decrease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "k", rename_all = "kebab-case")]
pub enum LoadRecordEntry {
    /// A message was acknowledged.
    Ack {
        /// The message's partition.
        p: i32,
        /// The message's offset; negative if the server only confirmed that it is a duplicate.
        o: i64,
        /// The message's sequence number.
        s: u64,
        /// When the message was sent, as Unix time in milliseconds.
        sent: u64,
        /// When the message was acknowledged, as Unix time in milliseconds.
        at: u64,
    },
    /// A message was not acknowledged in time, or refused. It may be stored or not.
    Unsure {
        /// The message's partition.
        p: i32,
        /// The message's sequence number.
        s: u64,
        /// When the message was sent, as Unix time in milliseconds.
        sent: u64,
        /// When the producer gave up on the message.
        at: u64,
        /// Why the message was not acknowledged.
        why: String,
    },
    /// The concurrent consumer received a message.
    Read {
        /// The message's partition.
        p: i32,
        /// The message's offset.
        o: i64,
        /// The message's sequence number; `None` if it is not an intact message of a drill.
        s: Option<u64>,
        /// When the message was received, as Unix time in milliseconds.
        at: u64,
    },
    /// The concurrent consumer failed, for example because its offset does not exist, and starts
    /// again.
    Reset {
        /// When the consumer failed, as Unix time in milliseconds.
        at: u64,
        /// The consumer's error message.
        why: String,
    },
    /// The load ended, by itself or because it was stopped.
    End {
        /// When the producer stopped sending. Outstanding acknowledgements and the consumer were
        /// still waited for.
        at: u64,
    },
}

impl LoadRecordEntry {
    /// Returns when the event happened, in milliseconds since 1970.
    #[must_use]
    pub fn time_ms(&self) -> u64 {
        match self {
            Self::Ack { at, .. }
            | Self::Unsure { at, .. }
            | Self::Read { at, .. }
            | Self::Reset { at, .. }
            | Self::End { at } => *at,
        }
    }
}

/// The record of a load, as read from its file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoadRecord {
    /// The parameters of the load.
    pub header: LoadRecordHeader,
    /// The load's events, in order.
    pub entries: Vec<LoadRecordEntry>,
}

impl LoadRecord {
    /// Reads a load's record from its file. An incomplete last line is ignored.
    ///
    /// # Errors
    /// An I/O error; its kind is `InvalidData` for another format or an invalid line.
    pub fn read(path: &Path) -> io::Result<Self> {
        let mut file = BufReader::new(File::open(path)?);
        let mut line = String::new();
        file.read_line(&mut line)?;
        let header: LoadRecordHeader = serde_json::from_str(&line)
            .map_err(|e| line_error(1, &format!("the first line is not valid: {e}")))?;
        if header.v != FORMAT_VERSION {
            return Err(line_error(1, &format!("format {} is unknown", header.v)));
        }

        let mut entries = Vec::new();
        for number in 2.. {
            line.clear();
            if file.read_line(&mut line)? == 0 || !line.ends_with('\n') {
                break;
            }
            let entry = serde_json::from_str(&line);
            entries.push(entry.map_err(|e| line_error(number, &e.to_string()))?);
        }
        Ok(Self { header, entries })
    }

    /// Returns when the load stopped sending, in milliseconds since 1970; if it was killed, its
    /// last entry's time.
    #[must_use]
    pub fn end_ms(&self) -> u64 {
        let end = self
            .entries
            .iter()
            .rfind(|entry| matches!(entry, LoadRecordEntry::End { .. }));
        let ended = match end {
            Some(end) => Some(end.time_ms()),
            None => self.entries.iter().map(LoadRecordEntry::time_ms).max(),
        };
        ended.unwrap_or_default().max(self.header.began)
    }
}

fn line_error(line: usize, what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("line {line}: {what}"))
}

/// Counts the entries that are safely on disk, and says whether writing has failed. Shared between
/// threads.
#[derive(Debug, Clone, Default)]
pub struct LoadRecordCounters {
    /// The number of acknowledged messages whose entries are on disk.
    pub acked: Arc<AtomicU64>,
    /// The number of unacknowledged messages whose entries are on disk.
    pub unsure: Arc<AtomicU64>,
    /// Messages that the concurrent consumer received.
    pub read: Arc<AtomicU64>,
    /// Whether writing the record has failed.
    pub broken: Arc<AtomicBool>,
}

/// Creates the record file, which must not exist yet, writes the header, and flushes both to disk.
pub fn create_record_file(path: &Path, header: &LoadRecordHeader) -> io::Result<File> {
    let mut file = OpenOptions::new().write(true).create_new(true).open(path)?;
    file.write_all(&to_json_line(header)?)?;
    file.sync_all()?;

    // Sync the directory too: otherwise a power cut could lose the whole file.
    let directory = path.parent().filter(|p| !p.as_os_str().is_empty());
    File::open(directory.unwrap_or(Path::new(".")))?.sync_all()?;
    Ok(file)
}

/// Appends received entries to the record file in synced groups and updates `counters`, until all
/// senders are dropped.
///
/// # Errors
/// If the file can't be written. `counters.broken` is then set, so that the other threads notice.
pub fn write_entries(
    file: File,
    entries: &Receiver<LoadRecordEntry>,
    counters: &LoadRecordCounters,
) -> io::Result<()> {
    let written = append_groups(file, entries, counters);
    counters.broken.store(written.is_err(), Ordering::SeqCst);
    written
}

fn append_groups(
    mut file: File,
    entries: &Receiver<LoadRecordEntry>,
    counters: &LoadRecordCounters,
) -> io::Result<()> {
    while let Some(group) = next_group(entries) {
        let mut bytes = Vec::new();
        for entry in &group {
            bytes.extend(to_json_line(entry)?);
        }
        file.write_all(&bytes)?;
        file.sync_data()?;
        count_group(&group, counters);
    }
    Ok(())
}

fn to_json_line(value: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut bytes = serde_json::to_vec(value)?;
    bytes.push(b'\n');
    Ok(bytes)
}

/// Waits for an entry and collects more for up to 20 ms; `None` when all senders are dropped.
fn next_group(entries: &Receiver<LoadRecordEntry>) -> Option<Vec<LoadRecordEntry>> {
    let mut group = vec![entries.recv().ok()?];
    let until = std::time::Instant::now() + GROUP_COMMIT_DELAY;
    while group.len() < MAX_GROUP_ENTRIES {
        match entries.recv_timeout(until.saturating_duration_since(std::time::Instant::now())) {
            Ok(entry) => group.push(entry),
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => break,
        }
    }
    Some(group)
}

fn count_group(group: &[LoadRecordEntry], counters: &LoadRecordCounters) {
    for entry in group {
        let counter = match entry {
            LoadRecordEntry::Ack { .. } => &counters.acked,
            LoadRecordEntry::Unsure { .. } => &counters.unsure,
            // A damaged message has no sequence number, and does not count as read.
            LoadRecordEntry::Read { s: Some(_), .. } => &counters.read,
            _ => continue,
        };
        counter.fetch_add(1, Ordering::SeqCst);
    }
}
