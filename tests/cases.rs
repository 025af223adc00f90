//! The tests that are listed at run time, so that each has a name of its own: scenario files, and
//! tests on real clusters.
//!
//! Tests on real clusters (`local::`, `lab::`) take minutes, so all but that of the quick start are
//! ignored unless asked for. See [`Level`].

// The layout of a whole deploy's future nests deeper than the compiler's default limit. Only a
// build from scratch notices that.
#![recursion_limit = "256"]
#![allow(
    clippy::panic,
    clippy::unwrap_used,
    clippy::print_stderr,
    reason = "all of it is tests"
)]

/// Turns a list of `Level: path::to::test` into the level, name and function of each test.
macro_rules! named_tests {
    ($($level:ident: $($segment:ident)::+),* $(,)?) => {
        &[$((Level::$level, concat!($("::", stringify!($segment)),+), $($segment)::+)),*]
    };
}

mod check;
mod conformance;
mod lab;
mod local;
mod support;

use std::path::Path;
use std::process::ExitCode;

use clap::Parser;
use libtest_mimic::{Arguments, Completion, Failed, Trial};

use support::golden::{assert_matches_golden, list_files, project_path};
use support::harness::run_cluster_test;
use support::simulator::scenario_file;

/// When a test on a cluster runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// With a plain `cargo test`.
    Default,
    /// Runs with `--ignored`, and in CI for every change.
    Lab,
    /// With `--ignored` too, but its name begins with `long::`, which CI skips.
    Long,
}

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

fn main() -> ExitCode {
    let arguments = HarnessArguments::parse();
    let mut standard = Arguments {
        filter: None,
        ..arguments.standard.clone()
    };

    let clusters = cluster_trials();
    let will_run = |trial: &&Trial| arguments.selects(trial) && !standard.is_ignored(trial);
    if clusters.iter().filter(will_run).count() > 1 {
        // There is one lab on a machine, and local clusters would slow each other into timeouts.
        standard.test_threads = Some(1);
    }

    // Not in `check::TESTS`: those count as tests on clusters, and two of them run on one thread.
    let mut trials = vec![
        Trial::test("check::programs_are_installed", || {
            sdtd_testkit::require_default_programs();
            Ok(())
        }),
        Trial::test("check::each_service_has_its_row_of_trials", || {
            lab::trials::table::each_service_has_its_row_of_trials();
            Ok(())
        }),
    ];
    trials.extend(clusters);
    trials.extend(scenario_trials());
    trials.extend(conformance::trials());
    trials.retain(|trial| arguments.selects(trial));

    let conclusion = libtest_mimic::run(&standard, trials);
    support::lab::take_down();
    conclusion.exit_code()
}

/// Returns the tests that need the machine to themselves, in the order in which they run.
fn cluster_trials() -> Vec<Trial> {
    let mut trials = Vec::new();
    // First: `check::lab_script` needs the lab to be down.
    for (group, tests) in [("check", check::TESTS), ("local", local::TESTS)] {
        for &(level, name, test) in tests {
            // Local hosts save their logs themselves, before they are destroyed.
            let run = move |name: &str| run_cluster_test(name, test, || ());
            trials.push(cluster_trial(level, &format!("{group}{name}"), run));
        }
    }
    for &(level, name, test) in lab::TESTS {
        let run = move |name: &str| support::lab::run_lab_test(name, test);
        trials.push(cluster_trial(level, &format!("lab{name}"), run));
    }
    trials
}

fn cluster_trial(
    level: Level,
    name: &str,
    run: impl FnOnce(&str) -> Result<Completion, Failed> + Send + 'static,
) -> Trial {
    let full_name = match level {
        Level::Long => format!("long::{name}"),
        Level::Default | Level::Lab => name.to_owned(),
    };
    let name = name.to_owned();
    Trial::ignorable_test(full_name, move || run(&name)).with_ignored_flag(level != Level::Default)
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
