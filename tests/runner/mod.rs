//! Runs the tests on clusters. `local/list.rs` and `lab/list.rs` declare them.
//!
//! Each test has a level, a timeout, and a list of what it uses. [`affected`] selects tests by that
//! list, [`results`] keeps their results, and [`page`] shows these in the documents.

pub mod affected;
pub mod page;
pub mod results;

use std::time::{Duration, Instant};

use libtest_mimic::{Completion, Failed, Trial};

use crate::support::harness::{read_transcript, run_cluster_test};
use crate::support::lab::{Lab, run_lab_test};
use crate::support::timeout;

use results::{Outcome, Recorder};

/// How long a test may take to clean up after its timeout.
const CLEANUP_TIMEOUT: Duration = Duration::from_mins(5);

/// Turns lines `Level: path::to::test "what it uses" within MINUTES` into [`ClusterTest`]s.
macro_rules! cluster_tests {
    ($group:literal, $body:ident;
     $($level:ident: $($segment:ident)::+ $uses:literal $(within $minutes:literal)?,)*) => {
        &[$($crate::runner::ClusterTest {
            level: $crate::runner::Level::$level,
            name: concat!($group, $("::", stringify!($segment)),+),
            uses: $uses,
            minutes: [$($minutes,)? $crate::runner::Level::$level.default_minutes()][0],
            body: $crate::runner::Body::$body($($segment)::+),
        }),*]
    };
}

/// When a test on a cluster runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// With a plain `cargo test`.
    Default,
    /// With `--ignored`, and in CI for every change.
    Lab,
    /// With `--ignored` too, but its name begins with `long::`, which CI skips.
    Long,
}

impl Level {
    /// The timeout of a test without `within`. It includes the downloads on a new machine.
    pub const fn default_minutes(self) -> u64 {
        match self {
            Self::Default | Self::Lab => 30,
            Self::Long => 60,
        }
    }
}

/// A test's function.
#[derive(Clone, Copy)]
pub enum Body {
    OnThisMachine(fn()),
    InLab(fn(&mut Lab)),
}

/// A test that needs the machine to itself.
pub struct ClusterTest {
    pub level: Level,
    /// The path of its function, without `long::`.
    pub name: &'static str,
    /// Its services, and the other names and paths that [`affected`] describes, separated by spaces.
    pub uses: &'static str,
    /// The timeout.
    pub minutes: u64,
    pub body: Body,
}

/// Returns all tests on clusters, in the order in which they run.
pub fn list_tests() -> impl Iterator<Item = &'static ClusterTest> {
    // The checks come first: `check::lab_script` needs the lab to be down.
    let groups = [
        crate::check::TESTS,
        crate::local::list::TESTS,
        crate::lab::list::TESTS,
    ];
    groups.into_iter().flatten()
}

impl ClusterTest {
    /// Whether its list has this service, or other name.
    pub fn uses(&self, name: &str) -> bool {
        self.uses.split(' ').any(|used| used == name)
    }

    /// Returns the test for the harness. With a recorder, its result is kept.
    pub fn to_trial(&'static self, recorder: Option<&'static Recorder>) -> Trial {
        let name = match self.level {
            Level::Long => format!("long::{}", self.name),
            Level::Default | Level::Lab => self.name.to_owned(),
        };
        Trial::ignorable_test(name, move || self.run(recorder))
            .with_ignored_flag(self.level != Level::Default)
    }

    fn run(&self, recorder: Option<&Recorder>) -> Result<Completion, Failed> {
        let began = Instant::now();
        let record = |outcome| {
            if let Some(recorder) = recorder {
                recorder.record(self.name, outcome, began.elapsed());
            }
        };
        // Nothing can end a blocked thread, and no other test can use the machine beside it.
        let end_process = || {
            record(Outcome::Failed);
            eprintln!("\n{} hangs; no further test is run", self.name);
            std::process::exit(101);
        };
        let supervise = |test: &mut dyn FnMut()| {
            let limits = (Duration::from_mins(self.minutes), CLEANUP_TIMEOUT);
            timeout::run_within(limits, test, end_process);
            if let Some(service) = affected::find_unnamed_service(self, &read_transcript()) {
                panic!("it runs {service}, so its line in list.rs must name that service");
            }
        };

        let result = match self.body {
            // Local hosts save their logs themselves, before they are destroyed.
            Body::OnThisMachine(mut test) => {
                run_cluster_test(self.name, || supervise(&mut test), || ())
            }
            Body::InLab(test) => run_lab_test(self.name, |lab| supervise(&mut || test(lab))),
        };
        match result {
            Ok(Completion::Completed) => record(Outcome::Passed),
            Ok(Completion::Ignored { .. }) => {}
            Err(_) => record(Outcome::Failed),
        }
        result
    }
}

pub fn programs_are_installed() {
    sdtd_testkit::require_default_programs();
}
