//! Downloads packages of a host's distribution that the host can't get itself, and uploads them.

use std::time::Duration;

use sdtd_host::{PackageUpload, RemoteHost};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Problem};
use sdtd_packages::apt::{AptSystem, DESCRIBE_HOST_SCRIPT};
use sdtd_packages::{PackageArchive, PackageProgress};
use sdtd_plan_model::{Batch, Step};

use crate::exec::BatchFailure;
use crate::exec::Executor;
use crate::exec::batch::host_failure;

/// The longest that a host may take to describe its packages.
const WITHIN: Duration = Duration::from_secs(60);

impl Executor {
    /// Asks a host about its apt setup, and downloads to this machine the package that it could not get for step `n`.
    ///
    /// # Errors
    /// When this machine can't get it either; `refused` is what the host said.
    pub(super) async fn fetch_for_host(
        &self,
        batch: &Batch,
        n: usize,
        remote: &RemoteHost,
        refused: Problem,
    ) -> Result<PackageArchive, BatchFailure> {
        let Some(Step::Distribution { package, .. }) = batch.steps.get(n) else {
            return Err(refused.into());
        };
        let mut lines = Vec::new();
        let mut collect_line = |line: &str| lines.push(line.to_owned());
        let asked = remote
            .run_script(DESCRIBE_HOST_SCRIPT, WITHIN, &mut collect_line)
            .await;
        asked.map_err(|error| host_failure(&batch.host.to_string(), &error))?;
        let what = format!("{package} for {}", batch.host);
        let report_progress = |progress: PackageProgress| {
            let (doing, done, total) = progress.describe();
            self.events.emit(EventKind::Package {
                package: what.clone(),
                doing,
                done,
                total,
            });
        };
        let found = match AptSystem::parse(&lines) {
            Ok(system) => {
                self.package_cache
                    .fetch_apt_package(package, &system, &report_progress)
                    .await
            }
            Err(why) => return Err(not_available_problem(refused, &why).into()),
        };
        let artifact = found.map_err(|error| not_available_problem(refused, &error.to_string()))?;
        self.events.emit(EventKind::PackageReady {
            package: what.clone(),
            origin: artifact.origin.clone(),
            size: artifact.size,
        });
        Ok(artifact)
    }

    /// Uploads an apt package to the batch's host and makes a [`Step::Distribution`] install it; ignores other steps.
    ///
    /// # Errors
    /// When the connection is lost.
    pub(super) async fn upload_fetched_package(
        &self,
        batch: &Batch,
        step: &mut Step,
        archive: &PackageArchive,
        remote: &RemoteHost,
    ) -> Result<(), BatchFailure> {
        let Step::Distribution {
            package, uploaded, ..
        } = step
        else {
            return Ok(());
        };
        *uploaded = Some(archive.sha256.clone());
        let upload = PackageUpload {
            file: &archive.path,
            sha256: &archive.sha256,
            size: archive.size,
        };
        self.upload_file(batch, package, upload, remote).await
    }
}

/// Returns the problem of an apt package that neither the host nor this machine can download.
fn not_available_problem(refused: Problem, why: &str) -> Problem {
    let cause = format!("{}; this machine can't get it either: {why}", refused.cause);
    let help = "run the same command again when the host or this machine reaches its mirrors; `sdtd check` tests that";
    Problem::new(ErrorCode::PackageNotFound, cause)
        .with_log(refused.log)
        .with_help(help)
}
