//! Searches and follows the messages of a topic for the page `messages`.
//!
//! 1. Messages are untrusted: they are escaped, and cut after 2 kB. JSON is only laid out: its
//!    numbers and the order of its fields stay as they are.
//! 2. A search keeps only its hits, and ends after 100 of them; it says where it stopped, and can
//!    go on from there.
//! 3. Without a condition, and while it follows a topic, it keeps the newest 100 by their time.
//!    Partitions are read one after another, so the first 100 would all be from a few of them.
//! 4. A search ends when the browser disconnects.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::{Query, State};
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use minijinja::context;
use minijinja::value::{Serde, Value};
use serde::Deserialize;
use tokio::sync::mpsc;

use sdtd_driver::messaging::{
    ConsumerOptions, LogPosition, MessageClient, MessageSink, PartitionSelection, StoredMessage,
};
use sdtd_model::StopSignal;
use sdtd_traffic::{FilterVerdict, MessageFilter, parse_position, write_escaped};

use super::json_layout::lay_out_json;
use super::page_renderer::render_template;
use super::partition_offsets::{PARTITION_TIMEOUT, find_offsets};
use super::shared_state::Dashboard;
use super::translation::PageLanguage;

/// A search stops after this many hits; a followed topic shows at most this many per report.
const MAX_HITS: usize = 100;
/// Message values are truncated to this many bytes for display.
const MAX_VALUE_BYTES: usize = 2000;
/// The maximum number of a message's headers that are shown.
const MAX_HEADERS: usize = 30;
/// How often hits and progress are sent.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// The form of a search. An empty field sets no condition.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct SearchQuery {
    topic: String,
    key: String,
    contains: String,
    /// `FIELD=VALUE`, or several with ` and ` between them.
    field: String,
    /// A position as `sdtd consume --from` accepts it.
    from: String,
    follow: bool,
    /// Where an earlier search stopped, as `PARTITION:OFFSET,…`.
    resume: String,
    /// How many messages earlier searches have read.
    read: u64,
    /// How many hits the page has from a search whose connection was lost.
    found: usize,
}

impl SearchQuery {
    fn to_filter(&self) -> Result<MessageFilter, String> {
        let [key, contains] =
            [&self.key, &self.contains].map(|text| (!text.is_empty()).then(|| text.clone()));
        let fields = Some(self.field.trim()).filter(|text| !text.is_empty());
        Ok(MessageFilter {
            key,
            contains,
            fields: Vec::from_iter(fields.map(str::parse).transpose()?),
        })
    }

    /// Whether the form asks for nothing but a topic.
    fn wants_newest(&self) -> bool {
        let fields = [
            &self.key,
            &self.contains,
            &self.field,
            &self.from,
            &self.resume,
        ];
        !self.follow && fields.iter().all(|text| text.is_empty())
    }

    fn start_position(&self) -> Result<LogPosition, String> {
        match self.from.trim() {
            "" if self.follow => Ok(LogPosition::BeforeEnd(10)),
            // The newest messages may all be in one partition.
            "" if self.wants_newest() => Ok(LogPosition::BeforeEnd(MAX_HITS as i64)),
            "" => Ok(LogPosition::Start),
            text => parse_position(text),
        }
    }
}

/// Filters messages, and sends the hits and the progress to a browser.
struct SearchSink {
    events: mpsc::Sender<Result<Event, Infallible>>,
    language: PageLanguage,
    query: SearchQuery,
    filter: MessageFilter,
    /// The messages in the topic when the search began.
    total: Option<i64>,
    /// The next offset in each partition that has been read from.
    offsets: BTreeMap<i32, i64>,
    /// The newest hits since the last report, by their time, partition and offset.
    unsent_hits: BTreeMap<(i64, i32, i64), StoredMessage>,
    skipped: usize,
    /// The messages on which the condition on a field could not be tested.
    not_json: usize,
    /// The messages that lack a field of the conditions.
    without_field: usize,
    /// The last note of the consumer, or the error that ended it.
    note: String,
    reported_at: Instant,
}

impl SearchSink {
    /// Reads the topic, and sends the hits to the browser. It ends at the topic's end unless it
    /// follows, or at the limit of hits.
    async fn search_topic(&mut self, client: &dyn MessageClient) -> Result<(), String> {
        self.filter = self.query.to_filter()?;
        let topics = client
            .list_topics()
            .await
            .map_err(|problem| problem.cause)?;
        let topic = topics.iter().find(|topic| topic.name == self.query.topic);
        let topic = topic.ok_or_else(|| format!("there is no topic `{}`", self.query.topic))?;

        let pairs = self
            .query
            .resume
            .split(',')
            .filter_map(|pair| pair.split_once(':'));
        let from = self.query.start_position()?;
        if self.query.follow {
            // After a lost connection, a partition that had no message must not begin anew.
            self.offsets = find_offsets(client, topic, from).await;
        }
        self.offsets.extend(pairs.filter_map(|(partition, offset)| {
            partition
                .parse::<i32>()
                .ok()
                .zip(offset.parse::<i64>().ok())
        }));
        let partitions = topic
            .partitions
            .iter()
            .map(|partition| (partition.index, self.offsets.get(&partition.index).copied()));

        let options = ConsumerOptions {
            topic: topic.name.clone(),
            partitions: PartitionSelection::Resumed(partitions.collect()),
            from,
            is_following: self.query.follow,
            timeout: PARTITION_TIMEOUT,
            stop: StopSignal::default(),
        };
        let result = client.consume(&options, self).await;
        result.map_err(|problem| [vec![problem.cause], problem.log].concat().join("; "))
    }

    /// Whether a search has the 100 hits that one page shows; never if it keeps the newest.
    fn is_page_full(&self) -> bool {
        !self.query.follow && !self.query.wants_newest() && self.query.found >= MAX_HITS
    }

    /// Takes the unsent hits, and renders them with the progress as a server-sent event; the last
    /// one with `ending`.
    fn take_report(&mut self, ending: Option<&'static str>) -> Event {
        // The newest messages are only known at the end, so such a search can only begin again.
        let wants_newest = self.query.wants_newest();
        let hits = match ending {
            None if wants_newest => BTreeMap::new(),
            _ => std::mem::take(&mut self.unsent_hits),
        };
        let offsets: Vec<String> = self
            .offsets
            .iter()
            .filter(|_| !wants_newest)
            .map(|(partition, offset)| format!("{partition}:{offset}"))
            .collect();

        let values = context! {
            ending,
            topic => self.query.topic.clone(),
            is_following => self.query.follow,
            wants_newest,
            hits => Value::from_iter(hits.values().map(message_values)),
            read => self.query.read,
            total => self.total,
            found => self.query.found,
            skipped => self.skipped,
            not_json => self.not_json,
            without_field => self.without_field,
            note => self.note.clone(),
            resume => offsets.join(","),
        };

        self.reported_at = Instant::now();
        let html = render_template("search-report.html", self.language, values);
        Event::default()
            .event(if ending.is_some() { "end" } else { "progress" })
            .data(html.replace('\r', ""))
    }
}

impl MessageSink for SearchSink {
    /// A followed topic can have more hits between two reports than are shown. The oldest are
    /// counted as skipped.
    fn accept_message(&mut self, message: &StoredMessage) -> ControlFlow<()> {
        self.query.read += 1;
        self.offsets.insert(message.partition, message.offset + 1);
        let verdict = self.filter.judge_message(&message.content);
        self.not_json += usize::from(verdict == FilterVerdict::NotJson);
        self.without_field += usize::from(verdict == FilterVerdict::WithoutField);
        if verdict == FilterVerdict::Match {
            self.query.found += 1;
            let order = (
                message.content.timestamp_ms,
                message.partition,
                message.offset,
            );
            self.unsent_hits.insert(order, message.clone());
            if self.unsent_hits.len() > MAX_HITS {
                self.unsent_hits.pop_first();
                self.skipped += 1;
            }
        }
        if self.is_page_full() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    /// Sends a report if one is due and the event channel has room; else the hits wait for the
    /// next one. Returns `Break` if the browser is gone.
    fn flush(&mut self) -> ControlFlow<()> {
        if self.reported_at.elapsed() >= REPORT_INTERVAL && self.events.capacity() > 0 {
            let report = self.take_report(None);
            let _ = self.events.try_send(Ok(report));
        }
        if self.events.is_closed() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    fn show_note(&mut self, text: &str) {
        text.clone_into(&mut self.note);
    }
}

fn message_values(message: &StoredMessage) -> Value {
    let content = &message.content;
    let headers = content
        .headers
        .iter()
        .take(MAX_HEADERS)
        .map(|(name, value)| {
            format!(
                "{}={}",
                escape_prefix(name, 100),
                escape_prefix(value.as_deref().unwrap_or_default(), 200)
            )
        });
    context! {
        partition => message.partition,
        offset => message.offset,
        time_ms => content.timestamp_ms,
        more_headers => content.headers.len().saturating_sub(MAX_HEADERS),
        key => content.key.as_ref().map(|key| escape_prefix(key, 200)),
        value => content.value.as_ref().map(|value| {
            let json = (value.len() <= MAX_VALUE_BYTES).then(|| lay_out_json(value)).flatten();
            json.unwrap_or_else(|| escape_prefix(value, MAX_VALUE_BYTES))
        }),
        size => content.value_len(),
        is_cut => content.value_len() > MAX_VALUE_BYTES,
        headers => Serde(headers.collect::<Vec<_>>()),
    }
}

/// Returns the first `limit` bytes as text, with escapes for control characters and invalid UTF-8,
/// and `…` if cut.
fn escape_prefix(bytes: &[u8], limit: usize) -> String {
    let mut text = String::new();
    write_escaped(&bytes[..bytes.len().min(limit)], &mut text);
    text + if bytes.len() > limit { "…" } else { "" }
}

/// Starts a message search, and streams its hits, progress or error as server-sent events; at most
/// four searches run concurrently.
pub(super) async fn stream_search(
    State(dashboard): State<Arc<Dashboard>>,
    Query(query): Query<SearchQuery>,
    headers: HeaderMap,
) -> Response {
    let (events, mut receiver) = mpsc::channel(2);
    let state = dashboard.current_state();
    let topic = state
        .snapshot
        .topics
        .iter()
        .find(|topic| topic.name == query.topic);
    let mut sink = SearchSink {
        events,
        language: PageLanguage::of_request(&headers),
        total: topic.and_then(|topic| topic.messages),
        query,
        filter: MessageFilter::default(),
        offsets: BTreeMap::new(),
        unsent_hits: BTreeMap::new(),
        skipped: 0,
        not_json: 0,
        without_field: 0,
        note: String::new(),
        reported_at: Instant::now(),
    };

    tokio::spawn(async move {
        let result = match (
            dashboard.search_slots.try_acquire(),
            dashboard.message_client(),
        ) {
            (Ok(_slot), Ok(client)) => sink.search_topic(&*client).await,
            (Err(_), _) => Err("too many searches run in other tabs".to_owned()),
            (_, Err(cause)) => Err(cause),
        };

        let ending = match result {
            Ok(()) if sink.is_page_full() => "limit",
            Ok(()) => "complete",
            Err(cause) => {
                sink.note = cause;
                "error"
            }
        };
        let report = sink.take_report(Some(ending));
        let _ = sink.events.send(Ok(report)).await;
    });

    let reports = futures_util::stream::poll_fn(move |context| receiver.poll_recv(context));
    Sse::new(reports)
        .keep_alive(KeepAlive::default())
        .into_response()
}

/// The place of one message: its topic, partition and offset.
#[derive(Debug, Deserialize)]
pub(super) struct MessageAddress {
    topic: String,
    partition: i32,
    offset: i64,
}

/// Keeps the first message that a consumer reads.
struct FirstMessageSink(Option<StoredMessage>);

impl MessageSink for FirstMessageSink {
    fn accept_message(&mut self, message: &StoredMessage) -> ControlFlow<()> {
        self.0 = Some(message.clone());
        ControlFlow::Break(())
    }

    fn flush(&mut self) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    fn show_note(&mut self, _: &str) {}
}

/// Reads the message at a topic's partition and offset, and responds with its raw value as a
/// download, or with 404.
pub(super) async fn download_message(
    State(dashboard): State<Arc<Dashboard>>,
    Query(MessageAddress {
        topic,
        partition,
        offset,
    }): Query<MessageAddress>,
) -> Result<Response, (StatusCode, String)> {
    let options = ConsumerOptions {
        topic,
        partitions: PartitionSelection::Given(vec![partition]),
        from: LogPosition::Offset(offset),
        is_following: false,
        timeout: PARTITION_TIMEOUT,
        stop: StopSignal::default(),
    };
    let client = dashboard
        .message_client()
        .map_err(|cause| (StatusCode::SERVICE_UNAVAILABLE, cause))?;
    let mut sink = FirstMessageSink(None);
    let result = client.consume(&options, &mut sink).await;
    result.map_err(|problem| (StatusCode::BAD_GATEWAY, problem.cause))?;

    let message = sink.0.filter(|message| message.offset == offset);
    let message = message.ok_or((
        StatusCode::NOT_FOUND,
        "This message is no longer stored.".to_owned(),
    ))?;

    let headers = [
        (CONTENT_TYPE, "application/octet-stream".to_owned()),
        (
            CONTENT_DISPOSITION,
            format!("attachment; filename=\"message-{partition}-{offset}.bin\""),
        ),
    ];
    Ok((headers, message.content.value.unwrap_or_default()).into_response())
}
