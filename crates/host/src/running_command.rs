//! A running command, here or on a host: its three streams and its exit code.

use std::future::Future;
use std::io;
use std::pin::Pin;

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, BufReader};

use super::host_error::{HostError, connection_lost};

/// The maximum number of bytes that are read from a command's output. More indicates a fault.
pub(super) const MAX_OUTPUT_BYTES: u64 = 16 << 20;

/// The standard input of a running command.
pub type BoxedWriter = Pin<Box<dyn AsyncWrite + Send>>;
/// The standard output or standard error of a running command.
pub type BoxedReader = Pin<Box<dyn AsyncRead + Send>>;

/// A future for a running command's exit code; it yields `None` if a signal killed the command.
pub type BoxedExit = Pin<Box<dyn Future<Output = Result<Option<i32>, HostError>> + Send>>;

/// A running command with its input, its output and its exit code.
pub struct RunningCommand {
    /// The command's standard input.
    pub stdin: BoxedWriter,
    /// The command's standard output.
    pub stdout: BoxedReader,
    /// The command's standard error.
    pub stderr: BoxedReader,
    /// Waits for the command to exit, and yields its exit code.
    pub end: BoxedExit,
}

/// Passes each line of a stream to `line`. More than [`MAX_OUTPUT_BYTES`] are an error.
pub(super) async fn read_lines(
    stream: BoxedReader,
    line: &mut (dyn FnMut(&str) + Send),
) -> Result<(), HostError> {
    let mut reader = BufReader::new(stream.take(MAX_OUTPUT_BYTES));
    let mut bytes = Vec::new();
    while reader
        .read_until(b'\n', &mut bytes)
        .await
        .map_err(connection_lost)?
        > 0
    {
        // Strip only the newline: a carriage return before it may be part of a file's content.
        let text = String::from_utf8_lossy(&bytes);
        line(text.strip_suffix('\n').unwrap_or(&text));
        bytes.clear();
    }
    match reader.get_ref().limit() {
        0 => Err(HostError::TooMuchOutput),
        _ => Ok(()),
    }
}

/// Reads a stream as text, up to [`MAX_OUTPUT_BYTES`].
pub(super) async fn read_all(stream: BoxedReader) -> io::Result<String> {
    let mut bytes = Vec::new();
    stream
        .take(MAX_OUTPUT_BYTES)
        .read_to_end(&mut bytes)
        .await?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the last `count` lines of a command's output that are not blank.
pub(super) fn last_lines(text: &str, count: usize) -> Vec<String> {
    let lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim().is_empty())
        .collect();
    lines[lines.len().saturating_sub(count)..]
        .iter()
        .map(|line| (*line).to_owned())
        .collect()
}
