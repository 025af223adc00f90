//! The banner on top of each page: the findings, in the page's language.

use minijinja::context;
use minijinja::value::{Serde, Value};

use sdtd_monitor::{Finding, FindingKind, Severity, capitalize};

use crate::report::{SecretMask, remove_control_characters};

use super::cluster_state::ClusterState;
use super::translation::PageLanguage;

/// Returns the values for the template `status.html`.
pub(super) fn status_values(state: &ClusterState, language: PageLanguage) -> Value {
    let snapshot = &state.snapshot;
    let is_connected = snapshot.view.is_some();
    let level = match state.findings.first().map(|worst| worst.severity) {
        Some(Severity::Fault) => "bad",
        Some(Severity::Warning) => "warning",
        Some(Severity::Notice) | None if is_connected => "good",
        _ => "waiting",
    };

    let now = sdtd_model::unix_time_seconds();
    let backups = snapshot.backup_record(now);
    let unsampled = snapshot
        .list_unsampled_hosts()
        .into_iter()
        .map(|host| host.as_str());
    context! {
        level,
        is_connected,
        findings => Value::from_iter(state.findings.iter().map(|finding| finding_values(finding, language))),
        backup_age_s => backups.age_s(now),
        backup_interval_s => backups.interval_s(),
        has_active_run => snapshot.has_active_run(),
        unsampled_hosts => Vec::from_iter(unsampled).join(", "),
        hosts => snapshot.hosts.len(),
        instances => snapshot.instances.len(),
        partitions => snapshot.all_partitions().count(),
    }
}

fn finding_values(finding: &Finding, language: PageLanguage) -> Value {
    let mask = SecretMask::default();
    let clean = |text: &str| remove_control_characters(&mask.mask_text(text));
    let template = language.choose(finding.sentence_template());

    // The banner has a translated line about backups, and the names of topics keep their case.
    let cause = match (finding.kind, language.translate_text(&finding.cause)) {
        (FindingKind::BackupOverdue, _) | (_, "") => String::new(),
        (
            FindingKind::ReplicasMissing | FindingKind::CardWear | FindingKind::MetricAboveLimit,
            names,
        ) => format!("{names}."),
        (_, cause) => format!("{}.", capitalize(&mask.mask_text(cause))),
    };
    context! {
        sentence => clean(&finding.fill_sentence(template, language.digit_separator())),
        help => clean(&finding.help_in(|text| language.choose(text))),
        cause => clean(&cause),
        log => Serde(Vec::from_iter(finding.log.iter().map(|line| clean(line)))),
        since => finding.since,
        began => finding.began,
    }
}
