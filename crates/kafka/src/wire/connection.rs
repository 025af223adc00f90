//! One connection to one broker or controller: framing, correlation IDs, and version negotiation.
//!
//! Every request passes through here, so this is where requests and error codes are written to the
//! debug log. The contents of requests and responses are never logged.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, DescribeQuorumRequest, RequestHeader, ResponseHeader,
};
use kafka_protocol::protocol::{
    Decodable, Encodable, HeaderVersion, Request, StrBytes, VersionRange,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout};
use tracing::{Level, debug, trace};

use sdtd_model::dialer::{BoxedStream, Dialer};

use super::error::{BrokerError, Result, upstream_name};
use super::request::{KafkaRequest, api_name, is_forwarded, is_frequent};
use super::response_body::decode_response;

/// The maximum size of a response. Responses to admin requests are far smaller.
const MAX_FRAME_BYTES: usize = 32 << 20;
/// The name of this client in the brokers' request logs.
const CLIENT_ID: &str = "sdtd";
/// The version of the initial `ApiVersions` request. Brokers before Kafka 2.4 and mock brokers
/// respond with `UNSUPPORTED_VERSION`.
const API_VERSIONS_REQUEST_VERSION: i16 = 3;
/// The error code `UNSUPPORTED_VERSION`.
const UNSUPPORTED_VERSION: i16 = 35;
/// How long a KRaft broker waits for a controller before it looks for another one: the default of
/// `controller.socket.timeout.ms`. If the active controller's host has lost its power or address,
/// the first request that each broker forwards takes that long.
const FORWARDING_TIMEOUT: Duration = Duration::from_secs(30);

/// An open connection to a broker, with the API versions that the broker supports.
///
/// Requests are sent one after the other. After a request that was abandoned (a timeout, a dropped
/// future), the connection can no longer be used: see [`BrokerConnection::is_broken`].
pub struct BrokerConnection {
    addr: String,
    stream: BoxedStream,
    next_id: i32,
    offered: BTreeMap<i16, VersionRange>,
    broken: bool,
    /// The time before which the broker reads no request; see [`KafkaRequest::throttle_time`].
    throttled_until: Option<tokio::time::Instant>,
}

impl BrokerConnection {
    /// Connects to a broker and asks which API versions it supports. Each of the two steps may take
    /// as long as `limit`.
    ///
    /// # Errors
    /// [`BrokerError::Dial`] if the broker can't be reached, or an error of [`Self::send`] if the
    /// peer is not a broker.
    pub async fn open(dialer: &dyn Dialer, host: &str, port: u16, limit: Duration) -> Result<Self> {
        let addr = format!("{host}:{port}");
        let started = Instant::now();

        let dialed = timeout(limit, dialer.dial(host, port)).await;
        let opened = match dialed.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(stream) => Self::over_stream(addr, stream, limit).await,
            Err(source) => Err(BrokerError::Dial { addr, source }),
        };

        let duration = started.elapsed();
        match &opened {
            Ok(connection) => {
                debug!(address = %connection.addr, ?duration, "connected to a broker")
            }
            Err(error) => debug!(?duration, %error, "could not connect to a broker"),
        }
        opened
    }

    /// Creates a connection over an existing stream, and asks the broker which API versions it
    /// supports.
    pub async fn over_stream(addr: String, stream: BoxedStream, limit: Duration) -> Result<Self> {
        // Start at a random correlation ID, so that another protocol's bytes don't pass for a
        // response.
        let next_id = fastrand::i32(0..1 << 30);
        let mut this = Self {
            addr,
            stream,
            next_id,
            offered: BTreeMap::new(),
            broken: false,
            throttled_until: None,
        };

        let mut response = this
            .request_versions(API_VERSIONS_REQUEST_VERSION, limit)
            .await?;
        if response.error_code == UNSUPPORTED_VERSION {
            response = this.request_versions(0, limit).await?;
        }

        if response.error_code != 0 {
            let detail = format!("error {} to the first question", response.error_code);
            return Err(this.malformed_response(api_name::<ApiVersionsRequest>(), detail));
        }

        for api in &response.api_keys {
            let versions = VersionRange {
                min: api.min_version,
                max: api.max_version,
            };
            this.offered.insert(api.api_key, versions);
        }
        Ok(this)
    }

    /// Returns the broker's address as `HOST:PORT`.
    pub fn address(&self) -> &str {
        &self.addr
    }

    /// Consumes the connection and returns its stream, which another connection can reuse after
    /// authentication.
    pub(crate) fn into_stream(self) -> BoxedStream {
        self.stream
    }

    /// Whether the connection can no longer be used, because a request failed or was abandoned.
    pub fn is_broken(&self) -> bool {
        self.broken
    }

    /// Returns the highest version of a request, up to `cap`, that both sides support.
    pub fn common_version<R: KafkaRequest>(&self, cap: i16) -> Option<i16> {
        let known = VersionRange {
            min: R::VERSIONS.min,
            max: R::MAX_VERSION.min(cap),
        };
        let common = self.offered.get(&R::KEY)?.intersect(&known);
        (!common.is_empty()).then_some(common.max)
    }

    /// Sends a request in the highest common version, and waits at most `limit` for the response;
    /// 30 s more if a KRaft broker forwards it. A pause that a quota imposes does not count. Error
    /// codes in the response are left to the caller.
    ///
    /// # Errors
    /// [`BrokerError::Unsupported`] without a common version; `Encode`, `Io`, `Timeout` or
    /// `Malformed` if no valid response comes.
    pub async fn send<R: KafkaRequest>(
        &mut self,
        request: &R,
        limit: Duration,
    ) -> Result<R::Response> {
        self.send_capped(request, i16::MAX, limit).await
    }

    /// Like [`Self::send`], but uses no version of the request above `cap`.
    pub async fn send_capped<R: KafkaRequest>(
        &mut self,
        request: &R,
        cap: i16,
        limit: Duration,
    ) -> Result<R::Response> {
        let api = api_name::<R>();
        let Some(version) = self.common_version::<R>(cap) else {
            debug!(api, address = %self.addr, "the broker supports no known version of a request");
            return Err(BrokerError::Unsupported {
                addr: self.addr.clone(),
                api,
            });
        };

        let is_kraft = self.offered.contains_key(&DescribeQuorumRequest::KEY);
        let limit = if is_kraft && is_forwarded::<R>() {
            limit + FORWARDING_TIMEOUT
        } else {
            limit
        };

        if let Some(until) = self.throttled_until {
            tokio::time::sleep_until(until).await;
            self.throttled_until = None;
        }

        let started = Instant::now();
        let body = self.exchange_frames(request, version, limit).await;
        let result = body.and_then(|body| {
            decode_response(body, version).map_err(|detail| self.malformed_response(api, detail))
        });

        log_request::<R>(&self.addr, version, started.elapsed(), &result);
        let pause = result.as_ref().map_or(Duration::ZERO, R::throttle_time);
        if !pause.is_zero() {
            debug!(api, address = %self.addr, ?pause, "the client is over a quota");
            self.throttled_until = Some(tokio::time::Instant::now() + pause);
        }
        result
    }

    async fn request_versions(
        &mut self,
        version: i16,
        limit: Duration,
    ) -> Result<ApiVersionsResponse> {
        let mut request = ApiVersionsRequest::default();
        if version >= 3 {
            request.client_software_name = StrBytes::from_static_str(CLIENT_ID);
            request.client_software_version = StrBytes::from_static_str(env!("CARGO_PKG_VERSION"));
        }
        let body = self.exchange_frames(&request, version, limit).await?;

        // An `UNSUPPORTED_VERSION` response is always encoded in version 0.
        let refused = body.get(..2) == Some(&UNSUPPORTED_VERSION.to_be_bytes()[..]);
        if refused {
            return Ok(ApiVersionsResponse::default().with_error_code(UNSUPPORTED_VERSION));
        }
        decode_response(body, version)
            .map_err(|detail| self.malformed_response(api_name::<ApiVersionsRequest>(), detail))
    }

    /// Sends a request, and returns the undecoded body of its response.
    async fn exchange_frames<R: Request>(
        &mut self,
        request: &R,
        version: i16,
        limit: Duration,
    ) -> Result<Bytes> {
        let api = api_name::<R>();
        let id = self.next_id;
        self.next_id = id.wrapping_add(1) & i32::MAX;
        let frame = encode_request(request, version, id).map_err(|e| BrokerError::Encode {
            addr: self.addr.clone(),
            api,
            version,
            detail: e.to_string(),
        })?;

        // Cleared once the whole response has arrived, so a dropped future leaves the connection
        // broken.
        self.broken = true;
        let response = timeout(limit, send_and_receive(&mut self.stream, &frame)).await;
        let mut body = match response {
            Ok(Ok(body)) => body,
            Ok(Err(e)) if e.kind() == io::ErrorKind::InvalidData => {
                return Err(self.malformed_response(api, e.to_string()));
            }
            Ok(Err(source)) => {
                return Err(BrokerError::Io {
                    addr: self.addr.clone(),
                    api,
                    source,
                });
            }
            Err(_) => {
                return Err(BrokerError::Timeout {
                    addr: self.addr.clone(),
                    api,
                    after: limit,
                });
            }
        };

        let header = ResponseHeader::decode(&mut body, R::Response::header_version(version))
            .map_err(|e| self.malformed_response(api, e.to_string()))?;
        if header.correlation_id != id {
            let detail = format!("correlation id {} instead of {id}", header.correlation_id);
            return Err(self.malformed_response(api, detail));
        }
        self.broken = false;
        Ok(body)
    }

    fn malformed_response(&self, api: &'static str, detail: impl ToString) -> BrokerError {
        BrokerError::Malformed {
            addr: self.addr.clone(),
            api,
            detail: detail.to_string(),
        }
    }
}

fn log_request<R: KafkaRequest>(
    address: &str,
    version: i16,
    duration: Duration,
    result: &Result<R::Response>,
) {
    let api = api_name::<R>();
    match result {
        Ok(_) if is_frequent::<R>() => trace!(api, version, address, ?duration, "sent a request"),
        Ok(_) => debug!(api, version, address, ?duration, "sent a request"),
        Err(error) => debug!(api, version, address, ?duration, %error, "a request failed"),
    }

    if let Ok(response) = result
        && tracing::enabled!(Level::DEBUG)
    {
        log_refusals::<R>(address, response);
    }
}

/// Logs each kind of error once, since a response may repeat it for thousands of partitions.
fn log_refusals<R: KafkaRequest>(address: &str, response: &R::Response) {
    let mut by_code: BTreeMap<i16, (Option<&str>, usize)> = BTreeMap::new();
    for (code, message) in R::list_errors(response) {
        let (_first_message, count) = by_code.entry(code).or_insert((message, 0));
        *count += 1;
    }

    for (code, (message, count)) in by_code {
        let error = ResponseError::try_from_code(code).map(upstream_name);
        debug!(
            api = api_name::<R>(),
            address,
            error = %error.unwrap_or_default(),
            broker_message = message.unwrap_or_default(),
            count,
            "the broker refused a request"
        );
    }
}

/// Encodes a request with its length and header, as it is sent.
fn encode_request<R: Request>(
    request: &R,
    version: i16,
    id: i32,
) -> std::result::Result<BytesMut, Box<dyn std::error::Error + Send + Sync>> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(id)
        .with_client_id(Some(StrBytes::from_static_str(CLIENT_ID)));

    let mut frame = BytesMut::new();
    frame.put_i32(0);
    header.encode(&mut frame, R::header_version(version))?;
    request.encode(&mut frame, version)?;
    let length = i32::try_from(frame.len() - 4)?;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    Ok(frame)
}

/// Writes a request to the stream and reads the response.
async fn send_and_receive(stream: &mut BoxedStream, frame: &[u8]) -> io::Result<Bytes> {
    stream.write_all(frame).await?;
    stream.flush().await?;
    read_frame(stream).await
}

/// Reads one frame of 4 bytes to 32 MiB. The announced length is not trusted: beyond a usual fetch,
/// memory grows only with what arrives.
pub(crate) async fn read_frame(stream: &mut BoxedStream) -> io::Result<Bytes> {
    let length = stream.read_i32().await?;
    let length = usize::try_from(length)
        .ok()
        .filter(|n| (4..=MAX_FRAME_BYTES).contains(n))
        .ok_or_else(|| invalid_data(format!("a frame of {length} bytes")))?;

    let mut body = Vec::with_capacity(length.min(4 << 20));
    stream.take(length as u64).read_to_end(&mut body).await?;
    if body.len() < length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(Bytes::from(body))
}

fn invalid_data(detail: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, detail)
}
