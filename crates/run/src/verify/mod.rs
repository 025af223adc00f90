//! Checks running instances and services: by probes, quorums and drivers.

mod http;
mod probe;
mod quorum;
mod status;

pub use http::{HttpRequest, HttpResponse};
pub use probe::Prober;
pub use status::InstanceStatus;
