//! Computes the values that the templates of the pages read, from the cluster's state.

use std::collections::BTreeMap;

use minijinja::context;
use minijinja::value::{Serde, Value};
use tracing::debug;

use sdtd_monitor::{
    ClusterTimeline, FindingKind, GroupSnapshot, HostSnapshot, InstanceSnapshot, Severity,
    StateEvidence, TopicSnapshot,
};

use crate::diagram::{DiagramOverlay, InstanceBadge, to_svg};
use crate::report::cluster_tables::describe_metric;
use crate::report::{Output, PlainReporter, RunState, SecretMask, Verbosity, read_log, replay};

use super::cluster_state::ClusterState;
use super::translation::PageLanguage;

/// An event that the charts mark and the overview lists: a run, or an instance's change of state.
#[derive(Debug, serde::Serialize)]
pub(super) struct ChartMark {
    /// When the event happened, in Unix seconds.
    pub time: u64,
    /// `run`, or the kind of an instance's transition.
    kind: String,
    text: String,
    /// The ID of the run; `None` for a transition.
    run: Option<String>,
}

/// Lists the runs and the instances' changes of state as chart marks, the newest first; the changes
/// are translated.
pub(super) fn list_marks(
    state: &ClusterState,
    timeline: &ClusterTimeline,
    language: PageLanguage,
) -> Vec<ChartMark> {
    let mut marks = Vec::new();
    for transition in timeline.transitions.iter().rev() {
        let sentence = language.translate_text(transition.kind.sentence());
        marks.push(ChartMark {
            time: transition.time,
            kind: format!("{:?}", transition.kind).to_lowercase(),
            text: sentence
                .replace("{subject}", &transition.instance.to_string())
                .replace("{role}", &transition.role),
            run: None,
        });
    }

    marks.extend(state.runs.iter().map(|run| ChartMark {
        time: run.time,
        kind: "run".to_owned(),
        text: match (run.state, run.result.as_str()) {
            (RunState::Done, result) if !result.is_empty() => {
                format!("sdtd {}: {result}", run.command)
            }
            (state, _) => format!(
                "sdtd {}: {}",
                run.command,
                language.translate_text(state.as_str())
            ),
        },
        run: Some(run.run.clone()),
    }));
    marks.sort_by_key(|mark| std::cmp::Reverse(mark.time));
    marks
}

/// Returns the values for each host, with its instances.
pub(super) fn host_values(state: &ClusterState, language: PageLanguage) -> Value {
    let mut hosts = Vec::new();
    for host in &state.snapshot.hosts {
        let instances = state
            .snapshot
            .instances
            .iter()
            .filter(|instance| instance.id.host == host.name);
        let processes = instances.clone().filter_map(|instance| instance.process);
        let instances = instances.map(|instance| instance_values(state, instance, language));
        hosts.push(context! {
            name => host.name.to_string(),
            is_down => is_host_down(state, host),
            usage => Serde(&host.usage),
            used_bytes => processes.map(|process| process.memory_bytes).sum::<u64>(),
            planned_bytes => state.planned_memory_mb.get(&host.name).map(|mb| mb << 20),
            instances => Value::from_iter(instances),
        });
    }
    Value::from_iter(hosts)
}

fn is_host_down(state: &ClusterState, host: &HostSnapshot) -> bool {
    has_finding(state, FindingKind::HostDown, host.name.as_str())
}

fn has_finding(state: &ClusterState, kind: FindingKind, subject: &str) -> bool {
    (state.findings.iter()).any(|finding| finding.kind == kind && finding.subject == subject)
}

pub(super) fn instance_values(
    state: &ClusterState,
    instance: &InstanceSnapshot,
    language: PageLanguage,
) -> Value {
    let badge = instance_badge(state, instance, language);
    let id = &instance.id;
    let status = instance.status.as_ref();
    let metrics = instance.metrics.iter();
    context! {
        id => id.to_string(),
        service => id.service.to_string(),
        name => format!("{}.{}{}", id.service, id.role, id.name_suffix()),
        badge => badge.text,
        is_faulty => badge.is_faulty,
        is_unchecked => is_unchecked(state, instance),
        version => status.and_then(|status| status.version.clone()),
        health => status.map(|status| SecretMask::default().mask_text(&status.health)),
        process => Serde(instance.process),
        metrics => Value::from_iter(metrics.map(|(name, value)| context! { name => describe_metric(name), value })),
    }
}

fn instance_badge(
    state: &ClusterState,
    instance: &InstanceSnapshot,
    language: PageLanguage,
) -> InstanceBadge {
    let subjects = [instance.id.host.to_string(), instance.id.to_string()];
    let mut faults = state
        .findings
        .iter()
        .filter(|finding| finding.severity == Severity::Fault);
    let cluster = state
        .snapshot
        .view
        .as_ref()
        .map(|view| view.cluster.as_str());
    let fault = faults.find(|finding| {
        let is_about_cluster =
            finding.kind == FindingKind::NotDeployed && Some(&*finding.subject) == cluster;
        is_about_cluster
            || finding.subject == subjects[1]
            || finding.is_outage() && finding.subject == subjects[0]
    });
    let role = instance
        .status
        .as_ref()
        .and_then(|status| status.known_role());
    let text = match fault.map(|finding| finding.kind) {
        Some(FindingKind::NotDeployed) => language.translate_text("not deployed"),
        Some(FindingKind::HostDown) => language.translate_text("unreachable"),
        Some(FindingKind::HostRefuses) => "?",
        Some(FindingKind::InstanceDown | FindingKind::InstanceCrashing) => {
            language.translate_text("down")
        }
        Some(FindingKind::InstanceFrozen) => language.translate_text("frozen"),
        Some(_) => language.translate_text("unhealthy"),
        None if instance.process.is_none() => "?",
        None if is_unchecked(state, instance) => {
            role.unwrap_or(language.translate_text("not checked"))
        }
        None => role.unwrap_or(language.translate_text("running")),
    };
    InstanceBadge {
        text: text.to_owned(),
        is_faulty: fault.is_some(),
    }
}

/// Whether a probe of an instance is late, or out of this dashboard's reach.
fn is_unchecked(state: &ClusterState, instance: &InstanceSnapshot) -> bool {
    let is_out_of_reach = match &state.snapshot.state {
        StateEvidence::OutOfReach(roles) => roles.iter().any(|role| role.includes(&instance.id)),
        _ => false,
    };
    is_out_of_reach || instance.status.is_none()
}

/// Draws the diagram as SVG with each instance's state and each service's first rate; empty before
/// connecting.
pub(super) fn draw_live_diagram(state: &ClusterState, language: PageLanguage) -> Value {
    let mut overlay = DiagramOverlay::default();
    let mut rates: BTreeMap<&str, (&str, f64)> = BTreeMap::new();
    for instance in &state.snapshot.instances {
        overlay.badges.insert(
            instance.id.clone(),
            instance_badge(state, instance, language),
        );
        if let Some((unit, rate)) = instance
            .metrics
            .iter()
            .find(|(name, _)| name.ends_with("/s"))
        {
            let (first_unit, sum) = rates
                .entry(instance.id.service.as_str())
                .or_insert((unit, 0.0));
            *sum += if first_unit == unit { *rate } else { 0.0 };
        }
    }

    for (service, (unit, sum)) in rates {
        overlay.rates.insert(
            service.to_owned(),
            format!("{} {}", language.format_number(sum), unit.replace('_', " ")),
        );
    }

    let svg = state
        .connection
        .as_ref()
        .map(|connection| to_svg(&connection.diagram, Some(&overlay)));
    Value::from_safe_string(svg.unwrap_or_default())
}

pub(super) fn topic_values(state: &ClusterState, topic: &TopicSnapshot) -> Value {
    let mut groups = Vec::new();
    for group in &state.snapshot.groups {
        let partitions = group.partitions.iter();
        let mut partitions = partitions
            .filter(|partition| partition.id.topic == topic.name)
            .peekable();
        if partitions.peek().is_some() {
            let lag: Option<i64> = partitions.map(|partition| partition.lag).sum();
            groups.push(context! { name => group.name.clone(), lag });
        }
    }
    context! {
        name => topic.name.clone(),
        is_internal => topic.is_internal,
        messages => topic.messages,
        messages_per_s => topic.messages_per_s,
        disk_bytes => topic.disk_bytes,
        partition_count => topic.partitions.len(),
        healthy_count => topic.partitions.iter().filter(|partition| partition.is_healthy).count(),
        groups,
    }
}

/// Returns the host of each broker, keyed by the broker ID as a string.
pub(super) fn broker_host_values(state: &ClusterState) -> Value {
    let hosts = state.snapshot.brokers.iter().map(|broker| {
        let id = &broker.instance;
        (
            broker.id.to_string(),
            format!("{}{}", id.host, id.name_suffix()),
        )
    });
    Value::from(Serde(hosts.collect::<BTreeMap<_, _>>()))
}

pub(super) fn connector_values(state: &ClusterState) -> Value {
    Value::from_iter(state.snapshot.connectors().into_iter().map(|connector| {
        context! {
            is_faulty => [FindingKind::ConnectorDown, FindingKind::ConnectorRejects].iter().any(|kind| has_finding(state, *kind, &connector.name)),
            detail => SecretMask::default().mask_text(&connector.detail),
            ..Value::from(Serde(connector))
        }
    }))
}

pub(super) fn job_values(state: &ClusterState) -> Value {
    Value::from_iter(state.snapshot.jobs().into_iter().map(|job| {
        context! {
            is_faulty => has_finding(state, FindingKind::JobDown, &job.name),
            detail => SecretMask::default().mask_text(job.description()),
            ..Value::from(Serde(job))
        }
    }))
}

pub(super) fn group_values(group: &GroupSnapshot) -> Value {
    context! {
        name => group.name.clone(),
        state => group.state.clone(),
        member_count => group.members.len(),
        topics => Serde(group.topic_names()),
        lag => group.lag,
        read_per_s => group.read_per_s,
        written_per_s => group.written_per_s,
        catch_up_ms => group.catch_up_s.map(|seconds| (seconds * 1e3) as u64),
    }
}

/// Returns a run's summary, with the output that `sdtd history show` prints; `None` for an unknown
/// ID or an unreadable log.
pub(super) fn run_values(state: &ClusterState, id: &str) -> Option<Value> {
    let run = state.runs.iter().find(|run| run.run == id)?;
    let events = read_log(&run.log)
        .inspect_err(|error| debug!(run = id, %error, "could not read a run's log"))
        .ok()?;

    let (output, captured) = Output::captured();
    replay(
        &events,
        &mut PlainReporter::new(output, Verbosity::default()),
    )
    .inspect_err(|error| debug!(run = id, %error, "could not replay a run"))
    .ok()?;
    Some(context! { output => captured.text(), ..Value::from(Serde(run)) })
}
