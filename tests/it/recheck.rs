//! What changes on hosts between a plan and its application is noticed: on fake hosts.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use sdtd_model::error::FailureKind;
use sdtd_model::id::{JobName, ServiceName};
use sdtd_plan::PlanInput;
use sdtd_plan::job_planner::plan_job_action;
use sdtd_plan::start_stop::InstanceSelection;
use sdtd_plan_model::job_model::{JobAction, JobState, JobStatus, JobsByEngine, ObservedJob};
use sdtd_run::session::{PackagePolicy, PreparedPlan, RecheckedPlan, RequestedAction};

use crate::scenarios::bench::Bench;
use crate::scenarios::in_no_time;
use crate::setup::{catalog, cluster};

const RING: &str = "\
cluster: read
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services: { ring: { nodes: 3 } }
";

/// A plan that was made an hour ago.
async fn old_plan(bench: &mut Bench) -> PreparedPlan {
    let mut planned = bench.plan().await.expect("a plan");
    planned.read_at = SystemTime::now() - Duration::from_secs(3600);
    planned
}

fn bench() -> Bench {
    let mut bench = Bench::new();
    RING.clone_into(&mut bench.inventory);
    bench
}

#[test]
fn a_plan_is_kept_while_nothing_that_it_rests_on_changes() {
    let mut bench = bench();
    in_no_time(async {
        let planned = old_plan(&mut bench).await;
        let waves = planned.plan.waves.clone();
        bench.on("b", |host| {
            host.time += 3600;
            host.memory_mb -= 1;
        });
        let (mut flow, _collected) = bench.flow();
        match flow.recheck_plan(planned).await {
            Ok(RecheckedPlan::Valid(planned)) => assert_eq!(planned.plan.waves, waves),
            _ => panic!("the plan still fits"),
        }
    });
}

#[test]
fn a_plan_is_made_again_once_a_host_has_changed() {
    let mut bench = bench();
    in_no_time(async {
        let planned = old_plan(&mut bench).await;
        // Somebody else has deployed the same meanwhile.
        bench.deploy().await.expect("a plan");
        let (mut flow, _collected) = bench.flow();
        match flow.recheck_plan(planned).await {
            Ok(RecheckedPlan::Replaced { by, changes }) => {
                assert!(by.plan.is_empty());
                assert_eq!(changes.len(), 3, "{changes:?}");
            }
            _ => panic!("nothing is left to do"),
        }
    });
}

#[test]
fn a_plan_that_cannot_be_made_again_is_refused() {
    let mut bench = bench();
    in_no_time(async {
        bench.deploy().await.expect("a plan");
        let (mut flow, _collected) = bench.flow();
        let request = RequestedAction::Stop(InstanceSelection::default()).into();
        let planned = flow.prepare_plan(&request, PackagePolicy::OnlyName).await;
        let planned = PreparedPlan {
            read_at: SystemTime::now() - Duration::from_secs(3600),
            ..planned.expect("a plan")
        };
        bench.on("c", |host| {
            let file = host.files.get_mut("/etc/ring/ring.conf").expect("a file");
            file.text.push('#');
        });
        let refused = flow
            .recheck_plan(planned)
            .await
            .err()
            .expect("it is refused");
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
    let engine: ServiceName = "ring".parse().expect("a name");
    let name: JobName = "count".parse().expect("a name");
    let definition = serde_json::json!({ "kind": "sql", "sha256": "", "args": [], "parallelism": 1, "config": {} });
    let record =
        serde_json::json!({ "run": { "id": "1", "definition": definition }, "phase": "accepted" });
    let states = [JobState::Starting, JobState::Running, JobState::Stopped];
    let [starting, running, stopped] = states.map(|state| {
        let job = ObservedJob {
            record: serde_json::from_value(record.clone()).expect("a record"),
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
