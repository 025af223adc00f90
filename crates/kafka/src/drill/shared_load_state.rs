//! The state that the threads of a load share.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use sdtd_driver::drill::record::{LoadRecordCounters, LoadRecordHeader};

use super::load_client::LoadClient;
use super::load_clock::LoadClock;

/// The state that the producer and the concurrent reader of a load share.
#[derive(Clone)]
pub struct SharedLoadState {
    /// The client that writes and reads.
    pub client: Arc<dyn LoadClient>,
    /// The parameters from which the messages are made.
    pub header: LoadRecordHeader,
    /// The clock for all recorded times.
    pub clock: LoadClock,
    /// How many entries of the record are on disk.
    pub counters: LoadRecordCounters,
    /// How many messages were acknowledged, also those that are not in the record yet.
    pub acknowledged: Arc<AtomicU64>,
}
