//! Writes and reads Java properties files as `java.util.Properties` does with a stream: Latin-1
//! with backslash escapes.

use std::collections::BTreeMap;
use std::fmt::Write as _;

const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];

/// Escapes a value of a properties file, so that Java reads exactly this text.
#[must_use]
pub fn escape_value(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut is_leading = true;
    for c in text.chars() {
        match c {
            // Java skips leading blanks of a value, so only those need escaping.
            ' ' | '\t' if is_leading => out.push_str(if c == ' ' { "\\ " } else { "\\t" }),
            '\t' => out.push(c),
            _ => push_escaped(&mut out, c),
        }
        is_leading &= matches!(c, ' ' | '\t');
    }
    out
}

/// Escapes a key of a properties file, so that Java reads exactly this text.
#[must_use]
pub fn escape_key(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        match c {
            ' ' | '=' | ':' => out.extend(['\\', c]),
            '#' | '!' if at == 0 => out.extend(['\\', c]),
            '\t' => out.push_str("\\t"),
            _ => push_escaped(&mut out, c),
        }
    }
    out
}

/// Appends a character, and escapes it if it is a backslash or not printable ASCII.
fn push_escaped(out: &mut String, c: char) {
    match c {
        '\\' => out.push_str("\\\\"),
        '\n' => out.push_str("\\n"),
        '\r' => out.push_str("\\r"),
        '\u{c}' => out.push_str("\\f"),
        ' '..='~' => out.push(c),
        _ => {
            for unit in c.encode_utf16(&mut [0; 2]) {
                let _ = write!(out, "\\u{unit:04X}");
            }
        }
    }
}

/// Parses a properties file into unescaped keys and values. For a duplicate key, the last wins.
#[must_use]
pub fn parse(text: &str) -> BTreeMap<String, String> {
    let mut values = BTreeMap::new();
    let mut lines = text.lines();
    while let Some(first) = lines.next() {
        let mut line = first.trim_start_matches(BLANKS).to_owned();
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }

        while is_continued(&line) {
            line.pop();
            let Some(next) = lines.next() else { break };
            line.push_str(next.trim_start_matches(BLANKS));
        }

        let (key, value) = split_entry(&line);
        values.insert(unescape(key), unescape(value));
    }
    values
}

/// Whether a line ends in a backslash that is not escaped itself.
fn is_continued(line: &str) -> bool {
    let backslashes = line.len() - line.trim_end_matches('\\').len();
    backslashes % 2 == 1
}

/// Splits a line at the first unescaped `=`, `:` or blank. Key and value are still escaped.
fn split_entry(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|c: char| {
        let ends = !is_escaped && (matches!(c, '=' | ':') || BLANKS.contains(&c));
        is_escaped = c == '\\' && !is_escaped;
        ends
    });

    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (key, rest.trim_start_matches(BLANKS))
}

/// Resolves the escapes in a key or a value of a properties file.
#[must_use]
pub fn unescape(text: &str) -> String {
    if !text.contains('\\') {
        return text.to_owned();
    }

    // Java escapes UTF-16 units, so one character may be two escapes.
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        let c = match c {
            '\\' => match rest.next() {
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some('u') => {
                    let digits = rest.as_str().get(..4);
                    let unit = digits.and_then(|digits| u16::from_str_radix(digits, 16).ok());
                    if let Some(unit) = unit {
                        units.push(unit);
                        rest = rest.as_str()[4..].chars();
                        continue;
                    }
                    'u'
                }
                Some(other) => other,
                None => break,
            },
            c => c,
        };
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16_lossy(&units)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_without_special_characters_are_written_unchanged() {
        for text in [
            "",
            "1",
            "a=b:c#d!e",
            "PLAINTEXT://:9092",
            "x \"y\" $1 ",
            "a\tb",
        ] {
            assert_eq!(escape_value(text), text);
        }
    }

    #[test]
    fn special_characters_are_escaped_as_java_reads_them() {
        for (text, written) in [
            ("C:\\new\\table", "C:\\\\new\\\\table"),
            (" \t x", "\\ \\t\\ x"),
            ("a\nb\r", "a\\nb\\r"),
            ("é€", "\\u00E9\\u20AC"),
            ("\u{1F600}", "\\uD83D\\uDE00"),
        ] {
            assert_eq!(escape_value(text), written);
            assert_eq!(unescape(written), text);
        }
        assert_eq!(escape_key("#a b=c"), "\\#a\\ b\\=c");
    }

    #[test]
    fn files_are_read_as_java_reads_them() {
        let text = "# c\n ! c\n\na=1\n b : x\\ty \nc\\ d  =\\ e\n f g\\\n   h\\\\\nlast\na=2";
        let read: Vec<_> = parse(text).into_iter().collect();
        let wanted = [
            ("a", "2"),
            ("b", "x\ty "),
            ("c d", " e"),
            ("f", "gh\\"),
            ("last", ""),
        ];
        let wanted = wanted.map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(read, wanted);
    }
}
