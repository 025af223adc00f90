//! Tests of the functions of `steps.sh`, in each shell that a host may have.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::Path;

use sdtd_plan_model::{
    Step, UnitChange, marked_block_begin_line, marked_block_end_line, read_marked_block,
    replace_marked_block,
};
use sdtd_testkit::{ScriptOutput, ShellTest};

use crate::step_script::{HostStatePaths, steps_script};

/// The shell functions of a batch, with the state directory below the working directory.
const STEP_FUNCTIONS: &str = concat!(
    "state=$PWD/state\n",
    include_str!("../../../facts/src/folders.sh"),
    include_str!("../as_service.sh"),
    include_str!("../sync.sh"),
    include_str!("../ledger.sh"),
    include_str!("../steps.sh"),
    "trap commit EXIT\n"
);
const BLOCK_NAME: &str = "sdtd c";

/// Calls functions of `steps.sh`.
pub(crate) fn call(test: &ShellTest, text: &str) -> ScriptOutput {
    test.run(&with_functions(text))
}

/// Puts the functions of `steps.sh` before a script.
pub(crate) fn with_functions(text: &str) -> String {
    format!("{STEP_FUNCTIONS}\n{text}\n")
}

/// Runs steps the way they are run on a host. Returns the status lines and stderr.
pub(crate) fn run_steps(test: &ShellTest, steps: &[Step]) -> (Vec<String>, String) {
    let out = test.run(&steps_text(test, steps));
    (out.stdout.lines().map(str::to_owned).collect(), out.stderr)
}

/// Returns the script of these steps, with the test's directory as the host.
pub(crate) fn steps_text(test: &ShellTest, steps: &[Step]) -> String {
    let state_paths = HostStatePaths {
        state: test.path_text("state"),
        incoming: "/nowhere".to_owned(),
        pidfiles: false,
    };
    steps_script(&state_paths, 1, steps)
}

fn block_step(path: &Path, after: Option<&str>) -> Step {
    Step::Block {
        path: path.display().to_string(),
        name: BLOCK_NAME.to_owned(),
        before: None,
        after: after.map(str::to_owned),
    }
}

/// Replaces `{` and `}` with the begin and end marker lines of a block.
fn with_marks(text: &str) -> String {
    text.replace('{', &marked_block_begin_line(BLOCK_NAME))
        .replace('}', &marked_block_end_line(BLOCK_NAME))
}

#[test]
fn putting_a_block_replaces_own_lines_only() {
    // The old content, and the expected content with the block `new` and without a block. With
    // `None` the step must refuse, and leave the file unchanged.
    let cases = [
        ("", Some(("{\nnew\n}\n", ""))),
        ("a\n", Some(("a\n{\nnew\n}\n", "a\n"))),
        ("a", Some(("a\n{\nnew\n}\n", "a"))),
        (
            "a\\n\t $x\n\n",
            Some(("a\\n\t $x\n\n{\nnew\n}\n", "a\\n\t $x\n\n")),
        ),
        ("{\nold\n}\n", Some(("{\nnew\n}\n", ""))),
        ("a\n{\nold\n}\nb\n", Some(("a\nb\n{\nnew\n}\n", "a\nb\n"))),
        ("a\n{\nold\n}\nb", Some(("a\nb\n{\nnew\n}\n", "a\nb"))),
        ("a\n{\nold\n}", Some(("a\n{\nnew\n}\n", "a\n"))),
        ("a\n{\n}\nb\n", Some(("a\nb\n{\nnew\n}\n", "a\nb\n"))),
        (
            "{\n1\n}\na\n{\n2\n}\nb\n",
            Some(("a\nb\n{\nnew\n}\n", "a\nb\n")),
        ),
        (
            "a\r\n{\r\nold\r\n}\r\nb\r\n",
            Some(("a\r\nb\r\n{\nnew\n}\n", "a\r\nb\r\n")),
        ),
        ("a\n{\r\nold\r\n}\r", Some(("a\n{\nnew\n}\n", "a\n"))),
        (
            " {\na\n} \n#{\n",
            Some((" {\na\n} \n#{\n{\nnew\n}\n", " {\na\n} \n#{\n")),
        ),
        ("a\n{\nold\nb\n", None),
        ("a\n{\nold\nb", None),
        ("a\n{", None),
        ("a\nold\n}\nb\n", None),
        ("}\na\n{\nb\n", None),
        ("}\na\n{\nold\n}\nb\n", None),
        ("{\nold\n{\nold\n}\na\n", None),
        ("{\nold\n}\na\n{\nb\n", None),
        ("{\nold\n}\na\n}\nb\n", None),
        ("a\r\n{\r\nb\r\n", None),
    ];
    for test in ShellTest::in_each_shell() {
        for (before, expected) in cases {
            for after in [Some("new"), None] {
                let before = with_marks(before);
                let wanted = expected
                    .map(|(put, removed)| with_marks(if after.is_some() { put } else { removed }));
                let case = format!("{:?}: {before:?} {after:?}", test.shell_name());
                let planned = replace_marked_block(&before, BLOCK_NAME, after);
                assert_eq!(planned.ok(), wanted, "{case}: as planned");
                let file = test.write("profile", &before);
                let (answers, said) = run_steps(&test, &[block_step(&file, after)]);
                let answer = if wanted.is_some() { "changed" } else { "stale" };
                assert_eq!(answers, [format!("@sdtd 1 {answer}")], "{case}: {said}");
                assert_eq!(test.read("profile"), wanted.unwrap_or(before), "{case}");
                assert!(!test.path("profile.sdtd-new").exists(), "{case}");
            }
        }
    }
}

#[test]
fn block_edit_preserves_binary_content() {
    for test in ShellTest::in_each_shell() {
        let foreign = b"caf\xe9 \x00 \x1b[0m\n\xff\n";
        let file = test.path("profile");
        fs::write(&file, foreign).unwrap();
        for (after, ending) in [
            (Some("new"), with_marks("{\nnew\n}\n")),
            (None, String::new()),
        ] {
            let (answers, said) = run_steps(&test, &[block_step(&file, after)]);
            assert_eq!(
                answers,
                ["@sdtd 1 changed"],
                "{:?}: {said}",
                test.shell_name()
            );
            assert_eq!(
                fs::read(&file).unwrap(),
                [foreign, ending.as_bytes()].concat()
            );
        }
    }
}

#[test]
fn block_is_read_with_the_same_markers_as_it_is_replaced() {
    let read = |text: &str| read_marked_block(&with_marks(text), BLOCK_NAME);
    assert_eq!(read("a\n"), Ok(None));
    assert_eq!(read("a\n{\n1\n2\n}\nb\n"), Ok(Some("1\n2".to_owned())));
    assert_eq!(read("{\n}\n"), Ok(Some(String::new())));
    // A block with CRLF, or a duplicated block, reads as different, so it will be rewritten.
    assert_eq!(read("{\r\n1\r\n}\r\n"), Ok(Some("1\r".to_owned())));
    assert_eq!(read("{\n1\n}\n{\n1\n}\n"), Ok(Some("1\n1".to_owned())));
    let lone = read("a\n{\n1\n").unwrap_err();
    assert_eq!((lone.line, lone.is_begin), (2, true));
    let lone = read("a\n1\n}\n").unwrap_err();
    assert_eq!((lone.line, lone.is_begin), (3, false));
}

#[test]
fn block_edit_preserves_symlink_owner_and_mode() {
    for test in ShellTest::in_each_shell() {
        let real = test.write("real", "a\n");
        fs::set_permissions(&real, fs::Permissions::from_mode(0o640)).unwrap();
        let is_root = fs::metadata("/proc/self").unwrap().uid() == 0;
        if is_root {
            std::os::unix::fs::chown(&real, Some(7), Some(8)).unwrap();
        }
        symlink("real", test.path("link")).unwrap();
        symlink("made", test.path("dangling")).unwrap();
        let links = ["link", "dangling"].map(|name| block_step(&test.path(name), Some("new")));
        let (answers, said) = run_steps(&test, &links);
        assert_eq!(answers, ["@sdtd 1 changed", "@sdtd 2 changed"], "{said}");
        assert_eq!(test.read("real"), with_marks("a\n{\nnew\n}\n"));
        assert_eq!(test.read("made"), with_marks("{\nnew\n}\n"));
        assert!(test.path("link").is_symlink() && test.path("dangling").is_symlink());
        let found = fs::metadata(&real).unwrap();
        assert_eq!(found.mode() & 0o7777, 0o640);
        assert!(!is_root || (found.uid(), found.gid()) == (7, 8));
    }
}

#[test]
fn block_edit_on_a_full_disk_leaves_the_file_unchanged() {
    for test in ShellTest::in_each_shell() {
        let text = "a line of somebody else\n".repeat(400);
        let file = test.write("profile", &text);
        // The file size limit makes writes fail, as on a full disk.
        let limited = |after: &str| {
            format!(
                "trap '' XFSZ; ulimit -f 8\nnew() {{ echo new; }}\nput_block '{}' '{}' '{}' {after}",
                file.display(),
                marked_block_begin_line(BLOCK_NAME),
                marked_block_end_line(BLOCK_NAME),
            )
        };
        let out = call(&test, &limited("new"));
        assert!(!out.is_success(), "{:?}: {out:?}", test.shell_name());
        assert_eq!(test.read("profile"), text);
    }
}

#[test]
fn mounted_file_is_overwritten_in_place() {
    for test in ShellTest::in_each_shell() {
        let file = test.write("hosts", "a\n");
        let put = format!(
            "mv() {{ return 1; }}\nput_block '{}' b e true",
            file.display()
        );
        fs::write(&file, "a\nb\nold\ne\n").unwrap();
        let number = fs::metadata(&file).unwrap().ino();
        assert!(call(&test, &put).is_success());
        assert_eq!(test.read("hosts"), "a\n");
        assert_eq!(fs::metadata(&file).unwrap().ino(), number);
    }
}

#[test]
fn concurrent_block_edits_lose_no_block() {
    for test in ShellTest::in_each_shell() {
        let file = test.write("profile", "a\n");
        let put = |n: usize| {
            let call = format!(
                "new() {{ echo b{n}; echo e{n}; }}\nput_block '{}' b{n} e{n} new",
                file.display()
            );
            with_functions(&call)
        };
        let scripts: Vec<String> = (0..8).map(put).collect();
        for out in test.run_at_once(&scripts) {
            assert!(out.is_success(), "{:?}: {out:?}", test.shell_name());
        }
        let mut lines: Vec<String> = test.read("profile").lines().map(str::to_owned).collect();
        lines.sort();
        let blocks = (0..8).flat_map(|n| [format!("b{n}"), format!("e{n}")]);
        let mut wanted: Vec<String> = blocks.chain(["a".to_owned()]).collect();
        wanted.sort();
        assert_eq!(lines, wanted);
    }
}

#[test]
fn step_fails_if_its_file_cannot_be_created() {
    for test in ShellTest::in_each_shell() {
        let steps = [block_step(&test.path("none/profile"), Some("new"))];
        assert_eq!(
            run_steps(&test, &steps).0,
            ["@sdtd 1 failed"],
            "{:?}",
            test.shell_name()
        );
        let steps = [once_step(&test, "none/done", "true", &[])];
        assert_eq!(
            run_steps(&test, &steps).0,
            ["@sdtd 1 failed"],
            "{:?}",
            test.shell_name()
        );
    }
}

/// Returns a `Step::Once` whose hook is a program in the test's directory.
fn once_step(test: &ShellTest, marker: &str, hook: &str, env: &[(&str, &str)]) -> Step {
    let env = env
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    Step::Once {
        name: marker.to_owned(),
        hook: test.path(hook).display().to_string(),
        marker: test.path(marker).display().to_string(),
        user: None,
        env: env.collect(),
        within: 20,
    }
}

#[test]
fn hook_variables_do_not_leak_into_later_steps() {
    for test in ShellTest::in_each_shell() {
        let log = test.path("log").display().to_string();
        let hook = format!("echo \"$1${{A-}} ${{B-}} ${{SDTD_RESUMED-}}\" >>'{log}'");
        test.write_program("hook", &hook);
        test.write_program("systemctl", &format!("[ \"$1\" != start ] || {hook}"));
        test.write("first.begun", "");
        let steps = [
            once_step(&test, "first", "hook", &[("A", "it's a"), ("B", "b")]),
            once_step(&test, "second", "hook", &[("A", "c")]),
            unit_step(UnitChange::Start, 60),
        ];
        let (answers, said) = run_steps(&test, &steps);
        assert_eq!(answers.len(), 3, "{said}");
        assert_eq!(
            test.read("log"),
            "it's a b 1\nc  \nstart  \n",
            "{:?}",
            test.shell_name()
        );
    }
}

#[test]
fn once_waits_for_the_hook_of_an_interrupted_run() {
    for test in ShellTest::in_each_shell() {
        test.write_program("hook", "echo begun >>log\nsleep 0.5\necho over >>log");
        let call = format!("{STEP_FUNCTIONS}\nonce done '' 20 ./hook true\n");
        let mut first = test.start(&call);
        while !test.path("log").exists() {
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
        // The first run's shell is killed, while its hook keeps running.
        first.kill().unwrap();
        first.wait().unwrap();
        let again = || test.run(&call).code;
        assert_eq!(again(), Some(0), "{:?}", test.shell_name());
        assert_eq!(test.read("log"), "begun\nover\nbegun\nover\n");
        assert!(test.path("done").exists());
        assert_eq!(again(), Some(100));
    }
}

#[test]
fn once_reports_hook_failure_and_timeout() {
    for test in ShellTest::in_each_shell() {
        for (does, limit, said) in [
            ("echo why; exit 3", 60, "why"),
            ("exec sleep 60", 1, "it was not finished within 1 s"),
        ] {
            test.write_program("hook", does);
            let out = call(&test, &format!("once done '' {limit} ./hook true"));
            assert_eq!(out.code, Some(1));
            let complaint = &out.stderr;
            // Some shells add a message of their own when a child is killed.
            assert!(complaint.lines().any(|line| line == said), "{complaint}");
            assert!(out.stdout.is_empty() && !test.path("done").exists());
        }
    }
}

fn unit_step(to: UnitChange, within: u64) -> Step {
    Step::Unit {
        unit: "vault-shard".to_owned(),
        to,
        within,
    }
}

/// Changes a unit with a fake `systemctl` made of the `case` arms in `cases`. Returns the verbs
/// that `systemctl` was called with, and the step's status lines.
fn change_unit(test: &ShellTest, to: UnitChange, cases: &str) -> (String, Vec<String>) {
    run_unit_step(test, unit_step(to, 60), cases)
}

fn run_unit_step(test: &ShellTest, step: Step, cases: &str) -> (String, Vec<String>) {
    let place = test.folder().display();
    let tool = format!("cd '{place}'\necho \"$1\" >>said\ncase $1 in\n{cases}\nesac");
    test.write_program("systemctl", &tool);
    let _ = fs::remove_file(test.path("said"));
    let (answers, _) = run_steps(test, &[step]);
    (test.read("said").replace('\n', " "), answers)
}

#[test]
fn stop_restart_and_disable_kill_the_unit_after_the_timeout() {
    let slow =
        "  stop) [ -e killed ] || exec sleep 60 ;;\n  kill) : >killed ;;\n  is-active) exit 3 ;;";
    let stopped = "stop kill stop reset-failed is-active";
    for test in ShellTest::in_each_shell() {
        for (to, wanted) in [
            (UnitChange::Stop, format!("{stopped} ")),
            (UnitChange::Restart, format!("show enable {stopped} start ")),
            (
                UnitChange::Disable,
                format!("{stopped} disable reset-failed "),
            ),
        ] {
            let _ = fs::remove_file(test.path("killed"));
            let (said, answers) = run_unit_step(&test, unit_step(to, 1), slow);
            assert_eq!(
                (said, answers),
                (wanted, vec!["@sdtd 1 changed".to_owned()])
            );
        }
    }
}

#[test]
fn stop_accepts_a_missing_unit_but_fails_on_other_errors() {
    for test in ShellTest::in_each_shell() {
        let answers = |cases: &str| change_unit(&test, UnitChange::Stop, cases).1;
        let gone = answers("  stop) exit 5 ;;\n  is-active) exit 4 ;;");
        assert_eq!(gone, ["@sdtd 1 changed"]);
        let refuses = answers("  stop) exit 1 ;;\n  is-active) exit 0 ;;");
        assert_eq!(refuses, ["@sdtd 1 failed"]);
    }
}

#[test]
fn disabling_fails_unless_the_unit_is_stopped_and_not_enabled() {
    let stopped = "  is-active) exit 3 ;;\n  disable) exit 1 ;;\n";
    for test in ShellTest::in_each_shell() {
        for (cases, answer) in [
            ("  *) exit 1 ;;".to_owned(), "failed"),
            (format!("{stopped}  show) echo enabled ;;"), "failed"),
            // The unit file is already removed.
            (format!("{stopped}  show) echo ;;"), "changed"),
        ] {
            let (_, answers) = change_unit(&test, UnitChange::Disable, &cases);
            assert_eq!(answers, [format!("@sdtd 1 {answer}")], "{cases}");
        }
    }
}

#[test]
fn pid_file_unit_is_killed_after_the_stop_timeout() {
    for test in ShellTest::in_each_shell() {
        let unit = test.path("units/u");
        fs::create_dir_all(&unit).unwrap();
        let ctl = "cd \"${0%/*}\"; echo $1 >>said\ncase $1 in\n  stop) [ -e killed ] || exec sleep 60 ;;\n  pid) : >killed ;;\nesac";
        test.write_program("units/u/ctl", ctl);
        let out = call(
            &test,
            &format!(
                "units='{}'\nchange_unit restart u 1",
                test.path("units").display()
            ),
        );
        assert!(out.is_success(), "{out:?}");
        assert_eq!(
            test.read("units/u/said"),
            "stop\npid\nstop\nstart\n",
            "{:?}",
            test.shell_name()
        );
    }
}

#[test]
fn unit_change_makes_no_needless_systemctl_calls() {
    // The change, the fake systemctl's `case` arms, the expected verbs, and whether the new
    // configuration is marked as applied.
    let enabled = "  show) echo enabled; echo no ;;";
    let cases = [
        (
            UnitChange::Start,
            enabled,
            "show reset-failed start ",
            false,
        ),
        (
            UnitChange::Start,
            "  show) echo disabled; echo yes ;;",
            "show enable reset-failed start ",
            false,
        ),
        (UnitChange::Enable, "", "enable ", false),
        (UnitChange::Reload, "", "daemon-reload reload ", true),
        (
            UnitChange::Reload,
            "  reload) exit 1 ;;",
            "daemon-reload reload ",
            false,
        ),
        (UnitChange::Adopt, "", "", true),
    ];
    for test in ShellTest::in_each_shell() {
        for (change, answers, asked, is_applied) in cases {
            test.write("state/units/vault-shard/wanted", "new");
            test.write("state/units/vault-shard/running", "old");
            let (said, answer) = change_unit(&test, change, answers);
            let case = format!("{}: {change:?}, {answers}", test.shell_name());
            assert_eq!(said, asked, "{case}");
            let has_failed = answers.contains("exit 1");
            let word = if has_failed { "failed" } else { "changed" };
            assert_eq!(answer, [format!("@sdtd 1 {word}")], "{case}");
            let running = if is_applied { "new" } else { "old" };
            assert_eq!(
                test.read("state/units/vault-shard/running"),
                running,
                "{case}"
            );
        }
    }
}

#[test]
fn hook_runs_as_the_service_user() {
    for test in ShellTest::in_each_shell() {
        test.write_program(
            "id",
            "case $* in '-gn svc') echo services ;; -un) echo me ;; esac",
        );
        test.write_program("unshare", "exit 1");
        test.write_program("setpriv", "echo \"$*\" >\"${0%/*}/asked\"");
        test.write_program("hook", "echo ran >ran");
        let mut step = once_step(&test, "done", "hook", &[]);
        let Step::Once { user, .. } = &mut step else {
            unreachable!()
        };
        *user = Some("svc".to_owned());
        assert_eq!(run_steps(&test, &[step]).0, ["@sdtd 1 changed"]);
        let asked = test.read("asked");
        let user = "--reuid=svc --regid=services --init-groups --no-new-privs --bounding-set=-all timeout 20 ";
        assert!(asked.starts_with(user), "{}: {asked}", test.shell_name());
        assert!(!test.path("ran").exists(), "{}", test.shell_name());
    }
}
