//! A drill's messages. Each contains its run ID, partition and sequence number, from which the rest
//! of the payload is derived.

use sdtd_model::digest::sha256_hex;

/// The first word of every message.
const MESSAGE_PREFIX: &str = "sdtd-drill";

/// The classification of a message that was read from a drill's topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoredMessage {
    /// An intact message of this load, with its sequence number.
    Ours(u64),
    /// An intact message of another load.
    OtherRun,
    /// A damaged message, or one that comes from no load.
    Foreign,
}

/// Returns the content of a message: load ID, partition, sequence number and checksum, padded to
/// `size` bytes.
#[must_use]
pub fn message_payload(run: &str, partition: i32, sequence: u64, size: usize) -> String {
    let head = format!("{MESSAGE_PREFIX} {run} {partition} {sequence}");
    let checksum = sha256_hex(&head);
    let mut text = format!("{head} {checksum} ");
    // Pad with the checksum, so that truncation or a shift is detected.
    while text.len() < size {
        text.push_str(&checksum[..checksum.len().min(size - text.len())]);
    }
    text
}

/// Returns the key of a message, which is made of the load's ID and the sequence number.
#[must_use]
pub fn message_key(run: &str, sequence: u64) -> String {
    format!("{run}-{sequence}")
}

/// Determines whether bytes read from `partition` are an intact message of this load, of another,
/// or neither.
#[must_use]
pub fn identify_message(bytes: &[u8], run: &str, partition: i32, size: usize) -> StoredMessage {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return StoredMessage::Foreign;
    };

    let mut fields = text.split(' ');
    let head = (fields.next(), fields.next(), fields.next(), fields.next());
    let (Some(MESSAGE_PREFIX), Some(message_run), Some(index), Some(number)) = head else {
        return StoredMessage::Foreign;
    };
    let Ok(sequence) = number.parse() else {
        return StoredMessage::Foreign;
    };

    // Another run may have used another size, so expect the message's actual length.
    let size = if message_run == run { size } else { text.len() };
    if index != partition.to_string()
        || message_payload(message_run, partition, sequence, size) != text
    {
        return StoredMessage::Foreign;
    }
    if message_run == run {
        StoredMessage::Ours(sequence)
    } else {
        StoredMessage::OtherRun
    }
}
