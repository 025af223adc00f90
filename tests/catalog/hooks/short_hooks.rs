//! Hooks that wrap one program of their service, and how they interpret its result.

use sdtd_testkit::installed_shells;

use super::HookHost;

#[test]
fn a_hook_passes_on_the_result_of_its_program() {
    // Columns: the hook, the program that it runs, the fake's script, the hook's exit code and last
    // line.
    let cases = [
        (
            "haproxy/hooks/taken.sh",
            "haproxy.sh",
            "[ \"$*\" = taken ]",
            0,
            "",
        ),
        (
            "haproxy/hooks/taken.sh",
            "haproxy.sh",
            "echo refused; exit 2",
            2,
            "refused",
        ),
        (
            "keepalived/hooks/taken.sh",
            "keepalived.sh",
            "echo refused; exit 2",
            2,
            "refused",
        ),
        (
            "keepalived/hooks/taken.sh",
            "keepalived.sh",
            "[ \"$*\" = taken ]",
            0,
            "",
        ),
        (
            "kafka/hooks/format.sh",
            "u-format.sh",
            "echo done",
            0,
            "done",
        ),
        ("kafka/hooks/format.sh", "u-format.sh", "exit 3", 3, ""),
        ("zookeeper/hooks/session.sh", "session.sh", "echo x", 0, ""),
        (
            "zookeeper/hooks/session.sh",
            "session.sh",
            "echo x; echo no quorum; exit 7",
            1,
            "no quorum",
        ),
        (
            "hbase/hooks/canary.sh",
            "tools/run.sh",
            "run() { echo noise; }",
            0,
            "regions of all tables read and written",
        ),
        (
            "hbase/hooks/canary.sh",
            "tools/run.sh",
            "run() { printf 'Error: why\\n\\tat a.B\\n\\t... 3 more\\n'; return 4; }",
            1,
            "Error: why",
        ),
    ];
    for shell in installed_shells() {
        for (hook, program, script, code, last_line) in cases {
            let host = HookHost::new(&shell).with_env("SDTD_UNIT", "u");
            host.write(&format!("config/{program}"), &format!("{script}\n"));
            let expected = (Some(code), last_line.to_owned());
            assert_eq!(host.run(hook), expected, "{shell:?}: {hook}: {script}");
        }
    }
}

#[test]
fn the_hbase_root_is_created_once_hdfs_is_writable() {
    let root = |storage: &str, script: &str| {
        format!(
            "STORAGE={storage} ROOT=/hbase ROOT_OWNER=hdfs\n\
             run() {{ echo \"$HADOOP_USER_NAME $*\" >>\"$SDTD_CONFIG/asked\"; {script}; }}\n"
        )
    };
    let late =
        "[ $(wc -l <\"$SDTD_CONFIG/asked\") -gt 2 ] || { echo 'it is in safe mode'; return 1; }";
    let mkdir_call = "hdfs org.apache.hadoop.fs.FsShell -mkdir -p /hbase\n";

    for shell in installed_shells() {
        let run = |text: &str| {
            let host = HookHost::new(&shell);
            host.write_program("sleep", "exit 0");
            host.write("config/tools/run.sh", text);
            let (code, _) = host.run("hbase/hooks/root.sh");
            (code, host.read("config/asked"))
        };

        assert_eq!(run(&root("local", ":")), (Some(0), String::new()));
        let (code, calls) = run(&root("hdfs", late));
        assert_eq!(code, Some(0), "{shell:?}: {calls}");
        assert!(
            calls.starts_with(&mkdir_call.repeat(3)),
            "{shell:?}: {calls}"
        );
        assert!(calls.contains(" -chown "), "{shell:?}: {calls}");
        let refused = run(&root("hdfs", "echo denied; return 1"));
        assert_eq!(refused, (Some(1), mkdir_call.to_owned()), "{shell:?}");
    }
}

/// A fake HDFS client whose file system holds one file.
const FAKE_HDFS_CLIENT: &str = r#"shift
at=$SDTD_CONFIG/fs
case "$1 $2" in
  "dfs -put") [ ! -e "$at/full" ] || { echo "no room"; exit 1; }; cat >"$at/file" ;;
  "dfs -cat") [ -e "$at/damaged" ] || cat "$at/file" ;;
  "dfs -rm") rm "$at/file" ;;
  "fsck /") cat "$at/fsck" ;;
esac
"#;

#[test]
fn the_hdfs_smoke_test_writes_reads_and_removes_a_file() {
    let good = "Status: HEALTHY\n Total files:\t7\nThe filesystem under path '/' is HEALTHY\n";
    let bad = "The filesystem under path '/' is CORRUPT\n";
    let corrupt = "blocks are missing or corrupt: `hdfs fsck / -list-corruptfileblocks` names their files. \
                   Restore a backup, or delete them with `hdfs fsck / -delete`";
    let cases = [
        (good, "none", 0, "a file written and read; files: 7"),
        (bad, "none", 1, corrupt),
        (good, "full", 1, "no room"),
        (good, "damaged", 2, "what was written is not what is read: "),
    ];
    for shell in installed_shells() {
        for (fsck, fault, code, last_line) in cases {
            let host = HookHost::new(&shell);
            host.write("config/client/run.sh", FAKE_HDFS_CLIENT);
            host.write("config/fs/fsck", fsck);
            host.write(&format!("config/fs/{fault}"), "");
            let expected = (Some(code), last_line.to_owned());
            assert_eq!(
                host.run("hdfs/hooks/smoke.sh"),
                expected,
                "{shell:?}: {fault}"
            );
            assert!(!host.path("config/fs/file").exists(), "{shell:?}: {fault}");
        }
    }
}
