//! Offline upload of distribution packages: the operator's machine downloads them for a host
//! without internet access.
//!
//! Most tests use a fake apt-get that logs its arguments, on both sides. One test uses the real
//! apt-get in a Debian 12 chroot without a network; it needs root and debootstrap.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use sdtd_host::{HostStatePaths, steps_script};
use sdtd_packages::{AptSystem, DESCRIBE_HOST_SCRIPT, PackageCache};
use sdtd_plan_model::Step;

use crate::cli::bundle::{CANDLE_DESCRIPTOR, Machine};
use crate::support::cli::{path_str, run_with_timeout};

/// A fake apt-get. Calls with `Dir::State=` are the operator's; the others are the host's.
const FAKE_APT_GET: &str = r#"#!/bin/sh
echo "$*" >>BIN/../asked
case "$*" in
  *Dir::State=*--print-uris*) LISTS
    echo "'http://127.0.0.1/candle_1_all.deb' candle_1_all.deb 4 SHA256:0" ;;
  *Dir::State=*--download-only*) MIRROR
    for word; do case $word in Dir::Cache::archives=*) echo deb >"${word#*=}/candle_1_all.deb" ;; esac; done ;;
  *Dir::State=*update*) ;;
  *install*/candle_1_all.deb*) INSTALL
    mkdir -p BIN/../candle && echo 'exec sleep 900' >BIN/../candle/flame.sh ;;
  *) echo "E: Unable to fetch some archives" >&2; exit 100 ;;
esac
"#;

/// Fakes of `dpkg` and `id`, as root sees them on a Debian host.
const FAKE_DPKG: &str = "#!/bin/sh\necho amd64\n";
const FAKE_ID_COMMAND: &str =
    "#!/bin/sh\n[ \"$*\" = -u ] && echo 0 && exit\nexec /usr/bin/id \"$@\"\n";

/// Creates a machine whose service is a distribution package. The shell commands `lists`,
/// `mirror` and `install` run before the operator's search, its download, and the host's
/// installation.
fn machine_with_fake_apt(lists: &str, mirror: &str, install: &str) -> Machine {
    let machine = Machine::new();
    let bin = machine.path("bin");
    let apt = FAKE_APT_GET
        .replace("MIRROR", mirror)
        .replace("INSTALL", install);
    let apt = apt.replace("LISTS", lists).replace("BIN", path_str(&bin));
    for (name, body) in [
        ("apt-get", apt.as_str()),
        ("dpkg", FAKE_DPKG),
        ("id", FAKE_ID_COMMAND),
    ] {
        machine.write(&format!("bin/{name}"), body.as_bytes());
        let mode = fs::Permissions::from_mode(0o755);
        fs::set_permissions(bin.join(name), mode).unwrap();
    }

    let home = machine.path("candle");
    let source = format!(
        "distribution: {{ packages: [candle], home: {} }}",
        home.display()
    );
    let archive = "archive: { url: \"http://127.0.0.1:1/candle-{{ version }}.tar\" }";
    let service = CANDLE_DESCRIPTOR.replace(archive, &source);
    machine.write("odd/candle/service.yaml", service.as_bytes());
    machine
}

#[test]
fn a_package_that_the_host_cannot_download_is_uploaded() {
    let machine = machine_with_fake_apt("", "", "");
    machine
        .sdtd(&["deploy", "--yes"])
        .assert_success()
        .assert_contains(&["apt-get (1 packages)", "deployed and verified"]);

    let calls = fs::read_to_string(machine.path("asked")).unwrap();
    let host_calls: Vec<&str> = calls
        .lines()
        // Neither the operator nor the host's check uses the host's own lists.
        .filter(|line| !line.contains("Dir::State"))
        .collect();
    // The host tries on its own, updates its lists and tries again. Then it installs the uploaded
    // file.
    let suffixes = [
        "--download-only candle",
        " update",
        "--download-only candle",
        "/candle_1_all.deb",
    ];
    assert_eq!(host_calls.len(), suffixes.len(), "{host_calls:?}");
    let all = host_calls
        .iter()
        .zip(suffixes)
        .all(|(line, end)| line.ends_with(end));
    assert!(all, "{host_calls:?}");
    machine.sdtd(&["plan", "--check"]).assert_success();
}

#[test]
fn a_package_that_no_mirror_has_is_refused_before_any_change() {
    let unknown = "echo 'E: Unable to locate package candle' >&2; exit 100";
    let machine = machine_with_fake_apt(unknown, "", "");
    for command in ["check", "plan", "deploy"] {
        machine
            .sdtd(&[command, "--yes"])
            .assert_code(1)
            .assert_contains(&["Unable to locate package candle", "SDTD-PACKAGE-01"]);
    }

    let calls = fs::read_to_string(machine.path("asked")).unwrap();
    assert!(
        calls.lines().all(|call| call.contains("Dir::State")),
        "{calls}"
    );
}

#[test]
fn both_errors_are_reported_if_the_mirror_fails_after_the_check() {
    machine_with_fake_apt("", "echo 'E: Failed to fetch candle' >&2; exit 100", "")
        .sdtd(&["deploy", "--yes"])
        .assert_code(1)
        .assert_contains(&[
            "distribution package candle failed: E: Unable to fetch some archives",
            "this machine can't get it either: Failed to fetch candle",
            "`sdtd check`",
        ]);
}

#[test]
fn a_failed_installation_fails_the_deploy() {
    // apt-get fails with 100, which in a step script means that there was nothing to do.
    machine_with_fake_apt("", "", "echo 'E: dpkg was interrupted' >&2; exit 100")
        .sdtd(&["deploy", "--yes"])
        .assert_code(1)
        .assert_contains(&["distribution package candle failed: E: dpkg was interrupted"]);
}

/// Returns the address from which this machine gets Debian's packages.
fn find_debian_mirror() -> String {
    let mut list = Command::new("apt-get");
    list.args(["indextargets", "--format", "$(REPO_URI)", "Label: Debian"]);
    let mirrors = run_with_timeout(&mut list, 60).assert_success().stdout;
    mirrors.lines().next().unwrap().to_owned()
}

/// A Debian chroot without a network.
struct Chroot(PathBuf);

impl Chroot {
    fn new(folder: &Path, mirror: &str) -> Self {
        let root = folder.join("jail");
        let mut make = Command::new("debootstrap");
        make.args(["--variant=minbase", "bookworm", path_str(&root), mirror]);
        run_with_timeout(&mut make, 500).assert_success();
        Self(root)
    }

    fn run_script(&self, script: &str) -> String {
        fs::write(self.0.join("script"), script).unwrap();
        // Java's package needs /proc. The mount disappears with the process.
        let inside = format!(
            "mount --bind /proc '{0}/proc' && exec chroot '{0}' sh /script",
            self.0.display()
        );
        let mut command = Command::new("unshare");
        command
            .args(["--net", "--mount", "sh", "-c", &inside])
            // `$TMPDIR` does not exist in the chroot, and maintainer scripts call `mktemp`.
            .env_remove("TMPDIR")
            .stdin(Stdio::null());
        run_with_timeout(&mut command, 500).assert_success().stdout
    }

    /// Runs a step, and returns its output.
    fn run_step(&self, step: Step) -> String {
        let state_paths = HostStatePaths {
            state: "/var/lib/sdtd/c".to_owned(),
            incoming: "/opt/sdtd/incoming".to_owned(),
            pidfiles: false,
        };
        self.run_script(&steps_script(&state_paths, 1, &[step]))
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "needs root, to run debootstrap"]
    fn a_debian_without_a_network_gets_its_package() {
        let mirror = find_debian_mirror();
        let folder = tempfile::tempdir().unwrap();
        let chroot = Chroot::new(folder.path(), &mirror);
        let package = "openjdk-17-jre-headless".to_owned();
        let step = |uploaded| Step::Distribution {
            package: package.clone(),
            uploaded,
            quiet: Vec::new(),
        };
        assert_eq!(chroot.run_step(step(None)), "@sdtd 1 bring\n");

        let description = chroot.run_script(DESCRIBE_HOST_SCRIPT);
        let fetch = |description: &str| {
            let lines: Vec<String> = description.lines().map(str::to_owned).collect();
            let system = AptSystem::parse(&lines).unwrap();
            let cache = PackageCache::new(folder.path().join("cache"));
            let runtime = tokio::runtime::Runtime::new().unwrap();
            let fetched = runtime.block_on(cache.fetch_apt_package(&package, &system, &|_| {}));
            fetched.unwrap()
        };
        // For a release other than this machine's, the host's own sources and keys are used.
        fetch(&description.replacen("debian bookworm", "other release", 1));
        let fetched = fetch(&description);

        let incoming = chroot.0.join("opt/sdtd/incoming");
        fs::create_dir_all(&incoming).unwrap();
        let upload = incoming.join(format!("{}.part", fetched.sha256));
        fs::write(&upload, "half").unwrap();
        assert_eq!(
            chroot.run_step(step(Some(fetched.sha256.clone()))),
            "@sdtd 1 resend\n"
        );

        fs::copy(&fetched.path, &upload).unwrap();
        assert_eq!(
            chroot.run_step(step(Some(fetched.sha256))),
            "@sdtd 1 changed\n"
        );
        let java = chroot.run_script(
            "/usr/lib/jvm/java-17-openjdk-$(dpkg --print-architecture)/bin/java -version 2>&1",
        );
        assert!(java.contains("17."), "{java}");
        assert_eq!(
            chroot.run_script("ls -A /opt/sdtd/incoming; dpkg --audit"),
            ""
        );
    }
}
