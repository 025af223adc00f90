//! Predicts the facts of hosts after the steps of a plan: its later stages are planned from them.
//! Pure.
//!
//! The scenarios in `tests/` compare the predictions with what steps do: each file step of a later
//! stage names the content that it expects, and fails if the file differs.

use std::borrow::Cow;
use std::collections::BTreeMap;

use tracing::debug;

use sdtd_facts::{
    DirFact, Facts, FileFact, HostFacts, Ledger, PathClaim, UnitFact, UnitState, parse_record,
};
use sdtd_model::id::HostName;
use sdtd_plan_model::{Step, UnitChange, Wave, replace_marked_block};

use crate::desired::DesiredInstance;
use crate::hosts::paths::{LEDGER_SUFFIX, RECORD_SUFFIX};
use crate::input::PlanInput;
use crate::packages::dpkg_marker_files;
use crate::state::{ClusterState, agree};

/// Predicts the facts of the hosts after these waves, assuming that all started instances are
/// ready.
#[must_use]
pub(crate) fn facts_after_waves(
    facts: &BTreeMap<HostName, HostFacts>,
    waves: &[Wave],
    desired: &[DesiredInstance],
) -> BTreeMap<HostName, HostFacts> {
    let mut facts = facts.clone();
    for batch in waves.iter().flat_map(|wave| &wave.batches) {
        let Some(host) = facts.get_mut(&batch.host) else {
            continue;
        };
        for step in &batch.steps {
            apply_step_to_facts(host, step);
            if let Step::Unit { unit, to, .. } = step {
                let instance = desired.iter().find(|instance| {
                    instance.member.id.host == batch.host && &instance.member.unit == unit
                });
                apply_unit_change(host, unit, *to, instance);
            }
        }
    }
    facts
}

/// The facts that are predicted for some point of a plan, and the state that follows from them.
pub(crate) struct PredictedHosts<'a> {
    facts: Cow<'a, Facts>,
    state: Cow<'a, ClusterState>,
}

impl<'a> PredictedHosts<'a> {
    /// Returns the hosts before any step.
    pub(crate) fn at_start(input: PlanInput<'a>) -> Self {
        Self {
            facts: Cow::Borrowed(input.facts),
            state: Cow::Borrowed(input.state),
        }
    }

    /// Returns the hosts of the input's cluster when they have these facts.
    pub(crate) fn with_facts(input: PlanInput<'_>, facts: Facts) -> Self {
        let state = Cow::Owned(agree(input.cluster, input.catalog, &facts));
        Self {
            facts: Cow::Owned(facts),
            state,
        }
    }

    /// Returns the input for what is planned at this point.
    pub(crate) fn input<'b>(&'b self, input: PlanInput<'b>) -> PlanInput<'b> {
        PlanInput {
            facts: &self.facts,
            state: &self.state,
            ..input
        }
    }
}

/// Changes a host's facts and ledger as a step will. Units are left to [`apply_unit_change`].
fn apply_step_to_facts(host: &mut HostFacts, step: &Step) {
    let owner_or_login =
        |owner: &Option<String>| owner.clone().unwrap_or_else(|| host.user.clone());
    match step {
        Step::User { name } => _ = host.users.insert(name.clone()),
        Step::Dir {
            path,
            owner,
            mode,
            claim,
        } => {
            let folder = DirFact {
                mode: mode.clone(),
                owner: owner_or_login(owner),
            };
            let claim = claim.ledger_entry(host.dirs.get(path));
            claim_path(host, path, claim);
            host.dirs.insert(path.clone(), folder);
        }
        Step::File {
            path,
            after,
            owner,
            mode,
            ..
        } => {
            let file = FileFact {
                text: after.clone(),
                mode: mode.clone(),
                owner: owner_or_login(owner),
            };

            host.damaged_files.remove(path);

            // The facts also hold the record and the ledger in parsed form.
            if path.ends_with(RECORD_SUFFIX) {
                host.record = parse_record(after)
                    .inspect_err(|_| debug!(%path, "a planned record can't be parsed again"))
                    .ok()
                    .map(Into::into);
            }
            if path.ends_with(LEDGER_SUFFIX) {
                host.ledger = Some(Ledger::parse(after));
                host.is_ledger_derived = false;
                return;
            }

            let is_new = !host.files.contains_key(path);
            claim_path(host, path, is_new.then_some(PathClaim::File));
            host.files.insert(path.clone(), file);
        }
        Step::Block {
            path, name, after, ..
        } => {
            let new_file = FileFact {
                text: String::new(),
                mode: "0644".to_owned(),
                owner: owner_or_login(&None),
            };
            let blocks = &mut host.ledger.get_or_insert_default().blocks;
            match after {
                Some(_) => _ = blocks.insert(path.clone()),
                None => _ = blocks.remove(path),
            }

            let file = host.files.entry(path.clone()).or_insert(new_file);
            if let Ok(text) = replace_marked_block(&file.text, name, after.as_deref()) {
                file.text = text;
            }
        }
        Step::Package { store, .. } => {
            let tree = store.rsplit('/').next().unwrap_or_default();
            host.store.insert(tree.to_owned());
        }
        Step::Link { path, to, .. } => {
            let is_new = !host.links.contains_key(path);
            claim_path(host, path, is_new.then_some(PathClaim::File));
            host.links.insert(path.clone(), to.clone());
            // The facts report the home of a distribution package as a directory.
            host.dirs.entry(to.clone()).or_insert(DirFact {
                mode: "0755".to_owned(),
                owner: "root".to_owned(),
            });
        }
        Step::Certificate { path, .. } => {
            claim_path(host, path, Some(PathClaim::File));
            host.markers.insert(path.clone());
            host.damaged_files.remove(path);
        }
        Step::Once { marker, .. } => _ = host.markers.insert(marker.clone()),
        Step::Remove { path, .. } => remove_path(host, path),
        Step::SetAside { path } => empty_folder(host, path),
        Step::MoveData {
            from, to, marker, ..
        } => {
            host.markers.remove(&format!("{from}/{marker}"));
            host.markers.insert(format!("{to}/{marker}"));
        }
        // This step only checks that the directory is empty, and changes nothing.
        Step::RequireEmpty { .. } => {}
        Step::RemoveEmpty { path } => _ = host.dirs.remove(path),
        Step::GiveBack { path, mode, owner } => {
            remove_path(host, path);
            let folder = DirFact {
                mode: mode.clone(),
                owner: owner.clone(),
            };
            host.dirs.insert(path.clone(), folder);
        }
        Step::RemoveUser { name } => _ = host.users.remove(name),
        Step::Unit { .. } | Step::Sysctl { .. } => {}
        Step::Distribution { package, .. } => {
            host.markers.extend(dpkg_marker_files(package, host.arch))
        }
    }
}

/// Applies a unit change to a host's facts. A started instance counts as ready, and its data as
/// present.
fn apply_unit_change(
    host: &mut HostFacts,
    unit_name: &str,
    change: UnitChange,
    instance: Option<&DesiredInstance>,
) {
    let wanted = instance
        .and_then(|desired| host.files.get(&desired.fingerprint_file.0))
        .map(|file| file.text.trim().to_owned());

    let unit = host.units.entry(unit_name.to_owned()).or_default();
    match change {
        UnitChange::Start if unit.active => unit.enabled = true,
        UnitChange::Start | UnitChange::Restart => {
            *unit = UnitFact {
                active: true,
                enabled: true,
                state: UnitState::Active,
                running: wanted,
                ..UnitFact::default()
            };
            // Once the instance is ready, its data markers exist.
            let guards = instance.into_iter().flat_map(|desired| &desired.guards);
            host.markers
                .extend(guards.map(|guard| guard.marker.clone()));
        }
        UnitChange::Reload | UnitChange::Adopt => unit.running = wanted,
        UnitChange::Enable => unit.enabled = true,
        UnitChange::Stop | UnitChange::Disable => {
            unit.active = false;
            unit.enabled &= change == UnitChange::Stop;
        }
    }
}

/// Removes what is below a folder from the predicted facts of a host.
pub(crate) fn empty_folder(host: &mut HostFacts, folder: &str) {
    let below = format!("{folder}/");
    host.files.retain(|path, _| !path.starts_with(&below));
    host.dirs.retain(|path, _| !path.starts_with(&below));
    host.links.retain(|path, _| !path.starts_with(&below));
    host.markers.retain(|path| !path.starts_with(&below));
}

/// Adds a path to the predicted ledger of a host; does nothing without a claim.
fn claim_path(host: &mut HostFacts, path: &str, claim: Option<PathClaim>) {
    if let Some(claim) = claim {
        let ledger = host.ledger.get_or_insert_default();
        ledger.paths.insert(path.to_owned(), claim);
    }
}

/// Removes a path with everything below it from the predicted facts of a host.
fn remove_path(host: &mut HostFacts, path: &str) {
    if let Some(ledger) = &mut host.ledger {
        ledger.apply_line(&format!("- path \"{path}\""));
    }
    empty_folder(host, path);
    host.files.remove(path);
    host.dirs.remove(path);
    host.links.remove(path);
    host.markers.remove(path);
    if let Some((_, tree)) = path.rsplit_once("/store/") {
        host.store.remove(tree);
    }
}
