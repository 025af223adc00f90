//! Runs a wave's batches in turns: chooses the next instance, and waits for its gate before and its readiness after.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use sdtd_catalog::Probe;
use sdtd_catalog::descriptor::UnhealthyRestartSpec;
use sdtd_plan_model::{Batch, InstanceView, Plan, Wave};

use crate::exec::{BatchFailure, Executor};

use super::completion::CompletionTracker;
use super::readiness::{PAUSE, WaitDeadline};

/// How long an instance must serve no clients before it counts as unhealthy.
const SILENT: Duration = Duration::from_secs(20);

/// The batches of instances that serve no clients and so are changed first, with the gate probes for them.
struct UnhealthyInstances<'a> {
    batches: Vec<&'a Batch>,
    /// The gate probes that must hold before each of them is changed.
    before: &'a [Probe],
}

/// A wave whose instances are changed in turns, with its index in the plan and the tracker of what has ended.
#[derive(Clone, Copy)]
struct RollingWave<'a> {
    wave: &'a Wave,
    index: usize,
    completion: &'a CompletionTracker,
}

impl Executor {
    /// Changes a wave's instances in turns (unhealthy first), each gated and awaited, until a failure; counts failures.
    ///
    /// Each must pass the gate first. Unhealthy instances come first and together: they may need each other to become
    /// ready. The first failure ends the wave.
    pub(super) async fn run_rolling_wave(
        &self,
        plan: &Plan,
        index: usize,
        completion: &CompletionTracker,
    ) -> usize {
        let wave = &plan.waves[index];
        // These waves may need the lock themselves. A batch notices their failure when its turn comes.
        for batch in &wave.batches {
            completion
                .wait_for_waves_on_host(&wave.after_on_host, &batch.host)
                .await;
        }
        let _only_roll = self.rolls.lock().await;
        let rolling = RollingWave {
            wave,
            index,
            completion,
        };
        let mut left: Vec<&Batch> = wave.batches.iter().collect();
        while !left.is_empty() && !self.is_stopped() {
            let (taken, failed) = match self.wait_until_all_serve_clients(wave, &left).await {
                Some(down) => (
                    down.batches.clone(),
                    self.change_unhealthy_instances(rolling, &down).await,
                ),
                None if self.is_stopped() => return 1,
                None => self.run_next_turn(rolling, &left).await,
            };
            if failed > 0 {
                return failed;
            }
            left.retain(|batch| !taken.iter().any(|taken| std::ptr::eq(*taken, *batch)));
        }
        usize::from(!left.is_empty())
    }

    /// Changes unhealthy instances one by one until one fails, then waits until all are ready; returns how many failed.
    async fn change_unhealthy_instances(
        &self,
        rolling: RollingWave<'_>,
        down: &UnhealthyInstances<'_>,
    ) -> usize {
        let mut begun = Vec::new();
        let mut failed = 0;
        for batch in &down.batches {
            match self.run_behind_gate(rolling, batch, down.before).await {
                true => begun.push(*batch),
                false => {
                    failed += 1;
                    break;
                }
            }
        }
        failed + self.wait_until_batches_ready(rolling, &begun).await
    }

    /// Waits for the gate, changes the next instances, and awaits readiness; returns their batches and how many failed.
    ///
    /// It waits for the gate before, and until they are ready after. One that needs no change any more is skipped.
    async fn run_next_turn<'a>(
        &self,
        rolling: RollingWave<'_>,
        left: &[&'a Batch],
    ) -> (Vec<&'a Batch>, usize) {
        let wave = rolling.wave;
        let next = self.find_next_batch(wave, left).await;
        let Some(first) = left.get(next).copied() else {
            return (Vec::new(), 1);
        };
        if let Some(member) = self.instance_of_batch(first) {
            if !self.is_still_needed(wave, member).await {
                let done = self.record_batch_result(first, Ok(0), rolling.completion);
                rolling.completion.finish_batch(rolling.index, first, done);
                return (vec![first], 0);
            }
            if let Err(problem) = self.wait_for_gate(wave, &wave.before, member).await {
                self.record_batch_result(first, Err(problem.into()), rolling.completion);
                rolling.completion.fail_batch(rolling.index, first);
                return (vec![first], 1);
            }
        }
        let turn = self.find_batches_for_turn(wave, first, left).await;
        let all = turn
            .iter()
            .map(|batch| self.run_behind_gate(rolling, batch, &[]));
        let done = join_all(all).await;
        let begun = turn.iter().zip(&done).filter(|(_, done)| **done);
        let begun: Vec<&Batch> = begun.map(|(batch, _)| *batch).collect();
        let failed = turn.len() - begun.len();
        let failed = failed + self.wait_until_batches_ready(rolling, &begun).await;
        (turn, failed)
    }

    /// Returns `first` and the batches of `left` that probes allow to be down with it, up to the wave's width.
    ///
    /// These are as many as the wave's width allows, none that must go last, and only if enough members remain. The
    /// gate of the first one is open already.
    async fn find_batches_for_turn<'a>(
        &self,
        wave: &Wave,
        first: &'a Batch,
        left: &[&'a Batch],
    ) -> Vec<&'a Batch> {
        let mut turn = vec![first];
        let width = usize::from(wave.width.unwrap_or(1));
        let mut members: Vec<&InstanceView> = self.instance_of_batch(first).into_iter().collect();
        if width < 2 || self.must_go_last(wave, first).await {
            return turn;
        }
        for batch in left.iter().filter(|batch| !std::ptr::eq(**batch, first)) {
            let Some(member) = self.instance_of_batch(batch) else {
                continue;
            };
            if turn.len() >= width {
                break;
            }
            // Instances on the same host share files, so they are not changed together.
            if turn.iter().any(|other| other.host == batch.host) {
                continue;
            }
            if self.must_go_last(wave, batch).await
                || !self.probe_all(&wave.before, member).await.is_yes()
            {
                continue;
            }
            let joint_probe = match &wave.before_next {
                Some(probe) => self
                    .prober
                    .probe_with_companions(probe, member, &members)
                    .await
                    .is_yes(),
                None => true,
            };
            if joint_probe {
                turn.push(batch);
                members.push(member);
            }
        }
        turn
    }

    /// Waits until the probes `before` hold, runs the batch, and records the result; returns whether it succeeded.
    async fn run_behind_gate(
        &self,
        rolling: RollingWave<'_>,
        batch: &Batch,
        before: &[Probe],
    ) -> bool {
        let gate = match self.instance_of_batch(batch) {
            Some(member) if !before.is_empty() => {
                self.wait_for_gate(rolling.wave, before, member).await
            }
            _ => Ok(()),
        };
        let done = match gate {
            Ok(()) => {
                self.run_batch_in_turn(rolling.wave, rolling.index, batch, rolling.completion)
                    .await
            }
            Err(problem) => {
                self.record_batch_result(batch, Err(problem.into()), rolling.completion)
            }
        };
        if !done {
            rolling.completion.fail_batch(rolling.index, batch);
        }
        done
    }

    /// Waits until the changed instances are ready, records the results, and returns how many are not ready.
    async fn wait_until_batches_ready(&self, rolling: RollingWave<'_>, begun: &[&Batch]) -> usize {
        let ready = begun
            .iter()
            .map(|batch| self.wait_for_batch_ready(rolling.wave, batch));
        let mut failed = 0;
        for (batch, ready) in begun.iter().zip(join_all(ready).await) {
            let ready = ready.map(|()| 0).map_err(BatchFailure::from);
            let done = self.record_batch_result(batch, ready, rolling.completion);
            rolling.completion.finish_batch(rolling.index, batch, done);
            failed += usize::from(!done);
        }
        failed
    }

    /// Probes whether an instance still needs the wave's change; true if the wave has no probe for that.
    async fn is_still_needed(&self, wave: &Wave, member: &InstanceView) -> bool {
        match &wave.provided {
            Some(probe) => self.prober.probe_instance(probe, member).await.is_yes(),
            None => true,
        }
    }

    /// Probes for the first batch whose instance need not go last (as a leader must), and returns its index; 0 if none.
    async fn find_next_batch(&self, wave: &Wave, left: &[&Batch]) -> usize {
        if left.len() == 1 {
            return 0;
        }
        for (n, batch) in left.iter().enumerate() {
            if !self.must_go_last(wave, batch).await {
                return n;
            }
        }
        0
    }

    /// Probes whether a batch's instance must be changed after the others, such as a leader; false without a probe.
    async fn must_go_last(&self, wave: &Wave, batch: &Batch) -> bool {
        match (&wave.restarted_last, self.instance_of_batch(batch)) {
            (Some(last), Some(member)) => self.prober.probe_instance(last, member).await.is_yes(),
            _ => false,
        }
    }

    /// Waits for the instances of `left` to serve clients; returns those that don't after 20 s, or `None` if all do.
    ///
    /// Also `None` if the wave has no `unhealthy_first`, or the wait ends early. Instances that are still
    /// starting get more time, up to the wave's deadline. If no member of the role serves clients, no gate is needed:
    /// there is nothing to protect.
    async fn wait_until_all_serve_clients<'a>(
        &self,
        wave: &'a Wave,
        left: &[&'a Batch],
    ) -> Option<UnhealthyInstances<'a>> {
        let restart_spec = wave.unhealthy_first.as_ref()?;
        let mut deadline = WaitDeadline::new(wave.within);
        let (since, mut all) = (Instant::now(), true);
        loop {
            let (silent, is_role_silent) = self.find_unhealthy_batches(restart_spec, left).await;
            all &= is_role_silent;
            let (_, member, why) = silent.first()?;
            if since.elapsed() >= SILENT {
                let mut batches = Vec::new();
                for (batch, member, _) in &silent {
                    batches.extend(self.had_time_to_start(member).await.then_some(*batch));
                }
                if !batches.is_empty() {
                    let before = if all { &[][..] } else { &restart_spec.before };
                    return Some(UnhealthyInstances { batches, before });
                }
            }
            if deadline.is_expired() || self.is_stopped() {
                return None;
            }
            self.report_waiting(&mut deadline, wave, member, why);
            tokio::time::sleep(deadline.next_pause(PAUSE)).await;
        }
    }

    /// Probes a role; returns the batches of `left` with unhealthy instances and why, and whether all members are.
    async fn find_unhealthy_batches<'a, 'b>(
        &'b self,
        restart_spec: &UnhealthyRestartSpec,
        left: &[&'a Batch],
    ) -> (Vec<(&'a Batch, &'b InstanceView, String)>, bool) {
        let Some(first) = left.first().and_then(|batch| self.instance_of_batch(batch)) else {
            return (Vec::new(), true);
        };
        let peers: Vec<&InstanceView> = self.prober.view.peers(first).collect();
        let asked = peers
            .iter()
            .map(|peer| self.probe_all(&restart_spec.healthy, peer));
        let answers = join_all(asked).await;
        let is_role_silent = answers.iter().all(|answer| !answer.is_yes());
        let silent = peers
            .into_iter()
            .zip(&answers)
            .filter_map(|(peer, answer)| {
                let batch = left.iter().find(|b| b.instance.as_ref() == Some(&peer.id));
                Some((*batch?, peer, answer.reason()?.to_owned()))
            });
        (silent.collect(), is_role_silent)
    }

    /// Asks the host whether an instance is past its time for starting, stopped, or crashing; false without an answer.
    async fn had_time_to_start(&self, member: &InstanceView) -> bool {
        let Some(unit) = self.fetch_unit_state(member).await else {
            return false;
        };
        let within = self.prober.view.role_view(&member.id);
        let within = within.map_or(0, |role| role.ready_within);
        !unit.active || unit.is_crash_looping() || unit.uptime_s.is_none_or(|up| up >= within)
    }
}
