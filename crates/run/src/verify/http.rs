//! One HTTP request over a stream that is open already, such as a tunnel through SSH.
//!
//! Requests are HTTP/1.0, and each has a connection of its own. The caller is responsible for
//! the timeout.

use std::error::Error as _;
use std::io;

use http_body_util::{BodyExt as _, Empty};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::ext::ReasonPhrase;
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST};
use hyper::{Request, Response, Version};
use hyper_util::rt::TokioIo;
use tracing::debug;

use sdtd_catalog::descriptor::HttpMethod;
use sdtd_model::dialer::BoxedStream;

/// An HTTP request without a body.
#[derive(Clone, Copy)]
pub struct HttpRequest<'a> {
    /// The HTTP method.
    pub method: HttpMethod,
    /// The value of the `Host` header.
    pub host: &'a str,
    /// The URL's path, with its query string if it has one.
    pub path: &'a str,
    /// The secret for an `Authorization: Bearer` header.
    pub bearer_token: Option<&'a str>,
    /// The number of bytes after which the body of the response is truncated.
    pub body_limit: usize,
}

/// A server's response, whatever its status.
#[derive(Debug)]
pub struct HttpResponse {
    /// The status code, such as 200.
    pub status: u16,
    /// The status line, with the server's own reason phrase: `HTTP/1.1 503 Down`.
    pub status_line: String,
    /// Whether the content type is `text/plain`.
    pub is_plain_text: bool,
    /// The body. Bytes that are not UTF-8 are replaced.
    pub body: String,
}

impl HttpRequest<'_> {
    /// Sends the request, reads the response, and closes the stream.
    ///
    /// # Errors
    /// `InvalidInput` if the path or a header has characters that HTTP forbids,
    /// `ConnectionAborted` if the server closes the connection without a response, and any
    /// other kind if the stream fails or the response is not HTTP.
    pub async fn send(self, stream: BoxedStream) -> io::Result<HttpResponse> {
        let response = self.exchange(stream).await;

        // A query may hold a password.
        let path = self.path.split('?').next().unwrap_or_default();
        let Self { method, host, .. } = self;
        match &response {
            Ok(response) => debug!(%method, host, path, status = response.status, "HTTP request"),
            Err(error) => debug!(%method, host, path, %error, "HTTP request failed"),
        }
        response
    }

    async fn exchange(self, stream: BoxedStream) -> io::Result<HttpResponse> {
        let request = self.to_hyper_request()?;

        // The server may be a user's small script, which is strict about our headers and careless
        // about its own.
        let (mut sender, connection) = http1::Builder::new()
            .title_case_headers(true)
            .allow_spaces_after_header_name_in_responses(true)
            .allow_obsolete_multiline_headers_in_responses(true)
            .ignore_invalid_headers_in_responses(true)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(to_io_error)?;

        let response = async {
            let response = sender.send_request(request).await.map_err(to_io_error)?;
            read_response(response, self.body_limit).await
        };
        // The connection does the I/O. It is not spawned, so that it ends with this future. Its
        // errors reach the response too, which may still have bytes to read after its end.
        let transport = async {
            let _ = connection.await;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            response = response => response,
            never = transport => never,
        }
    }

    fn to_hyper_request(self) -> io::Result<Request<Empty<Bytes>>> {
        let mut request = Request::builder()
            .version(Version::HTTP_10)
            .method(self.method.to_string().as_str())
            .uri(self.path)
            .header(HOST, self.host)
            .header(CONNECTION, "close");
        if let Some(token) = self.bearer_token {
            request = request.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        request
            .body(Empty::new())
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))
    }
}

async fn read_response(response: Response<Incoming>, limit: usize) -> io::Result<HttpResponse> {
    let (head, mut frames) = response.into_parts();

    let mut body = Vec::new();
    while body.len() < limit
        && let Some(frame) = frames.frame().await
    {
        if let Some(data) = frame.map_err(to_io_error)?.data_ref() {
            body.extend_from_slice(data);
        }
    }
    body.truncate(limit);

    // hyper keeps the server's reason only if it is not the usual one.
    let reason = match head.extensions.get::<ReasonPhrase>() {
        Some(reason) => String::from_utf8_lossy(reason.as_bytes()),
        None => head.status.canonical_reason().unwrap_or_default().into(),
    };
    let status = head.status.as_u16();
    let status_line = format!("{:?} {status} {reason}", head.version);
    let is_plain_text = head.headers.get(CONTENT_TYPE).is_some_and(|kind| {
        let kind = kind.as_bytes().to_ascii_lowercase();
        kind.starts_with(b"text/plain")
    });

    Ok(HttpResponse {
        status,
        status_line: status_line.trim_end().to_owned(),
        is_plain_text,
        body: String::from_utf8_lossy(&body).into_owned(),
    })
}

fn to_io_error(error: hyper::Error) -> io::Error {
    // hyper's own text is as vague as "connection error".
    if let Some(cause) = error.source().filter(|cause| cause.is::<io::Error>()) {
        return io::Error::other(cause.to_string());
    }
    if error.is_incomplete_message() || error.is_canceled() {
        return io::Error::new(io::ErrorKind::ConnectionAborted, error);
    }
    io::Error::other(error)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

    use super::*;

    const REQUEST: HttpRequest<'_> = HttpRequest {
        method: HttpMethod::Get,
        host: "pi1",
        path: "/jmx?qry=db:name=Node*",
        bearer_token: None,
        body_limit: 8,
    };

    /// Reads the request, and writes a response. Returns the stream, which is still open.
    async fn serve(mut stream: DuplexStream, raw_response: &str) -> DuplexStream {
        let expected =
            "GET /jmx?qry=db:name=Node* HTTP/1.0\r\nHost: pi1\r\nConnection: close\r\n\r\n";
        let mut request = vec![0; 1024];
        let length = stream.read(&mut request).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&request[..length]), expected);

        stream.write_all(raw_response.as_bytes()).await.unwrap();
        stream
    }

    async fn ask_server_that_closes(raw_response: &str) -> io::Result<HttpResponse> {
        let (near, far) = tokio::io::duplex(1024);
        let server = async { drop(serve(far, raw_response).await) };
        tokio::join!(REQUEST.send(Box::pin(near)), server).0
    }

    #[tokio::test]
    async fn response_ends_at_its_content_length() {
        let (near, far) = tokio::io::duplex(1024);
        let server = serve(far, "HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok");
        let (response, _still_open) = tokio::join!(REQUEST.send(Box::pin(near)), server);
        assert_eq!(response.unwrap().body, "ok");
    }

    #[tokio::test]
    async fn reason_phrase_is_kept_and_body_is_truncated() {
        let raw_response = "HTTP/1.1 503 Down\r\nContent-Type: Text/Plain\r\n\r\n0123456789";
        let response = ask_server_that_closes(raw_response).await.unwrap();
        assert_eq!(response.status_line, "HTTP/1.1 503 Down");
        assert!(response.is_plain_text);
        assert_eq!(response.body, "01234567");
    }

    #[tokio::test]
    async fn missing_response_is_distinguished_from_non_http_response() {
        let silence = ask_server_that_closes("").await.unwrap_err();
        assert_eq!(silence.kind(), io::ErrorKind::ConnectionAborted);
        let other = ask_server_that_closes("SSH-2.0\r\n").await.unwrap_err();
        assert_eq!(other.kind(), io::ErrorKind::Other);
    }
}
