//! Recognizes `key:value`. Without a space after the colon, YAML parses it as a single string.
//!
//! The resulting error depends on the context: an unknown key in `{ … }`, a string instead of a map
//! on a line of its own, or a syntax error next to sibling keys. The fix is the same.

use sdtd_model::error_code::ErrorCode;

use super::finding::Finding;

/// Replaces the help of a finding that a missing space has caused. `text` is the inventory.
pub(crate) fn explain_missing_space(finding: &mut Finding, text: &str) {
    let key = match finding.code {
        ErrorCode::InvalidYaml => {
            // The parser only fails at the next key, so the mistake may be on the previous line.
            let lines = text.lines().take(finding.span.line);
            let mut last_two = lines.skip(finding.span.line.saturating_sub(2));
            last_two.find_map(|line| key_without_space(line.trim_start()))
        }
        ErrorCode::UnknownKey => text.get(finding.span.start..).and_then(key_without_space),
        // Other values may well have a colon, such as `host:22`.
        ErrorCode::InvalidValue if finding.expects_map => {
            text.get(finding.span.start..).and_then(key_without_space)
        }
        _ => None,
    };
    if let Some(key) = key {
        finding.help = Some(format!(
            "add a space after `{key}:`; without it, YAML reads the key and its value as one text"
        ));
    }
}

/// Returns the key with which a text begins, if a colon and a value follow it without a space.
fn key_without_space(text: &str) -> Option<&str> {
    let (key, value) = text.split_once(':')?;
    let is_key = key.starts_with(|c: char| c.is_ascii_alphabetic())
        && key
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c));
    let has_value = value.starts_with(|c: char| !c.is_whitespace() && !",}]".contains(c));
    (is_key && has_value && !value.starts_with("//")).then_some(key)
}
