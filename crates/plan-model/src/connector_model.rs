//! Connectors as workers report them, and their changes in a plan. See `docs/design/connectors.md`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use sdtd_model::id::{ConnectorName, HostName, ServiceName};

/// The connectors of each deployed service that runs connectors; `None` if none of its workers
/// responds.
pub type ConnectorsByService = BTreeMap<ServiceName, Option<Vec<ObservedConnector>>>;

/// A change of the connectors of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectorChange {
    /// The service whose connectors change.
    pub service: ServiceName,
    /// The service's hook that makes the change.
    pub agent: String,
    /// A human-readable description of the change.
    pub text: String,
    /// The request to the agent.
    pub action: ConnectorAction,
}

/// A request to a connector agent. Every request is idempotent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case")]
pub enum ConnectorAction {
    /// Sets a connector's config, restarts its failed tasks, and waits until the connector works.
    Put {
        /// The connector whose config is set.
        name: ConnectorName,
        /// The connector's complete config, by upstream key.
        config: BTreeMap<String, String>,
    },
    /// Removes the connectors that sdtd has created, except those in `names`. Offsets are kept.
    KeepOnly {
        /// The connectors that stay.
        names: BTreeSet<ConnectorName>,
    },
}

/// One worker's report on a connector.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ConnectorReport {
    /// The connector's name.
    pub name: String,
    /// The connector's config, if sdtd created the connector. It may contain secrets, so it is
    /// never serialized.
    #[serde(default, skip_serializing)]
    pub config: Option<BTreeMap<String, String>>,
    /// The number of the connector's tasks across all workers.
    pub task_count: usize,
    /// The state of the connector itself, apart from its tasks.
    #[serde(flatten)]
    pub own: TaskReport,
    /// The tasks on this worker. Only a worker's own report proves that the worker is alive.
    pub tasks: Vec<TaskReport>,
}

/// The state of a task, or of a connector apart from its tasks.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TaskReport {
    /// The state of the task or connector.
    pub state: ConnectorState,
    /// The cause of the state, or a note; may be empty.
    #[serde(default)]
    pub detail: String,
}

/// The state of a connector or of a task, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConnectorState {
    /// The connector or task ended with an error, and stays failed until a deploy restarts it.
    Failed,
    /// The external system is failing, and the connector or task keeps retrying.
    Retrying,
    /// No responding worker runs the connector or task.
    Unassigned,
    /// The connector or task was paused.
    Paused,
    /// The connector or task works, but has recently rejected bad messages.
    Rejecting,
    /// The connector or task works.
    Running,
}

impl ConnectorState {
    /// Returns the state's name, as in JSON.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Retrying => "retrying",
            Self::Unassigned => "unassigned",
            Self::Paused => "paused",
            Self::Rejecting => "rejecting",
            Self::Running => "running",
        }
    }

    /// Whether data flow in this state.
    #[must_use]
    pub fn is_working(self) -> bool {
        self >= Self::Rejecting
    }
}

/// A connector's status, merged from the reports of all workers.
#[derive(Debug, Clone, Serialize)]
pub struct ObservedConnector {
    /// The connector's name.
    pub name: String,
    /// The connector's config, if sdtd created the connector.
    #[serde(skip)]
    pub config: Option<BTreeMap<String, String>>,
    /// The worst state among the connector and its tasks.
    pub state: ConnectorState,
    /// The cause of the state, or a note; may be empty.
    pub detail: String,
    /// The number of the connector's tasks.
    pub tasks: usize,
    /// The number of tasks that are processing data.
    pub working_tasks: usize,
    /// The hosts that run the connector's tasks.
    pub hosts: BTreeSet<HostName>,
}

/// Joins the reports of workers, each with its host. The result is sorted by name.
pub fn join_reports<'a>(
    reports: impl IntoIterator<Item = (&'a HostName, &'a ConnectorReport)>,
) -> Vec<ObservedConnector> {
    let mut by_name: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (host, report) in reports {
        let of_connector = by_name.entry(&report.name).or_default();
        of_connector.push((host, report));
    }

    let mut connectors = Vec::new();
    for reports in by_name.into_values() {
        let (_, first) = reports[0];
        let tasks = reports.iter().flat_map(|(_, report)| &report.tasks);
        let tasks: Vec<_> = tasks.collect();
        let missing = (tasks.len() < first.task_count.max(1)).then(|| TaskReport {
            state: ConnectorState::Unassigned,
            detail: "a task waits for a worker".to_owned(),
        });

        // A paused connector has no tasks to miss.
        let missing = missing.filter(|_| first.own.state.is_working());
        let all = tasks.iter().copied().chain(&missing).chain([&first.own]);
        let worst = all.min_by_key(|task| (task.state, task.detail.is_empty()));
        let worst = worst.unwrap_or(&first.own);

        let with_tasks = reports
            .iter()
            .filter(|(_, report)| !report.tasks.is_empty());
        connectors.push(ObservedConnector {
            name: first.name.clone(),
            config: first.config.clone(),
            state: worst.state,
            detail: sdtd_model::secret::mask_all(&worst.detail),
            tasks: first.task_count,
            working_tasks: tasks.iter().filter(|task| task.state.is_working()).count(),
            hosts: with_tasks.map(|(host, _)| (*host).clone()).collect(),
        });
    }
    connectors
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn join(tasks_by_worker: &[&[&str]]) -> ObservedConnector {
        let host: HostName = "a".parse().unwrap();
        let reports: Vec<_> = tasks_by_worker
            .iter()
            .map(|states| {
                let tasks: Vec<_> = states
                    .iter()
                    .map(|state| json!({ "state": state, "detail": state }))
                    .collect();
                let report =
                    json!({ "name": "x", "state": "running", "task_count": 2, "tasks": tasks });
                serde_json::from_value::<ConnectorReport>(report).unwrap()
            })
            .collect();
        join_reports(reports.iter().map(|report| (&host, report))).remove(0)
    }

    #[test]
    fn a_connector_has_the_worst_state_of_its_tasks() {
        assert_eq!(join(&[&["running"], &["running"]]).working_tasks, 2);
        let connector = join(&[&["rejecting"], &["retrying"]]);
        assert_eq!(connector.state, ConnectorState::Retrying);
        assert_eq!(connector.detail, "retrying");
    }

    #[test]
    fn unreported_task_is_unassigned() {
        let connector = join(&[&["running"], &[]]);
        assert_eq!(connector.state, ConnectorState::Unassigned);
        assert_eq!(connector.working_tasks, 1);
    }
}
