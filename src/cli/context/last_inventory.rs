//! Finds a command's inventory, also if the user names none.

use std::path::{Path, PathBuf};

use tracing::debug;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use crate::cli::args::inventory::InventoryArg;

use super::user_folders::UserFolders;

/// Returns the inventory's path: as given, `$SDTD_INVENTORY`, `./inventory.yaml`, or the one
/// deployed last. Fails if there is none of these.
pub fn find_inventory(
    inventory: &InventoryArg,
    dirs: &UserFolders,
) -> Result<PathBuf, CommandFailure> {
    if let Some(given) = inventory.file() {
        return Ok(given.to_path_buf());
    }
    if let Some(named) = std::env::var_os("SDTD_INVENTORY") {
        return Ok(named.into());
    }
    let in_current_folder = PathBuf::from("inventory.yaml");
    if in_current_folder.is_file() {
        return Ok(in_current_folder);
    }
    match std::fs::read_to_string(last_inventory_file(dirs)) {
        Ok(text) => return Ok(text.trim().into()),
        Err(error) => debug!(%error, "could not read which inventory was deployed last"),
    }

    let cause = "no inventory was named, and there is no ./inventory.yaml";
    let problem = Problem::new(ErrorCode::InventoryUnreadable, cause)
        .with_help("write one with `sdtd init`, or name it, such as `sdtd deploy FILE`");
    Err(CommandFailure::new(FailureKind::Usage, problem))
}

fn last_inventory_file(dirs: &UserFolders) -> PathBuf {
    dirs.state.join("last-inventory")
}

/// Stores the path of a deployed inventory, for later commands without one. Ignores errors.
pub fn remember_inventory(dirs: &UserFolders, path: &Path) {
    let written = std::path::absolute(path).and_then(|path| {
        std::fs::create_dir_all(&dirs.state)?;
        std::fs::write(last_inventory_file(dirs), format!("{}\n", path.display()))
    });
    // Only a convenience: where it can't be written, the next command asks for a name.
    if let Err(error) = written {
        debug!(%error, "could not remember the inventory");
    }
}
