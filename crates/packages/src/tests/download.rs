//! Tests of archive downloads: complete, interrupted, corrupt and unavailable.

use std::fs;
use std::time::Duration;

use super::super::{ArchiveFormat, PackageProgress, PackageSource, cache_files};
use super::support::{Bench, Page, Server, archive, release, request, sums};

#[tokio::test]
async fn download_is_verified_and_cached() {
    let (server, bench, body) = (Server::start(), Bench::new(), release());
    let url = server.put("/mill_2.13-3.9.1.tgz", Page::new(&body[..]));
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![archive(
        url.clone(),
        Some(sums(&body).sha512.to_uppercase()),
    )];
    assert_eq!(bench.package_cache.find_cached(&wanted), None);
    let got = bench.resolve(&wanted).await.unwrap();
    assert_eq!(
        (got.sha256.clone(), got.size),
        (sums(&body).sha256, body.len() as u64)
    );
    assert_eq!((got.format, got.strip), (ArchiveFormat::TarGz, 1));
    assert_eq!(got.origin, format!("archive {url} (checked)"));
    assert_eq!(fs::read(&got.path).unwrap(), body);
    assert_eq!(bench.package_cache.find_cached(&wanted), Some(got.clone()));
    assert_eq!(bench.resolve(&wanted).await.unwrap(), got);
    assert_eq!(server.log.lock().unwrap().len(), 1);
    let progress_events = bench.progress_events.lock().unwrap();
    let total = Some(body.len() as u64);
    assert_eq!(
        progress_events.last(),
        Some(&PackageProgress::Bytes {
            done: body.len() as u64,
            total
        })
    );
    assert_eq!(bench.kept().len(), 2, "{:?}", bench.kept());
}

#[tokio::test]
async fn interrupted_download_is_resumed() {
    let (server, bench, body) = (Server::start(), Bench::new(), release());
    let mut page = Page::new(&body[..]);
    page.cut = Some(250_000);
    let url = server.put("/k.tgz", page);
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![archive(url, Some(sums(&body).sha512))];
    bench.resolve(&wanted).await.unwrap();
    let log = server.log.lock().unwrap();
    let asked: Vec<_> = log.iter().map(|(_, first, sent)| (*first, *sent)).collect();
    assert_eq!(
        asked,
        [
            (0, 250_000),
            (250_000, 250_000),
            (500_000, body.len() - 500_000)
        ]
    );
}

#[tokio::test]
async fn later_run_resumes_only_the_same_file_version() {
    let (server, bench, body) = (Server::start(), Bench::new(), release());
    let mut wanted = request("mill", "3.9.1");
    let mut page = Page::new(&body[..]);
    page.cut = Some(0);
    let url = server.put("/k.tgz", page.clone());
    wanted.sources = vec![archive(url, Some(sums(&body).sha512))];
    let place = bench
        .package_cache
        .cache_path(&wanted, &wanted.sources[0])
        .unwrap();
    let part = cache_files::with_ending(&place, ".part");
    let error = bench.resolve(&wanted).await.unwrap_err().to_string();
    assert!(
        error.contains("the download stopped after 0 bytes"),
        "{error}"
    );
    assert!(!place.exists() && bench.package_cache.find_cached(&wanted).is_none());
    fs::write(&part, &body[..100_000]).unwrap();
    page.cut = None;
    server.put("/k.tgz", page.clone());
    server.log.lock().unwrap().clear();
    bench.resolve(&wanted).await.unwrap();
    assert_eq!(server.log.lock().unwrap()[0].1, 100_000);

    // If the remote file has changed, the whole file is downloaded again.
    let cache = place.parent().unwrap();
    fs::remove_file(&place).unwrap();
    fs::write(&part, b"old").unwrap();
    let version = format!(r#"{{"url":"{}/k.tgz","mark":"\"zero\""}}"#, server.root);
    fs::write(cache_files::with_ending(&part, ".json"), version).unwrap();
    server.log.lock().unwrap().clear();
    bench.resolve(&wanted).await.unwrap();
    let log: Vec<_> = server.log.lock().unwrap().clone();
    assert_eq!(log, [("/k.tgz".into(), 0, body.len())]);
    assert!(!part.exists() && cache.exists());
}

#[tokio::test]
async fn corrupt_partial_download_is_restarted_once() {
    let (server, bench, body) = (Server::start(), Bench::new(), release());
    let url = server.put("/k.tgz", Page::new(&body[..]));
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![archive(url.clone(), Some(sums(&body).sha512))];
    let place = bench
        .package_cache
        .cache_path(&wanted, &wanted.sources[0])
        .unwrap();
    let part = cache_files::with_ending(&place, ".part");
    fs::create_dir_all(place.parent().unwrap()).unwrap();
    fs::write(&part, vec![0; 1000]).unwrap();
    let version = format!(r#"{{"url":"{url}","mark":"\"one\""}}"#);
    fs::write(cache_files::with_ending(&part, ".json"), version).unwrap();
    bench.resolve(&wanted).await.unwrap();
    let firsts: Vec<_> = server
        .log
        .lock()
        .unwrap()
        .iter()
        .map(|(_, first, _)| *first)
        .collect();
    assert_eq!(firsts, [1000, 0]);
}

#[tokio::test]
async fn corrupt_download_is_rejected_and_not_cached() {
    let (server, bench, body) = (Server::start(), Bench::new(), release());
    let url = server.put("/k.tgz", Page::new(&body[..]));
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![archive(url.clone(), Some("0".repeat(128)))];
    let error = bench.resolve(&wanted).await.unwrap_err().to_string();
    let got = sums(&body).sha512;
    let zeros = "0".repeat(128);
    assert_eq!(
        error,
        format!("{url} has the wrong SHA-512: expected {zeros}, got {got}")
    );
    assert_eq!(bench.kept(), Vec::<String>::new());

    let url = server.put("/half.tgz", Page::new(&body[..body.len() / 2]));
    wanted.sources = vec![archive(url, None)];
    let error = bench.resolve(&wanted).await.unwrap_err().to_string();
    assert!(error.contains("incomplete"), "{error}");
    assert_eq!(bench.kept(), Vec::<String>::new());

    wanted.sources = vec![archive("http://127.0.0.1/x.tgz".into(), Some("12".into()))];
    let error = bench.resolve(&wanted).await.unwrap_err().to_string();
    assert_eq!(error, "not a SHA-512 in hex: 12");
}

#[tokio::test]
async fn published_checksum_is_used_if_none_is_pinned() {
    let (server, bench, body) = (Server::start(), Bench::new(), release());
    let url = server.put("/k.tgz", Page::new(&body[..]));
    let sum = sums(&body).sha512.to_uppercase();
    let (first, rest) = sum.split_at(64);
    let text = format!("k.tgz: {first}\n       {rest}\n");
    let sum_url = server.put("/k.tgz.sha512", Page::new(text));
    let mut wanted = request("mill", "3.9.1");
    let source = |sum_url: &str| PackageSource::Archive {
        url: url.clone(),
        sha512: None,
        sums: Some(sum_url.into()),
        sha256: None,
        strip: 1,
    };
    wanted.sources = vec![source(&sum_url)];
    let origin = bench.resolve(&wanted).await.unwrap().origin;
    assert_eq!(
        origin,
        format!("archive {url} (checked by upstream's own sum file)")
    );
    let other = server.put(
        "/other.sha512",
        Page::new(format!("{}  other.tgz", "0".repeat(128))),
    );
    wanted.sources = vec![source(&other)];
    let error = bench.resolve(&wanted).await.unwrap_err().to_string();
    assert!(
        error.contains("other.sha512 has no checksum for k.tgz"),
        "{error}"
    );
}

#[tokio::test]
async fn download_waits_out_a_server_outage() {
    // The outage outlasts the four attempts that every server gets.
    let server = Server::start_with_outage(Duration::from_secs(2));
    let mut bench = Bench::new();
    bench.package_cache.net.outage_timeout = Duration::from_secs(60);
    let body = release();
    let mut page = Page::new(&body[..]);
    page.cut = Some(400_000);
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![archive(
        server.put("/k.tgz", page),
        Some(sums(&body).sha512),
    )];

    let got = bench.resolve(&wanted).await.unwrap();

    assert_eq!(fs::read(got.path).unwrap(), body);
    assert!(
        bench
            .progress_events
            .lock()
            .unwrap()
            .contains(&PackageProgress::Retrying)
    );
}

#[tokio::test]
async fn server_that_never_delivered_fails_fast() {
    let server = Server::start();
    let mut bench = Bench::new();
    bench.package_cache.net.outage_timeout = Duration::from_secs(3600);
    let mut proxy_error = Page::new("");
    proxy_error.status = 503;
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![
        archive(server.put("/k.tgz", proxy_error), None),
        archive("http://127.0.0.1:1/k.tgz".into(), None),
    ];

    let resolved = tokio::time::timeout(Duration::from_secs(60), bench.resolve(&wanted)).await;

    let error = resolved.unwrap().unwrap_err().to_string();
    assert!(
        error.contains("503") && error.contains("is unreachable"),
        "{error}"
    );
}
