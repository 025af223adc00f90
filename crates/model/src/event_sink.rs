//! The channel that carries a run's events to the reporters.
//!
//! The channel is unbounded. The number of lifecycle events is proportional to the plan's size, and
//! none may be lost; and a worker must never block on a slow terminal, least of all between two
//! steps of a rolling restart. Only byte progress could grow without limit, so it is dropped while
//! the reader lags behind, except for the last event of each transfer.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::event::{Event, EventKind, Problem, RunPhase, SCHEMA_VERSION};

/// The number of unread events above which progress events are dropped.
const MAX_UNREAD_EVENTS: usize = 256;

/// Sends a run's events with their times to the reporters. Clones share the channel.
#[derive(Debug, Clone)]
pub struct EventSink {
    sender: UnboundedSender<Event>,
    unread: Arc<AtomicUsize>,
    began: Instant,
}

/// Receives the events that an [`EventSink`] and its clones send.
#[derive(Debug)]
pub struct EventReceiver {
    events: UnboundedReceiver<Event>,
    unread: Arc<AtomicUsize>,
}

/// Creates an event sink and the receiver that reads from it.
#[must_use]
pub fn event_channel() -> (EventSink, EventReceiver) {
    let (sender, events) = unbounded_channel();
    let unread = Arc::new(AtomicUsize::new(0));
    let sink = EventSink {
        sender,
        unread: Arc::clone(&unread),
        began: Instant::now(),
    };
    (sink, EventReceiver { events, unread })
}

impl EventSink {
    /// Creates a sink whose events nobody reads.
    #[must_use]
    pub fn discarding() -> Self {
        event_channel().0
    }

    /// Sends an event without waiting. Progress is dropped while the reader lags behind.
    pub fn emit(&self, kind: EventKind) {
        if self.unread.load(Ordering::Relaxed) > MAX_UNREAD_EVENTS && is_replaceable_progress(&kind)
        {
            return;
        }

        let event = Event {
            v: SCHEMA_VERSION,
            at_ms: u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX),
            kind,
        };
        self.unread.fetch_add(1, Ordering::Relaxed);
        if self.sender.send(event).is_err() {
            // The reader is gone, so `flush` must not wait for it.
            self.unread.store(0, Ordering::Relaxed);
        }
    }

    /// Waits until the reader has handled all events, for one second at most.
    pub async fn flush(&self) {
        for _ in 0..500 {
            if self.unread.load(Ordering::Relaxed) == 0 {
                return;
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    /// Sends an event that a phase of the run begins.
    pub fn emit_phase(&self, name: RunPhase) {
        self.emit(EventKind::Phase { name });
    }

    /// Sends a line of information for the user.
    pub fn emit_note(&self, text: impl Into<String>) {
        self.emit(EventKind::Note { text: text.into() });
    }

    /// Sends a problem as a warning, without its log lines.
    pub fn emit_warning(&self, problem: Problem) {
        self.emit(EventKind::warning(problem));
    }
}

/// Whether an event reports unfinished progress, which the next event of its kind replaces.
fn is_replaceable_progress(kind: &EventKind) -> bool {
    match kind {
        EventKind::Transfer { done, total, .. } => done < total,
        EventKind::Package { done, total, .. } => total.is_none_or(|total| *done < total),
        _ => false,
    }
}

impl EventReceiver {
    /// Blocks until the next event, which the caller must mark as handled; `None` when all sinks
    /// are dropped.
    pub fn recv(&mut self) -> Option<Event> {
        self.events.blocking_recv()
    }

    /// Counts one event as handled, so that the sender knows how far the reader lags behind.
    pub fn mark_handled(&self) {
        self.unread.fetch_sub(1, Ordering::Relaxed);
    }

    /// Returns all events that have arrived and counts them as handled, without waiting.
    pub fn drain(&mut self) -> Vec<Event> {
        let mut events = Vec::new();
        while let Ok(event) = self.events.try_recv() {
            self.unread.fetch_sub(1, Ordering::Relaxed);
            events.push(event);
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transfer(done: u64) -> EventKind {
        let host = "pi1".parse().expect("a good name");
        EventKind::Transfer {
            host,
            what: "kit".to_owned(),
            done,
            total: 1000,
            from: None,
        }
    }

    #[test]
    fn only_progress_events_are_dropped_for_a_slow_reader() {
        let (sink, mut receiver) = event_channel();
        (0..=1000).for_each(|done| sink.emit(transfer(done)));
        (0..1000).for_each(|n| sink.emit_note(n.to_string()));
        let kinds: Vec<_> = receiver.drain().into_iter().map(|e| e.kind).collect();
        let (notes, transfers): (Vec<_>, Vec<_>) = kinds
            .iter()
            .partition(|kind| matches!(kind, EventKind::Note { .. }));
        assert_eq!(notes.len(), 1000);
        assert!(
            transfers.len() <= MAX_UNREAD_EVENTS + 2,
            "{}",
            transfers.len()
        );
        assert_eq!(
            transfers.last(),
            Some(&&transfer(1000)),
            "the last word is kept"
        );
        sink.emit(transfer(1));
        assert_eq!(receiver.drain().len(), 1, "progress comes again once read");
    }
}
