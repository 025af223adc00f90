//! Adds up the reports of all workers and the samples of all hosts during one step of a benchmark.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use sdtd_model::id::HostName;
use sdtd_monitor::{ClusterSnapshot, HostUsage};

use super::worker_protocol::TrafficReport;

/// The fraction of a wanted rate that must be written and read for the rate to count as sustained.
const SUSTAINED_FRACTION: f64 = 0.95;

/// Returns an empty histogram for latencies from 1 microsecond to a day, with an error below 1 %.
pub(super) fn new_latency_histogram() -> Histogram<u64> {
    Histogram::new_with_max(24 * 3_600_000_000, 2)
        .unwrap_or_else(|_| unreachable!("these bounds are valid"))
}

/// Percentiles and the maximum of a latency, in milliseconds.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct LatencyPercentiles {
    /// The median.
    pub p50: f64,
    /// The 95th percentile.
    pub p95: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The 99.9th percentile.
    pub p999: f64,
    /// The maximum.
    pub max: f64,
}

/// The throughput and latency of the messages that were acknowledged, or read back, in a step.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct TrafficMeasurement {
    /// Their number.
    pub messages: u64,
    /// The seconds from the start of the step to the last of them.
    pub seconds: f64,
    /// The bytes of their values per second.
    pub bytes_per_s: f64,
    /// Their latency, from when each was due.
    pub latency_ms: LatencyPercentiles,
}

/// The throughput, latency and host usage during one step of a benchmark.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct StepMeasurement {
    /// The rate that was asked for; `None` for as much as possible.
    pub wanted_bytes_per_s: Option<f64>,
    /// The messages that all in-sync replicas acknowledged.
    pub acknowledged: TrafficMeasurement,
    /// The messages that were read back; `None` if the workload reads nothing.
    pub read_back: Option<TrafficMeasurement>,
    /// The mean usage of each host.
    pub hosts: BTreeMap<HostName, HostUsage>,
    /// The cores that each worker used, by its place.
    pub worker_cores: BTreeMap<String, f64>,
    /// Whether a replica of the benchmark's topic was out of sync at some time.
    pub had_lagging_replicas: bool,
    /// The hosts and instances that did not answer at some time, with the cause.
    pub missing: BTreeMap<String, String>,
}

impl StepMeasurement {
    /// Returns the bytes per second that were both written and, if the workload reads, read back.
    #[must_use]
    pub fn throughput(&self) -> f64 {
        self.acknowledged
            .bytes_per_s
            .min(self.read_back.map_or(f64::MAX, |read| read.bytes_per_s))
    }

    /// Whether the step had a wanted rate, reached at least 95 % of it, and left no message unread.
    #[must_use]
    pub fn is_sustained(&self) -> bool {
        self.wanted_bytes_per_s
            .is_some_and(|wanted| self.throughput() >= wanted * SUSTAINED_FRACTION)
            && self.unread_messages() == 0
    }

    /// Returns how many acknowledged messages were not read back in time; 0 if the workload reads
    /// nothing.
    #[must_use]
    pub fn unread_messages(&self) -> u64 {
        self.read_back.map_or(0, |read| {
            self.acknowledged.messages.saturating_sub(read.messages)
        })
    }
}

/// The total bytes, the duration and the latencies that all workers reported of acknowledged, or of
/// read, messages.
pub(super) struct TrafficSum {
    bytes: u64,
    seconds: f64,
    latencies: Histogram<u64>,
}

impl Default for TrafficSum {
    fn default() -> Self {
        Self {
            bytes: 0,
            seconds: 0.0,
            latencies: new_latency_histogram(),
        }
    }
}

impl TrafficSum {
    /// Adds the bytes and latencies of a worker's report, and extends the duration to its last
    /// message.
    pub fn add_report(&mut self, report: &TrafficReport) {
        self.bytes += report.bytes;
        self.seconds = self.seconds.max(report.last_at_s);
        for (microseconds, count) in &report.latencies {
            self.latencies.saturating_record_n(*microseconds, *count);
        }
    }

    /// Returns throughput and percentiles so far. The throughput is at most `wanted`, which few
    /// messages can exceed.
    pub fn to_measurement(&self, wanted: Option<f64>) -> TrafficMeasurement {
        let [p50, p95, p99, p999, max] = [0.5, 0.95, 0.99, 0.999, 1.0]
            .map(|quantile| self.latencies.value_at_quantile(quantile) as f64 / 1e3);
        TrafficMeasurement {
            messages: self.latencies.len(),
            seconds: self.seconds,
            bytes_per_s: (self.bytes as f64 / self.seconds.max(1e-3))
                .min(wanted.unwrap_or(f64::MAX)),
            latency_ms: LatencyPercentiles {
                p50,
                p95,
                p99,
                p999,
                max,
            },
        }
    }
}

/// Collects the workers' reports and the hosts' samples during a step of a benchmark into its
/// measurement.
#[derive(Default)]
pub(super) struct StepRecorder {
    pub measurement: StepMeasurement,
    pub acknowledged: TrafficSum,
    pub read_back: TrafficSum,
    /// How many samples of each host are in its mean.
    pub sample_counts: BTreeMap<HostName, f64>,
}

impl StepRecorder {
    /// Adds a snapshot to the hosts' mean usage, and notes missing sources and lagging replicas of
    /// `topic`.
    pub fn add_snapshot(&mut self, snapshot: &ClusterSnapshot, topic: &str) {
        let measurement = &mut self.measurement;
        for host in &snapshot.hosts {
            let Some(usage) = &host.usage else { continue };
            let count = self.sample_counts.entry(host.name.clone()).or_default();
            *count += 1.0;
            let mean = measurement
                .hosts
                .entry(host.name.clone())
                .or_insert_with(|| usage.clone());
            mean.cpu += (usage.cpu - mean.cpu) / *count;
            mean.disk_busy += (usage.disk_busy - mean.disk_busy) / *count;
            mean.disk_write_bytes_per_s +=
                (usage.disk_write_bytes_per_s - mean.disk_write_bytes_per_s) / *count;
            mean.received_bytes_per_s +=
                (usage.received_bytes_per_s - mean.received_bytes_per_s) / *count;
            mean.sent_bytes_per_s += (usage.sent_bytes_per_s - mean.sent_bytes_per_s) / *count;
            mean.temperature_c = usage.temperature_c;
        }

        let mut partitions = snapshot
            .topics
            .iter()
            .filter(|other| other.name == topic)
            .flat_map(|topic| &topic.partitions);
        measurement.had_lagging_replicas |= partitions
            .any(|partition| partition.info.in_sync.len() < partition.info.replicas.len());

        measurement.missing.extend(
            snapshot
                .missing
                .iter()
                .map(|missing| (missing.source.clone(), missing.cause.clone())),
        );
    }

    /// Returns a copy of the measurement with the traffic that was reported so far.
    pub fn to_measurement(&self) -> StepMeasurement {
        let wanted = self.measurement.wanted_bytes_per_s;
        StepMeasurement {
            acknowledged: self.acknowledged.to_measurement(wanted),
            read_back: self
                .measurement
                .read_back
                .map(|_| self.read_back.to_measurement(wanted)),
            ..self.measurement.clone()
        }
    }
}
