//! The process that generates a benchmark's load. It ends when its input is closed, so it never
//! outlives `sdtd bench`.

use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use hdrhistogram::Histogram;
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;

use sdtd_driver::DriverRegistry;
use sdtd_driver::messaging::{
    ConsumerOptions, LogPosition, MessageClient, MessageContent, MessageSink, PartitionSelection,
    ProducerOptions, QueuedMessage, StoredMessage,
};
use sdtd_host::LocalMachine;
use sdtd_model::StopSignal;
use sdtd_model::dialer::Dialer;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_security::TlsDialer;

use super::step_measurement::new_latency_histogram;
use super::worker_protocol::{TrafficReport, WorkerReport, WorkerSetup, WorkerStep};
use super::workload::PayloadPool;
use crate::message_feeder::MessageFeeder;
use crate::quantities::now_ms;

/// How long a partition may be unavailable before the benchmark fails; enough for a leader
/// election.
const PARTITION_TIMEOUT: Duration = Duration::from_secs(60);
/// The time that the producer and the consumer get to find their leaders before the first message
/// is due.
const LEAD_TIME: Duration = Duration::from_secs(1);
/// How long the consumer may go on after the last acknowledgement.
const CATCH_UP_TIME: Duration = Duration::from_secs(10);
/// The bytes sent to one partition before switching to the next: large batches cost brokers less
/// (KIP-794).
const BYTES_PER_TURN: f64 = 500e3;
/// The longest time on one partition, so that a low rate reaches all partitions too.
const SECONDS_PER_TURN: f64 = 0.1;

/// Runs a benchmark worker: generates the load ordered on standard input, and prints JSON reports
/// until that closes.
pub async fn run_load_worker(drivers: &DriverRegistry, print_line: &dyn Fn(&str)) {
    let (sender, mut lines) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        std::io::stdin()
            .lines()
            .map_while(Result::ok)
            .try_for_each(|line| sender.send(line))
    });
    let output = ReportOutput(print_line);
    if let Err(problem) = serve_steps(drivers, &mut lines, output).await {
        output.send(&WorkerReport::Failed(problem));
    }
}

/// The function through which a worker prints its reports.
#[derive(Clone, Copy)]
struct ReportOutput<'a>(&'a dyn Fn(&str));

impl ReportOutput<'_> {
    /// Prints a report as one line of JSON.
    fn send(self, report: &WorkerReport) {
        (self.0)(&serde_json::to_string(report).unwrap_or_default());
    }
}

async fn serve_steps(
    drivers: &DriverRegistry,
    lines: &mut mpsc::UnboundedReceiver<String>,
    output: ReportOutput<'_>,
) -> Result<(), Problem> {
    let setup: WorkerSetup = parse_order(&lines.recv().await.unwrap_or_default())?;
    let messaging = drivers
        .get(&setup.driver)
        .and_then(|driver| driver.messaging());
    let messaging = messaging.ok_or_else(|| {
        Problem::new(
            ErrorCode::ActionUnsupported,
            "the driver can't send messages",
        )
    })?;

    let dialer: Arc<dyn Dialer> = match setup.identity.clone() {
        Some(identity) => Arc::new(TlsDialer {
            inner: LocalMachine,
            identity,
        }),
        None => Arc::new(LocalMachine),
    };
    let client = messaging.create_client(dialer, &setup.brokers);

    // A worker is ready only once it has reached each broker.
    for broker in &setup.brokers {
        client
            .find_offsets(broker.id, &[], LogPosition::End)
            .await?;
    }

    let worker = LoadWorker {
        payloads: Arc::new(PayloadPool::generate(setup.workload.payload)),
        client,
        setup,
    };
    output.send(&WorkerReport::Ready);
    while let Some(line) = lines.recv().await {
        let step = parse_order(&line)?;

        // Anything that arrives during a step, such as the end of the input, ends the worker.
        tokio::select! {
            result = worker.run_step(&step, output) => result?,
            _ = lines.recv() => break,
        }
        output.send(&WorkerReport::StepDone);
    }
    Ok(())
}

fn parse_order<T: DeserializeOwned>(line: &str) -> Result<T, Problem> {
    serde_json::from_str(line).map_err(|error| {
        Problem::new(
            ErrorCode::InternalError,
            format!("only `sdtd bench` starts workers: {error}"),
        )
    })
}

/// The bytes and latencies of acknowledged or of read messages in a step.
struct TrafficCounter {
    /// When the step's first message is due.
    start: Instant,
    total_bytes: u64,
    reported_bytes: u64,
    latencies: Histogram<u64>,
    last_at: Instant,
}

impl TrafficCounter {
    /// Counts a message's bytes, and its latency from `due` to `now`.
    fn record_message(&mut self, content: &MessageContent, due: Instant, now: Instant) {
        self.total_bytes += content.value_len() as u64;
        self.latencies
            .saturating_record((now - due).as_micros() as u64);
        self.last_at = now;
    }

    /// Returns the bytes and latencies that were counted since the last call, and resets the
    /// counts.
    fn take_traffic_report(&mut self) -> TrafficReport {
        let latencies = self
            .latencies
            .iter_recorded()
            .map(|bucket| (bucket.value_iterated_to(), bucket.count_at_value()))
            .collect();
        let bytes =
            self.total_bytes - std::mem::replace(&mut self.reported_bytes, self.total_bytes);
        self.latencies.reset();
        TrafficReport {
            bytes,
            latencies,
            last_at_s: (self.last_at - self.start).as_secs_f64(),
        }
    }
}

/// A [`TrafficCounter`] that a producer or consumer fills while the worker reports from it.
struct SharedCounter(Mutex<TrafficCounter>);

impl SharedCounter {
    fn new(start: Instant) -> Self {
        Self(Mutex::new(TrafficCounter {
            start,
            total_bytes: 0,
            reported_bytes: 0,
            latencies: new_latency_histogram(),
            last_at: start,
        }))
    }

    /// Locks the counter, also after a panic in another thread.
    fn lock(&self) -> MutexGuard<'_, TrafficCounter> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts messages that were acknowledged just now.
    fn record_acknowledged(&self, messages: &[QueuedMessage]) {
        let mut counter = self.lock();
        let now = Instant::now();
        for message in messages {
            counter.record_message(&message.content, message.due, now);
        }
    }
}

impl MessageSink for &SharedCounter {
    /// A message's key is the time at which it was due, in microseconds since the start.
    fn accept_message(&mut self, message: &StoredMessage) -> ControlFlow<()> {
        if let Some(key) = message
            .content
            .key
            .as_ref()
            .and_then(|key| key.first_chunk())
        {
            let mut counter = self.lock();
            let due = counter.start + Duration::from_micros(u64::from_be_bytes(*key));
            counter.record_message(&message.content, due, Instant::now());
        }
        ControlFlow::Continue(())
    }

    fn flush(&mut self) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    /// Ignores the note: an unavailable partition shows in the latencies.
    fn show_note(&mut self, _: &str) {}
}

struct LoadWorker {
    client: Arc<dyn MessageClient>,
    setup: WorkerSetup,
    payloads: Arc<PayloadPool>,
}

impl LoadWorker {
    /// Writes the messages of a step, reads them back if the workload says so, and reports twice a
    /// second.
    async fn run_step(&self, step: &WorkerStep, output: ReportOutput<'_>) -> Result<(), Problem> {
        let Self {
            client,
            setup,
            payloads,
        } = self;
        let start = Instant::now() + LEAD_TIME;
        let start_ms = now_ms();
        let cpu_at_start = own_cpu_seconds();
        let acknowledged = SharedCounter::new(start);
        let read_back = SharedCounter::new(start);

        let (sender, input) = mpsc::channel(4);
        let thread_step = step.clone();
        let payloads = Arc::clone(payloads);
        std::thread::spawn(move || generate_messages(&thread_step, &payloads, start, sender));

        let mut writing = std::pin::pin!(async {
            let options = ProducerOptions {
                topic: setup.topic.clone(),
                compression: setup.workload.compression,
                timeout: PARTITION_TIMEOUT,
                max_batch_bytes: None,
            };
            client
                .produce(&options, input, &mut |messages| {
                    acknowledged.record_acknowledged(messages)
                })
                .await?;

            let written = acknowledged.lock().total_bytes;
            let deadline = Instant::now() + CATCH_UP_TIME;
            while setup.workload.is_read_back
                && read_back.lock().total_bytes < written
                && Instant::now() < deadline
            {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            Ok(())
        });

        let options = ConsumerOptions {
            topic: setup.topic.clone(),
            partitions: PartitionSelection::Given(step.partitions.clone()),
            // Start by time, not at the end: a slow offset lookup would miss the first messages.
            from: LogPosition::Time(start_ms + 1),
            is_following: true,
            timeout: PARTITION_TIMEOUT / 3,
            stop: StopSignal::default(),
        };
        let mut sink = &read_back;
        let mut reading = client.consume(&options, &mut sink);

        loop {
            let end = tokio::select! {
                result = &mut writing => Some(result),
                result = &mut reading, if setup.workload.is_read_back => Some(result),
                () = tokio::time::sleep(Duration::from_millis(500)) => None,
            };
            output.send(&WorkerReport::Progress {
                acknowledged: acknowledged.lock().take_traffic_report(),
                read_back: read_back.lock().take_traffic_report(),
                cpu_cores: (own_cpu_seconds() - cpu_at_start)
                    / start.elapsed().as_secs_f64().max(1.0),
            });
            if let Some(result) = end {
                return result;
            }
        }
    }
}

/// Feeds a step's messages from `start` on, evenly over its partitions, each with its due time as
/// its key. It blocks.
fn generate_messages(
    step: &WorkerStep,
    payloads: &PayloadPool,
    start: Instant,
    sender: mpsc::Sender<Vec<QueuedMessage>>,
) {
    let bytes_per_turn =
        BYTES_PER_TURN.min(step.bytes_per_s.unwrap_or(f64::MAX) * SECONDS_PER_TURN);
    let messages_per_turn = (bytes_per_turn / payloads.mean_size()).ceil() as usize;
    let partitions = step
        .partitions
        .iter()
        .flat_map(|partition| std::iter::repeat_n(*partition, messages_per_turn));

    std::thread::sleep(start.saturating_duration_since(Instant::now()));
    let mut feeder = MessageFeeder::new(
        sender,
        step.bytes_per_s.map(|rate| rate / payloads.mean_size()),
    )
    .without_linger();
    let end = start + step.duration;
    let mut bytes = 0;
    for (value, partition) in payloads.0.iter().cycle().zip(partitions.cycle()) {
        bytes += value.len() as u64;
        if bytes > step.max_bytes
            || feeder.next_due().max(Instant::now()) >= end
            || !feeder.is_open()
        {
            break;
        }

        let due = feeder.wait_until_due();
        let key = Bytes::copy_from_slice(&((due - start).as_micros() as u64).to_be_bytes());
        let content = MessageContent {
            key: Some(key),
            value: Some(value.clone()),
            headers: Vec::new(),
            timestamp_ms: now_ms(),
        };
        feeder.push(QueuedMessage {
            partition: Some(partition),
            due,
            content,
        });
    }
    feeder.flush();
}

/// Returns the CPU time that this process has used, in seconds.
fn own_cpu_seconds() -> f64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}
