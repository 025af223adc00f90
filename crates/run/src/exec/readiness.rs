//! Waits until probes hold: the gate before an instance is stopped, and its readiness afterwards.
//!
//! Both waits also watch the units, so that a service that has died fails the run with its log, and
//! not only when the time is up.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use tracing::debug;

use sdtd_catalog::Probe;
use sdtd_driver::ProbeAnswer;
use sdtd_facts::{FactsRequest, UnitFact, UnitState};
use sdtd_host::HostError;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Problem};
use sdtd_model::id::InstanceId;
use sdtd_plan_model::{InstanceView, Step, UnitChange, Wave};

use crate::exec::Executor;
use crate::verify::{data_repair_advice, package_repair_advice};

/// The first pause between two probes. It grows with the time that was waited, since services log
/// each probe.
pub(super) const MIN_PROBE_INTERVAL: Duration = Duration::from_millis(150);
/// The first pause between two attempts to connect to a port, which cost next to nothing.
const MIN_TCP_PROBE_INTERVAL: Duration = Duration::from_millis(50);
/// The longest pause between two probes, unless the probes themselves are slow.
const MAX_PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two probes is the time waited so far, divided by this.
const BACKOFF_DIVISOR: u32 = 20;
/// The pause between two reports of what is waited for.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// How long a unit must fail before it counts as dead.
///
/// A killed broker's old registration remains for one session timeout. The restarted broker exits
/// because of it, and the next restart succeeds.
const DEAD_AFTER: Duration = Duration::from_secs(25);
/// How long a host may be out of reach before the wait for its instance fails. A board reboots
/// within this time, while the wait itself may last half an hour.
const HOST_LOST_AFTER: Duration = Duration::from_secs(120);
/// The shortest pause between two polls of a unit's state. Each poll starts a shell on the host,
/// while a starting service needs the CPU.
const MIN_UNIT_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The longest pause between two polls of a unit's state, which delays the report of a crash.
const MAX_UNIT_POLL_INTERVAL: Duration = Duration::from_secs(45);
/// On a slow host, a pause may be this many times as long as the probe or poll before it. Otherwise
/// they would run back to back, and starve the service that they wait for.
const PAUSE_PER_REQUEST_TIME: u32 = 10;
/// How long a hook must keep reporting `Broken` before the wait fails. Right after a start, the
/// hook may still see stale state.
const BROKEN_AFTER: Duration = Duration::from_secs(20);
/// How many log lines are shown with a failure.
const LOG_LINES: usize = 15;
/// How far before the start of a wait the log is read, since the service was started earlier.
const LOG_LOOKBACK: Duration = Duration::from_secs(30);
const REPAIR_HELP: &str =
    "repair this first (`sdtd status` shows the cluster), then run the same command again";

impl Executor {
    /// Waits until these probes allow stopping an instance.
    ///
    /// # Errors
    /// `GateClosed`, with the last probe result: if a probe is broken, a member of the role is
    /// dead or unreachable, the time is up, or the run is interrupted.
    pub(super) async fn wait_for_gate(
        &self,
        wave: &Wave,
        probes: &[Probe],
        member: &InstanceView,
    ) -> Result<(), Problem> {
        let view = &self.prober.view;
        if let Some(away) = view
            .peers(member)
            .find(|peer| !view.is_host_reachable(peer))
        {
            let why = format!("{} is unreachable", away.id);
            return Err(self.closed_gate_problem(member, &why, None).await);
        }

        // The gate for restarting an unhealthy instance must not be closed by that instance's own
        // failure.
        let unhealthy_first = wave.unhealthy_first.as_ref();
        let is_unhealthy_restart = unhealthy_first.is_some_and(|spec| spec.before == probes);
        let excluded = is_unhealthy_restart.then_some(&member.id);

        let mut deadline = WaitDeadline::new(wave.within);
        let mut unit_watches = BTreeMap::new();
        let names: Vec<String> = probes.iter().map(Probe::to_string).collect();
        let mut log = AnswerLog::new(member, format!("gate: {}", names.join(", ")));
        loop {
            let answer = self.probe_all(probes, member).await;
            log.note(&answer);
            let why = match answer {
                ProbeAnswer::Yes(_) => return Ok(()),
                ProbeAnswer::Broken(why) => {
                    let cause = format!("{}: {why}", member.id);
                    return Err(Problem::new(ErrorCode::GateClosed, cause).with_help(REPAIR_HELP));
                }
                ProbeAnswer::NotYet(why) => why,
            };
            self.report_waiting(&mut deadline, wave, member, &why);

            let dead = self
                .find_failed_role_member(&mut unit_watches, member, excluded)
                .await;
            if dead.is_some() || deadline.is_expired() || self.is_stopped() {
                return Err(self.closed_gate_problem(member, &why, dead).await);
            }
            tokio::time::sleep(deadline.next_pause(MIN_PROBE_INTERVAL)).await;
        }
    }

    /// Returns the first probe result that is not `Yes`, or `Yes` if all probes pass.
    pub(super) async fn probe_all(&self, probes: &[Probe], member: &InstanceView) -> ProbeAnswer {
        for probe in probes {
            let answer = self.prober.probe_instance(probe, member).await;
            if !answer.is_yes() {
                return answer;
            }
        }
        ProbeAnswer::Yes(None)
    }

    async fn closed_gate_problem(
        &self,
        member: &InstanceView,
        why: &str,
        dead: Option<&InstanceView>,
    ) -> Problem {
        let cause = format!(
            "{} was not changed, since {} is not healthy: {why}",
            member.id, member.id.service
        );
        match dead {
            Some(dead) => {
                let cause = format!("{cause}; {} is not running", dead.id);
                self.problem_with_log(dead, ErrorCode::GateClosed, cause, None)
                    .await
            }
            None => Problem::new(ErrorCode::GateClosed, cause).with_help(REPAIR_HELP),
        }
    }

    /// Finds a dead member of the role. Some gates wait until all members are healthy, which will
    /// never be if one is dead.
    async fn find_failed_role_member<'a>(
        &'a self,
        unit_watches: &mut BTreeMap<&'a InstanceId, FailingUnitWatch>,
        member: &'a InstanceView,
        excluded: Option<&InstanceId>,
    ) -> Option<&'a InstanceView> {
        let peers = self.prober.view.peers(member);
        for peer in peers.filter(|peer| Some(&peer.id) != excluded) {
            let unit_watch = unit_watches.entry(&peer.id).or_default();
            if unit_watch.is_due() && self.check_unit_failure(unit_watch, peer).await {
                return Some(peer);
            }
        }
        None
    }

    /// Waits until an instance passes the wave's readiness probes, one after another.
    ///
    /// # Errors
    /// `InstanceDied` or `InstanceNotReady`, with lines of its log; `HostUnreachable` if its host
    /// is gone.
    pub(super) async fn wait_until_ready(
        &self,
        wave: &Wave,
        member: &InstanceView,
    ) -> Result<(), Problem> {
        let mut wait = ReadinessWait::of_wave(wave);
        for probe in &wave.ready {
            let is_port = matches!(probe, Probe::Tcp(_));
            let pause = if is_port {
                MIN_TCP_PROBE_INTERVAL
            } else {
                MIN_PROBE_INTERVAL
            };
            let run_probe = || async {
                match self.prober.probe_instance(probe, member).await {
                    // A quorum without a majority, for example, heals when the others start.
                    ProbeAnswer::Broken(why) if !matches!(probe, Probe::Exec { .. }) => {
                        ProbeAnswer::NotYet(why)
                    }
                    answer => answer,
                }
            };
            let log = AnswerLog::new(member, format!("ready: {probe}"));
            self.poll_until_yes(wave, member, &mut wait, pause, log, run_probe)
                .await?;
        }
        Ok(())
    }

    /// Waits until the unit of an instance without readiness probes has started.
    ///
    /// # Errors
    /// As [`Executor::wait_until_ready`].
    pub(super) async fn wait_until_running(
        &self,
        wave: &Wave,
        member: &InstanceView,
    ) -> Result<(), Problem> {
        let mut wait = ReadinessWait::of_wave(wave);
        let probe_unit = || async {
            match self.fetch_unit_state(member).await {
                Some(unit) if unit.active && unit.state != UnitState::Activating => {
                    ProbeAnswer::Yes(None)
                }
                Some(unit) => ProbeAnswer::NotYet(format!("its unit is {}", unit.state)),
                None => ProbeAnswer::NotYet("its host does not answer".to_owned()),
            }
        };
        let log = AnswerLog::new(member, "ready: its unit runs".to_owned());
        self.poll_until_yes(wave, member, &mut wait, MIN_PROBE_INTERVAL, log, probe_unit)
            .await
    }

    async fn poll_until_yes<F: Future<Output = ProbeAnswer>>(
        &self,
        wave: &Wave,
        member: &InstanceView,
        wait: &mut ReadinessWait,
        pause: Duration,
        mut log: AnswerLog<'_>,
        ask: impl Fn() -> F,
    ) -> Result<(), Problem> {
        let ReadinessWait {
            deadline,
            unit_watch,
        } = wait;

        // Each probe starts with short pauses: once a port is open, the rest usually follows soon.
        let began = Instant::now();
        let mut broken_since = None;
        loop {
            let asked = Instant::now();
            let answer = ask().await;
            let probe_time = asked.elapsed();
            log.note(&answer);
            broken_since = matches!(answer, ProbeAnswer::Broken(_))
                .then(|| broken_since.unwrap_or_else(Instant::now));
            let why = match answer {
                ProbeAnswer::Yes(_) => return Ok(()),
                ProbeAnswer::NotYet(why) | ProbeAnswer::Broken(why) => why,
            };
            if broken_since.is_some_and(|since| since.elapsed() > BROKEN_AFTER) {
                let cause = format!("{} can't become ready: {why}", member.id);
                let problem = Problem::new(ErrorCode::InstanceNotReady, cause);
                return Err(problem.with_help("correct that, and run the same command again"));
            }
            self.report_waiting(deadline, wave, member, &why);

            if unit_watch.is_due() && self.check_unit_failure(unit_watch, member).await {
                let cause = format!("{} crashes at start", member.id);
                let since = Some(deadline.elapsed() + LOG_LOOKBACK);
                return Err(self
                    .problem_with_log(member, ErrorCode::InstanceDied, cause, since)
                    .await);
            }

            let max_silence = HOST_LOST_AFTER * self.prober.patience;
            let silent_since = unit_watch.host_silent_since;
            if silent_since.is_some_and(|since| self.is_stopped() || since.elapsed() > max_silence)
            {
                return Err(lost_host_problem(member));
            }

            if wave.width.is_none() && self.is_stopped() {
                // The instance may be waiting for a peer that the interrupted run won't start.
                return Ok(());
            }

            if deadline.is_expired() {
                let cause = format!("{} is not ready after {} s: {why}", member.id, wave.within);
                let since = Some(deadline.elapsed() + LOG_LOOKBACK);
                let mut problem = self
                    .problem_with_log(member, ErrorCode::InstanceNotReady, cause, since)
                    .await;
                if let Some(help) = &mut problem.help {
                    help.push_str("; for a slow host, add `--patience 3`");
                }
                return Err(problem);
            }

            tokio::time::sleep(pause_between_probes(began.elapsed(), pause, probe_time)).await;
        }
    }

    /// Tells the user what is waited for, at most every [`REPORT_INTERVAL`].
    pub(super) fn report_waiting(
        &self,
        deadline: &mut WaitDeadline,
        wave: &Wave,
        member: &InstanceView,
        why: &str,
    ) {
        if deadline.should_report() {
            self.events.emit(EventKind::Waiting {
                wave: wave.title.clone(),
                who: member.id.to_string(),
                why: why.to_owned(),
            });
        }
    }

    /// Whether an instance's unit has been failing for [`DEAD_AFTER`].
    async fn check_unit_failure(
        &self,
        unit_watch: &mut FailingUnitWatch,
        member: &InstanceView,
    ) -> bool {
        let began = Instant::now();
        let unit = self.try_fetch_unit_state(member).await;
        unit_watch.schedule_next_poll(began.elapsed());
        unit_watch.host_silent_since = unit
            .as_ref()
            .is_err_and(HostError::is_out_of_reach)
            .then(|| unit_watch.host_silent_since.unwrap_or_else(Instant::now));
        let Ok(Some(unit)) = unit else {
            return false;
        };

        let since = *unit_watch.failing_since.get_or_insert_with(Instant::now);
        if !is_failing(&unit) {
            unit_watch.failing_since = None;
            return false;
        }
        debug!(instance = %member.id, state = %unit.state, "a unit is failing");
        if since.elapsed() > DEAD_AFTER {
            return true;
        }

        // Without systemd, nothing else would start a process again that has ended.
        let role = self.prober.view.role_view(&member.id);
        let starts_once = role.is_some_and(|role| role.starts_once);
        let state_paths = self.state_paths.get(&member.id.host);
        let lacks_systemd = state_paths.is_some_and(|paths| paths.pidfiles);
        if !unit.active && !starts_once && lacks_systemd {
            self.start_unit(member).await;
        }
        false
    }

    /// Returns `None` if the host does not respond.
    pub(super) async fn fetch_unit_state(&self, member: &InstanceView) -> Option<UnitFact> {
        self.try_fetch_unit_state(member).await.ok().flatten()
    }

    /// Returns `None` if the host is not connected.
    async fn try_fetch_unit_state(
        &self,
        member: &InstanceView,
    ) -> Result<Option<UnitFact>, HostError> {
        let (Some(state_paths), Some(remote)) = (
            self.state_paths.get(&member.id.host),
            self.prober.connected_hosts.get(&member.id.host),
        ) else {
            return Ok(None);
        };
        let request = FactsRequest {
            state: state_paths.state.clone(),
            // Polling one unit needs no list of the host's packages.
            store: "/nonexistent".to_owned(),
            units: [member.unit.clone()].into(),
            pidfiles: state_paths.pidfiles,
            ..FactsRequest::default()
        };

        let mut facts = remote
            .collect_facts(&request)
            .await
            .inspect_err(|error| debug!(instance = %member.id, %error, "could not read a unit"))?;
        Ok(Some(facts.units.remove(&member.unit).unwrap_or_default()))
    }

    /// A failure is only logged: the next poll finds the unit still inactive.
    async fn start_unit(&self, member: &InstanceView) {
        let (Some(state_paths), Some(remote)) = (
            self.state_paths.get(&member.id.host),
            self.prober.connected_hosts.get(&member.id.host),
        ) else {
            return;
        };

        let step = Step::Unit {
            unit: member.unit.clone(),
            to: UnitChange::Start,
            within: 30,
        };
        let started = remote
            .run_steps(state_paths, 1, &[step], &mut |_, result| {
                debug!(instance = %member.id, ?result, "started a unit again");
            })
            .await;
        if let Err(error) = started {
            debug!(instance = %member.id, %error, "could not start a unit again");
        }
    }

    /// Returns a problem with the lines of the instance's log that explain it best. Lines older
    /// than `since` are left out.
    async fn problem_with_log(
        &self,
        member: &InstanceView,
        code: ErrorCode,
        cause: String,
        since: Option<Duration>,
    ) -> Problem {
        let mut problem = Problem::new(code, cause);
        if let Some(state_paths) = self.state_paths.get(&member.id.host) {
            problem.log = self
                .prober
                .read_log_excerpt(state_paths, member, since, LOG_LINES)
                .await;
        }

        let mut help = format!(
            "see its log with `sdtd logs --only {}`, correct the cause, and run the same command \
             again",
            member.id.host
        );
        let advice = package_repair_advice(&problem.log)
            .or_else(|| data_repair_advice(&self.prober.view, member, &problem.log));
        if let Some(advice) = advice.filter(|_| code != ErrorCode::InstanceNotReady) {
            help = format!("{help}; {advice}");
        }
        problem.with_help(help)
    }
}

fn lost_host_problem(member: &InstanceView) -> Problem {
    let host = &member.id.host;
    let cause = format!("{host} stopped answering while {} started", member.id);
    let help = format!(
        "check {host}'s power and network, then run the same command again; for a slow host, add \
         `--patience 3`"
    );
    Problem::new(ErrorCode::HostUnreachable, cause).with_help(help)
}

/// A unit that is activating for the first time has not crashed: it runs its `before_start` command,
/// which may take minutes on a slow host.
fn is_failing(unit: &UnitFact) -> bool {
    let is_first_start = unit.state == UnitState::Activating && unit.restarts == 0;
    !unit.active || (unit.is_crash_looping() && !is_first_start)
}

fn pause_between_probes(waited: Duration, shortest: Duration, probe_time: Duration) -> Duration {
    let longest = MAX_PROBE_INTERVAL.max(probe_time * PAUSE_PER_REQUEST_TIME);
    (waited / BACKOFF_DIVISOR).clamp(shortest, longest)
}

/// Writes the result of a repeated probe to the debug log whenever it changes.
struct AnswerLog<'a> {
    instance: &'a InstanceId,
    probe: String,
    last: Option<ProbeAnswer>,
}

impl<'a> AnswerLog<'a> {
    fn new(member: &'a InstanceView, probe: String) -> Self {
        Self {
            instance: &member.id,
            probe,
            last: None,
        }
    }

    fn note(&mut self, answer: &ProbeAnswer) {
        if self.last.as_ref() != Some(answer) {
            debug!(instance = %self.instance, probe = self.probe, ?answer, "a probe answered");
            self.last = Some(answer.clone());
        }
    }
}

/// The beginning and the deadline of a wait, and the time of its last progress report.
pub(super) struct WaitDeadline {
    began: Instant,
    until: Instant,
    last_report: Instant,
}

impl WaitDeadline {
    pub(super) fn new(seconds: u64) -> Self {
        let now = Instant::now();
        Self {
            began: now,
            until: now + Duration::from_secs(seconds),
            last_report: now,
        }
    }

    fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    pub(super) fn next_pause(&self, shortest: Duration) -> Duration {
        pause_between_probes(self.elapsed(), shortest, Duration::ZERO)
    }

    pub(super) fn is_expired(&self) -> bool {
        Instant::now() >= self.until
    }

    /// Whether a report is due. If so, it counts as made.
    fn should_report(&mut self) -> bool {
        let due = self.last_report.elapsed() >= REPORT_INTERVAL;
        if due {
            self.last_report = Instant::now();
        }
        due
    }
}

/// The wait for one instance to become ready. All its probes share one deadline.
struct ReadinessWait {
    deadline: WaitDeadline,
    unit_watch: FailingUnitWatch,
}

impl ReadinessWait {
    fn of_wave(wave: &Wave) -> Self {
        Self {
            deadline: WaitDeadline::new(wave.within),
            unit_watch: FailingUnitWatch::default(),
        }
    }
}

/// Remembers since when an instance's unit has been failing, and when to poll it next.
#[derive(Default)]
struct FailingUnitWatch {
    next_poll: Option<Instant>,
    failing_since: Option<Instant>,
    /// Since when every poll has found the host out of reach.
    host_silent_since: Option<Instant>,
}

impl FailingUnitWatch {
    /// The first poll is delayed by one interval, so an instance that starts quickly needs no poll.
    fn is_due(&mut self) -> bool {
        let now = Instant::now();
        now >= *self.next_poll.get_or_insert(now + MIN_UNIT_POLL_INTERVAL)
    }

    fn schedule_next_poll(&mut self, poll_time: Duration) {
        let pause = poll_time * PAUSE_PER_REQUEST_TIME;
        let pause = pause.clamp(MIN_UNIT_POLL_INTERVAL, MAX_UNIT_POLL_INTERVAL);
        self.next_poll = Some(Instant::now() + pause);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_first_start_is_no_crash() {
        let activating = |restarts| UnitFact {
            active: true,
            state: UnitState::Activating,
            restarts,
            ..UnitFact::default()
        };
        assert!(!is_failing(&activating(0)));
        assert!(is_failing(&activating(1)));
        assert!(is_failing(&UnitFact::default()));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_unit_polls_are_spaced_out() {
        for (poll_ms, pause_seconds) in [(100, 5), (3000, 30), (60_000, 45)] {
            let mut watch = FailingUnitWatch::default();
            watch.schedule_next_poll(Duration::from_millis(poll_ms));
            tokio::time::advance(Duration::from_secs(pause_seconds - 1)).await;
            assert!(!watch.is_due(), "{poll_ms}");
            tokio::time::advance(Duration::from_secs(1)).await;
            assert!(watch.is_due(), "{poll_ms}");
        }
    }

    #[test]
    fn slow_probes_are_spaced_out_only_in_a_long_wait() {
        let seconds = Duration::from_secs;
        let pause = |waited, probe_time| {
            pause_between_probes(seconds(waited), MIN_PROBE_INTERVAL, seconds(probe_time))
        };
        assert_eq!(pause(200, 0), MAX_PROBE_INTERVAL);
        assert_eq!(pause(200, 3), seconds(10));
        assert_eq!(pause(3, 3), MIN_PROBE_INTERVAL);
    }
}
