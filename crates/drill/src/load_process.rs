//! Runs a drill's load as a child process, and reads its record while it grows.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::process::Child;
use tokio::time::timeout;
use tracing::debug;

use sdtd_driver::drill::record::{LoadRecordEntry, LoadRecordHeader};
use sdtd_model::Deadline;
use sdtd_model::StopSignal;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use super::drill_context::has_time_after;
use super::self_invocation::{SelfInvocation, last_output};

/// Messages per second, over all partitions.
const MESSAGES_PER_SECOND: &str = "200";
const PARTITIONS: &str = "6";
/// The number of partitions for drills that move replicas.
const MOVE_PARTITIONS: &str = "12";
/// The message size for drills that move replicas.
const MOVE_MESSAGE_BYTES: &str = "5000";
/// How long to wait for the required acknowledgements.
const ACK_TIMEOUT: Duration = Duration::from_secs(150);
/// How long a load may take to stop, since it waits for outstanding acknowledgements.
const STOP_TIMEOUT: Duration = Duration::from_secs(200);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// What has been read so far of a load's growing record.
#[derive(Debug, Default)]
pub struct LoadRecordTail {
    /// The offset of the first line that is not read yet.
    offset: u64,
    /// The number of partitions; 0 until the header is read.
    partitions: i32,
    /// The partition and the time of each acknowledgement.
    acks: Vec<(i32, u64)>,
}

impl LoadRecordTail {
    /// Collects the acknowledgements added to the record since the last call; skips bad lines and a
    /// missing file.
    pub fn read_new_entries(&mut self, record: &Path) -> std::io::Result<()> {
        let mut file = match File::open(record) {
            // The load creates the record only once it has started.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
            other => other?,
        };
        file.seek(SeekFrom::Start(self.offset))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;

        // The load may be in the middle of a line.
        let complete_lines = bytes
            .iter()
            .rposition(|b| *b == b'\n')
            .map_or(0, |at| at + 1);
        for line in bytes[..complete_lines].split(|b| *b == b'\n') {
            if self.partitions > 0 {
                if let Ok(LoadRecordEntry::Ack { p, at, .. }) = serde_json::from_slice(line) {
                    self.acks.push((p, at));
                }
            } else if let Ok(header) = serde_json::from_slice::<LoadRecordHeader>(line) {
                self.partitions = header.partitions;
            }
        }
        self.offset += u64::try_from(complete_lines).unwrap_or_default();
        Ok(())
    }

    /// Counts each partition's acknowledgements since `since_ms` that were read so far, and returns
    /// the lowest count.
    pub fn acknowledged_since(&self, since_ms: u64) -> u64 {
        let count_acknowledged = |p: i32| {
            let is_recent_in_partition = |ack: &&(i32, u64)| ack.0 == p && ack.1 >= since_ms;
            self.acks.iter().filter(is_recent_in_partition).count()
        };
        let min_acks = (0..self.partitions).map(count_acknowledged).min();
        u64::try_from(min_acks.unwrap_or_default()).unwrap_or_default()
    }

    /// Returns the longest gap between two acknowledgements on any partition, of gaps that end from
    /// `since_ms` on. `None` if there is no such gap.
    pub fn longest_pause_ms(&self, since_ms: u64) -> Option<u64> {
        let longest_pause_of = |p: i32| {
            let acks = self.acks.iter().filter(move |ack| ack.0 == p);
            let mut times: Vec<u64> = acks.map(|ack| ack.1).collect();
            times.sort_unstable();
            let gaps = times.windows(2).filter(|pair| pair[1] >= since_ms);
            gaps.map(|pair| pair[1] - pair[0]).max()
        };
        (0..self.partitions).filter_map(longest_pause_of).max()
    }
}

/// The topic that a load creates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoadTopicKind {
    /// Six partitions, with settings that allow no loss.
    Usual,
    /// One partition that can lose acknowledged messages.
    Loses,
    /// Many partitions with this number of replicas, and large messages, so that moving them takes
    /// a moment.
    Replicated(usize),
}

impl LoadTopicKind {
    /// Returns the arguments of `sdtd drill load` for this kind of topic, after `--partitions`.
    fn arguments(self) -> Vec<String> {
        match self {
            Self::Usual => [PARTITIONS].map(str::to_owned).into(),
            Self::Loses => ["1", "--may-lose"].map(str::to_owned).into(),
            Self::Replicated(copies) => {
                let copies = copies.to_string();
                let options = [
                    MOVE_PARTITIONS,
                    "--size",
                    MOVE_MESSAGE_BYTES,
                    "--replication",
                    &copies,
                ];
                options.map(str::to_owned).into()
            }
        }
    }
}

/// A running `sdtd drill load`, which writes test messages.
pub struct LoadProcess {
    child: Child,
    record: PathBuf,
    output_file: PathBuf,
    tail: LoadRecordTail,
}

impl LoadProcess {
    /// Starts a load that writes to `topic`, and logs its messages in `record`.
    pub fn start(
        self_invocation: &SelfInvocation,
        topic: &str,
        record: &Path,
        kind: LoadTopicKind,
    ) -> Result<Self, Problem> {
        let output_file = record.with_extension("output");
        let fixed = [
            "drill",
            "load",
            "--rate",
            MESSAGES_PER_SECOND,
            "--partitions",
        ]
        .map(str::to_owned);
        let all = fixed.into_iter().chain(kind.arguments());
        let mut arguments: Vec<std::ffi::OsString> = all.map(Into::into).collect();
        arguments.extend(["--topic".into(), topic.into(), "--record".into()]);
        arguments.extend([record.into(), self_invocation.inventory.clone().into()]);
        Ok(Self {
            child: self_invocation.spawn(&arguments, &output_file)?,
            record: record.to_owned(),
            output_file,
            tail: LoadRecordTail::default(),
        })
    }

    /// Reads the record's new entries, and returns the fewest acknowledgements that a partition has
    /// since `since_ms`. Fails if the load has ended.
    pub fn acknowledged_since(&mut self, since_ms: u64) -> Result<u64, Problem> {
        let place = self.record.display().to_string();
        let read = self.tail.read_new_entries(&self.record);
        read.map_err(|e| Problem::new(ErrorCode::LocalFileFailed, format!("{place}: {e}")))?;
        if let Ok(Some(status)) = self.child.try_wait() {
            let cause = format!(
                "the load ended too early ({status}): {}",
                last_output(&self.output_file)
            );
            return Err(Problem::new(ErrorCode::DrillLoadFailed, cause));
        }
        Ok(self.tail.acknowledged_since(since_ms))
    }

    /// Waits until each partition has acknowledged `min_acks` messages since a time.
    ///
    /// # Errors
    /// `DrillLoadFailed` if the load has ended, or after [`ACK_TIMEOUT`]; or `Interrupted`.
    pub async fn wait_for_acknowledgements(
        &mut self,
        since_ms: u64,
        min_acks: u64,
        stop: &StopSignal,
    ) -> Result<(), Problem> {
        let deadline = Deadline::after(ACK_TIMEOUT).or_until(stop);
        loop {
            let acked = self.acknowledged_since(since_ms)?;
            if acked >= min_acks {
                return Ok(());
            }
            if !has_time_after(&deadline, POLL_INTERVAL).await? {
                let seconds = ACK_TIMEOUT.as_secs();
                let cause = format!(
                    "writes do not continue: within {seconds} s a partition acknowledged {acked} \
                     messages, and {min_acks} are needed"
                );
                return Err(Problem::new(ErrorCode::DrillLoadFailed, cause));
            }
        }
    }

    /// Returns the longest gap between two acknowledgements on any partition, of gaps that end from
    /// `since_ms` on. `None` if there is no such gap in the part of the record read so far.
    pub fn longest_pause_ms(&self, since_ms: u64) -> Option<u64> {
        self.tail.longest_pause_ms(since_ms)
    }

    /// Stops the load, and waits for its end. Fails if it ends with an error, or has to be killed.
    pub async fn stop(&mut self) -> Result<(), Problem> {
        // Closing its standard input asks the load to stop.
        drop(self.child.stdin.take());
        match timeout(STOP_TIMEOUT, self.child.wait()).await {
            Ok(Ok(status)) if status.success() => Ok(()),
            Ok(Ok(status)) => {
                let output = last_output(&self.output_file);
                Err(Problem::new(
                    ErrorCode::DrillLoadFailed,
                    format!("the load ended with {status}: {output}"),
                ))
            }
            Ok(Err(error)) => Err(Problem::new(
                ErrorCode::DrillLoadFailed,
                format!("the load: {error}"),
            )),
            Err(_) => {
                // The load must not outlive the drill.
                if let Err(error) = self.child.kill().await {
                    debug!(%error, "could not kill the load");
                }
                let cause = format!("the load did not end within {} s", STOP_TIMEOUT.as_secs());
                Err(Problem::new(ErrorCode::DrillLoadFailed, cause))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn growing_record_is_read_up_to_its_last_complete_line() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("record");
        let mut tail = LoadRecordTail::default();
        tail.read_new_entries(&path).unwrap();
        assert_eq!(tail.acknowledged_since(0), 0, "there is no record yet");
        let header = LoadRecordHeader::new("r".to_owned(), "t".to_owned(), 2, (10, 100));
        let mut file = sdtd_driver::drill::record::create_record_file(&path, &header).unwrap();
        let ack = |p: i32, at: u64| {
            let entry = LoadRecordEntry::Ack {
                p,
                o: 0,
                s: 0,
                sent: 0,
                at,
            };
            serde_json::to_string(&entry).unwrap()
        };
        write!(file, "{}\n{}\n{}", ack(0, 5), ack(1, 6), &ack(1, 7)[..9]).unwrap();
        tail.read_new_entries(&path).unwrap();
        assert_eq!(
            (tail.acknowledged_since(0), tail.acknowledged_since(6)),
            (1, 0)
        );
        write!(file, "{}\n{}\n", &ack(1, 7)[9..], ack(0, 8)).unwrap();
        tail.read_new_entries(&path).unwrap();
        assert_eq!(
            (tail.acknowledged_since(0), tail.acknowledged_since(6)),
            (2, 1)
        );
        assert_eq!(
            (
                tail.longest_pause_ms(0),
                tail.longest_pause_ms(8),
                tail.longest_pause_ms(9)
            ),
            (Some(3), Some(3), None)
        );
    }
}
