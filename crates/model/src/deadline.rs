//! The wait for a state, such as that of a service which is starting. `retry.rs` is for requests that fail.

use std::time::Duration;

use tokio::time::Instant;

/// Asks a run to stop once its running steps have finished.
pub type StopSignal = tokio_util::sync::CancellationToken;

/// Why a wait has ended without its result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitEnd {
    /// Its time is up.
    Expired,
    /// The run was asked to stop.
    Stopped,
}

/// The time that is left for a wait. A session makes those that know `--patience` and Ctrl-C.
#[derive(Debug, Clone)]
pub struct Deadline {
    began: Instant,
    limit: Duration,
    stop: StopSignal,
}

impl Deadline {
    /// Begins a wait of at most `limit`.
    #[must_use]
    pub fn after(limit: Duration) -> Self {
        Self {
            began: Instant::now(),
            limit,
            stop: StopSignal::new(),
        }
    }

    /// Lets a signal end the wait at once.
    #[must_use]
    pub fn or_until(self, stop: &StopSignal) -> Self {
        Self {
            stop: stop.clone(),
            ..self
        }
    }

    /// Returns the longest time of the wait, in seconds.
    #[must_use]
    pub fn limit_s(&self) -> u64 {
        self.limit.as_secs()
    }

    /// Returns for how long the wait has lasted.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Whether the time is up.
    #[must_use]
    pub fn is_expired(&self) -> bool {
        self.elapsed() >= self.limit
    }

    /// Pauses before the next look, which may thus begin one pause after the deadline.
    ///
    /// # Errors
    /// Why there is no next look.
    pub async fn pause(&self, pause: Duration) -> Result<(), WaitEnd> {
        if self.is_expired() && !self.stop.is_cancelled() {
            return Err(WaitEnd::Expired);
        }
        let sleeping = self.stop.run_until_cancelled(tokio::time::sleep(pause));
        sleeping.await.ok_or(WaitEnd::Stopped)
    }

    /// Looks until the result `is_done`, or the wait ends. Returns the last result in any case.
    pub async fn poll_until<T, F: Future<Output = T>>(
        &self,
        pause: Duration,
        mut look: impl FnMut() -> F,
        is_done: impl Fn(&T) -> bool,
    ) -> T {
        loop {
            let result = look().await;
            if is_done(&result) || self.pause(pause).await.is_err() {
                return result;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_poll_ends_with_its_result_or_with_the_last_one() {
        for (wanted, last) in [(2, 2), (9, 4)] {
            let mut looks = 1..;
            let deadline = Deadline::after(5 * SECOND);
            let polling =
                deadline.poll_until(2 * SECOND, || ready(looks.next()), |n| *n == Some(wanted));
            assert_eq!(polling.await, Some(last));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stop_ends_a_pause_at_once() {
        let stop = StopSignal::new();
        let deadline = Deadline::after(60 * SECOND).or_until(&stop);
        let stopping = async {
            tokio::time::sleep(SECOND).await;
            stop.cancel();
        };
        let (paused, ()) = tokio::join!(deadline.pause(30 * SECOND), stopping);
        assert_eq!(
            (paused, deadline.elapsed()),
            (Err(WaitEnd::Stopped), SECOND)
        );
    }
}
