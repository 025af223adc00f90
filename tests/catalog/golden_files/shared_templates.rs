//! Leaves out the lines that every rendering of a template in `templates/_lib/` has.

use std::fmt::Write as _;

use crate::support::plans::catalog;

use super::GoldenFiles;
use super::sections::Section;

/// The templates that several services render or include.
const NAMES: [&str; 11] = [
    "compile-java.sh.j2",
    "console-log4j2.properties",
    "engine-jvm.options",
    "engine-tools.sh.j2",
    "http-get.pl",
    "log4j2.properties.j2",
    "pidfile.sh.j2",
    "start-java.sh.j2",
    "systemd.service.j2",
    "tool.sh.j2",
    "track-boots.sh",
];

pub struct SharedTemplates(Vec<SharedTemplate>);

struct SharedTemplate {
    name: &'static str,
    fixed_lines: Vec<String>,
    /// The first section that had the fixed lines.
    whole_rendering: Option<String>,
}

impl SharedTemplates {
    pub fn new() -> Self {
        let catalog = catalog();
        let templates = NAMES.map(|name| SharedTemplate {
            name,
            fixed_lines: list_fixed_lines(catalog.shared_template(name).unwrap()),
            whole_rendering: None,
        });
        Self(templates.into())
    }

    /// Removes a template's fixed lines from each section that has all of them in order, and names
    /// the template in the section's title.
    pub fn remove_fixed_lines(&mut self, sections: &mut [Section]) {
        for section in sections {
            for template in &mut self.0 {
                let Some(rest) = remove_in_order(&section.lines, &template.fixed_lines) else {
                    continue;
                };
                let whole = &mut template.whole_rendering;
                whole.get_or_insert_with(|| section.to_string());
                let _ = write!(section.title, " + _lib/{}", template.name);
                section.lines = rest;
            }
        }
    }

    /// Returns one whole rendering of each template.
    pub fn into_golden_files(self) -> GoldenFiles {
        let files = self.0.into_iter().map(|template| {
            let name = template.name;
            let text = template.whole_rendering;
            let text = text.unwrap_or_else(|| panic!("no case has the fixed lines of {name}"));
            (format!("_lib/{name}.golden"), text)
        });
        files.collect()
    }
}

/// Returns the lines that have no template syntax, are in no condition or loop, and are not empty.
fn list_fixed_lines(source: &str) -> Vec<String> {
    let mut fixed = Vec::new();
    let mut depth = 0;
    for line in source.lines() {
        let has_syntax = ["{{", "{%", "{#"].iter().any(|mark| line.contains(mark));
        if depth == 0 && !has_syntax && !line.is_empty() {
            fixed.push(line.to_owned());
        }
        depth += line.matches("{% if ").count() + line.matches("{% for ").count();
        depth -= line.matches("{% endif").count() + line.matches("{% endfor").count();
    }
    fixed
}

/// Returns `lines` without `fixed` and the empty lines that follow those; `None` if one is missing.
fn remove_in_order(lines: &[String], fixed: &[String]) -> Option<Vec<String>> {
    let mut fixed = fixed.iter().peekable();
    let mut rest = Vec::new();
    let mut is_removed = false;
    for line in lines {
        is_removed = fixed.next_if_eq(&line).is_some() || (is_removed && line.is_empty());
        if !is_removed {
            rest.push(line.clone());
        }
    }
    fixed.peek().is_none().then_some(rest)
}
