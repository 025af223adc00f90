//! A drill's messages: each says which run made it, for which partition, and its number; the rest
//! follows from these.

use sdtd_model::digest::sha256_hex;

/// The first word of every message.
const WORD: &str = "sdtd-drill";

/// What a message in a drill's topic turns out to be.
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
    let head = format!("{WORD} {run} {partition} {sequence}");
    let sum = sha256_hex(&head);
    let mut text = format!("{head} {sum} ");
    // Not the same byte all over: what is torn or shifted is seen.
    while text.len() < size {
        text.push_str(&sum[..sum.len().min(size - text.len())]);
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
    let (Some(WORD), Some(of), Some(index), Some(number)) = head else {
        return StoredMessage::Foreign;
    };
    let Ok(sequence) = number.parse() else {
        return StoredMessage::Foreign;
    };

    // Another run may have had another size; its messages are as long as they are.
    let size = if of == run { size } else { text.len() };
    if index != partition.to_string() || message_payload(of, partition, sequence, size) != text {
        return StoredMessage::Foreign;
    }
    if of == run {
        StoredMessage::Ours(sequence)
    } else {
        StoredMessage::OtherRun
    }
}
