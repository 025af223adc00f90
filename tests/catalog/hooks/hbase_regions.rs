//! HBase's hooks that move regions off a server and back, and pause the balancer meanwhile.

use std::fs;

use sdtd_testkit::installed_shells;

use crate::support::golden::project_path;

use super::{HookHost, Shell};

const DRAIN_HOOK: &str = "hbase/hooks/drain.sh";
const FILL_HOOK: &str = "hbase/hooks/fill.sh";
const LEAVE_HOOK: &str = "hbase/hooks/leave.sh";

/// Sets up one of three region servers, with the balancer on. The script `mover` moves its regions.
fn set_up_server(shell: &Shell, mover: &str) -> HookHost {
    let host = HookHost::new(shell).with_env("SDTD_PORT_REGION", "16020");
    let template = project_path("templates/hbase/files/balancer.sh.j2");
    let text = fs::read_to_string(template).unwrap();
    let line = text.lines().find(|line| line.starts_with("OTHERS="));
    let text = text.replace(line.unwrap(), "OTHERS=2");

    host.write("config/tools/balancer.sh", &text);
    host.write("config/tools/run.sh", include_str!("regions.sh"));
    host.write("config/data/balancer", "on\n");
    host.write("config/data/mover", mover);
    host
}

fn read_state(host: &HookHost, name: &str) -> String {
    host.read(&format!("config/data/{name}")).trim().to_owned()
}

#[test]
fn the_balancer_is_off_until_the_regions_are_back() {
    for shell in installed_shells() {
        let host = set_up_server(&shell, "exit 0");
        assert_eq!(host.run(DRAIN_HOOK).0, Some(0));
        assert_eq!(read_state(&host, "balancer"), "off");
        assert_eq!(host.run(FILL_HOOK).0, Some(0));
        assert_eq!(read_state(&host, "balancer"), "on");
        assert_eq!(read_state(&host, "balancer-was"), "");
    }
}

#[test]
fn a_disabled_balancer_stays_disabled() {
    for shell in installed_shells() {
        let host = set_up_server(&shell, "exit 0");
        host.write("config/data/balancer", "off\n");
        assert_eq!(host.run(DRAIN_HOOK).0, Some(0));
        assert_eq!(host.run(FILL_HOOK).0, Some(0));
        assert_eq!(read_state(&host, "balancer"), "off");
    }
}

#[test]
fn the_balancer_is_restored_if_the_regions_cannot_be_moved() {
    for shell in installed_shells() {
        for mover in ["exit 1", "kill -TERM $PPID; exit 0"] {
            let host = set_up_server(&shell, mover);
            assert_eq!(host.run(DRAIN_HOOK).0, Some(1), "{mover}");
            assert_eq!(read_state(&host, "balancer"), "on", "{mover}");
            assert_eq!(read_state(&host, "balancer-was"), "", "{mover}");
        }
    }
}

#[test]
fn fill_restores_the_balancer_after_a_killed_drain() {
    for shell in installed_shells() {
        let host = set_up_server(&shell, "kill -KILL $PPID");
        assert_eq!(host.run(DRAIN_HOOK).0, None);
        assert_eq!(read_state(&host, "balancer"), "off");
        assert_eq!(host.run(FILL_HOOK).0, Some(0));
        assert_eq!(read_state(&host, "balancer"), "on");
    }
}

#[test]
fn fill_moves_nothing_until_the_master_accepts_the_server() {
    for shell in installed_shells() {
        let host = set_up_server(&shell, "exit 0");
        assert_eq!(host.run(DRAIN_HOOK).0, Some(0));
        host.write("config/data/regions", "some\n");
        host.write("config/data/silent", "");
        host.write("config/data/mover", "echo moved");

        let (code, last_line) = host.run(FILL_HOOK);
        assert_eq!(code, Some(1), "{last_line}");
        assert!(!last_line.contains("moved"), "{last_line}");
        assert_eq!(read_state(&host, "balancer"), "on");
        assert_eq!(read_state(&host, "regions"), "some");

        fs::remove_file(host.path("config/data/silent")).unwrap();
        assert_eq!(host.run(FILL_HOOK).0, Some(0));
        assert_eq!(read_state(&host, "regions"), "");
    }
}

#[test]
fn a_server_whose_removal_is_cancelled_gets_regions_again() {
    for shell in installed_shells() {
        let host = set_up_server(&shell, "exit 0");
        assert_eq!(host.run(LEAVE_HOOK).0, Some(0));
        assert_eq!(read_state(&host, "marked"), "leaves here:16020");
        assert_eq!(host.run(FILL_HOOK).0, Some(0));
        assert_eq!(read_state(&host, "marked"), "stays here:16020");
        // The balancer was never switched off.
        assert_eq!(read_state(&host, "balancer"), "on");

        fs::remove_file(host.path("config/data/marked")).unwrap();
        assert_eq!(host.run(FILL_HOOK).0, Some(0));
        assert_eq!(read_state(&host, "marked"), "");
    }
}
