//! Formats the alerts as a Prometheus rule file.

use std::fmt::Write as _;

use serde_json::Value;

use crate::alert_kind::{AlertKind, BUSY_CPU_FRACTION, FORECAST_DISK_FRACTION, LOW_DISK_FRACTION};

/// The beginning of the file, with the rule for a dashboard that is gone: all other alerts then seem to be over.
const BEGINNING: &str = "groups:
  - name: sdtd
    rules:
      - alert: DashboardDown
        expr: absent(sdtd_run_active)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Prometheus gets no metrics from sdtd
          description: Run `sdtd dashboard`.
";

/// Formats Prometheus' alerting rules, most of them silent during runs; `topic_service` adds those for its topics.
///
/// `delay_s` replaces the delays of all rules.
#[must_use]
pub fn format_alerting_rules(topic_service: Option<&str>, delay_s: Option<u64>) -> String {
    let mut text = BEGINNING.to_owned();
    for kind in AlertKind::ALL {
        let definition = kind.definition();
        let delay_s = delay_s.unwrap_or(definition.delay_s);
        let Some((condition, label)) = format_promql_condition(kind, topic_service, delay_s) else {
            continue;
        };
        let subject = format!("{{{{ $labels.{label} }}}}");
        let summary = definition.sentence.replace("{subject}", &subject);
        let summary = summary.replace("{value}", r#"{{ $value | printf "%.0f" }}"#);
        let is_critical = kind.is_outage() || kind == AlertKind::PartitionsOffline;
        let expression = match kind.is_expected_during_runs() {
            true => format!("({condition}) unless on (job, instance) sdtd_run_active == 1"),
            false => condition,
        };
        // The condition for groups has the delay in itself.
        let delay_s = if kind == AlertKind::GroupFallsBehind {
            delay_s.min(60)
        } else {
            delay_s
        };
        // A JSON string is a YAML string too.
        let _ = write!(
            text,
            "      - alert: {kind:?}\n        \
             expr: {expression}\n        \
             for: {delay_s}s\n        \
             labels: {{ severity: {} }}\n        \
             annotations:\n          summary: {}\n          description: {}\n",
            if is_critical { "critical" } else { "warning" },
            Value::from(summary),
            Value::from(definition.help.replace("{subject}", &subject)),
        );
    }
    text
}

/// Returns the PromQL condition of a kind of alert, and the label with its subject; `None` if no metric shows it.
fn format_promql_condition(
    kind: AlertKind,
    service: Option<&str>,
    delay_s: u64,
) -> Option<(String, &'static str)> {
    Some(match kind {
        AlertKind::HostDown => ("sdtd_host_up == 0".to_owned(), "host"),
        AlertKind::InstanceDown => ("sdtd_instance_up == 0".to_owned(), "member"),
        AlertKind::InstanceFrozen => ("sdtd_instance_frozen == 1".to_owned(), "member"),
        AlertKind::InstanceUnhealthy => ("sdtd_instance_healthy == 0".to_owned(), "member"),
        AlertKind::PartitionsOffline => (
            service.and(Some("sdtd_partitions_offline > 0"))?.to_owned(),
            "",
        ),
        AlertKind::ReplicasMissing => {
            let metric = format!("{}_topic_partition_under_replicated_partition", service?);
            (format!("sum by (job, instance) ({metric}) > 0"), "")
        }
        AlertKind::MetricAboveLimit => (
            "sdtd_instance_metric > sdtd_instance_metric_limit".to_owned(),
            "member",
        ),
        AlertKind::DiskFilling => {
            let (free, percent) = (
                "sdtd_host_disk_free_bytes",
                "100 * sdtd_host_disk_free_bytes / sdtd_host_disk_size_bytes",
            );
            let (low, forecast) = (LOW_DISK_FRACTION * 100.0, FORECAST_DISK_FRACTION * 100.0);
            let is_full_in_a_day =
                format!("predict_linear({free}[1h], 86400) < 0 and {free} offset 30m");
            (
                format!(
                    "{percent} < {low:.0} or ({percent} < {forecast:.0} and {is_full_in_a_day})"
                ),
                "host",
            )
        }
        AlertKind::GroupFallsBehind => {
            let [lag, committed] = ["lag", "current_offset"]
                .map(|name| format!("{}_consumergroup_{name}_sum", service.unwrap_or_default()));
            let (earlier_lag, progress) = (
                format!("{lag} offset {delay_s}s"),
                format!("{committed} - {committed} offset {delay_s}s"),
            );
            let group = format!("{}_consumergroup", service.unwrap_or_default());
            let is_stuck = format!(
                "{lag} and on (consumergroup, topic) (min_over_time({group}_lag[{delay_s}s]) > 0 \
                 and {group}_lag offset {delay_s}s unless changes({group}_current_offset[{delay_s}s]) > 0) \
                 and on (consumergroup) {group}_members > 0"
            );
            service.and(Some((
                format!("({lag} > {earlier_lag} and {progress} < {earlier_lag}) or ({is_stuck})"),
                "consumergroup",
            )))?
        }
        AlertKind::HostOverloaded => (
            format!(
                "100 * sdtd_host_cpu_busy_ratio >= {:.0}",
                BUSY_CPU_FRACTION * 100.0
            ),
            "host",
        ),
        AlertKind::HostRefuses
        | AlertKind::ClusterDrifted
        | AlertKind::DriftUnknown
        | AlertKind::BackupFailed => {
            return None;
        }
    })
}
