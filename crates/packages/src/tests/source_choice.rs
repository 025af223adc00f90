//! Tests of the choice between sources, and of packages assembled from several archives.

use super::super::*;
use super::made::{locked, mvn};
use super::support::{Bench, Page, Server, archive, gzip, release, request, sums, tar};

const WORKING_MAVEN: &str = "mkdir jars; printf x >jars/a-1.jar";

/// Returns a request with a locked source and upstream's archive.
fn jars_or_archive(server: &Server, checksums: &str) -> PackageRequest {
    let url = server.put("/mill.tgz", Page::new(release()));
    let mut wanted = request("mill", "1");
    wanted.sources = vec![
        locked(&[("a:a:1", b"x")]),
        archive(url, None).pinned_by(checksums),
    ];
    wanted
}

fn bench_without_maven() -> Bench {
    let mut bench = Bench::new();
    bench.package_cache.maven = "no-such-mvn".into();
    bench
}

#[tokio::test]
async fn locked_source_is_preferred_once_its_tool_is_installed() {
    let mut bench = bench_without_maven();
    let wanted = jars_or_archive(&Server::start(), "");
    assert!(matches!(
        bench.package_cache.find_obstacle(&wanted),
        Some(PackageObstacle::MissingTool {
            tool: LocalTool::Maven,
            has_other_source: true
        })
    ));
    assert!(
        bench
            .resolve(&wanted)
            .await
            .unwrap()
            .origin
            .starts_with("archive")
    );

    mvn(&mut bench, WORKING_MAVEN);
    assert!(
        bench
            .resolve(&wanted)
            .await
            .unwrap()
            .origin
            .starts_with("maven")
    );
}

#[tokio::test]
async fn package_in_use_overrides_source_order() {
    let sha256 = sums(&release()).sha256;
    for checksums in [String::new(), format!("{sha256}  mill.tgz")] {
        let mut bench = Bench::new();
        mvn(&mut bench, WORKING_MAVEN);
        let mut wanted = jars_or_archive(&Server::start(), &checksums);
        let jars = bench.resolve(&wanted).await.unwrap();

        wanted.in_use = vec![sha256[..12].to_owned()];
        let same = bench.resolve(&wanted).await.unwrap();
        assert_eq!(same.sha256, sha256);
        assert_eq!(bench.package_cache.find_cached(&wanted), Some(same));

        // No source provides the package with this checksum.
        wanted.in_use = vec!["0".repeat(12)];
        assert_eq!(bench.resolve(&wanted).await.unwrap(), jars);
    }
}

#[tokio::test]
async fn pinned_checksum_overrides_published_checksum() {
    let server = Server::start();
    let published = format!("{}  mill.tgz", sums(&release()).sha512);
    let source = PackageSource::Archive {
        url: server.put("/mill.tgz", Page::new(release())),
        sha512: None,
        sums: Some(server.put("/mill.tgz.sha512", Page::new(published))),
        sha256: None,
        strip: 1,
    };
    let mut wanted = request("mill", "1");

    for digits in [64, 128] {
        let checksums = format!("# from: here\n{}  mill.tgz\n", "0".repeat(digits));
        wanted.sources = vec![source.clone().pinned_by(&checksums)];
        let error = Bench::new().resolve(&wanted).await.unwrap_err();
        assert!(matches!(error, PackageError::Checksum { .. }), "{error}");
    }

    wanted.sources = vec![source.pinned_by(&format!("{}  other.tgz", "0".repeat(64)))];
    Bench::new().resolve(&wanted).await.unwrap();
}

fn main_archive() -> Vec<u8> {
    gzip(&tar(&["./mill-1/lib/a.jar", "./mill-1/bin/mill"]))
}

/// Returns a request for the whole of `mill-1-bin.tgz`, and these files of `tool.tgz`.
fn two_parts(server: &Server, take: &str) -> PackageRequest {
    let tool = tar(&["tool/jars/b.jar", "tool/jars/more/c.jar", "tool/NOTICE"]);
    let parts = vec![
        ArchivePart {
            archive: archive(
                server.put("/mill-1-bin.tgz", Page::new(main_archive())),
                None,
            ),
            take: Vec::new(),
            into: String::new(),
        },
        ArchivePart {
            archive: archive(server.put("/tool.tgz", Page::new(gzip(&tool))), None),
            take: vec![take.to_owned()],
            into: "lib".into(),
        },
    ];
    let lacks = [("queue".to_owned(), "the connector".to_owned())].into();
    let mut wanted = request("mill", "1");
    wanted.sources = vec![PackageSource::Parts { parts, lacks }];
    wanted
}

#[tokio::test]
async fn package_from_several_archives_is_reproducible() {
    let wanted = two_parts(&Server::start(), "jars/*.jar");
    let bench = Bench::new();
    let got = bench.resolve(&wanted).await.unwrap();
    let files = file_checksums(&got).unwrap();
    let names: Vec<_> = files.keys().map(String::as_str).collect();
    assert_eq!(names, ["bin/mill", "lib/a.jar", "lib/b.jar"]);

    // The user's copy of the main archive replaces its download; the other parts are still added.
    let server = Server::start();
    let wanted = two_parts(&server, "jars/*.jar");
    server.put("/mill-1-bin.tgz", Page::new("damaged"));
    let other = Bench::with_packages(&[("mill-1-bin.tgz", &main_archive())]);
    assert_eq!(other.resolve(&wanted).await.unwrap().sha256, got.sha256);
}

#[tokio::test]
async fn archive_without_matching_files_is_rejected() {
    let wanted = two_parts(&Server::start(), "lib/*.jar");
    let error = Bench::new().resolve(&wanted).await.unwrap_err().to_string();
    assert!(
        error.ends_with("tool.tgz has no file `lib/*.jar`"),
        "{error}"
    );
}
