//! Reads the messages of `sdtd produce` from lines or samples. Everything before a malformed line
//! is sent, nothing after.

use std::io::{BufRead, BufReader, Read};

use sdtd_driver::messaging::QueuedMessage;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use crate::message_feeder::MessageFeeder;
use crate::message_text::{MessageFormat, ParsedMessage};
use crate::samples::SampleKind;

/// The longest line of input in bytes.
const MAX_LINE_BYTES: u64 = 100 << 20;

/// An open file or the standard input, with its name for error messages.
pub struct LineSource {
    /// The name of the source in error messages.
    pub name: String,
    /// The reader for the source's lines.
    pub reader: Box<dyn Read + Send>,
}

/// How the partition of a new message is chosen.
#[derive(Debug, Clone, Copy)]
pub enum PartitionChoice {
    /// By the hash of the message's key; without a key, the producer chooses.
    ByKey,
    /// Every message goes to the partition with this index.
    Fixed(i32),
    /// The partition that the message's line names, if any.
    FromLine {
        /// The number of the topic's partitions.
        partition_count: usize,
    },
}

/// Turns lines or samples into messages for a producer, up to a given number.
pub struct MessageInput {
    /// Paces the messages and hands them over.
    pub feeder: MessageFeeder,
    /// The format in which input lines are parsed into messages.
    pub format: MessageFormat,
    /// The separator between key and value in a line of text or hex.
    pub key_separator: Option<String>,
    /// How partitions are chosen.
    pub partition: PartitionChoice,
    /// How many more messages may be sent.
    pub remaining: u64,
}

impl MessageInput {
    /// Sends synthetic messages at the set rate, until the count is reached or the producer ends.
    pub fn feed_samples(mut self, kind: SampleKind) {
        let mut random = fastrand::Rng::new();
        while self.wants_more() {
            self.feeder.wait_until_due();
            self.queue_message(ParsedMessage {
                partition: None,
                content: kind.generate(&mut random),
            });
        }
        self.feeder.flush();
    }

    /// Sends a message for each line of the sources at the set rate, up to the first malformed
    /// line.
    ///
    /// # Errors
    /// `MalformedMessage`, with the source and the number of the line that is malformed or can't be
    /// read.
    pub fn feed_lines(mut self, sources: Vec<LineSource>) -> Result<(), Problem> {
        let result = sources
            .into_iter()
            .try_for_each(|source| self.feed_source(source));
        self.feeder.flush();
        result
    }

    fn feed_source(&mut self, source: LineSource) -> Result<(), Problem> {
        let mut reader = BufReader::with_capacity(64 << 10, source.reader);
        let mut line = Vec::new();
        let mut number = 0_u64;
        while self.wants_more() {
            // Flush first: the next read may block on interactive input.
            if !reader.buffer().contains(&b'\n') {
                self.feeder.flush();
            }

            line.clear();
            number += 1;
            let sent = match reader
                .by_ref()
                .take(MAX_LINE_BYTES)
                .read_until(b'\n', &mut line)
            {
                Ok(0) => break,
                Ok(length) if length as u64 == MAX_LINE_BYTES => {
                    Err("it is longer than 100 MiB".to_owned())
                }
                Ok(_) => self.queue_line_when_due(&line),
                Err(error) => Err(error.to_string()),
            };
            if let Err(cause) = sent {
                let cause = format!("{}, line {number}: {cause}", source.name);
                let help = format!(
                    "correct it and send the rest (`tail -n +{number}`); `--format text` sends lines as they are"
                );
                return Err(Problem::new(ErrorCode::MalformedMessage, cause).with_help(help));
            }
        }
        Ok(())
    }

    /// Parses a line and queues its message when it is due. The error says why the line is
    /// malformed. An empty line of JSON is skipped.
    fn queue_line_when_due(&mut self, line: &[u8]) -> Result<(), String> {
        let line = line
            .strip_suffix(b"\r\n")
            .or(line.strip_suffix(b"\n"))
            .unwrap_or(line);
        if line.is_empty() && self.format == MessageFormat::Json {
            return Ok(());
        }

        self.feeder.wait_until_due();
        let message = self
            .format
            .parse_message_line(line, self.key_separator.as_deref())?;
        if let (PartitionChoice::FromLine { partition_count }, Some(partition)) =
            (self.partition, message.partition)
            && !usize::try_from(partition).is_ok_and(|index| index < partition_count)
        {
            return Err(format!("the topic has no partition {partition}"));
        }
        self.queue_message(message);
        Ok(())
    }

    fn queue_message(&mut self, message: ParsedMessage) {
        let partition = match self.partition {
            PartitionChoice::ByKey => None,
            PartitionChoice::Fixed(partition) => Some(partition),
            PartitionChoice::FromLine { .. } => message.partition,
        };
        self.remaining -= 1;
        self.feeder.forgive_delay();
        self.feeder.push(QueuedMessage {
            partition,
            due: self.feeder.next_due(),
            content: message.content,
        });
    }

    /// Whether the message count is not reached yet, and the producer still accepts messages.
    fn wants_more(&self) -> bool {
        self.remaining > 0 && self.feeder.is_open()
    }
}
