//! The SSH keys with which hosts reach each other during a run.

/// The shell functions that add such keys to a login user's `authorized_keys`, and remove them.
pub const PEER_KEYS: &str = include_str!("keys.sh");
