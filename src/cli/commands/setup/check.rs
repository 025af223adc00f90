//! `sdtd check`: checks whether the hosts are suitable for the cluster, before anything changes.

use clap::Args;
use serde::Serialize;

use crate::failure::{CommandFailure, FailureKind};
use crate::report::OutputResult;
use sdtd_model::error_code::{ErrorCode, code_suffix};
use sdtd_model::event::{Problem, SCHEMA_VERSION};
use sdtd_monitor::examine_boards;
use sdtd_plan::{
    CheckKind, CheckVerdict, Exposure, HostCheck, PackageOffers, current_exposures, exposure_help,
    foreign_thing_problems, group_equal_checks, host_checks, sudo_password_check,
};
use sdtd_run::Observed;
use sdtd_run::admission::check_operator_access;
use sdtd_run::observe::{check_certificates, observe_reachable};
use sdtd_run::prepare::{
    Request, RequestedAction, check_apt_packages, check_connections, check_floating_address,
    check_local_tools, check_system_settings,
};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::args::timings::TimingsArg;
use crate::cli::context::change::apply_request;
use crate::cli::context::inventory::open_inventory;
use crate::cli::context::run::{CommandRun, begin_run, begin_unlogged_run};
use crate::cli::context::unreachable::{
    UnreachablePolicy, fail_if_hosts_are_missing, fail_if_unreachable, split_host_errors,
};
use crate::cli::error::{CommandError, CommandResult};
use crate::report::{StatusMark, remove_control_characters, standard_output};

#[derive(Debug, Args)]
pub struct CheckArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Fix problems that are safe to fix; shows the plan, with how to undo it, and asks.
    #[arg(long)]
    apply: bool,
}

/// The JSON output of `sdtd check`.
#[derive(Serialize)]
struct CheckDocument<'a> {
    v: u32,
    cluster: String,
    verdict: CheckVerdict,
    checks: &'a [HostCheck],
    /// The access that is possible without authentication.
    open: Vec<Exposure>,
    #[serde(skip)]
    exposure_help: &'static str,
    unreachable: Vec<String>,
    /// The problems of hosts that are reachable, but reject SSH authentication or sudo.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    refused: Vec<Problem>,
}

/// Runs `sdtd check`. With `--apply` it fixes what it can, and checks again.
///
/// # Errors
/// `Failed` for a failed check, `Refused` if something on a host conflicts with the cluster, and
/// `Unreachable`.
pub(crate) async fn run_check_command(global: &GlobalArgs, args: &CheckArgs) -> CommandResult {
    let found = check_hosts(global, args).await?;
    if !args.apply || !found.can_fix {
        return found.result;
    }
    apply_fixes(global, args).await?;

    // Check again: the problems that remain decide the exit code.
    check_hosts(global, args).await?.result
}

struct HostFindings {
    /// Whether sdtd can fix any of the problems.
    can_fix: bool,
    /// The command's result if nothing is fixed: an error if a check failed or a host was unreachable.
    result: CommandResult,
}

/// Checks the hosts and prints the results. Failed checks are returned inside `Ok`.
async fn check_hosts(global: &GlobalArgs, args: &CheckArgs) -> Result<HostFindings, CommandError> {
    let run = begin_unlogged_run(&global.without_stragglers(), &args.inventory, "check").await?;
    let observed = observe_reachable(&run.session).await;
    let input = run.session.plan_input(&observed);
    let checks = host_checks(input).map_err(CommandFailure::from);
    let connections = check_connections(&run.session, input, |_| true).await;
    let access = check_operator_access(&run.session, &observed).await;
    let floating = check_floating_address(&run.session, input).await;
    let packages = check_apt_packages(&run.session, input, &PackageOffers::new()).await;
    let certificates = check_certificates(&run.session, &observed);
    let tools = check_local_tools(&run.session, input).await;
    let exposures = current_exposures(input).map_err(CommandFailure::from);
    let settings = check_system_settings(&run.session, input).await;
    let boards = check_boards(&run, &observed).await;
    let cluster = run.session.inventory.name.to_string();
    let sudo_users = global
        .sudo_keyring
        .users_not_in(&run.session.secrets.variables);
    run.close().await;

    let mut checks = checks?;
    checks.extend(settings);
    checks.extend(boards);
    checks.extend(connections?);
    checks.extend(access);
    checks.extend(floating);
    checks.extend(packages);
    checks.extend(certificates);
    checks.extend(tools?);
    checks.extend(
        sudo_users
            .iter()
            .map(|(host, user)| sudo_password_check(host, user)),
    );

    let (unreachable, refused) = split_host_errors(&observed.missing);
    let verdict = checks.iter().map(|check| check.verdict).max();
    let document = CheckDocument {
        v: SCHEMA_VERSION,
        cluster,
        verdict: verdict.unwrap_or(CheckVerdict::Pass),
        checks: &checks,
        open: exposures?,
        exposure_help: exposure_help(observed.cluster.firewall.as_ref()),
        unreachable,
        refused,
    };
    print_checks(global, args, &document)?;

    Ok(HostFindings {
        can_fix: checks.iter().any(|check| check.fix.is_some()),
        result: fail_by_verdict(global, &document, &observed),
    })
}

async fn check_boards(run: &CommandRun, observed: &Observed) -> Vec<HostCheck> {
    let findings = examine_boards(&run.session, observed).await;

    let mut checks = Vec::new();
    for host in observed.facts.keys() {
        let count_before = checks.len();
        for finding in findings
            .iter()
            .filter(|finding| finding.host.as_ref() == Some(host))
        {
            let check = HostCheck::pass(CheckKind::Board, host, finding.sentence());
            checks.push(check.warn(ErrorCode::BoardUnhealthy, finding.help()));
        }
        if checks.len() == count_before {
            checks.push(HostCheck::pass(
                CheckKind::Board,
                host,
                "no signs of trouble",
            ));
        }
    }
    checks
}

/// An unreachable host takes precedence over a failed check.
fn fail_by_verdict(
    global: &GlobalArgs,
    document: &CheckDocument<'_>,
    observed: &Observed,
) -> CommandResult {
    // Before the first deploy there is no cluster that could be unhealthy.
    if observed.facts.values().any(|host| host.record.is_some()) {
        fail_if_hosts_are_missing(global, observed)?;
    }
    fail_if_unreachable(global, &observed.missing)?;
    let kind = if foreign_thing_problems(document.checks).is_empty() {
        FailureKind::Failed
    } else {
        FailureKind::Refused
    };
    match document.verdict {
        CheckVerdict::Fail => Err(CommandError::Reported(kind)),
        _ => Ok(()),
    }
}

async fn apply_fixes(global: &GlobalArgs, args: &CheckArgs) -> CommandResult {
    let opened = open_inventory(global, &args.inventory)?;
    let run = begin_run(
        global,
        opened,
        "check --apply",
        UnreachablePolicy::OutOfReach,
    )
    .await?;
    apply_request(
        global,
        run,
        Request::from(RequestedAction::FixHosts).into(),
        &TimingsArg::default(),
    )
    .await
}

fn print_checks(
    global: &GlobalArgs,
    args: &CheckArgs,
    document: &CheckDocument<'_>,
) -> OutputResult {
    let mut out = standard_output();
    if global.json {
        return out.write_json(document);
    }

    let mut kinds: Vec<CheckKind> = Vec::new();
    for check in document.checks {
        if !kinds.contains(&check.kind) {
            kinds.push(check.kind);
        }
    }
    let width = kinds
        .iter()
        .map(|kind| kind.name().len())
        .max()
        .unwrap_or(0);

    for kind in kinds {
        let of_kind = || document.checks.iter().filter(|check| check.kind == kind);
        let passed: Vec<&HostCheck> = of_kind()
            .filter(|c| c.verdict == CheckVerdict::Pass)
            .collect();
        if !passed.is_empty() {
            let mut hosts: Vec<&str> = passed.iter().map(|c| c.host.as_str()).collect();
            hosts.dedup();
            out.write_check(StatusMark::Done, kind.name(), width, &hosts.join(", "))?;
            for check in passed.iter().filter(|_| global.verbose) {
                let found = remove_control_characters(&check.found);
                out.write_wrapped(&format!("    {}: {found}", check.host))?;
            }
        }

        for (hosts, check) in
            group_equal_checks(of_kind().filter(|c| c.verdict != CheckVerdict::Pass))
        {
            let code = check.code.map(code_suffix).unwrap_or_default();
            let found = format!("{hosts}: {}{code}", check.found);
            let mark = match check.verdict {
                CheckVerdict::Fail => StatusMark::Failed,
                _ => StatusMark::Warning,
            };
            out.write_check(mark, kind.name(), width, &found)?;
            if let Some(help) = &check.help {
                out.write_wrapped(&format!("    help: {help}"))?;
            }
            if args.apply && check.fix.is_none() {
                out.write_line("    sdtd can't fix this for you")?;
            }
        }
    }

    let mut open = document
        .open
        .iter()
        .filter(|exposure| exposure.who.is_beyond_default())
        .peekable();
    if open.peek().is_some() {
        for exposure in open {
            out.write_check(StatusMark::Warning, "open", width, &exposure.to_string())?;
        }
        out.write_wrapped(&format!("    help: {}", document.exposure_help))?;
    }
    Ok(())
}
