//! Kafka Connect, its two built-in connectors, a plugin, and the charts at the end of a pipeline.

pub mod bad_input;
pub mod debezium;
pub mod faults;
pub mod no_code;

use serde_json::Value;

use crate::support::cli::Cli;
use crate::support::dashboard::wait_for;
use crate::support::lab::Lab;

/// Returns the output of `sdtd status --json`.
fn fetch_status(cli: &Cli) -> Value {
    serde_json::from_str(&cli.run(&["status", "--json"]).stdout).unwrap()
}

/// Waits until a connector's row in `sdtd status` meets a condition, and returns the row.
#[track_caller]
fn wait_for_connector(cli: &Cli, name: &str, holds: impl Fn(&Value) -> bool) -> Value {
    wait_for(&format!("the state of connector {name}"), 180, || {
        let status = fetch_status(cli);
        let mut rows = status["connectors"].as_array().into_iter().flatten();
        let row = rows.find(|row| row["connector"] == name && holds(row));
        row.cloned().ok_or_else(|| status["connectors"].to_string())
    })
}

/// Returns a command that runs SQL in the applications' database, on a host of PostgreSQL.
pub(super) fn psql_command(sql: &str) -> String {
    let sql = sdtd_model::format::shell::quote(sql);
    format!("/opt/postgresql/bin/psql -h /var/lib/sdtd-postgresql/tmp -U postgres app -qAtc {sql}")
}

/// Waits until a query on a host returns `expected`.
#[track_caller]
pub(super) fn wait_for_query_result(lab: &Lab, host: &str, sql: &str, expected: &str) {
    wait_for(&format!("`{sql}` gives {expected}"), 240, || {
        let result = lab.try_on(host, &psql_command(sql)).combined();
        (result.trim() == expected).then_some(()).ok_or(result)
    });
}

/// Returns the host of PostgreSQL's primary in the output of `sdtd status --json`.
fn find_primary(status: &Value) -> Option<String> {
    let mut instances = status["instances"].as_array()?.iter();
    let primary = instances.find(|row| row["role"] == "primary" && row["healthy"] == true)?;
    let name = primary["instance"].as_str()?;
    Some(name.strip_prefix("postgresql.server@")?.to_owned())
}
