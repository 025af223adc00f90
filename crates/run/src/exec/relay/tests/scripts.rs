//! Tests of `hold.sh`, `pull.sh` and `serve.sh`, in each shell that a host may have. Tests with
//! real SSH servers are in `tests/hosts/package_relay.rs` and `tests/lab/package_relay.rs`.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::process::{Child, ChildStdout, Command, Stdio};

use sdtd_testkit::{ScriptOutput, ShellTest};

use crate::exec::relay::host_answer::{RelayHostAnswer, RelayPublicKey, authorized_key_line};

const EXISTING_KEYS: &str = "ssh-rsa AAAA me\nssh-rsa BBBB me";
const RUN_FOLDER: &str = "/run/sdtd-fan-out";

/// Returns `hold.sh` with its variables, with the test's directory as the host.
fn hold_script(test: &ShellTest) -> String {
    let at = test.folder().display();
    let variables = format!(
        "state='{at}/state/c' incoming='{at}/in' cluster=c run=r1 lasts=600 sums='aa bb'\n"
    );
    let stub = format!("find_authorized_keys() {{ echo '{at}/authorized_keys'; }}\n");
    let hold = include_str!("../hold.sh").replace(RUN_FOLDER, &test.path_text("run"));
    [&variables, sdtd_host::PEER_KEY_FUNCTIONS, &stub, &hold].concat()
}

/// Prepares a host that has the first bytes of one package.
fn prepare_host(test: &ShellTest) {
    test.write("authorized_keys", EXISTING_KEYS);
    test.write("in/aa.part", "part");
}

/// Asserts that the run has left nothing on the host.
fn assert_is_clean(test: &ShellTest, case: &str) {
    assert_eq!(test.read("authorized_keys"), EXISTING_KEYS, "{case}");
    assert!(!test.path("state/c/fan-out").exists(), "{case}");
    assert!(!test.path("run.c").exists(), "{case}");
    let parts = test.list("in");
    assert!(parts.iter().all(|name| name.ends_with(".part")), "{case}");
    assert_eq!(test.read("in/aa.part"), "part", "{case}");
}

/// Reads a script's output lines, up to and including `last`.
fn read_until(stdout: &mut BufReader<ChildStdout>, last: &str) -> Vec<String> {
    let lines = stdout.lines().map(Result::unwrap);
    let mut seen = Vec::new();
    for line in lines {
        let is_last = line == last;
        seen.push(line);
        if is_last {
            return seen;
        }
    }
    panic!("it ended without {last}: {seen:?}");
}

const INSTRUCTIONS: &str =
    "key line 1\nkey line 2\nline restrict ssh-ed25519 K sdtd-fan-out c r1\ngo\n";

#[test]
fn peer_access_is_revoked_however_the_run_ends() {
    for test in ShellTest::in_each_shell() {
        for end in ["end of input", "TERM", "HUP"] {
            let case = format!("{}: {end}", test.shell_name());
            prepare_host(&test);
            let mut command = test.command(&hold_script(&test));
            let mut child: Child = command.stdin(Stdio::piped()).spawn().unwrap();
            let mut stdin = child.stdin.take().unwrap();
            let mut stdout = BufReader::new(child.stdout.take().unwrap());
            let told = read_until(&mut stdout, "@fan told").join("\n");
            // The SHA-256 of `part`.
            assert!(told.contains("@fan part aa 4 37a6801"), "{case}: {told}");
            assert!(told.contains("@fan serves"), "{case}: {told}");
            assert_is_clean(&test, &case);

            stdin.write_all(INSTRUCTIONS.as_bytes()).unwrap();
            let lines = read_until(&mut stdout, "@fan ready");
            assert_eq!(lines, ["@fan serving", "@fan ready"], "{case}");
            assert_eq!(test.read("run.c/r1/key"), "line 1\nline 2\n", "{case}");
            let key = fs::metadata(test.path("run.c/r1/key")).unwrap();
            assert_eq!(key.permissions().mode() & 0o777, 0o600, "{case}");
            let text = test.read("authorized_keys");
            let (line, others) = text.split_once('\n').unwrap();
            assert!(line.starts_with("expiry-time=\"2"), "{case}: {line}");
            assert!(line.ends_with(",restrict ssh-ed25519 K sdtd-fan-out c r1"));
            assert_eq!(others, EXISTING_KEYS, "{case}");
            // The file that peers download is a hard link to the incoming file.
            let number = |name: &str| fs::metadata(test.path(name)).unwrap().ino();
            assert_eq!(number("in/aa.fan-r1"), number("in/aa.part"), "{case}");

            if end != "end of input" {
                let pid = child.id().to_string();
                let kill = Command::new("kill").args(["-s", end, &pid]).status();
                assert!(kill.unwrap().success());
                child.wait().unwrap();
            }
            drop(stdin);
            child.wait().unwrap();
            assert_is_clean(&test, &case);
        }
    }
}

#[test]
fn incomplete_instructions_or_failed_setup_grant_no_access() {
    let cases = [
        ("", "", "@fan told"),
        ("", "key line 1\nline restrict K\n", "@fan told"),
        ("ln() { return 1; }", INSTRUCTIONS, "@fan told"),
        ("date() { return 1; }", INSTRUCTIONS, "@fan told"),
        // A host that can't serve peers can still download packages itself.
        ("add_key_line() { return 1; }", INSTRUCTIONS, "@fan ready"),
    ];
    for test in ShellTest::in_each_shell() {
        for (fault, input, last) in cases {
            prepare_host(&test);
            let script = hold_script(&test).replace("\nmark=", &format!("\n{fault}\nmark="));
            let out = test.run_with_input(&script, input);
            let case = format!("{}: {fault:?} {input:?}: {out:?}", test.shell_name());
            assert_eq!(out.stdout.lines().last(), Some(last), "{case}");
            assert_is_clean(&test, &case);
        }
    }
}

#[test]
fn a_damaged_part_is_removed_before_it_is_passed_on() {
    for test in ShellTest::in_each_shell() {
        prepare_host(&test);
        let out = test.run_with_input(&hold_script(&test), "drop aa\ngo\n");
        assert!(out.is_success(), "{out:?}");
        assert!(test.list("in").is_empty(), "{}", test.shell_name());
    }
}

/// Returns a package of numbered lines, so that a wrong offset is detected.
fn package() -> String {
    (0..20_000).map(|n| format!("{n:05}\n")).collect()
}

/// Runs `pull.sh` with a fake `ssh`, in which the script `peer` plays the upstream peer.
fn pull(test: &ShellTest, peer: &str) -> ScriptOutput {
    let size = package().len();
    test.write("package", &package());
    fs::create_dir_all(test.path("run.c/r1")).unwrap();
    // The last argument of ssh is the request: the package's SHA-256, the offset and the size.
    let ssh = "cd \"${0%/*}\" || exit\nfor asked; do :; done\necho \"$asked\" >asked\n\
               from=${asked#* }; from=${from% *}";
    test.write_program("ssh", &format!("{ssh}\n{peer}"));
    let pull = include_str!("../pull.sh").replace(RUN_FOLDER, &test.path_text("run"));
    test.run(&format!(
        "incoming='{}' cluster=c run=r1 sum=aa size={size} known='before K' user=me port=22 address=h\n{pull}",
        test.path_text("in x")
    ))
}

#[test]
fn pull_resumes_and_reports_progress() {
    const SEND_SCRIPT: &str = "echo welcome; echo @sdtd; tail -c +$((from + 1)) package";
    let whole = package().len();
    // The peer's script, the partial file's size before and after, the exit code and the last line.
    let cases = [
        (SEND_SCRIPT, 0, whole, 0, "@at 120000"),
        (SEND_SCRIPT, 70_001, whole, 0, "@at 120000"),
        ("exit 1", whole, whole, 0, "@at 120000"),
        (
            "echo @sdtd; head -c 6000 package; echo lost >&2; exit 255",
            0,
            6000,
            255,
            "@error lost",
        ),
        (
            "echo refused >&2; exit 255",
            600,
            600,
            255,
            "@error refused",
        ),
        ("echo @sdtd", 600, 600, 1, "@at 600"),
        ("printf 'no end of line'", 0, 0, 1, "@at 0"),
    ];
    for test in ShellTest::in_each_shell() {
        for (peer, before, after, code, last) in cases {
            test.write("in x/aa.part", &package()[..before]);
            let out = pull(&test, peer);
            let case = format!("{}: {peer}: {out:?}", test.shell_name());
            assert_eq!(out.code, Some(code), "{case}");
            assert_eq!(
                out.stdout.lines().next(),
                Some(&*format!("@at {before}")),
                "{case}"
            );
            assert_eq!(out.stdout.lines().last(), Some(last), "{case}");
            assert!(test.read("in x/aa.part") == package()[..after], "{case}");
            assert!(test.list("run.c/r1").is_empty(), "{case}");
            if before < whole {
                assert_eq!(
                    test.read("asked"),
                    format!("aa {before} {whole}\n"),
                    "{case}"
                );
            }
        }
    }
}

const CHECKSUM: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

/// Returns a script that runs the forced command of `authorized_keys` as `sshd` would.
fn serve_script(test: &ShellTest, asked: &str) -> String {
    let mut child = RelayHostAnswer::default();
    child.addresses.insert("10.0.0.2".to_owned());
    let incoming = test.path_text("in");
    let line = authorized_key_line(
        "10.0.0.1",
        &incoming,
        &[&child],
        RelayPublicKey {
            text: "K",
            cluster: "c",
            run: "r1",
        },
    );
    let line = line.unwrap();
    let command = line
        .split('"')
        .nth(3)
        .unwrap()
        .replace("exec sh", "exec $SH");
    let shell = test.shell_name();
    format!("SH='{shell}' SSH_ORIGINAL_COMMAND='{asked}'\nexport SSH_ORIGINAL_COMMAND\n{command}")
}

#[test]
fn serve_sends_the_requested_range_and_rejects_invalid_requests() {
    let stars = "*".repeat(64);
    let path = format!("../{}", &CHECKSUM[3..]);
    let cases = [
        (format!("{CHECKSUM} 0 10"), 0, "@sdtd\n0123456789"),
        (format!("{CHECKSUM} 4 8"), 0, "@sdtd\n4567"),
        (format!("{CHECKSUM} 10 10"), 0, "@sdtd\n"),
        (format!("{CHECKSUM} 8 4"), 2, ""),
        (format!("{CHECKSUM} 0"), 2, ""),
        (format!("{CHECKSUM} 0 10 id"), 2, ""),
        (format!("{CHECKSUM} 0 10;id"), 2, ""),
        (format!("{CHECKSUM} -1 10"), 2, ""),
        (format!("{stars} 0 10"), 2, ""),
        (format!("{path} 0 10"), 2, ""),
        ("id".to_owned(), 2, ""),
        (String::new(), 2, ""),
    ];
    for test in ShellTest::in_each_shell() {
        test.write(&format!("in/{CHECKSUM}.fan-r1"), "0123456789");
        for (asked, code, sent) in &cases {
            let out = test.run(&serve_script(&test, asked));
            let case = format!("{}: {asked}: {out:?}", test.shell_name());
            assert_eq!((out.code, &*out.stdout), (Some(*code), *sent), "{case}");
        }
    }
}

#[test]
fn serve_streams_a_file_that_is_still_growing() {
    for test in ShellTest::in_each_shell() {
        // The package arrives late, and in pieces.
        let name = format!("in/{CHECKSUM}.fan-r1");
        fs::create_dir_all(test.path("in")).unwrap();
        let receive = format!(
            "for n in 1 2 3; do sleep 0.3; printf '{}' >>{name}; done",
            "x".repeat(10)
        );
        let scripts = [receive, serve_script(&test, &format!("{CHECKSUM} 5 30"))];
        let sent = test.run_at_once(&scripts).pop().unwrap();
        let expected = format!("@sdtd\n{}", "x".repeat(25));
        assert_eq!(sent.stdout, expected, "{}", test.shell_name());
    }
}

#[test]
fn serve_times_out_if_the_package_never_arrives() {
    for test in ShellTest::in_each_shell() {
        test.write_program("sleep", "exit 0");
        let out = test.run(&serve_script(&test, &format!("{CHECKSUM} 0 10")));
        assert_eq!(out.code, Some(3), "{}: {out:?}", test.shell_name());
    }
}
