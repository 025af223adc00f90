//! Checks that this machine has the tools for the packages that hosts lack: Maven, Go and pip.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_model::{OperatorProgram, OperatorSystem};
use sdtd_packages::{LocalTool, MIN_PYTHON_MINOR, PackageObstacle, PackageRequest, PackageSource};
use sdtd_plan::{
    CheckKind, CheckVerdict, HostCheck, PackageSearch, PlanInput, hosts_lacking, missing_packages,
    package_search, planned_placement,
};

use crate::error::RunError;
use crate::session::Session;

use super::package_search::open_user_packages;

/// The packages that a missing tool concerns in the same way, and the hosts that wait for them.
#[derive(Default)]
struct ConcernedPackages {
    names: BTreeSet<String>,
    hosts: BTreeSet<HostName>,
}

/// Checks what this machine needs for the packages that hosts lack. A missing tool fails the
/// check, or warns if upstream's archives can be used. The list is empty if nothing is missing.
///
/// # Errors
/// When the user's bundle is damaged, or the sources of a package can't be rendered.
pub async fn check_local_tools(
    session: &Session,
    input: PlanInput<'_>,
) -> Result<Vec<HostCheck>, RunError> {
    let placement = planned_placement(input);
    let needed = missing_packages(
        input.cluster,
        &session.config.catalog,
        &placement,
        input.facts,
    );
    if !needed.is_empty() {
        let opened = open_user_packages(&session.config.package_cache, &session.events).await;
        opened?;
    }

    let mut checks = Vec::new();
    let mut by_tool: BTreeMap<(LocalTool, CheckVerdict), ConcernedPackages> = BTreeMap::new();
    for key in needed {
        let PackageSearch {
            request, lacking, ..
        } = package_search(input, &key).map_err(RunError::Render)?;
        let service = &input.cluster.services[&key.0];
        let Some(obstacle) = session.config.package_cache.find_obstacle(&request) else {
            continue;
        };
        let hosts = hosts_lacking(input, &placement, service)
            .into_iter()
            .map(|(host, _)| host.clone())
            .filter(|host| input.facts[host].arch == request.arch);

        match obstacle {
            PackageObstacle::Impossible(error) => {
                let problem = Problem::new(error.code(), format!("{}: {error}", key.0))
                    .with_optional_help(error.help());
                checks.extend(hosts.map(|host| tool_check(host, CheckVerdict::Fail, &problem)));
            }
            PackageObstacle::OldPython { minor } => {
                let system = OperatorSystem::current(Path::exists);
                let problem = old_python_problem(&request.name, minor, system);
                checks.extend(hosts.map(|host| tool_check(host, CheckVerdict::Warn, &problem)));
            }
            PackageObstacle::MissingTool {
                tool,
                has_other_source,
            } => {
                let verdict = if has_other_source {
                    CheckVerdict::Warn
                } else {
                    CheckVerdict::Fail
                };
                let concerned = by_tool.entry((tool, verdict)).or_default();
                concerned.names.insert(describe_package(&request, lacking));
                concerned.hosts.extend(hosts);
            }
        }
    }

    for ((tool, verdict), concerned) in by_tool {
        let problem = missing_tool_problem(tool, verdict, concerned.names);
        let hosts = concerned.hosts.into_iter();
        checks.extend(hosts.map(|host| tool_check(host, verdict, &problem)));
    }
    Ok(checks)
}

/// Names a package, and what its archives lack: `removed` if that has ruled them out.
fn describe_package(request: &PackageRequest, removed: Option<String>) -> String {
    let lacking = request.sources.iter().find_map(|source| match source {
        PackageSource::Parts { lacks, .. } => lacks.values().next().cloned(),
        _ => None,
    });
    match removed.or(lacking) {
        Some(what) => format!("{} (its archives lack {what})", request.name),
        None => request.name.clone(),
    }
}

fn missing_tool_problem(
    tool: LocalTool,
    verdict: CheckVerdict,
    packages: BTreeSet<String>,
) -> Problem {
    let command = tool.command();
    let packages = packages.into_iter().collect::<Vec<_>>().join(", ");
    let install = tool.install_advice();

    let (cause, help) = match verdict {
        CheckVerdict::Fail => (
            format!("this machine needs `{command}` to fetch {packages}"),
            format!(
                "{install}, or run `sdtd bundle` on a machine that has it and add `--packages FILE`"
            ),
        ),
        _ => (
            format!(
                "this machine has no `{command}`, so upstream's archives are used for {packages}"
            ),
            format!(
                "for the very files that sdtd was tested with, {install} first; hosts keep the package that they get"
            ),
        ),
    };
    Problem::new(ErrorCode::LocalProgramFailed, cause).with_help(help)
}

fn old_python_problem(package: &str, minor: u32, system: OperatorSystem) -> Problem {
    let cause = format!(
        "this machine's `pip3` has Python 3.{minor}, which may be too old to fetch {package}"
    );
    let help = match system {
        OperatorSystem::MacOs { .. } => system.install_advice(OperatorProgram::Pip),
        // The distribution's package is the one that is too old.
        _ => format!("install Python 3.{MIN_PYTHON_MINOR} or later, with its `pip3` on your PATH"),
    };
    Problem::new(ErrorCode::LocalProgramFailed, cause).with_help(help)
}

fn tool_check(host: HostName, verdict: CheckVerdict, problem: &Problem) -> HostCheck {
    HostCheck {
        kind: CheckKind::Tools,
        host,
        verdict,
        code: Some(problem.code),
        found: problem.cause.clone(),
        help: problem.help.clone(),
        fix: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_for_an_old_python_is_never_the_same_python() {
        let help = |system| old_python_problem("mill", 9, system).help.unwrap();

        assert!(help(OperatorSystem::MacOs { has_homebrew: true }).contains("brew install python"));
        assert!(help(OperatorSystem::Debian).contains("Python 3.10 or later"));
    }
}
