//! The programs that run on hosts are plain sources, are compiled against the library versions
//! that the hosts run, and pass their unit tests.

use std::fs::read_to_string;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use regex_lite::Regex;

use crate::support::cli::run_with_timeout;
use crate::support::golden::{list_files_recursively, project_path};

fn list_templates(is_wanted: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let mut paths = list_files_recursively(&project_path("templates"));
    paths.retain(|path| is_wanted(&path.to_string_lossy()));
    assert!(!paths.is_empty());
    paths
}

fn run_unit_tests(script: &str) {
    let mut bash = Command::new("bash");
    bash.args(["-e", "-c", script])
        .current_dir(project_path(""));
    // The first run downloads the services' libraries.
    run_with_timeout(bash.stdin(Stdio::null()), 1800).assert_success();
}

fn run_maven_tests(arguments: &str) {
    sdtd_testkit::require_programs(&["mvn"]);
    // These JVMs live for seconds: the optimizing compiler would only take the other tests' cores.
    let jvm_options = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC";
    run_unit_tests(&format!(
        "MAVEN_OPTS=\"${{MAVEN_OPTS:-}} {jvm_options}\" mvn '-DargLine={jvm_options}' --file templates \
        --batch-mode --quiet --fail-at-end -Dstyle.color=never {arguments} test"
    ));
}

#[test]
fn the_java_passes_its_unit_tests_with_the_newest_versions() {
    run_maven_tests("");
}

fn run_pytest(markers: &str) {
    run_unit_tests(&format!(
        r#". scripts/need.sh
        need_python_tools
        cd templates
        PYTHONDONTWRITEBYTECODE=1 "$PYTHON_TOOLS/pytest" --quiet -m '{markers}'"#,
    ));
}

#[test]
fn the_python_passes_its_unit_tests() {
    run_pytest("not server");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "downloads a second version of each service"]
    fn the_java_passes_its_unit_tests_with_the_oldest_versions() {
        run_maven_tests("--activate-profiles oldest");
    }

    #[test]
    #[ignore = "starts PostgreSQL"]
    fn the_python_passes_its_tests_with_a_server() {
        sdtd_testkit::require_programs(&["pg_ctlcluster"]);
        run_pytest("server");
    }
}

/// Otherwise a host would run different code from the code that was compiled and tested.
#[test]
fn no_program_has_template_syntax() {
    let syntax = Regex::new(r"\{[{%#]").unwrap();
    for path in list_templates(|path| path.contains("/programs/") && !path.ends_with(".pyc")) {
        let source = read_to_string(&path).unwrap();
        assert!(!syntax.is_match(&source), "{}", path.display());
    }
}

#[test]
fn every_java_source_is_in_a_module_of_the_build() {
    let parent = read_to_string(project_path("templates/pom.xml")).unwrap();
    for path in list_templates(|path| path.ends_with(".java")) {
        let module = path.ancestors().nth(2).unwrap().file_name().unwrap();
        let entry = format!("<module>{}</module>", module.to_string_lossy());
        assert!(parent.contains(&entry), "{}", path.display());
    }
}

#[test]
fn the_build_has_the_newest_version_of_each_service_and_only_locked_jars() {
    let parent = read_to_string(project_path("templates/pom.xml")).unwrap();
    let property = Regex::new(r"<(\w+)\.version>([^<]+)<").unwrap();
    let (newest, oldest) = parent.split_once("<id>oldest</id>").unwrap();
    let numbers = |version: &str| -> Vec<u32> { version.split('.').flat_map(str::parse).collect() };
    for found in property.captures_iter(newest) {
        let folder = format!("/{}/packages/", &found[1]);
        let locks = list_templates(|path| path.contains(&folder) && path.ends_with(".lock"));
        let versions = locks
            .iter()
            .map(|lock| numbers(&lock.file_stem().unwrap().to_string_lossy()));
        assert_eq!(versions.max(), Some(numbers(&found[2])), "{}", &found[1]);
    }

    let locks = list_templates(|path| path.ends_with(".lock"));
    let locked: String = locks
        .iter()
        .map(|path| read_to_string(path).unwrap())
        .collect();
    let dependency =
        Regex::new(r"<dependency>\s*<groupId>(.+)</groupId>\s*<artifactId>(.+)</artifactId>\s*<version>(.+)</version>").unwrap();
    for path in
        list_templates(|path| path.ends_with("/pom.xml") && !path.ends_with("templates/pom.xml"))
    {
        for profile in [newest, oldest] {
            let mut pom = read_to_string(&path).unwrap();
            for found in property.captures_iter(profile) {
                pom = pom.replace(&format!("${{{}.version}}", &found[1]), &found[2]);
            }
            for found in dependency
                .captures_iter(&pom)
                .filter(|found| &found[1] != "sdtd")
            {
                // Scala 2.12 and 2.13 give the same interface to Java.
                let jar = format!("{}:{}:{}", &found[1], &found[2], &found[3]);
                let is_locked =
                    locked.contains(&jar) || locked.contains(&jar.replace("_2.13", "_2.12"));
                assert!(is_locked, "{}: {jar} is in no lock file", path.display());
            }
        }
    }
}
