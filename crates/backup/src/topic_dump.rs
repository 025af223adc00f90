//! Writes topics to the files of a backup.
//!
//! 1. The offsets of consumer groups and jobs are fetched before all dumps, so after a restore they
//!    may reprocess messages, but skip none.
//! 2. Restored partitions begin at offset 0 and have no gaps. So a committed offset is translated
//!    to the number of dumped messages before it.
//! 3. Committed messages are saved even where an open transaction hides them from consumers.
//! 4. A topic that can't be read does not stop the dump of the others.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio::task::{JoinError, JoinSet};
use tracing::debug;

use sdtd_driver::TopicInfo;
use sdtd_driver::messaging::{
    ConsumerGroup, ConsumerOptions, MessageClient, MessageSink, StoredMessage, TopicPartition,
};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::JobName;
use sdtd_model::{DesiredTopic, StopSignal};

use crate::data_summary::DataSummary;
use crate::dump_file::StoreFiles;
use crate::manifest::{DumpContent, DumpFile, TopicDump};
use crate::message_line::append_message_line;
use crate::store_results::DumpedData;
use crate::topic_store::{CONCURRENT_TOPICS, TopicStore};

/// The suffix of the topic configs that list the throttled replicas during a reassignment.
const THROTTLE_CONFIG_SUFFIX: &str = ".throttled.replicas";

impl TopicStore<'_> {
    /// Writes each selected topic to a file.
    pub async fn dump(&self, files: &StoreFiles) -> Result<DumpedData, Problem> {
        let samples = self.sample_leaders().await?;
        let stored = samples.iter().flat_map(|sample| &sample.offsets);
        let shortened: BTreeSet<&String> = stored
            .filter(|(_, range)| range.start > 0)
            .map(|(id, _)| &id.topic)
            .collect();
        let topics = self
            .driver
            .require_topics()?
            .list_topics(self.request)
            .await?;

        // Committed offsets are stored in an internal topic, whose partitions may be offline.
        let mut failures = Vec::new();
        let internal = topics
            .iter()
            .filter(|topic| topic.internal && topic.name.starts_with("__"));
        if internal
            .flat_map(|topic| &topic.partitions)
            .any(|partition| partition.leader.is_none())
        {
            let cause = "the positions of some groups may be missing, since their brokers are down";
            failures.push(Problem::new(ErrorCode::PartitionUnavailable, cause));
        }

        let selected = topics.iter().filter(|topic| self.is_selected(topic));
        let mut waiting = selected.enumerate();
        // Tasks, since a consumer blocks while its file is behind.
        let mut running = JoinSet::new();
        let mut dumps = BTreeMap::new();
        let mut summary = DataSummary::default();
        loop {
            for (number, topic) in waiting.by_ref().take(CONCURRENT_TOPICS - running.len()) {
                let is_shortened = shortened.contains(&topic.name);
                let dumper = self.create_dumper(topic, number, files);
                let name = topic.name.clone();
                running.spawn(async move { (name, dumper.run(is_shortened).await) });
            }
            let Some(ended) = running.join_next().await else {
                break;
            };

            match ended.map_err(task_problem)? {
                (name, Ok((dump, count))) => {
                    summary.add_records(&name, count, None);
                    dumps.insert(name, dump);
                }
                (_, Err(problem)) if problem.code == ErrorCode::BackupFolderFailed => {
                    return Err(problem);
                }
                (name, Err(problem)) => failures.push(Problem {
                    cause: format!("the topic {name} is missing: {}", problem.cause),
                    help: Some("`sdtd status` shows what is down".to_owned()),
                    ..problem
                }),
            }
        }

        failures.sort_by(|a, b| a.cause.cmp(&b.cause));
        Ok(DumpedData {
            content: DumpContent::Topics(dumps),
            summary,
            omissions: Vec::new(),
            failures,
        })
    }

    fn create_dumper(&self, topic: &TopicInfo, number: usize, files: &StoreFiles) -> TopicDumper {
        let name = &topic.name;
        let jobs = self.jobs.iter();
        TopicDumper {
            client: Arc::clone(&self.client),
            options: self.read_options(name),
            stop: self.session.stop.clone(),
            files: files.clone(),
            // Files are numbered, because a topic's name can be too long for a file name, or differ
            // from another only in case.
            part: format!("topic-{number}"),
            definition: definition_of(topic),
            is_on_all_brokers: topic.replication >= self.broker_count,
            positions: offsets_of(name, &self.groups),
            position_metadata: metadata_of(name, &self.groups),
            job_positions: jobs
                .filter_map(|(job, own)| Some((job.clone(), own.get(name)?.clone())))
                .collect(),
        }
    }
}

/// Writes one topic to its file. The fields after `part` become those of its [`TopicDump`].
struct TopicDumper {
    client: Arc<dyn MessageClient>,
    options: ConsumerOptions,
    stop: StopSignal,
    files: StoreFiles,
    part: String,
    definition: DesiredTopic,
    is_on_all_brokers: bool,
    positions: BTreeMap<String, BTreeMap<i32, i64>>,
    position_metadata: BTreeMap<String, BTreeMap<i32, String>>,
    job_positions: BTreeMap<JobName, BTreeMap<String, BTreeMap<i32, i64>>>,
}

impl TopicDumper {
    /// Returns the topic's entry for the manifest, and the number of its messages. `is_shortened`
    /// says that the retention has deleted the first messages of a partition.
    async fn run(mut self, is_shortened: bool) -> Result<(TopicDump, u64), Problem> {
        debug!(
            topic = self.options.topic,
            part = self.part,
            "dumping a topic"
        );
        let mut positions = std::mem::take(&mut self.positions);
        let mut job_positions = std::mem::take(&mut self.job_positions);
        let mut tally = {
            let of_jobs = job_positions.values_mut().flat_map(BTreeMap::values_mut);
            MessageTally::new(positions.values_mut().chain(of_jobs))
        };
        let file = self.write_file(&mut tally).await?;

        let count = tally.total();
        let dump = TopicDump {
            file,
            definition: self.definition,
            is_on_all_brokers: self.is_on_all_brokers,
            oldest_ms: tally.oldest_ms,
            keeps_offsets: !tally.has_gaps && !is_shortened,
            positions,
            position_metadata: self.position_metadata,
            job_positions,
        };
        Ok((dump, count))
    }

    /// Reads the topic up to its present end into the file, and counts its messages in `tally`.
    async fn write_file(&self, tally: &mut MessageTally<'_>) -> Result<DumpFile, Problem> {
        let mut writer = self.files.create_writer(&self.part).await?;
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

        let mut sink = DumpSink {
            tally,
            lines: Vec::new(),
            hidden: Vec::new(),
            sender,
            stop: self.stop.clone(),
        };

        let mut consumed = self.client.consume(&self.options, &mut sink).await;
        for (partition, offsets) in std::mem::take(&mut sink.hidden) {
            debug!(%partition, ?offsets, "reading behind an open transaction");
            let rest = self
                .client
                .consume_behind_open_transaction(
                    &partition,
                    offsets,
                    self.options.timeout,
                    &mut sink,
                )
                .await;
            consumed = consumed.and(rest);
        }

        // If writing has failed, the writer's task returns the error below.
        let _ = sink.flush();
        drop(sink);

        let file = writing.await.map_err(task_problem)??;
        if self.stop.is_cancelled() {
            return Err(Problem::new(
                ErrorCode::Interrupted,
                "the run was interrupted",
            ));
        }
        consumed.map(|()| file)
    }
}

fn task_problem(error: JoinError) -> Problem {
    Problem::new(ErrorCode::InternalError, error.to_string())
}

/// Throttles are left out: they name the brokers of a move, which a restore does not have.
fn definition_of(topic: &TopicInfo) -> DesiredTopic {
    let mut config = topic.config.clone();
    config.retain(|key, _| !key.ends_with(THROTTLE_CONFIG_SUFFIX));
    DesiredTopic {
        partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
        replication: i16::try_from(topic.replication).unwrap_or(i16::MAX),
        config,
    }
}

/// Returns the committed offsets in a topic, by group and partition.
fn offsets_of(topic: &str, groups: &[ConsumerGroup]) -> BTreeMap<String, BTreeMap<i32, i64>> {
    let mut all: BTreeMap<String, BTreeMap<i32, i64>> = BTreeMap::new();
    for group in groups {
        for (id, offset) in group.committed.iter().filter(|(id, _)| id.topic == topic) {
            let offsets = all.entry(group.name.clone()).or_default();
            offsets.insert(id.partition, *offset);
        }
    }
    all
}

/// Returns the metadata of the committed offsets in a topic, by group and partition.
fn metadata_of(topic: &str, groups: &[ConsumerGroup]) -> BTreeMap<String, BTreeMap<i32, String>> {
    let mut all: BTreeMap<String, BTreeMap<i32, String>> = BTreeMap::new();
    for group in groups {
        for (id, text) in group.metadata.iter().filter(|(id, _)| id.topic == topic) {
            all.entry(group.name.clone())
                .or_default()
                .insert(id.partition, text.clone());
        }
    }
    all
}

/// A reader's offset in a partition, and the number of dumped messages before it.
struct ReaderPosition<'p> {
    offset: i64,
    messages_before: &'p mut i64,
}

/// Counts the dumped messages of a topic: all, and those before each reader's offset.
struct MessageTally<'p> {
    /// The number of messages in each partition.
    counts: BTreeMap<i32, u64>,
    /// Whether any message gets another offset in a restore.
    has_gaps: bool,
    oldest_ms: Option<i64>,
    /// The readers' offsets in each partition.
    positions: BTreeMap<i32, Vec<ReaderPosition<'p>>>,
}

impl<'p> MessageTally<'p> {
    /// Takes each reader's offsets by partition, and translates them in place to those of the
    /// restored topic while the messages are counted.
    fn new(readers: impl Iterator<Item = &'p mut BTreeMap<i32, i64>>) -> Self {
        let mut positions: BTreeMap<i32, Vec<_>> = BTreeMap::new();
        for (partition, offset) in readers.flatten() {
            let of_partition = positions.entry(*partition).or_default();
            of_partition.push(ReaderPosition {
                offset: std::mem::take(offset),
                messages_before: offset,
            });
        }
        Self {
            counts: BTreeMap::new(),
            has_gaps: false,
            oldest_ms: None,
            positions,
        }
    }

    fn add_message(&mut self, partition: i32, offset: i64) {
        let count = self.counts.entry(partition).or_default();
        self.has_gaps |= offset.unsigned_abs() != *count;
        *count += 1;
        for position in self.positions.get_mut(&partition).into_iter().flatten() {
            *position.messages_before += i64::from(offset < position.offset);
        }
    }

    fn total(&self) -> u64 {
        self.counts.values().sum()
    }
}

/// Counts a consumer's messages, and passes them as lines to the task that writes the file.
struct DumpSink<'a, 'p> {
    tally: &'a mut MessageTally<'p>,
    lines: Vec<u8>,
    /// The offsets that the consumer could not read because of open transactions.
    hidden: Vec<(TopicPartition, Range<i64>)>,
    sender: mpsc::Sender<Vec<u8>>,
    /// A consumer that always has messages never yields, so nothing else could interrupt it.
    stop: StopSignal,
}

impl MessageSink for DumpSink<'_, '_> {
    fn accept_message(&mut self, message: &StoredMessage) -> ControlFlow<()> {
        self.tally.add_message(message.partition, message.offset);
        let time = message.content.timestamp_ms;
        if time >= 0 && self.tally.oldest_ms.is_none_or(|oldest| time < oldest) {
            self.tally.oldest_ms = Some(time);
        }
        append_message_line(&mut self.lines, message);
        ControlFlow::Continue(())
    }

    /// Blocks while the task that writes the file is busy.
    fn flush(&mut self) -> ControlFlow<()> {
        let lines = std::mem::take(&mut self.lines);
        match tokio::task::block_in_place(|| self.sender.blocking_send(lines)) {
            Ok(()) if !self.stop.is_cancelled() => ControlFlow::Continue(()),
            _ => ControlFlow::Break(()),
        }
    }

    /// A consumer's notes for the user, such as on expired messages, don't matter for a backup.
    fn show_note(&mut self, _text: &str) {}

    fn note_open_transaction(&mut self, partition: &TopicPartition, hidden: Range<i64>) {
        self.hidden.push((partition.clone(), hidden));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committed_offsets_are_translated_across_deleted_messages_and_gaps() {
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
        let mut positions = offsets_of("events", &groups);
        let mut tally = MessageTally::new(positions.values_mut());
        for (partition, offset) in [(1, 100), (0, 0), (1, 101), (1, 104), (1, 106)] {
            tally.add_message(partition, offset);
        }
        assert_eq!((tally.total(), tally.has_gaps), (5, true));
        for (name, offset) in [("behind", 0), ("amid", 2), ("done", 4)] {
            assert_eq!(positions[name], BTreeMap::from([(1, offset)]), "{name}");
        }
    }
}
