//! The charts of values that pages have open. `chart_reader.rs` fills them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use sdtd_model::ChartSpec;
use sdtd_traffic::ValueChart;

/// The charts that are being fed.
#[derive(Default)]
pub(super) struct ChartFeeds(Mutex<BTreeMap<ChartSpec, Arc<ChartFeed>>>);

/// A chart with its consumer's offsets.
pub(super) struct ChartFeed(Mutex<FeedState>);

pub(super) struct FeedState {
    pub chart: ValueChart,
    /// Why the consumer can't read some or all partitions; empty if it can.
    pub problem: String,
    /// Whether the chart has values of messages that the topic no longer has.
    pub is_obsolete: bool,
    /// When a page last fetched the chart's points.
    pub viewed_at: Instant,
    /// The next offset in each partition.
    pub offsets: BTreeMap<i32, i64>,
    /// The highest timestamp that was read in each partition, in milliseconds since 1970.
    pub newest_times_ms: BTreeMap<i32, i64>,
}

impl ChartFeed {
    pub fn new(chart: ValueChart) -> Self {
        Self(Mutex::new(FeedState {
            chart,
            problem: String::new(),
            is_obsolete: false,
            viewed_at: Instant::now(),
            offsets: BTreeMap::new(),
            newest_times_ms: BTreeMap::new(),
        }))
    }

    pub fn lock(&self) -> MutexGuard<'_, FeedState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ChartFeeds {
    pub fn lock(&self) -> MutexGuard<'_, BTreeMap<ChartSpec, Arc<ChartFeed>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
