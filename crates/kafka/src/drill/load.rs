//! Prepares a load while the hosts are connected, and then runs it with connections to the brokers
//! only.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use async_trait::async_trait;

use sdtd_driver::DriverRequest;
use sdtd_driver::drill::record::{self, LoadRecordCounters, LoadRecordEntry, LoadRecordHeader};
use sdtd_driver::drill::{LoadSpec, LoadStarted, LoadSummary, PreparedLoad};
use sdtd_model::StopSignal;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use super::healed::{find_leftovers, take_snapshot};
use super::load_client::LoadClient;
use super::load_clock::LoadClock;
use super::produce::produce_messages;
use super::reading::read_concurrently;
use super::settings;
use super::shared_load_state::SharedLoadState;
use crate::admin::{ClusterMetadata, KafkaClient, TopicMetadata};
use crate::direct_access;
use crate::members::{brokers_of, client_of_service};

/// The highest replication factor of a new drill topic if the user specifies none.
const DEFAULT_REPLICATION_FACTOR: usize = 3;
/// How long to wait for the concurrent consumer while it makes no progress.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);

/// Prepares a load, and creates its topic if that is missing.
///
/// # Errors
/// `DrillLoadFailed` if a broker can't be reached from this machine, or if the topic could lose
/// messages and the load lacks `may_lose`.
pub async fn prepare_load(
    driver_request: DriverRequest<'_>,
    load: &LoadSpec,
) -> Result<Box<dyn PreparedLoad>, Problem> {
    check_reachable(driver_request).await?;

    let client = client_of_service(driver_request);
    refuse_leftovers(driver_request, &client).await?;
    let metadata = client.fetch_metadata().await?;
    if metadata.topic(&load.topic).is_none() {
        create_topic(&client, &metadata, load).await?;
    }

    let metadata = client.fetch_metadata_of(&[&load.topic]).await?;
    let topic = metadata.topic(&load.topic);
    let replicas = topic.and_then(TopicMetadata::replication_range);
    let partitions = topic.map_or(0, |topic| topic.partitions.len());
    let min_replicas = replicas.map_or(1, |(min, _)| min);
    let actual = settings::effective_settings(&client, &load.topic).await?;
    let unfit = settings::unsuitable_settings(&actual, min_replicas);
    if !unfit.is_empty() && !load.may_lose {
        let cause = format!(
            "topic {} can't be used for a drill: {}",
            load.topic,
            unfit.join("; ")
        );
        return Err(Problem::new(ErrorCode::DrillLoadFailed, cause)
            .with_help("name a topic that does not exist yet: the drill creates it"));
    }

    let partitions = i32::try_from(partitions).unwrap_or(i32::MAX);
    let run = uuid::Uuid::new_v4().simple().to_string();
    let run = run.get(..12).unwrap_or(&run).to_owned();
    let header = LoadRecordHeader::new(run, load.topic.clone(), partitions, (load.rate, load.size));
    Ok(Box::new(KafkaLoad {
        load: load.clone(),
        header,
        client: choose_load_client(driver_request),
    }))
}

/// Refuses what would fail the drill at its end. A move that is under way removes its throttles.
async fn refuse_leftovers(request: DriverRequest<'_>, client: &KafkaClient) -> Result<(), Problem> {
    let state = take_snapshot(request, client).await?;
    let leftovers = find_leftovers(&state);
    if leftovers.is_empty() || !state.moves.is_empty() {
        return Ok(());
    }
    let cause =
        "a drill must end without throttles and probe topics, but the cluster has some already";
    let help = "remove a throttle with `kafka-configs.sh --alter --delete-config KEY` in `sdtd shell kafka`, and a topic with `sdtd topics delete`";
    Err(Problem::new(ErrorCode::DrillLoadFailed, cause)
        .with_log(leftovers)
        .with_help(help))
}

/// Returns the client for a drill's messages: librdkafka if it is built in, else sdtd's own.
pub fn choose_load_client(driver_request: DriverRequest<'_>) -> Arc<dyn LoadClient> {
    #[cfg(feature = "rdkafka")]
    let client = super::rdkafka_client::RdkafkaClient::new(&client_of_service(driver_request));
    #[cfg(not(feature = "rdkafka"))]
    let client = super::own_client::OwnClient::for_service(driver_request);
    Arc::new(client)
}

/// Fails if this machine can't connect directly to every broker, as clients do.
pub async fn check_reachable(driver_request: DriverRequest<'_>) -> Result<(), Problem> {
    let missing = direct_access::unreachable_endpoints(brokers_of(driver_request)).await;
    if missing.is_empty() {
        return Ok(());
    }

    let named: Vec<String> = missing.iter().map(ToString::to_string).collect();
    let cause = format!("brokers do not answer this machine: {}", named.join(", "));
    Err(Problem::new(ErrorCode::DrillLoadFailed, cause).with_help(
        "run the drill on a machine that reaches all brokers as clients do, while all brokers run",
    ))
}

/// Creates a load's topic with drill settings (lossy ones if `may_lose`), and waits until all
/// brokers know its leaders.
async fn create_topic(
    client: &KafkaClient,
    metadata: &ClusterMetadata,
    load: &LoadSpec,
) -> Result<(), Problem> {
    let default_factor = metadata.brokers.len().min(DEFAULT_REPLICATION_FACTOR);
    let replication = i16::try_from(default_factor).unwrap_or(1);
    let replication = load.replication.unwrap_or(replication);
    let mut topic = settings::drill_topic(&load.topic, load.partitions, replication);
    if load.may_lose {
        topic.config.extend(settings::lossy_settings());
    }

    client.create_topics(&[topic]).await?;
    let partitions = usize::try_from(load.partitions).unwrap_or_default();
    client.wait_for_topics(&[(&load.topic, partitions)]).await?;
    Ok(())
}

/// A load that is ready to start.
pub(super) struct KafkaLoad {
    pub load: LoadSpec,
    pub header: LoadRecordHeader,
    pub client: Arc<dyn LoadClient>,
}

#[async_trait]
impl PreparedLoad for KafkaLoad {
    fn started_event(&self) -> LoadStarted {
        LoadStarted {
            run: self.header.run.clone(),
            topic: self.header.topic.clone(),
            partitions: self.header.partitions,
            rate: self.header.rate,
            client: self.client.name().to_owned(),
        }
    }

    async fn run(self: Box<Self>, stop: StopSignal) -> Result<LoadSummary, Problem> {
        // Both the client's calls and the writes to the record file block.
        let work = tokio::task::spawn_blocking(move || self.run_load(&stop));
        work.await.map_err(|error| {
            Problem::new(
                ErrorCode::DrillLoadFailed,
                format!("the load ended: {error}"),
            )
        })?
    }
}

impl KafkaLoad {
    /// Creates the record file, then sends, reads and records messages until the load ends. Blocks
    /// the thread.
    pub(super) fn run_load(self, stop: &StopSignal) -> Result<LoadSummary, Problem> {
        let clock = LoadClock::start();
        let mut header = self.header;
        header.began = clock.now_ms();
        let path = self.load.record.display().to_string();
        let file_problem =
            |e: std::io::Error| Problem::new(ErrorCode::LocalFileFailed, format!("{path}: {e}"));
        let file = record::create_record_file(&self.load.record, &header)
            .map_err(|e| file_problem(e).with_help("name a new file in an existing folder"))?;

        let counters = LoadRecordCounters::default();
        let shared = SharedLoadState {
            client: self.client,
            header,
            clock,
            counters: counters.clone(),
            acknowledged: Arc::default(),
        };

        let (entries, received) = mpsc::channel();
        let counts = counters.clone();
        let writer = thread::spawn(move || record::write_entries(file, &received, &counts));
        let reader = ConcurrentReader::start(&shared, &entries);
        let produced = produce_messages(&shared, &self.load, &entries, stop);
        if produced.is_ok() {
            // Don't use the record's own count of acknowledgements: its last entries may not be on
            // disk yet.
            wait_for_reader(&counters, shared.acknowledged.load(Ordering::SeqCst));
        }

        reader.stop();
        // A failed send can be ignored: the writer thread's error is reported below.
        let at = *produced.as_ref().unwrap_or(&clock.now_ms());
        let _ = entries.send(LoadRecordEntry::End { at });
        drop(entries);
        let written = writer.join().unwrap_or_else(|_| {
            Err(std::io::Error::other(
                "the task that writes the record ended",
            ))
        });

        written.map_err(file_problem)?;
        produced.map_err(|e| {
            Problem::new(
                ErrorCode::DrillLoadFailed,
                format!("can't create a producer: {e}"),
            )
        })?;

        Ok(LoadSummary {
            acked: counters.acked.load(Ordering::SeqCst),
            unsure: counters.unsure.load(Ordering::SeqCst),
            read: counters.read.load(Ordering::SeqCst),
            took_ms: clock.elapsed_ms(),
        })
    }
}

/// The thread that reads a drill's topic while the producer writes to it.
struct ConcurrentReader {
    should_stop: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl ConcurrentReader {
    fn start(shared: &SharedLoadState, entries: &mpsc::Sender<LoadRecordEntry>) -> Self {
        let should_stop = Arc::new(AtomicBool::new(false));
        let thread = thread::spawn({
            let shared = shared.clone();
            let entries = entries.clone();
            let should_stop = Arc::clone(&should_stop);
            move || read_concurrently(&shared, &entries, &should_stop)
        });
        Self {
            should_stop,
            thread,
        }
    }

    fn stop(self) {
        self.should_stop.store(true, Ordering::SeqCst);
        // The reader's results are in the record, so the thread's own result adds nothing.
        let _ = self.thread.join();
    }
}

/// Blocks until the reader has as many messages as were acknowledged, makes no progress for 15 s,
/// or writing the record has failed.
fn wait_for_reader(counters: &LoadRecordCounters, acked: u64) {
    let mut seen = counters.read.load(Ordering::SeqCst);
    let mut seen_at = Instant::now();
    loop {
        let read = counters.read.load(Ordering::SeqCst);
        if read > seen {
            seen = read;
            seen_at = Instant::now();
        }

        let broken = counters.broken.load(Ordering::SeqCst);
        if broken || read >= acked || seen_at.elapsed() >= CATCH_UP_TIMEOUT {
            return;
        }
        thread::sleep(Duration::from_millis(50));
    }
}
