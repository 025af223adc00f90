//! Two runs exclude each other: the cluster's lock on fake hosts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use sdtd_host::ConnectedHosts;
use sdtd_host::fake::FakeCluster;
use sdtd_host::lock::{
    LEASE, LockOwner, LockRequest, LockResponse, LockWait, acquire_lock, ask_all_hosts,
};
use sdtd_host::step_script::HostStatePaths;
use sdtd_host::{FakeHost, RemoteHost};
use sdtd_model::StopSignal;
use sdtd_model::error::FailureKind;
use sdtd_model::id::HostName;

/// Three hosts, and where things are on them.
struct Bench {
    world: Arc<Mutex<FakeCluster>>,
    fleet: ConnectedHosts,
    places: BTreeMap<HostName, HostStatePaths>,
    stop: StopSignal,
}

fn bench() -> Bench {
    let world = Arc::new(Mutex::new(FakeCluster::default()));
    let (mut fleet, mut places) = (BTreeMap::new(), BTreeMap::new());
    for name in ["h1", "h2", "h3"] {
        let host: HostName = name.parse().unwrap();
        fleet.insert(host.clone(), RemoteHost::Fake(FakeHost::new(&world, &host)));
        let (state, incoming) = ("/state".to_owned(), "/incoming".to_owned());
        let at = HostStatePaths {
            state,
            incoming,
            pidfiles: false,
        };
        places.insert(host, at);
    }
    Bench {
        world,
        fleet: Arc::new(fleet),
        places,
        stop: StopSignal::default(),
    }
}

/// A run on another machine, of which nothing is known here.
fn stranger() -> LockOwner {
    LockOwner {
        machine: "elsewhere".to_owned(),
        user: "eve".to_owned(),
        since: LockOwner::current_process("other").since - 300,
        ..LockOwner::current_process("other")
    }
}

impl Bench {
    fn hold(&self, hosts: &[&str], owner: &LockOwner, age: u64) {
        let mut world = self.world.lock().unwrap();
        for name in hosts {
            world.hosts.get_mut(*name).unwrap().lock = Some((owner.clone(), age));
        }
    }

    fn held_by(&self, host: &str) -> Option<String> {
        let world = self.world.lock().unwrap();
        world.hosts[host]
            .lock
            .as_ref()
            .map(|(owner, _)| owner.run.clone())
    }

    async fn take(
        &self,
        run: &str,
    ) -> Result<sdtd_host::lock::ClusterLock, sdtd_model::error::CommandFailure> {
        let how = LockWait {
            timeout: Duration::ZERO,
            stop: &self.stop,
        };
        acquire_lock(&self.fleet, &self.places, run, how).await
    }
}

#[tokio::test]
async fn the_second_run_is_told_who_holds_the_lock_and_takes_nothing() {
    let bench = bench();
    bench.hold(&["h1", "h2", "h3"], &stranger(), 12);
    let refused = bench.take("mine").await.err().unwrap();
    assert_eq!(refused.kind, FailureKind::Locked);
    let told = refused.to_string();
    assert!(
        told.contains("eve on elsewhere") && told.contains("12 s ago"),
        "{told}"
    );
    assert!(told.contains(" for 30"), "since when: {told}");
    assert!(told.contains("sdtd unlock"), "{told}");
    assert_eq!(bench.held_by("h2").as_deref(), Some("other"));
}

#[tokio::test]
async fn a_minority_of_hosts_is_not_enough_and_is_given_back() {
    let bench = bench();
    bench.hold(&["h1", "h2"], &stranger(), 1);
    assert_eq!(
        bench.take("mine").await.err().unwrap().kind,
        FailureKind::Locked
    );
    assert_eq!(bench.held_by("h3"), None, "what was taken is given back");
}

#[tokio::test]
async fn a_majority_is_enough_and_nothing_is_left_behind() {
    let bench = bench();
    bench.hold(&["h1"], &stranger(), 1);
    let guard = bench.take("mine").await.unwrap();
    assert_eq!(bench.held_by("h2").as_deref(), Some("mine"));
    guard.release().await;
    assert_eq!((bench.held_by("h2"), bench.held_by("h3")), (None, None));
    assert_eq!(
        bench.held_by("h1").as_deref(),
        Some("other"),
        "another's is left alone"
    );
}

#[tokio::test]
async fn a_lock_that_was_not_renewed_is_nobodys() {
    let bench = bench();
    bench.hold(&["h1", "h2", "h3"], &stranger(), LEASE + 1);
    assert!(bench.take("mine").await.is_ok());
}

#[tokio::test]
async fn a_dead_run_of_this_machine_is_recognised_at_once() {
    let bench = bench();
    let dead = LockOwner {
        pid: u32::MAX,
        ..LockOwner::current_process("dead")
    };
    bench.hold(&["h1", "h2", "h3"], &dead, 0);
    assert!(bench.take("mine").await.is_ok());
}

#[tokio::test]
async fn of_two_runs_that_see_the_same_dead_one_the_second_takes_nothing() {
    let bench = bench();
    let dead = LockOwner {
        pid: u32::MAX,
        ..LockOwner::current_process("dead")
    };
    bench.hold(&["h1", "h2", "h3"], &dead, 0);
    let take_over = |run: &str| LockRequest::TakeOver {
        owner: LockOwner::current_process(run),
        dead: dead.clone(),
    };
    let first = ask_all_hosts(&bench.fleet, &bench.places, &take_over("first")).await;
    assert!(
        first
            .iter()
            .all(|(_, answer)| answer == &Ok(LockResponse::Yes))
    );
    let second = ask_all_hosts(&bench.fleet, &bench.places, &take_over("second")).await;
    let held = |answer: &Result<LockResponse, _>| matches!(answer, Ok(LockResponse::Held(Some(other), _)) if other.run == "first");
    assert!(second.iter().all(|(_, answer)| held(answer)), "{second:?}");
}

#[tokio::test]
async fn a_run_tries_again_where_nobody_got_most_of_the_hosts() {
    let mut bench = bench();
    let h3: HostName = "h3".parse().unwrap();
    bench.places.remove(&h3);
    bench.hold(&["h1"], &stranger(), 0);
    let world = Arc::clone(&bench.world);
    // The other one gives back what it got, too.
    tokio::spawn(async move {
        tokio::time::sleep(Duration::from_millis(20)).await;
        world.lock().unwrap().hosts.get_mut("h1").unwrap().lock = None;
    });
    assert!(bench.take("mine").await.is_ok());
}

#[tokio::test]
async fn a_run_that_waits_for_the_lock_ends_when_it_is_interrupted() {
    let bench = bench();
    bench.hold(&["h1", "h2", "h3"], &stranger(), 0);
    bench.stop.request();
    let how = LockWait {
        timeout: Duration::from_secs(10),
        stop: &bench.stop,
    };
    let waited = acquire_lock(&bench.fleet, &bench.places, "mine", how).await;
    assert_eq!(waited.err().unwrap().kind, FailureKind::Interrupted);
}

#[tokio::test]
async fn unlock_takes_it_away_from_anybody() {
    let bench = bench();
    bench.hold(&["h1", "h2", "h3"], &stranger(), 0);
    let answers = ask_all_hosts(&bench.fleet, &bench.places, &LockRequest::Break).await;
    assert!(
        answers
            .iter()
            .all(|(_, answer)| answer == &Ok(LockResponse::Yes))
    );
    assert!(bench.take("mine").await.is_ok());
}

/// Waits until a run was asked to end; a renewal is due every twenty seconds.
async fn asked(stop: &StopSignal) {
    let until = std::time::Instant::now() + Duration::from_secs(60);
    while !stop.is_requested() && std::time::Instant::now() < until {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test]
async fn a_run_whose_lock_is_in_other_hands_is_asked_to_end() {
    let bench = bench();
    let guard = bench.take("mine").await.unwrap();
    bench.hold(&["h1"], &stranger(), 1);
    bench.hold(&["h2"], &stranger(), 1);
    asked(&bench.stop).await;
    let lost = guard
        .loss_reason()
        .expect("two of three are another's")
        .cause;
    assert!(lost.contains("eve on elsewhere"), "{lost}");
    guard.release().await;
    assert_eq!(bench.held_by("h1").as_deref(), Some("other"));
}

/// What a host's own shell answers.
fn answered(state: &std::path::Path, ask: &LockRequest) -> LockResponse {
    let at = HostStatePaths {
        state: state.display().to_string(),
        incoming: String::new(),
        pidfiles: true,
    };
    let script = sdtd_host::lock::lock_script(&at, ask);
    let said = std::process::Command::new("sh")
        .args(["-c", &script])
        .output()
        .unwrap();
    let said = String::from_utf8(said.stdout).unwrap();
    sdtd_host::lock::parse_response(said.trim_end()).unwrap_or_else(|| panic!("{said}"))
}

#[test]
fn a_host_knows_whose_its_lock_is() {
    let folder = tempfile::tempdir().unwrap();
    let state = folder.path().join("state");
    let (mine, other) = (LockOwner::current_process("mine"), stranger());
    let ask = |ask: LockRequest| answered(&state, &ask);
    assert_eq!(ask(LockRequest::Take(mine.clone())), LockResponse::Yes);
    assert_eq!(ask(LockRequest::Renew(mine.clone())), LockResponse::Yes);
    assert!(
        matches!(ask(LockRequest::Take(other.clone())), LockResponse::Held(Some(held), _) if held == mine)
    );
    // Somebody took it away: it is nobody's, then another's.
    assert_eq!(ask(LockRequest::Break), LockResponse::Yes);
    assert!(matches!(
        ask(LockRequest::Renew(mine.clone())),
        LockResponse::Held(None, _)
    ));
    assert_eq!(ask(LockRequest::Take(other.clone())), LockResponse::Yes);
    assert!(
        matches!(ask(LockRequest::Renew(mine.clone())), LockResponse::Held(Some(held), _) if held == other)
    );
    // A run that takes all away from a host is not told that it lost the lock there.
    std::fs::remove_dir_all(&state).unwrap();
    assert_eq!(ask(LockRequest::Renew(mine)), LockResponse::Yes);
}
