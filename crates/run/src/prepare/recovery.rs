//! Waits for instances that are starting after a power cut, so that the interrupted command can be
//! run again as soon as the hosts are reachable.
//!
//! If a plan is refused just after a cut, [`prepare_plan`](super::prepare_plan) waits here and then
//! plans once more.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;
use tracing::debug;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;
use sdtd_plan_model::{ClusterView, InstanceView};

use crate::error::RunError;
use crate::fleet::host_state_paths;
use crate::observe::observe_majority;
use crate::observed::Observed;
use crate::session::Session;

/// For how long after a power cut an unhealthy instance counts as starting, before `--patience`.
const RECOVERY_TIME: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// A broker fails a few times until its old session has expired. More restarts are a crash loop.
const MAX_RESTARTS: u32 = 3;
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(10);

/// Prints each unit that `templates/_lib/track-boots.sh` has marked as hit by a power cut before
/// this boot, with the seconds since it restarted. Runs in the directory of the units' state.
const LIST_RECOVERED_UNITS: &str = r#"
read -r uptime _ </proc/uptime
for unit in *; do
  if { read -r boot <"$unit/boot" && read -r cut_boot _ back_at <"$unit/power-cut"; } 2>/dev/null &&
    [ "$boot" = "$cut_boot" ]; then
    echo "$unit $((${uptime%.*} - back_at))"
  fi
done"#;

/// Waits until the instances that have just come back from a power cut are healthy, or their
/// deadlines expire. Returns whether there were such instances.
///
/// # Errors
/// When no majority of the hosts is reachable, or the run is interrupted.
pub async fn wait_for_recovery(session: &Session) -> Result<bool, RunError> {
    let deadlines = find_deadlines(session).await;
    if deadlines.is_empty() {
        return Ok(false);
    }

    let quiet = session.without_events();
    let mut announced = BTreeSet::new();
    loop {
        let observed = observe_majority(&quiet).await?;
        let prober = session.create_prober(session.cluster_view(&observed));
        let mut awaited = None;
        for member in &prober.view.members {
            let deadline = deadlines.get(&(member.id.host.clone(), member.unit.clone()));
            if deadline.is_some_and(|deadline| Instant::now() < *deadline)
                && can_recover(&observed, &prober.view, member)
                && !prober.probe_status(member).await.is_serving
            {
                awaited = Some(member);
                break;
            }
        }
        let Some(member) = awaited else {
            return Ok(true);
        };

        if announced.insert(member.id.service.clone()) {
            let cause = format!(
                "{} is still starting after a power cut: waiting for up to {} seconds",
                member.id.service,
                recovery_time(session).as_secs()
            );
            session
                .events
                .emit_warning(Problem::new(ErrorCode::InstanceNotReady, cause));
        }
        let paused = session.deadline(RECOVERY_TIME).pause(POLL_INTERVAL).await;
        paused.map_err(|_| RunError::Interrupted(Vec::new()))?;
    }
}

/// Whether an instance and a majority of its role are running, so that waiting can help.
fn can_recover(observed: &Observed, view: &ClusterView, member: &InstanceView) -> bool {
    let is_running = |instance: &InstanceView| {
        let facts = observed.facts.get(&instance.id.host);
        let unit = facts.and_then(|facts| facts.units.get(&instance.unit));
        unit.is_some_and(|unit| unit.active && unit.restarts <= MAX_RESTARTS)
    };
    let peers = || view.peers(member);
    is_running(member) && peers().filter(|peer| is_running(peer)).count() * 2 > peers().count()
}

fn recovery_time(session: &Session) -> Duration {
    RECOVERY_TIME * session.config.patience
}

/// Returns the deadline of each recovering unit, by host and unit.
async fn find_deadlines(session: &Session) -> BTreeMap<(HostName, String), Instant> {
    let recovery_time = recovery_time(session);
    let state_paths = &host_state_paths(&session.inventory);
    let hosts = session.fleet.hosts();
    let lists = hosts.iter().map(|(host, remote)| async move {
        let mut deadlines = Vec::new();
        let Some(paths) = state_paths.get(host) else {
            return deadlines;
        };
        let script = format!(
            "cd {}/units || exit 0{LIST_RECOVERED_UNITS}",
            quote(&paths.state)
        );
        let mut add_line = |line: &str| {
            let Some((unit, Ok(seconds))) = line.split_once(' ').map(|(unit, s)| (unit, s.parse()))
            else {
                return;
            };
            if let Some(left) = recovery_time.checked_sub(Duration::from_secs(seconds)) {
                deadlines.push(((host.clone(), unit.to_owned()), Instant::now() + left));
            }
        };
        if let Err(error) = remote
            .run_script(&script, SCRIPT_TIMEOUT, &mut add_line)
            .await
        {
            debug!(%host, %error, "could not list the units that recover from a power cut");
        }
        deadlines
    });
    join_all(lists).await.into_iter().flatten().collect()
}
