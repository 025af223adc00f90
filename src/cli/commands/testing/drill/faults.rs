//! `sdtd drill list`, `run` and `all`: faults under a load, and the verdict on each.

use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use serde::Serialize;

use crate::failure::{CommandFailure, FailureKind};
use crate::report::OutputResult;
use sdtd_catalog::Catalog;
use sdtd_drill::{
    DrillContext, DrillOutcome, DrillReport, DrillSpec, FaultSpec, count_lost_messages, run_drill,
};
use sdtd_driver::drill::LoadPhaseKind;
use sdtd_inventory::HostConnection;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, RunPhase, RunSummary, SCHEMA_VERSION};
use sdtd_model::text_for_people::group_digits;
use sdtd_model::text_input::{LookAlike, read_small_text};
use sdtd_plan::HostPaths;
use sdtd_run::fleet::host_state_paths;
use sdtd_run::observe::observe_all;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::inventory::{OpenedInventory, load_catalog};
use crate::cli::context::operator::ask_to_continue;
use crate::cli::context::resources::self_invocation;
use crate::cli::context::run::{CommandRun, begin_run};
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::{CommandError, CommandResult};
use crate::cli::output::print_text;
use crate::exit_code::exit_code;
use crate::report::{
    StatusMark, count_noun, format_duration, is_answered_by_program, standard_output,
};

use super::event::print_event;
use super::setup::{find_drill_service, open_for_drills};

/// The folder in which a host records an active fault. A reboot removes it, as it does the fault.
const FAULT_FOLDER: &str = "/run/sdtd-drill";

#[derive(Debug, Args)]
struct ToleranceArg {
    /// Let writes pause N times as long as the drill allows, for slow or busy machines.
    #[arg(long, value_name = "N", default_value_t = 1, env = "SDTD_DRILL_SLACK", value_parser = clap::value_parser!(u32).range(1..=100))]
    slack: u32,
}

#[derive(Debug, Args)]
pub struct DrillRunArgs {
    /// A drill of `drill list`, or a file that describes one.
    #[arg(value_name = "NAME|FILE.yaml")]
    drill: String,
    #[command(flatten)]
    inventory: InventoryArg,
    #[command(flatten)]
    slack: ToleranceArg,
}

#[derive(Debug, Args)]
pub struct DrillAllArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Run only these, in this order (may be repeated).
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    only: Vec<String>,
    #[command(flatten)]
    slack: ToleranceArg,
}

/// The JSON output of `sdtd drill list`.
#[derive(Serialize)]
struct DrillListDocument<'a> {
    v: u32,
    drills: &'a [DrillSpec],
}

/// The JSON output of `sdtd drill run` and `all`.
#[derive(Serialize)]
struct DrillResultsDocument<'a> {
    cluster: &'a str,
    good: bool,
    drills: &'a [DrillReport],
}

/// Runs `sdtd drill list`.
pub fn run_list(global: &GlobalArgs) -> Result<(), CommandFailure> {
    let drills = load_drills(&load_catalog(global)?)?;
    if global.json {
        let listed = DrillListDocument {
            v: SCHEMA_VERSION,
            drills: &drills,
        };
        return Ok(standard_output().write_json(&listed)?);
    }

    let drill_row = |drill: &DrillSpec| {
        let roles: Vec<String> = drill.target.roles.iter().map(|r| r.0.to_string()).collect();
        vec![drill.name.clone(), drill.title.clone(), roles.join(", ")]
    };
    let rows: Vec<Vec<String>> = drills.iter().map(drill_row).collect();
    Ok(standard_output().write_table(&["Drill", "What happens", "Target"], &rows)?)
}

/// Runs `sdtd drill run`.
pub(crate) async fn run_one(global: &GlobalArgs, args: &DrillRunArgs) -> CommandResult {
    let (mut name, mut inventory) = (args.drill.clone(), args.inventory.clone());
    inventory.swap_with_subject(&mut name);
    let opened = open_for_drills(global, &inventory)?;
    let drill = find_drill(&opened.catalog, &name)?;
    run_drills(global, opened, vec![drill], args.slack.slack).await
}

/// Runs `sdtd drill all`. Without `--only` it leaves out the drills that lose data on purpose.
pub(crate) async fn run_all(global: &GlobalArgs, args: &DrillAllArgs) -> CommandResult {
    let opened = open_for_drills(global, &args.inventory)?;
    let found = if args.only.is_empty() {
        without_data_loss(load_drills(&opened.catalog)?)
    } else {
        let each = args
            .only
            .iter()
            .map(|name| find_drill(&opened.catalog, name));
        each.collect::<Result<_, _>>()?
    };
    run_drills(global, opened, found, args.slack.slack).await
}

fn invalid_drill_error(problem: Problem) -> CommandFailure {
    CommandFailure::new(FailureKind::Usage, problem)
}

fn load_drills(catalog: &Catalog) -> Result<Vec<DrillSpec>, CommandFailure> {
    DrillSpec::load_all(catalog).map_err(invalid_drill_error)
}

fn without_data_loss(mut drills: Vec<DrillSpec>) -> Vec<DrillSpec> {
    drills.retain(|drill| drill.fault != FaultSpec::Lose);
    drills
}

/// Loads and checks a drill: from a file if `name_or_path` ends in `.yaml` or `.yml`, else from
/// the catalog.
fn find_drill(catalog: &Catalog, name_or_path: &str) -> Result<DrillSpec, CommandFailure> {
    let path = Path::new(name_or_path);
    let is_file = path.extension().is_some_and(|e| e == "yaml" || e == "yml");
    let read = if is_file {
        let text = read_small_text(path).map_err(|e| {
            invalid_drill_error(Problem::new(
                ErrorCode::LocalFileFailed,
                format!("{name_or_path}: {e}"),
            ))
        })?;
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        DrillSpec::parse(&name, name_or_path, &text)
            .map_err(|problem| name_look_alike(problem, &text))
    } else {
        let file = catalog.drills().get(name_or_path).ok_or_else(|| {
            let names: Vec<&str> = catalog.drills().keys().map(String::as_str).collect();
            let help = format!(
                "the drills are {}; or name a file that ends in .yaml",
                names.join(", ")
            );
            invalid_drill_error(
                Problem::new(
                    ErrorCode::InvalidDrill,
                    format!("there is no drill `{name_or_path}`"),
                )
                .with_help(help),
            )
        })?;
        DrillSpec::parse(name_or_path, &file.origin, &file.text)
    };

    let drill = read.map_err(invalid_drill_error)?;
    drill
        .check_against_catalog(catalog)
        .map_err(invalid_drill_error)?;
    check_drill_name(&drill)
        .map(|()| drill)
        .map_err(invalid_drill_error)
}

/// The parser's error does not show a no-break space or a typographic quote that has caused it.
fn name_look_alike(problem: Problem, text: &str) -> Problem {
    let lines = text
        .lines()
        .map(|line| line.split('#').next().unwrap_or_default());
    match lines
        .zip(1..)
        .find_map(|(line, number)| Some((LookAlike::find_in(line)?, number)))
    {
        Some((odd, number)) => {
            problem.with_help(format!("line {number} has {odd}: {}", odd.advice()))
        }
        None => problem,
    }
}

/// A drill's name becomes part of a topic name, so its length and characters are restricted.
fn check_drill_name(drill: &DrillSpec) -> Result<(), Problem> {
    let is_letter = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if drill.name.len() <= 60 && drill.name.chars().all(is_letter) {
        return Ok(());
    }
    let cause = format!("`{}` can't be the name of a drill", drill.name);
    Err(Problem::new(ErrorCode::InvalidDrill, cause)
        .with_help("rename its file: use up to 60 letters, digits and `-`"))
}

/// Runs drills in turn, until one leaves the cluster unhealthy. Fails if one failed or none ran.
/// `slack` multiplies the time for which writes may pause.
async fn run_drills(
    global: &GlobalArgs,
    opened: OpenedInventory,
    drills: Vec<DrillSpec>,
    slack: u32,
) -> CommandResult {
    let cluster = opened.loaded.cluster.name.to_string();
    let run = begin_run(global, opened, "drill", UnreachablePolicy::Fatal).await?;
    let context = match confirm_drills(global, &run, &drills).await {
        Ok(()) => drill_context(global, &run)
            .await
            .map_err(CommandError::from),
        Err(failure) => Err(failure),
    };
    let context = match context {
        Ok(context) => DrillContext { slack, ..context },
        Err(failure) => {
            return Err(run.fail(failure, "no drill was started").await);
        }
    };

    let mut reports = Vec::new();
    for drill in &drills {
        run.events.emit_phase(RunPhase::Titled(format!(
            "drill {}: {}",
            drill.name, drill.title
        )));
        let report = run_drill(&context, drill).await;
        keep_for_reports(&run, drill, &report);
        reports.push(report);
        // The next drill must not run on a cluster that has not become healthy again.
        let broken = reports
            .last()
            .is_some_and(|r| r.ended == DrillOutcome::Bad && r.recovery_ms.is_none());
        if context.stop.is_cancelled() || broken {
            break;
        }
    }

    let kind = if context.stop.is_cancelled() {
        Some(FailureKind::Interrupted)
    } else {
        failure_kind(&reports)
    };
    drop(context);

    let headline = headline(&reports, drills.len());
    let exit = kind.map_or(0, exit_code);
    run.finish_with_summary(RunSummary {
        exit,
        headline,
        ..RunSummary::default()
    })
    .await;

    if global.json {
        let document = DrillResultsDocument {
            cluster: &cluster,
            good: kind.is_none(),
            drills: &reports,
        };
        print_event("drills", &document)?;
    } else {
        print_reports(&reports)?;
    }
    kind.map_or(Ok(()), |kind| Err(CommandError::Reported(kind)))
}

/// Saves a drill's result for `sdtd report`, unless the drill was skipped or interrupted.
fn keep_for_reports(run: &CommandRun, drill: &DrillSpec, report: &DrillReport) {
    if report.ended == DrillOutcome::NotHere || run.session.stop.is_cancelled() {
        return;
    }
    if let Err(error) = report.to_past_drill(drill).append_to(&run.state_folder()) {
        let cause = format!("the drill can't be kept for `sdtd report`: {error}");
        run.events
            .emit_warning(Problem::new(ErrorCode::LocalFileFailed, cause));
    }
}

/// Asks only if a program such as the dashboard started the run. On the command line, naming a
/// drill is the confirmation.
async fn confirm_drills(
    global: &GlobalArgs,
    run: &CommandRun,
    drills: &[DrillSpec],
) -> CommandResult {
    if !is_answered_by_program() {
        return Ok(());
    }
    run.events.flush().await;
    for drill in drills {
        let roles: Vec<_> = drill
            .target
            .roles
            .iter()
            .map(|role| role.0.to_string())
            .collect();
        print_text(&format!(
            "  1. Write numbered messages to a new topic, and record each acknowledgement.\n  \
         2. {} (one member of {}).\n  \
         3. Wait until the cluster is healthy, and look for every acknowledged message.",
            drill.title,
            roles.join(" or ")
        ))?;
    }
    ask_to_continue(global, run).await
}

/// Returns `Unverified` if a drill failed, `Usage` if none was applicable, and `None` for success.
fn failure_kind(reports: &[DrillReport]) -> Option<FailureKind> {
    let bad = reports.iter().any(|r| r.ended == DrillOutcome::Bad);
    let any_made = reports.iter().any(|r| r.ended != DrillOutcome::NotHere);
    match (bad, any_made) {
        (true, _) => Some(FailureKind::Unverified),
        // No drill was applicable, so the run must not count as a success.
        (_, false) => Some(FailureKind::Usage),
        _ => None,
    }
}

/// Sums up `all` requested drills, as in `3 drills: 1 passed, 1 failed, 1 not started`.
fn headline(reports: &[DrillReport], all: usize) -> String {
    let count_outcome = |ended: DrillOutcome| reports.iter().filter(|r| r.ended == ended).count();
    let passed = count_outcome(DrillOutcome::Good);
    let bad = count_outcome(DrillOutcome::Bad);
    let not_here = count_outcome(DrillOutcome::NotHere);

    let mut text = format!(
        "{}: {passed} passed, {bad} failed",
        count_noun(all, "drill")
    );
    if not_here > 0 {
        text = format!("{text}, {not_here} not applicable");
    }
    let rest = all - reports.len();
    if rest > 0 {
        text = format!("{text}, {rest} not started");
    }

    if let [report] = reports
        && let (Some(verdict), Some(pause_ms)) = (&report.verdict, report.pause_ms)
    {
        text = format!(
            "{text}; acknowledged {}, lost {}, writes paused {:.1} s, in the drill's own topic",
            group_digits(verdict.acked, ","),
            count_lost_messages(verdict).map_or("unknown".to_owned(), |lost| lost.to_string()),
            (pause_ms / 100) as f64 / 10.0
        );
    }
    text
}

/// Reads the hosts' state, and creates the local folder for records.
async fn drill_context(
    global: &GlobalArgs,
    run: &CommandRun,
) -> Result<DrillContext, CommandFailure> {
    let observed = observe_all(&run.session).await?;
    let handle = find_drill_service(run, &observed)?;
    let cluster = &observed.cluster;

    let folder = run
        .dirs
        .cluster_state_folder(cluster.name.as_str())
        .join("drills");
    std::fs::create_dir_all(&folder)
        .with_context(|| format!("can't create {}", folder.display()))?;

    let fault_folders = cluster.hosts.iter().map(|(name, host)| {
        let paths = HostPaths::new(cluster, host);
        (name.clone(), paths.on_host(FAULT_FOLDER))
    });
    let ssh_ports = cluster
        .hosts
        .iter()
        .filter_map(|(name, host)| match &host.connection {
            HostConnection::Ssh { port, .. } => Some((name.clone(), (*port)?)),
            HostConnection::Local { .. } => None,
        });
    let (fault_folders, ssh_ports) = (fault_folders.collect(), ssh_ports.collect());

    Ok(DrillContext {
        prober: handle.prober,
        service: handle.service,
        action: handle.action,
        driver: handle.driver,
        state_paths: host_state_paths(cluster),
        fault_folders,
        ssh_ports,
        self_invocation: self_invocation(global, &run.path)?,
        folder,
        run_id: run.id.clone(),
        lock_wait: Duration::from_secs(global.lock_wait.max(10)),
        slack: 1,
        stop: run.session.stop.clone(),
        events: run.events.clone(),
    })
}

fn print_reports(reports: &[DrillReport]) -> OutputResult {
    let mut out = standard_output();
    let headers = [
        "Drill",
        "Target",
        "Acknowledged",
        "Fault",
        "Writes paused",
        "Reads paused",
        "Healthy after",
        "Verdict",
    ];
    let rows: Vec<Vec<String>> = reports.iter().map(report_row).collect();
    out.write_table(&headers, &rows)?;

    // All drills of a run have the same client.
    if let Some(verdict) = reports.iter().find_map(|report| report.verdict.as_ref()) {
        let client = &verdict.client;
        out.write_line(&format!("  messages were written and read with {client}"))?;
    }

    for report in reports {
        let mut moments = Vec::new();
        for (milestone, after_ms) in &report.timeline.0 {
            moments.push(format!(
                "{:.1} s {}",
                *after_ms as f64 / 1e3,
                milestone.display_name()
            ));
        }
        if !moments.is_empty() {
            out.write_wrapped(&format!("  {}: {}", report.name, moments.join(", ")))?;
        }
        for wrong in &report.wrong {
            out.write_line(&format!(
                "{} {}: {wrong}",
                StatusMark::Failed.colored(),
                report.name
            ))?;
        }
        if report.ended == DrillOutcome::Bad && report.record.exists() {
            let (topic, record) = (&report.topic, report.record.display());
            out.write_line(&format!(
                "  {}: topic {topic} and {record} are kept for analysis",
                report.name
            ))?;
        }
    }
    Ok(())
}

fn report_row(report: &DrillReport) -> Vec<String> {
    let placeholder = || "-".to_owned();
    let phases = report.verdict.iter().flat_map(|v| &v.phases);
    let healed = phases
        .filter(|p| p.kind == LoadPhaseKind::Whole)
        .map(|p| p.reader_pause_ms);
    let format_pause = |ms: Option<u64>| ms.map_or_else(placeholder, format_duration);
    vec![
        report.name.clone(),
        report.target.clone().unwrap_or_else(placeholder),
        report
            .verdict
            .as_ref()
            .map_or_else(placeholder, |v| v.acked.to_string()),
        format_pause(
            report
                .window
                .map(|window| window.to.saturating_sub(window.from)),
        ),
        match report.allowed_ms {
            Some(most) => format!(
                "{} (limit {})",
                format_pause(report.pause_ms),
                format_duration(most)
            ),
            None => format_pause(report.pause_ms),
        },
        format_pause(healed.max()),
        format_pause(report.recovery_ms),
        match report.ended {
            DrillOutcome::Good => format!("{} passed", StatusMark::Done.colored()),
            DrillOutcome::Bad => format!("{} failed", StatusMark::Failed.colored()),
            DrillOutcome::NotHere => "not applicable".to_owned(),
        },
    ]
}
