//! Computes the progress of each wave and each host's batch from events.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_model::event::{Event, EventKind, Outcome};
use sdtd_model::id::HostName;

/// The progress of a wave.
#[derive(Debug, Clone, Default)]
pub(super) struct WaveProgress {
    began_ms: u64,
    /// The number of batches in the wave.
    pub batches: usize,
    /// The number of batches that have ended, successfully or not.
    pub ended: usize,
    /// The number of steps that changed something.
    pub changed: usize,
    hosts: BTreeSet<HostName>,
    failed: BTreeSet<HostName>,
}

impl WaveProgress {
    /// Returns the number of hosts whose batches have started.
    pub fn host_count(&self) -> usize {
        self.hosts.len()
    }

    /// Returns the number of hosts on which something failed.
    pub fn failed_host_count(&self) -> usize {
        self.failed.len()
    }

    /// Returns the time from the start of the wave until `now_ms`.
    pub fn duration_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.began_ms)
    }
}

/// The progress of a host's batch of steps.
#[derive(Debug, Clone, Default)]
pub(super) struct BatchProgress {
    began_ms: u64,
    /// The number of steps in the batch.
    pub steps: usize,
    /// The number of steps that have ended.
    pub seen: usize,
    /// The number of steps that changed something.
    pub changed: usize,
    ended: bool,
}

/// A batch that has ended without a failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FinishedBatch {
    pub wave: String,
    pub host: HostName,
    pub steps: usize,
    pub changed: usize,
    pub took_ms: u64,
}

/// The progress of all waves and batches of a run.
#[derive(Debug, Default)]
pub(super) struct RunProgress {
    waves: BTreeMap<String, WaveProgress>,
    batches: BTreeMap<(String, HostName), BatchProgress>,
}

impl RunProgress {
    /// Updates the progress with an event. Returns a host's batch if the event ends it without a
    /// failure.
    pub fn count_event(&mut self, event: &Event) -> Option<FinishedBatch> {
        match &event.kind {
            EventKind::WaveStarted { wave, batches, .. } => {
                let began = WaveProgress {
                    began_ms: event.at_ms,
                    batches: *batches,
                    ..WaveProgress::default()
                };
                self.waves.insert(wave.clone(), began);
                None
            }
            EventKind::BatchStarted {
                wave, host, steps, ..
            } => {
                let began = BatchProgress {
                    began_ms: event.at_ms,
                    steps: *steps,
                    ..BatchProgress::default()
                };
                self.batches.insert((wave.clone(), host.clone()), began);
                self.waves
                    .entry(wave.clone())
                    .or_default()
                    .hosts
                    .insert(host.clone());
                None
            }
            EventKind::StepFinished {
                wave,
                host,
                outcome,
                ..
            } => self.count_step(event.at_ms, wave, host, outcome),
            _ => None,
        }
    }

    /// Counts a finished step; the last or a failed one ends its batch, which is returned only if
    /// none failed.
    fn count_step(
        &mut self,
        at_ms: u64,
        wave: &str,
        host: &HostName,
        outcome: &Outcome,
    ) -> Option<FinishedBatch> {
        let wave_progress = self.waves.entry(wave.to_owned()).or_default();
        let batch = self
            .batches
            .entry((wave.to_owned(), host.clone()))
            .or_default();
        batch.seen += 1;
        match outcome {
            Outcome::Changed => {
                batch.changed += 1;
                wave_progress.changed += 1;
            }
            Outcome::Failed { .. } => {
                wave_progress.failed.insert(host.clone());
            }
            Outcome::Ok { .. } | Outcome::Skipped { .. } => {}
        }

        // A failed step ends the batch, since the host's remaining steps are skipped.
        if batch.ended || !(batch.seen >= batch.steps || outcome.is_failed()) {
            return None;
        }

        batch.ended = true;
        wave_progress.ended += 1;
        (!outcome.is_failed()).then(|| FinishedBatch {
            wave: wave.to_owned(),
            host: host.clone(),
            steps: batch.steps,
            changed: batch.changed,
            took_ms: at_ms.saturating_sub(batch.began_ms),
        })
    }

    /// Returns the progress of the wave with this title; `None` if it has not started.
    pub fn wave(&self, title: &str) -> Option<&WaveProgress> {
        self.waves.get(title)
    }

    /// Returns the progress of a host's batch of steps in a wave; `None` if it has not started.
    pub fn batch(&self, wave: &str, host: &HostName) -> Option<&BatchProgress> {
        self.batches.get(&(wave.to_owned(), host.clone()))
    }

    /// Whether a host's batch in a wave has ended, successfully or not.
    pub fn is_batch_finished(&self, wave: &str, host: &HostName) -> bool {
        self.batch(wave, host).is_some_and(|batch| batch.ended)
    }
}
