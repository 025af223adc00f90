//! Starts, upgrades and stops jobs through the job agent in their engine's folder.
//!
//! `protocol` has the requests, `agent` sends them to a hook on a host, and `rollout` decides which
//! to send. See `docs/design/jobs.md`.

mod agent;
mod protocol;
mod rollout;

pub(crate) use agent::HookAgent;
pub(crate) use protocol::{AgentRequest, JobAgent};
pub(crate) use rollout::JobRollout;
