//! Downloads packages of a host's distribution that the host can't get itself, and uploads them.

use std::time::Duration;

use tracing::debug;

use sdtd_host::{PackageUpload, RemoteHost};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Problem};
use sdtd_packages::{AptSystem, DESCRIBE_HOST_SCRIPT, PackageArchive, PackageProgress};
use sdtd_plan_model::{Batch, Step};

use crate::exec::BatchFailure;
use crate::exec::Executor;
use crate::exec::batch::host_failure;

/// How long a host may take to describe its packages.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(60);

impl Executor {
    /// Downloads to this machine the package that the host could not get for step `n`. `refused` is
    /// the host's own download error.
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
        debug!(host = %batch.host, %package, "downloading a package for its host");

        // Only the host knows its release and its mirrors.
        let mut lines = Vec::new();
        remote
            .run_script(DESCRIBE_HOST_SCRIPT, DESCRIBE_TIMEOUT, &mut |line| {
                lines.push(line.to_owned())
            })
            .await
            .map_err(|error| host_failure(&batch.host.to_string(), &error))?;
        let system = match AptSystem::parse(&lines) {
            Ok(system) => system,
            Err(why) => return Err(not_available_problem(refused, &why).into()),
        };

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
        let artifact = self
            .package_cache
            .fetch_apt_package(package, &system, &report_progress)
            .await
            .map_err(|error| not_available_problem(refused, &error.to_string()))?;

        self.events.emit(EventKind::PackageReady {
            package: what.clone(),
            origin: artifact.origin.clone(),
            size: artifact.size,
        });
        Ok(artifact)
    }

    /// Uploads the archive from [`Executor::fetch_for_host`], and changes the step so that it
    /// installs this archive.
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

fn not_available_problem(refused: Problem, why: &str) -> Problem {
    let cause = format!("{}; this machine can't get it either: {why}", refused.cause);
    let help = "run the same command again when the host or this machine reaches its mirrors; \
                `sdtd check` tests that";
    Problem::new(ErrorCode::PackageNotFound, cause)
        .with_log(refused.log)
        .with_help(help)
}
