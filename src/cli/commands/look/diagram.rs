//! `sdtd diagram`: the architecture as a picture.

use clap::{Args, ValueEnum};

use crate::failure::CommandFailure;
use sdtd_plan::Diagram;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::commands::setup::plan::plan_offline;
use crate::cli::context::inventory::open_inventory_offline;
use crate::cli::output::print_text;
use crate::diagram::{to_mermaid, to_svg};
use crate::report::{Output, print_note};

#[derive(Debug, Args)]
pub struct DiagramArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    format: DiagramFormat,
}

#[derive(Debug, Clone, Copy, Default, ValueEnum)]
enum DiagramFormat {
    /// Text that GitHub and others draw in a fenced `mermaid` block.
    #[default]
    Mermaid,
    /// A picture for browsers.
    Svg,
}

/// Runs `sdtd diagram`. It draws the cluster as planned, and contacts no host.
pub fn run_diagram_command(global: &GlobalArgs, args: &DiagramArgs) -> Result<(), CommandFailure> {
    let opened = open_inventory_offline(global, &args.inventory)?;
    let planned = plan_offline(&opened)?;
    let cluster = &opened.loaded.cluster;
    let diagram = Diagram::new(cluster, &opened.catalog, &planned.view).with_clients_and_topics(
        cluster,
        &opened.catalog,
        &planned.view,
    );
    if matches!(args.format, DiagramFormat::Mermaid) && Output::is_terminal() {
        print_note(
            "paste this between the lines ```mermaid and ``` of a Markdown file, and GitHub or \
             GitLab draws it; `--format svg` gives a picture",
        );
    }
    print_text(&match args.format {
        DiagramFormat::Mermaid => to_mermaid(&diagram),
        DiagramFormat::Svg => to_svg(&diagram, None),
    })
}
