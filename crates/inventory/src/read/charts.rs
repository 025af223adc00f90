//! Reads `charts:`.

use std::collections::BTreeMap;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::{ChartSpec, DesiredTopic};

use super::reader::InventoryReader;
use super::topics::warn_of_unlisted_topic;
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::quote_for_message;
use crate::model::cluster::ServiceMap;
use crate::schema::keys::{self, ChartKey};
use crate::yaml::tree::{MapEntry, YamlNode, YamlValue};

/// The maximum number of charts in an inventory. Each runs a consumer while the charts page is
/// open.
const MAX_CHARTS: usize = 12;

/// Reads `charts:`, in the order written.
pub(crate) fn read_charts(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    services: &ServiceMap,
    topics: &BTreeMap<String, DesiredTopic>,
) -> Vec<ChartSpec> {
    let all = root.entry("charts");
    let Some(all) = all.filter(|entry| entry.node.value != YamlValue::Null) else {
        return Vec::new();
    };

    for (name, folder) in reader.context.catalog.folders_of(services.keys()) {
        let roles = folder.descriptor.roles.values();
        let conditions =
            roles.filter_map(|role| role.monitor.as_ref()?.reads_messages_when.as_ref());
        for when in conditions.filter(|when| !when.holds_with(&services[name].settings)) {
            let cause = format!("`{name}` may not read messages, so it shows no charts");
            let finding = Finding::warning(ErrorCode::KeyWithoutEffect, all.key_span, cause);
            reader.add_finding(finding.with_help(format!("add `{when}` to `{name}`")));
        }
    }

    let entries = reader.map_entries(&all.node, "`charts`");
    if let Some(extra) = entries.get(MAX_CHARTS) {
        let cause = format!("there can be {MAX_CHARTS} charts at most");
        let finding = Finding::error(ErrorCode::InvalidValue, extra.key_span, cause);
        reader.add_finding(finding.with_help("draw several lines in one chart with `by`"));
    }
    entries
        .iter()
        .map(|entry| read_chart(reader, entry, topics))
        .collect()
}

fn read_chart(
    reader: &mut InventoryReader<'_>,
    entry: &MapEntry,
    topics: &BTreeMap<String, DesiredTopic>,
) -> ChartSpec {
    let what = format!("chart {}", quote_for_message(&entry.key));
    let mut chart = ChartSpec {
        title: entry.key.clone(),
        topic: String::new(),
        value: String::new(),
        by: String::new(),
        conditions: Vec::new(),
        window_s: ChartSpec::DEFAULT_WINDOW_S,
    };

    for (key, field) in reader.known_fields(&entry.node, &what, keys::CHART) {
        let node = &field.node;
        match key {
            ChartKey::Topic => {
                if let Some(topic) = reader.read_nonempty_text(node, "`topic`") {
                    warn_of_unlisted_topic(reader, topic, node.span, topics);
                    topic.clone_into(&mut chart.topic);
                }
            }
            ChartKey::Value => chart.value = read_field_name(reader, field),
            ChartKey::By => chart.by = read_field_name(reader, field),
            ChartKey::Where => {
                for condition in reader.map_entries(node, "`where`") {
                    let value = reader.read_text(&condition.node, "the value of a field");
                    let text = value.map(|value| write_condition(&condition.key, value));
                    chart.conditions.extend(text);
                }
            }
            ChartKey::Window => {
                let (min, max) = ChartSpec::WINDOWS_S.into_inner();
                let seconds = reader.read_seconds(node, "window", min, max);
                chart.window_s = seconds.unwrap_or(chart.window_s);
            }
        }
    }

    for (key, example) in [("topic", "stations"), ("value", "available_bikes")] {
        if entry.node.entry(key).is_none() {
            let cause = format!("{what} has no `{key}`");
            let finding = Finding::error(ErrorCode::MissingKey, entry.key_span, cause);
            reader.add_finding(finding.with_help(format!("add one, such as `{key}: {example}`")));
        }
    }
    chart
}

fn read_field_name(reader: &mut InventoryReader<'_>, field: &MapEntry) -> String {
    let name = reader.read_nonempty_text(&field.node, &quote_for_message(&field.key));
    name.unwrap_or_default().to_owned()
}

/// Writes `FIELD=VALUE`. A text that could be read as something else is put in quotes.
fn write_condition(field: &str, value: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "._-+:/@".contains(c);
    let [field, value] = [field, value].map(|text| {
        if text.chars().all(is_plain) && !text.contains("..") {
            text.to_owned()
        } else {
            serde_json::Value::from(text).to_string()
        }
    });
    format!("{field}={value}")
}
