//! The commands that use a cluster: its topics, messages, groups and jobs.

pub mod consume;
pub mod groups;
pub mod jobs;
pub mod produce;
pub mod topics;
