//! `sdtd service`: creates, checks and renders the folder of a service. It contacts no host.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, Subcommand, ValueHint};
use serde_json::json;
use tracing::debug;

use crate::failure::{CommandFailure, FailureKind};
use crate::report::OutputResult;
use sdtd_catalog::service_name_of_folder;
use sdtd_inventory::{FindingSeverity, FindingStyle, Findings};
use sdtd_model::event::SCHEMA_VERSION;
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_model::secret::mask_line;
use sdtd_plan::{DesiredFile, PlanInput, assumed_facts, plan, rendered_files};

use crate::authoring::{BuiltInNames, ServiceSkeleton, check_service_folder, find_service_folders};
use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryOption;
use crate::cli::commands::change::scale::common_scale_options;
use crate::cli::context::inventory::{load_catalog, open_inventory_offline};
use crate::cli::context::questions::{OptionQuestion, QuestionMode};
use crate::cli::context::resources::create_drivers;
use crate::cli::error::{CommandError, CommandResult, usage_error};
use crate::report::{StatusMark, adopt_colors, count_noun, standard_output};

/// The package that runs the sample program of a new service.
const SAMPLE_PACKAGE: &str = "python3";

/// The subcommands of `sdtd service`.
#[derive(Debug, Subcommand)]
pub enum ServiceCommand {
    /// Write the folder of a new service from a few questions, or from options.
    New(NewServiceArgs),
    /// Find mistakes in a service's descriptor, templates, hooks and cases.
    Check {
        /// The folder of a service, or of several.
        #[arg(value_hint = ValueHint::DirPath)]
        dir: PathBuf,
    },
    /// Print the files that each host would get for a service.
    Render(RenderServiceArgs),
}

#[derive(Debug, Args)]
pub struct NewServiceArgs {
    /// The service's name, such as `hello`.
    name: ServiceName,
    /// The folder in which the service's folder is created.
    #[arg(long, default_value = "services", value_hint = ValueHint::DirPath)]
    dir: PathBuf,
    /// The Debian package with the program; by default python3, with a sample web server.
    #[arg(long, value_name = "NAME")]
    package: Option<String>,
    /// The command that runs the program in the foreground, split at blanks; `{address}`, `{port}` and `{data}` are filled in.
    #[arg(long)]
    command: Option<String>,
    /// The port for clients; by default 8000.
    #[arg(long)]
    port: Option<String>,
    /// Whether instances store data; by default only if the command has `{data}`.
    #[arg(long, value_name = "yes|no")]
    data: Option<String>,
}

#[derive(Debug, Args)]
pub struct RenderServiceArgs {
    /// The folder of a service, or of several.
    #[arg(value_hint = ValueHint::DirPath)]
    dir: PathBuf,
    #[command(flatten)]
    inventory: InventoryOption,
    /// Print only the files of this host (may be repeated).
    #[arg(long, value_name = "HOST")]
    only: Vec<HostName>,
}

/// Runs `sdtd service`. A mistake in a service's folder is a usage error.
pub fn run_service_command(global: &GlobalArgs, command: &ServiceCommand) -> CommandResult {
    match command {
        ServiceCommand::New(args) => Ok(create_service(global, args)?),
        ServiceCommand::Check { dir } => check_services(global, dir),
        ServiceCommand::Render(args) => Ok(print_service_files(global, args)?),
    }
}

fn create_service(global: &GlobalArgs, args: &NewServiceArgs) -> Result<(), CommandFailure> {
    let (name, folder) = (&args.name, args.dir.join(args.name.as_str()));
    if folder.exists() {
        return Err(usage_error(
            format!("{} exists already", folder.display()),
            "choose another name, or another `--dir`",
        ));
    }
    if sdtd_catalog::Catalog::load(&[]).is_ok_and(|catalog| catalog.service_folder(name).is_some())
    {
        return Err(usage_error(
            format!("`{name}` is a built-in service"),
            "choose another name",
        ));
    }

    let skeleton = ask_for_skeleton(QuestionMode::new(global), args)?;
    let files = skeleton.render_files().context("can't create the files")?;
    write_new_folder(&args.dir, &folder, &files)
        .with_context(|| format!("can't write {}", folder.display()))?;

    let paths: Vec<&str> = files.iter().map(|(path, _)| *path).collect();
    let mut out = standard_output();
    let printed = if global.json {
        out.write_json(&json!({ "v": SCHEMA_VERSION, "folder": folder, "files": paths }))
    } else {
        out.write_lines(&[
            format!(
                "{} wrote {}: {}",
                StatusMark::Done.colored(),
                folder.display(),
                paths.join(", ")
            ),
            format!("\nAdd `{name}: {{}}` under `services:` in your inventory. Then:\n"),
            format!("  sdtd service check {}", folder.display()),
            format!("  sdtd deploy --templates {}", args.dir.display()),
        ])
    };
    Ok(printed?)
}

fn ask_for_skeleton(
    asking: QuestionMode,
    args: &NewServiceArgs,
) -> Result<ServiceSkeleton, CommandFailure> {
    let question = OptionQuestion::new(
        "Debian package with the program (python3: a sample web server)",
        "--package",
        Some(SAMPLE_PACKAGE),
    );
    let package = asking.answer_for(args.package.as_deref(), &question, parse_package_name)?;

    let mut command = Vec::new();
    if package != SAMPLE_PACKAGE || args.command.is_some() {
        let question = OptionQuestion::new(
            "Command ({address}, {port} and {data} are filled in)",
            "--command",
            None,
        );
        command = asking.answer_for(args.command.as_deref(), &question, parse_command)?;
    }

    let question = OptionQuestion::new("Port for clients", "--port", Some("8000"));
    let port = asking.answer_for(args.port.as_deref(), &question, |text| {
        let port = text.parse::<u16>().ok().filter(|port| *port >= 1024);
        port.ok_or_else(|| usage_error(format!("`{text}` is not a port from 1024 to 65535"), ""))
    })?;

    let question = OptionQuestion::new("Does it store data", "--data", Some("no"));
    let has_data = command
        .iter()
        .any(|argument| argument.contains("instance.data"))
        || asking.answer_for(args.data.as_deref(), &question, |text| match text {
            "yes" | "y" => Ok(true),
            "no" | "n" => Ok(false),
            _ => Err(usage_error(
                format!("`{text}` is neither `yes` nor `no`"),
                "",
            )),
        })?;

    Ok(ServiceSkeleton {
        name: args.name.clone(),
        package,
        command,
        port,
        has_data,
    })
}

/// Returns the text if it can be the name of a Debian package (Debian Policy 5.6.1).
fn parse_package_name(text: &str) -> Result<String, CommandFailure> {
    let has_valid_characters = text
        .chars()
        .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "+-.".contains(c));
    if !has_valid_characters || text.len() < 2 || !text.starts_with(char::is_alphanumeric) {
        return Err(usage_error(
            format!("`{text}` is not the name of a Debian package"),
            "`apt-cache search WORD` finds one",
        ));
    }
    Ok(text.to_owned())
}

/// Splits a command at blanks, and turns its placeholders into templates.
fn parse_command(text: &str) -> Result<Vec<String>, CommandFailure> {
    if !text.starts_with('/') || text.contains(['"', '\'']) || text.contains("{{") {
        return Err(usage_error(
            "the command must begin with an absolute path, and have no quotes or `{{`",
            "write one such as `/usr/bin/thing --listen {address}:{port}`; you can refine it in service.yaml",
        ));
    }
    let arguments = text.split_whitespace().map(|argument| {
        argument
            .replace("{address}", "{{ host.bind }}")
            .replace("{port}", "{{ instance.ports.client }}")
            .replace("{data}", "{{ instance.data[0] }}")
    });
    Ok(arguments.collect())
}

/// Creates `folder` inside `parent` atomically, by renaming a temporary directory.
fn write_new_folder(parent: &Path, folder: &Path, files: &[(&str, String)]) -> std::io::Result<()> {
    std::fs::create_dir_all(parent)?;
    let draft = tempfile::Builder::new()
        .permissions(std::fs::Permissions::from_mode(0o777))
        .tempdir_in(parent)?;
    for (path, text) in files {
        let path = draft.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap_or(draft.path()))?;
        std::fs::write(path, text)?;
    }
    std::fs::rename(draft.path(), folder)
}

/// Returns the service folders in `dir`, or `dir` if it is a service folder. Fails if none exists.
fn require_service_folders(dir: &Path) -> Result<Vec<PathBuf>, CommandFailure> {
    let folders = find_service_folders(dir);
    if folders.is_empty() {
        return Err(usage_error(
            format!(
                "there is no service.yaml in {} or its subfolders",
                dir.display()
            ),
            "name the folder of a service; `sdtd service new NAME` creates one",
        ));
    }
    Ok(folders)
}

/// Checks the services in `dir` and prints all findings. Fails if one of them is an error.
fn check_services(global: &GlobalArgs, dir: &Path) -> CommandResult {
    let folders = require_service_folders(dir)?;
    let mut catalog = load_catalog(&GlobalArgs {
        templates: Vec::new(),
        ..global.clone()
    })?;
    for folder in global
        .templates
        .iter()
        .flat_map(|dir| find_service_folders(dir))
        .chain(folders.clone())
    {
        // Services may depend on each other. A load error is reported by that service's own check.
        if let Err(error) = catalog.add_directory(&folder) {
            debug!(?folder, %error, "could not load a service");
        }
    }

    let built_in = BuiltInNames {
        drivers: create_drivers(),
        scale_options: common_scale_options(),
    };
    let mut results = Vec::new();
    for folder in &folders {
        results.push((
            folder.as_path(),
            check_service_folder(folder, &catalog, &built_in)?,
        ));
    }

    print_findings(global, &results)?;
    if results
        .iter()
        .flat_map(|(_, files)| files)
        .any(Findings::has_errors)
    {
        return Err(CommandError::Reported(FailureKind::Usage));
    }
    Ok(())
}

fn print_findings(global: &GlobalArgs, results: &[(&Path, Vec<Findings>)]) -> OutputResult {
    let mut out = standard_output();
    if global.json {
        let files: Vec<&Findings> = results.iter().flat_map(|(_, files)| files).collect();
        return out.write_json(&json!({ "v": SCHEMA_VERSION, "files": files }));
    }
    for (folder, files) in results {
        for file in files {
            let findings = adopt_colors(&file.render(FindingStyle::Coloured));
            out.write_line(&format!("{findings}\n"))?;
        }

        let findings = files.iter().flat_map(|file| &file.findings);
        let errors = findings
            .clone()
            .filter(|finding| finding.severity == FindingSeverity::Error)
            .count();
        let (mark, summary) = match (errors, findings.count()) {
            (_, 0) => (StatusMark::Done, "no mistakes found".to_owned()),
            (0, warnings) => (StatusMark::Warning, count_noun(warnings, "warning")),
            _ => (StatusMark::Failed, count_noun(errors, "error")),
        };
        out.write_line(&format!(
            "{} {}: {summary}",
            mark.colored(),
            folder.display()
        ))?;
    }
    Ok(())
}

fn print_service_files(
    global: &GlobalArgs,
    args: &RenderServiceArgs,
) -> Result<(), CommandFailure> {
    let folders = require_service_folders(&args.dir)?;
    let services: Vec<ServiceName> = folders
        .iter()
        .flat_map(|folder| service_name_of_folder(folder))
        .collect();

    let mut global = global.clone();
    global.templates.extend(folders);
    let opened = open_inventory_offline(&global, &args.inventory.clone().into())?;
    let facts = assumed_facts(&opened.loaded.cluster);
    let input = PlanInput::of_new_hosts(&opened.loaded.cluster, &opened.catalog, &facts);
    let mut instances = plan(input).and_then(|_| rendered_files(input))?;

    instances.retain(|(id, _)| {
        services.contains(&id.service) && (args.only.is_empty() || args.only.contains(&id.host))
    });
    if instances.is_empty() {
        let cause = format!(
            "{} places no instance of {} on these hosts",
            opened.loaded.path.display(),
            args.dir.display()
        );
        return Err(usage_error(
            cause,
            "add the service under `services:`, or name another host with `--only`",
        ));
    }
    Ok(print_rendered_files(&global, &instances)?)
}

/// Prints the files with their secrets masked.
fn print_rendered_files(
    global: &GlobalArgs,
    instances: &[(InstanceId, Vec<DesiredFile>)],
) -> OutputResult {
    let mut out = standard_output();
    for (id, files) in instances {
        for file in files {
            let text: String = file
                .text
                .lines()
                .map(|line| mask_line(line) + "\n")
                .collect();
            if global.json {
                out.write_json_line(&json!({
                    "v": SCHEMA_VERSION, "instance": id, "host": id.host,
                    "path": file.path, "mode": file.mode, "text": text,
                }))?;
            } else {
                out.write_line(&format!("==> {id}: {} ({})\n{text}", file.path, file.mode))?;
            }
        }
    }
    Ok(())
}
