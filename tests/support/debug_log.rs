//! Finds the debug logs of runs, and asserts on their entries.

use std::path::PathBuf;

use sdtd::report::{debug_log_path, list_logs};

use super::cli::Cli;

/// Returns the path of the debug log of a cluster's last run.
pub fn last_debug_log(cli: &Cli, cluster: &str) -> PathBuf {
    let logs = list_logs(&cli.path("state").join(cluster)).unwrap();
    let last = logs
        .iter()
        .max_by_key(|log| log.metadata().unwrap().modified().unwrap());
    debug_log_path(last.expect("the cluster has had a run"))
}

/// Fails unless one entry has all of these texts. An entry's continuation lines are indented.
#[track_caller]
pub fn assert_has_entry(log: &str, texts: &[&str]) {
    let entries = log.replace("\n    ", " ");
    let has_all = |entry: &str| texts.iter().all(|text| entry.contains(text));
    assert!(
        entries.lines().any(has_all),
        "{log}\nexpected an entry with {texts:?} in that"
    );
}
