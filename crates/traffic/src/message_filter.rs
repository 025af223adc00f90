//! Selects messages by key and content. Filters are data, never code.

use std::str::FromStr;

use serde_json::Value;

use sdtd_driver::messaging::MessageContent;

/// The condition that a field of a JSON value equals a text, written `user.name=ada`.
#[derive(Debug, Clone)]
pub struct FieldCondition {
    /// The path to the field, with dots between nested names.
    path: String,
    text: String,
    /// The text as a JSON number, boolean or the like, if it is one.
    literal: Option<Value>,
}

impl FromStr for FieldCondition {
    type Err = &'static str;

    /// Parses `FIELD=VALUE`, in which dots separate nested fields and array indexes.
    fn from_str(condition: &str) -> Result<Self, Self::Err> {
        let (path, text) = condition
            .split_once('=')
            .filter(|(path, _)| !path.is_empty() && !path.ends_with(['<', '>', '!']))
            .ok_or("write FIELD=VALUE, such as user.name=ada; only equality is tested")?;
        Ok(Self {
            path: path.to_owned(),
            text: text.to_owned(),
            literal: text.parse().ok(),
        })
    }
}

impl FieldCondition {
    /// Whether a message's JSON has the field with the wanted value.
    #[must_use]
    pub fn holds_for(&self, document: &Value) -> bool {
        let is_wanted = |field: &Value| *field == self.text || Some(field) == self.literal.as_ref();
        // jq's paths begin with a dot.
        [self.path.as_str(), self.path.trim_start_matches('.')]
            .into_iter()
            .any(|path| find_field(document, path, &is_wanted).is_some())
    }
}

/// Returns the first field at `path` below `value` for which `accepts` is true. A dot in the path
/// may separate two names or be part of a name, as in `container.id`.
pub(crate) fn find_field<'a>(
    value: &'a Value,
    path: &str,
    accepts: &impl Fn(&Value) -> bool,
) -> Option<&'a Value> {
    let child = |name: &str| match value {
        Value::Array(items) => items.get(name.parse::<usize>().ok()?),
        _ => value.get(name),
    };
    child(path).filter(|field| accepts(field)).or_else(|| {
        let mut dots = path.match_indices('.');
        dots.find_map(|(dot, _)| find_field(child(&path[..dot])?, &path[dot + 1..], accepts))
    })
}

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

        if self.fields.iter().all(|field| field.holds_for(&document)) {
            FilterVerdict::Match
        } else {
            FilterVerdict::Mismatch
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
            let is_match = filter.judge_message(&message) == FilterVerdict::Match;
            assert_eq!(is_match, expected, "{condition}");
        }
    }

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
