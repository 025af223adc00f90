//! Checks running instances and services: by probes, quorums and drivers.

mod cluster;
mod probe;
mod quorum;
mod status;
mod summary;

pub use cluster::verify_cluster;
pub use probe::Prober;
pub use status::InstanceStatus;
pub use summary::{client_address, instance_summaries};
