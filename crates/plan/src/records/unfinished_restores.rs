//! Tracks the stores in which a restore has started to replace the data, but has not finished.
//!
//! All hosts keep this list, so that it outlives a killed run, and is seen from any machine.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tracing::debug;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ServiceName;

use crate::hosts::paths::HostPaths;
use crate::input::PlanInput;

/// A restore into one store that has not ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnfinishedRestore {
    /// The backup, in the form that `--from` accepts.
    pub backup: String,
    /// The backup of the store's previous data, on the operator's machine; `None` if the store had
    /// no data, or replaces them by renaming.
    pub saved: Option<String>,
}

/// The unfinished restores by their store. A host's file has this as JSON.
pub type UnfinishedRestores = BTreeMap<ServiceName, UnfinishedRestore>;

/// Returns the unfinished restores into services of the inventory, merged from all hosts.
#[must_use]
pub fn find_unfinished_restores(input: PlanInput<'_>) -> UnfinishedRestores {
    let mut all = UnfinishedRestores::new();
    for (name, host) in input.cluster.listed_hosts() {
        let path = HostPaths::new(input.cluster, host).unfinished_restores_file();
        let Some(file) = input
            .facts
            .get(name)
            .and_then(|facts| facts.files.get(&path))
        else {
            continue;
        };
        match serde_json::from_str::<UnfinishedRestores>(&file.text) {
            Ok(restores) => all.extend(restores),
            Err(error) => {
                debug!(host = %name, %path, %error, "ignoring a damaged list of restores")
            }
        }
    }
    all.retain(|service, _| input.cluster.services.contains_key(service));
    all
}

impl UnfinishedRestore {
    /// Returns a note that the store may have partial data, with the commands to finish or undo the
    /// restore.
    #[must_use]
    pub fn to_note(&self, service: &ServiceName) -> Problem {
        let cause =
            format!("a restore of {service} has not ended: it may have only a part of its data");
        let command = format!("sdtd restore --only {service} --replace --from");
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
