//! A command's edit of the user's inventory. It is shown with the plan, and written only once the
//! user agrees.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use anyhow::Context;
use similar::{ChangeTag, TextDiff};

use crate::failure::{CommandFailure, FailureKind};
use sdtd_catalog::Catalog;
use sdtd_inventory::edit::set_scalar;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::text_input::read_small_text;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::output_file::{FileAccess, write_output_file};

use super::inventory::{OpenedInventory, open_edited_inventory};

/// An edit of the inventory that is not written yet.
#[derive(Debug, Clone)]
pub struct InventoryEdit {
    /// The inventory's path.
    pub path: PathBuf,
    /// The lines that change, marked with `-` and `+`.
    pub diff: String,
    before: String,
    text: String,
}

impl InventoryEdit {
    /// Writes the changed inventory.
    ///
    /// # Errors
    /// When the file can't be written, or is no longer as it was when the change was shown.
    pub fn write(&self) -> Result<(), CommandFailure> {
        let path = self.path.display();
        // A symlink is followed only to the inventory whose edit was shown.
        let target = self
            .path
            .canonicalize()
            .unwrap_or_else(|_| self.path.clone());
        if !read_small_text(&target).is_ok_and(|now| now == self.before) {
            let cause = format!("{path} has changed since it was read, so it was not edited");
            let help = "run the same command again";
            return Err(CommandFailure::new(
                FailureKind::Refused,
                Problem::new(ErrorCode::PlanOutdated, cause).with_help(help),
            ));
        }
        write_inventory(&target, &self.text)?;
        Ok(())
    }
}

/// Opens the inventory with its text changed in memory. The edit is `None` if nothing changes.
///
/// # Errors
/// When the inventory is invalid before or after the change, or `change` fails.
pub fn open_with_edit(
    global: &GlobalArgs,
    inventory: &InventoryArg,
    change: impl FnOnce(&Catalog, &str) -> Result<String, CommandFailure>,
) -> Result<(OpenedInventory, Option<InventoryEdit>), CommandFailure> {
    let mut before = String::new();
    let opened = open_edited_inventory(global, inventory, |catalog, text| {
        text.clone_into(&mut before);
        change(catalog, text)
    })?;
    let edit = InventoryEdit {
        path: opened.loaded.path.clone(),
        diff: changed_lines(&before, &opened.loaded.text),
        text: opened.loaded.text.clone(),
        before,
    };
    Ok((opened, Some(edit).filter(|edit| edit.text != edit.before)))
}

/// Returns the inventory's text with a service's `key` set to `value`.
pub(crate) fn set_setting(
    text: &str,
    service: &str,
    key: &str,
    value: &str,
) -> Result<String, CommandFailure> {
    set_scalar(text, &["services", service, key], value).map_err(|error| {
        let help = format!(
            "write `services: {{ {service}: {{ {key}: {value} }} }}`; then run `sdtd deploy`"
        );
        CommandFailure::new(
            FailureKind::Usage,
            Problem::new(ErrorCode::InventoryNotEditable, error.to_string()).with_help(help),
        )
    })
}

fn changed_lines(before: &str, after: &str) -> String {
    let mut out = String::new();
    for change in TextDiff::from_lines(before, after).iter_all_changes() {
        let mark = match change.tag() {
            ChangeTag::Delete => '-',
            ChangeTag::Insert => '+',
            ChangeTag::Equal => continue,
        };
        let _ = writeln!(out, "  {mark} {}", change.value().trim_end());
    }
    out
}

/// Writes an inventory atomically. Preserves an existing file's permissions, and replaces a symlink.
pub(crate) fn write_inventory(path: &Path, text: &str) -> anyhow::Result<()> {
    write_output_file(path, text, FileAccess::Usual)
        .with_context(|| format!("can't write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn setting_is_inserted_then_overwritten() {
        let text = "services: { db: { nodes: 3 } }\n";
        let inserted = set_setting(text, "db", "version", "3.9.1").unwrap();
        assert_eq!(inserted, "services: { db: { version: 3.9.1, nodes: 3 } }\n");
        let changed = set_setting(&inserted, "db", "version", "4.1.1").unwrap();
        assert_eq!(changed, "services: { db: { version: 4.1.1, nodes: 3 } }\n");
    }

    #[test]
    fn concurrently_modified_inventory_is_not_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("inventory.yaml");
        let edit = InventoryEdit {
            path: path.clone(),
            diff: String::new(),
            before: "brokers: 3\n".to_owned(),
            text: "brokers: 5\n".to_owned(),
        };
        std::fs::write(&path, "brokers: 4\n").unwrap();
        assert_eq!(edit.write().unwrap_err().kind, FailureKind::Refused);
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "brokers: 4\n");
        std::fs::write(&path, &edit.before).unwrap();
        edit.write().unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), edit.text);
    }

    #[test]
    fn an_edited_inventory_keeps_its_permissions_despite_the_umask() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("inventory.yaml");
        std::fs::write(&path, "old").unwrap();
        for mode in [0o600, 0o664, 0o666] {
            std::fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
            write_inventory(&path, "new").unwrap();
            assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, mode);
        }
    }
}
