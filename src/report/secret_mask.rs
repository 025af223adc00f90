//! Masks known secrets with dots, as the last step before output reaches a screen or a file.
//!
//! Nothing secret should reach an event at all. The mask is a safety net, for example for a service
//! that logs its own password.
//!
//! A secret is masked from the moment that [`hide_secrets`] gets it. For the secrets that hosts
//! keep, that is as soon as the facts are collected.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::Value;

use sdtd_model::event::Event;
use sdtd_model::format::list_written_forms;
use sdtd_model::secret::{SECRET_MASK, is_secret_key, mask_all};

/// A shorter secret is masked only as a whole word, since it would match parts of ordinary words.
const MIN_PART_LENGTH: usize = 4;
/// A shorter number is not masked: it would hide counts, and be guessed from that.
const MIN_NUMBER_LENGTH: usize = 3;
/// The characters that the URL encoders of Python, Java and JavaScript leave as they are.
const URL_SAFE_SETS: [&str; 4] = ["-._~", "-._~/", "-._*", "-._~!*'()"];

/// The JSON fields that are not masked: names and format tags, without which a log can't be parsed.
const UNMASKED_FIELDS: [&str; 5] = ["event", "outcome", "host", "instance", "v"];

/// The texts that every mask replaces. Global, since secrets are read from hosts after outputs were
/// opened.
static HIDDEN_EVERYWHERE: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Masks these secrets in all output from now on, also in open outputs.
pub fn hide_secrets(secrets: Vec<String>) {
    lock_hidden_secrets().extend(SecretMask::new(secrets).needles);
}

fn lock_hidden_secrets() -> MutexGuard<'static, BTreeSet<String>> {
    HIDDEN_EVERYWHERE
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
}

/// Secrets that are replaced by dots in output, besides those of [`hide_secrets`]. `Debug` does not
/// show them.
#[derive(Clone, Default)]
pub struct SecretMask {
    needles: Vec<String>,
}

impl std::fmt::Debug for SecretMask {
    /// Shows the number of secrets only.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Secrets")
            .field("count", &self.needles.len())
            .finish()
    }
}

impl SecretMask {
    /// Creates a mask for secrets and for each of their lines, also in escaped forms.
    #[must_use]
    pub fn new(secrets: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let mut needles = Vec::new();
        for secret in secrets {
            let secret = secret.as_ref();
            let lines = secret.lines().filter(|line| !is_short(line.trim()));
            for part in std::iter::once(secret).chain(lines).map(str::trim) {
                let mut forms = vec![
                    part.to_owned(),
                    super::style::remove_control_characters(part),
                ];
                forms.extend(list_written_forms(part));
                forms.extend(list_url_encodings(part));
                forms.extend(list_misread_forms(part));

                // A line of a file can be escaped once more, as part of an event or a log's field.
                for form in forms {
                    needles.extend([escape_json(&form), escape_as_debug(&form), form]);
                }
            }
        }
        needles.retain(|needle| is_distinctive(needle));
        needles.sort();
        needles.dedup();
        Self { needles }
    }

    /// Replaces the secrets of this mask, and those of [`hide_secrets`], with dots.
    #[must_use]
    pub fn mask_text(&self, text: &str) -> String {
        let mut masked = text.to_owned();
        let hidden = lock_hidden_secrets();
        let mut found: Vec<&String> = hidden
            .iter()
            .chain(&self.needles)
            .filter(|needle| text.contains(*needle))
            .collect();
        // Longest first: masking a secret inside a longer one would leave the rest of that visible.
        found.sort_by_key(|needle| std::cmp::Reverse(needle.len()));
        for needle in found {
            masked = if is_short(needle) {
                mask_word(&masked, needle)
            } else {
                masked.replace(needle, SECRET_MASK)
            };
        }
        masked
    }

    /// Converts an event to one line of JSON. Masks known secrets, except in names such as that of
    /// the host.
    ///
    /// # Errors
    /// When the event cannot be written as JSON.
    pub fn event_to_json(&self, event: &Event) -> serde_json::Result<String> {
        let line = serde_json::to_string(event)?;
        if !self.contains_secret(&line) {
            return Ok(line);
        }
        let mut value = serde_json::to_value(event)?;
        self.mask_value(&mut value);
        serde_json::to_string(&value)
    }

    /// Masks known secrets in the strings of a JSON value, but not in its keys and in fields such
    /// as `host`.
    pub fn mask_value(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.mask_text(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.mask_value(item)),
            Value::Object(fields) => {
                for (key, field) in fields {
                    if !(field.is_string() && UNMASKED_FIELDS.contains(&key.as_str())) {
                        self.mask_value(field);
                    }
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// Masks known secrets and whatever looks like one, for texts that are given to others.
    #[must_use]
    pub fn mask_for_sharing(&self, text: &str) -> String {
        mask_all(&self.mask_text(text))
    }

    /// Masks a JSON value for others: known secrets, whatever looks like one, and the values of
    /// keys such as `password`.
    pub fn mask_value_for_sharing(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.mask_for_sharing(text),
            Value::Array(items) => items
                .iter_mut()
                .for_each(|item| self.mask_value_for_sharing(item)),
            Value::Object(fields) => {
                for (key, field) in fields {
                    if is_secret_key(key) && !field.is_null() {
                        *field = Value::from(SECRET_MASK);
                    } else {
                        self.mask_value_for_sharing(field);
                    }
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// Whether a text contains a secret of this mask, or one registered with `hide_secrets`.
    fn contains_secret(&self, text: &str) -> bool {
        lock_hidden_secrets()
            .iter()
            .chain(&self.needles)
            .any(|needle| text.contains(needle))
    }
}

fn is_short(text: &str) -> bool {
    text.chars().count() < MIN_PART_LENGTH
}

/// Whether a mask for a text would leave ordinary numbers and punctuation alone.
fn is_distinctive(text: &str) -> bool {
    !is_short(text)
        || text.contains(char::is_alphabetic)
        || text.len() >= MIN_NUMBER_LENGTH && text.contains(char::is_numeric)
}

/// Masks a word where it is no part of a longer word, a name, a version or a path.
fn mask_word(text: &str, word: &str) -> String {
    let continues_word = |chars: &mut dyn Iterator<Item = char>| match chars.next() {
        Some('.' | '-' | '_' | '/') => chars.next().is_some_and(char::is_alphanumeric),
        next => next.is_some_and(char::is_alphanumeric),
    };
    let mut masked = text.to_owned();
    for (start, _) in text.rmatch_indices(word) {
        let end = start + word.len();
        if !continues_word(&mut text[..start].chars().rev())
            && !continues_word(&mut text[end..].chars())
        {
            masked.replace_range(start..end, SECRET_MASK);
        }
    }
    masked
}

/// Lists a text as programs write it into a URL (percent-encoding).
fn list_url_encodings(text: &str) -> Vec<String> {
    let mut forms = Vec::new();
    for safe in URL_SAFE_SETS {
        for is_upper_case in [true, false] {
            let encode = |byte: u8| match char::from(byte) {
                plain if plain.is_ascii_alphanumeric() || safe.contains(plain) => plain.to_string(),
                _ if is_upper_case => format!("%{byte:02X}"),
                _ => format!("%{byte:02x}"),
            };
            let encoded: String = text.bytes().map(encode).collect();
            forms.extend([encoded.replace("%20", "+"), encoded]);
        }
    }
    forms
}

/// Lists a text as programs write it that do not use UTF-8, or that escape all but ASCII.
fn list_misread_forms(text: &str) -> Vec<String> {
    let replacements: [fn(char) -> String; 8] = [
        |_| "?".to_owned(),
        |c| "?".repeat(c.len_utf8()),
        |_| char::REPLACEMENT_CHARACTER.to_string(),
        |c| char::REPLACEMENT_CHARACTER.to_string().repeat(c.len_utf8()),
        |c| c.to_string().bytes().map(char::from).collect(),
        |c| c.to_string().as_bytes().escape_ascii().to_string(),
        |c| format!("\\x{:02x}", u32::from(c)),
        |c| format!("\\u{:04x}", u32::from(c)),
    ];
    let rewrite = |replace: fn(char) -> String| {
        let parts = text.chars().map(|c| {
            if c.is_ascii() {
                c.to_string()
            } else {
                replace(c)
            }
        });
        parts.collect()
    };
    replacements.map(rewrite).into()
}

/// Escapes a text as in a JSON string, without the quotes around it.
fn escape_json(text: &str) -> String {
    let quoted = Value::from(text).to_string();
    quoted
        .get(1..quoted.len() - 1)
        .unwrap_or_default()
        .to_owned()
}

/// Escapes a text as a field of the debug log has it, without the quotes around it.
fn escape_as_debug(text: &str) -> String {
    let quoted = format!("{text:?}");
    quoted[1..quoted.len() - 1].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use sdtd_model::event::{EventKind, SCHEMA_VERSION};

    #[test]
    fn longest_secret_is_masked_first() {
        let secrets = SecretMask::new(["hunter2", "hunter2-and-more", ""]);
        assert_eq!(
            secrets.mask_text("a=hunter2-and-more b=hunter2 abc"),
            "a=•••• b=•••• abc"
        );
        assert_eq!(format!("{secrets:?}"), "Secrets { count: 2 }");
    }

    #[test]
    fn a_short_secret_is_masked_as_a_whole_word() {
        let secrets = SecretMask::new(["abc", "123", "3"]);
        assert_eq!(
            secrets.mask_text("login abc. db://me:123@host abcd /srv/abc/x 10.0.0.123, 3 brokers"),
            "login ••••. db://me:••••@host abcd /srv/abc/x 10.0.0.123, 3 brokers"
        );
    }

    #[test]
    fn a_secret_is_masked_in_urls_and_in_other_encodings() {
        let secrets = SecretMask::new(["été à/Paris!"]);
        for written in [
            "%C3%A9t%C3%A9%20%C3%A0%2FParis%21",
            "%C3%A9t%C3%A9+%C3%A0%2FParis%21",
            "%c3%a9t%c3%a9%20%c3%a0%2fParis!",
            "%C3%A9t%C3%A9%20%C3%A0/Paris%21",
            "?t? ?/Paris!",
            "??t?? ??/Paris!",
            "\u{fffd}t\u{fffd} \u{fffd}/Paris!",
            "Ã©tÃ© Ã\u{a0}/Paris!",
            r"\xc3\xa9t\xc3\xa9 \xc3\xa0/Paris!",
            r"\u00e9t\u00e9 \u00e0/Paris!",
        ] {
            assert_eq!(secrets.mask_text(&format!("<{written}>")), "<••••>");
        }
    }

    #[test]
    fn doubly_escaped_secret_is_masked() {
        let secrets = SecretMask::new(["it's-secret"]);
        let field = format!("{:?}", r"password='it'\''s-secret'");
        assert!(!secrets.mask_text(&field).contains("s-secret"), "{field}");
    }

    #[test]
    fn each_line_of_a_multiline_secret_is_masked() {
        let secrets = SecretMask::new(["-----BEGIN-----\nMIIEabcd\n-----END-----\n"]);
        assert_eq!(secrets.mask_text("found MIIEabcd here"), "found •••• here");
    }

    #[test]
    fn masking_for_sharing_also_covers_secret_looking_keys() {
        let secrets = SecretMask::new(["hunter2"]);
        let mut value = serde_json::json!({
            "text": "said hunter2\nmy.password=x", "fixed": { "a.token": 7, "b": [1, "hunter2"] },
        });
        secrets.mask_value_for_sharing(&mut value);
        let wanted = serde_json::json!({
            "text": "said ••••\nmy.password=••••", "fixed": { "a.token": "••••", "b": [1, "••••"] },
        });
        assert_eq!(value, wanted);
    }

    #[test]
    fn masked_event_is_still_valid_json() {
        let secrets = SecretMask::new(["pa\"ss\\word", "note"]);
        let text = "said pa\"ss\\word, note".to_owned();
        let event = Event {
            v: SCHEMA_VERSION,
            at_ms: 1,
            kind: EventKind::Note { text },
        };
        let line = secrets.event_to_json(&event).expect("an event is JSON");
        let back: Event = serde_json::from_str(&line).expect("it reads back");
        assert_eq!(
            back.kind,
            EventKind::Note {
                text: "said ••••, ••••".to_owned()
            }
        );
    }
}
