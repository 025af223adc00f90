//! Computes checksums of files, and parses the checksum files that upstream publishes.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use sha2::{Digest, Sha256, Sha512};

use super::PackageError;

/// The number of hex digits in a SHA-256.
pub(crate) const SHA256_HEX_LENGTH: usize = 64;
/// The number of hex digits in a SHA-512.
pub(crate) const SHA512_HEX_LENGTH: usize = 128;

/// The SHA-256, the SHA-512 and the length of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileChecksums {
    pub(crate) sha256: String,
    pub(crate) sha512: String,
    pub(crate) size: u64,
}

/// The checksum that a file must have: a SHA-256 or a SHA-512.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ExpectedChecksum {
    Sha256(String),
    Sha512(String),
}

impl FileChecksums {
    /// Reads a file once and computes its SHA-256 and SHA-512. Blocks the thread.
    pub(crate) fn compute(path: &Path) -> Result<Self, PackageError> {
        let mut file = File::open(path).map_err(PackageError::io(path))?;
        let mut sha256 = Sha256::new();
        let mut sha512 = Sha512::new();
        let mut size = 0;
        let mut buffer = vec![0; 128 * 1024];

        loop {
            let count = file.read(&mut buffer).map_err(PackageError::io(path))?;
            if count == 0 {
                break;
            }
            sha256.update(&buffer[..count]);
            sha512.update(&buffer[..count]);
            size += count as u64;
        }
        Ok(Self {
            sha256: sdtd_model::digest::to_hex(&sha256.finalize()),
            sha512: sdtd_model::digest::to_hex(&sha512.finalize()),
            size,
        })
    }

    /// Fails if the file does not have the expected checksum; `what` names the file in the error.
    pub(crate) fn verify(
        &self,
        what: &str,
        expected: &ExpectedChecksum,
    ) -> Result<(), PackageError> {
        let (kind, expected, got) = match expected {
            ExpectedChecksum::Sha256(sum) => ("SHA-256", sum, &self.sha256),
            ExpectedChecksum::Sha512(sum) => ("SHA-512", sum, &self.sha512),
        };
        if expected == got {
            return Ok(());
        }
        Err(PackageError::Checksum {
            what: what.into(),
            kind,
            expected: expected.clone(),
            got: got.clone(),
        })
    }
}

impl ExpectedChecksum {
    /// Creates an expected checksum; 64 digits are a SHA-256, others a SHA-512.
    pub(crate) fn from_length(sum: String) -> Self {
        if sum.len() == SHA256_HEX_LENGTH {
            Self::Sha256(sum)
        } else {
            Self::Sha512(sum)
        }
    }

    /// Returns the checksums that the catalog has for a source; fails if one is not valid.
    pub(crate) fn declared_by_source(
        sha512: Option<&str>,
        sha256: Option<&str>,
    ) -> Result<Vec<Self>, PackageError> {
        let bad = |kind, text: &str| PackageError::Sum {
            kind,
            text: text.into(),
        };
        let mut all = Vec::new();
        if let Some(text) = sha512 {
            let sum = parse_hex(text, SHA512_HEX_LENGTH).ok_or_else(|| bad("SHA-512", text))?;
            all.push(Self::Sha512(sum));
        }
        if let Some(text) = sha256 {
            let sum = parse_hex(text, SHA256_HEX_LENGTH).ok_or_else(|| bad("SHA-256", text))?;
            all.push(Self::Sha256(sum));
        }
        Ok(all)
    }
}

/// Returns the text trimmed and in lower case, if it is exactly `digits` hexadecimal digits.
pub(crate) fn parse_hex(text: &str, digits: usize) -> Option<String> {
    let text = text.trim();
    let fits = text.len() == digits && text.chars().all(|c| c.is_ascii_hexdigit());
    fits.then(|| text.to_ascii_lowercase())
}

fn parse_digest(text: &str) -> Option<String> {
    parse_hex(text, SHA512_HEX_LENGTH).or_else(|| parse_hex(text, SHA256_HEX_LENGTH))
}

/// Finds the SHA-512 or SHA-256 of `file` in the text of a published checksum file.
///
/// Accepts the GNU, BSD and gpg formats, and a file that contains only the checksum.
pub(crate) fn find_published_checksum(text: &str, file: &str) -> Option<String> {
    text.lines()
        .find_map(|line| parse_plain_line(line, file))
        .or_else(|| text.lines().find_map(|line| parse_tagged_line(line, file)))
        .or_else(|| parse_grouped_digits(text, file))
        .or_else(|| parse_digest(text))
}

/// Parses the GNU format: `HASH  file`.
fn parse_plain_line(line: &str, file: &str) -> Option<String> {
    let (sum, name) = line.trim().split_once(char::is_whitespace)?;
    parse_digest(sum).filter(|_| names_file(name, file))
}

/// Parses the BSD format: `SHA512 (file) = HASH`.
fn parse_tagged_line(line: &str, file: &str) -> Option<String> {
    let (tag, sum) = line.split_once('=')?;
    let (_, name) = tag.split_once('(')?;
    let name = name.trim().strip_suffix(')')?;
    parse_digest(sum).filter(|_| names_file(name, file))
}

/// Parses the gpg format: `file: AAAAAAAA BBBBBBBB …`, over several lines.
fn parse_grouped_digits(text: &str, file: &str) -> Option<String> {
    let (name, groups) = text.split_once(':')?;
    let joined: String = groups.split_whitespace().collect();
    parse_digest(&joined).filter(|_| names_file(name, file))
}

/// Whether `name` refers to `file`. Directories are ignored, since some projects publish the path
/// that the file had on their build machine.
fn names_file(name: &str, file: &str) -> bool {
    name.trim().trim_start_matches('*').rsplit('/').next() == Some(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sum() -> String {
        "0123456789abcdef".repeat(8)
    }

    #[test]
    fn published_checksum_is_parsed_in_each_format() {
        let file = "mill_2.13-3.9.1.tgz";
        let groups: Vec<String> = sum()
            .to_uppercase()
            .as_bytes()
            .chunks(8)
            .map(|group| String::from_utf8(group.to_vec()).unwrap())
            .collect();
        let (first, rest) = groups.split_at(6);
        for text in [
            format!("{}  {file}\n", sum()),
            format!("{} *{file}\n", sum()),
            format!("# from: here\n{}  ./dist/{file}\n", sum()),
            format!("{}\n", sum()),
            format!("SHA512 ({file}) = {}\n", sum()),
            format!("{}  other.tgz\n{}  {file}\n", "f".repeat(128), sum()),
            format!("{file}: {}\n       {}\n", first.join(" "), rest.join(" ")),
            format!("{file}:\n{}\n{}\n", first.join(" "), rest.join("  ")),
        ] {
            assert_eq!(find_published_checksum(&text, file), Some(sum()), "{text}");
        }
    }

    #[test]
    fn checksum_of_another_file_is_ignored() {
        assert_eq!(
            find_published_checksum(&format!("{}  other.tgz", sum()), "mill.tgz"),
            None
        );
        assert_eq!(
            find_published_checksum(&format!("other.tgz: {}", sum()), "mill.tgz"),
            None
        );
        assert_eq!(
            find_published_checksum("<html>404</html>", "mill.tgz"),
            None
        );
        assert_eq!(
            find_published_checksum("abcdef  mill.tgz", "mill.tgz"),
            None
        );
    }
}
