//! Loads an inventory file into a validated cluster.
//!
//! 1. The text is parsed as YAML, and its variables are replaced.
//! 2. Apps become services, so that the later steps need no special case for them.
//! 3. Each part is read by itself: hosts, services, connectors, topics, jobs, security.
//! 4. The rules between the parts are checked.
//!
//! Only input that is not YAML, or not a map, aborts loading. Any other error is recorded and
//! loading continues, so that the user sees all findings in one run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use sdtd_catalog::Catalog;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::ClusterName;
use sdtd_model::security::SecurityPhase;
use sdtd_model::text_input::{NotUtf8, read_small_text};

use crate::diagnostics::finding::{Finding, Findings};
use crate::diagnostics::missing_space::explain_missing_space;
use crate::diagnostics::pasted_text::explain_pasted_text;
use crate::model::cluster::Cluster;
use crate::model::security::SecuritySwitch;
use crate::read::reader::{InventoryReader, ReadContext, describe_value};
use crate::read::{
    apps, charts, connectors, firewall, folder_setting, hosts, jobs, program_variables, security,
    services, topics, user_code,
};
use crate::rules::cluster::check_rules;
use crate::rules::size_limits::find_oversized_section;
use crate::schema::keys;
use crate::yaml::tree::{self, SourceSpan, YamlNode, YamlValue};
use crate::yaml::variables::{self, InventoryVariables, ReferencePolicy};

/// A checked inventory: the cluster that it describes, its warnings and its text.
#[derive(Debug, Clone)]
pub struct LoadedInventory {
    /// The cluster that the inventory describes.
    pub cluster: Cluster,
    /// The findings that are only warnings.
    pub warnings: Findings,
    /// The file's text.
    pub text: String,
    /// The path of the inventory file.
    pub path: PathBuf,
    /// What the inventory takes from the operator's machine.
    pub inputs: LocalInputs,
}

/// What an inventory takes from the operator's machine, and may pass on to its hosts.
#[derive(Debug, Clone, Default)]
pub struct LocalInputs {
    /// The names of the variables that it uses, with or without a value.
    pub variables: BTreeSet<String>,
    /// The files and folders that it names, and the symlinks that were followed in those folders.
    pub paths: BTreeSet<PathBuf>,
}

/// Why an inventory can't be used: the file can't be read, or it has errors.
#[derive(Debug, thiserror::Error)]
pub enum InventoryError {
    /// The file could not be read.
    #[error("{}: {source}{}", path.display(), help_for_read_error(path, source))]
    Read {
        /// The path of the inventory file.
        path: PathBuf,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The inventory has validation errors.
    #[error("{0}")]
    Findings(Findings),
}

fn help_for_read_error(path: &Path, error: &std::io::Error) -> &'static str {
    match error.kind() {
        std::io::ErrorKind::NotFound => {
            "\nhelp: name another file; `sdtd init FILE` writes a first one"
        }
        _ if path.is_dir() => "\nhelp: name the inventory file in it",
        _ => "",
    }
}

/// Reads and validates an inventory file. If `text` is given, it replaces the file's content.
///
/// # Errors
/// [`InventoryError::Read`] if the file can't be read; [`InventoryError::Findings`], with the
/// warnings too, if anything in it is an error.
pub fn load_inventory(
    path: &Path,
    text: Option<&str>,
    catalog: &Catalog,
    variables: &InventoryVariables,
) -> Result<LoadedInventory, InventoryError> {
    let read_error = |source| InventoryError::Read {
        path: path.to_owned(),
        source,
    };
    let text = match text.map_or_else(|| read_small_text(path), |text| Ok(text.to_owned())) {
        Ok(text) => text,
        Err(error) => match error.downcast::<NotUtf8>() {
            Ok(error) => return Err(InventoryError::Findings(invalid_utf8(path, &error))),
            Err(error) => return Err(read_error(error)),
        },
    };
    let absolute_path = std::path::absolute(path).map_err(read_error)?;
    let folder = absolute_path.parent().unwrap_or(&absolute_path);

    let context = ReadContext {
        catalog,
        variables,
        folder,
    };
    let mut inputs = LocalInputs::default();
    match check_with_inputs(&text, &context, &mut inputs) {
        Ok((cluster, warnings)) => {
            let warnings = findings_to_show(path, &text, warnings);
            Ok(LoadedInventory {
                cluster,
                warnings,
                text,
                path: path.to_owned(),
                inputs,
            })
        }
        Err(findings) => Err(InventoryError::Findings(findings_to_show(
            path, &text, findings,
        ))),
    }
}

/// Attaches the inventory's text to findings, for source snippets. The secrets of apps are masked.
fn findings_to_show(path: &Path, text: &str, findings: Vec<Finding>) -> Findings {
    if findings.is_empty() {
        return Findings::new(path, text, findings);
    }
    Findings::new(path, &program_variables::star_out_secrets(text), findings)
}

fn invalid_utf8(path: &Path, error: &NotUtf8) -> Findings {
    let valid_length = error.0.utf8_error().valid_up_to();
    let text = String::from_utf8_lossy(error.0.as_bytes()).into_owned();
    let before = &text[..text.floor_char_boundary(valid_length)];
    let line = error.line();
    let col = before
        .rsplit('\n')
        .next()
        .unwrap_or_default()
        .chars()
        .count()
        + 1;
    let span = SourceSpan {
        line,
        col,
        start: valid_length,
        end: valid_length + 1,
    };

    let finding = Finding::error(
        ErrorCode::InventoryUnreadable,
        span,
        "the file is not UTF-8 text",
    )
    .with_help("save it as UTF-8, or remove the character at this place");
    findings_to_show(path, &text, vec![finding])
}

/// Checks an inventory's text, and returns the cluster with its warnings.
///
/// Local files that the inventory names are read too. Before the cluster is planned, its apps must
/// be added to the catalog with `Catalog::add_apps`.
///
/// # Errors
/// All findings, including warnings, if at least one of them is an error.
pub fn check_inventory(
    text: &str,
    context: &ReadContext<'_>,
) -> Result<(Cluster, Vec<Finding>), Vec<Finding>> {
    check_with_inputs(text, context, &mut LocalInputs::default())
}

fn check_with_inputs(
    text: &str,
    context: &ReadContext<'_>,
    inputs: &mut LocalInputs,
) -> Result<(Cluster, Vec<Finding>), Vec<Finding>> {
    read_inventory(text, context, inputs).map_err(|mut findings| {
        for finding in &mut findings {
            explain_missing_space(finding, text);
        }
        explain_pasted_text(findings, text)
    })
}

fn read_inventory(
    text: &str,
    context: &ReadContext<'_>,
    inputs: &mut LocalInputs,
) -> Result<(Cluster, Vec<Finding>), Vec<Finding>> {
    let (mut root, mut findings) = tree::parse_yaml(text).map_err(|finding| vec![*finding])?;
    if let Some(finding) = find_oversized_section(&root) {
        return Err(vec![finding]);
    }
    // A value in wrong quotes, such as a version, would cause errors that only mislead.
    if findings
        .iter()
        .any(|finding| finding.code == ErrorCode::InvalidValue)
    {
        return Err(findings);
    }
    let yaml_findings = findings.len();

    // These sections only hold anchors. Their values are checked where an alias uses them.
    if let YamlValue::Map(sections) = &mut root.value {
        sections.retain(|section| section.key != "x" && !section.key.starts_with("x-"));
    }

    inputs.variables = substitute_in_sections(&mut root, context, &mut findings);
    let bad_variables: Vec<SourceSpan> = findings[yaml_findings..]
        .iter()
        .map(|finding| finding.span)
        .collect();

    // From here on, apps are services like any other: in the tree, and in the catalog.
    let mut reader = InventoryReader::new(*context, Vec::new());
    let apps = apps::read_apps(&mut reader, &root);
    let catalog = apps.add_as_services(&mut reader, &mut root);

    let mut reader = InventoryReader {
        context: ReadContext {
            catalog: &catalog,
            ..*context
        },
        secrets_file: security::find_secrets_file(context, &root),
        excluded_files: reader.excluded_files,
        secret_sources: reader.secret_sources,
        input_paths: reader.input_paths,
        findings: reader.findings,
    };
    let mut cluster = read_cluster(&mut reader, &root, &apps);
    inputs.paths = std::mem::take(&mut reader.input_paths);
    let mut later_findings = std::mem::take(&mut reader.findings);

    if let Some(cluster) = &mut cluster {
        apps.store_in_cluster(&reader, cluster);
        later_findings.extend(check_rules_with_all_ports(cluster, &root, &catalog));
    }

    // A value with a missing variable is reported once, not again as an invalid value.
    later_findings.retain(|finding| !bad_variables.contains(&finding.span));
    findings.extend(later_findings);

    let sorted = Findings::new(Path::new(""), "", findings);
    match cluster {
        Some(cluster) if !sorted.has_errors() => Ok((cluster, sorted.findings)),
        _ => Err(sorted.findings),
    }
}

fn substitute_in_sections(
    root: &mut YamlNode,
    context: &ReadContext<'_>,
    findings: &mut Vec<Finding>,
) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let YamlValue::Map(sections) = &mut root.value else {
        return names;
    };
    let mut expanded_bytes = 0;
    let mut substitute = |node: &mut YamlNode, references| {
        names.extend(variables::substitute_variables(
            node,
            references,
            context.variables,
            findings,
            &mut expanded_bytes,
        ));
    };
    for section in sections {
        let references = match section.key.as_str() {
            "connectors" => ReferencePolicy::Keep,
            "jobs" => {
                jobs::prepare_variables(&mut section.node);
                ReferencePolicy::Keep
            }
            "apps" => {
                apps::escape_host_variables(&mut section.node);
                ReferencePolicy::Keep
            }
            "services" => {
                for service in program_variables::entries_mut(&mut section.node) {
                    if !user_code::runs_user_code(context.catalog, &service.key) {
                        substitute(&mut service.node, ReferencePolicy::Refuse);
                        continue;
                    }
                    for option in program_variables::entries_mut(&mut service.node) {
                        let references = match option.key.as_str() {
                            "env" => ReferencePolicy::Keep,
                            _ => ReferencePolicy::Refuse,
                        };
                        substitute(&mut option.node, references);
                    }
                }
                continue;
            }
            _ => ReferencePolicy::Refuse,
        };
        substitute(&mut section.node, references);
    }
    names
}

/// Checks the rules in the security phase that has the most ports open, then resets the phase to
/// the initial phase of a new cluster.
fn check_rules_with_all_ports(
    cluster: &mut Cluster,
    root: &YamlNode,
    catalog: &Catalog,
) -> Vec<Finding> {
    let (widest, first) = match cluster.security.switch {
        SecuritySwitch::On => (SecurityPhase::Moved, SecurityPhase::Closed),
        SecuritySwitch::Off | SecuritySwitch::Unset => (SecurityPhase::Plain, SecurityPhase::Plain),
    };

    cluster.security.state.phase = widest;
    let findings = check_rules(cluster, root, catalog);
    cluster.security.state.phase = first;
    findings
}

/// Returns `None` only if the inventory is empty or not a map.
fn read_cluster(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    apps: &apps::InventoryApps,
) -> Option<Cluster> {
    if root.value == YamlValue::Null {
        let finding = Finding::error(ErrorCode::MissingKey, root.span, "the inventory is empty")
            .with_help("write one with `sdtd init`; it needs `cluster`, `hosts` and `services`");
        reader.add_finding(finding);
        return None;
    }
    reader.known_entries(root, "the inventory", keys::TOP_LEVEL);
    if !matches!(root.value, YamlValue::Map(_)) {
        return None;
    }

    let name = read_cluster_name(reader, root);
    let prefix = read_prefix(reader, root);
    let hosts = hosts::read_hosts(reader, root);
    let connectors = connectors::read_connectors(reader, root);
    let jobs = jobs::read_jobs(reader, root);
    let references = apps.references().chain(connectors.references());
    let variables = user_code::read_service_variables(reader, root);
    let references = references.chain(jobs.references());
    let references: Vec<_> = references.chain(variables.references()).collect();
    let mut services = services::read_services(reader, root, &hosts, &references);
    variables.store_in_services(&mut services);
    user_code::read_library_settings(reader, root, &mut services);
    if let Some(prefix) = &prefix {
        for service in services.values_mut() {
            folder_setting::add_prefix_to_hashes(service, prefix);
        }
    }

    let topics = topics::read_topics(reader, root, &services);
    let jobs = jobs.complete(reader, &mut services);
    let charts = charts::read_charts(reader, root, &services, &topics);
    let mut security = security::read_security(reader, root, &services);
    let connectors = connectors.complete(reader, &mut services, &topics, &mut security);
    let firewall = firewall::read_firewall(reader, root, &hosts, &services);
    let drills = read_drills_allowed(reader, root);

    Some(Cluster {
        name,
        prefix,
        hosts,
        services,
        topics,
        jobs,
        connectors,
        charts,
        apps: BTreeMap::new(),
        security,
        firewall,
        drills,
        replaced: BTreeMap::new(),
        renamed: BTreeMap::new(),
    })
}

/// Reads `prefix`. It must be short because it is prepended to system user names, which are limited
/// to 32 characters.
fn read_prefix(reader: &mut InventoryReader<'_>, root: &YamlNode) -> Option<ClusterName> {
    const MAX_PREFIX_LENGTH: usize = 12;

    let entry = root.entry("prefix")?;
    let text = reader.read_text(&entry.node, "`prefix`")?;
    let prefix = text.parse::<ClusterName>().ok();
    let prefix = prefix.filter(|prefix| prefix.as_str().len() <= MAX_PREFIX_LENGTH);
    if prefix.is_none() {
        let cause = format!("{} is not a valid prefix", describe_value(&entry.node));
        let help = "use 1 to 12 lower-case letters, digits and inner dashes, beginning with a letter, such as `test`";
        reader.add_finding(
            Finding::error(ErrorCode::InvalidValue, entry.node.span, cause).with_help(help),
        );
    }
    prefix
}

fn read_drills_allowed(reader: &mut InventoryReader<'_>, root: &YamlNode) -> bool {
    let Some(entry) = root.entry("drills") else {
        return false;
    };
    let Some(text) = reader.read_text(&entry.node, "`drills`") else {
        return false;
    };

    if !keys::DRILL_POLICIES.contains(&text) {
        let help =
            "write `allowed` if drills may break this cluster on purpose, otherwise `refused`";
        let cause = format!("`drills` cannot be {}", describe_value(&entry.node));
        reader.add_finding(
            Finding::error(ErrorCode::InvalidValue, entry.node.span, cause).with_help(help),
        );
    }
    text == "allowed"
}

/// Returns a placeholder for a missing or invalid name, so that the rest is still checked.
fn read_cluster_name(reader: &mut InventoryReader<'_>, root: &YamlNode) -> ClusterName {
    let placeholder: ClusterName = "cluster".parse().expect("`cluster` is a name");

    let Some(entry) = root.entry("cluster") else {
        let help = "add a first line such as `cluster: my-cluster`";
        reader.add_finding(
            Finding::error(
                ErrorCode::MissingKey,
                root.span_to_show(&[]),
                "the cluster has no name",
            )
            .with_help(help),
        );
        return placeholder;
    };

    let Some(text) = reader.read_text(&entry.node, "`cluster`") else {
        return placeholder;
    };
    text.parse().unwrap_or_else(|_| {
        let finding = Finding::error(
            ErrorCode::InvalidValue,
            entry.node.span,
            format!(
                "{} is not a valid cluster name",
                describe_value(&entry.node)
            ),
        )
        .with_help(
            "use 1 to 63 lower-case letters, digits and inner dashes, beginning with a letter",
        );
        reader.add_finding(finding);
        placeholder
    })
}
