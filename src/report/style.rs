//! The small parts every line is made of: marks, durations, sizes, counts.
//!
//! Colour is always put in here and taken out again by [`super::Output`] where it does not belong.

use owo_colors::OwoColorize;

pub use sdtd_model::text_for_people::count_noun;
pub use sdtd_model::units::{format_bytes, format_duration};

/// The mark that begins a line, such as `✓`: done, unchanged, failed, skipped, warning or waiting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatusMark {
    /// The step or check succeeded.
    Done,
    /// Nothing had to change.
    Held,
    /// The step or check failed.
    Failed,
    /// The step or check was not attempted.
    Skipped,
    /// A warning; the run continues.
    Warning,
    /// The run is waiting for a host or an instance.
    Waiting,
}

impl StatusMark {
    /// Returns the mark as one colored character.
    #[must_use]
    pub fn colored(self) -> String {
        match self {
            Self::Done => "✓".green().to_string(),
            Self::Held => "•".dimmed().to_string(),
            Self::Failed => "✗".red().bold().to_string(),
            Self::Skipped => "-".dimmed().to_string(),
            Self::Warning => "!".yellow().bold().to_string(),
            Self::Waiting => "…".yellow().to_string(),
        }
    }
}

/// Makes a text bold.
#[must_use]
pub fn strong(text: &str) -> String {
    text.bold().to_string()
}

/// Makes a text faint. An empty text stays empty.
#[must_use]
pub fn faint(text: &str) -> String {
    if text.is_empty() {
        String::new()
    } else {
        text.dimmed().to_string()
    }
}

/// Pads a text with spaces to a width in characters.
#[must_use]
pub fn pad_right(text: &str, width: usize) -> String {
    format!("{text:<width$}")
}

/// Removes escape sequences, and replaces control characters and line breaks by spaces.
/// What a host prints must not move the operator's cursor.
#[must_use]
pub fn remove_control_characters(text: &str) -> String {
    let plain = anstream::adapter::strip_str(text).to_string();
    let spaced: String = plain
        .chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .collect();
    spaced.trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_noun_pluralizes() {
        assert_eq!(count_noun(1, "host"), "1 host");
        assert_eq!(count_noun(0, "batch"), "0 batches");
    }

    #[test]
    fn escape_sequences_and_control_characters_are_removed() {
        assert_eq!(
            remove_control_characters("\x1b[2J\x1b[1;31mboom\x1b[0m\r\nat\tline 3 "),
            "boom  at line 3"
        );
    }
}
