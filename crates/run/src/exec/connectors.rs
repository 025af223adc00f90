//! Has a service's agent change its connectors. See `docs/design/connectors.md`.

use serde_json::json;
use tracing::debug;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan_model::connector_model::{ConnectorAction, ConnectorChange};

use crate::jobs::HookAgent;
use crate::verify::Prober;

/// Makes a change, and returns what the agent says about its result.
pub(super) async fn apply_connector_change(
    prober: &Prober,
    change: &ConnectorChange,
) -> Result<Option<String>, Problem> {
    debug!(service = %change.service, change = %change.text, "changing connectors");
    let mut request = json!(change.action);
    request["patience"] = prober.patience.into();

    let answer = async {
        let mut agent = HookAgent::start(prober, &change.service, &change.agent).await?;
        agent.exchange(&request).await
    };
    answer.await.map_err(|problem| {
        let subject = match &change.action {
            ConnectorAction::Put { name, .. } => format!("connector {name}"),
            ConnectorAction::KeepOnly { .. } => "the removal of connectors".to_owned(),
        };
        match (problem.code, problem.log.as_slice()) {
            (Some(ErrorCode::JobRequestFailed), [cause, help]) => {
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
