//! Explains why an instance keeps crashing, and names the commands that repair it.

use std::time::Duration;

use sdtd_host::HostStatePaths;
use sdtd_plan_model::{ClusterView, InstanceView};

use crate::exec::log_excerpt::{compile_patterns, is_error_line, select_log_lines};

use super::probe::Prober;

/// How many lines of a log are searched for its errors.
const MAX_SEARCHED_LINES: usize = 2000;

/// What the JVM and Python log if a file of an installed package is damaged.
const DAMAGED_PACKAGE_SIGNS: [&str; 7] = [
    "NoClassDefFoundError",
    "ClassNotFoundException",
    "ClassFormatError",
    "Could not find or load main class",
    "ZipException",
    "error while loading shared libraries",
    "source code string cannot contain null bytes",
];

/// What the JVM prints if it refuses its options.
const RUNTIME_REFUSAL: &str = "Could not create the Java Virtual Machine";

impl Prober {
    /// Returns up to `max_lines` of an instance's log that explain a failure best; none if its host
    /// does not respond. Lines older than `since` are left out.
    pub async fn read_log_excerpt(
        &self,
        state_paths: &HostStatePaths,
        member: &InstanceView,
        since: Option<Duration>,
        max_lines: usize,
    ) -> Vec<String> {
        let Some(remote) = self.connected_hosts.get(&member.id.host) else {
            return Vec::new();
        };
        let log = remote
            .read_log_tail(state_paths, member, MAX_SEARCHED_LINES, since)
            .await;
        let role = self.view.role_view(&member.id);
        let hidden_lines = role.map(|role| role.hidden_log_lines.as_slice());
        let hidden_lines = compile_patterns(hidden_lines.unwrap_or_default());
        select_log_lines(&log, &hidden_lines, max_lines)
    }
}

/// Names the command that repairs a package; `None` unless this log excerpt shows a damaged one.
#[must_use]
pub fn package_repair_advice(log: &[String]) -> Option<String> {
    let is_sign = |line: &String| DAMAGED_PACKAGE_SIGNS.iter().any(|sign| line.contains(sign));
    let advice = "a file of its package may be damaged: `sdtd deploy --deep` finds and replaces it";
    log.iter().any(is_sign).then(|| advice.to_owned())
}

/// Names the command that copies an instance's data from its peers; `None` if that can't be done,
/// or this log excerpt gives no reason for it.
#[must_use]
pub fn data_repair_advice(
    view: &ClusterView,
    member: &InstanceView,
    log: &[String],
) -> Option<String> {
    let role = view.role_view(&member.id)?;
    // Without an error in its log, the service has failed before it read its data.
    let has_error = log.iter().any(|line| is_error_line(line))
        && !log.iter().any(|line| line.contains(RUNTIME_REFUSAL));
    (has_error && role.can_be_rebuilt && view.peers(member).count() > 1).then(|| {
        format!(
            "if its data are damaged, `sdtd deploy --reinitialize {}` moves them aside and copies \
             them from the others",
            member.id
        )
    })
}
