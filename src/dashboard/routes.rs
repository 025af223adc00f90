//! The table of all routes, and the one function through which every request passes.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::IpAddr;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::rejection::FormRejection;
use axum::extract::{ConnectInfo, DefaultBodyLimit, Form, Query, Request, State};
use axum::http::header::{self, HeaderName};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{MethodRouter, get, post};
use flate2::Compression;
use flate2::write::GzEncoder;
use minijinja::context;
use serde::Deserialize;
use tokio::net::TcpListener;
use tracing::debug;

use sdtd_monitor::format_metrics;

use crate::report::print_note;

use super::access::{HttpRefusal, Permission};
use super::action_form::{ActionChoices, ActionForm, MAX_FORM_BYTES, TOO_LARGE};
use super::assets::{SCRIPTS, STYLES, join_web_files};
use super::connections::{MAX_REQUEST_PART_BYTES, serve_connections};
use super::log_lines::send_log_lines;
use super::message_search::{download_message, stream_search};
use super::page_renderer::render_template;
use super::pages::{PAGES, PageRequest, page_handler, send_chart_points};
use super::peers::{PeerReport, REPORT_PATH};
use super::shared_state::Dashboard;
use super::topic_details::{send_chart_form, send_topic_settings};
use super::translation::PageLanguage;
use super::value_charts::stream_charts;

/// The security headers of every response. They forbid inline scripts and styles, resources from
/// other origins, and embedding by other sites.
const SECURITY_HEADERS: [(&str, &str); 4] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
];

/// A route: its path, the permission that it needs, and its handler.
type RouteEntry = (String, Permission, MethodRouter<Arc<Dashboard>>);

/// The permission that a request needs for each path.
type RoutePermissions = Arc<BTreeMap<String, Permission>>;

fn build_route_table() -> Vec<RouteEntry> {
    let fixed = [
        (
            "/dashboard.js",
            Permission::Anonymous,
            get(async || send_asset("text/javascript", SCRIPTS)),
        ),
        (
            "/dashboard.css",
            Permission::Anonymous,
            get(async || send_asset("text/css", STYLES)),
        ),
        (
            "/icon.svg",
            Permission::Anonymous,
            get(async || send_asset("image/svg+xml", &["icon.svg"])),
        ),
        (
            "/welcome",
            Permission::Anonymous,
            get(async |headers: HeaderMap| render_login_page(&headers)),
        ),
        ("/login", Permission::Anonymous, post(log_in)),
        ("/ready", Permission::Anonymous, get(send_readiness)),
        (REPORT_PATH, Permission::Peer, get(send_peer_report)),
        (
            "/",
            Permission::Read,
            page_handler("overview", |request| request.render_page()),
        ),
        ("/chart-points", Permission::Read, get(send_chart_points)),
        (
            "/chart-values.events",
            Permission::Messages,
            get(stream_charts),
        ),
        ("/chart-form", Permission::Messages, get(send_chart_form)),
        (
            "/topic-settings",
            Permission::Read,
            get(send_topic_settings),
        ),
        ("/log-lines", Permission::Logs, get(send_log_lines)),
        ("/metrics", Permission::Read, get(send_metrics)),
        ("/search", Permission::Messages, get(stream_search)),
        ("/message", Permission::Messages, get(download_message)),
        (
            "/start-action",
            Permission::Actions,
            post(start_action).layer(DefaultBodyLimit::max(MAX_FORM_BYTES)),
        ),
        ("/answer-action", Permission::Actions, post(answer_action)),
        (
            "/interrupt-action",
            Permission::Actions,
            post(interrupt_action),
        ),
    ];
    let mut routes =
        Vec::from(fixed.map(|(path, permission, handler)| (path.to_owned(), permission, handler)));

    for (page, permission) in PAGES {
        routes.push((
            format!("/{page}"),
            permission,
            page_handler(page, |request| request.render_page()),
        ));
        routes.push((
            format!("/{page}.events"),
            permission,
            page_handler(page, PageRequest::stream_updates),
        ));
    }
    routes
}

/// Lists the paths of all routes.
#[must_use]
pub fn list_routes() -> Vec<String> {
    build_route_table()
        .into_iter()
        .map(|(path, ..)| path)
        .collect()
}

/// Serves all routes of a dashboard on this listener for ever; each request passes the access check
/// first.
pub(crate) async fn serve_requests(listener: TcpListener, dashboard: Arc<Dashboard>) -> ! {
    let mut router = Router::new();
    let mut permissions = BTreeMap::new();
    for (path, permission, handler) in build_route_table() {
        router = router.route(&path, handler);
        permissions.insert(path, permission);
    }

    let access_layer = from_fn_with_state(
        (Arc::clone(&dashboard), Arc::new(permissions)),
        guard_request,
    );
    let router = router
        .layer(access_layer)
        .layer(DefaultBodyLimit::max(MAX_REQUEST_PART_BYTES));
    serve_connections(listener, router.with_state(dashboard)).await
}

/// Every request passes here: the access check, its handler, the security headers, compression.
async fn guard_request(
    State((dashboard, permissions)): State<(Arc<Dashboard>, RoutePermissions)>,
    ConnectInfo(peer): ConnectInfo<IpAddr>,
    request: Request,
    next: Next,
) -> Response {
    let permission = permissions
        .get(request.uri().path())
        .copied()
        .unwrap_or(Permission::Read);
    let encodings = request
        .headers()
        .get(header::ACCEPT_ENCODING)
        .and_then(|value| value.to_str().ok());
    let accepts_gzip = encodings.is_some_and(|encodings| encodings.contains("gzip"));

    let mut response =
        match dashboard
            .guard
            .check_request(peer, request.method(), request.headers(), permission)
        {
            Ok(()) => next.run(request).await,
            Err(refusal) => refuse_request(&dashboard, request.headers(), refusal),
        };

    let headers = response.headers_mut();
    headers
        .entry(header::CACHE_CONTROL)
        .or_insert(HeaderValue::from_static("no-store"));
    for (name, value) in SECURITY_HEADERS {
        headers.insert(
            HeaderName::from_static(name),
            HeaderValue::from_static(value),
        );
    }

    // A stream has no end, so it can't be compressed as a whole.
    let is_stream = headers
        .get(header::CONTENT_TYPE)
        .is_none_or(|kind| kind == "text/event-stream");
    if is_stream || !accepts_gzip {
        return response;
    }
    compress_response(response).await.unwrap_or_else(|error| {
        debug!(%error, "could not compress a response");
        StatusCode::INTERNAL_SERVER_ERROR.into_response()
    })
}

/// Builds the response to a rejected request. A 401 gets a challenge for basic authentication if
/// there is a password, else the login page.
fn refuse_request(dashboard: &Dashboard, headers: &HeaderMap, refusal: HttpRefusal) -> Response {
    let (status, _) = refusal;
    if status != StatusCode::UNAUTHORIZED {
        return refusal.into_response();
    }
    if dashboard.guard.options.password.is_none() {
        return (status, render_login_page(headers)).into_response();
    }
    (
        status,
        [(
            header::WWW_AUTHENTICATE,
            "Basic realm=\"sdtd\", charset=\"UTF-8\"",
        )],
    )
        .into_response()
}

fn render_login_page(headers: &HeaderMap) -> Html<String> {
    Html(render_template(
        "login.html",
        PageLanguage::of_request(headers),
        context! {},
    ))
}

async fn compress_response(response: Response) -> io::Result<Response> {
    let (mut parts, body) = response.into_parts();
    let bytes = to_bytes(body, usize::MAX).await.map_err(io::Error::other)?;
    let mut encoder = GzEncoder::new(Vec::new(), Compression::new(4));
    encoder.write_all(&bytes)?;
    parts.headers.remove(header::CONTENT_LENGTH);
    parts
        .headers
        .insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    Ok(Response::from_parts(parts, Body::from(encoder.finish()?)))
}

/// Responds with embedded files of `web/`, joined into one body that the browser may cache for a
/// year.
fn send_asset(content_type: &'static str, paths: &[&str]) -> Response {
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::CACHE_CONTROL, "max-age=31536000"),
    ];
    (headers, join_web_files(paths)).into_response()
}

/// Responds with the metrics of the last snapshot for Prometheus; with 503 before the cluster is
/// connected.
async fn send_metrics(State(dashboard): State<Arc<Dashboard>>) -> Response {
    let state = dashboard.current_state();
    if state.connection.is_none() {
        return (
            StatusCode::SERVICE_UNAVAILABLE,
            "The hosts have not been asked yet.",
        )
            .into_response();
    }
    let content_type = [(
        header::CONTENT_TYPE,
        "text/plain; version=0.0.4; charset=utf-8",
    )];
    (
        content_type,
        format_metrics(
            &state.snapshot,
            &state.all_findings,
            sdtd_model::unix_time_seconds(),
        ),
    )
        .into_response()
}

/// Responds with 200 once the dashboard shows the cluster, and with 503 before; for probes and the
/// load balancer.
async fn send_readiness(State(dashboard): State<Arc<Dashboard>>) -> (StatusCode, &'static str) {
    match dashboard.current_state().connection {
        Some(_) => (StatusCode::OK, "ready"),
        None => (StatusCode::SERVICE_UNAVAILABLE, "starting"),
    }
}

/// The query with which another dashboard requests a report: whether to include the metrics for
/// Prometheus.
#[derive(Deserialize)]
struct ReportQuery {
    /// Whether the report should include the metrics that are exported to Prometheus.
    exported: bool,
}

async fn send_peer_report(
    State(dashboard): State<Arc<Dashboard>>,
    Query(query): Query<ReportQuery>,
) -> Result<String, StatusCode> {
    let state = dashboard.current_state();
    let connection = state
        .connection
        .as_ref()
        .ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    let samples = connection
        .collector
        .report_hosts()
        .pop()
        .ok_or(StatusCode::SERVICE_UNAVAILABLE)?;

    let exported = samples
        .instances
        .iter()
        .map(|instance| (instance.id.clone(), instance.exported.clone()));
    let report = PeerReport {
        exported: query.exported.then(|| exported.collect()),
        planned_memory_mb: connection.planned_memory_mb.clone(),
        sender_state: dashboard.sender_state.borrow().clone(),
        samples,
    };
    serde_json::to_string(&report)
        .inspect_err(|error| debug!(%error, "could not write the report for a peer"))
        .or(Err(StatusCode::INTERNAL_SERVER_ERROR))
}

/// The form with which a browser redeems a token.
#[derive(Deserialize)]
struct LoginForm {
    token: String,
}

/// Redeems the one-time token for the session cookie and the script's secret, and prints the link
/// for the next browser.
async fn log_in(State(dashboard): State<Arc<Dashboard>>, Form(form): Form<LoginForm>) -> Response {
    let Some(cookie) = dashboard.guard.redeem_token(&form.token) else {
        return StatusCode::UNAUTHORIZED.into_response();
    };
    print_note(&format!(
        "a browser has logged in; the link for another one is {}",
        dashboard.guard.login_link()
    ));
    (
        [(header::SET_COOKIE, cookie)],
        dashboard.guard.script_secret.clone(),
    )
        .into_response()
}

/// Starts the command that a form asks for, which changes nothing before its plan is confirmed.
///
/// Responds with 403 on a host, 400 for an unknown name, and 409 if another action runs.
async fn start_action(
    State(dashboard): State<Arc<Dashboard>>,
    form: Result<Form<ActionForm>, FormRejection>,
) -> Response {
    let form = match form {
        Ok(Form(form)) => form,
        Err(rejection) if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE => {
            return (rejection.status(), TOO_LARGE).into_response();
        }
        Err(rejection) => return rejection.into_response(),
    };
    let Some(operator) = &dashboard.operator else {
        return StatusCode::FORBIDDEN.into_response();
    };
    match form.to_arguments(&ActionChoices::from_cluster_state(
        &dashboard.current_state(),
    )) {
        Ok(arguments) => action_response(
            dashboard
                .actions
                .start_action(&operator.invocation, &arguments),
        ),
        Err(reason) => (StatusCode::BAD_REQUEST, reason).into_response(),
    }
}

/// The form with which the user answers an action's question.
#[derive(Deserialize)]
struct AnswerForm {
    question: String,
    answer: String,
}

/// Responds with 409 if the question is no longer open.
async fn answer_action(
    State(dashboard): State<Arc<Dashboard>>,
    Form(form): Form<AnswerForm>,
) -> Response {
    action_response(
        dashboard
            .actions
            .answer_question(&form.question, &form.answer),
    )
}

/// The form with which the user stops an action.
#[derive(Deserialize)]
struct InterruptForm {
    pid: u32,
}

/// Lets the action with the form's process ID stop after its current steps; returns 204 or 409.
async fn interrupt_action(
    State(dashboard): State<Arc<Dashboard>>,
    Form(form): Form<InterruptForm>,
) -> Response {
    action_response(dashboard.actions.interrupt_action(form.pid))
}

fn action_response(result: io::Result<()>) -> Response {
    match result {
        Ok(()) => StatusCode::NO_CONTENT.into_response(),
        Err(error) => (StatusCode::CONFLICT, error.to_string()).into_response(),
    }
}
