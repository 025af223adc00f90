//! The cluster lock on fake hosts: two runs exclude each other.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use sdtd_host::lock::{
    ClusterLock, LEASE_SECONDS, LockError, LockOwner, LockRequest, LockResponse, LockWait,
    ask_all_hosts, lock_script, parse_response, with_lock,
};
use sdtd_host::{ConnectedHosts, HostStatePaths, RemoteHost};
use sdtd_model::StopSignal;
use sdtd_model::id::HostName;
use sdtd_testkit::fake_host::{FakeCluster, FakeHost};

/// Three fake hosts with their state paths.
struct LockFixture {
    world: Arc<Mutex<FakeCluster>>,
    connected: ConnectedHosts,
    state_paths: BTreeMap<HostName, HostStatePaths>,
    stop: StopSignal,
}

fn three_hosts() -> LockFixture {
    let world = Arc::new(Mutex::new(FakeCluster::default()));
    let (mut connected, mut state_paths) = (BTreeMap::new(), BTreeMap::new());
    for name in ["h1", "h2", "h3"] {
        let host: HostName = name.parse().unwrap();
        connected.insert(host.clone(), RemoteHost::from(FakeHost::new(&world, &host)));
        let (state, incoming) = ("/state".to_owned(), "/incoming".to_owned());
        let paths = HostStatePaths {
            state,
            incoming,
            pidfiles: false,
        };
        state_paths.insert(host, paths);
    }
    LockFixture {
        world,
        connected: connected.into_iter().collect(),
        state_paths,
        stop: StopSignal::default(),
    }
}

/// Returns a lock owner on another machine, whose process can't be checked from here.
fn remote_owner() -> LockOwner {
    LockOwner {
        machine: "elsewhere".to_owned(),
        user: "eve".to_owned(),
        since: LockOwner::current_process("other").since - 300,
        ..LockOwner::current_process("other")
    }
}

impl LockFixture {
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

    /// Takes the lock, and releases it immediately.
    async fn take(&self, run: &str) -> Result<(), LockError> {
        self.with_lock(run, async |_| ()).await
    }

    async fn with_lock<T>(
        &self,
        run: &str,
        work: impl AsyncFnOnce(&ClusterLock) -> T,
    ) -> Result<T, LockError> {
        let wait = LockWait {
            timeout: Duration::ZERO,
            stop: &self.stop,
        };
        with_lock(&self.connected, &self.state_paths, run, wait, work).await
    }
}

#[tokio::test]
async fn a_second_run_is_refused_and_the_error_names_the_owner() {
    let fixture = three_hosts();
    fixture.hold(&["h1", "h2", "h3"], &remote_owner(), 12);
    let refused = fixture.take("mine").await.err().unwrap();
    assert!(matches!(refused, LockError::Held(_)));
    let message = refused.to_string();
    assert!(
        message.contains("eve on elsewhere") && message.contains("12 s ago"),
        "{message}"
    );
    assert!(
        message.contains(" for 30"),
        "the lock's age is missing: {message}"
    );
    assert!(message.contains("sdtd unlock"), "{message}");
    assert_eq!(fixture.held_by("h2").as_deref(), Some("other"));
}

#[tokio::test]
async fn a_minority_of_hosts_is_not_enough_and_is_released() {
    let fixture = three_hosts();
    fixture.hold(&["h1", "h2"], &remote_owner(), 1);
    assert!(matches!(
        fixture.take("mine").await.err().unwrap(),
        LockError::Held(_)
    ));
    assert_eq!(fixture.held_by("h3"), None, "a partial lock is released");
}

#[tokio::test]
async fn a_majority_is_enough_and_nothing_is_left_behind() {
    let fixture = three_hosts();
    fixture.hold(&["h1"], &remote_owner(), 1);
    let owner = fixture.with_lock("mine", async |_| fixture.held_by("h2"));
    assert_eq!(owner.await.unwrap().as_deref(), Some("mine"));
    assert_eq!((fixture.held_by("h2"), fixture.held_by("h3")), (None, None));
    assert_eq!(
        fixture.held_by("h1").as_deref(),
        Some("other"),
        "the other run's lock is kept"
    );
}

#[tokio::test]
async fn an_expired_lease_can_be_taken_over() {
    let fixture = three_hosts();
    fixture.hold(&["h1", "h2", "h3"], &remote_owner(), LEASE_SECONDS + 1);
    assert!(fixture.take("mine").await.is_ok());
}

#[tokio::test]
async fn a_dead_run_on_this_machine_is_detected_immediately() {
    let fixture = three_hosts();
    let dead = LockOwner {
        pid: u32::MAX,
        ..LockOwner::current_process("dead")
    };
    fixture.hold(&["h1", "h2", "h3"], &dead, 0);
    assert!(fixture.take("mine").await.is_ok());
}

#[tokio::test]
async fn only_one_of_two_runs_takes_over_a_dead_owner() {
    let fixture = three_hosts();
    let dead = LockOwner {
        pid: u32::MAX,
        ..LockOwner::current_process("dead")
    };
    fixture.hold(&["h1", "h2", "h3"], &dead, 0);
    let take_over = |run: &str| LockRequest::TakeOver {
        owner: LockOwner::current_process(run),
        dead: dead.clone(),
    };
    let first = ask_all_hosts(
        &fixture.connected,
        &fixture.state_paths,
        &take_over("first"),
    )
    .await;
    assert!(
        first
            .iter()
            .all(|(_, response)| response == &Ok(LockResponse::Yes))
    );

    let second = ask_all_hosts(
        &fixture.connected,
        &fixture.state_paths,
        &take_over("second"),
    )
    .await;
    let held = |response: &Result<LockResponse, _>| matches!(response, Ok(LockResponse::Held(Some(other), _)) if other.run == "first");
    assert!(
        second.iter().all(|(_, response)| held(response)),
        "{second:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_run_retries_if_nobody_got_a_majority() {
    let mut fixture = three_hosts();
    let h3: HostName = "h3".parse().unwrap();
    fixture.state_paths.remove(&h3);
    fixture.hold(&["h1"], &remote_owner(), 0);
    let world = Arc::clone(&fixture.world);
    // The other run releases its partial lock too.
    tokio::spawn(async move {
        tokio::time::sleep(Duration::from_millis(20)).await;
        world.lock().unwrap().hosts.get_mut("h1").unwrap().lock = None;
    });
    assert!(fixture.take("mine").await.is_ok());
}

#[tokio::test]
async fn a_run_that_waits_for_the_lock_ends_when_it_is_interrupted() {
    let fixture = three_hosts();
    fixture.hold(&["h1", "h2", "h3"], &remote_owner(), 0);
    fixture.stop.cancel();
    let wait = LockWait {
        timeout: Duration::from_secs(10),
        stop: &fixture.stop,
    };
    let waited = with_lock(
        &fixture.connected,
        &fixture.state_paths,
        "mine",
        wait,
        async |_| (),
    )
    .await;
    assert!(matches!(waited.err().unwrap(), LockError::Interrupted));
}

#[tokio::test]
async fn unlock_breaks_the_lock_of_any_owner() {
    let fixture = three_hosts();
    fixture.hold(&["h1", "h2", "h3"], &remote_owner(), 0);
    let responses = ask_all_hosts(
        &fixture.connected,
        &fixture.state_paths,
        &LockRequest::Break,
    )
    .await;
    assert!(
        responses
            .iter()
            .all(|(_, response)| response == &Ok(LockResponse::Yes))
    );
    assert!(fixture.take("mine").await.is_ok());
}

/// Waits until the run is asked to stop. The lock is renewed every twenty seconds.
async fn wait_for_stop(stop: &StopSignal) {
    let until = std::time::Instant::now() + Duration::from_secs(60);
    while !stop.is_cancelled() && std::time::Instant::now() < until {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_run_that_lost_its_lock_is_asked_to_stop() {
    let fixture = three_hosts();
    let lost = fixture.with_lock("mine", async |lock| {
        fixture.hold(&["h1", "h2"], &remote_owner(), 1);
        wait_for_stop(&fixture.stop).await;
        lock.loss_reason()
    });

    let lost = lost
        .await
        .unwrap()
        .expect("another run holds two of three hosts");
    assert!(lost.cause.contains("eve on elsewhere"), "{}", lost.cause);
    assert_eq!(fixture.held_by("h1").as_deref(), Some("other"));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_host_that_hangs_does_not_hide_a_lost_lock() {
    let fixture = three_hosts();
    let set_hanging = |hangs| {
        fixture
            .world
            .lock()
            .unwrap()
            .hosts
            .get_mut("h3")
            .unwrap()
            .hangs = hangs
    };
    let lost = fixture.with_lock("mine", async |lock| {
        fixture.hold(&["h1", "h2"], &remote_owner(), 1);
        set_hanging(true);
        wait_for_stop(&fixture.stop).await;

        // A fake host has no timeout, so releasing the lock would block forever.
        set_hanging(false);
        lock.loss_reason()
    });

    assert!(lost.await.unwrap().is_some());
}

/// Runs the lock script in a real shell, and parses its response.
fn run_lock_script(state: &std::path::Path, request: &LockRequest) -> LockResponse {
    let paths = HostStatePaths {
        state: state.display().to_string(),
        incoming: String::new(),
        pidfiles: true,
    };
    let script = lock_script(&paths, request);
    let output = std::process::Command::new("sh")
        .args(["-c", &script])
        .output()
        .unwrap();
    let output = String::from_utf8(output.stdout).unwrap();
    parse_response(output.trim_end()).unwrap_or_else(|| panic!("{output}"))
}

#[test]
fn the_lock_script_tracks_the_owner() {
    let folder = tempfile::tempdir().unwrap();
    let state = folder.path().join("state");
    let (mine, other) = (LockOwner::current_process("mine"), remote_owner());
    let ask = |ask: LockRequest| run_lock_script(&state, &ask);
    assert_eq!(ask(LockRequest::Take(mine.clone())), LockResponse::Yes);
    assert_eq!(ask(LockRequest::Renew(mine.clone())), LockResponse::Yes);
    assert!(
        matches!(ask(LockRequest::Take(other.clone())), LockResponse::Held(Some(held), _) if held == mine)
    );

    // After the lock is broken it is free, and then another run takes it.
    assert_eq!(ask(LockRequest::Break), LockResponse::Yes);
    assert!(matches!(
        ask(LockRequest::Renew(mine.clone())),
        LockResponse::Held(None, _)
    ));
    assert_eq!(ask(LockRequest::Take(other.clone())), LockResponse::Yes);
    assert!(
        matches!(ask(LockRequest::Renew(mine.clone())), LockResponse::Held(Some(held), _) if held == other)
    );

    // A run that deletes a host's state folder has not lost its lock there.
    std::fs::remove_dir_all(&state).unwrap();
    assert_eq!(ask(LockRequest::Renew(mine)), LockResponse::Yes);
}
