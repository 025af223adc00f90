//! Checks that each module of this crate uses only the modules above it in the table in `lib.rs`.

use std::path::{Path, PathBuf};

/// Returns the names in the first column of the table.
fn parts_in_order() -> Vec<&'static str> {
    include_str!("../lib.rs")
        .lines()
        .filter(|line| line.starts_with("//! |"))
        .filter_map(|row| row.split('`').nth(1))
        .collect()
}

fn is_test(path: &Path) -> bool {
    path.ends_with("tests")
}

fn list_folder(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    paths.filter(|path| !is_test(path)).collect()
}

/// Returns the first name of each path from the crate's root in a file, without comments and tests.
fn used_parts(file: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(file).unwrap();
    let code = text.split("#[cfg(test)]\nmod tests").next().unwrap();
    let mut used = Vec::new();
    for line in code.lines().filter(|line| !line.trim().starts_with("//")) {
        for path in line.split("crate::").skip(1) {
            used.extend(path.split([':', ';']).next().map(str::to_owned));
        }
    }
    used
}

#[test]
fn modules_depend_only_on_earlier_layers() {
    let parts = parts_in_order();
    for path in list_folder(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src")) {
        let name = path.file_stem().unwrap().to_str().unwrap();
        if name == "lib" {
            continue;
        }
        let position = parts.iter().position(|part| *part == name);
        let allowed = &parts[..=position.expect("the table in lib.rs has every part")];

        let files = if path.is_dir() {
            list_folder(&path)
        } else {
            vec![path.clone()]
        };
        for file in files {
            for used in used_parts(&file) {
                assert!(allowed.contains(&used.as_str()), "{file:?} uses {used}");
            }
        }
    }
}
