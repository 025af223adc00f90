//! Samples the role and health of one instance, and why it does not work.

use std::sync::Arc;
use std::time::{Duration, Instant};

use sdtd_plan_model::InstanceView;
use sdtd_run::verify::{InstanceStatus, Prober};

use crate::diagnosis::{Diagnosis, diagnose};
use crate::host_sampler::HostSampler;
use crate::host_usage::ProcessState;
use crate::sample_history::{SLOW_INTERVAL, SampleHistory};

/// The maximum interval between two samples.
const MAX_INTERVAL: Duration = Duration::from_secs(60);
/// The ratio of a healthy instance's probe interval to its probes' duration. Probes can be
/// expensive: some start a program on the host.
const INTERVAL_FACTOR: u32 = 20;
/// How soon a failure is noticed, and how long its diagnosis is kept.
const FAILURE_POLL_INTERVAL: Duration = Duration::from_millis(250);
const DIAGNOSIS_LIFETIME: Duration = Duration::from_secs(15);

/// Probes an instance's role and health, and keeps the last result.
pub(crate) struct StatusSampler {
    pub instance: InstanceView,
    pub history: SampleHistory<InstanceStatus>,
    /// `None` while the instance works.
    pub diagnosis: SampleHistory<Option<Diagnosis>>,
    host: Arc<HostSampler>,
    reads_logs: bool,
}

impl StatusSampler {
    pub fn new(instance: &InstanceView, host: &Arc<HostSampler>, reads_logs: bool) -> Self {
        Self {
            instance: instance.clone(),
            history: SampleHistory::new(1),
            diagnosis: SampleHistory::new(1),
            host: Arc::clone(host),
            reads_logs,
        }
    }

    /// Probes the instance if its process runs, and diagnoses it unless it serves.
    pub async fn sample_once(self: Arc<Self>, prober: Prober, process: ProcessState) {
        let status = match process {
            ProcessState::Running => prober.probe_status(&self.instance).await,
            ProcessState::Frozen | ProcessState::Down => InstanceStatus::default(),
        };
        if !status.is_serving && process != ProcessState::Frozen {
            self.record_diagnosis(&prober).await;
        }
        self.history.record_result(Ok(status));
    }

    pub async fn sample_forever(self: Arc<Self>, prober: Prober) {
        tokio::join!(self.probe_forever(&prober), self.diagnose_forever(&prober));
    }

    /// Probes every 5 seconds, or less often while the instance is healthy and its probes are slow.
    async fn probe_forever(&self, prober: &Prober) {
        let mut previous_duration = Duration::ZERO;
        loop {
            let started = Instant::now();
            let status = prober
                .with_shared_answers()
                .probe_status(&self.instance)
                .await;

            // Probes that were slow only once, as during an election, must not delay the next ones.
            let duration = started.elapsed().min(previous_duration);
            previous_duration = started.elapsed();
            let pause = if status.is_healthy {
                (duration * INTERVAL_FACTOR).clamp(SLOW_INTERVAL, MAX_INTERVAL)
            } else {
                SLOW_INTERVAL
            };

            self.history.record_result(Ok(status));
            tokio::time::sleep(pause).await;
        }
    }

    async fn diagnose_forever(&self, prober: &Prober) {
        let mut last: Option<(Instant, ProcessState)> = None;
        loop {
            tokio::time::sleep(FAILURE_POLL_INTERVAL).await;
            let Some(process) = self.host.process_state(&self.instance) else {
                continue;
            };
            let serves = self
                .history
                .current_window()
                .is_none_or(|window| window.newest.is_serving);
            if process == ProcessState::Frozen || process == ProcessState::Running && serves {
                self.diagnosis.record_result(Ok(None));
                last = None;
            } else if last.is_none_or(|(expiry, state)| state != process || Instant::now() > expiry)
            {
                let lifetime = self.record_diagnosis(prober).await;
                last = Some((Instant::now() + lifetime, process));
            }
        }
    }

    /// Returns how long the diagnosis holds.
    async fn record_diagnosis(&self, prober: &Prober) -> Duration {
        let diagnosis = diagnose(prober, &self.host.paths, &self.instance, self.reads_logs).await;
        // A unit that is stopped between two of its starts shows no change of its process.
        let lifetime = DIAGNOSIS_LIFETIME / if diagnosis.is_crash_looping { 5 } else { 1 };
        self.diagnosis.record_result(Ok(Some(diagnosis)));
        lifetime
    }
}
