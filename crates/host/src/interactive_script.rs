//! A script on a host that exchanges lines with sdtd, until one side ends it.

use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use super::host_error::HostError;
use super::running_command::{BoxedExit, BoxedReader, BoxedWriter, RunningCommand};

/// How long [`InteractiveScript::close`] waits for the script's end.
const ENDS_WITHIN: Duration = Duration::from_secs(10);
/// The most bytes that are read as one line.
const LINE_LIMIT: u64 = 64 << 10;
/// The line that ends the script's text. What follows is the script's input.
pub(super) const GO: &str = "@sdtd-go";

/// The command that reads a script up to [`GO`] and runs it, with the rest as its input.
///
/// The script's first argument is `$SSH_CONNECTION`: from where its host was reached.
pub(super) const READER: &str = r#"sh -c 'eval "$(while IFS= read -r l && [ "$l" != @sdtd-go ]; do printf "%s\n" "$l"; done)"' sh "$SSH_CONNECTION""#;

/// A running script on a host that exchanges lines with sdtd.
pub struct InteractiveScript {
    stdin: BoxedWriter,
    stdout: BufReader<BoxedReader>,
    /// Not read, but kept open: the script would end if it wrote to a closed stream.
    _stderr: BoxedReader,
    end: BoxedExit,
}

impl InteractiveScript {
    /// Sends a script's text and the start marker to a waiting shell, and wraps the shell's streams for line exchange.
    ///
    /// # Errors
    /// When the connection is lost.
    pub(super) async fn begin(process: RunningCommand, script: &str) -> Result<Self, HostError> {
        let mut talk = Self {
            stdin: process.stdin,
            stdout: BufReader::new(process.stdout),
            _stderr: process.stderr,
            end: process.end,
        };
        talk.send_lines(&format!("{script}\n{GO}\n")).await?;
        Ok(talk)
    }

    /// Writes a text to the script's input and flushes it, without adding a line break.
    ///
    /// # Errors
    /// When the connection is lost.
    pub async fn send_lines(&mut self, lines: &str) -> Result<(), HostError> {
        let lost_connection_error = |e: std::io::Error| HostError::Lost(e.to_string());
        self.stdin
            .write_all(lines.as_bytes())
            .await
            .map_err(lost_connection_error)?;
        self.stdin.flush().await.map_err(lost_connection_error)
    }

    /// Waits for the script's next line, without a timeout; `None` once the script has ended or was killed.
    ///
    /// # Errors
    /// When the connection is lost.
    pub async fn read_line(&mut self) -> Result<Option<String>, HostError> {
        let mut line = Vec::new();
        let mut limited = (&mut self.stdout).take(LINE_LIMIT);
        let read = limited.read_until(b'\n', &mut line).await;
        let n = read.map_err(|e| HostError::Lost(e.to_string()))?;
        let text = String::from_utf8_lossy(&line);
        Ok((n > 0).then(|| text.trim_end_matches('\n').to_owned()))
    }

    /// Closes the script's input and waits until the script has ended, for 10 seconds at most.
    pub async fn close(mut self) {
        let ended = async {
            let _ = self.stdin.shutdown().await;
            drop(self.stdin);
            while self.stdout.read_u8().await.is_ok() {}
            let _ = self.end.await;
        };
        let _ = tokio::time::timeout(ENDS_WITHIN, ended).await;
    }
}
