//! The recent values of a numeric field in a topic's messages, in a bounded amount of memory.
//!
//! 1. A window has at most 900 intervals, and a line keeps the last value of each.
//! 2. There are at most ten lines: for the first values of the field `by` that are read. A line
//!    whose points have left the window makes room for another.
//! 3. Each message that is not drawn is counted, by its reason.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::Value;

use sdtd_driver::messaging::MessageContent;
use sdtd_model::ChartSpec;

use crate::field_conditions::{FieldConditions, find_field};

/// The maximum number of lines in a chart. More colors can't be told apart.
pub const MAX_LINES: usize = 10;
/// The maximum number of points in a line.
const MAX_POINTS: u64 = 900;
/// The maximum length of a line's name, in characters.
const MAX_NAME_LENGTH: usize = 100;
/// The maximum number of fields of each kind that are offered for a chart.
const MAX_FIELDS: usize = 100;

/// How many messages a chart has read, and how many of them it leaves out for each reason.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct ChartCounts {
    /// The number of messages that the chart has read.
    pub read: u64,
    /// The number of messages left out because they fail a condition.
    pub filtered: u64,
    /// Messages whose value is not JSON.
    pub not_json: u64,
    /// The number of messages left out because they lack the charted field.
    pub without_field: u64,
    /// The number of messages left out because they lack the field that names their line.
    pub without_name: u64,
    /// Messages in which the charted field is not a number.
    pub not_number: u64,
    /// Messages that would need a new line when the chart is full.
    pub without_line: u64,
    /// Messages whose timestamp is before the window.
    pub too_old: u64,
    /// Messages that share an interval with a later message of their line.
    pub replaced: u64,
    /// Messages that were not read, since they arrived too fast.
    pub unread: u64,
}

#[derive(Debug, Clone, Copy)]
struct Point {
    value: f64,
    /// The timestamp of the point's message.
    time_ms: i64,
    /// The value of [`ChartCounts::read`] when the point was set.
    version: u64,
}

/// The lines of a chart.
#[derive(Debug)]
pub struct ValueChart {
    spec: ChartSpec,
    conditions: Vec<FieldConditions>,
    /// The points of each line, by the start of their interval in seconds since 1970.
    lines: BTreeMap<String, BTreeMap<i64, Point>>,
    /// How many messages the chart has read and left out so far.
    pub counts: ChartCounts,
}

impl ValueChart {
    /// Creates a chart without points.
    ///
    /// # Errors
    /// A usage hint, if a condition is malformed.
    pub fn new(spec: ChartSpec) -> Result<Self, String> {
        let conditions = spec.conditions.iter().map(|text| text.parse());
        Ok(Self {
            conditions: conditions.collect::<Result<_, _>>()?,
            spec,
            lines: BTreeMap::new(),
            counts: ChartCounts::default(),
        })
    }

    /// Returns the length in seconds of the interval that one point represents.
    #[must_use]
    pub fn interval_s(&self) -> i64 {
        self.spec.window_s.div_ceil(MAX_POINTS).cast_signed()
    }

    /// Returns the start of the window that ends at `now_ms`, in milliseconds since 1970.
    #[must_use]
    pub fn window_start_ms(&self, now_ms: i64) -> i64 {
        now_ms - self.spec.window_s.cast_signed() * 1000
    }

    /// Adds a message's value at its timestamp, or counts the reason why it is left out.
    pub fn add_message(&mut self, message: &MessageContent, now_ms: i64) {
        self.counts.read += 1;
        let Some((name, value)) = self.read_value(message) else {
            return;
        };

        // The clock of a board without a battery may be ahead, and a message need not have a
        // timestamp.
        let time_ms = match message.timestamp_ms {
            ..0 => now_ms,
            time_ms => time_ms.min(now_ms),
        };
        if time_ms < self.window_start_ms(now_ms) {
            self.counts.too_old += 1;
            return;
        }
        if self.lines.len() == MAX_LINES && !self.lines.contains_key(&name) {
            self.counts.without_line += 1;
            return;
        }

        let interval = time_ms / 1000 / self.interval_s() * self.interval_s();
        let line = self.lines.entry(name).or_default();
        let other = line.get(&interval);
        self.counts.replaced += u64::from(other.is_some());
        // Partitions are read one after another, so a later message may have come first.
        if other.is_none_or(|other| other.time_ms <= time_ms) {
            let version = self.counts.read;
            let point = Point {
                value,
                time_ms,
                version,
            };
            line.insert(interval, point);
        }
    }

    /// Returns the name of a message's line and its value; `None`, after counting the reason, if
    /// the message is left out.
    fn read_value(&mut self, message: &MessageContent) -> Option<(String, f64)> {
        let counts = &mut self.counts;
        let bytes = message.value.as_deref().unwrap_or_default();
        let Ok(document) = serde_json::from_slice::<Value>(bytes) else {
            counts.not_json += 1;
            return None;
        };
        if !self
            .conditions
            .iter()
            .all(|condition| condition.hold_for(&document))
        {
            counts.filtered += 1;
            return None;
        }

        let Some(field) = find_field(&document, &self.spec.value, &|field| !field.is_null()) else {
            counts.without_field += 1;
            return None;
        };
        let Some(value) = to_number(field) else {
            counts.not_number += 1;
            return None;
        };

        let name = match find_field(&document, &self.spec.by, &|_| true) {
            _ if self.spec.by.is_empty() => self.spec.value.clone(),
            Some(Value::String(text)) => text.clone(),
            Some(other) => other.to_string(),
            None => {
                counts.without_name += 1;
                return None;
            }
        };
        Some((name.chars().take(MAX_NAME_LENGTH).collect(), value))
    }

    /// Forgets the points before the window, and the lines that have no others.
    pub fn forget_old_points(&mut self, now_ms: i64) {
        let start = self.window_start_ms(now_ms) / 1000;
        self.lines.retain(|_, line| {
            *line = line.split_off(&(start - 1));
            !line.is_empty()
        });
    }

    /// Returns all lines by name, each with its points that were set since `counts.read` was
    /// `read`. A point is a time in Unix seconds, and a value.
    #[must_use]
    pub fn points_since(&self, read: u64) -> BTreeMap<&str, Vec<(i64, f64)>> {
        let mut lines = BTreeMap::new();
        for (name, line) in &self.lines {
            let new = line.iter().filter(|(_, point)| point.version > read);
            let points = new.map(|(time, point)| (*time, point.value));
            lines.insert(name.as_str(), points.collect());
        }
        lines
    }
}

/// Reads a finite number from a JSON number or string. Many APIs send prices as strings, so that no
/// digit is lost.
fn to_number(field: &Value) -> Option<f64> {
    let number = match field {
        Value::String(text) => text.trim().parse().ok()?,
        other => other.as_f64()?,
    };
    number.is_finite().then_some(number)
}

/// The paths of the fields that occur in a sample of messages.
#[derive(Debug, Default, Serialize)]
pub struct ChartFields {
    /// The fields that are a number in any of the messages.
    pub numbers: BTreeSet<String>,
    /// The fields that are a string, an integer or a boolean, and so can name a line.
    pub names: BTreeSet<String>,
}

impl ChartFields {
    /// Adds the fields of a message, if it is JSON.
    pub fn add_message(&mut self, message: &MessageContent) {
        let bytes = message.value.as_deref().unwrap_or_default();
        if let Ok(document) = serde_json::from_slice(bytes) {
            self.add_value("", &document);
        }
    }

    fn add_value(&mut self, path: &str, value: &Value) {
        let children = match value {
            Value::Object(fields) => fields
                .iter()
                .map(|(name, field)| (name.clone(), field))
                .collect::<Vec<_>>(),
            Value::Array(items) => {
                let first = items.iter().take(3).enumerate();
                first.map(|(i, item)| (i.to_string(), item)).collect()
            }
            _ if path.is_empty() || path.len() > MAX_NAME_LENGTH || value.is_null() => return,
            _ => {
                if to_number(value).is_some() && self.numbers.len() < MAX_FIELDS {
                    self.numbers.insert(path.to_owned());
                }
                if !value.is_f64() && self.names.len() < MAX_FIELDS {
                    self.names.insert(path.to_owned());
                }
                return;
            }
        };

        let separator = if path.is_empty() { "" } else { "." };
        for (name, child) in children {
            self.add_value(&format!("{path}{separator}{name}"), child);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = 10_000_000;

    fn create_chart(conditions: &[&str]) -> ValueChart {
        ValueChart::new(ChartSpec {
            title: String::new(),
            topic: "t".to_owned(),
            value: "wind.speed".to_owned(),
            by: "city".to_owned(),
            conditions: conditions.iter().map(|text| (*text).to_owned()).collect(),
            window_s: 900,
        })
        .unwrap()
    }

    fn message(value: &str, timestamp_ms: i64) -> MessageContent {
        MessageContent {
            value: Some(value.to_owned().into()),
            timestamp_ms,
            ..MessageContent::default()
        }
    }

    #[test]
    fn each_message_is_drawn_or_counted() {
        let mut chart = create_chart(&["ok=true"]);
        for (value, age_ms) in [
            (r#"{"ok":true,"city":"lyon","wind":{"speed":3}}"#, 4100),
            (r#"{"ok":true,"city":"lyon","wind":{"speed":2}}"#, 4200),
            (r#"{"ok":true,"city":"lyon","wind":{"speed":"4.5"}}"#, -9000),
            (r#"{"ok":true,"city":"lyon","wind":{"speed":1}}"#, 901_000),
            (r#"{"ok":true,"city":"lyon","wind":{"speed":"NaN"}}"#, 0),
            (r#"{"ok":true,"city":"lyon"}"#, 0),
            (r#"{"ok":true,"wind":{"speed":1}}"#, 0),
            (r#"{"ok":false}"#, 0),
            ("<html>", 0),
        ] {
            chart.add_message(&message(value, NOW_MS - age_ms), NOW_MS);
        }

        assert_eq!(chart.points_since(0)["lyon"], [(9995, 3.0), (10_000, 4.5)]);
        assert_eq!(chart.points_since(2)["lyon"], [(10_000, 4.5)]);
        let expected = ChartCounts {
            read: 9,
            filtered: 1,
            not_json: 1,
            without_field: 1,
            without_name: 1,
            not_number: 1,
            too_old: 1,
            replaced: 1,
            ..ChartCounts::default()
        };
        assert_eq!(chart.counts, expected);
    }

    #[test]
    fn memory_is_bounded_for_any_rate_and_number_of_keys() {
        let mut chart = create_chart(&[]);
        for number in 0..60_000 {
            let now_ms = NOW_MS + number * 50;
            let city = if number % 2 == 0 { 0 } else { number };
            let value = format!(r#"{{"city":{city},"wind":{{"speed":1}}}}"#);
            chart.add_message(&message(&value, now_ms), now_ms);
            if number % 20 == 0 {
                chart.forget_old_points(now_ms);
            }
        }

        let lines = chart.points_since(0);
        assert_eq!(lines.len(), MAX_LINES);
        assert!((900..=903).contains(&lines["0"].len()));
        assert!(!lines.contains_key("1"), "an old line keeps its place");
        assert!(chart.counts.without_line > 29_000);
    }

    #[test]
    fn nested_fields_are_offered() {
        let mut fields = ChartFields::default();
        fields.add_message(&message(r#"{"a":{"b":1.5},"c":"x","d":["7"],"e":null}"#, 0));
        assert_eq!(fields.numbers.iter().collect::<Vec<_>>(), ["a.b", "d.0"]);
        assert_eq!(fields.names.iter().collect::<Vec<_>>(), ["c", "d.0"]);
    }
}
