//! Topics: listed, compared with the inventory, created, corrected and deleted.
//!
//! [`comparison`] is pure. Its findings become changes of a plan, and [`apply_planned_change`]
//! applies each change. [`BulkChanges`] applies many at once.

mod apply;
mod bulk;
mod comparison;
mod internal;
mod limits;
pub(crate) mod list;
mod loading;
mod retention;
mod value;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use async_trait::async_trait;
use kafka_protocol::ResponseError;
use tracing::debug;

use sdtd_driver::{DriverRequest, TopicInfo, Topics};
use sdtd_model::DesiredTopic;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan_model::{ResourceChange, ServiceChange, TopicChange, TopicSpec};

use crate::driver::KafkaDriver;
use crate::members::client_of_service;
use crate::resource_change::resource_change;

pub use apply::apply_planned_change;
pub(crate) use bulk::BulkChanges;
pub use comparison::TopicFinding;
#[cfg(test)]
pub use comparison::compare_topics;
pub(crate) use internal::{compare_internal_topics, configured_replication};
pub use value::is_same_value;

#[async_trait]
impl Topics for KafkaDriver {
    async fn list_topics(&self, request: DriverRequest<'_>) -> Result<Vec<TopicInfo>, Problem> {
        Ok(list::list_topics(&client_of_service(request)).await?)
    }

    async fn compare_topics(
        &self,
        request: DriverRequest<'_>,
        topics: &BTreeMap<String, DesiredTopic>,
    ) -> Result<Vec<ResourceChange>, Problem> {
        let specs = topic_specs(topics);
        let client = client_of_service(request);
        let findings = match apply::find_differences(&client, &specs).await {
            // The brokers do not serve yet, as after an interrupted run: compare when the change is
            // applied.
            Err(error) if error.is_retriable() => {
                debug!(%error, "could not compare the topics yet");
                let ensured = specs.into_iter().map(TopicChange::Ensure);
                return Ok(topic_changes(request, ensured));
            }
            other => other.map_err(|e| Problem::new(e.code(), format!("topics: {e}")))?,
        };

        let mut changes = Vec::new();
        let mut refused = Vec::new();
        for finding in findings {
            match finding {
                TopicFinding::Change(change) => changes.push(change),
                TopicFinding::Refused { .. } => refused.push(finding.to_string()),
            }
        }

        if refused.is_empty() {
            let deletions = retention::describe_deletions(&client, &changes).await?;
            let mut changes = topic_changes(request, changes);
            for (index, deleted) in deletions {
                changes[index].text += &format!("; this deletes {deleted}");
            }
            return Ok(changes);
        }
        Err(
            Problem::new(ErrorCode::TopicChangeRefused, refused.join("; "))
                .with_help("correct `topics:` in the inventory"),
        )
    }

    async fn check_limit(
        &self,
        request: DriverRequest<'_>,
        key: &str,
        settings: &BTreeMap<String, String>,
    ) -> Result<(), Problem> {
        limits::check_message_limit(&client_of_service(request), key, settings).await
    }

    fn plan_new_topics(
        &self,
        request: DriverRequest<'_>,
        topics: &BTreeMap<String, DesiredTopic>,
        deployed: &BTreeSet<String>,
    ) -> Vec<ResourceChange> {
        let changes = topic_specs(topics).into_iter().map(|spec| {
            if deployed.contains(&spec.name) {
                TopicChange::Ensure(spec)
            } else {
                TopicChange::Create(spec)
            }
        });
        topic_changes(request, changes)
    }

    fn loading_settings(&self, request: DriverRequest<'_>) -> BTreeMap<String, String> {
        let mut instances = request.view.instances_of_service(request.service);
        loading::loading_settings(instances.any(|instance| instance.version.starts_with("2.")))
    }

    async fn fetch_retention(
        &self,
        request: DriverRequest<'_>,
        settings: &BTreeMap<String, String>,
    ) -> Result<Option<Duration>, Problem> {
        Ok(retention::fetch_retention(&client_of_service(request), settings).await?)
    }

    async fn delete_topics(
        &self,
        request: DriverRequest<'_>,
        names: &[String],
    ) -> Result<(), Problem> {
        let client = client_of_service(request);
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        match client.delete_topics(&names).await {
            // With ZooKeeper, the controller responds only when every broker has deleted its
            // replicas, even a broker that is down. For clients the topic is gone before that.
            Err(error) if error.is_refused_only_with(&[ResponseError::RequestTimedOut]) => {
                debug!(%error, "the deletion goes on in the background");
            }
            deleted => deleted?,
        }
        client.wait_for_topic_deletion(&names).await?;
        Ok(())
    }
}

fn topic_specs(topics: &BTreeMap<String, DesiredTopic>) -> Vec<TopicSpec> {
    topics
        .iter()
        .map(|(name, topic)| TopicSpec {
            name: name.clone(),
            partitions: topic.partitions,
            replication: topic.replication,
            config: topic.config.clone(),
        })
        .collect()
}

pub(crate) fn topic_changes(
    request: DriverRequest<'_>,
    changes: impl IntoIterator<Item = TopicChange>,
) -> Vec<ResourceChange> {
    changes
        .into_iter()
        .map(|change| resource_change(request, change.to_string(), ServiceChange::Topic(change)))
        .collect()
}
