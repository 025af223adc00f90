//! Helpers for the commands that use a running cluster. They work while hosts are down, and none
//! of them takes the cluster lock.

use std::sync::Arc;

use crate::failure::CommandFailure;
use sdtd_driver::TopicInfo;
use sdtd_driver::messaging::{BrokerAddress, MessageClient};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::LoginName;
use sdtd_monitor::{Collector, create_deployed_prober};
use sdtd_plan_model::ClusterView;
use sdtd_run::Observed;
use sdtd_run::admission::admit_operator;
use sdtd_run::observe::observe_reachable;
use sdtd_run::verify::Prober;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::error::{CommandError, CommandResult};

use super::inventory::{OpenedInventory, open_inventory_to_look};
use super::run::{CommandRun, RootNeed, begin_run_with};
use super::service_handle::ServiceHandle;
use super::topic_lookup::take_topic;
use super::unreachable::{UnreachablePolicy, fail_if_unreachable};

/// Connects to the reachable hosts, calls `work` with their facts, and disconnects. Fails if none
/// is reachable, or if a host belongs to another cluster.
pub(crate) async fn with_reachable_hosts(
    global: &GlobalArgs,
    inventory: &InventoryArg,
    command: &str,
    work: impl AsyncFnOnce(&CommandRun, &Observed) -> CommandResult,
) -> CommandResult {
    with_hosts(global, inventory, command, RootNeed::Always, work).await
}

/// Like [`with_reachable_hosts`], for a command that only talks to services, and so needs no
/// password for sudo.
pub(crate) async fn with_services(
    global: &GlobalArgs,
    inventory: &InventoryArg,
    command: &str,
    work: impl AsyncFnOnce(&CommandRun, &Observed) -> CommandResult,
) -> CommandResult {
    with_hosts(global, inventory, command, RootNeed::IfFree, work).await
}

async fn with_hosts(
    global: &GlobalArgs,
    inventory: &InventoryArg,
    command: &str,
    root_need: RootNeed,
    work: impl AsyncFnOnce(&CommandRun, &Observed) -> CommandResult,
) -> CommandResult {
    let opened = open_inventory_to_look(global, inventory)?;
    with_opened_inventory(global, opened, command, root_need, work).await
}

/// Like [`with_reachable_hosts`], for a command that checks its arguments against the inventory
/// before it connects.
pub(crate) async fn with_opened_inventory(
    global: &GlobalArgs,
    opened: OpenedInventory,
    command: &str,
    root_need: RootNeed,
    work: impl AsyncFnOnce(&CommandRun, &Observed) -> CommandResult,
) -> CommandResult {
    let global = &global.without_stragglers();
    let run = begin_silent_run_with(global, opened, command, root_need).await?;
    let observed = observe_reachable(&run.session).await;
    let result = if observed.facts.is_empty() {
        fail_if_unreachable(&global.without_screen(), &observed.missing)
    } else if let Err(error) = observed.refuse_taken_hosts() {
        Err(CommandFailure::from(error).into())
    } else {
        // These commands go through SSH, so they need no warning where this fails.
        admit_operator(&run.session, &observed).await;
        work(&run, &observed).await
    };
    run.close().await;
    result
}

/// Connects to the reachable hosts, for a run without events, warnings or a log.
pub(crate) async fn begin_silent_run(
    global: &GlobalArgs,
    opened: OpenedInventory,
    command: &str,
) -> Result<CommandRun, CommandError> {
    begin_silent_run_with(global, opened, command, RootNeed::Always).await
}

async fn begin_silent_run_with(
    global: &GlobalArgs,
    mut opened: OpenedInventory,
    command: &str,
    root_need: RootNeed,
) -> Result<CommandRun, CommandError> {
    // Standard output is for messages and documents alone; `plan` shows these warnings.
    opened.loaded.warnings.findings.clear();
    let policy = UnreachablePolicy::Ignore;
    begin_run_with(&global.without_screen(), opened, command, policy, root_need).await
}

/// Creates a prober for the instances that the hosts' records name, including leaving ones. A
/// service that is only in the inventory has none.
pub fn create_recorded_prober(run: &CommandRun, observed: &Observed) -> Prober {
    let mut view = ClusterView::clone(&create_deployed_prober(&run.session, observed).view);
    view.members.append(&mut view.leaving);
    let record = &observed.state.shared;
    view.members.retain(|member| {
        let mut recorded = record.iter().flat_map(|record| record.placement.keys());
        recorded.any(|id| id.service == member.id.service && id.role == member.id.role)
    });
    run.session.create_prober(view)
}

/// The service with topics, its brokers, and a client that reaches them through the hosts.
pub struct MessageService {
    pub handle: ServiceHandle,
    pub brokers: Vec<BrokerAddress>,
    pub client: Arc<dyn MessageClient>,
}

impl MessageService {
    /// Finds the service with topics and creates its client, without contacting a broker.
    pub fn find(run: &CommandRun, observed: &Observed) -> Result<Self, CommandFailure> {
        let handle = ServiceHandle::find(
            run,
            observed,
            |descriptor| descriptor.topics.as_ref(),
            "has topics",
        )?;
        let messaging = handle.driver.require_messaging()?;
        let request = handle.driver_request();
        let brokers = messaging.list_brokers(request);
        let client = messaging.create_client(Arc::clone(request.dialer), &brokers);
        Ok(Self {
            handle,
            brokers,
            client,
        })
    }

    /// Authenticates the client as `login`. Fails if the login may neither read nor write `topic`.
    pub(crate) async fn use_login(
        &mut self,
        login: &LoginName,
        topic: &str,
    ) -> Result<(), CommandFailure> {
        let users = self.handle.require_users()?;
        self.client = users.log_in(self.handle.driver_request(), login).await?;

        let visible = self.client.list_topics().await?;
        if visible.iter().any(|visible| visible.name == topic) {
            return Ok(());
        }
        let cause = format!("`{login}` may neither read nor write the topic `{topic}`");
        let help = "add the topic to its `read` or `write` under `users:`, and run `sdtd deploy`";
        Err(Problem::new(ErrorCode::ClientRefused, cause)
            .with_help(help)
            .into())
    }

    /// Starts to sample the brokers in the background.
    pub fn start_collector(&self) -> Collector {
        let mut collector = Collector::default();
        collector.watch_brokers(&self.client, &self.brokers);
        collector
    }

    /// Fetches a topic; fails if it does not exist or lacks one of these partitions.
    pub(crate) async fn find_topic(
        &self,
        name: &str,
        partitions: &[i32],
    ) -> Result<TopicInfo, CommandFailure> {
        let topics = self
            .client
            .list_topics()
            .await
            .map_err(|problem| problem.with_help("`sdtd status` shows which brokers run"))?;
        let topic = take_topic(topics, name)?;

        if let Some(unknown) = partitions.iter().find(|index| {
            topic
                .partitions
                .iter()
                .all(|partition| partition.index != **index)
        }) {
            let help = format!(
                "its partitions are 0 to {}",
                topic.partitions.len().saturating_sub(1)
            );
            return Err(Problem::new(
                ErrorCode::UnknownTopic,
                format!("topic `{name}` has no partition {unknown}"),
            )
            .with_help(help)
            .into());
        }
        Ok(topic)
    }
}
