//! Asks an instance for its role, version and health, by the `status:` probes of its descriptor.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tracing::debug;

use sdtd_catalog::Probe;
use sdtd_catalog::descriptor::StatusProbes;
use sdtd_driver::ProbeAnswer;
use sdtd_model::text_for_people::count_noun;
use sdtd_plan_model::{ConnectorReport, InstanceView, JobReport};

use super::probe::Prober;

/// The timeout for all status probes of one instance, before `--patience` multiplies it.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

/// The role that is shown for an instance whose role probe fails.
const UNKNOWN_ROLE: &str = "-";

/// Role, version and health of an instance, as its probes report them.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct InstanceStatus {
    /// The instance's role, such as `leader`; empty without a role probe, and `-` if that fails.
    pub role: String,
    /// The version that the instance reports.
    pub version: Option<String>,
    /// Whether all `health` and `data` probes pass.
    pub is_healthy: bool,
    /// Whether the `health` probes pass: the instance serves requests, though data may be lost.
    #[serde(default)]
    pub is_serving: bool,
    /// A short description of the instance's health, or why it is unhealthy.
    pub health: String,
    /// The service's connectors with this instance's tasks; `None` if it reports none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connectors: Option<Vec<ConnectorReport>>,
    /// The service's jobs; `None` if the instance reports none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jobs: Option<Vec<JobReport>>,
}

impl InstanceStatus {
    /// Returns the instance's role; `None` if it has no role probe, or the probe has failed.
    #[must_use]
    pub fn known_role(&self) -> Option<&str> {
        Some(self.role.as_str()).filter(|role| !role.is_empty() && *role != UNKNOWN_ROLE)
    }

    /// Creates the status of an instance that can't be probed, with the reason as its health.
    #[must_use]
    pub fn unavailable(reason: &str) -> Self {
        Self {
            health: reason.to_owned(),
            ..Self::default()
        }
    }
}

impl Prober {
    /// Probes an instance for its role, version and health. One that needs more than 10 seconds,
    /// times `--patience`, counts as unhealthy.
    pub async fn probe_status(&self, member: &InstanceView) -> InstanceStatus {
        let Some(role) = self.view.role_view(&member.id) else {
            return InstanceStatus::unavailable("unknown role");
        };

        let deadline = STATUS_TIMEOUT * self.patience;
        let probes = self.run_status_probes(&role.status, member);
        tokio::time::timeout(deadline, probes)
            .await
            .inspect_err(|_| debug!(instance = %member.id, ?deadline, "no status in time"))
            .unwrap_or_else(|_| InstanceStatus::unavailable("no answer in time"))
    }

    /// Returns the candidate that first passes `primary`, if one is given, and its `health` probes.
    pub async fn find_healthy<'a>(
        &self,
        candidates: &[&'a InstanceView],
        primary: Option<&Probe>,
    ) -> Option<&'a InstanceView> {
        let check = async |member: &'a InstanceView| {
            let health = &self.view.role_view(&member.id)?.status.health;
            for probe in primary.into_iter().chain(health) {
                if !self.probe_instance(probe, member).await.is_yes() {
                    return None;
                }
            }
            Some(member)
        };

        let mut checks: FuturesUnordered<_> = candidates.iter().copied().map(check).collect();
        let first = async {
            while let Some(result) = checks.next().await {
                if result.is_some() {
                    return result;
                }
            }
            None
        };
        tokio::time::timeout(STATUS_TIMEOUT * self.patience, first)
            .await
            .ok()?
    }

    async fn run_status_probes(
        &self,
        probes: &StatusProbes,
        member: &InstanceView,
    ) -> InstanceStatus {
        let mut status = InstanceStatus {
            is_healthy: true,
            ..InstanceStatus::default()
        };

        if let Some(probe) = &probes.role {
            let answer = self.probe_instance(probe, member).await;
            let captured = answer.value().unwrap_or(UNKNOWN_ROLE);
            let name = probes.role_names.get(captured);
            name.map_or(captured, String::as_str)
                .clone_into(&mut status.role);
        }

        if let Some(probe) = &probes.version {
            let answer = self.probe_instance(probe, member).await;
            status.version = answer.value().map(str::to_owned);
        }

        for probe in &probes.health {
            match self.probe_instance(probe, member).await {
                ProbeAnswer::Yes(value) => status.health = describe_health(probe, value, probes),
                ProbeAnswer::NotYet(reason) | ProbeAnswer::Broken(reason) => {
                    status.is_healthy = false;
                    status.health = reason;
                    break;
                }
            }
        }

        status.is_serving = status.is_healthy;
        if !status.is_serving {
            return status;
        }

        for probe in &probes.data {
            if let ProbeAnswer::NotYet(reason) | ProbeAnswer::Broken(reason) =
                self.probe_instance(probe, member).await
            {
                status.is_healthy = false;
                status.health = reason;
                break;
            }
        }
        status.connectors = self.probe_connectors(member).await;
        status.jobs = self.probe_report(probes.jobs.as_ref(), member).await;
        status
    }

    /// Asks an instance about connectors; `None` if its role has none, or it does not respond.
    pub async fn probe_connectors(&self, member: &InstanceView) -> Option<Vec<ConnectorReport>> {
        let probe = self.view.role_view(&member.id)?.status.connectors.as_ref();
        self.probe_report(probe, member).await
    }

    /// Parses the JSON that a probe captures; `None` without a probe or a valid response.
    async fn probe_report<T: DeserializeOwned>(
        &self,
        probe: Option<&Probe>,
        member: &InstanceView,
    ) -> Option<T> {
        let answer = self.probe_instance(probe?, member).await;
        let Some(text) = answer.value() else {
            debug!(instance = %member.id, ?answer, "no report");
            return None;
        };
        serde_json::from_str(text)
            .inspect_err(|error| debug!(instance = %member.id, %error, "an invalid report"))
            .ok()
    }
}

/// Describes a healthy instance: by a count such as `12 regions`, by the probe's value, or as `ok`.
fn describe_health(probe: &Probe, value: Option<String>, status: &StatusProbes) -> String {
    let number = value.as_deref().and_then(|value| value.parse().ok());
    if let (Some(noun), Some(number)) = (&status.counted, number) {
        return count_noun(number, noun);
    }
    value
        .filter(|_| !reads_raw_answer(probe))
        .unwrap_or_else(|| "ok".to_owned())
}

/// Whether a probe's value is a raw protocol token, such as `true`, which users can't interpret.
fn reads_raw_answer(probe: &Probe) -> bool {
    match probe {
        Probe::Http { .. } | Probe::Send { .. } => true,
        Probe::Others(probe) | Probe::AnyOfRole { probe, .. } => reads_raw_answer(probe),
        Probe::AnyOf(probes) => probes.iter().any(reads_raw_answer),
        Probe::Tcp(_)
        | Probe::Exec { .. }
        | Probe::Quorum
        | Probe::QuorumOfOthers
        | Probe::QuorumLeader
        | Probe::Driver(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use async_trait::async_trait;
    use serde_json::json;

    use super::*;
    use sdtd_catalog::Catalog;
    use sdtd_catalog::descriptor::DriverAction;
    use sdtd_driver::{
        ChangeExecutor, ChangeProgress, DriverRegistry, DriverRequest, HealthProbe, ServiceDriver,
    };
    use sdtd_host::ConnectedHosts;
    use sdtd_model::event::Problem;
    use sdtd_model::id::RoleName;
    use sdtd_plan_model::{ClusterView, ResourceChange};
    use sdtd_security::ClusterSecrets;

    /// A driver that answers each probe with yes, after twice the usual deadline.
    struct SlowDriver;

    impl ServiceDriver for SlowDriver {}

    #[async_trait]
    impl HealthProbe for SlowDriver {
        async fn probe(&self, _request: DriverRequest<'_>) -> ProbeAnswer {
            tokio::time::sleep(STATUS_TIMEOUT * 2).await;
            ProbeAnswer::Yes(None)
        }
    }

    #[async_trait]
    impl ChangeExecutor for SlowDriver {
        async fn apply_change(
            &self,
            _request: DriverRequest<'_>,
            _change: &ResourceChange,
        ) -> Result<(), Problem> {
            Ok(())
        }

        async fn change_progress(
            &self,
            _request: DriverRequest<'_>,
            _change: &ResourceChange,
        ) -> Option<ChangeProgress> {
            None
        }
    }

    /// Returns the health that `status` shows if an instance's last probe yields this value.
    fn shown(catalog: &Catalog, (service, role): (&str, &str), value: &str) -> String {
        let mut folders = catalog.iter();
        let folder = folders.find(|(name, _)| name.as_str() == service);
        let (_, folder) = folder.expect("the service");
        let role = &folder.descriptor.roles[&role.parse::<RoleName>().expect("a name")];
        let probe = role.status.health.last().expect("a question");
        describe_health(probe, Some(value.to_owned()), &role.status)
    }

    #[test]
    fn raw_protocol_token_is_not_shown_as_health() {
        let catalog = Catalog::load(&[]).unwrap();
        let mut asked = 0;
        for (service, folder) in catalog.iter() {
            for (role, words) in &folder.descriptor.roles {
                let status = &words.status;
                if status.health.last().is_some_and(reads_raw_answer) && status.counted.is_none() {
                    let place = (service.as_str(), role.as_str());
                    assert_eq!(shown(&catalog, place, "true"), "ok", "{place:?}");
                    asked += 1;
                }
            }
        }
        assert!(asked > 3);
    }

    #[test]
    fn count_is_shown_with_its_noun() {
        let status = StatusProbes {
            counted: Some("region".to_owned()),
            ..StatusProbes::default()
        };
        let probe = Probe::Tcp("region".to_owned());
        let shown = |value: &str| describe_health(&probe, Some(value.to_owned()), &status);
        assert_eq!([shown("1"), shown("2")], ["1 region", "2 regions"]);
    }

    #[tokio::test(start_paused = true)]
    async fn patience_gives_a_slow_instance_time_to_report_its_health() {
        let member = json!({ "id": "log.broker@a", "address": "", "local_address": "", "ports": {},
            "version": "", "unit": "", "log": "", "hooks": "", "env": {} });
        let role = json!({ "role": { "service": "log", "role": "broker" }, "status": {},
            "verify": [], "ready": [], "ready_within": 20, "stop_within": 10 });
        let view = json!({ "cluster": "c", "members": [member], "roles": [role], "roots": {},
            "verify": [] });
        let mut view: ClusterView = serde_json::from_value(view).unwrap();
        view.roles[0].status.health = vec![Probe::Driver(DriverAction {
            driver: "slow".to_owned(),
            action: "health".to_owned(),
        })];
        let member = view.members[0].clone();
        let prober = Prober::new(
            Arc::new(view),
            ConnectedHosts::default(),
            DriverRegistry::default().with("slow", Arc::new(SlowDriver)),
            ClusterSecrets::default(),
        );

        let status = prober.probe_status(&member).await;
        assert_eq!(status.health, "no answer in time");
        let status = prober.with_patience(3).probe_status(&member).await;
        assert!(status.is_healthy, "{}", status.health);
    }
}
