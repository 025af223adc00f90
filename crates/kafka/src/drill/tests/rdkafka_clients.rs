//! Both clients of a drill against librdkafka's simulated cluster, over real sockets.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rdkafka::mocking::MockCluster;
use rdkafka::producer::DefaultProducerContext;
use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};
use tokio::runtime::Runtime;

use sdtd_driver::drill::record::{LoadRecord, LoadRecordEntry, LoadRecordHeader};
use sdtd_driver::drill::{LoadSpec, LoadVerdict};
use sdtd_driver::messaging::BrokerAddress;
use sdtd_model::StopSignal;

use crate::admin::KafkaClient;
use crate::direct_access::DirectDialer;
use crate::drill::load::KafkaLoad;
use crate::drill::load_client::{LoadClient, PollError};
use crate::drill::oracle::{self, LoadEvidence};
use crate::drill::own_client::OwnClient;
use crate::drill::rdkafka_client::RdkafkaClient;
use crate::drill::reading::read_from_beginning;
use crate::wire::BrokerEndpoint;

const TOPIC: &str = "drill";
const PARTITIONS: i32 = 2;

struct TestCluster {
    mock: MockCluster<'static, DefaultProducerContext>,
    own: Arc<dyn LoadClient>,
    rdkafka: Arc<dyn LoadClient>,
    _runtime: Runtime,
}

impl TestCluster {
    /// Starts three brokers, of which the first leads all partitions.
    fn start() -> Self {
        let mock = MockCluster::new(3).unwrap();
        mock.create_topic(TOPIC, PARTITIONS, 3).unwrap();
        for partition in 0..PARTITIONS {
            mock.partition_leader(TOPIC, partition, Some(1)).unwrap();
        }

        let servers = mock.bootstrap_servers();
        let endpoints: Vec<BrokerEndpoint> =
            servers.split(',').map(|at| at.parse().unwrap()).collect();
        let brokers: Vec<BrokerAddress> = (1..)
            .zip(&endpoints)
            .map(|(id, endpoint)| BrokerAddress {
                id,
                instance: format!("kafka.broker@n{id}").parse().unwrap(),
                address: endpoint.host.clone(),
                port: endpoint.port,
            })
            .collect();

        let runtime = Runtime::new().unwrap();
        let own = runtime.block_on(async { OwnClient::new(Arc::new(DirectDialer), &brokers) });
        let rdkafka = RdkafkaClient::new(&KafkaClient::new(Arc::new(DirectDialer), endpoints));
        Self {
            mock,
            own: Arc::new(own),
            rdkafka: Arc::new(rdkafka),
            _runtime: runtime,
        }
    }

    fn refuse_next_write(&self, error: RDKafkaRespErr) {
        self.mock.request_errors(RDKafkaApiKey::Produce, &[error]);
    }
}

fn header() -> LoadRecordHeader {
    LoadRecordHeader::new("run".to_owned(), TOPIC.to_owned(), PARTITIONS, (200, 100))
}

/// Waits until a load's record has `count` more acknowledgements for each partition.
fn wait_for_more_acks(record: &Path, count: usize) {
    let count_acks = |partition| {
        let entries = LoadRecord::read(record).map_or(Vec::new(), |record| record.entries);
        let is_ack =
            |entry: &&_| matches!(entry, LoadRecordEntry::Ack { p, .. } if *p == partition);
        entries.iter().filter(is_ack).count()
    };

    let deadline = Instant::now() + Duration::from_secs(120);
    let goals: Vec<_> = (0..PARTITIONS)
        .map(|p| (p, count_acks(p) + count))
        .collect();
    for (partition, goal) in goals {
        while count_acks(partition) < goal {
            assert!(Instant::now() < deadline, "partition {partition} stalls");
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

/// Runs a load, and calls `fault` while it runs. Messages are acknowledged before and afterwards.
fn run_load(client: &Arc<dyn LoadClient>, fault: impl FnOnce()) -> LoadRecord {
    let folder = tempfile::tempdir().unwrap();
    let record = folder.path().join("record");
    let load = KafkaLoad {
        load: LoadSpec {
            topic: TOPIC.to_owned(),
            partitions: PARTITIONS,
            replication: None,
            rate: header().rate,
            size: header().size,
            record: record.clone(),
            seconds: None,
            timeout: Duration::from_secs(30),
            may_lose: false,
        },
        header: header(),
        client: Arc::clone(client),
    };

    let stop = StopSignal::default();
    let running = std::thread::spawn({
        let stop = stop.clone();
        move || load.run_load(&stop)
    });
    wait_for_more_acks(&record, 50);
    fault();
    wait_for_more_acks(&record, 150);
    stop.cancel();

    running.join().unwrap().unwrap();
    LoadRecord::read(&record).unwrap()
}

/// Reads the topic once, and compares it with the record.
fn judge(reader: &dyn LoadClient, record: &LoadRecord) -> LoadVerdict {
    let mut reading = read_from_beginning(reader, &record.header, &BTreeMap::new());
    reading.leaders = (0..PARTITIONS).map(|partition| (partition, 1)).collect();
    oracle::judge_load(&LoadEvidence {
        record,
        readings: &[reading],
        replicas: &(0..PARTITIONS).map(|index| (index, vec![1])).collect(),
        window: None,
        least: 10,
        stalls: false,
    })
}

#[test]
fn each_client_finds_every_message_where_the_other_recorded_it() {
    for own_client_writes in [true, false] {
        let cluster = TestCluster::start();
        let (writer, reader) = if own_client_writes {
            (&cluster.own, &cluster.rdkafka)
        } else {
            (&cluster.rdkafka, &cluster.own)
        };

        let record = run_load(writer, || {});
        let verdict = judge(reader.as_ref(), &record);

        assert!(verdict.good, "{}: {:?}", writer.name(), verdict.wrong);
        assert_eq!(verdict.rounds[0].read, verdict.acked);
        assert_eq!(verdict.reader.seen, verdict.acked);
        // Without offsets in the record, the verdict would not notice a change of order.
        let ends = oracle::acknowledged_ends(&record);
        assert_eq!(ends.values().sum::<i64>().cast_unsigned(), verdict.acked);
    }
}

#[test]
fn own_client_survives_leader_failure() {
    let cluster = TestCluster::start();

    let record = run_load(&cluster.own, || {
        for partition in 0..PARTITIONS {
            let mock = &cluster.mock;
            mock.partition_leader(TOPIC, partition, Some(2)).unwrap();
        }
        cluster.mock.broker_down(1).unwrap();
    });
    let verdict = judge(cluster.own.as_ref(), &record);

    assert!(verdict.good, "{:?}", verdict.wrong);
    assert_eq!(verdict.unsure, Default::default());
    assert_eq!(verdict.reader.seen, verdict.acked);
}

#[test]
fn own_client_records_rejected_messages_and_replaces_its_producer() {
    let cluster = TestCluster::start();
    cluster.refuse_next_write(RDKafkaRespErr::RD_KAFKA_RESP_ERR_OUT_OF_ORDER_SEQUENCE_NUMBER);

    let record = run_load(&cluster.own, || {});
    let verdict = judge(cluster.own.as_ref(), &record);

    assert!(verdict.good, "{:?}", verdict.wrong);
    assert!(verdict.unsure.absent > 0, "{:?}", verdict.unsure);
    assert_eq!(verdict.unsure.unrecorded, 0);
}

#[test]
fn own_client_detects_acknowledged_message_that_was_not_stored() {
    let cluster = TestCluster::start();
    // This error code acknowledges a batch, but the mock broker does not store the batch.
    cluster.refuse_next_write(RDKafkaRespErr::RD_KAFKA_RESP_ERR_DUPLICATE_SEQUENCE_NUMBER);

    let record = run_load(&cluster.own, || {});
    let verdict = judge(cluster.own.as_ref(), &record);

    assert!(!verdict.good);
    assert!(!verdict.rounds[0].lost.is_empty(), "{verdict:?}");
}

#[test]
fn no_client_skips_an_offset_that_does_not_exist() {
    let cluster = TestCluster::start();
    for client in [&cluster.own, &cluster.rdkafka] {
        let beyond_the_end = BTreeMap::from([(0, 1000)]);
        let mut consumer = client.create_consumer(&header(), &beyond_the_end).unwrap();

        let deadline = Instant::now() + Duration::from_secs(120);
        while !matches!(
            consumer.poll(Duration::from_millis(100)),
            Some(Err(PollError::Fatal(_)))
        ) {
            assert!(Instant::now() < deadline, "{} goes on", client.name());
        }
    }
}
