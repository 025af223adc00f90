//! Selects messages by key and content. Filters are data, never code.

use std::str::FromStr;

use serde_json::Value;

use sdtd_driver::messaging::MessageContent;

/// The condition that a field of a JSON value equals a text, written `user.name=ada`.
#[derive(Debug, Clone)]
pub struct FieldCondition {
    /// The field as a JSON pointer (RFC 6901).
    pointer: String,
    text: String,
    /// The text as a JSON number, boolean or the like, if it is one.
    literal: Option<Value>,
}

impl FromStr for FieldCondition {
    /// A sentence that says how to write a condition.
    type Err = &'static str;

    /// Parses `FIELD=VALUE`, in which dots separate nested fields and array indexes.
    fn from_str(condition: &str) -> Result<Self, Self::Err> {
        let (path, text) = condition
            .split_once('=')
            .filter(|(path, _)| !path.is_empty() && !path.ends_with(['<', '>', '!']))
            .ok_or("write FIELD=VALUE, such as user.name=ada; only equality is tested")?;
        let path = path
            .trim_start_matches('.')
            .replace('~', "~0")
            .replace('/', "~1");
        Ok(Self {
            pointer: format!("/{}", path.replace('.', "/")),
            text: text.to_owned(),
            literal: text.parse().ok(),
        })
    }
}

/// Conditions on the key and value of a message, all of which must hold.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct MessageFilter {
    /// Show only messages with this key.
    #[arg(long)]
    pub key: Option<String>,
    /// Show only messages whose value contains this text.
    #[arg(long, value_name = "TEXT")]
    pub contains: Option<String>,
    /// Show only JSON messages with this field, such as user.name=ada (may be repeated).
    #[arg(long = "where", value_name = "FIELD=VALUE")]
    pub fields: Vec<FieldCondition>,
}

impl MessageFilter {
    /// Whether a message meets all conditions. One that is not JSON meets no condition on a field.
    #[must_use]
    pub fn matches(&self, message: &MessageContent) -> bool {
        let value = message.value.as_deref().unwrap_or_default();
        self.key
            .as_ref()
            .is_none_or(|key| message.key.as_deref() == Some(key.as_bytes()))
            && self
                .contains
                .as_ref()
                .is_none_or(|text| memchr::memmem::find(value, text.as_bytes()).is_some())
            && (self.fields.is_empty()
                || serde_json::from_slice(value)
                    .is_ok_and(|document| self.has_all_fields(&document)))
    }

    /// Whether a JSON document meets all conditions on fields.
    fn has_all_fields(&self, document: &Value) -> bool {
        self.fields.iter().all(|condition| {
            document.pointer(&condition.pointer).is_some_and(|field| {
                *field == condition.text || Some(field) == condition.literal.as_ref()
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_compared_exactly() {
        let value = r#"{"id": 9007199254740993, "user": {"name": "ada", "tags": ["7"]}}"#;
        let message = MessageContent {
            value: Some(value.into()),
            ..MessageContent::default()
        };
        for (condition, expected) in [
            ("id=9007199254740993", true),
            ("id=9007199254740992", false),
            ("user.name=ada", true),
            ("user.tags.0=7", true),
            ("name=ada", false),
        ] {
            let filter = MessageFilter {
                fields: vec![condition.parse().unwrap()],
                ..MessageFilter::default()
            };
            assert_eq!(filter.matches(&message), expected, "{condition}");
        }
    }
}
