//! `sdtd top`: shows hosts, instances, topics and groups in a terminal, refreshed each second.

use clap::Args;

use crate::failure::CommandFailure;
use sdtd_model::event::SCHEMA_VERSION;
use sdtd_monitor::{Collector, assess_once, create_deployed_prober};
use sdtd_run::Observed;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::inventory::open_inventory_to_look;
use crate::cli::context::live_cluster::with_opened_inventory;
use crate::cli::context::run::{CommandRun, RootNeed};
use crate::cli::error::CommandResult;
use crate::cli::output::print_text;
use crate::report::{self, FindingRow, Output, OutputError, standard_output, top_screen};

#[derive(Debug, Args)]
pub struct TopArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Measure for 5 seconds, print all tables, and end; the default without a terminal and with --json.
    #[arg(long)]
    once: bool,
}

/// Runs `sdtd top`. Fails only if no host can be reached, or the output can't be written.
pub(crate) async fn run_top_command(global: &GlobalArgs, args: &TopArgs) -> CommandResult {
    let opened = open_inventory_to_look(global, &args.inventory)?;
    // A host that comes back must not trigger a host key prompt in the full-screen view.
    let unattended = global.without_questions();
    with_opened_inventory(
        &unattended,
        opened,
        "top",
        RootNeed::Always,
        async |run, observed| Ok(show_metrics(global, args, run, observed).await?),
    )
    .await
}

async fn show_metrics(
    global: &GlobalArgs,
    args: &TopArgs,
    run: &CommandRun,
    observed: &Observed,
) -> Result<(), CommandFailure> {
    let session = &run.session;
    let mut collector = Collector::default();
    collector.watch_cluster(
        session,
        observed,
        &create_deployed_prober(session, observed),
    );

    let cluster = observed.cluster.name.as_str();
    if !args.once && !global.json && Output::is_terminal() && report::can_ask() {
        let reading = async {
            collector.read_state(session, observed).await;
            collector.refresh_state_forever(session).await
        };
        return tokio::select! {
            never = reading => never,
            result = top_screen::show_until_quit(cluster, &collector, &session.stop) => Ok(result.map_err(OutputError::from)?),
        };
    }

    tokio::join!(
        collector.snapshot_with_rates(),
        collector.read_state(session, observed)
    );
    let snapshot = collector.conclusive_snapshot().await;
    let findings = assess_once(&snapshot);
    if global.json {
        let findings: Vec<_> = findings.iter().map(FindingRow::from).collect();
        let document = serde_json::json!({ "v": SCHEMA_VERSION, "cluster": cluster, "snapshot": snapshot, "findings": findings });
        return Ok(standard_output().write_json(&document)?);
    }
    print_text(&report::format_all_views(cluster, &snapshot, &findings))
}
