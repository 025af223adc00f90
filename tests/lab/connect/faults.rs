//! A sink outlives its database. `trials/` kills its workers, brokers and the primary.

use crate::support::cli::Cli;
use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;

use super::{wait_for_connector, wait_for_query_result};

/// The sink refills its table from the topic, after the database is lost and after an older backup
/// is restored.
pub fn the_only_database_is_lost_and_restored(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let services = "
services:
  kafka: { mode: kraft, combined: true, brokers: [pi1] }
  postgresql: { servers: [pi2] }
  connect: { workers: [pi1] }
topics: { numbers: { partitions: 2 } }
connectors:
  store: { class: PostgresSink, config: { topics: numbers, table: raw.numbers } }
";
    let text = Inventory::new().with_services(services);
    let inventory = cli.write_inventory(&text.replace("memory: 1G", "memory: 2G"));
    cli.deploy(&inventory).assert_success();
    let run = |line: &str| cli.run(&line.split(' ').collect::<Vec<_>>());
    let count = "select count(*) from raw.numbers";

    run("produce numbers --sample clicks --count 100").assert_success();
    wait_for_query_result(lab, "pi2", count, "100");
    run("backup --only postgresql --to backups").assert_success();
    run("produce numbers --sample clicks --count 50").assert_success();
    wait_for_query_result(lab, "pi2", count, "150");

    lab.run(&["kill", "pi2"]);
    wait_for_connector(&cli, "store", |row| row["state"] == "retrying");
    run("replace pi2 --with pi3 --yes")
        .assert_code(6)
        .assert_contains(&["pi2 had the only copy", "--accept-loss postgresql"]);
    run("replace pi2 --with pi3 --accept-loss postgresql --yes").assert_success();
    wait_for_query_result(lab, "pi3", count, "150");

    run("restore --only postgresql --from backups --replace --yes").assert_success();
    wait_for_query_result(lab, "pi3", count, "150");
}
