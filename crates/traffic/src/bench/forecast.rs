//! Forecasts a benchmark's load on each host, and how much it may write.
//!
//! With R replicas on N brokers, each broker stores, receives and sends R/N of what is produced and
//! read once.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use sdtd_driver::messaging::BrokerAddress;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_monitor::ClusterSnapshot;
use sdtd_plan_model::ClusterView;

use super::workload::{PayloadPool, Workload};
use crate::quantities::{format_size, format_throughput};

/// The fraction of a disk's free space that a benchmark may use.
const USABLE_FRACTION: f64 = 0.5;
/// The bytes that a message takes besides its value: its key, lengths and offsets.
const MESSAGE_OVERHEAD: f64 = 20.0;
/// The bytes that a search for the highest rate must be able to write.
const MIN_SEARCH_BYTES: f64 = 100e6;
/// How long the load runs before it is measured, so that the brokers' JIT has compiled hot code.
pub(super) const WARM_UP: Duration = Duration::from_secs(5);

/// The share of a benchmark's load that falls on a host, and the host's free space and link speed.
#[derive(Debug, Clone, Serialize)]
pub struct HostForecast {
    /// The bytes that the host's disk stores, and its link carries each way, for each byte of
    /// message values.
    pub load_factor: f64,
    /// The host's free disk space. Local hosts divide theirs, since they share a disk.
    pub free_bytes: f64,
    /// The speed of the host's network link, if known.
    pub link_bytes_per_s: Option<f64>,
}

/// The load of a benchmark on each host with a broker, and the most that it may write.
#[derive(Debug, Clone, Serialize)]
pub struct LoadForecast {
    /// The forecast load of each host that has a broker.
    pub hosts: BTreeMap<HostName, HostForecast>,
    /// Whether brokers run on local hosts, which share this machine.
    pub has_local_hosts: bool,
    /// The bytes of values that fill half the free space of the tightest disk, without compression.
    pub max_bytes: f64,
}

impl LoadForecast {
    /// Computes each broker host's share of a workload, and the most that it may write.
    ///
    /// # Errors
    /// `ServiceUnreachable` if a broker or its host does not respond.
    pub fn new(
        workload: &Workload,
        brokers: &[BrokerAddress],
        view: &ClusterView,
        snapshot: &ClusterSnapshot,
    ) -> Result<Self, Problem> {
        let overhead = 1.0 + MESSAGE_OVERHEAD / PayloadPool::generate(workload.payload).mean_size();
        let mut hosts = BTreeMap::new();
        for BrokerAddress { instance, .. } in brokers {
            let host = snapshot
                .hosts
                .iter()
                .find(|host| host.name == instance.host);
            let is_missing = snapshot
                .missing
                .iter()
                .any(|missing| missing.source == instance.to_string());
            let Some(usage) = host
                .and_then(|host| host.usage.as_ref())
                .filter(|_| !is_missing)
            else {
                return Err(Problem::new(
                    ErrorCode::ServiceUnreachable,
                    "a benchmark needs all brokers at its start",
                )
                .with_log(snapshot.missing.iter().map(ToString::to_string).collect())
                .with_help("`sdtd status` shows more; `sdtd start` starts what is down"));
            };

            let is_local = view.roots.contains_key(&instance.host);
            let sharing_disk = if is_local { view.roots.len() } else { 1 };
            let forecast = hosts.entry(instance.host.clone()).or_insert(HostForecast {
                load_factor: 0.0,
                free_bytes: usage.disk_free_bytes.unwrap_or(0) as f64 / sharing_disk as f64,
                link_bytes_per_s: usage.link_bytes_per_s.filter(|_| !is_local),
            });
            forecast.load_factor += overhead * workload.replicas as f64 / brokers.len() as f64;
        }

        let limits = hosts
            .values()
            .map(|host| host.free_bytes * USABLE_FRACTION / host.load_factor);
        Ok(Self {
            has_local_hosts: hosts.keys().any(|host| view.roots.contains_key(host)),
            max_bytes: limits.reduce(f64::min).unwrap_or(0.0),
            hosts,
        })
    }

    /// Fails if the workload would use more than half the free space of a disk in `duration` and
    /// the warm-up.
    ///
    /// # Errors
    /// `BenchFillsDisk`, with the host and a rate that fits.
    pub fn refuse_full_disks(
        &self,
        workload: &Workload,
        duration: Duration,
    ) -> Result<(), Problem> {
        let seconds = (duration + WARM_UP).as_secs_f64();
        let bytes = workload
            .bytes_per_s
            .map_or(MIN_SEARCH_BYTES, |rate| rate as f64 * seconds);
        let Some((name, host)) = self
            .hosts
            .iter()
            .find(|(_, host)| bytes * host.load_factor > host.free_bytes * USABLE_FRACTION)
        else {
            return Ok(());
        };

        let cause = format!(
            "the benchmark would write {} to {name}, more than half of its free {}",
            format_size(bytes * host.load_factor),
            format_size(host.free_bytes)
        );
        let help = format!(
            "choose a shorter `--for`, or a `--rate` below {}",
            format_throughput(self.max_bytes / seconds)
        );
        Err(Problem::new(ErrorCode::BenchFillsDisk, cause).with_help(help))
    }

    /// Fails if a host has less than a quarter of the free space that it had at the start, whoever
    /// filled it.
    pub(super) fn check_free_space(&self, snapshot: &ClusterSnapshot) -> Result<(), Problem> {
        for host in &snapshot.hosts {
            let free = host.usage.as_ref().and_then(|usage| usage.disk_free_bytes);
            if let (Some(free), Some(forecast)) = (free, self.hosts.get(&host.name))
                && (free as f64) < forecast.free_bytes / 4.0
            {
                let cause = format!(
                    "the benchmark was stopped: {} has only {} left",
                    host.name,
                    format_size(free as f64)
                );
                return Err(Problem::new(ErrorCode::BenchFillsDisk, cause).with_help(
                    "something else writes to that disk too; choose a shorter `--for`",
                ));
            }
        }
        Ok(())
    }
}
