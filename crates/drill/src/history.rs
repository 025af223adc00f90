//! The timeline of a drill, and the file in which this machine keeps all drills of a cluster.

use std::io::{self, Write as _};
use std::path::Path;

use serde::{Deserialize, Serialize};
use tracing::debug;

use sdtd_driver::drill::LoadVerdict;

/// The file in a cluster's state folder that keeps its drills, one line of JSON for each.
const HISTORY_FILE: &str = "drills.jsonl";

/// A moment in a drill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Milestone {
    /// The fault begins.
    Fault,
    /// The other members have detected the target's failure.
    Noticed,
    /// Other members have taken over the target's leadership.
    NewLeader,
    /// The fault is over, and the target runs again.
    Back,
    /// The cluster is healthy, with all replicas in sync.
    InSync,
}

impl Milestone {
    /// Returns the milestone's name for display.
    #[must_use]
    pub fn display_name(self) -> &'static str {
        match self {
            Self::Fault => "fault",
            Self::Noticed => "noticed",
            Self::NewLeader => "new leader",
            Self::Back => "back",
            Self::InSync => "in sync",
        }
    }
}

/// The milestones that were seen, in order, each with the milliseconds since the fault began. The
/// cluster is polled about once a second, so a milestone may be recorded up to a second late.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline(pub Vec<(Milestone, u64)>);

impl Timeline {
    /// Adds a milestone, unless it was seen before.
    pub(crate) fn note(&mut self, milestone: Milestone, after_ms: u64) {
        if self.0.iter().all(|(seen, _)| *seen != milestone) {
            self.0.push((milestone, after_ms));
            self.0.sort_by_key(|(_, after_ms)| *after_ms);
        }
    }
}

/// The history entry of a finished drill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastDrill {
    /// When the drill ended, in milliseconds since 1970.
    pub time_ms: u64,
    /// What the drill does, in a few words.
    pub title: String,
    /// The title in French, if the drill has one.
    pub french_title: Option<String>,
    /// The instance, role or topic that the fault was about.
    pub target: Option<String>,
    /// The problems that the drill found; empty if it passed.
    pub wrong: Vec<String>,
    /// How many messages were acknowledged; `None` if they were not checked.
    pub acknowledged: Option<u64>,
    /// How many acknowledged messages were lost; `None` if they were not checked.
    pub lost: Option<usize>,
    /// The longest time in which a partition acknowledged nothing, in milliseconds.
    pub pause_ms: Option<u64>,
    /// The drill's milestones with their times.
    pub timeline: Timeline,
}

impl PastDrill {
    /// Reads the drills of the cluster with this state folder, the oldest first. It skips damaged
    /// lines, and a missing file has none.
    #[must_use]
    pub fn read_all(state_folder: &Path) -> Vec<Self> {
        let text = std::fs::read_to_string(state_folder.join(HISTORY_FILE))
            .inspect_err(|error| debug!(%error, "could not read earlier drills"))
            .unwrap_or_default();

        let mut drills = Vec::new();
        for line in text.lines() {
            match serde_json::from_str(line) {
                Ok(drill) => drills.push(drill),
                Err(error) => debug!(%error, "skipped a damaged drill"),
            }
        }
        drills
    }

    /// Appends this entry to the drill history of the cluster with this state folder.
    ///
    /// # Errors
    /// The I/O error if the file can't be written.
    pub fn append_to(&self, state_folder: &Path) -> io::Result<()> {
        let line = serde_json::to_string(self)? + "\n";
        let mut file = std::fs::File::options()
            .create(true)
            .append(true)
            .open(state_folder.join(HISTORY_FILE))?;
        file.write_all(line.as_bytes())
    }
}

/// Counts the acknowledged messages that were missing or changed in the worst read pass; `None` if
/// the topic was never read.
#[must_use]
pub fn count_lost_messages(verdict: &LoadVerdict) -> Option<usize> {
    let passes = verdict.rounds.iter();
    passes.map(|pass| pass.lost.len() + pass.other.len()).max()
}
