//! `sdtd report`: one document about the cluster, its benchmarks and its drills.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;

use crate::failure::CommandFailure;
use sdtd_drill::PastDrill;
use sdtd_model::event::SCHEMA_VERSION;
use sdtd_plan::Diagram;
use sdtd_run::observe::observe_reachable;
use sdtd_traffic::{BenchResult, now_ms};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::commands::testing::bench::RESULTS_FILE;
use crate::cli::context::inventory::open_inventory_to_look;
use crate::cli::context::live_cluster::begin_silent_run;
use crate::cli::error::{CommandResult, usage_error};
use crate::document::{Document, Language, ReportSources, build_document, to_html, to_markdown};
use crate::output_file::{FileAccess, write_output_file};
use crate::report::{print_note, standard_output};

#[derive(Debug, Args)]
pub struct ReportArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// The file to write; it ends in .html or .md. By default CLUSTER-report.html.
    #[arg(short, long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// The language of the report.
    #[arg(long, value_enum, default_value_t)]
    language: Language,
}

/// Runs `sdtd report`. It works with any number of hosts off, and says so in the document.
pub(crate) async fn run_report_command(global: &GlobalArgs, args: &ReportArgs) -> CommandResult {
    let opened = open_inventory_to_look(global, &args.inventory)?;
    let default_file = PathBuf::from(format!("{}-report.html", opened.loaded.cluster.name));
    let file = args.out.clone().unwrap_or(default_file);
    let format = choose_format(&file)?;
    let inventory = opened.loaded.text.clone();

    let run = begin_silent_run(&global.without_stragglers(), opened, "report").await?;
    let observed = observe_reachable(&run.session).await;
    let view = run.session.cluster_view(&observed);
    let catalog = &run.session.config.catalog;
    let diagram = Diagram::new(&observed.cluster, catalog, &view).with_clients_and_topics(
        &observed.cluster,
        catalog,
        &view,
    );
    let state_folder = run.state_folder();
    run.close().await;
    for (host, error) in &observed.missing {
        print_note(&format!("{host}: {error}"));
    }

    let mut out = standard_output();
    let sources = ReportSources {
        diagram,
        facts: &observed.facts,
        state: &observed.state,
        inventory: &inventory,
        benchmarks: BenchResult::read_all(&state_folder.join(RESULTS_FILE)),
        drills: PastDrill::read_all(&state_folder),
        mask: out.secret_mask(),
        time_ms: now_ms(),
    };
    let text = format(&build_document(&sources, args.language));
    write_output_file(&file, &text, FileAccess::Usual)
        .with_context(|| format!("can't write {}", file.display()))
        .map_err(CommandFailure::from)?;

    let written = if global.json {
        out.write_json(&serde_json::json!({ "v": SCHEMA_VERSION, "file": file }))
    } else {
        out.write_line(&format!("Wrote {}.", file.display()))
    };
    Ok(written?)
}

fn choose_format(file: &Path) -> Result<fn(&Document) -> String, CommandFailure> {
    match file.extension().and_then(|extension| extension.to_str()) {
        Some("html" | "htm") => Ok(to_html),
        Some("md") => Ok(to_markdown),
        _ => Err(usage_error(
            format!("{} ends in neither .html nor .md", file.display()),
            "for a PDF, open the HTML file in a browser and print it",
        )),
    }
}
