//! Finds the tests on clusters that changed files can affect.
//!
//! 1. A test owns its module, and the modules of tests that this one refers to.
//! 2. It also owns what its line in the list names. A service stands for its folder in `templates/`,
//!    with the packages that it needs, such as Java. [`PARTS`] has further names. Any other word is
//!    a path.
//! 3. A file that has owners affects only those.
//! 4. A file without an owner affects every test if it is [`SHARED`], and otherwise none.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::LazyLock;

use sdtd_catalog::Catalog;

use crate::support::golden::{list_files_recursively, project_path};

use super::{ClusterTest, list_tests};

/// The code that only runs in tests that name it.
const PARTS: [(&str, &str); 5] = [
    (
        "apps",
        "templates/_app templates/java templates/kazoo templates/nginx templates/node templates/python",
    ),
    ("backup", "crates/backup"),
    ("dashboard", "src/dashboard"),
    ("drill", "crates/drill templates/_drills"),
    ("kafka", "crates/kafka crates/traffic"),
];

/// What every test of a group runs on.
const GROUPS: [(&str, &str); 3] = [
    ("check", "tests/check.rs"),
    (
        "lab",
        "lab/lab lab/board.sh lab/laptop.sh tests/support/lab",
    ),
    ("local", "tests/local/mod.rs"),
];

/// The code that any test may run.
const SHARED: &str = "Cargo.lock Cargo.toml crates src templates tests/support";

static CATALOG: LazyLock<Catalog> = LazyLock::new(|| Catalog::load(&[]).unwrap());

/// The modules of tests, by their paths without an extension.
static MODULES: LazyLock<BTreeMap<String, Module>> = LazyLock::new(|| {
    let mut modules = BTreeMap::new();
    for group in ["lab", "local"] {
        for entry in std::fs::read_dir(project_path("tests").join(group)).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            let path = format!("tests/{group}/{name}");
            let stem = path.trim_end_matches(".rs").to_owned();
            modules.insert(stem, Module::read(group, path));
        }
    }
    modules
});

/// A file or directory in `tests/lab/` or `tests/local/`.
struct Module {
    path: String,
    /// The keys in [`MODULES`] that its paths and file names may begin with.
    references: BTreeSet<String>,
}

impl Module {
    fn read(group: &str, path: String) -> Self {
        let mut files = vec![project_path(&path)];
        if files[0].is_dir() {
            files = list_files_recursively(&files[0]);
        }
        files.retain(|file| file.extension() == Some("rs".as_ref()));

        let mut references = BTreeSet::new();
        for source in files.iter().map(|f| std::fs::read_to_string(f).unwrap()) {
            let is_separator = |c: char| !c.is_alphanumeric() && !"_:/".contains(c);
            for word in source
                .split(is_separator)
                .filter(|w| w.contains([':', '/']))
            {
                let word = word.trim_start_matches("super::").replace("::", "/");
                let segments: Vec<&str> = word.split('/').collect();
                references.extend(match segments[..] {
                    ["crate" | "tests", group, name, ..] => Some(format!("tests/{group}/{name}")),
                    [name, _, ..] => Some(format!("tests/{group}/{name}")),
                    _ => None,
                });
            }
        }
        Self { path, references }
    }
}

/// Returns `apps` and the built-in services that have processes, sorted.
pub fn list_services() -> BTreeSet<String> {
    let folders = CATALOG.iter();
    let services = folders.filter(|(_, folder)| !folder.descriptor.roles.is_empty());
    let names = services.map(|(name, _)| name.to_string());
    names.chain(["apps".to_owned()]).collect()
}

/// Returns the tests that these paths can affect, in the order in which they run.
pub fn select_tests(changed: &[&str]) -> Vec<&'static ClusterTest> {
    let tests: Vec<_> = list_tests().map(|t| (t, list_owned_paths(t))).collect();
    let mut selected = BTreeSet::new();
    for path in changed.iter().filter(|path| !is_for_other_tests(path)) {
        let owners = tests.iter().filter(|(_, owned)| is_below(path, owned));
        let owners: Vec<&str> = owners.map(|(test, _)| test.name).collect();
        if owners.is_empty() && is_below(path, SHARED.split(' ')) {
            return list_tests().collect();
        }
        selected.extend(owners);
    }
    list_tests().filter(|t| selected.contains(t.name)).collect()
}

fn is_below(path: &str, roots: impl IntoIterator<Item: AsRef<Path>>) -> bool {
    let mut roots = roots.into_iter();
    roots.any(|root| Path::new(path).starts_with(root))
}

/// Whether a file among the shared code only serves unit tests or the simulator.
fn is_for_other_tests(path: &str) -> bool {
    let is_in_product = is_below(path, ["crates", "src", "templates"]);
    let mut names = path.split('/');
    let is_unit_test = names
        .any(|name| ["cases", "tests", "tests.rs", "pom.xml", "pyproject.toml"].contains(&name));
    (is_in_product && is_unit_test) || is_below(path, ["tests/support/simulator"])
}

fn list_owned_paths(test: &ClusterTest) -> BTreeSet<String> {
    let mut paths = BTreeSet::new();
    let mut segments = test.name.split("::");
    let (group, module) = (segments.next().unwrap(), segments.next().unwrap());
    paths.extend(look_up(&GROUPS, group));
    add_module(&mut paths, &format!("tests/{group}/{module}"));

    for name in test.uses.split_whitespace() {
        paths.extend(look_up(&PARTS, name));
        if !add_service(&mut paths, name) && look_up(&PARTS, name).is_empty() {
            paths.insert(name.to_owned());
        }
    }
    paths
}

fn look_up(table: &[(&str, &str)], name: &str) -> Vec<String> {
    let rows = table.iter().filter(|(key, _)| *key == name);
    let paths = rows.flat_map(|(_, paths)| paths.split(' '));
    paths.map(str::to_owned).collect()
}

/// Adds a service's folder and those of its packages. Returns whether there is such a service.
fn add_service(paths: &mut BTreeSet<String>, name: &str) -> bool {
    let Some(folder) = name.parse().ok().and_then(|n| CATALOG.service_folder(&n)) else {
        return false;
    };
    paths.insert(format!("templates/{name}"));
    for need in &folder.descriptor.needs {
        let needed = CATALOG.service_folder(need.service()).unwrap();
        if needed.descriptor.roles.is_empty() {
            add_service(paths, need.service().as_str());
        }
    }
    true
}

/// Adds a module, given as `tests/GROUP/NAME`, and each module whose items or files it refers to.
fn add_module(paths: &mut BTreeSet<String>, stem: &str) {
    if let Some(module) = MODULES.get(stem)
        && paths.insert(module.path.clone())
    {
        for other in &module.references {
            add_module(paths, other);
        }
    }
}

/// Returns a service that has an instance in a test's transcript, although the test does not name it.
pub fn find_unnamed_service(test: &ClusterTest, transcript: &str) -> Option<String> {
    let mut others = CATALOG.iter().filter(|(name, _)| !test.uses(name.as_str()));
    others.find_map(|(service, folder)| {
        let mut roles = folder.descriptor.roles.keys();
        let has_run = roles.any(|role| transcript.contains(&format!("{service}.{role}@")));
        has_run.then(|| service.to_string())
    })
}

pub fn a_change_selects_the_tests_that_use_its_files() {
    let select = |path| -> BTreeSet<&str> {
        let tests = select_tests(&[path]).into_iter();
        tests.map(|test| test.name).collect()
    };
    let list_users = |name| -> BTreeSet<&str> {
        let tests = list_tests().filter(|test| test.uses(name));
        tests.map(|test| test.name).collect()
    };
    let selects = |path, part| select(path).iter().any(|name| name.contains(part));

    assert_eq!(select("templates/hbase/service.yaml"), list_users("hbase"));
    assert_eq!(select("crates/kafka/src/lib.rs"), list_users("kafka"));
    assert_eq!(select("crates/backup/src/lib.rs"), list_users("backup"));
    assert!(list_users("cassandra").is_superset(&select("templates/cqlsh/service.yaml")));
    assert!(selects("templates/java/service.yaml", "lab::main_job"));
    assert!(selects("README.md", "lab::main_job"));

    for shared in ["crates/plan/src/planner.rs", "templates/_lib/new.j2"] {
        assert_eq!(select(shared).len(), list_tests().count(), "{shared}");
    }
    for unused in ["lab/README.md", "crates/plan/src/tests/mod.rs", "test"] {
        assert_eq!(select(unused), BTreeSet::new(), "{unused}");
    }

    // `migrate` calls a function of `replace`, and `names` includes a file of `jobs`.
    assert!(selects("tests/lab/replace.rs", "lab::migrate::"));
    assert!(selects("tests/lab/jobs/copy.sql", "lab::names::"));
    assert!(!selects("tests/lab/replace.rs", "lab::roll::"));
    assert!(selects("lab/lab", "lab::roll::") && !selects("lab/lab", "local::"));
}

pub fn all_that_tests_name_exists() {
    for test in list_tests() {
        for path in list_owned_paths(test) {
            assert!(
                project_path(&path).exists(),
                "{} names `{path}`, which is no service, part or path",
                test.name
            );
        }
    }
}

pub fn a_service_that_a_test_does_not_name_is_found() {
    let mut tests = list_tests();
    let test = tests.find(|test| test.name.contains("main_job")).unwrap();
    let is_accepted = |transcript: &str| find_unnamed_service(test, transcript).is_none();
    assert!(is_accepted("start kafka.broker@pi1; see `sdtd shell hdfs`"));
    assert!(!is_accepted("start hdfs.namenode@pi1"));
}
