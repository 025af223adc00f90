//! The documents agree with the program.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use sdtd_catalog::Catalog;

use crate::support::golden::{list_files, list_files_recursively};
use crate::support::pages::blocks;

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(path: &str) -> String {
    std::fs::read_to_string(repository().join(path)).unwrap_or_else(|e| panic!("{path}: {e}"))
}

/// Returns the paths of all Markdown documents, relative to the repository.
fn list_documents() -> Vec<String> {
    let mut paths = list_files(repository(), "md");
    for folder in ["bench", "docs", "examples", "inventories", "lab"] {
        paths.extend(list_files_recursively(&repository().join(folder)));
    }
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "md"));
    let relative = paths.iter().map(|path| path.strip_prefix(repository()));
    relative
        .map(|path| path.unwrap().display().to_string())
        .collect()
}

/// Runs the program in the repository, with an empty home of its own.
fn sdtd(words: &[&str]) -> Output {
    let home = tempfile::tempdir().unwrap();
    Command::new(crate::support::cli::sdtd_path())
        .args(words)
        .current_dir(repository())
        .env("SDTD_HOME", home.path())
        .env_remove("SDTD_INVENTORY")
        .output()
        .unwrap()
}

fn sdtd_stdout(words: &[&str]) -> String {
    let output = sdtd(words);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "sdtd {words:?}: {errors}");
    String::from_utf8(output.stdout).unwrap()
}

/// Fails unless a document is what sdtd prints for these arguments. `UPDATE_GOLDEN=1` writes it.
fn assert_generated(path: &str, words: &[&str]) {
    let text = sdtd_stdout(words);
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(repository().join(path), &text).unwrap();
    }
    assert!(
        read(path) == text,
        "{path} is not what `sdtd {}` prints; UPDATE_GOLDEN=1 writes it",
        words.join(" ")
    );
}

#[test]
fn references_match_what_the_program_prints() {
    assert_generated("docs/reference/inventory.md", &["reference", "inventory"]);
    assert_generated("docs/reference/catalog.md", &["reference", "catalog"]);
    assert_generated("docs/reference/templates.md", &["reference", "templates"]);
    assert_generated("docs/reference/findings.md", &["reference", "findings"]);
    assert_generated("docs/reference/drills.md", &["reference", "drills"]);
    assert_generated("docs/reference/errors.md", &["reference", "errors"]);
    assert_generated("docs/reference/commands.md", &["reference", "commands"]);
    assert_generated("docs/reference/exit-codes.md", &["reference", "exit-codes"]);
    assert_generated("docs/inventory.schema.json", &["schema"]);
}

/// The lines of a document's fenced blocks of shell commands.
fn shell_lines(text: &str) -> Vec<String> {
    let (mut lines, mut inside) = (Vec::new(), false);
    for line in text.lines() {
        match line.trim() {
            "```sh" => inside = true,
            "```" => inside = false,
            line if inside && !line.is_empty() => lines.push(line.to_owned()),
            _ => {}
        }
    }
    lines
}

/// Returns the subcommand of a command line, without its arguments: `topics create` for
/// `sdtd topics create x`.
fn command_words(line: &str) -> Vec<&str> {
    let line = line.split(" #").next().unwrap_or(line);
    let words = line.split_whitespace().skip(1);
    let is_word = |word: &&str| {
        !word.starts_with('-') && word.chars().all(|c| c.is_ascii_lowercase() || c == '-')
    };
    let groups = [
        "topics",
        "groups",
        "jobs",
        "security",
        "users",
        "service",
        "drill",
        "history",
        "completions",
        "schema",
        "help",
    ];
    let mut words = words.take_while(is_word);
    let Some(first) = words.next() else {
        return Vec::new();
    };
    let second = words.next().filter(|_| groups.contains(&first));
    std::iter::once(first).chain(second).collect()
}

#[test]
fn commands_of_the_documents_exist() {
    let mut help_by_command = BTreeMap::new();
    for document in list_documents().into_iter().chain(["quickstart".into()]) {
        let text = read(&document);
        let lines = if document.contains('.') {
            shell_lines(&text)
        } else {
            let said = text.lines().filter_map(|l| l.trim().strip_prefix("$sdtd "));
            said.map(|rest| format!("sdtd {rest}")).collect()
        };
        let commands = lines
            .iter()
            .filter(|line| line.starts_with("sdtd ") && *line != "sdtd --version");
        for line in commands {
            let mut words = command_words(line);
            if words.first() == Some(&"completions") {
                words.truncate(1);
            }
            assert!(!words.is_empty(), "{document}: `{line}` has no command");
            let help = help_by_command
                .entry(words.join(" "))
                .or_insert_with(|| sdtd_stdout(&[&words[..], &["--help"]].concat()));
            let options = line.split(" #").next().unwrap_or(line).split_whitespace();
            let options = options.take_while(|word| *word != "--");
            for option in options.filter(|w| w.starts_with("--")) {
                let option = option.split('=').next().unwrap_or(option);
                assert!(help.contains(option), "{document}: `{line}`: no {option}");
            }
        }
    }
}

#[test]
fn the_index_lists_every_document() {
    let index = read("docs/README.md");
    for document in list_documents() {
        if let Some(path) = document.strip_prefix("docs/")
            && path != "README.md"
            && !path.starts_with("include/")
        {
            assert!(
                index.contains(&format!("]({path})")),
                "docs/README.md lacks {path}"
            );
        }
    }
}

#[test]
fn ci_runs_the_test_command_of_the_readme() {
    let lines = shell_lines(&read("README.md"));
    let own: Vec<&str> = lines
        .iter()
        .filter_map(|l| l.split_whitespace().next())
        .filter(|word| word.starts_with("./"))
        .collect();
    assert_eq!(own.first(), Some(&"./quickstart"), "the first command");
    assert_eq!(own.get(1), Some(&"./test"), "the second command");
    let ci = read(".ci/run");
    let is_call = |line: &&str| line.starts_with("./") || line.starts_with("scripts/");
    let called: Vec<&str> = ci.lines().filter(is_call).collect();
    let expected = ["scripts/lint", "./test", "./test --lab"];
    assert_eq!(called, expected, ".ci/run");
}

/// Returns the anchor of each heading, as GitHub and mdBook make it.
fn list_anchors(text: &str) -> Vec<String> {
    let outside_code = text.split("```").step_by(2).flat_map(str::lines);
    let headings = outside_code.filter_map(|line| line.strip_prefix('#'));
    let anchors = headings.map(|heading| {
        let title = heading.trim_start_matches('#').trim().to_lowercase();
        let title = title.replace(' ', "-");
        title.replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
    });
    anchors.collect()
}

#[test]
fn no_link_in_the_documents_is_broken() {
    let mut broken = Vec::new();
    for document in &list_documents() {
        for rest in read(document).split("](").skip(1) {
            let link = rest.split(')').next().unwrap();
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let mut path = repository().join(document);
            if !file.is_empty() {
                path.set_file_name(file);
            }

            let has_anchor = |text: String| list_anchors(&text).iter().any(|found| found == anchor);
            let is_found = match anchor {
                "" => path.exists(),
                _ => std::fs::read_to_string(&path).is_ok_and(has_anchor),
            };
            if !is_found && !link.contains("://") {
                broken.push(format!("{document}: {link}"));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// Only the English pages' commands are run by tests, so the French pages must have the same ones.
#[test]
fn the_french_pages_have_the_commands_and_outputs_of_the_english_ones() {
    let read_blocks = |path| {
        let all = blocks(&read(path)).into_iter();
        all.map(|block| (block.commands, block.shown))
            .collect::<Vec<_>>()
    };
    for (french, english) in [
        ("docs/fr/installation.md", "docs/getting-started/install.md"),
        (
            "docs/fr/une-machine.md",
            "docs/getting-started/one-machine.md",
        ),
        (
            "docs/fr/raspberry-pi.md",
            "docs/getting-started/raspberry-pi.md",
        ),
        ("docs/fr/tp.md", "examples/tp3/README.md"),
    ] {
        assert_eq!(read_blocks(french), read_blocks(english), "{french}");
    }
}

#[test]
fn each_service_has_a_page_in_the_same_form_whose_inventory_plans() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("dags")).unwrap();
    std::fs::write(folder.path().join("dags/empty.py"), "").unwrap();
    let path = folder.path().join("inventory.yaml");

    for (name, service) in Catalog::load(&[]).unwrap().iter() {
        if service.descriptor.roles.is_empty() {
            continue;
        }
        // A small service is on the page of the one that it belongs to.
        let (page, nth_block) = match name.as_str() {
            "hbase-gateway" => ("hbase", 1),
            "telegraf" => ("influxdb", 1),
            "keepalived" => ("haproxy", 2),
            own => (own, 1),
        };
        let page = read(&format!("docs/services/{page}.md"));
        let form = ["Deploy", "Use it", "Settings", "If a host dies", "Limits"];
        let headings = page.lines().filter_map(|line| line.strip_prefix("## "));
        assert_eq!(headings.collect::<Vec<_>>(), form, "{name}");

        let block = page.split("```yaml").nth(nth_block).unwrap();
        let (_, block) = block.split_once('\n').unwrap();
        let mut inventory = block.split("```").next().unwrap().to_owned();
        if !inventory.contains("hosts:") {
            inventory += "cluster: c\nhosts:\n";
            for host in ["pi1", "pi2", "pi3"] {
                inventory += &format!("  {host}: {{ address: {host}.local, memory: 4G }}\n");
            }
        }
        std::fs::write(&path, inventory).unwrap();
        let plan = sdtd_stdout(&["plan", "--offline", path.to_str().unwrap()]);
        assert!(plan.contains(&format!("start {name}.")), "{plan}");
    }
}

/// Every inventory that the repository ships.
fn inventories() -> BTreeSet<PathBuf> {
    let entries = std::fs::read_dir(repository().join("inventories")).unwrap();
    entries
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|e| e == "yaml"))
        .collect()
}

#[test]
fn every_inventory_plans() {
    assert!(inventories().len() >= 2);
    for path in inventories() {
        let plan = sdtd_stdout(&["plan", "--offline", path.to_str().unwrap()]);
        assert!(
            plan.contains("start "),
            "{}: a plan that starts nothing:\n{plan}",
            path.display()
        );
    }
}

#[test]
fn the_inventory_of_the_readme_plans() {
    let readme = read("README.md");
    let yaml = readme.split("```yaml\n").nth(1).expect("a sample");
    let yaml = yaml.split("```").next().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("inventory.yaml");
    std::fs::write(&path, yaml).unwrap();
    let plan = sdtd_stdout(&["plan", "--offline", path.to_str().unwrap()]);
    assert!(plan.contains("start "), "{plan}");
}
