//! Passes messages from a thread to a producer, at a given rate or as fast as the producer accepts
//! them.

use std::time::{Duration, Instant};

use tokio::sync::mpsc;

use sdtd_driver::messaging::QueuedMessage;

/// The bytes of values at which a chunk is handed over.
const CHUNK_BYTES: usize = 64 << 10;
/// The number of messages at which a chunk is handed over.
const CHUNK_MESSAGES: usize = 1000;
/// For how long a paced message waits for others. Each batch costs each replica a sync.
const DEFAULT_LINGER: Duration = Duration::from_millis(250);

/// Paces messages and sends them to a producer in chunks. It blocks, so it needs a thread of its
/// own.
pub struct MessageFeeder {
    sender: mpsc::Sender<Vec<QueuedMessage>>,
    messages_per_s: Option<f64>,
    linger: Duration,
    started: Instant,
    scheduled: u64,
    chunk: Vec<QueuedMessage>,
    chunk_bytes: usize,
}

impl MessageFeeder {
    /// Creates a feeder whose schedule starts now. Without a rate, every message is due
    /// immediately.
    #[must_use]
    pub fn new(sender: mpsc::Sender<Vec<QueuedMessage>>, messages_per_s: Option<f64>) -> Self {
        Self {
            sender,
            messages_per_s,
            linger: DEFAULT_LINGER,
            started: Instant::now(),
            scheduled: 0,
            chunk: Vec::new(),
            chunk_bytes: 0,
        }
    }

    /// Sends each message as soon as it is due, for a measurement of latency.
    #[must_use]
    pub fn without_linger(self) -> Self {
        Self {
            linger: Duration::ZERO,
            ..self
        }
    }

    /// Returns when the next message is due. The schedule never slips, however late earlier
    /// messages were.
    #[must_use]
    pub fn next_due(&self) -> Instant {
        match self.messages_per_s {
            Some(rate) => {
                self.started + Duration::from_millis((self.scheduled as f64 * 1000.0 / rate) as u64)
            }
            None => Instant::now(),
        }
    }

    /// Sleeps if the next message is not due yet, and returns its due time. The collected messages
    /// are sent first, unless that one comes soon enough to join them.
    pub fn wait_until_due(&mut self) -> Instant {
        let due = self.next_due();
        if self.messages_per_s.is_some() && due > Instant::now() {
            if self
                .chunk
                .first()
                .is_some_and(|first| due >= first.due + self.linger)
            {
                self.flush();
            }
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
        }
        due
    }

    /// Starts the schedule again from now if it is over a second late, so that no burst follows a
    /// pause.
    pub fn forgive_delay(&mut self) {
        if self.next_due().elapsed() > Duration::from_secs(1) {
            self.started = Instant::now();
            self.scheduled = 0;
        }
    }

    /// Collects a message, and sends the chunk once it is full.
    pub fn push(&mut self, message: QueuedMessage) {
        self.scheduled += 1;
        self.chunk_bytes += message.content.value_len();
        self.chunk.push(message);
        if self.chunk_bytes >= CHUNK_BYTES || self.chunk.len() >= CHUNK_MESSAGES {
            self.flush();
        }
    }

    /// Sends the collected messages, and blocks while the producer is busy. Drops them if the
    /// producer has ended.
    pub fn flush(&mut self) {
        if !self.chunk.is_empty() {
            let _ = self.sender.blocking_send(std::mem::take(&mut self.chunk));
            self.chunk_bytes = 0;
        }
    }

    /// Whether the producer still accepts messages.
    #[must_use]
    pub fn is_open(&self) -> bool {
        !self.sender.is_closed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_counts_for_every_message_that_was_due_during_it() {
        let (sender, _receiver) = mpsc::channel(1);
        let mut feeder = MessageFeeder::new(sender, Some(10.0));
        feeder.started -= Duration::from_secs(5);
        for index in 0..3 {
            let due = feeder.wait_until_due();
            assert_eq!(due - feeder.started, Duration::from_millis(100) * index);
            feeder.push(QueuedMessage {
                partition: None,
                due,
                content: Default::default(),
            });
        }
    }

    #[test]
    fn paced_messages_are_sent_in_batches() {
        let (sender, mut receiver) = mpsc::channel(20);
        let mut feeder = MessageFeeder::new(sender, Some(100.0));
        for _ in 0..20 {
            let due = feeder.wait_until_due();
            feeder.push(QueuedMessage {
                partition: None,
                due,
                content: Default::default(),
            });
        }
        feeder.flush();
        assert_eq!(receiver.try_recv().unwrap().len(), 20);
    }
}
