//! An instance whose data is gone does not start on the empty folder, unless the user reinitializes
//! it and its peers have the data.

use crate::support::cli::{Cli, path_str};
use crate::support::lab::inventory::{Inventory, TOPIC};
use crate::support::lab::{DEFAULT_CLUSTER, Lab};

use super::clients::{consume_from, produce_to};

/// Each unit on pi2, with its user and data folder.
const DATA_FOLDERS: [(&str, &str, &str); 2] = [
    ("kafka-broker", "kafka", "/var/lib/kafka/broker"),
    ("zookeeper-server", "zookeeper", "/var/lib/zookeeper/server"),
];

/// Simulates a data disk that was not mounted at boot, and then one that was replaced.
pub fn nothing_starts_on_an_empty_data_folder_by_itself(lab: &mut Lab) {
    let cli = Cli::new();
    lab.use_default_cluster(&cli);
    lab.mark_changed();
    let inventory = cli.write_inventory(&Inventory::new().text());
    let path = path_str(&inventory);
    let messages: Vec<String> = (0..10).map(|n| format!("kept {n}")).collect();
    for (n, message) in (0..).zip(&messages) {
        produce_to(TOPIC, "pi1", n, message);
    }

    for (unit, user, folder) in DATA_FOLDERS {
        lab.on("pi2", &format!(
            "systemctl stop {unit} && mv {folder} {folder}.away && install -d -o {user} -g {user} -m 750 {folder}"
        ));
    }
    for (unit, _, folder) in DATA_FOLDERS {
        lab.on("pi2", &format!("! systemctl start {unit}"));
        let journal = lab.on(
            "pi2",
            &format!("journalctl -q -o cat -u {unit} | tail -n 20"),
        );
        let reason = format!("{folder} held data and is empty now");
        assert!(journal.contains(&reason), "{journal}");
    }

    let refused = cli.run(&["deploy", path, "--yes"]).assert_code(6);
    refused.assert_contains(&["kafka.broker@pi2", "zookeeper.server@pi2", "--reinitialize"]);
    for (_, _, folder) in DATA_FOLDERS {
        lab.on(
            "pi2",
            &format!("! test -e {folder}/version-2 && ! test -e {folder}/meta.properties"),
        );
    }

    let reinitialize = [
        "--reinitialize",
        "kafka.broker@pi2",
        "--reinitialize",
        "zookeeper.server@pi2",
    ];
    let args = [&["deploy", path, "--yes"][..], &reinitialize[..]].concat();
    cli.run(&args).assert_success();
    cli.assert_up_to_date(&inventory);
    lab.on(
        "pi2",
        "grep -qx broker.id=2 /var/lib/kafka/broker/meta.properties",
    );
    for (n, message) in (0..).zip(&messages) {
        let read = consume_from(TOPIC, "pi2", n);
        assert!(read.contains(message), "{message} is not among {read:?}");
    }
    lab.mark_intact(DEFAULT_CLUSTER);
}
