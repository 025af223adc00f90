//! Records the steps of a scenario and the host's state, as text that is the same on every kind of
//! host.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use sdtd_facts::{FactsRequest, HostFacts};
use sdtd_host::{PackageUpload, StepResult};
use sdtd_plan_model::{Step, UnitChange};

use super::host::Host;

/// A running scenario.
pub struct Transcript {
    pub host: Host,
    out: String,
    paths: Vec<String>,
    units: Vec<String>,
    markers: Vec<String>,
    pids: BTreeMap<String, Option<u32>>,
    scripts_run: usize,
}

impl Transcript {
    pub fn new(host: Host) -> Self {
        Self {
            host,
            out: String::new(),
            paths: Vec::new(),
            units: Vec::new(),
            markers: Vec::new(),
            pids: BTreeMap::new(),
            scripts_run: 0,
        }
    }

    /// Returns a path below the host's root.
    pub fn path(&self, path: &str) -> String {
        format!("{}{path}", self.host.root)
    }

    /// Adds a heading to the transcript.
    pub fn add_heading(&mut self, text: &str) {
        let _ = writeln!(self.out, "\n# {text}");
    }

    /// Adds these paths to every later snapshot.
    pub fn watch_paths(&mut self, paths: &[&str]) {
        let paths: Vec<String> = paths.iter().map(|path| self.path(path)).collect();
        self.paths.extend(paths);
    }

    /// Runs steps, and records their results and a snapshot of the host.
    pub async fn run_steps(&mut self, steps: &[Step]) {
        self.run_steps_without_snapshot(steps).await;
        self.record_snapshot().await;
    }

    /// Runs steps, and records only their results.
    pub async fn run_steps_without_snapshot(&mut self, steps: &[Step]) {
        let state_paths = self.host.state_paths();
        let mut results = Vec::new();
        let mut on_result = |n: usize, result: StepResult| results.push((n, result));
        let done = self
            .host
            .remote
            .run_steps(&state_paths, 1, steps, &mut on_result)
            .await;
        done.unwrap_or_else(|e| panic!("{}: {e}", self.host.kind));

        for (n, result) in results {
            let word = match result {
                StepResult::Changed => "changed",
                StepResult::Ok => "ok",
                StepResult::Stale(_) => "stale",
                StepResult::Resend(_) => "resend",
                StepResult::PackageUnavailable(_) => "bring",
                StepResult::Failed(_) => "failed",
            };
            let line = steps[n - 1].to_string().replace(&self.host.root, "");
            let _ = writeln!(self.out, "> {line}: {word}");
            if let Step::Unit { unit, .. } = &steps[n - 1] {
                self.units.push(unit.clone());
            }
            if let Step::Once { marker, .. } = &steps[n - 1] {
                self.markers.push(marker.clone());
            }
        }
    }

    /// Collects the facts about the watched paths, units and markers.
    pub async fn facts(&self) -> HostFacts {
        let request = FactsRequest {
            state: self.host.state_paths().state,
            store: self.path("/opt/sdtd/store"),
            paths: self.paths.iter().cloned().collect(),
            units: self.units.iter().cloned().collect(),
            markers: self.markers.iter().cloned().collect(),
            pidfiles: true,
            ..FactsRequest::default()
        };
        let facts = self.host.remote.collect_facts(&request).await;
        facts.unwrap_or_else(|e| panic!("{}: {e}", self.host.kind))
    }

    async fn record_snapshot(&mut self) {
        let facts = self.facts().await;

        let mut lines = Vec::new();
        let whose = |owner: &String| {
            if *owner == facts.user {
                "mine"
            } else {
                "another's"
            }
        };
        for (path, file) in &facts.files {
            let whose = whose(&file.owner);
            lines.push(format!("file {path} {} {whose} {:?}", file.mode, file.text));
        }
        for (path, dir) in &facts.dirs {
            lines.push(format!("folder {path} {} {}", dir.mode, whose(&dir.owner)));
        }
        lines.extend(
            facts
                .links
                .iter()
                .map(|(path, to)| format!("link {path} to {to}")),
        );
        lines.extend(facts.store.iter().map(|name| format!("tree {name}")));
        lines.extend(
            facts
                .markers
                .iter()
                .map(|marker| format!("done once {marker}")),
        );

        self.units.sort();
        self.units.dedup();
        for unit in self.units.clone() {
            let fact = facts.units.get(&unit).cloned().unwrap_or_default();
            let before = self.pids.insert(unit.clone(), fact.pid).flatten();
            let process = match (fact.active, before == fact.pid) {
                (false, _) => "no process".to_owned(),
                (true, true) => "the same process".to_owned(),
                (true, false) => "a new process".to_owned(),
            };
            let with = fact.running.unwrap_or_default();
            lines.push(format!("unit {unit}: {process}, started with {with:?}"));
        }

        for line in lines {
            let _ = writeln!(self.out, "  {}", line.replace(&self.host.root, ""));
        }
    }

    /// Uploads a package, and records how many bytes were sent.
    pub async fn send(&mut self, upload: PackageUpload<'_>) {
        let sent = self
            .host
            .remote
            .upload_package(&self.host.state_paths(), upload, &|_| {})
            .await;
        let sent = sent.unwrap_or_else(|e| panic!("{}: {e}", self.host.kind));
        let _ = writeln!(self.out, "> {sent} bytes sent");
    }

    /// Runs a script on a host with a shell, without recording it.
    pub async fn run_unrecorded_script(&mut self, script: &str) {
        self.scripts_run += 1;
        let path = self.path(&format!("/meddle/{}", self.scripts_run));
        let steps = [
            file(&path, None, &format!("#!/bin/sh\n{script}\n"), "0755"),
            Step::Once {
                name: "meddle".to_owned(),
                hook: path.clone(),
                marker: format!("{path}.done"),
                user: None,
                env: BTreeMap::new(),
                within: 10,
            },
        ];

        let mut unexpected = Vec::new();
        let mut on_result = |_, result| {
            if result != StepResult::Changed {
                unexpected.push(result);
            }
        };
        let done = self
            .host
            .remote
            .run_steps(&self.host.state_paths(), 1, &steps, &mut on_result)
            .await;
        done.unwrap_or_else(|e| panic!("{}: {e}", self.host.kind));
        assert!(unexpected.is_empty(), "{script}: {unexpected:?}");
    }

    /// Cleans the host up, and returns the transcript.
    pub async fn end(self) -> String {
        let mut steps: Vec<Step> = self
            .units
            .iter()
            .map(|unit| unit_step(unit, UnitChange::Stop))
            .collect();
        steps.push(Step::Remove {
            path: self.host.root.clone(),
            data: true,
        });

        let done = self
            .host
            .remote
            .run_steps(&self.host.state_paths(), 1, &steps, &mut |_, _| {})
            .await;
        done.unwrap_or_else(|e| panic!("{}: {e}", self.host.kind));
        self.host.remote.close().await;
        self.out.trim_start().to_owned()
    }
}

/// Returns a step that writes a file.
pub fn file(path: &str, before: Option<&str>, after: &str, mode: &str) -> Step {
    Step::File {
        path: path.to_owned(),
        before: before.map(str::to_owned),
        after: after.to_owned(),
        owner: None,
        mode: mode.to_owned(),
        is_internal: false,
    }
}

/// Returns a step that changes a unit.
pub fn unit_step(unit: &str, to: UnitChange) -> Step {
    Step::Unit {
        unit: unit.to_owned(),
        to,
        within: 5,
    }
}
