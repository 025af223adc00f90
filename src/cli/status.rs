//! `sdtd status`: probes every instance over its own protocol, within a fixed deadline.

use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use serde::Serialize;

use sdtd_catalog::Probe;
use sdtd_catalog::descriptor::StatusProbes;
use sdtd_driver::ProbeAnswer;
use sdtd_facts::UnitFact;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::event::{InstanceSummary, Problem};
use sdtd_plan::{InstanceView, migrations, versions};
use sdtd_run::session::Facts;
use sdtd_run::verify::Prober;

use crate::report::job_table::{JobRow, job_rows, write_job_table};
use crate::report::{count_noun, format_duration, standard_output};

use super::setup::{self, CommandRun};
use super::{GlobalArgs, InventoryArg, output_error};

/// Arguments of `sdtd status`.
#[derive(Debug, Args)]
pub struct StatusArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Show it again every two seconds, until interrupted.
    #[arg(long, conflicts_with = "json")]
    watch: bool,
}

/// The longest that all questions to one instance may take.
const DEADLINE: Duration = Duration::from_secs(10);
/// How long `--watch` waits before it shows the status again.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// The status of an instance, as a table row or in JSON.
#[derive(Debug, Clone, Serialize)]
struct InstanceRow {
    instance: String,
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
    /// Whether its host is no longer in the inventory.
    leaving: bool,
}

/// The JSON output of `sdtd status`.
#[derive(Serialize)]
struct StatusDocument<'a> {
    v: u32,
    cluster: String,
    healthy: bool,
    instances: &'a [InstanceRow],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    jobs: Vec<JobRow>,
    unreachable: Vec<String>,
    /// Notes on hosts that the inventory no longer lists.
    leaving: Vec<String>,
    /// Services with an upgrade or migration that is not finalized.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unfinished: Vec<String>,
    /// Notes on security: waiting steps, certificates, logins, and plaintext or refused clients.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    security: Vec<Problem>,
}

/// Runs `sdtd status`: prints the state of all instances, repeatedly with `--watch`.
///
/// # Errors
/// As the exit codes tell: 3 when a host can't be reached, 4 when an instance or a job is unhealthy.
pub async fn run(global: &GlobalArgs, args: &StatusArgs) -> Result<(), CommandFailure> {
    let mut run = setup::begin_unlogged_run(global, &args.inventory, "status").await?;
    let result = loop {
        let result = print_status(global, args, &mut run).await;
        if !args.watch || run.session.stop.is_requested() {
            break result;
        }
        tokio::time::sleep(WATCH_INTERVAL).await;
    };
    run.close().await;
    result
}

/// Reads the state of all hosts and instances once, prints it, and returns an error if anything is unhealthy.
async fn print_status(
    global: &GlobalArgs,
    args: &StatusArgs,
    run: &mut CommandRun,
) -> Result<(), CommandFailure> {
    let (facts, failed) = run.session.fetch_reachable_facts().await;
    let prober = run
        .session
        .create_prober(run.session.cluster_view(&facts))
        .with_shared_answers();
    let (security, rows, engines) = tokio::join!(
        run.session.security_notes(&prober, &facts),
        instance_rows(&prober, &facts),
        run.session.observe_jobs(&facts)
    );
    let mut jobs = job_rows(&run.session.cluster, &engines);
    jobs.retain(|job| !job.removed);
    let leaving = run
        .session
        .removed_host_notes(&run.session.planned_placement(&facts));
    let input = run.session.plan_input(&facts);
    let mut unfinished = versions::recorded_finalization_notes(input);
    unfinished.extend(migrations::recorded_migration_notes(input));
    let healthy =
        rows.iter().all(|row| row.healthy || row.leaving) && jobs.iter().all(|job| job.healthy);
    let mut out = standard_output();
    if global.json {
        let document = StatusDocument {
            v: sdtd_model::event::SCHEMA,
            cluster: run.session.cluster.name.to_string(),
            healthy: healthy && failed.is_empty(),
            instances: &rows,
            jobs,
            security,
            unreachable: failed.iter().map(|(host, _)| host.to_string()).collect(),
            leaving: leaving.into_iter().map(|note| note.cause).collect(),
            unfinished: unfinished.into_iter().map(|note| note.cause).collect(),
        };
        out.write_json(&document).map_err(output_error)?;
    } else {
        if args.watch {
            out.write_line("\u{1b}[2J\u{1b}[H").map_err(output_error)?;
        }
        let table: Vec<Vec<String>> = rows.iter().map(table_cells).collect();
        let headers = [
            "Instance", "State", "Role", "Version", "Up", "Memory", "Address", "Health",
        ];
        out.write_table(&headers, &table).map_err(output_error)?;
        if !jobs.is_empty() {
            out.write_line("").map_err(output_error)?;
            write_job_table(&mut out, &jobs).map_err(output_error)?;
        }
        for note in leaving.into_iter().chain(unfinished).chain(security) {
            out.write_note(&note).map_err(output_error)?;
        }
    }
    setup::fail_if_unreachable(global, &failed)?;
    let unwell = CommandFailure {
        kind: FailureKind::Unverified,
        problems: Vec::new(),
    };
    if healthy { Ok(()) } else { Err(unwell) }
}

/// Returns the cells of an instance's table row.
fn table_cells(row: &InstanceRow) -> Vec<String> {
    vec![
        row.instance.clone(),
        match row.leaving {
            true => format!("{}, leaving", row.state),
            false => row.state.clone(),
        },
        row.role.clone(),
        row.version.clone(),
        row.uptime_s
            .map(|s| format_duration(s * 1000))
            .unwrap_or_default(),
        row.memory_mb
            .map(|mb| format!("{mb} MiB"))
            .unwrap_or_default(),
        row.address.clone(),
        row.health.clone(),
    ]
}

/// Probes all instances at the same time, and returns their rows. Those that are leaving come last.
async fn instance_rows(prober: &Prober, facts: &Facts) -> Vec<InstanceRow> {
    let row_of = |(member, leaving): (InstanceView, bool)| async move {
        let facts = facts.get(&member.id.host);
        let unit = facts.map(|f| f.units.get(&member.unit).cloned());
        let row = instance_row(prober, &member, unit).await;
        InstanceRow { leaving, ..row }
    };
    let all = |members: &[InstanceView], leaving| {
        members
            .iter()
            .cloned()
            .map(move |m| (m, leaving))
            .collect::<Vec<_>>()
    };
    let (staying, leaving) = (
        all(&prober.view.members, false),
        all(&prober.view.leaving, true),
    );
    join_all(staying.into_iter().chain(leaving).map(row_of)).await
}

/// Probes an instance for up to 10 seconds if its systemd unit (`known`) is active, and returns its row.
/// `known` is `None` if the host is unreachable, and `Some(None)` if the unit does not exist.
async fn instance_row(
    prober: &Prober,
    member: &InstanceView,
    known: Option<Option<UnitFact>>,
) -> InstanceRow {
    let unit = known.clone().flatten().unwrap_or_default();
    let state = match &known {
        None => "unreachable".to_owned(),
        Some(None) => "absent".to_owned(),
        Some(Some(unit)) => unit.state.clone(),
    };
    let asked = async {
        if unit.active {
            ask_instance(prober, member).await
        } else {
            StatusAnswers::unavailable(&state)
        }
    };
    let late = StatusAnswers::unavailable("no answer in time");
    let asked = tokio::time::timeout(DEADLINE, asked).await.unwrap_or(late);
    InstanceRow {
        instance: member.id.to_string(),
        state,
        role: asked.role,
        version: asked.version.unwrap_or_else(|| member.version.clone()),
        uptime_s: unit.uptime_s,
        memory_mb: unit.memory_mb,
        restarts: unit.restarts,
        address: client_address(member),
        ports: member.ports.clone(),
        healthy: asked.healthy,
        health: asked.health,
        leaving: false,
    }
}

/// Role, version and health of an instance, as its probes report them.
struct StatusAnswers {
    role: String,
    version: Option<String>,
    healthy: bool,
    health: String,
}

impl StatusAnswers {
    /// Creates the answers for an instance that can't be probed, with the reason as its health.
    fn unavailable(why: &str) -> Self {
        Self {
            role: String::new(),
            version: None,
            healthy: false,
            health: why.to_owned(),
        }
    }
}

/// Probes an instance for its role, version and health.
async fn ask_instance(prober: &Prober, member: &InstanceView) -> StatusAnswers {
    let Some(role) = prober.view.role_view(&member.id) else {
        return StatusAnswers::unavailable("unknown role");
    };
    let mut asked = StatusAnswers {
        role: String::new(),
        version: None,
        healthy: true,
        health: String::new(),
    };
    if let Some(probe) = &role.status.role {
        let answer = prober.probe_instance(probe, member).await;
        let said = answer.value().unwrap_or("-");
        let name = role.status.role_names.get(said);
        asked.role = name.map_or(said, String::as_str).to_owned();
    }
    if let Some(probe) = &role.status.version {
        asked.version = prober
            .probe_instance(probe, member)
            .await
            .value()
            .map(str::to_owned);
    }
    for probe in &role.status.health {
        match prober.probe_instance(probe, member).await {
            ProbeAnswer::Yes(value) => asked.health = describe_health(probe, value, &role.status),
            ProbeAnswer::NotYet(why) | ProbeAnswer::Broken(why) => {
                asked.healthy = false;
                asked.health = why;
                break;
            }
        }
    }
    asked
}

/// Describes a healthy instance: by a count such as `12 regions`, by the probe's answer, or as `ok`.
fn describe_health(probe: &Probe, value: Option<String>, status: &StatusProbes) -> String {
    let number = value.as_deref().and_then(|value| value.parse().ok());
    if let (Some(noun), Some(number)) = (&status.counted, number) {
        return count_noun(number, noun);
    }
    value
        .filter(|_| !reads_raw_answer(probe))
        .unwrap_or_else(|| "ok".to_owned())
}

/// Whether a probe is or contains an `Http` or `Send` probe, whose raw answer is not shown as an instance's health.
fn reads_raw_answer(probe: &Probe) -> bool {
    match probe {
        Probe::Http { .. } | Probe::Send { .. } => true,
        Probe::Others(probe) | Probe::AnyOfRole { probe, .. } => reads_raw_answer(probe),
        Probe::AnyOf(probes) => probes.iter().any(reads_raw_answer),
        Probe::Tcp(_)
        | Probe::Exec { .. }
        | Probe::Quorum
        | Probe::QuorumOfOthers
        | Probe::QuorumLeader
        | Probe::Driver(_) => false,
    }
}

/// Returns the address at which clients reach an instance, with its port if there is one.
fn client_address(member: &InstanceView) -> String {
    member.client_port().map_or_else(
        || member.address.clone(),
        |port| format!("{}:{port}", member.address),
    )
}

/// Probes all instances at once; returns their rows for a run's summary, and whether all are healthy.
pub async fn instance_summaries(prober: &Prober) -> (Vec<InstanceSummary>, bool) {
    let prober = &prober.with_shared_answers();
    let answers = join_all(
        prober
            .view
            .members
            .iter()
            .map(|member| instance_summary(prober, member)),
    )
    .await;
    let are_healthy = answers.iter().all(|(_, is_healthy)| *is_healthy);
    (
        answers.into_iter().map(|(summary, _)| summary).collect(),
        are_healthy,
    )
}

/// Probes an instance for 10 seconds at most; returns its address, version and state, and whether it is healthy.
async fn instance_summary(prober: &Prober, member: &InstanceView) -> (InstanceSummary, bool) {
    let asked = tokio::time::timeout(DEADLINE, ask_instance(prober, member)).await;
    let asked = asked.unwrap_or_else(|_| StatusAnswers::unavailable("no answer in time"));
    let state = if asked.healthy && !asked.role.is_empty() {
        asked.role
    } else {
        asked.health
    };
    let summary = InstanceSummary {
        instance: member.id.clone(),
        address: client_address(member),
        state,
        version: asked.version.unwrap_or_else(|| member.version.clone()),
    };
    (summary, asked.healthy)
}

#[cfg(test)]
mod tests {
    use super::*;
    use sdtd_catalog::Catalog;
    use sdtd_model::id::RoleName;

    /// What `status` shows of an instance that answers its last question with this value.
    fn shown(catalog: &Catalog, (service, role): (&str, &str), value: &str) -> String {
        let mut folders = catalog.iter();
        let folder = folders.find(|(name, _)| name.as_str() == service);
        let (_, folder) = folder.expect("the service");
        let role = &folder.descriptor.roles[&role.parse::<RoleName>().expect("a name")];
        let probe = role.status.health.last().expect("a question");
        describe_health(probe, Some(value.to_owned()), &role.status)
    }

    #[test]
    fn a_word_of_a_protocol_is_not_shown_as_health() {
        let catalog = Catalog::load(&[]).unwrap();
        let mut asked = 0;
        for (service, folder) in catalog.iter() {
            for (role, words) in &folder.descriptor.roles {
                let status = &words.status;
                if status.health.last().is_some_and(reads_raw_answer) && status.counted.is_none() {
                    let place = (service.as_str(), role.as_str());
                    assert_eq!(shown(&catalog, place, "true"), "ok", "{place:?}");
                    asked += 1;
                }
            }
        }
        assert!(asked > 3);
    }

    #[test]
    fn a_number_is_shown_with_what_it_counts() {
        let status = StatusProbes {
            counted: Some("region".to_owned()),
            ..StatusProbes::default()
        };
        let probe = Probe::Tcp("region".to_owned());
        let shown = |value: &str| describe_health(&probe, Some(value.to_owned()), &status);
        assert_eq!([shown("1"), shown("2")], ["1 region", "2 regions"]);
    }
}
