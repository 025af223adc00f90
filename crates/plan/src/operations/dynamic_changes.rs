//! Changes running instances without a restart, as far as they accept the new settings.

use sdtd_catalog::descriptor::DriverAction;
use sdtd_facts::{HostFacts, UnitFact};
use sdtd_plan_model::dynamic_config::{DynamicConfig, DynamicConfigDrift};
use sdtd_plan_model::service_change::ServiceChange;
use sdtd_plan_model::{ResourceChange, Wave};

use crate::desired::DesiredInstance;
use crate::desired::config_fingerprint::FingerprintDifference;

use super::dynamic_config_questions::collect_dynamic_config;
use super::instance_changes::InstanceChange;
use super::stage_context::RoleContext;
use super::{FoundOperations, Operation, OperationKind};

/// Seconds in which changes of dynamic settings must take effect.
const WITHIN: u64 = 60;

/// Whether the settings with which an instance runs need a restart to change.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RestartNeed {
    No,
    /// The changed files say why.
    Yes,
    /// The changed files alone would not explain it. The text is for people.
    Because(String),
}

impl RoleContext<'_> {
    /// Returns how the running settings of an instance differ; `None` if that is unknown. Before
    /// the last stage it does not count: while members join or leave, all are restarted anyway.
    fn dynamic_drift(&self, desired: &DesiredInstance) -> Option<&DynamicConfigDrift> {
        let drift = self.stage.input.live.get(&desired.member.id);
        drift.filter(|_| self.stage.stage.is_final())
    }

    pub(super) fn restart_need(
        &self,
        desired: &DesiredInstance,
        difference: FingerprintDifference,
        unit: &UnitFact,
    ) -> RestartNeed {
        match difference {
            FingerprintDifference::Nothing => return RestartNeed::No,
            FingerprintDifference::OtherSettings => return RestartNeed::Yes,
            FingerprintDifference::DynamicKeys => {}
        }
        if unit.is_crash_looping() || !self.stage.stage.is_final() {
            return RestartNeed::Yes;
        }
        // Its role takes no settings while it runs: it takes them at its next start.
        if self.spec.dynamic_config.is_none() {
            return RestartNeed::No;
        }

        match self.dynamic_drift(desired) {
            None => RestartNeed::Because("its present settings are unknown".to_owned()),
            Some(drift) if drift.not.is_empty() => RestartNeed::No,
            Some(drift) => RestartNeed::Because(format!(
                "these changes need a restart: {}",
                drift.not.join(", ")
            )),
        }
    }

    /// Whether a driver has to change settings of a running instance.
    pub(super) fn is_changed_while_running(&self, desired: &DesiredInstance) -> bool {
        let drift = self.dynamic_drift(desired);
        drift.is_some_and(|drift| !drift.change.is_empty())
    }

    pub(super) fn describe_dynamic_change(&self) -> String {
        match self.spec.dynamic_config {
            Some(_) => "the change needs no restart".to_owned(),
            None => "the change applies from its next start".to_owned(),
        }
    }

    /// Returns the change that sets a running instance's dynamic values, or that removes them when
    /// it starts: they would override its file.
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

    /// Adds the operation in which drivers change settings of running instances.
    ///
    /// It comes before their files are written, so an interrupted run finds the old files and goes
    /// on.
    pub(super) fn push_running_changes(
        &self,
        changes: Vec<ResourceChange>,
        found: &mut FoundOperations,
    ) {
        let title = format!("change {} without a restart", self.role);
        let kind = OperationKind::ChangeWhileRunning;
        found.push(self.dynamic_operation(kind, title, changes));
    }

    /// Adds the operation that removes dynamic values before a restart, where they are known.
    ///
    /// They would override the new files, and an instance that starts with values too far apart may
    /// fail.
    pub(super) fn push_preparation_for_restart(
        &self,
        changes: &[ResourceChange],
        found: &mut FoundOperations,
    ) {
        let mut changes = changes.to_vec();
        changes.retain(|change| match &change.change {
            ServiceChange::BrokerSettings(config) => {
                self.stage.input.live.contains_key(&config.member)
            }
            _ => false,
        });

        let title = format!("prepare {} for its new files", self.role);
        let kind = OperationKind::PrepareForRestart;
        found.push(self.dynamic_operation(kind, title, changes));
    }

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

fn dynamic_value_removal(config: &DynamicConfig, action: &DriverAction) -> ResourceChange {
    let text = "remove dynamic settings that would override its file";
    config.to_change(action, text)
}
