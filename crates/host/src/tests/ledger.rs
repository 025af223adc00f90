//! Tests of the entries that `ledger.sh` writes, in each shell that a host may have.

use sdtd_facts::{Ledger, PathClaim};
use sdtd_testkit::ShellTest;

use super::steps::{call, with_functions};

/// Returns the ledger's lines with the test's folder left out.
fn ledger_lines(test: &ShellTest) -> Vec<String> {
    let text = test.read("state/ledger");
    let text = text.replace(&test.path_text(""), "");
    text.lines().map(str::to_owned).collect()
}

#[test]
fn new_directory_is_claimed_with_its_missing_ancestors() {
    // The existing directory, the directory to create, its kind, and the expected ledger lines.
    let cases: [(&str, &str, &str, &[&str]); 6] = [
        (
            "",
            "a/b c/d",
            "tree",
            &["+ folder \"a\"", "+ folder \"a/b c\"", "+ tree \"a/b c/d\""],
        ),
        (
            "a",
            "a/b/c",
            "folder",
            &["+ folder \"a/b\"", "+ folder \"a/b/c\""],
        ),
        ("a/b", "a/b", "tree", &[]),
        // Paths in the cluster's state directory need no entry.
        ("", "state/units/u", "folder", &[]),
        ("", "state", "internal", &[]),
        ("", "a/own", "internal", &["+ folder \"a\""]),
    ];
    for test in ShellTest::in_each_shell() {
        for (there, path, kind, lines) in cases {
            let script = format!(
                "rm -rf a state\nmkdir -p \"$PWD/{there}\"\n\
                 create_claimed_dir \"$PWD/{path}\" {kind}"
            );
            let out = call(&test, &script);
            let case = format!("{}: {path} beside {there:?}: {out:?}", test.shell_name());
            assert!(out.is_success() && test.path(path).is_dir(), "{case}");
            assert_eq!(ledger_lines(&test), lines, "{case}");
        }
    }
}

#[test]
fn file_in_place_of_a_directory_is_not_claimed() {
    for test in ShellTest::in_each_shell() {
        for there in [": >a", "ln -s nowhere a"] {
            for path in ["a", "a/b/c"] {
                let script =
                    format!("rm -rf a state\n{there}\ncreate_claimed_dir \"$PWD/{path}\" tree");
                let out = call(&test, &script);
                let case = format!("{}: {path}, {there}", test.shell_name());
                assert!(!out.is_success(), "{case}");
                assert!(out.stderr.contains("/a exists already"), "{case}: {out:?}");
                assert!(ledger_lines(&test).is_empty(), "{case}");
            }
        }
    }
}

#[test]
fn claim_after_a_truncated_line_is_parsed() {
    for test in ShellTest::in_each_shell() {
        // A full disk ended the last write in the middle of a line.
        test.write("state/ledger", "+ folder \"/etc/a\"\n+ tree \"/var/li");
        assert!(call(&test, "claim file /etc/a/x\nclaim tree /srv/a").is_success());
        let ledger = Ledger::parse(&test.read("state/ledger"));
        let paths = ["/etc/a", "/etc/a/x", "/srv/a"].map(str::to_owned);
        assert!(ledger.paths.keys().eq(&paths), "{ledger:?}");
        assert_eq!(ledger.paths["/etc/a/x"], PathClaim::File);
    }
}

#[test]
fn disclaim_does_not_create_a_ledger() {
    for test in ShellTest::in_each_shell() {
        assert!(call(&test, "disclaim path /etc/a").is_success());
        assert!(!test.path("state").exists(), "{}", test.shell_name());
        assert!(call(&test, "claim user a\ndisclaim user a").is_success());
        assert_eq!(ledger_lines(&test), ["+ user \"a\"", "- user \"a\""]);
    }
}

#[test]
fn concurrent_claims_are_all_recorded() {
    for test in ShellTest::in_each_shell() {
        let claim = |n| with_functions(&format!("create_claimed_dir \"$PWD/srv/{n}/x\" tree"));
        let scripts: Vec<String> = (0..8).map(claim).collect();
        let outputs = test.run_at_once(&scripts);
        assert!(outputs.iter().all(|out| out.is_success()), "{outputs:?}");
        let ledger = Ledger::parse(&test.read("state/ledger"));
        // The common parent directory, and two directories for each script.
        assert_eq!(ledger.paths.len(), 17, "{}", test.read("state/ledger"));
    }
}
