//! The probes that descriptors name, such as `driver: kafka/in-sync`: each action with the function that answers it.

use async_trait::async_trait;

use sdtd_driver::{DriverRequest, HealthProbe, ProbeAnswer};

use super::driver::KafkaDriver;
use super::members::{
    client_of_service, expected_broker_ids, is_broker, member_id, missing_number,
};
use super::{
    KafkaClient, Result, controller_probes, gates, outside_address, reassignment, round_trip,
    voters,
};

#[async_trait]
impl HealthProbe for KafkaDriver {
    /// Runs the probe that the request's action names. On an error, such as a missing answer, returns `NotYet`.
    async fn probe(&self, request: DriverRequest<'_>) -> ProbeAnswer {
        let client = client_of_service(request);
        let answer = match request.action {
            "controller" => probe_is_controller(&client, request).await,
            "controller-elected" => probe_has_controller(&client, request).await,
            "quorum" => controller_probes::all_controllers_in_sync(request).await,
            "replication" => gates::probe_all_in_sync(&client, request).await,
            "serves" => gates::probe_serves_clients(request).await,
            "others" => gates::probe_stop_of_unhealthy_broker(&client, request).await,
            "min-isr" | "batch-safe" => gates::probe_min_isr(&client, request).await,
            "quorum-others" => controller_probes::can_stop_controller(request).await,
            "in-sync" => gates::probe_in_sync(request).await,
            "replaceable" => gates::probe_can_reinitialize(&client, request).await,
            "follows" => voters::probe_follows_leader(request).await,
            "registered" => probe_is_registered(&client, request).await,
            "advertised" => outside_address::probe_outside_address(request).await,
            "role" => probe_role(&client, request).await,
            "healthy" => probe_health(request).await,
            "round-trip" => round_trip::probe_round_trip(&client, request).await,
            "empty" => reassignment::probe_is_empty(&client, request).await,
            other => Ok(ProbeAnswer::Broken(format!(
                "the driver has no action `{other}`"
            ))),
        };
        answer.unwrap_or_else(|error| ProbeAnswer::NotYet(error.to_string()))
    }
}

/// Probes whether the request's member is the active controller.
async fn probe_is_controller(
    client: &KafkaClient,
    request: DriverRequest<'_>,
) -> Result<ProbeAnswer> {
    let active = active_controller(client, request).await?;
    Ok(if active.is_some() && active == member_id(request) {
        ProbeAnswer::Yes(Some("controller".to_owned()))
    } else {
        ProbeAnswer::NotYet("it is not the controller".to_owned())
    })
}

/// Probes whether the cluster has an active controller; `Yes` names it as `broker ID` or `controller ID`.
async fn probe_has_controller(
    client: &KafkaClient,
    request: DriverRequest<'_>,
) -> Result<ProbeAnswer> {
    Ok(match active_controller(client, request).await? {
        Some(id) if expected_broker_ids(request).contains(&id) => {
            ProbeAnswer::Yes(Some(format!("broker {id}")))
        }
        Some(id) => ProbeAnswer::Yes(Some(format!("controller {id}"))),
        None => ProbeAnswer::NotYet("no broker is the controller".to_owned()),
    })
}

/// Fetches the active controller's ID (the KRaft leader, or the broker elected in ZooKeeper); `None` if there is none.
async fn active_controller(
    client: &KafkaClient,
    request: DriverRequest<'_>,
) -> Result<Option<i32>> {
    if controller_probes::controllers_of(request).next().is_some() {
        Ok(controller_probes::describe_quorum(request).await?.leader)
    } else {
        client.active_controller().await
    }
}

/// Probes whether the request's member is registered as a broker, and returns its address.
async fn probe_is_registered(
    client: &KafkaClient,
    request: DriverRequest<'_>,
) -> Result<ProbeAnswer> {
    let Some(id) = member_id(request) else {
        return Ok(missing_number());
    };
    let metadata = client.fetch_metadata().await?;
    Ok(match metadata.broker(id) {
        Some(broker) => ProbeAnswer::Yes(Some(format!(
            "broker {id} at {}:{}",
            broker.host, broker.port
        ))),
        None => ProbeAnswer::NotYet(format!("broker {id} is not registered")),
    })
}

/// Probes the member's role: `broker ID` or `voter ID`, and for the active controller
/// `controller, broker ID` or `controller ID`. A broker that is not registered is `NotYet`.
async fn probe_role(client: &KafkaClient, request: DriverRequest<'_>) -> Result<ProbeAnswer> {
    let Some(id) = member_id(request) else {
        return Ok(missing_number());
    };
    let serves = request.member.is_some_and(is_broker);
    if serves && client.fetch_metadata().await?.broker(id).is_none() {
        return Ok(ProbeAnswer::NotYet("it is not registered".to_owned()));
    }
    let role = match (
        active_controller(client, request).await? == Some(id),
        serves,
    ) {
        (true, true) => "controller, broker",
        (true, false) => "controller",
        (false, true) => "broker",
        (false, false) => "voter",
    };
    Ok(ProbeAnswer::Yes(Some(format!("{role} {id}"))))
}

/// Probes whether a broker's replicas, or a controller's metadata log, are in sync; `Yes` has the text "in sync".
async fn probe_health(request: DriverRequest<'_>) -> Result<ProbeAnswer> {
    let answer = gates::probe_in_sync(request).await?;
    Ok(if answer.is_yes() {
        ProbeAnswer::Yes(Some("in sync".to_owned()))
    } else {
        answer
    })
}
