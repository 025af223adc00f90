//! `sdtd replace`: restores the instances of a dead host or disk with the same node IDs, on that
//! host or another one.

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_catalog::Catalog;
use sdtd_inventory::host_replacement::replace_host;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_run::prepare::RequestedAction;

use crate::cli::args::data_moves::ThrottleArg;
use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::args::roll::{AcceptLossArg, AcceptOutageArg};
use crate::cli::args::timings::TimingsArg;
use crate::cli::context::change::{RequestedChange, apply_request};
use crate::cli::context::inventory::{OpenedInventory, open_inventory};
use crate::cli::context::inventory_edit::{InventoryEdit, open_with_edit};
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::CommandResult;

#[derive(Debug, Args)]
pub struct ReplaceArgs {
    /// The host that is dead, or got an empty disk. Its instances copy their data from the other hosts.
    host: String,
    /// Another host of the inventory that takes over its instances, with the same numbers.
    #[arg(long, value_name = "HOST")]
    with: Option<HostName>,
    #[command(flatten)]
    inventory: InventoryArg,
    #[command(flatten)]
    moving: ThrottleArg,
    #[command(flatten)]
    accept: AcceptOutageArg,
    #[command(flatten)]
    loss: AcceptLossArg,
    #[command(flatten)]
    timings: TimingsArg,
}

/// Runs `sdtd replace`. With `--with` it also edits the inventory, once the user agrees.
pub(crate) async fn run_replace_command(global: &GlobalArgs, args: &ReplaceArgs) -> CommandResult {
    let (mut name, mut inventory) = (args.host.clone(), args.inventory.clone());
    inventory.separate_from_subject("host", &mut name)?;
    let host = name.parse::<HostName>().map_err(|error| {
        CommandFailure::from_error(FailureKind::Usage, ErrorCode::InvalidArgument, error)
    })?;

    let (opened, edit) = match &args.with {
        None => (open_inventory(global, &inventory)?, None),
        Some(by) => open_with_replacement(global, &inventory, &host, by)?,
    };
    if args.with.is_none() {
        check_host_exists(&opened, &host, "")?;
    }

    let run = begin_run(global, opened, "replace", UnreachablePolicy::OutOfReach).await?;
    let throttle = args.moving.bytes_per_second();
    let action = match args.with.clone() {
        None => RequestedAction::RestoreHost { host, throttle },
        Some(by) => RequestedAction::ReplaceHost { host, by, throttle },
    };
    let request = args.loss.add_to(args.accept.request(action));
    let change = RequestedChange { request, edit };
    apply_request(global, run, change, &args.timings).await
}

fn open_with_replacement(
    global: &GlobalArgs,
    inventory: &InventoryArg,
    host: &HostName,
    replacement: &HostName,
) -> Result<(OpenedInventory, Option<InventoryEdit>), CommandFailure> {
    if replacement == host {
        let cause = format!("{replacement} can't replace itself with `--with`");
        let help = format!("`sdtd replace {replacement}` restores it under its own name");
        return Err(CommandFailure::new(
            FailureKind::Usage,
            Problem::new(ErrorCode::InvalidArgument, cause).with_help(help),
        ));
    }

    let before = open_inventory(global, inventory)?;
    check_host_exists(
        &before,
        replacement,
        &format!(
            "; add it there, such as `{replacement}: ADDRESS`, and run the same command again"
        ),
    )?;

    let edit_inventory = |catalog: &Catalog, text: &str| {
        let is_host_list =
            |service: &str, key: &str| key == "on" || is_role_hosts_key(catalog, service, key);
        replace_host(text, host.as_str(), replacement.as_str(), &is_host_list).map_err(|error| {
            let help = format!(
                "remove {host} from the inventory yourself, and run the same command again"
            );
            CommandFailure::new(
                FailureKind::Usage,
                Problem::new(ErrorCode::InventoryNotEditable, error.to_string()).with_help(help),
            )
        })
    };
    open_with_edit(global, inventory, edit_inventory)
}

/// Whether `key` holds the number or the hosts of one of a service's roles.
fn is_role_hosts_key(catalog: &Catalog, service: &str, key: &str) -> bool {
    let folder = catalog.iter().find(|(name, _)| name.as_str() == service);
    let mut roles = folder
        .into_iter()
        .flat_map(|(_, folder)| folder.descriptor.roles.values());
    roles.any(|role| role.count.inventory_key() == Some(key))
}

/// `help_suffix` is appended to the error's help.
fn check_host_exists(
    opened: &OpenedInventory,
    host: &HostName,
    help_suffix: &str,
) -> Result<(), CommandFailure> {
    let hosts = &opened.loaded.cluster.hosts;
    if hosts.contains_key(host) {
        return Ok(());
    }
    let names: Vec<&str> = hosts.keys().map(HostName::as_str).collect();
    let cause = format!("there is no host `{host}` in the inventory");
    let help = format!("`hosts:` has {}{help_suffix}", names.join(", "));
    Err(CommandFailure::new(
        FailureKind::Usage,
        Problem::new(ErrorCode::UnknownHost, cause).with_help(help),
    ))
}
