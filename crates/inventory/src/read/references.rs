//! Finds references such as `${db.url}` in the values of apps, connectors and jobs.

use std::collections::BTreeSet;

use sdtd_catalog::Catalog;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::ServiceName;

use super::reader::InventoryReader;
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::{did_you_mean, quote_for_message, quote_list};
use crate::yaml::tree::{SourceSpan, YamlNode, YamlValue};

/// A reference that the instances of a service or an app must resolve.
#[derive(Debug, Clone)]
pub(crate) struct ReferenceUse {
    pub(super) service: ServiceName,
    pub(super) reference: String,
    /// The connector or job that uses the reference, such as ``job `copy` ``, with its position;
    /// `None` if the service itself uses it.
    pub(super) user: Option<(String, SourceSpan)>,
}

/// Returns the references in a text of the inventory, and reports those that do not exist.
pub(super) fn read_references(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    node: &YamlNode,
) -> Vec<String> {
    let YamlValue::Scalar(scalar) = &node.value else {
        return Vec::new();
    };

    let mut found = Vec::new();
    for reference in references_in(&scalar.text) {
        if is_escaped_reference(node, reference) {
            continue;
        }
        if check_reference(reader, root, reference, node.span, "") {
            found.push(reference.to_owned());
        }
    }
    found
}

/// Returns whether a reference exists, and reports it otherwise. `place` is appended to the
/// message, to locate a reference that is not at `span` itself.
pub(super) fn check_reference(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    reference: &str,
    span: SourceSpan,
    place: &str,
) -> bool {
    let known = known_references(reader.context.catalog, root);
    if known.contains(reference) {
        return true;
    }

    let cause = format!(
        "there is no reference {}{place}",
        quote_for_message(reference)
    );
    let help = did_you_mean(reference, known.iter().map(String::as_str))
        .unwrap_or_else(|| format!("there are {}", quote_list(known.iter().map(String::as_str))));
    let finding = Finding::error(ErrorCode::UnknownReference, span, cause);
    reader.add_finding(finding.with_help(help));
    false
}

/// Lists the catalog's references, expanding each `for_each` reference for the inventory's entries.
fn known_references(catalog: &Catalog, root: &YamlNode) -> BTreeSet<String> {
    let mut known = catalog
        .reference_templates()
        .into_keys()
        .collect::<BTreeSet<_>>();
    for (service, folder) in catalog.iter() {
        for (name, reference) in &folder.descriptor.references {
            let map = reference
                .for_each()
                .and_then(|map| root.find_path(&["services", service.as_str(), map]));
            for entry in map.into_iter().flat_map(YamlNode::entries) {
                known.insert(format!("{service}.{}.{name}", entry.key));
            }
        }
    }
    known
}

/// Returns the dotted names in `${…}`, such as `db.url`. Plain variables and names with a `:-`
/// default are not references.
pub(super) fn references_in(text: &str) -> impl Iterator<Item = &str> {
    let names = text.split("${").skip(1);
    let names = names.filter_map(|rest| Some(rest.split_once('}')?.0));
    names.filter(|name| name.contains('.') && !name.contains(":-"))
}

/// Whether a value has a reference only in the escaped form `$${name}`, which stands for the plain
/// text `${name}`.
fn is_escaped_reference(node: &YamlNode, reference: &str) -> bool {
    let YamlValue::Scalar(scalar) = &node.value else {
        return false;
    };
    let written = scalar.written.as_deref().unwrap_or_default();
    let mut unescaped = written.split("$$").flat_map(references_in);
    written.contains(&format!("$${{{reference}}}")) && !unescaped.any(|name| name == reference)
}
