//! What `sdtd status` prints: a sentence, tables and notes, or one JSON document.

use serde::Serialize;

use sdtd_model::event::{Problem, SCHEMA_VERSION};
use sdtd_model::id::HostName;
use sdtd_model::text_for_people::describe_version;
use sdtd_model::unix_time_seconds;
use sdtd_monitor::{
    ClusterSnapshot, DeploymentState, Finding, FindingKind, Severity, Source, capitalize,
    describe_backups, find_unit, is_healthy, list_notes, summarize,
};
use sdtd_plan::{Deployer, NewerVersion};
use sdtd_plan_model::{ClusterView, InstanceView, JobsByEngine};
use sdtd_run::Observed;
use sdtd_run::teamwork::describe_deploy;
use sdtd_run::verify::client_address;

use super::connector_table::{ConnectorRow, connector_rows, write_connector_table};
use super::job_table::{JobRow, job_rows, write_job_table};
use super::output::OutputResult;
use super::{Output, format_duration};

/// One look at a cluster, and the findings in it.
pub struct StatusReport<'a> {
    /// The hosts' facts.
    pub observed: &'a Observed,
    /// All instances of the inventory, also those that are not deployed.
    pub view: &'a ClusterView,
    /// The evidence.
    pub snapshot: &'a ClusterSnapshot,
    /// The jobs, as their engines' agents report them.
    pub engines: &'a JobsByEngine,
    /// What the judge has found.
    pub findings: &'a [Finding],
    /// The warnings that this machine is not admitted by the hosts' firewall.
    pub admission: &'a [Problem],
}

/// An instance, as a row of the table or in JSON.
#[derive(Serialize)]
struct InstanceRow {
    instance: String,
    /// The state of the unit; or `absent`, `crashing`, `frozen`, or why the host can't be asked.
    state: String,
    role: String,
    version: String,
    uptime_s: Option<u64>,
    memory_mb: Option<u64>,
    restarts: u32,
    address: String,
    ports: indexmap::IndexMap<String, u16>,
    healthy: bool,
    health: String,
    /// Whether the instance is being removed.
    leaving: bool,
    /// The lines of the log that explain a failure, and how to repair it.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<Problem>,
}

/// A finding in JSON.
#[derive(Serialize)]
pub struct FindingRow<'a> {
    kind: FindingKind,
    severity: Severity,
    subject: &'a str,
    host: Option<&'a HostName>,
    sentence: String,
    cause: &'a str,
    help: String,
}

impl<'a> From<&'a Finding> for FindingRow<'a> {
    fn from(finding: &'a Finding) -> Self {
        Self {
            kind: finding.kind,
            severity: finding.severity,
            subject: &finding.subject,
            host: finding.host.as_ref(),
            sentence: finding.sentence(),
            cause: &finding.cause,
            help: finding.help(),
        }
    }
}

/// The last complete backup and the schedule, in JSON. Times are in seconds.
#[derive(Serialize)]
struct BackupRow {
    /// The Unix time at which the last complete backup began.
    last: Option<u64>,
    age_s: Option<u64>,
    interval_s: Option<u64>,
    overdue: bool,
}

/// The last deploy, in JSON.
#[derive(Serialize)]
struct DeployRow<'a> {
    run: &'a str,
    /// The Unix time at which it began.
    time: u64,
    #[serde(flatten)]
    by: &'a Deployer,
}

/// The JSON output of `sdtd status`. The lists of notes are older than `findings`, and have parts
/// of them.
#[derive(Serialize)]
struct StatusDocument<'a> {
    v: u32,
    cluster: &'a str,
    healthy: bool,
    summary: String,
    findings: Vec<FindingRow<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    blocked: Vec<Problem>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    boards: Vec<Problem>,
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<BackupRow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_deploy: Option<DeployRow<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    deadlines: Vec<Problem>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    damaged: Vec<Problem>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    groups: Vec<Problem>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    drift: Vec<Problem>,
    instances: Vec<InstanceRow>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    jobs: Vec<JobRow>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    connectors: Vec<ConnectorRow>,
    unreachable: Vec<&'a str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    refused: Vec<Problem>,
    leaving: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unfinished: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    removed: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    security: Vec<Problem>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    versions: Vec<Problem>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    newer: &'a [NewerVersion],
}

impl StatusReport<'_> {
    /// Writes the sentence, the tables and the notes. Only a verbose report names newer versions, and
    /// the reader's own last deploy.
    ///
    /// # Errors
    /// The I/O error if the output can't be written.
    pub fn write_text(&self, out: &mut Output, is_verbose: bool) -> OutputResult {
        out.write_wrapped(&summarize(
            self.view.cluster.as_str(),
            self.snapshot,
            self.findings,
        ))?;
        let now = unix_time_seconds();
        let backups = describe_backups(&self.snapshot.backup_record(now), now);
        if let Some(text) =
            backups.filter(|_| self.notes_of(&[FindingKind::BackupOverdue]).is_empty())
        {
            out.write_wrapped(&format!("{}.", capitalize(&text)))?;
        }

        let state = self.snapshot.state.known();
        let is_known = state.is_some_and(|s| s.has_made_last_deploy || s.outdated.is_some());
        if let Some(deploy) = &self.observed.state.last_deploy
            && (is_verbose || !is_known)
        {
            out.write_wrapped(&format!("Last deployed {}.", describe_deploy(deploy)))?;
        }

        out.write_line("")?;
        let headers = [
            "Instance", "State", "Role", "Version", "Up", "Memory", "Address", "Health",
        ];
        let cells: Vec<_> = self
            .instance_rows()
            .into_iter()
            .map(InstanceRow::into_cells)
            .collect();
        out.write_table(&headers, &cells)?;
        let (connectors, jobs) = (self.connector_rows(), self.job_rows());
        if !connectors.is_empty() {
            out.write_line("")?;
            write_connector_table(out, &connectors)?;
        }
        if !jobs.is_empty() {
            out.write_line("")?;
            write_job_table(out, &jobs)?;
        }

        for note in list_notes(self.findings).iter().chain(self.admission) {
            out.write_note(note)?;
        }
        let state = state.filter(|_| is_verbose);
        let newer = state.iter().flat_map(|state| &state.notes.newer);
        out.write_lines(&Vec::from_iter(newer.map(ToString::to_string)))
    }

    /// Writes the JSON document.
    ///
    /// # Errors
    /// The I/O error if the output can't be written.
    pub fn write_json(&self, out: &mut Output) -> OutputResult {
        let unread = DeploymentState::default();
        let state = self.snapshot.state.known().unwrap_or(&unread);
        let causes =
            |notes: &[Problem]| Vec::from_iter(notes.iter().map(|note| note.cause.clone()));

        let mut unfinished = self.notes_of(&[
            FindingKind::RestoreUnfinished,
            FindingKind::ChangeUnfinished,
            FindingKind::ChangeOpen,
        ]);
        let mut drift = self.notes_of(&[FindingKind::ClusterDrifted, FindingKind::DriftUnknown]);
        if state.notes.pending.is_some() {
            unfinished.append(&mut drift);
        }
        let of_boards = self.findings.iter().filter(|finding| match finding.kind {
            FindingKind::CertificateExpiring => false,
            kind => kind == FindingKind::PowerCut || kind.definition().source == Source::Board,
        });
        let silent = self
            .observed
            .missing
            .iter()
            .filter(|(_, error)| error.is_out_of_reach());
        let cluster = self.view.cluster.as_str();

        out.write_json(&StatusDocument {
            v: SCHEMA_VERSION,
            cluster,
            healthy: is_healthy(self.findings),
            summary: summarize(cluster, self.snapshot, self.findings),
            findings: self.findings.iter().map(FindingRow::from).collect(),
            blocked: self.notes_of(&[FindingKind::PartitionsOffline]),
            boards: of_boards.flat_map(Finding::to_problems).collect(),
            backup: self.backup_row(),
            last_deploy: (self.observed.state.last_deploy.as_ref()).map(|deploy| DeployRow {
                run: &deploy.run,
                time: deploy.time,
                by: &deploy.by,
            }),
            deadlines: self
                .notes_of(&[FindingKind::BackupOverdue, FindingKind::CertificateExpiring]),
            damaged: self.notes_of(&[FindingKind::FilesDamaged]),
            groups: self.notes_of(&[FindingKind::GroupBeyondEnd]),
            drift,
            instances: self.instance_rows(),
            jobs: self.job_rows(),
            connectors: self.connector_rows(),
            unreachable: silent.map(|(host, _)| host.as_str()).collect(),
            refused: state
                .refusals
                .values()
                .chain(&state.taken)
                .cloned()
                .collect(),
            leaving: causes(&state.leaving),
            unfinished: causes(&unfinished),
            removed: causes(&state.notes.removed),
            security: [&state.security, self.admission].concat(),
            versions: state.notes.unsupported.clone(),
            newer: &state.notes.newer,
        })
    }

    fn notes_of(&self, kinds: &[FindingKind]) -> Vec<Problem> {
        let findings = self
            .findings
            .iter()
            .filter(|finding| kinds.contains(&finding.kind));
        findings.flat_map(Finding::to_problems).collect()
    }

    fn backup_row(&self) -> Option<BackupRow> {
        let now = unix_time_seconds();
        let record = self.snapshot.backup_record(now);
        record.last.or(record.interval_s()).map(|_| BackupRow {
            last: record.last,
            age_s: record.age_s(now),
            interval_s: record.interval_s(),
            overdue: !self.notes_of(&[FindingKind::BackupOverdue]).is_empty(),
        })
    }

    fn job_rows(&self) -> Vec<JobRow> {
        let mut rows = job_rows(&self.observed.cluster, self.engines);
        rows.retain(|job| !job.removed);
        rows
    }

    fn connector_rows(&self) -> Vec<ConnectorRow> {
        connector_rows(
            &self.observed.cluster,
            &self.snapshot.connectors_by_service(),
            self.findings,
        )
    }

    /// Returns the rows of all instances. Leaving instances come last.
    fn instance_rows(&self) -> Vec<InstanceRow> {
        let staying = self
            .view
            .members
            .iter()
            .map(|member| self.instance_row(member, false));
        let leaving = self
            .view
            .leaving
            .iter()
            .map(|member| self.instance_row(member, true));
        staying.chain(leaving).collect()
    }

    fn instance_row(&self, member: &InstanceView, leaving: bool) -> InstanceRow {
        let name = member.id.to_string();
        let finding = self
            .findings
            .iter()
            .find(|finding| finding.is_outage() && finding.subject == name);
        let unit = find_unit(self.observed, member);
        let mut missing = self.observed.missing.iter();
        let state = match (unit, missing.find(|(host, _)| *host == member.id.host)) {
            (_, Some((_, error))) => error.state_name().to_owned(),
            _ if !self.observed.facts.contains_key(&member.id.host) => "unreachable".to_owned(),
            (None, _) => "absent".to_owned(),
            (Some(unit), _) if unit.is_frozen => "frozen".to_owned(),
            _ if finding.is_some_and(|found| found.kind == FindingKind::InstanceCrashing) => {
                "crashing".to_owned()
            }
            (Some(unit), _) => unit.state.to_string(),
        };

        let mut instances = self.snapshot.instances.iter();
        let sampled = instances.find(|instance| instance.id == member.id);
        let status = sampled
            .and_then(|instance| instance.status.clone())
            .unwrap_or_default();
        let texts = [
            finding.map_or("", |found| &found.cause),
            &status.health,
            &state,
        ];
        let health = texts.into_iter().find(|text| !text.is_empty());
        let health = health
            .filter(|_| !status.is_healthy || finding.is_some())
            .unwrap_or(&status.health)
            .to_owned();

        let unit = unit.cloned().unwrap_or_default();
        InstanceRow {
            instance: name,
            state,
            role: status.role,
            version: status.version.unwrap_or_else(|| member.version.clone()),
            uptime_s: unit.uptime_s,
            memory_mb: unit.memory_mb,
            restarts: unit.restarts,
            address: client_address(self.view, member),
            ports: member.ports.clone(),
            healthy: status.is_healthy && finding.is_none(),
            health,
            leaving,
            problem: finding
                .filter(|found| !found.log.is_empty())
                .and_then(|found| found.to_problems().pop()),
        }
    }
}

impl InstanceRow {
    fn into_cells(self) -> Vec<String> {
        let leaving = if self.leaving { ", leaving" } else { "" };
        vec![
            self.instance,
            self.state + leaving,
            self.role,
            describe_version(&self.version).to_owned(),
            self.uptime_s
                .map(|s| format_duration(s * 1000))
                .unwrap_or_default(),
            self.memory_mb
                .map(|mb| format!("{mb} MiB"))
                .unwrap_or_default(),
            self.address,
            self.health,
        ]
    }
}
