//! The commands that protect a cluster's data: security, logins, secrets and backups.

pub mod backup;
pub mod restore;
pub mod secret;
pub mod security;
pub mod users;
