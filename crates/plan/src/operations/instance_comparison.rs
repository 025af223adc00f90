//! Compares an instance with its host, to find the steps that it needs and whether it must restart for them.

use sdtd_catalog::descriptor::FileChangeAction;
use sdtd_catalog::hook_environment;
use sdtd_facts::{HostFacts, UnitFact};
use sdtd_plan_model::{Step, UnitChange};

use crate::compare::StepCollector;
use crate::config_fingerprint::{
    ConfigFingerprint, FingerprintDifference, compare_fingerprint, keep_earlier_fingerprint,
};
use crate::desired::{DesiredFile, DesiredInitStep, DesiredInstance, knows_too_few_members};
use crate::finalization::pinned_keys;
use crate::host_paths::HostPaths;

use super::drain::InstanceDrain;
use super::host_preparation::{sdtd_file, sdtd_folder, system_file_owner};
use super::instance_changes::InstanceChange;
use super::security_changes::certificate_step;
use super::stage_context::{RoleContext, StageContext};

/// The result of comparing an instance with its host: the kind of change (such as a restart), steps and reasons.
pub(super) struct InstanceComparison {
    /// What happens to the instance.
    pub(super) change: InstanceChange,
    /// The steps.
    pub(super) steps: StepCollector,
    /// The reasons, for people.
    pub(super) because: Vec<String>,
}

impl RoleContext<'_> {
    /// Compares an instance with its host, and returns the steps that it needs, the reasons, and the kind of change.
    pub(super) fn compare_instance(
        &self,
        desired: &DesiredInstance,
        facts: &HostFacts,
    ) -> InstanceComparison {
        let cluster = self.stage.context.cluster;
        let paths = HostPaths::new(cluster, &cluster.hosts[&desired.member.id.host]);
        let root = system_file_owner(&paths);
        let user = desired.member.user.as_ref();
        let mut found = InstanceComparison {
            change: InstanceChange::Tidy,
            steps: StepCollector::default(),
            because: Vec::new(),
        };
        let state = paths.unit_state_folder(&desired.member.unit);
        found
            .steps
            .add_folder(facts, &sdtd_folder(state), root.as_ref());
        for folder in &desired.dirs {
            found.steps.add_folder(facts, folder, user);
        }
        found
            .steps
            .steps
            .extend(certificate_step(cluster, desired, facts));
        // A file that loses a pinned setting is written after the unit's, which names the new version.
        let (last, first): (Vec<_>, Vec<_>) = desired
            .files
            .iter()
            .partition(|file| self.drops_pinned_setting(desired, file, facts));
        for file in first {
            found.add_file(facts, file, user);
        }
        let is_run_changed = found.steps.add_file(facts, &desired.unit, root.as_ref());
        for file in last {
            found.add_file(facts, file, user);
        }
        if is_run_changed {
            found.because.push("its unit file".to_owned());
        }
        let (path, text) = desired.fingerprint_file.clone();
        let text = keep_earlier_fingerprint(text, facts.files.get(&path));
        found
            .steps
            .add_file(facts, &sdtd_file(path, text), root.as_ref());
        push_obsolete_file_removal(self.stage, desired, facts, &mut found.steps);
        self.push_init_steps(desired, facts, &mut found.steps);
        found.change = self.plan_unit_change(desired, facts, &mut found);
        if self.stage.is_reinitialized(&desired.member.id) {
            let reason = "its data are lost, and it starts empty";
            found.because.push(reason.to_owned());
            found.change = InstanceChange::Reinitialize;
        }
        found
    }

    /// Whether the new text of a file lacks a pinned setting that the present one has, since the upgrade is finalized.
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

    /// Adds the initialization steps that an instance still needs before its start.
    /// They are repeated for an instance that starts empty or has a new data folder; those that need all members to be
    /// ready are left out.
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
                if !once.again && !is_reinitialized {
                    steps.unchanged += 1;
                    continue;
                }
                // The step's result was lost with the data, or a new folder needs it too.
                steps.steps.push(Step::Remove {
                    path: once.marker.clone(),
                    data: false,
                });
            }
            let mut step = init_step(desired, once);
            if let Step::Once { env, .. } = &mut step {
                env.extend(joins.then(|| (hook_environment::JOINS.to_owned(), "1".to_owned())));
            }
            steps.steps.push(step);
        }
    }

    /// Decides if an instance must start, restart, reload or adopt settings, adds the steps, and returns that kind.
    /// It also adds the reasons, and steps to drain, refill or enable it. If it crashes, `Start` skips the gates.
    fn plan_unit_change(
        &self,
        desired: &DesiredInstance,
        facts: &HostFacts,
        found: &mut InstanceComparison,
    ) -> InstanceChange {
        let InstanceComparison { steps, because, .. } = found;
        let name = &desired.member.unit;
        let unit = facts.units.get(name).cloned().unwrap_or_default();
        let drain = self.drain_of(desired);
        // An interrupted run may have left it drained.
        let late_refill = drain.as_ref().filter(|drain| drain.is_drained(facts));
        let late_refill = late_refill.map(InstanceDrain::refill_steps);
        if !unit.active {
            because.clear();
            because.push("it is not running".to_owned());
            steps.add_unit_change(name, UnitChange::Start, desired.stop_within);
            steps.steps.extend(late_refill.into_iter().flatten());
            return InstanceChange::Start;
        }
        let difference = compare_fingerprint(desired, facts, &unit);
        let restart_reason = self.restart_reason(desired, difference, &unit);
        if restart_reason.is_some() || self.lacks_members(desired, &unit) {
            because.extend(restart_reason.flatten());
            if because.is_empty() {
                because.push("it runs with earlier files".to_owned());
            }
            steps
                .steps
                .extend(drain.as_ref().and_then(InstanceDrain::drain_for_restart));
            steps.add_unit_change(name, UnitChange::Restart, desired.stop_within);
            let refill = drain.as_ref().map(InstanceDrain::refill_steps);
            steps.steps.extend(refill.into_iter().flatten());
            // Behind the gates it would wait for itself: they want all members to be healthy.
            if unit.is_crash_looping() {
                because.push("it keeps crashing".to_owned());
                return InstanceChange::Start;
            }
            return InstanceChange::Restart;
        }
        // An instance that was started again by itself and runs is left alone: it may just have come back.
        if unit.state == "activating" {
            because.push("it keeps crashing".to_owned());
            steps.add_unit_change(name, UnitChange::Restart, desired.stop_within);
            return InstanceChange::Start;
        }
        if needs_reload(desired, &unit) {
            steps.add_unit_change(name, UnitChange::Reload, desired.stop_within);
            steps.steps.extend(late_refill.into_iter().flatten());
            return InstanceChange::Reload;
        }
        steps.steps.extend(late_refill.into_iter().flatten());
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
        match self.is_changed_while_running(desired) {
            true => InstanceChange::Adopt,
            false => InstanceChange::Tidy,
        }
    }

    /// Whether an instance must restart since its list of members has half or fewer of them; never for voters.
    /// Voters keep that list in their data: restarted for a list, the only member that those started earlier know would
    /// be away for a moment.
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
        if self.steps.add_file(facts, file, owner) {
            let name = file.path.rsplit('/').next().unwrap_or_default();
            self.because.push(name.to_owned());
        }
    }
}

/// Whether files that need only a reload differ from those that the running instance has read, by their fingerprints.
fn needs_reload(desired: &DesiredInstance, unit: &UnitFact) -> bool {
    let mut files = desired.files.iter();
    let can_reload = files.any(|file| file.on_change == FileChangeAction::Reload);
    let wanted = ConfigFingerprint::parse(&desired.fingerprint_file.1);
    let running = ConfigFingerprint::parse(unit.running.as_deref().unwrap_or_default());
    can_reload && wanted.reload != running.reload
}

/// Adds the steps that remove files of other versions or earlier inventories, unless another instance there needs them.
fn push_obsolete_file_removal(
    stage: &StageContext<'_>,
    desired: &DesiredInstance,
    facts: &HostFacts,
    steps: &mut StepCollector,
) {
    let host = &desired.member.id.host;
    let is_used = |path: &String| {
        let here = stage
            .desired
            .iter()
            .filter(|other| &other.member.id.host == host);
        let mut files = here.flat_map(|other| &other.files);
        files.any(|file| &file.path == path)
    };
    let existing = desired.old_paths.iter();
    let existing = existing.filter(|path| facts.files.contains_key(*path));
    for path in existing.filter(|path| !is_used(path)) {
        steps.steps.push(Step::Remove {
            path: path.clone(),
            data: false,
        });
    }
}

/// Returns the step that runs an initialization hook of an instance.
pub(super) fn init_step(desired: &DesiredInstance, once: &DesiredInitStep) -> Step {
    Step::Once {
        name: once.name.clone(),
        hook: once.hook.clone(),
        marker: once.marker.clone(),
        user: desired.member.user.clone(),
        env: desired.member.env.clone(),
        within: once.within,
    }
}
