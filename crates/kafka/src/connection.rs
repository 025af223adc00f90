//! One connection to one broker: frames, correlation ids, and the choice of versions.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, RequestHeader, ResponseHeader,
};
use kafka_protocol::protocol::{
    Decodable, Encodable, HeaderVersion, Request, StrBytes, VersionRange,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use sdtd_model::dialer::{BoxedStream, Dialer};

use super::error::{BrokerError, Result};

/// The longest response that is accepted. Responses to admin requests are far shorter.
const FRAME_LIMIT: usize = 32 << 20;
/// The name of this client in the brokers' request logs.
const CLIENT_ID: &str = "sdtd";
/// The version of the first request. Brokers before Kafka 2.4 and simulators answer it with error 35.
const API_VERSIONS: i16 = 3;
/// The error code `UNSUPPORTED_VERSION`.
const UNSUPPORTED: i16 = 35;

/// An open connection to a broker, with the API versions that the broker supports.
///
/// Requests are sent one after the other. After a request that was abandoned (a timeout, a dropped future), the
/// connection can no longer be used: see [`BrokerConnection::is_broken`].
pub struct BrokerConnection {
    addr: String,
    stream: BoxedStream,
    next_id: i32,
    offered: BTreeMap<i16, VersionRange>,
    broken: bool,
}

impl BrokerConnection {
    /// Connects to a broker and asks which API versions it supports. Each step may take as long as `limit`.
    ///
    /// # Errors
    /// When it cannot be reached, or what answers is not a broker.
    pub async fn open(dialer: &dyn Dialer, host: &str, port: u16, limit: Duration) -> Result<Self> {
        let addr = format!("{host}:{port}");
        let stream = match timeout(limit, dialer.dial(host, port)).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(source)) => return Err(BrokerError::Dial { addr, source }),
            Err(_) => {
                return Err(BrokerError::Dial {
                    addr,
                    source: io::ErrorKind::TimedOut.into(),
                });
            }
        };
        Self::over_stream(addr, stream, limit).await
    }

    /// Creates a connection over an existing stream, and asks the broker which API versions it supports.
    ///
    /// # Errors
    /// When what answers is not a broker.
    pub async fn over_stream(addr: String, stream: BoxedStream, limit: Duration) -> Result<Self> {
        // A start that cannot be guessed: bytes of another protocol never pass for an answer.
        let next_id = RandomState::new().hash_one(&addr) as i32 & 0x3fff_ffff;
        let mut this = Self {
            addr,
            stream,
            next_id,
            offered: BTreeMap::new(),
            broken: false,
        };
        let mut answer = this.request_versions(API_VERSIONS, limit).await?;
        if answer.error_code == UNSUPPORTED {
            answer = this.request_versions(0, limit).await?;
        }
        if answer.error_code != 0 {
            let detail = format!("error {} to the first question", answer.error_code);
            return Err(this.malformed_response(api_name::<ApiVersionsRequest>(), detail));
        }
        this.offered = answer
            .api_keys
            .iter()
            .map(|a| {
                (
                    a.api_key,
                    VersionRange {
                        min: a.min_version,
                        max: a.max_version,
                    },
                )
            })
            .collect();
        Ok(this)
    }

    /// Returns the broker's address as `HOST:PORT`.
    pub fn address(&self) -> &str {
        &self.addr
    }

    /// Consumes the connection and returns its stream, on which another connection can go on after a login.
    pub(crate) fn into_stream(self) -> BoxedStream {
        self.stream
    }

    /// Whether the connection can no longer be used, because a request failed or was abandoned.
    pub fn is_broken(&self) -> bool {
        self.broken
    }

    /// Returns the highest version of a request type that both sides support; `None` if there is none.
    pub fn common_version<R: Request>(&self) -> Option<i16> {
        let common = self.offered.get(&R::KEY)?.intersect(&R::VERSIONS);
        (!common.is_empty()).then_some(common.max)
    }

    /// Sends a request in the highest common version and waits for the response, at most for `limit`.
    ///
    /// # Errors
    /// When there is no common version, the stream breaks, the time is over, or the answer makes no sense.
    pub async fn send<R: Request>(&mut self, request: &R, limit: Duration) -> Result<R::Response> {
        self.send_capped(request, i16::MAX, limit).await
    }

    /// Sends a request in the highest version up to `cap` that both sides know, and returns the decoded response.
    ///
    /// # Errors
    /// As [`BrokerConnection::send`].
    pub async fn send_capped<R: Request>(
        &mut self,
        request: &R,
        cap: i16,
        limit: Duration,
    ) -> Result<R::Response> {
        let api = api_name::<R>();
        let unsupported_error = || BrokerError::Unsupported {
            addr: self.addr.clone(),
            api,
        };
        let offered = self.offered.get(&R::KEY).ok_or_else(unsupported_error)?;
        let known = VersionRange {
            min: R::VERSIONS.min,
            max: R::VERSIONS.max.min(cap),
        };
        let common = offered.intersect(&known);
        if common.is_empty() {
            return Err(unsupported_error());
        }
        let mut body = self.exchange_frames(request, common.max, limit).await?;
        R::Response::decode(&mut body, common.max)
            .map_err(|e| self.malformed_response(api, format!("version {}: {e}", common.max)))
    }

    /// Asks the broker which API versions it supports, using this version of the request.
    async fn request_versions(
        &mut self,
        version: i16,
        limit: Duration,
    ) -> Result<ApiVersionsResponse> {
        let name = StrBytes::from_static_str(CLIENT_ID);
        let mut request = ApiVersionsRequest::default();
        if version >= 3 {
            request.client_software_name = name;
            request.client_software_version = StrBytes::from_static_str(env!("CARGO_PKG_VERSION"));
        }
        let mut body = self.exchange_frames(&request, version, limit).await?;
        // "I don't know that version" is always written in version 0.
        let refused = body.get(..2) == Some(&UNSUPPORTED.to_be_bytes()[..]);
        if refused {
            return Ok(ApiVersionsResponse::default().with_error_code(UNSUPPORTED));
        }
        ApiVersionsResponse::decode(&mut body, version)
            .map_err(|e| self.malformed_response(api_name::<ApiVersionsRequest>(), e.to_string()))
    }

    /// Sends a request and returns the undecoded response body, checking its correlation ID; a failure sets `broken`.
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
        // Set until the whole answer is here: a future dropped in between leaves it so.
        self.broken = true;
        let answer = timeout(limit, send_and_receive(&mut self.stream, &frame)).await;
        let mut body = match answer {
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

    /// Returns the error for a response that can't be decoded.
    fn malformed_response(&self, api: &'static str, detail: String) -> BrokerError {
        BrokerError::Malformed {
            addr: self.addr.clone(),
            api,
            detail,
        }
    }
}

/// Returns the name of a request type without "Request", such as `Metadata`.
pub(crate) fn api_name<R: Request>() -> &'static str {
    let full = std::any::type_name::<R>();
    let last = full.rsplit("::").next().unwrap_or(full);
    last.strip_suffix("Request").unwrap_or(last)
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

/// Reads one response from the stream; fails if its announced length is less than 4 bytes or over 32 MiB.
/// The length is not trusted otherwise: memory grows only with what arrives.
pub(crate) async fn read_frame(stream: &mut BoxedStream) -> io::Result<Bytes> {
    let length = stream.read_i32().await?;
    let length = usize::try_from(length)
        .ok()
        .filter(|n| (4..=FRAME_LIMIT).contains(n))
        .ok_or_else(|| invalid_data(format!("a frame of {length} bytes")))?;
    let mut body = Vec::new();
    stream.take(length as u64).read_to_end(&mut body).await?;
    if body.len() < length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(Bytes::from(body))
}

/// Returns an I/O error of the kind `InvalidData` with this text.
fn invalid_data(detail: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, detail)
}
