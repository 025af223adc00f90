//! SIGTERM and SIGHUP, by which a service manager or a closed terminal ends a run.
//!
//! These signals kill the process until a handler is installed, and the default action is never
//! restored. So a run installs handlers only once it has taken the cluster's lock.

use std::process::Command;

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
            hangup: (!is_hangup_ignored(Command::new("/bin/sh")))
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

/// Whether SIGHUP is ignored, as under `nohup`; a handler would undo that.
///
/// A child inherits an ignored signal, so a shell survives its own SIGHUP only then. Asking the
/// kernel would need `unsafe` or Linux's `/proc`.
fn is_hangup_ignored(mut shell: Command) -> bool {
    let output = shell.args(["-c", "kill -s HUP $$"]).output();
    output
        .inspect_err(|error| debug!(%error, "could not tell whether SIGHUP is ignored"))
        .is_ok_and(|output| output.status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hangup_is_ignored_only_under_nohup() {
        let shell_under = |wrapper: &[&str]| {
            let mut command = Command::new("env");
            command
                .arg("--default-signal=HUP")
                .args(wrapper)
                .arg("/bin/sh");
            command
        };

        assert!(is_hangup_ignored(shell_under(&["nohup"])));
        assert!(!is_hangup_ignored(shell_under(&[])));
    }
}
