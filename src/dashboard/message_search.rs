//! Searches and follows the messages of a topic for the page `messages`.
//!
//! 1. Messages are untrusted: they are escaped, and cut after 2 kB. JSON is only laid out: its
//!    numbers and the order of its fields stay as they are.
//! 2. A search keeps only its hits, and ends after 100 of them; it says where it stopped, and can
//!    go on from there.
//! 3. A search ends when the browser disconnects.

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
use super::shared_state::Dashboard;
use super::translation::PageLanguage;

/// A search stops after this many hits; a followed topic shows at most this many per report.
const MAX_HITS: usize = 100;
/// Message values are truncated to this many bytes for display.
const MAX_VALUE_BYTES: usize = 2000;
/// How often hits and progress are sent.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// How long a partition may be unavailable before it is reported as missing.
pub(super) const PARTITION_TIMEOUT: Duration = Duration::from_secs(10);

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
}

impl SearchQuery {
    fn to_filter(&self) -> Result<MessageFilter, String> {
        let [key, contains] =
            [&self.key, &self.contains].map(|text| (!text.is_empty()).then(|| text.clone()));
        let fields = split_conditions(&self.field).map(str::parse);
        Ok(MessageFilter {
            key,
            contains,
            fields: fields.collect::<Result<_, _>>().map_err(str::to_owned)?,
        })
    }

    /// Parses `from`; if it is empty, returns the topic's start for a filtered search without
    /// follow, else the last 10.
    fn start_position(&self) -> Result<LogPosition, String> {
        let is_search = [&self.key, &self.contains, &self.field]
            .iter()
            .any(|text| !text.is_empty());
        match self.from.trim() {
            "" if is_search && !self.follow => Ok(LogPosition::Start),
            "" => Ok(LogPosition::BeforeEnd(10)),
            text => parse_position(text),
        }
    }
}

/// Splits the conditions on fields that a form has in one input, such as `city=lyon and number=3`.
pub(super) fn split_conditions(text: &str) -> impl Iterator<Item = &str> {
    // A value may contain ` and ` too: only a part with `=` begins another condition.
    let joints = text.match_indices(" and ").filter(|(at, word)| {
        let next = text[at + word.len()..].split(" and ").next();
        next.is_some_and(|part| part.contains('='))
    });
    let mut start = 0;
    let parts = joints.chain([(text.len(), "")]).map(move |(at, word)| {
        let part = &text[start..at];
        start = at + word.len();
        part
    });
    parts.filter(|part| !part.is_empty())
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
    unsent_hits: Vec<Value>,
    found: usize,
    skipped: usize,
    /// The messages on which the condition on a field could not be tested.
    not_json: usize,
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
        self.offsets = pairs
            .filter_map(|(partition, offset)| partition.parse().ok().zip(offset.parse().ok()))
            .collect();
        let partitions = topic
            .partitions
            .iter()
            .map(|partition| (partition.index, self.offsets.get(&partition.index).copied()));

        let options = ConsumerOptions {
            topic: topic.name.clone(),
            partitions: PartitionSelection::Resumed(partitions.collect()),
            from: self.query.start_position()?,
            is_following: self.query.follow,
            timeout: PARTITION_TIMEOUT,
            stop: StopSignal::default(),
        };
        let result = client.consume(&options, self).await;
        result.map_err(|problem| [vec![problem.cause], problem.log].concat().join("; "))
    }

    /// Whether a search has the 100 hits that one page shows; never while it follows a topic.
    fn is_page_full(&self) -> bool {
        !self.query.follow && self.found >= MAX_HITS
    }

    /// Takes the unsent hits, and renders them with the progress as a server-sent event; the last
    /// one with `ending`.
    fn take_report(&mut self, ending: Option<&'static str>) -> Event {
        let offsets: Vec<String> = self
            .offsets
            .iter()
            .map(|(partition, offset)| format!("{partition}:{offset}"))
            .collect();

        let values = context! {
            ending,
            topic => self.query.topic.clone(),
            is_following => self.query.follow,
            hits => std::mem::take(&mut self.unsent_hits),
            read => self.query.read,
            total => self.total,
            found => self.found,
            skipped => self.skipped,
            not_json => self.not_json,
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
    /// A followed topic can have more hits between two reports than are shown. They are counted as
    /// skipped.
    fn accept_message(&mut self, message: &StoredMessage) -> ControlFlow<()> {
        self.query.read += 1;
        self.offsets.insert(message.partition, message.offset + 1);
        let verdict = self.filter.judge_message(&message.content);
        self.not_json += usize::from(verdict == FilterVerdict::NotJson);
        if verdict == FilterVerdict::Match {
            self.found += 1;
            if self.unsent_hits.len() < MAX_HITS {
                self.unsent_hits.push(message_values(message));
            } else {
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
    let headers = content.headers.iter().take(10).map(|(name, value)| {
        format!(
            "{}={}",
            escape_prefix(name, 100),
            escape_prefix(value.as_deref().unwrap_or_default(), 200)
        )
    });
    context! {
        partition => message.partition,
        offset => message.offset,
        time => content.timestamp_ms / 1000,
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
        unsent_hits: Vec::new(),
        found: 0,
        skipped: 0,
        not_json: 0,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_are_split_only_before_another_field() {
        let parts = split_conditions("shop=fish and chips and city=lyon");
        assert_eq!(
            parts.collect::<Vec<_>>(),
            ["shop=fish and chips", "city=lyon"]
        );
        assert_eq!(split_conditions("").count(), 0);
    }
}
