//! Tells from the brokers' samples whether services and connectors get the messages of their topics.
//!
//! A consumer has stalled if a partition has a message that is older than a minute and not
//! committed, and its committed offset does not move. Neither sign is enough alone: a producer may
//! write old timestamps, and a consumer commits only every few seconds.

use std::time::Duration;

use sdtd_driver::messaging::{BrokerSample, TopicPartition};
use sdtd_plan::Subscription;

use crate::broker_sampler::FullSample;
use crate::sample_history::SampleWindow;

/// How long an offset must stand still; longer than the commit intervals that the catalog sets.
pub(crate) const MIN_STALL: Duration = Duration::from_secs(7);

/// How a consumer gets on in a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// The consumer has no old message to read, or advances.
    KeepsUp,
    /// Old messages wait, and the offset has not been watched for long enough.
    Undecided,
    /// The topic does not exist.
    TopicMissing,
    /// The consumer does not advance.
    Stalled {
        /// The number of messages that wait in its stalled partitions.
        waiting: i64,
    },
}

/// Returns a consumer's progress; `None` if brokers that do not respond would have to tell.
pub(crate) fn find_progress(
    windows: &[SampleWindow<FullSample>],
    do_all_respond: bool,
    subscription: &Subscription,
) -> Option<Progress> {
    let mut topics = windows.first()?.newest.topics.iter();
    if !topics.any(|topic| topic.name == subscription.topic) {
        return Some(Progress::TopicMissing);
    }

    let name = subscription.group.as_ref()?;
    let has_group = |sample: &BrokerSample| sample.groups.iter().any(|group| group.name == *name);
    let coordinator = windows.iter().find(|window| has_group(&window.newest));
    // A broker that has not responded may be the group's coordinator.
    if coordinator.is_none() && !do_all_respond {
        return None;
    }
    let committed_in = |sample: &BrokerSample, partition: &TopicPartition| {
        let group = sample.groups.iter().find(|group| group.name == *name)?;
        group.committed.get(partition).copied()
    };

    let (mut waiting, mut watched_s) = (0, f64::MAX);
    for leader in windows {
        let (sample, watcher) = (&leader.newest, coordinator.unwrap_or(leader));
        for (partition, first_recent) in &sample.first_recent {
            let stored = sample.offsets.get(partition);
            let Some(stored) = stored.filter(|_| partition.topic == subscription.topic) else {
                continue;
            };
            let end = *sample.message_ends.get(partition).unwrap_or(&stored.end);
            let committed = committed_in(&watcher.newest, partition);
            let position = committed.map_or(stored.start, |offset| stored.start.max(offset));
            if position < end.min(*first_recent)
                && committed == committed_in(&watcher.oldest, partition)
            {
                waiting += end - position;
                watched_s = watched_s.min(watcher.seconds);
            }
        }
    }
    Some(match waiting {
        0 => Progress::KeepsUp,
        _ if watched_s < MIN_STALL.as_secs_f64() => Progress::Undecided,
        _ => Progress::Stalled { waiting },
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Instant;

    use sdtd_driver::TopicInfo;
    use sdtd_driver::messaging::ConsumerGroup;
    use sdtd_plan::Consumer;

    use super::*;

    /// A partition of the topic `t` with ten messages and a transaction marker; six are old.
    fn sample(committed: Option<i64>) -> Arc<FullSample> {
        let partition = TopicPartition::new("t", 0);
        let group = committed.map(|offset| ConsumerGroup {
            name: "g".to_owned(),
            committed: [(partition.clone(), offset)].into(),
            ..ConsumerGroup::default()
        });
        let topic = TopicInfo {
            name: "t".to_owned(),
            internal: false,
            replication: 1,
            config: [].into(),
            min_in_sync: None,
            max_batch_bytes: None,
            partitions: Vec::new(),
        };
        Arc::new(FullSample {
            first_recent: [(partition.clone(), 6)].into(),
            sample: BrokerSample {
                topics: vec![topic],
                offsets: [(partition.clone(), 0..11)].into(),
                message_ends: [(partition, 10)].into(),
                topic_bytes: [].into(),
                groups: group.into_iter().collect(),
            },
        })
    }

    fn progress(
        topic: &str,
        offsets: [Option<i64>; 2],
        seconds: f64,
        do_all_respond: bool,
    ) -> Option<Progress> {
        let subscription = Subscription {
            consumer: Consumer::Connector("sink".parse().unwrap()),
            topic: topic.to_owned(),
            group: Some("g".to_owned()),
        };
        let [oldest, newest] = offsets.map(sample);
        let window = SampleWindow {
            oldest,
            newest,
            newest_at: Instant::now(),
            seconds,
        };
        find_progress(&[window], do_all_respond, &subscription)
    }

    #[test]
    fn only_an_old_message_behind_a_fixed_offset_is_a_stall() {
        let after = |seconds, offsets| progress("t", offsets, seconds, true).unwrap();
        assert_eq!(after(8.0, [Some(3); 2]), Progress::Stalled { waiting: 7 });
        assert_eq!(after(8.0, [None; 2]), Progress::Stalled { waiting: 10 });
        assert_eq!(after(5.0, [Some(3); 2]), Progress::Undecided);
        assert_eq!(after(8.0, [Some(3), Some(4)]), Progress::KeepsUp);
        assert_eq!(after(8.0, [Some(6); 2]), Progress::KeepsUp);
    }

    #[test]
    fn a_silent_broker_is_no_evidence() {
        assert_eq!(progress("t", [None; 2], 8.0, false), None);
        let missing = progress("numz", [None; 2], 0.0, false);
        assert_eq!(missing, Some(Progress::TopicMissing));
    }
}
