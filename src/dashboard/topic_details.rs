//! The parts of a topic's page that need broker requests: the topic's settings, and the fields of
//! its messages. The page fetches these parts separately, and retries on failure.

use std::ops::ControlFlow;
use std::sync::Arc;

use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Html;
use minijinja::context;
use minijinja::value::Serde;

use sdtd_driver::messaging::{
    ConsumerOptions, LogPosition, MessageSink, PartitionSelection, StoredMessage,
};
use sdtd_model::StopSignal;
use sdtd_traffic::ChartFields;

use super::page_renderer::render_template;
use super::pages::QueryParameters;
use super::partition_offsets::PARTITION_TIMEOUT;
use super::shared_state::Dashboard;
use super::translation::PageLanguage;

/// How many of each partition's last messages are sampled to discover field names.
const SAMPLED_MESSAGES: i64 = 20;

type PartResponse = Result<Html<String>, (StatusCode, String)>;

fn unavailable(cause: impl Into<String>) -> (StatusCode, String) {
    (StatusCode::SERVICE_UNAVAILABLE, cause.into())
}

/// Responds with the settings of the topic `name` as HTML, or with 503 and the cause.
pub(super) async fn send_topic_settings(
    State(dashboard): State<Arc<Dashboard>>,
    Query(query): Query<QueryParameters>,
    headers: HeaderMap,
) -> PartResponse {
    let state = dashboard.current_state();
    let request = state.connection.as_ref().and_then(|connection| {
        let (service, action) = connection.topic_service.as_ref()?;
        let prober = &connection.prober;
        let topics = prober.drivers.get(&action.driver)?.topics()?;
        Some(topics.list_topics(prober.driver_request(&action.action, service, None)))
    });
    let request = request.ok_or_else(|| unavailable("no service with topics is connected"))?;
    let topics = request
        .await
        .map_err(|problem| unavailable(problem.cause))?;

    let topic = topics
        .iter()
        .find(|topic| Some(&topic.name) == query.get("name"));
    let topic = topic.ok_or_else(|| unavailable("there is no such topic"))?;
    let language = PageLanguage::of_request(&headers);
    let values = context! { topic => Serde(topic) };
    Ok(Html(render_template(
        "topic-settings.html",
        language,
        values,
    )))
}

/// Responds with the form that chooses a chart of the topic `name` as HTML, or with 503 and the
/// cause. It offers the fields of the last messages.
pub(super) async fn send_chart_form(
    State(dashboard): State<Arc<Dashboard>>,
    Query(query): Query<QueryParameters>,
    headers: HeaderMap,
) -> PartResponse {
    let _slot = dashboard.search_slots.acquire().await;
    let client = dashboard.message_client().map_err(unavailable)?;
    let options = ConsumerOptions {
        topic: query.get("name").cloned().unwrap_or_default(),
        partitions: PartitionSelection::All,
        from: LogPosition::BeforeEnd(SAMPLED_MESSAGES),
        is_following: false,
        timeout: PARTITION_TIMEOUT,
        stop: StopSignal::default(),
    };
    let mut sink = FieldSink(ChartFields::default());
    let result = client.consume(&options, &mut sink).await;

    // Ignore a consumer error if the available partitions have yielded numeric fields.
    let fields = sink.0;
    if let Err(problem) = result
        && fields.numbers.is_empty()
    {
        return Err(unavailable(problem.cause));
    }
    let values = context! { fields => Serde(fields), query => Serde(query) };
    let language = PageLanguage::of_request(&headers);
    Ok(Html(render_template("chart-form.html", language, values)))
}

struct FieldSink(ChartFields);

impl MessageSink for FieldSink {
    fn accept_message(&mut self, message: &StoredMessage) -> ControlFlow<()> {
        self.0.add_message(&message.content);
        ControlFlow::Continue(())
    }

    fn flush(&mut self) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    fn show_note(&mut self, _: &str) {}
}
