//! `sdtd support`: collects everything for a support request in one file, with secrets masked.

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;

use sdtd_model::event::SCHEMA_VERSION;
use sdtd_run::verify::instance_summaries;
use sdtd_traffic::BenchResult;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::commands::testing::bench::RESULTS_FILE;
use crate::cli::context::environment::text_variables;
use crate::cli::context::inventory::open_inventory_to_look;
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::CommandResult;
use crate::report::OutputResult;
use crate::report::{StatusMark, standard_output};
use crate::support::{SupportInput, format_timestamp, gather_bundle};

#[derive(Debug, Args)]
pub struct SupportArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// The file to write; by default ./sdtd-support-CLUSTER-DATE.tar.gz.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Include the last N log lines of each instance.
    #[arg(short = 'n', long, default_value_t = 500, value_name = "N")]
    lines: usize,
}

/// Runs `sdtd support`.
///
/// # Errors
/// When the inventory is wrong or the file can't be written. Unreachable hosts are only reported.
pub(crate) async fn run_support_command(global: &GlobalArgs, args: &SupportArgs) -> CommandResult {
    let opened = open_inventory_to_look(global, &args.inventory)?;
    let env = text_variables().collect();
    let text = opened.loaded.text.clone();
    let cluster = opened.loaded.cluster.name.to_string();
    let state = opened.dirs.cluster_state_folder(&cluster);
    let run = begin_run(
        &global.without_screen(),
        opened,
        "support",
        UnreachablePolicy::Ignore,
    )
    .await?;

    let now = sdtd_model::unix_time_seconds();
    let given = SupportInput {
        inventory: &text,
        variables: &env,
        state: &state,
        lines: args.lines,
        now,
    };
    let gathered = gather_bundle(&run.session, given).await;
    let prober = run.session.create_prober(gathered.view);
    let mut bundle = gathered.bundle;
    bundle.add_json("status.json", &instance_summaries(&prober).await.0);
    bundle.add_json(
        "bench.json",
        &BenchResult::read_all(&state.join(RESULTS_FILE)),
    );
    drop(prober);
    run.close().await;

    let default_path = || {
        PathBuf::from(format!(
            "sdtd-support-{cluster}-{}.tar.gz",
            format_timestamp(now)
        ))
    };
    let file = args.out.clone().unwrap_or_else(default_path);
    let written = bundle.write(&file);
    written.with_context(|| format!("can't write {}", file.display()))?;
    print_result(global, &file, &gathered.missed)?;
    Ok(())
}

fn print_result(global: &GlobalArgs, file: &std::path::Path, missed: &[String]) -> OutputResult {
    let mut out = standard_output();
    if global.json {
        return out.write_json(
            &serde_json::json!({ "v": SCHEMA_VERSION, "file": file, "missed": missed }),
        );
    }
    for item in missed {
        out.write_check(StatusMark::Warning, "missing:", 0, item)?;
    }
    let note = "secrets are masked; still check the file before you share it";
    out.write_check(StatusMark::Done, &file.display().to_string(), 0, note)
}
