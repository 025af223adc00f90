//! Observes the target before, during and after a fault.

use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use sdtd_driver::PartitionInfo;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::unix_time_ms;
use sdtd_plan_model::InstanceView;
use sdtd_run::verify::Prober;

use super::drill_context::has_time_after;
use super::drill_context::{DrillContext, MIN_ACKS};
use super::drill_host::{DrillHost, HostFault};
use super::drill_spec::{DrillSpec, FaultSpec, InSyncExpectation, MemberSelector};
use super::history::{Milestone, Timeline};
use super::load_process::LoadProcess;
use super::proof::FaultObservations;
use super::target::{broker_id, find_by_probe, prober_without};
use super::topic_replicas::fetch_partitions;

/// The pause between two observations.
const POLL_INTERVAL: Duration = Duration::from_millis(700);
/// How long a port may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long a probe of the target may take, times `--patience`. The peers are not watched meanwhile.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for the expected effects of a fault that has no duration.
const EFFECT_TIMEOUT: Duration = Duration::from_secs(90);
/// How long the target may take to recover.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(180);
/// The default SSH port.
const DEFAULT_SSH_PORT: u16 = 22;

/// Describes the target's fault, without causing it.
///
/// # Errors
/// `FaultFailed` if the network is to be cut, but the host is local or the only one, or the cut
/// would block SSH.
pub fn host_fault(
    context: &DrillContext,
    drill: &DrillSpec,
    target: &InstanceView,
) -> Result<HostFault, Problem> {
    let view = &context.prober.view;
    let host = &target.id.host;

    let affects_whole_host = matches!(drill.fault, FaultSpec::CutNetwork | FaultSpec::PowerOff);
    let is_affected = |m: &&InstanceView| {
        if affects_whole_host {
            &m.id.host == host
        } else {
            m.id == target.id
        }
    };
    let units = view.members.iter().filter(is_affected);
    let units: Vec<String> = units.map(|m| m.unit.clone()).collect();

    let collect_ports = |here: bool| {
        let of = view.members.iter().filter(|m| (&m.id.host == host) == here);
        let mut ports: Vec<u16> = of.flat_map(|m| m.ports.values().copied()).collect();
        ports.sort_unstable();
        ports.dedup();
        ports
    };
    let own_ports = collect_ports(true);
    let other_ports = collect_ports(false);

    if drill.fault == FaultSpec::CutNetwork {
        let local = context
            .state_paths
            .get(host)
            .is_none_or(|state_paths| state_paths.pidfiles);
        let ssh = context
            .ssh_ports
            .get(host)
            .copied()
            .unwrap_or(DEFAULT_SSH_PORT);
        let is_cut_off = |port: u16| own_ports.contains(&port) || other_ports.contains(&port);
        if local {
            let cause = format!("{host} is a local host, so its network can't be cut");
            return Err(Problem::new(ErrorCode::FaultFailed, cause)
                .with_help("run this drill on hosts that are reached over SSH"));
        }
        if is_cut_off(ssh) || is_cut_off(DEFAULT_SSH_PORT) || other_ports.is_empty() {
            let cause = format!("{host}: its network can't be cut without SSH");
            return Err(Problem::new(ErrorCode::FaultFailed, cause)
                .with_help("a service uses the port of SSH, or the cluster has only one host"));
        }
    }

    let stop = view
        .role_view(&target.id)
        .map_or(0, |role| role.stop_within);
    let stops = drill.fault == FaultSpec::StopAndStart;
    Ok(HostFault {
        fault: drill.fault,
        target: target.id.to_string(),
        units,
        own_ports,
        other_ports,
        seconds: max_fault_duration(drill).as_secs(),
        patience: Duration::from_secs(if stops { stop } else { 0 }),
    })
}

fn max_fault_duration(drill: &DrillSpec) -> Duration {
    if drill.fault.has_duration() {
        Duration::from_secs(drill.seconds)
    } else {
        EFFECT_TIMEOUT
    }
}

/// Observes the target of a drill: its processes, its port, and what its peers report about it.
pub struct TargetObserver<'a> {
    context: &'a DrillContext,
    drill: &'a DrillSpec,
    target: &'a InstanceView,
    topic: &'a str,
    /// Probes the peers without asking the target.
    peer_prober: Prober,
    units: Vec<String>,
    /// Everything observed so far about the fault's effect on the target.
    pub observations: FaultObservations,
    /// When the other members reacted.
    pub timeline: Timeline,
}

impl<'a> TargetObserver<'a> {
    pub fn new(
        context: &'a DrillContext,
        drill: &'a DrillSpec,
        target: &'a InstanceView,
        topic: &'a str,
    ) -> Self {
        Self {
            context,
            drill,
            target,
            topic,
            peer_prober: prober_without(context, target),
            units: Vec::new(),
            observations: FaultObservations::default(),
            timeline: Timeline(vec![(Milestone::Fault, 0)]),
        }
    }

    /// Records the target's processes, whether its port answers, and how many partitions it leads.
    pub async fn observe_before(
        &mut self,
        drill_host: &DrillHost<'_>,
        units: &[String],
    ) -> Result<(), Problem> {
        self.units = units.to_vec();
        self.observations.before = drill_host.find_processes(units).await?;
        self.observations.was_open = self.is_target_port_open().await;

        let target_id = self.target_broker_id();
        let found = fetch_partitions(self.context, &self.peer_prober, self.topic).await;
        let is_led_by_target =
            |partition: &&PartitionInfo| target_id.is_some() && partition.leader == target_id;
        self.observations.led = found.iter().flatten().filter(is_led_by_target).count();
        Ok(())
    }

    /// Observes the target for the fault's duration. A fault without one is observed until the
    /// expected effects show, among them new acknowledgements, or for [`EFFECT_TIMEOUT`]. Missing
    /// effects are not an error here: the proof reports them.
    pub async fn observe_during_fault(
        &mut self,
        drill_host: &DrillHost<'_>,
        load: &mut LoadProcess,
        fault_start_ms: u64,
    ) -> Result<(), Problem> {
        let began = Instant::now();
        let lasts = Duration::from_secs(self.drill.seconds);
        loop {
            self.observe_once(drill_host, fault_start_ms).await?;
            let are_writes_ok =
                load.acknowledged_since(fault_start_ms)? >= MIN_ACKS || self.drill.stalls;
            let over = began.elapsed() >= lasts;
            if over
                && (are_writes_ok && self.has_seen_expected_effects()
                    || began.elapsed() >= max_fault_duration(self.drill))
            {
                return Ok(());
            }

            self.context.check_not_interrupted()?;
            let left = lasts.saturating_sub(began.elapsed());
            sleep(if over {
                POLL_INTERVAL
            } else {
                POLL_INTERVAL.min(left)
            })
            .await;
        }
    }

    /// Observes the target until it is ready. Gives up silently after [`RECOVERY_TIMEOUT`].
    ///
    /// The target counts as back when its port opens for the last time. A member may open its port
    /// and exit again for as long as its peers still hold its old session.
    pub async fn observe_recovery(
        &mut self,
        drill_host: &DrillHost<'_>,
        fault_start_ms: u64,
    ) -> Result<(), Problem> {
        let deadline = self.context.deadline(RECOVERY_TIMEOUT);
        let mut back_after_ms = None;
        loop {
            self.observations
                .note_processes(drill_host.find_processes(&self.units).await?);
            // A killed broker may run again before its session has ended and the others react.
            if let Some(partitions) = self.poll_partitions().await {
                self.note_milestones(&partitions, unix_time_ms().saturating_sub(fault_start_ms));
            }

            let open = self.is_target_port_open().await || !self.observations.was_open;
            let back = self.observations.is_recovered(self.drill.fault) && open;
            let now_ms = unix_time_ms().saturating_sub(fault_start_ms);
            back_after_ms = back.then(|| back_after_ms.unwrap_or(now_ms));
            if let Some(after_ms) = back_after_ms
                && self.is_target_ready().await
            {
                self.timeline.note(Milestone::Back, after_ms);
                return Ok(());
            }

            if !has_time_after(&deadline, POLL_INTERVAL).await? {
                return Ok(());
            }
        }
    }

    /// Whether replicas fell out of sync and another member took over, as far as the drill expects
    /// it.
    fn has_seen_expected_effects(&self) -> bool {
        let shrinks = self.drill.expect.in_sync == Some(InSyncExpectation::Shrinks);
        let copies = !shrinks || self.observations.behind > 0;
        copies && (!self.drill.expect.moves || self.observations.moved_to.is_some())
    }

    async fn observe_once(
        &mut self,
        drill_host: &DrillHost<'_>,
        fault_start_ms: u64,
    ) -> Result<(), Problem> {
        let moved = async {
            if !self.drill.expect.moves || self.observations.moved_to.is_some() {
                return None;
            }
            self.find_successor().await
        };
        let (now, open, partitions, moved) = tokio::join!(
            drill_host.find_processes(&self.units),
            self.is_target_port_open(),
            self.poll_partitions(),
            moved
        );

        self.observations.note_processes(now?);
        self.observations.closed |= !open;
        if self.drill.fault == FaultSpec::DiskFull {
            let room = drill_host.free_kib_on_filled_disk().await?;
            self.observations.room = [self.observations.room, room].into_iter().flatten().min();
        }

        let after_ms = unix_time_ms().saturating_sub(fault_start_ms);
        if let Some(partitions) = partitions {
            let behind = self.note_milestones(&partitions, after_ms);
            if self.drill.expect.in_sync.is_some() {
                self.observations.looks += 1;
                self.observations.behind = self.observations.behind.max(behind);
            }
        }
        if moved.is_some() {
            self.timeline.note(Milestone::Noticed, after_ms);
            self.timeline.note(Milestone::NewLeader, after_ms);
            self.observations.moved_to = moved;
        }
        Ok(())
    }

    async fn is_target_ready(&self) -> bool {
        let prober = &self.context.prober;
        let role = prober.view.role_view(&self.target.id);
        for probe in role.iter().flat_map(|role| &role.ready) {
            let answer = timeout(
                PROBE_TIMEOUT * prober.patience,
                prober.probe_instance(probe, self.target),
            )
            .await;
            if !answer.is_ok_and(|answer| answer.is_yes()) {
                return false;
            }
        }
        true
    }

    /// Whether the target accepts a connection from this machine at its client port.
    async fn is_target_port_open(&self) -> bool {
        let Some(port) = self.target.client_port() else {
            return false;
        };
        let address = (self.target.address.as_str(), port);
        let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
        matches!(connected, Ok(Ok(_)))
    }

    /// Returns `None` for a member of another service, whose number may be that of a broker too.
    fn target_broker_id(&self) -> Option<i32> {
        broker_id(self.target).filter(|_| self.target.id.service == self.context.service)
    }

    /// Asks the peers for the partitions of the load's topic; `None` if the target has none, or
    /// no peer responds.
    async fn poll_partitions(&self) -> Option<Vec<PartitionInfo>> {
        self.target_broker_id()?;
        let partitions = fetch_partitions(self.context, &self.peer_prober, self.topic);
        match self.drill.expect.in_sync {
            Some(_) => partitions.await,
            // Only the timeline needs them, so the other observations must not wait.
            None => timeout(CONNECT_TIMEOUT, partitions).await.ok()?,
        }
    }

    /// Notes the milestones that these partitions show, and returns how many of the target's
    /// replicas are out of sync.
    fn note_milestones(&mut self, partitions: &[PartitionInfo], after_ms: u64) -> usize {
        let target_id = broker_id(self.target).unwrap_or(-1);
        let behind = partitions
            .iter()
            .filter(|partition| partition.replicas.contains(&target_id))
            .filter(|partition| !partition.in_sync.contains(&target_id))
            .count();
        if behind > 0 {
            self.timeline.note(Milestone::Noticed, after_ms);
        }

        let mut leaders = partitions.iter().map(|partition| partition.leader);
        if self.observations.led > 0
            && leaders.all(|leader| leader.is_some_and(|id| id != target_id))
        {
            self.timeline.note(Milestone::NewLeader, after_ms);
        }
        behind
    }

    /// Returns the ID of the peer that has taken over the target's role, such as quorum leader.
    async fn find_successor(&self) -> Option<String> {
        let which = &self.drill.target.which;
        let MemberSelector::Is(_) = which else {
            return None;
        };
        let peers = self.peer_prober.view.peers(self.target);
        let peers: Vec<&InstanceView> = peers.collect();
        let found = find_by_probe(&self.peer_prober, &peers, which).await?;
        Some(found.id.to_string())
    }
}
