//! `scripts/install.sh`, with archives whose program only names its architecture.

use crate::support::cli::{Cli, CommandOutput, run_with_timeout};
use crate::support::golden::project_path;

const FAKE_RELEASE_SCRIPT: &str = r#"
mkdir bin release && cd release
for name in x86_64 aarch64 armhf macos-aarch64; do
    folder=sdtd-1.2.3-$name
    mkdir -p $folder/bin $folder/share/man
    printf '#!/bin/sh\necho sdtd for %s\n' $name >$folder/bin/sdtd
    chmod +x $folder/bin/sdtd
    tar -czf $folder.tar.gz $folder
done
sha256sum *.tar.gz >SHA256SUMS
cd ../bin
printf '#!/bin/sh\nset -- $1 $MACHINE\nif [ $1 = -s ]; then echo $2; else echo $3; fi\n' >uname
printf '#!/bin/sh\necho ${MACHINE##* }\n' >getconf
chmod +x *
"#;

fn create_release() -> Cli {
    let cli = Cli::new();
    run_with_timeout(&mut cli.shell(FAKE_RELEASE_SCRIPT), 60).assert_success();
    let script = project_path("scripts/install.sh");
    std::fs::copy(script, cli.path("release/install.sh")).unwrap();
    cli
}

/// Runs the installer. `machine` fakes the OS, the kernel's architecture and the userland's
/// bitness.
fn install(cli: &Cli, machine: &str) -> CommandOutput {
    install_with(cli, machine, "--prefix \"$PWD/my tools\"")
}

fn install_with(cli: &Cli, machine: &str, options: &str) -> CommandOutput {
    let mut shell = cli.shell(&format!(
        "HOME=$PWD PATH=$PWD/bin:$PATH sh release/install.sh {options}"
    ));
    run_with_timeout(shell.env("MACHINE", machine), 60)
}

#[test]
fn the_archive_for_the_machine_is_installed() {
    let cli = create_release();
    for (machine, archive) in [
        ("Linux x86_64 64", "x86_64"),
        ("Linux aarch64 64", "aarch64"),
        ("Linux aarch64 32", "armhf"),
        ("Linux armv7l 32", "armhf"),
        ("Darwin arm64 64", "macos-aarch64"),
    ] {
        let installed = format!("sdtd for {archive} is installed");
        install(&cli, machine)
            .assert_success()
            .assert_contains(&[&installed, "export PATH="]);
    }
    assert!(cli.path("my tools/share/man").is_dir());

    install(&cli, "Linux armv6l 32")
        .assert_code(1)
        .assert_contains(&["no sdtd for Linux on armv6l"]);
}

#[test]
fn a_checksum_mismatch_keeps_the_installed_program() {
    let cli = create_release();
    install(&cli, "Linux x86_64 64").assert_success();
    let archive = |name| cli.path(&format!("release/sdtd-1.2.3-{name}.tar.gz"));
    std::fs::copy(archive("armhf"), archive("x86_64")).unwrap();

    install(&cli, "Linux x86_64 64")
        .assert_code(1)
        .assert_contains(&["does not have the sum"]);
    let program = std::fs::read_to_string(cli.path("my tools/bin/sdtd")).unwrap();
    assert!(program.contains("x86_64"), "{program}");
}

#[test]
fn the_advice_for_path_names_an_absolute_folder() {
    let cli = create_release();
    let advice = format!("export PATH=\"{}:", cli.path("tools/bin").display());
    for options in ["--prefix tools", "--prefix=tools/", "--prefix=~/tools"] {
        install_with(&cli, "Linux x86_64 64", options)
            .assert_success()
            .assert_contains(&[&advice]);
    }
}

#[test]
fn the_checksum_file_may_have_crlf_line_endings() {
    let cli = create_release();
    run_with_timeout(&mut cli.shell(r"sed -i 's/$/\r/' release/SHA256SUMS"), 60).assert_success();

    install(&cli, "Linux x86_64 64").assert_success();
}

#[test]
fn a_conflicting_path_in_the_prefix_is_reported_and_nothing_is_installed() {
    for (obstacle, cause) in [
        ("mkdir -p tools/bin/sdtd", "bin/sdtd is a folder"),
        ("mkdir tools && touch tools/share", "can't write to"),
    ] {
        let cli = create_release();
        run_with_timeout(&mut cli.shell(obstacle), 60).assert_success();

        install_with(&cli, "Linux x86_64 64", "--prefix tools")
            .assert_code(1)
            .assert_contains(&[cause]);
        assert!(!cli.path("tools/bin/sdtd").is_file());
    }
}
