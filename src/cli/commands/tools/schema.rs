//! `sdtd schema`: prints the JSON Schema of the inventory.

use crate::failure::CommandFailure;

use crate::cli::args::global::GlobalArgs;
use crate::cli::context::inventory::load_catalog;
use crate::cli::output::print_text;

/// Runs `sdtd schema`.
pub fn run_schema_command(global: &GlobalArgs) -> Result<(), CommandFailure> {
    let catalog = load_catalog(global)?;
    let schema = sdtd_inventory::inventory_schema(&catalog);
    print_text(&serde_json::to_string_pretty(&schema).unwrap_or_default())
}
