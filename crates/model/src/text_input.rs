//! The one way from the bytes of a user's file to text, and the names of characters that word
//! processors and web pages put in place of plain ones.
//!
//! A file is UTF-8, unless it begins with the byte order mark of UTF-16, as PowerShell 5 and
//! Notepad write it. The mark is no part of the text. No other encoding is guessed.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::string::FromUtf8Error;

use encoding_rs_io::DecodeReaderBytesBuilder;

/// The maximum size of a small file, in MiB. The catalog's largest lock file has 0.2 MiB.
const MAX_MEBIBYTES: u64 = 8;

/// Returns a reader of the same text as UTF-8. Bytes that are no text pass unchanged.
pub fn decode_stream(bytes: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build(bytes)
}

/// Like [`decode_stream`], for bytes in memory.
#[must_use]
pub fn decode_bytes(bytes: &[u8]) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(bytes.len());
    // Reading from memory can't fail.
    let _ = decode_stream(bytes).read_to_end(&mut decoded);
    decoded
}

/// The cause of the error of [`read_small_text`] for a file in another encoding.
#[derive(Debug, thiserror::Error)]
#[error("line {} is not UTF-8 text; save the file as UTF-8", self.line())]
pub struct NotUtf8(pub FromUtf8Error);

impl NotUtf8 {
    /// Returns the number of the first line that is not UTF-8, counted from 1.
    #[must_use]
    pub fn line(&self) -> usize {
        let valid = &self.0.as_bytes()[..self.0.utf8_error().valid_up_to()];
        valid.split(|byte| *byte == b'\n').count()
    }
}

/// Reads a text file that is expected to be small. It may be a link to a device that has no end.
///
/// # Errors
/// If the file can't be read, has more than 8 MiB, or is [`NotUtf8`].
pub fn read_small_text(path: &Path) -> io::Result<String> {
    let limit = MAX_MEBIBYTES << 20;
    let mut bytes = Vec::new();
    let mut file = decode_stream(File::open(path)?).take(limit + 1);
    if file.read_to_end(&mut bytes)? as u64 > limit {
        let why = format!("it is larger than {MAX_MEBIBYTES} MiB");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
    }
    String::from_utf8(bytes)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, NotUtf8(error)))
}

/// A character that looks like a plain one, or like none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LookAlike {
    character: char,
    name: &'static str,
    /// The text that was most likely meant.
    pub plain: &'static str,
}

impl LookAlike {
    /// Returns `None` for an ordinary character.
    #[must_use]
    pub fn of(character: char) -> Option<Self> {
        let (name, plain) = match character {
            '\0' => ("a NUL", ""),
            '\u{a0}' | '\u{202f}' => ("a no-break space", " "),
            '\u{2000}'..='\u{200a}' | '\u{205f}' | '\u{3000}' => ("a typographic space", " "),
            '\u{ad}' => ("a soft hyphen", ""),
            '\u{200b}'..='\u{200f}' | '\u{2060}' => ("an invisible character", ""),
            '\u{feff}' => ("a byte order mark", ""),
            '“' | '”' | '„' | '«' | '»' => ("a typographic quote", "\""),
            '‘' | '’' | '‚' => ("a typographic quote", "'"),
            '\u{2010}'..='\u{2015}' | '\u{2212}' => ("a typographic dash", "-"),
            '：' => ("a full-width colon", ":"),
            '，' => ("a full-width comma", ","),
            _ => return None,
        };
        Some(Self {
            character,
            name,
            plain,
        })
    }

    /// Returns the first one in a text.
    #[must_use]
    pub fn find_in(text: &str) -> Option<Self> {
        text.chars().find_map(Self::of)
    }

    /// Whether an editor shows it as a blank, or not at all.
    #[must_use]
    pub fn is_invisible(self) -> bool {
        self.plain.trim().is_empty()
    }

    /// Whether it stands for `"` or `'`.
    #[must_use]
    pub fn is_quote(self) -> bool {
        matches!(self.plain, "\"" | "'")
    }

    /// Returns what to do about it, such as ``replace it with `-` ``.
    #[must_use]
    pub fn advice(self) -> String {
        match self.plain {
            _ if self.character == '\0' => {
                "save the file as UTF-8; it may be UTF-16 without a byte order mark".to_owned()
            }
            "" => "remove it, or type the line again".to_owned(),
            " " => "replace it with an ordinary space".to_owned(),
            plain => format!("replace it with `{plain}`"),
        }
    }
}

/// Writes its name and code point, such as `a no-break space (U+00A0)`.
impl std::fmt::Display for LookAlike {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} (U+{:04X})", self.name, u32::from(self.character))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marked_encodings_give_the_same_text_and_others_are_left_alone() {
        let text = "café 🚲\r\n";
        let units = || "\u{feff}".encode_utf16().chain(text.encode_utf16());
        for bytes in [
            text.as_bytes().to_vec(),
            format!("\u{feff}{text}").into_bytes(),
            units().flat_map(u16::to_le_bytes).collect(),
            units().flat_map(u16::to_be_bytes).collect(),
        ] {
            assert_eq!(decode_bytes(&bytes), text.as_bytes());
        }
        for bytes in [&b""[..], b"a", b"caf\xe9"] {
            assert_eq!(decode_bytes(bytes), bytes);
        }
    }
}
