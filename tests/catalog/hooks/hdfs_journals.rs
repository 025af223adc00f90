//! A JournalNode may be stopped only while the active NameNode writes to all the others.

use regex_lite::Regex;

use sdtd_catalog::Probe;
use sdtd_testkit::installed_shells;

use crate::support::plans::catalog;

use super::{HookHost, Shell};

const NO_ACTIVE_NAMENODE: &str = "pi1:8020 standby\npi2:8020 Failed to connect: no route\n";
const ONE_ACTIVE_NAMENODE: &str = "pi1:8020           active    \npi2:8020           standby   \n";

fn run_hook(
    shell: &Shell,
    hook: &str,
    states: &str,
    rolled: &str,
    code: u8,
) -> (Option<i32>, String) {
    let host = HookHost::new(shell);
    host.write("config/states", states);
    host.write("config/rolled", rolled);
    let run = format!(
        "case $* in\n  *getAllServiceState) cat \"$SDTD_CONFIG/states\" ;;\n  \
         *rollEdits) cat \"$SDTD_CONFIG/rolled\"; exit {code} ;;\nesac\n"
    );
    host.write("config/client/run.sh", &run);
    host.run(hook)
}

#[test]
fn the_edit_log_is_rolled_only_if_a_namenode_is_active() {
    for shell in installed_shells() {
        let hook = "hdfs/hooks/roll.sh";
        let rolled = "Successfully rolled edit logs.\nNew segment starts at txid 7\n";
        let safe = "rollEdits: Log not rolled. Name node is in safe mode.\n";
        let cases = [
            (ONE_ACTIVE_NAMENODE, rolled, 0, 0, "txid 7"),
            (ONE_ACTIVE_NAMENODE, safe, 255, 0, "safe mode"),
            (
                ONE_ACTIVE_NAMENODE,
                "rollEdits: too slow\n",
                255,
                1,
                "too slow",
            ),
            (NO_ACTIVE_NAMENODE, rolled, 0, 0, "no NameNode is at work"),
        ];
        for (states, rolled, code, expected_code, message) in cases {
            let (exit_code, last_line) = run_hook(&shell, hook, states, rolled, code);
            assert_eq!(exit_code, Some(expected_code), "{last_line}");
            assert!(last_line.contains(message), "{last_line}");
        }

        let idle = "hdfs/hooks/idle.sh";
        assert_eq!(run_hook(&shell, idle, NO_ACTIVE_NAMENODE, "", 0).0, Some(0));
        assert_eq!(
            run_hook(&shell, idle, ONE_ACTIVE_NAMENODE, "", 0).0,
            Some(1)
        );
    }
}

/// Returns the probe's pattern for a NameNode that writes to all JournalNodes.
fn in_sync_pattern() -> Regex {
    let (catalog, hdfs) = (catalog(), "hdfs".parse().unwrap());
    let role = "journalnode".parse().unwrap();
    let spec = catalog.role_spec(&hdfs, &role).unwrap();
    let mut before = spec.restart.before.iter();
    let inner = before.find_map(|probe| match probe {
        Probe::AnyOf(any) => any.iter().find_map(|probe| match probe {
            Probe::AnyOfRole { probe, .. } => Some(&**probe),
            _ => None,
        }),
        _ => None,
    });
    match inner {
        Some(Probe::Http {
            pattern: Some(pattern),
            ..
        }) => Regex::new(pattern).unwrap(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_out_of_sync_journalnode_is_detected() {
    let pattern = in_sync_pattern();
    let status = |stream: &str| {
        format!(
            "    \"NameJournalStatus\" : \"[{{\\\"manager\\\":\\\"QJM to [10.0.0.1:8485, 10.0.0.2:8485]\\\",\
             \\\"stream\\\":\\\"{stream}\\\",\\\"disabled\\\":\\\"false\\\",\\\"required\\\":\\\"true\\\"}},\
             {{\\\"manager\\\":\\\"FileJournalManager(root=/d/names)\\\",\\\"stream\\\":\
             \\\"EditLogFileOutputStream(/d/names/current/edits_inprogress_7)\\\"}}]\",\n    \"Threads\" : 9,\n"
        )
    };
    let writes = |second: &str| {
        let first = "10.0.0.1:8485 (Written txid 9)";
        let text = "Writing segment beginning at txid 7. \\\\n";
        status(&format!(
            "{text}{first}, 10.0.0.2:8485 (Written txid {second})"
        ))
    };

    assert!(pattern.is_match(&writes("9")));
    assert!(pattern.is_match(&writes("8 (1 txns/3ms behind)")));
    assert!(!pattern.is_match(&writes(
        "5 (4 txns/99ms behind) (will try to re-sync on next segment)"
    )));
    assert!(!pattern.is_match(&writes("5 (will try to re-sync on next segment)")));
    assert!(!pattern.is_match(&writes("0 (never written")));
    // The standby NameNode only reads.
    assert!(!pattern.is_match(&status("open for read")));
}
