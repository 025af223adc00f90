//! Marked blocks: the lines that sdtd manages in a file that it does not own, between a begin mark
//! and an end mark.

use std::ops::Range;

/// Returns the line that begins a marked block.
#[must_use]
pub fn marked_block_begin_line(name: &str) -> String {
    format!("# >>> {name} (written by sdtd) >>>")
}

/// Returns the line that ends a marked block.
#[must_use]
pub fn marked_block_end_line(name: &str) -> String {
    format!("# <<< {name} <<<")
}

/// A begin or end mark without its counterpart, so that sdtd's lines can't be distinguished from
/// the rest of the file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is `{mark}`, but the line `{missing}` is missing")]
pub struct UnpairedBlockMark {
    /// The number of the line, from 1.
    pub line: usize,
    /// The text of the line with the unpaired mark.
    pub mark: String,
    /// The text of the missing counterpart.
    pub missing: String,
    /// Whether the unpaired mark is the begin mark.
    pub is_begin: bool,
}

/// Returns a text without its blocks of this name, and with `after`, if given, as a new block at
/// its end. All other lines stay as they are.
///
/// # Errors
/// [`UnpairedBlockMark`] if a mark lacks its counterpart.
pub fn replace_marked_block(
    text: &str,
    name: &str,
    after: Option<&str>,
) -> Result<String, UnpairedBlockMark> {
    let blocks = find_marked_blocks(text, name)?;
    let lines = text.split_inclusive('\n').enumerate();
    let foreign = lines.filter(|(at, _)| !blocks.iter().any(|block| block.contains(at)));
    let mut text: String = foreign.map(|(_, line)| line).collect();

    if let Some(after) = after {
        if !text.is_empty() && !text.ends_with('\n') {
            text.push('\n');
        }
        let begin = marked_block_begin_line(name);
        let end = marked_block_end_line(name);
        text.push_str(&format!("{begin}\n{after}\n{end}\n"));
    }
    Ok(text)
}

/// Returns the text between the marks of a block; `None` if there is no such block. Several blocks
/// are joined.
///
/// # Errors
/// [`UnpairedBlockMark`] if a mark lacks its counterpart.
pub fn read_marked_block(text: &str, name: &str) -> Result<Option<String>, UnpairedBlockMark> {
    let blocks = find_marked_blocks(text, name)?;
    let lines: Vec<&str> = text.split('\n').collect();
    let inside = blocks
        .iter()
        .flat_map(|block| &lines[block.start + 1..block.end - 1]);
    let inside: Vec<&str> = inside.copied().collect();
    Ok((!blocks.is_empty()).then(|| inside.join("\n")))
}

/// Returns the lines of all blocks of this name, with their marks.
fn find_marked_blocks(text: &str, name: &str) -> Result<Vec<Range<usize>>, UnpairedBlockMark> {
    let begin = marked_block_begin_line(name);
    let end = marked_block_end_line(name);
    let unpaired_mark_error = |line: usize, is_begin: bool| {
        let (mark, missing) = if is_begin {
            (begin.clone(), end.clone())
        } else {
            (end.clone(), begin.clone())
        };
        UnpairedBlockMark {
            line: line + 1,
            mark,
            missing,
            is_begin,
        }
    };

    let mut blocks = Vec::new();
    let mut open = None;
    for (at, line) in text.split('\n').enumerate() {
        let line = line.strip_suffix('\r').unwrap_or(line);
        match open {
            Some(first) if line == begin => return Err(unpaired_mark_error(first, true)),
            Some(first) if line == end => {
                blocks.push(first..at + 1);
                open = None;
            }
            None if line == begin => open = Some(at),
            None if line == end => return Err(unpaired_mark_error(at, false)),
            _ => {}
        }
    }
    match open {
        Some(first) => Err(unpaired_mark_error(first, true)),
        None => Ok(blocks),
    }
}
