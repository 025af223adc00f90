//! Samples one broker: a full sample every 5 to 20 seconds, and in between only the end offsets of
//! the partitions that it leads.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::timeout;
use tracing::debug;

use sdtd_driver::messaging::{
    BrokerAddress, BrokerSample, LogPosition, MessageClient, PartitionOffsets,
};
use sdtd_model::event::Problem;
use sdtd_plan::Workloads;

use crate::sample_history::{FAST_INTERVAL, SLOW_INTERVAL, SampleHistory, sampling_timer};

/// The age beyond which a message should have been consumed.
const MAX_MESSAGE_AGE_MS: i64 = 60_000;

/// How long a single sample may take, before `--patience` multiplies it.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the settings of topics may take. They are only a detail of the sample.
const SETTINGS_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause before a single sample is tried again, since a leader may just have moved.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A broker's sample, with the first recent offset in each consumed partition that it leads.
pub(crate) struct FullSample {
    pub sample: BrokerSample,
    pub first_recent: PartitionOffsets,
}

impl Deref for FullSample {
    type Target = BrokerSample;

    fn deref(&self) -> &BrokerSample {
        &self.sample
    }
}

/// A broker and its samples so far.
pub(crate) struct BrokerSampler {
    pub broker: BrokerAddress,
    /// The last three full samples.
    pub history: SampleHistory<FullSample>,
    /// The end offsets of the last four samples.
    pub end_offsets: SampleHistory<PartitionOffsets>,
    workloads: Arc<Workloads>,
}

impl BrokerSampler {
    pub fn new(broker: &BrokerAddress, workloads: &Arc<Workloads>) -> Self {
        Self {
            broker: broker.clone(),
            history: SampleHistory::new(3),
            end_offsets: SampleHistory::new(4),
            workloads: Arc::clone(workloads),
        }
    }

    /// Takes one full sample.
    pub async fn sample_once(&self, client: &dyn MessageClient, patience: u32) {
        let sampling = async {
            if self.record_full_sample(client).await.is_err() {
                tokio::time::sleep(RETRY_PAUSE).await;
                self.record_full_sample(client)
                    .await
                    .map_err(|problem| problem.cause)?;
            }
            Ok(())
        };
        let result = timeout(SAMPLE_TIMEOUT * patience, sampling).await;
        if let Err(cause) = result.unwrap_or_else(|_| Err("no answer in time".to_owned())) {
            self.history.record_result(Err(cause));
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
        let mut sample = client.sample_broker(self.broker.id).await?;
        add_write_minimums(client, &mut sample).await;
        let first_recent = self.find_recent_offsets(client, &sample).await?;
        let end_offsets = sample
            .offsets
            .iter()
            .map(|(partition, range)| (partition.clone(), range.end))
            .collect();
        self.history.record_result(Ok(FullSample {
            sample,
            first_recent,
        }));
        Ok(end_offsets)
    }

    async fn find_recent_offsets(
        &self,
        client: &dyn MessageClient,
        sample: &BrokerSample,
    ) -> Result<PartitionOffsets, Problem> {
        let subscriptions = &self.workloads.subscriptions;
        let mut consumed: Vec<_> = sample.offsets.keys().cloned().collect();
        consumed.retain(|partition| subscriptions.iter().any(|to| to.topic == partition.topic));
        if consumed.is_empty() {
            return Ok(PartitionOffsets::new());
        }
        let recent = LogPosition::Time(Timestamp::now().as_millisecond() - MAX_MESSAGE_AGE_MS);
        client.find_offsets(self.broker.id, &consumed, recent).await
    }
}

/// Adds how many replicas a write needs to the topics. That matters only while a replica is missing.
async fn add_write_minimums(client: &dyn MessageClient, sample: &mut BrokerSample) {
    let mut partitions = sample.topics.iter().flat_map(|topic| &topic.partitions);
    if partitions.all(|partition| partition.in_sync.len() >= partition.replicas.len()) {
        return;
    }
    let Ok(Ok(described)) = timeout(SETTINGS_TIMEOUT, client.describe_topics()).await else {
        debug!("the settings of the topics are not known");
        return;
    };
    let minimums: BTreeMap<_, _> = described
        .into_iter()
        .map(|topic| (topic.name, topic.min_in_sync))
        .collect();
    for topic in &mut sample.topics {
        topic.min_in_sync = minimums.get(&topic.name).copied().flatten();
    }
}
