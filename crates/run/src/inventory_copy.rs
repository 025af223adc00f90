//! An operator's copy of the inventory, in the form in which `teamwork.rs` compares it.

use sdtd_host::lock::LockOwner;
use sdtd_inventory::yaml_tree::{YamlNode, YamlValue, parse_yaml};
use sdtd_inventory::{ExtraFile, LoadedInventory};
use sdtd_model::digest::sha256_hex;
use sdtd_plan::{Deployer, SettingDigests};

/// The number of hex digits of a digest. It only has to tell a few values of one setting apart.
const DIGEST_LENGTH: usize = 10;

/// The operator's copy of the inventory.
#[derive(Debug, Clone)]
pub struct InventoryCopy {
    pub(crate) owner: Deployer,
    pub(crate) saved: SettingDigests,
    /// The settings with the command's own edit, such as that of `scale`.
    pub(crate) wanted: SettingDigests,
}

impl InventoryCopy {
    /// Describes an inventory as it is saved, and as a command has edited it in memory.
    #[must_use]
    pub fn new(saved: &LoadedInventory, edited: Option<&LoadedInventory>) -> Self {
        let LockOwner { user, machine, .. } = LockOwner::current_process("");
        let path = saved.path.canonicalize();
        let inventory = path.as_ref().unwrap_or(&saved.path).display().to_string();
        let digests = digest_settings(saved);
        Self {
            owner: Deployer {
                user,
                machine,
                inventory: inventory.replace(char::is_control, "?"),
            },
            wanted: edited.map_or_else(|| digests.clone(), digest_settings),
            saved: digests,
        }
    }
}

/// Digests the inventory's values as they are written, and the files that it sends to the hosts.
fn digest_settings(inventory: &LoadedInventory) -> SettingDigests {
    let mut values = SettingDigests::new();
    if let Ok((root, _)) = parse_yaml(&inventory.text) {
        for entry in root.entries() {
            add_values(&entry.key, &entry.node, &mut values);
        }
    }
    // Each operator logs in as themselves.
    values.retain(|path, _| !path.split('.').any(|key| key == "ssh"));

    for (name, service) in &inventory.cluster.services {
        for (path, file) in &service.process.files {
            let (ExtraFile::Text(content)
            | ExtraFile::Opaque {
                sha256: content, ..
            }) = file;
            values.insert(format!("{name}'s file {path}"), content.clone());
        }
    }
    for (name, job) in &inventory.cluster.jobs {
        let folder = job.definition.folder.as_ref();
        let content = folder.map_or(&job.definition.sha256, |folder| &folder.sha256);
        values.insert(format!("the program of job {name}"), content.clone());
    }

    for value in values.values_mut() {
        *value = sha256_hex(value)[..DIGEST_LENGTH].to_owned();
    }
    values
}

/// A map counts as a value too, since `db: {}` asks for a service.
fn add_values(path: &str, node: &YamlNode, values: &mut SettingDigests) {
    let text = match &node.value {
        YamlValue::Scalar(scalar) => scalar.text.as_str(),
        _ => "",
    };
    values.insert(path.to_owned(), text.to_owned());
    for entry in node.entries() {
        add_values(&format!("{path}.{}", entry.key), &entry.node, values);
    }
    if let YamlValue::Seq(items) = &node.value {
        for (index, item) in items.iter().enumerate() {
            add_values(&format!("{path}.{}", index + 1), item, values);
        }
    }
}
