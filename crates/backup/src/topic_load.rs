//! Creates topics, and fills them from the files of a backup.
//!
//! A topic is filled with settings that accept every message and delete none. It is read back and
//! compared, and only then gets its own settings.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use sha2::{Digest, Sha256};
use tokio::sync::mpsc;
use tracing::debug;

use sdtd_driver::messaging::{
    BatchCompression, MessageContent, MessageSink, ProducerOptions, QueuedMessage, StoredMessage,
};
use sdtd_model::event::Problem;
use sdtd_model::{DesiredTopic, MIN_ISR};
use sdtd_plan_model::ResourceChange;

use crate::data_summary::DataSummary;
use crate::dump_file::StoreFiles;
use crate::manifest::{DumpFile, TopicDump};
use crate::message_line::parse_message_line;
use crate::store_results::compare_data;
use crate::topic_store::{CONCURRENT_TOPICS, TopicStore};

/// The maximum length of a line of a dump. The largest message that the client reads has 128 MiB,
/// and a third more in base64.
const MAX_LINE_BYTES: usize = 176 << 20;

/// A saved topic, and the topic into which it is loaded.
pub(crate) struct TopicLoad<'d> {
    pub name: String,
    pub saved_name: &'d str,
    pub definition: DesiredTopic,
    pub dump: &'d TopicDump,
}

/// The first problem of each topic that has one, by the topic's name.
type TopicFailures = BTreeMap<String, Problem>;

impl TopicStore<'_> {
    /// Creates topics, writes the messages of their files to them, and verifies them by reading back.
    pub async fn load_topics(
        &self,
        loads: &[TopicLoad<'_>],
        files: &StoreFiles,
    ) -> Result<TopicFailures, Problem> {
        let lenient = self.driver.require_topics()?.loading_settings(self.request);
        let while_loading = loads.iter().map(|load| {
            let mut definition = load.definition.clone().with_defaults();
            definition.config.retain(|key, _| key == MIN_ISR);
            definition.config.extend(lenient.clone());
            (load.name.clone(), definition)
        });
        let mut failures = self.ensure_topics(while_loading.collect(), true).await;

        let created = loads
            .iter()
            .filter(|load| !failures.contains_key(&load.name));
        let created = Vec::from_iter(created);
        let fills = created.iter().map(|load| self.fill_topic(load, files));
        let results = stream::iter(Vec::from_iter(fills)).buffered(CONCURRENT_TOPICS);
        let results: Vec<_> = results.collect().await;

        let own = created.iter();
        let own = own.map(|load| (load.name.clone(), load.definition.clone()));
        failures.extend(self.ensure_topics(own.collect(), false).await);
        for (load, result) in created.iter().zip(results) {
            failures.extend(result.err().map(|problem| (load.name.clone(), problem)));
        }
        Ok(failures)
    }

    async fn fill_topic(&self, load: &TopicLoad<'_>, files: &StoreFiles) -> Result<(), Problem> {
        let (topic, file) = (&load.name, &load.dump.file);
        debug!(topic, file = file.name.as_str(), "loading a topic");

        let options = ProducerOptions {
            topic: topic.clone(),
            compression: BatchCompression::Lz4,
            timeout: self.time_limit(),
            max_batch_bytes: None,
        };
        let (sender, batches) = mpsc::channel(2);
        let mut ignore_acknowledged = |_: &[QueuedMessage]| {};
        let (produced, sent) = tokio::join!(
            self.client
                .produce(&options, batches, &mut ignore_acknowledged),
            send_messages(files, file, sender)
        );
        let sent = produced.and(sent)?;

        let mut stored = MessageDigests::default();
        self.client
            .consume(&self.read_options(topic), &mut stored)
            .await?;

        let mut expected = sent.to_summary();
        let found = stored.to_summary();
        // A partition that got no message must be empty, too.
        for partition in found.counts.keys() {
            expected.add_records(partition, 0, None);
        }
        compare_data("its partitions", &expected, &found)
    }

    /// Creates topics, or corrects their settings: all at once, or else each on its own. New topics
    /// are retried, because the deletion of the old ones may take long.
    async fn ensure_topics(
        &self,
        wanted: BTreeMap<String, DesiredTopic>,
        are_new: bool,
    ) -> TopicFailures {
        let mut failures = TopicFailures::new();
        if let Ok(changes) = self.compare_topics(&wanted).await
            && self
                .driver
                .try_to_apply_together(self.request, &changes)
                .await
        {
            return failures;
        }

        for (name, definition) in wanted {
            let wanted = BTreeMap::from([(name.clone(), definition)]);
            let ensure = async || {
                for change in self.compare_topics(&wanted).await? {
                    self.driver.apply_change(self.request, &change).await?;
                }
                Ok(())
            };
            let ensured = if are_new {
                self.retry_until_time_limit(ensure).await
            } else {
                ensure().await
            };
            failures.extend(ensured.err().map(|problem| (name, problem)));
        }
        failures
    }

    async fn compare_topics(
        &self,
        wanted: &BTreeMap<String, DesiredTopic>,
    ) -> Result<Vec<ResourceChange>, Problem> {
        let topics = self.driver.require_topics()?;
        topics.compare_topics(self.request, wanted).await
    }
}

/// The number of messages in each partition, and a hash of all of them in their order.
#[derive(Default)]
struct MessageDigests(BTreeMap<i32, (u64, Sha256)>);

impl MessageDigests {
    fn add_message(&mut self, partition: i32, content: &MessageContent) {
        let (count, hash) = self.0.entry(partition).or_default();
        *count += 1;
        hash.update(content.timestamp_ms.to_be_bytes());
        hash.update(content.headers.len().to_be_bytes());

        // Each field comes with its length, so that no two messages give the same bytes.
        let headers = content.headers.iter();
        let fields = [content.key.as_ref(), content.value.as_ref()].into_iter();
        for field in fields.chain(headers.flat_map(|(name, value)| [Some(name), value.as_ref()])) {
            hash.update(field.map_or(usize::MAX, Bytes::len).to_be_bytes());
            hash.update(field.map_or(&[][..], |bytes| bytes));
        }
    }

    fn to_summary(&self) -> DataSummary {
        let mut summary = DataSummary::default();
        for (partition, (count, hash)) in &self.0 {
            let digest = hash.clone().finalize();
            let digest = digest.first_chunk().copied().map(u64::from_be_bytes);
            summary.add_records(&format!("partition {partition}"), *count, digest);
        }
        summary
    }
}

impl MessageSink for MessageDigests {
    fn accept_message(&mut self, message: &StoredMessage) -> ControlFlow<()> {
        self.add_message(message.partition, &message.content);
        ControlFlow::Continue(())
    }

    fn flush(&mut self) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    /// Notes are ignored: any missing message shows in the comparison of the digests.
    fn show_note(&mut self, _text: &str) {}
}

/// Parses the messages of a dump file and sends them to the channel in batches, until either ends.
async fn send_messages(
    files: &StoreFiles,
    file: &DumpFile,
    sender: mpsc::Sender<Vec<QueuedMessage>>,
) -> Result<MessageDigests, Problem> {
    let mut reader = files.open_reader(file).await?;
    let mut digests = MessageDigests::default();
    let mut text = Vec::new();
    while let Some(chunk) = reader.read_chunk().await? {
        // A chunk may end within a line, whose beginning then waits for the next one.
        let last_break = chunk
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map(|at| text.len() + at);
        text.extend(chunk);
        let Some(last_break) = last_break else {
            if text.len() > MAX_LINE_BYTES {
                return Err(files.damage_problem(&file.name, "a message is too large"));
            }
            continue;
        };

        let lines = text[..last_break].split(|byte| *byte == b'\n');
        let batch: Result<Vec<_>, _> = lines.map(parse_message_line).collect();
        let batch = batch.map_err(|reason| {
            files.damage_problem(&file.name, &format!("{:.400}", reason.to_string()))
        })?;
        for message in &batch {
            digests.add_message(message.partition.unwrap_or_default(), &message.content);
        }
        if sender.send(batch).await.is_err() {
            break;
        }
        text.drain(..=last_break);
    }
    Ok(digests)
}
