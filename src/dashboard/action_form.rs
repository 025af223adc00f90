//! Turns the form of an action into a command line. Only names that the cluster has get into it.

use serde::{Deserialize, Serialize};

use super::cluster_state::ClusterState;

/// The actions that the page offers.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ActionKind {
    Start,
    Stop,
    Restart,
    Scale,
    Rebalance,
    Replicate,
    Replace,
    Drill,
}

/// The fields of an action's form.
#[derive(Debug, Deserialize)]
pub(super) struct ActionForm {
    kind: ActionKind,
    /// The service, instance, role, topic, host or drill.
    #[serde(default)]
    target: String,
    /// The number of members or replicas.
    #[serde(default)]
    count: u16,
    /// The host that takes over from a dead one; empty for the same host with a new disk.
    #[serde(default)]
    replacement: String,
}

/// The names that the forms of actions offer.
#[derive(Debug, Default, Serialize)]
pub(super) struct ActionChoices {
    /// The services, followed by the instances.
    selections: Vec<String>,
    roles: Vec<String>,
    topics: Vec<String>,
    hosts: Vec<String>,
    /// The title of each drill, by its name.
    drills: indexmap::IndexMap<String, String>,
}

impl ActionChoices {
    /// Lists the names that the cluster has; none before it is connected.
    pub fn from_cluster_state(state: &ClusterState) -> Self {
        let Some(connection) = &state.connection else {
            return Self::default();
        };

        let services = connection
            .diagram
            .services
            .iter()
            .map(|service| service.name.clone());
        let instances = connection
            .prober
            .view
            .members
            .iter()
            .map(|member| member.id.to_string());
        let topics = state
            .snapshot
            .topics
            .iter()
            .filter(|topic| !topic.is_internal);

        Self {
            selections: services.chain(instances).collect(),
            roles: connection.scalable_roles.clone(),
            topics: topics.map(|topic| topic.name.clone()).collect(),
            hosts: connection
                .diagram
                .hosts
                .iter()
                .map(|host| host.name.clone())
                .collect(),
            drills: connection
                .drills
                .iter()
                .map(|drill| (drill.name.clone(), drill.title.clone()))
                .collect(),
        }
    }
}

impl ActionForm {
    /// Returns the sdtd arguments that run this action; `None` if a name is not in `choices`, or
    /// looks like an option.
    pub fn to_arguments(&self, choices: &ActionChoices) -> Option<Vec<String>> {
        let Self {
            target,
            count,
            replacement,
            ..
        } = self;
        let (is_known, line) = match self.kind {
            ActionKind::Start => (
                choices.selections.contains(target),
                format!("start --only {target}"),
            ),
            ActionKind::Stop => (
                choices.selections.contains(target),
                format!("stop --only {target}"),
            ),
            ActionKind::Restart => (
                choices.selections.contains(target),
                format!("restart --only {target}"),
            ),
            ActionKind::Scale => (
                choices.roles.contains(target),
                format!("scale --role {target}={count}"),
            ),
            ActionKind::Rebalance => (true, "rebalance".to_owned()),
            ActionKind::Replicate => (
                choices.topics.contains(target),
                format!("topics alter {target} --replication {count}"),
            ),
            ActionKind::Replace if replacement.is_empty() => {
                (choices.hosts.contains(target), format!("replace {target}"))
            }
            ActionKind::Replace => (
                choices.hosts.contains(target) && choices.hosts.contains(replacement),
                format!("replace {target} --with {replacement}"),
            ),
            ActionKind::Drill => (
                choices.drills.contains_key(target),
                format!("drill run {target}"),
            ),
        };

        // Any client can create a topic whose name looks like an option, such as `--yes`.
        let is_plain_word = !target.starts_with('-') && !target.contains(' ');
        (is_known && is_plain_word).then(|| line.split(' ').map(str::to_owned).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_names_become_arguments() {
        let choices = ActionChoices {
            topics: vec!["clicks".to_owned(), "--yes".to_owned()],
            hosts: vec!["a".to_owned(), "b".to_owned()],
            ..ActionChoices::default()
        };
        for (kind, target, replacement, expected) in [
            (
                ActionKind::Replicate,
                "clicks",
                "",
                Some("topics alter clicks --replication 2"),
            ),
            (ActionKind::Replicate, "--yes", "", None),
            (ActionKind::Replace, "a", "b", Some("replace a --with b")),
            (ActionKind::Replace, "a", "b --yes", None),
            (ActionKind::Drill, "/tmp/mine.yaml", "", None),
        ] {
            let form = ActionForm {
                kind,
                target: target.to_owned(),
                count: 2,
                replacement: replacement.to_owned(),
            };
            assert_eq!(
                form.to_arguments(&choices)
                    .map(|words| words.join(" "))
                    .as_deref(),
                expected
            );
        }
    }
}
