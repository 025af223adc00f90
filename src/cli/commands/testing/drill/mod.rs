//! `sdtd drill`: runs a load that records every acknowledgement, causes faults, and checks that no
//! message is lost.

mod event;
mod faults;
mod setup;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use crate::failure::{CommandFailure, FailureKind};
use crate::report::{OutputError, OutputResult};
use sdtd_driver::drill::{
    LoadCheck, LoadPhase, LoadSpec, LoadStarted, LoadSummary, LoadVerdict, PreparedLoad, ReadPass,
    TimeWindow,
};
use sdtd_model::StopSignal;
use sdtd_model::event::Problem;
use sdtd_model::units::{self, SizeBase};
use sdtd_run::Observed;
use sdtd_run::admission::admit_operator;
use sdtd_run::observe::observe_all;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::run::{CommandRun, RootNeed, begin_run, begin_run_with};
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::{CommandError, CommandResult};
use crate::report::{StatusMark, count_noun, format_duration, standard_output};

use self::event::print_event;
use self::faults::{DrillAllArgs, DrillRunArgs, run_all, run_list, run_one};
use self::setup::{find_drill_service, open_for_drills};

/// The time after which an unacknowledged message counts as unknown: it may be stored or not.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Args)]
pub struct DrillArgs {
    #[command(subcommand)]
    what: DrillCommand,
}

/// The subcommands of `sdtd drill`: `load`, `check`, `list`, `run` and `all`.
#[derive(Debug, Subcommand)]
enum DrillCommand {
    /// Write and read messages at a fixed rate, and record each acknowledgement.
    ///
    /// It runs until Ctrl-C, SIGTERM, or the end of a piped input.
    Load(LoadArgs),
    /// Check after a load that no message is lost, and the cluster is healthy.
    Check(LoadCheckArgs),
    /// List all drills.
    List,
    /// Cause one fault under load, and check that no message is lost.
    Run(DrillRunArgs),
    /// Run all drills one after another, each on a healthy cluster.
    All(DrillAllArgs),
}

#[derive(Debug, Args)]
struct LoadArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// The topic; created if it does not exist, with settings that allow no loss.
    #[arg(long)]
    topic: String,
    /// Messages per second.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rate: u32,
    /// The file in which every acknowledgement is recorded; it must not exist yet.
    #[arg(long, value_name = "FILE")]
    record: PathBuf,
    /// Stop after N seconds.
    #[arg(long, value_name = "N", value_parser = units::parse_seconds)]
    seconds: Option<u64>,
    /// Partitions of a new topic.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(i32).range(1..))]
    partitions: i32,
    /// Replicas of a new topic; by default one per broker, at most 3.
    #[arg(long, value_parser = clap::value_parser!(i16).range(1..))]
    replication: Option<i16>,
    /// Size of a message in bytes.
    #[arg(long, default_value_t = 200, value_parser = parse_message_size)]
    size: u32,
    /// Create a topic that can lose acknowledged messages, to test that `drill check` notices: one replica in sync is
    /// enough, and unclean elections are allowed.
    #[arg(long)]
    may_lose: bool,
}

#[derive(Debug, Args)]
struct LoadCheckArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// The record of a finished load.
    #[arg(long, value_name = "FILE")]
    record: PathBuf,
    /// When the fault began: milliseconds since 1970 (`date +%s%3N`).
    #[arg(long, value_name = "MS", requires = "to")]
    from: Option<u64>,
    /// When it ended.
    #[arg(long, value_name = "MS", requires = "from")]
    to: Option<u64>,
    /// Messages that each partition must have acknowledged before, during and after the fault.
    #[arg(long, default_value_t = 10, value_name = "N")]
    min_acked: u64,
    /// The fault stops writes, so no message needs to be acknowledged while it lasts.
    #[arg(long)]
    stalls: bool,
    /// Seconds that the cluster may take to become healthy.
    #[arg(long, default_value_t = 120, value_name = "SECONDS", value_parser = units::parse_seconds)]
    within: u64,
}

fn parse_message_size(text: &str) -> Result<u32, &'static str> {
    match units::parse_size(text, SizeBase::Decimal).map(u32::try_from) {
        Ok(Ok(size @ ..=500_000)) => Ok(size),
        _ => Err("write a size of at most 500K"),
    }
}

/// Runs `sdtd drill`.
///
/// # Errors
/// `Unverified` for a bad verdict, and `Refused` on a cluster that does not allow drills.
pub(crate) async fn run_drill_command(global: &GlobalArgs, args: &DrillArgs) -> CommandResult {
    match &args.what {
        DrillCommand::Load(args) => run_load(global, args).await,
        DrillCommand::Check(args) => run_check(global, args).await,
        DrillCommand::List => Ok(run_list(global)?),
        DrillCommand::Run(args) => run_one(global, args).await,
        DrillCommand::All(args) => run_all(global, args).await,
    }
}

fn drill_failure(problem: Problem) -> CommandFailure {
    CommandFailure::new(FailureKind::Failed, problem)
}

async fn run_load(global: &GlobalArgs, args: &LoadArgs) -> CommandResult {
    let stop = StopSignal::default();
    let opened = open_for_drills(global, &args.inventory)?;
    let run = begin_run_with(
        &global.without_screen(),
        opened,
        "drill load",
        UnreachablePolicy::Fatal,
        RootNeed::IfFree,
    )
    .await?;

    let ready = prepare_load(&run, args).await;
    // The load needs only the service. Close the SSH connections, so that a fault can't affect it
    // through them.
    run.close().await;

    let loader = ready?;
    let begun = loader.started_event();
    stop_on_signal(&stop).map_err(OutputError::from)?;
    print_start(global, args, &begun)?;
    let summary = loader.run(stop).await.map_err(drill_failure)?;
    print_end(global, &summary)?;
    Ok(())
}

/// A drill's load connects as clients do, so the firewall must admit this machine.
async fn observe_and_admit(run: &CommandRun) -> Result<Observed, CommandFailure> {
    let observed = observe_all(&run.session).await?;
    for warning in admit_operator(&run.session, &observed).await {
        run.events.emit_warning(warning);
    }
    Ok(observed)
}

/// Creates the topic if it is missing, and checks its settings. The load does not start yet.
async fn prepare_load(
    run: &CommandRun,
    args: &LoadArgs,
) -> Result<Box<dyn PreparedLoad>, CommandFailure> {
    let observed = observe_and_admit(run).await?;
    let service = find_drill_service(run, &observed)?;
    let load = LoadSpec {
        topic: args.topic.clone(),
        partitions: args.partitions,
        replication: args.replication,
        rate: args.rate,
        size: usize::try_from(args.size).unwrap_or_default(),
        record: args.record.clone(),
        seconds: args.seconds,
        timeout: MESSAGE_TIMEOUT,
        may_lose: args.may_lose,
    };

    let load_test = service.driver.require_load_test().map_err(drill_failure)?;
    let ready = load_test
        .prepare_load(service.driver_request(), &load)
        .await;
    ready.map_err(drill_failure)
}

fn print_start(
    global: &GlobalArgs,
    args: &LoadArgs,
    begun: &LoadStarted,
) -> Result<(), CommandFailure> {
    if global.json {
        return print_event("load-begun", begun);
    }
    let (topic, rate) = (&begun.topic, begun.rate);
    let partitions = usize::try_from(begun.partitions).unwrap_or_default();
    let line = format!(
        "writing {rate} messages per second to {} of {topic} with {}, recorded in {}; stop with Ctrl-C",
        count_noun(partitions, "partition"),
        begun.client,
        args.record.display()
    );
    Ok(standard_output().write_line(&line)?)
}

fn print_end(global: &GlobalArgs, summary: &LoadSummary) -> Result<(), CommandFailure> {
    if global.json {
        return print_event("load-ended", summary);
    }
    let line = format!(
        "{} acknowledged, {} unknown, {} read, in {}",
        summary.acked,
        summary.unsure,
        summary.read,
        format_duration(summary.took_ms)
    );
    Ok(standard_output().write_line(&line)?)
}

/// From now on, Ctrl-C, SIGTERM and the end of a piped standard input stop the load.
fn stop_on_signal(stop: &StopSignal) -> std::io::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    for kind in [SignalKind::interrupt(), SignalKind::terminate()] {
        let (mut signal_stream, stop) = (signal(kind)?, stop.clone());
        tokio::spawn(async move {
            signal_stream.recv().await;
            stop.cancel();
        });
    }

    // Only a pipe or socket has a writer that can close it; /dev/null is at EOF immediately.
    use std::os::unix::fs::FileTypeExt as _;
    let input = std::fs::metadata("/dev/stdin");
    if input.is_ok_and(|m| m.file_type().is_fifo() || m.file_type().is_socket()) {
        let stop = stop.clone();
        // The thread is detached, since the read may block forever.
        std::thread::spawn(move || {
            let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
            stop.cancel();
        });
    }
    Ok(())
}

async fn run_check(global: &GlobalArgs, args: &LoadCheckArgs) -> CommandResult {
    let opened = open_for_drills(global, &args.inventory)?;
    let run = begin_run(
        &global.without_screen(),
        opened,
        "drill check",
        UnreachablePolicy::Fatal,
    )
    .await?;
    let verdict = judge_load(args, &run).await;
    run.close().await;

    let verdict = verdict?;
    if global.json {
        standard_output().write_json(&verdict)?;
    } else {
        print_verdict(&verdict)?;
    }
    let bad = CommandError::Reported(FailureKind::Unverified);
    if verdict.good { Ok(()) } else { Err(bad) }
}

/// Checks a finished load for lost messages. The check moves partition leaders, so it takes the
/// cluster lock. A failed verdict is returned as `Ok` too.
async fn judge_load(args: &LoadCheckArgs, run: &CommandRun) -> Result<LoadVerdict, CommandFailure> {
    let observed = observe_and_admit(run).await?;
    let service = find_drill_service(run, &observed)?;
    let window = args.from.zip(args.to);
    let check = LoadCheck {
        record: args.record.clone(),
        window: window.map(|(from, to)| TimeWindow { from, to }),
        least: args.min_acked,
        stalls: args.stalls,
        within: Duration::from_secs(args.within),
    };

    let load_test = service.driver.require_load_test().map_err(drill_failure)?;
    let verdict = run
        .with_lock(&observed, async |_| {
            load_test.judge_load(service.driver_request(), &check).await
        })
        .await?;
    verdict.map_err(drill_failure)
}

fn print_verdict(verdict: &LoadVerdict) -> OutputResult {
    let mut out = standard_output();
    let phases: Vec<Vec<String>> = verdict.phases.iter().map(phase_row).collect();
    let headers = [
        "Phase",
        "Took",
        "Acknowledged",
        "Fewest per partition",
        "Longest pause",
        "Read",
        "Read pause",
    ];
    out.write_table(&headers, &phases)?;

    let rounds: Vec<Vec<String>> = (1..)
        .zip(&verdict.rounds)
        .map(|(number, round)| format_read_pass_row(number, round))
        .collect();
    let headers = [
        "Reading",
        "Leaders",
        "Messages",
        "Lost",
        "Changed",
        "Duplicate",
        "Resent",
        "Foreign",
    ];
    out.write_table(&headers, &rounds)?;

    out.write_line(&format!("the topic was read with {}", verdict.client))?;
    let unsure = &verdict.unsure;
    out.write_line(&format!(
        "unknown: {} are stored, {} are not; not recorded: {}; consumer: {} read, {} resets",
        unsure.present,
        unsure.absent,
        unsure.unrecorded,
        verdict.reader.seen,
        verdict.reader.resets
    ))?;
    for (cause, times) in &unsure.causes {
        out.write_line(&format!("  unknown {times} times: {cause}"))?;
    }

    for wrong in &verdict.wrong {
        out.write_line(&format!("{} {wrong}", StatusMark::Failed.colored()))?;
    }
    if verdict.good {
        let (acked, readings) = (verdict.acked, verdict.rounds.len());
        let healed = format_duration(verdict.healed_ms.unwrap_or_default());
        out.write_line(&format!(
            "{} all {acked} acknowledged messages are stored, checked in {}; the cluster was healthy after {healed}",
            StatusMark::Done.colored(),
            count_noun(readings, "reading")
        ))?;
    }
    Ok(())
}

fn phase_row(phase: &LoadPhase) -> Vec<String> {
    vec![
        phase.kind.name().to_owned(),
        format_duration(phase.took_ms),
        phase.acked.to_string(),
        phase.min_acked.to_string(),
        format_duration(phase.producer_pause_ms),
        phase.read.to_string(),
        format_duration(phase.reader_pause_ms),
    ]
}

fn format_read_pass_row(number: u64, round: &ReadPass) -> Vec<String> {
    let leaders: Vec<String> = round
        .leaders
        .iter()
        .map(|(index, id)| format!("{index}:{id}"))
        .collect();
    vec![
        number.to_string(),
        leaders.join(" "),
        round.read.to_string(),
        round.lost.len().to_string(),
        round.other.len().to_string(),
        round.duplicates.len().to_string(),
        round.resent.len().to_string(),
        round.foreign.to_string(),
    ]
}
