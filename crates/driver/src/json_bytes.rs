//! Encodes the keys, values and headers of messages in JSON, which has no type for bytes.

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
    /// Bytes that are not valid UTF-8, encoded as Base64.
    Binary {
        /// The bytes in Base64, with padding.
        base64: String,
    },
}

/// The error of [`JsonBytes::decode`].
#[derive(Debug, thiserror::Error)]
#[error("invalid Base64: {0}")]
pub struct InvalidBase64(#[from] base64::DecodeError);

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
    /// A message for the user, if the Base64 is not valid.
    pub fn decode(self) -> Result<Bytes, InvalidBase64> {
        match self {
            Self::Text(text) => Ok(text.into()),
            Self::Binary { base64 } => Ok(BASE64_STANDARD.decode(base64)?.into()),
        }
    }
}
