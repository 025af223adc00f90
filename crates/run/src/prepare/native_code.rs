//! Refuses a plan that sends a host native code which the host can't run.

use std::collections::BTreeMap;
use std::path::PathBuf;

use sdtd_model::event::Problem;
use sdtd_packages::ArchiveFormat;
use sdtd_plan::{
    CheckVerdict, PackageContent, PackageOffer, PlanInput, native_code_checks,
    problems_with_verdict,
};
use sdtd_plan_model::{Plan, Step};

use crate::error::{RunError, fail_if_any};
use crate::session::Session;

use super::package_search::package_problem;

/// Checks the packages that a plan uploads, as far as this machine has them; `archives` has their
/// paths by SHA-256. Returns the warnings.
///
/// # Errors
/// When a package does not fit a host's architecture or page size, or can't be read.
pub(super) async fn check_native_code(
    session: &Session,
    input: PlanInput<'_>,
    plan: &Plan,
    archives: &BTreeMap<String, PathBuf>,
) -> Result<Vec<Problem>, RunError> {
    let mut checks = Vec::new();
    for batch in plan.waves.iter().flat_map(|wave| &wave.batches) {
        for step in &batch.steps {
            let Step::Package {
                name,
                sha256,
                gzip,
                private,
                ..
            } = step
            else {
                continue;
            };
            let (Some(archive), Some(host)) =
                (archives.get(sha256), input.facts.get_key_value(&batch.host))
            else {
                continue;
            };
            // A static site only serves its files, so it may offer programs for any machine.
            let app = input.cluster.apps.get(name.as_str());
            if app.is_some_and(|app| app.command.is_none()) {
                continue;
            }

            let format = if *gzip {
                ArchiveFormat::TarGz
            } else {
                ArchiveFormat::Tar
            };
            let cache = &session.config.package_cache;
            let files = cache.list_native_files(archive, sha256, format).await;
            let files = files.map_err(|error| package_problem(&error))?;
            let content = classify_package(input, sha256, *private);
            checks.extend(native_code_checks(host, name, content, &files));
        }
    }

    fail_if_any(problems_with_verdict(&checks, CheckVerdict::Fail))?;
    Ok(problems_with_verdict(&checks, CheckVerdict::Warn))
}

/// Only the user's own files are private. Libraries are offered under a name that no service has.
fn classify_package(input: PlanInput<'_>, sha256: &str, is_private: bool) -> PackageContent {
    let mut offers = input.packages.iter();
    let service = offers.find_map(|((name, _), offer)| match offer {
        PackageOffer::File(file) if file.sha256 == sha256 => input.cluster.services.get(name),
        _ => None,
    });
    match service {
        Some(service) => PackageContent::of_service(input.catalog, service),
        None if is_private => PackageContent::UserFiles,
        None => PackageContent::Libraries,
    }
}
