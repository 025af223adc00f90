//! The tests that are listed at run time, so that each has a name of its own: scenario files, golden
//! files, and tests on real clusters.
//!
//! Tests on real clusters (`local::`, `lab::`) take minutes, so a plain `cargo test` ignores them.
//! `./test NAME` runs one.

// The layout of a whole deploy's future nests deeper than the compiler's default limit. Only a
// build from scratch notices that.
#![recursion_limit = "256"]
#![allow(
    clippy::panic,
    clippy::unwrap_used,
    clippy::print_stderr,
    reason = "all of it is tests"
)]

/// Turns paths of test functions into pairs of a name and a function.
macro_rules! named_tests {
    ($($($segment:ident)::+),* $(,)?) => {
        &[$((concat!($("::", stringify!($segment)),+), $($segment)::+)),*]
    };
}

mod conformance;
mod lab;
mod local;
mod support;

use std::path::Path;
use std::process::ExitCode;

use libtest_mimic::{Arguments, Completion, Failed, Trial};

use support::golden::{assert_matches_golden, list_files, project_path};
use support::harness::run_cluster_test;
use support::service_cases::{read_case, render_case, service_folders};
use support::simulator::scenario_file;

fn main() -> ExitCode {
    let mut arguments = Arguments::from_args();
    let runs_clusters = arguments.include_ignored;
    if runs_clusters {
        // There is one lab on a machine, and local clusters would slow each other into timeouts.
        arguments.test_threads = Some(1);
    }

    let mut trials = scenario_trials();
    trials.extend(golden_file_trials());
    trials.extend(conformance::trials());
    for &(name, test) in local::TESTS {
        trials.push(cluster_trial(
            format!("local{name}"),
            runs_clusters,
            move |name| {
                // Local hosts save their logs themselves, before they are destroyed.
                run_cluster_test(name, test, || ())
            },
        ));
    }
    for &(name, test) in lab::TESTS {
        trials.push(cluster_trial(
            format!("lab{name}"),
            runs_clusters,
            move |name| support::lab::run_lab_test(name, test),
        ));
    }

    let conclusion = libtest_mimic::run(&arguments, trials);
    support::lab::take_down();
    conclusion.exit_code()
}

fn cluster_trial(
    name: String,
    is_wanted: bool,
    run: impl FnOnce(&str) -> Result<Completion, Failed> + Send + 'static,
) -> Trial {
    Trial::ignorable_test(name.clone(), move || {
        if !is_wanted {
            return Ok(Completion::ignored_with("starts a cluster: use ./test"));
        }
        run(&name)
    })
}

/// Returns a test for each file in `scenarios/cases/`: its commands must print what the file shows.
fn scenario_trials() -> Vec<Trial> {
    let paths = list_files(&project_path("tests/scenarios/cases"), "txt");
    let trials = paths.into_iter().map(|path| {
        Trial::test(format!("scenarios::cases::{}", stem(&path)), move || {
            let scenario = std::fs::read_to_string(&path)?;
            assert_matches_golden(&path, &scenario_file::play(&scenario));
            Ok(())
        })
    });
    trials.collect()
}

/// Returns a test for each `cases/NAME.yaml` of each service: it must render as
/// `catalog/golden/SERVICE/NAME.golden`. Those are not in `templates/`, which is part of the binary.
fn golden_file_trials() -> Vec<Trial> {
    let mut trials = Vec::new();
    for folder in service_folders() {
        for path in list_files(&folder.join("cases"), "yaml") {
            let service = stem(&folder);
            let name = format!("catalog::golden::{service}::{}", stem(&path));
            let golden = format!("tests/catalog/golden/{service}/{}.golden", stem(&path));
            trials.push(Trial::test(name, move || {
                let case = read_case(&path);
                let rendered = render_case(&service, &case);
                assert_matches_golden(&project_path(&golden), &rendered);
                assert_eq!(rendered, render_case(&service, &case), "a second render");
                Ok(())
            }));
        }
    }
    trials
}

fn stem(path: &Path) -> String {
    path.file_stem().unwrap().to_string_lossy().into_owned()
}
