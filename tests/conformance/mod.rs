//! Steps and facts behave the same on a fake host, on this machine and on a host over SSH.
//!
//! Each scenario writes a transcript, which must equal `NAME.txt` here on every kind of host.

mod blocks;
mod files;
mod host;
mod packages;
mod transcript;
mod units;

use std::pin::Pin;

use libtest_mimic::Trial;

use host::Host;
use transcript::Transcript;

use crate::support::golden::{assert_matches_golden, project_path};

type Scenario = fn(&mut Transcript) -> Pin<Box<dyn Future<Output = ()> + '_>>;

const SCENARIOS: [(&str, Scenario); 6] = [
    ("files", |t| Box::pin(files::scenario(t))),
    ("texts", |t| Box::pin(files::special_texts(t))),
    ("blocks", |t| Box::pin(blocks::scenario(t))),
    ("packages", |t| Box::pin(packages::scenario(t))),
    ("once", |t| Box::pin(units::once(t))),
    ("units", |t| Box::pin(units::scenario(t))),
];

/// Returns a test for each scenario on a fake host, and one on this machine.
pub fn trials() -> Vec<Trial> {
    let mut trials = Vec::new();
    for (name, scenario) in SCENARIOS {
        for (kind, create_host) in [("fake", Host::fake as fn() -> Host), ("local", Host::local)] {
            trials.push(Trial::test(
                format!("conformance::{name}::{kind}"),
                move || {
                    run_scenario(name, scenario, async { create_host() });
                    Ok(())
                },
            ));
        }
    }
    trials
}

/// Runs all scenarios on a host of the lab.
pub fn run_over_ssh(host: &str) {
    for (name, scenario) in SCENARIOS {
        run_scenario(name, scenario, Host::ssh(host, name));
    }
}

fn run_scenario(name: &str, scenario: Scenario, host: impl Future<Output = Host>) {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let text = runtime.enable_all().build().unwrap().block_on(async {
        let mut transcript = Transcript::new(host.await);
        scenario(&mut transcript).await;
        transcript.end().await
    });
    assert_matches_golden(
        &project_path(&format!("tests/conformance/{name}.txt")),
        &text,
    );
}
