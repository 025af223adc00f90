//! Rollouts against an engine in memory, which checks that no two runs overlap and that no output is repeated.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use sdtd_model::digest::sha256_hex;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::JobName;
use sdtd_model::{DesiredJob, JobDefinition};
use sdtd_plan_model::job_model::{
    JobAction, JobRecord, JobRun, JobStart, JobState, JobStatus, RolloutPhase,
};

use super::protocol::{AgentRequest, JobAgent};
use super::rollout::JobRollout;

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
        let refusal =
            Problem::new(ErrorCode::JobRequestFailed, "no").with_log(vec!["the cause".to_owned()]);
        let mut answer = Value::Null;
        match request {
            AgentRequest::Read => answer = json!(self.record),
            AgentRequest::Write { record } => self.record = Some(record.clone()),
            AgentRequest::Has { file } => {
                answer = json!(self.files.contains(file.trim_end_matches('.')))
            }
            AgentRequest::Store { file, part: "" } => {
                assert!(
                    self.files.insert(file.replace('.', "")),
                    "a file is sent again"
                );
            }
            AgentRequest::Prune { run } => self.files.retain(|file| *file == run.definition.sha256),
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
            AgentRequest::Log { .. } => answer = json!(["the cause"]),
            AgentRequest::Status { run } => answer = json!(self.advance_run(run)),
            AgentRequest::Stop { run } | AgentRequest::Cancel { run } => {
                self.advance_run(run);
                self.runs.entry(run.id.clone()).or_default().state = JobState::Stopped;
            }
            _ => {}
        }
        Ok(serde_json::from_value(answer).unwrap())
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
        assert_eq!(problem.code, Some(ErrorCode::JobDoesNotRun));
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
async fn an_upgrade_that_is_cut_anywhere_can_be_repeated_undone_or_replaced() {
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
