//! Prints the messages of `sdtd consume`. They are the user's data, so secrets are not masked in
//! them.

use std::io::{self, BufWriter, Stdout, Write};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use sdtd_driver::messaging::{MessageSink, StoredMessage};
use sdtd_traffic::{FilterVerdict, MessageFilter, MessageFormat, format_local_time, write_escaped};

use super::ask::print_note;
use super::event_formatter::Verbosity;
use super::style::count_noun;

/// The options for printing consumed messages.
pub struct PrinterOptions {
    /// The format in which each message is printed as a line.
    pub format: MessageFormat,
    /// Selects the messages to print.
    pub filter: MessageFilter,
    /// Verbose adds partition, offset, time and key to text and hex; quiet omits the summary.
    pub verbosity: Verbosity,
    /// The number of printed messages after which reading ends.
    pub count: Option<u64>,
    /// The maximum number of messages printed per second; further ones are skipped.
    pub max_per_second: Option<u64>,
    /// The text and hex formats truncate a value to this many bytes.
    pub max_value_bytes: usize,
}

/// How many messages were read, printed, and skipped because they came too fast.
#[derive(Clone, Copy, Default)]
struct PrintCounts {
    read: usize,
    shown: u64,
    skipped: usize,
    /// The messages on which `--where` could not be tested.
    not_json: usize,
    /// The messages that lack a field of `--where`.
    without_field: usize,
}

/// Filters messages, prints them to standard output, and says on standard error how many it
/// skipped.
pub struct MessagePrinter {
    options: PrinterOptions,
    output: BufWriter<Stdout>,
    /// The first error of the output; nothing is written after it.
    write_result: io::Result<()>,
    line: String,
    counts: PrintCounts,
    second_began: Instant,
    counts_at_second: PrintCounts,
}

impl MessagePrinter {
    /// Creates a printer that has printed nothing yet.
    #[must_use]
    pub fn new(options: PrinterOptions) -> Self {
        Self {
            options,
            output: BufWriter::with_capacity(64 << 10, io::stdout()),
            write_result: Ok(()),
            line: String::new(),
            counts: PrintCounts::default(),
            second_began: Instant::now(),
            counts_at_second: PrintCounts::default(),
        }
    }

    /// Says on standard error how many messages were read, shown and skipped. If it is quiet, only
    /// when some were skipped.
    ///
    /// # Errors
    /// The first error in writing the messages. A closed pipe is no error, and nothing is said
    /// then.
    pub fn finish(self) -> io::Result<()> {
        match self.write_result {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
            result => result?,
        }

        let PrintCounts {
            read,
            shown,
            skipped,
            not_json,
            without_field,
        } = self.counts;
        if not_json > 0 {
            let messages = count_noun(not_json, "message");
            print_note(&format!("--where could not search {messages}: not JSON"));
        }
        if shown == 0 && without_field > 0 {
            let messages = count_noun(without_field, "message");
            print_note(&format!("a field of --where is missing in {messages}"));
        }
        let read = count_noun(read, "message");
        if skipped > 0 {
            print_note(&format!(
                "read {read}, showed {shown}, skipped {skipped} that came too fast"
            ));
        } else if self.options.verbosity != Verbosity::Quiet {
            print_note(&format!("read {read}, showed {shown}"));
        }
        Ok(())
    }

    /// Writes a message as a line to the buffered output; verbose text and hex begin with its
    /// partition, offset, time and key.
    fn write_line(&mut self, message: &StoredMessage) -> io::Result<()> {
        let PrinterOptions {
            format,
            verbosity,
            max_value_bytes,
            ..
        } = self.options;

        self.line.clear();
        if verbosity == Verbosity::Verbose && format != MessageFormat::Json {
            self.line += &format!(
                "{}:{}  {}  ",
                message.partition,
                message.offset,
                format_local_time(message.content.timestamp_ms)
            );
            write_escaped(
                message.content.key.as_deref().unwrap_or(b"(null)"),
                &mut self.line,
            );
            self.line += "  ";
        }

        format.write_message(message, max_value_bytes, &mut self.line);
        self.line.push('\n');
        self.output.write_all(self.line.as_bytes())
    }
}

impl MessageSink for MessagePrinter {
    fn accept_message(&mut self, message: &StoredMessage) -> ControlFlow<()> {
        self.counts.read += 1;
        let verdict = self.options.filter.judge_message(&message.content);
        self.counts.not_json += usize::from(verdict == FilterVerdict::NotJson);
        self.counts.without_field += usize::from(verdict == FilterVerdict::WithoutField);
        if verdict != FilterVerdict::Match {
            return ControlFlow::Continue(());
        }

        if self.options.max_per_second == Some(self.counts.shown - self.counts_at_second.shown) {
            self.counts.skipped += 1;
            return ControlFlow::Continue(());
        }

        self.counts.shown += 1;
        self.write_result = self.write_line(message);
        if self.write_result.is_err() || self.options.count == Some(self.counts.shown) {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    /// Flushes stdout. Once a second it also reports skipped messages and resets the rate limit.
    fn flush(&mut self) -> ControlFlow<()> {
        if self.write_result.is_ok() {
            self.write_result = self.output.flush();
        }

        if self.second_began.elapsed() >= Duration::from_secs(1) {
            let skipped = self.counts.skipped - self.counts_at_second.skipped;
            if skipped > 0 {
                print_note(&format!(
                    "skipped {} that came too fast (see --max-rate, --full)",
                    count_noun(skipped, "message")
                ));
            }
            self.second_began = Instant::now();
            self.counts_at_second = self.counts;
        }

        if self.write_result.is_ok() {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    }

    fn show_note(&mut self, text: &str) {
        print_note(text);
    }
}
