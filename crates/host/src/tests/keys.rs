//! Tests of the edits to a login user's `authorized_keys`, in each shell that a host may have.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};

use sdtd_testkit::{ScriptOutput, ShellTest};

use crate::PEER_KEY_FUNCTIONS;

const KEYS_FILE: &str = "authorized_keys";
/// Adds a run's line.
const ADD_KEY_COMMAND: &str = "add_key_line \"$PWD/authorized_keys\" \
     'restrict,command=\"x y\" ssh-ed25519 K sdtd-fan-out c r1'";

/// Removes the lines of a run.
fn remove_call(run: &str) -> String {
    format!("remove_key_lines \"$PWD/authorized_keys\" '{run}'")
}

fn with_functions(call: &str) -> String {
    format!("{PEER_KEY_FUNCTIONS}\n{call}\n")
}

fn call(test: &ShellTest, call: &str) -> ScriptOutput {
    test.run(&with_functions(call))
}

/// Calls a function, and returns whether it succeeded and the file's new content.
fn edit(test: &ShellTest, text: &str) -> (bool, String) {
    (call(test, text).is_success(), test.read(KEYS_FILE))
}

#[test]
fn foreign_bytes_in_authorized_keys_are_preserved() {
    let texts: [&[u8]; 7] = [
        b"",
        b"\n",
        b"ssh-rsa AAAA me\n",
        b"ssh-rsa AAAA me",
        b"# a\r\n\n\tssh-rsa AAAA sdtd-fan-out c r1 \n\xc3\xbc",
        b"no end\\",
        b"\xff\xfe of another time\n",
    ];
    for test in ShellTest::in_each_shell() {
        for text in texts {
            let file = test.path(KEYS_FILE);
            fs::write(&file, text).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
            let case = format!("{}: {text:?}", test.shell_name());
            assert!(call(&test, ADD_KEY_COMMAND).is_success(), "{case}");
            let with = fs::read(&file).unwrap();
            assert!(
                with.starts_with(b"restrict,") && with.ends_with(text),
                "{case}"
            );
            assert!(call(&test, &remove_call("c other")).is_success(), "{case}");
            assert_eq!(fs::read(&file).unwrap(), with, "{case}");
            assert!(call(&test, &remove_call("c r1")).is_success(), "{case}");
            assert_eq!(fs::read(&file).unwrap(), text, "{case}");
            let mode = fs::metadata(&file).unwrap().permissions().mode();
            assert_eq!(mode & 0o7777, 0o640, "{case}");
            assert_eq!(test.list(""), [KEYS_FILE], "{case}");
        }
    }
}

#[test]
fn concurrent_edits_of_authorized_keys_lose_no_line() {
    for test in ShellTest::in_each_shell() {
        let own: String = (0..300).map(|n| format!("ssh-rsa AAAA{n} me\n")).collect();
        test.write(KEYS_FILE, &own);
        // Half of the runs remove their key again.
        let script = |n: usize| {
            let add = ADD_KEY_COMMAND.replace("r1", &format!("r{n}x"));
            let remove = remove_call(&format!("c r{n}x"));
            let end = if n.is_multiple_of(2) { &remove } else { ":" };
            with_functions(&format!("{add} && {end}"))
        };
        let scripts: Vec<String> = (0..8).map(script).collect();
        let outputs = test.run_at_once(&scripts);
        let case = format!("{}: {outputs:?}", test.shell_name());
        assert!(outputs.iter().all(ScriptOutput::is_success), "{case}");
        let text = test.read(KEYS_FILE);
        assert!(text.ends_with(&own), "{case}");
        assert_eq!(text.lines().count(), 304, "{case}");
        assert_eq!(test.list(""), [KEYS_FILE], "{case}");
    }
}

#[test]
fn authorized_keys_is_not_replaced_on_full_disk_or_concurrent_change() {
    for test in ShellTest::in_each_shell() {
        let own = "ssh-rsa AAAA me\n";
        test.write(KEYS_FILE, own);
        let full = format!("prepend_line() {{ printf half; return 1; }}\n{ADD_KEY_COMMAND}");
        assert_eq!(edit(&test, &full), (false, own.to_owned()));
        let other =
            format!("prepend_line() {{ cat \"$1\"; echo new >>\"$1\"; }}\n{ADD_KEY_COMMAND}");
        let changed = format!("{own}new\nnew\nnew\n");
        assert_eq!(
            edit(&test, &other),
            (false, changed),
            "{}",
            test.shell_name()
        );
        assert_eq!(test.list(""), [KEYS_FILE]);
    }
}

#[test]
fn sweep_removes_only_the_leftovers_of_this_cluster() {
    let lines = "a sdtd-fan-out lab r1\nmine\nb sdtd-fan-out lab r2\nc sdtd-fan-out lab2 r1\nend";
    let swept = "mine\nc sdtd-fan-out lab2 r1\nend";
    // The content of the run's marker file, and `authorized_keys` after the sweep.
    let cases = [
        ("$file\n$in\n", swept),
        ("", lines),
        // The disk was full before the second line.
        ("$file\n", swept),
        ("$file", swept),
        ("\n$in\n", lines),
        ("/nowhere\n$in\n", lines),
    ];
    for test in ShellTest::in_each_shell() {
        for (mark, left) in cases {
            test.write(KEYS_FILE, lines);
            for name in ["a.fan-r1", "a.fan-r2", "a.part"] {
                test.write(&format!("in/{name}"), "");
            }
            let mark = mark
                .replace("$file", &test.path_text(KEYS_FILE))
                .replace("$in", &test.path_text("in"));
            test.write("lab/fan-out/r1", &mark);
            let case = format!("{}: {mark:?}", test.shell_name());
            // The second time there is nothing to do.
            for _ in 0..2 {
                let sweep = "sweep_fan_out \"$PWD/lab\"";
                assert_eq!(edit(&test, sweep), (true, left.to_owned()), "{case}");
                assert!(!test.path("lab/fan-out").exists(), "{case}");
            }
            let has_parts = test.path("in/a.fan-r1").exists();
            assert_eq!(has_parts, !mark.ends_with("in\n"), "{case}");
            assert!(test.path("in/a.fan-r2").exists() && test.path("in/a.part").exists());
        }
    }
}

#[test]
fn failed_key_removal_is_retried_by_the_next_run() {
    for test in ShellTest::in_each_shell() {
        test.write(KEYS_FILE, "a sdtd-fan-out lab r1\n");
        let mark = format!("{}\n{}\n", test.path_text(KEYS_FILE), test.path_text("in"));
        test.write("lab/fan-out/r1", &mark);
        let sweep = "sweep_fan_out \"$PWD/lab\"";
        let _ = call(&test, &format!("cp() {{ return 1; }}\n{sweep}"));
        assert!(
            test.path("lab/fan-out/r1").exists(),
            "{}",
            test.shell_name()
        );
        assert_eq!(edit(&test, sweep), (true, String::new()));
        assert!(!test.path("lab/fan-out").exists());
    }
}

#[test]
fn authorized_keys_must_be_a_regular_file_with_one_hard_link() {
    for test in ShellTest::in_each_shell() {
        let find = || {
            let home = format!("awk() {{ echo '{}'; }}", test.folder().display());
            let out = call(
                &test,
                &format!("{home}\nunset SUDO_USER\nfind_authorized_keys"),
            );
            (out.is_success(), out.stdout.trim().to_owned())
        };
        let name = test.shell_name();
        assert!(!find().0, "{name}: there is none");
        fs::create_dir(test.path(".ssh")).unwrap();
        test.write("real", "");
        symlink(test.path("real"), test.path(".ssh/authorized_keys")).unwrap();
        let real = fs::canonicalize(test.path("real")).unwrap();
        let found = (true, real.display().to_string());
        assert_eq!(find(), found, "{name}: the link leads to it");
        fs::hard_link(test.path("real"), test.path("other")).unwrap();
        assert!(!find().0, "{name}: it has another name");
        fs::remove_file(test.path(".ssh/authorized_keys")).unwrap();
        fs::create_dir(test.path(".ssh/authorized_keys")).unwrap();
        assert!(!find().0, "{name}: it is no file");
    }
}
