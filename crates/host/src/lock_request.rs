//! The requests and responses with which a single host takes part in the cluster's lock.

use serde::{Deserialize, Serialize};

use sdtd_facts::FOLDER_FUNCTIONS;
use sdtd_model::format::shell::quote;
use sdtd_model::unix_time_seconds;

use super::step_script::{HostStatePaths, LEDGER_FUNCTIONS};

/// The seconds after which a lock that was not renewed is free for others.
pub const LEASE_SECONDS: u64 = 90;
/// The maximum size of a lock's owner as JSON. A longer one counts as damaged.
const MAX_OWNER_BYTES: usize = 1024;
/// The shell functions that add and remove the SSH keys with which hosts reach each other during a
/// run, in a login user's `authorized_keys`.
pub const PEER_KEY_FUNCTIONS: &str = include_str!("keys.sh");

/// The run that owns a lock. Hosts store it as one line of JSON, and compare it as text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockOwner {
    /// The ID of the run that owns the lock.
    pub run: String,
    /// The user who started the run that owns the lock.
    pub user: String,
    /// The machine that sdtd runs on.
    pub machine: String,
    /// The PID of sdtd on that machine.
    pub pid: u32,
    /// When the run took the lock, in seconds since 1970.
    pub since: u64,
}

impl LockOwner {
    /// Returns this process as the owner of a lock that it takes now.
    #[must_use]
    pub fn current_process(run: &str) -> Self {
        Self {
            run: run.to_owned(),
            user: std::env::var("USER")
                .or_else(|_| std::env::var("LOGNAME"))
                .unwrap_or_default(),
            machine: machine_name(),
            pid: std::process::id(),
            since: unix_time_seconds(),
        }
    }

    /// Whether the owner was a process of this machine that no longer runs; `false` on a system
    /// without `/proc`.
    #[must_use]
    pub fn is_known_dead(&self) -> bool {
        self.machine == machine_name()
            && std::path::Path::new("/proc/self").exists()
            && !std::path::Path::new(&format!("/proc/{}", self.pid)).exists()
    }

    /// Names the person, such as `ada on desk`.
    #[must_use]
    pub fn holder(&self) -> String {
        let user = Some(self.user.as_str()).filter(|user| !user.is_empty());
        format!("{} on {}", user.unwrap_or("somebody"), self.machine)
    }

    /// Describes the owner for messages, with the seconds since it last renewed the lock.
    #[must_use]
    pub fn describe(&self, age_s: u64) -> String {
        let (holder, Self { pid, run, .. }) = (self.holder(), self);
        let held_s = unix_time_seconds().saturating_sub(self.since);
        format!("{holder} (process {pid}, run {run}) for {held_s} s, last renewed {age_s} s ago")
    }
}

/// Host names alone are not unique, so the beginning of the machine ID is added.
fn machine_name() -> String {
    let id = read_trimmed("/etc/machine-id");
    let name = read_trimmed("/proc/sys/kernel/hostname");
    match id.get(..8) {
        Some(id) => format!("{name}-{id}"),
        None => name,
    }
}

fn read_trimmed(path: &str) -> String {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    text.trim().to_owned()
}

/// A request about the cluster's lock to one host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockRequest {
    /// Take the lock, if it is free or has expired.
    Take(LockOwner),
    /// Take the lock, also if it still belongs to an owner that is known to be dead.
    TakeOver {
        /// The run that takes over the lock.
        owner: LockOwner,
        /// The lock's previous owner, which is known to be dead.
        dead: LockOwner,
    },
    /// Renew the lock, if this owner still has it.
    Renew(LockOwner),
    /// Release the lock, if this owner still has it.
    Release(LockOwner),
    /// Remove the lock, whoever has it.
    Break,
}

impl LockRequest {
    /// Returns the function of `lock.sh` that executes this request.
    pub(super) fn shell_function(&self) -> &'static str {
        match self {
            Self::Take(_) | Self::TakeOver { .. } => "take",
            Self::Renew(_) => "renew",
            Self::Release(_) => "release",
            Self::Break => "break_lock",
        }
    }
}

/// A host's response to a [`LockRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockResponse {
    /// The host carried out the lock request.
    Yes,
    /// The caller does not hold the lock. Contains the holder, if any, and the seconds since the
    /// last renewal.
    Held(Option<LockOwner>, u64),
    /// The lock's owner can't be parsed, for example after a full disk. Contains the seconds since
    /// the last renewal.
    HeldByUnknown(u64),
}

/// Returns the shell script that carries out a lock request on a host.
#[must_use]
pub fn lock_script(state_paths: &HostStatePaths, request: &LockRequest) -> String {
    let (owner, dead) = match request {
        LockRequest::Take(owner) | LockRequest::Renew(owner) | LockRequest::Release(owner) => {
            (Some(owner), None)
        }
        LockRequest::TakeOver { owner, dead } => (Some(owner), Some(dead)),
        LockRequest::Break => (None, None),
    };

    format!(
        "lock={}\nowner={}\ndead={}\nlease={LEASE_SECONDS}\n{FOLDER_FUNCTIONS}\n{LEDGER_FUNCTIONS}\n{PEER_KEY_FUNCTIONS}\n{}\n{}\n",
        quote(&format!("{}/lock", state_paths.state)),
        quote(&owner_to_json(owner)),
        quote(&owner_to_json(dead)),
        include_str!("lock.sh"),
        request.shell_function()
    )
}

fn owner_to_json(owner: Option<&LockOwner>) -> String {
    owner
        .and_then(|owner| serde_json::to_string(owner).ok())
        .unwrap_or_default()
}

/// Parses `@lock yes` or `@lock held AGE OWNER`; `None` for other lines.
#[must_use]
pub fn parse_response(line: &str) -> Option<LockResponse> {
    let rest = line.strip_prefix("@lock ")?;
    if rest == "yes" {
        return Some(LockResponse::Yes);
    }

    let (age, owner) = rest
        .strip_prefix("held ")?
        .split_once(' ')
        .unwrap_or((rest, ""));
    let age = age.parse().unwrap_or(0);
    if owner.len() > MAX_OWNER_BYTES {
        return Some(LockResponse::HeldByUnknown(age));
    }
    Some(match serde_json::from_str(owner) {
        Ok(owner) => LockResponse::Held(Some(owner), age),
        Err(_) if owner.is_empty() => LockResponse::Held(None, age),
        Err(_) => LockResponse::HeldByUnknown(age),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owner_is_dead_only_if_its_local_process_has_exited() {
        let mut me = LockOwner::current_process("r1");
        assert!(!me.is_known_dead());
        me.pid = u32::MAX;
        assert!(me.is_known_dead());
        me.machine = "elsewhere".to_owned();
        assert!(!me.is_known_dead(), "nobody knows of processes elsewhere");
    }

    #[test]
    fn lock_responses_are_parsed() {
        let me = LockOwner::current_process("r1");
        let line = format!(
            "@lock held 12 {}",
            serde_json::to_string(&me).expect("it is JSON")
        );
        assert_eq!(
            parse_response(&line),
            Some(LockResponse::Held(Some(me), 12))
        );
        assert_eq!(parse_response("@lock yes"), Some(LockResponse::Yes));
        assert_eq!(
            parse_response("@lock held 3 garbage"),
            Some(LockResponse::HeldByUnknown(3))
        );
        assert_eq!(
            parse_response("@lock held 0 "),
            Some(LockResponse::Held(None, 0))
        );
        assert_eq!(parse_response("something else"), None);
    }
}
