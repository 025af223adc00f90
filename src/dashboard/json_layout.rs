//! Pretty-prints JSON.
//!
//! It works on the text. A parsed value would lose what a reader may be looking for: the digits of
//! a long number, the order of fields, and a field that is there twice.

use serde::de::IgnoredAny;

use sdtd_traffic::write_escaped;

/// An object or array of at most this many characters stays on one line.
const LINE_WIDTH: usize = 70;

/// Returns an object or array with a line for each field, unless it is short, and with characters
/// instead of escapes such as `\u00c9`. `None` for anything else.
pub(super) fn lay_out_json(bytes: &[u8]) -> Option<String> {
    // `IgnoredAny` has no recursion limit, so bound the nesting by counting opening brackets.
    let depth = bytes.iter().filter(|byte| b"[{".contains(byte)).count();
    serde_json::from_slice::<IgnoredAny>(bytes).ok()?;
    let mut rest = str::from_utf8(bytes).ok()?.trim();
    if !rest.starts_with(['{', '[']) || depth > 200 {
        return None;
    }
    Some(take_value(&mut rest))
}

/// Takes a value from the start of valid JSON, and returns its layout.
fn take_value(rest: &mut &str) -> String {
    *rest = rest.trim_start();
    let (open, close) = match rest.as_bytes().first() {
        Some(b'{') => ('{', '}'),
        Some(b'[') => ('[', ']'),
        Some(b'"') => return take_string(rest),
        _ => {
            let (literal, after) = rest.split_at(rest.find([',', '}', ']']).unwrap_or(rest.len()));
            *rest = after;
            return literal.trim_end().to_owned();
        }
    };

    let mut items = Vec::new();
    // The first character is the bracket, and later a comma.
    while !rest.starts_with(close) {
        *rest = rest[1..].trim_start();
        if rest.starts_with(close) {
            break;
        }
        let mut item = take_value(rest);
        if let Some(after) = rest.trim_start().strip_prefix(':') {
            *rest = after;
            item = format!("{item}: {}", take_value(rest));
        }
        items.push(item);
        *rest = rest.trim_start();
    }
    *rest = &rest[1..];

    let line = items.join(", ");
    if line.chars().count() <= LINE_WIDTH {
        return format!("{open}{line}{close}");
    }
    let lines = items.join(",\n").replace('\n', "\n  ");
    format!("{open}\n  {lines}\n{close}")
}

fn take_string(rest: &mut &str) -> String {
    let mut is_escaped = false;
    let end = rest[1..].find(|character| {
        let ends = character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        ends
    });
    let (written, after) = rest.split_at(end.map_or(rest.len(), |end| end + 2));
    *rest = after;

    // A lone surrogate can't be decoded, so such a string keeps its escapes.
    let decoded = serde_json::from_str::<String>(written).map(serde_json::Value::from);
    let plain = decoded.map_or_else(|_| written.to_owned(), |text| text.to_string());

    // JSON does not escape invisible characters such as bidi overrides, so escape them here.
    let parts = plain.split('\\').map(|part| {
        let mut shown = String::new();
        write_escaped(part.as_bytes(), &mut shown);
        shown
    });
    parts.collect::<Vec<_>>().join("\\")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layout_preserves_numbers_and_order_and_decodes_escapes() {
        let json = r#"{"z":123456789012345678901234567890.10 ,"name" : "\u00c9glise \"St\" \\","at":{"a":[1, { }],"b":null}}"#;
        let expected = r#"{
  "z": 123456789012345678901234567890.10,
  "name": "Église \"St\" \\",
  "at": {"a": [1, {}], "b": null}
}"#;
        assert_eq!(lay_out_json(json.as_bytes()).unwrap(), expected);
    }

    #[test]
    fn scalars_and_invalid_or_deep_json_are_not_laid_out() {
        let deep = "[".repeat(900) + &"]".repeat(900);
        for text in ["", "7", "{\"a\":", "{} x", &deep] {
            assert_eq!(lay_out_json(text.as_bytes()), None);
        }
        assert_eq!(lay_out_json(br#"["\u001b"]"#).unwrap(), r#"["\u001b"]"#);
    }
}
