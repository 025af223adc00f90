//! Jobs as data: what an engine stores and reports about them, and the changes that a plan makes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use sdtd_model::event::Problem;
use sdtd_model::id::{JobName, ServiceName};
use sdtd_model::{DesiredJob, JobDefinition};

/// One submission of a job: its ID, its definition, and the saved state from which it starts.
/// The engine keeps the run alive until it ends; a run that has ended never runs again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRun {
    /// The run's ID, 32 hexadecimal digits. It is recorded before the submission, which makes
    /// submitting idempotent.
    pub id: String,
    /// The program and settings with which the job was submitted.
    pub definition: JobDefinition,
    /// The savepoint or checkpoint from which the run starts; `None` if it starts without state.
    pub from: Option<String>,
    /// Whether the run ignores restored state that it can't use because a later version of the job
    /// added it.
    #[serde(default)]
    pub ignores_extra_state: bool,
    /// Whether the run is another version than the one that wrote its state, so that the engine must
    /// refuse a state of another computation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub checks_state: bool,
    /// The saved state that the run discards because a fresh start was requested. The engine must
    /// not resume from checkpoints that the program has placed by itself either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discards: Option<String>,
    /// Where a restore has placed the job. A source without saved state begins there, unless the
    /// job must read all messages again to rebuild its results.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub positions: JobPositions,
}

/// The offset of the next message for a job, by topic, source and partition. The engine names the
/// sources, of which several can read the same topic.
pub type JobPositions = BTreeMap<String, BTreeMap<String, BTreeMap<i32, i64>>>;

/// The stored record of a job: its latest run, and whether that version has proved to work.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRecord {
    /// The job's latest run. All earlier runs have ended.
    pub run: JobRun,
    /// Whether the version of the latest run has proved to work.
    pub phase: RolloutPhase,
}

/// Whether a version of a job is still being tried, has proved to work, or has failed its trial.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RolloutPhase {
    /// The version is being tried.
    Trial {
        /// The run of the previous version that starts if the trial fails.
        fallback: Option<Box<JobRun>>,
    },
    /// The version has run and completed a checkpoint.
    Accepted,
    /// The version failed its trial, and there was no previous one.
    Rejected,
}

/// The state that an engine reports for a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    /// The engine does not know the run.
    #[default]
    Absent,
    /// The run waits for resources, or for its first checkpoint.
    Starting,
    /// The run is active, and has completed a checkpoint since its last failure.
    Running,
    /// The run is active and has input, but has made no progress for a while.
    Stalled,
    /// The run failed, and the engine is retrying.
    Restarting,
    /// The run failed, and the engine has given up.
    Failed,
    /// The run was stopped or cancelled.
    Stopped,
    /// The run has processed all of its bounded input.
    Finished,
}

impl JobState {
    /// Whether the run is starting, running, stalled or restarting.
    #[must_use]
    pub fn is_active(self) -> bool {
        matches!(
            self,
            Self::Starting | Self::Running | Self::Stalled | Self::Restarting
        )
    }

    /// Returns the state's display name, which is also its name in JSON.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Absent => "absent",
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Stalled => "stalled",
            Self::Restarting => "restarting",
            Self::Failed => "failed",
            Self::Stopped => "stopped",
            Self::Finished => "finished",
        }
    }
}

/// An engine's report on a job's run: its state, its last failure, and where its saved state is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct JobStatus {
    /// The run's state.
    pub state: JobState,
    /// A short human-readable summary, such as `12 checkpoints`.
    pub detail: String,
    /// The engine's error lines, if the run is restarting or has failed. The last line is the root
    /// cause.
    pub error: Vec<String>,
    /// The latest saved state that this run wrote. Engines need not report it while the run is
    /// active.
    pub restore_point: Option<String>,
    /// The run's record counts since its last start.
    #[serde(flatten)]
    pub flow: JobFlow,
}

/// The records that a job has processed since its last start. A figure is `None` if it is unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct JobFlow {
    /// The number of records that the job has read.
    pub records_in: Option<u64>,
    /// The number of records that the job has written.
    pub records_out: Option<u64>,
    /// The job's consumer lag: the messages in its topics that it has not read yet.
    pub lag: Option<u64>,
}

/// A job as an instance of its engine reports it to monitors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobReport {
    /// The job's name.
    pub name: String,
    /// The status of the job's latest run.
    #[serde(flatten)]
    pub status: JobStatus,
}

impl JobReport {
    /// Returns the root cause of the job's failure, or else a short summary of its state.
    #[must_use]
    pub fn description(&self) -> &str {
        self.status.error.last().unwrap_or(&self.status.detail)
    }
}

/// A deployed job: its record, and the present status of its run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedJob {
    /// The job's stored record.
    pub record: JobRecord,
    /// The status of the record's run.
    pub status: JobStatus,
}

impl ObservedJob {
    /// Returns the saved state from which the next run resumes: this run's latest, else the state
    /// it started from. The starting state of a finished run is not reused.
    #[must_use]
    pub fn restore_point(&self) -> Option<String> {
        let start = self
            .record
            .run
            .from
            .clone()
            .filter(|_| self.status.state != JobState::Finished);
        self.status.restore_point.clone().or(start)
    }

    /// Whether the job's latest run has this definition, and that version has passed its trial.
    #[must_use]
    pub fn has_accepted(&self, definition: &JobDefinition) -> bool {
        self.record.phase == RolloutPhase::Accepted && self.record.run.definition == *definition
    }
}

/// The deployed jobs of an engine by name, or the reason why they are unknown.
pub type EngineJobs = Result<BTreeMap<JobName, ObservedJob>, Problem>;

/// The jobs of each deployed service that runs jobs.
pub type JobsByEngine = BTreeMap<ServiceName, EngineJobs>;

/// A planned change of a job, with the agent that makes it and a human-readable description.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobChange {
    /// The service that runs the job.
    pub engine: ServiceName,
    /// The engine's hook that handles requests about jobs.
    pub agent: String,
    /// The name of the job that changes.
    pub job: JobName,
    /// A human-readable description of the change.
    pub text: String,
    /// The action to perform on the job.
    pub action: JobAction,
}

/// A change of a job: deploy a version, stop or rewind it, or write a savepoint.
/// Every action is idempotent, also after an interruption.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum JobAction {
    /// Runs this version. A running version is stopped first, and is restored if the new one fails.
    Deploy(Box<DesiredJob>, JobStart),
    /// Stops the job, and keeps its state.
    Stop,
    /// Writes a savepoint while the job keeps running.
    Savepoint,
    /// Stops the job, and gives up its state, whose offsets name other messages after a restore.
    /// The next start begins at `positions` in the restored `topics`, and continues in the others.
    Rewind {
        /// The topics that were restored.
        topics: BTreeSet<String>,
        /// The job's positions in those topics, as far as the backup has them.
        positions: JobPositions,
    },
}

/// The state with which a job starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum JobStart {
    /// The job's latest state. An unchanged job that has finished is not run again.
    Resume,
    /// The job's latest state. A job that has finished runs again.
    ResumeOrRepeat,
    /// The job's latest state, also if that is of another computation.
    Unchecked,
    /// The job starts without saved state.
    Fresh,
    /// The savepoint or checkpoint at this path.
    From(String),
}
