//! Selects messages by key and content. Filters are data, never code.

use serde_json::Value;

use sdtd_driver::messaging::MessageContent;

use crate::field_conditions::FieldConditions;

/// The result of testing a message against a filter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FilterVerdict {
    /// The message meets all conditions.
    Match,
    /// The message fails a condition.
    Mismatch,
    /// The message meets the other conditions, but the field conditions can't be tested, since its
    /// value is not JSON.
    NotJson,
    /// The message meets the other conditions, but its JSON lacks a field that is asked for.
    WithoutField,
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
    /// Show only JSON messages with this field, such as user.name=ada (may be repeated, or
    /// joined by `and`).
    #[arg(long = "where", value_name = "FIELD=VALUE")]
    pub fields: Vec<FieldConditions>,
}

impl MessageFilter {
    /// Tests a message against all conditions.
    #[must_use]
    pub fn judge_message(&self, message: &MessageContent) -> FilterVerdict {
        let value = message.value.as_deref().unwrap_or_default();
        let has_key =
            (self.key.as_ref()).is_none_or(|key| message.key.as_deref() == Some(key.as_bytes()));
        if !has_key
            || !self
                .contains
                .as_ref()
                .is_none_or(|text| contains_text(value, text))
        {
            return FilterVerdict::Mismatch;
        }
        if self.fields.is_empty() {
            return FilterVerdict::Match;
        }

        let Ok(document) = serde_json::from_slice::<Value>(value) else {
            return FilterVerdict::NotJson;
        };

        if self.fields.iter().all(|field| field.hold_for(&document)) {
            FilterVerdict::Match
        } else if self
            .fields
            .iter()
            .all(|field| field.have_fields_in(&document))
        {
            FilterVerdict::Mismatch
        } else {
            FilterVerdict::WithoutField
        }
    }
}

/// Whether a value contains a text as it is, or in a JSON string with escapes such as `\u00f6`.
fn contains_text(value: &[u8], text: &str) -> bool {
    memchr::memmem::find(value, text.as_bytes()).is_some()
        || memchr::memchr(b'\\', value).is_some()
            && serde_json::from_slice(value).is_ok_and(|document| has_string_with(&document, text))
}

fn has_string_with(value: &Value, text: &str) -> bool {
    match value {
        Value::String(string) => string.contains(text),
        Value::Array(items) => items.iter().any(|item| has_string_with(item, text)),
        Value::Object(fields) => {
            (fields.iter()).any(|(name, field)| name.contains(text) || has_string_with(field, text))
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dotted_names_and_escaped_text_match_and_non_json_is_reported() {
        let filter = MessageFilter {
            contains: Some("Jörg".to_owned()),
            fields: vec!["k8s.container.id=abc".parse().unwrap()],
            ..MessageFilter::default()
        };
        for (value, expected) in [
            (
                r#"{"k8s.container.id": "abc", "by": "J\u00f6rg"}"#,
                FilterVerdict::Match,
            ),
            (
                r#"{"k8s": {"container.id": "abc"}, "Jörg": 1}"#,
                FilterVerdict::Match,
            ),
            (
                r#"{"k8s.container.id": "abc", "by": "J\u00f8rg"}"#,
                FilterVerdict::Mismatch,
            ),
            (r#"{"by": "Jörg"}"#, FilterVerdict::WithoutField),
            ("Jörg,abc", FilterVerdict::NotJson),
        ] {
            let message = MessageContent {
                value: Some(value.into()),
                ..MessageContent::default()
            };
            assert_eq!(filter.judge_message(&message), expected, "{value}");
        }
    }
}
