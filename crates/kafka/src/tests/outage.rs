//! The impact of broker restarts on clients, depending on replica placement and ongoing moves.

use sdtd_driver::{OutageImpact, PlannedStops, RestartImpact};
use sdtd_model::event::Problem;
use sdtd_plan_model::{InstanceView, ResourceChange};

use super::moves::Bench;
use crate::driver::KafkaDriver;

/// Assesses stopping these brokers, given the planned changes and those of an interrupted run.
async fn outage(
    bench: &Bench,
    stopped: &[usize],
    planned: &[ResourceChange],
    begun: &[ResourceChange],
) -> OutageImpact {
    try_outage(bench, stopped, planned, begun).await.unwrap()
}

async fn try_outage(
    bench: &Bench,
    stopped: &[usize],
    planned: &[ResourceChange],
    begun: &[ResourceChange],
) -> Result<OutageImpact, Problem> {
    let members: Vec<&InstanceView> = stopped.iter().map(|n| &bench.view.members[n - 1]).collect();
    let (planned, begun): (Vec<_>, Vec<_>) = (planned.iter().collect(), begun.iter().collect());
    let stops = PlannedStops {
        members: &members,
        planned: &planned,
        begun: &begun,
    };
    let found = bench.with("outage", async |call| {
        KafkaDriver.assess_outage(call, stops).await
    });
    found.await
}

#[tokio::test(start_paused = true)]
async fn slow_controller_does_not_hide_unreplicated_partitions() {
    let bench = Bench::new();
    bench.sim.lock().unwrap().mute = 2;
    let all = outage(&bench, &[3], &[], &[]).await;
    assert_eq!(
        all.unavailable,
        ["topic velib, partition 2: only on broker 3"]
    );
    // A controller that never responds is an error: it does not prove that no moves are ongoing.
    bench.sim.lock().unwrap().mute = usize::MAX;
    let problem = try_outage(&bench, &[3], &[], &[]).await.unwrap_err();
    let cause = &problem.cause;
    assert!(
        cause.starts_with("the effect of the restarts is unknown: ") && cause.contains("no answer"),
        "{cause}"
    );
    assert!(problem.help.is_some());
    // If no broker accepts connections, no client is served, so a restart has no impact.
    let down = Bench::without(&[1, 2, 3]);
    assert_eq!(outage(&down, &[3], &[], &[]).await, OutageImpact::default());
}

#[tokio::test(start_paused = true)]
async fn unreplicated_partitions_are_reported_before_their_broker_stops() {
    let bench = Bench::new();
    let all = outage(&bench, &[1, 2, 3], &[], &[]).await;
    assert_eq!(
        all.unavailable,
        [
            "topic velib, partition 0: only on broker 1",
            "topic velib, partition 2: only on broker 3",
        ]
    );
    assert!(
        all.forbidden.is_empty() && all.warnings.is_empty(),
        "{all:?}"
    );
    assert_eq!(
        outage(&bench, &[2], &[], &[]).await,
        OutageImpact::default()
    );
    // The plan moves the partition away before the restart.
    let planned = bench.planned(None).await;
    let moved = outage(&bench, &[3], &planned, &[]).await;
    assert_eq!(moved, OutageImpact::default());
}

#[tokio::test(start_paused = true)]
async fn foreign_reassignment_forbids_a_restart() {
    let bench = Bench::new();
    let ours = bench.planned(None).await;
    bench.stuck(("velib".to_owned(), 2), vec![1]);
    let foreign = outage(&bench, &[2], &[], &[]).await;
    let cause = &foreign.forbidden[0].cause;
    assert!(cause.ends_with("velib-2 (to broker 1)"), "{cause}");
    assert!(foreign.forbidden[0].help.is_some());
    // sdtd's own moves, of this run or of an interrupted run, do not forbid the restart.
    for (planned, begun) in [(&ours[..], &[][..]), (&[], &ours)] {
        let own = outage(&bench, &[2], planned, begun).await;
        assert_eq!(own.forbidden, [], "{own:?}");
    }
}
