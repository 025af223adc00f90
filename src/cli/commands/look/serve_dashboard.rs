//! `sdtd serve-dashboard`: the process of the service `dashboard` on a host.

use std::path::PathBuf;

use clap::Args;

use crate::cli::context::resources::create_drivers;
use crate::dashboard::serve_on_host;
use crate::failure::CommandFailure;

#[derive(Debug, Args)]
pub struct ServeDashboardArgs {
    /// The file with its settings, which a deploy writes.
    settings: PathBuf,
}

/// Runs `sdtd serve-dashboard` until it is killed.
pub(crate) async fn run_serve_dashboard_command(
    args: &ServeDashboardArgs,
) -> Result<(), CommandFailure> {
    serve_on_host(&args.settings, create_drivers()).await
}
