//! A running command, here or on a host: its three streams and its exit code.

use std::future::Future;
use std::pin::Pin;

use tokio::io::{AsyncRead, AsyncWrite};

use super::host_error::HostError;

/// The standard input of a running command.
pub type BoxedWriter = Pin<Box<dyn AsyncWrite + Send>>;
/// The standard output or standard error of a running command.
pub type BoxedReader = Pin<Box<dyn AsyncRead + Send>>;

/// A future for a running command's exit code; it yields `None` if a signal killed the command.
pub type BoxedExit = Pin<Box<dyn Future<Output = Result<Option<i32>, HostError>> + Send>>;

/// A running command with its input, its output and its exit code.
pub struct RunningCommand {
    /// Its standard input.
    pub stdin: BoxedWriter,
    /// Its standard output.
    pub stdout: BoxedReader,
    /// Its standard error.
    pub stderr: BoxedReader,
    /// Waits for its end and returns its exit code.
    pub end: BoxedExit,
}
