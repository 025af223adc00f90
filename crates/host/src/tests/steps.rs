//! What the functions of `steps.sh` do, in each shell that a host may have.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::Path;

use sdtd_plan_model::marked_block::{
    marked_block_begin_line, marked_block_end_line, read_marked_block, replace_marked_block,
};
use sdtd_plan_model::{Step, UnitChange};
use sdtd_testkit::{ScriptOutput, ShellTest};

use crate::step_script::{HostStatePaths, steps_script};

/// The functions, in a folder in which the host's state is kept too.
const STEPS: &str = concat!(
    "state=$PWD/state\n",
    include_str!("../../../facts/src/folders.sh"),
    include_str!("../as_service.sh"),
    include_str!("../sync.sh"),
    include_str!("../ledger.sh"),
    include_str!("../steps.sh"),
    "trap commit EXIT\n"
);
const NAME: &str = "sdtd c";

/// Calls functions of `steps.sh`.
pub(crate) fn call(test: &ShellTest, text: &str) -> ScriptOutput {
    test.run(&with_functions(text))
}

/// Puts the functions of `steps.sh` before a script.
pub(crate) fn with_functions(text: &str) -> String {
    format!("{STEPS}\n{text}\n")
}

/// Runs steps the way they are run on a host. Returns the answers, and what was said besides.
pub(crate) fn run_steps(test: &ShellTest, steps: &[Step]) -> (Vec<String>, String) {
    let out = test.run(&steps_text(test, steps));
    (out.stdout.lines().map(str::to_owned).collect(), out.stderr)
}

/// Writes the script of steps on a host that is a test's folder.
pub(crate) fn steps_text(test: &ShellTest, steps: &[Step]) -> String {
    let places = HostStatePaths {
        state: test.path_text("state"),
        incoming: "/nowhere".to_owned(),
        pidfiles: false,
    };
    steps_script(&places, 1, steps)
}

fn block_step(path: &Path, after: Option<&str>) -> Step {
    Step::Block {
        path: path.display().to_string(),
        name: NAME.to_owned(),
        before: None,
        after: after.map(str::to_owned),
    }
}

/// `{` and `}` are the marks of a block.
fn with_marks(text: &str) -> String {
    text.replace('{', &marked_block_begin_line(NAME))
        .replace('}', &marked_block_end_line(NAME))
}

#[test]
fn putting_a_block_replaces_own_lines_only() {
    // Before; with the block `new`; without a block. None: it is refused, and the file stays.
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
                let planned = replace_marked_block(&before, NAME, after);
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
fn bytes_that_are_no_text_stay_as_they_are() {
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
fn a_block_is_read_as_it_will_be_replaced() {
    let read = |text: &str| read_marked_block(&with_marks(text), NAME);
    assert_eq!(read("a\n"), Ok(None));
    assert_eq!(read("a\n{\n1\n2\n}\nb\n"), Ok(Some("1\n2".to_owned())));
    assert_eq!(read("{\n}\n"), Ok(Some(String::new())));
    // Another text than the one that was put there: it is written again.
    assert_eq!(read("{\r\n1\r\n}\r\n"), Ok(Some("1\r".to_owned())));
    assert_eq!(read("{\n1\n}\n{\n1\n}\n"), Ok(Some("1\n1".to_owned())));
    let lone = read("a\n{\n1\n").unwrap_err();
    assert_eq!((lone.line, lone.is_begin), (2, true));
    let lone = read("a\n1\n}\n").unwrap_err();
    assert_eq!((lone.line, lone.is_begin), (3, false));
}

#[test]
fn a_link_to_a_file_stays_a_link_and_permissions_stay() {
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
fn a_file_stays_as_it_was_where_there_is_no_room_for_its_new_text() {
    for test in ShellTest::in_each_shell() {
        let text = "a line of somebody else\n".repeat(400);
        let file = test.write("profile", &text);
        // No file may become larger than this; what writes more is told so, as on a full disk.
        let limited = |after: &str| {
            format!(
                "trap '' XFSZ; ulimit -f 8\nnew() {{ echo new; }}\nput_block '{}' '{}' '{}' {after}",
                file.display(),
                marked_block_begin_line(NAME),
                marked_block_end_line(NAME),
            )
        };
        let out = call(&test, &limited("new"));
        assert!(!out.is_success(), "{:?}: {out:?}", test.shell_name());
        assert_eq!(test.read("profile"), text);
    }
}

#[test]
fn a_mount_point_is_written_over() {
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
fn two_clusters_put_their_blocks_into_a_file_at_the_same_time() {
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
fn a_file_that_can_not_be_made_fails_its_step() {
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

/// A step that is done once, by a program of the test.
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
fn variables_of_a_step_are_for_that_step_only() {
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
fn a_step_waits_for_a_run_that_was_cut_off_and_is_still_at_it() {
    for test in ShellTest::in_each_shell() {
        test.write_program("hook", "echo begun >>log\nsleep 0.5\necho over >>log");
        let call = format!("{STEPS}\nonce done '' 20 ./hook true\n");
        let mut first = test.start(&call);
        while !test.path("log").exists() {
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
        // The shell of the first dies, its hook goes on.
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
fn a_step_tells_why_it_failed_and_that_it_took_too_long() {
    for test in ShellTest::in_each_shell() {
        for (does, limit, said) in [
            ("echo why; exit 3", 60, "why"),
            ("exec sleep 60", 1, "it was not finished within 1 s"),
        ] {
            test.write_program("hook", does);
            let out = call(&test, &format!("once done '' {limit} ./hook true"));
            assert_eq!(out.code, Some(1));
            let complaint = &out.stderr;
            // Some shells say for themselves that a program was ended.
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

/// Changes a unit where `systemctl` answers so. Returns the words that it was called with, and the step's answers.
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
fn a_unit_that_does_not_stop_in_time_is_killed_whatever_it_is_stopped_for() {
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
fn a_unit_that_is_gone_need_not_stop_and_one_that_refuses_fails_the_step() {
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
            // Its file is gone already.
            (format!("{stopped}  show) echo ;;"), "changed"),
        ] {
            let (_, answers) = change_unit(&test, UnitChange::Disable, &cases);
            assert_eq!(answers, [format!("@sdtd 1 {answer}")], "{cases}");
        }
    }
}

#[test]
fn a_process_without_systemd_that_does_not_stop_in_time_is_killed() {
    for test in ShellTest::in_each_shell() {
        let unit = test.path("units/u");
        fs::create_dir_all(&unit).unwrap();
        let ctl = "cd \"${0%/*}\"; echo $1 >>said\ncase $1 in\n  stop) [ -e killed ] || exec sleep 60 ;;\n  pid) : >killed ;;\nesac";
        test.write_program("units/u/ctl", ctl);
        let out = call(
            &test,
            &format!("units='{}'\nunit restart u 1", test.path("units").display()),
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
fn systemd_is_asked_for_no_more_than_a_change_needs() {
    // The change, what systemctl answers, its first words, and whether the running configuration counts as the new one.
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
        for (change, answers, asked, is_settled) in cases {
            test.write("state/units/vault-shard/wanted", "new");
            test.write("state/units/vault-shard/running", "old");
            let (said, answer) = change_unit(&test, change, answers);
            let case = format!("{}: {change:?}, {answers}", test.shell_name());
            assert_eq!(said, asked, "{case}");
            let has_failed = answers.contains("exit 1");
            let word = if has_failed { "failed" } else { "changed" };
            assert_eq!(answer, [format!("@sdtd 1 {word}")], "{case}");
            let running = if is_settled { "new" } else { "old" };
            assert_eq!(
                test.read("state/units/vault-shard/running"),
                running,
                "{case}"
            );
        }
    }
}

#[test]
fn a_step_of_another_user_runs_as_that_user() {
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
