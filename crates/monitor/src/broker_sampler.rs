//! Samples one broker: a full sample every 5 to 20 seconds, and in between only the end offsets of
//! the partitions that it leads.

use std::sync::Arc;

use tracing::debug;

use sdtd_driver::messaging::{
    BrokerAddress, BrokerSample, LogPosition, MessageClient, PartitionOffsets,
};
use sdtd_model::event::Problem;

use crate::sample_history::{FAST_INTERVAL, SLOW_INTERVAL, SampleHistory, sampling_timer};

/// A broker and its samples so far.
pub(crate) struct BrokerSampler {
    pub broker: BrokerAddress,
    /// The last three full samples.
    pub history: SampleHistory<BrokerSample>,
    /// The end offsets of the last four samples.
    pub end_offsets: SampleHistory<PartitionOffsets>,
}

impl BrokerSampler {
    pub fn new(broker: &BrokerAddress) -> Self {
        Self {
            broker: broker.clone(),
            history: SampleHistory::new(3),
            end_offsets: SampleHistory::new(4),
        }
    }

    pub async fn sample_forever(self: Arc<Self>, client: Arc<dyn MessageClient>) {
        let mut timer = sampling_timer(FAST_INTERVAL);
        // Shift by half an interval, so that no tick falls on the boundary between two seconds.
        let started = tokio::time::Instant::now() - FAST_INTERVAL / 2;
        let mut last_round = 0;
        loop {
            // Each round begins with a full sample. All brokers are sampled at the same moment,
            // since a lag combines the responses of two brokers.
            let seconds = (timer.tick().await - started).as_secs();
            let intervals = seconds / SLOW_INTERVAL.as_secs();
            // Rounding up puts the second sample after 5 seconds in any cluster, so that rates are
            // known soon.
            let slowdown = self.slowdown_factor();
            let round = intervals.next_multiple_of(slowdown);
            let is_new_round = round > last_round;
            if round > 0 && !is_new_round && !seconds.is_multiple_of(slowdown) {
                continue;
            }
            last_round = round;

            let end_offsets = match self.history.current_window() {
                Some(window) if !is_new_round => {
                    let led: Vec<_> = window.newest.offsets.keys().cloned().collect();
                    client
                        .find_offsets(self.broker.id, &led, LogPosition::End)
                        .await
                }
                _ => self.record_full_sample(&*client).await,
            };

            if let Err(problem) = &end_offsets {
                debug!(
                    broker = self.broker.id,
                    cause = problem.cause,
                    "could not sample"
                );
                self.history.record_result(Err(problem.cause.clone()));
            }
            self.end_offsets
                .record_result(end_offsets.map_err(|problem| problem.cause));
        }
    }

    /// Returns the factor by which all sampling intervals are longer in a large cluster.
    ///
    /// A sample costs a broker CPU time for each partition and committed offset.
    fn slowdown_factor(&self) -> u64 {
        let Some(window) = self.history.current_window() else {
            return 1;
        };
        let partitions: usize = window
            .newest
            .topics
            .iter()
            .map(|topic| topic.partitions.len())
            .sum();
        (1 + partitions as u64 / 60).min(4)
    }

    /// Takes and records a full sample, and returns its end offsets.
    async fn record_full_sample(
        &self,
        client: &dyn MessageClient,
    ) -> Result<PartitionOffsets, Problem> {
        let sample = client.sample_broker(self.broker.id).await?;
        let end_offsets = sample
            .offsets
            .iter()
            .map(|(partition, range)| (partition.clone(), range.end))
            .collect();
        self.history.record_result(Ok(sample));
        Ok(end_offsets)
    }
}
