//! Tests of what precedes a download: its size, and the choice of the site.

use sdtd_model::OperatorSystem;

use super::support::{Bench, Page, Server, archive, release, request, sums};
use crate::download::Mirror;
use crate::{CpuArchitecture, PackageRequest, PackageSource};

/// Serves a release below `/archive/`, and `on_mirror` below `/cdn/`, which mirrors that folder.
fn serve_with_mirror(on_mirror: Page) -> (Server, Bench, PackageRequest) {
    let (server, mut bench, body) = (Server::start(), Bench::new(), release());
    bench.package_cache.net.mirror = Mirror {
        original: format!("{}/archive/", server.root),
        copy: format!("{}/cdn/", server.root),
    };
    server.put("/cdn/mill.tgz", on_mirror);
    let url = server.put("/archive/mill.tgz", Page::new(&body[..]));

    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![archive(url, Some(sums(&body).sha512))];
    (server, bench, wanted)
}

fn missing_page() -> Page {
    Page {
        status: 404,
        ..Page::new("")
    }
}

#[test]
fn apaches_cdn_mirrors_only_its_archive() {
    let mirror = Bench::new().package_cache.net.mirror;
    assert_eq!(
        mirror
            .url_of("https://archive.apache.org/dist/mill/1/mill.tgz")
            .unwrap(),
        "https://dlcdn.apache.org/mill/1/mill.tgz"
    );
    assert_eq!(mirror.url_of("https://example.org/dist/mill.tgz"), None);
}

#[tokio::test]
async fn the_mirror_is_used_if_it_has_the_same_file() {
    for (on_mirror, site) in [
        (Page::new(release()), "/cdn/"),
        (missing_page(), "/archive/"),
        (Page::new("another file"), "/archive/"),
    ] {
        let (_server, bench, wanted) = serve_with_mirror(on_mirror);

        let got = bench.resolve(&wanted).await.unwrap();

        assert!(got.origin.contains(site), "{}", got.origin);
        assert_eq!(got.sha256, sums(&release()).sha256);
    }
}

#[tokio::test]
async fn a_checksum_file_is_sought_on_both_sites() {
    for site in ["cdn", "archive"] {
        let (server, bench, mut wanted) = serve_with_mirror(Page::new(release()));
        let line = format!("{}  mill.tgz\n", sums(&release()).sha512);
        server.put(&format!("/{site}/mill.tgz.sha512"), Page::new(line));
        if let PackageSource::Archive {
            url, sha512, sums, ..
        } = &mut wanted.sources[0]
        {
            (*sha512, *sums) = (None, Some(format!("{url}.sha512")));
        }

        let got = bench.resolve(&wanted).await.unwrap();

        assert!(
            got.origin.contains("upstream's own sum file"),
            "{}",
            got.origin
        );
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_slow_connection_is_tried_again() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}/mill.tgz", silent.local_addr().unwrap());
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![archive(url, Some(sums(&release()).sha512))];

    Bench::new().resolve(&wanted).await.unwrap_err();

    silent.set_nonblocking(true).unwrap();
    assert_eq!(silent.incoming().map_while(Result::ok).count(), 2);
}

#[tokio::test]
async fn the_size_is_known_before_a_download_and_not_asked_after_it() {
    let (_server, mut bench, mut wanted) = serve_with_mirror(missing_page());
    bench.package_cache.maven = "no-such-mvn".into();
    let jars = PackageSource::Maven {
        lock: format!("a:b:1 {}", "0".repeat(64)),
        into: "lib".into(),
    };
    wanted.sources.insert(0, jars);

    let sizes = bench.package_cache.download_sizes(&wanted).await;
    assert_eq!(sizes, [("mill.tgz".to_owned(), release().len() as u64)]);

    bench.resolve(&wanted).await.unwrap();
    assert!(bench.package_cache.download_sizes(&wanted).await.is_empty());
}

#[test]
fn the_jdk_of_a_mac_is_no_runtime_for_hosts() {
    let mut cache = Bench::new().package_cache;
    cache.system = OperatorSystem::MacOs { has_homebrew: true };
    let mut wanted = request("java", "17");
    wanted.arch = CpuArchitecture::current().unwrap();

    let error = cache.find_jdk_for(&wanted).unwrap_err();

    assert!(error.allows_next_source());
    assert!(
        error.to_string().contains("would not run on Linux"),
        "{error}"
    );
}
