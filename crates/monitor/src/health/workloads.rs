//! Judges jobs and connectors, and whether they and the consuming instances get their messages.

use sdtd_model::text_for_people::count_noun;
use sdtd_plan::Consumer;
use sdtd_plan_model::{ConnectorState, JobReport, JobState, ObservedConnector};

use crate::cluster_snapshot::ClusterSnapshot;
use crate::consumer_progress::Progress;

use super::finding::Finding;
use super::kinds::FindingKind;

pub(super) fn judge_workloads(snapshot: &ClusterSnapshot, outages: &[Finding]) -> Vec<Finding> {
    let mut findings = judge_jobs(snapshot);
    findings.extend(judge_connectors(snapshot));

    for finding in judge_consumers(snapshot) {
        // A consumer that has failed gets no messages, of course. Rejections are the lesser fault.
        findings.retain(|known| {
            !(known.kind == FindingKind::ConnectorRejects && known.subject == finding.subject)
        });
        let mut known = findings.iter().chain(outages);
        let has_failed = known.any(|known| {
            known.subject == finding.subject
                || known.is_outage()
                    && finding
                        .host
                        .as_ref()
                        .is_some_and(|host| known.subject == host.as_str())
        });
        findings.extend((!has_failed).then_some(finding));
    }

    if outages.iter().any(Finding::is_outage) {
        findings.retain(|finding| finding.kind != FindingKind::NotChecked);
    }
    findings
}

fn judge_jobs(snapshot: &ClusterSnapshot) -> Vec<Finding> {
    let engines = snapshot.jobs_by_engine();
    let findings = snapshot.workloads.jobs.iter().filter_map(|(name, engine)| {
        let subject = format!("job {name}");
        let reports = match engines.get(engine) {
            Some(Ok(reports)) => reports.as_slice(),
            Some(Err(cause)) => {
                return Some(Finding::new(FindingKind::NotChecked, subject).with_cause(cause));
            }
            None => &[],
        };
        match reports.iter().find(|report| report.name == name.as_str()) {
            Some(report) => judge_job(report),
            None => Some(Finding::new(FindingKind::NotDeployed, subject)),
        }
    });
    findings.collect()
}

fn judge_job(job: &JobReport) -> Option<Finding> {
    let state = job.status.state;
    (!matches!(state, JobState::Running | JobState::Finished)).then(|| {
        Finding::new(FindingKind::JobDown, &job.name)
            .with_cause(job.description())
            .with_other_help_if(state == JobState::Stopped)
    })
}

fn judge_connectors(snapshot: &ClusterSnapshot) -> Vec<Finding> {
    let services = snapshot.connectors_by_service();
    let reported = || services.values().flatten().flatten();
    let mut findings: Vec<Finding> = reported().filter_map(judge_connector).collect();

    for (name, service) in &snapshot.workloads.connectors {
        if reported().all(|connector| connector.name != name.as_str()) {
            let subject = format!("connector {name}");
            findings.push(match services.get(service) {
                Some(None) => Finding::new(FindingKind::NotChecked, subject)
                    .with_cause(format!("no worker of {service} answers")),
                _ => Finding::new(FindingKind::NotDeployed, subject),
            });
        }
    }
    findings
}

fn judge_connector(connector: &ObservedConnector) -> Option<Finding> {
    let kind = match connector.state {
        ConnectorState::Running => return None,
        ConnectorState::Rejecting => FindingKind::ConnectorRejects,
        _ => FindingKind::ConnectorDown,
    };
    let cause = Some(connector.detail.as_str()).filter(|detail| !detail.is_empty());
    let cause = cause.map_or_else(
        || format!("it is {}", connector.state.as_str()),
        str::to_owned,
    );
    Some(Finding::new(kind, &connector.name).with_cause(cause))
}

fn judge_consumers(snapshot: &ClusterSnapshot) -> impl Iterator<Item = Finding> {
    snapshot
        .consumers
        .iter()
        .filter_map(|(subscription, progress)| {
            let finding = match &subscription.consumer {
                Consumer::Connector(name) => Finding::new(FindingKind::ConnectorDown, name),
                Consumer::Instance(id) => Finding::of_instance(FindingKind::InstanceUnhealthy, id),
            };
            let topic = &subscription.topic;
            Some(match progress {
                Progress::KeepsUp => return None,
                Progress::Undecided => Finding::new(
                    FindingKind::NotChecked,
                    format!("the progress of {}", finding.subject),
                ),
                Progress::TopicMissing => finding
                    .with_cause(format!("its topic {topic} does not exist"))
                    .with_help(
                        "correct the name, or add the topic under `topics:`, and run `sdtd deploy`",
                    ),
                Progress::Stalled { waiting } => {
                    let messages =
                        count_noun(usize::try_from(*waiting).unwrap_or(usize::MAX), "message");
                    finding
                        .with_cause(format!(
                            "it has stalled, with {messages} of topic {topic} waiting"
                        ))
                        .with_help("its log may say why: see `sdtd logs`")
                }
            })
        })
}
