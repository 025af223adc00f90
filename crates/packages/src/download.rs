//! Resumable HTTP downloads.
//!
//! Data is written to a `.part` file. The response's validator (`ETag` or `Last-Modified`) is
//! stored next to it, so that a later range request resumes only the same version of the file.
//!
//! If a server has already delivered data in this run, the download waits out a network outage.
//! Otherwise it fails fast, so that a machine without internet soon tries its other sources.

use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use reqwest::header::{CONTENT_LENGTH, HeaderName, IF_RANGE, RANGE};
use reqwest::{Certificate, Client, Method, Response, StatusCode, Url};
use tokio::io::AsyncWriteExt as _;
use tracing::debug;
use webpki_root_certs::TLS_SERVER_ROOT_CERTS;

use super::remote_file::{
    RemoteFileVersion, delete_partial_file, file_length, is_web_page, join_causes,
    parse_content_range, refusal_error, request_error,
};
use super::retry::Retries;
use super::{PackageError, PackageProgress, ProgressListener};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of bytes after which progress is reported again.
const PROGRESS_INTERVAL_BYTES: u64 = 256 * 1024;
/// The maximum size of a checksum file, in bytes.
const MAX_CHECKSUM_FILE_BYTES: usize = 64 * 1024;

/// Apache's archive, which has all releases, but throttles downloads.
pub(crate) const APACHE_ARCHIVE: &str = "https://archive.apache.org/dist/";
/// Apache's CDN, which has only the current releases, under the same paths.
const APACHE_CDN: &str = "https://dlcdn.apache.org/";

/// A faster site that may have the files of another one. Both are prefixes of URLs.
#[derive(Debug)]
pub(crate) struct Mirror {
    pub(crate) original: String,
    pub(crate) copy: String,
}

impl Mirror {
    /// Returns the address of a file on the mirror; `None` for a file of another site.
    pub(crate) fn url_of(&self, url: &str) -> Option<String> {
        let path = url.strip_prefix(&self.original)?;
        Some(format!("{}{path}", self.copy))
    }
}

/// The HTTP client of a run, and the known reachability of servers.
#[derive(Debug)]
pub(crate) struct NetworkAccess {
    /// How long a started download waits out a network outage.
    pub(crate) outage_timeout: Duration,
    pub(crate) mirror: Mirror,
    client: OnceLock<Result<Client, String>>,
    servers: Mutex<KnownServers>,
}

/// The reachability of servers in this run, by `host:port`.
#[derive(Debug, Default)]
struct KnownServers {
    /// The servers that have delivered at least part of a file.
    working: HashSet<String>,
    /// The servers that are not tried again in this run, with the reason for each.
    down: HashMap<String, String>,
}

/// The result of one download request: complete, or worth another attempt.
enum DownloadOutcome {
    Complete,
    /// The download stopped early, for this reason; another attempt may continue it.
    Interrupted(String),
}

impl NetworkAccess {
    pub(crate) fn new(outage_timeout: Duration) -> Self {
        Self {
            outage_timeout,
            mirror: Mirror {
                original: APACHE_ARCHIVE.to_owned(),
                copy: APACHE_CDN.to_owned(),
            },
            client: OnceLock::new(),
            servers: Mutex::default(),
        }
    }

    /// Downloads a short text, such as a checksum file, with retries; fails for an error status, or
    /// if it is longer than 64 KiB.
    pub(crate) async fn fetch_text(
        &self,
        url: &str,
        progress: ProgressListener<'_>,
    ) -> Result<String, PackageError> {
        let mut retries = Retries::default();
        loop {
            match self.try_text(url).await {
                Err(error) => self.pause_after(error, url, &mut retries, progress).await?,
                text => return text,
            }
        }
    }

    async fn try_text(&self, url: &str) -> Result<String, PackageError> {
        let mut response = self.request(Method::GET, url, &[]).await?;
        if !response.status().is_success() {
            return Err(refusal_error(&response));
        }
        let mut text = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|e| request_error(e, url))? {
            text.extend_from_slice(&chunk);
            if text.len() > MAX_CHECKSUM_FILE_BYTES {
                return Err(PackageError::Refused {
                    why: format!("{url} is too long for a checksum file"),
                });
            }
        }
        Ok(String::from_utf8_lossy(&text).into_owned())
    }

    /// Asks for a file's size in bytes, without retries; `None` if the server does not tell it.
    pub(crate) async fn fetch_size(&self, url: &str) -> Option<u64> {
        let response = match self.request(Method::HEAD, url, &[]).await {
            Ok(response) => response,
            Err(error) => {
                // Otherwise the download would wait for the same timeout again.
                self.note_if_unreachable(&error);
                return None;
            }
        };
        if !response.status().is_success() || is_web_page(&response) {
            return None;
        }
        let length = response.headers().get(CONTENT_LENGTH)?;
        length.to_str().ok()?.parse().ok()
    }

    /// Downloads a file to `part`, with retries. Returns whether it continued the partial download
    /// of an earlier call.
    pub(crate) async fn fetch_file(
        &self,
        url: &str,
        part: &Path,
        progress: ProgressListener<'_>,
    ) -> Result<bool, PackageError> {
        let resumed = file_length(part) > 0
            && RemoteFileVersion::read_beside(part).is_some_and(|v| v.can_continue(url));
        let mut retries = Retries::default();
        // Some servers restart from zero on each attempt, so only a new maximum length is progress.
        let mut max_length = 0;
        loop {
            let outcome = self.try_download(url, part, progress).await;
            let length = file_length(part);
            let error = match outcome {
                Ok(DownloadOutcome::Complete) => return Ok(resumed),
                Ok(DownloadOutcome::Interrupted(why)) => PackageError::Interrupted {
                    why: format!("the download stopped after {length} bytes: {why}"),
                },
                Err(error) => error,
            };

            if length > max_length {
                max_length = length;
                retries = Retries::default();
            }
            self.pause_after(error, url, &mut retries, progress).await?;
        }
    }

    /// Sleeps until the next attempt after an error, or returns the error if no retry is due.
    async fn pause_after(
        &self,
        error: PackageError,
        url: &str,
        retries: &mut Retries,
        progress: ProgressListener<'_>,
    ) -> Result<(), PackageError> {
        let host = host_and_port_of_url(url)?;
        let has_worked = self.servers().working.contains(&host);
        let tries_again = match &error {
            PackageError::Interrupted { .. } | PackageError::Unreachable { .. } if has_worked => {
                retries.pause(&error, self.outage_timeout, progress).await
            }
            PackageError::Interrupted { .. } => {
                retries.pause(&error, Duration::ZERO, progress).await
            }
            _ => false,
        };
        if tries_again {
            return Ok(());
        }

        self.note_if_unreachable(&error);
        Err(error)
    }

    /// Marks a server as down for the rest of the run, if the error says that it is unreachable.
    fn note_if_unreachable(&self, error: &PackageError) {
        if let PackageError::Unreachable { host, why } = error {
            let mut servers = self.servers();
            servers.working.remove(host);
            servers.down.insert(host.clone(), why.clone());
        }
    }

    /// Makes one attempt to download a file, or its rest, into `part`.
    async fn try_download(
        &self,
        url: &str,
        part: &Path,
        progress: ProgressListener<'_>,
    ) -> Result<DownloadOutcome, PackageError> {
        let version =
            RemoteFileVersion::read_beside(part).filter(|version| version.can_continue(url));
        let mark = version.and_then(|version| version.mark);
        let have = if mark.is_some() { file_length(part) } else { 0 };
        let mut headers = Vec::new();
        if let Some(mark) = mark.filter(|_| have > 0) {
            headers = vec![(RANGE, format!("bytes={have}-")), (IF_RANGE, mark)];
        }

        let response = self.request(Method::GET, url, &headers).await?;
        match response.status() {
            StatusCode::PARTIAL_CONTENT if parse_content_range(&response).0 == Some(have) => {
                let total = parse_content_range(&response).1;
                receive_body(response, part, have, total, progress).await
            }
            // An HTML page instead of the file, such as a proxy's login page.
            StatusCode::OK if is_web_page(&response) => Err(refusal_error(&response)),
            // The server sends the whole file, also if it has changed since the part was saved.
            StatusCode::OK => {
                delete_partial_file(part)?;
                RemoteFileVersion::from_response(url, &response).write_beside(part)?;
                let total = response.content_length();
                receive_body(response, part, 0, total, progress).await
            }
            // The partial file is already complete.
            StatusCode::RANGE_NOT_SATISFIABLE if parse_content_range(&response).1 == Some(have) => {
                Ok(DownloadOutcome::Complete)
            }
            StatusCode::RANGE_NOT_SATISFIABLE | StatusCode::PARTIAL_CONTENT => {
                delete_partial_file(part)?;
                Ok(DownloadOutcome::Interrupted(
                    "the server sent another part of the file than requested".into(),
                ))
            }
            _ => Err(refusal_error(&response)),
        }
    }

    /// Sends a request. Fails immediately for a server that is marked as down in this run.
    async fn request(
        &self,
        method: Method,
        url: &str,
        headers: &[(HeaderName, String)],
    ) -> Result<Response, PackageError> {
        let host = host_and_port_of_url(url)?;
        if let Some(why) = self.servers().down.get(&host) {
            return Err(PackageError::Unreachable {
                host,
                why: why.clone(),
            });
        }

        let client = self.client.get_or_init(create_client).as_ref();
        let client = client.map_err(|why| PackageError::Refused { why: why.clone() })?;
        let send = || {
            debug!(host, resumes = !headers.is_empty(), "sending a request");
            let headers = headers.iter();
            let request = client.request(method.clone(), url);
            headers
                .fold(request, |request, (name, value)| {
                    request.header(name, value)
                })
                .send()
        };
        let response = match send().await {
            // One slow connection must not rule out a server for the whole run.
            Err(error) if error.is_connect() && error.is_timeout() => send().await,
            response => response,
        };
        let response = response
            .map_err(|error| {
                if !error.is_connect() && !error.is_timeout() {
                    return request_error(error, url);
                }
                PackageError::Unreachable {
                    host: host.clone(),
                    why: join_causes(&error.without_url()),
                }
            })
            .inspect_err(|error| debug!(host, %error, "a request failed"))?;
        // Log only the path: the rest of the URL may contain a token.
        let path = response.url().path();
        debug!(host, path, status = %response.status(), "a server answered");

        // An error status or a web page may come from a proxy that will never reach the server.
        if method == Method::GET && response.status().is_success() && !is_web_page(&response) {
            self.servers().working.insert(host);
        }
        Ok(response)
    }

    fn servers(&self) -> MutexGuard<'_, KnownServers> {
        self.servers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Appends a response's body to `part`, which has `have` bytes already.
async fn receive_body(
    mut response: Response,
    part: &Path,
    have: u64,
    total: Option<u64>,
    progress: ProgressListener<'_>,
) -> Result<DownloadOutcome, PackageError> {
    let mut file = tokio::fs::OpenOptions::new()
        .create(true)
        .append(true)
        .open(part)
        .await
        .map_err(PackageError::io(part))?;

    let mut done = have;
    let mut reported = have;
    progress(PackageProgress::Bytes { done, total });
    let cut = loop {
        match response.chunk().await {
            Ok(Some(chunk)) => {
                file.write_all(&chunk)
                    .await
                    .map_err(PackageError::io(part))?;
                done += chunk.len() as u64;
                if done - reported >= PROGRESS_INTERVAL_BYTES {
                    reported = done;
                    progress(PackageProgress::Bytes { done, total });
                }
            }
            Ok(None) => break None,
            Err(error) => break Some(join_causes(&error.without_url())),
        }
    };

    // Sync the received data even after an interruption, so that the next attempt can resume.
    file.flush().await.map_err(PackageError::io(part))?;
    file.sync_all().await.map_err(PackageError::io(part))?;
    progress(PackageProgress::Bytes { done, total });
    debug!(file = ?part, done, total, cut, "a download has ended");

    Ok(match cut {
        Some(why) => DownloadOutcome::Interrupted(why),
        None if total.is_some_and(|total| done < total) => {
            DownloadOutcome::Interrupted("the server closed the connection".into())
        }
        None => DownloadOutcome::Complete,
    })
}

fn create_client() -> Result<Client, String> {
    // This fails only if a provider is installed already, which works as well.
    #[expect(
        deprecated,
        reason = "its successor needs a large C build for each target"
    )]
    let _ = rustls::crypto::ring::default_provider().install_default();
    // Add bundled root certificates to the system's, since a minimal Debian has none.
    let authorities = TLS_SERVER_ROOT_CERTS
        .iter()
        .filter_map(|der| Certificate::from_der(der).ok());
    Client::builder()
        .tls_certs_merge(authorities)
        .user_agent(concat!("sdtd/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(READ_TIMEOUT)
        .build()
        .map_err(|error| join_causes(&error))
}

/// Returns the host and port of an HTTP address; fails for other addresses.
fn host_and_port_of_url(url: &str) -> Result<String, PackageError> {
    let parsed = Url::parse(url)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));
    let host = parsed
        .as_ref()
        .and_then(|url| Some((url.host_str()?, url.port_or_known_default()?)));
    match host {
        Some((name, port)) => Ok(format!("{name}:{port}")),
        None => Err(PackageError::Refused {
            why: format!("`{url}` is not an http or https address"),
        }),
    }
}
