//! Ring buffers for the samples of one source, and the sampling intervals.
//!
//! A failing source keeps its samples, but none counts as current until it responds again.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tokio::time::{Interval, MissedTickBehavior};

use sdtd_host::HostError;

/// How often hosts and end offsets are sampled.
pub(crate) const FAST_INTERVAL: Duration = Duration::from_secs(1);
/// How often groups, sizes and the metrics of services are sampled. Most consumers commit every 5
/// seconds.
pub(crate) const SLOW_INTERVAL: Duration = Duration::from_secs(5);

/// Returns a timer that ticks immediately and then after each `period`. Missed ticks are skipped.
pub(crate) fn sampling_timer(period: Duration) -> Interval {
    let mut timer = tokio::time::interval(period);
    timer.set_missed_tick_behavior(MissedTickBehavior::Skip);
    timer
}

/// A host, broker or instance that does not respond.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MissingSource {
    /// The name of the host or instance.
    pub source: String,
    /// Why the source could not be sampled.
    pub cause: String,
    /// The seconds since the source's last response; `None` if it has never responded.
    pub silent_for_s: Option<u64>,
    /// What the failure says about the source.
    #[serde(default)]
    pub silence: Silence,
}

/// Why a source gives no sample.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Silence {
    /// It can't be reached, or has failed.
    #[default]
    Outage,
    /// It is a host that responds, but on which SSH authentication or sudo fails.
    Refusal,
    /// It is a host that has just responded to another request.
    Late,
}

impl fmt::Display for MissingSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.silent_for_s {
            _ if self.silence == Silence::Refusal => write!(f, "{}: {}", self.source, self.cause),
            Some(seconds) => write!(
                f,
                "{} has not answered for {seconds} s: {}",
                self.source, self.cause
            ),
            None => write!(f, "{} does not answer: {}", self.source, self.cause),
        }
    }
}

/// The oldest and the newest sample in a ring buffer, from which rates are computed.
pub(crate) struct SampleWindow<T> {
    pub oldest: Arc<T>,
    pub newest: Arc<T>,
    pub newest_at: Instant,
    /// The seconds between `oldest` and `newest`; 0 if there is only one sample.
    pub seconds: f64,
}

impl<T> SampleWindow<T> {
    /// Returns by how much a counter grew per second; `None` without two values, or after a reset.
    pub fn rate_of(&self, counter: impl Fn(&T) -> Option<f64>) -> Option<f64> {
        let growth = counter(&self.newest)? - counter(&self.oldest)?;
        (self.seconds > 0.0 && growth >= 0.0).then(|| growth / self.seconds)
    }
}

/// The samples of a source with their times, and why the last attempt failed if it did.
struct HistoryContent<T> {
    samples: VecDeque<(Instant, Arc<T>)>,
    error: Option<String>,
    silence: Silence,
}

/// A ring buffer with the last samples of a source, which one task fills while others read it.
pub(crate) struct SampleHistory<T> {
    capacity: usize,
    content: Mutex<HistoryContent<T>>,
}

impl<T> SampleHistory<T> {
    /// Creates an empty buffer that keeps `capacity` samples.
    pub fn new(capacity: usize) -> Self {
        Self {
            capacity,
            content: Mutex::new(HistoryContent {
                samples: VecDeque::new(),
                error: None,
                silence: Silence::Outage,
            }),
        }
    }

    /// Adds a sample. An error marks the source as failing until its next sample.
    pub fn record_result(&self, result: Result<T, String>) {
        let mut content = self.lock();
        content.silence = Silence::Outage;
        match result {
            Ok(sample) => {
                content.error = None;
                content
                    .samples
                    .push_back((Instant::now(), Arc::new(sample)));
            }
            Err(error) => content.error = Some(error),
        }

        if content.samples.len() > self.capacity {
            content.samples.pop_front();
        }
    }

    /// Marks a host as failing until its next sample.
    pub fn record_host_error(&self, error: &HostError) {
        let silence = if error.is_out_of_reach() {
            Silence::Outage
        } else {
            Silence::Refusal
        };
        self.record_silence(silence, error.to_string());
    }

    /// Marks the source as failing until its next sample.
    pub fn record_silence(&self, silence: Silence, cause: String) {
        let mut content = self.lock();
        (content.error, content.silence) = (Some(cause), silence);
    }

    /// Returns the oldest and the newest sample; `None` if there is none or the source is failing.
    pub fn current_window(&self) -> Option<SampleWindow<T>> {
        let content = self.lock();
        if content.error.is_some() {
            return None;
        }

        let (oldest_at, oldest) = content.samples.front()?.clone();
        let (newest_at, newest) = content.samples.back()?.clone();
        Some(SampleWindow {
            oldest,
            newest,
            newest_at,
            seconds: (newest_at - oldest_at).as_secs_f64(),
        })
    }

    /// Returns all kept samples, the oldest first.
    pub fn samples(&self) -> Vec<Arc<T>> {
        self.lock()
            .samples
            .iter()
            .map(|(_, sample)| Arc::clone(sample))
            .collect()
    }

    /// Whether the source has given `count` samples, or is failing.
    pub fn has_samples_or_error(&self, count: usize) -> bool {
        let content = self.lock();
        content.samples.len() >= count || content.error.is_some()
    }

    /// Returns the source as missing under this name; `None` unless it is failing.
    pub fn as_missing(&self, name: &dyn fmt::Display) -> Option<MissingSource> {
        let content = self.lock();
        Some(MissingSource {
            cause: content.error.clone()?,
            source: name.to_string(),
            silent_for_s: content.samples.back().map(|(at, _)| at.elapsed().as_secs()),
            silence: content.silence,
        })
    }

    fn lock(&self) -> MutexGuard<'_, HistoryContent<T>> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_is_bounded_and_has_no_window_while_failing() {
        let history = SampleHistory::new(3);
        (0..100).for_each(|number| history.record_result(Ok(number)));
        assert_eq!(history.samples(), [97, 98, 99].map(Arc::new));
        history.record_result(Err("down".to_owned()));
        assert!(history.current_window().is_none());
        assert_eq!(history.as_missing(&"pi1").unwrap().cause, "down");
        history.record_result(Ok(0));
        assert!(history.as_missing(&"pi1").is_none());
        assert_eq!(
            history
                .current_window()
                .unwrap()
                .rate_of(|number| Some(f64::from(*number))),
            None,
            "the counter was reset"
        );
    }
}
