//! A store of topics, which is read and written through its driver as any client would.
//!
//! `topic_dump.rs` reads it, and `topic_restore.rs` replaces its topics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use sdtd_catalog::descriptor::DriverAction;
use sdtd_driver::messaging::{
    BrokerSample, ConsumerGroup, ConsumerOptions, LogPosition, MessageClient, PartitionSelection,
};
use sdtd_driver::{DriverRequest, ServiceDriver, TopicInfo};
use sdtd_model::StopSignal;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{JobName, ServiceName};
use sdtd_model::retry::Retry;
use sdtd_plan_model::JobPositions;
use sdtd_run::Session;
use sdtd_run::verify::Prober;

use crate::data_summary::RecordCounts;
use crate::store_results::PresentData;

/// How long a partition may be unavailable, and a group may keep members that have stopped.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(60);
/// The name prefix of the temporary topics for a test restore.
pub(crate) const STAGED_PREFIX: &str = "sdtd-staged-";

/// How many topics are read or written at once. Each needs one of the eight channels to the host of
/// the backup's folder.
pub(crate) const CONCURRENT_TOPICS: usize = 6;

/// The topics and consumer groups of a running service.
pub(crate) struct TopicStore<'a> {
    pub session: &'a Session,
    pub driver: &'a Arc<dyn ServiceDriver>,
    pub request: DriverRequest<'a>,
    pub client: Arc<dyn MessageClient>,
    pub broker_count: usize,
    /// The groups with the committed offsets that a dump stores.
    pub groups: Vec<ConsumerGroup>,
    /// The positions of the inventory's jobs that a dump stores.
    pub jobs: BTreeMap<JobName, JobPositions>,
    /// The topics to which dumps and counts are limited; `None` for all non-internal topics.
    pub only: Option<BTreeSet<String>>,
}

impl<'a> TopicStore<'a> {
    /// Creates a client without contacting the service; fails if sdtd lacks its driver or
    /// credentials.
    pub fn new(
        session: &'a Session,
        prober: &'a Prober,
        service: &'a ServiceName,
        action: &'a DriverAction,
    ) -> Result<Self, Problem> {
        prober.credentials.identity()?;
        let driver = session.config.drivers.get(&action.driver).ok_or_else(|| {
            let cause = format!("sdtd has no driver for the topics of {service}");
            Problem::new(ErrorCode::ActionUnsupported, cause)
        })?;
        let request = prober.driver_request(&action.action, service, None);
        let messaging = driver.require_messaging()?;
        let brokers = messaging.list_brokers(request);
        Ok(Self {
            session,
            driver,
            request,
            client: messaging.create_client(Arc::clone(request.dialer), &brokers),
            broker_count: brokers.len(),
            groups: Vec::new(),
            jobs: BTreeMap::new(),
            only: None,
        })
    }

    /// Fetches the committed offsets of all consumer groups, and keeps them for a later dump.
    pub async fn fetch_committed_offsets(&mut self) -> Result<(), Problem> {
        let samples = self.sample_leaders().await?.into_iter();
        self.groups = samples.flat_map(|sample| sample.groups).collect();
        Ok(())
    }

    /// Whether a topic belongs into a dump.
    pub fn is_selected(&self, topic: &TopicInfo) -> bool {
        !topic.internal
            && !topic.name.starts_with(STAGED_PREFIX)
            && self
                .only
                .as_ref()
                .is_none_or(|only| only.contains(&topic.name))
    }

    /// Asks the brokers for the number of offsets in each selected topic. A topic with an
    /// unavailable partition is unreadable, since that partition would otherwise count as empty.
    pub async fn count_records(&self, name: String) -> Result<PresentData, Problem> {
        let (samples, topics) = self
            .retry_until_time_limit(async || {
                Ok((
                    self.sample_leaders().await?,
                    self.client.list_topics().await?,
                ))
            })
            .await?;

        let mut sizes_by_topic: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        for (id, range) in samples.iter().flat_map(|sample| &sample.offsets) {
            let sizes = sizes_by_topic.entry(&id.topic).or_default();
            sizes.push(range.end.abs_diff(range.start));
        }

        let mut counts = RecordCounts::new();
        let mut unreadable = Vec::new();
        for topic in topics.iter().filter(|topic| self.is_selected(topic)) {
            let sizes = sizes_by_topic.remove(&*topic.name).unwrap_or_default();
            if sizes.len() != topic.partitions.len() {
                unreadable.push(format!(
                    "partitions of the topic {} are unavailable",
                    topic.name
                ));
                continue;
            }
            counts.insert(
                topic.name.clone(),
                sizes.into_iter().fold(0, u64::saturating_add),
            );
        }
        Ok(PresentData {
            name,
            counts,
            unreadable,
        })
    }

    /// Returns the options with which a topic is read from its start to its present end.
    pub fn read_options(&self, topic: &str) -> ConsumerOptions {
        ConsumerOptions {
            topic: topic.to_owned(),
            partitions: PartitionSelection::All,
            from: LogPosition::Start,
            is_following: false,
            timeout: self.time_limit(),
            // A consumer that is stopped reports success, and what it has read would look complete.
            stop: StopSignal::default(),
        }
    }

    /// Asks each broker that leads a partition for its offsets and groups. Other brokers have none,
    /// and may be down.
    pub async fn sample_leaders(&self) -> Result<Vec<BrokerSample>, Problem> {
        let topics = self.client.list_topics().await?;
        let partitions = topics.iter().flat_map(|topic| &topic.partitions);
        let leaders: BTreeSet<i32> = partitions.filter_map(|p| p.leader).collect();

        let mut samples = Vec::new();
        for broker in leaders {
            let sample =
                self.retry_until_time_limit(async || self.client.sample_broker(broker).await);
            samples.push(sample.await?);
        }
        Ok(samples)
    }

    /// Retries a request every second until it succeeds. After the time limit, it returns the last
    /// error.
    pub async fn retry_until_time_limit<T>(
        &self,
        request: impl AsyncFn() -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        let mut retry =
            Retry::new("ask the brokers", Duration::from_secs(1)).within(self.time_limit());
        loop {
            match request().await {
                Err(problem) if retry.pause_after(&problem.cause).await => {}
                result => return result,
            }
        }
    }

    /// Returns the time limit for requests to the service, which `--patience` multiplies.
    pub fn time_limit(&self) -> Duration {
        SERVICE_TIMEOUT * self.session.config.patience
    }
}
