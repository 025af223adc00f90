//! The cluster's lock: two runs never change a cluster at the same time.
//!
//! 1. The lock is a directory on every host, which names its owner. Each host serializes its lock
//!    requests (`lock.sh`).
//! 2. A run holds the lock when it holds it on more than half of the hosts.
//! 3. The owner renews the lock while it works, so the lock of a dead owner expires. If the owner
//!    ran on this machine, its death is detected immediately.
//! 4. A run that loses its lock ends like one that was interrupted. That happens if `unlock`
//!    removed it, or this machine slept for longer than a lease.
//! 5. Runs that change nothing take no lock. Runs without root privileges can't take it, and only
//!    wait until it is free.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use tokio::task::{AbortHandle, JoinSet};
use tracing::debug;

use sdtd_model::StopSignal;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, describe_problems};
use sdtd_model::id::HostName;
use sdtd_model::retry::Retry;

pub use super::lock_request::{
    LEASE_SECONDS, LockOwner, LockRequest, LockResponse, lock_script, parse_response,
};

use super::connected_hosts::ConnectedHosts;
use super::host_error::{HostError, host_problem};
use super::step_script::HostStatePaths;

/// The interval between renewals of the cluster's lock.
const RENEW_INTERVAL: Duration = Duration::from_secs(20);
/// The pause after a renewal that did not reach a majority of the hosts.
const RENEW_RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// How often the clock is checked, so that a machine that slept renews without delay.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two attempts of a run that waits for the lock.
const ACQUIRE_RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// How often a run retries after a [`LockAttempt::Tie`] without using up its timeout.
const MAX_TIES: u32 = 10;

/// A host's response to a lock request.
type HostResponse = (HostName, Result<LockResponse, HostError>);

/// Why the cluster lock was not acquired.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Another run still held the lock at the timeout.
    #[error("{}", describe_problems(std::slice::from_ref(.0)))]
    Held(Problem),
    /// Fewer than a majority of the hosts responded. There is a problem for each of the others.
    #[error("{}", describe_problems(.0))]
    Unreachable(Vec<Problem>),
    /// The stop signal was raised during the wait.
    #[error("interrupted while waiting for the cluster's lock")]
    Interrupted,
}

impl LockError {
    /// Converts the error into problems with error codes and help texts.
    #[must_use]
    pub fn to_problems(&self) -> Vec<Problem> {
        match self {
            Self::Held(problem) => vec![problem.clone()],
            Self::Unreachable(problems) => problems.clone(),
            Self::Interrupted => vec![Problem::new(ErrorCode::Interrupted, self.to_string())],
        }
    }
}

/// The cluster's lock, held by this run. A background task renews it until it is released.
pub struct ClusterLock {
    lock: Arc<HeldLock>,
    renewing: AbortHandle,
}

/// The state that a [`ClusterLock`] shares with its renewal task.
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
    /// Cancels the wait. The renewal task also triggers this signal if the lock is lost later.
    pub stop: &'a StopSignal,
}

/// Runs `work` while this run holds the cluster's lock, and releases it afterwards.
///
/// If the lock is lost meanwhile, `wait.stop` is requested, and [`ClusterLock::loss_reason`] says
/// why.
///
/// # Errors
/// When another run holds the lock for longer than `wait.timeout`, no majority of the hosts is
/// reachable, or the run is interrupted while it waits. `work` has not begun then.
pub async fn with_lock<T>(
    connected_hosts: &ConnectedHosts,
    state_paths: &BTreeMap<HostName, HostStatePaths>,
    run: &str,
    wait: LockWait<'_>,
    work: impl AsyncFnOnce(&ClusterLock) -> T,
) -> Result<T, LockError> {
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
) -> Result<ClusterLock, LockError> {
    let LockWait { timeout, stop } = wait;
    let owner = LockOwner::current_process(run);
    let mut retry = Retry::new("take the lock", ACQUIRE_RETRY_INTERVAL).within(timeout);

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
                .ok_or(LockError::Held(problem))?,
        };
        debug!(?pause, ties, "waiting for the cluster's lock");
        tokio::time::sleep(pause).await;
        if stop.is_cancelled() {
            return Err(LockError::Interrupted);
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
        stop.cancel();
    });
    Ok(ClusterLock {
        lock,
        renewing: renewing.abort_handle(),
    })
}

/// Waits until no living run holds the cluster's lock, without taking it. This needs no root.
///
/// # Errors
/// [`LockError::Held`] if it is still held after `wait.timeout`; [`LockError::Interrupted`].
pub async fn wait_until_unlocked(
    connected_hosts: &ConnectedHosts,
    state_paths: &BTreeMap<HostName, HostStatePaths>,
    wait: LockWait<'_>,
) -> Result<(), LockError> {
    let mut retry = Retry::new("wait for the lock", ACQUIRE_RETRY_INTERVAL).within(wait.timeout);
    // A renewal by a run that does not hold the lock changes nothing, and reports the holder.
    let request = LockRequest::Renew(LockOwner::current_process("nobody"));
    loop {
        let responses = ask_all_hosts(connected_hosts, state_paths, &request).await;
        let held = responses.iter().find_map(|(host, answer)| match answer {
            Ok(LockResponse::Held(Some(other), age))
                if *age <= LEASE_SECONDS && !other.is_known_dead() =>
            {
                Some(lock_held_problem(host, &other.describe(*age)))
            }
            _ => None,
        });

        match held {
            None => return Ok(()),
            Some(problem) if retry.pause_after(&problem.cause).await => {}
            Some(problem) => return Err(LockError::Held(problem)),
        }
        if wait.stop.is_cancelled() {
            return Err(LockError::Interrupted);
        }
    }
}

fn lock_held_problem(host: &HostName, who: &str) -> Problem {
    let cause = format!("the cluster is locked on {host} by {who}");
    let help = "wait for it with `--lock-wait SECONDS`; if that run is dead, remove its lock with \
                `sdtd unlock`";
    Problem::new(ErrorCode::LockHeld, cause).with_help(help)
}

impl HeldLock {
    /// Renews the lock, and returns only when it is lost.
    async fn keep_renewing(&self) {
        let mut last = SystemTime::now();
        let mut pause = RENEW_INTERVAL;
        while self.lost.get().is_none() {
            tokio::time::sleep(CLOCK_CHECK_INTERVAL).await;
            // The wall clock, unlike `Instant`, advances during suspend. If set back, renew now.
            if last.elapsed().is_ok_and(|since| since < pause) {
                continue;
            }

            let request = LockRequest::Renew(self.owner.clone());
            let responses = ask_hosts_within(
                &self.connected_hosts,
                &self.state_paths,
                &request,
                RENEW_INTERVAL,
            )
            .await;
            last = SystemTime::now();

            let hosts = self.state_paths.len();
            let granted = count_granted(&responses);
            pause = if granted * 2 > hosts {
                RENEW_INTERVAL
            } else {
                RENEW_RETRY_INTERVAL
            };

            // Only refusals count: unresponsive hosts may still hold the lock for this run.
            let answered = responses
                .iter()
                .filter(|(_, answer)| answer.is_ok())
                .count();
            let refused = answered - granted;
            if refused * 2 >= hosts {
                debug!(refused, hosts, "lost the cluster's lock");
                let _ = self.lost.set(lost_lock_problem(&responses));
            }
        }
    }
}

fn lost_lock_problem(responses: &[HostResponse]) -> Problem {
    let other = responses.iter().find_map(|(_, answer)| match answer {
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
    /// This run holds the lock.
    Taken,
    /// Another run holds the lock.
    Held(Problem),
    /// Several runs tried concurrently, and none got a majority of the hosts.
    Tie(Problem),
}

/// Returns a random backoff of up to half a second, so that two runs do not collide again.
fn random_pause() -> Duration {
    Duration::from_millis(fastrand::u64(..500))
}

fn count_granted(responses: &[HostResponse]) -> usize {
    responses
        .iter()
        .filter(|(_, answer)| matches!(answer, Ok(LockResponse::Yes)))
        .count()
}

/// Returns the largest number of hosts on which one and the same other run holds the lock.
fn count_most_held(responses: &[HostResponse]) -> usize {
    let mut runs: BTreeMap<&str, usize> = BTreeMap::new();
    for (_, answer) in responses {
        if let Ok(LockResponse::Held(Some(other), _)) = answer {
            *runs.entry(&other.run).or_default() += 1;
        }
    }
    runs.into_values().max().unwrap_or_default()
}

/// Tries once to lock all hosts. Fails if only unreachable hosts have prevented a majority.
async fn try_to_acquire(
    connected_hosts: &ConnectedHosts,
    state_paths: &BTreeMap<HostName, HostStatePaths>,
    owner: &LockOwner,
) -> Result<LockAttempt, LockError> {
    let mut responses = ask_all_hosts(
        connected_hosts,
        state_paths,
        &LockRequest::Take(owner.clone()),
    )
    .await;

    // Only this machine can tell that an owner is dead, so that takes a second request.
    for (host, answer) in &mut responses {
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

    let taken = count_granted(&responses);
    if taken * 2 > responses.len() {
        return Ok(LockAttempt::Taken);
    }

    // A minority is of no use to this run, and may keep another from its majority.
    ask_all_hosts(
        connected_hosts,
        state_paths,
        &LockRequest::Release(owner.clone()),
    )
    .await;

    let is_tie = taken > 0 && count_most_held(&responses) * 2 <= responses.len();
    let mut unreachable = Vec::new();
    for (host, answer) in responses {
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
        return Ok(if is_tie {
            LockAttempt::Tie(problem)
        } else {
            LockAttempt::Held(problem)
        });
    }
    Err(LockError::Unreachable(unreachable))
}

/// Sends a lock request to all hosts concurrently. The responses are sorted by host name.
pub async fn ask_all_hosts(
    connected_hosts: &ConnectedHosts,
    state_paths: &BTreeMap<HostName, HostStatePaths>,
    request: &LockRequest,
) -> Vec<(HostName, Result<LockResponse, HostError>)> {
    // `request_lock` has a timeout of its own.
    ask_hosts_within(connected_hosts, state_paths, request, Duration::MAX).await
}

/// The timeout is per host, so that a hanging host does not hide the responses of the others.
async fn ask_hosts_within(
    connected_hosts: &ConnectedHosts,
    state_paths: &BTreeMap<HostName, HostStatePaths>,
    request: &LockRequest,
    within: Duration,
) -> Vec<HostResponse> {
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

    let mut responses = tasks.join_all().await;
    responses.sort_by(|a, b| a.0.cmp(&b.0));
    responses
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

/// A cancelled run can't release its lock. Dropping stops the renewal, so that the lease expires.
impl Drop for ClusterLock {
    fn drop(&mut self) {
        self.renewing.abort();
    }
}
