//! The simulator's invariants detect violations. Also, the reporters mask a password that a host
//! echoes.

use sdtd::report::{JsonReporter, Output, PlainReporter, Reporter, RunLog, SecretMask, Verbosity};
use sdtd_host::HookResult;
use sdtd_model::event::{Event, SCHEMA_VERSION};
use sdtd_plan_model::{Step, UnitChange, Wave};
use sdtd_run::prepare::PreparedPlan;

use crate::support::simulator::Simulator;
use crate::support::simulator::with_paused_time;

const RING_INVENTORY: &str = "\
cluster: guarded
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services: { ring: { nodes: 3 }, vault: { shards: [a], doors: 0 } }
";

/// Deploys a ring, and returns the plan of a change that needs a rolling restart.
async fn plan_rolling_restart(simulator: &mut Simulator) -> PreparedPlan {
    RING_INVENTORY
        .replace(", doors: 0", ", doors: 1")
        .clone_into(&mut simulator.inventory);
    assert!(simulator.deploy().await.unwrap().report.is_complete());

    simulator.inventory = simulator
        .inventory
        .replace("nodes: 3", "nodes: 3, config: { beat.ms: 50 }");
    simulator.plan().await.unwrap()
}

fn rolling_wave(planned: &mut PreparedPlan) -> &mut Wave {
    let waves = planned.plan.waves.iter_mut();
    waves.into_iter().find(|wave| wave.width.is_some()).unwrap()
}

#[test]
#[should_panic(expected = "goes down while it is down on")]
fn a_roll_without_gates_is_detected() {
    let mut simulator = Simulator::new();
    with_paused_time(async {
        let mut planned = plan_rolling_restart(&mut simulator).await;
        let wave = rolling_wave(&mut planned);
        wave.ready.clear();
        wave.before.clear();
        simulator.apply(planned).await.unwrap();
    });
}

#[test]
#[should_panic(expected = "are left")]
fn a_wave_that_stops_the_majority_is_detected() {
    let mut simulator = Simulator::new();
    with_paused_time(async {
        let mut planned = plan_rolling_restart(&mut simulator).await;
        let wave = rolling_wave(&mut planned);
        wave.width = None;
        for batch in &mut wave.batches {
            for step in &mut batch.steps {
                if let Step::Unit { to, .. } = step {
                    *to = UnitChange::Stop;
                }
            }
        }
        simulator.apply(planned).await.unwrap();
    });
}

#[test]
#[should_panic(expected = "the next plan is not empty")]
fn a_run_that_does_not_converge_is_detected() {
    let mut simulator = Simulator::new();
    with_paused_time(async {
        let planned = plan_rolling_restart(&mut simulator).await;
        // Somebody else deletes this file right after the run has written it.
        let path = "/etc/ring/ring.conf".to_owned();
        let steps = planned
            .plan
            .waves
            .iter()
            .flat_map(|wave| &wave.batches)
            .flat_map(|b| &b.steps);
        assert!(
            steps
                .into_iter()
                .any(|step| matches!(step, Step::File { path: p, .. } if *p == path))
        );

        simulator.apply(planned).await.unwrap();
        simulator.edit_host("b", |state| _ = state.files.remove(&path));
        simulator.assert_converged().await;
    });
}

#[test]
fn a_roll_that_waits_for_another_roll_does_not_block_it() {
    let mut simulator = Simulator::new();
    with_paused_time(async {
        let mut planned = plan_rolling_restart(&mut simulator).await;
        let waves = &mut planned.plan.waves;
        let first = waves.iter().position(|wave| wave.width.is_some()).unwrap();
        waves[first].after.push(0);
        // This roll is ready to start before the first one, but depends on it on its host.
        let batch = sdtd_plan_model::Batch {
            instance: None,
            steps: Vec::new(),
            ..waves[first].batches[0].clone()
        };
        waves.push(Wave {
            width: Some(1),
            after_on_host: vec![first],
            batches: vec![batch],
            ..Wave::default()
        });

        let day = std::time::Duration::from_secs(86_400);
        tokio::time::timeout(day, simulator.apply(planned))
            .await
            .expect("no deadlock")
            .unwrap();
    });
}

#[test]
fn a_password_that_a_host_echoes_is_masked_by_every_reporter() {
    let mut simulator = Simulator::new();
    RING_INVENTORY.clone_into(&mut simulator.inventory);
    simulator.inventory = simulator.inventory.replace("doors: 0", "doors: 1");
    simulator.world.lock().unwrap().hooks = Some(std::sync::Arc::new(|_, _, _| HookResult {
        code: Some(1),
        lines: vec!["sudo: open sesame: try again".to_owned()],
    }));

    let result = with_paused_time(simulator.deploy()).unwrap();
    assert!(!result.report.is_complete());
    assert!(
        simulator.event_log.contains("open sesame"),
        "the events are not masked yet"
    );

    let state = tempfile::tempdir().unwrap();
    let secrets = || SecretMask::new(["open sesame"]);
    let (plain, seen_plain) = Output::captured();
    let (json, seen_json) = Output::captured();
    let mut reporters: Vec<Box<dyn Reporter>> = vec![
        Box::new(PlainReporter::new(
            plain.with_mask(secrets()),
            Verbosity::Verbose,
        )),
        Box::new(JsonReporter::new(json.with_mask(secrets()))),
        Box::new(RunLog::new(state.path(), secrets())),
    ];

    let started = sdtd_model::event::EventKind::RunStarted {
        command: "deploy".to_owned(),
        arguments: Vec::new(),
        cluster: "guarded".to_owned(),
        run: "1".to_owned(),
        time: 1,
        version: "0".to_owned(),
    };
    for kind in [started].into_iter().chain(simulator.events) {
        let event = Event {
            v: SCHEMA_VERSION,
            at_ms: 0,
            kind,
        };
        reporters
            .iter_mut()
            .for_each(|reporter| reporter.on_event(&event).unwrap());
    }
    drop(reporters);

    let log = std::fs::read_to_string(RunLog::path_of_run(state.path(), "1")).unwrap();
    for output in [seen_plain.text(), seen_json.text(), log] {
        assert!(
            output.contains("try again") && !output.contains("open sesame"),
            "{output}"
        );
    }
}
