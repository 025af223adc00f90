//! The connectors in `sdtd status`.

use std::collections::BTreeSet;

use serde::Serialize;

use sdtd_inventory::Cluster;
use sdtd_model::id::HostName;
use sdtd_monitor::{Finding, FindingKind};
use sdtd_plan_model::ConnectorsByService;

use super::output::OutputResult;
use super::{Output, remove_control_characters};

/// A connector, as a row of the table or in JSON.
#[derive(Debug, Default, Serialize)]
pub struct ConnectorRow {
    connector: String,
    /// The name of a `ConnectorState`; `absent` before its deploy, `stalled` if it gets no
    /// messages, and `unknown` if no worker responds.
    state: &'static str,
    /// Whether there is no finding about the connector.
    healthy: bool,
    tasks: usize,
    working_tasks: usize,
    hosts: BTreeSet<HostName>,
    detail: String,
}

/// Returns the rows of all deployed connectors, and of those that only the inventory has.
#[must_use]
pub fn connector_rows(
    cluster: &Cluster,
    deployed: &ConnectorsByService,
    findings: &[Finding],
) -> Vec<ConnectorRow> {
    let mut rows = Vec::new();
    for connector in deployed.values().flatten().flatten() {
        let finding = findings.iter().find(|finding| {
            let kinds = [FindingKind::ConnectorDown, FindingKind::ConnectorRejects];
            kinds.contains(&finding.kind) && finding.subject == connector.name
        });
        let stall = finding.filter(|found| {
            found.kind == FindingKind::ConnectorDown && connector.state.is_working()
        });
        rows.push(ConnectorRow {
            connector: connector.name.clone(),
            state: stall.map_or(connector.state.as_str(), |_| "stalled"),
            healthy: finding.is_none(),
            tasks: connector.tasks,
            working_tasks: connector.working_tasks,
            hosts: connector.hosts.clone(),
            detail: stall
                .map_or(&connector.detail, |found| &found.cause)
                .clone(),
        });
    }

    for (name, wanted) in &cluster.connectors {
        if rows.iter().any(|row| row.connector == name.as_str()) {
            continue;
        }
        let (state, detail) = match deployed.get(&wanted.service) {
            Some(None) => (
                "unknown",
                format!("no worker of {} answers", wanted.service),
            ),
            _ => ("absent", "it is not deployed".to_owned()),
        };
        rows.push(ConnectorRow {
            connector: name.to_string(),
            state,
            detail,
            ..ConnectorRow::default()
        });
    }
    rows.sort_by(|first, second| first.connector.cmp(&second.connector));
    rows
}

/// Writes the table of connectors, and below it the notes of the healthy ones. The others have findings.
///
/// # Errors
/// The I/O error if the output can't be written.
pub fn write_connector_table(out: &mut Output, rows: &[ConnectorRow]) -> OutputResult {
    let cells = rows.iter().map(|row| {
        vec![
            remove_control_characters(&row.connector),
            row.state.to_owned(),
            format!("{} of {}", row.working_tasks, row.tasks),
            row.hosts
                .iter()
                .map(HostName::as_str)
                .collect::<Vec<_>>()
                .join(", "),
        ]
    });
    let headers = ["Connector", "State", "Tasks", "Hosts"];
    out.write_table(&headers, &cells.collect::<Vec<_>>())?;

    for row in rows
        .iter()
        .filter(|row| row.healthy && !row.detail.is_empty())
    {
        let line = format!("{}: {}", row.connector, row.detail);
        out.write_wrapped(&remove_control_characters(&line))?;
    }
    Ok(())
}
