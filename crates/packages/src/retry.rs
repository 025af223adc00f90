//! The pauses between the attempts of a download.

use std::time::{Duration, Instant};

use sdtd_model::retry::Retry;

use super::{PackageError, PackageProgress, ProgressListener};

/// How long a download that has begun waits for the network. A router restarts within this time.
pub(crate) const OUTAGE: Duration = Duration::from_secs(120);
/// The number of attempts that are made in any case.
const ATTEMPTS: u32 = 4;
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// The attempts that have failed since a download last made progress.
#[derive(Debug)]
pub(crate) struct Retries {
    retry: Retry,
    first_failure: Option<Instant>,
}

impl Default for Retries {
    fn default() -> Self {
        Self {
            retry: Retry::new("download a package", FIRST_PAUSE)
                .growing_up_to(LONGEST_PAUSE)
                .attempts(ATTEMPTS),
            first_failure: None,
        }
    }
}

impl Retries {
    /// Notes a failure, and waits for the next attempt. Returns `false` at once if there is to be
    /// none: four attempts have failed, and the first of them more than `patience` ago.
    pub(crate) async fn pause(
        &mut self,
        error: &PackageError,
        patience: Duration,
        progress: ProgressListener<'_>,
    ) -> bool {
        // The patience grows once a server has sent something, so the deadline is set each time.
        let since = *self.first_failure.get_or_insert_with(Instant::now);
        self.retry = self.retry.clone().until(since + patience);
        let Some(pause) = self.retry.next_pause(error) else {
            return false;
        };

        progress(PackageProgress::Retrying);
        tokio::time::sleep(pause).await;
        true
    }
}
