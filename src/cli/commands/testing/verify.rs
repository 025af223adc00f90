//! `sdtd verify`: proves that the cluster works, by checks that write and read, and by all that
//! `sdtd status` looks at.

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::event::{RunPhase, RunSummary};
use sdtd_monitor::{FindingKind, assess_once, examine_cluster, is_healthy, list_notes, summarize};
use sdtd_run::apply::VerificationMarker;
use sdtd_run::observe::{observe_majority, observe_reachable};
use sdtd_run::verify::{instance_summaries, verify_cluster};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::inventory::open_inventory_to_look;
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::CommandResult;

#[derive(Debug, Args)]
pub struct VerifyArgs {
    #[command(flatten)]
    inventory: InventoryArg,
}

/// Runs `sdtd verify`. If it passes, the cluster is recorded as verified.
pub(crate) async fn run_verify_command(global: &GlobalArgs, args: &VerifyArgs) -> CommandResult {
    let opened = open_inventory_to_look(global, &args.inventory)?;
    let brief = global.without_stragglers();
    let run = begin_run(&brief, opened, "verify", UnreachablePolicy::OutOfReach).await?;
    let observed = match observe_majority(&run.session).await {
        Ok(observed) => observed,
        Err(failure) => return Err(run.fail(failure, "nothing was verified").await),
    };

    let view = run.session.cluster_view(&observed);
    for member in &view.members {
        if let Err(failure) = run.ensure_deployed(&observed, &member.id.service) {
            let failure = failure.with_kind(FailureKind::Unverified);
            return Err(run.fail(failure, "nothing was verified").await);
        }
    }

    run.events.emit_phase(RunPhase::Verify);
    let prober = run.session.create_prober(view);
    let failed_checks = verify_cluster(&prober, &run.events).await;
    if failed_checks.is_empty() && observed.missing.is_empty() {
        VerificationMarker::in_folder(&run.state_folder()).clear();
    }

    // The checks may have waited for instances that were still starting.
    let session = run.session.without_events();
    let observed = observe_reachable(&session).await;
    let ((mut snapshot, _), (instances, _)) = tokio::join!(
        Box::pin(examine_cluster(&session, &observed)),
        instance_summaries(&prober)
    );
    drop(prober);
    snapshot.failed_checks = failed_checks;
    let mut findings = assess_once(&snapshot);

    if !is_healthy(&findings) {
        let sentence = summarize(observed.cluster.name.as_str(), &snapshot, &findings);
        // The failed checks were reported as they ended.
        findings.retain(|finding| finding.kind != FindingKind::CheckFailed);
        let failure = CommandFailure::of_problems(FailureKind::Unverified, list_notes(&findings));
        return Err(run
            .fail(failure, &format!("the verification failed. {sentence}"))
            .await);
    }
    for note in list_notes(&findings) {
        run.events.emit_warning(note);
    }
    let summary = RunSummary {
        headline: "verified".to_owned(),
        instances,
        ..RunSummary::default()
    };
    run.finish_with_summary(summary).await;
    Ok(())
}
