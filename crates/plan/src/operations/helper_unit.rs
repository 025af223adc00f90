//! The steps that install, update and remove one of sdtd's helper units on a host.

use std::collections::BTreeMap;

use sdtd_facts::HostFacts;
use sdtd_plan_model::{Step, UnitChange};

use crate::desired::compare::StepCollector;
use crate::desired::{DesiredFile, sdtd_file};
use crate::hosts::helper_unit::{HelperKind, HelperUnit};

use super::host_preparation::sdtd_folder;

/// The timeout, in seconds, of a helper's script and of its unit's start.
const HELPER_TIMEOUT: u64 = 60;

/// Describes a helper's file that plans show.
pub(super) fn helper_file(path: String, mode: &str, text: String) -> DesiredFile {
    DesiredFile {
        mode: mode.to_owned(),
        is_internal: false,
        ..sdtd_file(path, text)
    }
}

/// Adds the steps that write a helper's folder and files.
pub(super) fn write_helper_files(
    helper: &HelperUnit,
    facts: &HostFacts,
    files: &[DesiredFile],
    steps: &mut StepCollector,
) {
    let root = "root".to_owned();
    steps.add_folder(facts, &sdtd_folder(helper.folder.clone()), Some(&root));
    for file in files {
        steps.add_file(facts, file, Some(&root));
    }
}

/// Adds the steps that start a helper and make it load its files, unless `steps` is empty and the
/// helper runs with these files already.
pub(super) fn load_helper(helper: HelperUnit, facts: &HostFacts, steps: &mut StepCollector) {
    let unit = facts.units.get(&helper.unit);
    let is_running = unit.is_some_and(|unit| unit.active && unit.enabled);
    let is_loaded = facts.markers.contains(&helper.marker);
    if steps.steps.is_empty() && is_running && is_loaded {
        return;
    }

    if is_loaded {
        steps.steps.insert(0, Step::remove(helper.marker.clone()));
    }
    // Enabling makes systemd read a changed unit file.
    let change = if is_running {
        UnitChange::Enable
    } else {
        UnitChange::Start
    };
    steps.add_unit_change(&helper.unit, change, HELPER_TIMEOUT);
    let name = match helper.kind {
        HelperKind::Firewall => "load the rules",
        HelperKind::Names => "write the hosts' addresses into /etc/hosts",
    };
    let marker = helper.marker.clone();
    steps.steps.push(script_step(&helper, name, "load", marker));
}

/// Returns the steps that undo a helper's effect and remove it; empty if the host lacks the helper.
pub(super) fn helper_removal(helper: HelperUnit, facts: &HostFacts) -> Vec<Step> {
    if !facts.dirs.contains_key(&helper.folder) {
        return Vec::new();
    }

    let mut steps = vec![
        Step::remove(helper.marker.clone()),
        Step::Unit {
            unit: helper.unit.clone(),
            to: UnitChange::Disable,
            within: HELPER_TIMEOUT,
        },
    ];
    if facts.files.contains_key(&helper.script) {
        let name = match helper.kind {
            HelperKind::Firewall => "delete the firewall's rules",
            HelperKind::Names => "take the hosts' addresses out of /etc/hosts",
        };
        let marker = format!("{}/deleted", helper.folder);
        // An interrupted run may have left the marker, and a later run may have loaded the files
        // since.
        steps.push(Step::remove(marker.clone()));
        steps.push(script_step(&helper, name, "delete", marker));
    }
    steps.extend([helper.unit_file, helper.folder].map(Step::remove));
    steps
}

/// A hook gets no arguments, so the script reads its action from a variable.
fn script_step(helper: &HelperUnit, name: &str, action: &str, marker: String) -> Step {
    let variable = format!("SDTD_{}", helper.kind.name().to_uppercase());
    Step::Once {
        name: name.to_owned(),
        hook: helper.script.clone(),
        marker,
        user: None,
        env: BTreeMap::from([(variable, action.to_owned())]),
        within: HELPER_TIMEOUT,
    }
}
