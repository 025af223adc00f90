//! Retries of a failed request, with backoff and limits.
//!
//! 1. The first attempt is always made. Limits are checked after a failure, so the last attempt
//!    may begin one pause after the deadline.
//! 2. A retry gives up once all its limits are reached. Without a limit it never does.
//! 3. Each retry, and giving up, is written to the debug log with its error.
//!
//! Polling for a state, such as a service that is starting, is not a retry: see `deadline.rs`.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::Instant;
use tracing::debug;

/// The backoff and limits for retrying one request, and its number of failures so far.
///
/// ```ignore
/// let retry = Retry::new("fetch the metadata", PAUSE).within(Duration::from_secs(30));
/// let metadata = retry.run(|| client.fetch_metadata(), BrokerError::is_temporary).await?;
/// ```
///
/// A loop that does more between its attempts calls [`Retry::pause_after`] itself.
#[derive(Debug, Clone)]
pub struct Retry {
    what: &'static str,
    first_pause: Duration,
    backoff: Backoff,
    deadline: Option<Instant>,
    attempts: Option<u32>,
    failures: u32,
}

/// How the pause grows from one failure to the next.
#[derive(Debug, Clone, Copy)]
enum Backoff {
    Constant,
    Linear { max_pause: Duration },
    Exponential { max_pause: Duration },
}

impl Retry {
    /// Creates a retry with a constant pause and no limit.
    ///
    /// `what` names the request in the log, as a verb and an object: `fetch the metadata`.
    #[must_use]
    pub fn new(what: &'static str, pause: Duration) -> Self {
        Self {
            what,
            first_pause: pause,
            backoff: Backoff::Constant,
            deadline: None,
            attempts: None,
            failures: 0,
        }
    }

    /// Keeps retrying for `time`, counted from now.
    #[must_use]
    pub fn within(self, time: Duration) -> Self {
        self.until(Instant::now() + time)
    }

    /// Keeps retrying until `deadline`.
    #[must_use]
    pub fn until(mut self, deadline: impl Into<Instant>) -> Self {
        self.deadline = Some(deadline.into());
        self
    }

    /// Keeps retrying until this many attempts have failed, including the first.
    #[must_use]
    pub fn attempts(mut self, attempts: u32) -> Self {
        self.attempts = Some(attempts);
        self
    }

    /// Selects linear backoff: each pause grows by the first pause, up to `max_pause`.
    #[must_use]
    pub fn growing_up_to(mut self, max_pause: Duration) -> Self {
        self.backoff = Backoff::Linear { max_pause };
        self
    }

    /// Selects exponential backoff: each pause doubles, up to `max_pause`.
    #[must_use]
    pub fn doubling_up_to(mut self, max_pause: Duration) -> Self {
        self.backoff = Backoff::Exponential { max_pause };
        self
    }

    /// Repeats `attempt` while it fails with an error that `is_temporary`.
    ///
    /// # Errors
    /// The first error that is not temporary, or the last one when the limits are reached.
    pub async fn run<T, E: Display, F: Future<Output = Result<T, E>>>(
        mut self,
        mut attempt: impl FnMut() -> F,
        is_temporary: impl Fn(&E) -> bool,
    ) -> Result<T, E> {
        loop {
            let pause = match attempt().await {
                Err(error) if is_temporary(&error) => self.next_pause(&error).ok_or(error)?,
                result => return result,
            };
            tokio::time::sleep(pause).await;
        }
    }

    /// Counts a failure and sleeps. Returns `false` immediately if no attempt is left.
    #[must_use = "it says whether to try again"]
    pub async fn pause_after(&mut self, error: impl Display) -> bool {
        let Some(pause) = self.next_pause(error) else {
            return false;
        };
        tokio::time::sleep(pause).await;
        true
    }

    /// Counts a failure, and returns the pause before the next attempt; `None` if no attempt is
    /// left. This is for callers that sleep by themselves, such as threads.
    #[must_use]
    pub fn next_pause(&mut self, error: impl Display) -> Option<Duration> {
        self.failures = self.failures.saturating_add(1);
        if self.has_reached_limits() {
            debug!(what = self.what, failures = self.failures, %error, "giving up");
            return None;
        }

        let pause = match self.backoff {
            Backoff::Constant => self.first_pause,
            Backoff::Linear { max_pause } => {
                max_pause.min(self.first_pause.saturating_mul(self.failures))
            }
            Backoff::Exponential { max_pause } => {
                let factor = 2_u32.saturating_pow(self.failures - 1);
                max_pause.min(self.first_pause.saturating_mul(factor))
            }
        };
        debug!(what = self.what, failures = self.failures, ?pause, %error, "trying again");
        Some(pause)
    }

    fn has_reached_limits(&self) -> bool {
        let has_limit = self.deadline.is_some() || self.attempts.is_some();
        has_limit
            && self
                .deadline
                .is_none_or(|deadline| Instant::now() >= deadline)
            && self
                .attempts
                .is_none_or(|attempts| self.failures >= attempts)
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns the pauses in seconds until the retry gives up, but at most five.
    fn pauses(mut retry: Retry) -> Vec<u64> {
        let pauses = std::iter::from_fn(|| retry.next_pause("no"));
        pauses.take(5).map(|pause| pause.as_secs()).collect()
    }

    #[test]
    fn backoff_is_capped_at_the_maximum() {
        let retry = Retry::new("ask", SECOND);
        assert_eq!(pauses(retry.clone()), [1, 1, 1, 1, 1]);
        let growing = retry.clone().growing_up_to(3 * SECOND);
        assert_eq!(pauses(growing), [1, 2, 3, 3, 3]);
        assert_eq!(pauses(retry.doubling_up_to(5 * SECOND)), [1, 2, 4, 5, 5]);
    }

    #[test]
    fn retry_gives_up_once_all_limits_are_reached() {
        let retry = Retry::new("ask", SECOND).attempts(3);
        assert_eq!(pauses(retry.clone()).len(), 2);
        assert_eq!(pauses(retry.clone().within(Duration::ZERO)).len(), 2);
        assert_eq!(pauses(retry.within(3600 * SECOND)).len(), 5);
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_error_is_returned_after_the_deadline() {
        let mut attempts = 0;
        let fail = || {
            attempts += 1;
            ready(Err::<(), _>(attempts))
        };
        let retry = Retry::new("ask", 2 * SECOND).within(5 * SECOND);
        assert_eq!(retry.run(fail, |_| true).await, Err(4));
    }

    #[tokio::test(start_paused = true)]
    async fn permanent_error_is_not_retried() {
        let mut responses = [Err("busy"), Err("denied"), Ok(())].into_iter();
        let ask = || ready(responses.next().unwrap());
        let result = Retry::new("ask", SECOND).run(ask, |error| *error == "busy");
        assert_eq!(result.await, Err("denied"));
    }
}
