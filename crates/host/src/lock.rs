//! The cluster's lock: two runs never change a cluster at the same time.
//!
//! It is a folder on every host, which names its owner. A run holds the lock when it holds it on more than half of the
//! hosts. A host answers one request after the other (`lock.sh`). The owner renews the lock while it works, so the lock
//! of a dead owner expires; if the owner ran on this machine, its end is recognized at once. A run that loses its lock
//! (`unlock` removed it, or this machine slept for longer than a lease) ends like one that was interrupted. Runs that
//! change nothing take no lock. Runs without root's rights can't take it, and only wait until it is free.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use tokio::task::{AbortHandle, JoinSet};

use sdtd_model::StopSignal;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_model::retry::Retry;

pub use super::lock_request::{
    LEASE, LockOwner, LockRequest, LockResponse, lock_script, parse_response,
};

use super::host_error::{HostError, host_problem};
use super::remote_host::ConnectedHosts;
use super::step_script::HostStatePaths;

/// The pause between two renewals, and the shorter one after a renewal that did not reach most hosts.
const RENEW_EVERY: Duration = Duration::from_secs(20);
const RENEW_AGAIN: Duration = Duration::from_secs(2);
/// How often the clock is checked for the next renewal, so that a machine that slept renews without delay.
const TICK: Duration = Duration::from_secs(1);
/// The pause between two attempts of a run that waits for the lock.
const TRY_EVERY: Duration = Duration::from_secs(2);

/// How often a run tries again at once when several runs tried together and none got most of the hosts.
const MAX_TIES: u32 = 10;

/// The cluster's lock, held by this run. A background task renews it until it is released.
pub struct ClusterLock {
    lock: Arc<HeldLock>,
    renewing: AbortHandle,
}

/// The state that a held cluster lock shares with its renewal task: the hosts, the owner, and why it was lost.
struct HeldLock {
    connected_hosts: ConnectedHosts,
    state_paths: BTreeMap<HostName, HostStatePaths>,
    owner: LockOwner,
    /// Why the lock was lost, if it was.
    lost: OnceLock<Problem>,
}

/// How long a run waits for the cluster's lock, and the stop signal that ends the wait or reports the lock's loss.
#[derive(Clone, Copy)]
pub struct LockWait<'a> {
    /// The longest time to wait while another run holds the lock.
    pub timeout: Duration,
    /// Ends the wait if it is requested. It is requested in turn if the lock is lost later.
    pub stop: &'a StopSignal,
}

/// Locks the cluster on a majority of hosts, retrying until `wait.timeout`, and starts a task that renews the lock.
/// That task requests `wait.stop` if the lock is lost.
///
/// # Errors
/// When somebody else holds it, a host can't be asked, or the run is interrupted while it waits.
pub async fn acquire_lock(
    connected_hosts: &ConnectedHosts,
    state_paths: &BTreeMap<HostName, HostStatePaths>,
    run: &str,
    wait: LockWait<'_>,
) -> Result<ClusterLock, CommandFailure> {
    let LockWait { timeout, stop } = wait;
    let owner = LockOwner::current_process(run);
    let mut retry = Retry::new("take the lock", TRY_EVERY).within(timeout);
    let mut ties = 0;
    loop {
        let pause = match try_to_acquire(connected_hosts, state_paths, &owner).await? {
            LockAttempt::Taken => break,
            LockAttempt::Tie(_) if ties < MAX_TIES => {
                ties += 1;
                random_pause()
            }
            LockAttempt::Held(problem) | LockAttempt::Tie(problem) => retry
                .next_pause(&problem.cause)
                .ok_or_else(|| CommandFailure::new(FailureKind::Locked, problem))?,
        };
        tokio::time::sleep(pause).await;
        if stop.is_requested() {
            return Err(interrupted_wait_failure());
        }
    }
    let lock = Arc::new(HeldLock {
        connected_hosts: connected_hosts.clone(),
        state_paths: state_paths.clone(),
        owner,
        lost: OnceLock::new(),
    });
    let (renewed, stop) = (Arc::clone(&lock), stop.clone());
    let renewing = tokio::spawn(async move {
        renewed.keep_renewing().await;
        stop.request();
    });
    Ok(ClusterLock {
        lock,
        renewing: renewing.abort_handle(),
    })
}

/// Waits until no living run holds the cluster's lock, without taking it. This needs no root.
///
/// # Errors
/// When the lock is still held after `wait.timeout`, or the run is interrupted while it waits.
pub async fn wait_until_unlocked(
    connected_hosts: &ConnectedHosts,
    state_paths: &BTreeMap<HostName, HostStatePaths>,
    wait: LockWait<'_>,
) -> Result<(), CommandFailure> {
    let mut retry = Retry::new("wait for the lock", TRY_EVERY).within(wait.timeout);
    // A renewal for a run that does not have the lock only names its holder.
    let request = LockRequest::Renew(LockOwner::current_process("nobody"));
    loop {
        let answers = ask_all_hosts(connected_hosts, state_paths, &request).await;
        let held = answers.iter().find_map(|(host, answer)| match answer {
            Ok(LockResponse::Held(Some(other), age)) if *age <= LEASE && !other.is_known_dead() => {
                Some(lock_held_problem(host, &other.describe(*age)))
            }
            _ => None,
        });
        match held {
            None => return Ok(()),
            Some(problem) if retry.pause_after(&problem.cause).await => {}
            Some(problem) => return Err(CommandFailure::new(FailureKind::Locked, problem)),
        }
        if wait.stop.is_requested() {
            return Err(interrupted_wait_failure());
        }
    }
}

fn lock_held_problem(host: &HostName, who: &str) -> Problem {
    let cause = format!("the cluster is locked on {host} by {who}");
    let help = "wait for it with `--lock-wait SECONDS`; if that run is dead, remove its lock with `sdtd unlock`";
    Problem::new(ErrorCode::LockHeld, cause).with_help(help)
}

fn interrupted_wait_failure() -> CommandFailure {
    CommandFailure::from_cause(
        FailureKind::Interrupted,
        ErrorCode::Interrupted,
        "interrupted while waiting for the cluster's lock",
    )
}

impl HeldLock {
    /// Renews the lock until at least half of the hosts say that this run lost it; then stores the reason in `lost`.
    async fn keep_renewing(&self) {
        let (mut last, mut pause) = (SystemTime::now(), RENEW_EVERY);
        while self.lost.get().is_none() {
            tokio::time::sleep(TICK).await;
            // Use the wall clock, which goes on while this machine sleeps. If it was set back, renew now.
            if last.elapsed().is_ok_and(|since| since < pause) {
                continue;
            }
            let ask = LockRequest::Renew(self.owner.clone());
            let answers =
                ask_hosts_within(&self.connected_hosts, &self.state_paths, &ask, RENEW_EVERY).await;
            let count_responses = |is: fn(&LockResponse) -> bool| {
                let answers = answers
                    .iter()
                    .filter_map(|(_, answer)| answer.as_ref().ok());
                answers.filter(|answer| is(answer)).count()
            };
            let all = self.state_paths.len();
            let most = count_responses(|answer| *answer == LockResponse::Yes) * 2 > all;
            pause = if most { RENEW_EVERY } else { RENEW_AGAIN };
            last = SystemTime::now();
            // Hosts that do not answer may still hold it for this run.
            if count_responses(|answer| *answer != LockResponse::Yes) * 2 >= all {
                let _ = self.lost.set(lost_lock_problem(&answers));
            }
        }
    }
}

/// Builds the error message for a run that lost the cluster's lock; it names the new owner if a host reports one.
fn lost_lock_problem(answers: &[(HostName, Result<LockResponse, HostError>)]) -> Problem {
    let other = answers.iter().find_map(|(_, answer)| match answer {
        Ok(LockResponse::Held(Some(other), age)) => Some(other.describe(*age)),
        _ => None,
    });
    let who = other.map_or_else(
        || "somebody removed it (`sdtd unlock`)".to_owned(),
        |other| format!("it is now held by {other}"),
    );
    Problem::new(ErrorCode::LockLost, format!(
        "this run lost the cluster's lock: {who}; it finished the steps that had begun, and stopped"
    ))
    .with_help("check what the other run does (`sdtd status`), then run the same command again")
}

/// The result of one attempt to acquire the cluster's lock: taken, held by another run, or a tie between runs.
enum LockAttempt {
    /// This run has it.
    Taken,
    /// Another run has it.
    Held(Problem),
    /// Several runs tried at the same moment, and none got most of the hosts.
    Tie(Problem),
}

/// Returns a random time of up to half a second, so that two runs do not collide again.
fn random_pause() -> Duration {
    Duration::from_millis(fastrand::u64(..500))
}

/// Returns the largest number of hosts on which one and the same other run holds the lock.
fn count_most_held(answers: &[(HostName, Result<LockResponse, HostError>)]) -> usize {
    let mut runs: BTreeMap<&str, usize> = BTreeMap::new();
    for (_, answer) in answers {
        if let Ok(LockResponse::Held(Some(other), _)) = answer {
            *runs.entry(&other.run).or_default() += 1;
        }
    }
    runs.into_values().max().unwrap_or_default()
}

/// Tries once to lock all hosts, taking over from dead owners; without a majority it releases them and says why.
/// Fails if it gets no majority only because hosts can't be asked.
async fn try_to_acquire(
    connected_hosts: &ConnectedHosts,
    state_paths: &BTreeMap<HostName, HostStatePaths>,
    owner: &LockOwner,
) -> Result<LockAttempt, CommandFailure> {
    let mut answers = ask_all_hosts(
        connected_hosts,
        state_paths,
        &LockRequest::Take(owner.clone()),
    )
    .await;
    for (host, answer) in &mut answers {
        if let Ok(LockResponse::Held(Some(dead), _)) = answer
            && dead.is_known_dead()
            && let (Some(remote), Some(at)) = (connected_hosts.get(host), state_paths.get(host))
        {
            let (owner, dead) = (owner.clone(), dead.clone());
            *answer = remote
                .request_lock(at, &LockRequest::TakeOver { owner, dead })
                .await;
        }
    }
    let taken = answers
        .iter()
        .filter(|(_, a)| matches!(a, Ok(LockResponse::Yes)))
        .count();
    if taken * 2 > answers.len() {
        return Ok(LockAttempt::Taken);
    }
    let is_tie = taken > 0 && count_most_held(&answers) * 2 <= answers.len();
    ask_all_hosts(
        connected_hosts,
        state_paths,
        &LockRequest::Release(owner.clone()),
    )
    .await;
    let mut unreachable = Vec::new();
    for (host, answer) in answers {
        let who = match answer {
            Ok(LockResponse::Held(Some(other), age)) => other.describe(age),
            Ok(LockResponse::Held(None, _) | LockResponse::HeldByUnknown(_)) => {
                "somebody".to_owned()
            }
            Ok(LockResponse::Yes) => continue,
            Err(error) => {
                unreachable.push(host_problem(&host, &error));
                continue;
            }
        };
        let problem = lock_held_problem(&host, &who);
        return Ok(match is_tie {
            true => LockAttempt::Tie(problem),
            false => LockAttempt::Held(problem),
        });
    }
    Err(CommandFailure {
        kind: FailureKind::Unreachable,
        problems: unreachable,
    })
}

/// Sends a lock request to all hosts at once, and returns their responses in the order of host names.
pub async fn ask_all_hosts(
    connected_hosts: &ConnectedHosts,
    state_paths: &BTreeMap<HostName, HostStatePaths>,
    request: &LockRequest,
) -> Vec<(HostName, Result<LockResponse, HostError>)> {
    // The request has a time limit of its own.
    ask_hosts_within(connected_hosts, state_paths, request, Duration::MAX).await
}

/// The limit is for each host by itself, so that one that hangs does not hide what the others say.
async fn ask_hosts_within(
    connected_hosts: &ConnectedHosts,
    state_paths: &BTreeMap<HostName, HostStatePaths>,
    request: &LockRequest,
    within: Duration,
) -> Vec<(HostName, Result<LockResponse, HostError>)> {
    let mut tasks = JoinSet::new();
    for (host, at) in state_paths {
        let (hosts, host, at, ask) = (
            connected_hosts.clone(),
            host.clone(),
            at.clone(),
            request.clone(),
        );
        tasks.spawn(async move {
            let answer = match hosts.get(&host) {
                Some(remote) => tokio::time::timeout(within, remote.request_lock(&at, &ask))
                    .await
                    .unwrap_or(Err(HostError::TimedOut(within))),
                None => Err(HostError::Unreachable("it is not connected".to_owned())),
            };
            (host, answer)
        });
    }
    let mut answers = tasks.join_all().await;
    answers.sort_by(|a, b| a.0.cmp(&b.0));
    answers
}

impl ClusterLock {
    /// Returns why this run lost the lock; `None` while it holds it.
    #[must_use]
    pub fn loss_reason(&self) -> Option<Problem> {
        self.lock.lost.get().cloned()
    }

    /// Stops the renewal and releases the lock on all hosts, ignoring hosts that fail.
    pub async fn release(self) {
        self.renewing.abort();
        let HeldLock {
            connected_hosts: hosts,
            state_paths,
            owner,
            ..
        } = &*self.lock;
        ask_all_hosts(hosts, state_paths, &LockRequest::Release(owner.clone())).await;
    }
}
