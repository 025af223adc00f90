//! Writes sections as their difference from other sections.
//!
//! A difference has no line numbers and almost no context. So a change of the base case leaves its
//! variants as they are, unless they change the same line.

use std::fmt::Write as _;
use std::path::Path;

use similar::{Algorithm, DiffTag, capture_diff_slices};

use super::sections::{Section, SectionKind};

/// Returns the removed lines after `-`, and the added ones after `+`. Lines that replace nothing
/// follow the line before them, which gives their position.
pub fn diff_lines(old: &[String], new: &[String]) -> Vec<String> {
    let mut diff = Vec::new();
    for operation in capture_diff_slices(Algorithm::Myers, old, new) {
        let (tag, removed, added) = operation.as_tag_tuple();
        if tag == DiffTag::Equal {
            continue;
        }
        if tag == DiffTag::Insert {
            diff.extend(new[..added.start].last().map(|line| format!("  {line}")));
        }
        diff.extend(old[removed].iter().map(|line| format!("- {line}")));
        diff.extend(new[added].iter().map(|line| format!("+ {line}")));
    }
    diff
}

pub fn write_base_case(out: &mut String, sections: &[Section]) {
    for (index, section) in sections.iter().enumerate() {
        let _ = write!(out, "{}", shorten(section, &sections[..index]));
    }
}

/// Writes the sections that a variant changes, lacks (`without`) or adds (`with`).
pub fn write_variant(out: &mut String, base: &[Section], variant: &[Section]) {
    let [old_titles, new_titles] = [base, variant].map(|sections| {
        let titles = sections.iter().map(|section| section.title.as_str());
        titles.collect::<Vec<_>>()
    });

    for operation in capture_diff_slices(Algorithm::Myers, &old_titles, &new_titles) {
        let (tag, old_range, new_range) = operation.as_tag_tuple();
        if tag == DiffTag::Equal {
            for (old, new) in base[old_range].iter().zip(&variant[new_range]) {
                write_changed_section(out, old, new);
            }
            continue;
        }

        for title in &old_titles[old_range] {
            let _ = writeln!(out, "== without {title}");
        }
        for index in new_range {
            let mut added = shorten(&variant[index], base.iter().chain(&variant[..index]));
            added.title.insert_str(0, "with ");
            let _ = write!(out, "{added}");
        }
    }
}

fn write_changed_section(out: &mut String, old: &Section, new: &Section) {
    if old.lines == new.lines {
        return;
    }
    let mut changed = new.clone();
    // A diff of two diffs would be unreadable.
    if new.kind != SectionKind::LocalChanges {
        changed.lines = diff_lines(&old.lines, &new.lines);
    }
    let _ = write!(out, "{changed}");
}

/// Replaces a file's content by its difference from the closest earlier file with the same
/// extension, if that saves at least half of the lines.
fn shorten<'a>(section: &Section, earlier: impl IntoIterator<Item = &'a Section>) -> Section {
    let mut shortened = section.clone();
    let Some(extension) = section.path().map(|path| Path::new(path).extension()) else {
        return shortened;
    };

    let closest = earlier
        .into_iter()
        .filter_map(|other| Some((other.path()?, other)))
        .filter(|(path, _)| Path::new(path).extension() == extension)
        .map(|(path, other)| (path, diff_lines(&other.lines, &section.lines)))
        .min_by_key(|(_, diff)| diff.len());
    if let Some((path, diff)) = closest
        && 2 * diff.len() + 1 < section.lines.len()
    {
        let _ = write!(shortened.title, ", like {path}");
        shortened.lines = diff;
    }
    shortened
}
