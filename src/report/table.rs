//! Tables as commands show them: no frame, columns aligned, two spaces between.

use comfy_table::{Table, presets};
use console::measure_text_width;

use super::style;

/// Formats a table with aligned columns and a bold header, without a line break at its end.
#[must_use]
pub fn format_table(headers: &[&str], rows: &[Vec<String>]) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(headers.iter().copied());
    for row in rows {
        table.add_row(
            row.iter()
                .map(|cell| style::remove_control_characters(cell)),
        );
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }

    let text = table.to_string();
    let mut lines = text.lines().map(str::trim_end);
    let height = headers.iter().map(|header| header.lines().count()).max();
    let header_lines = lines.by_ref().take(height.unwrap_or(0).max(1));
    let header: Vec<String> = header_lines.map(style::strong).collect();
    header
        .into_iter()
        .chain(lines.map(str::to_owned))
        .collect::<Vec<_>>()
        .join("\n")
}

/// Formats a table like [`format_table`], and wraps cells between words until it fits `width`.
///
/// Names and addresses have no spaces and are never broken, so the table may still be too wide.
pub(super) fn format_table_within(headers: &[&str], rows: &[Vec<String>], width: usize) -> String {
    let mut widths: Vec<usize> = headers
        .iter()
        .map(|header| measure_text_width(header))
        .collect();
    let mut min_widths: Vec<usize> = headers.iter().map(|text| longest_word(text)).collect();
    for row in rows {
        for ((cell, full_width), min_width) in row.iter().zip(&mut widths).zip(&mut min_widths) {
            *full_width = measure_text_width(cell).max(*full_width);
            *min_width = longest_word(cell).max(*min_width);
        }
    }

    // Shrink the column that is furthest above its minimum width, so that few cells wrap.
    let gaps = 2 * headers.len().saturating_sub(1);
    while widths.iter().sum::<usize>() + gaps > width {
        let columns = widths.iter_mut().zip(&min_widths);
        match columns.max_by_key(|(current, min)| **current - **min) {
            Some((current, min)) if *current > *min => *current -= 1,
            _ => return format_table(headers, rows),
        }
    }

    let mut lines = Vec::new();
    for row in rows {
        let cells: Vec<Vec<String>> = row
            .iter()
            .zip(&widths)
            .map(|(cell, width)| wrap_cell(cell, *width))
            .collect();
        for n in 0..cells.iter().map(Vec::len).max().unwrap_or(0) {
            let line = cells
                .iter()
                .map(|cell| cell.get(n).cloned().unwrap_or_default());
            lines.push(line.collect());
        }
    }

    let headers: Vec<String> = std::iter::zip(headers, &widths)
        .map(|(header, width)| wrap_cell(header, *width).join("\n"))
        .collect();
    format_table(
        &headers.iter().map(String::as_str).collect::<Vec<_>>(),
        &lines,
    )
}

fn longest_word(text: &str) -> usize {
    text.split(' ').map(measure_text_width).max().unwrap_or(0)
}

fn wrap_cell(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if measure_text_width(line) + 1 + measure_text_width(word) <= width => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_wrap_between_words_on_a_narrow_terminal() {
        let rows = [vec![
            "db.node@pi1".to_owned(),
            "waits for a majority".to_owned(),
        ]];
        let text = format_table_within(&["Instance", "State"], &rows, 25);
        assert_eq!(
            anstream::adapter::strip_str(&text).to_string(),
            "Instance     State\ndb.node@pi1  waits for a\n             majority"
        );
    }

    #[test]
    fn headers_wrap_too() {
        let rows = [vec!["kill-leader".to_owned(), "8.7s".to_owned()]];
        let text = format_table_within(&["Drill", "Healthy after"], &rows, 22);
        assert_eq!(
            anstream::adapter::strip_str(&text).to_string(),
            "Drill        Healthy\n             after\nkill-leader  8.7s"
        );
    }

    #[test]
    fn columns_line_up() {
        let rows = [["db.node@pi1", "up"], ["db.node@pi10", "down"]];
        let rows: Vec<Vec<String>> = rows
            .iter()
            .map(|row| row.iter().map(|cell| (*cell).to_owned()).collect())
            .collect();
        let text =
            anstream::adapter::strip_str(&format_table(&["Instance", "State"], &rows)).to_string();
        assert_eq!(
            text,
            "Instance      State\ndb.node@pi1   up\ndb.node@pi10  down"
        );
    }
}
