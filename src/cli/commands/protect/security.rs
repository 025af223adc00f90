//! `sdtd security`: shows the state of TLS and authentication, and runs the phase changes that a
//! deploy leaves to the user.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_inventory::edit::set_keyword;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, SCHEMA_VERSION};
use sdtd_plan::{Audience, SecurityAction, current_exposures, exposure_help};
use sdtd_run::Observed;
use sdtd_run::observe::security_notes;
use sdtd_run::prepare::RequestedAction;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::args::roll::RollArgs;
use crate::cli::args::timings::TimingsArg;
use crate::cli::context::change::{RequestedChange, apply_request};
use crate::cli::context::inventory_edit::open_with_edit;
use crate::cli::context::live_cluster::with_reachable_hosts;
use crate::cli::context::run::{CommandRun, begin_run};
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::CommandResult;
use crate::output_file::{FileAccess, write_output_file};
use crate::report::standard_output;

/// The subcommands of `sdtd security`.
#[derive(Debug, Subcommand)]
pub enum SecurityCommand {
    /// Show the phase, who can do what without a login, and what needs attention.
    Status(InventoryArg),
    /// Add TLS and logins; with `--finalize`, end plaintext too.
    On(SecurityStepArgs),
    /// Allow plaintext again; with `--finalize`, end TLS and logins too.
    Off(SecurityStepArgs),
    /// Trust a new certificate authority; with `--finalize`, use it and drop the old one.
    ReplaceCa(SecurityStepArgs),
    /// Write the certificates that clients must trust to a file.
    ///
    /// The file is CLUSTER.ca.pem beside the inventory, and its path is printed.
    ExportCa(InventoryArg),
}

#[derive(Debug, Args)]
pub struct SecurityStepArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Take the last step, which locks out programs that still have their old settings.
    #[arg(long)]
    finalize: bool,
    #[command(flatten)]
    roll: RollArgs,
    #[command(flatten)]
    timings: TimingsArg,
}

/// Runs `sdtd security`. The inventory is edited only once the user agrees.
pub(crate) async fn run_security_command(
    global: &GlobalArgs,
    command: &SecurityCommand,
) -> CommandResult {
    match command {
        SecurityCommand::Status(inventory) => {
            with_reachable_hosts(global, inventory, "security", async |run, observed| {
                Ok(print_security(global, run, observed).await?)
            })
            .await
        }
        SecurityCommand::On(args) => change_security(global, args, Some("on")).await,
        SecurityCommand::Off(args) => change_security(global, args, Some("off")).await,
        SecurityCommand::ReplaceCa(args) => change_security(global, args, None).await,
        SecurityCommand::ExportCa(inventory) => {
            with_reachable_hosts(global, inventory, "security", async |run, observed| {
                let (path, mut out) = (write_ca_file(run, observed)?, standard_output());
                if global.json {
                    out.write_json(&json!({ "v": SCHEMA_VERSION, "ca_file": path }))
                } else {
                    out.write_line(&path.to_string_lossy())
                }?;
                Ok(())
            })
            .await
        }
    }
}

/// Sets `security:` to `switch` and deploys that; `None` replaces the certificate authority.
async fn change_security(
    global: &GlobalArgs,
    args: &SecurityStepArgs,
    switch: Option<&str>,
) -> CommandResult {
    let (opened, edit) = open_with_edit(global, &args.inventory, |_, text| {
        let Some(switch) = switch else {
            return Ok(text.to_owned());
        };
        set_keyword(text, &["security"], switch).map_err(|error| {
            let problem = Problem::new(ErrorCode::InventoryNotEditable, error.to_string());
            CommandFailure::new(
                FailureKind::Usage,
                problem.with_help(format!("write `security: {switch}` by hand")),
            )
        })
    })?;

    let action = match (switch, args.finalize) {
        (Some(_), false) => SecurityAction::FollowInventory,
        (Some(_), true) => SecurityAction::FinalizePhase,
        (None, false) => SecurityAction::TrustNewAuthority,
        (None, true) => SecurityAction::FinalizeAuthority,
    };
    let run = begin_run(global, opened, "security", UnreachablePolicy::Fatal).await?;
    let request = args.roll.request(RequestedAction::ChangeSecurity(action));
    let change = RequestedChange { request, edit };
    apply_request(global, run, change, &args.timings).await
}

async fn print_security(
    global: &GlobalArgs,
    run: &CommandRun,
    observed: &Observed,
) -> Result<(), CommandFailure> {
    let session = &run.session;
    let recorded = observed.state.security().cloned().unwrap_or_default();
    let phase = recorded.common_state().phase;
    let authorities: Vec<_> = recorded
        .state
        .authorities
        .iter()
        .map(|authority| authority.id.as_str())
        .collect();
    let exposures = current_exposures(session.plan_input(observed))?;
    let prober = session.create_prober(session.cluster_view(observed));
    let notes = security_notes(session, observed, &prober).await;

    let mut out = standard_output();
    if global.json {
        let document = json!({
            "v": SCHEMA_VERSION, "phase": phase, "authorities": authorities, "open": exposures, "notes": notes,
        });
        return Ok(out.write_json(&document)?);
    }

    let mut lines = vec![format!("Phase      {phase}")];
    lines.extend(authorities.iter().map(|id| format!("Authority  {id}")));
    lines.extend([
        format!("Secrets    {}", run.secret_store.source()),
        String::new(),
        "Open without a login:".to_owned(),
    ]);
    lines.extend(exposures.iter().map(|exposure| format!("  {exposure}")));
    match exposures.first().map(|widest| &widest.who) {
        None => lines.push("  nothing".to_owned()),
        Some(Audience::Network) => {
            lines.push(format!(
                "  help: {}",
                exposure_help(observed.cluster.firewall.as_ref())
            ));
        }
        Some(_) => {}
    }
    lines.extend(notes.first().map(|_| String::new()));
    lines.iter().try_for_each(|line| out.write_line(line))?;
    Ok(notes.iter().try_for_each(|note| out.write_note(note))?)
}

/// Writes the trusted CA certificates to `CLUSTER.ca.pem` beside the inventory, and returns its
/// path. Fails if the cluster has no authority.
pub(crate) fn write_ca_file(
    run: &CommandRun,
    observed: &Observed,
) -> Result<PathBuf, CommandFailure> {
    let cluster = &observed.cluster;
    let Some(record) = observed
        .state
        .security()
        .filter(|record| !record.state.is_plain())
    else {
        return Err(Problem::new(
            ErrorCode::InvalidArgument,
            "the cluster has no certificate authority",
        )
        .with_help("`sdtd security on` creates one")
        .into());
    };

    let path = run.path.with_file_name(format!("{}.ca.pem", cluster.name));
    let written = write_output_file(&path, &record.state.trust_pem(), FileAccess::Usual)
        .and_then(|()| path.canonicalize());
    Ok(written.with_context(|| format!("can't write {}", path.display()))?)
}
