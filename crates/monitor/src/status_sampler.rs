//! Samples the role and health of one instance, as `sdtd status` shows them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use sdtd_plan_model::InstanceView;
use sdtd_run::verify::{InstanceStatus, Prober};

use crate::sample_history::{SLOW_INTERVAL, SampleHistory};

/// The maximum interval between two samples.
const MAX_INTERVAL: Duration = Duration::from_secs(60);
/// The ratio of a healthy instance's probe interval to its probes' duration. Probes can be
/// expensive: some start a program on the host.
const INTERVAL_FACTOR: u32 = 20;

/// Periodically probes an instance's role and health, and keeps the last result.
pub(crate) struct StatusSampler {
    pub instance: InstanceView,
    pub history: SampleHistory<InstanceStatus>,
}

impl StatusSampler {
    pub fn new(instance: &InstanceView) -> Self {
        Self {
            instance: instance.clone(),
            history: SampleHistory::new(1),
        }
    }

    /// Probes every 5 seconds, or less often while the instance is healthy and its probes are slow.
    pub async fn sample_forever(self: Arc<Self>, prober: Prober) {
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
}
