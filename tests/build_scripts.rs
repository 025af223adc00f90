//! `./quickstart` and `cargo test` share one build, and `./test` only chooses cargo's arguments.

use std::collections::BTreeSet;
use std::process::Command;

use sdtd_testkit::{ScriptOutput, ShellTest, installation_advice};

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

/// Selects from the file `tests` as the standard harness does, and records the tests that it runs.
/// Only those in `quick::` are not ignored.
const FAKE_CARGO: &str = r#"cd "${0%/*}"
case " $* " in *" --no-run "*) exit ;; esac
while [ "$1" != -- ]; do shift; done
exec awk -v line="$*" '
  function matches(names, name) {
    for (name in names) if ("--exact" in given ? $0 == name : index($0, name)) return 1
  }
  BEGIN {
    for (count = split(line, words); ++i <= count;)
      if (words[i] == "--skip") skipped[words[++i]]
      else if (words[i] == "--format") i++
      else if (words[i] ~ /^--/) given[words[i]]
      else has_filter = filters[words[i]] = 1
  }
  has_filter && !matches(filters) || matches(skipped) || "--ignored" in given && /^quick::/ { next }
  "--list" in given { print $0 ": test"; next }
  /^quick::/ || "--ignored" in given || "--include-ignored" in given {
    print >>"executed"
    if (/fails$/) exit 101
  }' tests"#;

/// A copy of `./test` whose cargo has the tests of [`Self::all_tests`], and which installs nothing.
pub struct TestScript(ShellTest);

impl TestScript {
    pub fn new() -> Self {
        let test = ShellTest::new(&["bash"]);
        let read = |path| std::fs::read_to_string(project_path(path)).unwrap();
        test.write("clone/test", &read("test"));
        let as_root = "is_root() { true; }\nneed_build_tools() { :; }\n";
        test.write(
            "clone/scripts/need.sh",
            &(read("scripts/need.sh") + as_root),
        );
        test.write("clone/tests/programs.txt", "");
        test.write("tests", &Self::all_tests().join("\n"));
        test.write_program("cargo", FAKE_CARGO);
        Self(test)
    }

    /// Returns the sorted names of the fake tests. Some names are prefixes of others.
    pub fn all_tests() -> Vec<String> {
        let mut names = Vec::new();
        for module in ["quick", "slow", "long::slow"] {
            names.extend((1..=11).map(|number| format!("{module}::t{number}")));
        }
        names.sort();
        names
    }

    fn run(&self, arguments: &str) -> ScriptOutput {
        self.0.write("executed", "");
        self.0.run(&format!("bash clone/test {arguments}"))
    }

    /// Runs `./test`, which must succeed, and returns the tests that cargo has run.
    pub fn executed_tests(&self, arguments: &str) -> Vec<String> {
        let output = self.run(arguments);
        assert!(output.is_success(), "{arguments}: {output:?}");
        self.0.read("executed").lines().map(str::to_owned).collect()
    }
}

#[test]
fn each_level_runs_the_tests_that_it_lists() {
    let script = TestScript::new();
    let listed = script.run("--list").stdout;
    for (option, levels) in [
        ("", "default"),
        ("--lab", "lab"),
        ("--full", "default lab full"),
    ] {
        let lines = listed.lines().filter_map(|line| line.split_once(' '));
        let expected: Vec<&str> = lines
            .filter(|(level, _)| levels.contains(level))
            .map(|(_, name)| name.trim())
            .collect();

        assert_eq!(expected.len(), 11 * levels.split(' ').count(), "{listed}");
        assert_eq!(script.executed_tests(option), expected);
    }
}

#[test]
fn names_select_tests_of_any_level_and_an_unknown_name_is_refused() {
    let script = TestScript::new();
    let executed = script.executed_tests("quick::t2 slow::t3");
    assert_eq!(executed, ["long::slow::t3", "quick::t2", "slow::t3"]);

    for arguments in ["quick::t2 typo", "--lab quick::t2"] {
        let refused = script.run(arguments);
        assert_eq!(refused.code, Some(2), "{refused:?}");
        assert!(refused.stderr.contains("in its name"), "{refused:?}");
    }
}

#[test]
fn tests_of_the_lab_are_refused_without_root() {
    let script = TestScript::new();
    script.0.write("tests", "quick::t1\nlab::t1");
    let need = script.0.read("clone/scripts/need.sh") + "is_root() { false; }\n";
    script.0.write("clone/scripts/need.sh", &need);

    for arguments in ["--lab", "--full", "t1"] {
        let refused = script.run(arguments);
        assert!(refused.stderr.contains("needs root"), "{refused:?}");
        assert_eq!(refused.code, Some(1));
    }
    assert_eq!(script.executed_tests("--full quick"), ["quick::t1"]);
}

#[test]
fn a_failed_test_fails_the_script() {
    let script = TestScript::new();
    script.0.write("tests", "quick::fails");
    assert_eq!(script.run("").code, Some(1));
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
