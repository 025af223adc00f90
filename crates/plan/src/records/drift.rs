//! Drift: what has changed on a host since its facts were read for a plan.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_facts::{HostFacts, UnitState};

use crate::hosts::paths::OPERATORS_SUFFIX;

/// Names the files, directories, links, users, packages and units that differ between two snapshots
/// of a host's facts. Volatile facts, such as free memory, are ignored.
#[must_use]
pub fn describe_drift(before: &HostFacts, now: &HostFacts) -> Vec<String> {
    if (&before.machine_id, before.arch) != (&now.machine_id, now.arch) {
        return vec!["another machine answers".to_owned()];
    }

    let mut changes = BTreeSet::new();
    let files = changed_keys(&before.files, &now.files);
    changes.extend(files.filter(|path| !path.ends_with(OPERATORS_SUFFIX)));
    changes.extend(changed_keys(&before.dirs, &now.dirs));
    changes.extend(changed_keys(&before.links, &now.links));
    changes.extend(before.markers.symmetric_difference(&now.markers).cloned());

    let users = before.users.symmetric_difference(&now.users);
    changes.extend(users.map(|user| format!("user {user}")));
    let packages = before.store.symmetric_difference(&now.store);
    changes.extend(packages.map(|package| format!("package {package}")));

    let before = settled_units(before);
    let now = settled_units(now);
    changes.extend(changed_keys(&before, &now).map(|unit| format!("unit {unit}")));
    changes.into_iter().collect()
}

/// Returns the keys whose values differ between two maps, or that only one of them has.
fn changed_keys<'a, V: PartialEq>(
    before: &'a BTreeMap<String, V>,
    now: &'a BTreeMap<String, V>,
) -> impl Iterator<Item = String> + 'a {
    let has_changed = |key: &&String| before.get(*key) != now.get(*key);
    let all = before
        .keys()
        .chain(now.keys().filter(|key| !before.contains_key(*key)));
    all.filter(has_changed).cloned()
}

/// Returns for each unit whether it is up, whether it starts at boot, and its running fingerprint.
fn settled_units(facts: &HostFacts) -> BTreeMap<String, (bool, bool, Option<&str>)> {
    let mut settled = BTreeMap::new();
    for (name, unit) in &facts.units {
        let is_up = unit.active || unit.state == UnitState::Activating;
        let state = (is_up, unit.enabled, unit.running.as_deref());
        settled.insert(name.clone(), state);
    }
    settled
}

#[cfg(test)]
mod tests {
    use super::*;
    use sdtd_facts::UnitFact;
    use sdtd_model::id::CpuArchitecture;

    fn host(state: &str, restarts: u32) -> HostFacts {
        let mut facts = HostFacts::bare("h1", CpuArchitecture::X86_64, 1024);
        let unit = UnitFact {
            active: state == "active",
            state: state.into(),
            restarts,
            pid: Some(restarts),
            ..UnitFact::default()
        };
        facts.units.insert("ring-node".to_owned(), unit);
        facts
    }

    #[test]
    fn crash_looping_unit_is_not_drift() {
        let (before, mut now) = (host("activating", 3), host("active", 4));
        now.time += 60;
        now.memory_mb -= 1;
        assert_eq!(describe_drift(&before, &now), Vec::<String>::new());
        let stopped = host("inactive", 0);
        assert_eq!(describe_drift(&before, &stopped), ["unit ring-node"]);
    }

    #[test]
    fn added_changed_and_removed_resources_are_reported() {
        let (mut before, mut now) = (host("active", 0), host("active", 0));
        for (path, before_target, now_target) in [
            ("/opt/a", Some("1"), Some("1")),
            ("/opt/b", Some("1"), Some("2")),
            ("/opt/c", Some("1"), None),
            ("/opt/d", None, Some("1")),
        ] {
            let link = |target: Option<&str>| target.map(|to| (path.to_owned(), to.to_owned()));
            before.links.extend(link(before_target));
            now.links.extend(link(now_target));
        }
        now.users.insert("ring".to_owned());
        let changes = describe_drift(&before, &now);
        assert_eq!(changes, ["/opt/b", "/opt/c", "/opt/d", "user ring"]);
        now.machine_id.push('1');
        assert_eq!(describe_drift(&before, &now), ["another machine answers"]);
    }
}
