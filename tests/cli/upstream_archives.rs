//! Packages given as upstream archives: the host gets what the archive contains, but for sdtd's
//! tools and links.

use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use tar::{Builder, EntryType, Header};

use super::bundle::{INVENTORY, Machine};
use crate::support::cli::run_with_timeout;

/// Builds a tar file in upstream's layout below the folder `top`. `mode` masks all permissions.
fn build_release(top: &str, mode: u32) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new());
    let mut add = |name: &str, kind: EntryType, mode: u32, text: &str| {
        let mut header = Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(mode);
        let name = format!("{top}{name}");
        if kind == EntryType::Symlink {
            header.set_size(0);
            builder.append_link(&mut header, name, text)
        } else {
            header.set_size(text.len() as u64);
            builder.append_data(&mut header, name, text.as_bytes())
        }
        .unwrap();
    };

    let (folder, file, link) = (EntryType::Directory, EntryType::Regular, EntryType::Symlink);
    let (executable, plain) = (mode & 0o755, mode & 0o644);
    if !top.is_empty() {
        add("", folder, executable, "");
    }
    add("LICENSE", file, plain, "as it is\n");
    add("bin/", folder, executable, "");
    add("bin/candle", file, executable, "#!/bin/sh\necho upstream\n");
    add("bin/windows/candle.bat", file, plain, "@rem\r\n");
    add("config/server.properties", file, plain, "wax=1\n");
    add("flame.sh", file, plain, "exec sleep 900\n");
    add("libs/candle_2.13-1.jar", file, plain, "PK");
    add("libs/candle.jar", link, 0o777, "candle_2.13-1.jar");
    // Longer than the 100 bytes that a plain tar header has for a name.
    let long = format!("libs/{}.jar", "a-jar-with-a-long-name-".repeat(6));
    add(&long, file, plain, "PK");
    add(
        "site-docs/candle_2.13-1-site-docs.tgz",
        file,
        plain,
        "\u{1f}",
    );
    builder.into_inner().unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut out = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    out.write_all(bytes).unwrap();
    out.finish().unwrap()
}

/// Repacks the unpacked release with `tar`, as users do; entry names then begin with `path`.
fn repack_release(path: &str, mode: u32) -> Vec<u8> {
    let folder = tempfile::tempdir().unwrap();
    let bytes = build_release("candle/", mode);
    let mut archive = tar::Archive::new(&bytes[..]);
    archive.set_preserve_permissions(true);
    archive.unpack(folder.path()).unwrap();

    let mut tar = Command::new("tar");
    tar.args(["-cf", "x.tar", path]).current_dir(folder.path());
    run_with_timeout(&mut tar, 120).assert_success();
    std::fs::read(folder.path().join("x.tar")).unwrap()
}

/// Returns the inventory with `package:` set to this file.
fn inventory_with_package(file: &str) -> String {
    INVENTORY.replace("{ on: [n1] }", &format!("{{ on: [n1], package: {file} }}"))
}

fn assert_matches_upstream(link: &Path) {
    let read = |name: &str| std::fs::read_to_string(link.join(name)).expect(name);
    assert_eq!(read("LICENSE"), "as it is\n");
    assert!(read("bin/candle").contains("echo made here"));
    let config = std::fs::read_link(link.join("config/server.properties")).unwrap();
    assert!(
        config.ends_with("etc/candle/server.properties"),
        "{config:?}"
    );
    assert_eq!(read("libs/candle.jar"), "PK");
    let jar = std::fs::read_link(link.join("libs/candle.jar")).unwrap();
    assert_eq!(jar, Path::new("candle_2.13-1.jar"));

    let mode = |name: &str| {
        let data = std::fs::metadata(link.join(name)).expect(name);
        data.permissions().mode() & 0o777
    };
    assert_eq!(mode("bin/candle") & 0o555, 0o555);
    assert_eq!(mode("libs") & 0o555, 0o555);
    assert_eq!(mode("LICENSE") & 0o444, 0o444);
    assert_eq!(std::fs::read_dir(link.join("libs")).unwrap().count(), 3);
}

#[test]
fn an_upstream_archive_is_installed_with_sdtds_tools_and_links() {
    let plain = build_release("candle_2.13-1/", 0o777);
    let files = [
        ("candle_2.13-1.tgz", gzip(&plain)),
        ("candle_2.13-1.tar", plain),
        ("my own.tar.gz", gzip(&repack_release("./candle", 0o777))),
        ("flat.tar", build_release("", 0o755)),
        ("kept-to-myself.tgz", gzip(&repack_release("candle", 0o700))),
    ];
    std::thread::scope(|scope| {
        for (file, bytes) in &files {
            scope.spawn(|| assert_installs(file, bytes));
        }
    });
}

fn assert_installs(file: &str, bytes: &[u8]) {
    let machine = Machine::new();
    machine.write(file, bytes);
    machine.write(
        "inventory.yaml",
        inventory_with_package(&format!("'{file}'")).as_bytes(),
    );
    machine
        .sdtd(&["deploy", "--yes"])
        .assert_success()
        .assert_contains(&["deployed and verified"]);
    assert_matches_upstream(&machine.path("home/local/lit/n1/opt/candle"));

    // `status` does not read the file, and must still know which package runs.
    let status = machine.sdtd(&["status"]);
    assert!(!status.combined().contains("not deployed"), "{status}");
}

#[test]
fn an_upstream_archive_is_found_in_a_folder_by_its_name() {
    let machine = Machine::new();
    machine.write(
        "own/candle_2.13-1.tgz",
        &gzip(&build_release("candle_2.13-1/", 0o755)),
    );
    machine.write("own/candle_2.13-1-site-docs.tgz", b"not this one");
    machine.write("own/candle_2.13-1.zip", b"nor this one");
    machine
        .sdtd(&["deploy", "--yes", "--packages", "own"])
        .assert_success()
        .assert_contains(&["candle_2.13-1.tgz", "deployed and verified"]);
    assert_matches_upstream(&machine.path("home/local/lit/n1/opt/candle"));
}

#[test]
fn an_invalid_archive_is_refused() {
    let machine = Machine::new();
    let archive_bytes = gzip(&build_release("candle-1/", 0o755));
    for (file, bytes, reason) in [
        (
            "candle.zip",
            &b"PK\x03\x04zip"[..],
            "is a zip file; use a .tar or .tar.gz file",
        ),
        (
            "candle.tgz",
            &archive_bytes[..archive_bytes.len() / 2],
            "is damaged or incomplete",
        ),
        (
            "candle.tgz",
            &archive_bytes[..archive_bytes.len() - 4],
            "is damaged or incomplete",
        ),
        ("candle.tgz", b"<html>log in", "is not an archive"),
        ("candle.tgz", b"", "is empty"),
    ] {
        machine.write(file, bytes);
        machine.write("inventory.yaml", inventory_with_package(file).as_bytes());
        let output = machine.sdtd(&["deploy", "--yes"]).assert_code(1);
        output.assert_contains(&[file, reason]);
    }

    machine.write(
        "inventory.yaml",
        inventory_with_package("missing.tgz").as_bytes(),
    );
    let output = machine.sdtd(&["deploy", "--yes"]).assert_code(1);
    output.assert_contains(&["missing.tgz: No such file"]);
    assert!(!machine.path("home/local/lit/n1/opt").exists());
}
