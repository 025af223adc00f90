//! The tests that are listed at run time, so that each has a name of its own: scenario files, and
//! tests on real clusters.
//!
//! Tests on real clusters (`local::`, `lab::`) take minutes, so all but that of the quick start are
//! ignored unless asked for. See [`runner::Level`].

// The layout of a whole deploy's future nests deeper than the compiler's default limit. Only a
// build from scratch notices that.
#![recursion_limit = "256"]
#![allow(
    clippy::panic,
    clippy::unwrap_used,
    clippy::print_stderr,
    reason = "all of it is tests"
)]

#[macro_use]
mod runner;

mod check;
mod conformance;
mod lab;
mod local;
mod support;

use std::path::Path;
use std::process::ExitCode;

use clap::Parser;
use libtest_mimic::{Arguments, Trial};

use runner::results::Recorder;
use support::golden::{assert_matches_golden, list_files, project_path};
use support::simulator::scenario_file;

/// The arguments of the standard harness. libtest-mimic's own take only one filter.
#[derive(Parser)]
struct HarnessArguments {
    #[command(flatten)]
    standard: Arguments,
    /// Further filters; a test runs if it matches any.
    more_filters: Vec<String>,
}

impl HarnessArguments {
    fn selects(&self, trial: &Trial) -> bool {
        let matches = |filter: Option<String>| {
            let arguments = Arguments {
                filter,
                ..self.standard.clone()
            };
            !arguments.is_filtered_out(trial)
        };
        let mut more_filters = self.more_filters.iter().cloned().map(Some);
        matches(self.standard.filter.clone()) || more_filters.any(matches)
    }
}

/// Makes a test of each function. This binary has its own harness, which knows no `#[test]`.
macro_rules! plain_trials {
    ($($module:ident $(::$segment:ident)+,)*) => {
        vec![$(Trial::test(concat!(stringify!($module), $("::", stringify!($segment)),+), || {
            $module$(::$segment)+();
            Ok(())
        })),*]
    };
}

fn main() -> ExitCode {
    let arguments = HarnessArguments::parse();
    let mut standard = Arguments {
        filter: None,
        ..arguments.standard.clone()
    };

    // A plain `cargo test` is a new user's command, and changes no file of the clone.
    let keeps_results = (standard.ignored || standard.include_ignored) && !standard.list;
    let recorder = keeps_results.then(Recorder::start).flatten();
    let clusters = cluster_trials(recorder.map(|recorder| &*Box::leak(Box::new(recorder))));
    let will_run = |trial: &&Trial| arguments.selects(trial) && !standard.is_ignored(trial);
    if clusters.iter().filter(will_run).count() > 1 {
        // There is one lab on a machine, and local clusters would slow each other into timeouts.
        standard.test_threads = Some(1);
    }

    // Not in `check::TESTS`: those count as tests on clusters, and two of them run on one thread.
    let mut trials = plain_trials![
        runner::programs_are_installed,
        runner::page::each_service_has_its_row_of_trials,
        runner::affected::a_change_selects_the_tests_that_use_its_files,
        runner::affected::all_that_tests_name_exists,
        runner::affected::a_service_that_a_test_does_not_name_is_found,
        runner::page::only_a_recorded_pass_is_shown_as_one,
        runner::results::a_failure_keeps_the_commit_of_the_last_pass,
        runner::results::the_table_and_its_page_list_the_present_tests,
    ];
    trials.extend(clusters);
    trials.extend(scenario_trials());
    trials.extend(conformance::trials());
    trials.retain(|trial| arguments.selects(trial));

    let conclusion = libtest_mimic::run(&standard, trials);
    support::lab::take_down();
    conclusion.exit_code()
}

/// Returns the tests on clusters: all of them, or those that `$SDTD_CHANGED`, a file with a path on
/// each line, can affect.
fn cluster_trials(recorder: Option<&'static Recorder>) -> Vec<Trial> {
    let tests = match std::env::var_os("SDTD_CHANGED") {
        Some(list) => {
            let paths = std::fs::read_to_string(list).unwrap();
            runner::affected::select_tests(&paths.lines().collect::<Vec<_>>())
        }
        None => runner::list_tests().collect(),
    };
    tests.iter().map(|test| test.to_trial(recorder)).collect()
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

fn stem(path: &Path) -> String {
    path.file_stem().unwrap().to_string_lossy().into_owned()
}
