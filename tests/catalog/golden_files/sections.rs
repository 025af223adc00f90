//! Turns the steps of a case into sections of text: a title, and the lines below it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use regex_lite::Regex;

use sdtd::authoring::ServiceCase;
use sdtd_inventory::Cluster;
use sdtd_plan_model::Step;

use crate::support::golden::{list_files_recursively, project_path};
use crate::support::plans::{catalog, cluster};
use crate::support::rendered::{Rendered, local, local_root};

use super::differences::diff_lines;
use super::own_steps::{select_host_steps, select_own_steps};

/// A step, or a launcher script of a package.
#[derive(Clone, PartialEq, Eq)]
pub struct Section {
    pub title: String,
    pub kind: SectionKind,
    pub lines: Vec<String>,
}

#[derive(Clone, PartialEq, Eq)]
pub enum SectionKind {
    /// The lines are the content of the file with this path.
    File(String),
    /// The lines are a diff from a real host's file to a local host's.
    LocalChanges,
    Other,
}

impl Section {
    fn new(title: String, text: &str) -> Self {
        Self {
            title,
            kind: SectionKind::Other,
            lines: text.split_terminator('\n').map(str::to_owned).collect(),
        }
    }

    pub fn path(&self) -> Option<&str> {
        match &self.kind {
            SectionKind::File(path) => Some(path),
            SectionKind::LocalChanges | SectionKind::Other => None,
        }
    }

    fn rewrite(&mut self, rewrite: impl Fn(&str) -> String) {
        let path = match &mut self.kind {
            SectionKind::File(path) => Some(path),
            SectionKind::LocalChanges | SectionKind::Other => None,
        };
        for text in self.lines.iter_mut().chain([&mut self.title]).chain(path) {
            *text = rewrite(text);
        }
    }
}

impl fmt::Display for Section {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "== {}", self.title)?;
        self.lines
            .iter()
            .try_for_each(|line| writeln!(out, "{line}"))
    }
}

/// Renders a service's steps for the host of a case, and how its files differ on a local host.
pub fn render_service(service: &str, case: &ServiceCase) -> Vec<Section> {
    let catalog = catalog();
    let real_cluster = cluster(&case.inventory, &catalog);
    let local_cluster = local(&real_cluster);
    let [mut sections, mut local_sections] = [&real_cluster, &local_cluster].map(|cluster| {
        let rendered = Rendered::new(cluster, &catalog, &case.host, &case.memory);
        describe_steps(&select_own_steps(&rendered, cluster, service))
    });

    // A local host's root and addresses are expected to differ, and would hide what else does.
    let root = local_root(&case.host);
    for section in &mut local_sections {
        section.rewrite(|text| text.replace(&root, ""));
        for (name, host) in &local_cluster.hosts {
            section.rewrite(|text| text.replace(&host.address, &real_cluster.hosts[name].address));
        }
    }
    sections.extend(describe_local_changes(&sections, &local_sections));

    replace_names(&mut sections, &real_cluster, case);
    sections
}

/// Renders the steps that belong to no single service.
pub fn render_host_steps(case: &ServiceCase) -> Vec<Section> {
    let catalog = catalog();
    let cluster = cluster(&case.inventory, &catalog);
    let rendered = Rendered::new(&cluster, &catalog, &case.host, &case.memory);
    describe_steps(&select_host_steps(&rendered, &cluster))
}

fn describe_local_changes(real: &[Section], local: &[Section]) -> Vec<Section> {
    let [real, local] = [real, local].map(|sections| {
        let files = sections
            .iter()
            .filter_map(|file| Some((file.path()?, file)));
        files.collect::<BTreeMap<_, _>>()
    });

    let mut changes = Vec::new();
    for (path, file) in local {
        match real.get(path) {
            Some(real) if real.lines == file.lines => {}
            Some(real) => changes.push(Section {
                title: format!("local host's changes in {path}"),
                kind: SectionKind::LocalChanges,
                lines: diff_lines(&real.lines, &file.lines),
            }),
            None => changes.push(Section {
                title: format!("local host's file {path}"),
                ..file.clone()
            }),
        }
    }
    changes
}

/// Replaces the names that would make most sections of two cases differ.
fn replace_names(sections: &mut [Section], cluster: &Cluster, case: &ServiceCase) {
    let state = Regex::new(&format!(r"/sdtd/{}\b", cluster.name)).unwrap();
    let host = Regex::new(&format!(r"@{}([^\w.]|$)", case.host)).unwrap();
    for section in sections {
        section.rewrite(|text| {
            let text = state.replace_all(text, "/sdtd/CLUSTER");
            host.replace_all(&text, "@HOST$1").into_owned()
        });
    }
}

fn describe_steps(steps: &[Step]) -> Vec<Section> {
    let mut sections = Vec::new();
    for step in steps {
        sections.push(describe_step(step));
        if let Step::Package { tools, .. } = step {
            for (path, text) in tools {
                sections.push(Section::new(format!("tool {path}"), text));
            }
        }
    }
    sections
}

fn describe_step(step: &Step) -> Section {
    let who = |owner: &Option<String>| owner.clone().unwrap_or_else(|| "-".to_owned());
    let (title, text) = match step {
        Step::File {
            path,
            owner,
            mode,
            after,
            ..
        } => return describe_file(path, &format!("{} {mode}", who(owner)), after),
        Step::User { .. }
        | Step::Distribution { .. }
        | Step::Link { .. }
        | Step::Unit { .. }
        | Step::Remove { .. }
        | Step::RequireEmpty { .. }
        | Step::SetAside { .. }
        | Step::MoveData { .. }
        | Step::RemoveEmpty { .. }
        | Step::GiveBack { .. }
        | Step::RemoveUser { .. } => (step.to_string(), String::new()),
        Step::Dir {
            path, owner, mode, ..
        } => (
            format!("folder {path} ({} {mode})", who(owner)),
            String::new(),
        ),
        Step::Certificate { path, spec, .. } => (
            format!("certificate {path}"),
            format!("{} {:?}", spec.subject, spec.names),
        ),
        Step::Sysctl { key, after, .. } => (format!("kernel setting {key}={after}"), String::new()),
        Step::Block { path, after, .. } => (
            format!("block in {path}"),
            mark_missing_newline(after.as_deref().unwrap_or_default()),
        ),
        Step::Package {
            name,
            version,
            store,
            owner,
            links,
            ..
        } => {
            let links = links.iter().map(|(path, to)| format!("{path} -> {to}\n"));
            let title = format!("package {name} {version} in {store} ({})", who(owner));
            (title, links.collect())
        }
        Step::Once {
            name,
            hook,
            marker,
            user,
            env,
            within,
        } => {
            let variables = env.iter().map(|(key, value)| format!("{key}={value}\n"));
            let title = format!("once {name}: {hook} ({}, {within} s, {marker})", who(user));
            (title, variables.collect())
        }
    };
    Section::new(title, &text)
}

fn describe_file(path: &str, access: &str, content: &str) -> Section {
    let title = format!("file {path} ({access})");
    let is_hidden =
        path.ends_with("/record.json") || path.contains("/hooks/") || path.ends_with(".java");

    let mut section = if is_hidden {
        Section::new(format!("{title}, not shown"), "")
    } else if path.ends_with("/wanted") {
        // These fingerprints cover all other files, so any change would alter them.
        let hashes = content.split_whitespace().count();
        Section::new(format!("file {path}: {hashes} hashes"), "")
    } else if let Some(source) = PROGRAM_SOURCES.get(content) {
        Section::new(format!("{title}, a copy of {source}"), "")
    } else if path.ends_with(".service") {
        Section::new(title, &mark_missing_newline(&wrap_start_command(content)))
    } else {
        Section::new(title, &mark_missing_newline(content))
    };
    section.kind = SectionKind::File(path.to_owned());
    section
}

/// The paths of the programs in `templates/`, by their text. Programs have tests of their own.
static PROGRAM_SOURCES: LazyLock<BTreeMap<String, String>> = LazyLock::new(|| {
    let templates = project_path("templates");
    let mut programs = list_files_recursively(&templates);
    programs.retain(|path| path.parent().unwrap().ends_with("programs"));
    let sources = programs.iter().map(|path| {
        let name = path.strip_prefix(&templates).unwrap().display().to_string();
        (std::fs::read_to_string(path).unwrap(), name)
    });
    sources.collect()
});

/// Gives each word of a unit's `ExecStart` a line, so that a diff shows which word has changed.
fn wrap_start_command(unit: &str) -> String {
    let lines = unit.split_inclusive('\n').map(|line| {
        if line.starts_with("ExecStart=") {
            line.replace("\" \"", "\" \\\n  \"")
        } else {
            line.to_owned()
        }
    });
    lines.collect()
}

fn mark_missing_newline(text: &str) -> String {
    if text.ends_with('\n') {
        text.to_owned()
    } else {
        format!("{text}\n(no end of line)")
    }
}
