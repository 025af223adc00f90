//! `sdtd bundle`: all packages that an inventory needs as one file, for a site without a network.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_facts::HostFacts;
use sdtd_inventory::HostConnection;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, RunPhase, RunSummary};
use sdtd_model::id::CpuArchitecture;
use sdtd_packages::{
    DEFAULT_PYTHON, HostPlatform, PackageCache, PackageError, PackageRequest, WrittenBundle,
    write_bundle,
};
use sdtd_plan::{
    ClusterState, PlanInput, added_package_requests, choose_versions, missing_packages,
    package_search, planned_placement, release_with_python,
};
use sdtd_run::prepare::fetch_packages;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::inventory::{OpenedInventory, open_inventory_offline};
use crate::cli::context::reporters::{RunReporters, start_reporting};
use crate::cli::context::resources::package_cache;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::{CommandError, CommandResult};
use crate::exit_code::exit_code;
use crate::report::{count_noun, format_bytes};

#[derive(Debug, Args)]
pub struct BundleArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// The file to write; by default ./sdtd-packages-CLUSTER.tar.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// The architectures of the hosts (x86_64, aarch64, armhf); by default that of this machine.
    #[arg(long, value_name = "ARCH,…", value_delimiter = ',', value_parser = CpuArchitecture::parse_any)]
    arch: Vec<CpuArchitecture>,
    /// The version of Python on the hosts: Debian 12 has 3.11, Debian 13 has 3.13. It decides the wheels, and the Java of a new cluster.
    #[arg(long, value_name = "VERSION", default_value = DEFAULT_PYTHON)]
    python: String,
}

/// Runs `sdtd bundle`. It downloads what the cache lacks, and contacts no host.
///
/// # Errors
/// When the inventory is wrong, a package is found nowhere, or the file can't be written.
pub(crate) async fn run_bundle_command(global: &GlobalArgs, args: &BundleArgs) -> CommandResult {
    let opened = open_inventory_offline(global, &args.inventory)?;
    let archs = requested_architectures(args)?;

    let cluster = &opened.loaded.cluster.name;
    let usual = || PathBuf::from(format!("sdtd-packages-{cluster}.tar"));
    let out = args.out.clone().unwrap_or_else(usual);
    let folder = out.parent().filter(|path| !path.as_os_str().is_empty());
    if let Some(folder) = folder.filter(|path| !path.is_dir()) {
        // Report this before the downloads, which may take an hour.
        let why = format!("the folder {} does not exist", folder.display());
        return Err(CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::LocalFileFailed,
            why,
        )
        .into());
    }

    let BundleContents {
        requests,
        from_distribution,
    } = list_contents(&opened, &archs, &args.python)?;
    let cache = Arc::new(package_cache(global, &opened.dirs, &opened.loaded));
    let reporters = start_reporting(global, &opened, "bundle", UnreachablePolicy::Ignore);
    if args.arch.is_empty() && has_remote_hosts(&opened) {
        let text = format!(
            "the packages are for {}, like this machine",
            list_architectures(&archs)
        );
        let help = "if the hosts differ, name their architectures: `--arch aarch64`, `--arch x86_64,aarch64`";
        let problem = Problem::new(ErrorCode::WrongArchitecture, text);
        reporters.events.emit_warning(problem.with_help(help));
    }

    if !from_distribution.is_empty() {
        let text = format!(
            "the bundle lacks what only the hosts' distribution has: {}",
            from_distribution.into_iter().collect::<Vec<_>>().join(", ")
        );
        let help = "install these packages while the hosts can reach their mirrors; `sdtd check` names them";
        let problem = Problem::new(ErrorCode::PackageNotFound, text);
        reporters.events.emit_warning(problem.with_help(help));
    }

    let result = create_bundle(&reporters, &cache, requests, &out).await;
    let summary = run_summary(&result, &out, &archs);
    let kind = result.err().map(|_| FailureKind::Failed);
    reporters.finish_with_summary(summary).await;
    kind.map_or(Ok(()), |kind| Err(CommandError::Reported(kind)))
}

fn requested_architectures(args: &BundleArgs) -> Result<BTreeSet<CpuArchitecture>, CommandFailure> {
    if !args.arch.is_empty() {
        return Ok(args.arch.iter().copied().collect());
    }
    if let Some(arch) = CpuArchitecture::current() {
        return Ok(BTreeSet::from([arch]));
    }

    let cause = "hosts can't have this machine's architecture";
    let problem = Problem::new(ErrorCode::InvalidArgument, cause)
        .with_help("name the architecture of the hosts with `--arch`");
    Err(CommandFailure::new(FailureKind::Usage, problem))
}

fn list_architectures(archs: &BTreeSet<CpuArchitecture>) -> String {
    let names: Vec<String> = archs.iter().map(CpuArchitecture::to_string).collect();
    names.join(" and ")
}

fn has_remote_hosts(opened: &OpenedInventory) -> bool {
    let mut hosts = opened.loaded.cluster.hosts.values();
    hosts.any(|host| !matches!(host.connection, HostConnection::Local { .. }))
}

#[derive(Default)]
struct BundleContents {
    requests: Vec<PackageRequest>,
    /// The services that have no other source than the Linux distribution.
    from_distribution: BTreeSet<String>,
}

/// Lists the packages for a first deploy on hosts of `archs`. Fails if the inventory chooses the
/// Linux distribution for a package that has other sources.
fn list_contents(
    opened: &OpenedInventory,
    archs: &BTreeSet<CpuArchitecture>,
    python_version: &str,
) -> Result<BundleContents, CommandFailure> {
    let catalog = &opened.catalog;
    let release = release_with_python(python_version).unwrap_or_default();
    let mut contents = BundleContents::default();
    let mut problems = Vec::new();
    for arch in archs {
        let cluster = &mut opened.loaded.cluster.clone();
        let bare = |name: &sdtd_model::id::HostName| HostFacts {
            release: release.to_owned(),
            ..HostFacts::bare(name.as_str(), *arch, 0)
        };
        let names = cluster.hosts.keys();
        let facts: BTreeMap<_, _> = names.map(|name| (name.clone(), bare(name))).collect();
        choose_versions(cluster, catalog, &facts, &ClusterState::default());

        let placement = planned_placement(PlanInput::of_new_hosts(cluster, catalog, &facts));
        let added = added_package_requests(cluster, &placement, &facts);
        contents.requests.extend(added.libraries.into_values());
        for (service, _) in missing_packages(cluster, catalog, &placement, &facts) {
            let platform = HostPlatform {
                arch: *arch,
                python_version: python_version.to_owned(),
            };
            let input = PlanInput::of_new_hosts(cluster, catalog, &facts);
            let search = package_search(input, &(service.clone(), platform)).map_err(|e| {
                CommandFailure::from_error(FailureKind::Usage, ErrorCode::CatalogInvalid, e)
            })?;
            let request = search.request;

            let package = catalog
                .service_folder(&service)
                .and_then(|folder| folder.descriptor.package.as_ref());
            let mut sources = package.into_iter().flat_map(|package| &package.sources);
            if !request.sources.is_empty() || request.given.is_some() {
                contents.requests.push(request);
            } else if sources.all(|source| source.is_distribution()) {
                contents.from_distribution.insert(request.name);
            } else {
                problems.push(only_in_distribution_problem(&request));
            }
        }
    }

    CommandFailure::if_any(FailureKind::Usage, problems)?;
    Ok(contents)
}

fn only_in_distribution_problem(request: &PackageRequest) -> Problem {
    let (name, version) = (&request.name, &request.version);
    let cause = format!(
        "{name} {version} for {} can't be in a bundle: it comes from the hosts' distribution",
        request.arch
    );
    let help =
        format!("choose another `source:` for `{name}` in the inventory, or name a `package:`");
    Problem::new(ErrorCode::PackageNotFound, cause).with_help(help)
}

async fn create_bundle(
    reporters: &RunReporters,
    package_cache: &Arc<PackageCache>,
    requests: Vec<PackageRequest>,
    out: &Path,
) -> Result<WrittenBundle, Vec<Problem>> {
    let events = &reporters.events;
    events.emit_phase(RunPhase::Packages);
    let found = fetch_packages(package_cache, requests, events).await?;

    events.emit_phase(RunPhase::Bundle);
    write_bundle(out, found).await.map_err(|error| {
        let problem = Problem::new(error.code(), error.to_string());
        let help =
            "a package in the cache is damaged: delete the cache, then run the same command again";
        vec![match error {
            PackageError::Bundle { .. } => problem.with_help(help),
            _ => problem,
        }]
    })
}

fn run_summary(
    result: &Result<WrittenBundle, Vec<Problem>>,
    out: &Path,
    archs: &BTreeSet<CpuArchitecture>,
) -> RunSummary {
    match result {
        Ok(WrittenBundle { packages, size }) => RunSummary {
            headline: format!(
                "{}: {} for {}, {}",
                out.display(),
                count_noun(*packages, "package"),
                list_architectures(archs),
                format_bytes(*size)
            ),
            next: vec![format!(
                "copy it, the inventory and sdtd to the other site, then run: sdtd deploy --packages {}",
                out.display()
            )],
            ..RunSummary::default()
        },
        Err(problems) => RunSummary {
            exit: exit_code(FailureKind::Failed),
            headline: "no bundle was written".to_owned(),
            problems: problems.clone(),
            ..RunSummary::default()
        },
    }
}
