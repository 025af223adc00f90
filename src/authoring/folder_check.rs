//! The state of a check of a service's folder: the parsed descriptor, and the findings by file.

use std::collections::BTreeMap;
use std::path::Path;

use sdtd_catalog::{Catalog, DESCRIPTOR_FILE, ServiceFolder};
use sdtd_driver::DriverRegistry;
use sdtd_inventory::yaml_tree::SourceSpan;
use sdtd_inventory::{Finding, FindingSeverity, Findings};
use sdtd_model::id::ServiceName;

use super::descriptor_shape::DescriptorEntry;

/// Names built into sdtd: the drivers that a descriptor may use, and the options of `sdtd scale`
/// that it must not redefine.
pub struct BuiltInNames {
    /// The built-in service drivers.
    pub drivers: DriverRegistry,
    /// The long options of `sdtd scale` that do not come from a service.
    pub scale_options: Vec<String>,
}

/// A service's folder that is being checked, with the errors and warnings found so far.
pub(super) struct FolderCheck<'a> {
    pub(super) name: &'a ServiceName,
    pub(super) folder: &'a ServiceFolder,
    /// All services, including the one being checked.
    pub(super) catalog: &'a Catalog,
    /// All values of the service's `service.yaml`.
    pub(super) entries: &'a [DescriptorEntry<'a>],
    /// The findings by path inside the folder.
    pub(super) findings: BTreeMap<String, Vec<Finding>>,
}

impl<'a> FolderCheck<'a> {
    /// Adds a finding to a file of the folder.
    pub(super) fn report(&mut self, file: &str, finding: Finding) {
        self.findings
            .entry(file.to_owned())
            .or_default()
            .push(finding);
    }

    /// Returns the value of `service.yaml` at a path such as `roles.server.run`; `None` if it is
    /// not written.
    pub(super) fn entry_at(&self, path: &str) -> Option<&'a DescriptorEntry<'a>> {
        self.entries.iter().find(|entry| entry.path == path)
    }

    /// Returns the position of a key of `service.yaml`, by its path; the first line if it is not
    /// written.
    pub(super) fn key_span(&self, path: &str) -> SourceSpan {
        self.entry_at(path).map_or_else(
            || self.line_span(DESCRIPTOR_FILE, 1),
            |entry| entry.key_span,
        )
    }

    /// Returns the position of a whole line in a file of the folder. Lines count from 1.
    pub(super) fn line_span(&self, file: &str, line: usize) -> SourceSpan {
        span_in_line(self.folder.text_file(file).unwrap_or_default(), line, "")
    }

    /// Whether any finding so far is an error.
    pub(super) fn has_errors(&self) -> bool {
        self.findings
            .values()
            .flatten()
            .any(|finding| finding.severity == FindingSeverity::Error)
    }

    /// Returns the findings of each file that has any, with its path below `dir`.
    pub(super) fn into_findings(self, dir: &Path) -> Vec<Findings> {
        self.findings
            .into_iter()
            .map(|(file, findings)| {
                Findings::new(
                    &dir.join(&file),
                    self.folder.text_file(&file).unwrap_or_default(),
                    findings,
                )
            })
            .collect()
    }
}

/// Returns the position of `part` in a line of a text; the whole line if `part` is empty or not
/// there. Lines count from 1, and a number past the end selects the last line.
pub(super) fn span_in_line(text: &str, line: usize, part: &str) -> SourceSpan {
    let line = line.min(text.lines().count()).max(1);
    let line_start: usize = text
        .split_inclusive('\n')
        .take(line - 1)
        .map(str::len)
        .sum();
    let whole = text[line_start..].lines().next().unwrap_or_default();

    let part = if !part.is_empty() && whole.contains(part) {
        part
    } else {
        whole.trim()
    };
    let offset = whole.find(part).unwrap_or_default();
    let start = line_start + offset;
    SourceSpan {
        line,
        col: whole[..offset].chars().count() + 1,
        start,
        end: start + part.len(),
    }
}

/// Returns the position of the first `part` in a text that is not the beginning of a longer word;
/// else the first line.
pub(super) fn span_of_text(text: &str, part: &str) -> SourceSpan {
    let mut ends = text
        .match_indices(part)
        .map(|(start, _)| start + part.len());
    let end = ends.find(|end| !text[*end..].starts_with(|c: char| c.is_alphanumeric() || c == '_'));
    span_in_line(text, text[..end.unwrap_or_default()].lines().count(), part)
}
