//! Runs one drill: waits for a healthy cluster, causes a fault under load, and judges the recovery.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;
use tokio::time::Instant;
use tracing::debug;

use super::load_process::{LoadProcess, LoadTopicKind};
pub use super::self_invocation::SelfInvocation;
use sdtd_driver::drill::{LoadCheck, LoadVerdict, TimeWindow};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Outcome, Problem};
use sdtd_model::unix_time_ms;
use sdtd_plan_model::InstanceView;

use super::drill_context::{DrillContext, MIN_ACKS, elapsed_ms};
use super::drill_spec::{DrillSpec, FaultSpec};
use super::history::{Milestone, PastDrill, Timeline, count_lost_messages};
use super::observer::{self, TargetObserver};
use super::proof::{FaultObservations, prove_fault};
use super::target::{self, candidate_targets};
use super::{data_loss, health, killed_move, killed_restart, topic_replicas};

/// How long the cluster may take to become healthy.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(180);

/// Whether a drill succeeded, failed, or could not run on this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum DrillOutcome {
    /// The drill passed.
    Good,
    /// The drill found a problem, or did not complete.
    Bad,
    /// The drill was skipped, because the cluster has no suitable target.
    NotHere,
}

/// The result of a drill. It is printed, or written as JSON.
#[derive(Debug, Clone, Serialize)]
pub struct DrillReport {
    /// The drill's name.
    pub name: String,
    /// What the drill does, in a few words.
    pub title: String,
    /// Whether the drill passed, failed or was skipped.
    pub ended: DrillOutcome,
    /// The instance, role or topic that the fault was about.
    pub target: Option<String>,
    /// The observations that prove the fault, in sentences.
    pub evidence: Vec<String>,
    /// Everything that is wrong with the fault, the load or the cluster.
    pub wrong: Vec<String>,
    /// When the fault began and ended.
    pub window: Option<TimeWindow>,
    /// The longest time since the fault began in which a partition acknowledged nothing, in
    /// milliseconds.
    pub pause_ms: Option<u64>,
    /// The longest allowed pause of writes, in milliseconds, if the drill limits it.
    pub allowed_ms: Option<u64>,
    /// How long the cluster took to become healthy after the fault, in milliseconds.
    pub recovery_ms: Option<u64>,
    /// How long the drill took, in milliseconds.
    pub took_ms: u64,
    /// The load's topic. It is deleted after a success or an interruption.
    pub topic: String,
    /// The load's record. It is deleted after a success or an interruption.
    pub record: PathBuf,
    /// The verdict on the load: which messages were lost, if any.
    pub verdict: Option<LoadVerdict>,
    /// The drill's milestones with their times.
    pub timeline: Timeline,
}

impl DrillReport {
    /// Returns the history entry for this run of `drill`, which has just ended.
    #[must_use]
    pub fn to_past_drill(&self, drill: &DrillSpec) -> PastDrill {
        PastDrill {
            time_ms: unix_time_ms(),
            title: self.title.clone(),
            french_title: drill.french_title.clone(),
            target: self.target.clone(),
            wrong: self.wrong.clone(),
            acknowledged: self.verdict.as_ref().map(|verdict| verdict.acked),
            lost: self.verdict.as_ref().and_then(count_lost_messages),
            pause_ms: self.pause_ms,
            timeline: self.timeline.clone(),
        }
    }

    /// Adds a milestone that has just been reached, if there was a fault.
    fn note_milestone(&mut self, milestone: Milestone) {
        if let Some(window) = self.window {
            self.timeline.note(Milestone::Fault, 0);
            self.timeline
                .note(milestone, unix_time_ms().saturating_sub(window.from));
        }
    }
}

/// Runs a drill, and cleans up after it. It never fails: whatever goes wrong is in the report. A
/// drill for which the cluster has no target is skipped.
pub async fn run_drill(context: &DrillContext, drill: &DrillSpec) -> DrillReport {
    let began = Instant::now();
    let id = uuid::Uuid::new_v4().simple().to_string();
    let id = id.get(..8).unwrap_or(&id).to_owned();
    let topic = format!("drill-{}-{id}", drill.name);
    let record = context.folder.join(format!("{topic}.record"));
    let mut drill_run = DrillRun {
        context,
        drill,
        id,
        load: None,
        target: None,
        observations: FaultObservations::default(),
        report: DrillReport {
            name: drill.name.clone(),
            title: drill.title.clone(),
            ended: DrillOutcome::Bad,
            target: None,
            evidence: Vec::new(),
            wrong: Vec::new(),
            window: None,
            pause_ms: None,
            allowed_ms: None,
            recovery_ms: None,
            took_ms: 0,
            topic,
            record,
            verdict: None,
            timeline: Timeline::default(),
        },
    };

    let done = match target::suitable_targets(context, drill).await {
        Ok(_) => drill_run.run_phases().await,
        Err(problem) if problem.code == ErrorCode::NoDrillTarget => {
            let reason = problem.cause;
            drill_run.report.ended = DrillOutcome::NotHere;
            context.report_outcome(drill, "target", Outcome::Skipped { reason });
            return drill_run.report;
        }
        Err(problem) => Err(problem),
    };

    drill_run.clean_up(done).await;
    let mut report = drill_run.report;
    report.took_ms = elapsed_ms(began);
    report
}

/// Returns how long writes may pause, in milliseconds: the drill's limit times `slack`; `None`
/// without a limit.
fn allowed_pause_ms(drill: &DrillSpec, slack: u32) -> Option<u64> {
    let seconds = drill.expect.pause?;
    Some(seconds.saturating_mul(1000).saturating_mul(slack.into()))
}

/// Returns the message for a pause that is longer than allowed; `None` if it is not.
fn describe_long_pause(pause: Option<u64>, allowed: Option<u64>) -> Option<String> {
    let (pause, allowed) = pause.zip(allowed).filter(|(pause, most)| pause > most)?;
    Some(format!(
        "writes paused for {pause} ms on a partition, but only {allowed} ms are allowed"
    ))
}

/// Deletes the load's record, and the output of the load and of the killed run.
fn remove_local_files(record: &Path) {
    for extension in ["record", "output", "run"] {
        // A leftover file is harmless, so a failure is only logged.
        let file = record.with_extension(extension);
        if let Err(error) = std::fs::remove_file(&file)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            debug!(file = %file.display(), %error, "could not delete a file of the drill");
        }
    }
}

/// A drill in progress.
struct DrillRun<'a> {
    context: &'a DrillContext,
    drill: &'a DrillSpec,
    id: String,
    load: Option<LoadProcess>,
    target: Option<InstanceView>,
    observations: FaultObservations,
    report: DrillReport,
}

impl DrillRun<'_> {
    /// Prepares the drill, causes its fault and judges it. A bad verdict is no error: it is in the
    /// report.
    ///
    /// The cluster's lock is held throughout, except while another sdtd runs for the drill to kill:
    /// that child process needs the lock itself.
    async fn run_phases(&mut self) -> Result<(), Problem> {
        let context = self.context;
        if !self.drill.fault.kills_sdtd() {
            let phases = async || {
                self.prepare().await?;
                self.cause_fault_and_judge().await
            };
            return context.with_lock(phases).await;
        }

        context.with_lock(async || self.prepare().await).await?;
        let killed = match self.drill.fault {
            FaultSpec::KillMove => self.kill_move().await,
            _ => self.kill_restart().await,
        };
        let judge = async || {
            killed?;
            self.judge_recovery().await
        };
        context.with_lock(judge).await
    }

    async fn cause_fault_and_judge(&mut self) -> Result<(), Problem> {
        if self.drill.fault == FaultSpec::Lose {
            self.lose_messages().await?;
        } else {
            self.cause_and_end_fault().await?;
        }
        self.judge_recovery().await
    }

    async fn lose_messages(&mut self) -> Result<(), Problem> {
        let (Some(target), Some(load)) = (&self.target, &mut self.load) else {
            return Err(Problem::new(
                ErrorCode::NoDrillTarget,
                "there is no instance for the fault",
            ));
        };
        let result = data_loss::lose_acknowledged_messages(
            self.context,
            self.drill,
            target,
            &self.report.topic,
            load,
        )
        .await;
        self.observations.lost = result?;
        Ok(())
    }

    /// Ends leftover faults, starts the load on a healthy cluster, and chooses the target.
    async fn prepare(&mut self) -> Result<(), Problem> {
        for host in self.context.end_leftover_faults().await? {
            let text = format!("{host}: ended a fault that an earlier drill left behind");
            let problem = Problem::new(ErrorCode::DrillLeftover, text);
            self.context.events.emit_warning(problem);
        }

        health::wait_until_healthy(self.context, HEALTH_TIMEOUT).await?;
        let (topic, record) = (&self.report.topic, &self.report.record);
        let kind = match self.drill.fault {
            FaultSpec::Lose => LoadTopicKind::Loses,
            FaultSpec::KillMove => LoadTopicKind::Replicated(self.replication_factors()?.0),
            _ => LoadTopicKind::Usual,
        };
        let load = self.load.insert(LoadProcess::start(
            &self.context.self_invocation,
            topic,
            record,
            kind,
        )?);
        load.wait_for_acknowledgements(0, MIN_ACKS, &self.context.stop)
            .await?;
        self.context.report_progress(
            self.drill,
            "load",
            format!("messages are acknowledged, on topic {topic}"),
        );
        if let Some(warning) = crate::topic_replicas::find_weaker_topics(self.context, topic).await
        {
            self.context.events.emit_warning(warning);
        }

        if self.drill.fault.kills_sdtd() {
            return Ok(());
        }
        let target = target::choose_target(self.context, self.drill, topic).await?;
        self.report.target = Some(target.id.to_string());
        self.context
            .report_progress(self.drill, "target", target.id.to_string());
        self.target = Some(target);
        Ok(())
    }

    async fn cause_and_end_fault(&mut self) -> Result<(), Problem> {
        let (Some(target), Some(load)) = (&self.target, &mut self.load) else {
            return Err(Problem::new(
                ErrorCode::NoDrillTarget,
                "there is no instance for the fault",
            ));
        };
        let context = self.context;
        let host = context.require_drill_host(&target.id.host)?;

        let order = observer::host_fault(context, self.drill, target)?;
        let mut watch = TargetObserver::new(context, self.drill, target, &self.report.topic);
        watch.observe_before(&host, &order.units).await?;

        let from = unix_time_ms();
        self.report.window = Some(TimeWindow { from, to: from });
        host.begin_fault(&self.id, &order).await?;

        // The fault is ended even if observing it fails.
        let observed = watch.observe_during_fault(&host, load, from).await;
        let reverted = host.end_fault().await;
        let back = match (&observed, &reverted) {
            (Ok(()), Ok(_)) => watch.observe_recovery(&host, from).await,
            _ => Ok(()),
        };

        self.report.window = Some(TimeWindow {
            from,
            to: unix_time_ms(),
        });
        self.report.timeline = watch.timeline;
        self.observations = watch.observations;
        if self.observations.is_recovered(self.drill.fault) {
            self.report.note_milestone(Milestone::Back);
        }
        observed.and(reverted.map(|_| ())).and(back)
    }

    async fn kill_restart(&mut self) -> Result<(), Problem> {
        let from = unix_time_ms();
        let output_file = self.report.record.with_extension("run");
        let run =
            killed_restart::run_and_kill_restart(self.context, self.drill, &output_file).await;
        self.report.window = Some(TimeWindow {
            from,
            to: unix_time_ms(),
        });
        let (role, run) = run?;
        self.report.target = Some(role);
        self.observations.run = Some(run);
        Ok(())
    }

    /// Returns the replication factors of the load's topic, before and after the move.
    fn replication_factors(&self) -> Result<(usize, usize), Problem> {
        topic_replicas::replication_factors(
            candidate_targets(&self.context.prober.view, self.drill).len(),
        )
    }

    async fn kill_move(&mut self) -> Result<(), Problem> {
        let from = unix_time_ms();
        let output_file = self.report.record.with_extension("run");
        let topic = &self.report.topic;
        let (_, replicas) = self.replication_factors()?;
        let moved =
            killed_move::run_and_kill_move(self.context, self.drill, topic, replicas, &output_file)
                .await;
        self.report.window = Some(TimeWindow {
            from,
            to: unix_time_ms(),
        });
        self.report.target = Some(format!("topic {}", self.report.topic));
        self.observations.moved = Some(moved?);
        Ok(())
    }

    /// Waits for recovery, stops the load, and checks for lost messages. A bad verdict is no error:
    /// it goes into the report.
    async fn judge_recovery(&mut self) -> Result<(), Problem> {
        let context = self.context;
        let proof = prove_fault(self.drill, &self.observations);
        self.report.evidence = proof.seen;
        context.report_progress(self.drill, "fault", self.report.evidence.join("; "));
        self.report.wrong = proof.missing;

        let began = Instant::now();
        let recovery = health::wait_until_healthy(context, HEALTH_TIMEOUT).await;
        context.check_not_interrupted()?;
        // Check for lost messages even if the cluster is not healthy.
        let within = match recovery {
            Ok(()) => {
                self.report.recovery_ms = Some(elapsed_ms(began));
                self.report.note_milestone(Milestone::InSync);
                HEALTH_TIMEOUT
            }
            Err(problem) => {
                self.report.wrong.push(problem.cause);
                Duration::ZERO
            }
        };

        let Some(load) = &mut self.load else {
            return Err(Problem::new(
                ErrorCode::DrillLoadFailed,
                "the load does not run",
            ));
        };

        // A drill that loses messages on purpose has no window: its load has stopped already.
        if let Some(window) = self.report.window {
            let resumed = load
                .wait_for_acknowledgements(window.to, MIN_ACKS, &context.stop)
                .await;
            context.check_not_interrupted()?;
            let wrong = resumed.err().map(|problem| problem.cause);
            self.report.wrong.extend(wrong);
            self.report.pause_ms = load.longest_pause_ms(window.from);
            self.report.allowed_ms = allowed_pause_ms(self.drill, context.slack);
            let long = describe_long_pause(self.report.pause_ms, self.report.allowed_ms);
            self.report.wrong.extend(long);
        }

        load.stop().await?;
        let check = LoadCheck {
            record: self.report.record.clone(),
            window: self.report.window,
            least: MIN_ACKS,
            stalls: self.drill.stalls,
            within,
        };
        let driver_request =
            context
                .prober
                .driver_request(&context.action.action, &context.service, None);
        let load_test = context.driver.require_load_test()?;
        let verdict = load_test.judge_load(driver_request, &check).await?;

        if self.drill.fault == FaultSpec::Lose {
            let judgment = data_loss::judge_lost_messages(&verdict);
            self.report.evidence.extend(judgment.as_ref().ok().cloned());
            self.report.wrong.extend(judgment.err());
        } else {
            self.report.wrong.extend(verdict.wrong.iter().cloned());
        }
        self.report.verdict = Some(verdict);
        Ok(())
    }

    /// Ends what still runs, and decides the outcome. A failed drill keeps its topic and its files,
    /// so that they can be inspected.
    async fn clean_up(&mut self, done: Result<(), Problem>) {
        let context = self.context;
        let revert_error = match &self.target {
            Some(target) if done.is_err() => match context.drill_host(&target.id.host) {
                Some(host) => host.end_fault().await.err(),
                None => None,
            },
            _ => None,
        };
        let wrong = done.err().into_iter().chain(revert_error);
        self.report.wrong.extend(wrong.map(|problem| problem.cause));

        if let Some(load) = &mut self.load {
            if self.report.verdict.is_none() {
                // The load ended too early or ends now. The report already has the cause.
                if let Err(problem) = load.stop().await {
                    debug!(cause = %problem.cause, "the load did not stop in order");
                }
            }
            if self.report.wrong.is_empty() {
                self.report.ended = DrillOutcome::Good;
            }
            // An interrupted drill leaves nothing worth inspecting either.
            if self.report.ended == DrillOutcome::Good || context.stop.is_cancelled() {
                remove_local_files(&self.report.record);
                self.delete_topic().await;
            }
        }

        let outcome = match self.report.wrong.first() {
            None => Outcome::Ok {
                detail: match self.drill.fault {
                    // This drill's last evidence is the judgment, with the number of lost messages.
                    FaultSpec::Lose => self.report.evidence.last().cloned(),
                    _ => Some("no acknowledged message is lost".to_owned()),
                },
            },
            Some(_) => Outcome::Failed {
                error: Problem::new(ErrorCode::DrillFailed, self.report.wrong.join("; ")),
            },
        };
        context.report_outcome(self.drill, "verdict", outcome);
    }

    async fn delete_topic(&self) {
        let context = self.context;
        let driver_request =
            context
                .prober
                .driver_request(&context.action.action, &context.service, None);
        let names = [self.report.topic.clone()];
        let deleted = match context.driver.require_topics() {
            Ok(topics) => topics.delete_topics(driver_request, &names).await,
            Err(problem) => Err(problem),
        };

        if let Err(error) = deleted {
            let text = format!(
                "can't delete the topic {}: {}",
                self.report.topic, error.cause
            );
            let help = "delete it with `sdtd topics delete`";
            let problem = Problem::new(ErrorCode::DrillLeftover, text);
            context.events.emit_warning(problem.with_help(help));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_pause_above_the_limit_is_reported() {
        let text = "title: t\ntarget: { roles: [mill.pump] }\ndo: kill\n";
        let drill = |more: &str| DrillSpec::parse("d", "d.yaml", &format!("{text}{more}")).unwrap();
        assert_eq!(allowed_pause_ms(&drill(""), 1), None);
        let bound = drill("expect: { pause: 28 }");
        assert_eq!(allowed_pause_ms(&bound, 1), Some(28_000));
        assert_eq!(allowed_pause_ms(&bound, 3), Some(84_000));
        assert_eq!(describe_long_pause(Some(28_000), Some(28_000)), None);
        let message = "writes paused for 28001 ms on a partition, but only 28000 ms are allowed";
        assert_eq!(
            describe_long_pause(Some(28_001), Some(28_000)).as_deref(),
            Some(message)
        );
        // If nothing was acknowledged after the fault, another check reports that.
        assert_eq!(describe_long_pause(None, Some(28_000)), None);
        assert_eq!(describe_long_pause(Some(99_000), None), None);
    }

    #[test]
    fn a_drill_leaves_no_local_file_behind() {
        let folder = tempfile::tempdir().unwrap();
        let record = folder.path().join("drill-kill-sdtd-1.record");
        for extension in ["record", "output", "run"] {
            std::fs::write(record.with_extension(extension), "").unwrap();
        }
        remove_local_files(&record);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
