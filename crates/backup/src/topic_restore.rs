//! Replaces topics with those of a backup, and says beforehand what that would lose.
//!
//! 1. Topics can't be renamed. So each is first loaded under another name, as a trial, and later
//!    deleted, created and loaded again.
//! 2. Small topics go through these steps in batches, since the controller takes about as long for
//!    many topics as for one.
//! 3. The committed offsets of a batch are restored before the next batch is touched. A failed topic
//!    does not affect the others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use tracing::debug;

use sdtd_driver::messaging::{ConsumerGroup, OffsetMetadata, PartitionOffsets, TopicPartition};
use sdtd_model::batching::split_by_weight;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::text_for_people::join_first;
use sdtd_model::{DesiredTopic, MIN_ISR, unix_time_seconds};

use crate::dump_file::StoreFiles;
use crate::manifest::TopicDump;
use crate::store_results::{ReplaceFailure, ReplacedData, SkippedTables};
use crate::topic_load::TopicLoad;
use crate::topic_store::{STAGED_PREFIX, TopicStore};

/// The most compressed bytes of a batch of several topics. The brokers need room for one batch.
const MAX_BATCH_BYTES: u64 = 32 << 20;
/// The most partitions of a batch of several topics, however small they are.
const MAX_BATCH_PARTITIONS: u64 = 500;
/// The number of replicas of a topic for which the user has chosen none.
const DEFAULT_REPLICAS: i16 = 3;
/// How long no message may arrive before a topic counts as unused.
const QUIET_PERIOD: Duration = Duration::from_secs(2);

type TopicDumps = BTreeMap<String, TopicDump>;

impl TopicStore<'_> {
    /// Loads each topic under another name, and deletes it again. Returns the topics that can't be loaded.
    pub async fn stage(
        &self,
        files: &StoreFiles,
        dumps: &TopicDumps,
    ) -> Result<SkippedTables, Problem> {
        // No dump has an internal topic, and a restore would delete the service's own state with it.
        let existing = self.client.list_topics().await?;
        let mut listed = existing
            .iter()
            .filter(|topic| dumps.contains_key(&topic.name));
        if let Some(topic) = listed.find(|topic| !self.is_selected(topic)) {
            let reason = format!("the topic {} is internal", topic.name);
            return Err(files.damage_problem(&dumps[&topic.name].file.name, &reason));
        }

        self.discard_staged().await?;
        let mut skipped = SkippedTables::default();
        let loads = self.plan_loads(dumps, |number, _| format!("{STAGED_PREFIX}{number}"));
        for batch in split_into_batches(&loads) {
            let mut failures = self.load_topics(batch, files).await?;
            for load in batch {
                if let Some(problem) = failures.remove(&load.name) {
                    skipped.names.insert(load.saved_name.to_owned());
                    skipped.problems.push(about_topic(load.saved_name, problem));
                }
            }
            self.discard_staged().await?;
        }
        Ok(skipped)
    }

    pub async fn discard_staged(&self) -> Result<(), Problem> {
        self.delete_existing(|name| name.starts_with(STAGED_PREFIX))
            .await
    }

    /// Replaces the topics of the dumps, and restores their committed offsets. Other topics stay.
    pub async fn replace(
        &self,
        files: &StoreFiles,
        dumps: &TopicDumps,
    ) -> Result<ReplacedData, ReplaceFailure> {
        let mut failures = Vec::new();
        let mut group_failures = Vec::new();
        let loads = self.plan_loads(dumps, |_, name| name.to_owned());
        for batch in split_into_batches(&loads) {
            let replaced = async {
                let is_in_batch = |name: &str| batch.iter().any(|load| load.name == name);
                self.delete_existing(is_in_batch).await?;
                self.load_topics(batch, files).await
            };
            let replaced = replaced.await;

            for TopicLoad { name, dump, .. } in batch {
                match replaced
                    .as_ref()
                    .map_or_else(Some, |failed| failed.get(name))
                {
                    None => group_failures.extend(self.restore_committed_offsets(name, dump).await),
                    Some(problem) => failures.push(about_topic(name, problem.clone())),
                }
            }
        }

        if failures.is_empty() {
            return Ok(ReplacedData {
                differences: group_failures,
                ..ReplacedData::default()
            });
        }
        failures.extend(group_failures);
        Err(ReplaceFailure::Partial(failures))
    }

    /// `name_topic` gets the number and the name of a saved topic, and returns the name to load it under.
    fn plan_loads<'d>(
        &self,
        dumps: &'d TopicDumps,
        name_topic: impl Fn(usize, &str) -> String,
    ) -> Vec<TopicLoad<'d>> {
        let numbered = dumps.iter().enumerate();
        let loads = numbered.map(|(number, (name, dump))| TopicLoad {
            name: name_topic(number, name),
            saved_name: name,
            definition: self.fit_definition(name, dump),
            dump,
        });
        loads.collect()
    }

    async fn delete_existing(&self, is_wanted: impl Fn(&str) -> bool) -> Result<(), Problem> {
        let existing = self.client.list_topics().await?.into_iter();
        let names: Vec<String> = existing
            .map(|topic| topic.name)
            .filter(|name| is_wanted(name))
            .collect();
        if names.is_empty() {
            return Ok(());
        }
        self.driver
            .require_topics()?
            .delete_topics(self.request, &names)
            .await
    }

    fn fit_definition(&self, name: &str, dump: &TopicDump) -> DesiredTopic {
        fit_definition(
            &dump.definition,
            dump.is_on_all_brokers,
            self.session.inventory.topics.get(name),
            self.broker_count,
        )
    }

    /// Commits the saved offsets of all groups in a topic, and returns a problem per failed group.
    async fn restore_committed_offsets(&self, topic: &str, dump: &TopicDump) -> Vec<Problem> {
        let mut problems = Vec::new();
        for (group, positions) in &dump.positions {
            let offsets: PartitionOffsets = positions
                .iter()
                .map(|(index, offset)| (TopicPartition::new(topic, *index), *offset))
                .collect();
            let texts = dump.position_metadata.get(group).into_iter().flatten();
            let metadata: OffsetMetadata = texts
                .map(|(index, text)| (TopicPartition::new(topic, *index), text.clone()))
                .collect();

            let reset = self.retry_until_time_limit(async || {
                self.client.reset_group(group, &offsets, &metadata).await
            });
            if let Err(problem) = reset.await {
                problems.push(Problem {
                    cause: format!(
                        "the group {group} has no positions in {topic}: {}",
                        problem.cause
                    ),
                    ..problem.with_help("stop its consumers")
                });
            }
        }
        problems
    }

    /// Waits until no program reads or writes the topics of the dumps, and no group of theirs has
    /// members; fails after the time limit. Consumers without a group can't be seen.
    pub async fn wait_until_unused(&self, dumps: &TopicDumps) -> Result<(), Problem> {
        let deadline = Instant::now() + self.time_limit();
        let mut earlier_ends: Option<PartitionOffsets> = None;
        loop {
            let samples = self.sample_leaders().await?;
            let stored = samples.iter().flat_map(|sample| &sample.offsets);
            let ends: PartitionOffsets = stored
                .filter(|(id, _)| dumps.contains_key(&id.topic))
                .map(|(id, range)| (id.clone(), range.end))
                .collect();

            let groups = samples.iter().flat_map(|sample| &sample.groups);
            let mut users: BTreeSet<String> = groups
                .flat_map(|group| describe_members(group, dumps))
                .collect();
            if let Some(earlier) = &earlier_ends {
                let written = ends.iter().filter(|(id, end)| earlier.get(id) != Some(end));
                users.extend(written.map(|(id, _)| format!("messages arrive in {}", id.topic)));
            }

            // It takes two samples to see that no messages arrive.
            if users.is_empty() && (earlier_ends.is_some() || ends.is_empty()) {
                return Ok(());
            }
            if !users.is_empty() && Instant::now() >= deadline {
                return Err(Problem::new(
                    ErrorCode::StoreInUse,
                    "programs outside the inventory use the topics",
                )
                .with_log(users.into_iter().collect())
                .with_help("stop them, and run the same command again"));
            }
            debug!(?users, "waiting until the topics are unused");
            earlier_ends = Some(ends);
            tokio::time::sleep(QUIET_PERIOD).await;
        }
    }

    /// Returns warnings about the properties that a restore can't preserve.
    pub async fn list_restore_warnings(&self, dumps: &TopicDumps) -> Result<Vec<Problem>, Problem> {
        let mut warnings = Vec::new();
        let mut warn_of = |names: Vec<String>, cause: &str, help: &str| {
            if !names.is_empty() {
                let cause = cause.replace("NAMES", &join_first(names, 10, ", "));
                warnings.push(Problem::new(ErrorCode::BackupIncomplete, cause).with_help(help));
            }
        };

        let shifted = dumps.iter().filter(|(_, dump)| !dump.keeps_offsets);
        warn_of(
            shifted.map(|(name, _)| name.clone()).collect(),
            "the messages of NAMES get other offsets",
            "consumer groups are adjusted; programs that store offsets elsewhere must forget them",
        );

        let samples = self.sample_leaders().await?;
        let groups = samples.iter().flat_map(|sample| &sample.groups);
        let unknown = groups.filter(|group| {
            let mut of_topics = group.committed.keys().filter_map(|id| dumps.get(&id.topic));
            of_topics.any(|dump| !dump.positions.contains_key(&group.name))
        });
        warn_of(
            unknown
                .map(|group| group.name.escape_debug().to_string())
                .collect(),
            "groups that are not in the backup lose their positions: NAMES",
            "they start again where their programs say (`auto.offset.reset`)",
        );
        Ok(warnings)
    }

    /// Returns the topics that have messages older than the retention. The backup began at `time`,
    /// in seconds since 1970.
    pub async fn list_expiring_topics(
        &self,
        dumps: &TopicDumps,
        time: u64,
    ) -> Result<Vec<String>, Problem> {
        let mut names = Vec::new();
        // Most topics have the same settings.
        let mut retentions = BTreeMap::new();
        for (name, dump) in dumps {
            // Format 1 has no `oldest_ms`, but every message is at least as old as the backup.
            let oldest_s = dump
                .oldest_ms
                .map_or(time, |oldest| oldest.unsigned_abs() / 1000);
            let settings = self.fit_definition(name, dump).config;
            let retention = match retentions.get(&settings) {
                Some(known) => *known,
                None => {
                    let topics = self.driver.require_topics()?;
                    let fetched = topics.fetch_retention(self.request, &settings).await?;
                    *retentions.entry(settings).or_insert(fetched)
                }
            };
            let age = Duration::from_secs(unix_time_seconds().saturating_sub(oldest_s));
            if retention.is_some_and(|retention| age > retention) {
                names.push(name.clone());
            }
        }
        Ok(names)
    }
}

fn split_into_batches<'l, 'd>(loads: &'l [TopicLoad<'d>]) -> Vec<&'l [TopicLoad<'d>]> {
    split_by_weight(loads, MAX_BATCH_BYTES, |load| {
        let partitions = u64::from(load.definition.partitions.unsigned_abs());
        let min_bytes = partitions * (MAX_BATCH_BYTES / MAX_BATCH_PARTITIONS);
        load.dump.file.size.max(min_bytes)
    })
}

/// Returns the refusal of topics whose messages the brokers would delete soon after the restore.
pub(crate) fn expiry_problem(dumps: &TopicDumps) -> Problem {
    let names: Vec<&str> = dumps.keys().map(String::as_str).collect();
    let cause = format!(
        "messages of {} are older than the retention, and would be deleted minutes after the restore",
        join_first(dumps.keys().cloned(), 10, ", ")
    );
    let entries = dumps.iter().map(|(name, dump)| {
        let partitions = dump.definition.partitions;
        format!("{name}: {{ partitions: {partitions}, config: {{ retention.ms: -1 }} }}")
    });
    let help = format!(
        "to keep them, write the lines above under `topics:` in the inventory, and restore again. To \
         let them expire, add `--accept-loss {}`",
        names.join(",")
    );
    Problem::new(ErrorCode::RestoredDataExpire, cause)
        .with_log(entries.collect())
        .with_help(help)
}

/// Names the topic in a problem of its load. The advice of a client does not work in a restore.
pub(crate) fn about_topic(name: &str, problem: Problem) -> Problem {
    Problem {
        cause: format!("the topic {name} can't be loaded: {}", problem.cause),
        help: Some(
            "`sdtd status` shows what is down or full; no other program may write to it".to_owned(),
        ),
        ..problem
    }
}

/// Describes the members of a group that reads one of the topics, or whose offsets are restored.
fn describe_members(group: &ConsumerGroup, dumps: &TopicDumps) -> Vec<String> {
    let assigned = group.members.iter().flat_map(|member| &member.partitions);
    let uses_topics = assigned
        .chain(group.committed.keys())
        .any(|id| dumps.contains_key(&id.topic));
    let is_restored = dumps
        .values()
        .any(|dump| dump.positions.contains_key(&group.name));
    if !uses_topics && !is_restored {
        return Vec::new();
    }

    // Clients choose these names, so they may have control characters.
    group
        .members
        .iter()
        .map(|member| {
            let line = format!(
                "group {}: {} at {}",
                group.name, member.client, member.address
            );
            line.escape_debug().to_string()
        })
        .collect()
}

/// Adapts a saved topic to the cluster. The inventory's values win, except that no partition is
/// dropped. An unlisted topic gets no more replicas than there are brokers, and up to three if it
/// was on all brokers of a smaller cluster.
fn fit_definition(
    saved: &DesiredTopic,
    was_on_all_brokers: bool,
    in_inventory: Option<&DesiredTopic>,
    broker_count: usize,
) -> DesiredTopic {
    let mut fitted = saved.clone();
    let max_replicas = i16::try_from(broker_count).unwrap_or(i16::MAX);
    fitted.replication = match in_inventory {
        Some(wanted) => wanted.replication,
        None if was_on_all_brokers => saved.replication.max(DEFAULT_REPLICAS).min(max_replicas),
        None => saved.replication.min(max_replicas),
    };
    // With another number of replicas, the saved minimum may never be reached.
    if fitted.replication != saved.replication {
        fitted.config.remove(MIN_ISR);
        if fitted.replication <= 2 {
            fitted.config.insert(MIN_ISR.to_owned(), "1".to_owned());
        }
    }
    if let Some(wanted) = in_inventory {
        fitted.partitions = saved.partitions.max(wanted.partitions);
        fitted.config.extend(wanted.config.clone());
    }
    fitted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_fits_the_inventory_and_the_brokers_and_keeps_its_partitions() {
        let topic = |partitions, replication, config: &[(&str, &str)]| DesiredTopic {
            partitions,
            replication,
            config: config
                .iter()
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
        };
        let saved = topic(6, 3, &[(MIN_ISR, "2"), ("retention.ms", "1")]);
        assert_eq!(fit_definition(&saved, false, None, 5), saved);
        assert_eq!(
            fit_definition(&saved, false, None, 1),
            topic(6, 1, &[(MIN_ISR, "1"), ("retention.ms", "1")])
        );
        let single = topic(6, 1, &[(MIN_ISR, "1")]);
        assert_eq!(fit_definition(&single, false, None, 5), single);
        assert_eq!(fit_definition(&single, true, None, 5), topic(6, 3, &[]));
        assert_eq!(fit_definition(&single, true, None, 1), single);
        let wanted = topic(3, 2, &[("retention.ms", "9")]);
        assert_eq!(
            fit_definition(&saved, false, Some(&wanted), 5),
            topic(6, 2, &[(MIN_ISR, "1"), ("retention.ms", "9")])
        );
    }
}
