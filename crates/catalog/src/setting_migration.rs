//! Migrations: a fixed setting gets another value while the cluster runs.
//!
//! A migration passes through intermediate values. All members reach one value before any member
//! gets the next, and each step but the last can be undone.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::id::RoleName;
use sdtd_model::units::Seconds;

use super::probe::Probe;
use super::release_line::names_version;
use super::setting_condition::SettingCondition;

/// A migration that changes a fixed setting while the cluster runs, through intermediate values.
/// For services that can replace a part of themselves step by step.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SettingMigration {
    /// The migration's name on the command line: `other` gives `sdtd migrate other`. With `stop`,
    /// it only names the migration in messages: an edit of the inventory and a deploy make it.
    pub name: String,
    /// The setting's value before the migration.
    pub from: String,
    /// The setting's value after the migration.
    pub to: String,
    /// The intermediate values, in order. Users never write them; conditions (`when`) and
    /// templates read them. For services that change without a stop.
    #[serde(default)]
    pub through: Vec<IntermediateValue>,
    /// The versions or release lines of the service that support the migration.
    pub versions: Vec<String>,
    /// Other settings that the migration needs, for services that can migrate only in some modes.
    #[serde(default)]
    pub when: SettingCondition,
    /// A hook that runs on one host when the migration is undone, after the roles of the
    /// intermediate values have stopped. For services whose migration leaves state behind.
    #[serde(default)]
    pub undo: Option<MigrationUndoHook>,
    /// Makes the change in one step, which can't be undone, while the service and all that need it
    /// are stopped. For services whose members can't run with different values.
    #[serde(default)]
    pub stop: Option<MigrationStop>,
}

/// What happens while a service is stopped for a migration.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MigrationStop {
    /// What users have to know beforehand, such as an address that changes.
    pub warning: String,
    /// Hooks by role, which run once on each instance before it starts with the new value. On a new
    /// member of a role that has data, they don't.
    #[serde(default)]
    pub before_start: BTreeMap<RoleName, MigrationUndoHook>,
}

/// An intermediate value of a migration.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct IntermediateValue {
    /// The setting's value in this phase of the migration.
    pub value: String,
    /// Probes that must hold for an instance before it changes to the next value.
    #[serde(default)]
    pub before_next: Vec<Probe>,
    /// The value that follows when the migration is undone; the previous value if not given.
    #[serde(default)]
    pub undo_to: Option<String>,
}

/// A hook of a migration, for changes outside of files.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MigrationUndoHook {
    /// A description for the plan.
    pub text: String,
    /// The hook: exit code 0 means success, any other code is a failure. The hook may run more than
    /// once.
    pub hook: String,
    /// The timeout, in seconds.
    #[serde(with = "Seconds")]
    pub within: u64,
}

impl SettingMigration {
    /// Returns all values of the migration in order, including the first and the last one.
    pub fn values(&self) -> impl Iterator<Item = &str> {
        let intermediate = self.through.iter().map(|step| step.value.as_str());
        std::iter::once(self.from.as_str())
            .chain(intermediate)
            .chain([self.to.as_str()])
    }

    /// Returns the position of a value among [`Self::values`].
    #[must_use]
    pub fn position_of(&self, value: &str) -> Option<usize> {
        self.values().position(|other| other == value)
    }

    /// Returns the value at which the migration waits to be finalized: the last intermediate one,
    /// or `to` if there is none.
    #[must_use]
    pub fn last_reversible_value(&self) -> &str {
        self.through.last().map_or(&self.to, |step| &step.value)
    }

    /// Returns the value after `value` in the migration; `None` for the last one or an unknown one.
    #[must_use]
    pub fn next_value(&self, value: &str) -> Option<&str> {
        self.values().skip_while(|other| *other != value).nth(1)
    }

    /// Returns the value that undoes an intermediate one; `None` for any other value.
    #[must_use]
    pub fn previous_value(&self, value: &str) -> Option<&str> {
        let index = self.through.iter().position(|step| step.value == value)?;
        let before = match index {
            0 => &self.from,
            _ => &self.through[index - 1].value,
        };
        Some(self.through[index].undo_to.as_ref().unwrap_or(before))
    }

    /// Whether a value is an intermediate one: neither the first nor the last.
    #[must_use]
    pub fn is_intermediate(&self, value: &str) -> bool {
        self.through.iter().any(|step| step.value == value)
    }

    /// Returns the migration's hooks: those of its top-level `exec` probes, and all others.
    pub fn hooks(&self) -> impl Iterator<Item = &str> {
        let probe_hooks = self
            .through
            .iter()
            .flat_map(|step| &step.before_next)
            .filter_map(|probe| match probe {
                Probe::Exec { hook, .. } => Some(hook.as_str()),
                _ => None,
            });
        let start_hooks = self.stop.iter().flat_map(|stop| stop.before_start.values());
        probe_hooks.chain(
            self.undo
                .iter()
                .chain(start_hooks)
                .map(|hook| hook.hook.as_str()),
        )
    }

    /// Returns the probes that must hold before a change to `value`: the `before_next` of the
    /// preceding value.
    #[must_use]
    pub fn gate_for(&self, value: &str) -> &[Probe] {
        self.through
            .iter()
            .find(|step| self.next_value(&step.value) == Some(value))
            .map_or(&[], |step| &step.before_next)
    }

    /// Whether this version of the service supports the migration.
    #[must_use]
    pub fn supports_version(&self, version: &str) -> bool {
        self.versions
            .iter()
            .any(|name| names_version(name, version))
    }
}
