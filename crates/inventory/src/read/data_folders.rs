//! Reads `data:`, the directories on the hosts that hold a service's persistent data.

use sdtd_model::error_code::ErrorCode;

use super::reader::InventoryReader;
use crate::diagnostics::finding::Finding;
use crate::schema::service_options::DataFolderLimit;
use crate::yaml::tree::{YamlNode, YamlValue};

/// Reads `data:`, a folder on the hosts or, if `limit` allows, several.
pub(super) fn read_folders(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
    limit: DataFolderLimit,
) -> Vec<String> {
    let nodes = match &node.value {
        YamlValue::Seq(items) if items.is_empty() => {
            reader.add_finding(
                Finding::error(ErrorCode::InvalidValue, node.span, "`data` is empty")
                    .with_help("name a folder, or remove the key"),
            );
            return Vec::new();
        }
        YamlValue::Seq(items) if items.len() > 1 && limit == DataFolderLimit::One => {
            let help = "name a single folder";
            reader.add_finding(
                Finding::error(
                    ErrorCode::InvalidValue,
                    node.span,
                    "this service keeps its data in one folder",
                )
                .with_help(help),
            );
            return Vec::new();
        }
        YamlValue::Seq(items) => items.as_slice(),
        _ => std::slice::from_ref(node),
    };

    nodes
        .iter()
        .filter_map(|node| read_folder(reader, node))
        .collect()
}

fn read_folder(reader: &mut InventoryReader<'_>, node: &YamlNode) -> Option<String> {
    /// Folders whose files don't survive a reboot.
    const VOLATILE_FOLDERS: [&str; 7] = [
        "/tmp", "/var/tmp", "/run", "/var/run", "/dev", "/proc", "/sys",
    ];

    let text = reader.read_nonempty_text(node, "`data`")?;
    let path = text.trim_end_matches('/');
    let within = |folder: &&str| {
        path.strip_prefix(*folder)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };

    let (cause, help) = if !text.starts_with('/') {
        (
            "a data folder must be a full path on the hosts",
            "begin it with `/`, such as `/mnt/usb/data`",
        )
    } else if path.is_empty() || path.split('/').any(|part| part == ".." || part == ".") {
        (
            "a data folder can't be `/` or contain `.` or `..`",
            "write a path such as `/mnt/usb/data`",
        )
    } else if path.contains(|c: char| c.is_whitespace() || ",:\"'\\$".contains(c)) {
        (
            "the path of a data folder can't contain spaces, commas, colons or quotes",
            "write a path such as `/mnt/usb/data`",
        )
    } else if VOLATILE_FOLDERS.iter().any(within) {
        (
            "files in this folder are lost when the host reboots",
            "use a folder on a disk, such as `/var/lib/data`",
        )
    } else {
        return Some(path.to_owned());
    };
    reader.add_finding(Finding::error(ErrorCode::InvalidValue, node.span, cause).with_help(help));
    None
}
