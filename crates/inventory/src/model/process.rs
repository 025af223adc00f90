//! What an inventory adds to the processes of a service: JVM options, variables and files.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The JVM options, environment variables and files that the inventory adds to a service's
/// processes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessOptions {
    /// Options of the Java virtual machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jvm: Vec<String>,
    /// Environment variables.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// Files by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, ExtraFile>,
}

impl ProcessOptions {
    /// Whether there are no options.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Appends JVM options, and adds variables and files, which replace those of the same name.
    pub fn merge(&mut self, more: &Self) {
        self.jvm.extend(more.jvm.iter().cloned());
        self.env.extend(more.env.clone());
        self.files.extend(more.files.clone());
    }
}

/// A file to copy to a service's hosts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExtraFile {
    /// A short text without secrets. Plans show it.
    Text(String),
    /// Any other file: binary, large, or with a secret. Plans show only its name.
    Opaque {
        /// Where its bytes come from.
        from: FileSource,
        /// The SHA-256 of its bytes.
        sha256: String,
    },
}

/// Where the content of an extra file comes from: a text in the inventory, or a path on the
/// operator's machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileSource {
    /// The text in the inventory.
    Inventory(String),
    /// A file on the operator's machine.
    Path(PathBuf),
    /// A symbolic link with this relative target, which is another of the files.
    Link(PathBuf),
    /// The jars of a lock file with this text, which become a folder.
    LockedJars(String),
}
