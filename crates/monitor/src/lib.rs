//! Samples a running cluster: hosts, instances, topics and consumer groups. It changes nothing.
//!
//! 1. Each host, broker and source of metrics is sampled independently with a timeout, so a dead
//!    source delays no other.
//! 2. Samples go into ring buffers of fixed size.
//! 3. [`Collector::snapshot`] reads only these buffers. An unresponsive source is listed as
//!    missing, never shown as zero.
//! 4. Findings, alerts, charts and Prometheus' metrics are computed from snapshots alone.
//!
//! | step | modules |
//! |---|---|
//! | sample a host | `host_sampler` runs `sample.sh`; `host_counters`, `host_usage`, `board`, `power_cuts` and `deadlines` read it |
//! | sample a service | `service_metrics`, `status_sampler` with `diagnosis`, `broker_sampler` |
//! | compare with the inventory | `deployment_state` |
//! | keep samples | `sample_history` |
//! | make a [`ClusterSnapshot`] | `collector`, `topic_snapshots`, `consumer_progress`; `examination` for a whole cluster |
//! | judge it | `health`, with `blocked_partitions` |
//! | follow it over time | `alerts`, `watch_check`, `timeline`, `prometheus` |
//!
//! `instance_logs` is separate: it queries a host only on demand. `docs/design/live-cluster.md` has
//! the reasons for the design.

mod alerts;
mod blocked_partitions;
mod board;
mod broker_sampler;
mod cluster_snapshot;
mod collector;
mod consumer_progress;
mod deadlines;
mod deployment_state;
mod diagnosis;
mod examination;
mod health;
mod host_counters;
mod host_sampler;
mod host_usage;
mod instance_logs;
mod power_cuts;
mod prometheus;
mod sample_history;
mod service_metrics;
mod status_sampler;
#[cfg(test)]
mod tests;
mod timeline;
mod topic_snapshots;
mod watch_check;

pub use alerts::{AlertChange, FindingTracker, OpenAlerts};
pub use blocked_partitions::{BrokerHosts, count_blocked_partitions};
pub use cluster_snapshot::{ClusterSnapshot, HostReport, HostSnapshot, InstanceSnapshot};
pub use collector::Collector;
pub use consumer_progress::Progress;
pub use deadlines::{CertificateExpiry, CertificatePurpose, HostDeadlines, describe_backups};
pub use deployment_state::{DeploymentState, Drift, StateEvidence, find_unit};
pub use diagnosis::{Diagnosis, EXIT_CAUSES};
pub use examination::{create_deployed_prober, examine_boards, examine_cluster};
pub use health::{
    Effect, Evidence, Finding, FindingKind, KindDefinition, Onset, Severity, Source, Text, assess,
    assess_once, beyond_end_notes, capitalize, finding_reference, is_healthy, list_notes,
    summarize,
};
pub use host_usage::{HostUsage, ProcessState, ProcessUsage};
pub use instance_logs::{READ_FACTOR, fetch_log_lines, log_choice_script, log_tail_script};
pub use power_cuts::PowerCut;
pub use prometheus::{format_alerting_rules, format_grafana_dashboard, format_metrics};
pub use sample_history::{MissingSource, Silence};
pub use timeline::{ClusterTimeline, TransitionKind};
pub use topic_snapshots::{GroupPartition, GroupSnapshot, PartitionSnapshot, TopicSnapshot};
pub use watch_check::WatchMemory;
