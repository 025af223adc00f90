//! SIGTERM and SIGHUP, by which a service manager or a closed terminal ends a run.
//!
//! These signals kill the process until a handler is installed, and the default action is never
//! restored. So a run installs handlers only once it has taken the cluster's lock.

use tokio::signal::unix::{Signal, SignalKind, signal};
use tracing::debug;

/// A listener for SIGTERM and SIGHUP.
pub(crate) struct TerminationSignals {
    terminate: Option<Signal>,
    hangup: Option<Signal>,
}

impl TerminationSignals {
    /// Installs the signal handlers. If that fails for a signal, it keeps its default action.
    pub(crate) fn listen() -> Self {
        Self {
            terminate: listen_for(SignalKind::terminate()),
            hangup: (!is_hangup_ignored())
                .then(|| listen_for(SignalKind::hangup()))
                .flatten(),
        }
    }

    /// Waits for one of the two signals.
    pub(crate) async fn receive(&mut self) {
        tokio::select! {
            () = receive_signal(&mut self.terminate) => {}
            () = receive_signal(&mut self.hangup) => {}
        }
    }
}

fn listen_for(kind: SignalKind) -> Option<Signal> {
    signal(kind)
        .inspect_err(|error| debug!(?kind, %error, "could not listen for a signal"))
        .ok()
}

async fn receive_signal(signal: &mut Option<Signal>) {
    match signal {
        Some(signal) => _ = signal.recv().await,
        None => std::future::pending().await,
    }
}

/// Whether SIGHUP is ignored, as under `nohup`; a handler would undo that. See `SigIgn` in proc(5).
fn is_hangup_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.is_some_and(|mask| u64::from_str_radix(mask.trim(), 16).is_ok_and(|mask| mask & 1 == 1))
}
