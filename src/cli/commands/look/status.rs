//! `sdtd status`: probes every instance over its own protocol, within a fixed deadline.

use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use serde::Serialize;

use sdtd_facts::{Facts, UnitFact};
use sdtd_host::HostError;
use sdtd_model::error::FailureKind;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_model::text_for_people::describe_version;
use sdtd_plan::records::removed_services::removed_service_notes;
use sdtd_plan::records::unfinished_restores::find_unfinished_restores;
use sdtd_plan::transitions::version_advice::{NewerVersion, newer_versions, support_warnings};
use sdtd_plan::transitions::{migrations, versions};
use sdtd_plan_model::InstanceView;
use sdtd_run::observe::jobs::observe_jobs;
use sdtd_run::observe::observe_reachable;
use sdtd_run::observe::security::security_notes;
use sdtd_run::verify::{InstanceStatus, Prober, client_address};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::run::{CommandRun, begin_unlogged_run};
use crate::cli::context::unreachable::{fail_if_unreachable, split_host_errors};
use crate::cli::error::{CommandError, CommandResult};
use crate::cli::output::output_error;
use crate::report::job_table::{JobRow, job_rows, write_job_table};
use crate::report::{format_duration, standard_output};

#[derive(Debug, Args)]
pub struct StatusArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Show it again every two seconds, until interrupted.
    #[arg(long, conflicts_with = "json")]
    watch: bool,
}

/// How long `--watch` waits before it shows the status again.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// An instance, as a row of the table or in JSON.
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

/// The JSON output of `sdtd status`: overall health, instances, jobs, unreachable hosts, and notes.
#[derive(Serialize)]
struct StatusDocument<'a> {
    v: u32,
    cluster: String,
    healthy: bool,
    instances: &'a [InstanceRow],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    jobs: Vec<JobRow>,
    unreachable: Vec<String>,
    /// The problems of hosts that answer, but refuse the login or sudo.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    refused: Vec<Problem>,
    /// Notes on hosts that the inventory no longer lists.
    leaving: Vec<String>,
    /// Services with an upgrade or migration that is not finalized.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unfinished: Vec<String>,
    /// Notes on services that the inventory no longer lists, and on their kept data.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    removed: Vec<String>,
    /// Notes on security: waiting steps, certificates, logins, and plaintext or refused clients.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    security: Vec<Problem>,
    /// Warnings of versions that are untested or at their end of life.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    versions: Vec<Problem>,
    /// Newer versions that this sdtd has, with the commands that lead there.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    newer: Vec<NewerVersion>,
}

/// Runs `sdtd status`.
///
/// # Errors
/// `Unreachable` if a host is, else `Unverified` if an instance or a job is unhealthy, or a restore
/// is unfinished.
pub(crate) async fn run_status_command(global: &GlobalArgs, args: &StatusArgs) -> CommandResult {
    let run = begin_unlogged_run(global, &args.inventory, "status").await?;
    let result = loop {
        let result = print_status(global, args, &run).await;
        if !args.watch || run.session.stop.is_requested() {
            break result;
        }
        tokio::time::sleep(WATCH_INTERVAL).await;
    };
    run.close().await;
    result
}

/// Probes all instances and jobs once.
async fn print_status(global: &GlobalArgs, args: &StatusArgs, run: &CommandRun) -> CommandResult {
    let observed = observe_reachable(&run.session).await;
    let failed = &observed.missing;
    let prober = run
        .session
        .create_prober(run.session.cluster_view(&observed))
        .with_shared_answers();
    let (security, rows, engines) = tokio::join!(
        security_notes(&run.session, &observed, &prober),
        instance_rows(&prober, &observed.facts, failed),
        observe_jobs(&run.session, &observed)
    );
    let mut jobs = job_rows(&observed.cluster, &engines);
    jobs.retain(|job| !job.removed);

    let leaving = observed.removed_host_notes(&run.session.planned_placement(&observed));
    let input = run.session.plan_input(&observed);
    let mut unfinished = versions::recorded_finalization_notes(input);
    unfinished.extend(migrations::recorded_migration_notes(input));
    let restores = find_unfinished_restores(input);
    unfinished.extend(
        restores
            .iter()
            .map(|(store, restore)| restore.to_note(store)),
    );
    let removed = removed_service_notes(input);

    let healthy = restores.is_empty()
        && rows.iter().all(|row| row.healthy || row.leaving)
        && jobs.iter().all(|job| job.healthy);

    let mut out = standard_output();
    if global.json {
        let (unreachable, refused) = split_host_errors(failed);
        let document = StatusDocument {
            v: sdtd_model::event::SCHEMA,
            cluster: observed.cluster.name.to_string(),
            healthy: healthy && failed.is_empty(),
            instances: &rows,
            jobs,
            security,
            versions: support_warnings(input),
            newer: newer_versions(input),
            unreachable,
            refused,
            leaving: leaving.into_iter().map(|note| note.cause).collect(),
            removed: removed.into_iter().map(|note| note.cause).collect(),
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

        let notes = [
            leaving,
            removed,
            unfinished,
            security,
            support_warnings(input),
        ];
        for note in notes.iter().flatten() {
            out.write_note(note).map_err(output_error)?;
        }
        let newer: Vec<String> = newer_versions(input)
            .iter()
            .map(ToString::to_string)
            .collect();
        out.write_lines(&newer).map_err(output_error)?;
    }

    fail_if_unreachable(global, failed)?;
    let unwell = CommandError::Reported(FailureKind::Unverified);
    if healthy { Ok(()) } else { Err(unwell) }
}

fn table_cells(row: &InstanceRow) -> Vec<String> {
    vec![
        row.instance.clone(),
        match row.leaving {
            true => format!("{}, leaving", row.state),
            false => row.state.clone(),
        },
        row.role.clone(),
        describe_version(&row.version).to_owned(),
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
async fn instance_rows(
    prober: &Prober,
    facts: &Facts,
    failed: &[(HostName, HostError)],
) -> Vec<InstanceRow> {
    let staying = prober.view.members.iter().map(|member| (member, false));
    let leaving = prober.view.leaving.iter().map(|member| (member, true));

    let mut rows = Vec::new();
    for (member, leaving) in staying.chain(leaving) {
        let error = failed.iter().find(|(host, _)| *host == member.id.host);
        let unit = facts
            .get(&member.id.host)
            .map(|facts| facts.units.get(&member.unit).cloned())
            .ok_or(error.map_or("unreachable", |(_, error)| error.state_name()));
        rows.push(async move {
            let row = instance_row(prober, member, unit).await;

            InstanceRow { leaving, ..row }
        });
    }
    join_all(rows).await
}

/// Probes an instance if its unit is active. `known` is the host's state if that can't be asked,
/// and `Ok(None)` if the unit does not exist.
async fn instance_row(
    prober: &Prober,
    member: &InstanceView,
    known: Result<Option<UnitFact>, &str>,
) -> InstanceRow {
    let unit = known.clone().ok().flatten().unwrap_or_default();
    let state = match &known {
        Err(host_state) => (*host_state).to_owned(),
        Ok(None) => "absent".to_owned(),
        Ok(Some(unit)) => unit.state.clone(),
    };
    let asked = match unit.active {
        true => prober.probe_status(member).await,
        false => InstanceStatus::unavailable(&state),
    };
    InstanceRow {
        instance: member.id.to_string(),
        state,
        role: asked.role,
        version: asked.version.unwrap_or_else(|| member.version.clone()),
        uptime_s: unit.uptime_s,
        memory_mb: unit.memory_mb,
        restarts: unit.restarts,
        address: client_address(&prober.view, member),
        ports: member.ports.clone(),
        healthy: asked.is_healthy,
        health: asked.health,
        leaving: false,
    }
}
