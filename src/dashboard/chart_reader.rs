//! Reads topics into the charts that pages show.
//!
//! 1. A chart has one consumer, however many pages show it. It stops soon after all are closed.
//! 2. The consumer begins at the start of the window, but with no more than 100,000 messages.
//! 3. A lagging consumer seeks to the end of the topic, since a chart shows the present. The
//!    skipped messages are counted.
//! 4. A chart begins anew if messages that it has read are gone: their topic was deleted, or their
//!    partition truncated.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::debug;

use sdtd_driver::TopicInfo;
use sdtd_driver::messaging::{
    ConsumerOptions, LogPosition, MessageClient, MessageSink, PartitionSelection, StoredMessage,
    TopicPartition,
};
use sdtd_model::{ChartSpec, StopSignal};
use sdtd_traffic::{ValueChart, now_ms};

use super::chart_feeds::ChartFeed;
use super::partition_offsets::{PARTITION_TIMEOUT, find_offsets};
use super::shared_state::Dashboard;

/// The maximum number of open charts; each buffers one fetch response per broker.
const MAX_FEEDS: usize = 16;
/// How long a chart is kept without a page, so that a reload finds it.
const IDLE_CHART_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of stored messages that a new consumer reads to backfill its chart.
const MAX_BACKFILL_MESSAGES: i64 = 100_000;
/// The lag in messages above which a consumer that is not catching up seeks to the end.
const MAX_LAG: i64 = 10_000;
/// How often the consumer's lag is checked; also the retry delay after a failure.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Returns the feed of a chart, and starts it if it does not run.
///
/// # Errors
/// The reason if a condition is malformed, or too many charts are open.
pub(super) fn open_feed(
    dashboard: &Arc<Dashboard>,
    spec: &ChartSpec,
) -> Result<Arc<ChartFeed>, String> {
    let mut feeds = dashboard.chart_feeds.lock();
    if let Some(feed) = feeds.get(spec) {
        feed.lock().viewed_at = Instant::now();
        return Ok(Arc::clone(feed));
    }
    if feeds.len() >= MAX_FEEDS {
        return Err("too many charts are open in other tabs".to_owned());
    }

    let feed = Arc::new(ChartFeed::new(ValueChart::new(spec.clone())?));
    feeds.insert(spec.clone(), Arc::clone(&feed));

    let reader = FeedReader {
        dashboard: Arc::clone(dashboard),
        spec: spec.clone(),
        feed: Arc::clone(&feed),
    };
    tokio::spawn(async move {
        tokio::select! {
            () = reader.read_forever() => {}
            () = reader.remove_when_useless() => {}
        }
    });
    Ok(feed)
}

struct FeedReader {
    dashboard: Arc<Dashboard>,
    spec: ChartSpec,
    feed: Arc<ChartFeed>,
}

impl FeedReader {
    async fn remove_when_useless(&self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let mut feeds = self.dashboard.chart_feeds.lock();
            let mut state = self.feed.lock();
            state.chart.forget_old_points(now_ms());
            if state.is_obsolete || state.viewed_at.elapsed() > IDLE_CHART_TIMEOUT {
                feeds.remove(&self.spec);
                return;
            }
        }
    }

    async fn read_forever(&self) {
        let mut backfill_limit = MAX_BACKFILL_MESSAGES;
        loop {
            backfill_limit = match self.follow_topic(backfill_limit).await {
                Ok(backfill_limit) => backfill_limit,
                Err(cause) => {
                    debug!(topic = self.spec.topic, cause, "a chart gets no messages");
                    self.feed.lock().problem = cause;
                    tokio::time::sleep(CHECK_INTERVAL).await;
                    MAX_BACKFILL_MESSAGES
                }
            };
        }
    }

    /// Reads up to `backfill_limit` stored messages and then new ones, until the consumer must be
    /// replaced. Returns the next consumer's backfill limit.
    async fn follow_topic(&self, backfill_limit: i64) -> Result<i64, String> {
        let client = self.dashboard.message_client()?;
        let topics = client
            .list_topics()
            .await
            .map_err(|problem| problem.cause)?;
        let topic = topics.iter().find(|topic| topic.name == self.spec.topic);
        let Some(topic) = topic else {
            let mut state = self.feed.lock();
            state.is_obsolete |= state.chart.counts.read > 0;
            return Err(format!("there is no topic `{}`", self.spec.topic));
        };

        self.check_for_reused_offsets(&*client, topic).await;
        let partitions = self.choose_offsets(&*client, topic, backfill_limit).await;
        let options = ConsumerOptions {
            topic: topic.name.clone(),
            partitions: PartitionSelection::Resumed(partitions),
            from: LogPosition::BeforeEnd(100),
            is_following: true,
            timeout: PARTITION_TIMEOUT,
            stop: StopSignal::default(),
        };
        self.feed.lock().problem.clear();

        let mut sink = FeedSink(&self.feed);
        tokio::select! {
            ended = client.consume(&options, &mut sink) => {
                Err(ended.err().map(|problem| problem.cause).unwrap_or_default())
            }
            backfill_limit = self.wait_until_outdated(&client, topic.partitions.len()) => Ok(backfill_limit),
        }
    }

    /// Finds the first message that is newer than any read so far. It precedes the chart's offset
    /// only if new messages have reused the offsets.
    async fn check_for_reused_offsets(&self, client: &dyn MessageClient, topic: &TopicInfo) {
        let newest_times_ms = self.feed.lock().newest_times_ms.clone();
        for partition in &topic.partitions {
            let index = partition.index;
            let (Some(leader), Some(time)) = (partition.leader, newest_times_ms.get(&index)) else {
                continue;
            };
            let id = TopicPartition::new(&topic.name, index);
            let position = LogPosition::Time(time.saturating_add(1));
            let found = client
                .find_offsets(leader, std::slice::from_ref(&id), position)
                .await
                .inspect_err(|problem| debug!(leader, cause = problem.cause, "no offset by time"))
                .unwrap_or_default();

            let mut state = self.feed.lock();
            if let (Some(found), Some(known)) = (found.get(&id), state.offsets.get(&index)) {
                state.is_obsolete |= found < known;
            }
        }
    }

    /// Returns the offset to begin at in each partition whose leader responds, and counts the
    /// messages that this leaves unread.
    async fn choose_offsets(
        &self,
        client: &dyn MessageClient,
        topic: &TopicInfo,
        backfill_limit: i64,
    ) -> BTreeMap<i32, Option<i64>> {
        let window_start = self.feed.lock().chart.window_start_ms(now_ms());
        let starts = find_offsets(client, topic, LogPosition::Time(window_start)).await;
        let ends = find_offsets(client, topic, LogPosition::End).await;

        let mut state = self.feed.lock();
        let mut wanted = BTreeMap::new();
        for (&index, &end) in &ends {
            // An offset beyond the end is from a topic that was deleted since.
            state.is_obsolete |= state.offsets.get(&index) > Some(&end);
            let known = state.offsets.get(&index).filter(|offset| **offset <= end);
            let offset = known.max(starts.get(&index)).copied().unwrap_or(end);
            wanted.insert(index, (end - offset).max(0));
        }

        // Each partition gets its share, so that all reach about as far back.
        let total = wanted.values().sum::<i64>().max(backfill_limit).max(1);
        for (index, count) in wanted {
            let taken = (i128::from(count) * i128::from(backfill_limit) / i128::from(total)) as i64;
            state.chart.counts.unread += (count - taken).unsigned_abs();
            state.offsets.insert(index, ends[&index] - taken);
            if taken < count {
                // The skipped messages are newer than those read. Forget the timestamp, so that
                // they are not mistaken for a log truncation.
                state.newest_times_ms.remove(&index);
            }
        }

        let indexes = topic.partitions.iter().map(|partition| partition.index);
        indexes
            .map(|index| (index, state.offsets.get(&index).copied()))
            .collect()
    }

    /// Waits until the consumer falls behind, the topic changes, or the dashboard has
    /// reconnected. Returns how many stored messages the next consumer may read.
    async fn wait_until_outdated(&self, client: &Arc<dyn MessageClient>, partitions: usize) -> i64 {
        let mut earlier_lag = i64::MAX;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let cluster = self.dashboard.current_state();
            let topics = &cluster.snapshot.topics;
            let topic = topics.iter().find(|topic| topic.name == self.spec.topic);
            let present_client = self.dashboard.message_client();
            let is_connected = present_client.is_ok_and(|current| Arc::ptr_eq(&current, client));
            let Some(topic) =
                topic.filter(|topic| is_connected && topic.partitions.len() == partitions)
            else {
                return MAX_BACKFILL_MESSAGES;
            };

            let state = self.feed.lock();
            let lags = topic.partitions.iter().filter_map(|partition| {
                Some(partition.offsets.as_ref()?.end - state.offsets.get(&partition.info.index)?)
            });
            let lag = lags.sum();
            if lag > MAX_LAG && lag >= earlier_lag {
                return 0;
            }
            // Restart to clear the problem; the new consumer reports it again if it persists.
            if !state.problem.is_empty() {
                return MAX_BACKFILL_MESSAGES;
            }
            earlier_lag = lag;
        }
    }
}

struct FeedSink<'a>(&'a ChartFeed);

impl MessageSink for FeedSink<'_> {
    fn accept_message(&mut self, message: &StoredMessage) -> ControlFlow<()> {
        let mut state = self.0.lock();
        let expected = state.offsets.insert(message.partition, message.offset + 1);
        state.is_obsolete |= expected > Some(message.offset);
        let time = message.content.timestamp_ms;
        let newest = state
            .newest_times_ms
            .entry(message.partition)
            .or_insert(time);
        *newest = time.max(*newest);
        state.chart.add_message(&message.content, now_ms());
        ControlFlow::Continue(())
    }

    fn flush(&mut self) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    fn show_note(&mut self, text: &str) {
        text.clone_into(&mut self.0.lock().problem);
    }
}
