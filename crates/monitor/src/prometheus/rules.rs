//! Formats the alerts as a Prometheus rule file. The rules only wait: the findings are metrics.

use std::fmt::Write as _;

use serde_json::Value;

use crate::health::{FindingKind, Severity};

/// How long a rule holds before it fires. The findings of a run outlast it by a few seconds.
const PENDING_TIME_S: u64 = 15;

/// The header of the rule file. It has an alert for a dashboard that is down, since all other
/// alerts would then look resolved.
const RULE_FILE_HEADER: &str = "groups:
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

/// Formats Prometheus' alerting rules. Most of them are silent during runs of sdtd.
///
/// `delay_s` replaces the delays of all rules.
#[must_use]
pub fn format_alerting_rules(delay_s: Option<u64>) -> String {
    let mut text = RULE_FILE_HEADER.to_owned();
    for kind in FindingKind::ALL {
        let definition = kind.definition();
        let Some(delay_s) = definition.delay_s.map(|usual| delay_s.unwrap_or(usual)) else {
            continue;
        };
        let pending_s = if delay_s == 0 {
            PENDING_TIME_S
        } else {
            PENDING_TIME_S.min(delay_s)
        };

        let mut expression = format!(
            "sdtd_finding{{kind=\"{kind:?}\"}} and sdtd_finding_seconds >= {}",
            delay_s.saturating_sub(pending_s)
        );
        if definition.is_expected_during_runs {
            expression += " unless on (job, instance) sdtd_run_active == 1";
        }

        let fill = |template: &str| {
            let text = template.replace("{subject}", "{{ $labels.subject }}");
            // A JSON string is a YAML string too.
            Value::from(text.replace("{value}", r#"{{ $value | printf "%.0f" }}"#))
        };
        let counted = definition
            .plural
            .filter(|plural| plural.contains("{value}"));
        let is_critical = definition.severity == Severity::Fault;
        let _ = write!(
            text,
            "      - alert: {kind:?}\n        \
             expr: {expression}\n        \
             for: {pending_s}s\n        \
             labels: {{ severity: {} }}\n        \
             annotations:\n          summary: {}\n          description: {}\n",
            if is_critical { "critical" } else { "warning" },
            fill(counted.unwrap_or(definition.sentence.english)),
            fill(definition.help.english),
        );
    }
    text
}
