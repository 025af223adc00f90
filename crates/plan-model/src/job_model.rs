//! Jobs as data: what an engine stores and reports about them, and the changes that a plan makes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use sdtd_model::event::Problem;
use sdtd_model::id::{JobName, ServiceName};
use sdtd_model::{DesiredJob, JobDefinition};

/// One submission of a job: its ID, its definition, and the saved state from which it starts.
/// The engine keeps it alive until it ends; after that it never runs again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRun {
    /// Its ID of 32 hexadecimal digits. It is recorded before the submission, which can therefore
    /// be repeated.
    pub id: String,
    /// The program and its settings.
    pub definition: JobDefinition,
    /// The savepoint or checkpoint from which it starts; `None` if it starts without state.
    pub from: Option<String>,
    /// Whether it ignores the parts of that state for which it has no use, which a later version
    /// has added.
    #[serde(default)]
    pub ignores_extra_state: bool,
    /// The saved state that it gives up, since it was told to start without. The engine must not
    /// continue the checkpoints that the program has placed by itself either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discards: Option<String>,
}

/// The stored record of a job: its latest run, and whether that version has proved to work.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRecord {
    /// The latest run. All earlier ones have ended.
    pub run: JobRun,
    /// Whether its version works.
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
    /// It waits for resources, or for its first checkpoint.
    Starting,
    /// It runs, and has completed a checkpoint since its last failure.
    Running,
    /// It runs and has input, but has made no progress for a while.
    Stalled,
    /// It had a failure, and the engine tries again.
    Restarting,
    /// It had a failure, and the engine has given up.
    Failed,
    /// Somebody stopped or cancelled it.
    Stopped,
    /// It has processed all of its bounded input.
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

    /// Returns the state's name for people, which is also its name in JSON.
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
    /// Its state.
    pub state: JobState,
    /// A few words for people, such as `12 checkpoints`.
    pub detail: String,
    /// The engine's lines about the failure, if it is restarting or has failed. The last one is the
    /// root cause.
    pub error: Vec<String>,
    /// The latest saved state that this run wrote. Engines need not report it while the run is
    /// active.
    pub restore_point: Option<String>,
    /// Its records since its last start.
    #[serde(flatten)]
    pub flow: JobFlow,
}

/// The records that a job has processed since its last start. A figure is `None` if it is unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct JobFlow {
    /// The records that it has read.
    pub records_in: Option<u64>,
    /// The records that it has written.
    pub records_out: Option<u64>,
    /// The messages in its topics that it has not read yet.
    pub lag: Option<u64>,
}

/// A job as an instance of its engine reports it to monitors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobReport {
    /// The job's name.
    pub name: String,
    /// The status of its latest run.
    #[serde(flatten)]
    pub status: JobStatus,
}

impl JobReport {
    /// Whether it should do its work and does not. Somebody wanted a stop.
    #[must_use]
    pub fn is_faulty(&self) -> bool {
        !matches!(
            self.status.state,
            JobState::Running | JobState::Finished | JobState::Stopped
        )
    }

    /// Returns the cause of its failure, or else a few words on its state.
    #[must_use]
    pub fn description(&self) -> &str {
        self.status.error.last().unwrap_or(&self.status.detail)
    }
}

/// A deployed job: its record, and the present status of its run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedJob {
    /// Its record.
    pub record: JobRecord,
    /// The status of the record's run.
    pub status: JobStatus,
}

impl ObservedJob {
    /// Returns the saved state from which the next run continues: this run's latest, else the one
    /// it started from. A run that has finished has used up the latter.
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

/// A planned change of a job, with the agent that makes it and its description for people.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobChange {
    /// The service that runs the job.
    pub engine: ServiceName,
    /// The hook of that service that answers requests about jobs.
    pub agent: String,
    /// The job.
    pub job: JobName,
    /// The description for people.
    pub text: String,
    /// The change.
    pub action: JobAction,
}

/// A change of a job: deploy a version, stop it, or write a savepoint.
/// It can be repeated, also after an interruption.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum JobAction {
    /// Makes this version run. Another version is stopped first, and comes back if this one fails.
    Deploy(Box<DesiredJob>, JobStart),
    /// Stops the job, and keeps its state.
    Stop,
    /// Writes a savepoint while the job goes on.
    Savepoint,
}

/// The state with which a job starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum JobStart {
    /// Its latest state. An unchanged job that has finished stays so.
    Resume,
    /// Its latest state. A job that has finished runs again.
    ResumeOrRepeat,
    /// No state.
    Fresh,
    /// The savepoint or checkpoint at this path.
    From(String),
}
