//! Changes a service's connectors through its agent. See `docs/design/connectors.md`.

use std::time::Duration;

use serde_json::json;
use tracing::debug;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::retry::Retry;
use sdtd_plan_model::{ConnectorAction, ConnectorChange};

use crate::jobs::HookAgent;
use crate::verify::Prober;

/// How long a change waits for a worker, before `--patience` multiplies it.
const WORKER_START_TIMEOUT: Duration = Duration::from_secs(90);

/// Applies a change, and returns the agent's description of the result.
pub(super) async fn apply_connector_change(
    prober: &Prober,
    change: &ConnectorChange,
) -> Result<Option<String>, Problem> {
    debug!(service = %change.service, change = %change.text, "changing connectors");
    let mut request = json!(change.action);
    request["patience"] = prober.patience.into();

    let response = async {
        // After a boot the workers run, and so need no step, but may not respond yet.
        let mut retry = Retry::new("a worker that answers", Duration::from_secs(2))
            .within(WORKER_START_TIMEOUT * prober.patience);
        let mut agent = loop {
            match HookAgent::start(prober, &change.service, &change.agent).await {
                Ok(agent) => break agent,
                Err(problem) if retry.pause_after(&problem.cause).await => {}
                Err(problem) => return Err(problem),
            }
        };
        agent.exchange(&request).await
    };
    response.await.map_err(|problem| {
        let subject = match &change.action {
            ConnectorAction::Put { name, .. } => format!("connector {name}"),
            ConnectorAction::KeepOnly { .. } => "the removal of connectors".to_owned(),
        };
        match (problem.code, problem.log.as_slice()) {
            (ErrorCode::JobRequestFailed, [cause, help]) => {
                Problem::new(ErrorCode::ConnectorFailed, format!("{subject}: {cause}"))
                    .with_help(help)
            }
            _ => {
                let cause = format!("{subject}: no worker of {} answers", change.service);
                Problem::new(ErrorCode::ConnectorFailed, cause)
                    .with_log(problem.log)
                    .with_help("`sdtd status` shows what is down; then deploy again")
            }
        }
    })
}
