//! Tests the documentation: runs its commands, and writes the files that it shows.

use std::path::{Path, PathBuf};

use super::cli::{Cli, run_with_timeout};
use super::golden::project_path;

/// A block of commands, and the output that the page shows for it.
pub struct Block {
    pub commands: String,
    pub shown: Vec<String>,
}

/// Returns each `sh` code block of a page, with the `text` block that follows it.
pub fn blocks(page: &str) -> Vec<Block> {
    let mut blocks: Vec<Block> = Vec::new();
    let mut language = "";
    for line in page.lines() {
        match (line.strip_prefix("```"), language) {
            (Some(""), _) => language = "",
            (Some(kind), _) => {
                language = kind;
                if kind == "sh" {
                    let (commands, shown) = (String::new(), Vec::new());
                    blocks.push(Block { commands, shown });
                }
            }
            (None, "sh") => {
                let block = blocks.last_mut().expect("the opening fence added a block");
                block.commands += &format!("{line}\n");
            }
            (None, "text") => {
                let block = blocks
                    .last_mut()
                    .expect("a `text` block follows an `sh` block");
                block.shown.push(line.to_owned());
            }
            (None, _) => {}
        }
    }
    blocks
}

/// Whether a line matches a line of the page, in which `…` stands for any text.
fn matches_shown_line(line: &str, shown: &str) -> bool {
    let mut rest = line.trim();
    let parts: Vec<&str> = shown.split('…').map(str::trim).collect();
    let (first, last) = (parts[0], parts[parts.len() - 1]);
    if !rest.starts_with(first) || !rest.ends_with(last) {
        return false;
    }

    for part in parts {
        match rest.find(part) {
            Some(at) => rest = &rest[at + part.len()..],
            None => return false,
        }
    }
    true
}

/// Returns the first shown line that is missing from the output, or out of order.
fn find_missing_line<'a>(output: &str, shown: &'a [String]) -> Option<&'a str> {
    let mut lines = output.lines();
    let is_missing = |shown: &&'a String| !lines.any(|line| matches_shown_line(line, shown));
    shown.iter().find(is_missing).map(String::as_str)
}

/// Runs the commands of a page within this many seconds, and checks that they print what the page
/// shows.
pub fn walk_through(cli: &Cli, page: &str, seconds: u64) {
    let blocks = blocks(page);
    assert!(!blocks.is_empty(), "no commands in: {page}");

    const BLOCK_SEPARATOR: &str = "=== next block ===";
    let commands: Vec<&str> = blocks.iter().map(|b| b.commands.as_str()).collect();
    let script = commands.join(&format!("echo '{BLOCK_SEPARATOR}'\n"));
    let output = run_with_timeout(&mut cli.shell(&script), seconds)
        .assert_success()
        .stdout;

    for (block, output) in blocks.iter().zip(output.split(BLOCK_SEPARATOR)) {
        let missing = find_missing_line(output, &block.shown);
        assert_eq!(
            missing, None,
            "after\n{}the output was\n{output}",
            block.commands
        );
    }
}

/// Writes the files of the service guide into a folder, and returns the inventory's path.
pub fn write_service_guide_files(folder: &Path) -> PathBuf {
    let guide = std::fs::read_to_string(project_path("docs/extend/add-a-service.md")).unwrap();
    let mut lines = guide.lines();
    while let Some(line) = lines.next() {
        let Some((_, name)) = line.strip_prefix("```").and_then(|l| l.split_once(' ')) else {
            continue;
        };
        let body = lines.by_ref().take_while(|line| *line != "```");
        let text: String = body.map(|line| format!("{line}\n")).collect();
        let path = folder.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    folder.join("inventory.yaml")
}

#[test]
fn shown_lines_must_be_printed_in_order() {
    let shown = |lines: &[&str]| lines.iter().map(|l| (*l).to_owned()).collect::<Vec<_>>();
    let output = "a 12 b\n  mygroup   topic 0  3 3 0  -\nend";
    assert_eq!(
        find_missing_line(output, &shown(&["a … b", "mygroup …topic …3 …3 …", "end"])),
        None
    );
    assert_eq!(
        find_missing_line(output, &shown(&["end", "a … b"])),
        Some("a … b")
    );
    assert_eq!(find_missing_line(output, &shown(&["a … c"])), Some("a … c"));
    assert_eq!(find_missing_line(output, &shown(&["12"])), Some("12"));
}
