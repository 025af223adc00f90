//! Formats a Grafana dashboard for the metrics.

use serde_json::{Value, json};

/// The panels: title, unit, query and legend. `SERVICE` stands for the service with topics.
#[rustfmt::skip]
const PANELS: [[&str; 4]; 10] = [
    ["Messages per second", "short", "sum by (topic) (rate(SERVICE_topic_partition_current_offset[2m]))", "{{topic}}"],
    ["Consumer lag", "short", "sum by (consumergroup) (SERVICE_consumergroup_lag_sum)", "{{consumergroup}}"],
    ["Partitions out of sync", "short", "sum by (topic) (SERVICE_topic_partition_under_replicated_partition)", "{{topic}}"],
    ["Instances that run", "short", "sum by (host) (sdtd_instance_up - sdtd_instance_frozen)", "{{host}}"],
    ["CPU", "percentunit", "sdtd_host_cpu_busy_ratio", "{{host}}"],
    ["Memory of instances", "bytes", "sdtd_instance_memory_bytes", "{{member}}"],
    ["Free disk space", "decbytes", "sdtd_host_disk_free_bytes", "{{host}}"],
    ["Written to disk", "Bps", "sdtd_host_disk_write_bytes_per_second", "{{host}}"],
    ["Network in", "Bps", "sdtd_host_receive_bytes_per_second", "{{host}}"],
    ["Network out", "Bps", "sdtd_host_transmit_bytes_per_second", "{{host}}"],
];

/// Formats a dashboard as JSON that Grafana imports.
///
/// Without a `service` that has topics, the panels about them are left out.
#[must_use]
pub fn format_grafana_dashboard(cluster: &str, service: Option<&str>) -> String {
    let source = json!({ "type": "prometheus", "uid": "${source}" });

    let mut panels: Vec<Value> = Vec::new();
    for [title, unit, query, legend] in PANELS {
        if query.contains("SERVICE") && service.is_none() {
            continue;
        }
        let index = panels.len();
        let query = query.replace("SERVICE", service.unwrap_or_default());
        panels.push(json!({
            "id": index + 1, "type": "timeseries", "title": title, "datasource": source,
            "gridPos": { "x": index % 2 * 12, "y": index / 2 * 8, "w": 12, "h": 8 },
            "fieldConfig": { "defaults": { "unit": unit, "min": 0 }, "overrides": [] },
            "targets": [{ "refId": "A", "expr": query, "legendFormat": legend }],
        }));
    }

    let runs = json!({
        "name": "Runs of sdtd", "datasource": source, "enable": true, "iconColor": "blue",
        "expr": "sdtd_run_active == 1", "titleFormat": "A run of sdtd",
    });
    let dashboard = json!({
        "uid": format!("sdtd-{cluster:.35}"), "title": format!("sdtd: {cluster}"), "schemaVersion": 39,
        "time": { "from": "now-1h", "to": "now" }, "refresh": "30s",
        "templating": { "list": [{ "name": "source", "label": "Prometheus", "type": "datasource", "query": "prometheus" }] },
        "annotations": { "list": [runs] },
        "panels": panels,
    });
    format!("{dashboard:#}")
}
