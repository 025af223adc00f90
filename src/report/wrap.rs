//! Wraps long lines between words, since a terminal would break them at any letter.
//!
//! Pipes and files get whole lines, so that programs can search them. What people copy stays in one
//! piece: a long address is never broken, and a command in backquotes only if no line can hold it.

use console::{Term, measure_text_width, strip_ansi_codes};

/// The narrowest terminal for which lines are wrapped. Below it, indentation leaves no room.
const MIN_WIDTH: usize = 40;

/// Line prefixes that cause a hanging indent: continuation lines align with the text after them.
const HANGING_INDENT_MARKERS: [&str; 13] = [
    "= help: ",
    "help: ",
    "next: ",
    "note: ",
    "because: ",
    "Cause: ",
    "Remedy: ",
    "! ",
    "✗ ",
    "✓ ",
    "+ ",
    "- ",
    "~ ",
];

/// Returns the number of columns of a terminal; `None` for a pipe, a file, or an unknown size.
pub(super) fn terminal_width(term: &Term) -> Option<usize> {
    let (_, columns) = term.size_checked()?;
    Some(usize::from(columns)).filter(|width| *width >= MIN_WIDTH)
}

/// Wraps each line of a text, which may have colors, at `width` columns; `None` changes nothing.
pub(super) fn wrap_text(text: &str, width: Option<usize>) -> String {
    let Some(width) = width else {
        return text.to_owned();
    };
    let lines: Vec<String> = text
        .split('\n')
        .map(|line| wrap_line(line, width))
        .collect();
    lines.join("\n")
}

fn wrap_line(line: &str, width: usize) -> String {
    let plain = strip_ansi_codes(line);
    if measure_text_width(line) <= width || is_quoted_source(&plain) {
        return line.to_owned();
    }
    let indent = hanging_indent(&plain, width);

    let mut out = String::new();
    let mut column = 0;
    for (n, word) in split_words(line, width - indent).into_iter().enumerate() {
        let length = measure_text_width(word);
        if n > 0 && column > indent && column + 1 + length > width {
            if length == 0 {
                // A gap of several spaces ends with the line; its colors do not.
                out.push_str(word);
                continue;
            }
            out.truncate(out.trim_end_matches(' ').len());
            out.push('\n');
            out.push_str(&" ".repeat(indent));
            column = indent;
        } else if n > 0 {
            out.push(' ');
            column += 1;
        }
        out.push_str(word);
        column += length;
    }
    out
}

/// Whether a line quotes a file or a log, as in `12 | key: value`. Such a line is not wrapped,
/// since the carets below it point at its columns.
fn is_quoted_source(line: &str) -> bool {
    let text = line.trim_start_matches(|c: char| c == ' ' || c.is_ascii_digit());
    text.starts_with('|')
}

/// Returns the indent of continuation lines: the start of a second column, or the end of a marker.
fn hanging_indent(line: &str, width: usize) -> usize {
    let text = line.trim_start();
    let after_gap = text.split_once("  ").map(|(_, rest)| rest.trim_start());
    let after_marker = HANGING_INDENT_MARKERS
        .iter()
        .find_map(|marker| text.strip_prefix(marker));
    [after_gap, after_marker, Some(text)]
        .into_iter()
        .flatten()
        .map(|rest| measure_text_width(line) - measure_text_width(rest))
        .find(|indent| *indent <= width / 2)
        .unwrap_or(0)
}

/// Splits a line at each space, except within backquotes or parentheses that fit into `room`
/// columns.
fn split_words(line: &str, room: usize) -> Vec<&str> {
    let mut is_quoted = false;
    let mut is_in_parentheses = false;
    let pieces = line.split(|c: char| {
        is_quoted ^= c == '`';
        is_in_parentheses = c == '(' || (is_in_parentheses && c != ')');
        c == ' ' && !is_quoted && !is_in_parentheses
    });

    let mut words = Vec::new();
    for piece in pieces {
        if measure_text_width(piece) <= room {
            words.push(piece);
        } else {
            words.extend(piece.split(' '));
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use owo_colors::OwoColorize;

    use super::*;

    #[test]
    fn a_help_line_wraps_between_words_and_keeps_its_command_whole() {
        let line = format!(
            "  {} free some space, then run `sdtd deploy --yes` again",
            "help:".bold()
        );
        assert_eq!(
            strip_ansi_codes(&wrap_text(&line, Some(42))),
            "  help: free some space, then run\n        `sdtd deploy --yes` again"
        );
    }

    #[test]
    fn continuation_lines_align_with_their_column() {
        assert_eq!(
            wrap_text("Memory   oak: 544 of 870 MiB (db.node 544)", Some(40)),
            "Memory   oak: 544 of 870 MiB\n         (db.node 544)"
        );
    }

    #[test]
    fn addresses_source_lines_and_pipes_are_not_wrapped() {
        let address = format!("  db servers  {}", ["oak.example.org:9000"; 3].join(","));
        assert_eq!(wrap_text(&address, Some(40)), address);

        let source = format!("12 | {}", "key: value ".repeat(9));
        assert_eq!(wrap_text(&source, Some(40)), source);

        let prose = "word ".repeat(50);
        assert_eq!(wrap_text(&prose, None), prose);
    }
}
