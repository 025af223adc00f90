//! Applies a planned change to a job. These rules make it safe to interrupt at any point:
//!
//! 1. A run is recorded before it is submitted, and only after the run before it has ended.
//! 2. The state to continue from is looked up after a run has ended, never remembered.
//! 3. The record of a new version names its fallback, so whoever finds an unfinished trial can
//!    finish it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use tracing::debug;

use sdtd_inventory::hash_files;
use sdtd_model::Deadline;
use sdtd_model::digest::to_hex;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::JobName;
use sdtd_model::retry::Retry;
use sdtd_model::{DesiredJob, JobDefinition, JobFolder};
use sdtd_packages::write_tar_gz;
use sdtd_plan_model::{
    JobAction, JobPositions, JobRecord, JobRun, JobStart, JobState, JobStatus, ObservedJob,
    RolloutPhase,
};

use super::protocol::{AgentRequest, JobAgent};

/// The pause between two requests for a status.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long an engine may take to elect a leader, or to end a run.
const ENGINE_TIMEOUT: Duration = Duration::from_secs(150);
/// How long a stop waits for a starting job, which can't write a savepoint yet.
const STARTING_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a new version must keep running after its first checkpoint, which may precede its first
/// record.
const PROBATION_PERIOD: Duration = Duration::from_secs(10);
/// How many lines of its log are shown for a run that has failed without an error.
const LOG_LINES: usize = 12;
/// How many bytes of a job's file are sent in one request.
const PART_BYTES: usize = 1 << 20;

/// Starts, upgrades or stops one job through its engine's agent.
pub struct JobRollout<'a, A> {
    pub agent: &'a mut A,
    pub job: &'a JobName,
    /// The factor by which time limits are multiplied.
    pub patience: u32,
    /// Gets a text for people whenever the rollout waits for something.
    pub report_progress: &'a (dyn Fn(&str) + Sync),
}

/// Why a job's run did not start or stay up, with the engine's error lines.
struct StartFailure {
    reason: String,
    error: Vec<String>,
}

impl StartFailure {
    /// Any problem but the engine's refusal, such as a lost agent, says nothing about the run, and
    /// stays an error.
    fn from_refusal(problem: Problem) -> Result<Self, Problem> {
        if problem.code != ErrorCode::JobRequestFailed {
            return Err(problem);
        }
        Ok(Self {
            reason: "was refused".to_owned(),
            error: problem.log,
        })
    }

    /// Converts the start failure into a problem; `consequence` says what runs now.
    fn into_problem(self, job: &JobName, consequence: &str) -> Problem {
        Problem::new(
            ErrorCode::JobDoesNotRun,
            format!("job {job} {}; {consequence}", self.reason),
        )
        .with_log(self.error)
    }
}

impl<A: JobAgent> JobRollout<'_, A> {
    /// Deploys or stops the job, or writes a savepoint. Returns a text for people, such as the
    /// savepoint's path.
    pub async fn apply_action(&mut self, action: &JobAction) -> Result<String, Problem> {
        match (action, self.observe_job().await?) {
            (JobAction::Deploy(wanted, start), observed) => {
                self.deploy_version(wanted, start, observed).await
            }
            (_, None) => Err(Problem::new(
                ErrorCode::UnknownJob,
                format!("job {} is not deployed", self.job),
            )),
            (JobAction::Stop, Some(observed)) => Ok(match self.stop_job(observed.record).await? {
                Some(path) => format!("its state is in {path}"),
                None => "it has no saved state".to_owned(),
            }),
            (JobAction::Rewind { topics, positions }, Some(observed)) => {
                self.rewind_job(observed.record, topics, positions).await
            }
            (JobAction::Savepoint, Some(observed)) if observed.status.state.is_active() => {
                self.ask_agent(AgentRequest::Savepoint {
                    run: &observed.record.run,
                })
                .await
            }
            (JobAction::Savepoint, Some(_)) => Err(Problem::new(
                ErrorCode::JobRequestFailed,
                format!("job {} does not run", self.job),
            )
            .with_help("`sdtd jobs list` shows where its state is")),
        }
    }

    /// Records a run without state, but does not submit it: whichever command starts the job next
    /// begins there.
    async fn rewind_job(
        &mut self,
        record: JobRecord,
        topics: &BTreeSet<String>,
        restored: &JobPositions,
    ) -> Result<String, Problem> {
        let mut run = continue_run(&record.run, None);
        let phase = match record.phase {
            RolloutPhase::Accepted => RolloutPhase::Accepted,
            _ => RolloutPhase::Rejected,
        };
        run.discards = self.stop_job(record.clone()).await?.or(run.discards);

        // An agent need not know positions, and the state must be given up all the same.
        let present = self.agent.fetch_positions(self.job, &record.run).await;
        run.positions = present
            .inspect_err(|problem| debug!(job = %self.job, ?problem, "no positions"))
            .unwrap_or_default();
        run.positions.retain(|topic, _| !topics.contains(topic));
        run.positions.extend(restored.clone());

        self.write_record(&run, phase).await?;
        Ok("rewound".to_owned())
    }

    async fn deploy_version(
        &mut self,
        wanted: &DesiredJob,
        start: &JobStart,
        mut observed: Option<ObservedJob>,
    ) -> Result<String, Problem> {
        let within = Duration::from_secs(wanted.ready_within) * self.patience;

        // An earlier command was interrupted during a trial (rule 3). If that trial fails, this
        // deploy still continues.
        if let Some(ObservedJob { record, .. }) = &observed
            && let RolloutPhase::Trial { fallback } = &record.phase
        {
            debug!(job = %self.job, "finishing an interrupted trial");
            let run = record.run.clone();
            let fallback = fallback.clone();
            match self.try_version_or_fall_back(run, fallback, within).await {
                Err(problem) if problem.code != ErrorCode::JobDoesNotRun => {
                    return Err(problem);
                }
                _ => observed = self.observe_job().await?,
            }
        }

        let is_resumed = uses_latest_state(start);
        match observed {
            Some(observed) if is_resumed && observed.has_accepted(&wanted.definition) => {
                // A deploy must not make a finished job do its work again.
                if *start == JobStart::Resume && observed.status.state == JobState::Finished {
                    return Ok("finished".to_owned());
                }
                self.resume_job(observed, within).await
            }
            _ => self.replace_version(wanted, start, observed, within).await,
        }
    }

    /// Replaces the present version by a new one, and rolls back if that fails. The new version
    /// is checked first, so that a refusal does not stop the job.
    async fn replace_version(
        &mut self,
        wanted: &DesiredJob,
        start: &JobStart,
        present: Option<ObservedJob>,
        within: Duration,
    ) -> Result<String, Problem> {
        let mut run = create_run(&wanted.definition);
        if let JobStart::From(path) = start {
            run.from = Some(path.clone());
        }
        self.store_files(wanted).await?;

        // A finished job is no fallback: it would do its work again.
        let previous = present.clone().filter(|job| {
            job.record.phase == RolloutPhase::Accepted && job.status.state != JobState::Finished
        });
        (self.report_progress)("checking it");
        let with_state = present
            .as_ref()
            .filter(|job| job.status.state.is_active() || job.restore_point().is_some());
        let continues = with_state
            .filter(|_| uses_latest_state(start) && *start != JobStart::Unchecked)
            .map(|job| &job.record.run);
        run.checks_state = continues.is_some();
        let check = AgentRequest::Check {
            run: &run,
            continues,
        };
        if let Err(problem) = self.ask_agent::<()>(check).await {
            let failure = StartFailure::from_refusal(problem)?;
            let consequence = match previous {
                Some(previous) => describe_fallback(&self.resume_job(previous, within).await),
                None => "it was not started".to_owned(),
            };
            return Err(failure.into_problem(self.job, &consequence));
        }

        let mut fallback = None;
        if let Some(ObservedJob { record, .. }) = present {
            let restore_point = self.stop_job(record.clone()).await?;
            let resumed = continue_run(&record.run, restore_point);
            if uses_latest_state(start) {
                run.from.clone_from(&resumed.from);
                run.discards.clone_from(&resumed.discards);
                run.positions.clone_from(&resumed.positions);
            } else if *start == JobStart::Fresh {
                run.discards = resumed.from.clone().or(resumed.discards.clone());
            }
            fallback = previous.map(|_| Box::new(resumed));
        }
        self.write_record(
            &run,
            RolloutPhase::Trial {
                fallback: fallback.clone(),
            },
        )
        .await?;
        self.try_version_or_fall_back(run, fallback, within).await
    }

    /// Accepts a recorded new version if it stays up. Otherwise starts the fallback, and fails even
    /// if that runs.
    async fn try_version_or_fall_back(
        &mut self,
        run: JobRun,
        fallback: Option<Box<JobRun>>,
        within: Duration,
    ) -> Result<String, Problem> {
        let failure = match self.start_run(&run, within, PROBATION_PERIOD).await? {
            Ok(result) => {
                self.write_record(&run, RolloutPhase::Accepted).await?;
                self.ask_agent::<()>(AgentRequest::Prune { run: &run })
                    .await?;
                return Ok(result);
            }
            Err(failure) => failure,
        };

        debug!(job = %self.job, reason = failure.reason, "the new version failed its trial");
        let ended = self.cancel_run(&run).await?;
        let Some(mut fallback) = fallback else {
            self.write_record(&run, RolloutPhase::Rejected).await?;
            return Err(failure.into_problem(self.job, "it does not run"));
        };

        let saved_state = fallback.from.clone();
        // A checkpoint of the new version has committed output, which the savepoint before it would
        // write again.
        if fallback.from == run.from && ended.restore_point.is_some() {
            fallback.from = ended.restore_point;
            fallback.ignores_extra_state = true;
        }

        (self.report_progress)("going back to the previous version");
        let restored = self.start_accepted_run(&fallback, within).await;

        let job = self.job;
        let help = saved_state.map(|path| match restored {
            Ok(_) => format!(
                "correct the job; if its saved state does not fit the new version, \
                 `sdtd jobs start {job} --fresh` starts without it"
            ),
            Err(_) => format!(
                "`sdtd jobs start {job} --from {path}` starts from its state before this change"
            ),
        });
        Err(failure
            .into_problem(job, &describe_fallback(&restored))
            .with_optional_help(help))
    }

    /// Starts the recorded version from its latest state, unless the job is active.
    async fn resume_job(
        &mut self,
        observed: ObservedJob,
        within: Duration,
    ) -> Result<String, Problem> {
        let state = observed.status.state;
        if state.is_active() {
            return Ok(format!("{} already", state.as_str()));
        }

        let earlier = &observed.record.run;
        let mut run = continue_run(earlier, observed.restore_point());
        if state == JobState::Absent {
            // An interrupted submission may still arrive. With the same ID, only one of them runs.
            run.id.clone_from(&earlier.id);
        }
        self.start_accepted_run(&run, within).await
    }

    /// Starts a version that worked before. If it does not come up, it is not canceled, so that the
    /// engine keeps trying.
    async fn start_accepted_run(
        &mut self,
        run: &JobRun,
        within: Duration,
    ) -> Result<String, Problem> {
        self.write_record(run, RolloutPhase::Accepted).await?;
        let started = self.start_run(run, within, Duration::ZERO).await?;
        started.map_err(|failure| {
            failure.into_problem(
                self.job,
                &format!("`sdtd jobs logs {}` shows more", self.job),
            )
        })
    }

    /// Submits a run, and waits until it has finished or stayed up for `probation`.
    ///
    /// The inner error means that the run failed, the outer one that its outcome is unknown.
    async fn start_run(
        &mut self,
        run: &JobRun,
        within: Duration,
        probation: Duration,
    ) -> Result<Result<String, StartFailure>, Problem> {
        (self.report_progress)("submitting it");
        if self.fetch_status(run).await?.state == JobState::Absent
            && let Err(problem) = self.ask_agent::<()>(AgentRequest::Submit { run }).await
        {
            return StartFailure::from_refusal(problem).map(Err);
        }

        let mut status = self
            .wait_while(run, within, |state| {
                matches!(state, JobState::Absent | JobState::Starting)
            })
            .await?;
        if status.state == JobState::Running {
            status = self
                .wait_while(run, probation, |state| state == JobState::Running)
                .await?;
        }

        let reason = match (status.state, &run.from) {
            (JobState::Running, Some(path)) => return Ok(Ok(format!("running from {path}"))),
            (JobState::Running | JobState::Finished, _) => {
                return Ok(Ok(status.state.as_str().to_owned()));
            }
            (JobState::Absent | JobState::Starting, _) => format!(
                "is not ready within {} s ({})",
                within.as_secs(),
                status.detail
            ),
            (JobState::Stalled, _) => format!("makes no progress ({})", status.detail),
            (JobState::Stopped, _) => "was stopped at its start".to_owned(),
            (JobState::Restarting | JobState::Failed, _) => "failed at its start".to_owned(),
        };
        let mut error = status.error;
        if error.is_empty() {
            error = self.fetch_log_end(run).await;
        }
        Ok(Err(StartFailure { reason, error }))
    }

    /// Returns the last lines of a run's log, which may tell what it waits for; none if the engine
    /// has no log.
    async fn fetch_log_end(&mut self, run: &JobRun) -> Vec<String> {
        let log: Result<Vec<String>, _> = self.ask_agent(AgentRequest::Log { run }).await;
        let mut lines = log
            .inspect_err(|problem| debug!(job = %self.job, ?problem, "no log of a failed run"))
            .unwrap_or_default();
        lines.split_off(lines.len().saturating_sub(LOG_LINES))
    }

    /// Stops the recorded run, with a savepoint if it runs. Returns the path to resume from, if
    /// any.
    async fn stop_job(&mut self, record: JobRecord) -> Result<Option<String>, Problem> {
        let run = &record.run;
        let status = self
            .wait_while(run, STARTING_TIMEOUT * self.patience, |state| {
                state == JobState::Starting
            })
            .await?;

        let status = if status.state == JobState::Running {
            (self.report_progress)("stopping it and saving its state");
            if record.phase != RolloutPhase::Accepted {
                // Otherwise this stop would count as the failure of an interrupted trial.
                self.write_record(run, RolloutPhase::Accepted).await?;
            }
            let stopped = self.ask_agent::<()>(AgentRequest::Stop { run }).await;
            stopped.map_err(|problem| Problem {
                cause: format!("job {} could not be stopped: {}", self.job, problem.cause),
                ..problem
            })?;
            self.wait_for_end(run).await?
        } else {
            self.cancel_run(run).await?
        };
        Ok(ObservedJob { record, status }.restore_point())
    }

    async fn cancel_run(&mut self, run: &JobRun) -> Result<JobStatus, Problem> {
        let state = self.fetch_status(run).await?.state;
        // The submission of an absent run may still arrive.
        if state.is_active() || state == JobState::Absent {
            self.ask_agent::<()>(AgentRequest::Cancel { run }).await?;
        }
        self.wait_for_end(run).await
    }

    async fn wait_for_end(&mut self, run: &JobRun) -> Result<JobStatus, Problem> {
        let status = self
            .wait_while(run, ENGINE_TIMEOUT * self.patience, JobState::is_active)
            .await?;
        if status.state.is_active() {
            return Err(Problem::new(
                ErrorCode::JobRequestFailed,
                format!("job {} was asked to stop, but has not ended", self.job),
            ));
        }
        Ok(status)
    }

    /// Returns the last status, which still meets the condition if the time is up.
    async fn wait_while(
        &mut self,
        run: &JobRun,
        within: Duration,
        condition: fn(JobState) -> bool,
    ) -> Result<JobStatus, Problem> {
        let deadline = Deadline::after(within);
        let mut last_state = None;
        loop {
            let status = self.fetch_status(run).await?;
            if last_state.replace(status.state) != Some(status.state) {
                let state = status.state.as_str();
                debug!(job = %self.job, run = run.id, state, "the state of a job's run");
            }
            if !condition(status.state) {
                return Ok(status);
            }
            (self.report_progress)(&format!("{}: {}", status.state.as_str(), status.detail));
            if deadline.pause(POLL_INTERVAL).await.is_err() {
                return Ok(status);
            }
        }
    }

    /// Retries the request while the engine may be electing a leader.
    async fn fetch_status(&mut self, run: &JobRun) -> Result<JobStatus, Problem> {
        let mut retry = Retry::new("ask for a job's status", POLL_INTERVAL)
            .within(ENGINE_TIMEOUT * self.patience);
        loop {
            let problem = match self.ask_agent(AgentRequest::Status { run }).await {
                Err(problem) if problem.code == ErrorCode::JobRequestFailed => problem,
                response => return response,
            };
            let Some(pause) = retry.next_pause(&problem.cause) else {
                return Err(problem);
            };
            (self.report_progress)(problem.log.last().unwrap_or(&problem.cause));
            tokio::time::sleep(pause).await;
        }
    }

    /// Returns `None` if the job was never deployed.
    async fn observe_job(&mut self) -> Result<Option<ObservedJob>, Problem> {
        let Some(record) = self
            .ask_agent::<Option<JobRecord>>(AgentRequest::Read)
            .await?
        else {
            return Ok(None);
        };
        let status = self.fetch_status(&record.run).await?;
        Ok(Some(ObservedJob { record, status }))
    }

    /// Sends the job's file and its folder, as far as the agent lacks them. They are named after
    /// their content.
    async fn store_files(&mut self, wanted: &DesiredJob) -> Result<(), Problem> {
        (self.report_progress)("sending its files");
        let definition = &wanted.definition;
        let file = format!("{}.{}", definition.sha256, definition.kind);
        self.store_file(&file, || read_program(wanted)).await?;

        if let Some(folder) = &definition.folder {
            let file = format!("{}.tar.gz", folder.sha256);
            self.store_file(&file, || pack_folder(wanted, folder))
                .await?;
        }
        Ok(())
    }

    async fn store_file(
        &mut self,
        file: &str,
        read: impl FnOnce() -> io::Result<Vec<u8>>,
    ) -> Result<(), Problem> {
        if self.ask_agent(AgentRequest::Has { file }).await? {
            return Ok(());
        }
        let bytes = read().map_err(|error| {
            let cause = format!("the files of job {} can't be sent: {error}", self.job);
            Problem::new(ErrorCode::PlanOutdated, cause)
        })?;

        for part in bytes.chunks(PART_BYTES) {
            let part = &BASE64_STANDARD.encode(part);
            self.ask_agent::<()>(AgentRequest::Store { file, part })
                .await?;
        }
        self.ask_agent(AgentRequest::Store { file, part: "" }).await
    }

    async fn write_record(&mut self, run: &JobRun, phase: RolloutPhase) -> Result<(), Problem> {
        let record = &JobRecord {
            run: run.clone(),
            phase,
        };
        self.ask_agent(AgentRequest::Write { record }).await
    }

    async fn ask_agent<T: DeserializeOwned>(
        &mut self,
        request: AgentRequest<'_>,
    ) -> Result<T, Problem> {
        self.agent.send_request(Some(self.job), request).await
    }
}

fn read_program(job: &DesiredJob) -> io::Result<Vec<u8>> {
    let bytes = sdtd_model::decode_job_program(&job.definition.kind, std::fs::read(&job.file)?);
    require_unchanged(&to_hex(&Sha256::digest(&bytes)), &job.definition.sha256)?;
    Ok(bytes)
}

/// Returns the files of a job's folder as a tar file, compressed with gzip.
fn pack_folder(job: &DesiredJob, folder: &JobFolder) -> io::Result<Vec<u8>> {
    // The target of a link may lie outside the folder.
    let mut tree = BTreeMap::new();
    for (name, path) in &job.folder_files {
        tree.insert(name.into(), path.canonicalize()?);
    }
    let archive = tempfile::NamedTempFile::new()?;
    write_tar_gz(&tree, archive.as_file())?;
    require_unchanged(&hash_files(&job.folder_files)?, &folder.sha256)?;
    std::fs::read(archive.path())
}

fn require_unchanged(checksum: &str, planned: &str) -> io::Result<()> {
    if checksum == planned {
        Ok(())
    } else {
        Err(io::Error::other(
            "a file has changed since the plan was made",
        ))
    }
}

/// Whether a job starts from its own latest state, not from none or from a given savepoint.
fn uses_latest_state(start: &JobStart) -> bool {
    !matches!(start, JobStart::Fresh | JobStart::From(_))
}

fn create_run(definition: &JobDefinition) -> JobRun {
    JobRun {
        id: uuid::Uuid::new_v4().simple().to_string(),
        definition: definition.clone(),
        from: None,
        ignores_extra_state: false,
        checks_state: false,
        discards: None,
        positions: JobPositions::new(),
    }
}

/// Returns the run that follows `earlier` with the same version. If that has saved no state, the
/// new run still has to give up what `earlier` was to.
fn continue_run(earlier: &JobRun, restore_point: Option<String>) -> JobRun {
    JobRun {
        discards: earlier.discards.clone().filter(|_| restore_point.is_none()),
        from: restore_point,
        positions: earlier.positions.clone(),
        ..create_run(&earlier.definition)
    }
}

fn describe_fallback(started: &Result<String, Problem>) -> String {
    match started {
        Ok(_) => "the previous version goes on".to_owned(),
        Err(problem) => format!(
            "the previous version does not run either: {}",
            problem.cause
        ),
    }
}

#[cfg(test)]
mod tests {
    //! Rollouts against an in-memory engine, which checks that no two runs overlap and that no
    //! output is duplicated.

    use std::collections::{BTreeMap, BTreeSet};

    use async_trait::async_trait;
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use sdtd_model::digest::sha256_hex;
    use sdtd_model::error_code::ErrorCode;
    use sdtd_model::event::Problem;
    use sdtd_model::id::JobName;
    use sdtd_model::{DesiredJob, JobDefinition};
    use sdtd_plan_model::{
        JobAction, JobRecord, JobRun, JobStart, JobState, JobStatus, RolloutPhase,
    };

    use super::JobRollout;
    use crate::jobs::protocol::{AgentRequest, JobAgent};

    /// The programs that do not work, each in its own way.
    const BAD_PROGRAMS: [&str; 5] = ["invalid", "refused", "dies", "dies-late", "hangs"];

    /// An engine whose jobs behave as their only argument says.
    #[derive(Default)]
    struct SimulatedEngine {
        record: Option<JobRecord>,
        files: BTreeSet<String>,
        runs: BTreeMap<String, JobStatus>,
        /// The checkpoint up to which output is committed. Every run must start from it.
        committed: Option<String>,
        /// The number of requests after which the agent is lost.
        requests_left: Option<usize>,
    }

    #[async_trait]
    impl JobAgent for SimulatedEngine {
        async fn send_request<T: DeserializeOwned>(
            &mut self,
            _: Option<&JobName>,
            request: AgentRequest<'_>,
        ) -> Result<T, Problem> {
            if let Some(left) = &mut self.requests_left {
                *left = left
                    .checked_sub(1)
                    .ok_or_else(|| Problem::new(ErrorCode::JobAgentLost, "lost"))?;
            }
            let refusal = Problem::new(ErrorCode::JobRequestFailed, "no")
                .with_log(vec!["the cause".to_owned()]);
            let mut response = Value::Null;
            match request {
                AgentRequest::Read => response = json!(self.record),
                AgentRequest::Write { record } => self.record = Some(record.clone()),
                AgentRequest::Has { file } => {
                    response = json!(self.files.contains(file.trim_end_matches('.')))
                }
                AgentRequest::Store { file, part: "" } => {
                    assert!(
                        self.files.insert(file.replace('.', "")),
                        "a file is sent again"
                    );
                }
                AgentRequest::Prune { run } => {
                    self.files.retain(|file| *file == run.definition.sha256)
                }
                AgentRequest::Check { run, .. } if run.definition.args == ["invalid"] => {
                    return Err(refusal);
                }
                AgentRequest::Submit { run } if run.definition.args == ["refused"] => {
                    return Err(refusal);
                }
                AgentRequest::Submit { run } => {
                    assert!(
                        self.runs.values().all(|other| !other.state.is_active()),
                        "two runs at once"
                    );
                    assert_eq!(run.from, self.committed, "output is lost or repeated");
                    assert!(self.files.contains(&run.definition.sha256));
                    let status = JobStatus {
                        state: JobState::Starting,
                        ..JobStatus::default()
                    };
                    assert!(self.runs.insert(run.id.clone(), status).is_none());
                }
                AgentRequest::Log { .. } => response = json!(["the cause"]),
                AgentRequest::Status { run } => response = json!(self.advance_run(run)),
                AgentRequest::Stop { run } | AgentRequest::Cancel { run } => {
                    self.advance_run(run);
                    self.runs.entry(run.id.clone()).or_default().state = JobState::Stopped;
                }
                _ => {}
            }
            Ok(serde_json::from_value(response).unwrap())
        }
    }

    impl SimulatedEngine {
        /// Lets a run work for a moment, and returns its status.
        fn advance_run(&mut self, run: &JobRun) -> JobStatus {
            let Some(status) = self.runs.get_mut(&run.id) else {
                return JobStatus::default();
            };
            match (run.definition.args[0].as_str(), status.state) {
                ("hangs", _) => {}
                ("batch", JobState::Starting) => status.state = JobState::Finished,
                ("dies", JobState::Starting) | ("dies-late", JobState::Running) => {
                    status.state = JobState::Restarting;
                    status.error = vec!["the cause".to_owned()];
                }
                (_, JobState::Starting | JobState::Running) => {
                    self.committed.get_or_insert_default().push('+');
                    status.state = JobState::Running;
                    status.restore_point.clone_from(&self.committed);
                }
                _ => {}
            }
            status.clone()
        }

        async fn apply(&mut self, action: &JobAction) -> Result<String, Problem> {
            JobRollout {
                agent: self,
                job: &"count".parse().unwrap(),
                patience: 1,
                report_progress: &|_| {},
            }
            .apply_action(action)
            .await
        }

        async fn start(&mut self, program: &str, start: JobStart) -> Result<String, Problem> {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, program).unwrap();
            let definition = JobDefinition {
                sha256: sha256_hex(program),
                args: vec![program.to_owned()],
                ..JobDefinition::default()
            };
            let job = DesiredJob {
                engine: "mill".parse().unwrap(),
                file: file.path().to_owned(),
                folder_files: BTreeMap::new(),
                logins: BTreeMap::new(),
                ready_within: 3,
                definition,
            };
            self.apply(&JobAction::Deploy(Box::new(job), start)).await
        }

        async fn deploy(&mut self, program: &str) -> Result<String, Problem> {
            self.start(program, JobStart::Resume).await
        }

        fn expect_running(&self, program: &str) {
            let JobRecord { run, phase } = self.record.as_ref().unwrap();
            assert_eq!(
                (run.definition.args[0].as_str(), phase),
                (program, &RolloutPhase::Accepted)
            );
            assert_eq!(self.runs[&run.id].state, JobState::Running);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_bad_version_leaves_the_previous_one_running_and_shows_the_cause() {
        for program in BAD_PROGRAMS {
            let mut engine = SimulatedEngine::default();
            engine.deploy("old").await.unwrap();
            let problem = engine.deploy(program).await.unwrap_err();
            assert_eq!(problem.code, ErrorCode::JobDoesNotRun);
            assert_eq!(problem.log, ["the cause"]);
            assert_eq!(
                engine.runs.len() == 1,
                program == "invalid",
                "a failed check stops nothing"
            );
            engine.expect_running("old");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn upgrade_interrupted_at_any_request_can_be_retried_undone_or_replaced() {
        for program in BAD_PROGRAMS.into_iter().chain(["new"]) {
            for next in [program, "old", "newer"] {
                for requests in 0.. {
                    let mut engine = SimulatedEngine::default();
                    engine.deploy("old").await.unwrap();
                    engine.requests_left = Some(requests);
                    let _ = engine.deploy(program).await;
                    let was_cut = engine.requests_left.take() == Some(0);
                    let is_bad = BAD_PROGRAMS.contains(&next);
                    assert_eq!(engine.deploy(next).await.is_err(), is_bad);
                    engine.expect_running(if is_bad { "old" } else { next });
                    if !was_cut {
                        break;
                    }
                }
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_version_that_never_worked_is_no_fallback() {
        let mut engine = SimulatedEngine::default();
        for program in BAD_PROGRAMS {
            engine.deploy(program).await.unwrap_err();
            assert!(engine.runs.values().all(|run| !run.state.is_active()));
        }
        engine.deploy("new").await.unwrap();
        assert_eq!(engine.files.len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_or_stopped_job_continues_unless_it_starts_fresh() {
        let mut engine = SimulatedEngine::default();
        engine.deploy("old").await.unwrap();
        engine
            .runs
            .values_mut()
            .for_each(|run| run.state = JobState::Failed);
        engine.deploy("old").await.unwrap();
        engine.expect_running("old");
        let result = engine.apply(&JobAction::Stop).await.unwrap();
        assert!(result.ends_with(&engine.committed.take().unwrap()));
        engine.start("old", JobStart::Fresh).await.unwrap();
        engine.expect_running("old");
    }

    #[tokio::test(start_paused = true)]
    async fn a_finished_job_runs_again_only_on_request() {
        let mut engine = SimulatedEngine::default();
        engine.deploy("batch").await.unwrap();
        engine.deploy("batch").await.unwrap();
        engine.deploy("invalid").await.unwrap_err();
        assert_eq!(engine.runs.len(), 1);
        engine
            .start("batch", JobStart::ResumeOrRepeat)
            .await
            .unwrap();
        assert_eq!(engine.runs.len(), 2);
    }
}
