//! The pauses between the attempts of a download.

use std::time::{Duration, Instant};

use super::{PackageProgress, ProgressListener};

/// How long a download that has begun waits for the network. A router restarts within this time.
pub(crate) const OUTAGE: Duration = Duration::from_secs(120);
/// The number of attempts that are made in any case.
const ATTEMPTS: u32 = 4;
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// Counts the attempts that have failed since a download last made progress.
#[derive(Debug, Default)]
pub(crate) struct Retries {
    failures: u32,
    first_failure: Option<Instant>,
}

impl Retries {
    /// Notes a failure, and waits for the next attempt. Returns `false` at once if there is to be
    /// none: four attempts have failed, and the first of them more than `patience` ago.
    pub(crate) async fn pause(
        &mut self,
        patience: Duration,
        progress: ProgressListener<'_>,
    ) -> bool {
        self.failures += 1;
        let since = self.first_failure.get_or_insert_with(Instant::now);
        if self.failures >= ATTEMPTS && since.elapsed() >= patience {
            return false;
        }

        progress(PackageProgress::Retrying);
        tokio::time::sleep(LONGEST_PAUSE.min(FIRST_PAUSE * self.failures)).await;
        true
    }
}
