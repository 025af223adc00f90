//! Recognizes input in which a line is most likely not one record, so that `produce` can refuse it.
//! Nothing here changes what is sent.

use serde::de::IgnoredAny;

/// Why a line is not taken for a message, and how to get lines that are.
#[derive(Debug)]
pub(crate) struct Ambiguity {
    pub cause: String,
    pub help: &'static str,
}

const ARRAY_HELP: &str = "for a message per element, run `jq -c '.[]' FILE | sdtd produce TOPIC` \
    (jq needs UTF-8, and rounds large numbers before its version 1.7)";

fn refuse(cause: &str, help: &'static str) -> Result<(), Ambiguity> {
    let cause = cause.to_owned();
    Err(Ambiguity { cause, help })
}

/// Judges a line of text. `is_table` is whether it comes from a CSV or TSV file.
pub(crate) fn judge_line(line: &[u8], is_first: bool, is_table: bool) -> Result<(), Ambiguity> {
    if is_first {
        judge_signature(line)?;
    }
    if memchr::memchr(0, line).is_some() {
        let help = "if this is text, it may be UTF-16 without a byte order mark: save it as UTF-8";
        return refuse("it has a NUL (U+0000)", help);
    }
    let Ok(text) = str::from_utf8(line) else {
        let help = "save it as UTF-8 (in a spreadsheet: \"CSV UTF-8\")";
        return refuse("it is not UTF-8 text", help);
    };
    if text.starts_with('\u{feff}') {
        let help = "if files were joined, give each its own `--file`";
        return refuse("it begins with a byte order mark (U+FEFF)", help);
    }
    if (is_table || text.contains("\t\"")) && ends_within_quotes(text) {
        let help = "remove the line breaks from the fields, or convert the table to JSON Lines";
        return refuse("a quoted field continues on the next line", help);
    }
    if is_first {
        judge_first_line(text)?;
    }
    Ok(())
}

/// Judges a line for the case that it is the last of its file.
pub(crate) fn judge_last_line(line: &[u8], is_first: bool) -> Result<(), Ambiguity> {
    type Record = std::collections::BTreeMap<String, IgnoredAny>;

    // The decoder writes this for the odd byte at the end of UTF-16.
    if line.ends_with("\u{fffd}".as_bytes()) {
        let help = "if this is UTF-16, it was cut off or other text was appended: save it again";
        return refuse("the file ends with a broken character (U+FFFD)", help);
    }
    if line.ends_with(b"\x1a") {
        let help = "remove it; `copy /b` joins files without it";
        return refuse("the file ends with Ctrl-Z (U+001A)", help);
    }
    if !is_first {
        return Ok(());
    }
    match serde_json::from_slice::<Vec<Record>>(line).map(|records| records.len()) {
        Ok(count @ 2..) => refuse(
            &format!("the file is one JSON array of {count} records"),
            ARRAY_HELP,
        ),
        _ => Ok(()),
    }
}

fn judge_signature(start: &[u8]) -> Result<(), Ambiguity> {
    match start {
        [0x1f, 0x8b, ..] => refuse(
            "it is compressed with gzip",
            "run `gunzip -c FILE | sdtd produce TOPIC`",
        ),
        [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..] => refuse(
            "it is a ZIP archive or a spreadsheet",
            "unpack it, or save the sheet as \"CSV UTF-8\"",
        ),
        [b'B', b'Z', b'h', _, b'1', b'A', b'Y', ..]
        | [0xfd, b'7', b'z', b'X', b'Z', ..]
        | [0x28, 0xb5, 0x2f, 0xfd, ..] => {
            refuse("it is compressed with bzip2, xz or zstd", "unpack it")
        }
        _ if start.starts_with(br"{\rtf") => {
            refuse("it is rich text (RTF)", "save it as plain text")
        }
        _ => Ok(()),
    }
}

fn judge_first_line(text: &str) -> Result<(), Ambiguity> {
    if text.trim_end().contains('\r') {
        let help = "run `tr '\\r' '\\n' <FILE | sdtd produce TOPIC`";
        return refuse("its lines end with a carriage return alone", help);
    }
    let is_open = || serde_json::from_str::<IgnoredAny>(text).is_err_and(|error| error.is_eof());
    match text.trim_start().chars().next() {
        Some('[') if is_open() => refuse("a JSON array continues on the next line", ARRAY_HELP),
        Some('{') if is_open() => refuse(
            "a JSON object continues on the next line",
            "for a message per object, run `jq -c . FILE | sdtd produce TOPIC` (jq needs UTF-8, \
             and rounds large numbers before its version 1.7)",
        ),
        _ => Ok(()),
    }
}

/// By RFC 4180, a quote opens a field only at its beginning, and is doubled within it.
fn ends_within_quotes(row: &str) -> bool {
    let (mut is_within, mut may_open) = (false, true);
    for byte in row.bytes() {
        let toggles = byte == b'"' && (is_within || may_open);
        is_within ^= toggles;
        may_open = toggles || matches!(byte, b',' | b';' | b'\t');
    }
    is_within
}
