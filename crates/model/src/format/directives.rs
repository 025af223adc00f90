//! Writes values into files of `keyword argument argument` lines, such as a load balancer's.
//!
//! Blanks separate the arguments, quotes and backslashes keep them together, and `#` begins a
//! comment.

use super::UnwritableValue;

const FORMAT_DESCRIPTION: &str = "a line of this file";
const BLANKS: [char; 2] = [' ', '\t'];

/// Formats a text as one argument: unchanged if it already parses as one argument, else quoted.
///
/// # Errors
/// When the text has a line break or a zero byte.
pub fn write_argument(text: &str) -> Result<String, UnwritableValue> {
    reject_line_breaks(text)?;
    let has_outer_blanks = text.starts_with(BLANKS) || text.ends_with(BLANKS);
    Ok(match count_arguments(text) {
        Some(1) if !has_outer_blanks => text.to_owned(),
        _ => quote_argument(text),
    })
}

/// Formats a text as several arguments: unchanged if its syntax is valid, else split at blanks and
/// quoted where necessary.
///
/// # Errors
/// When the text has a line break or a zero byte.
pub fn write_arguments(text: &str) -> Result<String, UnwritableValue> {
    reject_line_breaks(text)?;
    if count_arguments(text).is_some() {
        return Ok(text.to_owned());
    }
    let arguments: Vec<String> = text.split_ascii_whitespace().map(quote_argument).collect();
    Ok(arguments.join(" "))
}

/// Quotes one argument if necessary, so that it is read as exactly this text.
fn quote_argument(text: &str) -> String {
    let is_special = |c: char| c.is_ascii_whitespace() || matches!(c, '\\' | '#' | '"' | '\'');
    if text.is_empty() || text.contains(is_special) {
        format!("'{}'", text.replace('\'', r"'\''"))
    } else {
        text.to_owned()
    }
}

fn reject_line_breaks(text: &str) -> Result<(), UnwritableValue> {
    match text.chars().find(|c| matches!(c, '\n' | '\r' | '\0')) {
        Some(c) => Err(UnwritableValue::for_character(FORMAT_DESCRIPTION, c)),
        None => Ok(()),
    }
}

/// Returns `None` if the line has a comment or a syntax error, such as an open quote.
fn count_arguments(text: &str) -> Option<usize> {
    let mut count = 0;
    let mut is_inside = false;
    let mut open_quote = None;
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        if open_quote.is_none() && matches!(c, ' ' | '\t') {
            is_inside = false;
            continue;
        }
        count += usize::from(!is_inside);
        is_inside = true;

        match (c, open_quote) {
            ('\'', Some('\'')) | ('"', Some('"')) => open_quote = None,
            // Nothing else is special within single quotes.
            (_, Some('\'')) => {}
            ('\\', _) => match rest.next()? {
                'x' => {
                    let digits = rest.as_str().get(..2)?;
                    u8::from_str_radix(digits, 16).ok()?;
                }
                _ => continue,
            },
            // An environment variable, which is expanded within double quotes.
            ('$', Some('"')) => {
                let next = rest.as_str().chars().next()?;
                let begins_name = next.is_ascii_alphabetic() || matches!(next, '_' | '{');
                if !begins_name {
                    return None;
                }
            }
            ('\'' | '"', None) => open_quote = Some(c),
            ('#', None) => return None,
            _ => {}
        }
    }
    open_quote.is_none().then_some(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_with_valid_syntax_are_unchanged() {
        for text in ["uri depth 3", "10m", "", "'GET /a b'", "a\\ b \"c d\" \\#"] {
            assert_eq!(write_arguments(text).as_deref(), Ok(text));
        }
        for text in ["%ci:%cp", "\"%ci %r\"", "%ci\\ %r"] {
            assert_eq!(write_argument(text).as_deref(), Ok(text));
        }
    }

    #[test]
    fn other_values_are_quoted() {
        for (text, written) in [
            ("%ci \"%r\"", "'%ci \"%r\"'"),
            ("it's", r"'it'\''s'"),
            ("/a#b", "'/a#b'"),
            ("", "''"),
            ("a ", "'a '"),
        ] {
            assert_eq!(write_argument(text).as_deref(), Ok(written));
        }
        let written = write_arguments("503 http://x/#a it's");
        assert_eq!(written.as_deref(), Ok(r"503 'http://x/#a' 'it'\''s'"));
    }

    #[test]
    fn a_line_break_is_an_error() {
        let error = write_arguments("10m\nmode tcp").expect_err("two lines");
        assert_eq!(
            error.to_string(),
            "a line of this file can't hold a line break"
        );
        assert!(write_argument("a\r").is_err());
    }
}
