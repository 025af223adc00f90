//! Checks running instances and services: by probes, quorums and drivers.

mod probe;
mod quorum;
mod status;

pub use probe::Prober;
pub use status::InstanceStatus;
