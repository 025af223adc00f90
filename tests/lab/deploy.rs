//! A first deploy, and what must be true after it.

use crate::support::cli::{Cli, path_str};
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{DEFAULT_CLUSTER, HOSTS, Lab, ZOOKEEPER_HOSTS};

pub fn a_first_deploy_is_verified_and_a_second_changes_nothing(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().text());

    let first = cli.deploy(&inventory).assert_success();
    let events = first.events();
    assert_eq!(events.summary()["headline"], "deployed and verified");
    assert!(events.count("transfer") > 0, "packages were sent");
    let round_trip = events
        .named("checked")
        .any(|e| e["what"] == "round-trip" && e["outcome"]["outcome"] == "ok");
    assert!(round_trip, "a message went through each broker");

    let (starts, files) = (lab.unit_start_times(), list_all_managed_files(lab));
    let started = starts.values().filter(|at| **at > 0).count();
    assert_eq!(started, HOSTS.len() + ZOOKEEPER_HOSTS.len(), "{starts:?}");

    let second = cli.deploy(&inventory).assert_success();
    let events = second.events();
    let headline = events.summary()["headline"].as_str().unwrap_or_default();
    assert!(headline.starts_with("no change"), "{headline}");
    for kind in ["transfer", "step-finished", "batch-started", "wave-started"] {
        assert_eq!(events.count(kind), 0, "a second run has no `{kind}`");
    }
    cli.assert_up_to_date(&inventory);
    assert_eq!(starts, lab.unit_start_times(), "no unit may be restarted");
    assert_eq!(files, list_all_managed_files(lab), "no file may be touched");

    let listed = lab.on("pi1", "su - pw -c 'zkCli.sh ls /' 2>&1");
    assert!(listed.ends_with("zookeeper]\n"), "{listed}");
    assert!(!listed.contains("ERROR"), "{listed}");

    assert_roles_and_health(&cli);
    cli.run(&["verify", path_str(&inventory)])
        .assert_success()
        .assert_contains(&["verified"]);
    assert_eq!(
        starts,
        lab.unit_start_times(),
        "`status` and `verify` must not restart a unit"
    );
    lab.mark_intact(DEFAULT_CLUSTER);
}

fn list_all_managed_files(lab: &Lab) -> Vec<String> {
    HOSTS
        .iter()
        .map(|host| lab.list_managed_files(host))
        .collect()
}

/// Runs `status` without an inventory, so that it falls back to the last deployed inventory.
fn assert_roles_and_health(cli: &Cli) {
    let status = cli.run(&["status", "--json"]).assert_success();
    let status: serde_json::Value = serde_json::from_str(&status.stdout).unwrap();
    assert_eq!(status["healthy"], true, "{status}");
    let instances = status["instances"].as_array().unwrap();

    let count = |prefix: &str, role: &str| {
        let matches = |i: &&serde_json::Value| {
            let (name, actual_role) = (i["instance"].as_str(), i["role"].as_str());
            name.is_some_and(|n| n.starts_with(prefix))
                && actual_role.is_some_and(|r| r.starts_with(role))
        };
        instances.iter().filter(matches).count()
    };

    assert_eq!(count("zookeeper.server@", "leader"), 1, "{status}");
    assert_eq!(count("zookeeper.server@", "follower"), 2, "{status}");
    assert_eq!(count("kafka.broker@", "controller"), 1, "{status}");
    assert_eq!(count("kafka.broker@", "broker"), 4, "{status}");
}
