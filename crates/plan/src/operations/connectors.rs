//! Compares the inventory's connectors with the deployed ones. See `docs/design/connectors.md`.
//!
//! 1. Connectors that left the inventory are removed before all other changes, while the workers
//!    still have their secrets and plugins.
//! 2. The others are created, changed or restarted after all other changes, so after their topics.
//! 3. A connector that was not created by sdtd is left alone.

use std::collections::BTreeSet;

use sdtd_model::DesiredConnector;
use sdtd_model::id::{ConnectorName, ServiceName};
use sdtd_plan_model::{ClusterView, ConnectorAction, ConnectorChange, ConnectorState, Wave};

use crate::input::PlanInput;

/// Returns the wave that removes connectors, if any must be removed.
pub(crate) fn connector_removal_waves(input: PlanInput<'_>) -> Vec<Wave> {
    let mut changes = Vec::new();
    for (service, deployed) in input.connectors {
        let mut names = Vec::new();
        for connector in deployed.iter().flatten() {
            let name = connector.name.as_str();
            if connector.config.is_some() && !input.cluster.connectors.contains_key(name) {
                names.push(name);
            }
        }
        if !names.is_empty() {
            let text = format!("remove connector {}; its data stay", names.join(", "));
            changes.push(removal_of_others(input, service, text));
        }
    }
    waves_of_changes(input, "remove connectors", changes)
}

/// Returns the wave that creates, changes and restarts connectors, if any connector needs it.
pub(crate) fn connector_change_waves(input: PlanInput<'_>, view: &ClusterView) -> Vec<Wave> {
    let mut changes = Vec::new();
    for (service, deployed) in input.connectors {
        if deployed.is_none() {
            let text = "remove the connectors that have left the inventory, if there are any";
            changes.push(removal_of_others(input, service, text.to_owned()));
        }
    }
    for (name, wanted) in &input.cluster.connectors {
        if let Some(text) = describe_change(input, name, wanted) {
            let action = ConnectorAction::Put {
                name: name.clone(),
                config: wanted.config.clone(),
            };
            changes.push(connector_change(input, &wanted.service, text, action));
        }
    }

    // If all workers of a service are unreachable, its changes are deferred until one is back.
    changes.retain(|change| {
        let mut workers = view.instances_of_service(&change.service);
        workers.any(|worker| view.is_host_reachable(worker))
    });
    waves_of_changes(input, "connectors", changes)
}

/// Describes the change that gives a connector its desired config; `None` if the connector has that
/// config already and has not failed.
fn describe_change(
    input: PlanInput<'_>,
    name: &ConnectorName,
    wanted: &DesiredConnector,
) -> Option<String> {
    let deployed = match input.connectors.get(&wanted.service) {
        Some(None) => {
            return Some(format!(
                "create or change connector {name}, if it needs that"
            ));
        }
        Some(Some(all)) => all.iter().find(|connector| connector.name == name.as_str()),
        None => None,
    };
    let Some(deployed) = deployed else {
        return Some(format!("create connector {name}"));
    };
    let Some(present) = &deployed.config else {
        return Some(format!(
            "replace the settings of connector {name}, which somebody else has set"
        ));
    };

    let keys: BTreeSet<_> = present.keys().chain(wanted.config.keys()).collect();
    let changed = keys
        .into_iter()
        .filter(|key| present.get(*key) != wanted.config.get(*key));
    let changed: Vec<_> = changed.map(String::as_str).collect();
    if !changed.is_empty() {
        return Some(format!("change connector {name}: {}", changed.join(", ")));
    }
    (deployed.state == ConnectorState::Failed)
        .then(|| format!("restart the failed connector {name}"))
}

fn removal_of_others(input: PlanInput<'_>, service: &ServiceName, text: String) -> ConnectorChange {
    let names = input.cluster.connectors.keys().cloned().collect();
    connector_change(input, service, text, ConnectorAction::KeepOnly { names })
}

fn connector_change(
    input: PlanInput<'_>,
    service: &ServiceName,
    text: String,
    action: ConnectorAction,
) -> ConnectorChange {
    let folder = input.catalog.service_folder(service);
    let spec = folder.and_then(|folder| folder.descriptor.connectors.as_ref());
    ConnectorChange {
        service: service.clone(),
        agent: spec.map(|spec| spec.agent.clone()).unwrap_or_default(),
        text,
        action,
    }
}

fn waves_of_changes(
    input: PlanInput<'_>,
    title: &str,
    connectors: Vec<ConnectorChange>,
) -> Vec<Wave> {
    // A rollback restores files, and leaves alone what services store themselves.
    if connectors.is_empty() || input.options.is_rollback {
        return Vec::new();
    }
    vec![Wave {
        title: title.to_owned(),
        connectors,
        ..Wave::default()
    }]
}
