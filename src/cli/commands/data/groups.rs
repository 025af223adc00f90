//! `sdtd groups`: lists, describes, resets and deletes consumer groups.

use std::collections::BTreeMap;

use clap::{ArgGroup, Args, Subcommand};
use serde_json::json;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_driver::messaging::{LogPosition, OffsetMetadata, TopicPartition};
use sdtd_inventory::nearest::suggest_names;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, SCHEMA_VERSION};
use sdtd_monitor::{ClusterSnapshot, Collector, GroupSnapshot, PartitionSnapshot};
use sdtd_traffic::{ResetTarget, parse_position, plan_offset_reset};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::live_cluster::{MessageService, with_services};
use crate::cli::context::operator::ask_to_continue;
use crate::cli::context::run::CommandRun;
use crate::cli::error::{CommandResult, usage_error};
use crate::cli::output::print_text;
use crate::report::{
    StatusLine, cluster_tables, count_noun, print_note, remove_control_characters, standard_output,
};

/// The subcommands of `sdtd groups`: `list`, `describe`, `reset` and `delete`.
#[derive(Debug, Subcommand)]
pub enum GroupsCommand {
    /// List all consumer groups with their members and lag.
    List(InventoryArg),
    /// Show a group's members, lag and rate, and when it will have caught up.
    Describe(GroupArg),
    /// Move the offsets of a group without members.
    ///
    /// It first shows what is read again or skipped.
    Reset(ResetArgs),
    /// Delete a group without members, with its offsets.
    Delete(GroupArg),
}

/// The group and the inventory that a subcommand of `sdtd groups` works on.
#[derive(Debug, Args)]
pub struct GroupArg {
    /// The consumer group.
    group: String,
    #[command(flatten)]
    inventory: InventoryArg,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("target").required(true)))]
pub struct ResetArgs {
    #[command(flatten)]
    subject: GroupArg,
    /// The new position in each partition: start, end, an offset, -10 for the last ten, "6 hours ago", "2026-12-24 18:00".
    #[arg(long, group = "target", value_name = "POSITION", value_parser = parse_position, allow_negative_numbers = true)]
    to: Option<LogPosition>,
    /// Move each offset by N; a negative number reads messages again.
    #[arg(
        long,
        group = "target",
        value_name = "N",
        allow_negative_numbers = true
    )]
    by: Option<i64>,
    /// Take the offsets of another group.
    #[arg(long, group = "target", value_name = "GROUP")]
    to_group: Option<String>,
    /// Only this topic (may be repeated); by default all that the group reads.
    #[arg(long)]
    topic: Vec<String>,
    /// Only this partition (may be repeated).
    #[arg(short, long, value_name = "N", value_delimiter = ',')]
    partition: Vec<i32>,
    /// Show the new offsets, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

/// Runs `sdtd groups`. Brokers that do not respond are reported.
///
/// # Errors
/// When the group does not exist, has members and is to be changed, or a broker that is needed does
/// not respond.
pub(crate) async fn run_groups_command(
    global: &GlobalArgs,
    command: &GroupsCommand,
) -> CommandResult {
    let (mut name, mut inventory) = match command {
        GroupsCommand::List(inventory) => (String::new(), inventory.clone()),
        GroupsCommand::Describe(subject)
        | GroupsCommand::Delete(subject)
        | GroupsCommand::Reset(ResetArgs { subject, .. }) => {
            (subject.group.clone(), subject.inventory.clone())
        }
    };
    inventory.separate_from_subject("group", &mut name)?;

    with_services(global, &inventory, "groups", async |run, observed| {
        let service = MessageService::find(run, observed)?;
        let collector = service.start_collector();
        let snapshot = match command {
            GroupsCommand::List(_) | GroupsCommand::Describe(_) => {
                collector.conclusive_snapshot().await
            }
            GroupsCommand::Reset(_) | GroupsCommand::Delete(_) => collector.first_snapshot().await,
        };
        for missing in &snapshot.missing {
            print_note(&missing.to_string());
        }

        let context = GroupsContext {
            global,
            run,
            service,
            snapshot,
        };
        match command {
            GroupsCommand::List(_) => Ok(context.list_groups()?),
            GroupsCommand::Describe(_) => Ok(context.describe_group(&name, &collector).await?),
            GroupsCommand::Reset(args) => context.reset_group(&name, args).await,
            GroupsCommand::Delete(_) => context.delete_group(&name).await,
        }
    })
    .await
}

/// The options, connections and first snapshot with which a subcommand of `sdtd groups` works.
struct GroupsContext<'a> {
    global: &'a GlobalArgs,
    run: &'a CommandRun,
    service: MessageService,
    snapshot: ClusterSnapshot,
}

impl GroupsContext<'_> {
    /// Prints the groups that were found, then fails if the list may be incomplete.
    fn list_groups(&self) -> Result<(), CommandFailure> {
        let ClusterSnapshot {
            groups, missing, ..
        } = &self.snapshot;
        let is_complete = self.snapshot.has_all_groups();
        if self.global.json {
            print_document(&json!({ "v": SCHEMA_VERSION, "groups": groups, "missing": missing }))?;
        } else if is_complete || !groups.is_empty() {
            print_text(&cluster_tables::build_groups_table(groups).to_text())?;
            groups.iter().try_for_each(print_beyond_end_notes)?;
        }
        if is_complete {
            Ok(())
        } else {
            Err(incomplete_failure("the list may be incomplete"))
        }
    }

    /// Prints the group's details, then fails if the lag of some partition is unknown.
    async fn describe_group(
        mut self,
        name: &str,
        collector: &Collector,
    ) -> Result<(), CommandFailure> {
        if !self.find_group(name)?.members.is_empty() {
            let status = StatusLine::start();
            status.show("measuring the group's rate for 5 seconds".to_owned());
            self.snapshot = collector.snapshot_with_rates().await;
        }

        let group = self.find_group(name)?;
        if self.global.json {
            print_document(
                &json!({ "v": SCHEMA_VERSION, "group": group, "missing": self.snapshot.missing }),
            )?;
        } else {
            print_text(&cluster_tables::format_group_details(group))?;
            print_beyond_end_notes(group)?;
        }

        if group
            .partitions
            .iter()
            .all(|partition| partition.end.is_some())
        {
            Ok(())
        } else {
            Err(incomplete_failure("the lag of some partitions is unknown"))
        }
    }

    /// The new offsets are shown even for a group with members, which is then refused.
    async fn reset_group(&self, name: &str, args: &ResetArgs) -> CommandResult {
        let group = self.find_group(name)?;
        let target = match (args.to, &args.to_group) {
            (Some(position), _) => ResetTarget::Position(position),
            (_, Some(other)) => ResetTarget::Group(self.find_group(other)?),
            _ => ResetTarget::Shift(args.by.unwrap_or(0)),
        };
        let partitions = self.select_partitions(group, args).await?;
        let changes = plan_offset_reset(&*self.service.client, group, &partitions, target).await?;
        if changes.is_empty() {
            return Err(usage_error(
                "there is no offset to move or to copy in these topics",
                "choose a topic with `--topic`, and a position with `--to`",
            )
            .into());
        }

        if self.global.json {
            print_document(
                &json!({ "v": SCHEMA_VERSION, "group": name, "dry_run": args.dry_run, "changes": changes }),
            )?;
        } else {
            print_text(&cluster_tables::format_offset_changes(&changes))?;
        }

        ensure_no_members(group)?;
        if args.dry_run {
            return Ok(self.print_unless_json("This was a dry run: nothing was changed.")?);
        }

        ask_to_continue(self.global, self.run).await?;
        let offsets = changes
            .into_iter()
            .map(|change| (change.id, change.new))
            .collect();
        self.service
            .client
            .reset_group(name, &offsets, &OffsetMetadata::new())
            .await
            .map_err(add_race_help)?;
        self.print_unless_json(&format!(
            "Reset {} of group {name}.",
            count_noun(offsets.len(), "offset")
        ))?;
        Ok(())
    }

    /// Returns the partitions of `--topic` and `--partition`; by default all of the group's topics.
    async fn select_partitions(
        &self,
        group: &GroupSnapshot,
        args: &ResetArgs,
    ) -> Result<BTreeMap<TopicPartition, &PartitionSnapshot>, CommandFailure> {
        let names = if args.topic.is_empty() {
            group.topic_names()
        } else {
            args.topic.iter().map(String::as_str).collect()
        };

        let mut selected = BTreeMap::new();
        for name in names {
            self.service.find_topic(name, &args.partition).await?;
            for partition in self
                .snapshot
                .topics
                .iter()
                .filter(|topic| topic.name == name)
                .flat_map(|topic| &topic.partitions)
            {
                if args.partition.is_empty() || args.partition.contains(&partition.info.index) {
                    selected.insert(TopicPartition::new(name, partition.info.index), partition);
                }
            }
        }
        Ok(selected)
    }

    async fn delete_group(&self, name: &str) -> CommandResult {
        let group = self.find_group(name)?;
        ensure_no_members(group)?;
        self.print_unless_json(&format!(
            "{}\n\nThis deletes the group with these offsets. The messages stay.",
            cluster_tables::format_group_details(group)
        ))?;

        ask_to_continue(self.global, self.run).await?;
        self.service
            .client
            .delete_group(name)
            .await
            .map_err(add_race_help)?;
        if self.global.json {
            return Ok(print_document(
                &json!({ "v": SCHEMA_VERSION, "deleted": group }),
            )?);
        }
        print_text(&format!("Deleted group {name}."))?;
        Ok(())
    }

    /// A group is reported as unknown only if all brokers have responded.
    fn find_group(&self, name: &str) -> Result<&GroupSnapshot, CommandFailure> {
        let groups = &self.snapshot.groups;
        if let Some(group) = groups.iter().find(|group| group.name == name) {
            return Ok(group);
        }
        if !self.snapshot.has_all_groups() {
            return Err(incomplete_failure(&format!("group `{name}` was not found")));
        }

        let help = suggest_names(
            name,
            groups.iter().map(|group| group.name.as_str()).collect(),
        );
        let help = help.unwrap_or_else(|| {
            format!("there are no groups yet; `sdtd consume TOPIC --group {name}` creates it")
        });
        Err(Problem::new(
            ErrorCode::UnknownGroup,
            format!("there is no group `{name}`"),
        )
        .with_help(remove_control_characters(&help))
        .into())
    }

    fn print_unless_json(&self, text: &str) -> Result<(), CommandFailure> {
        if self.global.json {
            Ok(())
        } else {
            print_text(text)
        }
    }
}

fn print_beyond_end_notes(group: &GroupSnapshot) -> Result<(), CommandFailure> {
    let mut out = standard_output();
    for note in sdtd_monitor::beyond_end_notes(group) {
        out.write_note(&note)?;
    }
    Ok(())
}

fn print_document(document: &serde_json::Value) -> Result<(), CommandFailure> {
    Ok(standard_output().write_json_line(document)?)
}

fn ensure_no_members(group: &GroupSnapshot) -> Result<(), CommandFailure> {
    if group.members.is_empty() {
        return Ok(());
    }

    let members = group.members.iter().map(|member| {
        remove_control_characters(&format!(
            "{} at {} ({})",
            member.client, member.address, member.id
        ))
    });
    let problem = Problem::new(
        ErrorCode::GroupHasMembers,
        format!(
            "group `{}` has {}; nothing was changed",
            group.name,
            count_noun(members.len(), "running member")
        ),
    )
    .with_log(members.collect())
    .with_help("stop these members first; one that was killed stays listed for up to 45 seconds");
    Err(CommandFailure::new(FailureKind::Refused, problem))
}

fn incomplete_failure(consequence: &str) -> CommandFailure {
    let cause = format!("{consequence}, because not all brokers answer");
    let help = "other brokers take over within about 20 seconds if they can; `sdtd status` shows \
                what is down";
    let problem = Problem::new(ErrorCode::ServiceUnreachable, cause).with_help(help);
    CommandFailure::new(FailureKind::Unverified, problem)
}

/// Names the likely reasons why a group could not be changed.
fn add_race_help(problem: Problem) -> Problem {
    problem.with_help("too many brokers may be down (`sdtd status`), or a member has just joined (`sdtd groups describe`)")
}
