//! The lines of JSON between `sdtd bench` and its workers. Both sides are the same build, so there
//! are no versions.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use sdtd_driver::messaging::BrokerAddress;
use sdtd_model::event::Problem;
use sdtd_security::ClientIdentity;

use super::workload::Workload;

/// The setup that a worker receives as its first line.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct WorkerSetup {
    /// The name of the service's driver.
    pub driver: String,
    pub brokers: Vec<BrokerAddress>,
    /// The certificate for brokers with TLS. It stays in the memory of the worker.
    pub identity: Option<ClientIdentity>,
    pub topic: String,
    pub workload: Workload,
}

/// An order to a worker to write to its partitions for a while, at a rate or as fast as possible.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct WorkerStep {
    pub partitions: Vec<i32>,
    pub bytes_per_s: Option<f64>,
    pub duration: Duration,
    /// The bytes of values after which the step ends early.
    pub max_bytes: u64,
}

/// The bytes and latencies of the messages that a worker had acknowledged, or read back, since its
/// last report.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct TrafficReport {
    /// The total bytes of the messages' values.
    pub bytes: u64,
    /// Latencies in microseconds, each with its number of messages.
    pub latencies: Vec<(u64, u64)>,
    /// The seconds from the start of the step to the last such message.
    pub last_at_s: f64,
}

/// A line from a worker to `sdtd bench`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum WorkerReport {
    /// The worker is running and reaches all brokers.
    Ready,
    /// The worker's traffic since its last report, and the mean number of cores that it has used in
    /// this step.
    Progress {
        acknowledged: TrafficReport,
        read_back: TrafficReport,
        cpu_cores: f64,
    },
    /// The worker has finished the step.
    StepDone,
    /// The worker has failed, and exits.
    Failed(Problem),
}
