//! Connectors as workers report them, and their changes in a plan. See `docs/design/connectors.md`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use sdtd_model::id::{ConnectorName, HostName, ServiceName};

/// The connectors of each deployed service that runs some; `None` if none of its workers answers.
pub type ConnectorsByService = BTreeMap<ServiceName, Option<Vec<ObservedConnector>>>;

/// A change of the connectors of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectorChange {
    /// The service.
    pub service: ServiceName,
    /// Its hook that makes the change.
    pub agent: String,
    /// Its description for people.
    pub text: String,
    /// What is done.
    pub action: ConnectorAction,
}

/// What an agent is asked to do. It may be asked again without harm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case")]
pub enum ConnectorAction {
    /// Gives a connector these settings, restarts its failed tasks, and waits until it works.
    Put {
        /// The connector.
        name: ConnectorName,
        /// All its settings, by upstream key.
        config: BTreeMap<String, String>,
    },
    /// Removes the connectors that sdtd has created, except these. Their offsets stay.
    KeepOnly {
        /// The connectors that stay.
        names: BTreeSet<ConnectorName>,
    },
}

/// What one worker says about a connector.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ConnectorReport {
    /// Its name.
    pub name: String,
    /// Its settings, if sdtd has created it. Somebody may have put a secret there, so they are not
    /// passed on.
    #[serde(default, skip_serializing)]
    pub config: Option<BTreeMap<String, String>>,
    /// The number of its tasks on all workers.
    pub task_count: usize,
    /// The state of the connector itself, apart from its tasks.
    #[serde(flatten)]
    pub own: TaskReport,
    /// The tasks on this worker. Only its own word shows that a task's worker is alive.
    pub tasks: Vec<TaskReport>,
}

/// The state of a task, or of a connector apart from its tasks.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TaskReport {
    /// Its state.
    pub state: ConnectorState,
    /// The cause of that state, or a note; may be empty.
    #[serde(default)]
    pub detail: String,
}

/// The state of a connector or of a task, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConnectorState {
    /// It has ended with an error, and stays so until a deploy restarts it.
    Failed,
    /// The system that it reads or writes fails, and it keeps trying.
    Retrying,
    /// No worker that answers runs it.
    Unassigned,
    /// Somebody has paused it.
    Paused,
    /// It works, but has lately put bad messages aside.
    Rejecting,
    /// It works.
    Running,
}

impl ConnectorState {
    /// Returns its name, as in JSON.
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

/// A connector as the reports of all workers show it together.
#[derive(Debug, Clone, Serialize)]
pub struct ObservedConnector {
    /// Its name.
    pub name: String,
    /// Its settings, if sdtd has created it.
    #[serde(skip)]
    pub config: Option<BTreeMap<String, String>>,
    /// The worst state of itself and of its tasks.
    pub state: ConnectorState,
    /// The cause of that state, or a note; may be empty.
    pub detail: String,
    /// The number of its tasks.
    pub tasks: usize,
    /// How many of them work.
    pub working_tasks: usize,
    /// The hosts that have its tasks.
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
        let tasks = Vec::from_iter(reports.iter().flat_map(|(_, report)| &report.tasks));
        let missing = (tasks.len() < first.task_count.max(1)).then(|| TaskReport {
            state: ConnectorState::Unassigned,
            detail: "a task waits for a worker".to_owned(),
        });

        // A paused connector has no tasks to miss.
        let missing = missing.filter(|_| first.own.state.is_working());
        let all = tasks.iter().copied().chain(&missing).chain([&first.own]);
        let worst = all.min_by_key(|task| (task.state, task.detail.is_empty()));
        let worst = worst.unwrap_or(&first.own);

        let with_tasks = reports.iter().filter(|(_, one)| !one.tasks.is_empty());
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
        let reports = Vec::from_iter(tasks_by_worker.iter().map(|states| {
            let tasks = states
                .iter()
                .map(|one| json!({ "state": one, "detail": one }));
            let tasks = Vec::from_iter(tasks);
            let report =
                json!({ "name": "x", "state": "running", "task_count": 2, "tasks": tasks });
            serde_json::from_value::<ConnectorReport>(report).unwrap()
        }));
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
    fn a_task_that_no_worker_claims_does_not_run() {
        let connector = join(&[&["running"], &[]]);
        assert_eq!(connector.state, ConnectorState::Unassigned);
        assert_eq!(connector.working_tasks, 1);
    }
}
