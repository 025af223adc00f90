//! The hook that raises the replication factor of files after DataNodes were added.

use sdtd_testkit::installed_shells;

use super::{HookHost, Shell};

/// A fake HDFS client that keeps its state in a folder.
const FAKE_CLIENT: &str = include_str!("files.sh");

fn set_up_datanode(shell: &Shell, replication: &str, files: &str) -> HookHost {
    let host = HookHost::new(shell);
    let key =
        format!("<property><name>dfs.replication</name><value>{replication}</value></property>");
    host.write("config/datanode/hdfs-site.xml", &key);
    host.write("config/client/run.sh", FAKE_CLIENT);
    host.write("config/fs/files", files);
    host
}

const COPIES_HOOK: &str = "hdfs/hooks/copies.sh";

#[test]
fn only_files_below_the_replication_factor_are_raised() {
    for shell in installed_shells() {
        let host = set_up_datanode(&shell, "3", "/a b*=1\n/c=2\n/d=3\n/e=10\n");
        assert_eq!(host.run(COPIES_HOOK).0, Some(0));
        assert_eq!(host.read("config/fs/files"), "/a b*=3\n/c=3\n/d=3\n/e=10\n");
        assert_eq!(host.read("config/fs/log"), "dfs -setrep 3 /a b\\* /c\n");
        assert_eq!(host.read("config/fs/seen"), "3\n");

        // A replication factor that a user lowers afterwards is kept.
        host.write("config/fs/files", "/a=1\n");
        assert_eq!(host.run(COPIES_HOOK).0, Some(0));
        assert_eq!(host.read("config/fs/files"), "/a=1\n");
    }
}

#[test]
fn the_replication_factor_is_recorded_only_on_success() {
    for shell in installed_shells() {
        let empty = set_up_datanode(&shell, "2", "");
        assert_eq!(empty.run(COPIES_HOOK).0, Some(0));
        assert_eq!(empty.read("config/fs/log"), "");
        assert_eq!(empty.read("config/fs/seen"), "2\n");

        let unreachable = set_up_datanode(&shell, "2", "/a=1\n");
        unreachable.write("config/fs/away", "");
        assert_eq!(unreachable.run(COPIES_HOOK), (Some(1), "away".to_owned()));
        assert_eq!(unreachable.read("config/fs/seen"), "");
    }
}
