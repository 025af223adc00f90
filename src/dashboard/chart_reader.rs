//! Reads topics into the charts that pages show.
//!
//! 1. A chart has one consumer, however many pages show it. It ends soon after the last one closes.
//! 2. The consumer begins at the start of the window, but with no more than 100,000 messages.
//! 3. If it falls behind, it goes on at the end of the topic: a chart shows the present. The
//!    messages in between are counted.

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
use sdtd_traffic::quantities::now_ms;
use sdtd_traffic::value_chart::ValueChart;

use super::chart_feeds::ChartFeed;
use super::message_search::PARTITION_TIMEOUT;
use super::shared_state::Dashboard;

/// The most charts at a time; each buffers a response of every broker.
const MOST_FEEDS: usize = 16;
/// How long a chart is kept without a page, so that a reload finds it.
const LINGER: Duration = Duration::from_secs(10);
/// The most messages of the past that are read.
const MOST_PAST_MESSAGES: i64 = 100_000;
/// The lag in messages from which a consumer that does not catch up skips.
const LONGEST_LAG: i64 = 10_000;
/// How often the lag is looked at, and how long the pause after a failure is.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Returns the feed of a chart, and starts it if it does not run.
///
/// # Errors
/// The reason if a condition is malformed, or too many charts are open.
pub(super) fn open_feed(
    dashboard: &Arc<Dashboard>,
    spec: &ChartSpec,
) -> Result<Arc<ChartFeed>, &'static str> {
    let mut feeds = dashboard.chart_feeds.lock();
    if let Some(feed) = feeds.get(spec) {
        feed.lock().viewed_at = Instant::now();
        return Ok(Arc::clone(feed));
    }
    if feeds.len() >= MOST_FEEDS {
        return Err("too many charts are open in other tabs");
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
            () = reader.remove_when_unviewed() => {}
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
    async fn remove_when_unviewed(&self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let mut feeds = self.dashboard.chart_feeds.lock();
            let mut state = self.feed.lock();
            state.chart.forget_old_points(now_ms());
            if state.viewed_at.elapsed() > LINGER {
                feeds.remove(&self.spec);
                return;
            }
        }
    }

    async fn read_forever(&self) {
        let mut most_past = MOST_PAST_MESSAGES;
        loop {
            most_past = match self.follow_topic(most_past).await {
                Ok(most_past) => most_past,
                Err(cause) => {
                    debug!(topic = self.spec.topic, cause, "a chart gets no messages");
                    self.feed.lock().problem = cause;
                    tokio::time::sleep(CHECK_INTERVAL).await;
                    MOST_PAST_MESSAGES
                }
            };
        }
    }

    /// Reads up to `most_past` stored messages and then new ones, until the consumer must be
    /// replaced. Returns `most_past` for the next one.
    async fn follow_topic(&self, most_past: i64) -> Result<i64, String> {
        let client = self.dashboard.message_client()?;
        let topics = client.list_topics().await.map_err(|one| one.cause)?;
        let topic = topics.iter().find(|topic| topic.name == self.spec.topic);
        let topic = topic.ok_or_else(|| format!("there is no topic `{}`", self.spec.topic))?;

        self.rewind_truncated_partitions(&*client, topic).await;
        let partitions = self.choose_offsets(&*client, topic, most_past).await;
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
            most_past = self.wait_until_outdated(&client, topic.partitions.len()) => Ok(most_past),
        }
    }

    /// Goes back to the first message that is newer than all that were read. It lies before the
    /// chart's offset if the partition has lost its end, and new messages got those offsets.
    async fn rewind_truncated_partitions(&self, client: &dyn MessageClient, topic: &TopicInfo) {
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
            if let (Some(found), Some(known)) = (found.get(&id), state.offsets.get_mut(&index)) {
                *known = (*known).min(*found);
            }
        }
    }

    /// Returns the offset to begin at in each partition whose leader answers, and counts the
    /// messages that this leaves unread.
    async fn choose_offsets(
        &self,
        client: &dyn MessageClient,
        topic: &TopicInfo,
        most_past: i64,
    ) -> BTreeMap<i32, Option<i64>> {
        let window_start = self.feed.lock().chart.window_start_ms(now_ms());
        let starts = find_offsets(client, topic, LogPosition::Time(window_start)).await;
        let ends = find_offsets(client, topic, LogPosition::End).await;

        let mut state = self.feed.lock();
        let mut wanted = BTreeMap::new();
        for (&index, &end) in &ends {
            // An offset beyond the end is from a topic that was deleted since.
            let known = state.offsets.get(&index).filter(|offset| **offset <= end);
            let offset = known.max(starts.get(&index)).copied().unwrap_or(end);
            wanted.insert(index, (end - offset).max(0));
        }

        // Each partition gets its share, so that all reach about as far back.
        let total = wanted.values().sum::<i64>().max(most_past).max(1);
        for (index, count) in wanted {
            let taken = (i128::from(count) * i128::from(most_past) / i128::from(total)) as i64;
            state.chart.counts.unread += (count - taken).unsigned_abs();
            state.offsets.insert(index, ends[&index] - taken);
            if taken < count {
                // The skipped messages are newer than those that were read, and no sign of a loss.
                state.newest_times_ms.remove(&index);
            }
        }

        let indexes = topic.partitions.iter().map(|partition| partition.index);
        indexes
            .map(|index| (index, state.offsets.get(&index).copied()))
            .collect()
    }

    /// Waits until the consumer falls behind, the topic changes, or the dashboard has connected
    /// anew. Returns how many stored messages the next consumer may read.
    async fn wait_until_outdated(&self, client: &Arc<dyn MessageClient>, partitions: usize) -> i64 {
        let mut earlier_lag = i64::MAX;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let cluster = self.dashboard.current_state();
            let topics = &cluster.snapshot.topics;
            let topic = topics.iter().find(|topic| topic.name == self.spec.topic);
            let present_client = self.dashboard.message_client();
            let is_connected = present_client.is_ok_and(|one| Arc::ptr_eq(&one, client));
            let Some(topic) =
                topic.filter(|one| is_connected && one.partitions.len() == partitions)
            else {
                return MOST_PAST_MESSAGES;
            };

            let state = self.feed.lock();
            let lags = topic.partitions.iter().filter_map(|partition| {
                Some(partition.offsets.as_ref()?.end - state.offsets.get(&partition.info.index)?)
            });
            let lag = lags.sum();
            if lag > LONGEST_LAG && lag >= earlier_lag {
                return 0;
            }
            // A new consumer says again which partitions are unavailable, if they still are.
            if !state.problem.is_empty() {
                return MOST_PAST_MESSAGES;
            }
            earlier_lag = lag;
        }
    }
}

/// Asks the leaders for the offset of a position, by partition. Those that fail are left out.
async fn find_offsets(
    client: &dyn MessageClient,
    topic: &TopicInfo,
    position: LogPosition,
) -> BTreeMap<i32, i64> {
    let mut by_leader: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
    for partition in &topic.partitions {
        if let Some(leader) = partition.leader {
            let id = TopicPartition::new(&topic.name, partition.index);
            by_leader.entry(leader).or_default().push(id);
        }
    }

    let mut offsets = BTreeMap::new();
    for (leader, partitions) in by_leader {
        match client.find_offsets(leader, &partitions, position).await {
            Ok(found) => offsets.extend(found.into_iter().map(|(id, at)| (id.partition, at))),
            Err(problem) => debug!(leader, cause = problem.cause, "no offsets for a chart"),
        }
    }
    offsets
}

struct FeedSink<'a>(&'a ChartFeed);

impl MessageSink for FeedSink<'_> {
    fn accept_message(&mut self, message: &StoredMessage) -> ControlFlow<()> {
        let mut state = self.0.lock();
        state.offsets.insert(message.partition, message.offset + 1);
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
