//! Security changes on simulated hosts. Wherever a run is killed, all instances remain compatible,
//! and the next run completes the change.

use std::collections::BTreeSet;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::security::{CertificateSpec, SecurityPhase};
use sdtd_model::units::DAY;
use sdtd_model::unix_time_seconds;
use sdtd_plan::SecurityAction;
use sdtd_security::ClusterSecrets;
use sdtd_testkit::fake_host::StepFaultKind;

use super::interruptions::{Checkpoint, Sample, set_fault_rules};
use crate::support::simulator::step_observer::FaultRule;
use crate::support::simulator::with_paused_time;
use crate::support::simulator::{RunResult, Simulator};

const HOSTS: [&str; 3] = ["a", "b", "c"];
const INVENTORY: &str = "\
cluster: usual
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services: { zookeeper: { servers: 3 }, kafka: { brokers: 3 } }
";
/// The description of a broker's certificate.
const CERTIFICATE_SPEC: &str = "/var/lib/sdtd/usual/units/kafka-broker/certificate.json";

/// Deploys a cluster with `security: on` or `off`.
async fn deploy_cluster(switch: &str) -> Simulator {
    let mut simulator = Simulator::new();
    for host in HOSTS {
        simulator.edit_host(host, |state| state.time = unix_time_seconds().cast_signed());
    }
    request_change(&mut simulator, switch, SecurityAction::FollowInventory);
    deploy(&mut simulator).await;
    simulator
}

fn request_change(simulator: &mut Simulator, switch: &str, action: SecurityAction) {
    simulator.inventory = format!("{INVENTORY}security: {switch}\n");
    simulator.security = Some(action);
}

async fn deploy(simulator: &mut Simulator) -> RunResult {
    let result = simulator.deploy_fast().await.unwrap();
    assert!(result.report.is_complete(), "{:?}", result.report);
    result
}

async fn refusal_code(simulator: &mut Simulator) -> ErrorCode {
    simulator.plan().await.err().unwrap().to_problems()[0].code
}

/// Returns the text of a file on each host that has it.
fn read_on_all_hosts(simulator: &Simulator, path: &str) -> Vec<String> {
    let world = simulator.world.lock().unwrap();
    let files = world.hosts.values().filter_map(|host| host.files.get(path));
    files.map(|file| file.text.clone()).collect()
}

/// Returns the security phases that the configuration files of all servers and brokers are in.
fn phases(simulator: &Simulator) -> BTreeSet<SecurityPhase> {
    let mut files = read_on_all_hosts(simulator, "/etc/kafka/server.properties");
    files.extend(read_on_all_hosts(simulator, "/etc/zookeeper/zoo.cfg"));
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
fn assert_compatible(simulator: &Simulator) {
    let phases: Vec<_> = phases(simulator).into_iter().collect();
    let (first, last) = (phases[0], phases[phases.len() - 1]);
    assert!(
        first.step_towards(last).is_none_or(|next| next == last),
        "{phases:?}"
    );

    let secrets = serde_json::to_value(&simulator.secrets).unwrap();
    for authority in secrets["authorities"].as_array().into_iter().flatten() {
        let [id, pem] = ["id", "pem"].map(|key| authority["certificate"][key].as_str().expect(key));
        if read_on_all_hosts(simulator, CERTIFICATE_SPEC)
            .iter()
            .any(|text| text.contains(id))
        {
            let trusted = read_on_all_hosts(simulator, "/etc/kafka/kafka-broker.trust.pem");
            assert!(trusted.iter().all(|text| text.contains(pem)), "{id}");
        }
    }
}

/// Kills the requested change at some steps, each time followed by `next`, which must end in the
/// phase `goal`.
async fn kill_at_steps(
    simulator: &mut Simulator,
    next: (&str, SecurityAction),
    goal: SecurityPhase,
) {
    let (before, inventory, action) = (
        Checkpoint::of(simulator),
        simulator.inventory.clone(),
        simulator.security,
    );
    let steps = deploy(simulator).await.done.len();

    for step in Sample(steps / 4, steps / 9).steps(steps) {
        before.restore(simulator);
        (simulator.inventory, simulator.security) = (inventory.clone(), action);
        set_fault_rules(
            simulator,
            vec![FaultRule::From(step, StepFaultKind::LostBefore)],
        );
        let killed = simulator.deploy_fast().await.unwrap();
        assert!(!killed.report.is_complete());
        assert_compatible(simulator);

        set_fault_rules(simulator, Vec::new());
        request_change(simulator, next.0, next.1);
        deploy(simulator).await;
        assert_eq!(phases(simulator), [goal].into(), "step {step}");
    }
}

#[test]
#[ignore = "slow"]
fn switching_on_and_off_is_finished_after_a_kill() {
    with_paused_time(async {
        let mut simulator = deploy_cluster("off").await;
        for (switch, action, goal) in [
            ("on", SecurityAction::FollowInventory, SecurityPhase::Moved),
            ("on", SecurityAction::FinalizePhase, SecurityPhase::Closed),
            ("off", SecurityAction::FollowInventory, SecurityPhase::Open),
            ("off", SecurityAction::FinalizePhase, SecurityPhase::Plain),
        ] {
            request_change(&mut simulator, switch, action);
            kill_at_steps(&mut simulator, (switch, action), goal).await;
        }
        assert!(read_on_all_hosts(&simulator, "/etc/kafka/kafka-broker.key.pem").is_empty());
    });
}

#[test]
fn finalizing_can_be_reverted_after_a_kill() {
    with_paused_time(async {
        let mut simulator = deploy_cluster("off").await;
        request_change(&mut simulator, "on", SecurityAction::FinalizePhase);
        assert_eq!(
            refusal_code(&mut simulator).await,
            ErrorCode::SecurityChangeRefused
        );

        request_change(&mut simulator, "on", SecurityAction::FollowInventory);
        deploy(&mut simulator).await;
        request_change(&mut simulator, "on", SecurityAction::FinalizePhase);
        kill_at_steps(
            &mut simulator,
            ("off", SecurityAction::FollowInventory),
            SecurityPhase::Open,
        )
        .await;
    });
}

#[test]
fn voters_are_listed_with_the_ports_of_the_completed_phase() {
    with_paused_time(async {
        let mut simulator = Simulator::new();
        for host in HOSTS {
            simulator.edit_host(host, |state| state.time = unix_time_seconds().cast_signed());
        }
        let inventory = INVENTORY.replace(
            "zookeeper: { servers: 3 }, kafka: {",
            "kafka: { mode: kraft,",
        );
        simulator.inventory = format!("{inventory}security: off\n");
        deploy(&mut simulator).await;
        simulator.inventory = format!("{inventory}security: on\n");

        for (action, ports) in [
            (SecurityAction::FollowInventory, &[9093, 9394][..]),
            (SecurityAction::FinalizePhase, &[9394]),
        ] {
            simulator.security = Some(action);
            let plan = simulator.plan().await.unwrap().plan;
            let mut waves = plan.waves.iter();
            let completion = waves.find(|wave| wave.title.ends_with("complete the phase"));
            let view = completion.unwrap().view.as_ref().unwrap();
            let voter = view.find_instance(&"kafka.controller@a".parse().unwrap());
            assert_eq!(
                voter.unwrap().ports.values().copied().collect::<Vec<_>>(),
                ports
            );
            deploy(&mut simulator).await;
        }
    });
}

#[test]
fn replacing_the_authority_is_finished_after_a_kill() {
    with_paused_time(async {
        let mut simulator = deploy_cluster("on").await;
        request_change(&mut simulator, "on", SecurityAction::TrustNewAuthority);
        deploy(&mut simulator).await;

        request_change(&mut simulator, "on", SecurityAction::FinalizeAuthority);
        kill_at_steps(
            &mut simulator,
            ("on", SecurityAction::FinalizeAuthority),
            SecurityPhase::Closed,
        )
        .await;

        let newest = &simulator.secrets.newest_authority().unwrap().pem;
        assert_eq!(
            read_on_all_hosts(&simulator, "/etc/kafka/kafka-broker.trust.pem"),
            [newest.as_str(); 3]
        );
    });
}

/// Makes the certificate of the broker on `a` older.
fn age_certificate(simulator: &Simulator, days: u64) {
    simulator.edit_host("a", |state| {
        let text = &mut state.files.get_mut(CERTIFICATE_SPEC).unwrap().text;
        let mut spec: CertificateSpec = serde_json::from_str(text).unwrap();
        spec.issued_at = unix_time_seconds() - days * DAY;
        *text = serde_json::to_string(&spec).unwrap() + "\n";
    });
}

#[test]
fn a_certificate_is_renewed_after_a_third_of_its_lifetime_and_no_key_is_shown() {
    with_paused_time(async {
        let mut simulator = deploy_cluster("on").await;
        for (days, expected) in [(600, 0), (610, 1)] {
            age_certificate(&simulator, days);
            let result = deploy(&mut simulator).await;
            let renewals = result.done.iter().filter(|step| step.contains("new key"));
            assert_eq!(renewals.count(), expected, "{days} days");
            simulator.event_log += &serde_json::to_string(&result.plan).unwrap();
        }
        assert!(!simulator.event_log.contains("PRIVATE KEY"));

        age_certificate(&simulator, 1830);
        assert_eq!(
            refusal_code(&mut simulator).await,
            ErrorCode::CertificateExpires
        );
    });
}

#[test]
fn a_damaged_key_is_replaced() {
    with_paused_time(async {
        let mut simulator = deploy_cluster("on").await;
        simulator.edit_host(HOSTS[1], |host| {
            let key = host.files.get_mut("/etc/kafka/kafka-broker.key.pem");
            key.unwrap().text.truncate(300);
        });
        let result = deploy(&mut simulator).await;
        let renewals = result.done.iter().filter(|step| step.contains("new key"));
        assert_eq!(renewals.count(), 1, "{:?}", result.done);
    });
}

#[test]
fn unsafe_changes_to_a_closed_cluster_are_refused() {
    with_paused_time(async {
        let mut simulator = deploy_cluster("on").await;
        INVENTORY.clone_into(&mut simulator.inventory);
        assert_eq!(
            refusal_code(&mut simulator).await,
            ErrorCode::SecurityChangeRefused
        );

        request_change(&mut simulator, "off", SecurityAction::FollowInventory);
        simulator.edit_host("c", |state| state.dead = true);
        assert_eq!(
            refusal_code(&mut simulator).await,
            ErrorCode::SecurityChangeRefused
        );
        simulator.edit_host("c", |state| state.dead = false);

        request_change(&mut simulator, "on", SecurityAction::TrustNewAuthority);
        simulator.secrets = ClusterSecrets::default();
        assert_eq!(
            refusal_code(&mut simulator).await,
            ErrorCode::AuthorityKeyMissing
        );

        for host in HOSTS {
            simulator.edit_host(host, |state| state.time -= 30 * DAY.cast_signed());
        }
        assert_eq!(refusal_code(&mut simulator).await, ErrorCode::ClockSkewed);
    });
}

#[test]
fn a_file_with_a_value_from_the_secrets_is_private() {
    with_paused_time(async {
        let mut simulator = deploy_cluster("off").await;
        simulator
            .secrets
            .variables
            .insert("TOKEN".to_owned(), "planted:token".to_owned());
        let keys = "brokers: 3, config: { metric.reporters: 'planted:token' }, env: { A: 'planted:token' }, jvm: ['-Da=planted:token']";
        simulator.inventory = simulator.inventory.replace("brokers: 3", keys);
        deploy(&mut simulator).await;
        simulator.edit_host("a", |state| {
            let files = state.files.values();
            let with_secret = files.filter(|file| file.text.contains("planted:token"));
            let modes: Vec<&str> = with_secret.map(|file| file.mode.as_str()).collect();
            assert!(modes.len() >= 3, "{modes:?}");
            assert!(modes.iter().all(|mode| *mode == "0600"), "{modes:?}");
        });
    });
}

#[test]
fn a_host_gets_no_certificate_for_the_names_of_others() {
    with_paused_time(async {
        let mut simulator = deploy_cluster("on").await;
        let read_spec = |text: &str| serde_json::from_str::<CertificateSpec>(text).unwrap();
        simulator.edit_host("a", |state| {
            let file = state.files.get_mut(CERTIFICATE_SPEC).unwrap();
            let mut spec = read_spec(&file.text);
            spec.names
                .extend(["10.0.0.2", "*.example.org", "10.0.0.9"].map(str::to_owned));
            spec.life += 1;
            file.text = serde_json::to_string(&spec).unwrap();
        });

        deploy(&mut simulator).await;
        simulator.edit_host("a", |state| {
            let names = read_spec(&state.files[CERTIFICATE_SPEC].text).names;
            assert!(names.contains("10.0.0.1") && !names.contains("10.0.0.9"));
            assert!(!names.contains("10.0.0.2") && !names.contains("*.example.org"));
        });
    });
}
