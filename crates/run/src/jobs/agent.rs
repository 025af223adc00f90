//! A job agent that is a hook on a host, and exchanges lines of JSON with sdtd.

use std::time::Duration;

use async_trait::async_trait;
use serde::de::DeserializeOwned;
use serde_json::json;

use sdtd_host::{InteractiveScript, hook_command};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{JobName, ServiceName};

use super::protocol::{AgentRequest, JobAgent};
use crate::verify::Prober;

/// The beginning of a line with an answer. Other lines are the agent's log.
const ANSWER_MARK: &str = "@sdtd ";
/// How long an agent may run if its host never notices that sdtd has ended.
const LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// How long an answer may take. A savepoint is the slowest, and engines give it up after ten minutes.
const ANSWER_WITHIN: Duration = Duration::from_secs(660);
/// How many of the agent's log lines are shown if it ends.
const LOG_LINES: usize = 10;

/// A running hook script on a host, through which sdtd talks JSON to a job engine. It ends when this is dropped.
pub struct HookAgent {
    engine: ServiceName,
    script: InteractiveScript,
    answer_within: Duration,
}

impl HookAgent {
    /// Starts the agent on the first reachable host of an engine on which it works; else returns the first error.
    pub async fn start(prober: &Prober, engine: &ServiceName, hook: &str) -> Result<Self, Problem> {
        let mut first_problem = None;
        for instance in prober.view.instances_of_service(engine) {
            let Some(host) = prober.connected_hosts.get(&instance.id.host) else {
                continue;
            };
            let command = format!("{} 2>&1", hook_command(instance, hook));
            let Ok(Some(script)) = host.start_interactive_script(&command, LIFETIME).await else {
                continue;
            };
            let mut agent = Self {
                engine: engine.clone(),
                script,
                answer_within: ANSWER_WITHIN * prober.patience,
            };
            // An agent greets with an answer to no request.
            match agent.read_answer().await {
                Ok(()) => return Ok(agent),
                Err(problem) => first_problem.get_or_insert(problem),
            };
        }
        Err(first_problem.unwrap_or_else(|| lost_agent_problem(engine, "has no reachable host")))
    }

    /// Reads the agent's next answer and returns its value or error; fails with its log if none comes in time.
    async fn read_answer<T: DeserializeOwned>(&mut self) -> Result<T, Problem> {
        let (engine, mut log) = (&self.engine, Vec::new());
        let deadline = tokio::time::Instant::now() + self.answer_within;
        while let Ok(Ok(Some(line))) =
            tokio::time::timeout_at(deadline, self.script.read_line()).await
        {
            match line
                .strip_prefix(ANSWER_MARK)
                .map(serde_json::from_str::<Result<T, Vec<String>>>)
            {
                Some(Ok(Ok(value))) => return Ok(value),
                Some(Ok(Err(lines))) => {
                    return Err(Problem::new(
                        ErrorCode::JobRequestFailed,
                        format!("{engine} reports an error"),
                    )
                    .with_log(lines));
                }
                Some(Err(error)) => {
                    return Err(lost_agent_problem(
                        engine,
                        &format!("sent an invalid answer: {error}"),
                    ));
                }
                None => log.push(line),
            }
            if log.len() > LOG_LINES {
                log.remove(0);
            }
        }
        Err(lost_agent_problem(engine, "does not answer").with_log(log))
    }
}

#[async_trait]
impl JobAgent for HookAgent {
    /// Writes a request as a line of JSON to the hook's input, and returns the answer or error from its output.
    async fn send_request<T: DeserializeOwned>(
        &mut self,
        job: Option<&JobName>,
        request: AgentRequest<'_>,
    ) -> Result<T, Problem> {
        let mut document = json!(request);
        document["job"] = json!(job);
        let sent = self.script.send_lines(&format!("{document}\n")).await;
        sent.map_err(|_| lost_agent_problem(&self.engine, "has ended"))?;
        self.read_answer().await
    }
}

/// Creates the problem of an agent that can't be used, for a reason such as `has ended`.
fn lost_agent_problem(engine: &ServiceName, reason: &str) -> Problem {
    Problem::new(
        ErrorCode::JobAgentLost,
        format!("the job agent of {engine} {reason}"),
    )
    .with_help("`sdtd status` shows what is down")
}
