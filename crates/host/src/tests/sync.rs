//! The order of writes and syncs in a batch, in each shell that a host may have.
//!
//! A stand-in for `sync` copies the test's tree: each copy is a state that a power cut can leave.

use sdtd_facts::Ledger;
use sdtd_plan_model::{FolderClaim, Step};
use sdtd_testkit::ShellTest;

use super::steps::steps_text;

/// Runs steps below `host/`, and returns their status lines and the number of syncs. `disk-N/` is
/// the tree at the Nth sync, and `disk-N.answers` has the status lines printed before that sync.
fn run_with_snapshots(test: &ShellTest, steps: &[Step]) -> (String, usize) {
    let root = test.path_text("");
    let script = format!(
        "sync() {{ (cd '{root}' && echo >>syncs && n=$(wc -l <syncs) && mkdir disk-$n && \
         cp -a host state disk-$n && cp answers disk-$n.answers) 2>/dev/null; :; }}\n\
         rm -rf disk-* syncs; mkdir -p host state; exec >answers\n{}",
        steps_text(test, steps)
    );
    let _ = test.run(&script);
    (test.read("answers"), test.read("syncs").lines().count())
}

fn file_step(test: &ShellTest, name: &str, before: Option<&str>) -> Step {
    Step::File {
        path: test.path_text(name),
        before: before.map(str::to_owned),
        after: format!("{name}\n"),
        owner: None,
        mode: "0644".to_owned(),
        is_internal: false,
    }
}

fn instance_steps(test: &ShellTest, files: usize) -> Vec<Step> {
    let folder = Step::Dir {
        path: test.path_text("host/lib/data"),
        owner: None,
        mode: "0750".to_owned(),
        claim: FolderClaim::Tree,
    };
    let files = (0..files).map(|n| file_step(test, &format!("host/etc/{n}"), None));
    let fingerprint = file_step(test, "state/wanted", None);
    [folder]
        .into_iter()
        .chain(files)
        .chain([fingerprint])
        .collect()
}

fn ledger_at(test: &ShellTest, sync: usize) -> Ledger {
    Ledger::parse(&test.read(&format!("disk-{sync}/state/ledger")))
}

#[test]
fn claims_precede_files_and_contents_precede_renames() {
    for test in ShellTest::in_each_shell() {
        let (answers, syncs) = run_with_snapshots(&test, &instance_steps(&test, 20));
        assert_eq!(answers.matches("changed").count(), 22, "{answers}");
        assert_eq!(
            syncs,
            4,
            "{}: whatever the number of files",
            test.shell_name()
        );

        assert_eq!(test.list("disk-1/host"), Vec::<String>::new());
        for path in ["host/lib", "host/lib/data", "host/etc", "host/etc/19"] {
            assert!(
                ledger_at(&test, 1).owns_path(&test.path_text(path)),
                "{path}"
            );
        }
        assert_eq!(test.read("disk-2/host/etc/19.sdtd-new"), "host/etc/19\n");
        assert!(!test.path("disk-2/host/etc/0").exists());
        assert!(test.path("disk-3/host/etc/19").exists());
        assert!(!test.path("disk-3/state/wanted").exists());
        assert!(test.path("disk-4/state/wanted").exists());
        assert!(!test.read("disk-4.answers").contains("@sdtd 22"));
    }
}

#[test]
fn a_removal_is_durable_before_its_path_is_disclaimed() {
    for test in ShellTest::in_each_shell() {
        run_with_snapshots(&test, &instance_steps(&test, 2));
        let removals = ["host/etc/0", "host/etc/1"].map(|name| Step::remove(test.path_text(name)));
        let (_, syncs) = run_with_snapshots(&test, &removals);

        let path = test.path_text("host/etc/1");
        assert_eq!(syncs, 2, "{}", test.shell_name());
        assert!(!test.path("disk-1/host/etc/1").exists() && ledger_at(&test, 1).owns_path(&path));
        assert!(!ledger_at(&test, 2).owns_path(&path));
    }
}

#[test]
fn failed_step_rolls_back_later_claims_and_staged_files() {
    for test in ShellTest::in_each_shell() {
        test.write("host/etc/1", "changed meanwhile");
        let (answers, _) = run_with_snapshots(&test, &instance_steps(&test, 3));
        assert!(answers.ends_with("@sdtd 3 stale\n"), "{answers}");

        assert_eq!(test.list("host/etc"), ["0", "1"], "{}", test.shell_name());
        let ledger = Ledger::parse(&test.read("state/ledger"));
        let owns = |name: &str| ledger.owns_path(&test.path_text(name));
        assert!(owns("host/etc/0") && !owns("host/etc/1") && !owns("host/etc/2"));
    }
}

#[test]
fn a_failed_sync_fails_the_step() {
    for test in ShellTest::in_each_shell() {
        test.write("host/a", "old");
        let script = steps_text(&test, &[file_step(&test, "host/a", Some("old"))]);
        let output = test.run(&format!("sync() {{ return 1; }}\n{script}"));
        assert_eq!(output.stdout, "@sdtd 1 failed\n", "{}", test.shell_name());
        assert_eq!(test.read("host/a"), "old");
    }
}

#[test]
fn the_results_of_a_hook_are_durable_before_its_marker() {
    for test in ShellTest::in_each_shell() {
        let hook = test.write_program("hook", "echo formatted >\"$SDTD_DATA/meta\"");
        let step = Step::Once {
            name: "format".to_owned(),
            hook: hook.display().to_string(),
            marker: test.path_text("state/once"),
            user: None,
            env: [("SDTD_DATA".to_owned(), test.path_text("host"))].into(),
            within: 10,
        };
        assert_eq!(run_with_snapshots(&test, &[step]).1, 3);
        assert_eq!(test.list("disk-1"), ["host", "state", "state/once.begun"]);
        assert!(test.path("disk-2/host/meta").exists() && !test.path("disk-2/state/once").exists());
        assert!(test.path("disk-3/state/once").exists());
    }
}

#[test]
fn garbled_file_is_replaced_without_a_checksum_match() {
    for test in ShellTest::in_each_shell() {
        test.write("host/a", "a=\0\0\0");
        let (answers, _) = run_with_snapshots(&test, &[file_step(&test, "host/a", Some("a=\0"))]);
        assert_eq!(answers, "@sdtd 1 changed\n", "{}", test.shell_name());
    }
}

#[test]
fn set_aside_never_overwrites_an_earlier_copy() {
    for test in ShellTest::in_each_shell() {
        let steps = [Step::SetAside {
            path: test.path_text("host/data"),
        }];
        for text in ["first", "second"] {
            test.write("host/data/log", text);
            assert_eq!(run_with_snapshots(&test, &steps).0, "@sdtd 1 changed\n");
        }
        assert_eq!(run_with_snapshots(&test, &steps).0, "@sdtd 1 ok\n");

        assert_eq!(test.read("host/data.damaged/log"), "first");
        assert_eq!(test.read("host/data.damaged-2/log"), "second");
        assert!(test.path("host/data").is_dir() && test.list("host/data").is_empty());
        let ledger = Ledger::parse(&test.read("state/ledger"));
        assert!(ledger.owns_path(&test.path_text("host/data.damaged-2/log")));
    }
}

/// Each sync is a state that a power cut can leave. A run that finds it must end with all data in
/// the new folder, and in no state may both folders have the marker.
#[test]
fn a_move_is_finished_from_each_state_on_the_disk() {
    for test in ShellTest::in_each_shell() {
        let step = |root: &str| Step::MoveData {
            from: test.path_text(&format!("{root}/it's old")),
            to: test.path_text(&format!("{root}/new")),
            marker: "current/VERSION".to_owned(),
            user: None,
            bytes: None,
        };
        test.write("host/it's old/current/VERSION", "1");
        test.write("host/it's old/.lock", "2");
        std::fs::create_dir(test.path("host/new")).unwrap();
        let (answers, syncs) = run_with_snapshots(&test, &[step("host")]);
        assert_eq!((answers.as_str(), syncs), ("@sdtd 1 changed\n", 3));
        for n in 1..=syncs {
            let kept = test.path(&format!("cut-{n}"));
            std::fs::rename(test.path(&format!("disk-{n}/host")), kept).unwrap();
        }

        for root in ["cut-1", "cut-2", "cut-3", "host"] {
            let has_marker = |folder| {
                test.path(&format!("{root}/{folder}/current/VERSION"))
                    .exists()
            };
            assert!(!(has_marker("it's old") && has_marker("new")), "{root}");
            // The instance has run again on the old folder.
            let last = if has_marker("it's old") { "3" } else { "2" };
            test.write(&format!("{root}/it's old/.lock"), last);

            run_with_snapshots(&test, &[step(root)]);
            assert_eq!(
                test.list(&format!("{root}/new")),
                [".lock", "current", "current/VERSION"]
            );
            assert_eq!(test.read(&format!("{root}/new/.lock")), last, "{root}");
            assert!(!has_marker("it's old"), "{root}");
        }
    }
}
