//! What the producer, the reader and the writer of a load's record share.

use std::time::{Instant, SystemTime, UNIX_EPOCH};

use sdtd_driver::drill::record::{LoadRecordCounters, LoadRecordHeader};

/// A clock that starts at the machine's time and is not affected if that is changed later.
#[derive(Debug, Clone, Copy)]
pub struct LoadClock {
    began: Instant,
    epoch: u64,
}

impl LoadClock {
    /// Starts the clock at the machine's current time.
    pub fn start() -> Self {
        let epoch = SystemTime::now().duration_since(UNIX_EPOCH);
        let epoch = epoch.unwrap_or_default().as_millis();
        Self {
            began: Instant::now(),
            epoch: u64::try_from(epoch).unwrap_or_default(),
        }
    }

    /// Returns the time in milliseconds since 1970.
    pub fn now_ms(&self) -> u64 {
        self.epoch.saturating_add(self.elapsed_ms())
    }

    /// Returns how many milliseconds ago the clock was started.
    pub fn elapsed_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// The data that producer and consumer of a load share: connection settings, record header, clock and counters.
#[derive(Clone)]
pub struct SharedLoadState {
    /// The settings with which librdkafka connects.
    pub connection: Vec<(String, String)>,
    /// The parameters from which the messages are made.
    pub header: LoadRecordHeader,
    /// The clock for all recorded times.
    pub clock: LoadClock,
    /// How many entries of the record are on disk.
    pub counters: LoadRecordCounters,
}
