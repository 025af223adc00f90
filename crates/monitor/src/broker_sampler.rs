//! Samples one broker: everything every 5 to 20 seconds, and only the end offsets of its partitions in between.

use std::sync::Arc;

use sdtd_driver::messaging::{
    BrokerAddress, BrokerSample, LogPosition, MessageClient, PartitionOffsets,
};
use sdtd_model::event::Problem;

use crate::sample_history::{FAST_INTERVAL, SLOW_INTERVAL, SampleHistory, sampling_timer};

/// A broker's address with its last full samples and the last end offsets of the partitions that it leads.
pub(crate) struct BrokerSampler {
    pub broker: BrokerAddress,
    /// The last three full samples.
    pub history: SampleHistory<BrokerSample>,
    /// The end offsets of the last four samples.
    pub end_offsets: SampleHistory<PartitionOffsets>,
}

impl BrokerSampler {
    /// Creates a sampler without samples.
    pub fn new(broker: &BrokerAddress) -> Self {
        Self {
            broker: broker.clone(),
            history: SampleHistory::new(3),
            end_offsets: SampleHistory::new(4),
        }
    }

    /// Samples the broker for ever: end offsets every 1 to 4 seconds, everything every 5 to 20; records failures too.
    pub async fn sample_forever(self: Arc<Self>, client: Arc<dyn MessageClient>) {
        let mut timer = sampling_timer(FAST_INTERVAL);
        let started = tokio::time::Instant::now() - FAST_INTERVAL / 2;
        let mut last_round = 0;
        loop {
            // All brokers take their full samples at the same moments, since a lag combines the answers of two.
            let seconds = (timer.tick().await - started).as_secs();
            let intervals = seconds / SLOW_INTERVAL.as_secs();
            // Rounding up puts the second sample after 5 seconds in any cluster, so that rates are known soon.
            let round = intervals.next_multiple_of(self.slowdown_factor());
            if round > 0 && round <= last_round && !seconds.is_multiple_of(self.slowdown_factor()) {
                continue;
            }
            let end_offsets = match self
                .history
                .current_window()
                .filter(|_| round <= last_round)
            {
                Some(window) => {
                    let led: Vec<_> = window.newest.offsets.keys().cloned().collect();
                    client
                        .find_offsets(self.broker.id, &led, LogPosition::End)
                        .await
                }
                None => self.record_full_sample(&*client).await,
            };
            last_round = round;
            if let Err(problem) = &end_offsets {
                self.history.record_result(Err(problem.cause.clone()));
            }
            self.end_offsets
                .record_result(end_offsets.map_err(|problem| problem.cause));
        }
    }

    /// Returns the factor by which all sampling intervals are longer: one more for every 60 partitions, 4 at most.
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

    /// Asks the broker for its topics, offsets and groups, records that sample, and returns the end offsets in it.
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
