//! A store of topics, which is read and written through its driver as any client would.
//!
//! 1. The positions of groups are read before all dumps, so a restored group may repeat messages, but skips none.
//! 2. Restored partitions begin at offset 0 and have no gaps. So a position becomes the number of messages before it.
//! 3. A topic is deleted and created again before it is filled, so a restore can be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;

use sdtd_catalog::descriptor::DriverAction;
use sdtd_driver::messaging::{
    BatchCompression, BrokerSample, ConsumerGroup, ConsumerOptions, LogPosition, MessageClient,
    MessageSink, PartitionOffsets, PartitionSelection, ProducerOptions, QueuedMessage,
    StoredMessage, TopicPartition,
};
use sdtd_driver::{DriverRequest, ServiceDriver, TopicInfo};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ServiceName;
use sdtd_model::{DesiredTopic, StopSignal};
use sdtd_run::session::Session;
use sdtd_run::verify::Prober;

use crate::dump_file::StoreFiles;
use crate::manifest::{DumpFile, RecordCounts, TopicDump};
use crate::message_line::{append_message_line, parse_message_line};

/// How long a partition may be unavailable, and how long a group may keep members that have stopped.
const SERVICE_WITHIN: Duration = Duration::from_secs(60);
/// The beginning of the topic settings that would replace or refuse old timestamps. They are set after the messages.
const TIMESTAMP_SETTINGS: &str = "message.timestamp.";
/// The end of the topic settings that name brokers during a move of replicas.
const THROTTLE_SETTINGS: &str = ".throttled.replicas";
/// The topic setting with the number of replicas that a write needs.
const MIN_IN_SYNC: &str = "min.insync.replicas";

/// Dumps, restores and counts a running service's topics and consumer group offsets, through its driver.
pub(crate) struct TopicStore<'a> {
    session: &'a Session,
    driver: &'a Arc<dyn ServiceDriver>,
    request: DriverRequest<'a>,
    client: Arc<dyn MessageClient>,
    broker_count: usize,
    /// The groups with the positions that a dump stores.
    groups: Vec<ConsumerGroup>,
}

impl<'a> TopicStore<'a> {
    /// Creates a client for a service's topics, without contacting it; fails if sdtd lacks its driver or credentials.
    pub fn new(
        session: &'a Session,
        prober: &'a Prober,
        service: &'a ServiceName,
        action: &'a DriverAction,
    ) -> Result<Self, Problem> {
        prober.credentials.identity()?;
        let driver = session.drivers.get(&action.driver).ok_or_else(|| {
            let cause = format!("sdtd has no driver for the topics of {service}");
            Problem::new(ErrorCode::ActionUnsupported, cause)
        })?;
        let request = prober.driver_request(&action.action, service, None);
        let messaging = driver.require_messaging()?;
        let brokers = messaging.list_brokers(request);
        Ok(Self {
            session,
            driver,
            request,
            client: messaging.create_client(Arc::clone(request.dialer), &brokers),
            broker_count: brokers.len(),
            groups: Vec::new(),
        })
    }

    /// Fetches the committed offsets of all consumer groups from the brokers, and keeps them for a later dump.
    pub async fn read_positions(&mut self) -> Result<(), Problem> {
        let samples = self.sample_leaders().await?.into_iter();
        self.groups = samples.flat_map(|sample| sample.groups).collect();
        Ok(())
    }

    /// Writes each non-internal topic to a file; returns their definitions, files and group offsets, and counts.
    pub async fn dump(
        &self,
        files: &StoreFiles,
    ) -> Result<(BTreeMap<String, TopicDump>, RecordCounts), Problem> {
        let samples = self.sample_leaders().await?.into_iter();
        let mut offsets = samples
            .flat_map(|sample| sample.offsets)
            .collect::<Vec<_>>();
        offsets.retain(|(_, stored)| stored.start > 0);
        let shortened: BTreeSet<String> = offsets.into_iter().map(|(id, _)| id.topic).collect();
        let topics = self.driver.require_topics()?;
        let mut topics = topics.list_topics(self.request).await?;
        topics.retain(|topic| !topic.internal);
        let (mut dumps, mut counts) = (BTreeMap::new(), RecordCounts::new());
        for (number, topic) in topics.into_iter().enumerate() {
            let mut tally = MessageTally::new(&topic.name, &self.groups);
            // Not by its name, which can be too long for a file, or differ from another only in case.
            let part = format!("topic-{number}");
            let file = self.dump_topic(&topic.name, files, &part, &mut tally);
            let dump = TopicDump {
                file: file.await?,
                definition: definition_of(&topic),
                positions: tally.translated_positions(),
                keeps_offsets: !tally.has_gaps && !shortened.contains(&topic.name),
            };
            counts.insert(topic.name.clone(), tally.total());
            dumps.insert(topic.name, dump);
        }
        Ok((dumps, counts))
    }

    /// Reads a topic up to its present end into a file, and counts its messages in `tally`.
    async fn dump_topic(
        &self,
        topic: &str,
        files: &StoreFiles,
        part: &str,
        tally: &mut MessageTally,
    ) -> Result<DumpFile, Problem> {
        let mut writer = files.create_writer(part).await?;
        let (sender, mut chunks) = mpsc::channel::<Vec<u8>>(2);
        // A task of its own, since the sink blocks while the channel is full.
        let writing = tokio::spawn(async move {
            while let Some(chunk) = chunks.recv().await {
                if !writer.write_chunk(&chunk).await {
                    break;
                }
            }
            writer.finish().await
        });
        let options = ConsumerOptions {
            topic: topic.to_owned(),
            partitions: PartitionSelection::All,
            from: LogPosition::Start,
            is_following: false,
            timeout: self.time_limit(),
            // A consumer that is stopped reports success, and its file would look complete.
            stop: StopSignal::default(),
        };
        let mut sink = DumpSink {
            tally,
            lines: Vec::new(),
            sender,
        };
        let consumed = self.client.consume(&options, &mut sink).await;
        let _ = sink.flush();
        drop(sink);
        let written = writing.await;
        let file = written
            .map_err(|error| Problem::new(ErrorCode::InternalError, error.to_string()))??;
        consumed.map(|()| file)
    }

    /// Deletes, recreates and fills the backup's topics, and sets their consumer groups' offsets. Other topics stay.
    pub async fn restore(
        &self,
        files: &StoreFiles,
        dumps: &BTreeMap<String, TopicDump>,
    ) -> Result<(), Problem> {
        let existing = self.client.list_topics().await?.into_iter();
        let mut replaced: Vec<String> = existing.map(|topic| topic.name).collect();
        replaced.retain(|name| dumps.contains_key(name));
        if !replaced.is_empty() {
            let topics = self.driver.require_topics()?;
            topics.delete_topics(self.request, &replaced).await?;
        }
        let mut groups: BTreeMap<&str, PartitionOffsets> = BTreeMap::new();
        for (name, dump) in dumps {
            let in_inventory = self.session.cluster.topics.get(name);
            let definition = fit_definition(&dump.definition, in_inventory, self.broker_count);
            let mut while_filled = definition.clone();
            while_filled
                .config
                .retain(|key, _| !key.starts_with(TIMESTAMP_SETTINGS));
            self.retry_until_time_limit(async || self.ensure_topic(name, &while_filled).await)
                .await?;
            self.fill_topic(name, files, &dump.file).await?;
            if definition != while_filled {
                self.ensure_topic(name, &definition).await?;
            }
            for (group, positions) in &dump.positions {
                let offsets = groups.entry(group).or_default();
                for (partition, offset) in positions {
                    offsets.insert(TopicPartition::new(name, *partition), *offset);
                }
            }
        }
        for (group, offsets) in &groups {
            let reset =
                self.retry_until_time_limit(async || self.client.reset_group(group, offsets).await);
            reset.await.map_err(|problem| Problem {
                cause: format!("the group {group} can't be restored: {}", problem.cause),
                ..problem.with_help("stop its consumers")
            })?;
        }
        Ok(())
    }

    /// Creates a topic, or corrects its settings.
    async fn ensure_topic(&self, name: &str, definition: &DesiredTopic) -> Result<(), Problem> {
        let wanted = BTreeMap::from([(name.to_owned(), definition.clone())]);
        let topics = self.driver.require_topics()?;
        for change in topics.compare_topics(self.request, &wanted).await? {
            self.driver.apply_change(self.request, &change).await?;
        }
        Ok(())
    }

    /// Writes the messages of a file to a topic, each to its partition and in order.
    async fn fill_topic(
        &self,
        topic: &str,
        files: &StoreFiles,
        file: &DumpFile,
    ) -> Result<(), Problem> {
        let options = ProducerOptions {
            topic: topic.to_owned(),
            compression: BatchCompression::Lz4,
            timeout: self.time_limit(),
        };
        let (sender, batches) = mpsc::channel(2);
        let mut ignore_acknowledged = |_: &[QueuedMessage]| {};
        let (produced, read) = tokio::join!(
            self.client
                .produce(&options, batches, &mut ignore_acknowledged),
            send_messages(files, file, sender)
        );
        produced.and(read)
    }

    /// Asks the brokers for each non-internal topic's number of messages, as end minus start offsets of its partitions.
    pub async fn count_records(&self) -> Result<RecordCounts, Problem> {
        let mut counts = RecordCounts::new();
        for sample in self.sample_leaders().await? {
            let internal = sample.topics.iter().filter(|topic| topic.internal);
            let internal: BTreeSet<&String> = internal.map(|topic| &topic.name).collect();
            for (partition, offsets) in &sample.offsets {
                if !internal.contains(&partition.topic) {
                    *counts.entry(partition.topic.clone()).or_default() +=
                        offsets.end.abs_diff(offsets.start);
                }
            }
        }
        Ok(counts)
    }

    /// Asks each broker that leads a partition for its offsets and groups. Other brokers have none, and may be down.
    async fn sample_leaders(&self) -> Result<Vec<BrokerSample>, Problem> {
        let topics = self.client.list_topics().await?;
        let partitions = topics.iter().flat_map(|topic| &topic.partitions);
        let leaders: BTreeSet<i32> = partitions.filter_map(|p| p.leader).collect();
        let mut samples = Vec::new();
        for broker in leaders {
            let sample =
                self.retry_until_time_limit(async || self.client.sample_broker(broker).await);
            samples.push(sample.await?);
        }
        Ok(samples)
    }

    /// Repeats a request every second until it succeeds; returns its last error after 60 s times the patience factor.
    async fn retry_until_time_limit<T>(
        &self,
        request: impl AsyncFn() -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        let deadline = Instant::now() + self.time_limit();
        loop {
            match request().await {
                Err(_) if Instant::now() < deadline => {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
                result => return result,
            }
        }
    }

    /// Returns the time limit for requests to the service: 60 seconds, multiplied by the `--patience` factor.
    fn time_limit(&self) -> Duration {
        SERVICE_WITHIN * self.session.patience
    }
}

/// Parses the messages of a dump file and sends them to the channel in batches, until either ends.
async fn send_messages(
    files: &StoreFiles,
    file: &DumpFile,
    sender: mpsc::Sender<Vec<QueuedMessage>>,
) -> Result<(), Problem> {
    let (mut reader, mut text) = (files.open_reader(file).await?, Vec::new());
    while let Some(chunk) = reader.read_chunk().await? {
        text.extend(chunk);
        let Some(last_break) = text.iter().rposition(|byte| *byte == b'\n') else {
            continue;
        };
        let lines = text[..last_break].split(|byte| *byte == b'\n');
        let batch: Result<Vec<_>, _> = lines.map(parse_message_line).collect();
        let batch = batch.map_err(|reason| files.damage_problem(&file.name, &reason))?;
        if sender.send(batch).await.is_err() {
            break;
        }
        text.drain(..=last_break);
    }
    Ok(())
}

/// Returns the partition count, replica count and settings of an existing topic, without replication throttles.
fn definition_of(topic: &TopicInfo) -> DesiredTopic {
    let mut config = topic.config.clone();
    config.retain(|key, _| !key.ends_with(THROTTLE_SETTINGS));
    DesiredTopic {
        partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
        replication: i16::try_from(topic.replication).unwrap_or(i16::MAX),
        config,
    }
}

/// Adapts a saved topic: the inventory's values win (never fewer partitions); unlisted, replicas are capped at brokers.
/// It never gets fewer partitions than it had.
fn fit_definition(
    saved: &DesiredTopic,
    in_inventory: Option<&DesiredTopic>,
    broker_count: usize,
) -> DesiredTopic {
    let mut fitted = saved.clone();
    let most_replicas = i16::try_from(broker_count).unwrap_or(i16::MAX);
    fitted.replication = match in_inventory {
        Some(wanted) => wanted.replication,
        None => saved.replication.min(most_replicas),
    };
    if fitted.replication != saved.replication {
        fitted.config.remove(MIN_IN_SYNC);
    }
    if let Some(wanted) = in_inventory {
        fitted.partitions = saved.partitions.max(wanted.partitions);
        fitted.config.extend(wanted.config.clone());
    }
    fitted
}

/// A group's committed offset in a partition, and the number of dumped messages before it.
struct GroupPosition {
    group: String,
    committed: i64,
    messages_before: i64,
}

/// Counts the dumped messages of a topic: all, and those before each group's position.
struct MessageTally {
    /// The number of messages in each partition.
    counts: BTreeMap<i32, u64>,
    /// Whether any message gets another offset in a restore.
    has_gaps: bool,
    /// The positions in each partition.
    positions: BTreeMap<i32, Vec<GroupPosition>>,
}

impl MessageTally {
    /// Creates an empty tally for the groups that have positions in a topic.
    fn new(topic: &str, groups: &[ConsumerGroup]) -> Self {
        let mut positions: BTreeMap<i32, Vec<GroupPosition>> = BTreeMap::new();
        for group in groups {
            for (id, committed) in group.committed.iter().filter(|(id, _)| id.topic == topic) {
                let of_partition = positions.entry(id.partition).or_default();
                of_partition.push(GroupPosition {
                    group: group.name.clone(),
                    committed: *committed,
                    messages_before: 0,
                });
            }
        }
        Self {
            counts: BTreeMap::new(),
            has_gaps: false,
            positions,
        }
    }

    /// Counts a message for its partition and for each group that has already read it, and notes a gap in the offsets.
    fn add_message(&mut self, partition: i32, offset: i64) {
        let count = self.counts.entry(partition).or_default();
        self.has_gaps |= offset.unsigned_abs() != *count;
        *count += 1;
        for position in self.positions.get_mut(&partition).into_iter().flatten() {
            position.messages_before += i64::from(offset < position.committed);
        }
    }

    /// Returns the number of all messages.
    fn total(&self) -> u64 {
        self.counts.values().sum()
    }

    /// Returns the offsets that the groups have in the restored topic, by group and partition.
    fn translated_positions(&self) -> BTreeMap<String, BTreeMap<i32, i64>> {
        let mut groups: BTreeMap<String, BTreeMap<i32, i64>> = BTreeMap::new();
        for (partition, positions) in &self.positions {
            for position in positions {
                let offsets = groups.entry(position.group.clone()).or_default();
                offsets.insert(*partition, position.messages_before);
            }
        }
        groups
    }
}

/// Counts a consumer's messages, and passes them as lines to the task that writes the file.
struct DumpSink<'a> {
    tally: &'a mut MessageTally,
    lines: Vec<u8>,
    sender: mpsc::Sender<Vec<u8>>,
}

impl MessageSink for DumpSink<'_> {
    /// Counts a message, and keeps its line until the next flush.
    fn accept_message(&mut self, message: &StoredMessage) -> ControlFlow<()> {
        self.tally.add_message(message.partition, message.offset);
        append_message_line(&mut self.lines, message);
        ControlFlow::Continue(())
    }

    /// Passes the buffered lines to the task that writes the file, blocking while it is busy; `Break` if it has failed.
    fn flush(&mut self) -> ControlFlow<()> {
        let lines = std::mem::take(&mut self.lines);
        match tokio::task::block_in_place(|| self.sender.blocking_send(lines)) {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        }
    }

    /// Does nothing: a consumer's notes for the user, such as on expired messages, don't matter for a backup.
    fn show_note(&mut self, _text: &str) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_skip_deleted_messages_and_gaps() {
        let group = |name: &str, offset: i64| ConsumerGroup {
            name: name.to_owned(),
            committed: [
                (TopicPartition::new("events", 1), offset),
                (TopicPartition::new("other", 0), 5),
            ]
            .into(),
            ..ConsumerGroup::default()
        };
        let groups = [group("behind", 3), group("amid", 104), group("done", 108)];
        let mut tally = MessageTally::new("events", &groups);
        for (partition, offset) in [(1, 100), (0, 0), (1, 101), (1, 104), (1, 106)] {
            tally.add_message(partition, offset);
        }
        let positions = tally.translated_positions();
        assert_eq!((tally.total(), tally.has_gaps), (5, true));
        for (name, offset) in [("behind", 0), ("amid", 2), ("done", 4)] {
            assert_eq!(positions[name], BTreeMap::from([(1, offset)]), "{name}");
        }
    }

    #[test]
    fn a_topic_fits_the_inventory_and_the_brokers_and_keeps_its_partitions() {
        let topic = |partitions, replication, config: &[(&str, &str)]| DesiredTopic {
            partitions,
            replication,
            config: config
                .iter()
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
        };
        let saved = topic(6, 3, &[(MIN_IN_SYNC, "2"), ("retention.ms", "1")]);
        assert_eq!(fit_definition(&saved, None, 5), saved);
        assert_eq!(
            fit_definition(&saved, None, 1),
            topic(6, 1, &[("retention.ms", "1")])
        );
        let wanted = topic(3, 2, &[("retention.ms", "9")]);
        assert_eq!(
            fit_definition(&saved, Some(&wanted), 5),
            topic(6, 2, &[("retention.ms", "9")])
        );
    }
}
