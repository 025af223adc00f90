//! Hands events to reporters.

use tokio::task::JoinHandle;

use sdtd_model::event_sink::EventReceiver;

use super::{Reporter, Reporters};

/// Starts a thread that passes events to the reporters, so that a full pipe or a slow screen never
/// blocks the runtime. It returns the reporters once all event sinks are dropped.
#[must_use]
pub fn report_events(
    mut receiver: EventReceiver,
    mut reporters: Reporters,
) -> JoinHandle<Reporters> {
    tokio::task::spawn_blocking(move || {
        while let Some(event) = receiver.recv() {
            // `Reporters` itself drops a failing output, and warns about it.
            let _ = reporters.on_event(&event);
            receiver.mark_handled();
        }
        reporters
    })
}

#[cfg(test)]
mod tests {
    use sdtd_model::event_sink::event_channel;

    use super::*;

    #[tokio::test]
    async fn reporting_ends_when_the_last_sink_is_dropped() {
        let (sink, receiver) = event_channel();
        let (out, seen) = super::super::Output::captured();
        let plain = super::super::PlainReporter::new(out, super::super::Verbosity::Verbose);
        let driven = report_events(receiver, Reporters::from_reporters(vec![Box::new(plain)]));
        let other = sink.clone();
        drop(sink);
        other.emit_note("still here");
        drop(other);
        driven.await.expect("no panic");
        assert_eq!(seen.text(), "• still here\n");
    }
}
