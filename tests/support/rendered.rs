//! The steps that a plan has for one host, and their text for golden files.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;

use similar::{ChangeTag, TextDiff};

use sdtd_catalog::Catalog;
use sdtd_inventory::{Cluster, HostConnection};
use sdtd_model::id::{HostName, ServiceName};
use sdtd_plan_model::{Plan, Step};

use super::golden::{list_files_recursively, project_path};
use super::plans::bare_plan;

/// The steps of a first deploy on one host.
#[derive(Default)]
pub struct Rendered {
    steps: Vec<Step>,
    /// For each step, the service of its instance, if it has one.
    services: Vec<Option<ServiceName>>,
}

impl Rendered {
    /// Plans a first deploy, and keeps the steps of one host.
    #[track_caller]
    pub fn new(
        cluster: &Cluster,
        catalog: &Catalog,
        host: &HostName,
        memory: &BTreeMap<HostName, u64>,
    ) -> Self {
        let plan = bare_plan(cluster, catalog, memory).unwrap_or_else(|e| panic!("no plan: {e}"));
        Self::of_host(&plan, host)
    }

    /// Keeps the steps of one host in a plan.
    pub fn of_host(plan: &Plan, host: &HostName) -> Self {
        let batches = plan.waves.iter().flat_map(|wave| &wave.batches);
        let mut rendered = Self::default();
        for batch in batches.filter(|batch| &batch.host == host) {
            let service = batch.instance.as_ref().map(|id| &id.service);
            rendered.steps.extend_from_slice(&batch.steps);
            rendered
                .services
                .resize(rendered.steps.len(), service.cloned());
        }
        rendered
    }

    /// Leaves out the steps of other services, which have golden files of their own.
    pub fn only_service(self, service: &str) -> Self {
        let all = self.steps.into_iter().zip(self.services);
        let own = all.filter(|(step, owner)| {
            let owner = owner.as_ref().map(ServiceName::as_str);
            let owner = owner.or_else(|| service_of_host_step(step));
            owner.is_none_or(|owner| owner == service)
        });
        let (steps, services) = own.unzip();
        Self { steps, services }
    }

    /// Replaces each program by the name of its source, and cuts the script `ctl` down to the lines
    /// that rendering has changed. The sources have their own tests, and would otherwise be
    /// repeated in every golden file.
    pub fn without_program_sources(mut self, catalog: &Catalog) -> Self {
        let templates = project_path("templates");
        let mut programs = list_files_recursively(&templates);
        programs.retain(|path| path.parent().unwrap().ends_with("programs"));
        let programs: BTreeMap<String, &Path> = programs
            .iter()
            .map(|path| {
                (
                    fs::read_to_string(path).unwrap(),
                    path.strip_prefix(&templates).unwrap(),
                )
            })
            .collect();

        let ctl: BTreeSet<&str> = catalog
            .shared_template("pidfile.sh.j2")
            .unwrap()
            .lines()
            .collect();
        for step in &mut self.steps {
            let Step::File { path, after, .. } = step else {
                continue;
            };
            if let Some(source) = programs.get(after) {
                *after = format!("(a copy of {})\n", source.display());
            } else if path.ends_with("/ctl") {
                let changed = after.lines().filter(|line| !ctl.contains(line));
                let changed: String = changed.map(|line| format!("{line}\n")).collect();
                *after = format!("(without the lines that are as in its source)\n{changed}");
            }
        }
        self
    }

    /// Returns the files by path, except the host's record.
    pub fn files(&self) -> BTreeMap<&str, &str> {
        self.steps
            .iter()
            .filter_map(|step| match step {
                Step::File { path, after, .. } if !path.ends_with("/record.json") => {
                    Some((path.as_str(), after.as_str()))
                }
                _ => None,
            })
            .collect()
    }

    /// Returns the file whose path ends with `suffix`.
    #[track_caller]
    pub fn file(&self, suffix: &str) -> &str {
        let found = self
            .files()
            .into_iter()
            .find(|(path, _)| path.ends_with(suffix));
        found.unwrap_or_else(|| panic!("no file {suffix}")).1
    }

    /// Returns the `key=value` lines of a file.
    #[track_caller]
    pub fn keys(&self, suffix: &str) -> BTreeMap<&str, &str> {
        let lines = self
            .file(suffix)
            .lines()
            .filter(|line| !line.starts_with('#'));
        lines.filter_map(|line| line.split_once('=')).collect()
    }

    /// Returns the launcher scripts that are added to packages, by service and path.
    pub fn tools(&self) -> BTreeMap<String, &str> {
        let mut found = BTreeMap::new();
        for step in &self.steps {
            if let Step::Package { name, tools, .. } = step {
                found.extend(
                    tools
                        .iter()
                        .map(|(p, text)| (format!("{name}/{p}"), text.as_str())),
                );
            }
        }
        found
    }

    /// Formats all steps for a golden file.
    pub fn text(&self) -> String {
        let mut out = String::new();
        for step in &self.steps {
            write_step(&mut out, step);
        }
        out
    }
}

/// Returns the service of a step that prepares a host: a package, its link, or a hook.
fn service_of_host_step(step: &Step) -> Option<&str> {
    match step {
        Step::Package { name, .. } => Some(name.as_str()),
        Step::Link { to, .. } => {
            let (_, package) = to.split_once("/store/")?;
            let mut dashes = package.match_indices('-').map(|(at, _)| at);
            let version = dashes.find(|at| package[at + 1..].starts_with(char::is_numeric))?;
            Some(&package[..version])
        }
        Step::File { path, .. } => path.split_once("/hooks/")?.1.split('/').next(),
        _ => None,
    }
}

fn write_step(out: &mut String, step: &Step) {
    let who = |owner: &Option<String>| owner.clone().unwrap_or_else(|| "-".to_owned());
    let _ = match step {
        Step::User { .. }
        | Step::Distribution { .. }
        | Step::Link { .. }
        | Step::Unit { .. }
        | Step::Remove { .. }
        | Step::RequireEmpty { .. }
        | Step::SetAside { .. }
        | Step::RemoveEmpty { .. }
        | Step::GiveBack { .. }
        | Step::RemoveUser { .. } => {
            writeln!(out, "== {step}")
        }
        Step::Dir {
            path, owner, mode, ..
        } => {
            writeln!(out, "== folder {path} ({} {mode})", who(owner))
        }
        Step::File {
            path, owner, mode, ..
        } if path.ends_with("/record.json")
            || path.contains("/hooks/")
            || path.ends_with(".java") =>
        {
            writeln!(out, "== file {path} ({} {mode}), not shown", who(owner))
        }
        // These fingerprints cover all other files, so any change would alter every golden file.
        Step::File { path, after, .. } if path.ends_with("/wanted") => {
            let hashes = after.split_whitespace().count();
            writeln!(out, "== file {path}: {hashes} hashes")
        }
        Step::File {
            path,
            owner,
            mode,
            after,
            ..
        } => {
            writeln!(
                out,
                "== file {path} ({} {mode})\n{}",
                who(owner),
                mark_missing_newline(after)
            )
        }
        Step::Certificate { path, spec, .. } => writeln!(
            out,
            "== certificate {path}: {} {:?}",
            spec.subject, spec.names
        ),
        Step::SudoersRule { path, rule } => writeln!(out, "== rule in {path}\n{rule}"),
        Step::Sysctl { key, after, .. } => writeln!(out, "== kernel setting {key}={after}"),
        Step::Block { path, after, .. } => {
            let text = after.clone().unwrap_or_default();
            writeln!(out, "== block in {path}\n{}", mark_missing_newline(&text))
        }
        Step::Package {
            name,
            version,
            store,
            owner,
            tools,
            links,
            ..
        } => {
            let _ = writeln!(
                out,
                "== package {name} {version} in {store} ({})",
                who(owner)
            );
            for (path, target) in links {
                let _ = writeln!(out, "-- {path} -> {target}");
            }
            tools
                .iter()
                .try_for_each(|(path, text)| write!(out, "-- {path}\n{text}"))
        }
        Step::Once {
            name,
            hook,
            marker,
            user,
            env,
            within,
        } => {
            let env: Vec<_> = env.iter().map(|(k, v)| format!("\n   {k}={v}")).collect();
            let (user, env) = (who(user), env.join(""));
            writeln!(
                out,
                "== once {name}: {hook} ({user}, {within} s, {marker}){env}"
            )
        }
    };
}

/// Drops the final newline of a text, or notes that it has none.
fn mark_missing_newline(text: &str) -> String {
    match text.strip_suffix('\n') {
        Some(text) => text.to_owned(),
        None => format!("{text}\n(no end of line)"),
    }
}

/// Returns the cluster with every host made local, each with its own root and loopback address.
pub fn local(cluster: &Cluster) -> Cluster {
    let mut cluster = cluster.clone();
    for (n, host) in (2_u8..).zip(cluster.hosts.values_mut()) {
        host.address = Ipv4Addr::new(127, 0, 0, n).to_string();
        host.connection = HostConnection::Local {
            root: Some(local_root(&host.name).into()),
        };
    }
    cluster
}

fn local_root(host: &HostName) -> String {
    format!("/root-of-{host}")
}

/// Returns the lines and files that differ on a local host, ignoring its root prefix.
pub fn local_difference(real: &Rendered, local: &Rendered, host: &HostName) -> String {
    let (real, root) = (real.files(), local_root(host));
    let mut out = String::new();
    for (path, text) in local.files() {
        let (path, text) = (path.replace(&root, ""), text.replace(&root, ""));
        match real.get(path.as_str()) {
            _ if path.ends_with("/wanted") => {}
            None => _ = writeln!(out, "== file {path}\n{}", mark_missing_newline(&text)),
            Some(real) if **real == text => {}
            Some(real) => {
                let _ = writeln!(out, "== file {path}");
                write_diff(&mut out, real, &text);
            }
        }
    }
    out
}

fn write_diff(out: &mut String, real: &str, local: &str) {
    for change in TextDiff::from_lines(real, local).iter_all_changes() {
        let _ = match change.tag() {
            ChangeTag::Equal => Ok(()),
            ChangeTag::Delete => write!(out, "- {}", change.value()),
            ChangeTag::Insert => write!(out, "+ {}", change.value()),
        };
    }
}
