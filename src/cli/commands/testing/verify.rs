//! `sdtd verify`: proves that the cluster works.

use clap::Args;

use sdtd_model::error::FailureKind;
use sdtd_model::event::RunSummary;
use sdtd_run::apply::VerificationMarker;
use sdtd_run::observe::observe_all;
use sdtd_run::verify::{instance_summaries, verify_cluster};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::inventory::open_inventory;
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::{CommandError, CommandResult};

#[derive(Debug, Args)]
pub struct VerifyArgs {
    #[command(flatten)]
    inventory: InventoryArg,
}

/// Runs `sdtd verify`. If it passes, the cluster is recorded as verified.
pub(crate) async fn run_verify_command(global: &GlobalArgs, args: &VerifyArgs) -> CommandResult {
    let opened = open_inventory(global, &args.inventory)?;
    let run = begin_run(global, opened, "verify", UnreachablePolicy::Fatal).await?;
    let observed = match observe_all(&run.session).await {
        Ok(observed) => observed,
        Err(failure) => return Err(run.fail(failure, "some hosts did not answer").await),
    };

    run.events.emit_phase("verify");
    let prober = run
        .session
        .create_prober(run.session.cluster_view(&observed));
    if !verify_cluster(&prober, &run.events).await {
        drop(prober);
        let error = CommandError::Reported(FailureKind::Unverified);
        return Err(run.fail(error, "the verification failed").await);
    }
    VerificationMarker::in_folder(&run.state_folder()).clear();

    let (instances, _) = instance_summaries(&prober).await;
    drop(prober);
    let summary = RunSummary {
        headline: "verified".to_owned(),
        instances,
        ..RunSummary::default()
    };
    run.finish_with_summary(summary).await;
    Ok(())
}
