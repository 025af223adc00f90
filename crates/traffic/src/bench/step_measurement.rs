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
    /// The median latency in milliseconds.
    pub p50: f64,
    /// The 95th percentile of the latency in milliseconds.
    pub p95: f64,
    /// The 99th percentile of the latency in milliseconds.
    pub p99: f64,
    /// The 99.9th percentile of the latency in milliseconds.
    pub p999: f64,
    /// The maximum latency in milliseconds.
    pub max: f64,
}

/// The throughput and latency of the messages that were acknowledged, or read back, in a step.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct TrafficMeasurement {
    /// The number of messages that were acknowledged, or read back, in the step.
    pub messages: u64,
    /// The seconds from the start of the step to the last message.
    pub seconds: f64,
    /// The bytes of message values per second.
    pub bytes_per_s: f64,
    /// The messages' latency, measured from when each was due.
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
    /// The CPU cores that each worker used, by its host name or `this machine`.
    pub worker_cores: BTreeMap<String, f64>,
    /// Whether a replica of the benchmark's topic was out of sync at some time.
    pub had_lagging_replicas: bool,
    /// The hosts and instances that did not respond at some time, with the cause.
    pub missing: BTreeMap<String, String>,
    /// The acknowledged writes in each whole second.
    pub series: Vec<SecondMeasurement>,
}

/// The writes of one second of a step.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct SecondMeasurement {
    /// The bytes of the values that were acknowledged.
    pub bytes: u64,
    /// The highest latency of these messages, in milliseconds.
    pub max_latency_ms: f64,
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

    /// Returns throughput and percentiles so far. The throughput is capped at `wanted`, which a
    /// step with few messages could otherwise exceed.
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
    /// Spreads a worker's report evenly over the seconds since its previous report, at `since_s`.
    pub fn add_to_series(&mut self, since_s: f64, report: &TrafficReport) {
        let until_s = report.last_at_s;
        if until_s <= since_s {
            return;
        }

        let series = &mut self.measurement.series;
        series.resize(
            series.len().max(until_s.ceil() as usize),
            SecondMeasurement::default(),
        );
        for (index, second) in series.iter_mut().enumerate().skip(since_s as usize) {
            let overlap = until_s.min(index as f64 + 1.0) - since_s.max(index as f64);
            second.bytes += (report.bytes as f64 * overlap.max(0.0) / (until_s - since_s)) as u64;
        }

        let slowest = report
            .latencies
            .iter()
            .map(|(microseconds, _)| *microseconds)
            .max();
        let last = &mut series[until_s.ceil() as usize - 1];
        last.max_latency_ms = last.max_latency_ms.max(slowest.unwrap_or(0) as f64 / 1e3);
    }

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
            // Niced work yields to the brokers, so it is no bottleneck. Java's class archives are
            // made that way, a minute after a deploy.
            mean.cpu += (usage.cpu - usage.nice_cpu - mean.cpu) / *count;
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
        let whole_seconds = self.acknowledged.seconds as usize;
        StepMeasurement {
            series: self
                .measurement
                .series
                .iter()
                .take(whole_seconds)
                .copied()
                .collect(),
            acknowledged: self.acknowledged.to_measurement(wanted),
            read_back: self
                .measurement
                .read_back
                .map(|_| self.read_back.to_measurement(wanted)),
            ..self.measurement.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use sdtd_monitor::HostSnapshot;

    use super::*;

    #[test]
    fn mean_cpu_usage_excludes_nice_time() {
        let mut recorder = StepRecorder::default();
        let name: HostName = "pi1".parse().unwrap();

        for (cpu, nice_cpu) in [(1.0, 0.75), (0.75, 0.0)] {
            let mut snapshot = ClusterSnapshot::default();
            snapshot.hosts.push(HostSnapshot {
                name: name.clone(),
                usage: Some(HostUsage {
                    cpu,
                    nice_cpu,
                    ..HostUsage::default()
                }),
                cpu_history: Vec::new(),
                usage_age: std::time::Duration::ZERO,
            });
            recorder.add_snapshot(&snapshot, "bench");
        }

        assert!((recorder.measurement.hosts[&name].cpu - 0.5).abs() < 1e-9);
    }

    #[test]
    fn a_report_is_spread_over_the_seconds_that_it_covers() {
        let mut recorder = StepRecorder::default();
        let report = TrafficReport {
            bytes: 400,
            last_at_s: 2.5,
            latencies: vec![(7000, 1)],
        };

        recorder.add_to_series(0.5, &report);

        let series = &recorder.measurement.series;
        assert_eq!(
            series.iter().map(|second| second.bytes).collect::<Vec<_>>(),
            [100, 200, 100]
        );
        assert_eq!(series[2].max_latency_ms.round() as u64, 7);
    }
}
