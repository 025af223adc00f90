//! Reads typed values out of the tree.
//!
//! The `read_…` functions, here and in the other readers, never return an error: for an invalid
//! value they add a finding and return `None`, and the caller continues with the next key. One run
//! thus shows all mistakes, and a `None` is already reported. `what` names the value in messages.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use sdtd_catalog::Catalog;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::syntax::is_single_line;
use sdtd_model::units::{has_unit, parse_mebibytes, parse_seconds};

use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::{quote_for_message, quote_list, suggest_key};
use crate::model::process::ExtraFile;
use crate::schema::keys::{InventoryKey, TableKey};
use crate::yaml::tree::{MapEntry, YamlNode, YamlValue};
use crate::yaml::variables::InventoryVariables;

/// The catalog, the environment variables and the folder with which an inventory is read.
#[derive(Debug, Clone, Copy)]
pub struct ReadContext<'a> {
    /// The catalog of the services that an inventory may name.
    pub catalog: &'a Catalog,
    /// The variables that the inventory may use. `~` expands to `HOME`.
    pub variables: &'a InventoryVariables,
    /// The inventory's directory, against which relative paths are resolved.
    pub folder: &'a Path,
}

/// Reads values from an inventory's nodes, and collects the findings about them.
pub(crate) struct InventoryReader<'a> {
    pub(crate) context: ReadContext<'a>,
    /// The canonical path of the cluster's secrets file, if known. Folder settings leave this file
    /// out.
    pub(crate) secrets_file: Option<PathBuf>,
    /// The patterns under `exclude:`, by the name of their app.
    pub(crate) excluded_files: BTreeMap<String, Vec<String>>,
    /// The canonical paths of the files that the secrets of apps and jobs were read from.
    pub(crate) secret_sources: Vec<PathBuf>,
    /// The local files and folders whose content may reach the hosts.
    pub(crate) input_paths: BTreeSet<PathBuf>,
    pub(crate) findings: Vec<Finding>,
}

impl<'a> InventoryReader<'a> {
    pub(crate) fn new(context: ReadContext<'a>, findings: Vec<Finding>) -> Self {
        Self {
            context,
            secrets_file: None,
            excluded_files: BTreeMap::new(),
            secret_sources: Vec::new(),
            input_paths: BTreeSet::new(),
            findings,
        }
    }

    pub(crate) fn add_finding(&mut self, finding: Finding) {
        self.findings.push(finding);
    }

    /// Reports an invalid value, and always returns `None`.
    pub(crate) fn refuse_value<T>(
        &mut self,
        node: &YamlNode,
        cause: String,
        help: &str,
    ) -> Option<T> {
        let finding = Finding::error(ErrorCode::InvalidValue, node.span, cause);
        self.add_finding(finding.with_help(help));
        None
    }

    /// Whether a secret was read from `file`. Such a file must not be uploaded as code.
    pub(crate) fn is_secret_source(&self, file: &ExtraFile) -> bool {
        let path = file.local_path().and_then(|path| path.canonicalize().ok());
        path.is_some_and(|path| self.secret_sources.contains(&path))
    }

    /// Returns the entries of a map whose keys are `known`, and reports all others.
    pub(crate) fn known_entries<'n>(
        &mut self,
        node: &'n YamlNode,
        what: &str,
        known: &[InventoryKey],
    ) -> Vec<&'n MapEntry> {
        let names: Vec<_> = known.iter().map(|key| key.name).collect();
        let mut valid_items = Vec::new();
        for entry in self.map_entries(node, what) {
            if names.contains(&entry.key.as_str()) {
                valid_items.push(entry);
            } else {
                self.report_unknown_key(entry, what, &names);
            }
        }
        valid_items
    }

    /// Like [`Self::known_entries`], with each key as a variant of its table's enum. `known` is
    /// that table, or a part of it.
    pub(crate) fn known_fields<'n, K: TableKey>(
        &mut self,
        node: &'n YamlNode,
        what: &str,
        known: &[InventoryKey],
    ) -> Vec<(K, &'n MapEntry)> {
        self.known_entries(node, what, known)
            .into_iter()
            .filter_map(|entry| Some((K::from_name(&entry.key)?, entry)))
            .collect()
    }

    /// Reports an unknown key, and suggests the most similar known one.
    pub(crate) fn report_unknown_key(&mut self, entry: &MapEntry, what: &str, known: &[&str]) {
        let help = suggest_key(&entry.key, known)
            .unwrap_or_else(|| format!("the keys here are {}", quote_list(known.iter().copied())));
        let cause = format!("{what} has no key {}", quote_for_message(&entry.key));
        self.add_finding(
            Finding::error(ErrorCode::UnknownKey, entry.key_span, cause).with_help(help),
        );
    }

    /// Returns the entries of a map. Reports any other node, and returns nothing for it.
    pub(crate) fn map_entries<'n>(&mut self, node: &'n YamlNode, what: &str) -> &'n [MapEntry] {
        if !matches!(node.value, YamlValue::Map(_)) {
            self.report_not_a_map(
                node,
                what,
                "write `key: value` lines below it, or `{ key: value }`",
            );
        }
        node.entries()
    }

    /// Reads a single value of one line, without control characters.
    pub(crate) fn read_text<'n>(&mut self, node: &'n YamlNode, what: &str) -> Option<&'n str> {
        let YamlValue::Scalar(scalar) = &node.value else {
            self.report_wrong_type(
                node,
                what,
                "a single value",
                "write the value behind the colon, or remove the key",
            );
            return None;
        };

        if !is_single_line(&scalar.text) {
            let cause = format!("{what} contains a line break or another control character");
            self.add_finding(
                Finding::error(ErrorCode::InvalidValue, node.span, cause)
                    .with_help("write it on one line"),
            );
            return None;
        }
        Some(&scalar.text)
    }

    /// Reads a single value, which may have several lines.
    pub(crate) fn read_long_text<'n>(&mut self, node: &'n YamlNode, what: &str) -> Option<&'n str> {
        let is_printable = |c: char| !c.is_control() || matches!(c, '\t' | '\n');
        match &node.value {
            YamlValue::Scalar(scalar) if scalar.text.chars().all(is_printable) => {
                Some(&scalar.text)
            }
            _ => self.read_text(node, what),
        }
    }

    /// Like [`Self::read_text`], but refuses a blank value.
    pub(crate) fn read_nonempty_text<'n>(
        &mut self,
        node: &'n YamlNode,
        what: &str,
    ) -> Option<&'n str> {
        let text = self.read_text(node, what)?;
        if text.trim().is_empty() {
            let help = "give it a value, or remove the key";
            self.add_finding(
                Finding::error(
                    ErrorCode::InvalidValue,
                    node.span,
                    format!("{what} is empty"),
                )
                .with_help(help),
            );
            return None;
        }
        Some(text)
    }

    pub(crate) fn read_number(
        &mut self,
        node: &YamlNode,
        key: &str,
        from: i64,
        to: i64,
    ) -> Option<i64> {
        let what = quote_for_message(key);
        let text = self.read_text(node, &what)?;
        let number = text.parse::<i64>().ok().filter(|_| !text.starts_with('+'));
        if number.is_some_and(|number| (from..=to).contains(&number)) {
            return number;
        }

        let (cause, help) = match number {
            Some(_) => (
                format!("{what} cannot be {}", describe_value(node)),
                format!("write {from} to {to}"),
            ),
            None => (
                format!(
                    "{what} must be a whole number, not {}",
                    describe_value(node)
                ),
                "write a number, such as `3`".to_owned(),
            ),
        };
        self.add_finding(Finding::error(ErrorCode::InvalidValue, node.span, cause).with_help(help));
        None
    }

    pub(crate) fn read_port(&mut self, node: &YamlNode, key: &str) -> Option<u16> {
        let what = quote_for_message(key);
        let text = self.read_text(node, &what)?;
        let port = text
            .parse::<u16>()
            .ok()
            .filter(|port| *port > 0 && !text.starts_with('+'));
        if port.is_none() {
            let cause = format!("{what} must be a port, not {}", describe_value(node));
            let help = "ports are whole numbers from 1 to 65535";
            self.add_finding(
                Finding::error(ErrorCode::InvalidValue, node.span, cause).with_help(help),
            );
        }
        port
    }

    /// Reads a UUID: 16 bytes as 22 characters of base64url.
    pub(crate) fn read_uuid<'n>(&mut self, node: &'n YamlNode, what: &str) -> Option<&'n str> {
        let text = self.read_text(node, what)?;
        if sdtd_model::digest::is_uuid(text) {
            return Some(text);
        }

        let cause = format!("{what} must be an identifier, not {}", describe_value(node));
        let help = "write 22 letters, digits, `-` or `_`, not beginning with `-`; or leave it out, and sdtd generates one";
        self.add_finding(Finding::error(ErrorCode::InvalidValue, node.span, cause).with_help(help));
        None
    }

    pub(crate) fn read_boolean(&mut self, node: &YamlNode, what: &str) -> Option<bool> {
        parse_switch(self.read_text(node, what)?).or_else(|| {
            let value = describe_value(node);
            let cause = format!("{what} must be `true` or `false`, not {value}");
            self.refuse_value(node, cause, "write `true` or `false`")
        })
    }

    /// Reads a size such as `256M`, and returns it in MiB. Reports a size that is invalid or
    /// outside the range of 16 MiB to 1024 TiB.
    pub(crate) fn read_size_mb(&mut self, node: &YamlNode, key: &str) -> Option<u64> {
        const MIN_SIZE_MB: u64 = 16;
        let what = quote_for_message(key);
        let text = self.read_text(node, &what)?;
        let (cause, help) = match parse_mebibytes(text).ok().filter(|_| has_unit(text)) {
            Some(size) if (MIN_SIZE_MB..=1 << 30).contains(&size) => return Some(size),
            Some(_) => ("cannot be", "it must be at least 16M, and at most 1024T"),
            None if !has_unit(text) => (
                "has no unit:",
                "write `256M` for megabytes or `1G` for gigabytes",
            ),
            None => (
                "must be a size, not",
                "write a number and its unit: `256M`, `1G` or `1.5G` (M is 1024 × 1024 bytes)",
            ),
        };
        let cause = format!("{what} {cause} {}", describe_value(node));
        self.add_finding(Finding::error(ErrorCode::InvalidValue, node.span, cause).with_help(help));
        None
    }

    /// Reads a duration such as `10m`, and returns it in seconds. Reports a duration that is
    /// invalid or outside `min..=max`.
    pub(crate) fn read_seconds(
        &mut self,
        node: &YamlNode,
        key: &str,
        min: u64,
        max: u64,
    ) -> Option<u64> {
        let what = quote_for_message(key);
        let text = self.read_text(node, &what)?;
        let cause = match parse_seconds(text).ok().filter(|_| has_unit(text)) {
            Some(time) if (min..=max).contains(&time) => return Some(time),
            Some(_) => format!(
                "{what} must be at least {min}s and at most {max}s, not {}",
                describe_value(node)
            ),
            None => format!("{what} must be a time, not {}", describe_value(node)),
        };
        let help = "write a number and its unit: `90s`, `10m` or `2h`";
        self.add_finding(Finding::error(ErrorCode::InvalidValue, node.span, cause).with_help(help));
        None
    }

    /// Reads the path of a file or folder whose content may reach the hosts, and records it.
    pub(crate) fn read_path(&mut self, node: &YamlNode, what: &str) -> Option<PathBuf> {
        let path = self.read_local_path(node, what)?;
        Some(self.record_input(path))
    }

    /// Records a path whose content may reach the hosts, so that the user can be asked about it.
    pub(crate) fn record_input(&mut self, path: PathBuf) -> PathBuf {
        self.input_paths.insert(path.clone());
        path
    }

    /// Reads a path on the operator's machine. A leading `~` expands to `HOME`; a relative path is
    /// resolved against the inventory's directory.
    pub(crate) fn read_local_path(&mut self, node: &YamlNode, what: &str) -> Option<PathBuf> {
        let text = self.read_nonempty_text(node, what)?;
        let Some(rest) = text.strip_prefix('~') else {
            // Without `.` components, since paths are also compared as texts.
            return Some(self.context.folder.join(text).components().collect());
        };

        if !rest.is_empty() && !rest.starts_with('/') {
            let cause = format!(
                "{what} begins with another user's home, {}",
                describe_value(node)
            );
            self.add_finding(
                Finding::error(ErrorCode::InvalidValue, node.span, cause)
                    .with_help("write the full path"),
            );
            return None;
        }

        let home = self.context.variables.get("HOME");
        let Some(home) = home.filter(|home| !home.is_empty()) else {
            let cause =
                format!("{what} begins with `~`, but the environment has no variable `HOME`");
            self.add_finding(
                Finding::error(ErrorCode::InvalidVariable, node.span, cause)
                    .with_help("write the full path, or set `HOME`"),
            );
            return None;
        };
        let path = Path::new(home).join(rest.trim_start_matches('/'));
        Some(path.components().collect())
    }

    /// Reports a value of the wrong type, such as a list instead of a map.
    pub(crate) fn report_wrong_type(
        &mut self,
        node: &YamlNode,
        what: &str,
        wanted: &str,
        help: &str,
    ) {
        self.add_finding(wrong_type_error(node, what, wanted).with_help(help));
    }

    /// Reports a node that should be a map.
    pub(crate) fn report_not_a_map(&mut self, node: &YamlNode, what: &str, help: &str) {
        self.add_finding(Finding {
            expects_map: node.value != YamlValue::Null,
            ..wrong_type_error(node, what, "a map").with_help(help)
        });
    }
}

/// Parses the words that YAML 1.1 has for a boolean, in either case.
pub(crate) fn parse_switch(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "on" | "yes" => Some(true),
        "false" | "off" | "no" => Some(false),
        _ => None,
    }
}

fn wrong_type_error(node: &YamlNode, what: &str, wanted: &str) -> Finding {
    let cause = match &node.value {
        YamlValue::Null => format!("{what} has no value"),
        YamlValue::Scalar(_) => {
            format!("{what} must be {wanted}, not {}", describe_value(node))
        }
        YamlValue::Seq(_) | YamlValue::Map(_) => {
            format!("{what} must be {wanted}, not {}", node.type_name())
        }
    };
    Finding::error(ErrorCode::InvalidValue, node.span, cause)
}

/// Describes a value for messages: a text in backquotes as the user wrote it, a list or map by its
/// type.
///
/// Variables are not replaced, since they may hold secrets.
pub(crate) fn describe_value(node: &YamlNode) -> String {
    match &node.value {
        YamlValue::Scalar(scalar) => {
            quote_for_message(scalar.written.as_ref().unwrap_or(&scalar.text))
        }
        _ => node.type_name().to_owned(),
    }
}
