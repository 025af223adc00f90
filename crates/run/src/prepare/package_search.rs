//! Finds each package: on this machine, by a download or a build, or in the hosts' distribution.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use tokio::task::JoinSet;
use tracing::debug;

use sdtd_facts::HostFacts;
use sdtd_model::event::{EventKind, Problem};
use sdtd_model::event_sink::EventSink;
use sdtd_packages::{
    MIN_PAGE_SIZE, PackageArchive, PackageCache, PackageError, PackageProgress, PackageRequest,
    PackageSource,
};
use sdtd_plan::{
    AddedPackageRequests, AptPackages, PackageFile, PackageKey, PackageOffer, PackageOffers,
    PackageSearch, package_search,
};

use crate::error::{RunError, fail_if_any};
use crate::observed::Observed;
use crate::session::Session;

/// What happens to packages that hosts lack: they are fetched, or only named in the plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PackagePolicy {
    /// They are downloaded or built, unless this machine has them.
    Fetch,
    /// Wheels for hosts with large pages are fetched, since only their content shows whether they
    /// run there. Other packages are only named.
    FetchWheelsToCheck,
    /// Missing packages are only named in the plan, not fetched.
    OnlyName,
}

impl PackagePolicy {
    fn fetches(self, request: &PackageRequest, observed: &Observed) -> bool {
        let is_wheels = |source| matches!(source, &PackageSource::Wheels(_));
        let has_large_pages =
            |host: &HostFacts| host.arch == request.arch && host.page_size > MIN_PAGE_SIZE;
        match self {
            Self::Fetch => true,
            Self::FetchWheelsToCheck => {
                request.sources.iter().any(is_wheels)
                    && observed.facts.values().any(has_large_pages)
            }
            Self::OnlyName => false,
        }
    }
}

/// A file on this machine, or the names of apt packages that hosts install themselves.
pub(super) enum FoundPackage {
    File(PackageArchive),
    Distribution(AptPackages),
}

impl FoundPackage {
    pub(super) fn into_offer(self) -> PackageOffer {
        match self {
            Self::File(artifact) => PackageOffer::File(to_package_file(&artifact)),
            Self::Distribution(apt_packages) => PackageOffer::Distribution(apt_packages),
        }
    }
}

/// Looks for a package in the cache, or with `fetch` downloads or builds it. If that yields
/// nothing, it falls back on `apt_packages`.
async fn find_package(
    package_cache: &PackageCache,
    request: &PackageRequest,
    apt_packages: Option<AptPackages>,
    fetch: Option<&EventSink>,
) -> Result<Option<FoundPackage>, Problem> {
    let distribution_package = apt_packages.map(FoundPackage::Distribution);
    if request.sources.is_empty() && request.given.is_none() && distribution_package.is_some() {
        return Ok(distribution_package);
    }
    let Some(events) = fetch else {
        return Ok(package_cache
            .find_cached(request)
            .map(FoundPackage::File)
            .or(distribution_package));
    };

    // A user with a bundle is offline, so the distribution's mirrors are unreachable too.
    let distribution_package =
        distribution_package.filter(|_| request.given.is_none() && !package_cache.has_bundle());
    let package = format!("{} {}", request.name, request.version);
    let fetched = fetch_package(package_cache, request, package, events).await;
    match (fetched, distribution_package) {
        (Ok(archive), _) => Ok(Some(FoundPackage::File(archive))),
        (Err(problem), Some(found)) => {
            debug!(package = %request.name, cause = problem.cause, "falling back on apt");
            Ok(Some(found))
        }
        (Err(problem), None) => Err(problem),
    }
}

/// Downloads or builds those of these packages that are not cached, concurrently, and reports the
/// progress.
///
/// # Errors
/// With a problem for each package that is found nowhere.
pub async fn fetch_packages(
    package_cache: &Arc<PackageCache>,
    requests: Vec<PackageRequest>,
    events: &EventSink,
) -> Result<Vec<(PackageRequest, PackageArchive)>, Vec<Problem>> {
    open_user_packages(package_cache, events)
        .await
        .map_err(|problem| vec![problem])?;
    announce_downloads(package_cache, requests.clone(), events).await;

    let mut tasks = JoinSet::new();
    for request in requests {
        let package_cache = Arc::clone(package_cache);
        let events = events.clone();
        tasks.spawn(async move {
            let package = format!("{} {} for {}", request.name, request.version, request.arch);
            let artifact = fetch_package(&package_cache, &request, package, &events).await?;
            Ok((request, artifact))
        });
    }

    let mut found = Vec::new();
    let mut problems = Vec::new();
    for result in tasks.join_all().await {
        match result {
            Ok(package) => found.push(package),
            Err(problem) => problems.push(problem),
        }
    }

    problems.sort_by(|a: &Problem, b| a.cause.cmp(&b.cause));
    found.sort_by_key(|(wanted, _): &(PackageRequest, _)| (wanted.name.clone(), wanted.arch));
    if problems.is_empty() {
        Ok(found)
    } else {
        Err(problems)
    }
}

/// Reports the sizes of the archives that these requests will download, if there are any.
async fn announce_downloads(
    package_cache: &Arc<PackageCache>,
    requests: Vec<PackageRequest>,
    events: &EventSink,
) {
    let mut tasks = JoinSet::new();
    for request in requests {
        let package_cache = Arc::clone(package_cache);
        tasks.spawn(async move { package_cache.download_sizes(&request).await });
    }

    // Several packages may be made of one archive, which is downloaded once.
    let files: BTreeMap<String, u64> = tasks.join_all().await.into_iter().flatten().collect();
    if !files.is_empty() {
        events.emit(EventKind::Downloads { files });
    }
}

/// Opens the bundle or folder that `--packages` names, if any. This comes before the search, so
/// that a damaged bundle is reported once and not for each package.
pub(super) async fn open_user_packages(
    package_cache: &PackageCache,
    events: &EventSink,
) -> Result<(), Problem> {
    let report = |progress| events.emit(progress_event("packages", progress));
    package_cache
        .open_bundle(&report)
        .await
        .map_err(|error| package_problem(&error))
}

pub(super) fn package_problem(error: &PackageError) -> Problem {
    Problem::new(error.code(), error.to_string()).with_optional_help(error.help())
}

async fn fetch_package(
    package_cache: &PackageCache,
    request: &PackageRequest,
    package: String,
    events: &EventSink,
) -> Result<PackageArchive, Problem> {
    let report = |progress: PackageProgress| {
        events.emit(progress_event(&package, progress));
    };
    let found = package_cache.resolve(request, &report).await;
    let artifact = found.map_err(|error| package_problem(&error))?;
    events.emit(EventKind::PackageReady {
        package,
        origin: artifact.origin.clone(),
        size: artifact.size,
    });
    Ok(artifact)
}

fn progress_event(package: &str, progress: PackageProgress) -> EventKind {
    let (doing, done, total) = progress.describe();
    EventKind::Package {
        package: package.to_owned(),
        doing,
        done,
        total,
    }
}

fn to_package_file(archive: &PackageArchive) -> PackageFile {
    PackageFile {
        sha256: archive.sha256.clone(),
        size: archive.size,
        strip: archive.strip,
        gzip: archive.format == sdtd_packages::ArchiveFormat::TarGz,
    }
}

/// Finds these packages concurrently. Those that this machine lacks are fetched or left out, as
/// `package_policy` says.
pub(super) async fn find_packages(
    session: &Session,
    observed: &Observed,
    keys: BTreeSet<PackageKey>,
    package_policy: PackagePolicy,
) -> Result<Vec<(PackageKey, FoundPackage)>, RunError> {
    let opened = open_user_packages(&session.config.package_cache, &session.events).await;
    opened?;

    let mut searches = Vec::new();
    for key in keys {
        let search = package_search(session.plan_input(observed), &key);
        searches.push((key, search.map_err(RunError::Render)?));
    }
    let requests = searches.iter().map(|(_, search)| search.request.clone());
    let to_fetch = requests.filter(|request| package_policy.fetches(request, observed));
    let to_fetch: Vec<PackageRequest> = to_fetch.collect();
    announce_downloads(&session.config.package_cache, to_fetch, &session.events).await;

    let mut tasks = JoinSet::new();
    for (key, search) in searches {
        let PackageSearch {
            request,
            apt_packages,
            ..
        } = search;

        let package_cache = Arc::clone(&session.config.package_cache);
        let events = session.events.clone();
        let fetches = package_policy.fetches(&request, observed);
        tasks.spawn(async move {
            let fetch = fetches.then_some(&events);
            let found = find_package(&package_cache, &request, apt_packages, fetch).await?;
            Ok(found.map(|found| (key, found)))
        });
    }

    let mut found = Vec::new();
    let mut problems = Vec::new();
    for result in tasks.join_all().await {
        match result {
            Ok(package) => found.extend(package),
            Err(problem) => problems.push(problem),
        }
    }
    found.sort_by(|a, b| a.0.cmp(&b.0));
    fail_if_any(problems)?;
    Ok(found)
}

/// Builds the packages that the inventory adds to services and that hosts lack, and adds the
/// archives to `packages` and `files`. `package_policy` says which libraries are downloaded.
pub(super) async fn find_added_packages(
    session: &Session,
    observed: &Observed,
    requests: AddedPackageRequests,
    package_policy: PackagePolicy,
    packages: &mut PackageOffers,
    files: &mut BTreeMap<String, PathBuf>,
) -> Result<(), RunError> {
    let package_cache = &session.config.package_cache;
    let failed = RunError::from;
    let mut archives = Vec::new();
    for (key, request) in requests.files {
        let packed = package_cache.resolve(&request, &|_| {}).await;
        archives.push((
            key,
            packed.map_err(|error| failed(package_problem(&error)))?,
        ));
    }

    if !requests.libraries.is_empty() {
        let opened = open_user_packages(package_cache, &session.events).await;
        opened.map_err(failed)?;
    }
    for (key, request) in requests.libraries {
        let archive = if package_policy.fetches(&request, observed) {
            let fetch = fetch_package(package_cache, &request, key.0.to_string(), &session.events);
            Some(fetch.await.map_err(failed)?)
        } else {
            package_cache.find_cached(&request)
        };
        archives.extend(archive.map(|archive| (key, archive)));
    }

    for (key, archive) in archives {
        packages.insert(key, PackageOffer::File(to_package_file(&archive)));
        files.insert(archive.sha256, archive.path);
    }
    Ok(())
}
