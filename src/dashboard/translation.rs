//! The languages of the pages. Texts are written in English; `web/fr.json` has the French for each.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use axum::http::HeaderMap;
use axum::http::header::ACCEPT_LANGUAGE;
use minijinja::HtmlEscape;

use sdtd_model::text_for_people::group_digits;
use sdtd_monitor::Text;

use super::access::find_cookie;
use super::assets::read_web_file;

/// The French text for each English one.
static FRENCH: LazyLock<BTreeMap<String, String>> = LazyLock::new(|| {
    serde_json::from_str(&read_web_file("fr.json").unwrap_or_default()).unwrap_or_default()
});

/// A language of the pages: English or French.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PageLanguage {
    English,
    French,
}

impl PageLanguage {
    /// Returns the language that the user chose on the page, or else the browser's first one.
    pub fn of_request(headers: &HeaderMap) -> Self {
        let accepted = headers
            .get(ACCEPT_LANGUAGE)
            .and_then(|value| value.to_str().ok());
        Self::from_code(
            find_cookie(headers, "sdtd-language")
                .or(accepted)
                .unwrap_or_default(),
        )
    }

    /// Returns French for a language tag that begins with `fr`, else English.
    pub fn from_code(code: &str) -> Self {
        if code.starts_with("fr") {
            Self::French
        } else {
            Self::English
        }
    }

    /// Returns the language's ISO 639-1 code.
    pub fn language_code(self) -> &'static str {
        match self {
            Self::English => "en",
            Self::French => "fr",
        }
    }

    /// Returns an English text in this language; unchanged if there is no translation.
    pub fn translate_text(self, english: &str) -> &str {
        let french = FRENCH.get(english).filter(|_| self == Self::French);
        french.map_or(english, String::as_str)
    }

    /// Returns a text of a finding in this language.
    pub fn choose(self, text: Text) -> &'static str {
        match self {
            Self::English => text.english,
            Self::French => text.french,
        }
    }

    /// Returns what stands between groups of digits.
    pub fn digit_separator(self) -> &'static str {
        match self {
            Self::English => ",",
            Self::French => "\u{202f}",
        }
    }

    /// Writes an English quantity such as `1.5 MB` in this language.
    pub fn localize_quantity(self, english: String) -> String {
        match self {
            Self::English => english,
            Self::French => english.replace('.', ",").replace('B', "o"),
        }
    }

    /// Translates a text to HTML: backticks become code, and each `{name}` its value, escaped.
    pub fn translate_to_html(self, english: &str, value_of: impl Fn(&str) -> String) -> String {
        let mut html = String::new();
        for (index, part) in self.translate_text(english).split('`').enumerate() {
            let mut filled = String::new();
            for (position, piece) in part.split(['{', '}']).enumerate() {
                filled += &if position % 2 == 1 {
                    value_of(piece)
                } else {
                    piece.to_owned()
                };
            }
            html += &match index % 2 {
                1 => format!("<code>{}</code>", HtmlEscape(&filled)),
                _ => HtmlEscape(&filled).to_string(),
            };
        }
        html
    }

    /// Formats a number with grouped digits, and with one decimal if it is below 10 and has a
    /// fraction.
    pub fn format_number(self, number: f64) -> String {
        if number < 10.0 && number.fract() != 0.0 {
            self.localize_quantity(format!("{number:.1}"))
        } else {
            group_digits(number.round() as u64, self.digit_separator())
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use regex_lite::Regex;

    use sdtd_monitor::{EXIT_CAUSES, TransitionKind};

    use crate::report::RunState;

    use super::super::assets::WEB_FILES;
    use super::*;

    #[test]
    fn every_text_is_translated_with_the_same_placeholders() {
        let call = Regex::new(r#"\b(?:t|translate_text)\("([^"]+)""#).unwrap();
        let pages = WEB_FILES.get_dir("pages").unwrap().files();
        let mut sources: Vec<&str> = pages.filter_map(|file| file.contents_utf8()).collect();
        sources.push(include_str!("page_values.rs"));
        let calls = sources.iter().flat_map(|source| call.captures_iter(source));
        let mut texts: BTreeSet<&str> = calls.map(|call| call.get(1).unwrap().as_str()).collect();
        texts.extend(RunState::ALL.map(RunState::as_str));
        texts.extend(TransitionKind::ALL.map(TransitionKind::sentence));
        texts.extend(EXIT_CAUSES.map(|(_, sentence)| sentence));
        let translated = FRENCH.keys().map(String::as_str).collect();
        let odd: Vec<_> = texts.symmetric_difference(&translated).collect();
        assert!(odd.is_empty(), "missing in fr.json, or unused: {odd:#?}");
        let value = Regex::new(r"\{\w+\}|`[^`]+`").unwrap();
        for (english, french) in FRENCH.iter() {
            let [english, french] = [english, french].map(|text| {
                value
                    .find_iter(text)
                    .map(|found| found.as_str())
                    .collect::<BTreeSet<_>>()
            });
            assert_eq!(english, french);
        }
    }

    #[test]
    fn values_are_escaped_and_never_interpreted() {
        let html = PageLanguage::English
            .translate_to_html("{name}: `a {name}`", |_| "<b>`{name}".to_owned());
        assert_eq!(html, "&lt;b&gt;`{name}: <code>a &lt;b&gt;`{name}</code>");
        let numbers = [
            PageLanguage::English.format_number(1_002_003.4),
            PageLanguage::French.format_number(2.5),
        ];
        assert_eq!(numbers, ["1,002,003", "2,5"]);
    }
}
