//! Property tests on thousands of random clusters, checked against independently computed results.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;

use super::{
    AssignableBroker, AssignedPartition, AssignmentGoal, AssignmentOutcome, MoveObstacle,
    assign_replicas,
};

mod exact;

/// Returns a generator seeded by `SDTD_SEED`, or else by a fixed number.
fn seeded_rng() -> Rng {
    let given = std::env::var("SDTD_SEED")
        .ok()
        .map(|seed| seed.parse().unwrap());
    Rng::with_seed(given.unwrap_or(20_240_229))
}

/// Which features the random clusters have.
#[derive(Clone, Copy)]
struct Kind {
    units: bool,
    leaving: bool,
    copies: bool,
}

fn brokers(rng: &mut Rng, kind: Kind) -> Vec<AssignableBroker> {
    let count = 2 + rng.usize(..6);
    let units = 1 + rng.usize(..count);
    let mut brokers: Vec<AssignableBroker> = (1..=count)
        .map(|id| AssignableBroker {
            id: i32::try_from(id).unwrap(),
            unit: kind.units.then(|| format!("r{}", rng.usize(..units))),
            leaving: kind.leaving && rng.u8(..100) < 25,
            free: None,
        })
        .collect();
    brokers[0].leaving = false;
    brokers
}

/// Returns random topics on only some of the brokers, so that the other brokers are joining.
fn partitions(rng: &mut Rng, brokers: &[AssignableBroker], kind: Kind) -> Vec<AssignedPartition> {
    let staying = brokers.iter().filter(|b| !b.leaving).count();
    let old = 1 + rng.usize(..brokers.len());
    let mut all = Vec::new();
    for topic in 0..1 + rng.usize(..4) {
        let copies = 1 + rng.usize(..old.min(staying).min(4));
        let wanted = if kind.copies && rng.u8(..100) < 40 {
            1 + rng.usize(..staying.min(4))
        } else {
            copies
        };
        for index in 0..1 + rng.usize(..8) {
            let mut ids: Vec<i32> = brokers.iter().take(old).map(|b| b.id).collect();
            let replicas = (0..copies).map(|_| ids.swap_remove(rng.usize(..ids.len())));
            all.push(AssignedPartition {
                topic: format!("t{topic}"),
                index: i32::try_from(index).unwrap(),
                replicas: replicas.collect(),
                bytes: rng.usize(..1000) as u64,
                wanted,
                ..AssignedPartition::default()
            });
        }
    }
    all
}

/// Returns the partitions after the outcome's moves.
fn after(partitions: &[AssignedPartition], outcome: &AssignmentOutcome) -> Vec<AssignedPartition> {
    let mut all = partitions.to_vec();
    for moved in &outcome.moves {
        let partition = all
            .iter_mut()
            .find(|p| p.topic == moved.topic && p.index == moved.index);
        partition.unwrap().replicas.clone_from(&moved.to);
    }
    all
}

fn units(brokers: &[AssignableBroker], replicas: &[i32]) -> usize {
    let unit = |id: &i32| {
        let broker = brokers.iter().find(|b| b.id == *id).unwrap();
        broker.unit.clone().unwrap_or_else(|| id.to_string())
    };
    replicas.iter().map(unit).collect::<BTreeSet<_>>().len()
}

fn staying(brokers: &[AssignableBroker]) -> Vec<i32> {
    brokers
        .iter()
        .filter(|b| !b.leaving)
        .map(|b| b.id)
        .collect()
}

fn loads(brokers: &[AssignableBroker], partitions: &[AssignedPartition]) -> Vec<usize> {
    let held = |id: &i32| {
        partitions
            .iter()
            .filter(|p| p.replicas.contains(id))
            .count()
    };
    staying(brokers).iter().map(held).collect()
}

/// Asserts the rules that every assignment must satisfy.
fn assert_invariants(
    brokers: &[AssignableBroker],
    before: &[AssignedPartition],
    after: &[AssignedPartition],
    even: bool,
) {
    let staying = staying(brokers);
    let all_units = units(brokers, &staying);
    for (old, new) in before.iter().zip(after) {
        let name = format!(
            "{}-{}: {:?} -> {:?}",
            old.topic, old.index, old.replicas, new.replicas
        );
        assert_eq!(new.replicas.len(), old.wanted, "{name}: copies");
        let distinct: BTreeSet<i32> = new.replicas.iter().copied().collect();
        assert_eq!(
            distinct.len(),
            new.replicas.len(),
            "{name}: two on a broker"
        );
        assert!(
            new.replicas.iter().all(|id| staying.contains(id)),
            "{name}: on one that leaves"
        );
        let all_have_units = brokers.iter().all(|b| b.unit.is_some());
        let kept = units(brokers, &old.replicas).min(old.wanted);
        let kept = if all_have_units {
            kept
        } else {
            kept.min(all_units)
        };
        assert!(units(brokers, &new.replicas) >= kept, "{name}: fewer units");
        if even {
            let best = old.wanted.min(all_units);
            assert_eq!(units(brokers, &new.replicas), best, "{name}: units");
        }
    }
}

fn min_replicas_to_copy(brokers: &[AssignableBroker], before: &[AssignedPartition]) -> usize {
    let mut loads = loads(brokers, before);
    let total: usize = before.iter().map(|p| p.wanted).sum();
    let (least, more) = (total / loads.len(), total % loads.len());
    loads.sort_unstable_by_key(|load| std::cmp::Reverse(*load));
    let target = |n: usize| least + usize::from(n < more);
    let missing = |(n, load): (usize, &usize)| target(n).saturating_sub(*load);
    loads.iter().enumerate().map(missing).sum()
}

/// Returns the assignment. Returns `None` if replicas could no longer span as many racks as now,
/// and asserts that the assignment fails in exactly that case.
fn try_assign(
    brokers: &[AssignableBroker],
    before: &[AssignedPartition],
    even: bool,
) -> Option<AssignmentOutcome> {
    let left = units(brokers, &staying(brokers));
    let lost = |p: &AssignedPartition| units(brokers, &p.replicas).min(p.wanted) > left;
    let all_have_units = brokers.iter().all(|b| b.unit.is_some());
    let lost = all_have_units && before.iter().any(lost);
    let goal = if even {
        AssignmentGoal::Balance
    } else {
        AssignmentGoal::NecessaryMoves
    };
    match assign_replicas(brokers, before, goal) {
        Ok(outcome) => {
            assert!(!lost, "{brokers:?}\n{before:?}");
            Some(outcome)
        }
        Err(found) => {
            assert!(
                lost && matches!(found[..], [MoveObstacle::TooFewUnits { .. }]),
                "{found:?}: {brokers:?}\n{before:?}"
            );
            None
        }
    }
}

fn even_out(
    rng: &mut Rng,
    kind: Kind,
) -> (
    Vec<AssignableBroker>,
    Vec<AssignedPartition>,
    AssignmentOutcome,
) {
    let (brokers, before, outcome) = loop {
        let brokers = brokers(rng, kind);
        let before = partitions(rng, &brokers, kind);
        if let Some(outcome) = try_assign(&brokers, &before, true) {
            break (brokers, before, outcome);
        }
    };
    let after = after(&before, &outcome);
    assert_invariants(&brokers, &before, &after, true);
    let again = assign_replicas(&brokers, &after, AssignmentGoal::Balance).unwrap();
    assert_eq!(
        again,
        AssignmentOutcome::default(),
        "{brokers:?}\n{before:?}"
    );
    (brokers, before, outcome)
}

#[test]
fn scale_out_copies_exactly_the_lower_bound() {
    let mut rng = seeded_rng();
    let kind = Kind {
        units: false,
        leaving: false,
        copies: false,
    };
    for _ in 0..10_000 {
        let (brokers, before, outcome) = even_out(&mut rng, kind);
        let bound = min_replicas_to_copy(&brokers, &before);
        assert_eq!(outcome.replicas, bound, "{brokers:?}\n{before:?}");
        let loads = loads(&brokers, &after(&before, &outcome));
        let (least, most) = (loads.iter().min(), loads.iter().max());
        assert!(most.unwrap() - least.unwrap() <= 1, "{loads:?}");
    }
}

#[test]
#[ignore = "slow"]
fn copy_count_matches_exact_solver() {
    let mut rng = seeded_rng();
    for n in 0..10_000 {
        let kind = Kind {
            units: false,
            leaving: n % 2 == 0,
            copies: n % 3 != 0,
        };
        let (brokers, before, outcome) = even_out(&mut rng, kind);
        let best = exact::min_cost_flow(&brokers, &before).unwrap();
        assert_eq!(outcome.replicas, best.0, "{brokers:?}\n{before:?}");
    }
}

#[test]
#[ignore = "slow"]
fn copy_count_with_racks_matches_exact_solver() {
    let mut rng = seeded_rng();
    let mut compared = 0;
    for n in 0..10_000 {
        let kind = Kind {
            units: true,
            leaving: n % 2 == 0,
            copies: n % 3 != 0,
        };
        let (brokers, before, outcome) = even_out(&mut rng, kind);
        let Some((moved, uneven)) = exact::min_cost_flow(&brokers, &before) else {
            continue;
        };
        compared += 1;
        let after = after(&before, &outcome);
        assert_eq!(
            exact::uneven(&loads(&brokers, &after)),
            uneven,
            "{brokers:?}\n{before:?}"
        );
        assert_eq!(outcome.replicas, moved, "{brokers:?}\n{before:?}");
    }
    assert!(compared > 3000, "{compared}");
}

/// With more replicas than units the problem is no plain flow, so this compares with an exhaustive
/// search on small clusters.
#[test]
fn more_replicas_than_racks_is_nearly_optimal() {
    let mut rng = seeded_rng();
    let kind = Kind {
        units: true,
        leaving: true,
        copies: true,
    };
    let (mut compared, mut more, mut uneven) = (0, 0, 0);
    while compared < 2000 {
        let brokers = brokers(&mut rng, kind);
        let mut before = partitions(&mut rng, &brokers, kind);
        before.truncate(4);
        if brokers.len() > 5 || exact::min_cost_flow(&brokers, &before).is_some() {
            continue;
        }
        let Some(outcome) = try_assign(&brokers, &before, true) else {
            continue;
        };
        compared += 1;
        let loads = loads(&brokers, &after(&before, &outcome));
        let best = exact::exhaustive_search(&brokers, &before);
        let got = (exact::uneven(&loads), outcome.replicas);
        assert!(got >= best, "{brokers:?}\n{before:?}");
        uneven += usize::from(got.0 > best.0);
        more += usize::from(got.0 == best.0 && got.1 > best.1);
    }
    eprintln!(
        "more copies than units: {compared} clusters, {uneven} less even than could be, {more} move more than need be"
    );
    assert!(uneven + more <= compared / 100, "{uneven} {more}");
}

#[test]
fn necessary_moves_goal_makes_no_other_moves() {
    let mut rng = seeded_rng();
    for n in 0..10_000 {
        let kind = Kind {
            units: n % 2 == 0,
            leaving: true,
            copies: n % 3 == 0,
        };
        let brokers = brokers(&mut rng, kind);
        let before = partitions(&mut rng, &brokers, kind);
        let Some(outcome) = try_assign(&brokers, &before, false) else {
            continue;
        };
        let after = after(&before, &outcome);
        assert_invariants(&brokers, &before, &after, false);
        let staying = staying(&brokers);
        let must = |p: &AssignedPartition| {
            let stays = p.replicas.iter().filter(|id| staying.contains(id)).count();
            p.wanted.saturating_sub(stays)
        };
        let must: usize = before.iter().map(must).sum();
        // If the replication factor is lowered, the remaining replicas may have to move to other
        // racks.
        let apart = if kind.copies && kind.units {
            before.len()
        } else {
            0
        };
        assert!((must..=must + apart).contains(&outcome.replicas));
        for (old, new) in before.iter().zip(&after) {
            let changes = old.wanted != old.replicas.len()
                || old.replicas.iter().any(|id| !staying.contains(id));
            assert!(changes || old.replicas == new.replicas, "{old:?} {new:?}");
        }
        assert_eq!(
            assign_replicas(&brokers, &after, AssignmentGoal::NecessaryMoves).unwrap(),
            AssignmentOutcome::default()
        );
    }
}

#[test]
fn input_order_does_not_matter() {
    let mut rng = seeded_rng();
    let kind = Kind {
        units: true,
        leaving: true,
        copies: true,
    };
    for _ in 0..1000 {
        let (mut brokers, mut before, outcome) = even_out(&mut rng, kind);
        brokers.reverse();
        before.reverse();
        assert_eq!(
            assign_replicas(&brokers, &before, AssignmentGoal::Balance).unwrap(),
            outcome
        );
    }
}

fn cluster(ids: std::ops::RangeInclusive<i32>, leaving: &[i32]) -> Vec<AssignableBroker> {
    let broker = |id| AssignableBroker {
        id,
        unit: None,
        leaving: leaving.contains(&id),
        free: None,
    };
    ids.map(broker).collect()
}

fn partition(index: i32, replicas: &[i32], wanted: usize) -> AssignedPartition {
    AssignedPartition {
        topic: "velib".to_owned(),
        index,
        replicas: replicas.to_vec(),
        bytes: 100,
        wanted,
        ..AssignedPartition::default()
    }
}

fn lines(outcome: &AssignmentOutcome) -> Vec<String> {
    let line = |m: &super::MovedPartition| format!("{} {:?} -> {:?}", m.index, m.from, m.to);
    outcome.moves.iter().map(line).collect()
}

/// Returns a topic whose replicas are assigned round-robin to the brokers 1 to 3.
fn round_robin_topic(name: &str, partitions: i32, replication: i32) -> Vec<AssignedPartition> {
    let assigned = |index| {
        let replicas: Vec<i32> = (index..index + replication).map(|n| n % 3 + 1).collect();
        AssignedPartition {
            topic: name.to_owned(),
            ..partition(index, &replicas, replicas.len())
        }
    };
    (0..partitions).map(assigned).collect()
}

#[test]
fn new_brokers_get_replicas_of_a_small_topic_beside_a_large_one() {
    let mut unspread = Vec::new();
    for broker_count in 4..=6 {
        let brokers = cluster(1..=broker_count, &[]);
        for large_partitions in [10, 25, 50, 200] {
            for (partitions, replication) in [(broker_count, 1), (12, 1), (3, 2), (2, 3), (6, 3)] {
                let mut before = round_robin_topic("__consumer_offsets", large_partitions, 3);
                before.extend(round_robin_topic("notes", partitions, replication));

                let outcome = assign_replicas(&brokers, &before, AssignmentGoal::Balance).unwrap();

                let mut notes = after(&before, &outcome);
                notes.retain(|partition| partition.topic == "notes");
                let loads = loads(&brokers, &notes);
                if loads.contains(&0) {
                    unspread.push(format!("{loads:?} beside {large_partitions} partitions"));
                }
            }
        }
    }
    assert!(unspread.is_empty(), "{unspread:#?}");
}

#[test]
fn leader_stays_and_new_replica_takes_position_of_removed_one() {
    let before = [
        partition(0, &[1, 3], 2),
        partition(1, &[3, 2], 2),
        partition(2, &[2, 1], 2),
    ];
    let outcome = assign_replicas(
        &cluster(1..=3, &[3]),
        &before,
        AssignmentGoal::NecessaryMoves,
    )
    .unwrap();
    assert_eq!(
        lines(&outcome),
        ["0 [1, 3] -> [1, 2]", "1 [3, 2] -> [1, 2]"]
    );
}

#[test]
fn replicas_are_added_and_dropped_at_end_of_list() {
    let more = assign_replicas(
        &cluster(1..=3, &[]),
        &[partition(0, &[2], 3)],
        AssignmentGoal::NecessaryMoves,
    )
    .unwrap();
    assert_eq!(lines(&more), ["0 [2] -> [2, 1, 3]"]);
    let fewer = assign_replicas(
        &cluster(1..=3, &[]),
        &[partition(0, &[2, 1, 3], 1)],
        AssignmentGoal::NecessaryMoves,
    )
    .unwrap();
    assert_eq!(lines(&fewer), ["0 [2, 1, 3] -> [2]"]);
    assert_eq!(fewer.replicas, 0);
}

#[test]
fn leaders_are_balanced_by_reordering_alone() {
    let before: Vec<AssignedPartition> = (0..6).map(|n| partition(n, &[1, 2, 3], 3)).collect();
    let outcome = assign_replicas(&cluster(1..=3, &[]), &before, AssignmentGoal::Balance).unwrap();
    assert_eq!(outcome.replicas, 0);
    let mut led: BTreeMap<i32, usize> = BTreeMap::new();
    for p in after(&before, &outcome) {
        *led.entry(p.replicas[0]).or_default() += 1;
    }
    assert_eq!(led, BTreeMap::from([(1, 2), (2, 2), (3, 2)]));
}

#[test]
fn ongoing_reassignment_is_only_changed_if_necessary() {
    let mut before: Vec<AssignedPartition> = (0..4).map(|n| partition(n, &[1], 1)).collect();
    before.iter_mut().for_each(|p| p.under_way = true);
    assert_eq!(
        assign_replicas(&cluster(1..=2, &[]), &before, AssignmentGoal::Balance).unwrap(),
        AssignmentOutcome::default()
    );
    let outcome = assign_replicas(&cluster(1..=2, &[1]), &before, AssignmentGoal::Balance).unwrap();
    assert_eq!(outcome.replicas, 4);
}

#[test]
fn all_obstacles_are_reported_together() {
    let mut before = vec![partition(0, &[1, 2, 3], 3), partition(1, &[1], 1)];
    before[1].offline = true;
    let obstacles = assign_replicas(
        &cluster(1..=3, &[3]),
        &before,
        AssignmentGoal::NecessaryMoves,
    )
    .unwrap_err();
    let obstacles: Vec<String> = obstacles.iter().map(MoveObstacle::to_string).collect();
    let expected = [
        "2 brokers remain, but more replicas are needed for velib (3)",
        "these partitions have no leader: velib-1",
    ];
    assert_eq!(obstacles, expected);
}

#[test]
fn replicas_never_span_fewer_racks_than_before() {
    let mut brokers = cluster(1..=4, &[3, 4]);
    for (broker, rack) in brokers.iter_mut().zip(["a", "a", "b", "b"]) {
        broker.unit = Some(rack.to_owned());
    }
    let assign = |before: &[AssignedPartition]| {
        assign_replicas(&brokers, before, AssignmentGoal::NecessaryMoves)
            .map_err(|o| o[0].to_string())
    };
    let apart = assign(&[partition(0, &[1, 3], 2)]);
    assert_eq!(
        apart.unwrap_err(),
        "replicas would be in fewer racks or hosts (1) than now: velib (2)"
    );
    // A partition that was in a single rack, or has a single replica, loses no rack diversity.
    assert!(assign(&[partition(0, &[3, 4], 2), partition(1, &[4], 1)]).is_ok());
}

#[test]
fn target_disk_needs_twenty_percent_headroom() {
    let before = [partition(0, &[1], 2)];
    let mut brokers = cluster(1..=2, &[]);
    brokers[1].free = Some(120);
    assert_eq!(
        assign_replicas(&brokers, &before, AssignmentGoal::NecessaryMoves)
            .unwrap()
            .bytes,
        100
    );
    brokers[1].free = Some(119);
    let obstacles = assign_replicas(&brokers, &before, AssignmentGoal::NecessaryMoves).unwrap_err();
    assert!(
        obstacles[0]
            .to_string()
            .starts_with("broker 2 has 119 bytes free and would get 100")
    );
}
