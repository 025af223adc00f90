//! Tests of runs that race for a host's lock, with the real `lock.sh`.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};
use std::time::{Duration, SystemTime};

use sdtd_testkit::{installed_shells, shell_command};

use crate::lock::{
    LEASE_SECONDS, LockOwner, LockRequest, LockResponse, lock_script, parse_response,
};
use crate::step_script::HostStatePaths;

/// A run that sends its lock request once for each line that is written to `go`.
struct Contender {
    owner: LockOwner,
    child: Child,
    go: ChildStdin,
    answers: BufReader<ChildStdout>,
}

impl Contender {
    fn start(
        shell: &[&str],
        state: &Path,
        request: impl Fn(LockOwner) -> LockRequest,
        run: &str,
    ) -> Self {
        let state_paths = HostStatePaths {
            state: state.display().to_string(),
            incoming: String::new(),
            pidfiles: true,
        };
        let owner = LockOwner::current_process(run);
        // Each request runs the whole script in a subshell.
        let request = lock_script(&state_paths, &request(owner.clone()));
        let mut shell = shell_command(shell);
        shell.args([
            "-c",
            &format!("while read -r _; do (\n{request}\n) </dev/null; done"),
        ]);
        let mut child = shell
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        Self {
            owner,
            go: child.stdin.take().unwrap(),
            answers: BufReader::new(child.stdout.take().unwrap()),
            child,
        }
    }

    fn answer(&mut self) -> LockResponse {
        let mut line = String::new();
        self.answers.read_line(&mut line).unwrap();
        parse_response(line.trim_end()).unwrap_or_else(|| panic!("{line:?}"))
    }

    fn end(self) {
        let Self { mut child, go, .. } = self;
        drop(go);
        child.wait().unwrap();
    }
}

/// Races two runs for the lock. In each round exactly one must win, and the loser's response must
/// name the winner.
fn compete(
    shell: &[&str],
    rounds: usize,
    request: impl Fn(LockOwner) -> LockRequest,
    prepare: impl Fn(&Path),
) {
    let folder = tempfile::tempdir().unwrap();
    let state: PathBuf = folder.path().join("state");
    let start = |run| Contender::start(shell, &state, &request, run);
    let mut runs = [start("first"), start("second")];
    for round in 0..rounds {
        let _ = fs::remove_dir_all(&state);
        prepare(&state.join("lock"));
        // Vary the delay, so that the second request arrives during or just after the first.
        let pause = Duration::from_millis(u64::try_from(round).unwrap() % 8);
        for run in &mut runs {
            run.go.write_all(b"\n").unwrap();
            std::thread::sleep(pause);
        }
        let answers = runs.each_mut().map(Contender::answer);
        let winner = match &answers {
            [LockResponse::Yes, LockResponse::Held(Some(other), _)] if *other == runs[0].owner => 0,
            [LockResponse::Held(Some(other), _), LockResponse::Yes] if *other == runs[1].owner => 1,
            _ => panic!("{shell:?}, round {round}: {answers:?}"),
        };
        let named = fs::read_to_string(state.join("lock/owner")).unwrap();
        assert!(
            named.contains(&format!("\"{}\"", runs[winner].owner.run)),
            "{named}"
        );
    }
    runs.into_iter().for_each(Contender::end);
}

fn name_owner(lock: &Path, owner: &LockOwner) {
    fs::create_dir_all(lock).unwrap();
    let text = serde_json::to_string(owner).unwrap();
    fs::write(lock.join("owner"), format!("{text}\n")).unwrap();
}

fn dead_owner() -> LockOwner {
    LockOwner {
        pid: u32::MAX,
        ..LockOwner::current_process("killed")
    }
}

#[test]
#[ignore = "slow"]
fn concurrent_takeovers_from_a_dead_owner_have_one_winner() {
    let dead = dead_owner();
    let shells = installed_shells();
    for shell in &shells {
        let rounds = 1000_usize.div_ceil(shells.len());
        let ask = |owner| LockRequest::TakeOver {
            owner,
            dead: dead.clone(),
        };
        compete(shell, rounds, ask, |lock| name_owner(lock, &dead));
    }
}

#[test]
fn race_for_an_expired_or_free_lock_has_one_winner() {
    let expired = |lock: &Path| {
        name_owner(lock, &dead_owner());
        let long_ago = SystemTime::now() - Duration::from_secs(LEASE_SECONDS + 10);
        let file = fs::File::options().append(true).open(lock.join("owner"));
        file.unwrap().set_modified(long_ago).unwrap();
    };
    let cut_off = |lock: &Path| fs::create_dir_all(lock).unwrap();
    for shell in &installed_shells() {
        compete(shell, 20, LockRequest::Take, expired);
        compete(shell, 20, LockRequest::Take, cut_off);
        compete(shell, 20, LockRequest::Take, |_| {});
    }
}

#[test]
fn takeover_fails_if_the_lock_has_a_new_owner() {
    let folder = tempfile::tempdir().unwrap();
    let state = folder.path().join("state");
    for shell in &installed_shells() {
        name_owner(&state.join("lock"), &LockOwner::current_process("new"));
        let ask = |owner| LockRequest::TakeOver {
            owner,
            dead: dead_owner(),
        };
        let mut late = Contender::start(shell, &state, ask, "late");
        late.go.write_all(b"\n").unwrap();
        let answer = late.answer();
        assert!(
            matches!(&answer, LockResponse::Held(Some(other), _) if other.run == "new"),
            "{answer:?}"
        );
        late.end();
    }
}
