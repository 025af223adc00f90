//! SHA-256 digests, hex encoding, and identifiers derived from text.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest, Sha256};

/// Returns the bytes as lower-case hexadecimal digits.
#[must_use]
pub fn to_hex(bytes: &[u8]) -> String {
    hex::encode(bytes)
}

/// Returns the SHA-256 of a text in hexadecimal.
#[must_use]
pub fn sha256_hex(text: &str) -> String {
    to_hex(&Sha256::digest(text.as_bytes()))
}

/// Hashes a text to an identifier of 22 base64url characters (16 bytes).
#[must_use]
pub fn uuid_from_text(text: &str) -> String {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&Sha256::digest(text.as_bytes())[..16]);
    // Clear the top bit, so that the ID never begins with `-` and is not mistaken for an option.
    bytes[0] &= 0x7f;
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Whether a text is 16 bytes in base64url and does not begin with `-`.
#[must_use]
pub fn is_uuid(text: &str) -> bool {
    let bytes = URL_SAFE_NO_PAD.decode(text);
    !text.starts_with('-') && bytes.is_ok_and(|bytes| bytes.len() == 16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derived_uuid_is_deterministic_and_has_no_leading_dash() {
        assert_eq!(uuid_from_text("a"), uuid_from_text("a"));
        assert_ne!(uuid_from_text("a"), uuid_from_text("b"));
        for n in 0..1000 {
            assert!(is_uuid(&uuid_from_text(&n.to_string())), "{n}");
        }
        assert!(is_uuid("MkU3OEVBNTcwNTJENDM2Qg"));
        for bad in [
            "",
            "-kU3OEVBNTcwNTJENDM2Qg",
            "short",
            "MkU3OEVBNTcwNTJENDM2Qg==",
        ] {
            assert!(!is_uuid(bad), "{bad}");
        }
    }
}
