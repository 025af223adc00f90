//! Compares the dynamic settings of running brokers (KIP-226) with the inventory and their files,
//! and changes them.
//!
//! A dynamic value overrides the broker's file permanently. So each value also goes into the file,
//! and the dynamic one is removed once the broker has started with that file. A value stored for
//! all brokers would hide later values of the inventory, so it is updated too
//! (`cluster.rs`).

mod broker;
mod cluster;
mod judge;

use std::collections::BTreeMap;

use async_trait::async_trait;
use tracing::debug;

use sdtd_driver::{DriverRequest, DynamicConfiguration};
use sdtd_model::event::Problem;
use sdtd_plan_model::{DynamicConfig, DynamicConfigDrift, ResourceChange, ServiceChange};

use crate::driver::KafkaDriver;
use crate::members::client_of_service;
use crate::resource_change::resource_change;

pub(crate) use broker::apply_broker_config;
pub(crate) use cluster::apply_setting_change;
pub use judge::{BrokerSetting, DynamicConfigDecision, SettingAlteration, decide_changes};

#[async_trait]
impl DynamicConfiguration for KafkaDriver {
    async fn compare_cluster_settings(
        &self,
        request: DriverRequest<'_>,
        wanted: &BTreeMap<String, String>,
    ) -> Result<Vec<ResourceChange>, Problem> {
        let client = client_of_service(request);
        let changes = match cluster::compare_cluster_settings(&client, wanted).await {
            // The brokers are running but not serving yet: the next run compares the settings.
            Err(error) if error.is_retriable() => {
                debug!(%error, "could not compare the cluster's settings");
                Vec::new()
            }
            other => other.map_err(|e| Problem::new(e.code(), format!("settings: {e}")))?,
        };

        let changes = changes.into_iter().map(|change| {
            let text = change.to_string();
            resource_change(request, text, ServiceChange::ClusterSetting(change))
        });
        Ok(changes.collect())
    }

    async fn compare_dynamic_config(
        &self,
        request: DriverRequest<'_>,
        wanted: &DynamicConfig,
    ) -> Option<DynamicConfigDrift> {
        broker::compare_broker_config(request, wanted).await
    }
}
