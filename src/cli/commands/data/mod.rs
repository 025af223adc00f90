//! The commands that use a cluster: its topics, messages, groups and jobs, and its own clients.

pub mod connect;
pub mod consume;
pub mod groups;
pub mod jobs;
pub mod produce;
pub mod shell;
pub mod topics;
