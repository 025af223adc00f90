//! A host loses power at a step, or one of sdtd's files is damaged. The next deploy repairs it.

use sdtd_plan::status_notes;
use sdtd_run::observe::observe_reachable;
use sdtd_testkit::fake_host::{StepFaultKind, UnsyncedFiles};

use crate::support::simulator::commands::run_lifecycle_command;
use crate::support::simulator::step_observer::FaultRule;
use crate::support::simulator::{Simulator, with_paused_time};

use super::interruptions::{Checkpoint, Sample, set_fault_rules};

const ZOOKEEPER_INVENTORY: &str = "\
cluster: usual
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services:
  zookeeper: { servers: 3 }
  kafka: { brokers: 3 }
";
const KRAFT_INVENTORY: &str = "\
cluster: usual
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services:
  kafka: { mode: kraft, brokers: 3 }
";
const DAMAGES: [UnsyncedFiles; 3] = [
    UnsyncedFiles::Lost,
    UnsyncedFiles::Empty,
    UnsyncedFiles::Zeroed,
];

fn simulate(inventory: &str) -> Simulator {
    let mut simulator = Simulator::new();
    inventory.clone_into(&mut simulator.inventory);
    simulator
}

/// Lists the files of all hosts with their contents, except those that depend on the history of
/// runs, such as the ledger and the rollback state.
fn list_files(simulator: &Simulator) -> Vec<(String, String)> {
    let world = simulator.world.lock().unwrap();
    let mut files = Vec::new();
    for (name, host) in &world.hosts {
        for (path, file) in &host.files {
            if !["/ledger", "/previous", "/initialize"]
                .iter()
                .any(|end| path.ends_with(end))
            {
                files.push((format!("{name}:{path}"), file.text.clone()));
            }
        }
    }
    files
}

#[track_caller]
fn assert_same_files(actual: &[(String, String)], expected: &[(String, String)], context: &str) {
    let extra: Vec<_> = actual
        .iter()
        .filter(|file| !expected.contains(file))
        .collect();
    let missing: Vec<_> = expected
        .iter()
        .filter(|file| !actual.contains(file))
        .collect();
    assert!(
        extra.is_empty() && missing.is_empty(),
        "{context}: {extra:#?} for {missing:#?}"
    );
}

async fn deploy(simulator: &mut Simulator, context: &str) {
    let result = simulator.deploy_fast().await;
    let result = result.unwrap_or_else(|failure| panic!("{context}: {failure}"));
    assert!(
        result.report.is_complete(),
        "{context}: {:?}",
        result.report
    );
}

async fn assert_destroy_leaves_nothing(simulator: &mut Simulator, context: &str) {
    let output = run_lifecycle_command(simulator, &["destroy"]).await;
    let world = simulator.world.lock().unwrap();
    for (name, host) in &world.hosts {
        let paths = host
            .files
            .keys()
            .chain(host.dirs.keys())
            .chain(host.links.keys());
        let is_left = |path: &&String| path.contains("kafka") || path.contains("zookeeper");
        let left: Vec<_> = paths.chain(&host.users).filter(is_left).collect();
        assert!(left.is_empty(), "{context}: {name} has {left:?}\n{output}");
    }
}

/// Boots the dead hosts. Their enabled units start, and create their data, unless the power cut has
/// emptied their unit file or their configuration.
fn boot_dead_hosts(simulator: &Simulator) {
    let mut world = simulator.world.lock().unwrap();
    let starter = world.starter.clone().unwrap();
    for (name, host) in world.hosts.iter_mut().filter(|(_, host)| host.dead) {
        host.reboot();
        for (unit, fact) in &mut host.units {
            let main_file = match unit.as_str() {
                "zookeeper-server" => "/etc/zookeeper/zoo.cfg",
                "kafka-broker" => "/etc/kafka/server.properties",
                _ => continue,
            };
            let needed = [&format!("/etc/systemd/system/{unit}.service"), main_file];
            let mut files = needed.into_iter().filter_map(|path| host.files.get(path));
            fact.active &= files.all(|file| !file.text.trim_matches('\0').is_empty());
        }
        for (unit, _) in host.units.clone().iter().filter(|(_, unit)| unit.active) {
            starter(host, name, unit);
        }
    }
}

/// Cuts the power of the host of each sampled step of the next deploy.
async fn cut_at_steps(simulator: &mut Simulator, sample: Sample) {
    let before = Checkpoint::of(simulator);
    deploy(simulator, "without a cut").await;
    let (expected, steps) = (list_files(simulator), simulator.done.len());

    for (round, at) in sample.steps(steps).enumerate() {
        before.restore(simulator);
        let damage = DAMAGES[round % DAMAGES.len()];
        set_fault_rules(
            simulator,
            vec![FaultRule::At(at, StepFaultKind::PowerCut(damage))],
        );
        let result = simulator.deploy_fast().await.unwrap();
        assert!(!result.report.is_complete(), "step {at}");
        set_fault_rules(simulator, Vec::new());
        boot_dead_hosts(simulator);

        let context = format!("{damage:?} at step {at}, {:?}", result.done.get(at));
        deploy(simulator, &context).await;
        assert_same_files(&list_files(simulator), &expected, &context);
        assert_destroy_leaves_nothing(simulator, &context).await;
    }
}

#[test]
#[ignore = "slow"]
fn a_first_deploy_converges_after_a_power_cut_at_sampled_steps() {
    with_paused_time(async {
        cut_at_steps(&mut simulate(ZOOKEEPER_INVENTORY), Sample(7, 0)).await;
        cut_at_steps(&mut simulate(KRAFT_INVENTORY), Sample(7, 3)).await;
    });
}

#[test]
fn a_change_converges_after_a_power_cut_at_any_step() {
    with_paused_time(async {
        let mut simulator = simulate(ZOOKEEPER_INVENTORY);
        deploy(&mut simulator, "the first deploy").await;
        let changed = "brokers: 3, config: { num.partitions: 6 }";
        simulator.inventory = simulator.inventory.replace("brokers: 3", changed);
        cut_at_steps(&mut simulator, Sample(1, 0)).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_move_to_another_disk_converges_after_a_power_cut_at_sampled_steps() {
    with_paused_time(async {
        let mut simulator = super::interruptions::prepare_disk_change().await;
        cut_at_steps(&mut simulator, Sample(3, 0)).await;
    });
}

/// Returns the text of the notes on damaged files that `sdtd status` shows.
async fn report_damaged_files(simulator: &Simulator) -> String {
    let (session, _collected) = simulator.create_session();
    let observed = observe_reachable(&session).await;
    let notes = status_notes(session.plan_input(&observed)).damaged;
    notes.into_iter().map(|note| note.cause).collect()
}

#[test]
#[ignore = "slow"]
fn any_damaged_file_is_reported_and_repaired() {
    let damages: [fn(&str) -> String; 3] = [
        |_| String::new(),
        |text| text[..text.len() / 2].to_owned(),
        |text| "\0".repeat(text.len()),
    ];
    with_paused_time(async {
        let mut simulator = simulate(ZOOKEEPER_INVENTORY);
        deploy(&mut simulator, "the first deploy").await;
        assert_eq!(report_damaged_files(&simulator).await, "");
        let (deployed, expected) = (Checkpoint::of(&simulator), list_files(&simulator));

        let files = simulator.world.lock().unwrap().hosts["b"].files.clone();
        // Only sdtd's own files: the rest are markers, a service's data, or `/etc/profile`.
        let is_sdtds = |path: &str, text: &str| text.ends_with('\n') && path != "/etc/profile";
        let paths = files
            .iter()
            .filter(|(path, file)| is_sdtds(path, &file.text));
        for (index, (path, file)) in paths.enumerate() {
            let is_central = path.ends_with("/record.json") || path.ends_with("/ledger");
            for (kind, damage) in damages.iter().enumerate() {
                if !is_central && kind != index % damages.len() {
                    continue;
                }
                let context = format!("{path}, damage {kind}");
                let apply_damage = |simulator: &Simulator| {
                    deployed.restore(simulator);
                    simulator.edit_host("b", |host| {
                        host.files.get_mut(path).unwrap().text = damage(&file.text);
                    });
                };

                apply_damage(&simulator);
                let named = report_damaged_files(&simulator).await;
                assert!(
                    named.contains(&format!("b: {path} is")),
                    "{context}: {named}"
                );
                deploy(&mut simulator, &context).await;
                assert_same_files(&list_files(&simulator), &expected, &context);
                assert_eq!(report_damaged_files(&simulator).await, "", "{context}");
                assert_destroy_leaves_nothing(&mut simulator, &context).await;

                if is_central {
                    apply_damage(&simulator);
                    assert_destroy_leaves_nothing(&mut simulator, &context).await;
                }
            }
        }
    });
}

#[test]
fn no_data_are_deleted_while_a_unit_can_not_be_stopped() {
    with_paused_time(async {
        let mut simulator = simulate(KRAFT_INVENTORY);
        deploy(&mut simulator, "the first deploy").await;
        run_lifecycle_command(&mut simulator, &["stop"]).await;
        simulator.edit_host("b", |host| host.has_broken_systemd = true);

        let output = run_lifecycle_command(&mut simulator, &["destroy"]).await;
        assert!(output.contains("failed on b"), "{output}");
        let world = simulator.world.lock().unwrap();
        assert!(world.hosts["b"].dirs.contains_key("/var/lib/kafka/broker"));
    });
}
