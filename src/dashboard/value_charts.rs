//! Streams the points of a page's charts of values to the browser.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, StreamExt};
use minijinja::context;
use minijinja::value::Serde;
use serde_json::{Value as Json, json};

use sdtd_model::ChartSpec;
use sdtd_traffic::{MAX_LINES, now_ms};

use super::chart_feeds::ChartFeed;
use super::chart_reader::open_feed;
use super::page_renderer::render_template;
use super::pages::{QueryParameters, chart_of_query};
use super::shared_state::Dashboard;
use super::translation::PageLanguage;

/// How often a page gets the new points.
const UPDATE_INTERVAL: Duration = Duration::from_millis(400);

/// A chart on one page, and how much of the chart's data that page has received.
struct ChartView {
    spec: ChartSpec,
    /// The feed that the page has points of, and how many messages it had read by then.
    shown: Option<(Arc<ChartFeed>, u64)>,
}

impl ChartView {
    /// Returns the points that the page lacks, and the text on what the chart leaves out.
    fn take_update(&mut self, dashboard: &Arc<Dashboard>, language: PageLanguage) -> Json {
        let mut values = context! { spec => Serde(&self.spec), most_lines => MAX_LINES };
        let mut update = json!({
            // As the page has it, so that the page can tell whether this is its chart.
            "spec": values.get_attr("spec").unwrap_or_default().to_string(),
            "now": now_ms() / 1000,
            "window": self.spec.window_s,
            "lines": {},
        });

        match open_feed(dashboard, &self.spec) {
            Err(problem) => values = context! { problem, ..values },
            Ok(feed) => {
                let shown = self
                    .shown
                    .take()
                    .filter(|(shown_feed, _)| Arc::ptr_eq(shown_feed, &feed));
                update["is_whole"] = shown.is_none().into();
                let state = feed.lock();
                let chart = &state.chart;
                let lines = chart.points_since(shown.map_or(0, |(_, read)| read));
                values = context! {
                    problem => state.problem.clone(),
                    counts => Serde(chart.counts),
                    interval_ms => chart.interval_s() * 1000,
                    is_empty => lines.is_empty(),
                    ..values
                };
                update["lines"] = json!(lines);
                self.shown = Some((Arc::clone(&feed), chart.counts.read));
            }
        }
        update["note"] = render_template("chart-note.html", language, values).into();
        update
    }
}

/// Streams the chart in the query, or else those of the inventory. Each event is a JSON list with
/// the update of each chart.
pub(super) async fn stream_charts(
    State(dashboard): State<Arc<Dashboard>>,
    Query(query): Query<QueryParameters>,
    headers: HeaderMap,
) -> Response {
    let language = PageLanguage::of_request(&headers);
    let asked = chart_of_query(&query);

    let mut timer = tokio::time::interval(UPDATE_INTERVAL);
    timer.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    let updates = stream::unfold(
        (dashboard, asked, Vec::<ChartView>::new(), timer),
        move |(dashboard, asked, mut views, mut timer)| async move {
            timer.tick().await;
            let state = dashboard.current_state();
            let specs = asked.as_ref().map_or(state.charts(), std::slice::from_ref);
            if !views.iter().map(|view| &view.spec).eq(specs) {
                let specs = specs.iter().cloned();
                views = specs.map(|spec| ChartView { spec, shown: None }).collect();
            }
            let updates = views
                .iter_mut()
                .map(|view| view.take_update(&dashboard, language));
            let event = Event::default().data(Json::from_iter(updates).to_string());
            Some((event, (dashboard, asked, views, timer)))
        },
    );
    Sse::new(updates.map(Ok::<_, Infallible>))
        .keep_alive(KeepAlive::default())
        .into_response()
}
