//! Compares single things on a host with what they should be: each is unchanged or becomes a step.

use std::ops::Range;

use sdtd_facts::HostFacts;

use crate::desired::{DesiredFile, DesiredFolder};
use crate::model::{FolderClaim, Step, UnitChange};

/// Collects the steps of a batch, and counts the things that need no change.
#[derive(Debug, Default)]
pub struct StepCollector {
    /// The steps in order.
    pub steps: Vec<Step>,
    /// The number of things that need no change.
    pub unchanged: usize,
}

impl StepCollector {
    /// Adds a step if `changed` is true, else counts the thing as unchanged; returns `changed`.
    fn push_if(&mut self, changed: bool, step: impl FnOnce() -> Step) -> bool {
        if changed {
            self.steps.push(step());
        } else {
            self.unchanged += 1;
        }
        changed
    }

    /// Adds the step that creates a system user, if it does not exist. Does nothing without a name.
    pub fn add_user(&mut self, facts: &HostFacts, name: Option<&String>) {
        if let Some(name) = name {
            self.push_if(!facts.users.contains(name), || Step::User {
                name: name.clone(),
            });
        }
    }

    /// Adds a step if a folder is missing, has the wrong mode or owner, or exists but was not created by sdtd.
    /// The step borrows such a folder: it gets its mode and owner back when the cluster is removed.
    pub fn add_folder(
        &mut self,
        facts: &HostFacts,
        folder: &DesiredFolder,
        owner: Option<&String>,
    ) {
        let DesiredFolder { path, mode, claim } = folder;
        let now = facts.dirs.get(path);
        // A folder inherits the set-group-ID bit of its parent, and `chmod` keeps it: only the permissions count.
        let same = now.is_some_and(|dir| {
            dir.mode.ends_with(&mode[1..]) && owner.is_none_or(|owner| &dir.owner == owner)
        });
        let is_foreign = *claim != FolderClaim::Internal && now.is_some() && !facts.owns_path(path);
        self.push_if(!same || is_foreign, || Step::Dir {
            path: path.clone(),
            owner: owner.cloned(),
            mode: mode.clone(),
            claim: match is_foreign {
                true => FolderClaim::Borrowed,
                false => *claim,
            },
        });
    }

    /// Adds the step that writes a file if it is missing or its text, mode or owner differs; returns whether it did.
    pub fn add_file(
        &mut self,
        facts: &HostFacts,
        file: &DesiredFile,
        owner: Option<&String>,
    ) -> bool {
        let now = facts.files.get(&file.path);
        let same = now.is_some_and(|now| {
            now.text == file.text
                && now.mode == file.mode
                && owner.is_none_or(|owner| &now.owner == owner)
        });
        self.push_if(!same, || Step::File {
            path: file.path.clone(),
            before: now.map(|now| now.text.clone()),
            after: file.text.clone(),
            owner: owner.cloned(),
            mode: file.mode.clone(),
            is_internal: file.is_internal,
        })
    }

    /// Adds the step that writes a marked block into a file that sdtd does not own, or removes it (`None`), if needed.
    pub fn add_block(&mut self, facts: &HostFacts, path: &str, name: &str, after: Option<String>) {
        let text = facts
            .files
            .get(path)
            .map(|file| file.text.as_str())
            .unwrap_or_default();
        // The checks have refused a damaged block already, and the step refuses it, too.
        let before = read_block(text, name).unwrap_or_default();
        self.push_if(before != after, || Step::Block {
            path: path.to_owned(),
            name: name.to_owned(),
            before,
            after,
        });
    }

    /// Adds the step that creates a link, if it is missing or has another target.
    pub fn add_link(&mut self, facts: &HostFacts, path: &str, to: &str) {
        let now = facts.links.get(path);
        self.push_if(now.is_none_or(|now| now != to), || Step::Link {
            path: path.to_owned(),
            before: now.cloned(),
            to: to.to_owned(),
        });
    }

    /// Always adds a step that changes a unit's state, such as a restart; stopping may take `within` seconds.
    pub fn add_unit_change(&mut self, unit: &str, to: UnitChange, within: u64) {
        self.steps.push(Step::Unit {
            unit: unit.to_owned(),
            to,
            within,
        });
    }
}

/// Returns the line that begins a marked block.
#[must_use]
pub fn block_begin_line(name: &str) -> String {
    format!("# >>> {name} (written by sdtd) >>>")
}

/// Returns the line that ends a marked block.
#[must_use]
pub fn block_end_line(name: &str) -> String {
    format!("# <<< {name} <<<")
}

/// A mark of a marked block that lacks its counterpart, so that sdtd's lines can't be told from others.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is `{mark}`, but the line `{missing}` is missing")]
pub struct UnpairedBlockMark {
    /// The number of the line, from 1.
    pub line: usize,
    /// The text of the line.
    pub mark: String,
    /// The text of the missing counterpart.
    pub missing: String,
    /// Whether it is the begin mark.
    pub is_begin: bool,
}

/// Returns a text without its marked blocks of this name, and with a new block of `after`, if given, at its end.
/// All other lines stay as they are.
///
/// # Errors
/// When a mark stands alone.
pub fn replace_block(
    text: &str,
    name: &str,
    after: Option<&str>,
) -> Result<String, UnpairedBlockMark> {
    let blocks = find_blocks(text, name)?;
    let lines = text.split_inclusive('\n').enumerate();
    let foreign = lines.filter(|(at, _)| !blocks.iter().any(|block| block.contains(at)));
    let mut text: String = foreign.map(|(_, line)| line).collect();
    if let Some(after) = after {
        if !text.is_empty() && !text.ends_with('\n') {
            text.push('\n');
        }
        let (begin, end) = (block_begin_line(name), block_end_line(name));
        text.push_str(&format!("{begin}\n{after}\n{end}\n"));
    }
    Ok(text)
}

/// Returns the text between the marks of a block; `None` if the text has no such block. Several blocks are joined.
///
/// # Errors
/// When a mark stands alone.
pub fn read_block(text: &str, name: &str) -> Result<Option<String>, UnpairedBlockMark> {
    let blocks = find_blocks(text, name)?;
    let lines: Vec<&str> = text.split('\n').collect();
    let inside = blocks
        .iter()
        .flat_map(|block| &lines[block.start + 1..block.end - 1]);
    let inside: Vec<&str> = inside.copied().collect();
    Ok((!blocks.is_empty()).then(|| inside.join("\n")))
}

/// Returns the line ranges of all blocks of this name, with their marks; fails if a mark has no counterpart.
fn find_blocks(text: &str, name: &str) -> Result<Vec<Range<usize>>, UnpairedBlockMark> {
    let (begin, end) = (block_begin_line(name), block_end_line(name));
    let unpaired_mark_error = |line: usize, is_begin: bool| {
        let (mark, missing) = match is_begin {
            true => (begin.clone(), end.clone()),
            false => (end.clone(), begin.clone()),
        };
        UnpairedBlockMark {
            line: line + 1,
            mark,
            missing,
            is_begin,
        }
    };
    let (mut blocks, mut open) = (Vec::new(), None);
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
