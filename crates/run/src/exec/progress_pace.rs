//! Notices when a long change by a driver makes no progress.

use std::time::Duration;

use tokio::time::Instant;

use sdtd_driver::ChangeProgress;
use sdtd_model::event::Problem;

/// How long a change may make no progress before the user is warned.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct ProgressPace {
    /// The lowest number of remaining bytes so far.
    lowest_remaining: Option<u64>,
    /// When `lowest_remaining` was reached.
    since: Instant,
    has_warned: bool,
}

impl ProgressPace {
    pub(super) fn new() -> Self {
        Self {
            lowest_remaining: None,
            since: Instant::now(),
            has_warned: false,
        }
    }

    /// Returns the driver's warning, once, if the remaining bytes have not reached a new low for
    /// [`STALL_TIMEOUT`]. They may also rise, since clients keep writing.
    pub(super) fn note_progress(&mut self, now: &ChangeProgress) -> Option<Problem> {
        let left = now.remaining_bytes.filter(|left| *left > 0)?;
        if self.lowest_remaining.is_none_or(|least| left < least) {
            self.lowest_remaining = Some(left);
            self.since = Instant::now();
        }

        if self.has_warned || self.since.elapsed() < STALL_TIMEOUT {
            return None;
        }
        let slow = now.stalled_problem.clone()?;
        self.has_warned = true;
        Some(slow)
    }
}

#[cfg(test)]
mod tests {
    use sdtd_model::error_code::ErrorCode;

    use super::*;

    /// Reports progress every 5 s, and returns the seconds at which a warning is emitted.
    async fn warning_times(left: impl Fn(u64) -> Option<u64>) -> Vec<u64> {
        let mut pace = ProgressPace::new();
        let mut warnings = Vec::new();
        for n in 0..60 {
            let now = ChangeProgress {
                remaining_bytes: left(n),
                stalled_problem: Some(Problem::new(ErrorCode::MoveTooSlow, "slow")),
                ..ChangeProgress::default()
            };
            warnings.extend(pace.note_progress(&now).map(|_| n * 5));
            tokio::time::advance(Duration::from_secs(5)).await;
        }
        warnings
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_progress_causes_one_warning() {
        let never: Vec<u64> = Vec::new();
        let faster = warning_times(|n| Some(1000 + n)).await;
        assert_eq!(faster, [60], "writers are faster");
        assert_eq!(warning_times(|_| Some(1000)).await, [60], "nothing goes on");
        assert_eq!(
            warning_times(|n| Some(1000 - n)).await,
            never,
            "however slowly"
        );
        let both = warning_times(|n| Some(1000 + n % 7 - n / 7 * 20)).await;
        assert_eq!(both, never, "up and down, and less in the end");
        assert_eq!(warning_times(|_| None).await, never, "nobody knows");
        let later = warning_times(|n| Some(if n < 20 { 1000 - n } else { 2000 })).await;
        assert_eq!(later, [155], "a minute after the least, which was at 95 s");
    }
}
