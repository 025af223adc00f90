//! Changes on simulated hosts between planning and applying are detected.

use sdtd_model::error::FailureKind;
use sdtd_model::id::{JobName, ServiceName};
use sdtd_plan::PlanInput;
use sdtd_plan::job_planner::plan_job_action;
use sdtd_plan::start_stop::InstanceSelection;
use sdtd_plan_model::job_model::{JobAction, JobState, JobStatus, JobsByEngine, ObservedJob};
use sdtd_run::session::{PackagePolicy, RecheckedPlan, RequestedAction};
use std::collections::BTreeMap;

use crate::support::plans::{catalog, cluster};
use crate::support::simulator::Simulator;
use crate::support::simulator::with_paused_time;

const RING: &str = "\
cluster: read
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services: { ring: { nodes: 3 } }
";

fn ring_simulator() -> Simulator {
    let mut simulator = Simulator::new();
    RING.clone_into(&mut simulator.inventory);
    simulator
}

#[test]
fn a_plan_stays_valid_while_its_basis_is_unchanged() {
    let mut simulator = ring_simulator();
    with_paused_time(async {
        let planned = simulator.plan().await.unwrap();
        let waves = planned.plan.waves.clone();
        simulator.edit_host("b", |host| {
            host.time += 3600;
            host.memory_mb -= 1;
        });

        let (mut session, _collected) = simulator.create_session();
        match session.recheck_plan(planned).await {
            Ok(RecheckedPlan::Valid(planned)) => assert_eq!(planned.plan.waves, waves),
            _ => panic!("the plan should still be valid"),
        }
    });
}

#[test]
fn a_plan_is_replaced_once_a_host_has_changed() {
    let mut simulator = ring_simulator();
    with_paused_time(async {
        let planned = simulator.plan().await.unwrap();
        // Somebody else has deployed the same inventory meanwhile.
        simulator.deploy().await.unwrap();

        let (mut session, _collected) = simulator.create_session();
        match session.recheck_plan(planned).await {
            Ok(RecheckedPlan::Replaced { by, changes }) => {
                assert!(by.plan.is_empty());
                assert_eq!(changes.len(), 3, "{changes:?}");
            }
            _ => panic!("the plan should have been replaced"),
        }
    });
}

#[test]
fn an_outdated_plan_that_cannot_be_replanned_is_refused() {
    let mut simulator = ring_simulator();
    with_paused_time(async {
        simulator.deploy().await.unwrap();
        let (mut session, _collected) = simulator.create_session();
        let request = RequestedAction::Stop(InstanceSelection::default()).into();
        let planned = session
            .prepare_plan(&request, PackagePolicy::OnlyName)
            .await;
        let planned = planned.unwrap();

        simulator.edit_host("c", |host| {
            let file = host.files.get_mut("/etc/ring/ring.conf").unwrap();
            file.text.push('#');
        });

        let refused = session.recheck_plan(planned).await.err().unwrap();
        assert_eq!(refused.kind, FailureKind::Refused);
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
    let cluster = cluster(RING, &catalog);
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
            ..PlanInput::of_facts(&cluster, &catalog, &facts)
        };
        plan_job_action(input, &engine, &name, JobAction::Stop).basis
    });

    assert_eq!(starting, running);
    assert_ne!(running, stopped);
}
