//! The JVM options (`jvm`), environment variables (`env`) and files (`files`) that an inventory
//! adds to a service.
//!
//! All three are allowed under a service and under its `hosts:`; the first two also under its
//! `roles:`. A host's values override a role's, which override the service's.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::path::Path;

use sha2::{Digest, Sha256};

use sdtd_catalog::ServiceDescriptor;
use sdtd_model::digest::to_hex;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::{RoleName, ServiceName};
use sdtd_model::secret;

use super::reader::{InventoryReader, describe_value};
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::{did_you_mean, quote_for_message};
use crate::model::cluster::Service;
use crate::model::process::{ExtraFile, FileSource, ProcessOptions};
use crate::schema::keys::{ProcessKey, TableKey};
use crate::schema::service_options::{accepts_heap, role_keys, takes_jvm_options};
use crate::yaml::tree::{MapEntry, YamlNode, YamlValue};

/// The maximum size in bytes of a file whose text plans show. Larger files are sent like packages.
const MAX_TEXT_BYTES: usize = 64 << 10;
/// The maximum size in bytes of a file under `files:`.
const MAX_FILE_BYTES: u64 = 1 << 30;

/// Reads `jvm`, `env` and `files` of one service.
#[derive(Clone, Copy)]
pub(super) struct ProcessOptionReader<'a> {
    pub(super) service: &'a ServiceName,
    pub(super) descriptor: &'a ServiceDescriptor,
    /// The names under `files:`, of the service and of its hosts.
    pub(super) files: &'a BTreeSet<&'a str>,
}

impl ProcessOptionReader<'_> {
    /// Reads `roles:`, the heaps and process options of single roles. Reports unknown roles.
    pub(super) fn read_by_role(
        &self,
        reader: &mut InventoryReader<'_>,
        node: &YamlNode,
        service: &mut Service,
    ) {
        let roles = &self.descriptor.roles;
        let names: Vec<&str> = roles.keys().map(RoleName::as_str).collect();
        let what = format!("`roles` of `{}`", self.service);

        for entry in reader.map_entries(node, &what) {
            let Some((role, _)) = roles.get_key_value(entry.key.as_str()) else {
                reader.report_unknown_key(entry, &what, &names);
                continue;
            };
            let what = format!("role `{role}` of `{}`", self.service);
            let mut options = ProcessOptions::default();
            for field in reader.known_entries(&entry.node, &what, &role_keys(self.descriptor, role))
            {
                if field.key == self.descriptor.memory_key() {
                    let heap = reader.read_size_mb(&field.node, &field.key);
                    service
                        .heap_by_role
                        .extend(heap.map(|mb| (role.clone(), mb)));
                } else {
                    self.read_option(reader, field, &mut options);
                }
            }
            service.process_by_role.insert(role.clone(), options);
        }
    }

    /// Reads `jvm`, `env` or `files` (also from the disk), replaces that part of `into`, and
    /// reports invalid values.
    pub(super) fn read_option(
        &self,
        reader: &mut InventoryReader<'_>,
        entry: &MapEntry,
        into: &mut ProcessOptions,
    ) {
        match ProcessKey::from_name(&entry.key) {
            Some(ProcessKey::Jvm) => into.jvm = self.read_jvm_options(reader, &entry.node),
            Some(ProcessKey::Env) => into.env = self.read_variables(reader, &entry.node),
            Some(ProcessKey::Files) => into.files = read_files(reader, &entry.node),
            None => {}
        }
    }

    /// Reads `jvm:`, one option or a list.
    fn read_jvm_options(&self, reader: &mut InventoryReader<'_>, node: &YamlNode) -> Vec<String> {
        let mut options = Vec::new();
        for item in node.as_list() {
            let Some(text) = reader.read_nonempty_text(item, "an option under `jvm`") else {
                continue;
            };
            match self.jvm_option_problem(text) {
                Some((cause, help)) => reader.add_finding(
                    Finding::error(ErrorCode::InvalidValue, item.span, cause).with_help(help),
                ),
                None => options.push(text.to_owned()),
            }
            self.check_file_names(reader, item, text);
        }
        options
    }

    /// Returns the cause and the help if an option is not allowed.
    fn jvm_option_problem(&self, text: &str) -> Option<(String, String)> {
        let name = quote_for_message(text.split(['=', ' ']).next().unwrap_or_default());
        let begins = |prefixes: &[&str]| prefixes.iter().any(|prefix| text.starts_with(prefix));
        if !text.starts_with(['-', '@']) {
            let cause = format!("{name} is not a Java option");
            let help = "options begin with `-`, such as `-Dname=value` or `-XX:+UseZGC`";
            return Some((cause, help.to_owned()));
        }

        if begins(&[
            "-Xmx",
            "-Xms",
            "-mx",
            "-ms",
            "-XX:MaxHeapSize",
            "-XX:InitialHeapSize",
        ]) {
            let size: String = text.chars().skip_while(|c| !c.is_ascii_digit()).collect();
            let size = Some(size.to_uppercase()).filter(|size| size.ends_with(['M', 'G']));
            let size = size.unwrap_or_else(|| "512M".to_owned());
            let help = if accepts_heap(self.descriptor) {
                format!(
                    "write `heap: {size}` beside `jvm:`, so that sdtd can plan the hosts' memory"
                )
            } else {
                "remove it".to_owned()
            };
            return Some((format!("{name} can't set the heap: use `heap:`"), help));
        }

        if begins(&["-cp", "-classpath", "--class-path", "-jar"]) {
            let cause = format!("{name} can't be set here: sdtd sets it for the service's package");
            let help = "remove it; add a Java agent with `-javaagent:PATH`";
            return Some((cause, help.to_owned()));
        }

        if let Some(second) = find_second_option(text) {
            let cause = format!(
                "{name} and {} are written as one option",
                quote_for_message(second)
            );
            let help = "write each option separately: `jvm: [-Da=b, -Dc=d]`";
            return Some((cause, help.to_owned()));
        }

        let path = text
            .strip_prefix("-javaagent:")
            .or(text.strip_prefix("-agentpath:"))?;
        if !path.starts_with(['/', '{']) {
            let cause = format!("{name} has a relative path");
            let help = "write a full path on the hosts, or add the file to `files:` and write `-javaagent:{NAME}`";
            return Some((cause, help.to_owned()));
        }
        None
    }

    /// Reports each `{NAME}` in a text that looks like a file name but is not under `files:`.
    fn check_file_names(&self, reader: &mut InventoryReader<'_>, node: &YamlNode, text: &str) {
        for name in names_in_braces(text).filter(|name| name.contains('.')) {
            if !self.files.contains(name) {
                let cause = format!("there is no file {} under `files`", quote_for_message(name));
                let help = did_you_mean(name, self.files.iter().copied())
                    .unwrap_or_else(|| format!("add it: `files: {{ {name}: ./{name} }}`"));
                reader.add_finding(
                    Finding::error(ErrorCode::UnknownReference, node.span, cause).with_help(help),
                );
            }
        }
    }

    fn read_variables(
        &self,
        reader: &mut InventoryReader<'_>,
        node: &YamlNode,
    ) -> BTreeMap<String, String> {
        let mut variables = BTreeMap::new();
        for entry in reader.map_entries(node, "`env`") {
            let name = &entry.key;
            if !check_variable_name(reader, entry) {
                continue;
            }
            refuse_ignored_variable(reader, self.descriptor, entry);
            if let Some(value) = reader.read_long_text(&entry.node, &quote_for_message(name)) {
                variables.insert(name.clone(), value.to_owned());
                self.check_file_names(reader, &entry.node, value);
            }
        }
        variables
    }
}

/// Reports an environment variable that the service ignores, such as `JAVA_OPTS`.
pub(super) fn refuse_ignored_variable(
    reader: &mut InventoryReader<'_>,
    descriptor: &ServiceDescriptor,
    entry: &MapEntry,
) {
    if let Some(help) = find_variable_remedy(descriptor, &entry.key) {
        let cause = format!(
            "`{}` would have no effect: sdtd starts the service itself, without upstream's start script",
            entry.key
        );
        let finding = Finding::error(ErrorCode::KeyWithoutEffect, entry.key_span, cause);
        reader.add_finding(finding.with_help(help));
    }
}

fn find_variable_remedy(descriptor: &ServiceDescriptor, name: &str) -> Option<String> {
    for (pattern, help) in &descriptor.ignored_env {
        let is_ignored = match pattern.strip_suffix('*') {
            Some(prefix) => name.starts_with(prefix),
            None => name == pattern,
        };
        if is_ignored {
            return Some(help.clone());
        }
    }

    let help = match name {
        "JAVA_OPTS" | "JVM_OPTS" => "write its options under `jvm:`",
        "CLASSPATH" => "add a Java agent with `jvm: [\"-javaagent:PATH\"]`",
        _ => return None,
    };
    takes_jvm_options(descriptor).then(|| help.to_owned())
}

/// Returns whether an entry's key is a valid name of an environment variable, and reports it if it
/// is not.
pub(super) fn check_variable_name(reader: &mut InventoryReader<'_>, entry: &MapEntry) -> bool {
    let name = &entry.key;
    let is_valid = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if !is_valid {
        let cause = format!("{} is not a valid variable name", quote_for_message(name));
        let help = "use only letters, digits and `_`, such as `TZ`";
        reader.add_finding(
            Finding::error(ErrorCode::InvalidValue, entry.key_span, cause).with_help(help),
        );
    }
    is_valid
}

/// Returns the second JVM option's name in a text that wrongly has two, such as `-Dc` in
/// `-Da=b -Dc=d`; else `None`. A value may contain options itself, as in
/// `-Dworker.options=-Xmx1g -Xms1g`.
fn find_second_option(text: &str) -> Option<&str> {
    let (first, rest) = text.split_once(" -")?;
    let value = first.split_once('=').map(|(_, value)| value);
    let holds_options = value.is_some_and(|value| value.starts_with(['-', '"', '\'']));
    let second = rest.split([' ', '=']).next().unwrap_or_default();
    let is_option = ["D", "X", "-", "javaagent:", "ea", "verbose"]
        .iter()
        .any(|begin| second.starts_with(begin));
    let at = first.len() + 1;
    (is_option && !holds_options).then(|| &text[at..=at + second.len()])
}

/// Returns all valid file names in braces in a text, such as `agent.jar` in
/// `-javaagent:{agent.jar}`.
fn names_in_braces(text: &str) -> impl Iterator<Item = &str> {
    let parts = text.match_indices('{').map(|(at, _)| &text[at + 1..]);
    parts
        .filter_map(|rest| rest.split_once('}'))
        .map(|(name, _)| name)
        .filter(|name| is_file_name(name))
}

fn is_file_name(name: &str) -> bool {
    let inner = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(inner)
}

/// Returns the names under `files:` of a service and of its hosts, whether or not their values are
/// valid.
pub(super) fn extra_file_names(service: &YamlNode) -> BTreeSet<&str> {
    let hosts = service.entry("hosts").map(|hosts| hosts.node.entries());
    let hosts = hosts.unwrap_or_default().iter().map(|host| &host.node);
    let places = std::iter::once(service).chain(hosts);
    let files = places.filter_map(|place| place.entry("files"));
    files
        .flat_map(|files| files.node.entries())
        .map(|file| file.key.as_str())
        .collect()
}

fn read_files(reader: &mut InventoryReader<'_>, node: &YamlNode) -> BTreeMap<String, ExtraFile> {
    let mut files = BTreeMap::new();
    for entry in reader.map_entries(node, "`files`") {
        let name = &entry.key;
        if !is_file_name(name) {
            let cause = format!("{} is not a valid file name here", quote_for_message(name));
            let help = "use only letters, digits, `.`, `-` and `_`, without a folder; `{NAME}` means its path under `jvm`, `env` and `config`";
            reader.add_finding(
                Finding::error(ErrorCode::InvalidValue, entry.key_span, cause).with_help(help),
            );
        } else if let Some(file) = read_file(reader, entry) {
            files.insert(name.clone(), file);
        }
    }
    files
}

/// Reads an entry of `files:`. A text of one line is a path; a longer one, or `{ text: … }`, is the
/// file's content.
fn read_file(reader: &mut InventoryReader<'_>, entry: &MapEntry) -> Option<ExtraFile> {
    let node = &entry.node;
    let what = quote_for_message(&entry.key);
    let given = match &node.value {
        YamlValue::Map(entries) if entries.is_empty() => {
            let cause = format!("file {what} has no `text`");
            let help = "write the path of a file on this machine, or `{ text: … }`; `{ text: \"\" }` is an empty file";
            reader.add_finding(
                Finding::error(ErrorCode::MissingKey, entry.key_span, cause).with_help(help),
            );
            return None;
        }
        YamlValue::Map(_) => {
            let inner =
                reader.known_entries(node, &format!("file {what}"), crate::schema::keys::FILE);
            let inner = inner.into_iter().find(|inner| inner.key == "text")?;
            Some(reader.read_long_text(&inner.node, &what)?.to_owned())
        }
        YamlValue::Scalar(scalar) => Some(scalar.text.clone()).filter(|text| text.contains('\n')),
        _ => None,
    };

    if let Some(text) = given {
        let bytes = text.as_bytes().to_vec();
        return Some(create_extra_file(
            &entry.key,
            bytes,
            FileSource::Inventory(text),
        ));
    }

    let path = reader.read_path(node, &what)?;
    match read_bytes(&path) {
        Ok(bytes) => Some(create_extra_file(&entry.key, bytes, FileSource::Path(path))),
        Err(error) => {
            let cause = format!("{what}: {} can't be read: {error}", describe_value(node));
            let help =
                "write the path of a file on this machine, or the text itself as `{ text: … }`";
            reader.add_finding(
                Finding::error(ErrorCode::LocalFileFailed, node.span, cause).with_help(help),
            );
            None
        }
    }
}

/// Reads a file of the operator's machine. Fails if it is not a regular file, or larger than 1 GiB.
pub(super) fn read_bytes(path: &Path) -> std::io::Result<Vec<u8>> {
    let data = std::fs::metadata(path)?;
    let wrong = match data.len() {
        _ if data.is_dir() => "it is a folder",
        _ if !data.is_file() => "it is not a regular file",
        0..=MAX_FILE_BYTES => {
            // The files in /proc have the size 0, and some have no end.
            let mut bytes = Vec::with_capacity(usize::try_from(data.len()).unwrap_or_default());
            let mut file = std::fs::File::open(path)?.take(data.len() + 1);
            if file.read_to_end(&mut bytes)? as u64 <= data.len() {
                return Ok(bytes);
            }
            "it grows while it is read"
        }
        _ => "it is larger than 1 GiB",
    };
    Err(std::io::Error::other(wrong))
}

/// Keeps short plain text without secrets inline, and any other file as its source and SHA-256.
fn create_extra_file(name: &str, bytes: Vec<u8>, from: FileSource) -> ExtraFile {
    let sha256 = to_hex(&Sha256::digest(&bytes));
    let is_plain = |text: &String| {
        let control = text.contains(|c: char| c.is_control() && !matches!(c, '\n' | '\t'));
        text.len() <= MAX_TEXT_BYTES && !control && secret::mask_all(text) == *text
    };
    match String::from_utf8(bytes).ok().filter(is_plain) {
        Some(text) if !secret::is_secret_key(name) => ExtraFile::Text(text),
        _ => ExtraFile::Opaque { from, sha256 },
    }
}
