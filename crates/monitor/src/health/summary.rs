//! Words a list of findings: as one sentence, as notes, and all their kinds as a reference.

use std::fmt::Write as _;

use sdtd_model::event::Problem;
use sdtd_model::text_for_people::{count_noun, join_first};
use sdtd_model::units::format_rough_duration;

use crate::cluster_snapshot::ClusterSnapshot;

use super::definition::{Onset, Severity};
use super::finding::Finding;
use super::kinds::FindingKind;

/// How many subjects or clauses of one kind a sentence names.
const MAX_NAMED: usize = 3;

/// Whether a cluster with these findings is known to work.
#[must_use]
pub fn is_healthy(findings: &[Finding]) -> bool {
    !findings
        .iter()
        .any(|finding| finding.severity.is_unhealthy())
}

/// Returns the cluster's state in a sentence: the root causes first, then what clients can't do.
#[must_use]
pub fn summarize(cluster: &str, snapshot: &ClusterSnapshot, findings: &[Finding]) -> String {
    let health = describe_health(cluster, snapshot, findings);
    match findings.iter().find(|f| f.kind == FindingKind::RunUnderWay) {
        Some(run) => format!("{health} Right now, {}.", run.sentence()),
        None => health,
    }
}

fn describe_health(cluster: &str, snapshot: &ClusterSnapshot, findings: &[Finding]) -> String {
    let of_severity =
        |severity| Vec::from_iter(findings.iter().filter(move |f| f.severity == severity));
    let (faults, unknown) = (of_severity(Severity::Fault), of_severity(Severity::Unknown));
    match (
        &faults[..],
        &unknown[..],
        &of_severity(Severity::Warning)[..],
    ) {
        ([first, ..], ..) if first.kind == FindingKind::NotDeployed && first.subject == cluster => {
            format!("{}.", first.sentence())
        }
        ([], [], []) => format!(
            "{cluster}: all is well, with {} on {}.",
            count_noun(snapshot.instances.len(), "instance"),
            count_noun(snapshot.hosts.len(), "host")
        ),
        ([], [], [first, ..]) => format!(
            "{cluster}: all instances are healthy. {}.",
            first.sentence()
        ),
        ([], worst, _) | (worst, ..) => {
            let clauses: Vec<String> = worst
                .chunk_by(|a, b| a.kind == b.kind)
                .map(join_clauses)
                .collect();
            format!("{cluster}: {}.", clauses.join("; "))
        }
    }
}

/// Returns one sentence for findings of one kind; `None` if the kind has no plural.
fn join_subjects(findings: &[&Finding]) -> Option<String> {
    let plural = findings[0]
        .kind
        .definition()
        .plural
        .filter(|_| findings.len() > 1)?;
    let subjects = findings.iter().map(|finding| finding.subject.clone());
    Some(plural.replace("{subject}", &join_first(subjects, MAX_NAMED, ", ")))
}

fn join_clauses(findings: &[&Finding]) -> String {
    let begins_with_name = findings[0].sentence_template().english.starts_with('{');
    let to_clause = |mut sentence: String| {
        if !begins_with_name {
            sentence[..1].make_ascii_lowercase();
        }
        sentence
    };
    join_subjects(findings).map_or_else(
        || {
            join_first(
                findings.iter().map(|f| to_clause(f.sentence())),
                MAX_NAMED,
                "; ",
            )
        },
        to_clause,
    )
}

/// Returns the findings as notes for a terminal. Those that differ only in their subject share one.
#[must_use]
pub fn list_notes(findings: &[Finding]) -> Vec<Problem> {
    let is_plain = |finding: &Finding| finding.log.is_empty() && finding.notes.is_empty();
    let are_alike = |a: &&Finding, b: &&Finding| {
        is_plain(a) && is_plain(b) && (a.kind, &a.cause, a.help()) == (b.kind, &b.cause, b.help())
    };

    let mut notes = Vec::new();
    for alike in Vec::from_iter(findings).chunk_by(are_alike) {
        match join_subjects(alike) {
            Some(sentence) => {
                let note = Problem::new(alike[0].kind.definition().code, sentence);
                notes.push(note.with_help(alike[0].help()));
            }
            None => notes.extend(alike.iter().flat_map(|finding| finding.to_problems())),
        }
    }
    notes
}

/// Returns the reference of all kinds of findings, as Markdown.
#[must_use]
pub fn finding_reference() -> String {
    let mut text = REFERENCE_HEADER.to_owned();
    for kind in FindingKind::ALL {
        let definition = kind.definition();
        let delay = match definition.delay_s {
            None => "no alert".to_owned(),
            Some(0) => "at once".to_owned(),
            Some(seconds) => format_rough_duration(seconds),
        };
        let is_trend = definition.onset == Onset::AfterDelay;
        let trend = if is_trend { " This is a trend." } else { "" };
        let (severity, condition) = (definition.severity.as_str(), kind.condition());
        let _ = writeln!(
            text,
            "| `{kind:?}` | {severity} | {condition}{trend} | {delay} |"
        );
    }
    text
}

const REFERENCE_HEADER: &str = "\
# Findings

<!-- Generated by `sdtd reference findings`; a test checks that it is up to date. -->

A finding is something that is wrong with a cluster, or that could not be checked. `sdtd status`, `verify`, `top`,
the dashboard, the metrics and [the alerts](../guides/alerts.md) all show the same findings.

| severity | meaning | exit code of `sdtd status` |
|---|---|---|
| fault | something does not work, or data are lost or skipped | 4 |
| unknown | something could not be checked | 4 |
| warning | everything works, but may not for long | 0 |
| notice | a reminder; `sdtd status` still says that all is well | 0 |

`sdtd status` looks only once, so it sees no trends, such as a disk that will be full tomorrow.

| kind | severity | condition | alert after |
|---|---|---|---|
";
