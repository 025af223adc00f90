//! The clock for the times in a load's record.

use std::time::Instant;

/// A monotonic clock that starts at the system time, and ignores later changes to it.
#[derive(Debug, Clone, Copy)]
pub struct LoadClock {
    began: Instant,
    epoch: u64,
}

impl LoadClock {
    /// Starts the clock at the machine's current time.
    pub fn start() -> Self {
        Self {
            began: Instant::now(),
            epoch: sdtd_model::unix_time_ms(),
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
