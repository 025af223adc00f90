//! The hooks that format a NameNode and refill a JournalNode. They never overwrite a namespace.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use sdtd_testkit::installed_shells;

use super::{HookHost, Shell};

const FORMAT_HOOK: &str = "hdfs/hooks/format.sh";
const REFILL_HOOK: &str = "hdfs/hooks/refill.sh";

/// A fake NameNode that logs its arguments to `asked`, and then runs the script `does`.
const FAKE_NAMENODE: &str = "CLUSTER_ID=cid\nDATA=$SDTD_CONFIG/data\n\
    namenode() { echo \"$*\" >>\"$SDTD_CONFIG/asked\"; . \"$SDTD_CONFIG/does\"; }\n";
/// A script that creates the files of a formatted data directory.
const CREATE_IMAGE: &str = "mkdir -p \"$DATA/current\" && : >\"$DATA/current/fsimage_0.md5\"";

fn set_up_namenode(shell: &Shell, first: &str, script: &str) -> HookHost {
    let host = HookHost::new(shell);
    let text = format!("FIRST='{first}'\n{FAKE_NAMENODE}");
    host.write("config/namenode/format.sh", &text);
    host.write("config/does", script);
    host.write_program("sleep", "exit 0");
    host
}

#[test]
fn only_the_first_namenode_of_a_new_cluster_is_formatted() {
    let format = "-format -clusterId cid -nonInteractive\n";
    let force_format = "-format -clusterId cid -force\n";
    let bootstrap = "-bootstrapStandby -nonInteractive -force -skipSharedEditsCheck\n";
    // Columns: whether it is the first NameNode, whether it joins others, whether an interrupted
    // run is resumed, and the expected arguments.
    let cases = [
        ("yes", "", "", format),
        ("yes", "", "1", force_format),
        ("yes", "1", "", bootstrap),
        ("yes", "1", "1", bootstrap),
        ("", "", "", bootstrap),
        ("", "1", "1", bootstrap),
    ];
    for shell in installed_shells() {
        for (first, joins, resumed, expected_arguments) in cases {
            let host = set_up_namenode(&shell, first, CREATE_IMAGE)
                .with_env("SDTD_JOINS", joins)
                .with_env("SDTD_RESUMED", resumed);
            let case = format!("{shell:?}: {first:?} {joins:?} {resumed:?}");
            assert_eq!(host.run(FORMAT_HOOK).0, Some(0), "{case}");
            assert_eq!(host.read("config/asked"), expected_arguments, "{case}");

            // A second run leaves the formatted directory alone, whatever the variables say.
            let (code, last_line) = host.run(FORMAT_HOOK);
            assert_eq!(
                (code, &*last_line),
                (Some(0), "it is formatted already"),
                "{case}"
            );
            assert_eq!(host.read("config/asked"), expected_arguments, "{case}");
        }
    }
}

#[test]
fn formatting_fails_unless_it_leaves_a_complete_image() {
    for shell in installed_shells() {
        for script in ["return 1", "return 0"] {
            let host = set_up_namenode(&shell, "yes", script);
            assert_ne!(host.run(FORMAT_HOOK).0, Some(0), "{shell:?}: {script}");
        }

        // The first NameNode comes up late in one case, and never in the other.
        let late = format!("[ $(wc -l <\"$SDTD_CONFIG/asked\") = 3 ] || return 1\n{CREATE_IMAGE}");
        let host = set_up_namenode(&shell, "", &late);
        assert_eq!(host.run(FORMAT_HOOK).0, Some(0), "{shell:?}");
        let host = set_up_namenode(&shell, "", "return 1");
        assert_eq!(host.run(FORMAT_HOOK).0, Some(1), "{shell:?}");
        assert_eq!(host.read("config/asked").lines().count(), 20);
    }
}

/// Sets up a JournalNode with two NameNodes, of which only `responder` is reachable.
fn set_up_journalnode(shell: &Shell, responder: &str) -> HookHost {
    let host = HookHost::new(shell);
    let version = "namespaceID=7\\nblockpoolID=BP\\nclusterID=cid\\nstorageType=NAME_NODE\\n";
    let text = format!(
        "JOURNAL=c\nDATA=$SDTD_CONFIG/data\nSCRATCH_DIR=$SDTD_CONFIG/told\nNAMES='nn1 nn2'\n\
         bootstrap_standby_as() {{\n  [ \"$1\" = {responder} ] || return 1\n  \
         mkdir -p \"$SCRATCH_DIR/current\"\n  \
         printf '{version}' >\"$SCRATCH_DIR/current/VERSION\"\n}}\n"
    );
    host.write("config/journalnode/refill.sh", &text);
    host
}

#[test]
fn a_journalnode_that_lost_its_data_gets_the_namespace_again() {
    let version = "config/data/c/current/VERSION";
    for shell in installed_shells() {
        for responder in ["nn1", "nn2"] {
            let host = set_up_journalnode(&shell, responder).with_env("SDTD_JOINS", "1");
            // An interrupted run has left a partial file.
            host.write("config/data/c/current/VERSION.new", "half");
            assert_eq!(host.run(REFILL_HOOK).0, Some(0), "{shell:?}");
            let text = "namespaceID=7\nclusterID=cid\nstorageType=JOURNAL_NODE\n";
            assert_eq!(host.read(version), text, "{shell:?}");
            assert!(host.path("config/data/c/current/paxos").is_dir());
            assert!(!host.path("config/told").exists());
            let folder = fs::metadata(host.path("config/data/c")).unwrap();
            assert_eq!(folder.permissions().mode() & 0o777, 0o700);
        }

        let host = set_up_journalnode(&shell, "none").with_env("SDTD_JOINS", "1");
        let (code, last_line) = host.run(REFILL_HOOK);
        assert_eq!(code, Some(1), "{shell:?}");
        assert_eq!(last_line, "no NameNode tells what the name space is");
        assert!(!host.path(version).exists());
    }
}

#[test]
fn a_journalnode_that_has_its_data_or_is_new_is_left_alone() {
    let version = "config/data/c/current/VERSION";
    for shell in installed_shells() {
        let host = set_up_journalnode(&shell, "nn1").with_env("SDTD_JOINS", "1");
        host.write(version, "mine\n");
        assert_eq!(host.run(REFILL_HOOK).0, Some(0), "{shell:?}");
        assert_eq!(host.read(version), "mine\n", "{shell:?}");

        let host = set_up_journalnode(&shell, "nn1").with_env("SDTD_JOINS", "");
        assert_eq!(host.run(REFILL_HOOK).0, Some(0), "{shell:?}");
        assert!(!host.path("config/data").exists(), "{shell:?}");
    }
}
