//! Interprets HTTP responses, and stores a remote file's validator next to its partial download.

use std::error::Error;
use std::fs;
use std::path::Path;

use reqwest::header::{CONTENT_RANGE, CONTENT_TYPE, ETAG, LAST_MODIFIED};
use reqwest::{Response, StatusCode};
use serde::{Deserialize, Serialize};

use super::PackageError;
use super::cache_files::with_ending;

/// The address and the version of a remote file that a partial download belongs to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RemoteFileVersion {
    url: String,
    /// The server's ETag or modification time of the file.
    pub(crate) mark: Option<String>,
}

impl RemoteFileVersion {
    /// Takes the ETag, or else the `Last-Modified` time. A weak ETag is of no use for `If-Range`.
    pub(crate) fn from_response(url: &str, response: &Response) -> Self {
        let header = |name| Some(response.headers().get(name)?.to_str().ok()?.to_owned());
        let strong = header(ETAG).filter(|tag| !tag.starts_with("W/"));
        Self {
            url: url.into(),
            mark: strong.or_else(|| header(LAST_MODIFIED)),
        }
    }

    /// Whether a partial download of `url` can be resumed. Without a validator, a change of the
    /// remote file could not be detected.
    pub(crate) fn can_continue(&self, url: &str) -> bool {
        self.url == url && self.mark.is_some()
    }

    /// Reads the version that is saved beside a partial download; `None` if there is none.
    pub(crate) fn read_beside(part: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(with_ending(part, ".json")).ok()?).ok()
    }

    /// Saves the version beside a partial download.
    pub(crate) fn write_beside(&self, part: &Path) -> Result<(), PackageError> {
        let at = with_ending(part, ".json");
        let text = serde_json::json!({ "url": self.url, "mark": self.mark }).to_string();
        fs::write(&at, text).map_err(PackageError::io(&at))
    }
}

/// Deletes a partial download and the version that is saved beside it.
///
/// The version is deleted first, so that it can never be attributed to other data.
pub(crate) fn delete_partial_file(part: &Path) -> Result<(), PackageError> {
    for path in [with_ending(part, ".json"), part.to_owned()] {
        match fs::remove_file(&path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(PackageError::io(&path)(error));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Parses `Content-Range` into the offset of the first byte and the total size of the file.
pub(crate) fn parse_content_range(response: &Response) -> (Option<u64>, Option<u64>) {
    let header = response
        .headers()
        .get(CONTENT_RANGE)
        .and_then(|value| value.to_str().ok());
    let Some((bytes, total)) = header
        .and_then(|value| value.strip_prefix("bytes "))
        .and_then(|value| value.split_once('/'))
    else {
        return (None, None);
    };
    let first = bytes
        .split_once('-')
        .and_then(|(first, _)| first.parse().ok());
    (first, total.parse().ok())
}

/// Whether the response is an HTML page, such as a proxy's login page, instead of the file.
pub(crate) fn is_web_page(response: &Response) -> bool {
    let kind = response
        .headers()
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    kind.is_some_and(|kind| kind.starts_with("text/html"))
}

/// Returns the error for a response that is not the file; `Interrupted` for a busy server.
pub(crate) fn refusal_error(response: &Response) -> PackageError {
    let status = response.status();
    let why = match status {
        StatusCode::OK => "the server answered with a web page instead of the file".into(),
        status => format!("the server answered {status}"),
    };
    if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
        return PackageError::Interrupted { why };
    }
    PackageError::Refused { why }
}

/// Returns the error for a failed request, with all its causes.
pub(crate) fn request_error(error: reqwest::Error, url: &str) -> PackageError {
    PackageError::Interrupted {
        why: format!("{url}: {}", join_causes(&error.without_url())),
    }
}

/// Joins the messages of an error and all its causes.
pub(crate) fn join_causes(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        let more = inner.to_string();
        if !text.contains(&more) {
            text = format!("{text}: {more}");
        }
        cause = inner.source();
    }
    text
}

pub(crate) fn file_length(path: &Path) -> u64 {
    fs::metadata(path).map_or(0, |data| data.len())
}
