//! Security changes on fake hosts. Wherever a run is killed, all instances still work together, and the next run finishes.

use std::collections::BTreeSet;

use sdtd_host::fake::StepFaultKind;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::security::{CertificateSpec, DAY, SecurityPhase};
use sdtd_model::unix_time_seconds;
use sdtd_plan::plan_options::SecurityAction;
use sdtd_security::ClusterSecrets;

use super::bench::{Bench, Ran};
use super::cuts::{Before, Sample, rules};
use super::in_no_time;
use super::watch::Rule;

const HOSTS: [&str; 3] = ["a", "b", "c"];
const INVENTORY: &str = "\
cluster: usual
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services: { zookeeper: { servers: 3 }, kafka: { brokers: 3 } }
";
/// The description of a broker's certificate.
const DESCRIPTION: &str = "/var/lib/sdtd/usual/units/kafka-broker/certificate.json";

/// Deploys a cluster with `security: on` or `off`.
async fn deployed(switch: &str) -> Bench {
    let mut bench = Bench::new();
    for host in HOSTS {
        bench.on(host, |state| state.time = unix_time_seconds().cast_signed());
    }
    request(&mut bench, switch, SecurityAction::FollowInventory);
    deploy(&mut bench).await;
    bench
}

fn request(bench: &mut Bench, switch: &str, action: SecurityAction) {
    bench.inventory = format!("{INVENTORY}security: {switch}\n");
    bench.security = Some(action);
}

async fn deploy(bench: &mut Bench) -> Ran {
    let ran = bench.deploy_at_once().await.expect("a plan");
    assert!(ran.report.is_complete(), "{:?}", ran.report);
    ran
}

async fn refusal_code(bench: &mut Bench) -> ErrorCode {
    bench.plan().await.err().expect("a refusal").problems[0]
        .code
        .expect("a code")
}

/// Returns the text of a file on each host that has it.
fn texts(bench: &Bench, path: &str) -> Vec<String> {
    let world = bench.world.lock().expect("whole");
    let files = world.hosts.values().filter_map(|host| host.files.get(path));
    files.map(|file| file.text.clone()).collect()
}

/// Returns the phases that the files of all servers and brokers have.
fn phases(bench: &Bench) -> BTreeSet<SecurityPhase> {
    let mut files = texts(bench, "/etc/kafka/server.properties");
    files.extend(texts(bench, "/etc/zookeeper/zoo.cfg"));
    files.iter().map(|text| phase_of_file(text)).collect()
}

fn phase_of_file(text: &str) -> SecurityPhase {
    if !text.contains(".key.pem") {
        SecurityPhase::Plain
    } else if !text.contains("listener.name=BROKERS") && !text.contains("sslQuorum=true") {
        SecurityPhase::Open
    } else if text.contains("ANONYMOUS") || text.contains("\nportUnification=true") {
        SecurityPhase::Moved
    } else {
        SecurityPhase::Closed
    }
}

/// Checks that phases differ by one at most, and that all brokers trust each other's authority.
fn expect_compatible(bench: &Bench) {
    let phases = Vec::from_iter(phases(bench));
    let (first, last) = (phases[0], phases[phases.len() - 1]);
    assert!(
        first.step_towards(last).is_none_or(|next| next == last),
        "{phases:?}"
    );
    let secrets = serde_json::to_value(&bench.secrets).expect("JSON");
    for authority in secrets["authorities"].as_array().into_iter().flatten() {
        let [id, pem] = ["id", "pem"].map(|key| authority["certificate"][key].as_str().expect(key));
        if texts(bench, DESCRIPTION)
            .iter()
            .any(|text| text.contains(id))
        {
            let trusted = texts(bench, "/etc/kafka/kafka-broker.trust.pem");
            assert!(trusted.iter().all(|text| text.contains(pem)), "{id}");
        }
    }
}

/// Kills the requested change at some steps, each time followed by `next`, which must end in the phase `goal`.
async fn kill_at_steps(bench: &mut Bench, next: (&str, SecurityAction), goal: SecurityPhase) {
    let (before, inventory, action) = (Before::of(bench), bench.inventory.clone(), bench.security);
    let steps = deploy(bench).await.done.len();
    for step in Sample(steps / 4, steps / 9).steps(steps) {
        before.restore(bench);
        (bench.inventory, bench.security) = (inventory.clone(), action);
        rules(bench, vec![Rule::From(step, StepFaultKind::LostBefore)]);
        let killed = bench.deploy_at_once().await.expect("a plan");
        assert!(!killed.report.is_complete());
        expect_compatible(bench);
        rules(bench, Vec::new());
        request(bench, next.0, next.1);
        deploy(bench).await;
        assert_eq!(phases(bench), [goal].into(), "step {step}");
    }
}

#[test]
fn switching_on_and_off_is_finished_after_a_kill() {
    in_no_time(async {
        let mut bench = deployed("off").await;
        for (switch, action, goal) in [
            ("on", SecurityAction::FollowInventory, SecurityPhase::Moved),
            ("on", SecurityAction::FinalizePhase, SecurityPhase::Closed),
            ("off", SecurityAction::FollowInventory, SecurityPhase::Open),
            ("off", SecurityAction::FinalizePhase, SecurityPhase::Plain),
        ] {
            request(&mut bench, switch, action);
            kill_at_steps(&mut bench, (switch, action), goal).await;
        }
        assert!(texts(&bench, "/etc/kafka/kafka-broker.key.pem").is_empty());
    });
}

#[test]
fn finalizing_is_taken_back_after_a_kill() {
    in_no_time(async {
        let mut bench = deployed("off").await;
        request(&mut bench, "on", SecurityAction::FinalizePhase);
        assert_eq!(
            refusal_code(&mut bench).await,
            ErrorCode::SecurityChangeRefused
        );
        request(&mut bench, "on", SecurityAction::FollowInventory);
        deploy(&mut bench).await;
        request(&mut bench, "on", SecurityAction::FinalizePhase);
        kill_at_steps(
            &mut bench,
            ("off", SecurityAction::FollowInventory),
            SecurityPhase::Open,
        )
        .await;
    });
}

#[test]
fn replacing_the_authority_is_finished_after_a_kill() {
    in_no_time(async {
        let mut bench = deployed("on").await;
        request(&mut bench, "on", SecurityAction::TrustNewAuthority);
        deploy(&mut bench).await;
        request(&mut bench, "on", SecurityAction::FinalizeAuthority);
        kill_at_steps(
            &mut bench,
            ("on", SecurityAction::FinalizeAuthority),
            SecurityPhase::Closed,
        )
        .await;
        let newest = &bench.secrets.newest_authority().expect("an authority").pem;
        assert_eq!(
            texts(&bench, "/etc/kafka/kafka-broker.trust.pem"),
            [newest.as_str(); 3]
        );
    });
}

/// Makes the certificate of the broker on `a` older.
fn age_certificate(bench: &Bench, days: u64) {
    bench.on("a", |state| {
        let text = &mut state
            .files
            .get_mut(DESCRIPTION)
            .expect("a certificate")
            .text;
        let mut spec: CertificateSpec = serde_json::from_str(text).expect("a description");
        spec.issued_at = unix_time_seconds() - days * DAY;
        *text = serde_json::to_string(&spec).expect("JSON") + "\n";
    });
}

#[test]
fn a_certificate_is_renewed_after_a_third_of_its_life_and_no_key_is_shown() {
    in_no_time(async {
        let mut bench = deployed("on").await;
        for (days, expected) in [(600, 0), (610, 1)] {
            age_certificate(&bench, days);
            let ran = deploy(&mut bench).await;
            let renewals = ran.done.iter().filter(|step| step.contains("new key"));
            assert_eq!(renewals.count(), expected, "{days} days");
            bench.told += &serde_json::to_string(&ran.plan).expect("JSON");
        }
        assert!(!bench.told.contains("PRIVATE KEY"));
        age_certificate(&bench, 1830);
        assert_eq!(
            refusal_code(&mut bench).await,
            ErrorCode::CertificateExpires
        );
    });
}

#[test]
fn what_would_endanger_a_closed_cluster_is_refused() {
    in_no_time(async {
        let mut bench = deployed("on").await;
        INVENTORY.clone_into(&mut bench.inventory);
        assert_eq!(
            refusal_code(&mut bench).await,
            ErrorCode::SecurityChangeRefused
        );

        request(&mut bench, "off", SecurityAction::FollowInventory);
        bench.on("c", |state| state.dead = true);
        assert_eq!(
            refusal_code(&mut bench).await,
            ErrorCode::SecurityChangeRefused
        );
        bench.on("c", |state| state.dead = false);

        request(&mut bench, "on", SecurityAction::TrustNewAuthority);
        bench.secrets = ClusterSecrets::default();
        assert_eq!(
            refusal_code(&mut bench).await,
            ErrorCode::AuthorityKeyMissing
        );
        for host in HOSTS {
            bench.on(host, |state| state.time -= 30 * DAY.cast_signed());
        }
        assert_eq!(refusal_code(&mut bench).await, ErrorCode::ClockSkewed);
    });
}

#[test]
fn a_file_with_a_value_from_the_secrets_is_private() {
    in_no_time(async {
        let mut bench = deployed("off").await;
        bench
            .secrets
            .variables
            .insert("TOKEN".to_owned(), "planted:token".to_owned());
        let keys = "brokers: 3, config: { metric.reporters: 'planted:token' }, env: { A: 'planted:token' }";
        bench.inventory = bench.inventory.replace("brokers: 3", keys);
        let warnings = deploy(&mut bench).await.plan.warnings;
        assert!(
            warnings
                .iter()
                .any(|warning| warning.code == Some(ErrorCode::SecretExposed))
        );
        bench.on("a", |state| {
            assert_eq!(state.files["/etc/kafka/server.properties"].mode, "0600")
        });
    });
}
