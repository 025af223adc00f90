//! Samples a running cluster: hosts, instances, topics and consumer groups. It changes nothing.
//!
//! 1. Each host, broker and source of metrics is sampled by itself with a deadline, so a dead one
//!    delays no other.
//! 2. Samples go into ring buffers of fixed size.
//! 3. [`Collector::snapshot`] reads only these buffers. What does not answer is listed as missing,
//!    never shown as zero.
//! 4. Alerts, charts and Prometheus' metrics are computed from snapshots alone.
//!
//! | step | modules |
//! |---|---|
//! | sample a host | `host_sampler` runs `sample.sh`; `host_counters`, `host_usage` and [`board`] read it |
//! | sample a service | `service_metrics`, `status_sampler`, `broker_sampler` |
//! | keep samples | `sample_history` |
//! | make a [`ClusterSnapshot`] | `collector`, `topic_snapshots` |
//! | use it | [`alerts`] with [`alert_kind`], [`timeline`], [`prometheus`] |
//!
//! [`instance_logs`] stands apart: it asks a host only when somebody wants to know why an instance
//! is down. `docs/design/live-cluster.md` has the reasons for the design.

pub mod alert_kind;
pub mod alerts;
pub mod board;
mod board_examination;
mod broker_sampler;
mod collector;
mod host_counters;
mod host_sampler;
mod host_usage;
pub mod instance_logs;
pub mod power_cuts;
pub mod prometheus;
mod sample_history;
mod service_metrics;
mod status_sampler;
#[cfg(test)]
mod tests;
pub mod timeline;
mod topic_snapshots;

pub use board_examination::examine_boards;
pub use collector::{ClusterSnapshot, Collector, HostReport, HostSnapshot, InstanceSnapshot};
pub use host_usage::{HostUsage, ProcessState, ProcessUsage};
pub use sample_history::MissingSource;
pub use topic_snapshots::{GroupPartition, GroupSnapshot, PartitionSnapshot, TopicSnapshot};
