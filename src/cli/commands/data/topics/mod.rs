//! `sdtd topics`: lists, describes, creates, alters and deletes topics, or applies those of the
//! inventory.
//!
//! A change is shown and confirmed first. It is compared again under the cluster's lock, and
//! refused if it then needs more than the user has seen.

mod elect;

use std::collections::BTreeMap;

use clap::builder::RangedI64ValueParser;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_driver::TopicInfo;
use sdtd_inventory::PARTITION_LIMITS;
use sdtd_model::DesiredTopic;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Problem, SCHEMA_VERSION};
use sdtd_model::id::ServiceName;
use sdtd_monitor::{BrokerHosts, count_blocked_partitions};
use sdtd_plan_model::{ClusterView, ResourceChange, ServiceChange, TopicChange};
use sdtd_run::Observed;
use sdtd_run::observe::observe_majority;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::{InventoryArg, InventoryOption};
use crate::cli::context::inventory::open_inventory;
use crate::cli::context::live_cluster::with_services;
use crate::cli::context::operator::ask_to_continue;
use crate::cli::context::run::{CommandRun, RootNeed, begin_run_with};
use crate::cli::context::service_handle::ServiceHandle;
use crate::cli::context::topic_lookup::take_topic;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::CommandResult;
use crate::report::{self, standard_output};

use self::elect::{ElectArgs, join_ids, run_elect_command};

#[derive(Debug, Args)]
pub struct TopicsArgs {
    #[command(subcommand)]
    what: TopicsCommand,
}

/// The subcommands of `sdtd topics`.
#[derive(Debug, Clone, Subcommand)]
enum TopicsCommand {
    /// List all topics.
    List {
        #[command(flatten)]
        inventory: InventoryArg,
        /// Include the service's internal topics.
        #[arg(long)]
        all: bool,
    },
    /// Show a topic: its partitions with their leaders and replicas, and its settings.
    Describe {
        /// The topic.
        name: String,
        #[command(flatten)]
        inventory: InventoryArg,
    },
    /// Create a topic.
    Create {
        /// The topic.
        name: String,
        #[command(flatten)]
        inventory: InventoryArg,
        /// Number of partitions.
        #[arg(long, default_value_t = 1, value_parser = parse_partitions())]
        partitions: i32,
        /// Replicas of each partition; by default one per broker, at most 3.
        #[arg(long)]
        replication: Option<i16>,
        /// Set a topic setting (may be repeated).
        #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
        config: Vec<(String, String)>,
    },
    /// Change a topic's number of partitions or replicas, or its settings.
    Alter {
        /// The topic.
        name: String,
        #[command(flatten)]
        inventory: InventoryArg,
        /// Number of partitions; it can only grow.
        #[arg(long, value_parser = parse_partitions())]
        partitions: Option<i32>,
        /// Replicas of each partition; the topic stays available while they are added or removed.
        #[arg(long, value_parser = clap::value_parser!(i16).range(1..))]
        replication: Option<i16>,
        /// Set a topic setting (may be repeated).
        #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
        config: Vec<(String, String)>,
        /// Remove a topic setting, so that the brokers' default applies again (may be repeated).
        #[arg(long, value_name = "KEY")]
        delete_config: Vec<String>,
    },
    /// Delete topics and all their messages.
    Delete {
        /// The topics.
        #[arg(required = true)]
        names: Vec<String>,
        #[command(flatten)]
        inventory: InventoryOption,
    },
    /// Elect a leader for partitions that have none, from a live replica.
    ///
    /// Messages that only dead replicas have are lost.
    Elect(ElectArgs),
    /// Create and change topics as the inventory says.
    Apply {
        #[command(flatten)]
        inventory: InventoryArg,
    },
}

/// Parses `KEY=VALUE`.
fn parse_setting(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=').filter(|(key, _)| !key.is_empty());
    parts
        .map(|(k, v)| (k.to_owned(), v.to_owned()))
        .ok_or_else(|| "write KEY=VALUE".to_owned())
}

impl TopicsCommand {
    /// Returns the subcommand's inventory, and separates it from the names of topics.
    fn take_inventory(&mut self) -> Result<InventoryArg, CommandFailure> {
        match self {
            Self::List { inventory, .. } | Self::Apply { inventory } => Ok(inventory.clone()),
            Self::Describe { name, inventory }
            | Self::Create {
                name, inventory, ..
            }
            | Self::Alter {
                name, inventory, ..
            } => {
                inventory.separate_from_subject("topic", name)?;
                Ok(inventory.clone())
            }
            Self::Elect(args) => {
                args.inventory
                    .separate_from_subject("topic", &mut args.what)?;
                Ok(args.inventory.clone())
            }
            Self::Delete { names, inventory } => {
                let inventory = inventory.take_from(names);
                if names.is_empty() {
                    return Err(CommandFailure::from_cause(
                        FailureKind::Usage,
                        ErrorCode::InvalidArgument,
                        "name the topics to delete",
                    ));
                }
                Ok(inventory)
            }
        }
    }
}

/// Runs `sdtd topics`.
pub(crate) async fn run_topics_command(global: &GlobalArgs, args: &TopicsArgs) -> CommandResult {
    let mut command = args.what.clone();
    let inventory = command.take_inventory()?;
    if let TopicsCommand::List { .. } | TopicsCommand::Describe { .. } = command {
        return with_services(global, &inventory, "topics", async |run, observed| {
            run_topic_subcommand(global, &command, run, observed).await
        })
        .await;
    }

    let opened = open_inventory(global, &inventory)?;
    if let TopicsCommand::Elect(args) = &command {
        return run_elect_command(global, opened, args).await;
    }

    let run = begin_run_with(
        &global.without_screen().without_stragglers(),
        opened,
        "topics",
        UnreachablePolicy::OutOfReach,
        RootNeed::IfFree,
    )
    .await?;

    let result = match observe_majority(&run.session.without_events()).await {
        Ok(observed) => run_topic_subcommand(global, &command, &run, &observed).await,
        Err(failure) => Err(failure.into()),
    };
    run.finish_silently(&result).await;
    result
}

async fn run_topic_subcommand(
    global: &GlobalArgs,
    command: &TopicsCommand,
    run: &CommandRun,
    observed: &Observed,
) -> CommandResult {
    let handle = ServiceHandle::find(run, observed, |d| d.topics.as_ref(), "supports topics")?;
    for (host, error) in &observed.missing {
        report::print_note(&format!("{host}: {error}"));
    }

    match command {
        TopicsCommand::List { all, .. } => {
            let mut topics = handle.list_topics().await?;
            topics.retain(|topic| *all || !topic.internal);
            Ok(print_topics(global, &topics)?)
        }
        TopicsCommand::Describe { name, .. } => {
            let hosts = BrokerHosts::of_service(&handle.prober.view, &handle.service);
            Ok(print_topic(
                global,
                &handle.find_topic(name).await?,
                &hosts,
            )?)
        }
        TopicsCommand::Create {
            name,
            partitions,
            replication,
            config,
            ..
        } => {
            if handle
                .list_topics()
                .await?
                .iter()
                .any(|topic| &topic.name == name)
            {
                return Err(CommandFailure::from_cause(
                    FailureKind::Failed,
                    ErrorCode::TopicExists,
                    format!("the topic `{name}` exists already"),
                )
                .into());
            }
            let topic = DesiredTopic {
                partitions: *partitions,
                replication: replication
                    .unwrap_or_else(|| default_replication(&handle.prober.view, &handle.service)),
                config: config.iter().cloned().collect(),
            };
            let wanted = [(name.clone(), topic.with_defaults())].into();
            confirm_and_change_topics(global, run, observed, &handle, wanted).await
        }
        TopicsCommand::Alter {
            name,
            partitions,
            replication,
            config,
            delete_config,
            ..
        } => {
            let now = handle.find_topic(name).await?;
            check_deleted_keys(&now, config, delete_config)?;
            warn_of_shorter_retention(&handle, &now, config, delete_config).await?;
            let mut topic = DesiredTopic {
                partitions: partitions.unwrap_or(i32::try_from(now.partitions.len()).unwrap_or(1)),
                replication: replication
                    .unwrap_or_else(|| i16::try_from(now.replication).unwrap_or(1)),
                config: now.config,
            };
            // Also if the topic has these replicas already: an interrupted run may have added them.
            if replication.is_some() {
                topic = topic.without_defaults().with_defaults();
            }
            topic.config.retain(|key, _| !delete_config.contains(key));
            topic.config.extend(config.iter().cloned());

            if run.session.inventory.topics.contains_key(name) {
                report::print_note(&format!(
                    "topic {name} is in the inventory: write the change there too, or the next deploy undoes it"
                ));
            }
            let wanted = [(name.clone(), topic)].into();
            confirm_and_change_topics(global, run, observed, &handle, wanted).await
        }
        TopicsCommand::Delete { names, .. } => {
            confirm_and_delete_topics(global, run, observed, &handle, names).await
        }
        TopicsCommand::Elect(_) | TopicsCommand::Apply { .. } => {
            let listed = run.session.inventory.topics.clone().into_iter();
            let wanted = listed.map(|(name, topic)| (name, topic.with_defaults()));
            confirm_and_change_topics(global, run, observed, &handle, wanted.collect()).await
        }
    }
}

/// The inventory's limit holds here too: a controller runs out of memory before it can refuse more.
fn parse_partitions() -> RangedI64ValueParser<i32> {
    clap::value_parser!(i32).range(PARTITION_LIMITS.0..=PARTITION_LIMITS.1)
}

/// Refuses a key that is both set and deleted. A key that the topic lacks only gets a note, so that
/// an interrupted command can be repeated.
fn check_deleted_keys(
    topic: &TopicInfo,
    settings: &[(String, String)],
    deleted: &[String],
) -> Result<(), CommandFailure> {
    for key in deleted {
        if settings.iter().any(|(set, _)| set == key) {
            let cause = format!("give `{key}` either to --config or to --delete-config");
            let code = ErrorCode::InvalidArgument;
            return Err(CommandFailure::from_cause(FailureKind::Usage, code, cause));
        }
        if !topic.config.contains_key(key) {
            let name = &topic.name;
            report::print_note(&format!(
                "topic {name} has no setting `{key}`; `sdtd topics describe {name}` shows those that it has"
            ));
        }
    }
    Ok(())
}

/// A deleted key can shorten the retention too: the topic falls back to the broker default.
async fn warn_of_shorter_retention(
    service: &ServiceHandle,
    topic: &TopicInfo,
    settings: &[(String, String)],
    deleted: &[String],
) -> CommandResult {
    let mut config = topic.config.clone();
    config.retain(|key, _| !deleted.contains(key));
    config.extend(settings.iter().cloned());

    let topics = service.driver.require_topics()?;
    let fetch = |config| topics.fetch_retention(service.driver_request(), config);
    let (before, after) = tokio::try_join!(fetch(&topic.config), fetch(&config))?;
    if let Some(after) = after.filter(|after| before.is_none_or(|before| *after < before)) {
        let age = jiff::SignedDuration::try_from(after).unwrap_or_default();
        report::print_note(&format!(
            "topic {} will delete its messages that are older than {age:#}, also those that it has now",
            topic.name
        ));
    }
    Ok(())
}

/// Returns the default replication factor: the number of brokers, but at most three. A broker that
/// is off counts, and gets its replicas when it is back.
fn default_replication(view: &ClusterView, service: &ServiceName) -> i16 {
    let brokers = view.client_facing_instances(service);
    i16::try_from(brokers.count().clamp(1, 3)).unwrap_or(3)
}

fn print_topics(global: &GlobalArgs, topics: &[TopicInfo]) -> Result<(), CommandFailure> {
    if global.json {
        return Ok(standard_output().write_json(&topics)?);
    }

    let in_sync = |t: &TopicInfo| {
        t.partitions
            .iter()
            .all(|p| p.in_sync.len() == p.replicas.len())
    };
    let topic_row = |t: &TopicInfo| {
        let settings: Vec<String> = t.config.iter().map(|(k, v)| format!("{k}={v}")).collect();
        let state = match count_blocked_partitions(t) {
            0 if in_sync(t) => "in sync".to_owned(),
            0 => "NOT in sync".to_owned(),
            blocked => format!("no writes to {}", report::count_noun(blocked, "partition")),
        };
        vec![
            t.name.clone(),
            t.partitions.len().to_string(),
            t.replication.to_string(),
            state,
            settings.join(" "),
        ]
    };
    let rows: Vec<Vec<String>> = topics.iter().map(topic_row).collect();
    Ok(standard_output().write_table(
        &["Topic", "Partitions", "Replication", "State", "Settings"],
        &rows,
    )?)
}

fn print_topic(
    global: &GlobalArgs,
    topic: &TopicInfo,
    hosts: &BrokerHosts,
) -> Result<(), CommandFailure> {
    if global.json {
        return Ok(standard_output().write_json(topic)?);
    }

    let mut lines = vec![format!(
        "{}: {}, {}",
        topic.name,
        report::count_noun(topic.partitions.len(), "partition"),
        report::count_noun(topic.replication, "replica")
    )];
    lines.extend(
        topic
            .config
            .iter()
            .map(|(key, value)| report::remove_control_characters(&format!("  {key} = {value}"))),
    );
    standard_output().write_lines(&lines)?;

    let partition_row = |p: &sdtd_driver::PartitionInfo| {
        let leader = p
            .leader
            .map_or_else(|| "none".to_owned(), |id| id.to_string());
        vec![
            p.index.to_string(),
            leader,
            join_ids(&p.replicas),
            join_ids(&p.in_sync),
        ]
    };
    let rows: Vec<Vec<String>> = topic.partitions.iter().map(partition_row).collect();
    let mut out = standard_output();
    out.write_table(&["Partition", "Leader", "Replicas", "In sync"], &rows)?;

    for note in hosts.blocked_partition_notes(topic) {
        out.write_note(&note)?;
    }
    Ok(())
}

/// Creates or alters topics to match `wanted`.
async fn confirm_and_change_topics(
    global: &GlobalArgs,
    run: &CommandRun,
    observed: &Observed,
    service: &ServiceHandle,
    wanted: BTreeMap<String, DesiredTopic>,
) -> CommandResult {
    check_replication(service, &wanted)?;
    let topics = service.driver.require_topics()?;
    let changes = topics
        .compare_topics(service.driver_request(), &wanted)
        .await;
    let changes: Vec<ResourceChange> =
        changes.map_err(|p| CommandFailure::new(FailureKind::Refused, p))?;

    for (topic, key) in changes.iter().flat_map(list_new_keys) {
        let settings = &wanted[topic].config;
        let checked = topics
            .check_limit(service.driver_request(), key, settings)
            .await;
        checked.map_err(|p| CommandFailure::new(FailureKind::Refused, p))?;
    }

    let lines: Vec<String> = changes.iter().map(|change| change.text.clone()).collect();
    let document = json!({ "v": SCHEMA_VERSION, "changes": lines });
    if changes.is_empty() {
        return Ok(print_outcome(
            global,
            &document,
            "No changes: the topics are up to date.",
        )?);
    }

    show_planned_changes(global, run, &lines)?;
    ask_to_continue(global, run).await?;

    run.change_service(observed, async || {
        // The topics may have changed while the question was open, or while this run waited.
        let now = topics
            .compare_topics(service.driver_request(), &wanted)
            .await;
        check_no_new_changes(&changes, now)
            .map_err(|problem| CommandFailure::new(FailureKind::Refused, problem))?;
        let request = service.driver_request();
        if !service
            .driver
            .try_to_apply_together(request, &changes)
            .await
        {
            for change in &changes {
                service.driver.apply_change(request, change).await?;
            }
        }
        Ok(())
    })
    .await?;

    let count = report::count_noun(changes.len(), "change");
    print_outcome(global, &document, &format!("{count} applied."))?;
    Ok(())
}

/// Lists the keys that a change sets, each with its topic. The values that a topic has already must
/// not block other changes.
fn list_new_keys(change: &ResourceChange) -> Vec<(&String, &String)> {
    match &change.change {
        ServiceChange::Topic(TopicChange::Create(spec)) => {
            spec.config.keys().map(|key| (&spec.name, key)).collect()
        }
        ServiceChange::Topic(TopicChange::SetConfig { topic, key, .. }) => vec![(topic, key)],
        _ => Vec::new(),
    }
}

/// Fails unless a second comparison has succeeded, and found only changes that were shown.
///
/// Fewer changes are fine: an interrupted run's reassignment continues in the background.
fn check_no_new_changes<T: PartialEq>(
    shown: &[T],
    compared: Result<Vec<T>, Problem>,
) -> Result<(), Problem> {
    let needed = compared?;
    if needed.iter().all(|change| shown.contains(change)) {
        return Ok(());
    }
    let cause = "the topics have changed since the changes were shown; nothing was changed";
    Err(Problem::new(ErrorCode::PlanOutdated, cause).with_help("run the same command again"))
}

async fn confirm_and_delete_topics(
    global: &GlobalArgs,
    run: &CommandRun,
    observed: &Observed,
    service: &ServiceHandle,
    names: &[String],
) -> CommandResult {
    let lines = describe_deletions(service, names).await?;
    show_planned_changes(global, run, &lines)?;
    ask_to_continue(global, run).await?;
    let topics = service.driver.require_topics()?;

    run.change_service(observed, async || {
        let now = describe_deletions(service, names).await;
        check_no_new_changes(&lines, now)
            .map_err(|problem| CommandFailure::new(FailureKind::Refused, problem))?;
        Ok(topics
            .delete_topics(service.driver_request(), names)
            .await?)
    })
    .await?;

    let document = json!({ "v": SCHEMA_VERSION, "deleted": names });
    let count = report::count_noun(names.len(), "topic");
    print_outcome(global, &document, &format!("{count} deleted."))?;
    Ok(())
}

/// Returns a line for each topic that says what is deleted. Fails if one does not exist.
async fn describe_deletions(
    service: &ServiceHandle,
    names: &[String],
) -> Result<Vec<String>, Problem> {
    let topics = service.driver.require_topics()?;
    let existing = topics.list_topics(service.driver_request()).await?;
    let mut lines = Vec::new();
    for name in names {
        let count = take_topic(existing.clone(), name)?.partitions.len();
        lines.push(format!(
            "delete {name}: {count} partitions and all messages in them"
        ));
    }
    Ok(lines)
}

/// Refuses more replicas than there are brokers, before the user is asked to confirm.
fn check_replication(
    service: &ServiceHandle,
    wanted: &BTreeMap<String, DesiredTopic>,
) -> Result<(), CommandFailure> {
    let brokers = service
        .prober
        .view
        .client_facing_instances(&service.service)
        .count();
    let mut topics = wanted.iter();
    let Some((name, topic)) = topics
        .find(|(_, topic)| usize::try_from(topic.replication).is_ok_and(|count| count > brokers))
    else {
        return Ok(());
    };
    let cause = format!(
        "topic {name} can't have {} replicas on {}",
        topic.replication,
        report::count_noun(brokers, "broker")
    );
    let help = format!("choose at most {brokers}, or add brokers with `sdtd scale`");
    let problem = Problem::new(ErrorCode::TooFewMembersForReplicas, cause).with_help(help);
    Err(CommandFailure::new(FailureKind::Refused, problem))
}

/// Prints the planned changes, with `--json` to standard error, and adds them to the run's log.
fn show_planned_changes(
    global: &GlobalArgs,
    run: &CommandRun,
    lines: &[String],
) -> Result<(), CommandFailure> {
    run.events.emit(EventKind::Planned {
        text: lines.join("\n"),
        steps: lines.len(),
        unchanged: 0,
    });

    let mut out = standard_output();
    for line in lines {
        // The present values of settings come from a broker.
        let line = &report::remove_control_characters(line);
        if global.json {
            report::print_note(&out.secret_mask().mask_text(line));
        } else {
            out.write_line(line)?;
        }
    }
    Ok(())
}

/// Prints how a change of topics ended: `document` with `--json`, else `text`.
fn print_outcome(
    global: &GlobalArgs,
    document: &serde_json::Value,
    text: &str,
) -> Result<(), CommandFailure> {
    let mut out = standard_output();
    let written = if global.json {
        out.write_json(document)
    } else {
        out.write_line(text)
    };
    Ok(written?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use sdtd_catalog::Catalog;
    use sdtd_facts::HostFacts;
    use sdtd_inventory::load_inventory;
    use sdtd_model::id::{CpuArchitecture, HostName};
    use sdtd_plan::plan_of_facts;

    #[test]
    fn a_failed_second_comparison_stops_the_changes() {
        let none: &[ResourceChange] = &[];
        assert_eq!(check_no_new_changes(none, Ok(Vec::new())), Ok(()));
        let problem = Problem::new(ErrorCode::TopicChangeRefused, "too many partitions");
        assert_eq!(
            check_no_new_changes(none, Err(problem.clone())),
            Err(problem)
        );
    }

    #[test]
    fn recheck_allows_finished_changes_and_rejects_new_ones() {
        let shown = ["replicas 2 -> 3"];
        assert_eq!(check_no_new_changes(&shown, Ok(Vec::new())), Ok(()));
        let refusal = check_no_new_changes(&shown, Ok(vec!["replicas 4 -> 3"])).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::PlanOutdated);
    }

    #[test]
    fn default_replication_is_broker_count_up_to_three() {
        let catalog = Catalog::load(&[]).unwrap();
        let keeps_topics = |service: &&ServiceName| {
            let folder = catalog.service_folder(service);
            folder.is_some_and(|folder| folder.descriptor.topics.is_some())
        };
        let service = catalog
            .iter()
            .map(|(name, _)| name)
            .find(keeps_topics)
            .unwrap();
        for (brokers, replicas) in [(1, 1), (2, 2), (5, 3)] {
            let text = format!(
                "cluster: c\nhosts: {{ a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3, d: 10.0.0.4, e: 10.0.0.5 }}\n\
                 services: {{ {service}: {{ mode: kraft, controllers: 3, brokers: {brokers} }} }}\n"
            );
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), text).unwrap();
            let loaded = load_inventory(file.path(), None, &catalog, &BTreeMap::new()).unwrap();
            let bare =
                |name: &HostName| HostFacts::bare(name.as_str(), CpuArchitecture::X86_64, 4096);
            let hosts = loaded.cluster.hosts.keys();
            let facts = hosts.map(|name| (name.clone(), bare(name))).collect();
            let plan = plan_of_facts(&loaded.cluster, &catalog, &facts).unwrap();
            assert_eq!(default_replication(&plan.view, service), replicas);
        }
    }
}
