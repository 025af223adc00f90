//! Samples the role and health of one instance, as `sdtd status` shows them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use sdtd_plan_model::InstanceView;
use sdtd_run::verify::{InstanceStatus, Prober};

use crate::sample_history::{SLOW_INTERVAL, SampleHistory};

/// The longest pause between two samples.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// How many times as long as its probes took a healthy instance is left alone. Some probes start a
/// program on the host.
const PAUSE_FACTOR: u32 = 20;

/// Probes an instance's role and health again and again, and keeps the last result.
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
            let pause = match status.is_healthy {
                true => (duration * PAUSE_FACTOR).clamp(SLOW_INTERVAL, LONGEST_PAUSE),
                false => SLOW_INTERVAL,
            };

            self.history.record_result(Ok(status));
            tokio::time::sleep(pause).await;
        }
    }
}
