//! Writes text into XML (1.0, sections 2.2, 2.4 and 2.11).

use super::UnwritableValue;

/// Escapes a text for the content of an XML element.
#[must_use]
pub fn escape(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('<', "&lt;");
    // An XML parser would normalize a literal carriage return to a line feed.
    text.replace('>', "&gt;").replace('\r', "&#13;")
}

/// Like [`escape`], but checks the text first.
///
/// # Errors
/// When the text has a character that XML does not allow, even escaped.
pub fn try_escape(text: &str) -> Result<String, UnwritableValue> {
    let is_forbidden = |c: char| {
        let control = c < ' ' && !matches!(c, '\t' | '\n' | '\r');
        control || matches!(c, '\u{FFFE}' | '\u{FFFF}')
    };
    match text.chars().find(|c| is_forbidden(*c)) {
        Some(c) => Err(UnwritableValue::for_character("XML", c)),
        None => Ok(escape(text)),
    }
}

/// Resolves the escapes that [`escape`] writes.
#[must_use]
pub fn unescape(text: &str) -> String {
    let text = text.replace("&#13;", "\r").replace("&gt;", ">");
    text.replace("&lt;", "<").replace("&amp;", "&")
}
