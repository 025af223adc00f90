//! `sdtd topics elect`: unclean leader election, from a replica that may lack a partition's last
//! messages.

use clap::Args;
use tracing::debug;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_driver::LeaderlessPartition;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_run::observe::observe_majority;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::inventory::OpenedInventory;
use crate::cli::context::run::{CommandRun, RootNeed, begin_run_with};
use crate::cli::context::service_handle::ServiceHandle;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::CommandResult;
use crate::report::{self, standard_output};

#[derive(Debug, Clone, Args)]
pub struct ElectArgs {
    /// The topic, or one of its partitions as `TOPIC:PARTITION`.
    #[arg(value_name = "TOPIC[:PARTITION]")]
    pub(super) what: String,
    #[command(flatten)]
    pub(super) inventory: InventoryArg,
    /// Allow an unclean election, which can lose messages.
    #[arg(long)]
    unclean: bool,
}

/// The topic in which to elect leaders, and its partition if only one is meant.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ElectionScope {
    topic: String,
    partition: Option<i32>,
}

/// Parses `TOPIC` or `TOPIC:PARTITION`.
fn parse_scope(text: &str) -> Result<ElectionScope, String> {
    let (topic, partition) = match text.split_once(':') {
        Some((topic, index)) => {
            let index = index.parse::<i32>().ok().filter(|index| *index >= 0);
            let index = index.ok_or("write TOPIC:PARTITION, such as `clicks:3`")?;
            (topic, Some(index))
        }
        None => (text, None),
    };
    let topic = topic.to_owned();
    Ok(ElectionScope { topic, partition })
}

/// Runs `sdtd topics elect`. It may lose messages, and so fails without `--unclean`.
pub(crate) async fn run_elect_command(
    global: &GlobalArgs,
    opened: OpenedInventory,
    args: &ElectArgs,
) -> CommandResult {
    let scope = parse_scope(&args.what).map_err(|cause| {
        CommandFailure::from_cause(FailureKind::Usage, ErrorCode::InvalidArgument, cause)
    })?;
    if !args.unclean {
        let cause = format!(
            "without a replica in sync, {} only gets a leader by an unclean election, which can lose messages",
            scope.topic
        );
        let help = "start a host that has the data; if they are lost for good, add `--unclean`";
        return Err(CommandFailure::new(
            FailureKind::Usage,
            Problem::new(ErrorCode::NotConfirmed, cause).with_help(help),
        )
        .into());
    }

    let quiet = global.without_screen().without_stragglers();
    let policy = UnreachablePolicy::OutOfReach;
    let run = begin_run_with(&quiet, opened, "topics", policy, RootNeed::IfFree).await?;
    let result = elect_leaders(global, &scope, &run).await;
    run.close().await;
    Ok(result?)
}

async fn elect_leaders(
    global: &GlobalArgs,
    scope: &ElectionScope,
    run: &CommandRun,
) -> Result<(), CommandFailure> {
    let observed = observe_majority(&run.session).await?;
    let service = ServiceHandle::find(run, &observed, |d| d.topics.as_ref(), "supports topics")?;
    let ElectionScope { topic, partition } = scope;
    service.find_topic(topic).await?;

    let to_refusal = |problem| CommandFailure::new(FailureKind::Refused, problem);
    let elections = service
        .driver
        .require_unclean_elections()
        .map_err(to_refusal)?;
    let found = elections
        .leaderless_partitions(service.driver_request(), topic, *partition)
        .await
        .map_err(to_refusal)?;
    if found.is_empty() {
        let cause = format!("all partitions of {topic} have a leader; nothing was changed");
        return Err(CommandFailure::from_cause(
            FailureKind::Refused,
            ErrorCode::ElectionNotNeeded,
            cause,
        ));
    }

    let partitions: Vec<i32> = found.iter().map(|partition| partition.index).collect();
    let change = elections.unclean_election_change(service.driver_request(), topic, &partitions);
    print_planned_leaders(global, &found)?;
    confirm_losses(global, run, topic).await?;

    run.change_service(&observed, async || {
        Ok(service
            .driver
            .apply_change(service.driver_request(), &change)
            .await?)
    })
    .await?;
    print_new_leaders(global, &service, topic, &partitions).await
}

fn print_planned_leaders(
    global: &GlobalArgs,
    found: &[LeaderlessPartition],
) -> Result<(), CommandFailure> {
    if global.json {
        return Ok(standard_output().write_json(&found)?);
    }

    let rows: Vec<Vec<String>> = found.iter().map(partition_row).collect();
    let head = [
        "Partition",
        "Replicas",
        "Last in sync",
        "New leader",
        "End offset",
        "Other end offsets",
    ];
    standard_output().write_table(&head, &rows)?;
    Ok(standard_output()
        .write_lines(&[
            "These partitions have no leader. Acknowledged messages that only the last replicas in sync had are lost for good,".to_owned(),
            "even if these replicas come back: they copy the new leader then.".to_owned(),
        ])?)
}

fn partition_row(partition: &LeaderlessPartition) -> Vec<String> {
    let next_end = match partition.ends.get(&partition.next) {
        Some(end) => end.to_string(),
        None => "unknown".to_owned(),
    };
    let other_ends: Vec<String> = partition
        .ends
        .iter()
        .filter(|(id, _)| **id != partition.next)
        .map(|(id, end)| format!("{id}: {end}"))
        .collect();

    vec![
        format!("{}-{}", partition.topic, partition.index),
        join_ids(&partition.replicas),
        join_ids(&partition.last),
        partition.next.to_string(),
        next_end,
        other_ends.join(", "),
    ]
}

/// Joins broker IDs with spaces.
pub(super) fn join_ids(ids: &[i32]) -> String {
    let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
    ids.join(" ")
}

/// Has the user type the topic's name, unless `--yes` is given.
async fn confirm_losses(
    global: &GlobalArgs,
    run: &CommandRun,
    topic: &str,
) -> Result<(), CommandFailure> {
    if global.yes {
        return Ok(());
    }
    run.events.flush().await;
    if !report::can_ask() {
        let problem = Problem::new(
            ErrorCode::NotConfirmed,
            "losing messages needs your confirmation, and there is no terminal to ask on",
        );
        let help = "add `--yes` to confirm it in advance";
        return Err(CommandFailure::new(
            FailureKind::Usage,
            problem.with_help(help),
        ));
    }

    let question = format!("Type the topic's name to accept the loss ({topic}): ");
    let answer = run
        .screen
        .suspend(|| report::ask_line(&question))
        .inspect_err(|error| debug!(%error, "could not read the answer"))
        .unwrap_or_default();
    if answer == topic {
        return Ok(());
    }
    let problem = Problem::new(
        ErrorCode::NotConfirmed,
        "this is not the topic's name; nothing was changed",
    );
    Err(CommandFailure::new(FailureKind::Usage, problem))
}

async fn print_new_leaders(
    global: &GlobalArgs,
    service: &ServiceHandle,
    topic: &str,
    partitions: &[i32],
) -> Result<(), CommandFailure> {
    let now = service.find_topic(topic).await?;
    if global.json {
        return Ok(standard_output().write_json(&now)?);
    }

    let own_partitions = now.partitions.iter();
    let own_partitions = own_partitions.filter(|p| partitions.contains(&p.index));
    let format_leader = |p: &sdtd_driver::PartitionInfo| {
        let leader = p
            .leader
            .map_or_else(|| "none".to_owned(), |id| id.to_string());
        format!("The leader of {topic}-{} is {leader}.", p.index)
    };
    let lines: Vec<String> = own_partitions.map(format_leader).collect();
    Ok(standard_output().write_lines(&lines)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scope_parses_topic_with_optional_partition() {
        let parsed = |text| parse_scope(text).map(|part| (part.topic, part.partition));
        assert_eq!(parsed("a.b_c-d"), Ok(("a.b_c-d".to_owned(), None)));
        assert_eq!(parsed("clicks:3"), Ok(("clicks".to_owned(), Some(3))));
        for wrong in ["clicks:", "clicks:x", "clicks:-1"] {
            assert!(parse_scope(wrong).is_err(), "{wrong}");
        }
    }
}
