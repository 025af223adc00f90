//! Reads the logs of instances for the page `logs`.

use std::sync::Arc;

use axum::extract::{Query, State};
use axum::http::HeaderMap;
use axum::response::Html;
use futures_util::future::join_all;
use minijinja::context;
use minijinja::value::Value;
use serde::Deserialize;

use sdtd_monitor::fetch_log_lines;
use sdtd_plan::InstanceSelection;
use sdtd_plan_model::InstanceView;

use crate::report::{SecretMask, remove_control_characters};

use super::cluster_state::ClusterConnection;
use super::page_renderer::render_template;
use super::shared_state::Dashboard;
use super::translation::PageLanguage;

/// The lines that are shown in all, shared among the selected instances.
const LINE_BUDGET: usize = 300;
/// The last lines of each log that a search reads.
const SEARCHED_LINES: usize = 500;

/// The instances whose logs are shown, and the text that lines must contain.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct LogQuery {
    /// A service, role, instance or host; empty for all.
    only: String,
    contains: String,
}

/// Fetches the selected instances' logs, and responds with their last lines that contain the
/// query's text, as HTML. It takes 3 seconds at most, even if hosts are down.
pub(super) async fn send_log_lines(
    State(dashboard): State<Arc<Dashboard>>,
    Query(query): Query<LogQuery>,
    headers: HeaderMap,
) -> Html<String> {
    let mut logs = Vec::new();
    if let Some(connection) = dashboard.current_state().connection.clone() {
        let selection = InstanceSelection(
            (!query.only.is_empty())
                .then_some(query.only)
                .into_iter()
                .collect(),
        );
        let members = connection.prober.view.members.iter();
        let instances: Vec<&InstanceView> = members
            .filter(|member| selection.includes(member))
            .collect();

        let count = (LINE_BUDGET / instances.len().max(1)).max(5);
        let reads = instances
            .iter()
            .map(|instance| read_log_values(&connection, instance, &query.contains, count));
        logs = join_all(reads).await;
    }

    let values =
        context! { logs, searched => (!query.contains.is_empty()).then_some(SEARCHED_LINES) };
    Html(render_template(
        "log-lines.html",
        PageLanguage::of_request(&headers),
        values,
    ))
}

/// Returns the last `count` lines of an instance's log that contain a string, ignoring case, or
/// else the error.
async fn read_log_values(
    connection: &ClusterConnection,
    instance: &InstanceView,
    contains: &str,
    count: usize,
) -> Value {
    let read_count = if contains.is_empty() {
        count
    } else {
        SEARCHED_LINES
    };
    let id = instance.id.to_string();
    let host = &instance.id.host;
    let Some(paths) = connection.collector.state_paths(host) else {
        return context! { id, error => format!("{host} does not answer") };
    };
    match fetch_log_lines(&connection.prober, paths, instance, read_count).await {
        Err(error) => context! { id, error => error.to_string() },
        Ok(lines) => {
            // Masked first, or a search could guess a secret letter by letter.
            let text = SecretMask::default().mask_text(&lines.join("\n"));
            let wanted = contains.to_lowercase();
            let found: Vec<&str> = text
                .lines()
                .filter(|line| line.to_lowercase().contains(&wanted))
                .collect();
            let shown = found[found.len().saturating_sub(count)..]
                .iter()
                .map(|line| format!("{:.2000}", remove_control_characters(line)));
            context! { id, lines => shown.collect::<Value>() }
        }
    }
}
