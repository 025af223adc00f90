//! "Getting started" on real hosts: from the files of a release, and with three boards.

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;

use crate::support::cli::{Cli, path_str, run_with_timeout};
use crate::support::file_server::serve_files_at;
use crate::support::golden::project_path;
use crate::support::harness::skip_unless_installed;
use crate::support::lab::{Lab, OPERATOR_ADDRESS, known_hosts, ssh_config};
use crate::support::pages::{blocks, walk_through};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The host on which the user works.
const OPERATOR_HOST: &str = "pi6";

pub fn raspberry_pi_guide_output_matches_the_docs(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::on_laptop();
    let page = read_page("raspberry-pi.md");

    // This `ssh` stands in for the user's key and known hosts.
    std::fs::create_dir(cli.path("bin")).unwrap();
    let ssh = format!(
        "#!/bin/sh\nexec /usr/bin/ssh -i {} -o UserKnownHostsFile={} \"$@\"\n",
        ssh_config().with_file_name("key").display(),
        known_hosts().display()
    );
    let ssh = cli.write("bin/ssh", &ssh);
    std::fs::set_permissions(ssh, std::fs::Permissions::from_mode(0o755)).unwrap();
    let prelude = "```sh\nPATH=$PWD/bin:$PATH\nsdtd() { command sdtd \"$@\" --yes; }\n```\n";

    let (before, after) = page.split_once("Pull the plug of `pi3`").unwrap();
    walk_through(&cli, &format!("{prelude}{before}"), 900);
    lab.run(&["kill", "pi3"]);
    std::thread::sleep(std::time::Duration::from_secs(30));
    walk_through(&cli, &format!("{prelude}{after}"), 300);
}

/// The user's machine has no compiler, no Maven, no Java and no internet access.
pub fn a_bare_host_installs_the_release_and_operates_a_cluster(lab: &mut Lab) {
    skip_unless_installed("qemu-aarch64-static");
    let release = build_release();
    lab.recreate_hosts(&["--nodes", "6"]);
    lab.mark_changed();
    lab.on(OPERATOR_HOST, "! command -v cc java mvn");

    let cli = Cli::on_laptop();
    let url = serve_files_at(OPERATOR_ADDRESS, release.clone());
    let bundle = format!(
        "sh {}/install.sh --from {url} --prefix \"$PWD\"
        bin/sdtd init --example minimal
        bin/sdtd bundle minimal/inventory.yaml --arch x86_64 --out packages.tar
        cp {} key",
        path_str(&release),
        path_str(&ssh_config().with_file_name("key"))
    );
    run_with_timeout(&mut cli.shell(&bundle), 900).assert_success();
    let site = serve_files_at(OPERATOR_ADDRESS, cli.path(""));

    // The lab's hosts have neither curl nor wget.
    let package = format!("sdtd_{VERSION}_amd64.deb");
    let files = format!(
        "{url}/install.sh {url}/SHA256SUMS {url}/sdtd-{VERSION}-x86_64.tar.gz {url}/{package} {site}/packages.tar {site}/key"
    );
    let download = "/usr/lib/apt/apt-helper download-file $file \"$PWD/${file##*/}\"";
    run_as_user(&format!("for file in {files}; do {download}; done"));
    run_as_user("mkdir -p .ssh; install -m 600 key .ssh/id_ed25519");

    let install = blocks(&read_page("install.md"));
    let installed = run_as_user(&install[1].commands);
    let (_, path_line) = installed.split_once("Add it: ").unwrap();
    run_as_user(&format!("echo '{path_line}' >>.profile"));
    assert_eq!(
        run_as_user(&install[2].commands),
        format!("sdtd {VERSION}\n")
    );

    let output = run_as_user(
        r"sdtd init --example minimal
        cd minimal
        sdtd deploy --packages ../packages.tar --accept-new --yes
        sdtd status
        sdtd scale --brokers 5 --yes
        sdtd drill run kill-leader --yes",
    );
    assert!(output.contains("1 passed, 0 failed"), "{output}");

    let from_package = format!(
        "rm .local/bin/sdtd; sudo dpkg -i {package}; cd minimal; sdtd status
        zgrep -q throttle /usr/share/man/man1/sdtd-scale.1.gz; sudo dpkg -r sdtd; cat inventory.yaml >/tmp/inventory.yaml"
    );
    run_as_user(&from_package);

    let inventory = lab.on(OPERATOR_HOST, "cat /tmp/inventory.yaml");
    let ssh = format!("ssh: {{ config: {}, ", ssh_config().display());
    cli.write_inventory(&inventory.replace("ssh: { ", &ssh));
    let emulated = format!(
        "tar -xzf {}/sdtd-{VERSION}-aarch64.tar.gz; qemu-aarch64-static sdtd-*-aarch64/bin/sdtd status",
        path_str(&release)
    );
    run_with_timeout(&mut cli.shell(&emulated), 300)
        .assert_success()
        .assert_contains(&["all is well, with 6 instances"]);
}

fn read_page(name: &str) -> String {
    std::fs::read_to_string(project_path("docs/getting-started").join(name)).unwrap()
}

/// Returns the folder of a release: `$SDTD_RELEASE`, or else a new build.
fn build_release() -> PathBuf {
    if let Some(folder) = std::env::var_os("SDTD_RELEASE") {
        return folder.into();
    }
    let mut build = Command::new(project_path("scripts/release"));
    run_with_timeout(build.args(["x86_64", "aarch64"]), 7200).assert_success();
    project_path("target/dist")
}

/// Runs a script in a login shell of the user `pi` on the user's machine, and returns its output.
#[track_caller]
fn run_as_user(script: &str) -> String {
    let mut ssh = Command::new("ssh");
    ssh.arg("-F").arg(ssh_config());
    ssh.args([
        OPERATOR_HOST,
        "bash",
        "-lec",
        &sdtd_model::format::shell::quote(script),
    ]);
    run_with_timeout(&mut ssh, 900).assert_success().stdout
}
