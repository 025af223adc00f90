//! The hook that decides from the NameNode's report whether a leaving DataNode may be stopped and
//! its data deleted.

use sdtd_testkit::installed_shells;

use super::{HookHost, Shell};

/// Formats a NameNode's report from the block counts (missing, missing with replication factor 1,
/// critically under-replicated) and the DataNode sections.
fn report((missing, missing_unreplicated, low_redundancy): (u32, u32, u32), nodes: &str) -> String {
    format!(
        "Configured Capacity: 1 (1 B)\nReplicated Blocks:\n\tUnder replicated blocks: 7\n\
         \tBlocks with corrupt replicas: 0\n\tMissing blocks: {missing}\n\
         \tMissing blocks (with replication factor 1): {missing_unreplicated}\n\
         \tLow redundancy blocks with highest priority to recover: {low_redundancy}\n\tPending deletion blocks: 0\n\
         Erasure Coded Block Groups: \n\tMissing block groups: 0\n\n{nodes}"
    )
}

/// Formats one DataNode's entry in the report.
fn node_entry(host: &str, state: &str) -> String {
    format!(
        "Name: 10.0.0.1:9866 (x)\nHostname: {host}\nDecommission Status : {state}\nConfigured Capacity: 1\n\n"
    )
}

fn live_node(state: &str) -> String {
    let (other, me) = (node_entry("other", "Normal"), node_entry("me", state));
    format!("Live datanodes (2):\n\n{other}{me}")
}

fn dead_node(state: &str) -> String {
    let (other, me) = (node_entry("other", "Normal"), node_entry("me", state));
    format!("Live datanodes (1):\n\n{other}Dead datanodes (1):\n\n{me}")
}

fn unknown_node() -> String {
    format!("Live datanodes (1):\n\n{}", node_entry("other", "Normal"))
}

fn run_hook(shell: &Shell, report: &str) -> (Option<i32>, String) {
    let host = HookHost::new(shell).with_env("SDTD_PORT_BLOCKS", "9866");
    let name = "<property><name>dfs.datanode.hostname</name><value>me</value></property>";
    host.write("config/datanode/hdfs-site.xml", name);
    host.write("config/report", report);
    let run = "[ \"$*\" = 'hdfs dfsadmin -report' ] && cat \"$SDTD_CONFIG/report\"";
    host.write("config/client/run.sh", run);
    host.run("hdfs/hooks/copied.sh")
}

#[test]
fn a_datanode_leaves_only_when_no_block_depends_on_it() {
    let healthy = (0, 0, 0);
    let in_safe_mode = |nodes: String| format!("Safe mode is ON\n{}", report(healthy, &nodes));
    let decommissioned = "Decommissioned";
    let cases = [
        (
            "live",
            report(healthy, &live_node(decommissioned)),
            0,
            "on the others",
        ),
        // The missing block is not on this DataNode either.
        (
            "live, one missed",
            report((1, 0, 0), &live_node(decommissioned)),
            0,
            "on the others",
        ),
        (
            "back, never copied",
            report((0, 0, 3), &live_node(decommissioned)),
            1,
            "leave: 3",
        ),
        (
            "copying",
            report(healthy, &live_node("Decommission in progress")),
            1,
            "copied: 7",
        ),
        (
            "not told",
            report(healthy, &live_node("Normal")),
            1,
            "have it leave yet",
        ),
        (
            "dead",
            report(healthy, &dead_node(decommissioned)),
            0,
            "it is dead",
        ),
        (
            "dead, missed",
            report((2, 0, 0), &dead_node(decommissioned)),
            1,
            "(blocks: 2)",
        ),
        (
            "dead, missed, one copy",
            report((0, 1, 0), &dead_node(decommissioned)),
            1,
            "start it",
        ),
        (
            "dead, on few",
            report((0, 0, 1), &dead_node(decommissioned)),
            1,
            "leave: 1",
        ),
        (
            "safe mode",
            in_safe_mode(live_node(decommissioned)),
            1,
            "safe mode",
        ),
        (
            "unknown, safe mode",
            in_safe_mode(unknown_node()),
            1,
            "safe mode",
        ),
        (
            "unknown, missed",
            report((1, 0, 0), &unknown_node()),
            1,
            "start it",
        ),
        (
            "unknown",
            report(healthy, &unknown_node()),
            0,
            "does not know it",
        ),
        ("no counts", unknown_node(), 1, "start it"),
    ];
    for shell in installed_shells() {
        for (name, report, code, message) in &cases {
            let (exit_code, last_line) = run_hook(&shell, report);
            assert_eq!(exit_code, Some(*code), "{shell:?}, {name}: {last_line}");
            assert!(
                last_line.contains(message),
                "{shell:?}, {name}: {last_line}"
            );
        }
    }
}
