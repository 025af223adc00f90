//! Preflight checks: whether the hosts can run what is placed on them.
//!
//! All checks run before anything changes. A failed check stops `deploy`; a warning is only shown.
//! The checks evaluate the facts, and never contact a host.
//!
//! To add a check:
//!
//! 1. Write a function that returns a [`HostCheck`] in the file of its subject, and call it where
//!    its neighbours are called. A new subject needs a [`CheckKind`], and a check that can warn
//!    or fail needs an error code.
//! 2. If the check needs facts about another path or unit, request them in
//!    `operations/facts_requests.rs`. For a new kind of fact, see `CONTRIBUTING.md`.
//! 3. Test it in a scenario, as `tests/scenarios/cases/check.txt` does. The scenarios that run
//!    `check` count the checks that pass, so their numbers change too.

pub(crate) mod certificate_validity;
pub(crate) mod change_warnings;
mod clocks_and_copies;
mod connections;
mod distribution_packages;
pub(crate) mod exposure;
pub(crate) mod floating_address;
mod foreign_things;
pub(crate) mod free_space;
mod job_capacity;
mod kind;
mod marked_blocks;
pub(crate) mod memory_budget;
pub(crate) mod name_resolution;
mod native_code;
mod operator_access;
mod outside_access;
pub(crate) mod placement_conflicts;
mod ports_and_memory;
mod private_addresses;
mod python_version;
pub(crate) mod security_notes;
pub(crate) mod single_instances;
mod system;

pub(crate) use connections::required_connections;
pub use connections::{
    ConnectionFailure, RequiredConnection, connection_checks, missing_perl_check,
};
pub use distribution_packages::{apt_package_check, missing_apt_packages};
pub(crate) use job_capacity::job_capacity_checks;
pub use kind::CheckKind;
pub(crate) use marked_blocks::damaged_block_checks;
pub use native_code::{PackageContent, native_code_checks};
pub use operator_access::{AdmissionTarget, list_admission_targets};
pub use system::sudo_password_check;

use serde::Serialize;

use sdtd_facts::HostFacts;
use sdtd_inventory::Host;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;

use crate::desired::DesiredInstance;
use crate::hosts::preflight_fixes::PreflightFix;
use crate::parallel::parallel_map;
use crate::render::context::RenderContext;

/// The result of a check: passed, a warning, or failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum CheckVerdict {
    /// The check found no problem.
    Pass,
    /// The plan can run, but there may be problems later.
    Warn,
    /// The check failed, so the plan can't run.
    Fail,
}

/// The result of one preflight check on one host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct HostCheck {
    /// What was checked.
    #[serde(rename = "what")]
    pub kind: CheckKind,
    /// The host that was checked.
    pub host: HostName,
    /// Whether the check passed, warned or failed.
    pub verdict: CheckVerdict,
    /// The kind of the problem, unless the check passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<ErrorCode>,
    /// A human-readable description of the finding.
    pub found: String,
    /// What the user can do about the problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub help: Option<String>,
    /// The fix that `sdtd check --apply` can make.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fix: Option<PreflightFix>,
}

impl HostCheck {
    /// Creates a passed check. [`Self::warn`] and [`Self::fail`] change its verdict.
    pub fn pass(kind: CheckKind, host: &HostName, found: impl Into<String>) -> Self {
        Self {
            kind,
            host: host.clone(),
            verdict: CheckVerdict::Pass,
            code: None,
            found: found.into(),
            help: None,
            fix: None,
        }
    }

    /// Adds the fix that `sdtd check --apply` can make, if any, and mentions that in the help.
    fn with_fix(self, fix: Option<PreflightFix>) -> Self {
        let hint = "; `sdtd check --apply` does this";
        let help = self.help.map(|help| match fix {
            Some(_) => help + hint,
            None => help,
        });
        Self { help, fix, ..self }
    }

    /// Whether another check has the same kind, verdict and texts; its host may differ.
    fn has_same_result(&self, other: &Self) -> bool {
        (self.kind, self.verdict, &self.found, &self.help)
            == (other.kind, other.verdict, &other.found, &other.help)
    }

    /// Turns the check into a warning, with what the user can do about it.
    #[must_use]
    pub fn warn(self, code: ErrorCode, help: impl Into<String>) -> Self {
        Self {
            verdict: CheckVerdict::Warn,
            code: Some(code),
            help: Some(help.into()),
            ..self
        }
    }

    fn fail(self, code: ErrorCode, help: impl Into<String>) -> Self {
        Self {
            verdict: CheckVerdict::Fail,
            code: Some(code),
            help: Some(help.into()),
            ..self
        }
    }
}

/// Returns all checks that follow from the facts. Connections between hosts are tested separately.
#[must_use]
pub(crate) fn all_checks(
    context: &RenderContext<'_>,
    desired: &[DesiredInstance],
) -> Vec<HostCheck> {
    let hosts = context.listed_hosts_with_facts();
    let by_host = parallel_map(&hosts, |(host, facts)| {
        host_checks(context, host, facts, desired)
    });
    let mut all: Vec<HostCheck> = by_host.into_iter().flatten().collect();
    all.extend(damaged_block_checks(context.cluster, context.facts));
    all.extend(name_resolution::name_checks(context));
    all.extend(private_addresses::private_address_checks(context));
    all.extend(floating_address::floating_address_checks(context));
    all.extend(clocks_and_copies::cluster_checks(context));
    all.extend(outside_access::outside_access_checks(context));
    all
}

fn host_checks(
    context: &RenderContext<'_>,
    host: &Host,
    facts: &HostFacts,
    desired: &[DesiredInstance],
) -> Vec<HostCheck> {
    let mut all = vec![foreign_things::ownership_check(
        context, host, facts, desired,
    )];
    all.extend(system::system_checks(context, host, facts, desired));
    all.extend(python_version::python_checks(context, &host.name, facts));
    all.extend(ports_and_memory::port_checks(context, host, facts, desired));
    all.push(ports_and_memory::memory_check(
        context, host, facts, desired,
    ));
    all
}

/// Groups checks that differ only in their hosts. Returns for each group the names of its hosts,
/// with commas, and its first check.
#[must_use]
pub fn group_equal_checks<'a>(
    checks: impl Iterator<Item = &'a HostCheck>,
) -> Vec<(String, &'a HostCheck)> {
    let mut groups: Vec<(String, &HostCheck)> = Vec::new();
    for check in checks {
        match groups
            .iter_mut()
            .find(|(_, other)| check.has_same_result(other))
        {
            Some((hosts, _)) => {
                hosts.push_str(", ");
                hosts.push_str(check.host.as_str());
            }
            None => groups.push((check.host.to_string(), check)),
        }
    }
    groups
}

/// Returns the failed ownership checks as problems.
#[must_use]
pub fn foreign_thing_problems(checks: &[HostCheck]) -> Vec<Problem> {
    let failed = checks
        .iter()
        .filter(|check| check.verdict == CheckVerdict::Fail);
    to_problems(failed.filter(|check| check.kind == CheckKind::Ownership))
}

/// Returns the checks with this verdict as problems; hosts with the same result share one.
#[must_use]
pub fn problems_with_verdict(checks: &[HostCheck], verdict: CheckVerdict) -> Vec<Problem> {
    to_problems(checks.iter().filter(|check| check.verdict == verdict))
}

/// Converts checks into problems; hosts with the same result share one.
fn to_problems<'a>(these: impl Iterator<Item = &'a HostCheck>) -> Vec<Problem> {
    let to_problem = |(hosts, check): (String, &HostCheck)| {
        let problem = Problem::new(check.code?, format!("{hosts}: {}", check.found));
        Some(problem.with_optional_help(check.help.clone()))
    };
    group_equal_checks(these)
        .into_iter()
        .filter_map(to_problem)
        .collect()
}
