//! Clients of HDFS.

use std::time::{Duration, Instant};

use crate::support::lab::Lab;

const FILE_COUNT: usize = 4;

/// Waits until HDFS lists one host as dead, and then until all blocks are fully replicated again.
pub fn wait_for_recovery_from_dead_host(lab: &Lab, host: &str) {
    let dead = "dfsadmin -report -dead | grep -q '^Dead datanodes (1)'";
    wait_for_hdfs(
        lab,
        host,
        "the NameNode does not list the host as dead",
        dead,
    );
    wait_for_full_replication(lab, host);
}

/// Checks that all files are readable and no block is missing, and waits until none is
/// under-replicated.
pub fn wait_for_full_replication(lab: &Lab, host: &str) {
    assert_files_are_intact(lab, host);
    let missing = "fsck / | grep -q '^ *Missing blocks:[^0-9]*0$'";
    assert_eq!(run_hdfs(lab, host, missing), Some(0), "blocks are missing");
    let under = "fsck / | grep -q 'Under-replicated blocks:.*0 (0.0 %)'";
    wait_for_hdfs(lab, host, "blocks are still under-replicated", under);
}

/// Repeats an `hdfs` command until it succeeds.
fn wait_for_hdfs(lab: &Lab, host: &str, failure_message: &str, args: &str) {
    let until = Instant::now() + Duration::from_secs(400);
    while run_hdfs(lab, host, args) != Some(0) {
        assert!(Instant::now() < until, "{failure_message}");
        std::thread::sleep(Duration::from_secs(5));
    }
}

fn run_hdfs(lab: &Lab, host: &str, args: &str) -> Option<i32> {
    let script = format!("sh /etc/hdfs/client/run.sh hdfs {args}");
    lab.try_on(host, &as_user("hdfs", &script)).code
}

pub fn as_user(user: &str, script: &str) -> String {
    format!(
        "setpriv --reuid={user} --regid={user} --init-groups sh -c {}",
        sdtd_model::format::shell::quote(script)
    )
}

pub fn write_files(lab: &Lab, host: &str) {
    for n in 0..FILE_COUNT {
        let args = format!("-put - /checked-{n}");
        write_or_check_file(lab, host, &args, Some("seq 1 200000"));
    }
}

pub fn assert_files_are_intact(lab: &Lab, host: &str) {
    for n in 0..FILE_COUNT {
        write_or_check_file(lab, host, &format!("-cat /checked-{n}"), None);
    }
}

/// Writes a file with the output of the command `from`. With `None`, reads the file and compares
/// its checksum.
fn write_or_check_file(lab: &Lab, host: &str, args: &str, from: Option<&str>) {
    let run = format!("sh /etc/hdfs/client/run.sh hdfs dfs {args}");
    let checksum = "seq 1 200000 | cksum";
    let script = match from {
        Some(command) => format!("{command} | {run}"),
        None => format!("test \"$({run} | cksum)\" = \"$({checksum})\""),
    };
    lab.on(host, &as_user("hdfs", &script));
}
