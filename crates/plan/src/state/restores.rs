//! Tracks the stores in which a restore has started to replace the data, but has not finished.
//!
//! All hosts keep this list, so that it outlives a killed run, and is seen from any machine.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tracing::debug;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::format::shell::quote;
use sdtd_model::id::ServiceName;

use super::files::StateFile;
use super::majority::{Electorate, Verdict};

/// A restore into one store that has not ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnfinishedRestore {
    /// The backup, in the form that `--from` accepts.
    pub backup: String,
    /// The backup of the store's previous data, on the operator's machine; `None` if the store had
    /// no data, or replaces them by renaming.
    pub saved: Option<String>,
    /// The databases, tables or topics that are being replaced; empty for the whole store.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub only: BTreeSet<String>,
}

/// The unfinished restores by their store. A host's file has this as JSON.
pub type UnfinishedRestores = BTreeMap<ServiceName, UnfinishedRestore>;

impl StateFile for UnfinishedRestores {
    const NAME: &str = "restoring.json";

    fn parse(text: &str) -> Option<Self> {
        let restores: Self = serde_json::from_str(text)
            .inspect_err(|error| debug!(line = error.line(), "a list of restores is damaged"))
            .ok()?;
        let is_line = |text: &String| !text.is_empty() && !text.contains(char::is_control);
        let is_valid = restores.values().all(|one| {
            one.saved
                .iter()
                .chain([&one.backup])
                .chain(&one.only)
                .all(is_line)
        });
        is_valid.then_some(restores)
    }

    fn to_text(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// Returns the unfinished restores into services of the inventory, unless most hosts deny them.
pub(super) fn agree_on_restores(members: &Electorate<'_>) -> UnfinishedRestores {
    let texts = members.texts_of::<UnfinishedRestores>();
    let lists: Vec<_> = texts
        .filter_map(|text| UnfinishedRestores::parse(text.unwrap_or("{}")))
        .collect();

    let mut all = UnfinishedRestores::new();
    for service in members.cluster.services.keys() {
        let restore = match members
            .majority
            .decide(lists.iter().map(|list| list.get(service)))
        {
            Verdict::Agreed(restore) => restore,
            // A needless warning does less harm than partial data that go unnoticed.
            Verdict::Open(restores) => restores.into_iter().flatten().next(),
        };
        all.extend(restore.map(|restore| (service.clone(), restore.clone())));
    }
    all
}

impl UnfinishedRestore {
    /// Whether a restore of `only`, which is empty for a whole store, replaces all of these data.
    #[must_use]
    pub fn is_within(&self, only: &BTreeSet<String>) -> bool {
        only.is_empty() || (!self.only.is_empty() && self.only.is_subset(only))
    }

    /// Returns a note that the store may have partial data, with the commands to finish or undo the
    /// restore.
    #[must_use]
    pub fn to_note(&self, service: &ServiceName) -> Problem {
        let cause =
            format!("a restore of {service} has not ended: it may have only a part of its data");
        let tables = self
            .only
            .iter()
            .map(|name| quote(&format!("{service}:{name}")));
        let only = if self.only.is_empty() {
            service.to_string()
        } else {
            tables.collect::<Vec<_>>().join(" --only ")
        };
        let command = format!("sdtd restore --only {only} --replace --from");
        let mut help = format!(
            "unless it is still running, finish it with `{command} {}`",
            self.backup
        );
        if let Some(saved) = &self.saved {
            help += &format!(", or bring back the earlier data with `{command} {saved}`");
        }
        Problem::new(ErrorCode::RestoreUnfinished, cause).with_help(help)
    }
}
