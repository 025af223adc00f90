//! Shared test helpers: small archives, requests, and an HTTP server that can misbehave.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flate2::{Compression, write::GzEncoder};

use crate::checksums::FileChecksums;
use crate::{
    CpuArchitecture, PackageArchive, PackageCache, PackageError, PackageProgress, PackageRequest,
    PackageSource,
};

pub(crate) fn tar(names: &[&str]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for name in names {
        let mut header = tar::Header::new_gnu();
        header.as_gnu_mut().unwrap().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(tar::EntryType::Regular);
        header.set_mode(0o644);
        header.set_size(700);
        header.set_cksum();
        builder.append(&header, &[b'x'; 700][..]).unwrap();
    }
    builder.into_inner().unwrap()
}

pub(crate) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut out = GzEncoder::new(Vec::new(), Compression::default());
    out.write_all(bytes).unwrap();
    out.finish().unwrap()
}

pub(crate) fn request(name: &str, version: &str) -> PackageRequest {
    PackageRequest {
        name: name.into(),
        version: version.into(),
        arch: CpuArchitecture::X86_64,
        sources: Vec::new(),
        given: None,
        file_names: Vec::new(),
        in_use: Vec::new(),
    }
}

pub(crate) fn archive(url: String, sha512: Option<String>) -> PackageSource {
    PackageSource::Archive {
        url,
        sha512,
        sums: None,
        sha256: None,
        strip: 1,
    }
}

/// Returns an archive with a typical upstream layout and incompressible content.
pub(crate) fn release() -> Vec<u8> {
    let mut noise = vec![0; 600_000];
    fastrand::Rng::with_seed(1).fill(&mut noise);
    let mut builder = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(noise.len() as u64);
    header.set_mode(0o644);
    builder
        .append_data(&mut header, "mill_2.13-3.9.1/libs/a.jar", &noise[..])
        .unwrap();
    gzip(&builder.into_inner().unwrap())
}

pub(crate) fn sums(bytes: &[u8]) -> FileChecksums {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), bytes).unwrap();
    FileChecksums::compute(file.path()).unwrap()
}

/// A package cache in an empty folder, and the progress that it reported.
pub(crate) struct Bench {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) package_cache: PackageCache,
    pub(crate) progress_events: Mutex<Vec<PackageProgress>>,
}

impl Bench {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut cache = PackageCache::new(dir.path().join("cache"));
        cache.net.outage_timeout = Duration::ZERO;
        Self {
            dir,
            package_cache: cache,
            progress_events: Mutex::default(),
        }
    }

    pub(crate) fn with_packages(files: &[(&str, &[u8])]) -> Self {
        let mut bench = Self::new();
        for (name, bytes) in files {
            bench.file(name, bytes);
        }
        bench.package_cache = bench
            .package_cache
            .with_user_packages(bench.dir.path().join("own"));
        bench
    }

    pub(crate) fn file(&self, name: &str, bytes: &[u8]) -> PathBuf {
        let folder = self.dir.path().join("own");
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join(name), bytes).unwrap();
        folder.join(name)
    }

    pub(crate) async fn resolve(
        &self,
        package_request: &PackageRequest,
    ) -> Result<PackageArchive, PackageError> {
        let listener = |progress| self.progress_events.lock().unwrap().push(progress);
        self.package_cache.resolve(package_request, &listener).await
    }

    /// Returns the names in the cache's directory, except lock files and the `stamps` directory of
    /// cached checksums.
    pub(crate) fn kept(&self) -> Vec<String> {
        let entries = std::fs::read_dir(self.dir.path().join("cache"))
            .into_iter()
            .flatten();
        let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names
            .filter(|name| !name.ends_with(".lock") && name != "stamps")
            .collect()
    }
}

/// The test server's response for one path.
#[derive(Clone)]
pub(crate) struct Page {
    pub(crate) body: Vec<u8>,
    pub(crate) tag: &'static str,
    pub(crate) kind: &'static str,
    pub(crate) status: u16,
    /// Closes the connection after this many bytes of each response body.
    pub(crate) cut: Option<usize>,
}

impl Page {
    pub(crate) fn new(body: impl Into<Vec<u8>>) -> Self {
        let kind = "application/gzip";
        Self {
            body: body.into(),
            tag: "\"one\"",
            kind,
            status: 200,
            cut: None,
        }
    }
}

type Pages = Arc<Mutex<Vec<(String, Page)>>>;

/// A server on 127.0.0.1. It ends with the test's process.
pub(crate) struct Server {
    pub(crate) root: String,
    pages: Pages,
    /// The (path, first byte, bytes sent) of each response.
    pub(crate) log: Arc<Mutex<Vec<(String, usize, usize)>>>,
}

impl Server {
    pub(crate) fn start() -> Self {
        Self::start_with_outage(Duration::ZERO)
    }

    /// Starts a server that refuses all connections for `outage` after its first response.
    pub(crate) fn start_with_outage(mut outage: Duration) -> Self {
        // Use a separate loopback address, so that nothing else takes the port during the outage.
        let address = if outage.is_zero() {
            "127.0.0.1:0"
        } else {
            "127.0.0.77:0"
        };
        let mut listener = TcpListener::bind(address).unwrap();
        let root = format!("http://{}", listener.local_addr().unwrap());
        let server = Self {
            root,
            pages: Arc::default(),
            log: Arc::default(),
        };
        let (pages, log) = (server.pages.clone(), server.log.clone());
        std::thread::spawn(move || {
            while let Ok((stream, _)) = listener.accept() {
                let log_entry = respond(stream, &pages);
                log.lock().unwrap().extend(log_entry);

                if !outage.is_zero() {
                    let address = listener.local_addr().unwrap();
                    drop(listener);
                    std::thread::sleep(std::mem::take(&mut outage));
                    listener = TcpListener::bind(address).unwrap();
                }
            }
        });
        server
    }

    pub(crate) fn put(&self, path: &str, page: Page) -> String {
        let mut pages = self.pages.lock().unwrap();
        pages.retain(|(known, _)| known != path);
        pages.push((path.into(), page));
        format!("{}{path}", self.root)
    }
}

fn respond(mut stream: TcpStream, pages: &Pages) -> Option<(String, usize, usize)> {
    let mut head = Vec::new();
    for line in BufReader::new(stream.try_clone().ok()?).lines() {
        let line = line.ok()?;
        if line.is_empty() {
            break;
        }
        head.push(line);
    }
    let path = head.first()?.split_whitespace().nth(1)?.to_owned();
    let header = |name: &str| {
        let line = head
            .iter()
            .find(|line| line.to_lowercase().starts_with(name))?;
        Some(line.split_once(": ")?.1.to_owned())
    };
    let page = pages
        .lock()
        .unwrap()
        .iter()
        .find(|(known, _)| *known == path)?
        .1
        .clone();
    let same = header("if-range").is_none_or(|tag| tag == page.tag);
    let first = header("range").filter(|_| same).and_then(|range| {
        range
            .strip_prefix("bytes=")?
            .strip_suffix('-')?
            .parse::<usize>()
            .ok()
    });
    let total = page.body.len();
    let (status, from) = match first {
        Some(first) if first >= total => (416, total),
        Some(first) => (206, first),
        None => (page.status, 0),
    };
    let rest = &page.body[from..];
    let range = match status {
        206 => format!("Content-Range: bytes {from}-{}/{total}\r\n", total - 1),
        416 => format!("Content-Range: bytes */{total}\r\n"),
        _ => String::new(),
    };
    let length = rest.len();
    let (kind, tag) = (page.kind, page.tag);
    let head = format!(
        "HTTP/1.1 {status} X\r\nContent-Type: {kind}\r\nETag: {tag}\r\n{range}\
         Content-Length: {length}\r\nConnection: close\r\n\r\n"
    );
    let sent = &rest[..page.cut.unwrap_or(length).min(length)];
    stream.write_all(head.as_bytes()).ok()?;
    stream.write_all(sent).ok()?;
    Some((path, from, sent.len()))
}
