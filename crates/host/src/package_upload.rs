//! Uploads a package to a host, and resumes an interrupted upload.
//!
//! 1. A command on the host reports the size of the partial file: `@had N`.
//! 2. The command reads the rest from stdin, and writes it at that offset. It does not use append
//!    mode, so late bytes of a broken connection do no harm.
//! 3. The step that unpacks the package checks its SHA-256.

use std::io::{self, SeekFrom};
use std::path::Path;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncSeekExt, AsyncWriteExt, BufReader};

use sdtd_model::format::shell::quote;

use super::running_command::{BoxedReader, BoxedWriter, MAX_OUTPUT_BYTES};
use super::step_script::HostStatePaths;

/// The size of the buffer for reading a package.
const CHUNK_BYTES: usize = 256 << 10;
/// The upload rate, in bytes per second, from which the timeout is computed.
const MIN_UPLOAD_RATE: u64 = 50_000;

/// A package file on this machine that is to be uploaded to a host.
#[derive(Debug, Clone, Copy)]
pub struct PackageUpload<'a> {
    /// The file on this machine.
    pub file: &'a Path,
    /// The package's SHA-256.
    pub sha256: &'a str,
    /// The package's size in bytes. A smaller number uploads only a prefix of the file.
    pub size: u64,
}

impl PackageUpload<'_> {
    /// Returns the command that receives the package on the host.
    pub(super) fn receiving_command(&self, state_paths: &HostStatePaths) -> String {
        let part = quote(&state_paths.package_path(self.sha256));
        format!(
            "sh -c 'export LC_ALL=C; f=$1; mkdir -p \"${{f%/*}}\" && : >>\"$f\" && \
             n=$(stat -c %s \"$f\") && echo @had $n && \
             exec dd of=\"$f\" bs=256k seek=$n oflag=seek_bytes conv=notrunc status=none' sh {part}"
        )
    }

    pub(super) fn timeout(&self) -> Duration {
        Duration::from_secs(60 + self.size / MIN_UPLOAD_RATE)
    }

    /// Sends the file from `offset` on, and closes the stream. Returns the bytes that it sent;
    /// `report` gets the bytes that the host has so far.
    pub(super) async fn send_from(
        &self,
        offset: u64,
        stream: &mut BoxedWriter,
        report: &(dyn Fn(u64) + Send + Sync),
    ) -> io::Result<u64> {
        let mut file = tokio::fs::File::open(self.file).await?;
        file.seek(SeekFrom::Start(offset)).await?;
        let mut rest = file.take(self.size.saturating_sub(offset));

        let mut sent = 0;
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            let length = rest.read(&mut chunk).await?;
            if length == 0 {
                break;
            }
            stream.write_all(&chunk[..length]).await?;
            sent += length as u64;
            report(offset + sent);
        }

        stream.shutdown().await?;
        Ok(sent)
    }
}

/// Reads how many bytes the host has; `None` if the receiving command ends without saying so.
pub(super) async fn read_existing_size(
    stdout: &mut BufReader<BoxedReader>,
) -> io::Result<Option<u64>> {
    // A login may print lines of its own first.
    let mut lines = stdout.take(MAX_OUTPUT_BYTES).lines();
    while let Some(line) = lines.next_line().await? {
        if let Some(number) = line.strip_prefix("@had ") {
            return Ok(number.trim().parse().ok());
        }
    }
    Ok(None)
}
