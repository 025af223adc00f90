//! Kafka's hooks that check in ZooKeeper whether the KRaft migration is complete, and that clean up
//! after a rollback.

use sdtd_testkit::installed_shells;

use super::{HookHost, Shell};

const CHECK_MIGRATED_HOOK: &str = "kafka/hooks/moved.sh";
const ROLLBACK_HOOK: &str = "kafka/hooks/unmove.sh";

/// A fake ZooKeeper whose znodes are files.
const FAKE_ZOOKEEPER: &str = r#"at=$SDTD_CONFIG/zk
answer() {
  case $1 in
    get) cat "$at$2" 2>/dev/null || echo "Node does not exist: $2" ;;
    set) [ -e "$at/stuck" ] || echo "$3" >"$at$2" ;;
    delete) [ -e "$at/stuck" ] || rm "$at$2" ;;
  esac
}
zookeeper() {
  [ ! -e "$at/away" ] || { echo "it does not answer"; return 1; }
  [ $# = 0 ] || { answer "$@"; return; }
  while read -r command path text; do answer "$command" "$path" "$text"; done
}
"#;

/// Formats the `/migration` znode for KRaft controllers at epoch 12.
fn migration_znode(offset: &str) -> String {
    format!(
        "{{\"version\":0,\"kraft_metadata_offset\":{offset},\"kraft_controller_id\":3000,\
         \"kraft_metadata_epoch\":12,\"kraft_controller_epoch\":12}}\n"
    )
}

/// The `/controller` znode of a KRaft controller.
const KRAFT_ZNODE: &str =
    "{\"version\":2,\"brokerid\":3000,\"timestamp\":\"1\",\"kraftControllerEpoch\":12}\n";
/// The `/controller` znode of a broker, during a migration and (`OLD_BROKER_ZNODE`) before it.
const BROKER_ZNODE: &str =
    "{\"version\":2,\"brokerid\":1,\"timestamp\":\"1\",\"kraftControllerEpoch\":-1}\n";
const OLD_BROKER_ZNODE: &str = "{\"version\":1,\"brokerid\":1,\"timestamp\":\"1\"}\n";

/// Sets up a fake ZooKeeper with these znodes, except those whose text is empty.
fn set_up_zookeeper(shell: &Shell, nodes: [(&str, &str); 3]) -> HookHost {
    let host = HookHost::new(shell);
    host.write("config/metadata.sh", FAKE_ZOOKEEPER);
    for (node, text) in nodes.iter().filter(|(_, text)| !text.is_empty()) {
        host.write(&format!("config/zk/{node}"), text);
    }
    host
}

#[test]
fn the_migration_is_complete_once_the_metadata_offset_is_positive() {
    let cases = [
        (migration_znode("170"), 0),
        (migration_znode("1"), 0),
        (migration_znode("0"), 1),
        (migration_znode("-1"), 1),
        (String::new(), 1),
    ];
    for shell in installed_shells() {
        for (state, code) in &cases {
            let host = set_up_zookeeper(&shell, [("migration", state), ("a", ""), ("b", "")]);
            assert_eq!(
                host.run(CHECK_MIGRATED_HOOK).0,
                Some(*code),
                "{shell:?}: {state}"
            );
            host.write("config/zk/away", "");
            let unreachable = (Some(1), "it does not answer".to_owned());
            assert_eq!(host.run(CHECK_MIGRATED_HOOK), unreachable, "{shell:?}");
        }
    }
}

#[test]
fn rollback_lets_brokers_elect_a_controller_at_a_current_epoch() {
    let state = migration_znode("170");
    let state = state.as_str();
    // Columns: the epoch, the controller and the migration state; then the expected epoch and
    // controller.
    let cases = [
        ("5", KRAFT_ZNODE, state, "12", ""),
        ("20", KRAFT_ZNODE, state, "20", ""),
        ("5", "", state, "12", ""),
        ("5", KRAFT_ZNODE, "", "5", ""),
        ("5", BROKER_ZNODE, "", "5", BROKER_ZNODE),
        ("5", OLD_BROKER_ZNODE, "", "5", OLD_BROKER_ZNODE),
        ("5", "", "", "5", ""),
    ];
    for shell in installed_shells() {
        for (epoch, controller, migration, epoch_after, controller_after) in cases {
            let epoch = format!("{epoch}\n");
            let nodes = [
                ("controller_epoch", &*epoch),
                ("controller", controller),
                ("migration", migration),
            ];
            let host = set_up_zookeeper(&shell, nodes);
            let case = format!("{shell:?}: {nodes:?}");

            // The second run must change nothing.
            for _ in 0..2 {
                let (code, last_line) = host.run(ROLLBACK_HOOK);
                assert_eq!(code, Some(0), "{case}: {last_line}");
                let epoch = host.read("config/zk/controller_epoch");
                assert_eq!(epoch.trim(), epoch_after, "{case}");
                assert_eq!(host.read("config/zk/controller"), controller_after);
                assert!(!host.path("config/zk/migration").exists(), "{case}");
            }
        }
    }
}

#[test]
fn rollback_fails_if_the_controller_znode_remains() {
    for shell in installed_shells() {
        let state = migration_znode("170");
        let nodes = [
            ("controller_epoch", "5\n"),
            ("controller", KRAFT_ZNODE),
            ("migration", &*state),
        ];
        let host = set_up_zookeeper(&shell, nodes);
        host.write("config/zk/stuck", "");

        let output = host.output(ROLLBACK_HOOK);
        let message = "ZooKeeper still names a controller that is gone\n";
        assert_eq!(output.code, Some(1), "{shell:?}");
        assert!(output.stdout.starts_with(message), "{shell:?}: {output:?}");

        host.write("config/zk/away", "");
        assert_eq!(
            host.run(ROLLBACK_HOOK),
            (Some(1), "it does not answer".to_owned())
        );
    }
}
