//! Reads this machine's clock.

use std::time::{SystemTime, UNIX_EPOCH};

/// Returns the current time in seconds since 1970.
#[must_use]
pub fn unix_time_seconds() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.unwrap_or_default().as_secs()
}
