//! Where text leaves the program: stdout with colour or without, or a test's memory.
//!
//! Every line passes here, so here secrets are hidden, foreign control characters are escaped,
//! colour is taken out where it does not belong, and a broken pipe (`sdtd status | head`) counts as
//! success.

use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd as _;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use anstream::ColorChoice;
use owo_colors::Style;
use serde::Serialize;
use tokio::io::Interest;
use tokio::net::unix::pipe;

use sdtd_model::StopSignal;
use sdtd_model::error_code::code_suffix;
use sdtd_model::event::Problem;

use super::encoding::{encode_text, escape_control_characters, escape_json_controls};
use super::secret_mask::SecretMask;
use super::style::{self, StatusMark};
use super::table::{format_table, format_table_within};
use super::wrap::{terminal_width, wrap_text};

/// A failure to write the output. Unlike any other I/O error, `?` makes a command's failure of it.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct OutputError(#[from] io::Error);

/// The result of writing to an [`Output`].
pub type OutputResult = Result<(), OutputError>;

/// A text output, such as standard output. It masks secrets, escapes control characters, and
/// removes colors where they are not supported.
///
/// All `write_…` methods return the I/O error if the text can't be written, but a closed pipe is no
/// error.
pub struct Output {
    writer: Box<dyn Write + Send>,
    colour: bool,
    secrets: SecretMask,
    closed: bool,
    /// Whether the writer is stdout, whose terminal decides where long lines wrap.
    is_stdout: bool,
}

impl std::fmt::Debug for Output {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Out")
            .field("colour", &self.colour)
            .finish_non_exhaustive()
    }
}

impl Output {
    /// Creates an output to stdout. It has colors on a terminal, unless `NO_COLOR` is set.
    #[must_use]
    pub fn stdout() -> Self {
        let choice = anstream::AutoStream::choice(&io::stdout());
        Self {
            is_stdout: true,
            ..Self::to_writer(io::stdout(), choice)
        }
    }

    /// Creates an output that writes to `writer` and masks only the secrets registered with
    /// `hide_secrets`.
    #[must_use]
    pub fn to_writer(writer: impl Write + Send + 'static, color: ColorChoice) -> Self {
        Self {
            writer: Box::new(writer),
            colour: color != ColorChoice::Never,
            secrets: SecretMask::default(),
            closed: false,
            is_stdout: false,
        }
    }

    /// Creates an output without colors that keeps its text in memory, and a handle to read that.
    #[must_use]
    pub fn captured() -> (Self, CapturedOutput) {
        let captured = CapturedOutput::default();
        (
            Self::to_writer(captured.clone(), ColorChoice::Never),
            captured,
        )
    }

    /// Returns this output with `secrets` as its mask, instead of the previous one.
    #[must_use]
    pub fn with_mask(mut self, secrets: SecretMask) -> Self {
        self.secrets = secrets;
        self
    }

    /// Whether standard output is a terminal that can redraw lines.
    #[must_use]
    pub fn is_terminal() -> bool {
        io::stdout().is_terminal() && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
    }

    /// Whether text keeps its colors.
    #[must_use]
    pub fn has_color(&self) -> bool {
        self.colour
    }

    /// Returns the mask, which hides known secrets.
    #[must_use]
    pub fn secret_mask(&self) -> &SecretMask {
        &self.secrets
    }

    /// Masks the secrets in a text, escapes its control characters, and removes its colors if the
    /// output has none. Writes nothing.
    #[must_use]
    pub fn format_text(&self, text: &str) -> String {
        encode_text(&self.secrets.mask_text(text), self.colour)
    }

    /// Writes a text and a line break. Secrets are masked.
    pub fn write_line(&mut self, text: &str) -> OutputResult {
        let formatted = self.format_text(text);
        self.write_raw(&format!("{formatted}\n"))
    }

    /// Returns the number of columns; `None` unless the output is a terminal.
    fn width(&self) -> Option<usize> {
        terminal_width(&console::Term::stdout()).filter(|_| self.is_stdout)
    }

    /// Writes a text for people and a line break. On a terminal, long lines wrap between words.
    pub fn write_wrapped(&mut self, text: &str) -> OutputResult {
        // Secrets are masked first: one that is split over two lines would not be found.
        let wrapped = wrap_text(&self.format_text(text), self.width());
        self.write_raw(&format!("{wrapped}\n"))
    }

    /// Writes several lines for people at once, as [`Output::write_wrapped`]; nothing if there are
    /// none.
    pub fn write_lines(&mut self, lines: &[String]) -> OutputResult {
        if lines.is_empty() {
            Ok(())
        } else {
            self.write_wrapped(&lines.join("\n"))
        }
    }

    /// Writes a document as indented JSON, with secrets masked.
    pub fn write_json(&mut self, document: &impl Serialize) -> OutputResult {
        let mut value = serde_json::to_value(document).map_err(io::Error::from)?;
        self.secrets.mask_value(&mut value);
        let text = serde_json::to_string_pretty(&value).map_err(io::Error::from)?;
        self.write_unmasked_json(&text)
    }

    /// Writes a document as one line of JSON, with secrets masked.
    pub fn write_json_line(&mut self, document: &impl Serialize) -> OutputResult {
        let mut value = serde_json::to_value(document).map_err(io::Error::from)?;
        self.secrets.mask_value(&mut value);
        self.write_unmasked_json(&value.to_string())
    }

    /// Writes a text of JSON and a line break, without masking.
    pub(crate) fn write_unmasked_json(&mut self, json: &str) -> OutputResult {
        self.write_raw(&(escape_json_controls(json) + "\n"))
    }

    /// Writes a text without masking, such as a password that the user has asked for. A pipe or a
    /// file gets exactly this text; a terminal gets its control characters as escapes.
    pub(crate) fn write_unmasked(&mut self, text: &str) -> OutputResult {
        if self.is_stdout && io::stdout().is_terminal() {
            return self.write_raw(&escape_control_characters(text));
        }
        self.write_raw(text)
    }

    /// Clears the screen if the output has colors, and writes a line break.
    pub fn clear_screen(&mut self) -> OutputResult {
        self.write_raw(if self.colour { "\x1b[2J\x1b[H\n" } else { "\n" })
    }

    /// Writes a host's or instance's output as `NAME | LINE`, with the name padded and control
    /// characters removed.
    pub fn write_named_line(&mut self, who: &str, width: usize, line: &str) -> OutputResult {
        let who = style::faint(&format!("{} |", style::pad_right(who, width)));
        self.write_line(&format!("{who} {}", style::remove_control_characters(line)))
    }

    /// Writes the result of a check on one line: a status mark, what was checked, and what was
    /// found.
    pub fn write_check(
        &mut self,
        mark: StatusMark,
        what: &str,
        width: usize,
        found: &str,
    ) -> OutputResult {
        let what = style::pad_right(&style::remove_control_characters(what), width);
        self.write_wrapped(&format!(
            "{} {what}  {}",
            mark.colored(),
            style::remove_control_characters(found)
        ))
    }

    /// Writes a table with aligned columns and a bold header.
    pub fn write_table(&mut self, headers: &[&str], rows: &[Vec<String>]) -> OutputResult {
        let Some(width) = self.width() else {
            return self.write_line(&format_table(headers, rows));
        };

        // Secrets are masked first: one that is split over two lines would not be found.
        let masked_rows: Vec<Vec<String>> = rows
            .iter()
            .map(|row| {
                row.iter()
                    .map(|cell| self.secrets.mask_text(cell))
                    .collect()
            })
            .collect();
        self.write_line(&format_table_within(headers, &masked_rows, width))
    }

    /// Writes a diff, with its added and removed lines in color.
    pub fn write_diff(&mut self, diff: &str) -> OutputResult {
        let lines: Vec<_> = diff.lines().map(color_diff_line).collect();
        self.write_lines(&lines)
    }

    /// Writes a problem as a warning: its cause and error code, then its log lines and help,
    /// indented.
    pub fn write_note(&mut self, note: &Problem) -> OutputResult {
        let text = format!("{}{}", note.cause, code_suffix(note.code));
        self.write_check(StatusMark::Warning, &text, 0, "")?;

        for line in &note.log {
            let line = style::remove_control_characters(line);
            self.write_wrapped(&format!("    {line}"))?;
        }
        if let Some(help) = &note.help {
            let help = style::remove_control_characters(help);
            self.write_wrapped(&format!("    help: {help}"))?;
        }
        Ok(())
    }

    /// Writes and flushes a text that is encoded already; a closed pipe is no error, and makes later
    /// writes do nothing.
    fn write_raw(&mut self, text: &str) -> OutputResult {
        if self.closed {
            return Ok(());
        }
        let written = self
            .writer
            .write_all(text.as_bytes())
            .and_then(|()| self.writer.flush());
        match written {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                self.closed = true;
                if self.is_stdout {
                    STDOUT_CLOSED.cancel();
                }
                Ok(())
            }
            other => Ok(other?),
        }
    }
}

static STDOUT_CLOSED: LazyLock<StopSignal> = LazyLock::new(StopSignal::default);

/// Waits until nobody reads the standard output any more. A command that prints for ever ends then.
pub async fn wait_for_closed_pipe() {
    // Linux reports it at once. On macOS, only the next write shows it. A file can't be watched.
    let watching = async {
        // The checked constructor would make the pipe non-blocking for all writers.
        let stdout =
            pipe::Sender::from_owned_fd_unchecked(io::stdout().as_fd().try_clone_to_owned()?)?;
        stdout.ready(Interest::ERROR).await.map(drop)
    };
    tokio::select! {
        Ok(()) = watching => {}
        () = STDOUT_CLOSED.cancelled() => {}
    }
}

/// Returns the standard output for results. It masks only the secrets registered with
/// `hide_secrets`.
#[must_use]
pub fn standard_output() -> Output {
    Output::stdout()
}

/// Colors a line of a diff by its first characters. Its control characters are shown as escapes.
#[must_use]
pub(super) fn color_diff_line(line: &str) -> String {
    let line = line.trim_end().replace('\t', " ");
    let shown = line.trim_start();
    let color = if shown.starts_with("+++") || shown.starts_with("---") {
        Style::new().bold()
    } else if shown.starts_with('+') {
        Style::new().green()
    } else if shown.starts_with('-') {
        Style::new().red()
    } else if shown.starts_with('~') {
        Style::new().yellow()
    } else if shown.starts_with("@@") {
        Style::new().cyan()
    } else {
        return line;
    };
    style::paint(&line, color)
}

/// A shared buffer with the text that an output in memory has received.
#[derive(Debug, Clone, Default)]
pub struct CapturedOutput {
    bytes: Arc<Mutex<Vec<u8>>>,
}

impl CapturedOutput {
    /// Returns all text that was written so far.
    #[must_use]
    pub fn text(&self) -> String {
        let bytes = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
        String::from_utf8_lossy(&bytes).into_owned()
    }
}

impl Write for CapturedOutput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut captured = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
        captured.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct ClosedPipe;
    impl Write for ClosedPipe {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::BrokenPipe.into())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn broken_pipe_is_not_an_error() {
        let mut out = Output::to_writer(ClosedPipe, ColorChoice::Never);
        assert!(out.write_line("one").is_ok());
        assert!(out.write_json(&["two"]).is_ok());
    }

    #[test]
    fn color_is_stripped_unless_enabled() {
        let diff = "--- a\n+++ b\n@@ -1 +1 @@\n-heap=1\n+heap=2\n same";
        let (mut out, seen) = Output::captured();
        out.write_diff(diff).expect("memory takes all");
        assert_eq!(seen.text(), format!("{diff}\n"));

        let seen = CapturedOutput::default();
        Output::to_writer(seen.clone(), ColorChoice::Always)
            .write_diff(diff)
            .expect("memory takes all");
        assert!(
            seen.text().contains("\x1b[31m-heap=1\x1b[0m"),
            "{:?}",
            seen.text()
        );
    }

    #[test]
    fn no_method_writes_foreign_control_characters() {
        let foreign = "a\x1b]52;c;aGk=\x07\x1b[8m\u{9b}2J\r\x08\u{202e}z";
        let seen = CapturedOutput::default();
        let mut out = Output::to_writer(seen.clone(), ColorChoice::Always);
        let note = Problem::new(sdtd_model::error_code::ErrorCode::BackupDamaged, foreign)
            .with_log(vec![foreign.to_owned()])
            .with_help(foreign);

        out.write_line(foreign).unwrap();
        out.write_wrapped(foreign).unwrap();
        out.write_json(&[foreign]).unwrap();
        out.write_json_line(&[foreign]).unwrap();
        out.write_named_line(foreign, 0, foreign).unwrap();
        out.write_table(&[foreign], &[vec![foreign.to_owned()]])
            .unwrap();
        out.write_diff(foreign).unwrap();
        out.write_note(&note).unwrap();

        let mut text = seen.text();
        for own in ["0", "1", "2", "1;33", "33;1"] {
            text = text.replace(&format!("\x1b[{own}m"), "");
        }
        assert_eq!(text, escape_control_characters(&text));
    }

    #[test]
    fn secrets_are_masked_in_lines_json_tables_and_diffs() {
        let (out, seen) = Output::captured();
        let mut out = out.with_mask(SecretMask::new(["hunter2"]));
        out.write_line("pw hunter2").expect("memory takes all");
        out.write_json(&serde_json::json!({"pw": "hunter2"}))
            .expect("memory takes all");
        out.write_table(&["pw"], &[vec!["hunter2".to_owned()]])
            .expect("memory takes all");
        out.write_diff("+hunter2").expect("memory takes all");
        assert!(!seen.text().contains("hunter2"), "{}", seen.text());
    }
}
