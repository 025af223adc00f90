//! Compares the settings of one running broker with the desired ones, and changes them.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use tracing::debug;

use sdtd_driver::DriverRequest;
use sdtd_plan_model::{DynamicConfig, DynamicConfigDrift, InstanceView};

use super::judge::{BrokerSetting, SettingAlteration, decide_changes};
use crate::admin::{AlterMode, ConfigAlteration, ConfigResource, ConfigSource, KafkaClient};
use crate::members::{client_of_brokers, node_id};
use crate::topics::is_same_value;
use crate::wire::{BrokerError, BrokerRefusal, Result, check_refusals, to_str_bytes};

/// How long to wait until a broker uses a changed setting, which it learns from the cluster.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(30);

/// The settings of a broker, by key.
type BrokerSettings = BTreeMap<String, BrokerSetting>;

/// A client that reads and changes the settings of one broker.
struct SingleBrokerClient {
    client: KafkaClient,
    id: i32,
}

impl SingleBrokerClient {
    fn for_member(driver_request: DriverRequest<'_>, member: &InstanceView) -> Option<Self> {
        let id = node_id(member)?;
        let client = client_of_brokers(driver_request, std::iter::once(member));
        Some(Self { client, id })
    }

    /// Fetches all settings of the broker, each with its values from all sources. The request names
    /// no keys, since Kafka 2.7.0 returns nothing if it names several.
    async fn fetch_settings(&self) -> Result<BrokerSettings> {
        let broker = DescribeConfigsResource::default()
            .with_resource_type(4)
            .with_resource_name(to_str_bytes(&self.id.to_string()))
            .with_configuration_keys(None);
        let request = DescribeConfigsRequest::default()
            .with_resources(vec![broker])
            .with_include_synonyms(true);
        let response = self.client.send_to_any(&request).await?;

        check_refusals(response.results.iter().map(|r| {
            BrokerRefusal::from_code(
                format!("broker {}", self.id),
                r.error_code,
                r.error_message.as_deref(),
            )
        }))?;

        let all = response.results.iter().flat_map(|result| &result.configs);
        Ok(all
            .map(|raw| (raw.name.to_string(), read_setting(raw)))
            .collect())
    }

    async fn alter_settings(&self, changes: &[ConfigAlteration], mode: AlterMode) -> Result<()> {
        let broker = ConfigResource::Broker(self.id);
        self.client.alter_configs(&broker, changes, mode).await
    }

    /// Asks the broker whether it would accept all these changes together, without making them.
    async fn would_accept(&self, changes: &[&SettingAlteration]) -> Result<bool> {
        let changes: Vec<ConfigAlteration> = changes
            .iter()
            .map(|change| change.to_alteration())
            .collect();
        match self.alter_settings(&changes, AlterMode::ValidateOnly).await {
            Err(BrokerError::Refused(_)) => Ok(false),
            other => other.map(|()| true),
        }
    }

    /// Changes a setting and waits until it applies.
    ///
    /// If the broker refuses a number that a restart would not set either, the number is approached
    /// by doubling or halving. Any other refusal is an error.
    async fn change_setting(&self, alter: &SettingAlteration) -> Result<()> {
        let mut now = alter.from.clone();
        loop {
            let refused = match self
                .alter_settings(&[alter.to_alteration()], AlterMode::Apply)
                .await
            {
                Ok(()) => return self.wait_for_value(&alter.key, alter.to.as_deref()).await,
                Err(error @ BrokerError::Refused(_)) => error,
                Err(error) => return Err(error),
            };

            // A restart would not set this value, so approach it in steps.
            let next = alter.next_value(&now).filter(|_| alter.is_restart_useless);
            let Some(next) = next else {
                return Err(refused);
            };
            debug!(broker = self.id, key = %alter.key, "approaching a refused value in steps");
            let step = ConfigAlteration::Set(alter.key.clone(), next.clone());
            self.alter_settings(&[step], AlterMode::Apply).await?;
            self.wait_for_value(&alter.key, Some(&next)).await?;
            now = next;
        }
    }

    /// Waits up to 30 s until the broker's own dynamic value of `key` is `value`; for `None`, until
    /// it has none.
    async fn wait_for_value(&self, key: &str, value: Option<&str>) -> Result<()> {
        let describe_timeout = || format!("broker {} does not use its new {key} yet", self.id);
        self.client
            .poll_until_found(PROPAGATION_TIMEOUT, describe_timeout, || async {
                let settings = self.fetch_settings().await?;
                let own = settings
                    .get(key)
                    .and_then(|setting| setting.value_from(ConfigSource::Broker));
                let is_in_use = match (own, value) {
                    (Some(own), Some(value)) => is_same_value(value, own),
                    (own, value) => own.is_none() && value.is_none(),
                };
                Ok(is_in_use.then_some(()))
            })
            .await
    }
}

/// Compares a broker's settings with the desired ones, and finds out by a dry run which changes
/// need a restart. Returns `None` if the broker does not respond.
pub async fn compare_broker_config(
    driver_request: DriverRequest<'_>,
    dynamic_config: &DynamicConfig,
) -> Option<DynamicConfigDrift> {
    let broker = SingleBrokerClient::for_member(driver_request, driver_request.member?)?;
    find_drift(&broker, dynamic_config)
        .await
        .inspect_err(|error| debug!(broker = broker.id, %error, "could not compare the settings"))
        .ok()
}

async fn find_drift(
    broker: &SingleBrokerClient,
    dynamic_config: &DynamicConfig,
) -> Result<DynamicConfigDrift> {
    let decision = decide_changes(&broker.fetch_settings().await?, dynamic_config);
    let mut needing_restart = decision.not;

    // Changes that a restart would not make can be made in steps. The broker must accept the others
    // in a single step.
    let single_step: Vec<&SettingAlteration> = decision
        .alter
        .iter()
        .filter(|change| !change.is_restart_useless)
        .collect();
    if !single_step.is_empty() && !broker.would_accept(&single_step).await? {
        for change in single_step {
            if !broker.would_accept(&[change]).await? {
                needing_restart.push(change.to_string());
            }
        }
    }

    Ok(DynamicConfigDrift {
        change: decision
            .alter
            .iter()
            .map(SettingAlteration::to_string)
            .collect(),
        not: needing_restart,
        left: decision.left,
    })
}

/// Applies the desired settings to a running broker, and waits until it uses them. It is safe to
/// repeat.
///
/// Static settings are left to the broker's restart, and so are rejected changes that the restart
/// will apply.
pub async fn apply_broker_config(
    driver_request: DriverRequest<'_>,
    dynamic_config: &DynamicConfig,
) -> Result<()> {
    let member = driver_request.view.find_instance(&dynamic_config.member);
    let Some(broker) =
        member.and_then(|member| SingleBrokerClient::for_member(driver_request, member))
    else {
        return Err(BrokerError::Unsafe(format!(
            "{} is not a broker",
            dynamic_config.member
        )));
    };

    for change in decide_changes(&broker.fetch_settings().await?, dynamic_config).alter {
        match broker.change_setting(&change).await {
            Err(BrokerError::Refused(_)) if !change.is_restart_useless => {
                debug!(broker = broker.id, key = %change.key, "a refused change is left to the restart");
            }
            done => done?,
        }
    }
    Ok(())
}

fn read_setting(raw: &DescribeConfigsResourceResult) -> BrokerSetting {
    let values = raw
        .synonyms
        .iter()
        .filter(|synonym| synonym.name == raw.name)
        .filter_map(|synonym| {
            let value = synonym.value.as_ref()?.to_string();
            Some((ConfigSource::from_wire(synonym.source), value))
        });
    BrokerSetting {
        is_dynamic: !raw.read_only,
        values: values.collect(),
    }
}
