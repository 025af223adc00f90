//! Keeps track of the leaders of a topic's partitions in the background.

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tracing::debug;

use super::client::{MessagingClient, RETRY_PAUSE, retry_temporary_errors};
use crate::wire::{Result, check_error_code};

/// How often the leaders are fetched while nothing fails.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// The leaders of a topic's partitions, which a task refreshes until this value is dropped.
pub(super) struct PartitionLeaders {
    leaders: watch::Receiver<Vec<Option<i32>>>,
    refresh: Arc<Notify>,
    _task: JoinSet<()>,
}

impl PartitionLeaders {
    /// Fetches the leaders of a topic and starts the task that refreshes them; fails if access to
    /// the topic is denied or the topic stays unknown.
    pub async fn watch(client: &MessagingClient, topic: &str) -> Result<Self> {
        let first = retry_temporary_errors("fetch the leaders", REFRESH_INTERVAL, || {
            fetch_leaders(client, topic)
        })
        .await?;
        let (sender, leaders) = watch::channel(first);
        let refresh = Arc::new(Notify::new());

        let mut task = JoinSet::new();
        task.spawn(refresh_leaders(
            client.clone(),
            topic.to_owned(),
            Arc::clone(&refresh),
            sender,
        ));
        Ok(Self {
            leaders,
            refresh,
            _task: task,
        })
    }

    /// Returns the number of the topic's partitions, which is at least 1.
    pub fn partition_count(&self) -> i32 {
        self.leaders.borrow().len().try_into().unwrap_or(i32::MAX)
    }

    /// Returns the last known leader of a partition; `None` if it has none or does not exist.
    pub fn leader_of(&self, partition: i32) -> Option<i32> {
        *self
            .leaders
            .borrow()
            .get(usize::try_from(partition).ok()?)?
    }

    /// Triggers a refresh of the leaders, without waiting for it.
    pub fn request_refresh(&self) {
        self.refresh.notify_one();
    }
}

async fn refresh_leaders(
    client: MessagingClient,
    topic: String,
    requested: Arc<Notify>,
    sender: watch::Sender<Vec<Option<i32>>>,
) {
    loop {
        // Refresh on request, or else when the interval has elapsed.
        let _ = tokio::time::timeout(REFRESH_INTERVAL, requested.notified()).await;
        match fetch_leaders(&client, &topic).await {
            Ok(leaders) => _ = sender.send_replace(leaders),
            Err(error) => debug!(%topic, %error, "could not refresh the leaders"),
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}
/// Fetches each partition's leader (`None` if it has none) in index order; fails if the topic is
/// unknown or refused.
async fn fetch_leaders(client: &MessagingClient, topic: &str) -> Result<Vec<Option<i32>>> {
    let metadata = client.fetch_metadata(Some(&[topic])).await?;
    let leaders: Vec<_> = metadata
        .partitions()
        .map(|(_, partition)| partition.leader)
        .collect();
    if leaders.is_empty() {
        let code = match metadata.topic(topic) {
            Some(listed) if listed.error != 0 => listed.error,
            _ => ResponseError::UnknownTopicOrPartition.code(),
        };
        check_error_code(topic, code, None)?;
    }
    Ok(leaders)
}
