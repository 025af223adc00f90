//! Compares and changes the settings that the cluster stores for all brokers.
//!
//! They override the brokers' files, so a value stored at the first deploy would hide later ones of
//! the inventory.

use std::collections::BTreeMap;

use sdtd_plan_model::ClusterSettingChange;

use crate::admin::{
    AlterMode, ConfigAlteration, ConfigEntry, ConfigResource, ConfigSource, KafkaClient, MIN_ISR,
};
use crate::topics::is_same_value;
use crate::wire::Result;

/// The settings that a cluster stores as cluster-wide defaults by itself at its first start (Kafka
/// 4.1, with eligible leader replicas).
pub(super) const AUTO_STORED_KEYS: [&str; 1] = [MIN_ISR];

/// Lists the changes needed in the settings that a cluster stores by itself ([`AUTO_STORED_KEYS`]).
pub async fn compare_cluster_settings(
    client: &KafkaClient,
    wanted: &BTreeMap<String, String>,
) -> Result<Vec<ClusterSettingChange>> {
    let keys: Vec<&str> = AUTO_STORED_KEYS
        .into_iter()
        .filter(|key| wanted.contains_key(*key))
        .collect();
    if keys.is_empty() {
        return Ok(Vec::new());
    }

    let found = client
        .describe_configs(&[ConfigResource::AllBrokers], &keys)
        .await?;
    let entries = found
        .get(&ConfigResource::AllBrokers)
        .map_or(&[][..], Vec::as_slice);
    Ok(keys
        .iter()
        .filter_map(|key| compare_setting(key, wanted.get(*key)?, entries))
        .collect())
}

/// Returns a change if the cluster stores a value other than `to` for all brokers; `None` also if
/// it stores none.
fn compare_setting(key: &str, to: &str, entries: &[ConfigEntry]) -> Option<ClusterSettingChange> {
    let entry = entries.iter().find(|entry| entry.name == key)?;
    let from = entry.value.as_ref()?;
    let hides = entry.source == ConfigSource::AllBrokers && !is_same_value(to, from);
    hides.then(|| ClusterSettingChange {
        key: key.to_owned(),
        from: from.clone(),
        to: to.to_owned(),
    })
}

/// Sets the new value of a setting that the cluster stores for all brokers.
pub async fn apply_setting_change(
    client: &KafkaClient,
    change: &ClusterSettingChange,
) -> Result<()> {
    let to = ConfigAlteration::Set(change.key.clone(), change.to.clone());
    client
        .alter_configs(&ConfigResource::AllBrokers, &[to], AlterMode::Apply)
        .await
}
