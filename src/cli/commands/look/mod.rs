//! The commands that inspect a running cluster.

pub mod dashboard;
pub mod diagram;
pub mod logs;
pub mod report;
pub mod serve_dashboard;
pub mod status;
pub mod top;
pub mod watch;
mod watch_backups;
