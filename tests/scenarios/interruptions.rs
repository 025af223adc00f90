//! A run that is interrupted at any step converges when it is repeated: it reaches the same state
//! as an uninterrupted run, and the simulator's invariants hold throughout.
//!
//! A test named `…_sampled_steps` interrupts every nth step, and every step with `./test --full`.
//! Each of them makes dozens of runs, so a plain `./test` only interrupts a change of settings.

use std::collections::BTreeMap;

use sdtd_model::id::HostName;
use sdtd_testkit::fake_host::{FakeHostState, StepFaultKind};

use crate::support::harness::is_exhaustive;
use crate::support::simulator::Simulator;
use crate::support::simulator::commands::make_folder;
use crate::support::simulator::invariants::ClusterSnapshot;
use crate::support::simulator::services::SimulatedServices;
use crate::support::simulator::step_observer::FaultRule;
use crate::support::simulator::with_paused_time;

/// The most common kind of cluster.
const ZOOKEEPER_INVENTORY: &str = "\
cluster: usual
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services:
  zookeeper: { servers: 3 }
  kafka: { brokers: 3 }
";

/// A cluster that formats its disks with a cluster id that was recorded earlier.
const KRAFT_INVENTORY: &str = "\
cluster: formatted
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services:
  kafka: { mode: kraft, brokers: 3 }
";

/// Test services that use every feature: one-time steps, reloads, a quorum and their own package.
const TEST_SERVICES: &str = "\
cluster: odd
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services:
  ring: { nodes: 3 }
  vault: { shards: [b, c], doors: 1 }
  lamp: { on: [a, c] }
";

/// How a run is interrupted at a step.
#[derive(Debug, Clone, Copy)]
pub enum Interruption {
    /// The step fails, or the connection to its host is lost.
    StepFault(StepFaultKind),
    /// sdtd is killed, so no later step runs.
    Killed,
}

/// A saved state of the simulated cluster, to which a test can return.
pub struct Checkpoint {
    hosts: BTreeMap<HostName, FakeHostState>,
    services: SimulatedServices,
}

impl Checkpoint {
    pub fn of(simulator: &Simulator) -> Self {
        let hosts = simulator.world.lock().unwrap().hosts.clone();
        let services = simulator.services.lock().unwrap().clone();
        Self { hosts, services }
    }

    pub fn restore(&self, simulator: &Simulator) {
        let mut world = simulator.world.lock().unwrap();
        world.hosts.clone_from(&self.hosts);
        world.done.clear();
        simulator
            .services
            .lock()
            .unwrap()
            .clone_from(&self.services);
    }
}

fn snapshot(simulator: &Simulator) -> ClusterSnapshot {
    ClusterSnapshot::of(&simulator.world.lock().unwrap())
}

pub fn set_fault_rules(simulator: &Simulator, rules: Vec<FaultRule>) {
    simulator.observer.lock().unwrap().rules = rules;
}

/// `Sample(n, first)` selects every nth step, starting at `first`.
#[derive(Debug, Clone, Copy)]
pub struct Sample(pub usize, pub usize);

const EVERY_STEP: Sample = Sample(1, 0);

impl Sample {
    pub fn steps(self, of: usize) -> impl Iterator<Item = usize> {
        let full = is_exhaustive();
        let Self(stride, first) = if full { EVERY_STEP } else { self };
        (first..of).step_by(stride)
    }
}

/// Interrupts the next deploy at each sampled step, and asserts that a retry converges. Returns the
/// deploy's number of steps.
pub async fn interrupt_at_steps(
    simulator: &mut Simulator,
    fault: Interruption,
    sample: Sample,
) -> usize {
    let before = Checkpoint::of(simulator);
    let uninterrupted = simulator.deploy_fast().await.unwrap();
    assert!(
        uninterrupted.report.is_complete(),
        "{:?}",
        uninterrupted.report
    );
    let (end, steps) = (snapshot(simulator), uninterrupted.done.len());

    for at in sample.steps(steps) {
        before.restore(simulator);
        let rule = match fault {
            Interruption::StepFault(kind) => FaultRule::At(at, kind),
            Interruption::Killed => FaultRule::From(at, StepFaultKind::LostBefore),
        };
        set_fault_rules(simulator, vec![rule]);
        let result = simulator.deploy_fast().await.unwrap();
        assert!(
            !result.report.is_complete(),
            "step {at} was interrupted, but the run succeeded"
        );
        assert!(
            !result.report.failed.is_empty(),
            "step {at}: no host is named"
        );

        set_fault_rules(simulator, Vec::new());
        let again = simulator.deploy_fast().await.unwrap();
        let context = format!(
            "{fault:?} at step {at} of {steps}, after {:?}",
            result.done.last()
        );
        assert!(again.report.is_complete(), "{context}: {:?}", again.report);
        assert_eq!(snapshot(simulator), end, "{context}");
    }
    steps
}

fn interrupt_first_deploy(inventory: &str, fault: Interruption, sample: Sample) {
    let mut simulator = Simulator::new();
    inventory.clone_into(&mut simulator.inventory);
    let steps = with_paused_time(interrupt_at_steps(&mut simulator, fault, sample));
    assert!(steps > 60, "{steps}");
}

/// Interrupts a configuration change that restarts all members of two roles.
fn interrupt_config_change(fault: Interruption) {
    let mut simulator = Simulator::new();
    ZOOKEEPER_INVENTORY.clone_into(&mut simulator.inventory);
    with_paused_time(async {
        let first = simulator.deploy_fast().await.unwrap();
        assert!(first.report.is_complete());

        let server = ("servers: 3", "servers: 3, config: { maxClientCnxns: 90 }");
        let broker = ("brokers: 3", "brokers: 3, config: { num.partitions: 6 }");
        for (old, new) in [server, broker] {
            simulator.inventory = simulator.inventory.replace(old, new);
        }
        assert_eq!(
            interrupt_at_steps(&mut simulator, fault, EVERY_STEP).await,
            21
        );
    });
}

/// Interrupts the migration to KRaft, or its rollback.
fn interrupt_migration(rolls_back: bool, fault: Interruption, sample: Sample) {
    let mut simulator = Simulator::new();
    let to_kraft = ("brokers: 3", "mode: kraft, brokers: 3");
    ZOOKEEPER_INVENTORY.clone_into(&mut simulator.inventory);
    with_paused_time(async {
        assert!(simulator.deploy_fast().await.unwrap().report.is_complete());

        simulator.inventory = simulator.inventory.replace(to_kraft.0, to_kraft.1);
        if rolls_back {
            assert!(simulator.deploy_fast().await.unwrap().report.is_complete());
            ZOOKEEPER_INVENTORY.clone_into(&mut simulator.inventory);
        }
        let steps = interrupt_at_steps(&mut simulator, fault, sample).await;
        assert!(steps > 50, "{steps}");
    });
}

#[test]
#[ignore = "slow"]
fn a_migration_converges_after_the_run_is_killed_at_sampled_steps() {
    interrupt_migration(false, Interruption::Killed, Sample(4, 0));
}

#[test]
#[ignore = "slow"]
fn a_migration_converges_after_failures_of_sampled_steps() {
    interrupt_migration(
        false,
        Interruption::StepFault(StepFaultKind::Fails),
        Sample(6, 1),
    );
}

#[test]
#[ignore = "slow"]
fn a_migration_rollback_converges_after_the_run_is_killed_at_sampled_steps() {
    interrupt_migration(true, Interruption::Killed, Sample(4, 1));
}

#[test]
#[ignore = "slow"]
fn a_migration_rollback_converges_after_a_link_is_lost_after_sampled_steps() {
    interrupt_migration(
        true,
        Interruption::StepFault(StepFaultKind::LostAfter),
        Sample(6, 0),
    );
}

#[test]
#[ignore = "slow"]
fn a_first_deploy_converges_after_failures_of_sampled_steps() {
    interrupt_first_deploy(
        TEST_SERVICES,
        Interruption::StepFault(StepFaultKind::Fails),
        Sample(6, 0),
    );
}

#[test]
#[ignore = "slow"]
fn a_first_deploy_converges_after_a_link_is_lost_before_sampled_steps() {
    interrupt_first_deploy(
        TEST_SERVICES,
        Interruption::StepFault(StepFaultKind::LostBefore),
        Sample(6, 1),
    );
}

#[test]
#[ignore = "slow"]
fn a_first_deploy_converges_after_a_link_is_lost_after_sampled_steps() {
    interrupt_first_deploy(
        TEST_SERVICES,
        Interruption::StepFault(StepFaultKind::LostAfter),
        Sample(4, 0),
    );
}

#[test]
#[ignore = "slow"]
fn a_first_deploy_converges_after_the_run_is_killed_at_sampled_steps() {
    interrupt_first_deploy(TEST_SERVICES, Interruption::Killed, Sample(2, 1));
}

#[test]
#[ignore = "slow"]
fn a_first_deploy_of_kafka_converges_after_the_run_is_killed_at_sampled_steps() {
    interrupt_first_deploy(ZOOKEEPER_INVENTORY, Interruption::Killed, Sample(6, 2));
}

#[test]
#[ignore = "slow"]
fn a_first_deploy_that_formats_disks_converges_after_the_run_is_killed_at_sampled_steps() {
    interrupt_first_deploy(KRAFT_INVENTORY, Interruption::Killed, Sample(6, 1));
}

#[test]
#[ignore = "slow"]
fn a_change_converges_after_a_failure_of_any_step() {
    interrupt_config_change(Interruption::StepFault(StepFaultKind::Fails));
}

#[test]
#[ignore = "slow"]
fn a_change_converges_after_a_link_is_lost_before_any_step() {
    interrupt_config_change(Interruption::StepFault(StepFaultKind::LostBefore));
}

#[test]
#[ignore = "slow"]
fn a_change_converges_after_a_link_is_lost_after_any_step() {
    interrupt_config_change(Interruption::StepFault(StepFaultKind::LostAfter));
}

#[test]
fn a_change_converges_after_the_run_is_killed_at_any_step() {
    interrupt_config_change(Interruption::Killed);
}

/// A static quorum, whose members list each other in their configuration.
const STATIC_QUORUM_INVENTORY: &str = "\
cluster: listed
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3, d: 10.0.0.4, e: 10.0.0.5 }
services:
  zookeeper: { servers: [a] }
";

fn interrupt_ensemble_resize(from: &str, to: &str, fault: Interruption, sample: Sample) {
    let text = |hosts: &str| STATIC_QUORUM_INVENTORY.replace("[a]", hosts);
    interrupt_resize((text(from), text(to)), fault, sample, 30);
}

/// Interrupts a change of the number of brokers.
fn interrupt_broker_resize(from: &str, to: &str, fault: Interruption, sample: Sample) {
    let text = |n: &str| ZOOKEEPER_INVENTORY.replace("brokers: 3", &format!("brokers: {n}"));
    interrupt_resize((text(from), text(to)), fault, sample, 20);
}

/// Interrupts the change from one inventory to another, which must take more than `min_steps`
/// steps.
fn interrupt_resize(
    (from, to): (String, String),
    fault: Interruption,
    sample: Sample,
    min_steps: usize,
) {
    let mut simulator = Simulator::new();
    simulator.inventory = from;
    with_paused_time(async {
        let first = simulator.deploy_fast().await.unwrap();
        assert!(first.report.is_complete());
        simulator.inventory = to;
        assert!(interrupt_at_steps(&mut simulator, fault, sample).await > min_steps);
    });
}

#[test]
#[ignore = "slow"]
fn replica_moves_converge_after_the_run_is_killed_at_sampled_steps() {
    interrupt_broker_resize("1", "3", Interruption::Killed, Sample(6, 1));
    interrupt_broker_resize("3", "1", Interruption::Killed, Sample(6, 2));
    interrupt_broker_resize(
        "3",
        "2",
        Interruption::StepFault(StepFaultKind::LostAfter),
        Sample(8, 0),
    );
}

#[test]
#[ignore = "slow"]
fn growth_converges_after_the_run_is_killed_at_sampled_steps() {
    interrupt_ensemble_resize("[a]", "[a, b, c]", Interruption::Killed, Sample(6, 0));
    interrupt_ensemble_resize(
        "[a, b, c]",
        "[a, b, c, d, e]",
        Interruption::Killed,
        Sample(16, 1),
    );
}

#[test]
#[ignore = "slow"]
fn growth_converges_after_failures_of_sampled_steps() {
    interrupt_ensemble_resize(
        "[a]",
        "[a, b, c]",
        Interruption::StepFault(StepFaultKind::Fails),
        Sample(6, 2),
    );
}

#[test]
#[ignore = "slow"]
fn shrinking_converges_after_the_run_is_killed_at_sampled_steps() {
    interrupt_ensemble_resize("[a, b, c]", "[a]", Interruption::Killed, Sample(6, 1));
    interrupt_ensemble_resize(
        "[a, b, c, d, e]",
        "[a, b, c]",
        Interruption::Killed,
        Sample(16, 3),
    );
}

#[test]
#[ignore = "slow"]
fn shrinking_converges_after_a_link_is_lost_after_sampled_steps() {
    interrupt_ensemble_resize(
        "[a, b, c]",
        "[a]",
        Interruption::StepFault(StepFaultKind::LostAfter),
        Sample(6, 0),
    );
}

/// A dynamic quorum, whose service maintains the list of voters.
const DYNAMIC_QUORUM_INVENTORY: &str = "\
cluster: voting
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3, d: 10.0.0.4, e: 10.0.0.5 }
services:
  kafka: { mode: kraft, controllers: [a], brokers: [a, b] }
";

fn interrupt_voter_change(from: &str, to: &str, fault: Interruption, sample: Sample) {
    let text = |hosts: &str| {
        DYNAMIC_QUORUM_INVENTORY.replace("controllers: [a]", &format!("controllers: {hosts}"))
    };
    interrupt_resize((text(from), text(to)), fault, sample, 12);
}

#[test]
#[ignore = "slow"]
fn voters_join_one_by_one_after_the_run_is_killed_at_sampled_steps() {
    interrupt_voter_change("[a]", "[a, b, c]", Interruption::Killed, Sample(4, 0));
    interrupt_voter_change(
        "[a, b, c]",
        "[a, b, c, d, e]",
        Interruption::Killed,
        Sample(8, 1),
    );
    interrupt_voter_change(
        "[a]",
        "[a, b, c]",
        Interruption::StepFault(StepFaultKind::LostAfter),
        Sample(4, 1),
    );
}

#[test]
#[ignore = "slow"]
fn voters_leave_one_by_one_after_the_run_is_killed_at_sampled_steps() {
    interrupt_voter_change(
        "[a, b, c, d, e]",
        "[a, b, c]",
        Interruption::Killed,
        Sample(6, 0),
    );
    interrupt_voter_change("[a, b, c]", "[b]", Interruption::Killed, Sample(4, 1));
    interrupt_voter_change(
        "[a, b, c]",
        "[c]",
        Interruption::StepFault(StepFaultKind::Fails),
        Sample(6, 0),
    );
}

#[test]
#[ignore = "slow"]
fn voters_are_all_replaced_after_the_run_is_killed_at_sampled_steps() {
    interrupt_voter_change("[a, b, c]", "[c, d, e]", Interruption::Killed, Sample(8, 2));
    interrupt_voter_change(
        "[a]",
        "[e]",
        Interruption::StepFault(StepFaultKind::LostBefore),
        Sample(6, 1),
    );
}

/// Brokers of an older version. An upgrade pins their protocol version until it is finalized.
const OLD_VERSION_INVENTORY: &str = "\
cluster: older
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services:
  zookeeper: { version: 3.6.2, servers: 3 }
  kafka: { version: 2.7.0, brokers: 3 }
";
const PINNED_PROTOCOL: &str = "inter.broker.protocol.version=2.7";

/// Asserts that the protocol version is pinned as long as any broker has the old version.
fn assert_protocols_compatible(simulator: &Simulator) {
    let world = simulator.world.lock().unwrap();
    let text = |state: &FakeHostState, path: &str| state.files[path].text.clone();
    let (old, new): (Vec<_>, Vec<_>) = world.hosts.values().partition(|state| {
        text(state, "/etc/systemd/system/kafka-broker.service").contains("kafka-2.7.0")
    });
    let is_pinned = |state: &&FakeHostState| {
        text(state, "/etc/kafka/server.properties").contains(PINNED_PROTOCOL)
    };
    assert!(old.is_empty() || new.iter().all(is_pinned));
}

/// Returns a cluster that is ready to deploy the last of `versions`, or to finalize it.
fn prepare_upgrade(versions: &[&str], finalize: bool) -> Simulator {
    let mut simulator = Simulator::new();
    OLD_VERSION_INVENTORY.clone_into(&mut simulator.inventory);
    with_paused_time(async {
        assert!(simulator.deploy_fast().await.unwrap().report.is_complete());
        for (n, version) in versions.iter().enumerate() {
            simulator.inventory = OLD_VERSION_INVENTORY.replace("2.7.0", version);
            if n + 1 < versions.len() || finalize {
                assert!(simulator.deploy_fast().await.unwrap().report.is_complete());
            }
        }
    });
    if finalize {
        simulator.finalize = Some("kafka".parse().unwrap());
    }
    simulator
}

fn interrupt_upgrade(versions: &[&str], finalize: bool, fault: Interruption, sample: Sample) {
    let mut simulator = prepare_upgrade(versions, finalize);
    assert!(with_paused_time(interrupt_at_steps(&mut simulator, fault, sample)) > 6);
}

#[test]
#[ignore = "slow"]
fn an_upgrade_converges_after_the_run_is_killed_at_sampled_steps() {
    interrupt_upgrade(&["3.9.1"], false, Interruption::Killed, Sample(4, 0));
    interrupt_upgrade(
        &["3.9.1"],
        false,
        Interruption::StepFault(StepFaultKind::LostAfter),
        Sample(8, 1),
    );
}

#[test]
#[ignore = "slow"]
fn a_downgrade_converges_after_the_run_is_killed_at_sampled_steps() {
    interrupt_upgrade(
        &["3.9.1", "2.7.0"],
        false,
        Interruption::Killed,
        Sample(6, 0),
    );
}

#[test]
#[ignore = "slow"]
fn finalizing_converges_after_the_run_is_killed_at_sampled_steps() {
    interrupt_upgrade(&["3.9.1"], true, Interruption::Killed, Sample(2, 0));
    interrupt_upgrade(
        &["3.9.1"],
        true,
        Interruption::StepFault(StepFaultKind::Fails),
        Sample(6, 1),
    );
}

/// The next run can roll the upgrade back, wherever it was killed.
#[test]
#[ignore = "slow"]
fn an_upgrade_that_is_killed_at_sampled_steps_can_be_rolled_back() {
    let mut simulator = prepare_upgrade(&["3.9.1"], false);
    with_paused_time(async {
        let before = Checkpoint::of(&simulator);
        let steps = simulator.deploy_fast().await.unwrap().done.len();
        for at in Sample(6, 1).steps(steps) {
            before.restore(&simulator);
            simulator.inventory = OLD_VERSION_INVENTORY.replace("2.7.0", "3.9.1");
            set_fault_rules(
                &simulator,
                vec![FaultRule::From(at, StepFaultKind::LostBefore)],
            );
            let result = simulator.deploy_fast().await.unwrap();
            assert!(!result.report.is_complete(), "step {at}");
            assert_protocols_compatible(&simulator);

            set_fault_rules(&simulator, Vec::new());
            OLD_VERSION_INVENTORY.clone_into(&mut simulator.inventory);
            let back = simulator.deploy_fast().await.unwrap();
            assert!(back.report.is_complete(), "step {at}: {:?}", back.report);
            assert_protocols_compatible(&simulator);
        }
    });
}

/// A finalization that only one host has recorded has not begun. The same command resumes it.
#[test]
fn a_finalization_that_reached_one_host_is_resumed() {
    let mut simulator = prepare_upgrade(&["3.9.1"], true);
    let after_first_record = Sample(1000, 1);
    with_paused_time(interrupt_at_steps(
        &mut simulator,
        Interruption::Killed,
        after_first_record,
    ));
}

/// Once most hosts have recorded a finalization, an ordinary deploy completes it, and a downgrade
/// is refused.
#[test]
fn a_killed_finalization_is_completed_by_the_next_run_and_never_undone() {
    let mut simulator = prepare_upgrade(&["3.9.1"], true);
    with_paused_time(async {
        let before = Checkpoint::of(&simulator);
        let finalize = std::mem::take(&mut simulator.finalize);
        for at in 2..8 {
            before.restore(&simulator);
            simulator.finalize.clone_from(&finalize);
            simulator.inventory = OLD_VERSION_INVENTORY.replace("2.7.0", "3.9.1");
            set_fault_rules(
                &simulator,
                vec![FaultRule::From(at, StepFaultKind::LostBefore)],
            );
            let result = simulator.deploy_fast().await.unwrap();
            assert!(!result.report.is_complete(), "step {at}");

            set_fault_rules(&simulator, Vec::new());
            simulator.finalize = None;
            OLD_VERSION_INVENTORY.clone_into(&mut simulator.inventory);
            let back = simulator.deploy_fast().await;
            assert!(back.is_err(), "step {at}: the downgrade was accepted");

            simulator.inventory = OLD_VERSION_INVENTORY.replace("2.7.0", "3.9.1");
            let again = simulator.deploy_fast().await.unwrap();
            assert!(again.report.is_complete(), "step {at}: {:?}", again.report);
            let world = simulator.world.lock().unwrap();
            let text =
                |state: &FakeHostState| state.files["/etc/kafka/server.properties"].text.clone();
            assert!(
                !world
                    .hosts
                    .values()
                    .any(|state| text(state).contains(PINNED_PROTOCOL))
            );
        }
    });
}

/// Interrupts the restoration of a host that came back empty.
fn interrupt_host_restore(inventory: &str, fault: Interruption, sample: Sample) {
    let mut simulator = Simulator::new();
    inventory.clone_into(&mut simulator.inventory);
    with_paused_time(async {
        let first = simulator.deploy_fast().await.unwrap();
        assert!(first.report.is_complete());

        simulator.edit_host("b", |state| {
            *state = FakeHostState {
                memory_mb: state.memory_mb,
                time: state.time,
                ..FakeHostState::default()
            };
        });
        simulator.replace = Some("b".parse().unwrap());
        assert!(interrupt_at_steps(&mut simulator, fault, sample).await > 30);
    });
}

#[test]
#[ignore = "slow"]
fn a_restored_host_converges_after_the_run_is_killed_at_sampled_steps() {
    interrupt_host_restore(ZOOKEEPER_INVENTORY, Interruption::Killed, Sample(3, 0));
    interrupt_host_restore(KRAFT_INVENTORY, Interruption::Killed, Sample(3, 2));
}

#[test]
#[ignore = "slow"]
fn a_restored_host_converges_after_failures_of_sampled_steps() {
    interrupt_host_restore(
        ZOOKEEPER_INVENTORY,
        Interruption::StepFault(StepFaultKind::Fails),
        Sample(6, 0),
    );
    interrupt_host_restore(
        KRAFT_INVENTORY,
        Interruption::StepFault(StepFaultKind::LostAfter),
        Sample(6, 1),
    );
}

/// A rolling reboot is killed at each of its steps, and the same command completes it.
#[test]
#[ignore = "slow"]
fn maintenance_converges_after_the_run_is_killed_at_any_step() {
    let mut simulator = Simulator::new();
    ZOOKEEPER_INVENTORY.clone_into(&mut simulator.inventory);
    with_paused_time(async {
        let first = simulator.deploy_fast().await.unwrap();
        assert!(first.report.is_complete());

        let before = Checkpoint::of(&simulator);
        let hosts = ["a", "b", "c"];
        simulator.maintain(&hosts, "reboot").await.unwrap();
        let steps = simulator.done.len();
        assert!(steps >= 12, "{:?}", simulator.done);

        for at in 0..steps {
            before.restore(&simulator);
            set_fault_rules(
                &simulator,
                vec![FaultRule::From(at, StepFaultKind::LostBefore)],
            );
            assert!(
                simulator.maintain(&hosts, "reboot").await.is_err(),
                "step {at}"
            );

            set_fault_rules(&simulator, Vec::new());
            simulator.maintain(&hosts, "reboot").await.unwrap();
        }
    });
}

/// Deploys a cluster, and edits its inventory so that Kafka's and ZooKeeper's data move to a disk.
pub async fn prepare_disk_change() -> Simulator {
    let mut simulator = Simulator::new();
    ZOOKEEPER_INVENTORY.clone_into(&mut simulator.inventory);
    assert!(simulator.deploy_fast().await.unwrap().report.is_complete());
    for host in ["a", "b", "c"] {
        simulator.edit_host(host, |state| {
            make_folder(state, "/mnt/ssd");
            state.data_disks.insert("/mnt/ssd".to_owned(), 9000);
        });
    }
    simulator.inventory = simulator
        .inventory
        .replace("servers: 3", "servers: 3, data: /mnt/ssd/zookeeper")
        .replace("brokers: 3", "brokers: 3, data: /mnt/ssd/kafka");
    simulator
}

#[test]
#[ignore = "slow"]
fn a_move_to_another_disk_converges_after_the_run_is_killed_at_sampled_steps() {
    with_paused_time(async {
        let mut simulator = prepare_disk_change().await;
        let steps = interrupt_at_steps(&mut simulator, Interruption::Killed, Sample(2, 0)).await;
        assert!(steps > 50, "{steps}");
    });
}
