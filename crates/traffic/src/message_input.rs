//! Turns the lines or samples of `sdtd produce` into messages, and gives each its partition.

use std::ops::ControlFlow;

use sdtd_driver::messaging::QueuedMessage;
use sdtd_model::event::Problem;

use crate::line_source::{LineEvent, LineFault, LineFormat, LineSource};
use crate::message_feeder::MessageFeeder;
use crate::message_text::ParsedMessage;
use crate::samples::SampleKind;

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
    /// How input lines are parsed into messages.
    pub format: LineFormat,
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
        source.read(&self.format.clone(), &mut |event| {
            match event {
                LineEvent::Pause => self.feeder.flush(),
                LineEvent::Line(line) => self
                    .queue_line_when_due(line)
                    .map_err(LineFault::Malformed)?,
            }
            Ok(if self.wants_more() {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            })
        })
    }

    /// Parses a line and queues its message when it is due. The error says why the line is
    /// malformed.
    fn queue_line_when_due(&mut self, line: &[u8]) -> Result<(), String> {
        self.feeder.wait_until_due();
        let message = self.format.parse(line)?;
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
