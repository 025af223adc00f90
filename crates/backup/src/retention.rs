//! Which old backups a new one may delete.
//!
//! 1. Only backups of the same cluster and selection count. One that the user has renamed, or a
//!    symlink, is never deleted.
//! 2. A backup stays until `keep` newer ones are at least as complete. So backups in which a store
//!    has failed never evict one that has it, and they don't pile up either.
//! 3. A backup also stays if it is the last with a table that was emptied or dropped since.
//!    Manifests have no rows, so that is judged by counts: the newer ones have less than half.

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ClusterName;

use crate::backup_folder::StoredBackup;
use crate::data_summary::{RecordCounts, describe_counts};
use crate::manifest::{DumpContent, Manifest, StoreDump};

/// What becomes of the backups beyond the number to keep.
#[derive(Default)]
pub(crate) struct Eviction<'a> {
    pub deleted: Vec<&'a StoredBackup>,
    /// A warning for each backup that stays by rule 3.
    pub kept: Vec<Problem>,
}

/// `time` is the backup's beginning, in seconds since 1970.
pub(crate) fn backup_folder_name(cluster: &ClusterName, time: u64) -> String {
    let timestamp = jiff::Timestamp::from_second(time.cast_signed()).unwrap_or_default();
    format!("{cluster}-{}", timestamp.strftime("%Y%m%dT%H%M%SZ"))
}

/// `earlier` has the oldest backup first, and `keep` includes the new one.
pub(crate) fn plan_eviction<'a>(
    earlier: &'a [StoredBackup],
    new: &Manifest,
    keep: u32,
) -> Eviction<'a> {
    let alike = earlier
        .iter()
        .filter(|old| old.name == backup_folder_name(&new.cluster, old.manifest.time))
        .filter(|old| old.manifest.cluster == new.cluster && old.manifest.only == new.only);

    let mut newer = vec![new];
    let mut eviction = Eviction::default();
    for old in alike.rev() {
        let as_complete = newer
            .iter()
            .filter(|other| other.is_as_complete_as(&old.manifest));
        if as_complete.count() >= keep as usize {
            let Some(lost) = describe_lost_data(&old.manifest, &newer) else {
                eviction.deleted.push(old);
                continue;
            };
            let cause = format!(
                "{} is kept too, since it is the last backup with {lost}",
                old.name
            );
            let problem = Problem::new(ErrorCode::BackupIncomplete, cause);
            eviction
                .kept
                .push(problem.with_help("delete its folder if you don't need these data"));
        }
        newer.push(&old.manifest);
    }
    eviction
}

/// Describes the tables of a backup whose records none of the newer ones has; `None` without any.
pub(crate) fn describe_lost_data(old: &Manifest, newer: &[&Manifest]) -> Option<String> {
    let mut lost = RecordCounts::new();
    for dump in &old.stores {
        let dumps = newer.iter().flat_map(|manifest| &manifest.stores);
        let successors = dumps
            .filter(|other| (&other.service, &other.instance) == (&dump.service, &dump.instance));
        for (table, count) in dump.summary.counts.iter().filter(|(_, count)| **count > 0) {
            if !successors
                .clone()
                .any(|new| has_records_of(new, dump, table))
            {
                lost.insert(format!("{table} of {}", dump.name()), *count);
            }
        }
    }
    (!lost.is_empty()).then(|| describe_counts(&lost))
}

fn has_records_of(new: &StoreDump, old: &StoreDump, table: &str) -> bool {
    let count_of = |dump: &StoreDump| dump.summary.counts.get(table).copied().unwrap_or(0);
    if let (DumpContent::Topics(now), DumpContent::Topics(before)) = (&new.content, &old.content)
        && let (Some(now), Some(before)) = (now.get(table), before.get(table))
        && now.keeps_offsets
    {
        // Nothing has expired from this topic. If it lacks a message, it was deleted and made anew.
        let is_younger = before.oldest_ms.is_some() && now.oldest_ms > before.oldest_ms;
        return count_of(new) >= count_of(old) && !is_younger;
    }
    count_of(new) >= count_of(old).div_ceil(2)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;
    use crate::manifest::{BACKUP_FORMAT_VERSION, BackupGap};

    fn backup(name: &str, time: u64, failed: &[&str]) -> StoredBackup {
        let gaps = failed.iter().map(|service| BackupGap {
            service: service.parse().unwrap(),
            cause: String::new(),
            is_failure: true,
        });
        StoredBackup {
            name: name.to_owned(),
            manifest: Manifest {
                format: BACKUP_FORMAT_VERSION,
                cluster: "c".parse().unwrap(),
                time,
                only: BTreeSet::new(),
                stores: Vec::new(),
                gaps: gaps.collect(),
                is_rehearsed: false,
                keys: Vec::new(),
            },
        }
    }

    fn list_surplus<'a>(earlier: &'a [StoredBackup], failed: &[&str], keep: u32) -> Vec<&'a str> {
        let surplus = plan_eviction(earlier, &backup("new", 9, failed).manifest, keep).deleted;
        surplus.iter().map(|old| old.name.as_str()).collect()
    }

    #[test]
    fn a_renamed_backup_and_a_link_are_not_deleted() {
        let earlier = [
            backup("before-upgrade", 0, &[]),
            backup("c-19700101T000001Z", 1, &[]),
            backup("c-19700101T000002Z", 2, &[]),
            backup("latest", 2, &[]),
        ];
        assert_eq!(list_surplus(&earlier, &[], 2), ["c-19700101T000001Z"]);
    }

    #[test]
    fn incomplete_backup_never_evicts_a_more_complete_one() {
        let earlier = [
            backup("c-19700101T000001Z", 1, &[]),
            backup("c-19700101T000002Z", 2, &["db"]),
        ];
        assert_eq!(list_surplus(&earlier, &["db"], 1), ["c-19700101T000002Z"]);
        assert_eq!(list_surplus(&earlier, &[], 1).len(), 2);
    }

    #[test]
    fn incomplete_backup_never_evicts_an_incomplete_one_with_other_tables() {
        let mut earlier = [backup("c-19700101T000001Z", 1, &["db"])];
        let dump = json!({
            "service": "db", "version": "1", "counts": { "orders": 1 },
            "content": { "shards": [] },
        });
        earlier[0].manifest.stores = vec![serde_json::from_value(dump).unwrap()];
        assert_eq!(list_surplus(&earlier, &["db"], 1), [""; 0]);
    }

    /// Makes a backup of each dump in turn, with `--keep 2`, and returns the numbers of those left.
    fn list_remaining(dumps: &[serde_json::Value]) -> Vec<u64> {
        let mut stored: Vec<StoredBackup> = Vec::new();
        for (time, dump) in (0..).zip(dumps) {
            let mut new = backup(&backup_folder_name(&"c".parse().unwrap(), time), time, &[]);
            new.manifest.stores = vec![serde_json::from_value(dump.clone()).unwrap()];
            let deleted = plan_eviction(&stored, &new.manifest, 2).deleted;
            let names: Vec<String> = deleted.iter().map(|old| old.name.clone()).collect();
            stored.retain(|old| !names.contains(&old.name));
            stored.push(new);
        }
        stored.iter().map(|kept| kept.manifest.time).collect()
    }

    fn table(rows: u64) -> serde_json::Value {
        json!({ "service": "db", "version": "1", "counts": { "t": rows }, "content": { "shards": [] } })
    }

    fn topic(messages: u64, oldest_ms: i64, keeps_offsets: bool) -> serde_json::Value {
        let dump = json!({
            "definition": { "partitions": 1, "replication": 1, "config": {} }, "positions": {},
            "file": { "name": "f", "size": 1, "sha256": "" },
            "oldest_ms": oldest_ms, "keeps_offsets": keeps_offsets,
        });
        json!({ "service": "log", "version": "1", "counts": { "t": messages }, "content": { "topics": { "t": dump } } })
    }

    #[test]
    fn only_the_last_backup_before_a_loss_outlives_the_number_to_keep() {
        assert_eq!(list_remaining(&[100, 100, 0, 0, 3].map(table)), [1, 3, 4]);
        assert_eq!(list_remaining(&[100, 90, 80, 70].map(table)), [2, 3]);
    }

    #[test]
    fn a_topic_that_was_made_anew_is_a_loss_and_expired_messages_are_not() {
        let made_anew = [
            topic(100, 1, true),
            topic(200, 5, true),
            topic(300, 5, true),
        ];
        assert_eq!(list_remaining(&made_anew), [0, 1, 2]);
        let expiring = [
            topic(100, 1, true),
            topic(90, 5, false),
            topic(95, 9, false),
        ];
        assert_eq!(list_remaining(&expiring), [1, 2]);
    }
}
