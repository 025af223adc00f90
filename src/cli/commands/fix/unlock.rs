//! `sdtd unlock`: takes the cluster's lock away from a run that is dead.

use std::collections::BTreeMap;

use clap::Args;

use sdtd_host::lock::{LockOwner, LockRequest, LockResponse, ask_all_hosts};
use sdtd_host::step_script::HostStatePaths;
use sdtd_host::{HostError, host_problems};
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, RunSummary};
use sdtd_model::id::HostName;
use sdtd_run::fleet::host_state_paths;
use sdtd_run::observe::report_unreachable_hosts;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::inventory::open_inventory;
use crate::cli::context::operator::ask_to_continue;
use crate::cli::context::run::{CommandRun, begin_run};
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::{CommandError, CommandResult};

/// A host with its response to a lock request, or the reason why it gave none.
type HostLockAnswer = (HostName, Result<LockResponse, HostError>);

#[derive(Debug, Args)]
pub struct UnlockArgs {
    #[command(flatten)]
    inventory: InventoryArg,
}

/// Runs `sdtd unlock`.
pub(crate) async fn run_unlock_command(global: &GlobalArgs, args: &UnlockArgs) -> CommandResult {
    let opened = open_inventory(global, &args.inventory)?;
    let run = begin_run(global, opened, "unlock", UnreachablePolicy::OutOfReach).await?;
    match remove_lock(global, &run).await {
        Ok(headline) => {
            run.finish_with_summary(RunSummary {
                headline: headline.to_owned(),
                ..RunSummary::default()
            })
            .await;
            Ok(())
        }
        Err(failure) => Err(run.fail(failure, "the cluster was not unlocked").await),
    }
}

/// Returns the headline. Refuses if another run has taken the lock while the user was asked.
async fn remove_lock(global: &GlobalArgs, run: &CommandRun) -> Result<&'static str, CommandError> {
    let missing = run.session.fleet.missing();
    let unreachable = report_unreachable_hosts(&run.events, missing);
    if missing.len() * 2 >= run.session.inventory.hosts.len() {
        return Err(unreachable.into());
    }

    let answers = query_lock_owners(run).await;
    let mut held_count = 0;
    for (host, answer) in &answers {
        let owner = match answer {
            Ok(LockResponse::Held(Some(owner), age)) => owner.describe(*age),
            Ok(LockResponse::HeldByUnknown(age)) => {
                format!("a run whose name can't be read, last renewed {age} s ago")
            }
            Ok(LockResponse::Held(None, _) | LockResponse::Yes) | Err(_) => continue,
        };
        held_count += 1;
        let text = format!("{host} is locked by {owner}");
        run.events
            .emit_warning(Problem::new(ErrorCode::LockHeld, text));
    }

    if held_count == 0 {
        check_answers(answers)?;
        return Ok("the cluster is not locked");
    }

    ask_to_continue(global, run).await?;
    let mut current = query_lock_owners(run).await;
    refuse_new_owner(&answers, &current)?;

    // A host that did not answer may have a new owner: it keeps its lock, and is reported.
    current.retain(|(_, answer)| answer.is_err());
    let mut places = places_of_connected_hosts(run);
    for (host, _) in &current {
        places.remove(host);
    }
    let broken = ask_all_hosts(&run.session.fleet.hosts(), &places, &LockRequest::Break).await;
    current.extend(broken);
    check_answers(current)?;
    Ok("unlocked")
}

/// A host that is off is left out. Nobody renews its lock, so the next run takes that over.
fn places_of_connected_hosts(run: &CommandRun) -> BTreeMap<HostName, HostStatePaths> {
    let mut places = host_state_paths(&run.session.inventory);
    for (host, _) in run.session.fleet.missing() {
        places.remove(host);
    }
    places
}

/// Asks all hosts who holds the cluster's lock, without changing it.
async fn query_lock_owners(run: &CommandRun) -> Vec<HostLockAnswer> {
    let places = places_of_connected_hosts(run);
    // A renewal for an owner that does not exist names the holder, without taking the lock.
    let request = LockRequest::Renew(LockOwner {
        pid: 0,
        since: 0,
        ..LockOwner::current_process("nobody")
    });
    ask_all_hosts(&run.session.fleet.hosts(), &places, &request).await
}

/// Fails if a host now names an owner of the lock that was not shown to the user.
fn refuse_new_owner(
    shown: &[HostLockAnswer],
    current: &[HostLockAnswer],
) -> Result<(), CommandFailure> {
    for (host, answer) in current {
        let Ok(LockResponse::Held(Some(owner), age)) = answer else {
            continue;
        };
        let was_shown = shown.iter().any(|(_, earlier)| match earlier {
            Ok(LockResponse::Held(Some(shown_owner), _)) => shown_owner == owner,
            _ => false,
        });
        if !was_shown {
            let owner = owner.describe(*age);
            let cause = format!("another run has taken the lock: {host} is now locked by {owner}");
            let help = "let that run finish; if it is dead too, run `sdtd unlock` again";
            return Err(CommandFailure::new(
                FailureKind::Locked,
                Problem::new(ErrorCode::LockHeld, cause).with_help(help),
            ));
        }
    }
    Ok(())
}

/// Fails if hosts did not answer a lock request: they may still be locked.
fn check_answers(answers: Vec<HostLockAnswer>) -> Result<(), CommandFailure> {
    let failed = answers
        .into_iter()
        .filter_map(|(host, answer)| Some((host, answer.err()?)));
    let problems = host_problems(&failed.collect::<Vec<_>>());
    CommandFailure::if_any(FailureKind::Unreachable, problems)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_that_does_not_answer_may_still_be_locked() {
        let host = |name: &str| name.parse::<HostName>().unwrap();
        let mut answers = vec![(host("a"), Ok(LockResponse::Yes))];
        assert!(check_answers(answers.clone()).is_ok());
        let error = HostError::Unreachable("no route".to_owned());
        answers.push((host("b"), Err(error)));
        let failure = check_answers(answers).unwrap_err();
        assert_eq!(failure.kind, FailureKind::Unreachable);
        assert!(failure.to_string().contains("b: "), "{failure}");
    }
}
