//! Tests of where a package is found, and of the errors if no source has it.

use std::time::Duration;

use super::super::*;
use super::support::{Bench, Page, Server, archive, gzip, release, request, sums, tar};

#[tokio::test]
async fn not_found_error_lists_every_source_tried() {
    let server = Server::start();
    let mut bench = Bench::with_packages(&[("mill-3.9.0.tgz", b"")]);
    bench.package_cache.maven = "no-such-mvn".into();
    bench.package_cache.jdks = Vec::new();
    let mut missing = Page::new("");
    missing.status = 404;
    let mut portal = Page::new("<html>log in");
    portal.kind = "text/html; charset=utf-8";
    let closed = "http://127.0.0.1:1/mill.tgz".to_owned();
    let mut wanted = request("mill", "3.9.1");
    wanted.arch = CpuArchitecture::current().unwrap();
    wanted.sources = vec![
        archive(server.put("/none.tgz", missing), None),
        archive(server.put("/portal.tgz", portal), None),
        archive(closed.clone(), None),
        archive(closed, None),
        PackageSource::Maven {
            lock: format!("a:b:1 {}", "0".repeat(64)),
            into: "lib".into(),
        },
        PackageSource::Jlink {
            modules: vec!["java.base".into()],
        },
    ];
    let error = bench.resolve(&wanted).await.unwrap_err();
    let text = error.to_string();
    let PackageError::NotFound { tried, .. } = error else {
        panic!("{text}")
    };
    let whys: Vec<&str> = tried.iter().map(|tried| tried.why.as_str()).collect();
    assert_eq!(whys.len(), 8);
    let folder = "has no matching .tar, .tgz or .tar.gz file";
    assert_eq!(whys[..2], [folder, "does not have it"]);
    assert_eq!(whys[2], "the server answered 404 Not Found");
    assert_eq!(
        whys[3],
        "the server answered with a web page instead of the file"
    );
    assert!(
        whys[4].starts_with("127.0.0.1:1 is unreachable: "),
        "{}",
        whys[4]
    );
    assert_eq!(whys[5], whys[4]);
    assert_eq!(whys[6], "`no-such-mvn` is not installed here");
    assert_eq!(
        whys[7],
        "this needs a JDK 3.9.1 with jlink, but none is installed here"
    );
    assert!(
        text.starts_with("no package of mill 3.9.1 for x86_64\n  folder "),
        "{text}"
    );
}

#[tokio::test]
async fn server_is_not_retried_after_connect_timeout() {
    // Fill the listen backlog, so that further connection attempts hang.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let far = format!("http://{address}/k.tgz");
    let mut held = Vec::new();
    for _ in 0..600 {
        match std::net::TcpStream::connect_timeout(&address, Duration::from_secs(1)) {
            Ok(stream) => held.push(stream),
            Err(_) => break,
        }
    }
    let bench = Bench::new();
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![archive(far.clone(), None)];
    let first = tokio::time::timeout(Duration::from_secs(60), bench.resolve(&wanted));
    first.await.unwrap().unwrap_err();

    // Drain the backlog, so that another attempt would connect.
    listener.set_nonblocking(true).unwrap();
    while listener.accept().is_ok() {}
    wanted.version = "2".into();
    bench.resolve(&wanted).await.unwrap_err();
    assert!(listener.accept().is_err(), "the server was asked again");
}

#[tokio::test]
async fn offline_mode_sends_no_requests() {
    let (server, mut bench) = (Server::start(), Bench::new());
    bench.package_cache = bench.package_cache.offline();
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![archive(server.put("/k.tgz", Page::new(release())), None)];
    let error = bench.resolve(&wanted).await.unwrap_err().to_string();
    assert!(
        error.ends_with("downloads are turned off for this run"),
        "{error}"
    );
    assert!(server.log.lock().unwrap().is_empty());
}

#[tokio::test]
async fn user_supplied_file_is_used_unchanged() {
    let bench = Bench::new();
    let mut wanted = request("mill", "3.9.1");
    let file = bench.file(
        "my own build.tgz",
        &gzip(&tar(&["mill/libs/a.jar", "mill/NOTICE"])),
    );
    wanted.given = Some(file.clone());
    assert_eq!(bench.package_cache.find_cached(&wanted), None);
    let got = bench.resolve(&wanted).await.unwrap();
    assert_eq!((got.format, got.strip), (ArchiveFormat::TarGz, 1));
    assert_eq!(bench.package_cache.find_cached(&wanted), Some(got.clone()));
    bench.file("my own build.tgz", &tar(&["libs/other.jar"]));
    assert_eq!(
        bench.package_cache.find_cached(&wanted),
        None,
        "the file has changed"
    );
    let changed = bench.resolve(&wanted).await.unwrap();
    assert_eq!((changed.format, changed.strip), (ArchiveFormat::Tar, 0));
    assert_ne!(changed.sha256, got.sha256);

    wanted.given = Some(bench.file("java-aarch64.tgz", b""));
    let error = bench.resolve(&wanted).await.unwrap_err();
    assert!(
        error
            .to_string()
            .ends_with("is for aarch64, but the hosts are x86_64"),
        "{error}"
    );
    wanted.given = Some(bench.dir.path().join("none.tgz"));
    assert!(matches!(
        bench.resolve(&wanted).await.unwrap_err(),
        PackageError::Io { .. }
    ));
}

#[tokio::test]
async fn file_with_upstream_name_must_match_upstream_checksum() {
    let body = release();
    let bench = Bench::with_packages(&[("mill_2.13-3.9.1.tgz", &body)]);
    let mut wanted = request("mill", "3.9.1");
    let url = "http://127.0.0.1:1/x/mill_2.13-3.9.1.tgz";
    wanted.sources = vec![archive(url.into(), Some(sums(&body).sha512))];
    let got = bench.resolve(&wanted).await.unwrap();
    assert_eq!(bench.package_cache.find_cached(&wanted), Some(got.clone()));
    assert!(got.origin.starts_with("file "));
    wanted.sources = vec![archive(url.into(), Some("0".repeat(128)))];
    assert_eq!(bench.package_cache.find_cached(&wanted), None);
    let error = bench.resolve(&wanted).await.unwrap_err();
    assert!(matches!(error, PackageError::Checksum { .. }), "{error}");
    assert!(got.path.exists(), "a user's file is not removed");
}

#[tokio::test]
async fn concurrent_resolves_download_once() {
    let (server, bench, body) = (Server::start(), Bench::new(), release());
    let url = server.put("/k.tgz", Page::new(&body[..]));
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![archive(url, Some(sums(&body).sha512))];
    let other = PackageCache::new(bench.dir.path().join("cache"));
    let quiet = |_| {};
    let (one, two) = tokio::join!(bench.resolve(&wanted), other.resolve(&wanted, &quiet));
    assert_eq!(one.unwrap(), two.unwrap());
    assert_eq!(server.log.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn moved_cache_stays_valid() {
    let (server, bench, body) = (Server::start(), Bench::new(), release());
    let url = server.put("/k.tgz", Page::new(&body[..]));
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![archive(url, Some(sums(&body).sha512))];
    let before = bench.resolve(&wanted).await.unwrap();
    let moved = bench.dir.path().join("elsewhere");
    std::fs::rename(bench.dir.path().join("cache"), &moved).unwrap();
    let after = PackageCache::new(&moved).find_cached(&wanted).unwrap();
    assert_eq!(after.sha256, before.sha256);
    assert!(after.path.starts_with(&moved), "{}", after.path.display());
}

#[tokio::test]
async fn copied_cache_is_rehashed_instead_of_downloaded() {
    let (server, bench, body) = (Server::start(), Bench::new(), release());
    let url = server.put("/k.tgz", Page::new(&body[..]));
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![archive(url, Some(sums(&body).sha512))];
    let before = bench.resolve(&wanted).await.unwrap();
    let copy = bench.dir.path().join("copy");
    std::fs::create_dir(&copy).unwrap();
    for file in std::fs::read_dir(bench.dir.path().join("cache")).unwrap() {
        let file = file.unwrap();
        std::fs::copy(file.path(), copy.join(file.file_name())).unwrap();
    }
    let package = copy.join(before.path.file_name().unwrap());
    let touch = |seconds| {
        let file = std::fs::File::options().append(true).open(&package);
        let time = std::time::UNIX_EPOCH + Duration::from_secs(seconds);
        file.unwrap().set_modified(time).unwrap();
    };
    touch(1_000_000);
    let cache = PackageCache::new(&copy);
    assert_eq!(
        cache.find_cached(&wanted),
        None,
        "no big file is read for it"
    );
    let quiet = |_| {};
    let after = cache.resolve(&wanted, &quiet).await.unwrap();
    assert_eq!((&after.sha256, &after.path), (&before.sha256, &package));
    assert_eq!(cache.find_cached(&wanted), Some(after), "known from now on");
    assert_eq!(server.log.lock().unwrap().len(), 1, "fetched once");

    let mut damaged = std::fs::read(&package).unwrap();
    damaged[1000] ^= 1;
    std::fs::write(&package, damaged).unwrap();
    touch(2_000_000);
    let mended = cache.resolve(&wanted, &quiet).await.unwrap();
    assert_eq!(mended.sha256, before.sha256);
    assert_eq!(server.log.lock().unwrap().len(), 2, "fetched anew");
}
