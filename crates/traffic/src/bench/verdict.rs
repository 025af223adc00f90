//! Identifies a cluster's bottleneck by the utilization of each resource (Brendan Gregg's USE
//! method).

use serde::{Deserialize, Serialize};

use sdtd_driver::messaging::BatchCompression;
use sdtd_monitor::HostUsage;

use super::forecast::LoadForecast;
use super::step_measurement::StepMeasurement;
use super::workload::{PayloadPool, Workload};
use crate::quantities::{format_percent, format_throughput};

/// The mean utilization from which a resource counts as saturated. Replication works in rounds,
/// with short pauses.
const SATURATED_UTILIZATION: f64 = 0.8;
/// The cores from which a worker counts as saturated, since one thread does most of its work.
const SATURATED_WORKER_CORES: f64 = 0.9;
/// The temperature from which a Raspberry Pi lowers its clock.
const THROTTLING_CELSIUS: f64 = 80.0;

/// A kind of resource that can limit a benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Bottleneck {
    /// The load generator itself limits the benchmark.
    Generator,
    /// A data disk limits the benchmark.
    Disk,
    /// A network link limits the benchmark.
    Network,
    /// A host's CPUs limit the benchmark.
    Cpu,
}

impl Bottleneck {
    /// Returns the resource's name in a sentence.
    #[must_use]
    pub fn display_name(self) -> &'static str {
        match self {
            Self::Generator => "load generator",
            Self::Disk => "disk",
            Self::Network => "network link",
            Self::Cpu => "CPU",
        }
    }

    fn describe_remedy(self) -> &'static str {
        match self {
            Self::Generator => {
                "The cluster can take more: use more or faster hosts with `--load-on`, and a build of `cargo build --release`."
            }
            Self::Disk => "A faster disk there, such as an SSD instead of an SD card.",
            Self::Network => {
                "A faster link there: check the cable and the switch, and avoid Wi-Fi."
            }
            Self::Cpu => {
                "More or faster cores there, or fewer other services on the host (`sdtd top` shows them)."
            }
        }
    }
}

/// The utilization of one resource of one host, from 0 to 1.
struct ResourceUse<'a> {
    resource: Bottleneck,
    place: &'a str,
    utilization: f64,
}

/// The resource that limited a benchmark and on which hosts, with an explanation, advice and
/// caveats.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct BenchVerdict {
    /// The saturated resource; `None` if the wanted rate was sustained, or nothing measured was
    /// saturated.
    pub bottleneck: Option<Bottleneck>,
    /// The hosts on which the resource was saturated.
    pub hosts: Vec<String>,
    /// The verdict in a sentence or two.
    pub summary: String,
    /// Advice on how to raise the limit.
    pub advice: Vec<String>,
    /// Caveats: why the measurements may be misleading.
    pub warnings: Vec<String>,
}

impl BenchVerdict {
    /// Judges the step with the highest load. The busiest resource is the limit if it is saturated,
    /// unless the wanted rate was sustained.
    pub(super) fn new(
        step: &StepMeasurement,
        workload: &Workload,
        forecast: &LoadForecast,
    ) -> Self {
        let uses = list_resource_uses(step, forecast);
        let mut verdict = Self {
            warnings: list_warnings(step, workload, forecast),
            ..Self::default()
        };
        let Some(busiest) = uses
            .iter()
            .max_by(|a, b| a.utilization.total_cmp(&b.utilization))
        else {
            verdict.summary = "unknown: the run was too short to sample the hosts.".to_owned();
            return verdict;
        };

        let noun = busiest.resource.display_name();
        let percent = format_percent(busiest.utilization);
        let closest = format!(
            "The busiest resource was the {noun} of {} ({percent}).",
            busiest.place
        );
        if step.is_sustained() {
            verdict.summary = format!("the cluster kept up with this rate. {closest}");
            verdict
                .advice
                .push("Run it without `--rate` to find the limit.".to_owned());
        } else if busiest.utilization < SATURATED_UTILIZATION {
            verdict.summary = format!("nothing that sdtd measures was saturated. {closest}");
            verdict.advice.push("Suspect what it can't see: Wi-Fi, a slow switch, the link of this machine, or pauses of a broker with too little heap.".to_owned());
        } else {
            let saturated = uses.iter().filter(|other| {
                other.resource == busiest.resource && other.utilization >= SATURATED_UTILIZATION
            });
            verdict.hosts = saturated.map(|other| other.place.to_owned()).collect();
            verdict.bottleneck = Some(busiest.resource);
            verdict.summary = format!(
                "the {noun} of {} ({percent} busy at {}).",
                verdict.hosts.join(", "),
                format_throughput(step.throughput())
            );
            verdict.advice = list_advice(busiest.resource, workload);
        }
        verdict
    }
}

/// Lists the utilization of the brokers' and the workers' hosts, and saturated workers if no host
/// is saturated.
fn list_resource_uses<'a>(
    step: &'a StepMeasurement,
    forecast: &LoadForecast,
) -> Vec<ResourceUse<'a>> {
    let mut uses = Vec::new();
    for (host, usage) in &step.hosts {
        let place = host.as_str();
        let link = usage.link_busy().unwrap_or(0.0);
        if forecast.hosts.contains_key(host) {
            let resources = [
                (Bottleneck::Cpu, usage.cpu),
                (Bottleneck::Network, link),
                (Bottleneck::Disk, usage.disk_busy),
            ];
            uses.extend(resources.map(|(resource, utilization)| ResourceUse {
                resource,
                place,
                utilization,
            }));
        } else if step
            .worker_cores
            .get(place)
            .is_some_and(|cores| *cores < SATURATED_WORKER_CORES)
        {
            uses.push(ResourceUse {
                resource: Bottleneck::Generator,
                place,
                utilization: usage.cpu.max(link),
            });
        }
    }

    if uses
        .iter()
        .any(|other| other.utilization >= SATURATED_UTILIZATION)
    {
        return uses;
    }
    let saturated = step
        .worker_cores
        .iter()
        .filter(|(_, cores)| **cores >= SATURATED_WORKER_CORES);
    uses.extend(saturated.map(|(place, _)| ResourceUse {
        resource: Bottleneck::Generator,
        place,
        utilization: 1.0,
    }));
    uses
}

/// Lists what would help against a bottleneck; compression only if it shrinks the workload's
/// messages.
fn list_advice(bottleneck: Bottleneck, workload: &Workload) -> Vec<String> {
    let mut advice = vec![bottleneck.describe_remedy().to_owned()];
    let ratio = PayloadPool::generate(workload.payload).compression_ratio();
    if matches!(bottleneck, Bottleneck::Disk | Bottleneck::Network)
        && workload.compression == BatchCompression::None
        && ratio < 0.8
    {
        advice.push(format!(
            "Compression in the producers: these messages shrink to {} (try `--compress`).",
            format_percent(ratio)
        ));
    }
    if bottleneck != Bottleneck::Generator {
        advice.push("More brokers (`sdtd scale`), so that each gets a smaller share.".to_owned());
    }
    advice
}

/// Lists the reasons why a step's measurements may be misleading.
fn list_warnings(
    step: &StepMeasurement,
    workload: &Workload,
    forecast: &LoadForecast,
) -> Vec<String> {
    let mut warnings: Vec<String> = step
        .missing
        .iter()
        .map(|(source, cause)| format!("{source} did not answer for a while: {cause}"))
        .collect();
    if step.had_lagging_replicas {
        warnings.push(
            "Replicas fell out of sync, so some messages were acknowledged by fewer brokers."
                .to_owned(),
        );
    }
    if step.unread_messages() > 0 {
        warnings.push(format!(
            "{} messages were not read back in time, and have no end-to-end latency.",
            step.unread_messages()
        ));
    }
    if step.wanted_bytes_per_s.is_some() && !step.is_sustained() {
        warnings.push("The latencies include the wait behind the schedule, and leave out what was never sent.".to_owned());
    }

    let mut cached = Vec::new();
    for (name, host) in &forecast.hosts {
        let Some(HostUsage {
            temperature_c,
            cores,
            disk_write_bytes_per_s,
            ..
        }) = step.hosts.get(name)
        else {
            continue;
        };

        if let Some(temperature) =
            temperature_c.filter(|temperature| *temperature >= THROTTLING_CELSIUS)
        {
            warnings.push(format!(
                "{name} reached {temperature:.0} °C and may have slowed down; cool it."
            ));
        }
        if let Some(share) = step
            .worker_cores
            .get(name.as_str())
            .map(|used| used / cores)
            .filter(|share| *share > 0.25)
        {
            warnings.push(format!(
                "The load generator took {} of the CPU of {name}; try `--load-here`.",
                format_percent(share)
            ));
        }
        if workload.compression == BatchCompression::None
            && *disk_write_bytes_per_s < step.acknowledged.bytes_per_s * host.load_factor / 2.0
        {
            cached.push(name.as_str());
        }
    }

    if !cached.is_empty() {
        warnings.push(format!(
            "Most data stayed in the memory of {}; a longer `--for` tests the disks too.",
            cached.join(", ")
        ));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::super::forecast::HostForecast;
    use super::super::workload::PayloadKind;
    use super::*;

    #[test]
    fn only_a_saturated_resource_of_a_missed_rate_is_a_bottleneck() {
        let workload = Workload {
            bytes_per_s: None,
            payload: PayloadKind::RandomBytes(1000),
            replicas: 1,
            compression: BatchCompression::None,
            is_read_back: false,
        };
        let host = HostForecast {
            load_factor: 1.0,
            free_bytes: 1e9,
            link_bytes_per_s: None,
        };
        let forecast = LoadForecast {
            hosts: [("pi1".parse().unwrap(), host)].into(),
            has_local_hosts: false,
            max_bytes: 1e9,
        };
        for ([cpu, disk_busy, link, worker], wanted, expected) in [
            ([0.99, 0.3, 0.1, 0.2], None, Some(Bottleneck::Cpu)),
            ([0.85, 0.98, 0.1, 0.2], Some(200.0), Some(Bottleneck::Disk)),
            ([0.3, 0.3, 0.9, 0.2], None, Some(Bottleneck::Network)),
            ([0.6, 0.3, 0.1, 0.95], None, Some(Bottleneck::Generator)),
            ([0.5, 0.3, 0.1, 0.2], None, None),
            ([0.99, 0.3, 0.1, 0.2], Some(100.0), None),
        ] {
            let usage = HostUsage {
                cpu,
                disk_busy,
                sent_bytes_per_s: link,
                link_bytes_per_s: Some(1.0),
                ..HostUsage::default()
            };
            let bystander = HostUsage {
                cpu: 1.0,
                ..HostUsage::default()
            };
            let mut step = StepMeasurement {
                wanted_bytes_per_s: wanted,
                hosts: [
                    ("pi1".parse().unwrap(), usage),
                    ("pi2".parse().unwrap(), bystander),
                ]
                .into(),
                worker_cores: [("this machine".to_owned(), worker)].into(),
                ..StepMeasurement::default()
            };
            step.acknowledged.bytes_per_s = 100.0;
            assert_eq!(
                BenchVerdict::new(&step, &workload, &forecast).bottleneck,
                expected
            );
        }
    }
}
