//! Compares an instance with its host: which steps it needs, and whether it must restart for them.
//!
//! The first rule that applies decides:
//!
//! 1. An instance that does not run is started.
//! 2. An instance that runs with outdated files is restarted. This is judged by the fingerprint
//!    with which it started, not by the files on disk: an interrupted run may have written them. An
//!    instance with a damaged file is restarted too.
//! 3. An instance in a crash loop is restarted, without gates.
//! 4. An instance reloads its files, or gets new settings dynamically, where that is enough.

use tracing::debug;

use sdtd_catalog::descriptor::FileChangeAction;
use sdtd_catalog::hook_environment;
use sdtd_facts::{HostFacts, UnitFact, UnitState};
use sdtd_plan_model::{Step, UnitChange};

use crate::desired::compare::StepCollector;
use crate::desired::config_fingerprint::{
    ConfigFingerprint, FingerprintDifference, compare_fingerprint,
};
use crate::desired::damage::{is_damaged, is_deployed_as_desired};
use crate::desired::{
    DesiredFile, DesiredInitStep, DesiredInstance, knows_too_few_members, sdtd_file,
};
use crate::hosts::paths::HostPaths;
use crate::records::missing_data::has_data_to_set_aside;
use crate::records::predicted_facts::empty_folder;
use crate::transitions::finalization::pinned_keys;

use super::command_plan::unit_step;
use super::drain::InstanceDrain;
use super::dynamic_changes::RestartNeed;
use super::host_preparation::sdtd_folder;
use super::instance_changes::InstanceChange;
use super::security_changes::certificate_step;
use super::stage_context::{RoleContext, StageContext};

/// The result of comparing an instance with its host: the change and the steps that it needs.
pub(super) struct InstanceComparison {
    /// What happens to the instance.
    pub(super) change: InstanceChange,
    /// The steps that bring the instance to its desired state.
    pub(super) steps: StepCollector,
    /// Human-readable reasons for the change.
    pub(super) because: Vec<String>,
}

impl RoleContext<'_> {
    pub(super) fn compare_instance(
        &self,
        desired: &DesiredInstance,
        facts: &HostFacts,
    ) -> InstanceComparison {
        let cluster = self.stage.context.cluster;
        let paths = HostPaths::new(cluster, &cluster.hosts[&desired.member.id.host]);
        let root = paths.system_file_owner();
        let owner_of = |path: &str, mode: &str| desired.owner_of(path, mode).or(root.as_ref());
        let mut found = InstanceComparison {
            change: InstanceChange::Tidy,
            steps: StepCollector::default(),
            because: Vec::new(),
        };

        let is_reinitialized = self.stage.is_reinitialized(&desired.member.id);
        let sets_aside = is_reinitialized && has_data_to_set_aside(self.stage.context, desired);
        let emptied = sets_aside.then(|| set_data_aside(desired, facts, &mut found.steps));
        let facts = emptied.as_ref().unwrap_or(facts);

        let state = sdtd_folder(paths.unit_state_folder(&desired.member.unit));
        found.steps.add_folder(facts, &state, root.as_ref());
        for folder in &desired.dirs {
            let owner = owner_of(&folder.path, &folder.mode);
            found.steps.add_folder(facts, folder, owner);
        }
        let certificate = certificate_step(cluster, desired, facts);
        found.steps.steps.extend(certificate);

        // Remove the marker before any file is written, so that the step still runs after an
        // interruption.
        for once in &desired.init_steps {
            if once.after_start
                && facts.markers.contains(&once.marker)
                && self.repeats_init_step(desired, once)
            {
                found.steps.steps.push(Step::remove(once.marker.clone()));
            }
        }

        // A file that loses a pinned setting is written after the unit, which names the new
        // version.
        let (after_unit, before_unit): (Vec<_>, Vec<_>) = desired
            .files
            .iter()
            .partition(|file| self.drops_pinned_setting(desired, file, facts));
        for file in before_unit {
            found.add_file(facts, file, owner_of(&file.path, &file.mode));
        }
        let is_unit_changed = found.steps.add_file(facts, &desired.unit, root.as_ref());
        for file in after_unit {
            found.add_file(facts, file, owner_of(&file.path, &file.mode));
        }
        if is_unit_changed {
            found.because.push("its unit file".to_owned());
        }

        let (path, text) = desired.fingerprint_file.clone();
        let fingerprint = sdtd_file(path, text);
        found.steps.add_file(facts, &fingerprint, root.as_ref());
        push_obsolete_file_removal(self.stage, desired, facts, &mut found.steps);
        self.push_init_steps(desired, facts, &mut found.steps);

        found.change = self.plan_unit_change(desired, facts, &mut found);
        self.add_data_copy(desired, facts, &mut found);
        if is_reinitialized {
            let reason = if sets_aside {
                "its data are moved aside, and it starts empty"
            } else {
                "its data are lost, and it starts empty"
            };
            found.because.push(reason.to_owned());
            found.change = InstanceChange::Reinitialize;
        }
        found
    }

    /// Whether the new text of a file lacks a pinned setting, since the upgrade is being finalized.
    fn drops_pinned_setting(
        &self,
        desired: &DesiredInstance,
        file: &DesiredFile,
        facts: &HostFacts,
    ) -> bool {
        let context = self.stage.context;
        let service = &context.cluster.services[&desired.member.id.service];
        let Some(now) = facts.files.get(&file.path) else {
            return false;
        };

        let mut keys = pinned_keys(context.catalog, service).into_iter();
        keys.any(|key| {
            let begin = format!("{key}=");
            let is_pinned = |text: &str| text.lines().any(|line| line.starts_with(&begin));
            is_pinned(&now.text) && !is_pinned(&file.text)
        })
    }

    /// Whether an initialization step runs even if its marker says that it is done.
    pub(super) fn repeats_init_step(
        &self,
        desired: &DesiredInstance,
        once: &DesiredInitStep,
    ) -> bool {
        once.again
            || self.stage.is_reinitialized(&desired.member.id)
            || self.find_undoing(desired, once).is_some()
    }

    /// Returns what has undone an initialization step; `None` if nothing has.
    pub(super) fn find_undoing(
        &self,
        desired: &DesiredInstance,
        once: &DesiredInitStep,
    ) -> Option<&str> {
        let drift = self.stage.input.live.get(&desired.member.id)?;
        drift.undone_steps.get(&once.name).map(String::as_str)
    }

    /// Adds the initialization steps that an instance needs before its start. Steps that need all
    /// members to be ready are in `joint_initialization.rs`.
    fn push_init_steps(
        &self,
        desired: &DesiredInstance,
        facts: &HostFacts,
        steps: &mut StepCollector,
    ) {
        let id = &desired.member.id;
        let is_reinitialized = self.stage.is_reinitialized(id);
        let joins = is_reinitialized || self.stage.stage.placement.joining.contains(id);

        for once in desired.init_steps.iter().filter(|once| !once.after_start) {
            if facts.markers.contains(&once.marker) {
                if !self.repeats_init_step(desired, once) {
                    steps.unchanged += 1;
                    continue;
                }
                // The step's result was lost with the data, or a new folder needs it too.
                steps.steps.push(Step::remove(once.marker.clone()));
            }

            let mut step = init_step(desired, once);
            if joins && let Step::Once { env, .. } = &mut step {
                env.insert(hook_environment::JOINS.to_owned(), "1".to_owned());
            }
            steps.steps.push(step);
        }
    }

    /// Applies the rules at the top of this file, and adds their steps and reasons to `found`.
    fn plan_unit_change(
        &self,
        desired: &DesiredInstance,
        facts: &HostFacts,
        found: &mut InstanceComparison,
    ) -> InstanceChange {
        let InstanceComparison { steps, because, .. } = found;
        let name = &desired.member.unit;
        let unit = facts.units.get(name).cloned().unwrap_or_default();

        // An interrupted run may have left the instance drained.
        let drain = self.drain_of(desired);
        let late_refill = match &drain {
            Some(drain) if drain.is_drained(facts) => drain.refill_steps(),
            _ => Vec::new(),
        };

        if !unit.active {
            because.clear();
            because.push("it is not running".to_owned());
            steps.add_unit_change(name, UnitChange::Start, desired.stop_within);
            steps.steps.extend(late_refill);
            return InstanceChange::Start;
        }

        let difference = compare_fingerprint(desired, &unit);
        let need = if has_damaged_configuration(desired, facts) {
            RestartNeed::Because("it may have started with a damaged file".to_owned())
        } else {
            self.restart_need(desired, difference, &unit)
        };
        let lacks_members = self.lacks_members(desired, &unit);
        if difference != FingerprintDifference::Nothing || lacks_members {
            debug!(
                instance = %desired.member.id,
                ?difference,
                lacks_members,
                restart = ?need,
                "an instance started with another configuration than it should have"
            );
        }
        if need != RestartNeed::No || lacks_members {
            if let RestartNeed::Because(reason) = need {
                because.push(reason);
            }
            if because.is_empty() {
                because.push("it runs with earlier files".to_owned());
            }

            let restart = unit_step(&desired.member, UnitChange::Restart, desired.stop_within);
            match &drain {
                Some(drain) => steps.steps.extend(drain.around_restart(restart)),
                None => steps.steps.push(restart),
            }

            // A crash-looping instance would block its own restart: the gates require all members
            // to be healthy.
            if unit.is_crash_looping() {
                because.push("it keeps crashing".to_owned());
                return InstanceChange::Start;
            }
            return InstanceChange::Restart;
        }

        // An instance that was restarted automatically and is running is left alone: it may just
        // have recovered.
        if unit.state == UnitState::Activating {
            because.push("it keeps crashing".to_owned());
            steps.add_unit_change(name, UnitChange::Restart, desired.stop_within);
            return InstanceChange::Start;
        }

        if needs_reload(desired, &unit) {
            steps.add_unit_change(name, UnitChange::Reload, desired.stop_within);
            steps.steps.extend(late_refill);
            return InstanceChange::Reload;
        }

        steps.steps.extend(late_refill);
        if !unit.enabled {
            because.push("it does not start at boot".to_owned());
            steps.add_unit_change(name, UnitChange::Enable, desired.stop_within);
        }
        if difference == FingerprintDifference::DynamicKeys {
            because.push(self.describe_dynamic_change());
            steps.add_unit_change(name, UnitChange::Adopt, desired.stop_within);
            return InstanceChange::Adopt;
        }

        steps.unchanged += 1;
        if self.is_changed_while_running(desired) {
            InstanceChange::Adopt
        } else {
            InstanceChange::Tidy
        }
    }

    /// Whether an instance must restart since it knows only half of the members, or fewer.
    ///
    /// Voters never restart for this reason, since they keep the member list in their data. Such a
    /// restart could briefly take down the only member that the earlier-started voters know.
    fn lacks_members(&self, desired: &DesiredInstance, unit: &UnitFact) -> bool {
        let wanted = ConfigFingerprint::parse(&desired.fingerprint_file.1);
        let running = ConfigFingerprint::parse(unit.running.as_deref().unwrap_or_default());
        let has_voter_list = self.spec.lifecycle.dynamic_quorum.is_some();
        !has_voter_list && knows_too_few_members(&wanted.lists, &running.lists)
    }

    /// Returns the drain hooks of an instance; `None` if its role has none.
    pub(super) fn drain_of<'d>(
        &'d self,
        desired: &'d DesiredInstance,
    ) -> Option<InstanceDrain<'d>> {
        let context = self.stage.context;
        InstanceDrain::for_instance(context.cluster, context.catalog, &desired.member)
    }
}

impl InstanceComparison {
    /// Adds the step that writes a file if it differs, and its name as a reason.
    fn add_file(&mut self, facts: &HostFacts, file: &DesiredFile, owner: Option<&String>) {
        let name = file.path.rsplit('/').next().unwrap_or_default().to_owned();
        if self.steps.add_file(facts, file, owner) && !self.because.contains(&name) {
            self.because.push(name);
        }
    }
}

/// Adds the steps that stop an instance and move its data aside. Returns the facts after them.
fn set_data_aside(
    desired: &DesiredInstance,
    facts: &HostFacts,
    steps: &mut StepCollector,
) -> HostFacts {
    let mut facts = facts.clone();
    steps.add_unit_change(&desired.member.unit, UnitChange::Stop, desired.stop_within);
    facts.units.remove(&desired.member.unit);
    for path in &desired.data {
        steps.steps.push(Step::SetAside { path: path.clone() });
        empty_folder(&mut facts, path);
    }
    facts
}

/// Whether a file that an instance reads at startup is damaged. The fingerprint does not show
/// damage.
fn has_damaged_configuration(desired: &DesiredInstance, facts: &HostFacts) -> bool {
    let is_current = is_deployed_as_desired(desired, facts);
    let files = desired.files.iter().chain([&desired.unit]);
    let mut read_at_start = files.filter(|file| file.on_change != FileChangeAction::Nothing);
    read_at_start.any(|file| {
        let now = facts.files.get(&file.path);
        now.is_some_and(|now| is_damaged(&now.text, &file.text, is_current))
    })
}

fn needs_reload(desired: &DesiredInstance, unit: &UnitFact) -> bool {
    let mut files = desired.files.iter();
    let can_reload = files.any(|file| file.on_change == FileChangeAction::Reload);
    let wanted = ConfigFingerprint::parse(&desired.fingerprint_file.1);
    let running = ConfigFingerprint::parse(unit.running.as_deref().unwrap_or_default());
    can_reload && wanted.reload != running.reload
}

/// Removes the files of other versions or of earlier inventories.
fn push_obsolete_file_removal(
    stage: &StageContext<'_>,
    desired: &DesiredInstance,
    facts: &HostFacts,
    steps: &mut StepCollector,
) {
    for path in &desired.old_paths {
        if !facts.files.contains_key(path) {
            continue;
        }

        // Instances on one host share their configuration folder.
        let is_used = stage
            .desired
            .iter()
            .filter(|other| other.member.id.host == desired.member.id.host)
            .flat_map(|other| &other.files)
            .any(|file| &file.path == path);
        if !is_used {
            steps.steps.push(Step::remove(path.clone()));
        }
    }
}

pub(super) fn init_step(desired: &DesiredInstance, once: &DesiredInitStep) -> Step {
    Step::Once {
        name: once.text.clone(),
        hook: once.hook.clone(),
        marker: once.marker.clone(),
        user: desired.member.user.clone(),
        env: desired.member.env.clone(),
        within: once.within,
    }
}
