//! The retry policy of downloads, with a growing backoff.

use std::time::{Duration, Instant};

use sdtd_model::retry::Retry;

use super::{PackageError, PackageProgress, ProgressListener};

/// How long a started download waits out a network outage: long enough for a router to restart.
pub(crate) const OUTAGE_TIMEOUT: Duration = Duration::from_secs(120);
/// The number of attempts that are made regardless of the timeout.
const MIN_ATTEMPTS: u32 = 4;
const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// The attempts that have failed since a download last made progress.
#[derive(Debug)]
pub(crate) struct Retries {
    retry: Retry,
    first_failure: Option<Instant>,
}

impl Default for Retries {
    fn default() -> Self {
        Self {
            retry: Retry::new("download a package", INITIAL_BACKOFF)
                .growing_up_to(MAX_BACKOFF)
                .attempts(MIN_ATTEMPTS),
            first_failure: None,
        }
    }
}

impl Retries {
    /// Records a failure, and sleeps until the next attempt. Returns `false` immediately once four
    /// attempts have failed and the first failure is more than `outage_timeout` ago.
    pub(crate) async fn pause(
        &mut self,
        error: &PackageError,
        outage_timeout: Duration,
        progress: ProgressListener<'_>,
    ) -> bool {
        // The timeout grows once a server has delivered data, so recompute the deadline each time.
        let since = *self.first_failure.get_or_insert_with(Instant::now);
        self.retry = self.retry.clone().until(since + outage_timeout);
        let Some(pause) = self.retry.next_pause(error) else {
            return false;
        };

        progress(PackageProgress::Retrying);
        tokio::time::sleep(pause).await;
        true
    }
}
