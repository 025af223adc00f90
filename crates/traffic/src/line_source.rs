//! The lines that `sdtd produce` sends: of a file, of standard input, or of its arguments.
//!
//! A message can't be taken out of a topic again, so:
//!
//! 1. A regular file is read twice. The first pass sends nothing, and refuses the file if any line
//!    is malformed or ambiguous.
//! 2. A pipe can't be read ahead. Its first line must look like a message; of the later ones, only
//!    a malformed line ends the command, so that one odd line does not end `tail -f log | …`.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, IsTerminal, Read, Seek};
use std::ops::ControlFlow;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::text_input::decode_stream;

use crate::ambiguous_lines::{self, Ambiguity};
use crate::message_text::{MessageFormat, ParsedMessage};

/// The longest line of input in bytes.
const MAX_LINE_BYTES: u64 = 100 << 20;

/// How lines become messages.
#[derive(Debug, Clone)]
pub struct LineFormat {
    /// What a line is.
    pub format: MessageFormat,
    /// The separator between key and value in a line of text or hex.
    pub key_separator: Option<String>,
    /// Whether the bytes between line feeds are sent as they are, also none.
    pub is_raw: bool,
}

impl LineFormat {
    pub(crate) fn parse(&self, line: &[u8]) -> Result<ParsedMessage, String> {
        self.format
            .parse_message_line(line, self.key_separator.as_deref())
    }

    fn is_plain_text(&self) -> bool {
        self.format == MessageFormat::Text && !self.is_raw
    }
}

enum SourceKind {
    /// A regular file, with its path if that is known.
    Stored(File, Option<PathBuf>),
    Piped(File),
    /// What a person has typed is meant as it is.
    Typed(Box<dyn Read + Send>),
}

/// An open source of lines, with its name for error messages.
pub struct LineSource {
    name: String,
    kind: SourceKind,
}

/// A line that can't be sent.
pub(crate) enum LineFault {
    Malformed(String),
    Ambiguous(Ambiguity),
}

/// What a reader of lines is told.
pub(crate) enum LineEvent<'a> {
    /// A line for a message, without its line break.
    Line(&'a [u8]),
    /// The next read may block.
    Pause,
}

impl LineSource {
    /// Opens a file; `-` is the standard input.
    ///
    /// # Errors
    /// If it can't be opened.
    pub fn open_file(path: &Path) -> io::Result<Self> {
        if path == "-" {
            return Self::open_standard_input();
        }
        Self::of_file(path.display().to_string(), File::open(path)?, path)
    }

    /// Opens the standard input.
    ///
    /// # Errors
    /// If it is closed.
    pub fn open_standard_input() -> io::Result<Self> {
        let file = io::stdin().as_fd().try_clone_to_owned()?.into();
        Self::of_file("standard input".to_owned(), file, Path::new("/dev/stdin"))
    }

    /// Returns the lines of texts on the command line.
    #[must_use]
    pub fn of_arguments(texts: &[String]) -> Self {
        Self {
            name: "the arguments".to_owned(),
            kind: SourceKind::Typed(Box::new(Cursor::new(texts.join("\n") + "\n"))),
        }
    }

    fn of_file(name: String, file: File, path: &Path) -> io::Result<Self> {
        let kind = match file.metadata()? {
            data if data.is_dir() => return Err(io::ErrorKind::IsADirectory.into()),
            data if data.is_file() => SourceKind::Stored(file, path.canonicalize().ok()),
            _ if file.is_terminal() => SourceKind::Typed(Box::new(file)),
            _ => SourceKind::Piped(file),
        };
        Ok(Self { name, kind })
    }

    /// Reads the first `count` lines of a regular file, and goes back to where it began. Does
    /// nothing for other sources.
    ///
    /// # Errors
    /// `MalformedMessage`, with the first line that is malformed or ambiguous.
    pub fn check_ahead(&mut self, format: &LineFormat, count: u64) -> Result<(), Problem> {
        let SourceKind::Stored(file, path) = &self.kind else {
            return Ok(());
        };
        let (mut file, is_table) = (file, path.as_deref().is_some_and(is_table));
        let unreadable = |error: io::Error| {
            let cause = format!("{}: {error}", self.name);
            Problem::new(ErrorCode::LocalFileFailed, cause)
        };

        let start = file.stream_position().map_err(unreadable)?;
        let (mut seen, mut as_last_line) = (0, Ok(()));
        let mut check = |line: &[u8]| {
            seen += 1;
            if format.is_plain_text() {
                as_last_line = ambiguous_lines::judge_last_line(line, seen == 1);
                let found = ambiguous_lines::judge_line(line, seen == 1, is_table);
                found.map_err(LineFault::Ambiguous)?;
            }
            if format.format != MessageFormat::Text || format.key_separator.is_some() {
                format.parse(line).map_err(LineFault::Malformed)?;
            }
            Ok(seen < count)
        };
        let read = read_lines(file, format, false, &mut |event| match event {
            LineEvent::Line(line) if !check(line)? => Ok(ControlFlow::Break(())),
            _ => Ok(ControlFlow::Continue(())),
        });
        file.seek(io::SeekFrom::Start(start)).map_err(unreadable)?;

        let read = read.and(match as_last_line {
            Err(ambiguity) if seen < count => Err((seen, LineFault::Ambiguous(ambiguity))),
            _ => Ok(()),
        });
        read.map_err(|(number, fault)| describe_fault(&self.name, number, fault, false))
    }

    /// Passes each line to `accept`, until that breaks or fails.
    pub(crate) fn read(self, format: &LineFormat, accept: &mut LineHandler) -> Result<(), Problem> {
        let read = match self.kind {
            SourceKind::Stored(file, _) => read_lines(file, format, false, accept),
            SourceKind::Typed(text) => read_lines(text, format, true, accept),
            SourceKind::Piped(pipe) => {
                let mut is_unjudged = format.is_plain_text();
                read_lines(pipe, format, false, &mut |event| {
                    if let LineEvent::Line(line) = event
                        && std::mem::take(&mut is_unjudged)
                    {
                        let found = ambiguous_lines::judge_line(line, true, false);
                        found.map_err(LineFault::Ambiguous)?;
                    }
                    accept(event)
                })
            }
        };
        read.map_err(|(number, fault)| describe_fault(&self.name, number, fault, true))
    }
}

type LineHandler<'a> = dyn FnMut(LineEvent<'_>) -> Result<ControlFlow<()>, LineFault> + 'a;

fn is_table(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    extension.eq_ignore_ascii_case("csv") || extension.eq_ignore_ascii_case("tsv")
}

/// The error has the number of its line.
fn read_lines<'a>(
    bytes: impl Read + 'a,
    format: &LineFormat,
    is_typed: bool,
    accept: &mut LineHandler,
) -> Result<(), (u64, LineFault)> {
    // The decoder waits for three bytes, which a person's first line may not have.
    let bytes: Box<dyn Read + 'a> = if format.is_raw || is_typed {
        Box::new(bytes)
    } else {
        Box::new(decode_stream(bytes))
    };
    let keeps_blank_lines = match format.format {
        MessageFormat::Text => format.is_raw || is_typed,
        MessageFormat::Hex => true,
        MessageFormat::Json => false,
    };

    let mut reader = BufReader::with_capacity(64 << 10, bytes);
    let mut buffer = Vec::new();
    for number in 1.. {
        let at_line = |fault| (number, fault);
        if !reader.buffer().contains(&b'\n')
            && accept(LineEvent::Pause).map_err(at_line)?.is_break()
        {
            break;
        }
        let Some(line) = read_line(&mut reader, &mut buffer, format.is_raw).map_err(at_line)?
        else {
            break;
        };
        let is_skipped = !keeps_blank_lines && line.trim_ascii().is_empty();
        if !is_skipped && accept(LineEvent::Line(line)).map_err(at_line)?.is_break() {
            break;
        }
    }
    Ok(())
}

/// Returns the next line without its line break; `None` at the end.
fn read_line<'a>(
    reader: &mut impl BufRead,
    buffer: &'a mut Vec<u8>,
    is_raw: bool,
) -> Result<Option<&'a [u8]>, LineFault> {
    buffer.clear();
    let length = reader.take(MAX_LINE_BYTES).read_until(b'\n', buffer);
    match length.map_err(|error| LineFault::Malformed(error.to_string()))? as u64 {
        0 => Ok(None),
        MAX_LINE_BYTES => Err(LineFault::Malformed("it is longer than 100 MiB".to_owned())),
        _ => {
            // On Windows, Python's `csv` writes two carriage returns unless it is told not to.
            let line = buffer
                .strip_suffix(b"\r\r\n")
                .or(buffer.strip_suffix(b"\r\n"));
            let line = line.filter(|_| !is_raw);
            Ok(Some(line.or(buffer.strip_suffix(b"\n")).unwrap_or(buffer)))
        }
    }
}

fn describe_fault(name: &str, number: u64, fault: LineFault, has_sent: bool) -> Problem {
    let (cause, help) = match fault {
        LineFault::Ambiguous(Ambiguity { cause, help }) => (
            cause,
            format!("{help}; or add `--raw` to send each line's bytes as they are"),
        ),
        LineFault::Malformed(cause) => {
            let again = if has_sent && number > 1 {
                format!("send the rest (`tail -n +{number}`)")
            } else {
                "run the command again".to_owned()
            };
            let help = format!(
                "correct it and {again}; without `--format` and `--key-separator`, each line is \
                 the value of a message"
            );
            (cause, help)
        }
    };
    let cause = format!("{name}, line {number}: {cause}");
    Problem::new(ErrorCode::MalformedMessage, cause).with_help(help)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the values that `produce --file NAME` sends, or its refusal.
    fn produce(name: &str, bytes: &[u8], format: &LineFormat) -> Result<Vec<Vec<u8>>, String> {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join(name), bytes).unwrap();
        let mut source = LineSource::open_file(&folder.path().join(name)).unwrap();
        let checked = source.check_ahead(format, u64::MAX);
        checked.map_err(|problem| format!("{}; {}", problem.cause, problem.help.unwrap()))?;

        let mut values = Vec::new();
        let read = source.read(format, &mut |event| {
            if let LineEvent::Line(line) = event {
                values.push(format.parse(line).unwrap().content.value.unwrap().to_vec());
            }
            Ok(ControlFlow::Continue(()))
        });
        read.unwrap();
        Ok(values)
    }

    const TEXT: LineFormat = LineFormat {
        format: MessageFormat::Text,
        key_separator: None,
        is_raw: false,
    };

    #[test]
    fn a_file_gives_the_same_messages_however_it_was_saved() {
        let json = LineFormat {
            format: MessageFormat::Json,
            ..TEXT
        };
        for (format, clean) in [
            (&TEXT, "é\n5\" disk\n\"a,\"\"b\"\"\"\n"),
            (
                &json,
                "{\"value\":\"é\"}\n{\"value\":\"\"}\n{\"value\":\"c\"}\n",
            ),
        ] {
            let expected = produce("a.csv", clean.as_bytes(), format).unwrap();
            assert_eq!((expected.len(), &expected[0][..]), (3, "é".as_bytes()));

            let windows = format!("\u{feff}{}\r\n \r\n", clean.replace('\n', "\r\n"));
            for saved in [
                clean.trim_end().into(),
                clean.replace('\n', "\r\r\n").into_bytes(),
                windows.clone().into_bytes(),
                windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            ] {
                assert_eq!(produce("a.csv", &saved, format).unwrap(), expected);
            }
        }
    }

    #[test]
    fn an_ambiguous_file_is_refused_whole_unless_it_is_sent_raw() {
        for (name, bytes, cause) in [
            (
                "a.json",
                &b"[\n  {\"a\": 1},\n  {\"a\": 2}\n]\n"[..],
                "jq -c '.[]'",
            ),
            (
                "a.json",
                b"[{\"a\": 1}, {\"a\": 2}]\n",
                "array of 2 records",
            ),
            ("a.json", b"{\n  \"a\": 1\n}\n", "jq -c ."),
            (
                "A.CSV",
                b"id;note\n1;ok\n2;\"two\nlines\"\n",
                "line 3: a quoted field",
            ),
            ("a.jsonl.gz", b"\x1f\x8b\x08\0\0\0\0\0\0\x03", "gzip"),
            ("a.xz", b"\xfd7zXZ\0", "compressed"),
            ("a.rtf", br"{\rtf1\ansi", "RTF"),
            ("a.txt", b"\xff\xfea\0\n\0two\r\n", "broken character"),
            ("a.txt", b"a\r\n\x1a", "Ctrl-Z"),
            ("a.txt", b"1\t\"a\nb\"\n", "a quoted field"),
            ("a.xlsx", b"PK\x03\x04\x14\0", "spreadsheet"),
            (
                "a.csv",
                b"city\nlyon\nOrl\xe9ans\n",
                "line 3: it is not UTF-8",
            ),
            ("a.txt", b"a\0\n\0b\0\n\0", "NUL"),
            ("a.csv", b"a\rb\rc\r", "carriage return"),
            (
                "a.jsonl",
                b"{}\n\xef\xbb\xbf{}\n",
                "line 2: it begins with a byte order",
            ),
        ] {
            let refusal = produce(name, bytes, &TEXT).expect_err(cause);
            assert!(refusal.contains(cause), "{refusal}");

            let raw = LineFormat {
                is_raw: true,
                ..TEXT
            };
            let sent = produce(name, bytes, &raw).unwrap().join(&b'\n');
            assert_eq!(sent, bytes.strip_suffix(b"\n").unwrap_or(bytes));
        }
    }

    #[test]
    fn prose_logs_and_lines_of_arrays_are_not_taken_for_something_else() {
        for text in [
            "\"Hello,\nworld,\" he said\n",
            "[2027-01-09 12:00] started\n{\n",
            "[{\"a\":1},{\"a\":2}]\n[{\"a\":3},{\"a\":4}]\n",
        ] {
            assert_eq!(produce("a.txt", text.as_bytes(), &TEXT).unwrap().len(), 2);
        }
    }
}
