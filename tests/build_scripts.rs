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

#[cfg(feature = "rdkafka")]
#[test]
fn the_feature_rdkafka_rebuilds_only_the_two_crates_that_have_it() {
    let plain = list_crates(&["--edges=normal,build,dev"]);
    let with_feature = list_crates(&["--edges=normal,build,dev", "--features=rdkafka"]);

    let changed = plain.difference(&with_feature);
    let names: Vec<_> = changed.filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(
        names,
        ["sdtd", "sdtd-kafka"],
        "give the others these features in [workspace.dependencies]"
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

/// Lists four tests, and notes each other call.
const FAKE_TEST_SCRIPT: &str = r#"#!/bin/sh
case $* in
  *--list) printf '%s\n' 'default  cli::a' 'lab      lab::b' 'full     long::lab::c' 'full     long::lab::d' ;;
  *) echo "$* $SDTD_LAB_SLACK" >>../executed ;;
esac"#;

#[test]
fn release_run_leaves_out_the_tests_that_have_passed_on_the_present_program() {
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
            "cd clone; chmod +x test scripts/*; git init -q; git add .
            {git} commit -qm {subject}; git rev-parse --short=8 HEAD"
        );
        test.run(&script).stdout.trim().to_owned()
    };
    let run = |arguments: &str| {
        test.write("executed", "");
        let output = test.run(&format!("bash clone/scripts/release-run {arguments}"));
        (output.is_success(), test.read("executed"))
    };
    let calls = |clusters: &str| format!("--full {clusters} 1\n--full cli::a 1\n--rdkafka \n");

    let first = commit("Begin");
    let rows = format!(
        "lab::b\tpassed\t1\t{first}\nlab::c\tfailed\t1\t{first}\nlab::d\tpassed\t1\t{first}+\n"
    );
    test.write("clone/tests/results.tsv", &rows);
    assert_eq!(run(""), (true, calls("long::lab::c long::lab::d")));
    test.write("clone/src/main.rs", "an uncommitted fix");
    assert_eq!(run(""), (false, String::new()));

    commit("Fix");
    assert_eq!(run(""), (true, calls("lab::b long::lab::c long::lab::d")));
    assert_eq!(run(&first), (true, calls("long::lab::c long::lab::d")));
}
