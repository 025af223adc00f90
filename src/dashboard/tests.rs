//! Takes every kind of finding through every view, from evidence that causes it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use minijinja::{HtmlEscape, context};
use serde_json::{Value, json};

use sdtd_catalog::Catalog;
use sdtd_driver::PartitionInfo;
use sdtd_driver::messaging::{BrokerAddress, TopicPartition};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_monitor::*;
use sdtd_plan::{BackupRecord, StateFile, UnfinishedRestores, Workloads};
use sdtd_run::Observed;
use sdtd_run::verify::{FailedCheck, InstanceStatus};

use crate::report::notification::AlertNotification;
use crate::report::{Output, StatusMark, StatusReport, format_all_views};

use super::banner::status_values;
use super::cluster_state::ClusterState;
use super::page_renderer::render_template;
use super::translation::PageLanguage;

const NOW: u64 = 100_000;
/// Longer than any delay.
const HOUR: u64 = 3600;

/// Returns three hosts with a broker each, a topic with a group, a job and a connector.
fn healthy_cluster() -> (ClusterSnapshot, DeploymentState) {
    let names = ["a", "b", "c"];
    let members = names.map(|host| {
        json!({ "id": format!("bus.broker@{host}"), "address": host, "local_address": host, "ports": {},
            "version": "1", "unit": "bus", "log": "", "hooks": "", "env": {} })
    });
    let role = json!({ "role": { "service": "bus", "role": "broker" }, "needs_majority": true, "can_be_rebuilt": true,
        "status": { "connectors": { "tcp": "rest" } }, "verify": [], "ready": [], "ready_within": 1, "stop_within": 1 });
    let view =
        json!({ "cluster": "lab", "members": members, "roles": [role], "roots": {}, "verify": [] });
    let workloads =
        json!({ "jobs": { "count": "bus" }, "connectors": { "sink": "bus" }, "subscriptions": [] });
    let mut snapshot = ClusterSnapshot {
        view: Some(Arc::new(serde_json::from_value(view).unwrap())),
        workloads: Arc::new(serde_json::from_value::<Workloads>(workloads).unwrap()),
        answering_brokers: [1, 2, 3].into(),
        ..ClusterSnapshot::default()
    };

    for (id, host) in (1..).zip(names) {
        let mut usage = HostUsage {
            disk_free_bytes: Some(900 << 20),
            disk_size_bytes: 1000 << 20,
            ..HostUsage::default()
        };
        usage.deadlines.backups = Some(BackupRecord::default());
        snapshot.hosts.push(HostSnapshot {
            name: host.parse().unwrap(),
            usage: Some(usage),
            cpu_history: vec![0.1],
            usage_age: Duration::ZERO,
        });
        let instance = json!({
            "id": format!("bus.broker@{host}"), "metrics": { "latency": 1 }, "limits": { "latency": 5 },
            "process": { "state": "running", "cpu_cores": 0, "memory_bytes": 0, "written_bytes": 9 },
            "status": { "role": "", "is_healthy": true, "is_serving": true, "health": "ok",
                "jobs": [{ "name": "count", "state": "running" }],
                "connectors": [{ "name": "sink", "task_count": 3, "state": "running", "tasks": [{ "state": "running" }] }] }
        });
        let instance: InstanceSnapshot = serde_json::from_value(instance).unwrap();
        snapshot.brokers.push(BrokerAddress {
            id,
            instance: instance.id.clone(),
            address: host.to_owned(),
            port: 1,
        });
        snapshot.instances.push(instance);
    }
    add_topic_and_group(&mut snapshot);

    let state = DeploymentState {
        is_deployed: true,
        is_complete: true,
        drift: Drift::Compared(Vec::new()),
        ..DeploymentState::default()
    };
    (snapshot, state)
}

fn add_topic_and_group(snapshot: &mut ClusterSnapshot) {
    snapshot.topics.push(TopicSnapshot {
        name: "clicks".to_owned(),
        is_internal: false,
        messages: Some(100),
        messages_per_s: None,
        disk_bytes: None,
        min_in_sync: None,
        partitions: vec![PartitionSnapshot {
            info: PartitionInfo {
                index: 0,
                leader: Some(3),
                replicas: vec![1, 3],
                in_sync: vec![1, 3],
            },
            is_healthy: true,
            offsets: Some(0..100),
            messages_per_s: None,
        }],
    });
    snapshot.groups.push(GroupSnapshot {
        name: "shop".to_owned(),
        state: "Stable".to_owned(),
        members: Vec::new(),
        lag: Some(0),
        read_per_s: None,
        written_per_s: None,
        catch_up_s: None,
        partitions: vec![GroupPartition {
            id: TopicPartition::new("clicks", 0),
            committed: Some(100),
            end: Some(100),
            lag: Some(0),
            is_beyond_end: false,
            read_per_s: None,
        }],
    });
}

fn set_process(snapshot: &mut ClusterSnapshot, indexes: &[usize], state: ProcessState) {
    for index in indexes {
        let instance = &mut snapshot.instances[*index];
        instance.process.as_mut().unwrap().state = state;
        instance.status = None;
    }
}

fn first_usage(snapshot: &mut ClusterSnapshot) -> &mut HostUsage {
    snapshot.hosts[0].usage.as_mut().unwrap()
}

fn first_status(snapshot: &mut ClusterSnapshot) -> &mut InstanceStatus {
    snapshot.instances[0].status.as_mut().unwrap()
}

fn set_connector_state(snapshot: &mut ClusterSnapshot, state: &str) {
    let task = &mut first_status(snapshot).connectors.as_mut().unwrap()[0].tasks[0];
    task.state = serde_json::from_value(json!(state)).unwrap();
}

/// Returns the healthy cluster after the change that causes a kind of finding.
fn cluster_with(kind: FindingKind) -> ClusterSnapshot {
    use FindingKind as Kind;

    let (mut snapshot, mut state) = healthy_cluster();
    let cluster = &mut snapshot;
    let note = || vec![Problem::new(ErrorCode::NotDeployed, "a detail").with_help("do this")];
    let failure = || serde_json::from_value(json!({ "cause": "no space", "since": 5 })).ok();
    let mut read_board = |line: &str| first_usage(cluster).board.add_line(line);
    match kind {
        Kind::RootReadOnly => read_board("root ro"),
        Kind::DiskErrors => read_board("disk-errors 7"),
        Kind::UnderVoltage => read_board("voltage-alarm 1"),
        Kind::HostHot => read_board("millidegrees 85000"),
        Kind::HostThrottled => read_board("throttled 0x4"),
        Kind::ClockNotSynchronized => read_board("synchronized no"),
        Kind::CardWear => read_board("card-written 1000000000 864000"),

        Kind::HostDown => cluster.hosts[0].usage_age = Duration::from_secs(3),
        Kind::HostRefuses => state.refusals = [("a".parse().unwrap(), note().remove(0))].into(),
        Kind::HostOverloaded => cluster.hosts[0].cpu_history = vec![0.9],
        Kind::DiskFilling => first_usage(cluster).disk_free_bytes = Some(100 << 20),
        Kind::PowerCut => {
            cluster.power_cut = Some(PowerCut {
                hosts: "a, b".to_owned(),
                last_write: 5,
                description: "bus has lost nothing".to_owned(),
            });
        }
        Kind::CertificateExpiring => cluster.certificates.push(CertificateExpiry {
            subject: "shop".to_owned(),
            purpose: CertificatePurpose::Route,
            expires_at: u64::MAX,
            alert_at: 0,
            host: None,
        }),
        Kind::BackupOverdue | Kind::RestoreUnfinished => {
            for usage in cluster.hosts.iter_mut().flat_map(|host| &mut host.usage) {
                if kind == Kind::BackupOverdue {
                    usage.deadlines.backups =
                        Some(BackupRecord::from_lines("1", "every 60 since 1"));
                } else {
                    let restores = UnfinishedRestores::parse(r#"{ "bus": { "backup": "bk" } }"#);
                    usage.deadlines.restores = restores.unwrap();
                }
            }
        }

        Kind::InstanceCrashing => {
            set_process(cluster, &[0], ProcessState::Down);
            cluster.instances[0].diagnosis = Some(Diagnosis {
                is_crash_looping: true,
                ..Diagnosis::default()
            });
        }
        Kind::InstanceDown => set_process(cluster, &[0], ProcessState::Down),
        Kind::InstanceFrozen => set_process(cluster, &[0], ProcessState::Frozen),
        Kind::QuorumLost => set_process(cluster, &[0, 1], ProcessState::Down),
        Kind::RoleUnavailable => set_process(cluster, &[0, 1, 2], ProcessState::Down),
        Kind::InstanceUnhealthy => *first_status(cluster) = InstanceStatus::unavailable("closed"),
        Kind::DataUnavailable => first_status(cluster).is_healthy = false,
        Kind::MetricAboveLimit => cluster.instances[0].metrics["latency"] = 6.0,
        Kind::NotChecked => cluster.hosts[0].usage = None,
        Kind::CheckFailed => cluster.failed_checks.push(FailedCheck {
            who: "bus".to_owned(),
            cause: "no echo".to_owned(),
        }),

        Kind::PartitionsOffline => cluster.topics[0].partitions[0].info.leader = None,
        Kind::ReplicasMissing => cluster.topics[0].partitions[0].info.in_sync = vec![3],
        Kind::GroupBeyondEnd => cluster.groups[0].partitions[0].is_beyond_end = true,
        Kind::GroupFallsBehind => {
            cluster.groups[0].lag = Some(60);
            cluster.groups[0].partitions[0].end = Some(150);
        }
        Kind::ConnectorDown => set_connector_state(cluster, "failed"),
        Kind::ConnectorRejects => set_connector_state(cluster, "rejecting"),
        Kind::JobDown => {
            let job = &mut first_status(cluster).jobs.as_mut().unwrap()[0];
            job.status.state = sdtd_plan_model::JobState::Failed;
        }

        Kind::NotDeployed => state.absent = vec![cluster.instances[0].id.clone()],
        Kind::HostTaken => state.taken = note(),
        Kind::FilesDamaged => state.notes.damaged = note(),
        Kind::ChangeUnfinished => state.is_unverified = true,
        Kind::BackupFailed => state.backup_failure = failure(),
        Kind::BackupCommandFailed => state.backup_command_failure = failure(),
        Kind::ClusterDrifted => state.drift = Drift::Compared(vec!["a value".to_owned()]),
        Kind::DriftUnknown => state.drift = Drift::Unknown("no answer".to_owned()),
        Kind::ChangeOpen => state.notes.upgrades = note(),
        Kind::InventoryOutdated => state.outdated = note().pop(),
        Kind::RunUnderWay => {
            let usage = first_usage(cluster);
            usage.is_locked = true;
            usage.lock_owner = Some(sdtd_host::lock::LockOwner::current_process("r1"));
        }
        Kind::Leftovers => state.leaving = note(),
        Kind::SecurityNote => state.security = note(),
        Kind::VersionUnsupported => state.notes.unsupported = note(),
        Kind::OutOfReach => {
            snapshot.state = StateEvidence::OutOfReach(Vec::new());
            return snapshot;
        }
    }
    with_state(snapshot, state)
}

fn with_state(mut snapshot: ClusterSnapshot, state: DeploymentState) -> ClusterSnapshot {
    snapshot.state = StateEvidence::Known(Arc::new(state));
    snapshot
}

/// Returns the text and the JSON of `sdtd status`.
fn print_status(snapshot: &ClusterSnapshot, findings: &[Finding]) -> (String, Value) {
    let inventory = "cluster: lab\nhosts: { a: 10.0.0.1 }\nservices: { dashboard: {} }\n";
    let catalog = Catalog::load(&[]).unwrap();
    let loaded = sdtd_inventory::load_inventory(
        Path::new("i.yaml"),
        Some(inventory),
        &catalog,
        &BTreeMap::new(),
    );
    let observed = Observed {
        cluster: loaded.unwrap().cluster,
        facts: sdtd_facts::Facts::new(),
        missing: Vec::new(),
        lost: Vec::new(),
        state: sdtd_plan::ClusterState::default(),
        now: NOW,
    };
    let report = StatusReport {
        observed: &observed,
        view: snapshot.view.as_ref().unwrap(),
        snapshot,
        engines: &BTreeMap::new(),
        findings,
        admission: &[],
    };

    let ((mut text_out, text), (mut json_out, json)) = (Output::captured(), Output::captured());
    report.write_text(&mut text_out, false).unwrap();
    report.write_json(&mut json_out).unwrap();
    (text.text(), serde_json::from_str(&json.text()).unwrap())
}

fn render_banner(
    snapshot: &ClusterSnapshot,
    findings: &[Finding],
    language: PageLanguage,
) -> String {
    let state = ClusterState {
        snapshot: snapshot.clone(),
        findings: findings.to_vec(),
        ..ClusterState::default()
    };
    let values = context! { status => status_values(&state, language) };
    render_template("status.html", language, values)
}

/// Checks the views of a viewer that has seen the cluster healthy, and then like this for an hour.
fn assert_views_agree(kind: Option<FindingKind>, snapshot: &ClusterSnapshot) {
    let (healthy, state) = healthy_cluster();
    let healthy = with_state(healthy, state);
    let mut tracker = FindingTracker::default();
    tracker.add_snapshot(&healthy, NOW - 1);
    tracker.add_snapshot(snapshot, NOW);
    tracker.add_snapshot(snapshot, NOW + HOUR);
    let findings = tracker.list_shown_findings(NOW + HOUR);
    assert_eq!(
        kind.is_none(),
        findings.is_empty(),
        "{kind:?}: {findings:?}"
    );
    assert!(
        kind.is_none_or(|kind| findings.iter().any(|found| found.kind == kind)),
        "{kind:?}: {findings:?}"
    );

    // `status`, `verify` and the drills look once.
    let at_once = assess_once(snapshot);
    let lasting = findings
        .iter()
        .filter(|found| found.kind.definition().onset != Onset::AfterDelay);
    assert!(
        lasting
            .map(Finding::key)
            .eq(at_once.iter().map(Finding::key)),
        "{kind:?}"
    );

    let (text, json) = print_status(snapshot, &findings);
    let top = format_all_views("lab", snapshot, &findings);
    let [banner, french] = [PageLanguage::English, PageLanguage::French]
        .map(|language| render_banner(snapshot, &findings, language));
    let metrics = format_metrics(snapshot, tracker.current_findings(), NOW + HOUR);
    let mut open = OpenAlerts::default();
    let alerts = open.list_changes(tracker.current_findings(), snapshot, None, NOW + HOUR);

    let is_well = findings
        .iter()
        .all(|found| found.severity == Severity::Notice);
    let greens = [
        text.contains("all is well"),
        top.starts_with(&StatusMark::Done.colored()),
        banner.contains("banner good") && banner.contains("All is well"),
    ];
    assert_eq!(greens, [is_well; 3], "{kind:?}\n{text}\n{top}\n{banner}");
    assert_eq!(json["healthy"], is_healthy(&findings));
    assert_eq!(json["findings"].as_array().unwrap().len(), findings.len());
    assert_eq!(metrics.matches("\nsdtd_finding{").count(), findings.len());

    for (finding, row) in findings.iter().zip(json["findings"].as_array().unwrap()) {
        let (sentence, name) = (finding.sentence(), format!("{:?}", finding.kind));
        assert_eq!(
            (&row["kind"], &row["sentence"]),
            (&json!(name), &json!(sentence))
        );
        let code = finding.to_problems()[0].code.to_string();
        assert!(
            text.contains(&code) && text.contains("help: "),
            "{name}: {text}"
        );
        assert!(top.contains(&sentence), "{name}: {top}");
        let html = HtmlEscape(&sentence).to_string();
        assert!(
            banner.contains(&html) && !french.contains(&html),
            "{name}: {banner}{french}"
        );
        assert!(metrics.contains(&format!(
            "sdtd_finding{{kind=\"{name}\",subject=\"{}\"",
            finding.subject
        )));

        let is_alert = finding.kind.definition().delay_s.is_some();
        let mut sent = alerts
            .iter()
            .map(|change| AlertNotification::new("lab", change).text);
        let is_sent = sent.any(|text| text.contains(&sentence) && text.contains(&finding.help()));
        let has_rule = format_alerting_rules(None).contains(&format!("kind=\"{name}\""));
        assert_eq!([is_sent, has_rule], [is_alert; 2], "{name}");
    }

    let count = alerts.len();
    alerts
        .into_iter()
        .for_each(|change| open.record_sent_change(change));
    let resolved = open.list_changes(&[], &healthy, None, NOW + HOUR);
    assert_eq!(
        resolved.iter().filter(|change| change.is_over).count(),
        count,
        "{kind:?}"
    );
}

#[test]
fn all_views_agree_on_every_kind_of_finding() {
    let (healthy, state) = healthy_cluster();
    assert_views_agree(None, &with_state(healthy, state));
    for kind in FindingKind::ALL {
        assert_views_agree(Some(*kind), &cluster_with(*kind));
    }
}

#[test]
fn the_french_texts_of_findings_have_the_same_values_and_commands() {
    let part = regex_lite::Regex::new(r"\{\w+\}|`[^`]+`").unwrap();
    for definition in FindingKind::ALL.iter().map(|kind| kind.definition()) {
        for text in [definition.sentence, definition.help]
            .into_iter()
            .chain(definition.other_help)
        {
            let [english, french] = [text.english, text.french]
                .map(|text| Vec::from_iter(part.find_iter(text).map(|found| found.as_str())));
            assert!(english == french && !text.french.is_empty(), "{text:?}");
        }
    }
}

#[test]
fn the_first_sentence_names_the_cause_and_then_what_clients_lose() {
    let snapshot = cluster_with(FindingKind::QuorumLost);
    let findings = assess_once(&snapshot);
    assert_eq!(
        summarize("lab", &snapshot, &findings),
        "lab: bus.broker@a, bus.broker@b are down; bus.broker has lost its majority (quorum), so its \
         clients wait; connector sink carries no data."
    );
    assert!(findings[0].help().ends_with("run `sdtd start`."));
}

#[test]
fn only_a_crashed_instance_with_running_peers_is_offered_a_new_copy_of_its_data() {
    let is_offered = |kind, index: usize| {
        let mut snapshot = cluster_with(kind);
        let instance = &mut snapshot.instances[index];
        instance.diagnosis.get_or_insert_default().log = vec!["ERROR no luck".to_owned()];
        if instance.is_running() {
            instance.status = Some(InstanceStatus::unavailable("out of sync"));
        }
        (assess_once(&snapshot).iter()).any(|finding| finding.help().contains("--reinitialize"))
    };
    assert!(is_offered(FindingKind::InstanceCrashing, 0));
    assert!(!is_offered(FindingKind::QuorumLost, 2), "the only survivor");
    assert!(
        !is_offered(FindingKind::QuorumLost, 0),
        "a peer is down too"
    );
    assert!(
        !is_offered(FindingKind::InstanceUnhealthy, 0),
        "a replica is being moved to it"
    );
}

#[test]
fn heavy_wear_names_the_topic_or_the_job_behind_it() {
    let mut snapshot = cluster_with(FindingKind::CardWear);
    let finding = assess_once(&snapshot).remove(0);
    assert_eq!(
        finding.sentence(),
        "The card of a wears fast, at 18 TB a year"
    );
    assert_eq!(
        finding.cause,
        "bus.broker@a writes most; the busiest topic there is clicks"
    );

    snapshot.brokers.clear();
    let cause = assess_once(&snapshot).remove(0).cause;
    assert_eq!(
        cause,
        "bus.broker@a writes most; these jobs write checkpoints: count"
    );
}
