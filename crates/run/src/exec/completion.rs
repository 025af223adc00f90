//! Runs the waves of a plan, each as soon as the waves before it are done.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;

use sdtd_driver::{DriverRequest, ServiceDriver};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Outcome, Problem};
use sdtd_model::id::{HostName, InstanceId};
use sdtd_plan_model::job_model::JobChange;
use sdtd_plan_model::{Batch, InstanceView, Plan, ResourceChange, Wave};

use crate::exec::progress_pace::ProgressPace;
use crate::exec::{BatchFailure, ExecutionReport, Executor};
use crate::jobs::{HookAgent, JobRollout};

/// The pause between two reports of a driver's progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The state of a wave, a batch or an upload: `None` until it ends, then whether it succeeded.
type CompletionState = watch::Receiver<Option<bool>>;

/// The sender that marks a wave, a batch or an upload as ended, and the receiver with which others wait for that.
type CompletionChannel = (watch::Sender<Option<bool>>, CompletionState);

/// Tracks which waves, batches and uploads of a plan have ended, and collects the report.
pub(super) struct CompletionTracker {
    waves: Vec<CompletionChannel>,
    /// The batches of each wave. A host may have several, each of another instance.
    batches: Vec<BTreeMap<(HostName, Option<InstanceId>), CompletionChannel>>,
    /// For each wave and host, whether its packages are uploaded.
    uploads: Vec<BTreeMap<HostName, CompletionChannel>>,
    report: Mutex<ExecutionReport>,
}

impl CompletionTracker {
    /// Creates a tracker for a plan of which nothing has ended.
    fn new(plan: &Plan) -> Self {
        let new_channel = || watch::channel(None);
        let batches = |wave: &Wave| {
            wave.batches
                .iter()
                .map(|b| (batch_key(b), new_channel()))
                .collect()
        };
        let upload_channels = |wave: &Wave| {
            let batches = wave.batches.iter().filter(|b| b.needs_package());
            batches.map(|b| (b.host.clone(), new_channel())).collect()
        };
        Self {
            waves: plan.waves.iter().map(|_| new_channel()).collect(),
            batches: plan.waves.iter().map(batches).collect(),
            uploads: plan.waves.iter().map(upload_channels).collect(),
            report: Mutex::default(),
        }
    }

    /// Waits until these waves have ended, in order. Returns false at the first that did not succeed, else true.
    async fn wait_for_waves(&self, waves: &[usize]) -> bool {
        for wave in waves {
            if !wait_for_completion(&self.waves[*wave].1).await {
                return false;
            }
        }
        true
    }

    /// Waits until the batches of these waves on a host have ended. Returns false at the first that failed, else true.
    pub(super) async fn wait_for_waves_on_host(&self, waves: &[usize], host: &HostName) -> bool {
        for wave in waves {
            let here = self.batches[*wave].iter().filter(|((at, _), _)| at == host);
            for (_, (_, state)) in here {
                if !wait_for_completion(state).await {
                    return false;
                }
            }
        }
        true
    }

    /// Waits until this wave's batches before batch `n` on the same host have ended; `index` is the wave's own index.
    async fn wait_for_earlier_batches(&self, wave: &Wave, index: usize, n: usize) {
        let host = &wave.batches[n].host;
        let earlier = wave.batches[..n].iter().filter(|batch| &batch.host == host);
        for batch in earlier {
            if let Some((_, state)) = self.batches[index].get(&batch_key(batch)) {
                wait_for_completion(state).await;
            }
        }
    }

    /// Waits, if a wave uploads packages to a host, until the uploads of earlier waves to the same host have ended.
    ///
    /// So the packages that are needed first arrive first.
    async fn wait_for_earlier_uploads(&self, wave: usize, host: &HostName) {
        if !self.uploads[wave].contains_key(host) {
            return;
        }
        let earlier = self.uploads[..wave]
            .iter()
            .filter_map(|hosts| hosts.get(host));
        for (_, state) in earlier {
            wait_for_completion(state).await;
        }
    }

    /// Marks the packages of a wave as uploaded to a host, which lets later uploads to it begin.
    fn end_uploads(&self, wave: usize, host: &HostName) {
        if let Some((sender, _)) = self.uploads[wave].get(host) {
            sender.send_replace(Some(true));
        }
    }

    /// Marks a batch as succeeded or failed and its uploads as ended, which wakes the tasks that wait for them.
    pub(super) fn finish_batch(&self, wave: usize, batch: &Batch, has_succeeded: bool) {
        self.end_uploads(wave, &batch.host);
        if let Some((sender, _)) = self.batches[wave].get(&batch_key(batch)) {
            sender.send_replace(Some(has_succeeded));
        }
    }

    /// Marks a batch as failed and its uploads as ended, which wakes the tasks that wait for them.
    pub(super) fn fail_batch(&self, wave: usize, batch: &Batch) {
        self.finish_batch(wave, batch, false);
    }

    /// Marks the batches of a wave that have not ended as failed; `index` is the wave's index in the plan.
    fn fail_unfinished_batches(&self, index: usize, wave: &Wave) {
        for batch in &wave.batches {
            if self.batches[index]
                .get(&batch_key(batch))
                .is_some_and(|(_, state)| state.borrow().is_none())
            {
                self.fail_batch(index, batch);
            }
        }
    }

    /// Changes the collected report by calling `note` with it.
    fn update_report(&self, note: impl FnOnce(&mut ExecutionReport)) {
        note(&mut self.report.lock().unwrap_or_else(PoisonError::into_inner));
    }
}

/// Returns the key of a batch in its wave: host and instance.
fn batch_key(batch: &Batch) -> (HostName, Option<InstanceId>) {
    (batch.host.clone(), batch.instance.clone())
}

/// Waits until a wave, a batch or an upload has ended, and returns whether it succeeded.
async fn wait_for_completion(state: &CompletionState) -> bool {
    let mut state = state.clone();
    let over = state.wait_for(Option::is_some).await;
    over.is_ok_and(|done| *done == Some(true))
}

impl Executor {
    /// Runs all waves of a plan and returns the report. A failure on one host only stops what depends on it.
    pub async fn run_plan(self: &Arc<Self>, plan: &Arc<Plan>) -> ExecutionReport {
        let completion = Arc::new(CompletionTracker::new(plan));
        let (mut tasks, mut waves_by_task) = (JoinSet::new(), HashMap::new());
        for index in 0..plan.waves.len() {
            let (this, plan, completion) =
                (Arc::clone(self), Arc::clone(plan), Arc::clone(&completion));
            let task = tasks.spawn(async move { this.run_wave(&plan, index, &completion).await });
            waves_by_task.insert(task.id(), index);
        }
        while let Some(ended) = tasks.join_next().await {
            if let Err(error) = ended {
                // Other waves wait for the one whose task has panicked.
                let index = waves_by_task[&error.id()];
                completion.fail_unfinished_batches(index, &plan.waves[index]);
                completion.waves[index].0.send_replace(Some(false));
                completion.update_report(|r| {
                    r.general.push(Problem::new(
                        ErrorCode::InternalError,
                        format!("an internal task failed: {error}"),
                    ))
                });
            }
        }
        if let Some(relay) = &self.relay {
            relay.close().await;
        }
        let mut report = completion
            .report
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        report.interrupted = self.is_stopped();
        report
    }

    /// Runs a wave after those it needs, emits the outcome and ends it; skips it after a failure or an interrupt.
    async fn run_wave(
        self: &Arc<Self>,
        plan: &Arc<Plan>,
        index: usize,
        completion: &Arc<CompletionTracker>,
    ) {
        let wave = &plan.waves[index];
        let outcome = if !completion.wait_for_waves(&wave.after).await {
            Outcome::Skipped {
                reason: "an earlier step that it needs was not done".to_owned(),
            }
        } else if self.is_stopped() {
            Outcome::Skipped {
                reason: "the run was interrupted".to_owned(),
            }
        } else {
            let needs = wave.after.iter().chain(&wave.after_on_host);
            self.events.emit(EventKind::WaveStarted {
                wave: wave.title.clone(),
                batches: wave.batches.len() + wave.resources.len() + wave.jobs.len(),
                needs: needs.map(|n| plan.waves[*n].title.clone()).collect(),
            });
            self.with_view_of_wave(wave)
                .run_wave_steps(plan, index, completion)
                .await
        };
        completion.fail_unfinished_batches(index, wave);
        let done = matches!(outcome, Outcome::Changed | Outcome::Ok { .. });
        self.events.emit(EventKind::WaveFinished {
            wave: wave.title.clone(),
            outcome,
        });
        completion.waves[index].0.send_replace(Some(done));
    }

    /// Runs a wave's batches, in turns or at once, then its driver and job changes if none failed; returns the outcome.
    async fn run_wave_steps(
        self: &Arc<Self>,
        plan: &Arc<Plan>,
        index: usize,
        completion: &Arc<CompletionTracker>,
    ) -> Outcome {
        let wave = &plan.waves[index];
        let mut problems = match wave.width {
            Some(_) => self.run_rolling_wave(plan, index, completion).await,
            None => self.run_on_all_hosts(plan, index, completion).await,
        };
        if problems == 0 {
            problems += self.apply_resource_changes(wave, completion).await;
            problems += self.apply_job_changes(wave, completion).await;
        }
        // An interruption ends the wait for instances that start together, so they may not be ready.
        let may_be_unready =
            wave.width.is_none() && wave.batches.iter().any(Batch::starts_instance);
        if (problems > 0 || may_be_unready) && self.is_stopped() {
            let reason = "the run was interrupted before its end".to_owned();
            return Outcome::Skipped { reason };
        }
        if problems > 0 {
            return Outcome::Failed {
                error: Problem::new(ErrorCode::StepFailed, format!("{problems} failed")),
            };
        }
        Outcome::Changed
    }

    /// Runs a wave's batches on all hosts at once, waits until their instances are ready, and returns how many failed.
    async fn run_on_all_hosts(
        self: &Arc<Self>,
        plan: &Arc<Plan>,
        index: usize,
        completion: &Arc<CompletionTracker>,
    ) -> usize {
        let mut tasks = JoinSet::new();
        for n in 0..plan.waves[index].batches.len() {
            let (this, plan, completion) =
                (Arc::clone(self), Arc::clone(plan), Arc::clone(completion));
            tasks.spawn(async move {
                let wave = &plan.waves[index];
                let batch = &wave.batches[n];
                completion.wait_for_earlier_batches(wave, index, n).await;
                this.run_batch_in_turn(wave, index, batch, &completion)
                    .await
            });
        }
        let all = tasks.join_all().await;
        let mut problems = all.iter().filter(|done| !**done).count();
        let mut tasks = JoinSet::new();
        for (n, done) in batch_results(plan, index, completion)
            .into_iter()
            .enumerate()
        {
            let (this, plan, completion) =
                (Arc::clone(self), Arc::clone(plan), Arc::clone(completion));
            if done {
                tasks.spawn(async move {
                    let wave = &plan.waves[index];
                    let batch = &wave.batches[n];
                    let ready = this.wait_for_batch_ready(wave, batch).await;
                    this.record_batch_result(
                        batch,
                        ready.map(|()| 0).map_err(BatchFailure::from),
                        &completion,
                    )
                });
            }
        }
        problems += tasks
            .join_all()
            .await
            .iter()
            .filter(|ready| !**ready)
            .count();
        problems
    }

    /// Runs a batch once earlier work on its host is done and a fork is free; records it; false if failed or skipped.
    ///
    /// It is skipped if that work failed or the run is interrupted. Packages come from peers if possible.
    pub(super) async fn run_batch_in_turn(
        &self,
        wave: &Wave,
        index: usize,
        batch: &Batch,
        completion: &CompletionTracker,
    ) -> bool {
        if !completion
            .wait_for_waves_on_host(&wave.after_on_host, &batch.host)
            .await
            || self.is_stopped()
        {
            completion.fail_batch(index, batch);
            return false;
        }
        completion
            .wait_for_earlier_uploads(index, &batch.host)
            .await;
        let end_uploads = || completion.end_uploads(index, &batch.host);
        // A download from a peer mostly waits for other hosts, so it does not count towards `--forks`.
        if self.fetch_packages_from_peers(batch).await {
            end_uploads();
        }
        if self.is_stopped() {
            completion.fail_batch(index, batch);
            return false;
        }
        let result = match self.forks.acquire().await {
            Ok(_permit) => self.run_batch(wave, batch, &end_uploads).await,
            Err(_) => Err(Problem::new(ErrorCode::Interrupted, "the run is over").into()),
        };
        let done = self.record_batch_result(batch, result, completion);
        if wave.width.is_none() {
            completion.finish_batch(index, batch, done);
        }
        done
    }

    /// Waits until a batch's instance, if any, is ready, or without probes is running; fails if it dies or time is up.
    pub(super) async fn wait_for_batch_ready(
        &self,
        wave: &Wave,
        batch: &Batch,
    ) -> Result<(), Problem> {
        match self.instance_of_batch(batch) {
            // Without readiness probes, only the unit's state shows that the instance has started.
            Some(member) if wave.ready.is_empty() && batch.starts_instance() => {
                self.wait_until_running(wave, member).await
            }
            Some(member) => self.wait_until_ready(wave, member).await,
            None => Ok(()),
        }
    }

    /// Returns the instance that a batch changes; `None` if it concerns the host as a whole, or an unknown instance.
    pub(super) fn instance_of_batch(&self, batch: &Batch) -> Option<&InstanceView> {
        self.prober.view.find_instance(batch.instance.as_ref()?)
    }

    /// Adds a batch's changes or failure to the report; returns whether it succeeded. A failed host relays no more.
    pub(super) fn record_batch_result(
        &self,
        batch: &Batch,
        result: Result<usize, BatchFailure>,
        completion: &CompletionTracker,
    ) -> bool {
        let host = batch.host.clone();
        match result {
            Ok(changed) => {
                completion.update_report(|r| *r.changed.entry(host).or_default() += changed);
                true
            }
            Err(failure) => {
                if let Some(relay) = &self.relay {
                    relay.exclude_host(&host);
                }
                completion.update_report(|r| {
                    r.lost.extend(failure.out_of_reach.then(|| host.clone()));
                    r.needs_repair
                        .extend((!failure.is_transient).then(|| host.clone()));
                    r.failed_instances.extend(batch.instance.clone());
                    r.failed.entry(host).or_default().push(failure.problem);
                });
                false
            }
        }
    }

    /// Applies and reports a wave's driver changes; returns how many failed. A role's wave ends at the first failure.
    ///
    /// An interruption also ends a role's wave, and counts as a failure.
    async fn apply_resource_changes(&self, wave: &Wave, completion: &CompletionTracker) -> usize {
        let mut problems = 0;
        for change in &wave.resources {
            // Data moves take hours, in many steps: the run can end safely between any two.
            if wave.role.is_some() && self.is_stopped() {
                return problems + 1;
            }
            let result = match self.prober.drivers.get(&change.action.driver) {
                Some(driver) => {
                    let driver_request =
                        self.prober
                            .driver_request(&change.action.action, &change.service, None);
                    self.apply_with_progress(wave, change, driver.as_ref(), driver_request)
                        .await
                }
                None => Err(Problem::new(
                    ErrorCode::ActionUnsupported,
                    format!("there is no driver `{}`", change.action.driver),
                )),
            };
            let outcome = match result {
                Ok(()) => Outcome::Changed,
                Err(error) => {
                    problems += 1;
                    completion.update_report(|r| r.general.push(error.clone()));
                    Outcome::Failed { error }
                }
            };
            let (who, what) = (change.service.to_string(), change.text.clone());
            self.events.emit(EventKind::Checked { who, what, outcome });
            // The following changes depend on this one.
            if problems > 0 && wave.role.is_some() {
                break;
            }
        }
        problems
    }

    /// Applies and reports a wave's job changes in order, and returns how many failed. An interruption counts as one.
    async fn apply_job_changes(&self, wave: &Wave, completion: &CompletionTracker) -> usize {
        let mut problems = 0;
        for change in &wave.jobs {
            if self.is_stopped() {
                return problems + 1;
            }
            let outcome = match self.apply_job_change(wave, change).await {
                Ok(result) => Outcome::Ok {
                    detail: Some(result),
                },
                Err(error) => {
                    problems += 1;
                    completion.update_report(|report| report.general.push(error.clone()));
                    Outcome::Failed { error }
                }
            };
            let (who, what) = (change.engine.to_string(), format!("job {}", change.job));
            self.events.emit(EventKind::Checked { who, what, outcome });
        }
        problems
    }

    /// Starts the agent of a job's engine, applies the change, and returns the result for people.
    async fn apply_job_change(&self, wave: &Wave, change: &JobChange) -> Result<String, Problem> {
        let mut rollout = JobRollout {
            agent: &mut HookAgent::start(&self.prober, &change.engine, &change.agent).await?,
            job: &change.job,
            patience: self.prober.patience,
            report_progress: &|why| {
                self.events.emit(EventKind::Waiting {
                    wave: wave.title.clone(),
                    who: format!("job {}", change.job),
                    why: why.to_owned(),
                })
            },
        };
        rollout.apply_action(&change.action).await
    }

    /// Applies a driver's change and emits its progress; after an interruption, fails at the next progress report.
    async fn apply_with_progress(
        &self,
        wave: &Wave,
        change: &ResourceChange,
        driver: &dyn ServiceDriver,
        driver_request: DriverRequest<'_>,
    ) -> Result<(), Problem> {
        let mut work = driver.apply_change(driver_request, change);
        let mut pace = ProgressPace::new();
        loop {
            let how = async {
                tokio::time::sleep(REPORT_INTERVAL).await;
                driver.change_progress(driver_request, change).await
            };
            let how = tokio::select! {
                done = &mut work => return done,
                how = how => how,
            };
            if let Some(how) = how {
                if self.is_stopped() {
                    return Err(continues_by_itself_problem());
                }
                let (wave, who) = (wave.title.clone(), change.service.to_string());
                if let Some(problem) = pace.note_progress(&how) {
                    self.events.emit_warning(problem);
                }
                let why = how.text;
                self.events.emit(EventKind::Waiting { wave, who, why });
            }
        }
    }
}

/// Returns the problem that tells the user that data moves continue by themselves after the interrupted run.
fn continues_by_itself_problem() -> Problem {
    Problem::new(ErrorCode::MoveContinues, "data that had begun to move continue to move after this run").with_help(
        "run the same command again to wait for the end and to remove the throttles; `sdtd rebalance --cancel` cancels the moves",
    )
}

/// Returns for each batch of a wave, in order, whether it has succeeded; false if it has not ended. Does not wait.
fn batch_results(plan: &Plan, index: usize, completion: &CompletionTracker) -> Vec<bool> {
    let has_succeeded = |batch: &Batch| {
        let state = completion.batches[index].get(&batch_key(batch));
        state.is_some_and(|(_, state)| *state.borrow() == Some(true))
    };
    plan.waves[index]
        .batches
        .iter()
        .map(has_succeeded)
        .collect()
}

#[cfg(test)]
mod tests {
    use sdtd_driver::DriverRegistry;
    use sdtd_host::ConnectedHosts;
    use sdtd_model::StopSignal;
    use sdtd_packages::PackageCache;
    use sdtd_plan_model::ClusterView;
    use sdtd_security::ClusterSecrets;
    use sdtd_testkit::CollectedEvents;

    use super::*;
    use crate::verify::Prober;

    #[tokio::test(start_paused = true)]
    async fn a_wave_that_panics_ends_the_run() {
        let view = ClusterView {
            security: sdtd_model::security::SecurityState::default(),
            cluster: "c".parse().unwrap(),
            members: Vec::new(),
            leaving: Vec::new(),
            roles: Vec::new(),
            absent: [].into(),
            roots: BTreeMap::new(),
            verify: Vec::new(),
        };
        // The first wave panics, since it comes after one that does not exist. The second waits for it.
        let waves = [99, 0].map(|earlier| Wave {
            after: vec![earlier],
            ..Wave::default()
        });
        let plan = Arc::new(Plan {
            format: sdtd_plan_model::FORMAT,
            basis: String::new(),
            memory: Vec::new(),
            new_instances: std::collections::BTreeSet::new(),
            deleted_bytes: std::collections::BTreeMap::new(),
            view: view.clone(),
            waves: waves.into(),
            unchanged: 0,
            warnings: Vec::new(),
            left: Vec::new(),
        });
        let (folder, (events, _collected)) = (tempfile::tempdir().unwrap(), CollectedEvents::new());
        let executor = Arc::new(Executor {
            prober: Prober::new(
                Arc::new(view),
                ConnectedHosts::default(),
                DriverRegistry::default(),
                ClusterSecrets::default(),
            ),
            state_paths: BTreeMap::new(),
            packages: BTreeMap::new(),
            package_cache: Arc::new(PackageCache::new(folder.path())),
            events,
            forks: Arc::new(tokio::sync::Semaphore::new(1)),
            rolls: Arc::default(),
            relay: None,
            stop: StopSignal::default(),
        });
        let report = tokio::time::timeout(Duration::from_secs(60), executor.run_plan(&plan)).await;
        let report = report.expect("the run ends");
        assert_eq!(report.general.len(), 1, "{report:?}");
    }
}
