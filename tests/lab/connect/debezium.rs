//! Debezium's source for PostgreSQL as a plugin, with the commands and the inventory of
//! `docs/guides/connectors.md`.

use crate::support::cli::{Cli, run_with_timeout};
use crate::support::dashboard::wait_for;
use crate::support::golden::project_path;
use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;

use super::psql_command;

pub fn the_changes_of_a_table_reach_a_topic(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let page = std::fs::read_to_string(project_path("docs/guides/connectors.md")).unwrap();
    let section = page.split("\n## Plugins").nth(1).unwrap();
    let block = |language: &str| {
        let after_fence = section.split(&format!("```{language}\n")).nth(1).unwrap();
        after_fence.split("```").next().unwrap()
    };
    run_with_timeout(&mut cli.shell(block("sh")), 600).assert_success();

    // The table must exist before the connector.
    let text = Inventory::new().with_services(block("yaml"));
    let text = format!("security: on\n{}", text.replace("memory: 1G", "memory: 2G"));
    let inventory = cli.write_inventory(text.split("connectors:").next().unwrap());
    cli.deploy(&inventory).assert_success();
    let status = super::fetch_status(&cli);
    let host = super::find_primary(&status).unwrap();
    let run_sql = |sql: &str| lab.on(&host, &psql_command(&format!("set role app; {sql}")));
    run_sql("create table orders (id serial primary key, item text)");
    run_sql("insert into orders (item) values ('before')");

    cli.write_inventory(&text);
    cli.deploy(&inventory).assert_success();
    cli.assert_up_to_date(&inventory);

    cli.run(&["stop", "--only", "connect", "--yes"])
        .assert_success();
    run_sql("update orders set item = 'meanwhile'");
    cli.run(&["start", "--only", "connect", "--yes"])
        .assert_success();
    wait_for("the snapshot and the update", 120, || {
        let changes = cli.run(&["consume", "shop.public.orders"]).stdout;
        let has_item = |item| changes.contains(&format!(r#""after":{{"id":1,"item":"{item}"}}"#));
        let is_complete = has_item("before") && has_item("meanwhile");
        is_complete.then_some(()).ok_or(changes)
    });
}
