//! Tests of locally built packages: jars assembled by Maven, and a runtime linked from the JDK.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use super::super::jar_lock_file::JarLockFile;
use super::super::*;
use super::support::{Bench, request, sums};

/// Installs a fake `mvn` that runs the shell code `script`.
pub(super) fn mvn(bench: &mut Bench, script: &str) {
    let path = bench.file("mvn", format!("#!/bin/sh\n{script}").as_bytes());
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    bench.package_cache.maven = path;
}

pub(super) fn locked(jars: &[(&str, &[u8])]) -> PackageSource {
    let lines = jars
        .iter()
        .map(|(name, body)| format!("{name} {}\n", sums(body).sha256));
    PackageSource::Maven {
        lock: lines.collect(),
        into: "libs".into(),
    }
}

#[tokio::test]
async fn jars_are_verified_and_packed_reproducibly() {
    let script = "mkdir jars; for jar in $(sed -n 's/.*<destFileName>\\(.*\\)<.dest.*/\\1/p' pom.xml)\n\
        do printf x >jars/$jar; echo \"[INFO] Copying $jar to jars/$jar\"; done\n";
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![locked(&[("b:b:1", b"x"), ("a:a:1:linux", b"x")])];
    let mut hashes = Vec::new();
    for _ in 0..2 {
        let mut bench = Bench::new();
        mvn(&mut bench, script);
        let got = bench.resolve(&wanted).await.unwrap();
        assert_eq!((got.format, got.strip), (ArchiveFormat::Tar, 0));
        assert_eq!(got.origin, "maven (2 jars, locked)");
        assert_eq!(bench.package_cache.find_cached(&wanted), Some(got.clone()));
        let progress_events = bench.progress_events.lock().unwrap();
        assert_eq!(
            progress_events.last(),
            Some(&PackageProgress::Jars { done: 2, total: 2 })
        );
        assert_eq!(bench.kept().len(), 2);
        hashes.push(got.sha256);
    }
    assert_eq!(hashes[0], hashes[1]);

    let mut bench = Bench::new();
    mvn(&mut bench, script);
    wanted.sources = vec![locked(&[("b:b:1", b"x"), ("a:a:1", b"y")])];
    let error = bench.resolve(&wanted).await.unwrap_err().to_string();
    assert!(
        error.starts_with("a:a:1 from the Maven repository has the wrong SHA-256"),
        "{error}"
    );
    assert_eq!(bench.kept(), Vec::<String>::new());
}

#[tokio::test]
async fn maven_runs_offline_after_unreachable_repository() {
    let mut bench = Bench::new();
    mvn(
        &mut bench,
        "echo \"$@\" >>\"$(dirname \"$0\")/calls\"\n\
         echo '[ERROR] Failed to execute goal x:copy (default-cli) on project package: \
         Could not transfer artifact a:a:jar:1: Connect to 10.0.0.1 failed -> [Help 1]'\nexit 1\n",
    );
    let mut wanted = request("mill", "3.9.1");
    for name in ["a:a:1", "b:b:1"] {
        wanted.sources = vec![locked(&[(name, b"x")])];
        let error = bench.resolve(&wanted).await.unwrap_err().to_string();
        let why = "mvn: Could not transfer artifact a:a:jar:1: Connect to 10.0.0.1 failed";
        assert!(error.ends_with(why), "{error}");
    }
    let calls = fs::read_to_string(bench.dir.path().join("own/calls")).unwrap();
    let calls: Vec<bool> = calls.lines().map(|line| line.ends_with(" -o")).collect();
    assert_eq!(calls, [false, true]);
}

#[tokio::test]
async fn maven_is_run_again_after_it_has_lost_the_network() {
    let mut bench = Bench::new();
    mvn(
        &mut bench,
        r#"calls=$(dirname "$0")/calls; echo "$@" >>"$calls"
        case $(wc -l <"$calls") in
            *1) echo '[INFO] Downloaded from central: b-1.jar' ;;
            *3) mkdir jars; printf x >jars/a-1.jar; exit 0 ;;
        esac
        echo '[ERROR] Could not transfer artifact a:a:jar:1: Connect to 10.0.0.1 failed'; exit 1"#,
    );
    let mut wanted = request("mill", "3.9.1");
    wanted.sources = vec![locked(&[("a:a:1", b"x")])];

    bench.resolve(&wanted).await.unwrap();

    let calls = fs::read_to_string(bench.dir.path().join("own/calls")).unwrap();
    assert_eq!(calls.matches(" -U").count(), 3, "{calls}");
}

/// Needs the repository of the user's Maven settings, as the quick start does.
#[tokio::test]
async fn real_jars_are_assembled() {
    sdtd_testkit::require_programs(&["mvn"]);
    let lock = locks().into_iter().find_map(|(_, text)| {
        let line = text
            .lines()
            .find(|line| line.starts_with("org.slf4j:slf4j-api:"))?;
        Some(line.to_owned())
    });
    let lock = lock.unwrap();
    let mut wanted = request("slf4j", "1.7.36");
    wanted.sources = vec![PackageSource::Maven {
        lock,
        into: "libs".into(),
    }];
    let mut hashes = Vec::new();
    for _ in 0..2 {
        hashes.push(Bench::new().resolve(&wanted).await.unwrap().sha256);
    }
    assert_eq!(hashes[0], hashes[1]);
}

#[tokio::test]
async fn own_binary_is_rejected_for_another_architecture() {
    let mut wanted = request("mill", "1");
    (wanted.arch, wanted.sources) = (CpuArchitecture::Armhf, vec![PackageSource::OwnProgram]);
    let error = Bench::new().resolve(&wanted).await.unwrap_err();
    assert_eq!(
        error.code(),
        sdtd_model::error_code::ErrorCode::WrongArchitecture
    );
    assert!(error.help().unwrap().contains("`scripts/release armhf`"));
}

/// Returns the major version of the JDK in the `PATH`: 17 on Debian 12, 21 on Debian 13.
fn installed_java_version() -> String {
    sdtd_testkit::require_programs(&["jlink"]);
    let jlink = std::process::Command::new("jlink")
        .arg("--version")
        .output();
    let version = String::from_utf8(jlink.unwrap().stdout).unwrap();
    version.trim().split(['.', '-']).next().unwrap().to_owned()
}

#[tokio::test]
#[ignore = "slow"]
async fn a_runtime_of_the_local_jdk_is_linked() {
    let bench = Bench::new();
    let mut wanted = request("java", &installed_java_version());
    wanted.arch = CpuArchitecture::current().unwrap();
    wanted.sources = vec![PackageSource::Jlink {
        modules: vec!["java.base".into()],
    }];
    let got = bench.resolve(&wanted).await.unwrap();
    assert_eq!((got.format, got.strip), (ArchiveFormat::TarGz, 0));
    assert_eq!(bench.package_cache.find_cached(&wanted), Some(got.clone()));
    let again = Bench::new().resolve(&wanted).await.unwrap();
    assert_eq!(again.sha256, got.sha256);
    wanted.arch = CpuArchitecture::Armhf;
    let error = bench.resolve(&wanted).await.unwrap_err().to_string();
    assert_eq!(
        error,
        format!(
            "a runtime of the local JDK is for {}, but the hosts are armhf",
            CpuArchitecture::current().unwrap()
        )
    );
}

#[test]
fn all_catalog_lock_files_parse() {
    let locks = locks();
    assert!(locks.len() >= 4);
    for (path, text) in locks {
        JarLockFile::parse(&text).unwrap();
        assert!(
            path.with_extension("roots").exists(),
            "{} has no roots",
            path.display()
        );
    }
}

/// The catalog's lock files of jars, without those of wheels.
fn locks() -> Vec<(PathBuf, String)> {
    let mut all = Vec::new();
    for service in fs::read_dir("../../templates").unwrap() {
        let folder = service.unwrap().path().join("packages");
        for file in fs::read_dir(folder).into_iter().flatten() {
            let path = file.unwrap().path();
            if path.extension() == Some("lock".as_ref()) {
                let text = fs::read_to_string(&path).unwrap();
                if !text.contains("--hash=") {
                    all.push((path, text));
                }
            }
        }
    }
    all
}
