//! Runs the waves of a plan, each as soon as the waves before it are done.
//!
//! 1. A failure stops only what depends on it: the waves that name its wave in `after`, and, on the
//!    failed host, the batches of the waves that name it in `after_on_host`.
//! 2. Every wave, batch and upload is marked as ended, even if it is skipped or its task panics.
//!    Otherwise the tasks that depend on it would wait forever.
//! 3. An interruption starts nothing new, and lets running batches end.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem::discriminant;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tracing::{Instrument, debug, debug_span};

use sdtd_driver::{DriverRequest, ServiceDriver};
use sdtd_host::host_span;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Outcome, Problem};
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_plan_model::{Batch, InstanceView, JobChange, Plan, ResourceChange, Wave};

use super::connectors::apply_connector_change;
use crate::exec::progress_pace::ProgressPace;
use crate::exec::{BatchFailure, ExecutionReport, Executor};
use crate::jobs::{HookAgent, JobRollout};

/// The pause between two reports of a driver's progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The end of a wave, a batch or an upload, for which any number of tasks can wait.
struct Completion {
    /// `None` while the work is pending, then whether it has succeeded.
    state: Mutex<Option<bool>>,
    /// Wakes the tasks in the order in which they began to wait. A `watch` channel's is random.
    ended: Notify,
}

impl Completion {
    fn new() -> Self {
        Self {
            state: Mutex::new(None),
            ended: Notify::new(),
        }
    }

    fn lock_state(&self) -> MutexGuard<'_, Option<bool>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn finish(&self, has_succeeded: bool) {
        *self.lock_state() = Some(has_succeeded);
        self.ended.notify_waiters();
    }

    fn has_ended(&self) -> bool {
        self.lock_state().is_some()
    }

    fn has_succeeded(&self) -> bool {
        *self.lock_state() == Some(true)
    }

    /// Waits for the end, and returns whether it was a success.
    async fn wait(&self) -> bool {
        // Created before the check, so that an end between the two is not missed.
        let ended = self.ended.notified();
        if !self.has_ended() {
            ended.await;
        }
        self.has_succeeded()
    }
}

/// A host may have several batches in one wave, each for another instance.
type BatchKey = (HostName, Option<InstanceId>);

/// Tracks which waves, batches and uploads of a plan have ended, and collects the report.
///
/// Its lists have an entry for each wave, in the order of the plan.
pub(super) struct CompletionTracker {
    waves: Vec<Completion>,
    batches: Vec<BTreeMap<BatchKey, Completion>>,
    /// Only the hosts that get a package in that wave.
    uploads: Vec<BTreeMap<HostName, Completion>>,
    report: Mutex<ExecutionReport>,
}

impl CompletionTracker {
    fn new(plan: &Plan) -> Self {
        let mut tracker = Self {
            waves: Vec::new(),
            batches: Vec::new(),
            uploads: Vec::new(),
            report: Mutex::default(),
        };

        for wave in &plan.waves {
            let mut batches = BTreeMap::new();
            let mut uploads = BTreeMap::new();
            for batch in &wave.batches {
                batches.insert(batch_key(batch), Completion::new());
                if batch.needs_package() {
                    uploads.insert(batch.host.clone(), Completion::new());
                }
            }

            tracker.waves.push(Completion::new());
            tracker.batches.push(batches);
            tracker.uploads.push(uploads);
        }
        tracker
    }

    /// Returns false at the first of these waves that did not succeed.
    async fn wait_for_waves(&self, waves: &[usize]) -> bool {
        for wave in waves {
            if !self.waves[*wave].wait().await {
                return false;
            }
        }
        true
    }

    /// Waits for the batches of these waves on one host. Returns false at the first that failed.
    pub(super) async fn wait_for_waves_on_host(&self, waves: &[usize], host: &HostName) -> bool {
        for wave in waves {
            for ((batch_host, _), batch) in &self.batches[*wave] {
                if batch_host == host && !batch.wait().await {
                    return false;
                }
            }
        }
        true
    }

    /// Waits for the wave's earlier batches on the same host as batch `n`.
    async fn wait_for_earlier_batches(&self, wave: &Wave, index: usize, n: usize) {
        let host = &wave.batches[n].host;
        for batch in wave.batches[..n].iter().filter(|batch| &batch.host == host) {
            if let Some(earlier) = self.find_batch(index, batch) {
                earlier.wait().await;
            }
        }
    }

    /// Lets the packages of earlier waves reach a host first, since they are needed first.
    async fn wait_for_earlier_uploads(&self, wave: usize, host: &HostName) {
        if !self.uploads[wave].contains_key(host) {
            return;
        }
        for uploads in &self.uploads[..wave] {
            if let Some(earlier) = uploads.get(host) {
                earlier.wait().await;
            }
        }
    }

    fn find_batch(&self, wave: usize, batch: &Batch) -> Option<&Completion> {
        self.batches[wave].get(&batch_key(batch))
    }

    fn end_uploads(&self, wave: usize, host: &HostName) {
        if let Some(upload) = self.uploads[wave].get(host) {
            upload.finish(true);
        }
    }

    /// Also ends the batch's uploads: those of later waves wait for them, even after a failure.
    pub(super) fn finish_batch(&self, wave: usize, batch: &Batch, has_succeeded: bool) {
        self.end_uploads(wave, &batch.host);
        if let Some(completion) = self.find_batch(wave, batch) {
            completion.finish(has_succeeded);
        }
    }

    pub(super) fn fail_batch(&self, wave: usize, batch: &Batch) {
        self.finish_batch(wave, batch, false);
    }

    fn fail_unfinished_batches(&self, index: usize, wave: &Wave) {
        for batch in &wave.batches {
            let completion = self.find_batch(index, batch);
            if completion.is_some_and(|completion| !completion.has_ended()) {
                self.fail_batch(index, batch);
            }
        }
    }

    fn lock_report(&self) -> MutexGuard<'_, ExecutionReport> {
        self.report.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn batch_key(batch: &Batch) -> BatchKey {
    (batch.host.clone(), batch.instance.clone())
}

impl Executor {
    /// Runs all waves of a plan. A failure on one host stops only what depends on it.
    pub async fn run_plan(self: &Arc<Self>, plan: &Arc<Plan>) -> ExecutionReport {
        let completion = Arc::new(CompletionTracker::new(plan));

        let mut tasks = JoinSet::new();
        let mut waves_by_task = HashMap::new();
        for index in 0..plan.waves.len() {
            let span = debug_span!("wave", title = plan.waves[index].title);
            let this = Arc::clone(self);
            let plan = Arc::clone(plan);
            let completion = Arc::clone(&completion);
            let run = async move { this.run_wave(&plan, index, &completion).await };
            let task = tasks.spawn(run.instrument(span));
            waves_by_task.insert(task.id(), index);
        }

        while let Some(ended) = tasks.join_next().await {
            if let Err(error) = ended {
                // Other waves wait for the one whose task has panicked.
                let index = waves_by_task[&error.id()];
                completion.fail_unfinished_batches(index, &plan.waves[index]);
                completion.waves[index].finish(false);

                let cause = format!("an internal task failed: {error}");
                let problem = Problem::new(ErrorCode::InternalError, cause);
                completion.lock_report().general.push(problem);
            }
        }

        if let Some(relay) = &self.relay {
            relay.close().await;
        }

        let mut report = completion.lock_report().clone();
        report.interrupted = self.is_stopped();
        report
    }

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
            debug!(wave = %wave.title, width = wave.width, "starting a wave");
            let needs = wave.after.iter().chain(&wave.after_on_host);
            self.events.emit(EventKind::WaveStarted {
                wave: wave.title.clone(),
                batches: wave.batches.len()
                    + wave.resources.len()
                    + wave.jobs.len()
                    + wave.connectors.len(),
                needs: needs.map(|n| plan.waves[*n].title.clone()).collect(),
            });
            self.with_view_of_wave(wave)
                .run_wave_steps(plan, index, completion)
                .await
        };

        debug!(wave = %wave.title, ?outcome, "a wave has ended");
        completion.fail_unfinished_batches(index, wave);
        let done = matches!(outcome, Outcome::Changed | Outcome::Ok { .. });
        self.events.emit(EventKind::WaveFinished {
            wave: wave.title.clone(),
            outcome,
        });
        completion.waves[index].finish(done);
    }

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
            problems += self.apply_connector_changes(wave, completion).await;
        }

        // An interruption ends the wait for instances that start together, so they may not be
        // ready.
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

    /// Runs a wave's batches on all hosts concurrently, and returns how many failed.
    ///
    /// Readiness is awaited only when all batches have run: instances that start together may need
    /// each other to become ready.
    async fn run_on_all_hosts(
        self: &Arc<Self>,
        plan: &Arc<Plan>,
        index: usize,
        completion: &Arc<CompletionTracker>,
    ) -> usize {
        let mut tasks = JoinSet::new();
        for (n, batch) in plan.waves[index].batches.iter().enumerate() {
            let this = Arc::clone(self);
            let plan = Arc::clone(plan);
            let completion = Arc::clone(completion);
            let run = async move {
                let wave = &plan.waves[index];
                let batch = &wave.batches[n];
                completion.wait_for_earlier_batches(wave, index, n).await;
                this.run_batch_in_turn(wave, index, batch, &completion)
                    .await
            };
            tasks.spawn(run.instrument(host_span(&batch.host)));
        }
        let failed = count_failures(tasks).await;

        let mut tasks = JoinSet::new();
        for (n, batch) in plan.waves[index].batches.iter().enumerate() {
            let state = completion.find_batch(index, batch);
            if !state.is_some_and(Completion::has_succeeded) {
                continue;
            }

            let this = Arc::clone(self);
            let plan = Arc::clone(plan);
            let completion = Arc::clone(completion);
            let run = async move {
                let wave = &plan.waves[index];
                let batch = &wave.batches[n];
                let ready = this.wait_for_batch_ready(wave, batch).await;
                this.record_readiness(batch, ready, &completion)
            };
            tasks.spawn(run.instrument(host_span(&batch.host)));
        }
        failed + count_failures(tasks).await
    }

    /// Runs a batch once the work before it on its host is done and a fork is free.
    ///
    /// Returns false if it failed, or was skipped since that work failed or the run is interrupted.
    pub(super) async fn run_batch_in_turn(
        &self,
        wave: &Wave,
        index: usize,
        batch: &Batch,
        completion: &CompletionTracker,
    ) -> bool {
        let is_host_prepared = completion
            .wait_for_waves_on_host(&wave.after_on_host, &batch.host)
            .await;
        if !is_host_prepared || self.is_stopped() {
            debug!(wave = %wave.title, host = %batch.host, is_host_prepared, "skipping a batch");
            completion.fail_batch(index, batch);
            return false;
        }

        completion
            .wait_for_earlier_uploads(index, &batch.host)
            .await;
        let end_uploads = || completion.end_uploads(index, &batch.host);
        // A download from a peer mostly waits for other hosts, so it does not count towards
        // `--forks`.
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

        debug!(wave = %wave.title, host = %batch.host, is_ok = result.is_ok(), "a batch has ended");
        let done = self.record_batch_result(batch, result, completion);
        // In a rolling wave, a batch ends only when its instance is ready.
        if wave.width.is_none() {
            completion.finish_batch(index, batch, done);
        }
        done
    }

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

    /// Returns `None` if the batch concerns the host as a whole, or an unknown instance.
    pub(super) fn instance_of_batch(&self, batch: &Batch) -> Option<&InstanceView> {
        self.prober.view.find_instance(batch.instance.as_ref()?)
    }

    /// Adds the result of waiting for a batch's instance to the report; returns whether it is
    /// ready.
    pub(super) fn record_readiness(
        &self,
        batch: &Batch,
        ready: Result<(), Problem>,
        completion: &CompletionTracker,
    ) -> bool {
        let result = ready.map(|()| 0).map_err(BatchFailure::from);
        self.record_batch_result(batch, result, completion)
    }

    /// Adds a batch's number of changes, or its failure, to the report; returns whether it
    /// succeeded.
    pub(super) fn record_batch_result(
        &self,
        batch: &Batch,
        result: Result<usize, BatchFailure>,
        completion: &CompletionTracker,
    ) -> bool {
        let host = batch.host.clone();
        let failure = match result {
            Ok(changed) => {
                *completion.lock_report().changed.entry(host).or_default() += changed;
                return true;
            }
            Err(failure) => failure,
        };
        debug!(%host, cause = %failure.problem.cause, "a batch failed");

        if let Some(relay) = &self.relay {
            relay.exclude_host(&host);
        }

        let mut report = completion.lock_report();
        if failure.out_of_reach {
            report.lost.insert(host.clone());
        }
        if !failure.is_transient {
            report.needs_repair.insert(host.clone());
        }
        report.failed_instances.extend(batch.instance.clone());
        report.failed.entry(host).or_default().push(failure.problem);
        false
    }

    /// Applies a wave's driver changes, and returns how many failed.
    ///
    /// A role's wave ends at the first failure, and at an interruption, which counts as a failure.
    async fn apply_resource_changes(&self, wave: &Wave, completion: &CompletionTracker) -> usize {
        let mut problems = 0;
        let is_same_kind = |a: &ResourceChange, b: &ResourceChange| {
            a.service == b.service && discriminant(&a.change) == discriminant(&b.change)
        };
        for changes in wave.resources.chunk_by(is_same_kind) {
            if problems == 0 || wave.role.is_none() {
                problems += self.apply_changes_of_kind(wave, changes, completion).await;
            }
        }
        problems
    }

    /// Applies changes of one service and kind, which must not be empty. Returns how many failed.
    async fn apply_changes_of_kind(
        &self,
        wave: &Wave,
        changes: &[ResourceChange],
        completion: &CompletionTracker,
    ) -> usize {
        let find_driver = |change: &ResourceChange| self.prober.drivers.get(&change.action.driver);
        let are_applied = match find_driver(&changes[0]) {
            Some(driver) if !self.is_stopped() => {
                let ResourceChange {
                    action, service, ..
                } = &changes[0];
                let request = self.prober.driver_request(&action.action, service, None);
                driver.try_to_apply_together(request, changes).await
            }
            _ => false,
        };

        let mut problems = 0;
        for change in changes {
            // Data moves take hours, in many steps: the run can end safely between any two.
            if wave.role.is_some() && self.is_stopped() && !are_applied {
                return problems + 1;
            }

            debug!(service = %change.service, change = %change.text, "applying a change");
            let result = match find_driver(change) {
                Some(_) if are_applied => Ok(()),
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
                    debug!(change = %change.text, cause = %error.cause, "a change failed");
                    completion.lock_report().general.push(error.clone());
                    Outcome::Failed { error }
                }
            };
            self.events.emit(EventKind::Checked {
                who: change.service.to_string(),
                what: change.text.clone(),
                outcome,
            });

            // The following changes depend on this one.
            if problems > 0 && wave.role.is_some() {
                break;
            }
        }
        problems
    }

    /// Applies a wave's job changes, and returns how many failed. Engines work concurrently, since
    /// their jobs compete for no slots or cores.
    async fn apply_job_changes(&self, wave: &Wave, completion: &CompletionTracker) -> usize {
        let engines: BTreeSet<_> = wave.jobs.iter().map(|change| &change.engine).collect();
        let rollouts = engines
            .into_iter()
            .map(|engine| self.apply_job_changes_of_engine(wave, engine, completion));
        join_all(rollouts).await.into_iter().sum()
    }

    /// Applies the job changes of one engine in order, and returns how many failed. An interruption
    /// counts as a failure.
    async fn apply_job_changes_of_engine(
        &self,
        wave: &Wave,
        engine: &ServiceName,
        completion: &CompletionTracker,
    ) -> usize {
        let mut problems = 0;
        for change in wave.jobs.iter().filter(|change| change.engine == *engine) {
            if self.is_stopped() {
                return problems + 1;
            }

            let outcome = match self.apply_job_change(wave, change).await {
                Ok(result) => Outcome::Ok {
                    detail: Some(result),
                },
                Err(error) => {
                    problems += 1;
                    debug!(job = %change.job, cause = %error.cause, "a change of a job failed");
                    completion.lock_report().general.push(error.clone());
                    Outcome::Failed { error }
                }
            };
            self.events.emit(EventKind::Checked {
                who: change.engine.to_string(),
                what: format!("job {}", change.job),
                outcome,
            });
        }
        problems
    }

    /// Applies a wave's connector changes in order, and returns how many failed. An interruption
    /// counts as a failure.
    async fn apply_connector_changes(&self, wave: &Wave, completion: &CompletionTracker) -> usize {
        let mut problems = 0;
        for change in &wave.connectors {
            if self.is_stopped() {
                return problems + 1;
            }

            let outcome = match apply_connector_change(&self.prober, change).await {
                Ok(detail) => Outcome::Ok { detail },
                Err(error) => {
                    problems += 1;
                    completion.lock_report().general.push(error.clone());
                    Outcome::Failed { error }
                }
            };
            self.events.emit(EventKind::Checked {
                who: change.service.to_string(),
                what: change.text.clone(),
                outcome,
            });
        }
        problems
    }

    /// Returns the result as a text for people.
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

    /// Applies a driver's change, and reports its progress.
    ///
    /// An interruption ends the wait only if the driver reports progress: such a change continues
    /// in the service without sdtd. Any other change is awaited.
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
            let next_report = async {
                tokio::time::sleep(REPORT_INTERVAL).await;
                driver.change_progress(driver_request, change).await
            };
            let progress = tokio::select! {
                done = &mut work => return done,
                progress = next_report => progress,
            };
            let Some(progress) = progress else {
                continue;
            };

            if self.is_stopped() {
                return Err(continues_by_itself_problem());
            }
            if let Some(problem) = pace.note_progress(&progress) {
                self.events.emit_warning(problem);
            }
            self.events.emit(EventKind::Waiting {
                wave: wave.title.clone(),
                who: change.service.to_string(),
                why: progress.text,
            });
        }
    }
}

fn continues_by_itself_problem() -> Problem {
    let cause = "data that had begun to move continue to move after this run";
    Problem::new(ErrorCode::MoveContinues, cause).with_help(
        "run the same command again to wait for the end and to remove the throttles; \
         `sdtd rebalance --cancel` cancels the moves",
    )
}

async fn count_failures(tasks: JoinSet<bool>) -> usize {
    let results = tasks.join_all().await;
    results.into_iter().filter(|succeeded| !succeeded).count()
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
            accepted_losses: Default::default(),
            roots: BTreeMap::new(),
            verify: Vec::new(),
        };
        // The first wave panics, since it depends on a wave that does not exist. The second wave
        // depends on the first.
        let waves = [99, 0].map(|earlier| Wave {
            after: vec![earlier],
            ..Wave::default()
        });
        let plan = Arc::new(Plan {
            format: sdtd_plan_model::PLAN_FORMAT_VERSION,
            basis: String::new(),
            memory: Vec::new(),
            new_instances: std::collections::BTreeSet::new(),
            package_titles: Default::default(),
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
