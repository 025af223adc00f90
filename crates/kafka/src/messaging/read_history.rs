//! Detects that a partition has lost messages which a consumer has read already.
//!
//! After a power cut of all replicas, new messages reuse the offsets of lost messages, and a
//! consumer that stays at its offset skips them. Leader epochs (KIP-320) don't always reveal this
//! truncation: with ZooKeeper, a leader that restarts before a controller has noticed keeps its
//! epoch. So the consumer keeps marks (offset and timestamp) of some messages, and after an outage
//! refetches them, newest first, until one is unchanged.

use sdtd_driver::messaging::StoredMessage;

/// The maximum number of marks per partition. At this number, every second mark is dropped.
const MAX_MARKS: usize = 1024;
/// How far a clock may have gone back during an outage. systemd-timesyncd saves the time once a
/// minute, and a board without a battery boots with that time.
const MAX_CLOCK_SETBACK_MS: i64 = 120_000;
/// The first word of the metadata of a committed offset.
const METADATA_TAG: &str = "sdtd-read";

/// Identifies a message: a different message at the same offset has a different timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct MessageMark {
    offset: i64,
    timestamp_ms: i64,
}

impl MessageMark {
    pub fn of(message: &StoredMessage) -> Self {
        Self {
            offset: message.offset,
            timestamp_ms: message.content.timestamp_ms,
        }
    }

    /// Formats the mark as the metadata of the committed offset `committed`.
    pub fn to_metadata(self, committed: i64) -> String {
        let (offset, timestamp_ms) = (self.offset, self.timestamp_ms);
        format!("{METADATA_TAG} {committed} {offset} {timestamp_ms}")
    }

    /// Parses the metadata of a committed offset; `None` if another client wrote it, or a restore
    /// has moved the offset.
    pub fn from_metadata(metadata: &str, committed: i64) -> Option<Self> {
        let rest = metadata.strip_prefix(&format!("{METADATA_TAG} {committed} "))?;
        let (offset, timestamp_ms) = rest.split_once(' ')?;
        Some(Self {
            offset: offset.parse().ok()?,
            timestamp_ms: timestamp_ms.parse().ok()?,
        })
    }
}

/// The result of refetching the offset of a mark.
#[derive(Debug, Clone, Copy)]
pub(super) enum Refetched {
    /// The first message at that offset or after it; `None` if the batches had none.
    Message(Option<MessageMark>),
    OutOfRange,
}

/// The result of one step of a validation, which checks the log for truncation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Validation {
    /// An earlier mark must be fetched.
    Continues,
    /// The consumer's position is still valid.
    Intact,
    /// The messages from this offset on may differ from those that were read.
    DivergesAt(i64),
    /// No mark is left. All messages since the outage are after this time, in milliseconds.
    DivergesAfter(i64),
}

/// Marks of the messages that a consumer has read in one partition, the oldest first.
#[derive(Debug, Default)]
pub(super) struct ReadHistory {
    marks: Vec<MessageMark>,
    /// `Some` during a validation: whether a marked message was found to be gone.
    validation: Option<bool>,
}

impl ReadHistory {
    pub fn newest(&self) -> Option<MessageMark> {
        self.marks.last().copied()
    }

    pub fn record(&mut self, mark: MessageMark) {
        if self.marks.len() == MAX_MARKS {
            self.marks = self.marks.iter().copied().step_by(2).collect();
        }
        self.marks.push(mark);
    }

    /// Keeps the marks before a group's committed offset, adds the mark from that offset's
    /// metadata, and begins a validation.
    pub fn resume_at(&mut self, committed: i64, mark: Option<MessageMark>) {
        let end = mark.map_or(committed, |mark| mark.offset);
        self.marks.retain(|earlier| earlier.offset < end);
        self.marks.extend(mark);
        self.begin_validation();
    }

    /// Begins a validation, unless one is in progress or nothing was read. Returns whether a
    /// validation is now in progress.
    pub fn begin_validation(&mut self) -> bool {
        if !self.marks.is_empty() {
            self.validation.get_or_insert(false);
        }
        self.validation.is_some()
    }

    /// Returns the offset to refetch next; `None` if no validation is in progress.
    pub fn offset_to_refetch(&self) -> Option<i64> {
        self.validation.and(self.newest()).map(|mark| mark.offset)
    }

    /// Compares the newest mark with what its offset holds now.
    pub fn compare(&mut self, refetched: Refetched) -> Validation {
        let (Some(has_diverged), Some(mark)) = (self.validation.take(), self.newest()) else {
            return Validation::Intact;
        };
        let is_unchanged = match refetched {
            // Compaction leaves gaps, and is no truncation.
            Refetched::Message(found) => {
                found.is_none_or(|found| found.offset > mark.offset || found == mark)
            }
            Refetched::OutOfRange => false,
        };

        if is_unchanged && has_diverged {
            return Validation::DivergesAt(mark.offset + 1);
        }
        if is_unchanged {
            return Validation::Intact;
        }
        self.marks.pop();
        if self.marks.is_empty() {
            let time = mark.timestamp_ms.saturating_sub(MAX_CLOCK_SETBACK_MS);
            return Validation::DivergesAfter(time);
        }
        self.validation = Some(true);
        Validation::Continues
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mark(offset: i64, timestamp_ms: i64) -> MessageMark {
        MessageMark {
            offset,
            timestamp_ms,
        }
    }

    /// Reads `count` messages whose timestamps are their offsets, and validates against a log.
    fn validate(count: i64, log: impl Fn(i64) -> Refetched) -> Validation {
        let mut history = ReadHistory::default();
        (0..count).for_each(|offset| history.record(mark(offset, offset)));
        assert!(history.begin_validation());
        loop {
            let offset = history.offset_to_refetch().unwrap();
            match history.compare(log(offset)) {
                Validation::Continues => {}
                result => return result,
            }
        }
    }

    /// A log that has kept `kept` messages, and has grown again to `end`.
    fn regrown(kept: i64, end: i64) -> impl Fn(i64) -> Refetched {
        move |offset| match offset {
            _ if offset < kept => Refetched::Message(Some(mark(offset, offset))),
            _ if offset < end => Refetched::Message(Some(mark(offset, -7))),
            _ => Refetched::OutOfRange,
        }
    }

    #[test]
    fn truncation_is_found_whether_or_not_the_log_has_grown_again() {
        assert_eq!(validate(100, regrown(100, 120)), Validation::Intact);
        for end in [80, 90, 100, 500] {
            assert_eq!(validate(100, regrown(80, end)), Validation::DivergesAt(80));
        }
        assert_eq!(
            validate(100, regrown(0, 500)),
            Validation::DivergesAfter(-MAX_CLOCK_SETBACK_MS)
        );
    }

    #[test]
    fn thinned_history_never_resumes_after_the_divergence() {
        let result = validate(100_000, regrown(60_000, 200_000));
        assert!(matches!(result, Validation::DivergesAt(..=60_000)));
    }

    #[test]
    fn compaction_is_no_truncation() {
        let compacted = |_| Refetched::Message(Some(mark(150, 150)));
        assert_eq!(validate(100, compacted), Validation::Intact);
    }

    #[test]
    fn metadata_counts_only_for_its_own_offset() {
        let metadata = mark(41, 5).to_metadata(43);
        assert_eq!(MessageMark::from_metadata(&metadata, 43), Some(mark(41, 5)));
        assert_eq!(MessageMark::from_metadata(&metadata, 4), None);
        assert_eq!(MessageMark::from_metadata("of another client", 43), None);
    }
}
