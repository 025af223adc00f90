//! What lies on a broker's disks.

use kafka_protocol::messages::DescribeLogDirsRequest;
use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use serde::{Deserialize, Serialize};

use super::client::KafkaClient;
use crate::wire::{BrokerRefusal, Result, check_error_code};

/// A folder in which a broker stores replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogDir {
    /// Its path on the host.
    pub path: String,
    /// Why the broker can't use it; `None` if it can.
    pub error: Option<String>,
    /// The size of its volume in bytes, from Kafka 3.3 on.
    pub total: Option<u64>,
    /// The free space of its volume in bytes, from Kafka 3.3 on.
    pub usable: Option<u64>,
    /// The replicas in it.
    pub replicas: Vec<LogDirReplica>,
}

/// A replica in a log directory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogDirReplica {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The size of its log segments in bytes.
    pub size: u64,
    /// By how many messages it lags behind.
    pub lag: i64,
    /// Whether it is being copied from another directory of the same broker.
    pub future: bool,
}

impl KafkaClient {
    /// Fetches the log directories of a broker with the replicas in them.
    pub async fn describe_log_dirs(&self, broker: i32) -> Result<Vec<LogDir>> {
        let request = DescribeLogDirsRequest::default().with_topics(None);
        let answer = self.send_to_broker(broker, &request).await?;
        check_error_code(
            format!("log directories of broker {broker}"),
            answer.error_code,
            None,
        )?;
        Ok(answer.results.iter().map(read_log_dir).collect())
    }
}

fn read_log_dir(raw: &DescribeLogDirsResult) -> LogDir {
    let mut replicas: Vec<LogDirReplica> = raw
        .topics
        .iter()
        .flat_map(|t| {
            t.partitions.iter().map(|p| LogDirReplica {
                topic: t.name.to_string(),
                partition: p.partition_index,
                size: u64::try_from(p.partition_size).unwrap_or(0),
                lag: p.offset_lag,
                future: p.is_future_key,
            })
        })
        .collect();
    replicas.sort();

    LogDir {
        path: raw.log_dir.to_string(),
        error: BrokerRefusal::from_code(raw.log_dir.to_string(), raw.error_code, None)
            .map(|r| r.to_string()),
        total: u64::try_from(raw.total_bytes).ok(),
        usable: u64::try_from(raw.usable_bytes).ok(),
        replicas,
    }
}
