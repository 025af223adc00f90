//! Uploads a package to a host, and continues an upload that was cut off.
//!
//! 1. A command on the host says how many bytes it has: `@had N`.
//! 2. It gets the rest on its standard input, and writes it at that offset. It does not append, so
//!    late bytes of a broken connection do no harm.
//! 3. The step that unpacks the package checks its SHA-256.

use std::io::{self, SeekFrom};
use std::path::Path;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncSeekExt, AsyncWriteExt, BufReader};

use sdtd_model::format::shell::quote;

use super::running_command::{ANSWER_LIMIT, BoxedReader, BoxedWriter};
use super::step_script::HostStatePaths;

/// How many bytes of a package are read at once.
const CHUNK: usize = 256 << 10;
/// The slowest upload that is waited for, in bytes a second.
const SLOWEST_RATE: u64 = 50_000;

/// A package file on this machine that is to be uploaded to a host.
#[derive(Debug, Clone, Copy)]
pub struct PackageUpload<'a> {
    /// The file on this machine.
    pub file: &'a Path,
    /// Its SHA-256.
    pub sha256: &'a str,
    /// Its size in bytes. A smaller number uploads only the beginning of the file.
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
        Duration::from_secs(60 + self.size / SLOWEST_RATE)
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
        let mut chunk = vec![0; CHUNK];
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
    let mut lines = stdout.take(ANSWER_LIMIT).lines();
    while let Some(line) = lines.next_line().await? {
        if let Some(number) = line.strip_prefix("@had ") {
            return Ok(number.trim().parse().ok());
        }
    }
    Ok(None)
}
