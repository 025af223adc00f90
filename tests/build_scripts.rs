//! `./quickstart` and `cargo test` share one build, and `scripts/release-run` can be resumed.

use std::collections::BTreeSet;
use std::process::Command;

use sdtd_testkit::{ShellTest, installation_advice};

use crate::support::cli::run_with_timeout;
use crate::support::golden::project_path;

/// Returns a line `NAME VERSION FEATURES` for each crate that cargo builds for these arguments.
fn list_crates(arguments: &[&str]) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--frozen", "--prefix=none", "--format={p} {f}"])
        .args(arguments)
        .current_dir(project_path(""));
    let lines = run_with_timeout(&mut tree, 300).assert_success().stdout;
    lines.lines().map(|line| line.replace(" (*)", "")).collect()
}

#[test]
fn tests_do_not_rebuild_a_crate_of_the_program() {
    let program = list_crates(&["--package=sdtd", "--edges=normal,build"]);
    let tests = list_crates(&["--edges=normal,build,dev"]);

    let rebuilt: Vec<_> = program.difference(&tests).collect();
    assert!(program.len() > 100, "{program:?}");
    assert!(
        rebuilt.is_empty(),
        "a dev-dependency adds features to {rebuilt:#?}; add them in [workspace.dependencies]"
    );
}

#[test]
fn a_missing_program_is_reported() {
    assert_eq!(installation_advice(&["sh"]), None);
    let advice = installation_advice(&["sh", "no-such-program"]).unwrap();
    assert!(
        advice.starts_with("not installed: no-such-program;"),
        "{advice}"
    );
}

/// Lists four tests, and runs the selected ones as the harness prints them. The file `failing`
/// names a test that fails.
const FAKE_TEST_SCRIPT: &str = r#"#!/bin/sh
case $1 in
  --list) printf '%s\n' 'default  cli::a' 'default  scenarios::b::c' 'lab      lab::d' 'full     long::lab::e' ;;
  --full)
    shift
    for name; do
      echo "$name $SDTD_LAB_SLACK" >>../executed
      if grep -qsx "$name" ../failing; then echo "test $name ... FAILED"; else echo "test $name   ... ok"; fi
    done ;;
esac"#;

#[test]
fn release_run_resumes_and_records_the_commit_of_each_result() {
    let test = ShellTest::new(&["bash"]);
    let read = |path| std::fs::read_to_string(project_path(path)).unwrap();
    test.write("clone/scripts/release-run", &read("scripts/release-run"));
    let need = read("scripts/need.sh") + "is_root() { true; }\n";
    test.write("clone/scripts/need.sh", &need);
    test.write("clone/scripts/release", "#!/bin/sh");
    test.write("clone/test", FAKE_TEST_SCRIPT);
    let commit = |subject: &str| {
        test.write("clone/src/main.rs", subject);
        let git = "git -c user.name=a -c user.email=a@localhost -c commit.gpgsign=false";
        let script = format!(
            "cd clone; chmod +x test scripts/*; git init -q; git add src
            {git} commit -qm {subject}; git rev-parse --short=8 HEAD"
        );
        test.run(&script).stdout.trim().to_owned()
    };
    let run = |arguments: &str| {
        test.write("executed", "");
        let output = test.run(&format!("bash clone/scripts/release-run {arguments}"));
        (output.is_success(), test.read("executed"))
    };

    let first = commit("Begin");
    test.write("failing", "long::lab::e");
    assert_eq!(run("lab::"), (false, "lab::d 1\nlong::lab::e 1\n".into()));
    test.write("clone/src/main.rs", "an uncommitted fix");
    assert_eq!(run(""), (false, String::new()));

    let second = commit("Fix");
    test.write("failing", "");
    let rest = "scenarios::b::c 1\nlong::lab::e 1\n";
    assert_eq!(run(""), (true, rest.into()));
    let table = test.read("clone/target/release-run.tsv");
    for (start, commit) in [
        ("lab::d\tpassed", &first),
        ("long::lab::e\tfailed", &first),
        ("long::lab::e\tpassed", &second),
    ] {
        let is_row = |row: &str| row.starts_with(start) && row.ends_with(commit.as_str());
        assert!(table.lines().any(is_row), "{start} in\n{table}");
    }
    assert_eq!(run("--again lab::d"), (true, "lab::d 1\n".into()));
}
