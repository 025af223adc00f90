//! Compares what a running cluster stores itself with the inventory: topics, settings and feature
//! levels.

use std::collections::BTreeMap;

use sdtd_plan::dynamic_config_questions;
use sdtd_plan_model::ResourceChange;

use super::feature_raise::find_feature_raises;
use super::planner::RequestPlanner;
use crate::error::RunError;

/// Returns the changes that make topics, settings and feature levels match the inventory. For a
/// service that does not run, only new topics are planned.
pub(super) async fn compare_resources(
    planner: &RequestPlanner<'_>,
) -> Result<Vec<ResourceChange>, RunError> {
    let mut changes = Vec::new();
    let prober = planner.create_prober();
    for (service, wanted) in &planner.observed.cluster.services {
        let folder = planner.catalog().service_folder(service);
        let Some(action) = folder.and_then(|f| f.descriptor.topics.clone()) else {
            continue;
        };
        let Some(driver) = planner.drivers().get(&action.driver) else {
            continue;
        };
        let driver_request = prober.driver_request(&action.action, service, None);
        let is_running = prober
            .view
            .instances_of_service(service)
            .any(|m| planner.is_running(m));
        let to_refusal = RunError::refused;

        let settings = async {
            if !is_running {
                return Ok(Vec::new());
            }
            let settings = async {
                let Some(stored) = driver.dynamic_configuration() else {
                    return Ok(Vec::new());
                };
                let mut asked = dynamic_config_questions(planner.input())?.into_iter();
                let Some((_, of_files)) = asked.find(|(_, live)| live.member.service == *service)
                else {
                    return Ok(Vec::new());
                };
                let mut settings = of_files.wanted;
                settings.extend(wanted.config.clone());
                stored
                    .compare_cluster_settings(driver_request, &settings)
                    .await
                    .map_err(to_refusal)
            };
            let raised = find_feature_raises(planner, &prober, service);
            let (settings, raised) = tokio::try_join!(settings, raised)?;
            Ok([settings, raised].concat())
        };

        let topics = async {
            let listed = planner.observed.cluster.topics.clone().into_iter();
            let wanted = listed.map(|(name, topic)| (name, topic.with_defaults()));
            let wanted = &wanted.collect::<BTreeMap<_, _>>();
            if wanted.is_empty() {
                return Ok(Vec::new());
            }
            let topics = driver.require_topics().map_err(to_refusal)?;
            if !is_running {
                let deployed = planner
                    .observed
                    .state
                    .shared
                    .as_ref()
                    .map(|shared| shared.topics.clone())
                    .unwrap_or_default();
                return Ok(topics.plan_new_topics(driver_request, wanted, &deployed));
            }
            let found = topics.compare_topics(driver_request, wanted).await;
            found.map_err(to_refusal)
        };

        let (settings, topics) = tokio::try_join!(settings, topics)?;
        changes.extend(settings);
        changes.extend(topics);
    }
    Ok(changes)
}
