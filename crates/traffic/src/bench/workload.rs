//! The workload of a benchmark: its rate, payloads, replication and compression.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use sdtd_driver::messaging::BatchCompression;

use crate::samples::SampleKind;

/// The total size of the distinct values that a worker cycles through; far larger than a
/// compressor's window.
const POOL_BYTES: usize = 1 << 20;

/// The content of a benchmark's messages: random bytes of one size, or a kind of sample.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PayloadKind {
    /// Each message consists of this many random bytes.
    RandomBytes(u64),
    /// Synthetic JSON documents.
    Sample(SampleKind),
}

/// Message values that were generated in advance, so that generating costs nothing during a run.
pub(super) struct PayloadPool(pub Vec<Bytes>);

impl PayloadPool {
    /// Generates about 1 MiB of message values of this kind, from a fixed random seed.
    pub fn generate(kind: PayloadKind) -> Self {
        let mut random = fastrand::Rng::with_seed(1);
        let mut values = Vec::new();
        let mut bytes = 0;
        while bytes < POOL_BYTES {
            let value: Bytes = match kind {
                PayloadKind::RandomBytes(size) => (0..size).map(|_| random.u8(..)).collect(),
                PayloadKind::Sample(sample) => {
                    sample.generate(&mut random).value.unwrap_or_default()
                }
            };
            bytes += value.len().max(16);
            values.push(value);
        }
        Self(values)
    }

    /// Returns the mean size of the values in bytes.
    pub fn mean_size(&self) -> f64 {
        self.0.iter().map(Bytes::len).sum::<usize>() as f64 / self.0.len() as f64
    }

    /// Returns the fraction of their size to which LZ4 shrinks the values.
    pub fn compression_ratio(&self) -> f64 {
        let plain = self.0.concat();
        lz4_flex::block::compress(&plain).len() as f64 / plain.len() as f64
    }
}

/// The rate, content, replication and compression of a benchmark. Only results of equal workloads
/// are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Workload {
    /// The bytes of values per second; `None` to search for the highest sustainable rate.
    pub bytes_per_s: Option<u64>,
    /// The content of the messages.
    pub payload: PayloadKind,
    /// The replication factor of the benchmark's topic.
    pub replicas: usize,
    /// How batches are compressed.
    pub compression: BatchCompression,
    /// Whether a consumer reads all messages while they are written.
    pub is_read_back: bool,
}
