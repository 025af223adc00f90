//! Each `cases/NAME.yaml` of a service renders as `tests/catalog/golden/SERVICE/NAME.golden` says.
//! The golden files are kept out of `templates/`, because that folder is embedded in the binary.
//!
//! A line is written down once, so that a person can review a change:
//!
//! 1. A case shows only its own service (`own_steps`). `_lib/host.golden` shows how services share
//!    a host.
//! 2. One case of a service is its base case. The others show their difference from it, and a file
//!    that resembles an earlier file shows its difference from that file (`differences`).
//! 3. The lines that a template of `_lib/` always has are left out. `_lib/TEMPLATE.golden` shows one
//!    whole rendering (`shared_templates`).
//! 4. The cluster's name in its state directory is written `CLUSTER`, and the case's host in the
//!    name of an instance `@HOST`. A local host shows its difference from a real one (`sections`).

mod differences;
mod own_steps;
mod sections;
mod shared_templates;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use similar::{Algorithm, DiffTag, capture_diff_slices};

use crate::support::golden::{list_files, list_files_recursively, project_path};
use crate::support::harness::is_switched_on;
use crate::support::service_cases::{read_case, service_folders};

use differences::{write_base_case, write_variant};
use sections::{render_host_steps, render_service};
use shared_templates::SharedTemplates;

const GOLDEN_FOLDER: &str = "tests/catalog/golden";

/// The base cases. That of any other service is its first case by name.
const BASE_CASES: [&str; 10] = [
    "airflow/two-of-each",
    "cassandra/three-small-servers",
    "grafana/two-servers",
    "haproxy/before-brokers",
    "hbase/on-hdfs",
    "kafka/three-small-brokers",
    "keepalived/second",
    "postgresql/three-servers",
    "zeppelin/one",
    "zookeeper/three-servers-small",
];

/// The case of `_lib/host.golden`. Its host has four services.
const SHARED_HOST_CASE: &str = "templates/flink/cases/highly-available.yaml";

/// The number of lines of differences that a failure shows.
const MAX_SHOWN_LINES: usize = 30;

/// The texts of golden files, by path below [`GOLDEN_FOLDER`].
type GoldenFiles = BTreeMap<String, String>;

#[test]
fn each_case_renders_as_its_golden_file() {
    let actual = render_golden_files();
    let folder = project_path(GOLDEN_FOLDER);

    if is_switched_on("UPDATE_GOLDEN") {
        fs::remove_dir_all(&folder).unwrap();
        for (name, text) in &actual {
            let path = folder.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
    }

    let golden = read_golden_files(&folder);
    assert!(
        golden == actual,
        "{}If that is right, run this test again with UPDATE_GOLDEN=1, and review {GOLDEN_FOLDER}",
        describe_changes(&golden, &actual)
    );
}

fn render_golden_files() -> GoldenFiles {
    let mut files = GoldenFiles::new();
    let mut shared = SharedTemplates::new();
    for folder in service_folders() {
        let service = stem(&folder);
        let name_of = |path: &Path| format!("{service}/{}", stem(path));
        let mut paths = list_files(&folder.join("cases"), "yaml");
        paths.sort_by_key(|path| !BASE_CASES.contains(&name_of(path).as_str()));

        let mut base = None;
        for path in &paths {
            let (name, case) = (name_of(path), read_case(path));
            let mut sections = render_service(service, &case);
            let second_render = render_service(service, &case);
            assert!(sections == second_render, "{name} is not deterministic");
            shared.remove_fixed_lines(&mut sections);

            let mut text = format!("# {}\n", case.about);
            if let Some((base_name, base_sections)) = &base {
                let _ = writeln!(text, "# The difference from {base_name}.");
                write_variant(&mut text, Vec::as_slice(base_sections), &sections);
            } else {
                write_base_case(&mut text, &sections);
                base = Some((name.clone(), sections));
            }
            files.insert(format!("{name}.golden"), text);
        }
    }

    files.extend(shared.into_golden_files());
    let host_steps = render_host_steps(&read_case(&project_path(SHARED_HOST_CASE)));
    let text = host_steps.iter().map(ToString::to_string).collect();
    files.insert("_lib/host.golden".to_owned(), text);
    files
}

fn stem(path: &Path) -> &str {
    path.file_stem().unwrap().to_str().unwrap()
}

fn read_golden_files(folder: &Path) -> GoldenFiles {
    let paths = list_files_recursively(folder);
    let files = paths.iter().map(|path| {
        let name = path.strip_prefix(folder).unwrap().display().to_string();
        (name, fs::read_to_string(path).unwrap())
    });
    files.collect()
}

/// Describes each distinct change once, with the first place that has it.
fn describe_changes(golden: &GoldenFiles, actual: &GoldenFiles) -> String {
    let mut changes: Vec<(String, Vec<String>)> = Vec::new();
    for name in golden.keys().chain(actual.keys()).collect::<BTreeSet<_>>() {
        let [old, new] = [golden, actual].map(|files| {
            let text = files.get(name).map_or("", String::as_str);
            text.lines().collect::<Vec<_>>()
        });
        for operation in capture_diff_slices(Algorithm::Myers, &old, &new) {
            let (tag, removed, added) = operation.as_tag_tuple();
            if tag == DiffTag::Equal {
                continue;
            }
            let mut earlier = old[..removed.start].iter();
            let title = earlier.rfind(|line| line.starts_with("== ")).unwrap_or(&"");
            let place = format!("{name}:{} {title}", removed.start + 1);

            let removed = old[removed].iter().map(|line| format!("-{line}\n"));
            let added = new[added].iter().map(|line| format!("+{line}\n"));
            let change: String = removed.chain(added).collect();
            match changes.iter_mut().find(|(known, _)| *known == change) {
                Some((_, places)) => places.push(place),
                None => changes.push((change, vec![place])),
            }
        }
    }

    let mut report = String::new();
    for (change, places) in &changes {
        let _ = match places.len() {
            1 => write!(report, "{}\n{change}", places[0]),
            count => write!(report, "{}, one of {count} places\n{change}", places[0]),
        };
    }
    let mut lines = report.split_inclusive('\n');
    let shown: String = lines.by_ref().take(MAX_SHOWN_LINES).collect();
    match lines.count() {
        0 => shown,
        hidden => format!("{shown}… and {hidden} more lines\n"),
    }
}
