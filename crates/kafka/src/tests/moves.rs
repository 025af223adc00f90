//! Replica reassignments, planned and applied on a simulated cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use sdtd_driver::{
    ChangeExecutor, DriverRequest, HealthProbe, ProbeAnswer, RefillGoal, ReplicaPlacement,
    ReplicaPlacementGoal,
};
use sdtd_model::dialer::Dialer;
use sdtd_plan_model::{
    ClusterView, InstanceView, ReplicaChange, ReplicationThrottle, ResourceChange, ServiceChange,
};

use super::fake::Fake;
use super::moving::{Sim, behaviour};
use crate::admin::MIN_ISR;
use crate::driver::KafkaDriver;
use crate::resource_change::replica_change;

pub(super) const LEADER_THROTTLED_REPLICAS: &str = "leader.replication.throttled.replicas";
pub(super) const FOLLOWER_THROTTLED_REPLICAS: &str = "follower.replication.throttled.replicas";
pub(super) const SENDING_RATE: &str = "leader.replication.throttled.rate";

/// A simulated cluster of three brokers, each listening on the port equal to its ID.
pub(super) struct Bench {
    pub(super) view: ClusterView,
    dialer: Arc<dyn Dialer>,
    pub(super) sim: Arc<Mutex<Sim>>,
}

impl Bench {
    pub(super) fn new() -> Self {
        Self::without(&[])
    }

    /// Creates a cluster in which these ports refuse connections.
    pub(super) fn without(down: &[u16]) -> Self {
        let member = |n: i32| {
            let member = serde_json::json!({
                "id": format!("log.broker@pi{n}"), "number": n, "address": "b", "local_address": "b",
                "ports": {"client": n}, "version": "3.9.1", "unit": "log-broker", "user": null,
                "log": "/l", "hooks": "/h", "env": {},
            });
            serde_json::from_value::<InstanceView>(member).unwrap()
        };
        let view = ClusterView {
            security: sdtd_model::security::SecurityState::default(),
            cluster: "c".parse().unwrap(),
            members: (1..=3).map(member).collect(),
            leaving: Vec::new(),
            roles: Vec::new(),
            absent: BTreeSet::new(),
            accepted_losses: Default::default(),
            roots: BTreeMap::new(),
            verify: Vec::new(),
        };
        let sim = Arc::new(Mutex::new(Sim::new()));
        let mut fake = Fake::new(behaviour(Arc::clone(&sim)));
        fake.down = down.to_vec();
        let dial = Arc::new(fake);
        Self {
            view,
            dialer: dial,
            sim,
        }
    }

    pub(super) async fn with<T>(
        &self,
        action: &str,
        f: impl AsyncFnOnce(DriverRequest<'_>) -> T,
    ) -> T {
        let service = "log".parse().unwrap();
        f(DriverRequest {
            action,
            view: &self.view,
            service: &service,
            member: Some(&self.view.members[2]),
            dialer: &self.dialer,
            credentials: &sdtd_security::Credentials::default(),
            shared: None,
            companions: &[],
        })
        .await
    }

    /// Plans the removal of broker 3, with a throttle in bytes per second.
    pub(super) async fn planned(&self, throttle: Option<u64>) -> Vec<ResourceChange> {
        let wanted = ReplicaPlacementGoal {
            throttle,
            ..self.leaves()
        };
        self.plan_moves(&wanted).await.unwrap()
    }

    pub(super) fn leaves(&self) -> ReplicaPlacementGoal {
        ReplicaPlacementGoal {
            leaving: BTreeSet::from([self.view.members[2].id.clone()]),
            ..ReplicaPlacementGoal::default()
        }
    }

    pub(super) async fn plan_moves(
        &self,
        wanted: &ReplicaPlacementGoal,
    ) -> Result<Vec<ResourceChange>, String> {
        let asked = self.with("replicas", async |call| {
            KafkaDriver.plan_replica_moves(call, wanted).await
        });
        asked.await.map_err(|problem| problem.cause)
    }

    pub(super) async fn apply(&self, change: &ResourceChange) -> Result<(), String> {
        let made = self.with("replicas", async |call| {
            KafkaDriver.apply_change(call, change).await
        });
        made.await.map_err(|problem| problem.cause)
    }

    pub(super) async fn empty(&self) -> ProbeAnswer {
        self.with("empty", async |call| KafkaDriver.probe(call).await)
            .await
    }

    pub(super) fn operations(&self) -> Vec<String> {
        std::mem::take(&mut self.sim.lock().unwrap().operations)
    }

    pub(super) fn limits(&self) -> BTreeMap<String, String> {
        self.sim.lock().unwrap().limits()
    }

    /// Starts another tool's reassignment, which never completes.
    pub(super) fn stuck(&self, place: (String, i32), to: Vec<i32>) {
        let mut sim = self.sim.lock().unwrap();
        sim.stuck = true;
        sim.start(place, to);
    }

    pub(super) fn set(&self, resource: &str, key: &str, value: &str) {
        let mut sim = self.sim.lock().unwrap();
        let of = sim.configs.entry(resource.to_owned()).or_default();
        of.insert(key.to_owned(), value.to_owned());
    }
}

#[tokio::test(start_paused = true)]
async fn a_leaving_broker_is_emptied() {
    let bench = Bench::new();
    let changes = bench.planned(None).await;
    let texts: Vec<&str> = changes.iter().map(|c| c.text.as_str()).collect();
    assert_eq!(
        texts,
        [
            "move 2 partitions, 1500 B: velib-2 [3] -> [1], velib-1 [2,3] -> [2,1]",
            "elect the preferred leaders of 2 partitions",
        ]
    );
    assert_eq!(
        bench.empty().await,
        ProbeAnswer::NotYet("broker 3 still has velib-1 and 1 more partitions".to_owned())
    );
    for change in &changes {
        bench.apply(change).await.unwrap();
    }
    assert_eq!(
        bench.operations(),
        ["move velib-2 [1]", "move velib-1 [2, 1]", "elect"]
    );
    assert!(bench.empty().await.is_yes());
    assert!(bench.planned(None).await.is_empty());
    // Applying the changes again only repeats the election, which changes nothing.
    for change in &changes {
        bench.apply(change).await.unwrap();
    }
    assert_eq!(bench.operations(), ["elect"]);
}

#[tokio::test(start_paused = true)]
async fn retry_after_controller_timeout_requests_only_unstarted_moves() {
    let bench = Bench::new();
    let changes = bench.planned(None).await;
    bench.sim.lock().unwrap().silent = 1;
    for change in &changes {
        bench.apply(change).await.unwrap();
    }
    assert_eq!(
        bench.operations(),
        ["move velib-2 [1]", "move velib-1 [2, 1]", "elect"]
    );
    assert!(bench.empty().await.is_yes());
}

#[tokio::test(start_paused = true)]
async fn interrupted_move_is_resumed() {
    let bench = Bench::new();
    let changes = bench.planned(Some(1 << 20)).await;
    {
        let mut sim = bench.sim.lock().unwrap();
        sim.replicas.insert(("velib".to_owned(), 1), vec![2, 1]);
        sim.start(("velib".to_owned(), 2), vec![1]);
    }
    // The throttles of the interrupted run.
    bench.set("topic velib", LEADER_THROTTLED_REPLICAS, "1:2,1:3,2:3");
    bench.set("broker 2", SENDING_RATE, "1048576");
    // The ongoing move stays in the plan, and is waited for.
    let begun = ReplicaPlacementGoal {
        begun: changes.clone(),
        ..bench.leaves()
    };
    let again = bench.plan_moves(&begun).await.unwrap();
    assert!(
        again[0].text.contains("velib-2 [3] -> [1]"),
        "{}",
        again[0].text
    );
    bench.apply(&changes[0]).await.unwrap();
    assert!(
        !bench
            .operations()
            .iter()
            .any(|line| line.starts_with("move"))
    );
    assert_eq!(bench.limits(), BTreeMap::new());
}

#[tokio::test(start_paused = true)]
async fn foreign_reassignment_is_not_adopted() {
    let bench = Bench::new();
    bench.stuck(("velib".to_owned(), 2), vec![1]);
    let refused = bench.plan_moves(&bench.leaves()).await.unwrap_err();
    assert!(
        refused.starts_with("somebody else is moving replicas now") && refused.contains("velib-2"),
        "{refused}"
    );
    let evened = ReplicaPlacementGoal {
        even: true,
        ..ReplicaPlacementGoal::default()
    };
    assert!(bench.plan_moves(&evened).await.is_err());
    // Changing another topic's replication factor neither waits for that move nor throttles it.
    let kept = ReplicaPlacementGoal {
        replication: [("other".to_owned(), 2)].into(),
        ..ReplicaPlacementGoal::default()
    };
    assert_eq!(bench.plan_moves(&kept).await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn stale_plan_removes_no_replicas() {
    let bench = Bench::new();
    let changes = bench.planned(None).await;
    let place = ("velib".to_owned(), 2);
    let mut sim = Sim::new();
    sim.replicas.insert(place.clone(), vec![3, 1, 2]);
    *bench.sim.lock().unwrap() = sim;
    let refused = bench.apply(&changes[0]).await.unwrap_err();
    assert!(
        refused.contains("somebody else changed the partitions to move: velib-2"),
        "{refused}"
    );
    assert_eq!(bench.sim.lock().unwrap().replicas[&place], [3, 1, 2]);
    assert!(
        !bench
            .operations()
            .iter()
            .any(|line| line.starts_with("move"))
    );
}

#[tokio::test(start_paused = true)]
async fn minimum_replication_factor_applies_to_topics_not_in_inventory() {
    let bench = Bench::new();
    bench.set("topic velib", MIN_ISR, "1");
    let more = ReplicaPlacementGoal {
        at_least: Some(3),
        ..ReplicaPlacementGoal::default()
    };
    for change in bench.plan_moves(&more).await.unwrap() {
        bench.apply(&change).await.unwrap();
    }
    let copies = |n: i32| {
        let sim = bench.sim.lock().unwrap();
        sim.replicas[&("velib".to_owned(), n)].len()
    };
    assert_eq!((copies(1), copies(2)), (3, 3));
    let min_isr = format!("topic velib: {MIN_ISR}=2");
    assert!(bench.operations().contains(&min_isr));
    // A topic in the inventory gets the inventory's replication factor.
    let named = ReplicaPlacementGoal {
        replication: [("velib".to_owned(), 2)].into(),
        ..more
    };
    for change in bench.plan_moves(&named).await.unwrap() {
        bench.apply(&change).await.unwrap();
    }
    assert_eq!((copies(1), copies(2)), (2, 2));
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_had_a_replica_on_each_broker_grows_with_them_also_after_an_interruption() {
    let bench = Bench::new();
    let with_members_before = |count| ReplicaPlacementGoal {
        internal: Some(3),
        members_before: count,
        ..ReplicaPlacementGoal::default()
    };
    let count_replicas = || bench.sim.lock().unwrap().replicas[&("velib".to_owned(), 1)].len();
    let plan_and_apply = async |goal| {
        for change in bench.plan_moves(&goal).await.unwrap() {
            bench.apply(&change).await.unwrap();
        }
    };

    // Two replicas on three brokers were a choice.
    plan_and_apply(with_members_before(Some(3))).await;
    assert_eq!(count_replicas(), 2);

    let begun = bench
        .plan_moves(&with_members_before(Some(2)))
        .await
        .unwrap();
    plan_and_apply(ReplicaPlacementGoal {
        begun,
        ..with_members_before(None)
    })
    .await;
    assert_eq!(count_replicas(), 3);
}

#[tokio::test(start_paused = true)]
async fn min_isr_is_raised_although_the_moves_of_an_interrupted_run_are_complete() {
    let bench = Bench::new();
    bench.set("topic velib", MIN_ISR, "1");
    let mut goal = ReplicaPlacementGoal {
        at_least: Some(3),
        ..ReplicaPlacementGoal::default()
    };
    let begun = bench.plan_moves(&goal).await.unwrap();
    bench.apply(&begun[0]).await.unwrap();
    // Without an interrupted run, the setting is the user's choice.
    assert_eq!(bench.plan_moves(&goal).await, Ok(Vec::new()));

    goal.begun = begun;
    let rest = bench.plan_moves(&goal).await.unwrap();
    let texts: Vec<&str> = rest.iter().map(|change| change.text.as_str()).collect();
    assert_eq!(texts, ["topic velib: min.insync.replicas = 2"]);
}

#[tokio::test(start_paused = true)]
async fn stale_metadata_after_a_move_does_not_change_the_plan() {
    // The controller lists no reassignment, but brokers still list the replicas that were just
    // dropped.
    let bench = Bench::new();
    let stale = |n: i32, all: &[i32]| (("velib".to_owned(), n), (all.to_vec(), 2));
    let plain = bench.planned(None).await;
    bench.sim.lock().unwrap().late = BTreeMap::from([stale(1, &[2, 3, 1]), stale(2, &[3, 1, 2])]);
    assert_eq!(bench.planned(None).await, plain);
    // A move that completes between two polls, and that the brokers learn of later still.
    let mut sim = Sim::new();
    sim.start(("velib".to_owned(), 2), vec![1]);
    sim.ends_soon(&("velib".to_owned(), 2));
    sim.late = BTreeMap::from([stale(2, &[1, 3])]);
    *bench.sim.lock().unwrap() = sim;
    let after = bench.planned(None).await;
    let texts: Vec<&str> = after.iter().map(|c| c.text.as_str()).collect();
    assert_eq!(
        texts,
        [
            "move 1 partition, 500 B: velib-1 [2,3] -> [2,1]",
            "elect the preferred leaders of 1 partition"
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn stalled_move_error_names_its_partitions() {
    let bench = Bench::new();
    bench.sim.lock().unwrap().stuck = true;
    let changes = bench.planned(None).await;
    let error = bench.apply(&changes[0]).await.unwrap_err();
    assert!(
        error.contains("the moves make no progress: velib-2"),
        "{error}"
    );
    assert!(error.contains("still copying to broker 1"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn cancellation_stops_moves_and_removes_throttles() {
    let bench = Bench::new();
    let changes = bench.planned(Some(1 << 20)).await;
    bench.set("topic velib", LEADER_THROTTLED_REPLICAS, "0:1,1:2,1:3,2:3");
    bench.set("broker 2", SENDING_RATE, "1048576");
    bench.set("broker 1", SENDING_RATE, "77");
    let mut left = bench.limits();
    left.insert(
        format!("topic velib {LEADER_THROTTLED_REPLICAS}"),
        "0:1".to_owned(),
    );
    left.remove(&format!("broker 2 {SENDING_RATE}"));
    bench
        .sim
        .lock()
        .unwrap()
        .start(("velib".to_owned(), 2), vec![1]);
    let off = bench
        .with("replicas", async |call| {
            KafkaDriver.plan_cancellation(call, &changes)
        })
        .await;
    // An interrupted cancellation is planned again.
    let off = [off.unwrap()];
    let off = bench
        .with("replicas", async |call| {
            KafkaDriver.plan_cancellation(call, &off)
        })
        .await;
    bench.apply(&off.unwrap()).await.unwrap();
    assert_eq!(bench.limits(), left);
    assert!(bench.operations().contains(&"call off velib-2".to_owned()));
    let sim = bench.sim.lock().unwrap();
    assert!(sim.moving.is_empty());
    assert_eq!(sim.replicas[&("velib".to_owned(), 2)], [3]);
}

#[tokio::test(start_paused = true)]
async fn moves_of_two_runs_are_canceled_together() {
    let bench = Bench::new();
    let mut changes = bench.planned(None).await;
    let earlier = ReplicaChange::Cancel {
        partitions: BTreeMap::from([("velib".to_owned(), vec![0, 1])]),
        throttle: ReplicationThrottle::default(),
    };
    let off = bench.with("replicas", async |call| {
        changes.insert(0, replica_change(call, earlier));
        KafkaDriver.plan_cancellation(call, &changes)
    });
    let off = off.await.unwrap().change;
    let ServiceChange::Replicas(ReplicaChange::Cancel { partitions, .. }) = off else {
        panic!("{off:?}");
    };
    assert_eq!(partitions["velib"], [0, 1, 2]);
}

#[tokio::test(start_paused = true)]
async fn unregistering_a_broker_is_a_no_op_with_zookeeper() {
    let bench = Bench::new();
    let forget = bench.with("replicas", async |call| {
        KafkaDriver.plan_unregistration(call, &bench.view.members[2])
    });
    let forget = forget.await.unwrap();
    assert_eq!(forget.text, "unregister broker 3");
    bench.apply(&forget).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn progress_reports_bytes_that_new_replicas_lack() {
    let bench = Bench::new();
    let changes = bench.planned(Some(1000)).await;
    bench.stuck(("velib".to_owned(), 2), vec![1]);
    let how = bench.with("replicas", async |call| {
        KafkaDriver.change_progress(call, &changes[0]).await
    });
    let how = how.await.expect("it is known");
    // velib-2 has 1000 bytes and velib-1 has 500; the new replicas are still empty.
    assert_eq!(how.remaining_bytes, Some(1500));
    let slow = how.stalled_problem.expect("it is throttled");
    assert!(
        slow.cause.contains("the throttle of 1000 B/s"),
        "{}",
        slow.cause
    );
}

#[tokio::test(start_paused = true)]
async fn empty_broker_is_refilled_with_a_throttle() {
    let bench = Bench::new();
    let refilled = async |throttle| {
        let members = [&bench.view.members[1]];
        let goal = RefillGoal {
            members: &members,
            free: &BTreeMap::new(),
            throttle,
        };
        let of = bench.with("replicas", async |call| {
            KafkaDriver.plan_refill(call, goal).await
        });
        of.await.unwrap()
    };
    assert_eq!(refilled(None).await.before_start, [], "nothing limits it");
    let refilling = refilled(Some(1000)).await;
    let all = [&refilling.before_start[..], &refilling.after_start[..]].concat();
    let texts: Vec<&str> = all.iter().map(|c| c.text.as_str()).collect();
    assert_eq!(
        texts[0],
        "throttle replication to brokers that start empty to 1000 B/s"
    );
    assert!(
        texts[1].starts_with("wait for all replicas of 1 partition to be back, "),
        "{texts:?}"
    );
    assert_eq!(texts[2], "elect the preferred leaders of 1 partition");

    // Before the broker starts, its fetching and the other replicas' sending are throttled.
    bench.apply(&refilling.before_start[0]).await.unwrap();
    let limits = bench.limits();
    let of_topic = |key: &str| limits.get(&format!("topic velib {key}")).cloned();
    assert_eq!(of_topic(LEADER_THROTTLED_REPLICAS).as_deref(), Some("1:3"));
    assert_eq!(
        of_topic(FOLLOWER_THROTTLED_REPLICAS).as_deref(),
        Some("1:2")
    );
    assert_eq!(limits[&format!("broker 3 {SENDING_RATE}")], "1000");
    // A later run that finds only this change removes the throttle.
    let sweep = bench.with("replicas", async |call| {
        KafkaDriver.plan_throttle_removal(call, &refilling.before_start)
    });
    let sweep = sweep.await.expect("limits");
    bench.apply(&sweep).await.unwrap();
    assert_eq!(bench.limits(), BTreeMap::new());
    // The wait removes the throttle at its end, and requests no reassignment.
    bench.apply(&refilling.before_start[0]).await.unwrap();
    bench.operations();
    bench.apply(&refilling.after_start[0]).await.unwrap();
    assert_eq!(bench.limits(), BTreeMap::new());
    assert!(
        !bench
            .operations()
            .iter()
            .any(|operations| operations.contains("move")),
        "it stays where it is"
    );
}

#[tokio::test(start_paused = true)]
async fn a_partition_whose_loss_is_accepted_does_not_hold_up_the_moves() {
    let mut bench = Bench::new();
    bench.sim.lock().unwrap().leaderless = Some(0);
    let refusal = bench.plan_moves(&bench.leaves()).await.unwrap_err();
    assert!(refusal.contains("have no leader: velib-0"), "{refusal}");

    bench.view.accepted_losses.insert("velib".to_owned());
    assert!(!bench.planned(None).await.is_empty());
}
