//! Checks running instances and services: by probes, quorums and drivers.
//!
//! A [`Prober`] runs a probe once, and returns yes, not yet or broken. Waiting and retrying are up
//! to its caller. "Broken" means that waiting will not help, so an unresponsive host or port is
//! only "not yet".

mod cluster;
mod crash;
mod http;
mod probe;
mod quorum;
mod sole_copies;
mod status;
mod summary;

pub use cluster::{FailedCheck, run_checks, verify_cluster};
pub use crash::{data_repair_advice, package_repair_advice};
pub use http::{HttpRequest, HttpResponse};
pub use probe::Prober;
pub use status::InstanceStatus;
pub use summary::{client_address, instance_summaries};
