//! Reads `env:` and `secrets:`, which apps, jobs and the services that run users' code have in
//! common.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::LoginName;
use sdtd_model::text_input::read_small_text;

use super::process_options::check_variable_name;
use super::reader::{InventoryReader, describe_value};
use super::references::read_references;
use super::users::read_logins;
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::quote_for_message;
use crate::schema::keys::{SECRET_FILE, SECRET_LOGIN, TOP_LEVEL};
use crate::yaml::tree::{MapEntry, YamlNode, YamlValue, parse_yaml};

/// The minimum length of a secret. A shorter secret could not be masked in output.
const MIN_SECRET_LENGTH: usize = 8;

/// The environment variables of a user's program.
#[derive(Default)]
pub(super) struct ProgramVariables {
    /// The plain variables, with their references not yet replaced.
    pub(super) env: BTreeMap<String, String>,
    /// The names of all secret variables.
    pub(super) secrets: BTreeSet<String>,
    /// The values that the inventory gives for secret variables.
    pub(super) secret_values: BTreeMap<String, String>,
    /// The secret variables that are the password of a login.
    pub(super) logins: BTreeMap<String, LoginName>,
    /// The references in all texts that were read.
    pub(super) references: BTreeSet<String>,
}

impl ProgramVariables {
    /// Reads `env:` or `secrets:`.
    pub(super) fn read_map(
        &mut self,
        reader: &mut InventoryReader<'_>,
        root: &YamlNode,
        option: &MapEntry,
    ) {
        let what = quote_for_message(&option.key);
        for entry in reader.map_entries(&option.node, &what) {
            if !check_variable_name(reader, entry) {
                continue;
            }
            if self.env.contains_key(&entry.key) || self.secrets.contains(&entry.key) {
                let cause = format!("`{}` is under both `env` and `secrets`", entry.key);
                let finding = Finding::error(ErrorCode::SettingsConflict, entry.key_span, cause);
                reader.add_finding(finding.with_help("remove one of them"));
            } else if option.key == "secrets" {
                self.read_secret(reader, root, entry);
            } else if let Some(value) = self.read_text(reader, root, entry) {
                self.env.insert(entry.key.clone(), value);
            }
        }
    }

    /// Reads an entry of `secrets:`. A null value is generated later; an empty string is skipped.
    fn read_secret(
        &mut self,
        reader: &mut InventoryReader<'_>,
        root: &YamlNode,
        entry: &MapEntry,
    ) -> Option<()> {
        let (name, what) = (&entry.key, quote_for_message(&entry.key));
        let value = match &entry.node.value {
            YamlValue::Null => {
                self.secrets.insert(name.clone());
                return Some(());
            }
            YamlValue::Map(_) if entry.node.entry("login").is_some() => {
                let login = read_secret_login(reader, root, &entry.node, &what)?;
                self.logins.insert(name.clone(), login);
                self.secrets.insert(name.clone());
                return Some(());
            }
            YamlValue::Map(_) => read_secret_file(reader, &entry.node, &what)?,
            _ => match reader.read_long_text(&entry.node, &what)? {
                "" => return Some(()),
                text => text.to_owned(),
            },
        };

        if value.chars().count() < MIN_SECRET_LENGTH {
            let cause = format!("{what} needs at least {MIN_SECRET_LENGTH} characters");
            let help = "use a longer one, or move it to `env` if it is no secret";
            let finding = Finding::error(ErrorCode::InvalidValue, entry.key_span, cause);
            reader.add_finding(finding.with_help(help));
            return None;
        }

        self.secrets.insert(name.clone());
        self.secret_values.insert(name.clone(), value);
        Some(())
    }

    /// Reads a string, and records its `${service.name}` references.
    pub(super) fn read_text(
        &mut self,
        reader: &mut InventoryReader<'_>,
        root: &YamlNode,
        entry: &MapEntry,
    ) -> Option<String> {
        let text = reader.read_long_text(&entry.node, &quote_for_message(&entry.key))?;
        self.references
            .extend(read_references(reader, root, &entry.node));
        Some(text.to_owned())
    }
}

/// Reads `{ login: NAME }`. The login's password is only known once a deploy has generated it.
fn read_secret_login(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    node: &YamlNode,
    what: &str,
) -> Option<LoginName> {
    reader.known_entries(node, what, SECRET_LOGIN);
    let node = node.find_path(&["login"])?;
    let name = reader.read_nonempty_text(node, "`login`")?;

    // Errors under `users:` are reported when the cluster is read.
    let logins = read_logins(&mut InventoryReader::new(reader.context, Vec::new()), root);
    if let Some(login) = logins.into_keys().find(|login| login.as_str() == name) {
        return Some(login);
    }
    let cause = format!(
        "there is no login {} under `users`",
        quote_for_message(name)
    );
    reader.refuse_value(node, cause, "add it there, with what it may read and write")
}

/// Reads `{ file: PATH }`, and records the path so that the file is not uploaded as code.
fn read_secret_file(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
    what: &str,
) -> Option<String> {
    reader.known_entries(node, what, SECRET_FILE);
    let help = "write `{ file: PATH }`; a relative path begins at the inventory's folder";
    let Some(file) = node.find_path(&["file"]) else {
        return reader.refuse_value(node, format!("{what} has no `file`"), help);
    };

    let path = reader.read_path(file, "`file`")?;
    reader.secret_sources.extend(path.canonicalize());
    match read_small_text(&path) {
        Ok(text) => Some(text.trim_end_matches(['\r', '\n']).to_owned()),
        Err(error) => {
            let cause = format!("{} can't be read: {error}", describe_value(file));
            reader.refuse_value(file, cause, help)
        }
    }
}

/// Returns the names under `env:` and `secrets:` of an app or a job.
pub(super) fn variable_names(program: &YamlNode) -> Vec<String> {
    let maps = ["env", "secrets"].map(|key| program.find_path(&[key]));
    let variables = maps.into_iter().flatten().flat_map(YamlNode::entries);
    variables.map(|variable| variable.key.clone()).collect()
}

/// Escapes the variables `names` in all values under `node`, so that they are not expanded from the
/// operator's environment.
pub(super) fn escape_variables(node: &mut YamlNode, names: &[String]) {
    let scalar = match &mut node.value {
        YamlValue::Scalar(scalar) => scalar,
        YamlValue::Seq(items) => {
            return items
                .iter_mut()
                .for_each(|item| escape_variables(item, names));
        }
        YamlValue::Map(entries) => {
            return entries
                .iter_mut()
                .for_each(|entry| escape_variables(&mut entry.node, names));
        }
        YamlValue::Null => return,
    };
    for name in names {
        for start in [format!("${{{name}}}"), format!("${{{name}:-")] {
            let unescaped = scalar.text.split("$$");
            let parts = unescaped.map(|part| part.replace(&start, &format!("${start}")));
            scalar.text = parts.collect::<Vec<_>>().join("$$");
        }
    }
}

pub(crate) fn entries_mut(node: &mut YamlNode) -> &mut [MapEntry] {
    match &mut node.value {
        YamlValue::Map(entries) => entries,
        _ => &mut [],
    }
}

pub(super) fn scalar_text(node: &YamlNode) -> Option<&str> {
    match &node.value {
        YamlValue::Scalar(scalar) => Some(&scalar.text),
        _ => None,
    }
}

/// Masks the values under each `secrets:` in an inventory's text with asterisks of equal length,
/// so that spans stay valid. These secrets can have any key, so no other masking would keep them
/// out of the source snippets of findings.
pub(crate) fn star_out_secrets(text: &str) -> String {
    let Ok((root, yaml_findings)) = parse_yaml(text) else {
        return star_out_possible_secrets(text);
    };
    // With YAML errors the tree can lack values, such as that of a duplicate key.
    let mut starred = if yaml_findings.is_empty() {
        text.to_owned()
    } else {
        star_out_possible_secrets(text)
    };

    let sections = ["apps", "jobs", "services"].map(|key| root.find_path(&[key]));
    for program in sections.into_iter().flatten().flat_map(YamlNode::entries) {
        let secrets = program.node.find_path(&["secrets"]);
        for secret in secrets.into_iter().flat_map(YamlNode::entries) {
            let range = secret.node.span.start..secret.node.span.end;
            if let (Some(_), Some(written)) = (scalar_text(&secret.node), text.get(range.clone())) {
                let lines = written.split('\n').map(|line| "*".repeat(line.len()));
                starred.replace_range(range, &lines.collect::<Vec<_>>().join("\n"));
            }
        }
    }
    starred
}

/// Masks all values from each line that contains `secrets` up to the next top-level key. This is
/// the fallback for invalid YAML, where indentation and brackets don't show where the secrets end.
fn star_out_possible_secrets(text: &str) -> String {
    let mut starred = String::with_capacity(text.len());
    let mut may_be_secret = false;
    for line in text.split_inclusive('\n') {
        let key = leading_key(line);
        if key.is_some_and(|key| TOP_LEVEL.iter().any(|top| top.name == key)) {
            may_be_secret = false;
        }
        may_be_secret |= line.contains("secrets") && !line.trim_start().starts_with('#');
        if !may_be_secret {
            starred.push_str(line);
            continue;
        }

        let rest = &line[key.map_or(0, |key| key.len() + 1)..];
        let start = line.len() - rest.trim_start().len();
        let length = rest.trim().len();
        starred.push_str(&line[..start]);
        starred.push_str(&"*".repeat(length));
        starred.push_str(&line[start + length..]);
    }
    starred
}

/// Returns the plain key with which a line of YAML begins, with its indentation; `None` if there is
/// none.
fn leading_key(line: &str) -> Option<&str> {
    let (key, rest) = line.split_once(':')?;
    let mut name = key.trim_start().chars();
    let is_plain = name.all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'));
    (is_plain && rest.chars().next().is_none_or(char::is_whitespace)).then_some(key)
}
