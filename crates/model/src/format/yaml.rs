//! Writes values into YAML.

use std::fmt::Write as _;

/// Writes a YAML scalar: plain if it is a simple word or an unsigned number, else in double quotes.
///
/// `null` gets quotes, but `true` and `false` get none.
#[must_use]
pub fn write_scalar(text: &str) -> String {
    let is_plain_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | '/');
    let plain =
        text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.chars().all(is_plain_char);
    if plain && !text.eq_ignore_ascii_case("null") {
        text.to_owned()
    } else {
        write_quoted(text)
    }
}

/// Writes a text as a YAML string in double quotes.
#[must_use]
pub fn write_quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for c in text.chars() {
        match c {
            '\\' => out.push_str("\\\\"),
            '"' => out.push_str("\\\""),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            // Not printable, or taken for a line break or a byte order mark (YAML 1.2, section
            // 5.1).
            c if c.is_control()
                || matches!(
                    c,
                    '\u{2028}' | '\u{2029}' | '\u{FEFF}' | '\u{FFFE}' | '\u{FFFF}'
                ) =>
            {
                let _ = write!(out, "\\u{:04X}", u32::from(c));
            }
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_that_yaml_would_misread_are_quoted() {
        for (text, wanted) in [
            ("pi", "pi"),
            ("10.0.0.1", "10.0.0.1"),
            ("null", "\"null\""),
            ("corp\\me", "\"corp\\\\me\""),
            ("a: b", "\"a: b\""),
            ("-x", "\"-x\""),
            ("a\u{85}\u{7f}", "\"a\\u0085\\u007F\""),
        ] {
            assert_eq!(write_scalar(text), wanted);
        }
        assert_eq!(write_quoted("yes"), "\"yes\"");
    }
}
