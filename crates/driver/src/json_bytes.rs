//! The parts of a message in JSON, which has no type for bytes.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Bytes in JSON: a string if they are UTF-8, else `{"base64": "…"}`.
///
/// Backups store the names of headers in this form, so it must not change.
#[derive(Serialize, Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = r#"a key or value must be a string, null or {"base64": "…"}"#
)]
pub enum JsonBytes {
    /// Bytes that are UTF-8.
    Text(String),
    /// Any other bytes.
    Binary {
        /// The bytes in Base64, with padding.
        base64: String,
    },
}

impl JsonBytes {
    /// Wraps bytes as text if they are UTF-8, else as Base64.
    #[must_use]
    pub fn encode(bytes: &Bytes) -> Self {
        match str::from_utf8(bytes) {
            Ok(text) => Self::Text(text.to_owned()),
            Err(_) => Self::Binary {
                base64: BASE64_STANDARD.encode(bytes),
            },
        }
    }

    /// Returns the bytes.
    ///
    /// # Errors
    /// A reason for people, if the Base64 is not valid.
    pub fn decode(self) -> Result<Bytes, String> {
        match self {
            Self::Text(text) => Ok(text.into()),
            Self::Binary { base64 } => BASE64_STANDARD
                .decode(base64)
                .map(Bytes::from)
                .map_err(|error| format!("invalid Base64: {error}")),
        }
    }
}
