//! Runs a benchmark: starts workers, creates a topic, runs the steps, and removes the topic however
//! they end.

use std::cell::RefCell;
use std::time::Duration;

use futures_util::future::{TryFutureExt, join_all, try_join_all};
use tokio::time::Instant;

use sdtd_driver::messaging::{BrokerAddress, MessageClient, TemporaryTopic};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_monitor::Collector;
use sdtd_run::{Observed, Session};
use sdtd_security::ClientIdentity;

use super::bench_result::BenchResult;
use super::forecast::{LoadForecast, WARM_UP};
use super::step_measurement::{StepMeasurement, StepRecorder};
use super::verdict::BenchVerdict;
use super::worker_process::{LoadPlacement, WorkerLauncher, WorkerProcess};
use super::worker_protocol::{WorkerReport, WorkerSetup, WorkerStep};
use super::workload::{PayloadPool, Workload};
use crate::quantities::{format_throughput, now_ms};

/// The prefix of a benchmark topic's name. The expiry time in Unix seconds and a random number
/// follow.
const TOPIC_PREFIX: &str = "sdtd-bench-";
/// How long the messages of a benchmark that was killed stay on the disks.
const RETENTION: Duration = Duration::from_secs(600);
/// How many fixed rates a search tries, each at 90 % of the previous step's throughput.
const MAX_SEARCH_ATTEMPTS: u32 = 3;
/// The delay from the start of a step until a host's latest sample covers only time under load.
const SAMPLING_DELAY: Duration = Duration::from_secs(3);

/// A note or a measurement that a running benchmark has for the user.
#[derive(Debug)]
pub enum BenchEvent<'a> {
    /// A status message, such as which step begins.
    Note(String),
    /// The measurement of the running step so far; sent each second.
    Progress(&'a StepMeasurement),
}

/// The rate of a step for all workers together, how long it lasts, and the bytes after which it
/// ends early.
#[derive(Clone, Copy)]
struct StepLimits {
    bytes_per_s: Option<f64>,
    duration: Duration,
    max_bytes: f64,
}

/// One benchmark, with all that it needs to run.
pub struct BenchRun<'a> {
    /// The connections to the hosts, and the signal that interrupts the run.
    pub session: &'a Session,
    /// The facts of the reachable hosts.
    pub observed: &'a Observed,
    /// The name of the service's driver.
    pub driver: &'a str,
    /// The client that creates and deletes the topic.
    pub client: &'a dyn MessageClient,
    /// All brokers of the benchmarked cluster.
    pub brokers: &'a [BrokerAddress],
    /// The certificate for brokers with TLS.
    pub identity: Option<&'a ClientIdentity>,
    /// A collector that watches the hosts and brokers.
    pub collector: &'a Collector,
    /// The workload that the benchmark generates.
    pub workload: Workload,
    /// How long each measured step lasts.
    pub duration: Duration,
    /// The load forecast, with the disk space that the benchmark may use.
    pub forecast: &'a LoadForecast,
    /// Shows progress to the user.
    pub on_event: &'a dyn Fn(BenchEvent<'_>),
}

impl BenchRun<'_> {
    /// Measures on a new topic, which it deletes afterwards, even after a failure or an
    /// interruption.
    ///
    /// # Errors
    /// `BenchLoadFailed` if no worker can be started or one fails; `BenchFillsDisk`; `Interrupted`;
    /// or the client's problem if the topic can't be created.
    pub async fn run(&self, placement: &LoadPlacement) -> Result<BenchResult, Problem> {
        let lifetime = self.duration * (MAX_SEARCH_ATTEMPTS + 1) + Duration::from_secs(3600);
        let topic = format!(
            "{TOPIC_PREFIX}{}-{:08x}",
            now_ms().unsigned_abs() / 1000 + lifetime.as_secs(),
            fastrand::u32(..)
        );
        let setup = WorkerSetup {
            driver: self.driver.to_owned(),
            brokers: self.brokers.to_vec(),
            identity: self.identity.cloned(),
            topic,
            workload: self.workload,
        };
        let launcher = WorkerLauncher {
            hosts: self.session.fleet.hosts(),
            observed: self.observed,
            setup: &setup,
            note: &|text| self.show_note(text),
        };
        let mut workers = self
            .unless_interrupted(
                launcher
                    .start_workers(placement)
                    .map_err(start_failure_problem),
            )
            .await?;

        // Benchmarks that were killed have left their topics behind.
        for topic in self.client.list_topics().await? {
            if is_expired_topic(&topic.name) {
                self.delete_topic(&topic.name).await;
            }
        }

        // Never interrupt the creation: the topic could otherwise appear after its deletion.
        let result = match self
            .client
            .create_temporary_topic(&self.plan_topic(&setup.topic, workers.len()))
            .await
        {
            Ok(()) => {
                self.unless_interrupted(self.run_steps(&mut workers, &setup.topic))
                    .await
            }
            Err(problem) => Err(problem),
        };

        join_all(workers.into_iter().map(|worker| worker.script.close())).await;
        self.delete_topic(&setup.topic).await;
        result
    }

    /// Returns the result of `work`, or drops it and fails as soon as the run is interrupted.
    async fn unless_interrupted<T>(
        &self,
        work: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        tokio::select! {
            result = work => result,
            () = self.session.stop.cancelled() => Err(Problem::new(ErrorCode::Interrupted, "the benchmark was interrupted")),
        }
    }

    async fn delete_topic(&self, topic: &str) {
        self.show_note(match self.client.delete_topic(topic).await {
            Ok(()) => format!("Deleted topic {topic}; the brokers free its space within a minute."),
            Err(problem) => format!(
                "Could not delete the topic ({}). Run `sdtd topics delete {topic}`.",
                problem.cause
            ),
        });
    }

    fn show_note(&self, text: String) {
        (self.on_event)(BenchEvent::Note(text));
    }

    /// Describes a topic in which every broker leads one partition for each worker, and has equally
    /// many replicas.
    fn plan_topic(&self, name: &str, worker_count: usize) -> TemporaryTopic {
        let ring = self.brokers.iter().map(|broker| broker.id).cycle();
        let assignment = (0..self.brokers.len() * worker_count).map(|partition| {
            ring.clone()
                .skip(partition)
                .take(self.workload.replicas)
                .collect()
        });
        TemporaryTopic {
            name: name.to_owned(),
            assignment: assignment.collect(),
            retention: RETENTION,
            max_message_bytes: PayloadPool::generate(self.workload.payload).mean_size() as u64,
        }
    }

    /// Warms up, then measures the wanted rate, or else the peak and up to three lower rates until
    /// one is sustained.
    async fn run_steps(
        &self,
        workers: &mut [WorkerProcess],
        topic: &str,
    ) -> Result<BenchResult, Problem> {
        let wanted = self.workload.bytes_per_s.map(|rate| rate as f64);
        // The forecast has already checked a fixed rate against the disk space. A search divides
        // that space among its steps.
        let shares = if wanted.is_some() {
            1
        } else {
            MAX_SEARCH_ATTEMPTS + 2
        };
        let limits = StepLimits {
            bytes_per_s: wanted,
            duration: self.duration,
            max_bytes: self.forecast.max_bytes / f64::from(shares),
        };

        self.show_note(format!("Warming up for {} s.", WARM_UP.as_secs()));
        self.run_step(
            workers,
            topic,
            StepLimits {
                duration: WARM_UP,
                ..limits
            },
        )
        .await?;

        let mut steady = self.announce_and_run_step(workers, topic, limits).await?;
        let peak = wanted.is_none().then(|| steady.clone());
        for _ in 0..MAX_SEARCH_ATTEMPTS {
            if wanted.is_some() || steady.is_sustained() {
                break;
            }
            let bytes_per_s = Some((steady.throughput() * 0.9).max(1.0));
            steady = self
                .announce_and_run_step(
                    workers,
                    topic,
                    StepLimits {
                        bytes_per_s,
                        ..limits
                    },
                )
                .await?;
        }

        Ok(BenchResult {
            time_ms: now_ms(),
            workload: self.workload,
            brokers: self.brokers.len(),
            load_on: workers.iter().map(WorkerProcess::location_name).collect(),
            verdict: BenchVerdict::new(
                peak.as_ref().unwrap_or(&steady),
                &self.workload,
                self.forecast,
            ),
            peak,
            steady,
        })
    }

    async fn announce_and_run_step(
        &self,
        workers: &mut [WorkerProcess],
        topic: &str,
        limits: StepLimits,
    ) -> Result<StepMeasurement, Problem> {
        let rate = limits
            .bytes_per_s
            .map_or("as fast as possible".to_owned(), format_throughput);
        self.show_note(format!(
            "Writing {rate} for {} s.",
            limits.duration.as_secs()
        ));

        let step = self.run_step(workers, topic, limits).await?;
        if step.acknowledged.bytes_per_s * step.acknowledged.seconds > limits.max_bytes * 0.99 {
            self.show_note(format!(
                "The step ended after {:.0} s, to keep half of the disks' free space.",
                step.acknowledged.seconds
            ));
        }
        Ok(step)
    }

    /// Runs a step on all workers while sampling the hosts; fails if a worker fails or a disk
    /// fills.
    async fn run_step(
        &self,
        workers: &mut [WorkerProcess],
        topic: &str,
        limits: StepLimits,
    ) -> Result<StepMeasurement, Problem> {
        let measurement = StepMeasurement {
            wanted_bytes_per_s: limits.bytes_per_s,
            read_back: self.workload.is_read_back.then(Default::default),
            ..StepMeasurement::default()
        };
        let recorder = RefCell::new(StepRecorder {
            measurement,
            ..StepRecorder::default()
        });

        // The topic has a partition for each pair of worker and broker; see `plan_topic`.
        let share = 1.0 / workers.len() as f64;
        let mut partitions = 0..;
        let mut running = std::pin::pin!(try_join_all(workers.iter_mut().map(|worker| {
            let step = WorkerStep {
                partitions: partitions.by_ref().take(self.brokers.len()).collect(),
                bytes_per_s: limits.bytes_per_s.map(|rate| rate * share),
                duration: limits.duration,
                max_bytes: (limits.max_bytes * share) as u64,
            };
            run_worker_step(worker, step, &recorder)
        })));

        let started = Instant::now();
        let mut timer = tokio::time::interval_at(started + SAMPLING_DELAY, Duration::from_secs(1));
        loop {
            let now = tokio::select! {
                result = &mut running => return result.map(|_| recorder.borrow().to_measurement()),
                now = timer.tick() => now,
            };

            let snapshot = self.collector.snapshot();
            self.forecast.check_free_space(&snapshot)?;
            // Skip later samples: by then the workers only drain their queues.
            if now <= started + limits.duration + SAMPLING_DELAY / 2 {
                recorder.borrow_mut().add_snapshot(&snapshot, topic);
            }
            (self.on_event)(BenchEvent::Progress(&recorder.borrow().to_measurement()));
        }
    }
}

fn start_failure_problem(error: anyhow::Error) -> Problem {
    Problem::new(ErrorCode::BenchLoadFailed, format!("{error:#}"))
        .with_help("the load never goes through SSH tunnels: run sdtd inside the cluster's network, or choose other hosts with `--load-on`")
}

async fn run_worker_step(
    worker: &mut WorkerProcess,
    step: WorkerStep,
    recorder: &RefCell<StepRecorder>,
) -> Result<(), Problem> {
    let location = worker.location_name();
    let reports = async {
        worker.send_order(&step).await?;
        let mut reported_until_s = 0.0;
        while let WorkerReport::Progress {
            acknowledged,
            read_back,
            cpu_cores,
        } = worker.read_report().await?
        {
            let mut recorder = recorder.borrow_mut();
            recorder.acknowledged.add_report(&acknowledged);
            recorder.add_to_series(reported_until_s, &acknowledged);
            reported_until_s = acknowledged.last_at_s.max(reported_until_s);
            recorder.read_back.add_report(&read_back);
            recorder
                .measurement
                .worker_cores
                .insert(location.clone(), cpu_cores);
        }
        anyhow::Ok(())
    };
    reports.await.map_err(|error| {
        Problem::new(
            ErrorCode::BenchLoadFailed,
            format!("the load on {location} failed: {error:#}"),
        )
        .with_help("`sdtd status` shows whether the brokers survived it")
    })
}

/// Whether a topic's name has exactly a benchmark's format, and its expiry time has passed.
fn is_expired_topic(name: &str) -> bool {
    let parts = name
        .strip_prefix(TOPIC_PREFIX)
        .and_then(|rest| rest.split_once('-'));
    parts.is_some_and(|(expiry, random)| {
        expiry.len() == 10
            && random.len() == 8
            && hex::decode(random).is_ok()
            && expiry
                .parse()
                .is_ok_and(|expiry: i64| expiry < now_ms() / 1000)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_of_users_and_of_running_benchmarks_are_never_expired() {
        assert!(is_expired_topic("sdtd-bench-1700000000-00c0ffee"));
        for name in [
            "sdtd-bench-9700000000-00c0ffee",
            "sdtd-bench-2026-12",
            "sdtd-bench-1700000000-results1",
            "sdtd-bench",
        ] {
            assert!(!is_expired_topic(name), "{name}");
        }
    }
}
