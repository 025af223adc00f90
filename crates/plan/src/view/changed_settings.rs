//! What a plan changes in files and in running services, in a few words for its overview.

use std::collections::BTreeSet;
use std::path::Path;

use indexmap::{IndexMap, IndexSet};

use sdtd_facts::is_garbled;
use sdtd_model::text_for_people::{count_noun, join_first};
use sdtd_plan_model::{Plan, ServiceChange, Step};

/// How many settings a line names.
const MAX_LISTED_NAMES: usize = 6;

/// Whether a file is one of the scripts or sources that come with sdtd's services. They change with
/// sdtd's version, and their lines say nothing to users. Users' own files are in `files/`.
pub(super) fn is_own_program(path: &str) -> bool {
    let ending = Path::new(path)
        .extension()
        .and_then(|ending| ending.to_str());
    matches!(ending, Some("java" | "pl" | "py" | "sh")) && !path.contains("/files/")
}

/// Whether a file is a systemd unit, or the control script of a local host.
pub(super) fn is_unit_file(path: &str) -> bool {
    path.ends_with(".service") || path.ends_with("/ctl")
}

/// Returns the changed settings of each role, and the changed topics and logins. Roles with the same
/// changes share a line.
pub(super) fn change_lines(plan: &Plan) -> Vec<String> {
    let mut names_by_subject: IndexMap<String, IndexSet<String>> = IndexMap::new();
    for wave in &plan.waves {
        let mut names = IndexSet::new();
        for step in wave.batches.iter().flat_map(|batch| &batch.steps) {
            names.extend(list_changed_settings(step));
        }
        if let Some(role) = wave.role.as_ref().filter(|_| !names.is_empty()) {
            names_by_subject
                .entry(role.to_string())
                .or_default()
                .extend(names);
        }

        for resource in &wave.resources {
            if let ServiceChange::Topic(_)
            | ServiceChange::Login(..)
            | ServiceChange::ClusterSetting(_) = resource.change
            {
                let text = resource.text.trim_start_matches(['+', '~', '-', ' ']);
                let name = text.split_once(": ").map_or(text, |(name, _)| name);
                names_by_subject
                    .entry(resource.service.to_string())
                    .or_default()
                    .insert(name.to_owned());
            }
        }
    }

    let mut subjects_by_names: IndexMap<String, Vec<String>> = IndexMap::new();
    for (subject, names) in names_by_subject {
        let names = join_first(names, MAX_LISTED_NAMES, ", ");
        subjects_by_names.entry(names).or_default().push(subject);
    }
    let lines = subjects_by_names.into_iter();
    lines
        .map(|(names, subjects)| format!("{}: {names}", subjects.join(", ")))
        .collect()
}

/// Returns the one line for all of sdtd's own programs that a plan replaces.
pub(super) fn program_line(plan: &Plan) -> Option<String> {
    let (mut names, mut hosts) = (BTreeSet::new(), BTreeSet::new());
    for batch in plan.waves.iter().flat_map(|wave| &wave.batches) {
        for step in &batch.steps {
            if let Step::File {
                path,
                before: Some(_),
                ..
            } = step
                && is_own_program(path)
            {
                names.insert(
                    path.strip_prefix(plan.view.roots.get(&batch.host).map_or("", String::as_str)),
                );
                hosts.insert(&batch.host);
            }
        }
    }
    (!names.is_empty()).then(|| {
        let (files, hosts) = (
            count_noun(names.len(), "file"),
            count_noun(hosts.len(), "host"),
        );
        format!("sdtd's own programs: {files} on {hosts}")
    })
}

/// Returns the keys whose lines differ in a file; its name if these lines have no keys.
fn list_changed_settings(step: &Step) -> Vec<String> {
    let Step::File {
        path,
        before: Some(before),
        after,
        is_internal: false,
        ..
    } = step
    else {
        return Vec::new();
    };
    if is_own_program(path) || is_garbled(before) {
        return Vec::new();
    }

    let [before, after] = [before, after].map(|text| BTreeSet::from_iter(text.lines()));
    let changed = || before.symmetric_difference(&after);
    let name = path.rsplit('/').next().unwrap_or_default();
    if is_unit_file(path) {
        let heaps = [&before, &after].map(|lines| lines.iter().find_map(|line| heap_option(line)));
        let what = match heaps {
            [Some(old), Some(new)] if old != new => "heap",
            _ => "how it is started",
        };
        return Vec::from_iter(changed().next().map(|_| what.to_owned()));
    }
    let keys = changed().map(|line| key_of_line(line).unwrap_or(name).to_owned());
    keys.collect()
}

/// Returns the size in a command line's `-Xmx`.
fn heap_option(line: &str) -> Option<&str> {
    let (_, rest) = line.split_once("-Xmx")?;
    rest.split(|c: char| !c.is_ascii_alphanumeric()).next()
}

/// Returns the key in a line of properties, YAML, or Hadoop's XML.
fn key_of_line(line: &str) -> Option<&str> {
    let line = line.trim_start();
    let key = match line.strip_prefix("<property><name>") {
        Some(rest) => rest.split_once('<')?.0,
        None => line.split_once(['=', ':'])?.0.trim_end(),
    };
    let is_word = key
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    (is_word && key.starts_with(char::is_alphabetic)).then_some(key)
}
