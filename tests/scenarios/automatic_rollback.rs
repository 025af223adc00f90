//! A service with `roll_back_on_failure` returns to its earlier files when its change fails.

use sdtd_catalog::Catalog;
use sdtd_run::apply::RollbackResult;
use sdtd_testkit::fake_host::StepFaultKind;

use crate::support::golden::project_path;
use crate::support::simulator::step_observer::FaultRule;
use crate::support::simulator::{Simulator, with_paused_time};

use super::interruptions::{Checkpoint, set_fault_rules};

const RING_INVENTORY: &str = "\
cluster: careful
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services: { ring: { nodes: 3 } }
";
const NEW_SETTING: &str = "beat.ms";

/// Returns a catalog in which the ring asks for an automatic rollback.
fn catalog_with_rollback() -> Catalog {
    let folder = tempfile::tempdir().unwrap();
    let ring = folder.path().join("ring");
    std::fs::create_dir(&ring).unwrap();
    for name in ["service.yaml", "config.txt", "ring.conf.j2", "ring.id.j2"] {
        let text = std::fs::read_to_string(project_path("tests/fixtures/services/ring").join(name));
        let text = text.unwrap().replace(
            "restart: { before",
            "restart: { roll_back_on_failure: true, before",
        );
        std::fs::write(ring.join(name), text).unwrap();
    }
    Catalog::load(&[ring]).unwrap()
}

/// Deploys a ring, and changes a setting in the inventory.
async fn prepare_change(catalog: Catalog) -> Simulator {
    let mut simulator = Simulator::new();
    simulator.catalog = catalog;
    RING_INVENTORY.clone_into(&mut simulator.inventory);
    simulator.deploy_fast().await.unwrap();

    let changed = format!("nodes: 3, config: {{ {NEW_SETTING}: 77 }}");
    simulator.inventory = RING_INVENTORY.replace("nodes: 3", &changed);
    simulator
}

fn count_changed_hosts(simulator: &Simulator) -> usize {
    let world = simulator.world.lock().unwrap();
    let files = world
        .hosts
        .values()
        .map(|host| &host.files["/etc/ring/ring.conf"]);
    files.filter(|file| file.text.contains("77")).count()
}

#[test]
fn a_change_is_rolled_back_and_converges_after_a_failure_of_any_step() {
    with_paused_time(async {
        let mut simulator = prepare_change(catalog_with_rollback()).await;
        let before = Checkpoint::of(&simulator);
        let steps = simulator.deploy_fast().await.unwrap().done.len();

        let mut rollbacks = 0;
        for at in 0..steps {
            before.restore(&simulator);
            set_fault_rules(&simulator, vec![FaultRule::At(at, StepFaultKind::Fails)]);
            let failed = simulator.deploy_fast().await.unwrap();
            assert!(!failed.report.is_complete(), "step {at}");
            match failed.rollback {
                Some(RollbackResult::Done(_)) => {
                    rollbacks += 1;
                    assert_eq!(count_changed_hosts(&simulator), 0, "step {at}");
                }
                Some(RollbackResult::NotNeeded) => {
                    assert_eq!(count_changed_hosts(&simulator), 0, "step {at}")
                }
                None => {}
                Some(other) => panic!("step {at}: {other:?}\n{:?}", failed.report),
            }

            set_fault_rules(&simulator, Vec::new());
            assert!(
                simulator.deploy_fast().await.unwrap().report.is_complete(),
                "step {at}"
            );
            assert_eq!(count_changed_hosts(&simulator), 3, "step {at}");
        }
        assert!(
            rollbacks >= 3,
            "each member's restart has failed once: {rollbacks}"
        );
    });
}

#[test]
fn a_change_converges_after_its_rollback_is_killed_at_any_step() {
    with_paused_time(async {
        let mut simulator = prepare_change(catalog_with_rollback()).await;
        let before = Checkpoint::of(&simulator);
        let whole = simulator.deploy_fast().await.unwrap().done;
        let last_restart = whole
            .iter()
            .rposition(|line| line.contains("restart"))
            .unwrap();
        let failure = FaultRule::At(last_restart, StepFaultKind::Fails);

        before.restore(&simulator);
        set_fault_rules(&simulator, vec![failure.clone()]);
        let rolled_back = simulator.deploy_fast().await.unwrap();
        assert!(matches!(
            rolled_back.rollback,
            Some(RollbackResult::Done(_))
        ));
        let steps = simulator.observer.lock().unwrap().steps_started;

        for at in last_restart + 1..steps {
            before.restore(&simulator);
            let killed = FaultRule::From(at, StepFaultKind::LostBefore);
            set_fault_rules(&simulator, vec![failure.clone(), killed]);
            simulator.deploy_fast().await.unwrap();

            set_fault_rules(&simulator, Vec::new());
            assert!(
                simulator.deploy_fast().await.unwrap().report.is_complete(),
                "step {at}"
            );
            assert_eq!(count_changed_hosts(&simulator), 3, "step {at}");
        }
    });
}

#[test]
fn a_failed_change_is_not_rolled_back_by_default() {
    with_paused_time(async {
        let mut simulator = prepare_change(crate::support::plans::catalog()).await;
        let failure = FaultRule::Like("restart".to_owned(), StepFaultKind::Fails);
        set_fault_rules(&simulator, vec![failure]);

        assert!(simulator.deploy_fast().await.unwrap().rollback.is_none());
        assert_eq!(count_changed_hosts(&simulator), 1);
    });
}
