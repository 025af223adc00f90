//! Collects what migrations of settings need to know: more facts of the hosts, and values from running services.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use sdtd_driver::DriverRequest;
use sdtd_facts::FactsRequest;
use sdtd_host::HostError;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_plan::extra_files::removed_extra_files;
use sdtd_plan::removed_services::removal_facts_requests;
use sdtd_plan::{facts_requests, migrations};

use super::{Facts, Session};

/// For each host, the request that says which facts (files, units and so on) to collect there.
pub(super) type FactsRequests = BTreeMap<HostName, FactsRequest>;

impl Session {
    /// Replaces `facts` by fuller ones if settings migrate, or extra files or services left the inventory;
    /// adds errors to `failed`.
    ///
    /// The first request did not ask about the intermediate values, or about these files and units.
    pub(super) async fn fetch_migration_facts(
        &self,
        facts: &mut Facts,
        failed: &mut Vec<(HostName, HostError)>,
    ) {
        let variants = migrations::clusters_to_ask_about(&self.cluster, &self.catalog, facts);
        let no_longer_added = removed_extra_files(&self.cluster, &self.catalog, facts);
        let of_removed = removal_facts_requests(self.plan_input(facts));
        // The usual case: return before the requests are computed again.
        if variants.is_empty() && no_longer_added.is_empty() && of_removed.is_empty() {
            return;
        }
        let first = facts_requests::facts_requests(&self.cluster, &self.catalog);
        let mut all = first.clone();
        for cluster in variants {
            for (host, request) in facts_requests::facts_requests(&cluster, &self.catalog) {
                all.entry(host).or_default().merge(request);
            }
        }
        for (host, paths) in no_longer_added {
            all.entry(host).or_default().paths.extend(paths);
        }
        for (host, request) in of_removed {
            all.entry(host).or_default().merge(request);
        }
        if all == first {
            return;
        }
        all.retain(|host, _| facts.contains_key(host));
        let (more, lost) = self.without_events().send_facts_requests(all).await;
        *facts = more;
        failed.extend(lost);
    }

    /// Asks services for settings that no record has, and adds them to the cluster; fails if the inventory differs.
    ///
    /// # Errors
    /// When a service does not answer, or the inventory has another value.
    pub(super) async fn discover_unrecorded_values(
        &mut self,
        facts: &Facts,
    ) -> Result<(), CommandFailure> {
        let mut discovered: Vec<(ServiceName, String, String)> = Vec::new();
        let prober = self.create_prober(self.cluster_view(facts));
        for (service, name, setting) in
            migrations::values_to_discover(&self.cluster, &self.catalog, facts)
        {
            let action = setting.discovered_by.as_ref();
            let driver = action.and_then(|action| self.drivers.get(&action.driver));
            let driver = driver.and_then(|driver| driver.value_discovery());
            let (Some(action), Some(driver)) = (action, driver) else {
                continue;
            };
            let driver_request: DriverRequest<'_> =
                prober.driver_request(&action.action, service, None);
            let to_refusal = |problem| CommandFailure::new(FailureKind::Refused, problem);
            let value = driver
                .discover_value(driver_request)
                .await
                .map_err(to_refusal)?;
            let said = &self.cluster.services[service].settings[name];
            if !said.is_null() && said.as_str() != Some(value.as_str()) {
                let cause = format!(
                    "`{service}.{name}` is `{value}` in the cluster, but {said} in the inventory"
                );
                let help =
                    format!("remove `{name}` from the inventory: sdtd gets it from {service}");
                return Err(to_refusal(
                    Problem::new(ErrorCode::FixedSettingChanged, cause).with_help(help),
                ));
            }
            discovered.push((service.clone(), name.clone(), value));
        }
        for (service, name, value) in discovered {
            if let Some(service) = self.cluster.services.get_mut(&service) {
                service.settings.insert(name, Json::from(value));
            }
        }
        Ok(())
    }
}
