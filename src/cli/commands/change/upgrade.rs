//! `sdtd upgrade`: changes a service's version in the inventory, and deploys it with a rolling
//! restart. Finalizing the upgrade can't be undone.

use clap::{Args, ValueHint};

use crate::failure::{CommandFailure, FailureKind};
use sdtd_catalog::Catalog;
use sdtd_inventory::edit::add_missing_map;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ServiceName;
use sdtd_run::prepare::RequestedAction;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::{InventoryArg, InventoryOption};
use crate::cli::args::roll::RollArgs;
use crate::cli::args::timings::TimingsArg;
use crate::cli::context::change::{RequestedChange, apply_request};
use crate::cli::context::inventory_edit::{open_with_edit, set_setting};
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::CommandResult;

/// Arguments of `sdtd upgrade`.
#[derive(Debug, Args)]
#[command(
    override_usage = "sdtd upgrade [OPTIONS] <SERVICE> <VERSION> [INVENTORY]\n       \
                            sdtd upgrade [OPTIONS] <SERVICE> --finalize [INVENTORY]"
)]
pub struct UpgradeArgs {
    /// The service.
    service: String,
    /// The new version, or a line such as 3.9 for its newest patch; or the earlier version, to go back before the new one is finalized.
    #[arg(required_unless_present = "finalize")]
    version: Option<String>,
    /// The inventory; by default $SDTD_INVENTORY, ./inventory.yaml, or the one deployed last.
    #[arg(value_name = "INVENTORY", value_hint = ValueHint::FilePath, conflicts_with = "inventory_file")]
    last: Option<String>,
    #[command(flatten)]
    inventory: InventoryOption,
    /// Make the new version permanent: enable its new features. This can't be undone.
    #[arg(long)]
    finalize: bool,
    #[command(flatten)]
    roll_args: RollArgs,
    #[command(flatten)]
    timings: TimingsArg,
}

struct UpgradeRequest {
    service: ServiceName,
    upgrade: UpgradeAction,
}

enum UpgradeAction {
    /// Change the service to this version.
    Version(String),
    /// Finalize the upgrade to the version that runs now.
    Finalized,
}

/// Runs `sdtd upgrade`. The inventory is edited only once the user agrees.
pub(crate) async fn run_upgrade_command(global: &GlobalArgs, args: &UpgradeArgs) -> CommandResult {
    let (UpgradeRequest { service, upgrade }, inventory) = parse_request(args)?;
    let (opened, edit) = open_with_edit(global, &inventory, |catalog, text| match &upgrade {
        UpgradeAction::Version(version) => set_version(catalog, text, &service, version),
        UpgradeAction::Finalized => Ok(text.to_owned()),
    })?;
    if !opened.loaded.cluster.services.contains_key(&service) {
        let cause = format!("the cluster has no service `{service}`");
        return Err(CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::UnknownInstance,
            cause,
        )
        .into());
    }

    let run = begin_run(global, opened, "upgrade", UnreachablePolicy::Fatal).await?;
    let action = match upgrade {
        UpgradeAction::Version(_) => RequestedAction::default(),
        UpgradeAction::Finalized => RequestedAction::FinalizeUpgrade(service),
    };
    let request = args.roll_args.request(action);
    let change = RequestedChange { request, edit };
    apply_request(global, run, change, &args.timings).await
}

/// Returns the inventory's text with another version of a service.
fn set_version(
    catalog: &Catalog,
    text: &str,
    service: &ServiceName,
    version: &str,
) -> Result<String, CommandFailure> {
    let descriptor = catalog.service_folder(service).map(|f| &f.descriptor);

    // Most inventories leave out the runtime that their services need. If it can't be added,
    // `set_setting` fails too, and says what to write.
    let with_runtime = descriptor
        .filter(|descriptor| descriptor.is_java_runtime())
        .and_then(|_| add_missing_map(text, &["services", service.as_str()]).ok());
    let text = with_runtime.as_deref().unwrap_or(text);

    // Resolve a release line such as 3.9 to its newest patch. Written into the inventory as it is,
    // the line would keep the running patch.
    let newest = descriptor.and_then(|descriptor| descriptor.newest_version_named(version));
    set_setting(text, service.as_str(), "version", newest.unwrap_or(version))
}

/// Separates service, version and inventory in the positional arguments.
fn parse_request(args: &UpgradeArgs) -> Result<(UpgradeRequest, InventoryArg), CommandFailure> {
    let options = [
        Some(&args.service),
        args.version.as_ref(),
        args.last.as_ref(),
    ];
    let mut arguments: Vec<String> = options.into_iter().flatten().cloned().collect();
    let subjects = if args.finalize { 1 } else { 2 };
    let is_versioned = arguments.iter().skip(1).any(|arg| looks_like_version(arg));
    let inventory = args.inventory.take_beyond(subjects, &mut arguments);

    let upgrade = match (arguments.get(1), args.finalize) {
        (_, true) if is_versioned || arguments.len() > subjects => {
            let problem = Problem::new(
                ErrorCode::InvalidArgument,
                "one run can't change the version and finalize it",
            )
            .with_help("change the version first, and finalize it once the cluster is healthy");
            return Err(CommandFailure::new(FailureKind::Usage, problem));
        }
        (_, true) => UpgradeAction::Finalized,
        (Some(version), false) => UpgradeAction::Version(version.clone()),
        (None, false) => {
            return Err(CommandFailure::from_cause(
                FailureKind::Usage,
                ErrorCode::InvalidArgument,
                "the version is missing",
            ));
        }
    };

    let service = arguments[0].parse::<ServiceName>();
    let service = service.map_err(|error| {
        CommandFailure::from_error(FailureKind::Usage, ErrorCode::InvalidArgument, error)
    })?;
    Ok((UpgradeRequest { service, upgrade }, inventory))
}

fn looks_like_version(arg: &str) -> bool {
    arg.chars().all(|c| c.is_ascii_digit() || c == '.')
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, Parser as _};

    use super::*;
    use crate::cli::{Cli, Command};

    fn words(words: &str) -> Result<(Option<String>, Option<&'static str>), CommandFailure> {
        let all = format!("sdtd upgrade {words}");
        let cli = Cli::try_parse_from(all.split(' ')).expect("known words");
        let Command::Upgrade(args) = cli.command else {
            panic!("another command");
        };
        let (request, inventory) = parse_request(&args)?;
        assert_eq!(request.service.as_str(), "db", "{words}");
        let file = inventory.file().map(|file| {
            assert_eq!(file, std::path::Path::new("my.yaml"), "{words}");
            "my.yaml"
        });
        Ok(match request.upgrade {
            UpgradeAction::Version(version) => (Some(version), file),
            UpgradeAction::Finalized => (None, file),
        })
    }

    #[test]
    fn a_runtime_that_the_inventory_leaves_out_is_added_with_its_version() {
        let catalog = Catalog::load(&[]).unwrap();
        let mut services = catalog.iter();
        let runtime = services.find(|(_, folder)| folder.descriptor.is_java_runtime());
        let (name, _) = runtime.unwrap();

        let text = set_version(&catalog, "services:\n  db: {}\n", name, "99.0.1").unwrap();
        let expected = format!("services:\n  {name}: {{ version: 99.0.1 }}\n  db: {{}}\n");
        assert_eq!(text, expected);
        assert!(set_version(&catalog, &text, &"other".parse().unwrap(), "1").is_err());
    }

    #[test]
    fn version_and_finalize_are_mutually_exclusive() {
        let file = || Some("my.yaml");
        let version = || Some("3.9".to_owned());
        assert_eq!(words("db 3.9").unwrap(), (version(), None));
        assert_eq!(words("db 3.9 my.yaml").unwrap(), (version(), file()));
        assert_eq!(words("db --finalize").unwrap(), (None, None));
        assert_eq!(words("db --finalize my.yaml").unwrap(), (None, file()));
        assert_eq!(words("db my.yaml --finalize").unwrap(), (None, file()));
        assert_eq!(words("-i my.yaml db 3.9").unwrap(), (version(), file()));
        assert_eq!(words("db 3.9 -i my.yaml").unwrap(), (version(), file()));
        assert_eq!(words("db --finalize -i my.yaml").unwrap(), (None, file()));
        assert!(words("db 3.9 --finalize").is_err());
        assert!(words("db 3.9 my.yaml --finalize").is_err());
        assert!(words("db 3.9 --finalize -i my.yaml").is_err());
        assert!(Cli::try_parse_from(["sdtd", "upgrade", "db"]).is_err());
        Cli::command().debug_assert();
    }
}
