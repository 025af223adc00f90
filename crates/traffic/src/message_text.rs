//! Messages as lines of text, JSON or hex.
//!
//! Messages are untrusted, so every format escapes control characters. Values are never parsed and
//! re-serialized, so numbers keep all their digits. JSON and hex round-trip the exact bytes.

use std::fmt::Write;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use sdtd_driver::JsonBytes;
use sdtd_driver::messaging::{MessageContent, StoredMessage};

use crate::quantities::now_ms;

/// How a message is written as a line: its value as text or hex, or the whole message as JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum MessageFormat {
    /// The value as text.
    Text,
    /// An object with partition, offset, timestamp, key, value and headers.
    Json,
    /// The value as hexadecimal digits.
    Hex,
}

/// A message as a line of JSON. In input, only `value` is required.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with the field `value`")]
struct JsonMessage {
    partition: Option<i32>,
    offset: Option<i64>,
    timestamp: Option<i64>,
    key: Option<JsonBytes>,
    // A missing value must not pass for a tombstone, which deletes data.
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<JsonBytes>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    headers: Vec<(JsonBytes, Option<JsonBytes>)>,
}

/// A message that was parsed from a line, with the partition that the line names.
#[derive(Debug)]
pub struct ParsedMessage {
    /// The partition, if the line names one.
    pub partition: Option<i32>,
    /// The message's content. Its timestamp is the current time unless the line has one.
    pub content: MessageContent,
}

impl MessageFormat {
    /// Appends a message to `line` without a line break. Text and hex show at most `max_bytes` of
    /// its value.
    pub fn write_message(self, message: &StoredMessage, max_bytes: usize, line: &mut String) {
        if self == Self::Json {
            return write_json(message, line);
        }
        let Some(value) = &message.content.value else {
            return line.push_str("(null)");
        };

        let shown = &value[..value.len().min(max_bytes)];
        match self {
            Self::Hex => line.push_str(&hex::encode(shown)),
            _ => write_escaped(shown, line),
        }
        if shown.len() < value.len() {
            let _ = write!(line, "… ({} bytes in all; --full shows them)", value.len());
        }
    }

    /// Parses a line without its line break. In text and hex, a key may stand before
    /// `key_separator`.
    ///
    /// # Errors
    /// A sentence that says why the line is malformed.
    pub fn parse_message_line(
        self,
        line: &[u8],
        key_separator: Option<&str>,
    ) -> Result<ParsedMessage, String> {
        if self == Self::Json {
            return parse_json(line);
        }

        let mut content = MessageContent {
            timestamp_ms: now_ms(),
            ..MessageContent::default()
        };
        let mut value = line;
        if let Some(separator) = key_separator {
            let at = memchr::memmem::find(line, separator.as_bytes())
                .ok_or_else(|| format!("no `{separator}` between key and value"))?;
            content.key = Some(Bytes::copy_from_slice(&line[..at]));
            value = &line[at + separator.len()..];
        }
        content.value = Some(match self {
            Self::Hex => hex::decode(value)
                .map_err(|error| format!("invalid hex: {error}"))?
                .into(),
            _ => Bytes::copy_from_slice(value),
        });
        Ok(ParsedMessage {
            partition: None,
            content,
        })
    }
}

/// Appends bytes to `line` as text, with control characters and invalid UTF-8 as escapes such as
/// `\n` and `\xff`.
pub fn write_escaped(bytes: &[u8], line: &mut String) {
    if is_surely_harmless(bytes)
        && let Ok(text) = str::from_utf8(bytes)
    {
        return line.push_str(text);
    }
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if can_disturb_terminal(character) {
                line.extend(character.escape_default());
            } else {
                line.push(character);
            }
        }
        line.extend(chunk.invalid().escape_ascii().map(char::from));
    }
}

/// Whether a character is a control character, breaks a line, or changes the direction of text.
#[must_use]
pub fn can_disturb_terminal(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Whether no byte begins a character that [can disturb a terminal](can_disturb_terminal). Without
/// an early exit, the compiler tests many bytes at once.
fn is_surely_harmless(bytes: &[u8]) -> bool {
    let is_suspect = |byte: u8| (byte < b' ') | (byte == 0x7f) | (byte == 0xc2) | (byte == 0xe2);
    !bytes
        .iter()
        .fold(false, |any, byte| any | is_suspect(*byte))
}

/// Appends a message to `line` as JSON, and also escapes the control characters that JSON itself
/// allows.
fn write_json(message: &StoredMessage, line: &mut String) {
    let content = &message.content;
    let headers = content.headers.iter().map(|(name, value)| {
        (
            JsonBytes::encode(name),
            value.as_ref().map(JsonBytes::encode),
        )
    });
    let document = JsonMessage {
        partition: Some(message.partition),
        offset: Some(message.offset),
        timestamp: Some(content.timestamp_ms),
        key: content.key.as_ref().map(JsonBytes::encode),
        value: content.value.as_ref().map(JsonBytes::encode),
        headers: headers.collect(),
    };

    let json = serde_json::to_string(&document).unwrap_or_default();
    if is_surely_harmless(json.as_bytes()) {
        return line.push_str(&json);
    }
    for character in json.chars() {
        if can_disturb_terminal(character) {
            let _ = write!(line, "\\u{:04x}", u32::from(character));
        } else {
            line.push(character);
        }
    }
}

/// Parses a line that [`write_json`] wrote, or one with fewer fields; the error names the column.
fn parse_json(line: &[u8]) -> Result<ParsedMessage, String> {
    let document: JsonMessage = serde_json::from_slice(line).map_err(|error| {
        // The error may quote the input.
        let text = error.to_string().replace("line 1 column", "column");
        let mut cause = String::new();
        write_escaped(text.as_bytes(), &mut cause);
        cause
    })?;

    let decode = |bytes: JsonBytes| bytes.decode().map_err(|error| error.to_string());
    let headers = document
        .headers
        .into_iter()
        .map(|(name, value)| Ok((decode(name)?, value.map(decode).transpose()?)));
    let content = MessageContent {
        key: document.key.map(decode).transpose()?,
        value: document.value.map(decode).transpose()?,
        headers: headers.collect::<Result<_, String>>()?,
        timestamp_ms: document
            .timestamp
            .filter(|time| *time >= 0)
            .unwrap_or_else(now_ms),
    };
    Ok(ParsedMessage {
        partition: document.partition,
        content,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_json_round_trips() {
        for (value, text) in [
            (
                Some(&br#"{"id":18446744073709551615}"#[..]),
                r#"{"id":18446744073709551615}"#,
            ),
            (Some(b"\x1b[2J\r\n\0"), r"\u{1b}[2J\r\n\u{0}"),
            (
                Some("é\u{9b}\u{7f}\u{202e}".as_bytes()),
                r"é\u{9b}\u{7f}\u{202e}",
            ),
            (Some(b"a\xff\xc3"), r"a\xff\xc3"),
            (Some(b""), ""),
            (None, "(null)"),
        ] {
            let value = value.map(Bytes::from_static);
            let content = MessageContent {
                key: value.clone(),
                headers: vec![(value.clone().unwrap_or_default(), value.clone())],
                value,
                timestamp_ms: 7,
            };
            let message = StoredMessage {
                partition: 1,
                offset: 2,
                content,
            };
            let (mut shown, mut json) = (String::new(), String::new());
            MessageFormat::Text.write_message(&message, 100, &mut shown);
            MessageFormat::Json.write_message(&message, 1, &mut json);
            assert_eq!(shown, text);
            assert!(!json.contains(can_disturb_terminal), "{json:?}");
            assert_eq!(
                parse_json(json.as_bytes()).unwrap().content,
                message.content
            );
        }
    }

    #[test]
    fn no_disturbing_character_is_taken_for_harmless() {
        for character in ('\0'..=char::MAX).filter(|c| can_disturb_terminal(*c)) {
            assert!(!is_surely_harmless(format!("a{character}").as_bytes()));
        }
    }

    #[test]
    fn the_error_of_a_malformed_json_line_names_its_cause() {
        for (line, cause) in [
            (r#"{"key":"a"}"#, "missing field `value`"),
            (r#"{"value":7}"#, "must be a string"),
            (r#"{"value":{"base64":"!"}}"#, "Base64"),
            ("{", "column 1"),
        ] {
            let error = parse_json(line.as_bytes()).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }
}
