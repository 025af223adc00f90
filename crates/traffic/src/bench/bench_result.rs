//! The result of a benchmark, and the file in which this machine keeps all results of a cluster.

use std::io::{self, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};
use tracing::debug;

use super::step_measurement::StepMeasurement;
use super::verdict::BenchVerdict;
use super::workload::Workload;

/// The workload, measurements and verdict of a finished benchmark.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct BenchResult {
    /// When the benchmark ended, in Unix milliseconds.
    pub time_ms: i64,
    /// The load that was asked for.
    pub workload: Workload,
    /// The number of brokers in the benchmarked cluster.
    pub brokers: usize,
    /// Where the load was generated: host names, or `this machine`.
    pub load_on: Vec<String>,
    /// The step without a rate limit, if the highest rate was searched for.
    pub peak: Option<StepMeasurement>,
    /// The last step at a fixed rate.
    pub steady: StepMeasurement,
    /// The verdict on what limits the cluster.
    pub verdict: BenchVerdict,
}

impl BenchResult {
    /// Reads the results in a file, the oldest first; skips damaged lines, and a missing file has
    /// none.
    #[must_use]
    pub fn read_all(file: &Path) -> Vec<Self> {
        let text = std::fs::read_to_string(file)
            .inspect_err(
                |error| debug!(file = %file.display(), %error, "could not read earlier benchmarks"),
            )
            .unwrap_or_default();

        let mut results = Vec::new();
        for line in text.lines() {
            match serde_json::from_str(line) {
                Ok(result) => results.push(result),
                Err(error) => debug!(file = %file.display(), %error, "skipped a damaged benchmark"),
            }
        }
        results
    }

    /// Appends the result to a file as a line of JSON, and creates the file and its directory if
    /// needed.
    ///
    /// # Errors
    /// The I/O error if the file can't be written.
    pub fn append_to(&self, file: &Path) -> io::Result<()> {
        if let Some(folder) = file.parent() {
            std::fs::create_dir_all(folder)?;
        }
        let line = serde_json::to_string(self)? + "\n";
        std::fs::File::options()
            .create(true)
            .append(true)
            .open(file)?
            .write_all(line.as_bytes())
    }
}
