//! Tests of `host.sh` in each shell that a host may have, with fake tools that log their calls.
//!
//! Faults that need root or real services are in the lab (`tests/lab/drill.rs`): a real
//! network cut, and a full disk (`begin_disk`, `keep_disk_full`, `end_disk`).
//! Faults of processes without systemd are tested in `drill_host.rs`.

use std::fs;
use std::os::unix::process::ExitStatusExt as _;

use sdtd_testkit::{ScriptOutput, ShellTest};

const SIGTERM: i32 = 15;

/// Returns `host.sh` followed by `call`, for a host that runs systemd.
fn script(test: &ShellTest, id: &str, call: &str) -> String {
    let text = include_str!("../host.sh").replace("/run/systemd/system", &test.path_text("run"));
    // The script must find the test's fake tools only, and not the real ones in /sbin.
    let text = text.replace("PATH=$PATH:/usr/sbin:/sbin\n", "");
    let at = test.folder().display();
    format!("dir='{at}/kept/x' id={id} units='' state='{at}/state'\n{text}\n{call}\n")
}

fn call(test: &ShellTest, call: &str) -> ScriptOutput {
    test.run(&script(test, "a", call))
}

/// A fake `systemctl` that reads a unit's PID from the file `pid-UNIT`. A unit is active if that
/// file exists.
const FAKE_SYSTEMCTL: &str = "cd \"${0%/*}\" || exit\nfor last; do :; done\nunit=${last%.service}\n\
    case $1 in\n  show) cat \"pid-$unit\" 2>/dev/null || echo 0 ;;\n\
    is-active) [ -e \"pid-$unit\" ] ;;\n\
    *) echo \"$*\" >>asked; [ \"$unit\" != stuck ] ;;\nesac";

/// Starts a process for each unit and calls the script. Returns whether the script succeeded, the
/// calls of `systemctl`, and the number of surviving processes.
fn on_running_units(test: &ShellTest, units: &[&str], text: &str) -> (bool, Vec<String>, usize) {
    test.write_program("systemctl", FAKE_SYSTEMCTL);
    let _ = fs::remove_file(test.path("asked"));
    let processes: Vec<_> = units
        .iter()
        .map(|unit| {
            let child = test.start("exec sleep 600");
            test.write(&format!("pid-{unit}"), &format!("{}\n", child.id()));
            child
        })
        .collect();
    let is_success = call(test, text).is_success();

    // The script sends SIGKILL, so a process that dies of this SIGTERM has survived the script.
    let mut left = 0;
    for mut child in processes {
        assert!(test.run(&format!("kill -TERM {}", child.id())).is_success());
        left += usize::from(child.wait().unwrap().signal() == Some(SIGTERM));
    }
    for unit in units {
        fs::remove_file(test.path(&format!("pid-{unit}"))).unwrap();
    }
    let asked = test.read("asked").lines().map(str::to_owned).collect();
    (is_success, asked, left)
}

#[test]
fn units_of_systemd_are_stopped_killed_and_started_again() {
    // The call, whether it succeeds, the systemctl calls, and how many of two processes survive.
    let cases: [(&str, bool, &[&str], usize); 7] = [
        ("begin_kill one two", true, &[], 0),
        ("begin_kill gone", false, &[], 2),
        (
            "begin_stop one two",
            true,
            &["stop one.service", "stop two.service"],
            2,
        ),
        ("begin_stop stuck two", false, &["stop stuck.service"], 2),
        // Units that systemd has already restarted are left alone.
        ("end_kill one two", true, &[], 2),
        (
            "end_stop one gone",
            true,
            &["reset-failed gone.service", "start --no-block gone.service"],
            2,
        ),
        (
            "end_kill stuck gone",
            false,
            &[
                "reset-failed stuck.service",
                "start --no-block stuck.service",
            ],
            2,
        ),
    ];
    for test in ShellTest::in_each_shell() {
        for (text, is_success, asked, left) in &cases {
            let ended = on_running_units(&test, &["one", "two"], text);
            let asked = asked.iter().map(|line| (*line).to_owned()).collect();
            assert_eq!(
                ended,
                (*is_success, asked, *left),
                "{}: {text}",
                test.shell_name()
            );
        }
    }
}

#[test]
fn power_off_disables_automatic_restarts_until_reverted() {
    const DAEMON_RELOAD: &str = "daemon-reload";
    for test in ShellTest::in_each_shell() {
        test.write("run/two.service.d/theirs.conf", "");
        let (is_success, asked, left) =
            on_running_units(&test, &["one", "two"], "begin_off one two");
        assert_eq!((is_success, left), (true, 0), "{}", test.shell_name());
        assert_eq!(asked, [DAEMON_RELOAD]);
        for unit in ["one", "two"] {
            let text = test.read(&format!("run/{unit}.service.d/sdtd-drill.conf"));
            assert_eq!(text, "[Service]\nRestart=no\n");
        }
        let (is_success, asked, _) = on_running_units(&test, &["one"], "end_off one two");
        assert!(is_success, "{}", test.shell_name());
        let two = ["reset-failed two.service", "start --no-block two.service"];
        assert_eq!(asked, [DAEMON_RELOAD, two[0], two[1]]);
        assert_eq!(
            test.list("run"),
            ["two.service.d", "two.service.d/theirs.conf"]
        );
    }
}

/// A fake `ip` that keeps its rules as lines, in one file per address family.
const FAKE_IP_COMMAND: &str = "cd \"${0%/*}\" || exit\nfile=rules4\n[ \"$1\" != -6 ] || { shift; file=rules6; }\n\
    case $2 in\n  add) shift 2; [ ! -e full ] || exit 1; echo \"$*\" >>$file ;;\n\
    del) [ -s $file ] && sed -i 1d $file ;;\nesac";

#[test]
fn network_is_cut_and_restored_with_and_without_nftables() {
    let rules = "pref 29874 ipproto 6 sport 9092 blackhole\npref 29874 ipproto 6 sport 2181 blackhole\n\
                 pref 29874 ipproto 6 dport 9093 blackhole\n";
    for mut test in ShellTest::in_each_shell() {
        test.hide_tools(&["nft", "ip"]);
        test.write_program("ip", FAKE_IP_COMMAND);
        for nft in [None, Some("exit 1")] {
            if let Some(text) = nft {
                test.write_program("nft", text);
            }
            let case = format!("{}, nft: {nft:?}", test.shell_name());
            assert!(
                call(&test, "begin_cut 9092,2181 9093").is_success(),
                "{case}"
            );
            assert_eq!(
                (test.read("rules4"), test.read("rules6")),
                (rules.into(), rules.into())
            );
            assert!(call(&test, "end_cut").is_success(), "{case}");
            assert_eq!(test.read("rules4") + &test.read("rules6"), "", "{case}");
        }
        test.write("full", "");
        assert!(!call(&test, "begin_cut 9092 9093").is_success());

        let nft = "cd \"${0%/*}\" || exit\necho \"$*\" >>asked\n[ \"$1\" != -f ] || cat >table";
        test.write_program("nft", nft);
        assert!(call(&test, "begin_cut 9092,2181 9093").is_success());
        let table = test.read("table");
        for line in [
            "tcp dport { 9092,2181 } counter drop",
            "tcp sport { 9093 } counter drop",
            "iifname \"lo\" accept",
        ] {
            assert!(table.contains(line), "{}: {table}", test.shell_name());
        }
        assert!(call(&test, "end_cut").is_success());
        let asked = "-f -\ndelete table inet sdtd_drill\n";
        assert_eq!(test.read("asked"), asked, "{}", test.shell_name());
    }
}

#[test]
fn only_one_concurrent_drill_injects_a_fault() {
    for mut test in ShellTest::in_each_shell() {
        // Without systemd-run, the timer is a background process of the script.
        test.hide_tools(&["systemd-run"]);
        // Like the real revert script, this one writes its PID and sleeps.
        let keep = |id: &str| {
            let text = "arm_revert 600 <<'END'\necho $$ >\"${0%/*}/timer\"; exec sleep \"$1\"\nEND";
            script(&test, id, text)
        };
        let outputs = test.run_at_once(&["a", "b", "c"].map(keep));
        let won: Vec<bool> = outputs.iter().map(ScriptOutput::is_success).collect();
        let case = format!("{}: {outputs:?}", test.shell_name());
        assert_eq!(won.iter().filter(|won| **won).count(), 1, "{case}");
        let winner = ["a", "b", "c"][won.iter().position(|won| *won).unwrap()];
        assert_eq!(test.read("kept/x/id").trim(), winner, "{case}");
        let late = call(&test, "arm_revert 600 </dev/null");
        assert!(
            late.stdout
                .contains("the fault of another drill is still active")
        );
        let timer = test.read("kept/x/timer");
        fs::write(test.path("kept/x/end"), "exit 0\n").unwrap();
        assert!(
            call(&test, "revert_fault").stdout.contains("@lifted"),
            "{case}"
        );
        assert!(!test.path("kept/x").exists(), "{case}");
        let is_running = || fs::read_to_string(format!("/proc/{}/stat", timer.trim()));
        let ended = (0..6000).any(|_| {
            std::thread::sleep(std::time::Duration::from_millis(10));
            is_running().is_ok_and(|stat| stat.contains(") Z")) || is_running().is_err()
        });
        assert!(ended, "{case}: the timer goes with the fault");
    }
}

#[test]
fn revert_is_claimed_once_and_only_for_the_own_fault() {
    let turn = "claim_revert '' && echo mine";
    for test in ShellTest::in_each_shell() {
        // First there is no active fault, then the fault of another drill.
        assert!(!call(&test, turn).is_success(), "{}", test.shell_name());
        test.write("kept/x/id", "b\n");
        assert!(!call(&test, turn).is_success(), "{}", test.shell_name());
        test.write("kept/x/id", "a\n");
        let outputs = test.run_at_once(&vec![script(&test, "a", turn); 4]);
        let mine = outputs.iter().filter(|out| out.stdout == "mine\n").count();
        assert_eq!(mine, 1, "{}: {outputs:?}", test.shell_name());
    }
}

#[test]
fn fault_of_an_interrupted_drill_is_reverted() {
    let cases: [(&[&str], &str); 5] = [
        // The drill was interrupted before it stored the revert script, or during the revert.
        (&[], "@lifted\n"),
        (&["id"], "@lifted\n"),
        (&["end"], "ended\n@lifted\n"),
        (&["end", "ending/"], "ended\n@lifted\n"),
        (&["end", "fails"], "ended\n@unended\n@lifted\n"),
    ];
    for test in ShellTest::in_each_shell() {
        test.write_program("sleep", "exit 0");
        assert_eq!(
            call(&test, "revert_fault").stdout,
            "",
            "{}",
            test.shell_name()
        );
        for (files, said) in cases {
            fs::create_dir_all(test.path("kept/x")).unwrap();
            for file in files {
                let end = "echo ended\n[ ! -e \"${0%/*}/fails\" ]\n";
                match file.strip_suffix('/') {
                    Some(folder) => fs::create_dir(test.path(&format!("kept/x/{folder}"))).unwrap(),
                    None => _ = test.write(&format!("kept/x/{file}"), end),
                }
            }
            let out = call(&test, "revert_fault");
            assert_eq!(out.stdout, said, "{}: {files:?}", test.shell_name());
            assert!(!test.path("kept/x").exists());
        }
    }
}
