//! The cluster's lock: two runs never change a cluster at the same time.
//!
//! 1. It is a folder on every host, which names its owner. A host answers one request after the
//!    other (`lock.sh`).
//! 2. A run holds the lock when it holds it on more than half of the hosts.
//! 3. The owner renews the lock while it works, so the lock of a dead owner expires. If the owner
//!    ran on this machine, its end is recognized at once.
//! 4. A run that loses its lock ends like one that was interrupted. That happens if `unlock`
//!    removed it, or this machine slept for longer than a lease.
//! 5. Runs that change nothing take no lock. Runs without root's rights can't take it, and only
//!    wait until it is free.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use tokio::task::{AbortHandle, JoinSet};
use tracing::debug;

use sdtd_model::StopSignal;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_model::retry::Retry;

pub use super::lock_request::{
    LEASE, LockOwner, LockRequest, LockResponse, lock_script, parse_response,
};

use super::connected_hosts::ConnectedHosts;
use super::host_error::{HostError, host_problem};
use super::step_script::HostStatePaths;

/// The pause between two renewals.
const RENEW_EVERY: Duration = Duration::from_secs(20);
/// The pause after a renewal that did not reach most hosts.
const RENEW_AGAIN: Duration = Duration::from_secs(2);
/// How often the clock is checked, so that a machine that slept renews without delay.
const TICK: Duration = Duration::from_secs(1);
/// The pause between two attempts of a run that waits for the lock.
const TRY_EVERY: Duration = Duration::from_secs(2);
/// How often a run tries again at once after a [`LockAttempt::Tie`].
const MAX_TIES: u32 = 10;

/// What a host has answered to a request about the lock.
type HostAnswer = (HostName, Result<LockResponse, HostError>);

/// The cluster's lock, held by this run. A background task renews it until it is released.
pub struct ClusterLock {
    lock: Arc<HeldLock>,
    renewing: AbortHandle,
}

/// What a [`ClusterLock`] shares with the task that renews it.
struct HeldLock {
    connected_hosts: ConnectedHosts,
    state_paths: BTreeMap<HostName, HostStatePaths>,
    owner: LockOwner,
    /// Why the lock was lost, if it was.
    lost: OnceLock<Problem>,
}

/// How a run waits for the cluster's lock.
#[derive(Clone, Copy)]
pub struct LockWait<'a> {
    /// The longest time to wait while another run holds the lock.
    pub timeout: Duration,
    /// Ends the wait if it is requested. It is requested in turn if the lock is lost later.
    pub stop: &'a StopSignal,
}

/// Runs `work` while this run holds the cluster's lock, and releases it afterwards.
///
/// If the lock is lost meanwhile, `wait.stop` is requested, and [`ClusterLock::loss_reason`] says
/// why.
///
/// # Errors
/// When somebody else holds it for longer than `wait.timeout`, most hosts can't be asked, or the
/// run is interrupted while it waits. `work` has not begun then.
pub async fn with_lock<T>(
    connected_hosts: &ConnectedHosts,
    state_paths: &BTreeMap<HostName, HostStatePaths>,
    run: &str,
    wait: LockWait<'_>,
    work: impl AsyncFnOnce(&ClusterLock) -> T,
) -> Result<T, CommandFailure> {
    let lock = acquire_lock(connected_hosts, state_paths, run, wait).await?;
    let result = work(&lock).await;
    lock.release().await;
    Ok(result)
}

/// Locks the cluster on a majority of hosts, and starts the task that renews the lock.
async fn acquire_lock(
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
        debug!(?pause, ties, "waiting for the cluster's lock");
        tokio::time::sleep(pause).await;
        if stop.is_requested() {
            return Err(interrupted_wait_failure());
        }
    }
    debug!(run, "took the cluster's lock");

    let lock = Arc::new(HeldLock {
        connected_hosts: connected_hosts.clone(),
        state_paths: state_paths.clone(),
        owner,
        lost: OnceLock::new(),
    });
    let renewed = Arc::clone(&lock);
    let stop = stop.clone();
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
/// [`FailureKind::Locked`] if it is still held after `wait.timeout`; [`FailureKind::Interrupted`].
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
    let help = "wait for it with `--lock-wait SECONDS`; if that run is dead, remove its lock with \
                `sdtd unlock`";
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
    /// Renews the lock, and returns only when it is lost.
    async fn keep_renewing(&self) {
        let mut last = SystemTime::now();
        let mut pause = RENEW_EVERY;
        while self.lost.get().is_none() {
            tokio::time::sleep(TICK).await;
            // The wall clock goes on while this machine sleeps. If it was set back, renew now.
            if last.elapsed().is_ok_and(|since| since < pause) {
                continue;
            }

            let request = LockRequest::Renew(self.owner.clone());
            let answers = ask_hosts_within(
                &self.connected_hosts,
                &self.state_paths,
                &request,
                RENEW_EVERY,
            )
            .await;
            last = SystemTime::now();

            let hosts = self.state_paths.len();
            let granted = count_granted(&answers);
            pause = if granted * 2 > hosts {
                RENEW_EVERY
            } else {
                RENEW_AGAIN
            };

            // Only refusals count: hosts that do not answer may still hold it for this run.
            let answered = answers.iter().filter(|(_, answer)| answer.is_ok()).count();
            let refused = answered - granted;
            if refused * 2 >= hosts {
                debug!(refused, hosts, "lost the cluster's lock");
                let _ = self.lost.set(lost_lock_problem(&answers));
            }
        }
    }
}

fn lost_lock_problem(answers: &[HostAnswer]) -> Problem {
    let other = answers.iter().find_map(|(_, answer)| match answer {
        Ok(LockResponse::Held(Some(other), age)) => Some(other.describe(*age)),
        _ => None,
    });
    let who = other.map_or_else(
        || "somebody removed it (`sdtd unlock`)".to_owned(),
        |other| format!("it is now held by {other}"),
    );

    let cause = format!(
        "this run lost the cluster's lock: {who}; it finished the steps that had begun, and stopped"
    );
    let help = "check what the other run does (`sdtd status`), then run the same command again";
    Problem::new(ErrorCode::LockLost, cause).with_help(help)
}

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

fn count_granted(answers: &[HostAnswer]) -> usize {
    answers
        .iter()
        .filter(|(_, answer)| matches!(answer, Ok(LockResponse::Yes)))
        .count()
}

/// Returns the largest number of hosts on which one and the same other run holds the lock.
fn count_most_held(answers: &[HostAnswer]) -> usize {
    let mut runs: BTreeMap<&str, usize> = BTreeMap::new();
    for (_, answer) in answers {
        if let Ok(LockResponse::Held(Some(other), _)) = answer {
            *runs.entry(&other.run).or_default() += 1;
        }
    }
    runs.into_values().max().unwrap_or_default()
}

/// Tries once to lock all hosts. It fails if it gets no majority only because hosts can't be asked.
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

    // Only this machine can tell that an owner is dead, so that takes a second request.
    for (host, answer) in &mut answers {
        if let Ok(LockResponse::Held(Some(dead), _)) = answer
            && dead.is_known_dead()
            && let (Some(remote), Some(at)) = (connected_hosts.get(host), state_paths.get(host))
        {
            debug!(%host, run = %dead.run, pid = dead.pid, "taking over the lock of a dead run");
            let request = LockRequest::TakeOver {
                owner: owner.clone(),
                dead: dead.clone(),
            };
            *answer = remote.request_lock(at, &request).await;
        }
    }

    let taken = count_granted(&answers);
    if taken * 2 > answers.len() {
        return Ok(LockAttempt::Taken);
    }

    // A minority is of no use to this run, and may keep another from its majority.
    ask_all_hosts(
        connected_hosts,
        state_paths,
        &LockRequest::Release(owner.clone()),
    )
    .await;

    let is_tie = taken > 0 && count_most_held(&answers) * 2 <= answers.len();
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
    Err(CommandFailure::of_problems(
        FailureKind::Unreachable,
        unreachable,
    ))
}

/// Sends a lock request to all hosts at once. The responses are in the order of the hosts' names.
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
) -> Vec<HostAnswer> {
    let mut tasks = JoinSet::new();
    for (host, at) in state_paths {
        let hosts = connected_hosts.clone();
        let host = host.clone();
        let at = at.clone();
        let request = request.clone();
        tasks.spawn(async move {
            let answer = match hosts.get(&host) {
                Some(remote) => tokio::time::timeout(within, remote.request_lock(&at, &request))
                    .await
                    .unwrap_or(Err(HostError::TimedOut(within))),
                None => Err(HostError::Unreachable("it is not connected".to_owned())),
            };
            if answer != Ok(LockResponse::Yes) {
                let request = request.shell_function();
                debug!(%host, request, ?answer, "the host did not grant a request about the lock");
            }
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
    async fn release(self) {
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

/// A run that is cancelled can't release its lock. It stops renewing it, so that it expires.
impl Drop for ClusterLock {
    fn drop(&mut self) {
        self.renewing.abort();
    }
}
