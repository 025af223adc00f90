//! Tests of a host's response to each lock request, in each state of the lock.

use std::fs;
use std::time::{Duration, SystemTime};

use sdtd_testkit::ShellTest;

use crate::lock::{
    LEASE_SECONDS, LockOwner, LockRequest, LockResponse, lock_script, parse_response,
};
use crate::step_script::HostStatePaths;

/// The state that a lock is in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LockState {
    /// The cluster has nothing on the host.
    NoFolder,
    /// The cluster has a state directory on the host, without a lock.
    Free,
    /// A run was interrupted before it wrote the `owner` file's content.
    Unnamed,
    /// A full disk has truncated the `owner` file.
    Torn,
    /// This run holds the lock.
    Mine,
    /// Another run holds the lock.
    Others,
    /// Another run holds the lock, but its lease has expired.
    Expired,
}

use LockState::{Expired, Free, Mine, NoFolder, Others, Torn, Unnamed};

fn owner(run: &str) -> LockOwner {
    LockOwner {
        since: 1,
        ..LockOwner::current_process(run)
    }
}

fn mine() -> LockOwner {
    owner("mine")
}

fn others() -> LockOwner {
    owner("others")
}

/// Brings the lock into a state.
fn prepare(test: &ShellTest, state: LockState) {
    let _ = fs::remove_dir_all(test.path("state"));
    let name = |owner: &LockOwner| format!("{}\n", serde_json::to_string(owner).unwrap());
    let text = match state {
        NoFolder => return,
        Free => return fs::create_dir(test.path("state")).unwrap(),
        Unnamed => String::new(),
        Torn => name(&others())[..20].to_owned(),
        Mine => name(&mine()),
        Others | Expired => name(&others()),
    };
    let file = test.write("state/lock/owner", &text);
    if state == Expired {
        let long_ago = SystemTime::now() - Duration::from_secs(LEASE_SECONDS + 10);
        let file = fs::File::options().append(true).open(file).unwrap();
        file.set_modified(long_ago).unwrap();
    }
}

/// Describes a response: `yes`, or who holds the lock.
fn describe(response: LockResponse) -> &'static str {
    match response {
        LockResponse::Yes => "yes",
        LockResponse::Held(None, _) => "somebody",
        LockResponse::HeldByUnknown(_) => "unknown",
        LockResponse::Held(Some(owner), _) if owner == mine() => "mine",
        LockResponse::Held(Some(_), _) => "others",
    }
}

/// Sends a request and returns the response, and the lock's owner afterwards.
fn ask(test: &ShellTest, request: &LockRequest) -> (&'static str, String) {
    let state_paths = HostStatePaths {
        state: test.path_text("state"),
        incoming: String::new(),
        pidfiles: true,
    };
    let out = test.run(&lock_script(&state_paths, request));
    let response = parse_response(out.stdout.trim_end());
    let response = response.unwrap_or_else(|| panic!("{}: {out:?}", test.shell_name()));
    let named = test.read("state/lock/owner");
    let owner: Option<LockOwner> = serde_json::from_str(&named).ok();
    (describe(response), owner.map_or(named, |owner| owner.run))
}

#[test]
fn lock_requests_respect_the_current_owner() {
    let take_over = |dead| LockRequest::TakeOver {
        owner: mine(),
        dead,
    };
    // The request, and for some states the expected response and owner.
    let cases = [
        (
            LockRequest::Take(mine()),
            vec![
                (NoFolder, "yes", "mine"),
                (Free, "yes", "mine"),
                (Unnamed, "yes", "mine"),
                (Torn, "unknown", "{\"run\":\"others\",\"use"),
                (Mine, "yes", "mine"),
                (Others, "others", "others"),
                (Expired, "yes", "mine"),
            ],
        ),
        (
            take_over(others()),
            vec![
                (NoFolder, "yes", "mine"),
                (Others, "yes", "mine"),
                (Expired, "yes", "mine"),
            ],
        ),
        // Another run has already taken the lock over from the dead owner.
        (
            take_over(owner("dead")),
            vec![(Others, "others", "others"), (Mine, "yes", "mine")],
        ),
        (
            LockRequest::Renew(mine()),
            vec![
                // A run that removes the cluster from the host removes the lock with it.
                (NoFolder, "yes", ""),
                (Free, "somebody", ""),
                (Unnamed, "somebody", ""),
                (Mine, "yes", "mine"),
                (Others, "others", "others"),
                (Expired, "others", "others"),
            ],
        ),
        (
            LockRequest::Release(mine()),
            vec![
                (NoFolder, "yes", ""),
                (Free, "yes", ""),
                (Mine, "yes", ""),
                (Others, "yes", "others"),
                (Expired, "yes", "others"),
            ],
        ),
        (
            LockRequest::Break,
            vec![
                (NoFolder, "yes", ""),
                (Free, "yes", ""),
                (Torn, "yes", ""),
                (Others, "yes", ""),
            ],
        ),
    ];
    for test in ShellTest::in_each_shell() {
        for (request, states) in &cases {
            for (state, answer, named) in states {
                prepare(&test, *state);
                let case = format!("{}: {request:?} where it is {state:?}", test.shell_name());
                assert_eq!(
                    ask(&test, request),
                    (*answer, (*named).to_owned()),
                    "{case}"
                );
                // Only a run that takes the lock makes the cluster's folder.
                let is_there = test.path("state").exists();
                let is_taken = *named == "mine";
                assert_eq!(is_there, *state != NoFolder || is_taken, "{case}");
            }
        }
    }
}

#[test]
fn a_renewed_lock_does_not_expire() {
    for test in ShellTest::in_each_shell() {
        prepare(&test, Expired);
        assert_eq!(ask(&test, &LockRequest::Renew(others())).0, "yes");
        assert_eq!(ask(&test, &LockRequest::Take(mine())).0, "others");
    }
}

#[test]
fn taking_the_lock_sweeps_the_relay_keys_of_dead_runs() {
    for test in ShellTest::in_each_shell() {
        let keys = test.write("keys", "mine\na sdtd-fan-out state dead\n");
        let mark = format!("{}\n{}\n", keys.display(), test.path_text("in"));
        test.write("state/fan-out/dead", &mark);
        test.write("in/a.fan-dead", "");
        assert_eq!(ask(&test, &LockRequest::Take(mine())).0, "yes");
        assert_eq!(test.read("keys"), "mine\n", "{}", test.shell_name());
        assert_eq!(test.list("state"), ["lock", "lock/owner"]);
        assert!(test.list("in").is_empty());
    }
}
