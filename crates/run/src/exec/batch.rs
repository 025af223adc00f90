//! Runs a batch on its host: uploads the packages, then runs the steps as one script.

use std::time::Instant;

use tracing::debug;

use sdtd_host::{
    DISK_FULL_MESSAGE, HostError, HostStatePaths, PackageUpload, RemoteHost, StepResult,
    remedy_for_message,
};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Outcome, Problem};
use sdtd_packages::PackageArchive;
use sdtd_plan_model::{Batch, Step, Wave};

use crate::exec::{BatchFailure, Executor};

impl Executor {
    /// Runs a batch on its host, and returns how many steps changed something.
    ///
    /// Calls `on_uploaded` when the packages are on the host. Two failures get a second attempt: a
    /// package of the distribution that the host can't download, and a damaged upload.
    pub(super) async fn run_batch(
        &self,
        wave: &Wave,
        batch: &Batch,
        on_uploaded: &(dyn Fn() + Sync),
    ) -> Result<usize, BatchFailure> {
        let host = &batch.host;
        let (Some(remote), Some(state_paths)) = (
            self.prober.connected_hosts.get(host),
            self.state_paths.get(host),
        ) else {
            return Err(Problem::new(
                ErrorCode::HostUnreachable,
                format!("{host} is not connected"),
            )
            .into());
        };

        debug!(wave = %wave.title, %host, steps = batch.steps.len(), "starting a batch");
        self.events.emit(EventKind::BatchStarted {
            wave: wave.title.clone(),
            host: host.clone(),
            steps: batch.steps.len(),
            next: batch.steps.first().map(Step::to_string),
        });

        let mut reporter = StepReporter::new(self, wave, batch);
        self.run_remaining_steps(&mut reporter, remote, state_paths, on_uploaded)
            .await?;

        // If the host can't download a package, this machine does, and the batch resumes at that
        // step. Each step is retried once, so that the loop ends if the upload does not help.
        let mut fetched_for = None;
        while fetched_for != Some(reporter.done)
            && let Some(problem) = reporter.missing_package.take()
        {
            fetched_for = Some(reporter.done);
            reporter.fetched_package = Some(
                self.fetch_for_host(batch, reporter.done, remote, problem)
                    .await?,
            );
            self.run_remaining_steps(&mut reporter, remote, state_paths, on_uploaded)
                .await?;
        }

        if reporter.resend.take().is_some() {
            // The partial package of an interrupted run was damaged: upload it again from the
            // beginning, once.
            debug!(%host, "uploading a damaged package again");
            self.run_remaining_steps(&mut reporter, remote, state_paths, on_uploaded)
                .await?;
        }

        let failed = reporter
            .failed
            .or(reporter.resend)
            .or(reporter.missing_package);
        match failed {
            None => Ok(reporter.changed),
            Some(problem) => Err(BatchFailure {
                is_transient: reporter.is_stale,
                ..problem.into()
            }),
        }
    }

    /// Runs the steps that are not done yet. A failed step is not an `Err`: `reporter` records it.
    async fn run_remaining_steps(
        &self,
        reporter: &mut StepReporter<'_>,
        remote: &RemoteHost,
        state_paths: &HostStatePaths,
        on_uploaded: &(dyn Fn() + Sync),
    ) -> Result<(), BatchFailure> {
        let batch = reporter.batch;
        let first = reporter.done;
        let mut steps = batch.steps[first..].to_vec();

        if let (Some(fetched_package), Some(step)) = (&reporter.fetched_package, steps.first_mut())
        {
            self.upload_fetched_package(batch, step, fetched_package, remote)
                .await?;
        }
        for step in &mut steps {
            // Plans can be saved and shown, so they have no private keys.
            if let Step::Certificate { spec, pem, .. } = step {
                let issued = self.prober.credentials.secrets.issue_certificate(spec)?;
                *pem = issued.key + &issued.certificate;
            }
            self.upload_package_of(batch, step, remote).await?;
        }

        on_uploaded();
        remote
            .run_steps(state_paths, first + 1, &steps, &mut |number, result| {
                reporter.record_step_result(number, result);
            })
            .await
            .map_err(|error| host_failure(&batch.host.to_string(), &error))
    }

    async fn upload_package_of(
        &self,
        batch: &Batch,
        step: &Step,
        remote: &RemoteHost,
    ) -> Result<(), BatchFailure> {
        let Step::Package {
            name,
            version,
            sha256,
            size,
            ..
        } = step
        else {
            return Ok(());
        };
        let what = format!("{name} {version}");

        let Some(file) = self.packages.get(sha256) else {
            let cause = format!("the package {what} is not on this machine");
            return Err(Problem::new(ErrorCode::PackageNotFound, cause).into());
        };

        let upload = PackageUpload {
            file,
            sha256,
            size: *size,
        };
        self.upload_file(batch, &what, upload, remote).await
    }

    /// Uploads a file to the batch's host. The relay uses the upload to measure the uplink's speed.
    pub(super) async fn upload_file(
        &self,
        batch: &Batch,
        what: &str,
        upload: PackageUpload<'_>,
        remote: &RemoteHost,
    ) -> Result<(), BatchFailure> {
        let state_paths = &self.state_paths[&batch.host];
        let relay = self.relay.as_ref();
        let report_progress = |done: u64| {
            if let Some(relay) = relay {
                relay.note_arrived(upload.sha256, &batch.host, done);
            }
            self.events.emit(EventKind::Transfer {
                host: batch.host.clone(),
                what: what.to_owned(),
                done,
                total: upload.size,
                from: None,
            });
        };

        let began = relay.map(|relay| relay.elapsed());
        let sent = remote
            .upload_package(state_paths, upload, &report_progress)
            .await
            .map_err(|error| host_failure(&format!("{}: package {what}", batch.host), &error))?;
        debug!(host = %batch.host, package = what, sent, size = upload.size, "uploaded a package");

        if let (Some(relay), Some(began)) = (relay, began) {
            relay.note_uploaded(sent, began);
            relay.note_arrived(upload.sha256, &batch.host, upload.size);
        }
        Ok(())
    }
}

/// Turns the results of a batch's steps into events, and remembers where the batch has stopped.
struct StepReporter<'a> {
    executor: &'a Executor,
    wave: &'a Wave,
    batch: &'a Batch,
    /// When the present step began.
    began: Instant,
    /// How many steps are done.
    done: usize,
    /// How many steps have changed the host.
    changed: usize,
    /// Why a step failed.
    failed: Option<Problem>,
    /// Whether the step failed because the host has changed since the plan was made.
    is_stale: bool,
    /// Set when an uploaded package was damaged or incomplete and must be sent again.
    resend: Option<Problem>,
    /// Set when the host can't download a package of its distribution.
    missing_package: Option<Problem>,
    /// The distribution package that this machine has downloaded for the current step.
    fetched_package: Option<PackageArchive>,
}

impl<'a> StepReporter<'a> {
    fn new(executor: &'a Executor, wave: &'a Wave, batch: &'a Batch) -> Self {
        Self {
            executor,
            wave,
            batch,
            began: Instant::now(),
            done: 0,
            changed: 0,
            failed: None,
            is_stale: false,
            resend: None,
            missing_package: None,
            fetched_package: None,
        }
    }

    /// Steps are numbered from 1. A step that will be retried emits no event yet.
    fn record_step_result(&mut self, number: usize, result: StepResult) {
        let batch = self.batch;
        let Some(step) = number.checked_sub(1).and_then(|n| batch.steps.get(n)) else {
            return;
        };

        let outcome = match result {
            StepResult::Changed => Outcome::Changed,
            StepResult::Ok => Outcome::unchanged_ok(),
            StepResult::Resend(lines) => {
                self.resend = Some(failed_step_problem(batch, step, lines));
                return;
            }
            StepResult::PackageUnavailable(lines) => {
                self.missing_package = Some(failed_step_problem(batch, step, lines));
                return;
            }
            StepResult::Stale(lines) => {
                self.is_stale = true;
                Outcome::Failed {
                    error: outdated_plan_problem(batch, step, lines),
                }
            }
            StepResult::Failed(lines) => Outcome::Failed {
                error: failed_step_problem(batch, step, lines),
            },
        };

        match &outcome {
            Outcome::Failed { error } => {
                debug!(host = %batch.host, %step, output = ?error.log, "a step failed");
                self.failed = Some(error.clone());
            }
            outcome => {
                self.done = number;
                self.fetched_package = None;
                self.changed += usize::from(*outcome == Outcome::Changed);
            }
        }

        self.executor.events.emit(EventKind::StepFinished {
            wave: self.wave.title.clone(),
            host: batch.host.clone(),
            step: step.to_string(),
            next: batch
                .steps
                .get(number)
                .filter(|_| !outcome.is_failed())
                .map(Step::to_string),
            outcome,
            took_ms: u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX),
        });
        self.began = Instant::now();
    }
}

fn outdated_plan_problem(batch: &Batch, step: &Step, log: Vec<String>) -> Problem {
    let cause = format!(
        "{}: {step}: the host has changed since the plan was made",
        batch.host
    );
    Problem::new(ErrorCode::PlanOutdated, cause)
        .with_log(log)
        .with_help("run the same command again: it makes a new plan")
}

fn failed_step_problem(batch: &Batch, step: &Step, log: Vec<String>) -> Problem {
    // Tools often print more after the message about a full disk.
    let full = log.iter().find(|line| line.contains(DISK_FULL_MESSAGE));
    let why = full.or(log.last()).map(|line| format!(": {line}"));
    let code = match full {
        Some(_) => ErrorCode::HostStorageFailed,
        None => ErrorCode::StepFailed,
    };

    let cause = format!("{}: {step} failed{}", batch.host, why.unwrap_or_default());

    let mut lines = full.into_iter().chain(log.iter().rev());
    let help = lines.find_map(|line| remedy_for_message(line));
    Problem::new(code, cause)
        .with_optional_help(help)
        .with_log(log)
}

/// `who` is the message's prefix. An unreachable host needs no repair, only a retry of the run.
pub(super) fn host_failure(who: &str, error: &HostError) -> BatchFailure {
    BatchFailure {
        problem: Problem::new(error.code(), format!("{who}: {error}"))
            .with_optional_help(error.help()),
        out_of_reach: error.is_out_of_reach(),
        is_transient: error.is_out_of_reach(),
    }
}
