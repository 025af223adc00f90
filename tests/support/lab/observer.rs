//! Polls a cluster from outside while it changes: which brokers respond, and which replicas are in
//! sync.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use sdtd_kafka::{BrokerEndpoint, ClusterMetadata, KafkaClient};
use sdtd_model::dialer::{BoxedStream, Dialer};

use super::{HOSTS, address};

const PORT_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Short, because sdtd stops a broker right after its gate has passed.
const REPLICA_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The result of one poll, of either the ports or the replicas.
#[derive(Debug, Clone, Default)]
pub struct Sample {
    /// Microseconds since boot, the clock of the hosts' units.
    pub at: u64,
    /// How long the poll took, in microseconds.
    pub took: u64,
    /// Brokers whose port accepts no connection. Empty in a sample of the replicas.
    pub down: Vec<&'static str>,
    /// Brokers that the cluster has registered.
    pub registered: usize,
    /// Partitions without all their replicas in sync, as text.
    pub under_replicated: Vec<String>,
    /// The smallest ISR of the topic's partitions; `None` if no broker responded.
    pub smallest_isr: Option<usize>,
}

impl Sample {
    /// Whether all brokers are registered and all replicas in sync.
    pub fn is_healthy(&self) -> bool {
        self.smallest_isr.is_some()
            && self.under_replicated.is_empty()
            && self.registered == HOSTS.len()
    }
}

/// The threads that poll the cluster.
pub struct Observer {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Vec<Sample>>>,
}

impl Observer {
    /// Starts to poll the brokers, and a topic with three replicas.
    pub fn start(topic: &'static str) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (stop_ports, stop_replicas) = (Arc::clone(&stop), Arc::clone(&stop));
        let ports = std::thread::spawn(move || {
            poll_until_stopped(&stop_ports, PORT_POLL_INTERVAL, poll_ports)
        });

        let replicas = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            let runtime = runtime.unwrap();
            let brokers = HOSTS
                .iter()
                .map(|h| BrokerEndpoint::new(address(h), 9092))
                .collect();
            let client = KafkaClient::new(Arc::new(DirectDialer), brokers)
                .with_timeout(Duration::from_secs(2));
            let poll = || runtime.block_on(poll_replicas(&client, topic));
            poll_until_stopped(&stop_replicas, REPLICA_POLL_INTERVAL, poll)
        });

        Self {
            stop,
            threads: vec![ports, replicas],
        }
    }

    /// Stops polling, and returns the samples of the ports and those of the replicas.
    pub fn stop(self) -> (Vec<Sample>, Vec<Sample>) {
        self.stop.store(true, Ordering::SeqCst);
        let mut results = self.threads.into_iter().map(|t| t.join().unwrap());
        (
            results.next().unwrap_or_default(),
            results.next().unwrap_or_default(),
        )
    }
}

fn poll_until_stopped(
    stop: &AtomicBool,
    interval: Duration,
    poll: impl Fn() -> Sample,
) -> Vec<Sample> {
    let mut samples = Vec::new();
    while !stop.load(Ordering::SeqCst) {
        let began = Instant::now();
        let at = micros_since_boot();
        let mut sample = poll();
        sample.at = at;
        sample.took = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
        samples.push(sample);
        std::thread::sleep(interval.saturating_sub(began.elapsed()));
    }
    samples
}

/// Reads the monotonic clock of systemd's unit properties, in microseconds. It is accurate to 10
/// ms.
fn micros_since_boot() -> u64 {
    let text = std::fs::read_to_string("/proc/uptime").unwrap_or_default();
    let seconds: f64 = text
        .split(' ')
        .next()
        .and_then(|s| s.parse().ok())
        .unwrap_or_default();
    Duration::from_secs_f64(seconds)
        .as_micros()
        .try_into()
        .unwrap_or(0)
}

fn poll_ports() -> Sample {
    let start_probe = |host: &'static str| {
        std::thread::spawn(move || {
            let at: SocketAddr = format!("{}:9092", address(host)).parse().unwrap();
            let open = TcpStream::connect_timeout(&at, Duration::from_secs(2)).is_ok();
            (!open).then_some(host)
        })
    };
    let probes: Vec<_> = HOSTS.into_iter().map(start_probe).collect();
    let down = probes
        .into_iter()
        .filter_map(|t| t.join().ok().flatten())
        .collect();
    Sample {
        down,
        ..Sample::default()
    }
}

async fn poll_replicas(client: &KafkaClient, topic: &str) -> Sample {
    let Ok(metadata) = client.fetch_metadata().await else {
        return Sample::default();
    };
    Sample {
        registered: metadata.brokers.len(),
        under_replicated: list_under_replicated(&metadata),
        smallest_isr: find_smallest_isr(&metadata, topic),
        ..Sample::default()
    }
}

fn list_under_replicated(metadata: &ClusterMetadata) -> Vec<String> {
    metadata
        .partitions()
        .filter(|(_, p)| p.isr.len() < p.replicas.len() || p.leader.is_none())
        .map(|(topic, p)| format!("{topic}-{}: {:?} of {:?}", p.index, p.isr, p.replicas))
        .collect()
}

fn find_smallest_isr(metadata: &ClusterMetadata, topic: &str) -> Option<usize> {
    let of_topic = metadata.partitions().filter(|(name, _)| *name == topic);
    of_topic.map(|(_, p)| p.isr.len()).min()
}

/// Connects directly to a broker's address, without a tunnel.
struct DirectDialer;

#[async_trait::async_trait]
impl Dialer for DirectDialer {
    async fn dial(&self, host: &str, port: u16) -> io::Result<BoxedStream> {
        Ok(Box::pin(
            tokio::net::TcpStream::connect((host, port)).await?,
        ))
    }
}
