//! Changes running instances without a restart, as far as they accept the new settings.

use sdtd_catalog::descriptor::DriverAction;
use sdtd_facts::{HostFacts, UnitFact};
use sdtd_plan_model::dynamic_config::{DynamicConfig, DynamicConfigDrift};
use sdtd_plan_model::service_change::ServiceChange;
use sdtd_plan_model::{ResourceChange, Wave};

use crate::config_fingerprint::FingerprintDifference;
use crate::desired::DesiredInstance;
use crate::dynamic_config_questions::collect_dynamic_config;

use super::instance_changes::InstanceChange;
use super::stage_context::RoleContext;
use super::{FoundOperations, Operation, OperationKind};

/// Seconds in which changes of dynamic settings must take effect.
const WITHIN: u64 = 60;

impl RoleContext<'_> {
    /// Returns the dynamic configuration drift of an instance; `None` if it is unknown, or before the final stage.
    /// While members join or leave, all are restarted anyway.
    fn dynamic_drift(&self, desired: &DesiredInstance) -> Option<&DynamicConfigDrift> {
        let drift = self.stage.input.live.get(&desired.member.id);
        drift.filter(|_| self.stage.stage.is_final())
    }

    /// Decides whether changed settings need a restart: `None` if not, else `Some` with an optional explanation.
    pub(super) fn restart_reason(
        &self,
        desired: &DesiredInstance,
        difference: FingerprintDifference,
        unit: &UnitFact,
    ) -> Option<Option<String>> {
        match difference {
            FingerprintDifference::Nothing => None,
            FingerprintDifference::OtherSettings => Some(None),
            FingerprintDifference::DynamicKeys
                if unit.is_crash_looping() || !self.stage.stage.is_final() =>
            {
                Some(None)
            }
            // Its role takes no settings while it runs: it takes them at its next start.
            FingerprintDifference::DynamicKeys if self.spec.dynamic_config.is_none() => None,
            FingerprintDifference::DynamicKeys => match self.dynamic_drift(desired) {
                None => Some(Some("its present settings are unknown".to_owned())),
                Some(drift) if drift.not.is_empty() => None,
                Some(drift) => Some(Some(format!(
                    "these changes need a restart: {}",
                    drift.not.join(", ")
                ))),
            },
        }
    }

    /// Whether a driver has to change settings of a running instance; false if unknown, or before the last stage.
    pub(super) fn is_changed_while_running(&self, desired: &DesiredInstance) -> bool {
        let drift = self.dynamic_drift(desired);
        drift.is_some_and(|drift| !drift.change.is_empty())
    }

    /// Says for people whether changed dynamic keys apply at once, or only from the next start of an instance.
    pub(super) fn describe_dynamic_change(&self) -> String {
        match self.spec.dynamic_config {
            Some(_) => "the change needs no restart".to_owned(),
            None => "the change applies from its next start".to_owned(),
        }
    }

    /// Returns the change that sets a running instance's dynamic values, or removes them before it starts; else `None`.
    /// After a start, they would override its file.
    pub(super) fn dynamic_config_change(
        &self,
        desired: &DesiredInstance,
        facts: &HostFacts,
        change: InstanceChange,
    ) -> Option<ResourceChange> {
        let action = self.spec.dynamic_config.as_ref()?;
        let has_run = facts.units.get(&desired.member.unit)?.running.is_some();
        let config = collect_dynamic_config(self.stage.context, desired, facts);
        match (change, self.dynamic_drift(desired)) {
            (InstanceChange::Adopt, Some(drift)) if !drift.change.is_empty() => {
                Some(config.to_change(action, &drift.change.join(", ")))
            }
            (InstanceChange::Restart, Some(drift)) if drift.left => {
                Some(dynamic_value_removal(&config, action))
            }
            // Its present dynamic values are unknown.
            (InstanceChange::Restart | InstanceChange::Start, None)
                if has_run && config.may_differ() =>
            {
                Some(dynamic_value_removal(&config, action))
            }
            _ => None,
        }
    }

    /// Adds the operation in which drivers change settings of running instances, before their files are written.
    /// An interrupted run finds the old files and goes on.
    pub(super) fn push_running_changes(
        &self,
        changes: Vec<ResourceChange>,
        found: &mut FoundOperations,
    ) {
        let title = format!("change {} without a restart", self.role);
        let kind = OperationKind::ChangeWhileRunning;
        found.push(self.dynamic_operation(kind, title, changes));
    }

    /// Adds the operation that removes dynamic values before a restart, for instances whose running values are known.
    /// They would override the new files, and an instance that starts with values too far apart may fail.
    pub(super) fn push_preparation_for_restart(
        &self,
        changes: &[ResourceChange],
        found: &mut FoundOperations,
    ) {
        let has_known_drift = |change: &&ResourceChange| match &change.change {
            ServiceChange::BrokerSettings(config) => {
                self.stage.input.live.contains_key(&config.member)
            }
            _ => false,
        };
        let changes = changes.iter().filter(has_known_drift).cloned().collect();
        let title = format!("prepare {} for its new files", self.role);
        let kind = OperationKind::PrepareForRestart;
        found.push(self.dynamic_operation(kind, title, changes));
    }

    /// Creates an operation in which drivers change the configuration of running instances.
    fn dynamic_operation(
        &self,
        kind: OperationKind,
        title: String,
        changes: Vec<ResourceChange>,
    ) -> Operation {
        let wave = Wave {
            resources: changes,
            members: self.members_during(InstanceChange::Adopt),
            within: WITHIN,
            ..Wave::default()
        };
        self.operation_in_order(kind, title, wave)
    }
}

/// Returns the driver change that removes an instance's dynamic settings, which would override its new file.
fn dynamic_value_removal(config: &DynamicConfig, action: &DriverAction) -> ResourceChange {
    let text = "remove dynamic settings that would override its file";
    config.to_change(action, text)
}
