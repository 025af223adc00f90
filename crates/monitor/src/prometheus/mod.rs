//! Output for Prometheus and Grafana: the metrics of a snapshot, alerting rules, and a dashboard.
//!
//! The metrics of topics and groups begin with the name of the service that has them. Their names
//! and labels are those of that service's usual exporter, so that dashboards written for it work.

mod exposition;
mod grafana;
mod rules;

pub use exposition::format_metrics;
pub use grafana::format_grafana_dashboard;
pub use rules::format_alerting_rules;
