//! Parses the events that sdtd prints with `--json`.

use serde_json::Value;

/// The events of a run, in their order.
#[derive(Debug, Clone, Default)]
pub struct Events(pub Vec<Value>);

impl Events {
    /// Parses one event per line. Any other line fails the test, since `--json` allows nothing
    /// else.
    pub fn read(text: &str) -> Self {
        let read = |line: &str| {
            let value: Result<Value, _> = serde_json::from_str(line);
            value.unwrap_or_else(|e| panic!("not an event ({e}): {line}"))
        };
        Self(text.lines().map(read).collect())
    }

    /// Returns the events with this name.
    pub fn named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Value> {
        self.0.iter().filter(move |event| event["event"] == name)
    }

    pub fn count(&self, name: &str) -> usize {
        self.named(name).count()
    }

    /// Returns the hosts of a wave's batches, in the order in which they started.
    pub fn host_order(&self, wave: &str) -> Vec<String> {
        self.named("batch-started")
            .filter(|event| event["wave"] == wave)
            .map(|event| event["host"].as_str().unwrap_or_default().to_owned())
            .collect()
    }

    /// Returns the `run-finished` event, which summarizes the run.
    pub fn summary(&self) -> &Value {
        self.named("run-finished").last().unwrap_or(&Value::Null)
    }
}
