//! A service whose package is a folder: its files are packed byte for byte.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

use sdtd_catalog::Catalog;
use sdtd_model::id::CpuArchitecture;
use sdtd_packages::PackageCache;
use sdtd_plan::package_request;

use crate::support::plans::cluster;

const DESCRIPTOR: &str = "title: T\nversions: { '1': {} }\n\
    package: { link: /opt/thing, sources: [{ folder: { path: tree } }] }\n\
    roles: { one: { count: everywhere, run: { command: [/bin/sleep, infinity] } } }\n";
const INVENTORY: &str = "cluster: c\nhosts: { h1: 10.0.0.1 }\nservices: { thing: {} }\n";

type Files = BTreeMap<String, (u32, Vec<u8>)>;

/// Builds the package; returns its hash, and its files with their modes.
async fn build_package(services: &Path, cache: &Path) -> (String, Files) {
    let catalog = Catalog::load(&[services.to_owned()]).unwrap();
    let cluster = cluster(INVENTORY, &catalog);
    let service = &cluster.services["thing"];
    let request = package_request(&catalog, service, CpuArchitecture::X86_64).unwrap();

    let package_cache = PackageCache::new(cache).offline();
    let package = package_cache.resolve(&request, &|_| {}).await.unwrap();
    assert_eq!(
        package_cache.find_cached(&request),
        Some(package.clone()),
        "the package is cached"
    );

    let mut archive = tar::Archive::new(std::fs::File::open(&package.path).unwrap());
    let mut files = Files::new();
    for entry in archive.entries().unwrap() {
        let mut entry = entry.unwrap();
        let path = entry.path().unwrap().display().to_string();
        let mode = entry.header().mode().unwrap();
        let mut bytes = Vec::new();
        entry.read_to_end(&mut bytes).unwrap();
        if entry.header().entry_type().is_file() {
            files.insert(path, (mode, bytes));
        }
    }
    (package.sha256, files)
}

#[tokio::test]
async fn binary_files_are_packed_unchanged() {
    let folder = tempfile::tempdir().unwrap();
    let services = folder.path().join("services");
    let tree = services.join("thing/tree");
    std::fs::create_dir_all(tree.join("bin")).unwrap();
    std::fs::write(services.join("thing/service.yaml"), DESCRIPTOR).unwrap();

    let mut noise: Vec<u8> = (0..=255).cycle().take(5000).collect();
    let long = "a line\n".repeat(300_000).into_bytes();
    let write_file = |name: &str, bytes: &[u8]| std::fs::write(tree.join(name), bytes).unwrap();
    write_file("bin/run", &noise);
    write_file("bin/start", b"#!/bin/sh\n");
    write_file("long", &long);

    let cache = folder.path().join("cache");
    let (first, files) = build_package(&services, &cache).await;
    let expected = [
        ("bin/run".to_owned(), (0o755, noise.clone())),
        ("bin/start".to_owned(), (0o755, b"#!/bin/sh\n".to_vec())),
        ("long".to_owned(), (0o644, long)),
    ];
    assert_eq!(files, Files::from(expected));

    noise.reverse();
    write_file("bin/run", &noise);
    let (second, files) = build_package(&services, &cache).await;
    assert_ne!(first, second, "a changed file changes the hash");
    assert_eq!(files["bin/run"].1, noise);
}
