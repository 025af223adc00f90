//! The hidden `sdtd reference`: prints the generated references of `docs/` as Markdown.

use clap::Command;

use crate::failure::CommandFailure;

use crate::cli::args::global::GlobalArgs;
use crate::cli::context::inventory::load_catalog;
use crate::cli::help;
use crate::cli::output::print_text;

/// Runs `sdtd reference`. `root` is the command line that the reference of commands describes.
pub fn run_reference_command(
    global: &GlobalArgs,
    root: &Command,
    which: &str,
) -> Result<(), CommandFailure> {
    let catalog = load_catalog(global)?;
    print_text(&match which {
        "catalog" => sdtd_catalog::catalog_reference(),
        "templates" => sdtd_catalog::template_reference(),
        "commands" => help::command_reference(root),
        "exit-codes" => help::exit_code_reference(),
        "errors" => crate::report::error_reference(),
        "findings" => sdtd_monitor::finding_reference(),
        "drills" => sdtd_drill::drill_reference(),
        _ => sdtd_inventory::inventory_reference(&catalog),
    })
}
