//! Tests of the steps that write files, symlinks and sysctls, in each shell that a host may have.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};

use sdtd_plan_model::Step;
use sdtd_testkit::ShellTest;

use super::steps::{run_steps, steps_text};

const STEP_CHANGED: &str = "@sdtd 1 changed";
const STEP_STALE: &str = "@sdtd 1 stale";
const STEP_FAILED: &str = "@sdtd 1 failed";

fn file_step(test: &ShellTest, before: Option<&str>, owner: Option<&str>) -> Step {
    Step::File {
        path: test.path_text("etc/a b/file"),
        before: before.map(str::to_owned),
        after: "new\n".to_owned(),
        owner: owner.map(str::to_owned),
        mode: "0640".to_owned(),
        is_internal: false,
    }
}

#[test]
fn any_content_is_written_exactly_and_never_runs() {
    let texts = [
        "1\nSDTD_\0END\ntouch MARKER; exit 1\ncat <<'SDTD_END'\n".to_owned(),
        "-n %s \\c \\0 '; touch MARKER; ' $(touch MARKER)".to_owned(),
        ('\0'..='\u{1ff}').collect(),
        // Several calls of `printf`, of which some begin with a dash or within a character.
        "-é".repeat(17_000),
    ];
    for test in ShellTest::in_each_shell() {
        for (n, text) in texts.iter().enumerate() {
            let step = Step::File {
                path: test.path_text(&format!("etc/{n}")),
                before: None,
                after: text.clone(),
                owner: None,
                mode: "0644".to_owned(),
                is_internal: false,
            };
            test.write("script", &steps_text(&test, &[step]));
            let output = test.run(". ./script");
            let case = format!("{}: text {n}: {}", test.shell_name(), output.stderr);
            assert_eq!(output.stdout.trim(), STEP_CHANGED, "{case}");
            assert!(test.read(&format!("etc/{n}")) == *text, "{case}");
        }
        assert!(!test.list("").iter().any(|path| path.ends_with("MARKER")));
    }
}

#[test]
fn an_operand_that_could_be_an_option_or_two_lines_fails_its_step() {
    for test in ShellTest::in_each_shell() {
        test.write_program("userdel", "touch MARKER");
        test.write_program("id", "touch MARKER");
        test.write("kept/file", "");
        let refused_steps = [
            Step::RemoveUser {
                name: "--root=/".to_owned(),
            },
            Step::GiveBack {
                path: test.path_text("kept"),
                mode: "--reference=/".to_owned(),
                owner: String::new(),
            },
            Step::remove(test.path_text("ke\0pt")),
            Step::User {
                name: "a\"\n+ tree \"/etc".to_owned(),
            },
        ];
        for refused in refused_steps {
            let later = Step::remove(test.path_text("kept"));
            let steps = [file_step(&test, None, None), refused, later];
            let (answers, stderr) = run_steps(&test, &steps);
            assert_eq!(answers, [STEP_CHANGED, "@sdtd 2 failed"], "{stderr}");
            assert!(stderr.contains("is not a valid path or name"), "{stderr}");
        }
        assert!(test.path("kept/file").exists() && !test.path("MARKER").exists());

        let removal = Step::remove(test.path_text("a\"\n+ tree \"/planted"));
        assert_eq!(run_steps(&test, &[removal]).0, ["@sdtd 1 ok"]);
        assert!(!test.read("state/ledger").contains("planted"));
    }
}

#[test]
fn file_changed_since_the_plan_is_not_replaced() {
    // The content that the plan saw, the actual content, and the expected status.
    let cases = [
        (None, None, STEP_CHANGED),
        (None, Some("theirs\n"), STEP_STALE),
        (Some("old\n"), Some("old\n"), STEP_CHANGED),
        (Some("old\n"), Some("old"), STEP_STALE),
        (Some("old\n"), None, STEP_STALE),
        // A run was interrupted after it had written the file.
        (Some("old\n"), Some("new\n"), STEP_CHANGED),
        (None, Some("new\n"), STEP_CHANGED),
    ];
    for test in ShellTest::in_each_shell() {
        for (before, there, answer) in cases {
            let _ = fs::remove_dir_all(test.path("etc"));
            if let Some(text) = there {
                test.write("etc/a b/file", text);
            }
            // A staged file that an interrupted run has left.
            test.write("etc/a b/file.sdtd-new", "half");
            let steps = [file_step(&test, before, None)];
            let (answers, stderr) = run_steps(&test, &steps);
            let case = format!("{}: {before:?}, {there:?}: {stderr}", test.shell_name());
            assert_eq!(answers, [answer], "{case}");
            let is_written = answer == STEP_CHANGED;
            let text = if is_written {
                "new\n"
            } else {
                there.unwrap_or_default()
            };
            assert_eq!(test.read("etc/a b/file"), text, "{case}");
            if is_written {
                let found = fs::metadata(test.path("etc/a b/file")).unwrap();
                assert_eq!(found.permissions().mode() & 0o7777, 0o640, "{case}");
                assert_eq!(test.list("etc"), ["a b", "a b/file"], "{case}");
            }
        }
    }
}

#[test]
fn file_is_chowned_before_the_rename() {
    for test in ShellTest::in_each_shell() {
        test.write_program("id", "[ \"$1 $2\" = '-gn svc' ] && echo services");
        let chown = "echo \"$1 $2 ${3##*/} $(stat -c %a \"$3\")\" >>\"${0%/*}/asked\"\n[ ! -e \"${0%/*}/refuses\" ]";
        test.write_program("chown", chown);
        let steps = [file_step(&test, None, Some("svc"))];
        assert_eq!(run_steps(&test, &steps).0, [STEP_CHANGED]);
        let asked = "-h svc:services file.sdtd-new 640\n";
        assert_eq!(test.read("asked"), asked, "{}", test.shell_name());
        fs::remove_dir_all(test.path("etc")).unwrap();
        test.write("refuses", "");
        assert_eq!(run_steps(&test, &steps).0, [STEP_FAILED]);
        assert!(!test.path("etc/a b/file").exists(), "{}", test.shell_name());
    }
}

#[test]
fn symlink_changed_since_the_plan_is_not_replaced() {
    // The target that the plan saw, the actual target, and the expected status.
    let cases = [
        (None, "", STEP_CHANGED),
        (None, "new", STEP_CHANGED),
        (None, "other", STEP_STALE),
        (None, "a file", STEP_STALE),
        (Some("old"), "old", STEP_CHANGED),
        (Some("old"), "new", STEP_CHANGED),
        (Some("old"), "other", STEP_STALE),
        (Some("old"), "", STEP_STALE),
        (Some("old"), "a file", STEP_STALE),
    ];
    for test in ShellTest::in_each_shell() {
        for (before, there, answer) in cases {
            let _ = fs::remove_dir_all(test.path("opt"));
            let link = test.path("opt/a");
            match there {
                "" => {}
                "a file" => _ = test.write("opt/a", "theirs"),
                to => {
                    fs::create_dir(test.path("opt")).unwrap();
                    symlink(to, &link).unwrap();
                }
            }
            let step = Step::Link {
                path: link.display().to_string(),
                before: before.map(str::to_owned),
                to: "new".to_owned(),
            };
            let (answers, stderr) = run_steps(&test, &[step]);
            let case = format!("{}: {before:?}, {there:?}: {stderr}", test.shell_name());
            assert_eq!(answers, [answer], "{case}");
            let leads_to = fs::read_link(&link).unwrap_or_default();
            let expected = match (answer, there) {
                (STEP_CHANGED, _) => "new",
                (_, "a file") => "",
                (_, there) => there,
            };
            assert_eq!(leads_to.to_str(), Some(expected), "{case}");
            assert_eq!(link.exists(), there == "a file", "{case}");
        }
    }
}

#[test]
fn sysctl_changed_since_the_plan_is_not_written() {
    let cases = [
        (Some("60"), STEP_CHANGED, "1"),
        (Some("1"), "@sdtd 1 ok", "1"),
        (Some("30"), STEP_STALE, "30"),
        (None, STEP_FAILED, ""),
    ];
    for test in ShellTest::in_each_shell() {
        for (now, answer, after) in cases {
            let _ = fs::remove_dir_all(test.path("sys"));
            if let Some(now) = now {
                test.write("sys/vm/swappiness", &format!("{now}\n"));
            }
            let step = Step::Sysctl {
                key: "vm.swappiness".to_owned(),
                before: "60".to_owned(),
                after: "1".to_owned(),
            };
            let text = steps_text(&test, &[step]);
            let out = test.run(&text.replace("/proc/sys/", &test.path_text("sys/")));
            let case = format!("{}: {now:?}: {out:?}", test.shell_name());
            assert_eq!(out.stdout.trim_end(), answer, "{case}");
            assert_eq!(test.read("sys/vm/swappiness").trim_end(), after, "{case}");
        }
    }
}

#[test]
fn private_key_replaces_any_old_key_with_mode_0600() {
    for test in ShellTest::in_each_shell() {
        for there in [None, Some("an older key\n")] {
            if let Some(text) = there {
                test.write("etc/a b/key.pem", text);
            }
            let step = Step::Certificate {
                path: test.path_text("etc/a b/key.pem"),
                owner: None,
                spec: serde_json::from_str(
                    r#"{"subject":"","names":[],"issuer":"","issued_at":0,"life":0}"#,
                )
                .unwrap(),
                pem: "new\n".to_owned(),
            };
            assert_eq!(
                run_steps(&test, &[step]).0,
                [STEP_CHANGED],
                "{}",
                test.shell_name()
            );
            assert_eq!(test.read("etc/a b/key.pem"), "new\n");
            let found = fs::metadata(test.path("etc/a b/key.pem")).unwrap();
            assert_eq!(found.permissions().mode() & 0o7777, 0o600);
        }
    }
}
