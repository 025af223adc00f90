//! Changes on simulated hosts between planning and applying are detected.

use sdtd_model::id::{JobName, ServiceName};
use sdtd_plan::{InstanceSelection, PlanInput, plan_job_action};
use sdtd_plan_model::{JobAction, JobState, JobStatus, JobsByEngine, ObservedJob};
use sdtd_run::RunError;
use sdtd_run::apply::Answer;
use sdtd_run::prepare::{Request, RequestedAction};
use sdtd_testkit::fake_host::FakeCluster;
use std::collections::BTreeMap;

use crate::support::plans::{catalog, cluster};
use crate::support::simulator::Simulator;
use crate::support::simulator::operator::SimulatedOperator;
use crate::support::simulator::with_paused_time;

const RING_INVENTORY: &str = "\
cluster: read
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services: { ring: { nodes: 3 } }
";

fn ring_simulator() -> Simulator {
    let mut simulator = Simulator::new();
    RING_INVENTORY.clone_into(&mut simulator.inventory);
    simulator
}

/// Returns an operator who agrees to everything, and changes the hosts during the first prompt.
fn operator_who_changes(
    simulator: &Simulator,
    change: impl FnOnce(&mut FakeCluster) + 'static,
) -> SimulatedOperator {
    let mut change = Some(change);
    let mut operator = simulator.create_operator();
    operator.reply = Box::new(move |world| {
        if let Some(change) = change.take() {
            change(world);
        }
        Answer::Yes
    });
    operator
}

fn edit_configuration(world: &mut FakeCluster, host: &str) {
    let host = world.hosts.get_mut(host).unwrap();
    host.files
        .get_mut("/etc/ring/ring.conf")
        .unwrap()
        .text
        .push('#');
}

#[test]
fn a_plan_stays_valid_while_its_basis_is_unchanged() {
    let mut simulator = ring_simulator();
    let mut operator = operator_who_changes(&simulator, |world| {
        let host = world.hosts.get_mut("b").unwrap();
        host.time += 3600;
        host.memory_mb -= 1;
    });

    let result = with_paused_time(simulator.run_request(&Request::default(), &mut operator));

    assert!(result.unwrap().report.is_complete());
    assert_eq!(operator.shown.len(), 1);
}

#[test]
fn a_plan_is_replaced_and_shown_again_once_a_host_has_changed() {
    let mut simulator = ring_simulator();
    with_paused_time(async {
        simulator.deploy().await.unwrap();
        edit_configuration(&mut simulator.world.lock().unwrap(), "a");
        let mut operator = operator_who_changes(&simulator, |world| edit_configuration(world, "c"));

        simulator
            .run_request(&Request::default(), &mut operator)
            .await
            .unwrap();

        let [first, second] = &operator.shown[..] else {
            panic!("{} plans were shown", operator.shown.len());
        };
        assert!(second.step_count() > first.step_count());
        assert!(
            simulator
                .event_log
                .contains("since the plan was made: c: /etc/ring/ring.conf")
        );
        simulator.assert_converged().await;
    });
}

#[test]
fn a_run_gives_up_on_hosts_that_keep_changing() {
    let mut simulator = ring_simulator();
    with_paused_time(async {
        simulator.deploy().await.unwrap();
        edit_configuration(&mut simulator.world.lock().unwrap(), "a");
        let mut operator = simulator.create_operator();
        operator.reply = Box::new(|world| {
            edit_configuration(world, "c");
            Answer::Yes
        });

        let refused = simulator
            .run_request(&Request::default(), &mut operator)
            .await;

        assert!(matches!(refused.err().unwrap(), RunError::Refused(_)));
        assert_eq!(operator.shown.len(), 4);
    });
}

#[test]
fn an_outdated_plan_that_cannot_be_replanned_is_refused() {
    let mut simulator = ring_simulator();
    with_paused_time(async {
        simulator.deploy().await.unwrap();
        let request = RequestedAction::Stop(InstanceSelection::default()).into();
        let mut operator = operator_who_changes(&simulator, |world| edit_configuration(world, "c"));

        let refused = simulator
            .run_request(&request, &mut operator)
            .await
            .err()
            .unwrap();

        assert!(matches!(refused, RunError::Refused(_)));
        let text = refused.to_string();
        assert!(
            text.contains("the hosts have changed since the plan was shown"),
            "{text}"
        );
        assert!(text.contains("c: /etc/ring/ring.conf"), "{text}");
    });
}

#[test]
fn a_saved_plan_is_outdated_once_a_job_has_ended() {
    let (catalog, facts) = (catalog(), BTreeMap::new());
    let cluster = cluster(RING_INVENTORY, &catalog);
    let engine: ServiceName = "ring".parse().unwrap();
    let name: JobName = "count".parse().unwrap();
    let definition = serde_json::json!({ "kind": "sql", "sha256": "", "args": [], "parallelism": 1, "config": {} });
    let record =
        serde_json::json!({ "run": { "id": "1", "definition": definition }, "phase": "accepted" });

    let states = [JobState::Starting, JobState::Running, JobState::Stopped];
    let [starting, running, stopped] = states.map(|state| {
        let job = ObservedJob {
            record: serde_json::from_value(record.clone()).unwrap(),
            status: JobStatus {
                state,
                ..JobStatus::default()
            },
        };
        let jobs = JobsByEngine::from([(engine.clone(), Ok([(name.clone(), job)].into()))]);
        let input = PlanInput {
            jobs: &jobs,
            ..PlanInput::of_new_hosts(&cluster, &catalog, &facts)
        };
        plan_job_action(input, &engine, &name, JobAction::Stop).basis
    });

    assert_eq!(starting, running);
    assert_ne!(running, stopped);
}
