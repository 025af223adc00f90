//! `sdtd bench`: measures throughput and latency under load, and identifies the bottleneck.

use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_driver::messaging::BatchCompression;
use sdtd_model::event::SCHEMA_VERSION;
use sdtd_run::Observed;
use sdtd_traffic::{
    BenchEvent, BenchResult, BenchRun, LoadForecast, LoadPlacement, PayloadKind, SampleKind,
    Workload, parse_bytes, parse_duration, run_load_worker,
};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::host_selection::parse_hosts;
use crate::cli::context::inventory::open_inventory_to_look;
use crate::cli::context::live_cluster::{MessageService, with_reachable_hosts};
use crate::cli::context::operator::ask_to_continue;
use crate::cli::context::resources::create_drivers;
use crate::cli::context::run::CommandRun;
use crate::cli::error::{CommandError, CommandResult, usage_error};
use crate::cli::output::print_text;
use crate::report::{StatusLine, bench_text, standard_output};

/// The file in a cluster's state folder that keeps the benchmark results.
pub const RESULTS_FILE: &str = "bench.jsonl";
/// The largest message in bytes; brokers with a small heap refuse requests of 16 MiB.
const MAX_MESSAGE_BYTES: u64 = 10_000_000;
/// The minimum duration of a measurement; hosts can't be sampled in a shorter one.
const MIN_DURATION: Duration = Duration::from_secs(3);

#[derive(Debug, Args)]
pub struct BenchArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Bytes per second, such as 100M; by default the highest sustainable rate is searched for.
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes)]
    rate: Option<u64>,
    /// How long a rate is measured. A search measures two to four rates.
    #[arg(long = "for", value_name = "DURATION", default_value = "30s", value_parser = parse_duration)]
    duration: Duration,
    /// The size of a message of random bytes.
    #[arg(long, value_name = "BYTES", default_value = "1K", value_parser = parse_bytes)]
    size: u64,
    /// Send invented JSON messages instead of random bytes.
    #[arg(long, conflicts_with = "size")]
    sample: Option<SampleKind>,
    /// Replicas of each partition; by default one per broker, at most 3.
    #[arg(long, value_name = "N")]
    replication: Option<usize>,
    /// Compress batches with LZ4.
    #[arg(long)]
    compress: bool,
    /// Only write; do not read the messages back.
    #[arg(long)]
    write_only: bool,
    /// Generate the load on this host (may be repeated); by default on up to three that can run this program.
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    load_on: Vec<String>,
    /// Generate the load on this machine, which must reach the brokers directly.
    #[arg(long, conflicts_with = "load_on")]
    load_here: bool,
    /// List the earlier results of this cluster, and run nothing.
    #[arg(long)]
    history: bool,
}

impl BenchArgs {
    fn build_workload(&self, broker_count: usize) -> Result<Workload, CommandFailure> {
        let replicas = self.replication.unwrap_or(broker_count.min(3));
        if !(1..=broker_count).contains(&replicas) {
            return Err(usage_error(
                format!("`--replication` must be from 1 to {broker_count}, the number of brokers"),
                "",
            ));
        }
        if self.size > MAX_MESSAGE_BYTES {
            return Err(usage_error("`--size` can be 10M at most", ""));
        }
        if self.duration < MIN_DURATION {
            return Err(usage_error("`--for` must be at least 3s", ""));
        }
        if self.rate.is_some_and(|rate| rate < self.size * 3) {
            return Err(usage_error(
                "`--rate` is less than three messages per second",
                "it counts bytes, not messages: write 1M for 1 MB/s",
            ));
        }

        Ok(Workload {
            bytes_per_s: self.rate,
            payload: self
                .sample
                .map_or(PayloadKind::RandomBytes(self.size), PayloadKind::Sample),
            replicas,
            compression: if self.compress {
                BatchCompression::Lz4
            } else {
                BatchCompression::None
            },
            is_read_back: !self.write_only,
        })
    }
}

/// Runs `sdtd bench`.
///
/// # Errors
/// When a broker is down, a disk could fill up, or the load fails. A rate that is not reached is no
/// error.
pub(crate) async fn run_bench_command(global: &GlobalArgs, args: &BenchArgs) -> CommandResult {
    if !args.history {
        return with_reachable_hosts(global, &args.inventory, "bench", async |run, observed| {
            let result = confirm_and_measure(global, args, run, observed).await?;
            Ok(print_and_keep_result(
                global,
                &result,
                &run.state_folder().join(RESULTS_FILE),
            )?)
        })
        .await;
    }

    let opened = open_inventory_to_look(global, &args.inventory)?;
    let results = BenchResult::read_all(
        &opened
            .dirs
            .cluster_state_folder(opened.loaded.cluster.name.as_str())
            .join(RESULTS_FILE),
    );
    if global.json {
        return Ok(standard_output()
            .write_json(&serde_json::json!({ "v": SCHEMA_VERSION, "results": results }))?);
    }
    print_text(&bench_text::format_history(&results))?;
    Ok(())
}

async fn confirm_and_measure(
    global: &GlobalArgs,
    args: &BenchArgs,
    run: &CommandRun,
    observed: &Observed,
) -> Result<BenchResult, CommandError> {
    let service = MessageService::find(run, observed)?;
    let workload = args.build_workload(service.brokers.len())?;
    let placement = match parse_hosts(&run.session.inventory, &args.load_on)? {
        _ if args.load_here => LoadPlacement::ThisMachine,
        hosts if hosts.is_empty() => LoadPlacement::Automatic,
        hosts => LoadPlacement::Hosts(hosts),
    };

    let mut collector = service.start_collector();
    collector.watch_hosts(&run.session, observed, &service.handle.prober);
    let forecast = LoadForecast::new(
        &workload,
        &service.brokers,
        &service.handle.prober.view,
        &collector.first_snapshot().await,
    )?;

    if !global.json {
        print_text(&bench_text::format_forecast(&workload, &forecast))?;
    }
    forecast
        .refuse_full_disks(&workload, args.duration)
        .map_err(|problem| CommandFailure::new(FailureKind::Refused, problem))?;
    ask_to_continue(global, run).await?;

    let status = StatusLine::start();
    let bench = BenchRun {
        session: &run.session,
        observed,
        driver: &service.handle.action.driver,
        client: &*service.client,
        brokers: &service.brokers,
        identity: service.handle.prober.credentials.identity()?,
        collector: &collector,
        workload,
        duration: args.duration,
        forecast: &forecast,
        on_event: &|event| match event {
            BenchEvent::Note(text) => status.print_above(&text),
            BenchEvent::Progress(step) => status.show(bench_text::format_bench_progress(step)),
        },
    };
    bench.run(&placement).await.map_err(|problem| {
        if run.session.stop.is_cancelled() {
            CommandFailure::new(FailureKind::Interrupted, problem).into()
        } else {
            problem.into()
        }
    })
}

/// Prints a result beside the last one of the same workload in `file`, and appends it there.
fn print_and_keep_result(
    global: &GlobalArgs,
    result: &BenchResult,
    file: &Path,
) -> Result<(), CommandFailure> {
    let previous = BenchResult::read_all(file)
        .into_iter()
        .rfind(|earlier| earlier.workload == result.workload);
    if global.json {
        standard_output().write_json(
            &serde_json::json!({ "v": SCHEMA_VERSION, "result": result, "previous": previous }),
        )?;
    } else {
        print_text(&bench_text::format_result(result, previous.as_ref()))?;
    }

    Ok(result
        .append_to(file)
        .with_context(|| format!("can't keep the result in {}", file.display()))?)
}

/// Runs the hidden `sdtd bench-worker`, which generates a benchmark's load. It uses a
/// single-threaded runtime, which has the least overhead per message.
///
/// # Errors
/// When the runtime can't be started. The worker reports its own failures on standard output.
pub(crate) async fn run_worker() -> Result<(), CommandFailure> {
    let worker = tokio::task::spawn_blocking(|| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        runtime.block_on(run_load_worker(&create_drivers(), &|line| {
            _ = print_text(line)
        }));
        anyhow::Ok(())
    });
    Ok(worker.await.context("the worker failed")??)
}
