//! The files in the guide to writing a service yield a plan as printed. The lab tests deploy them.

use std::process::Command;

use crate::support::pages::write_service_guide_files;

#[test]
fn the_service_of_the_guide_yields_a_plan() {
    let folder = tempfile::tempdir().unwrap();
    write_service_guide_files(folder.path());

    let mut sdtd = Command::new(crate::support::cli::sdtd_path());
    let arguments = [
        "plan",
        "-v",
        "--offline",
        "--templates",
        "my",
        "inventory.yaml",
    ];
    sdtd.args(arguments).current_dir(folder.path());
    let output = sdtd.env("SDTD_HOME", folder.path()).output().unwrap();

    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    for expected in ["redis.conf", "start redis-store", "pi1, pi2"] {
        assert!(stdout.contains(expected), "no `{expected}` in:\n{stdout}");
    }
}
