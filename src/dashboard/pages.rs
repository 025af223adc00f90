//! The pages: each is rendered whole for a request, and its live parts again for each new state.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::{Query, State};
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse, Response};
use futures_util::stream::{self, StreamExt};
use minijinja::context;
use minijinja::value::{Serde, Value};
use serde_json::json;

use sdtd_model::ChartSpec;
use sdtd_traffic::parse_duration;

use super::access::{Permission, find_cookie};
use super::action_form::ActionChoices;
use super::banner::status_values;
use super::cluster_state::ClusterState;
use super::page_renderer::render_template;
use super::page_values::{
    broker_host_values, connector_values, draw_live_diagram, group_values, host_values,
    instance_values, job_values, list_marks, run_values, topic_values,
};
use super::shared_state::Dashboard;
use super::translation::PageLanguage;

/// Each page's name, which is also its path and template name, and the permission it requires.
pub(super) const PAGES: [(&str, Permission); 12] = [
    ("overview", Permission::Read),
    ("topics", Permission::Read),
    ("topic", Permission::Read),
    ("messages", Permission::Messages),
    ("charts", Permission::Messages),
    ("groups", Permission::Read),
    ("group", Permission::Read),
    ("instances", Permission::Read),
    ("logs", Permission::Logs),
    ("runs", Permission::Logs),
    ("run", Permission::Logs),
    ("actions", Permission::Actions),
];

/// The number of marks that the overview lists.
const MAX_LISTED_MARKS: usize = 12;

/// The query parameters of a request's URL.
pub(super) type QueryParameters = BTreeMap<String, String>;

/// Returns the chart that the form on a topic's page asks for; `None` until it has a field.
pub(super) fn chart_of_query(query: &QueryParameters) -> Option<ChartSpec> {
    let text = |name: &str| query.get(name).cloned().unwrap_or_default();
    let window_s = parse_duration(&text("window")).map(|window| window.as_secs());
    let window_s = window_s
        .ok()
        .filter(|seconds| ChartSpec::WINDOWS_S.contains(seconds));

    let spec = ChartSpec {
        title: String::new(),
        topic: text("name"),
        value: text("value"),
        by: text("by"),
        conditions: Vec::from_iter(Some(text("where")).filter(|text| !text.trim().is_empty())),
        window_s: window_s.unwrap_or(ChartSpec::DEFAULT_WINDOW_S),
    };
    (!spec.value.is_empty()).then_some(spec)
}

/// A request for a page: the dashboard, the page's name, the query parameters and the headers.
pub(super) struct PageRequest {
    pub dashboard: Arc<Dashboard>,
    pub page: &'static str,
    pub query: QueryParameters,
    pub headers: HeaderMap,
}

impl PageRequest {
    /// Renders the requested page as a complete HTML document, from the current state and in the
    /// request's language.
    pub fn render_page(&self) -> Html<String> {
        Html(self.render_in_layout("layout.html"))
    }

    /// Streams server-sent events: the page's live HTML when it changes, and the newest chart
    /// points each second.
    pub fn stream_updates(self) -> Response {
        let mut states = self.dashboard.state.subscribe();
        states.mark_changed();
        let updates =
            stream::unfold(
                (self, states, String::new()),
                async |(request, mut states, previous)| {
                    states.changed().await.ok()?;
                    let html = request.render_in_layout("live-parts.html");
                    let language = PageLanguage::of_request(&request.headers);
                    let mut events = vec![Event::default().event("charts").data(
                        format_chart_points(&request.dashboard, &request.query, language, 5),
                    )];
                    if html != previous {
                        events.push(Event::default().event("parts").data(html.replace('\r', "")));
                    }
                    Some((stream::iter(events), (request, states, html)))
                },
            );
        Sse::new(updates.flatten().map(Ok::<_, Infallible>))
            .keep_alive(KeepAlive::default())
            .into_response()
    }

    fn render_in_layout(&self, layout: &'static str) -> String {
        let state = self.dashboard.current_state();
        let language = PageLanguage::of_request(&self.headers);
        let guard = &self.dashboard.guard;
        let values = context! {
            layout,
            time_zone => sdtd_traffic::name_time_zone(),
            page => self.page,
            query => Serde(&self.query),
            cluster => self.dashboard.cluster.clone(),
            theme => find_cookie(&self.headers, "sdtd-theme").map(str::to_owned),
            allows_actions => guard.allows_permission(Permission::Actions),
            shows_messages => guard.allows_permission(Permission::Messages),
            shows_logs => guard.allows_permission(Permission::Logs),
            delivery_failure => self.dashboard.find_delivery_failure(&state),
            status => status_values(&state, language),
            has_silent_source => !state.snapshot.missing.is_empty(),
            ..self.page_specific_values(&state, language)
        };
        render_template(&format!("{}.html", self.page), language, values)
    }

    /// Returns the template values that only the requested page needs, such as its topics, groups
    /// or runs.
    fn page_specific_values(&self, state: &ClusterState, language: PageLanguage) -> Value {
        let snapshot = &state.snapshot;
        let name = self.query.get("name").map_or("", String::as_str);
        match self.page {
            "overview" => {
                let mut marks = list_marks(state, &self.dashboard.lock_timeline(), language);
                marks.truncate(MAX_LISTED_MARKS);
                let exposures = state
                    .connection
                    .iter()
                    .flat_map(|connection| &connection.exposures);
                context! {
                    exposures => Value::from_iter(exposures.map(ToString::to_string)),
                    hosts => host_values(state, language),
                    connectors => connector_values(state),
                    jobs => job_values(state),
                    diagram => draw_live_diagram(state, language),
                    marks => Serde(marks),
                }
            }
            "topics" => {
                let topics = snapshot
                    .topics
                    .iter()
                    .map(|topic| topic_values(state, topic));
                context! { topics => Value::from_iter(topics) }
            }
            "topic" => {
                let topic = snapshot.topics.iter().find(|topic| topic.name == name);
                context! {
                    topic => topic.map(|topic| topic_values(state, topic)),
                    partitions => Serde(topic.map(|topic| &topic.partitions)),
                    broker_hosts => broker_host_values(state),
                    chart => Serde(chart_of_query(&self.query)),
                }
            }
            "charts" => context! { charts => Serde(state.charts()) },
            "groups" => {
                context! { groups => Value::from_iter(snapshot.groups.iter().map(group_values)) }
            }
            "group" => {
                let group = snapshot.groups.iter().find(|group| group.name == name);
                context! { group => group.map(group_values), details => Serde(group) }
            }
            "instances" => {
                let instances = snapshot
                    .instances
                    .iter()
                    .map(|instance| instance_values(state, instance, language));
                context! { instances => Value::from_iter(instances) }
            }
            "runs" => context! { runs => Serde(&state.runs) },
            "run" => context! { run => run_values(state, name) },
            "actions" => {
                let action = self.dashboard.actions.current_progress();
                let id_end = action.as_ref().map(|action| format!("-{}", action.pid));
                let run =
                    id_end.and_then(|end| state.runs.iter().find(|run| run.run.ends_with(&end)));
                context! { action => Serde(action), run => Serde(run), choices => Serde(ActionChoices::from_cluster_state(state)) }
            }
            _ => context! { choices => Serde(ActionChoices::from_cluster_state(state)) },
        }
    }
}

/// Responds with all points and marks of the charts, as JSON.
pub(super) async fn send_chart_points(
    State(dashboard): State<Arc<Dashboard>>,
    Query(query): Query<QueryParameters>,
    headers: HeaderMap,
) -> Response {
    let json = format_chart_points(
        &dashboard,
        &query,
        PageLanguage::of_request(&headers),
        usize::MAX,
    );
    (
        [(axum::http::header::CONTENT_TYPE, "application/json")],
        json,
    )
        .into_response()
}

/// Formats the last `count` points of the charts as JSON, with the marks since the first of them.
/// Each point has the rate of the topic that the query names.
fn format_chart_points(
    dashboard: &Dashboard,
    query: &QueryParameters,
    language: PageLanguage,
    count: usize,
) -> String {
    let state = dashboard.current_state();
    let timeline = dashboard.lock_timeline();
    let points: Vec<_> = timeline
        .points
        .range(timeline.points.len().saturating_sub(count)..)
        .collect();
    let mut marks = list_marks(&state, &timeline, language);
    marks.retain(|mark| points.first().is_some_and(|point| mark.time >= point.time));

    let rates = timeline.topic_rates(query.get("name").map_or("", String::as_str));
    let mut points: Vec<_> = points.into_iter().map(|point| json!(point)).collect();
    for (point, rate) in points.iter_mut().rev().zip(rates) {
        point["topic"] = json!(rate.map(|rate| (f64::from(rate) * 10.0).round() / 10.0));
    }
    json!({ "points": points, "marks": marks }).to_string()
}

/// Returns a GET handler that passes each request for a page to `respond`.
pub(super) fn page_handler<R: IntoResponse + Send + 'static>(
    page: &'static str,
    respond: fn(PageRequest) -> R,
) -> axum::routing::MethodRouter<Arc<Dashboard>> {
    axum::routing::get(move |State(dashboard), Query(query), headers| async move {
        respond(PageRequest {
            dashboard,
            page,
            query,
            headers,
        })
    })
}
