//! Finds the programs that tests need, and names the packages of missing ones.

#![allow(clippy::panic, reason = "a test fails where it can't be prepared")]

use std::collections::BTreeSet;
use std::path::PathBuf;

/// The lines `PROGRAM PACKAGE NEEDED-BY`, from which `./test` installs the packages.
const PROGRAMS: &str = include_str!("../../../tests/programs.txt");

fn list_programs() -> impl Iterator<Item = [&'static str; 3]> {
    let lines = PROGRAMS.lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| line.split_whitespace().collect::<Vec<_>>().try_into().ok())
}

fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    // Servers are in /usr/sbin, which only root has in its PATH.
    let mut folders = std::env::split_paths(&path).chain([PathBuf::from("/usr/sbin")]);
    folders.any(|folder| folder.join(program).is_file())
}

/// Returns a message that lists which of `programs` are missing, and the command that installs
/// them; `None` if all are installed.
#[must_use]
pub fn installation_advice(programs: &[&str]) -> Option<String> {
    let mut missing = programs.to_vec();
    missing.retain(|program| !is_installed(program));
    if missing.is_empty() {
        return None;
    }

    let known = list_programs().filter(|[program, ..]| missing.contains(program));
    let packages: BTreeSet<&str> = known.map(|[_, package, _]| package).collect();
    let packages: Vec<&str> = packages.into_iter().collect();
    let remedy = if packages.is_empty() {
        "tests/programs.txt names no package".to_owned()
    } else {
        format!("run `sudo apt-get install {}`", packages.join(" "))
    };
    Some(format!("not installed: {}; {remedy}", missing.join(", ")))
}

/// Fails the test unless these programs are installed.
///
/// # Panics
/// With the message of [`installation_advice`].
#[track_caller]
pub fn require_programs(programs: &[&str]) {
    if let Some(advice) = installation_advice(programs) {
        panic!("{advice}");
    }
}

/// Fails the test unless all programs that a plain `cargo test` needs are installed.
///
/// # Panics
/// With the message of [`installation_advice`].
#[track_caller]
pub fn require_default_programs() {
    let needed = list_programs().filter(|[.., needed_by]| *needed_by == ".");
    require_programs(&needed.map(|[program, ..]| program).collect::<Vec<_>>());
}
