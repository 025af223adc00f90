//! The events of a run, kept in memory.

use sdtd_model::event::{Event, EventKind};
use sdtd_model::event_sink::{EventReceiver, EventSink, event_channel};

/// Collects a sink's events in memory.
#[derive(Debug)]
pub struct CollectedEvents {
    receiver: EventReceiver,
}

impl CollectedEvents {
    /// Creates an event sink and the in-memory collection that its events go to.
    #[must_use]
    pub fn new() -> (EventSink, Self) {
        let (sink, receiver) = event_channel();
        (sink, Self { receiver })
    }

    /// Returns the events since the last call.
    pub fn take_events(&mut self) -> Vec<Event> {
        self.receiver.drain()
    }

    /// Returns the kinds of the events since the last call, without their times.
    pub fn take_kinds(&mut self) -> Vec<EventKind> {
        self.take_events()
            .into_iter()
            .map(|event| event.kind)
            .collect()
    }
}
