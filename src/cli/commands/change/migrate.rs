//! `sdtd migrate`: changes a fixed setting of a running cluster in phases, which can be undone
//! until it is finalized.

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::SettingMigration;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ServiceName;
use sdtd_run::prepare::RequestedAction;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::args::roll::RollArgs;
use crate::cli::args::timings::TimingsArg;
use crate::cli::context::change::{RequestedChange, apply_request};
use crate::cli::context::inventory::OpenedInventory;
use crate::cli::context::inventory_edit::{InventoryEdit, open_with_edit, set_setting};
use crate::cli::context::operator::confirm_by_name;
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::CommandResult;

#[derive(Debug, Args)]
pub struct MigrateArgs {
    /// The migration, such as `kraft`.
    way: String,
    #[command(flatten)]
    inventory: InventoryArg,
    /// Undo the migration; possible until it is finalized.
    #[arg(long, conflicts_with = "finalize")]
    undo: bool,
    /// Finish the migration for good. This can't be undone.
    #[arg(long)]
    finalize: bool,
    #[command(flatten)]
    roll: RollArgs,
    #[command(flatten)]
    timings: TimingsArg,
}

/// A migration of the catalog, with the service and the setting that it changes.
struct AvailableMigration {
    service: ServiceName,
    setting: String,
    migration: SettingMigration,
}

/// Runs `sdtd migrate`. The inventory is edited only once the user agrees.
pub(crate) async fn run_migrate_command(global: &GlobalArgs, args: &MigrateArgs) -> CommandResult {
    let (opened, edit, found) = open_with_migration(global, args)?;
    if !opened.loaded.cluster.services.contains_key(&found.service) {
        let cause = format!("the cluster has no service `{}`", found.service);
        return Err(CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::UnknownInstance,
            cause,
        )
        .into());
    }

    let run = begin_run(global, opened, "migrate", UnreachablePolicy::Fatal).await?;
    if args.finalize {
        let AvailableMigration { migration, .. } = &found;
        let what = format!(
            "After this the cluster can't return from `{}` to `{}`.",
            migration.to, migration.from
        );
        if let Err(failure) = confirm_by_name(global, &run, "finalizing", &what).await {
            return Err(run.fail(failure, "nothing was changed").await);
        }
    }

    let action = if args.finalize {
        RequestedAction::FinalizeMigration(found.service)
    } else {
        RequestedAction::default()
    };
    let request = args.roll.request(action);
    let change = RequestedChange { request, edit };
    apply_request(global, run, change, &args.timings).await
}

/// Opens the inventory with the migration's target value set in memory; with `--undo`, its source.
fn open_with_migration(
    global: &GlobalArgs,
    args: &MigrateArgs,
) -> Result<(OpenedInventory, Option<InventoryEdit>, AvailableMigration), CommandFailure> {
    let (mut name, mut inventory) = (args.way.clone(), args.inventory.clone());
    inventory.separate_from_subject("migration", &mut name)?;

    let mut migration = None;
    let (opened, edit) = open_with_edit(global, &inventory, |catalog, text| {
        let found = find_migration(catalog, &name)?;
        let value = if args.undo {
            &found.migration.from
        } else {
            &found.migration.to
        };
        let text = set_setting(text, found.service.as_str(), &found.setting, value);
        migration = Some(found);
        text
    })?;

    let unknown_migration_error = || {
        CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::InvalidArgument,
            format!("there is no migration `{name}`"),
        )
    };
    Ok((opened, edit, migration.ok_or_else(unknown_migration_error)?))
}

/// Finds a migration of any service by name. The error lists all known migrations.
fn find_migration(catalog: &Catalog, name: &str) -> Result<AvailableMigration, CommandFailure> {
    let mut known = Vec::new();
    for (service, folder) in catalog.iter() {
        for (setting, spec) in folder.descriptor.settings.iter() {
            for migration in spec
                .migrations
                .iter()
                .filter(|migration| migration.stop.is_none())
            {
                if migration.name == name {
                    return Ok(AvailableMigration {
                        service: service.clone(),
                        setting: setting.clone(),
                        migration: migration.clone(),
                    });
                }
                known.push(format!("`{}`", migration.name));
            }
        }
    }

    let cause = format!("there is no migration `{name}`");
    let problem = Problem::new(ErrorCode::InvalidArgument, cause)
        .with_help(format!("the catalog has {}", known.join(", ")));
    Err(CommandFailure::new(FailureKind::Usage, problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn migration_is_found_by_name() {
        let catalog = Catalog::load(&[]).unwrap();
        let found = find_migration(&catalog, "kraft").ok().unwrap();
        assert_eq!(
            (found.setting.as_str(), found.migration.to.as_str()),
            ("mode", "kraft")
        );
        let failure = find_migration(&catalog, "elsewhere").err().unwrap();
        assert_eq!(
            failure.problems[0].help.as_deref(),
            Some("the catalog has `kraft`")
        );
    }
}
