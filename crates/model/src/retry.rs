//! Repeats a request that has failed: how long to pause, and when to give up.
//!
//! 1. The first attempt is always made. Limits are checked after a failure, so the last attempt
//!    may begin one pause after the deadline.
//! 2. A retry gives up once all its limits are reached. Without a limit it never does.
//! 3. Each retry is in the debug log with its error, and so is giving up.
//!
//! Waiting for a state that takes its time, such as a service that starts, is not a retry.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::Instant;
use tracing::debug;

/// The pauses and limits for repeating one request, and how often it has failed so far.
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
    Linear { longest: Duration },
    Exponential { longest: Duration },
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

    /// Goes on for this long, counted from now.
    #[must_use]
    pub fn within(self, time: Duration) -> Self {
        self.until(Instant::now() + time)
    }

    /// Goes on until this moment.
    #[must_use]
    pub fn until(mut self, deadline: impl Into<Instant>) -> Self {
        self.deadline = Some(deadline.into());
        self
    }

    /// Goes on until this many attempts have failed, the first one included.
    #[must_use]
    pub fn attempts(mut self, attempts: u32) -> Self {
        self.attempts = Some(attempts);
        self
    }

    /// Makes each pause longer than the one before by the first pause, up to `longest`.
    #[must_use]
    pub fn growing_up_to(mut self, longest: Duration) -> Self {
        self.backoff = Backoff::Linear { longest };
        self
    }

    /// Makes each pause twice as long as the one before, up to `longest`.
    #[must_use]
    pub fn doubling_up_to(mut self, longest: Duration) -> Self {
        self.backoff = Backoff::Exponential { longest };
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

    /// Counts a failure and pauses. Returns `false`, at once, if there is to be no further attempt.
    #[must_use = "it says whether to try again"]
    pub async fn pause_after(&mut self, error: impl Display) -> bool {
        let Some(pause) = self.next_pause(error) else {
            return false;
        };
        tokio::time::sleep(pause).await;
        true
    }

    /// Counts a failure, and returns the pause before the next attempt; `None` if there is to be
    /// none. This is for callers that sleep by themselves, such as threads.
    #[must_use]
    pub fn next_pause(&mut self, error: impl Display) -> Option<Duration> {
        self.failures = self.failures.saturating_add(1);
        if self.has_reached_limits() {
            debug!(what = self.what, failures = self.failures, %error, "giving up");
            return None;
        }

        let pause = match self.backoff {
            Backoff::Constant => self.first_pause,
            Backoff::Linear { longest } => {
                longest.min(self.first_pause.saturating_mul(self.failures))
            }
            Backoff::Exponential { longest } => {
                let factor = 2_u32.saturating_pow(self.failures - 1);
                longest.min(self.first_pause.saturating_mul(factor))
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
    fn pauses_grow_up_to_the_longest() {
        let retry = Retry::new("ask", SECOND);
        assert_eq!(pauses(retry.clone()), [1, 1, 1, 1, 1]);
        let growing = retry.clone().growing_up_to(3 * SECOND);
        assert_eq!(pauses(growing), [1, 2, 3, 3, 3]);
        assert_eq!(pauses(retry.doubling_up_to(5 * SECOND)), [1, 2, 4, 5, 5]);
    }

    #[test]
    fn it_gives_up_once_all_limits_are_reached() {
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
    async fn a_lasting_error_ends_it_at_once() {
        let mut answers = [Err("busy"), Err("denied"), Ok(())].into_iter();
        let ask = || ready(answers.next().unwrap());
        let result = Retry::new("ask", SECOND).run(ask, |error| *error == "busy");
        assert_eq!(result.await, Err("denied"));
    }
}
