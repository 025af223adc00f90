//! Measures the throughput and latency of a cluster, and identifies its bottleneck.
//!
//! 1. A [`LoadForecast`] computes the load on each host, and refuses a load that could fill a disk.
//! 2. Copies of this program, the workers, run on hosts or on this machine. They connect to the
//!    brokers directly.
//! 3. Each worker writes and reads partitions of its own, so latency needs no synchronized clocks.
//! 4. Latency is measured from when a message was due, so a stall counts for all messages that it
//!    delays (no coordinated omission).
//! 5. The [`BenchVerdict`] comes from the hosts' usage during the step with the highest load.

mod bench_result;
mod bench_run;
mod forecast;
mod load_worker;
mod step_measurement;
mod verdict;
mod worker_process;
mod worker_protocol;
mod workload;

pub use bench_result::BenchResult;
pub use bench_run::{BenchEvent, BenchRun};
pub use forecast::LoadForecast;
pub use load_worker::run_load_worker;
pub use step_measurement::{LatencyPercentiles, SecondMeasurement, StepMeasurement};
pub use verdict::{BenchVerdict, Bottleneck};
pub use worker_process::LoadPlacement;
pub use workload::{PayloadKind, Workload};
