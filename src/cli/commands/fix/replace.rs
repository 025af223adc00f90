//! `sdtd replace`: restores the instances of a dead host or disk with the same node IDs, on that
//! host or another one.

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_catalog::Catalog;
use sdtd_inventory::edit::set_scalar;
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
use crate::cli::error::{CommandResult, usage_error};

#[derive(Debug, Args)]
pub struct ReplaceArgs {
    /// The host that is dead, or got an empty disk. Its instances copy their data from the other hosts.
    host: String,
    /// Another host that takes over its instances, with the same numbers. With an address, it is added to the inventory.
    #[arg(long, value_name = "HOST[=ADDRESS]", value_parser = parse_spare)]
    with: Option<SpareHost>,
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

/// The host that takes over.
#[derive(Debug, Clone)]
struct SpareHost {
    name: HostName,
    address: Option<String>,
}

fn parse_spare(text: &str) -> Result<SpareHost, String> {
    let (name, address) = match text.split_once('=') {
        Some((_, "")) => return Err("write the address after `=`".to_owned()),
        Some((name, address)) => (name, Some(address.to_owned())),
        None => (text, None),
    };
    let name = name
        .parse::<HostName>()
        .map_err(|error| error.to_string())?;
    Ok(SpareHost { name, address })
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
        Some(SpareHost { name: by, .. }) => RequestedAction::ReplaceHost { host, by, throttle },
    };
    let request = args.loss.add_to(args.accept.request(action));
    let change = RequestedChange { request, edit };
    apply_request(global, run, change, &args.timings).await
}

fn open_with_replacement(
    global: &GlobalArgs,
    inventory: &InventoryArg,
    host: &HostName,
    spare: &SpareHost,
) -> Result<(OpenedInventory, Option<InventoryEdit>), CommandFailure> {
    let replacement = &spare.name;
    if replacement == host {
        let cause = format!("{replacement} can't replace itself with `--with`");
        let help = format!("`sdtd replace {replacement}` restores it under its own name");
        return Err(CommandFailure::new(
            FailureKind::Usage,
            Problem::new(ErrorCode::InvalidArgument, cause).with_help(help),
        ));
    }

    let before = open_inventory(global, inventory)?;
    let new_address = find_new_address(&before, spare)?;

    let edit_inventory = |catalog: &Catalog, text: &str| {
        let is_host_list =
            |service: &str, key: &str| key == "on" || is_role_hosts_key(catalog, service, key);
        let with_spare = new_address.map_or_else(
            || Ok(text.to_owned()),
            |address| set_scalar(text, &["hosts", replacement.as_str()], address),
        );
        let edited = with_spare.and_then(|text| {
            replace_host(&text, host.as_str(), replacement.as_str(), &is_host_list)
        });
        edited.map_err(|error| {
            let help = format!(
                "write {replacement} in the place of {host} into the inventory yourself, and run the same command again"
            );
            CommandFailure::new(
                FailureKind::Usage,
                Problem::new(ErrorCode::InventoryNotEditable, error.to_string()).with_help(help),
            )
        })
    };
    open_with_edit(global, inventory, edit_inventory)
}

/// Returns the spare's address if the inventory lacks that host. It has the host already when an
/// interrupted command is run again.
fn find_new_address<'a>(
    opened: &OpenedInventory,
    spare: &'a SpareHost,
) -> Result<Option<&'a str>, CommandFailure> {
    let name = &spare.name;
    let listed = opened.loaded.cluster.hosts.get(name);
    match (spare.address.as_deref(), listed) {
        (None, _) => {
            let help = format!("; to add it, write `--with {name}=ADDRESS`");
            check_host_exists(opened, name, &help).map(|()| None)
        }
        (Some(address), Some(listed)) if listed.address != address => {
            let cause = format!("the inventory has {name} at {}", listed.address);
            let help = format!("write `--with {name}`, or give the new host another name");
            Err(usage_error(cause, &help))
        }
        (address, listed) => Ok(address.filter(|_| listed.is_none())),
    }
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
