//! Reads this machine's clock, for times that are recorded or shown.
//!
//! The wall clock can jump, so timeouts use an `Instant` instead. A time before 1970 reads as 0.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Returns the current time in seconds since 1970.
#[must_use]
pub fn unix_time_seconds() -> u64 {
    since_epoch().as_secs()
}

/// Returns the current time in milliseconds since 1970.
#[must_use]
pub fn unix_time_ms() -> u64 {
    u64::try_from(since_epoch().as_millis()).unwrap_or(u64::MAX)
}

fn since_epoch() -> Duration {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
}
