//! The modules of a crate have no import cycles, so each can be read after those that it uses.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::support::golden::project_path;

/// Modules by path, such as `["operations", "drain"]`, each with the file that contains it.
type Modules = BTreeMap<Vec<String>, PathBuf>;

/// Finds the modules below a folder, without tests.
fn find_modules(folder: &Path, parent: &[String], modules: &mut Modules) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        if name == "tests" {
            continue;
        }
        let module = match name.as_str() {
            "mod" | "lib" => parent.to_vec(),
            _ => [parent, std::slice::from_ref(&name)].concat(),
        };
        if path.is_dir() {
            find_modules(&path, &module, modules);
        } else if path.extension().is_some_and(|ending| ending == "rs") && name != "main" {
            modules.insert(module, path);
        }
    }
}

/// Returns the code of a file without comments and tests.
fn read_code(path: &Path) -> String {
    let text = std::fs::read_to_string(path).unwrap();
    let text = text.split("#[cfg(test)]\nmod ").next().unwrap();
    let lines = text
        .lines()
        .map(|line| line.split("//").next().unwrap().trim());
    lines.collect::<Vec<_>>().join(" ")
}

/// Parses the path at the start of a text, and expands a list in braces into several paths.
fn parse_paths(text: &str) -> Vec<String> {
    let end = text.find(|c: char| !c.is_alphanumeric() && c != '_' && c != ':');
    let (path, rest) = text.split_at(end.unwrap_or(text.len()));
    let Some(list) = rest.strip_prefix('{').filter(|_| path.ends_with("::")) else {
        return vec![path.to_owned()];
    };

    let (mut depth, mut begin, mut paths) = (0, 0, Vec::new());
    for (at, c) in list.char_indices() {
        if depth == 0 && matches!(c, ',' | '}') {
            let inner = parse_paths(list[begin..at].trim());
            paths.extend(inner.iter().map(|inner| format!("{path}{inner}")));
            begin = at + 1;
        }
        match c {
            '{' => depth += 1,
            '}' if depth == 0 => break,
            '}' => depth -= 1,
            _ => {}
        }
    }
    paths
}

/// Returns the modules that a module refers to by `crate::` or `super::` paths.
fn find_imports(module: &[String], path: &Path, modules: &Modules) -> BTreeSet<Vec<String>> {
    let code = read_code(path);
    let starts = code
        .match_indices("crate::")
        .chain(code.match_indices("super::"));
    let is_start = |at: usize| !code[..at].ends_with(|c: char| c.is_alphanumeric() || c == ':');
    let starts = starts.map(|(at, _)| at).filter(|at| is_start(*at));

    let mut found = BTreeSet::new();
    for named in starts.flat_map(|at| parse_paths(&code[at..])) {
        let mut full = if named.starts_with("super::") {
            module.to_vec()
        } else {
            Vec::new()
        };
        for part in named.split("::").filter(|part| !part.is_empty()) {
            match part {
                "crate" => {}
                "super" => _ = full.pop(),
                part => full.push(part.to_owned()),
            }
        }

        while !modules.contains_key(&full) && !full.is_empty() {
            full.pop();
        }
        if full != module && !full.is_empty() {
            found.insert(full);
        }
    }
    found
}

#[test]
fn modules_have_no_import_cycles() {
    let crates = std::fs::read_dir(project_path("crates")).unwrap();
    let folders = crates.map(|entry| entry.unwrap().path().join("src"));
    let mut cycles = Vec::new();
    for folder in folders.chain([project_path("src")]) {
        let mut modules = Modules::new();
        find_modules(&folder, &[], &mut modules);
        let edges = modules
            .iter()
            .map(|(module, path)| (module.clone(), find_imports(module, path, &modules)));
        let mut edges: BTreeMap<_, _> = edges.collect();
        assert!(edges.values().any(|imports| !imports.is_empty()) || edges.len() < 3);

        // Repeatedly drop modules that import none of the remaining ones. What is left leads to a
        // cycle.
        loop {
            let remaining: BTreeSet<_> = edges.keys().cloned().collect();
            edges.retain(|_, imports| imports.iter().any(|other| remaining.contains(other)));
            if edges.len() == remaining.len() {
                break;
            }
        }

        let remaining: BTreeSet<_> = edges.keys().cloned().collect();
        for (module, imports) in &edges {
            let others = imports
                .intersection(&remaining)
                .map(|other| other.join("::"));
            let others: Vec<String> = others.collect();
            cycles.push(format!(
                "{}: {} imports {}",
                folder.display(),
                module.join("::"),
                others.join(", ")
            ));
        }
    }

    assert!(cycles.is_empty(), "{}", cycles.join("\n"));
}

#[test]
fn nested_import_lists_are_parsed() {
    let named = parse_paths("crate::a::{self, b::{C, D}, e}; x");
    assert_eq!(
        named,
        [
            "crate::a::self",
            "crate::a::b::C",
            "crate::a::b::D",
            "crate::a::e"
        ]
    );
}
