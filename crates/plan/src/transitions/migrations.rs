//! Migrations: settings that get another value while the cluster runs, through intermediate values.
//!
//! 1. Each step from one value to the next is a phase of the plan.
//! 2. During a phase the records name both values, since some members still have the previous one.
//! 3. A plan stops at the last value from which there is a way back, unless the user finalizes it.
//! 4. Several settings are migrated one after another: until its turn comes, each keeps its
//!    recorded value.
//! 5. A migration with `stop` has one phase and no way back (`operations/full_stop.rs`).

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde_json::Value as Json;

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::{SettingConflict, SettingKind, SettingMigration, SettingSpec};
use sdtd_facts::FixedKey;
use sdtd_inventory::{Cluster, RolePlacement, Service, sort_by_dependency};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, RoleName, ServiceName};

use crate::desired::damage::are_all_records_damaged;
use crate::input::{PlanInput, SettingTransition};
use crate::placement::Placement;
use crate::state::ClusterState;
use crate::state::shared::SharedState;

/// A phase of a plan. Without a migration there is a single one, or one for each security step.
pub struct MigrationPhase<'a> {
    /// The cluster with the value that the setting has at the end of the phase.
    pub cluster: Cow<'a, Cluster>,
    /// The change of the setting; `None` if no setting is migrated.
    pub transition: Option<SettingTransition>,
}

/// A setting that is being migrated, with its recorded value and the value at which this plan ends.
struct SettingInMigration<'a> {
    service: &'a Service,
    setting: &'a str,
    migration: &'a SettingMigration,
    /// The recorded value of the setting that is being migrated.
    at: String,
    /// The previous value, if some members may still have it.
    from: Option<String>,
    /// The value at which this plan ends.
    goal: &'a str,
}

/// Returns a setting's recorded value, and its previous one during a phase; `None` without records.
fn recorded_migration_state(
    state: &ClusterState,
    key: &FixedKey,
) -> Option<(String, Option<String>)> {
    let from = state.fixed_value(&key.earlier()?).cloned();
    Some((state.fixed_value(key)?.clone(), from))
}

/// Returns the migrations of a service's descriptor, each with the name of its setting.
fn migratable_settings<'a>(
    catalog: &'a Catalog,
    service: &Service,
) -> impl Iterator<Item = (&'a str, &'a SettingMigration)> {
    let folder = catalog.service_folder(&service.name);
    let all = folder.into_iter().flat_map(|f| &f.descriptor.settings);
    all.flat_map(|(setting_name, setting)| {
        let migrations = setting.migrations.iter();
        migrations.map(move |migration| (setting_name.as_str(), migration))
    })
}

/// Returns the value of a setting in the inventory; empty if it has none.
fn desired_value<'a>(service: &'a Service, setting: &str) -> &'a str {
    match service.settings.get(setting) {
        Some(Json::String(text)) => text,
        Some(Json::Bool(true)) => "true",
        Some(Json::Bool(false)) => "false",
        _ => "",
    }
}

/// Returns the settings whose migration has to start, continue or be finalized.
fn settings_in_migration<'a>(
    cluster: &'a Cluster,
    catalog: &'a Catalog,
    state: &ClusterState,
    migrations_to_finalize: &BTreeSet<ServiceName>,
) -> Vec<SettingInMigration<'a>> {
    let mut all = Vec::new();
    for (name, service) in &cluster.services {
        for (setting_name, migration) in migratable_settings(catalog, service) {
            let Some((at, from)) =
                recorded_migration_state(state, &FixedKey::setting(name, setting_name))
            else {
                continue;
            };

            let wanted = desired_value(service, setting_name);
            let is_finalized = at == migration.to;
            let goal = match (wanted == migration.from, wanted == migration.to) {
                (true, _) if !is_finalized => migration.from.as_str(),
                (_, true) if is_finalized || migrations_to_finalize.contains(name) => {
                    migration.to.as_str()
                }
                (_, true) => migration.last_reversible_value(),
                _ => continue,
            };

            if migration.position_of(&at).is_some()
                && (at != goal || goal != wanted || from.is_some())
            {
                all.push(SettingInMigration {
                    service,
                    setting: setting_name,
                    migration,
                    at,
                    from,
                    goal,
                });
            }
        }
    }
    all
}

impl SettingInMigration<'_> {
    /// Returns the values that the setting still has to get in this plan, in order.
    fn remaining_values(&self) -> Vec<String> {
        let position_of = |value: &str| self.migration.position_of(value).unwrap_or_default();
        let forward = position_of(self.goal) >= position_of(&self.at);

        // An interrupted forward phase is not completed before going back: the user may want to
        // avoid it. An interrupted backward phase must be completed: some members may still have
        // the later value.
        let again = match &self.from {
            Some(from) => forward || position_of(from) > position_of(&self.at),
            None => self.at == self.goal,
        };

        let mut values: Vec<String> = again.then(|| self.at.clone()).into_iter().collect();
        let mut now = self.at.as_str();
        while now != self.goal {
            let next = if forward {
                self.migration.next_value(now)
            } else {
                self.migration.previous_value(now)
            };
            let Some(next) = next else { break };
            values.push(next.to_owned());
            now = next;
        }
        values
    }

    /// Returns the remaining changes of the value, each as the previous value and the next one.
    fn remaining_transitions(&self) -> Vec<(Option<String>, String)> {
        let mut transitions = Vec::new();
        let mut before = self.at.clone();
        for value in self.remaining_values() {
            // The recorded value is repeated if its phase was interrupted.
            let from = if value == self.at {
                self.from.clone()
            } else {
                Some(before)
            };
            before = value.clone();
            transitions.push((from, value));
        }
        transitions
    }
}

fn settings_of_plan(input: PlanInput<'_>) -> Vec<SettingInMigration<'_>> {
    let to_finalize = &input.options.migrations_to_finalize;
    let mut all = settings_in_migration(input.cluster, input.catalog, input.state, to_finalize);

    // Further phases need all members, so a repair comes first. The plan of a repair only completes
    // the current phase.
    if !input.options.instances_to_reinitialize.is_empty() {
        for migrating in &mut all {
            let mut values = migrating.migration.values();
            let present = values.find(|value| *value == migrating.at);
            migrating.goal = present.unwrap_or(migrating.goal);
        }
    }
    all
}

/// Returns the phases of a plan in order: one for each new value of a setting, else a single one.
#[must_use]
pub(crate) fn migration_phases(input: PlanInput<'_>) -> Vec<MigrationPhase<'_>> {
    let PlanInput { catalog, state, .. } = input;
    let all = settings_of_plan(input);

    let mut now = Cow::Borrowed(input.cluster);
    for migrating in &all {
        now = Cow::Owned(cluster_with_value(
            &now,
            catalog,
            state,
            migrating,
            &migrating.at,
        ));
    }

    let mut phases = Vec::new();
    for migrating in &all {
        let migration = migrating.migration;
        for (from, value) in migrating.remaining_transitions() {
            let transition = from.map(|from| SettingTransition {
                service: migrating.service.name.clone(),
                key: FixedKey::setting(&migrating.service.name, migrating.setting),
                // Undoing a migration has no gates.
                gate: if migration.position_of(&from) < migration.position_of(&value) {
                    migration.gate_for(&value).to_vec()
                } else {
                    Vec::new()
                },
                undo: migration.undo.clone(),
                stop: migration.stop.clone(),
                cluster_before: cluster_with_value(&now, catalog, state, migrating, &from),
                from,
            });
            now = Cow::Owned(cluster_with_value(&now, catalog, state, migrating, &value));
            phases.push(MigrationPhase {
                cluster: now.clone(),
                transition,
            });
        }
    }

    if phases.is_empty() {
        phases.push(MigrationPhase {
            cluster: now,
            transition: None,
        });
    }
    phases
}

/// Returns a variant of the cluster for each value of a setting in migration. Hosts must report
/// facts for all variants.
#[must_use]
pub(crate) fn clusters_to_ask_about(
    cluster: &Cluster,
    catalog: &Catalog,
    state: &ClusterState,
) -> Vec<Cluster> {
    let mut all = Vec::new();
    for migrating in settings_in_migration(cluster, catalog, state, &BTreeSet::new()) {
        let between = migrating.migration.values().map(str::to_owned);
        let cluster_at_value =
            |value: String| cluster_with_value(cluster, catalog, state, &migrating, &value);
        all.extend(between.map(cluster_at_value));
    }
    all
}

/// Returns the cluster in which a migrated setting has `value`, with the roles and dependencies
/// that follow from it. What the inventory no longer has comes from the records.
fn cluster_with_value(
    cluster: &Cluster,
    catalog: &Catalog,
    state: &ClusterState,
    migrating: &SettingInMigration<'_>,
    value: &str,
) -> Cluster {
    let name = &migrating.service.name;
    let record = state.shared.as_ref();
    let mut cluster = cluster.clone();
    let Some(folder) = catalog.service_folder(name) else {
        return cluster;
    };
    let descriptor = &folder.descriptor;
    let Some(wanted) = cluster.services.get_mut(name) else {
        return cluster;
    };
    let value = setting_from_text(&descriptor.settings[migrating.setting], value);
    wanted.settings.insert(migrating.setting.to_owned(), value);

    // Fixed settings that only apply with this value are no longer in the inventory.
    for (other, setting) in &descriptor.settings {
        let is_new = setting.when.holds_with(&wanted.settings)
            && !setting.when.holds_with(&migrating.service.settings);
        let known = state.fixed_value(&FixedKey::setting(name, other));
        if let Some(known) = known
            && is_new
            && setting.fixed
        {
            wanted
                .settings
                .insert(other.clone(), setting_from_text(setting, known));
        }
    }

    wanted.needs = descriptor.dependencies_with(&wanted.settings);
    wanted.needs.extend(wanted.stand_ins.values().cloned());

    // Roles that only exist with this value are no longer in the inventory either.
    let with = wanted.settings.clone();
    for (role, _) in descriptor.roles_with(&with) {
        if !wanted.roles.contains_key(role) {
            let hosts = recorded_hosts_of_role(record, name, role);
            wanted
                .roles
                .insert(role.clone(), RolePlacement::Hosts(hosts));
        }
    }

    let role_index = |role: &RoleName, _: &RolePlacement| descriptor.roles.get_index_of(role);
    wanted.roles.sort_by_cached_key(role_index);
    cluster.services = sort_by_dependency(cluster.services);
    cluster
}

/// Returns the hosts that have a role according to the records.
fn recorded_hosts_of_role(
    record: Option<&SharedState>,
    service: &ServiceName,
    role: &RoleName,
) -> Vec<HostName> {
    let all = record.iter().flat_map(|record| record.placement.keys());
    let own_instances = all.filter(|id| &id.service == service && &id.role == role);
    let hosts: BTreeSet<HostName> = own_instances.map(|id| id.host.clone()).collect();
    hosts.into_iter().collect()
}

/// Converts a recorded text into the value of a setting: a text as it is, any other type from JSON.
fn setting_from_text(setting: &SettingSpec, text: &str) -> Json {
    match setting.kind {
        SettingKind::Text | SettingKind::Uuid | SettingKind::Secret => Json::from(text),
        _ => serde_json::from_str(text).unwrap_or_default(),
    }
}

/// Returns the settings that no record has, and that drivers must read from migrating services:
/// each with its service, its name and its definition.
#[must_use]
pub fn values_to_discover(input: PlanInput<'_>) -> Vec<(&ServiceName, &String, &SettingSpec)> {
    let PlanInput {
        cluster,
        catalog,
        state,
        ..
    } = input;
    let migrating = settings_in_migration(cluster, catalog, state, &BTreeSet::new());
    let mut services: Vec<_> = migrating.iter().map(|setting| setting.service).collect();
    // Without any record, only a service that has had data knows its values.
    if are_all_records_damaged(input.facts) {
        let data = &state.data_folders;
        services = cluster.services.values().collect();
        services.retain(|service| data.without_service(&service.name) != *data);
    }

    let mut all = Vec::new();
    for service in services {
        let name = &service.name;
        let folder = catalog.service_folder(name);
        let settings = folder.into_iter().flat_map(|f| &f.descriptor.settings);
        for (setting_name, setting) in settings {
            let key = FixedKey::setting(name, setting_name);
            let is_recorded = state.fixed_value(&key).is_some();
            if setting.discovered_by.is_some()
                && !is_recorded
                && setting.when.holds_with(&service.settings)
            {
                all.push((name, setting_name, setting));
            }
        }
    }
    all
}

/// Returns the problems that forbid the wanted migrations, including a request to finalize too
/// early.
#[must_use]
pub(crate) fn migration_refusals(input: PlanInput<'_>) -> Vec<Problem> {
    let mut refused = Vec::new();
    for migrating in settings_of_plan(input) {
        refused.extend(setting_refusals(input, &migrating));
    }

    for name in &input.options.migrations_to_finalize {
        let Some(service) = input.cluster.services.get(name) else {
            continue;
        };
        for (setting_name, migration) in migratable_settings(input.catalog, service) {
            let key = FixedKey::setting(name, setting_name);
            let Some((at, from)) = recorded_migration_state(input.state, &key) else {
                continue;
            };
            let is_complete = migration.stop.is_some()
                || at == migration.to
                || (at == migration.last_reversible_value() && from.is_none());
            if !is_complete {
                let cause = format!("`{key}` is `{at}`: there is nothing to finalize yet");
                let help = format!(
                    "run `sdtd migrate {}` first, watch the cluster under its usual load, then finalize",
                    migration.name
                );
                refused.push(Problem::new(ErrorCode::FinalizeRefused, cause).with_help(help));
            }
        }
    }
    refused
}

fn setting_refusals(input: PlanInput<'_>, migrating: &SettingInMigration<'_>) -> Vec<Problem> {
    if let Some(refusal) = upgrade_refusal_during_migration(migrating) {
        return vec![refusal];
    }

    // The setting has reached this plan's target value, so no phase runs.
    if migrating.at == migrating.goal && migrating.from.is_none() {
        return Vec::new();
    }

    let name = &migrating.service.name;
    let migration = migrating.migration;
    let mut all = Vec::new();
    let end = if migrating.goal == migration.from {
        &migration.from
    } else {
        &migration.to
    };
    let SettingInMigration { setting, at, .. } = migrating;
    let (what, back) = match migration.stop {
        Some(_) => (
            format!("{name} can't get its {}", migration.name),
            "the earlier value".to_owned(),
        ),
        None => (
            format!("{name} can't change from `{setting}: {at}` to `{end}`"),
            format!("`{setting}: {}`", migration.from),
        ),
    };
    let mut add_refusal = |why: String, help: String| {
        all.push(
            Problem::new(ErrorCode::MigrationRefused, format!("{what}: {why}"))
                .about(name)
                .with_help(help),
        )
    };

    let version = &migrating.service.version;
    if !migration.supports_version(version) {
        let known = migration.versions.join(" or ");
        add_refusal(
            format!("{name} {version} does not support this migration, {known} does"),
            format!(
                "keep {back} in the inventory, run `sdtd upgrade {name} {known}`, finalize that, and migrate afterwards"
            ),
        );
    }
    if !migration.when.holds_with(&migrating.service.settings) {
        add_refusal(
            format!("the migration needs `{}`", migration.when),
            format!("keep {back} in the inventory"),
        );
    }

    let has_unfinished_upgrade = |record: &SharedState| {
        let finalized = record.finalized.contains_key(name.as_str());
        finalized
            || record
                .versions
                .get(name.as_str())
                .is_some_and(|v| v != version)
    };
    if migration.supports_version(version) && input.shared().is_some_and(has_unfinished_upgrade) {
        add_refusal(
            format!("another version of {name} is not finalized"),
            format!(
                "keep {back} in the inventory, run `sdtd upgrade {name} --finalize`, and migrate afterwards"
            ),
        );
    }

    let away: Vec<&str> = input.unreachable_hosts().map(HostName::as_str).collect();
    if !away.is_empty() {
        add_refusal(
            format!("{} unreachable", away.join(", ")),
            format!(
                "bring all hosts back first: every member must take part. If {} is dead, give it a new disk, run `sdtd replace {0}`, and migrate afterwards",
                away[0]
            ),
        );
    }

    let options = input.options;
    if !options.upgrades_to_finalize.is_empty() || options.is_rollback {
        add_refusal(
            "the run would make other changes at the same time".to_owned(),
            "finish the migration with `sdtd deploy` first".to_owned(),
        );
    }
    all
}

/// Refuses a version that does not support a migration that has begun: its members could not start
/// with an intermediate value.
fn upgrade_refusal_during_migration(migrating: &SettingInMigration<'_>) -> Option<Problem> {
    let Service { name, version, .. } = migrating.service;
    let migration = migrating.migration;
    let has_begun = migrating.at != migration.from || migrating.from.is_some();
    if !has_begun || migration.supports_version(version) {
        return None;
    }

    let cause = format!(
        "{name} can't change to {version} while the migration of `{}` is not finalized: only {} supports the migration",
        FixedKey::setting(name, migrating.setting),
        migration.versions.join(" or ")
    );
    let help = format!(
        "keep {name}'s version in the inventory, finish with `sdtd migrate {0}` and `sdtd migrate {0} --finalize`, and upgrade afterwards",
        migration.name
    );
    Some(
        Problem::new(ErrorCode::MigrationRefused, cause)
            .about(name)
            .with_help(help),
    )
}

/// Refuses to change the members of a role while a setting is migrated; `None` if no members
/// change.
#[must_use]
pub(crate) fn resize_refusal_during_migration(
    transition: &SettingTransition,
    placement: &Placement,
) -> Option<Problem> {
    let role = placement.resized.iter().next()?;
    let problem = Problem::new(
        ErrorCode::OneChangeAtATime,
        format!(
            "`{}` is being migrated, and the members of {role} can't change at the same time",
            transition.key
        ),
    );
    let problem = problem.about(&transition.service).about(&role.service);
    Some(problem.with_help("undo the change of members in the inventory first"))
}

/// Describes the migrations that are not finalized when the plan is done.
#[must_use]
pub(crate) fn migration_pending_notes(input: PlanInput<'_>) -> Vec<Problem> {
    let all = settings_of_plan(input);
    let pending = all
        .iter()
        .filter(|migrating| migrating.migration.stop.is_none())
        .filter(|migrating| migrating.goal == migrating.migration.last_reversible_value());
    pending
        .map(|migrating| {
            finalizable_migration_note(migrating.service, migrating.setting, migrating.migration)
        })
        .collect()
}

/// Describes a migration that has phases left; `None` if there is none. That is so after a repair,
/// which only completes the present phase.
#[must_use]
pub fn postponed_migration_note(input: PlanInput<'_>) -> Option<Problem> {
    let all = settings_of_plan(input);
    let migrating = all.iter().find(|setting| setting.at != setting.goal)?;
    Some(interrupted_migration_note(
        migrating.service,
        migrating.setting,
        migrating.migration,
        &migrating.at,
    ))
}

/// Describes the unfinished migrations in the hosts' records, whatever the inventory wants.
#[must_use]
pub(crate) fn recorded_migration_notes(input: PlanInput<'_>) -> Vec<Problem> {
    let services = input.cluster.services.values();
    services
        .flat_map(|service| recorded_notes_of_service(input, service))
        .collect()
}

/// Whether the records show a migration of this service that is interrupted or not finalized.
#[must_use]
pub(super) fn has_unfinished_migration(input: PlanInput<'_>, service: &Service) -> bool {
    !recorded_notes_of_service(input, service).is_empty()
}

fn recorded_notes_of_service(input: PlanInput<'_>, service: &Service) -> Vec<Problem> {
    let mut all = Vec::new();
    for (setting_name, migration) in migratable_settings(input.catalog, service) {
        let key = FixedKey::setting(&service.name, setting_name);
        let Some((at, from)) = recorded_migration_state(input.state, &key) else {
            continue;
        };
        let is_intermediate =
            at != migration.from && at != migration.to && migration.position_of(&at).is_some();
        if from.is_none() && !is_intermediate {
            continue;
        }

        if from.is_none() && at == migration.last_reversible_value() {
            all.push(finalizable_migration_note(service, setting_name, migration));
        } else {
            all.push(interrupted_migration_note(
                service,
                setting_name,
                migration,
                &at,
            ));
            all.extend(intermediate_warnings(
                input.catalog,
                service,
                setting_name,
                migration,
            ));
        }
    }
    all
}

/// Describes a migration that only has to be finalized, and can still go back.
fn finalizable_migration_note(
    service: &Service,
    setting: &str,
    migration: &SettingMigration,
) -> Problem {
    let key = FixedKey::setting(&service.name, setting);
    let SettingMigration { name, from, to, .. } = migration;
    let cause = format!(
        "`{key}` has migrated to `{to}` but is not finalized: it can still return to `{from}`"
    );
    let help = format!(
        "once the cluster is healthy, make it permanent with `sdtd migrate {name} --finalize`; \
         `sdtd migrate {name} --undo` goes back"
    );
    Problem::new(ErrorCode::MigrationUnfinished, cause).with_help(help)
}

/// Describes a migration that stopped at an intermediate value, and can go on or back.
fn interrupted_migration_note(
    service: &Service,
    setting: &str,
    migration: &SettingMigration,
    at: &str,
) -> Problem {
    let key = FixedKey::setting(&service.name, setting);
    let name = &migration.name;
    if migration.stop.is_some() {
        let cause = format!(
            "{} has not got its {name} yet: a deploy was interrupted",
            service.name
        );
        return Problem::new(ErrorCode::MigrationUnfinished, cause)
            .with_help("run `sdtd deploy` again");
    }
    let help = if desired_value(service, setting) == migration.from {
        format!("`sdtd migrate {name} --undo` continues, `sdtd migrate {name}` migrates again")
    } else {
        format!("`sdtd migrate {name}` continues, `sdtd migrate {name} --undo` goes back")
    };
    Problem::new(
        ErrorCode::MigrationUnfinished,
        format!(
            "the migration of `{key}` between `{}` and `{}` is not complete: it is `{at}` now",
            migration.from, migration.to
        ),
    )
    .with_help(help)
}

/// Returns the descriptor's `warns` that apply only with an intermediate value of a migration. The
/// inventory never has such a value, so its validation does not report them.
fn intermediate_warnings(
    catalog: &Catalog,
    service: &Service,
    setting: &str,
    migration: &SettingMigration,
) -> Vec<Problem> {
    let holds_with_value = |rule: &SettingConflict, value: &str| {
        let mut settings = service.settings.clone();
        settings.insert(setting.to_owned(), value.into());
        rule.when.holds_with(&settings)
    };

    let folder = catalog.service_folder(&service.name);
    let rules = folder.into_iter().flat_map(|f| &f.descriptor.warns);
    rules
        .filter(|rule| rule.checks_only_settings())
        .filter(|rule| {
            let mut values = migration.through.iter().map(|step| step.value.as_str());
            values.any(|value| holds_with_value(rule, value))
                && !holds_with_value(rule, &migration.from)
                && !holds_with_value(rule, &migration.to)
        })
        .map(|rule| Problem::new(ErrorCode::MigrationMayStall, &rule.because).with_help(&rule.help))
        .collect()
}

/// Warns of migrations that the plan finalizes, since they can't go back afterwards, and of those
/// that can stall while the plan undoes them.
#[must_use]
pub(crate) fn migration_warnings(input: PlanInput<'_>) -> Vec<Problem> {
    let mut warnings = Vec::new();
    for migrating in settings_of_plan(input) {
        let key = FixedKey::setting(&migrating.service.name, migrating.setting);
        if migrating.goal == migrating.migration.from {
            warnings.extend(intermediate_warnings(
                input.catalog,
                migrating.service,
                migrating.setting,
                migrating.migration,
            ));
        }
        if let Some(stop) = &migrating.migration.stop {
            let name = &migrating.service.name;
            let cause = format!(
                "{name} and all that need it stop until it has its {}, which can't be undone",
                migrating.migration.name
            );
            warnings
                .push(Problem::new(ErrorCode::ServiceInterrupted, cause).with_help(&stop.warning));
        } else if migrating.goal == migrating.migration.to && migrating.at != migrating.goal {
            let cause = format!(
                "`{key}` becomes `{}` permanently: it can't return to `{}` afterwards",
                migrating.goal, migrating.migration.from
            );
            let help = "watch the cluster under its usual load first";
            warnings.push(Problem::new(ErrorCode::FinalizeIsPermanent, cause).with_help(help));
        }
    }
    warnings
}
