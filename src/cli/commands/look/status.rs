//! `sdtd status`: looks once at the whole cluster, and prints the findings.

use std::time::Duration;

use clap::Args;
use tokio::task::JoinSet;

use crate::failure::FailureKind;
use sdtd_inventory::Host;
use sdtd_monitor::{assess_once, examine_cluster, is_healthy};
use sdtd_run::Session;
use sdtd_run::admission::admit_operator;
use sdtd_run::fleet::ConnectResult;
use sdtd_run::observe::observe_reachable;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::inventory::open_inventory_to_look;
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::{UnreachablePolicy, fail_if_hosts_are_missing};
use crate::cli::error::{CommandError, CommandResult};
use crate::report::{StatusReport, standard_output, wait_for_closed_pipe};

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

/// Runs `sdtd status`.
///
/// # Errors
/// `Unreachable` if half of the hosts are, or one refuses sdtd. Else `Unverified` if there is a
/// fault, or something could not be checked.
pub(crate) async fn run_status_command(global: &GlobalArgs, args: &StatusArgs) -> CommandResult {
    let mut opened = open_inventory_to_look(global, &args.inventory)?;
    if global.json {
        // Standard output is for the document alone; `plan` shows these warnings.
        opened.loaded.warnings.findings.clear();
    }
    let mut brief = global.without_stragglers().without_screen();
    if args.watch {
        // A host that comes back must not trigger a host key prompt between two refreshes.
        brief = brief.without_questions();
    }
    let mut run = begin_run(&brief, opened, "status", UnreachablePolicy::Ignore).await?;

    let mut reconnections = JoinSet::new();
    let result = loop {
        let result = print_status(global, args, &run.session).await;
        if !args.watch || run.session.stop.is_cancelled() {
            break result;
        }
        if reconnections.is_empty() {
            reconnections.spawn(connect_missing_hosts(&run.session));
        }
        tokio::select! {
            () = tokio::time::sleep(WATCH_INTERVAL) => {}
            () = run.session.stop.cancelled() => break result,
            () = wait_for_closed_pipe() => break Ok(()),
        }
        if let Some(Ok(attempt)) = reconnections.try_join_next() {
            run.session.fleet.add_returned_hosts(attempt);
        }
    };
    reconnections.shutdown().await;
    run.close().await;
    result
}

fn connect_missing_hosts(session: &Session) -> impl Future<Output = ConnectResult> + use<> {
    let missing = session.fleet.missing().iter();
    let hosts = missing.map(|(name, _)| session.inventory.hosts[name].clone());
    let hosts: Vec<Host> = hosts.collect();
    let connector = session.fleet.connector().clone();
    async move { connector.connect(hosts).await }
}

async fn print_status(global: &GlobalArgs, args: &StatusArgs, session: &Session) -> CommandResult {
    let observed = observe_reachable(session).await;
    let ((snapshot, engines), admission) = tokio::join!(
        Box::pin(examine_cluster(session, &observed)),
        admit_operator(session, &observed)
    );
    let findings = assess_once(&snapshot);

    let report = StatusReport {
        observed: &observed,
        view: &session.cluster_view(&observed),
        snapshot: &snapshot,
        engines: &engines,
        findings: &findings,
        admission: &admission,
    };
    let mut out = standard_output();
    if args.watch {
        out.clear_screen()?;
    }
    let written = if global.json {
        report.write_json(&mut out)
    } else {
        report.write_text(&mut out, global.verbose)
    };
    written?;

    fail_if_hosts_are_missing(global, &observed)?;
    let unwell = CommandError::Reported(FailureKind::Unverified);
    if is_healthy(&findings) {
        Ok(())
    } else {
        Err(unwell)
    }
}
