//! Turns the form of an action into a command line. No field can become an option or a file.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::cluster_state::ClusterState;

/// The maximum size of a message's key and value. They become one argument, for which Linux allows
/// 128 KiB, and escapes can double their size.
const MAX_MESSAGE_BYTES: usize = 60_000;
/// The maximum size of a form, in which URL encoding can triple a message's size.
pub(super) const MAX_FORM_BYTES: usize = 4 * MAX_MESSAGE_BYTES;
/// The response to a larger message or form.
pub(super) const TOO_LARGE: &str =
    "nothing was sent: the page takes 60 kB at most; `sdtd produce --file` sends larger messages";

/// The actions that the page offers.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ActionKind {
    #[default]
    Start,
    Stop,
    Restart,
    Scale,
    Rebalance,
    Replicate,
    Replace,
    Drill,
    Create,
    Delete,
    Send,
    Reset,
}

/// The fields of an action's form.
#[derive(Debug, Default, Deserialize)]
pub(super) struct ActionForm {
    kind: ActionKind,
    /// The service, instance, role, topic, group, host or drill.
    #[serde(default)]
    target: String,
    /// The number of members, replicas or partitions.
    #[serde(default)]
    count: u16,
    /// The host that takes over from a dead one; empty for the same host with a new disk.
    #[serde(default)]
    replacement: String,
    /// The key of a message; empty for none.
    #[serde(default)]
    key: String,
    /// The value of a message, or the position to which a group is reset.
    #[serde(default)]
    value: String,
}

/// The names that the forms of actions offer.
#[derive(Debug, Default, Serialize)]
pub(super) struct ActionChoices {
    /// The services, followed by the instances.
    selections: Vec<String>,
    roles: Vec<String>,
    topics: Vec<String>,
    groups: Vec<String>,
    hosts: Vec<String>,
    /// The English and the French title of each drill, by its name.
    drills: indexmap::IndexMap<String, [String; 2]>,
    /// Whether topics and groups may be missing, since something does not respond.
    is_incomplete: bool,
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
            is_incomplete: !state.snapshot.missing.is_empty(),
            roles: connection.scalable_roles.clone(),
            topics: topics.map(|topic| topic.name.clone()).collect(),
            groups: state
                .snapshot
                .groups
                .iter()
                .map(|group| group.name.clone())
                .collect(),
            hosts: connection
                .diagram
                .hosts
                .iter()
                .map(|host| host.name.clone())
                .collect(),
            drills: connection
                .drills
                .iter()
                .map(|drill| {
                    let french = drill.french_title.as_ref().unwrap_or(&drill.title);
                    (drill.name.clone(), [drill.title.clone(), french.clone()])
                })
                .collect(),
        }
    }
}

impl ActionForm {
    /// Returns the sdtd arguments that run this action.
    ///
    /// # Errors
    /// The reason if a name is not in `choices`, or looks like an option.
    pub fn to_arguments(&self, choices: &ActionChoices) -> Result<Vec<String>, &'static str> {
        let target = &self.target;
        let is_known = match self.kind {
            ActionKind::Start | ActionKind::Stop | ActionKind::Restart => {
                choices.selections.contains(target)
            }
            ActionKind::Scale => choices.roles.contains(target),
            ActionKind::Replicate | ActionKind::Delete | ActionKind::Send => {
                choices.topics.contains(target)
            }
            ActionKind::Replace => {
                choices.hosts.contains(target)
                    && (self.replacement.is_empty() || choices.hosts.contains(&self.replacement))
            }
            ActionKind::Reset => choices.groups.contains(target),
            ActionKind::Drill => choices.drills.contains_key(target),
            ActionKind::Rebalance | ActionKind::Create => true,
        };

        if self.key.len() + self.value.len() > MAX_MESSAGE_BYTES {
            return Err(TOO_LARGE);
        }
        if !is_known && choices.is_incomplete {
            return Err(
                "nothing was done, since the brokers do not answer; the overview shows why",
            );
        }
        if !is_known {
            return Err("the cluster has no such name; reload the page");
        }
        // Any client can create a topic whose name looks like an option, such as `--yes`.
        if target.starts_with('-') {
            return Err("a name that begins with `-` needs the command line");
        }
        Ok(self.command_words())
    }

    fn command_words(&self) -> Vec<String> {
        let target = self.target.as_str();
        let count = &self.count.to_string();
        let role_count = &format!("{target}={count}");
        let position = &format!("--to={}", self.value);
        let key = Some(&self.key).filter(|key| !key.is_empty());
        let message = &json!({ "key": key, "value": self.value.replace("\r\n", "\n") }).to_string();

        let words: &[&str] = match self.kind {
            ActionKind::Start => &["start", "--only", target],
            ActionKind::Stop => &["stop", "--only", target],
            ActionKind::Restart => &["restart", "--only", target],
            ActionKind::Scale => &["scale", "--role", role_count],
            ActionKind::Rebalance => &["rebalance"],
            ActionKind::Replicate => &["topics", "alter", target, "--replication", count],
            ActionKind::Replace if self.replacement.is_empty() => &["replace", target],
            ActionKind::Replace => &["replace", target, "--with", &self.replacement],
            ActionKind::Drill => &["drill", "run", target],
            ActionKind::Create => &["topics", "create", target, "--partitions", count],
            ActionKind::Delete => &["topics", "delete", target],
            ActionKind::Send => &["produce", target, "--format", "json", message],
            ActionKind::Reset => &["groups", "reset", target, position],
        };
        words.iter().map(|word| (*word).to_owned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_names_become_arguments() {
        let choices = ActionChoices {
            topics: vec!["clicks".to_owned(), "--yes".to_owned()],
            groups: vec!["g".to_owned()],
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
            (ActionKind::Create, "--yes", "", None),
            (ActionKind::Delete, "gone", "", None),
            (
                ActionKind::Reset,
                "g",
                "",
                Some("groups reset g --to=--yes"),
            ),
            (
                ActionKind::Send,
                "clicks",
                "",
                Some(r#"produce clicks --format json {"key":null,"value":"--yes"}"#),
            ),
            (ActionKind::Drill, "/tmp/mine.yaml", "", None),
        ] {
            let form = ActionForm {
                kind,
                target: target.to_owned(),
                count: 2,
                replacement: replacement.to_owned(),
                value: "--yes".to_owned(),
                ..ActionForm::default()
            };
            assert_eq!(
                form.to_arguments(&choices)
                    .ok()
                    .map(|words| words.join(" "))
                    .as_deref(),
                expected
            );
        }
    }
}
