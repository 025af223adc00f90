//! Applies the changes of a plan by passing each to the module for its kind.

use async_trait::async_trait;
use tracing::debug;

use sdtd_driver::{ChangeExecutor, ChangeProgress, DriverRequest};
use sdtd_model::event::Problem;
use sdtd_plan_model::{LeaderElection, ResourceChange, ServiceChange, TopicChange};

use crate::admin::MIN_ISR;
use crate::driver::KafkaDriver;
use crate::kraft::{features, voters};
use crate::members::{REGISTRATION_TIMEOUT, brokers_of, client_of_service, node_ids};
use crate::replicas::{reassignment, unclean_election};
use crate::wire::{BrokerError, Result};
use crate::{dynamic_config, topics, users};

/// The help text after the failure of a resumable change.
const RESUME_HELP: &str = "run the same command again: it continues where it stopped";

#[async_trait]
impl ChangeExecutor for KafkaDriver {
    async fn apply_change(
        &self,
        request: DriverRequest<'_>,
        change: &ResourceChange,
    ) -> std::result::Result<(), Problem> {
        let to_problem = |error: BrokerError| change_problem(change, &error);

        // A new replication factor moves replicas, and these moves are only planned now.
        if let ServiceChange::Topic(TopicChange::SetReplication { topic, to, .. }) = &change.change
        {
            wait_for_all_brokers(request).await.map_err(to_problem)?;
            return reassignment::change_replication(request, topic, *to).await;
        }

        make_change(request, &change.change)
            .await
            .map_err(to_problem)
    }

    async fn try_to_apply_together(
        &self,
        request: DriverRequest<'_>,
        changes: &[ResourceChange],
    ) -> bool {
        let of_topics = changes.iter().map(|change| match &change.change {
            ServiceChange::Topic(change) => Some(change),
            _ => None,
        });
        let bulk = of_topics
            .collect::<Option<Vec<_>>>()
            .filter(|changes| changes.len() > 1)
            .and_then(|changes| topics::BulkChanges::collect(changes.into_iter()));
        let Some(bulk) = bulk else {
            return false;
        };

        let applied = async {
            wait_for_all_brokers(request).await?;
            bulk.apply(&client_of_service(request)).await
        };
        applied
            .await
            .inspect_err(|error| debug!(%error, "could not change the topics together"))
            .unwrap_or(false)
    }

    async fn change_progress(
        &self,
        request: DriverRequest<'_>,
        change: &ResourceChange,
    ) -> Option<ChangeProgress> {
        match &change.change {
            ServiceChange::Replicas(moving) => {
                reassignment::fetch_move_progress(&client_of_service(request), moving).await
            }
            _ => None,
        }
    }
}

/// Applies any change but that of a replication factor, which `apply_change` handles itself.
async fn make_change(request: DriverRequest<'_>, change: &ServiceChange) -> Result<()> {
    let client = client_of_service(request);
    match change {
        ServiceChange::Topic(change) => {
            wait_for_all_brokers(request).await?;
            // Writes would fail until the new replicas of an interrupted run are in sync.
            if let TopicChange::RemoveConfig { topic, key, .. } = change
                && key == MIN_ISR
            {
                reassignment::wait_for_ongoing_moves(&client, topic).await?;
            }
            topics::apply_planned_change(&client, change, &node_ids(brokers_of(request))).await
        }
        ServiceChange::Login(login, permissions) => {
            wait_for_all_brokers(request).await?;
            users::apply_login(request, login, permissions).await
        }
        ServiceChange::Monitor(service, access) => {
            wait_for_all_brokers(request).await?;
            users::apply_monitor_access(request, service, *access).await
        }
        ServiceChange::Replicas(change) => reassignment::apply_change(&client, change).await,
        ServiceChange::LeaderElection(LeaderElection::Preferred) => {
            reassignment::restore_all_preferred_leaders(&client).await
        }
        ServiceChange::LeaderElection(LeaderElection::Unclean { partitions }) => {
            unclean_election::apply_unclean_election(&client, partitions).await
        }
        ServiceChange::Voter(change) => voters::apply_voter_change(request, change).await,
        ServiceChange::FeatureLevels(levels) => features::apply_levels(request, levels).await,
        ServiceChange::BrokerSettings(config) => {
            dynamic_config::apply_broker_config(request, config).await
        }
        ServiceChange::ClusterSetting(change) => {
            wait_for_all_brokers(request).await?;
            dynamic_config::apply_setting_change(&client, change).await
        }
    }
}

fn change_problem(change: &ResourceChange, error: &BrokerError) -> Problem {
    let problem = Problem::new(error.code(), format!("{}: {error}", change.text));
    if let (ServiceChange::BrokerSettings(_), BrokerError::Unsafe(_)) = (&change.change, error) {
        return problem.with_help("correct the value under `config:`, and deploy again");
    }
    match help_after_failure(&change.change) {
        Some(help) => problem.with_help(help),
        None if error.is_retriable() => problem.with_help(
            "`sdtd status` shows which members are down; when they are back, run the same command again",
        ),
        None => problem,
    }
}

fn help_after_failure(change: &ServiceChange) -> Option<&'static str> {
    match change {
        ServiceChange::Replicas(_) | ServiceChange::Voter(_) | ServiceChange::BrokerSettings(_) => {
            Some(RESUME_HELP)
        }
        ServiceChange::FeatureLevels(_) => Some(features::UPGRADE_BLOCKED_HELP),
        ServiceChange::Topic(_)
        | ServiceChange::Login(..)
        | ServiceChange::Monitor(..)
        | ServiceChange::LeaderElection(_)
        | ServiceChange::ClusterSetting(_) => None,
    }
}

/// Waits until all brokers on reachable hosts are registered. With too few, topics can't be
/// created.
async fn wait_for_all_brokers(request: DriverRequest<'_>) -> Result<()> {
    let client = client_of_service(request);
    let ids = node_ids(brokers_of(request).filter(|m| request.view.is_host_reachable(m)));

    let describe_timeout = || "not all brokers are registered".to_owned();
    client
        .poll_until_found(REGISTRATION_TIMEOUT, describe_timeout, || async {
            let metadata = client.fetch_metadata().await?;
            let has_all = ids.iter().all(|id| metadata.broker(*id).is_some());
            Ok(has_all.then_some(()))
        })
        .await
}
