//! What all drills have in common: the cluster, its hosts, and where reports go.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use sdtd_catalog::descriptor::DriverAction;
use sdtd_driver::ServiceDriver;
use sdtd_host::{HostStatePaths, lock};
use sdtd_model::StopSignal;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Outcome, Problem};
use sdtd_model::event_sink::EventSink;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_model::{Deadline, WaitEnd};
use sdtd_run::verify::Prober;

use super::drill_host::DrillHost;
use super::drill_spec::DrillSpec;
use super::self_invocation::SelfInvocation;

/// How many messages each partition must have acknowledged before, during and after a fault.
pub(super) const MIN_ACKS: u64 = 20;

/// What all drills of a run share: the cluster, its hosts, the service under load, and where
/// reports go.
pub struct DrillContext {
    /// Probes the cluster's instances.
    pub prober: Prober,
    /// The service under load.
    pub service: ServiceName,
    /// The driver's action that the service's descriptor names for drills.
    pub action: DriverAction,
    /// The service's driver.
    pub driver: Arc<dyn ServiceDriver>,
    /// The paths of sdtd's state on each host.
    pub state_paths: BTreeMap<HostName, HostStatePaths>,
    /// The folder on each host that stores how to end a fault.
    pub fault_folders: BTreeMap<HostName, String>,
    /// The SSH ports of hosts, which a network fault must not block.
    pub ssh_ports: BTreeMap<HostName, u16>,
    /// How drills start sdtd again.
    pub self_invocation: SelfInvocation,
    /// The local folder for records of loads.
    pub folder: PathBuf,
    /// The ID of the run, by which the cluster's lock knows its owner.
    pub run_id: String,
    /// How long to wait for the cluster's lock.
    pub lock_wait: Duration,
    /// The factor by which a drill's limit on write pauses is multiplied.
    pub slack: u32,
    /// Set when the run must end.
    pub stop: StopSignal,
    /// The sink for progress reports.
    pub events: EventSink,
}

/// Returns the milliseconds that have passed since a moment.
pub(super) fn elapsed_ms(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}

impl DrillContext {
    /// Returns a connected host with what drills need to cause faults there; `None` if it is not
    /// connected.
    pub(super) fn drill_host(&self, host: &HostName) -> Option<DrillHost<'_>> {
        Some(DrillHost {
            name: host.to_string(),
            remote: self.prober.connected_hosts.get(host)?,
            dir: self.fault_folders.get(host)?.clone(),
            state_paths: self.state_paths.get(host)?.clone(),
        })
    }

    /// Like [`Self::drill_host`], but fails for a host that is not connected.
    pub(super) fn require_drill_host(&self, host: &HostName) -> Result<DrillHost<'_>, Problem> {
        self.drill_host(host).ok_or_else(|| {
            Problem::new(
                ErrorCode::HostUnreachable,
                format!("{host} is not connected"),
            )
        })
    }

    /// Fails if the user has interrupted the run, or if the cluster's lock was lost.
    pub(super) fn check_not_interrupted(&self) -> Result<(), Problem> {
        if self.stop.is_cancelled() {
            Err(interruption())
        } else {
            Ok(())
        }
    }

    /// Begins a wait that `--patience` lengthens.
    pub(super) fn deadline(&self, usual: Duration) -> Deadline {
        Deadline::after(usual * self.prober.patience).or_until(&self.stop)
    }

    /// Emits an event for the user that the part `what` of a drill has succeeded, with a detail.
    pub(super) fn report_progress(&self, drill: &DrillSpec, what: &str, detail: impl Into<String>) {
        let detail = Some(detail.into());
        self.report_outcome(drill, what, Outcome::Ok { detail });
    }

    /// Emits an event for the user that the part `what` of a drill has succeeded, failed or was
    /// skipped.
    pub(super) fn report_outcome(&self, drill: &DrillSpec, what: &str, outcome: Outcome) {
        self.events.emit(EventKind::Checked {
            who: drill.name.clone(),
            what: what.to_owned(),
            outcome,
        });
    }

    /// Runs `work` under the cluster's lock, so that no other run changes what a drill observes.
    pub(super) async fn with_lock<T>(
        &self,
        work: impl AsyncFnOnce() -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        let hosts = &self.prober.connected_hosts;
        let wait = lock::LockWait {
            timeout: self.lock_wait,
            stop: &self.stop,
        };
        let locked = lock::with_lock(hosts, &self.state_paths, &self.run_id, wait, async |_| {
            work().await
        });
        locked.await.map_err(|failure| {
            let first = failure.to_problems().into_iter().next();
            first.unwrap_or_else(|| {
                Problem::new(ErrorCode::LockHeld, "the cluster's lock can't be taken")
            })
        })?
    }

    /// Ends the faults that interrupted drills left on connected hosts, and returns the hosts that
    /// had one.
    ///
    /// # Errors
    /// `FaultFailed` if a host is unreachable; `DrillLeftover` if a fault can't be ended.
    pub async fn end_leftover_faults(&self) -> Result<Vec<HostName>, Problem> {
        let hosts = self
            .fault_folders
            .keys()
            .filter_map(|host| Some((host, self.drill_host(host)?)));
        let ended = hosts.map(|(host, drill_host)| async move {
            let lifted = drill_host.end_fault().await?;
            Ok::<_, Problem>(lifted.then(|| host.clone()))
        });

        let mut had_fault = Vec::new();
        for host in futures_util::future::join_all(ended).await {
            had_fault.extend(host?);
        }
        Ok(had_fault)
    }
}

/// Pauses, and returns whether there is time for another look. Fails if the run is interrupted.
pub(super) async fn has_time_after(deadline: &Deadline, pause: Duration) -> Result<bool, Problem> {
    match deadline.pause(pause).await {
        Err(WaitEnd::Stopped) => Err(interruption()),
        paused => Ok(paused.is_ok()),
    }
}

fn interruption() -> Problem {
    Problem::new(ErrorCode::Interrupted, "interrupted")
}
