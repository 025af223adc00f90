//! The format of a message in a backup: one line of JSON, with keys and values in base64.

use std::time::Instant;

use base64::DecodeError;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use sdtd_driver::messaging::{MessageContent, QueuedMessage, StoredMessage};
use sdtd_driver::{InvalidBase64, JsonBytes};

/// A message as it is stored. The value of a header is in base64 too.
#[derive(Serialize, Deserialize)]
struct MessageLine {
    partition: i32,
    /// The original offset, for information only: a restored message gets a new offset.
    offset: i64,
    timestamp: i64,
    key: Option<String>,
    value: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    headers: Vec<(JsonBytes, Option<String>)>,
}

/// Why a line of a dump is not a message.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MessageLineError {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    HeaderName(#[from] InvalidBase64),
    #[error(transparent)]
    Payload(#[from] DecodeError),
}

/// Appends a message to a buffer as one line.
pub(crate) fn append_message_line(buffer: &mut Vec<u8>, message: &StoredMessage) {
    let content = &message.content;
    let headers = content.headers.iter();
    let line = MessageLine {
        partition: message.partition,
        offset: message.offset,
        timestamp: content.timestamp_ms,
        key: encode_bytes(content.key.as_ref()),
        value: encode_bytes(content.value.as_ref()),
        headers: headers
            .map(|(name, value)| (JsonBytes::encode(name), encode_bytes(value.as_ref())))
            .collect(),
    };
    // Writing numbers and texts into memory can't fail.
    let _ = serde_json::to_writer(&mut *buffer, &line);
    buffer.push(b'\n');
}

/// Parses a line as a message for its original partition; the error says what is wrong with it.
pub(crate) fn parse_message_line(line: &[u8]) -> Result<QueuedMessage, MessageLineError> {
    let line: MessageLine = serde_json::from_slice(line)?;
    let mut headers = Vec::new();
    for (name, value) in line.headers {
        headers.push((name.decode()?, decode_bytes(value)?));
    }
    Ok(QueuedMessage {
        partition: Some(line.partition),
        due: Instant::now(),
        content: MessageContent {
            key: decode_bytes(line.key)?,
            value: decode_bytes(line.value)?,
            headers,
            timestamp_ms: line.timestamp,
        },
    })
}

fn encode_bytes(bytes: Option<&Bytes>) -> Option<String> {
    bytes.map(|bytes| BASE64_STANDARD.encode(bytes))
}

fn decode_bytes(text: Option<String>) -> Result<Option<Bytes>, DecodeError> {
    let decoded = text.map(|text| BASE64_STANDARD.decode(text)).transpose();
    Ok(decoded?.map(Bytes::from))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_null_and_binary_fields_round_trip() {
        let content = MessageContent {
            key: Some(Bytes::new()),
            value: None,
            headers: vec![
                ("twice".into(), Some(Bytes::from_static(b"\xff\n\0"))),
                ("twice".into(), None),
                (Bytes::from_static(b"gr\xf6\xdfe"), None),
            ],
            timestamp_ms: 1_700_000_000_123,
        };
        let stored = StoredMessage {
            partition: 2,
            offset: 7,
            content: content.clone(),
        };
        let mut line = Vec::new();
        append_message_line(&mut line, &stored);
        let headers = r#""headers":[["twice","/woA"],["twice",null],[{"base64":"Z3L232U="},null]]"#;
        assert!(String::from_utf8_lossy(&line).contains(headers));

        let parsed = parse_message_line(&line).expect("a message");
        assert_eq!((parsed.partition, parsed.content), (Some(2), content));
    }
}
