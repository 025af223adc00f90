//! The local package cache, and the order in which sources are tried.
//!
//! 1. A user-supplied file takes precedence, and no source is tried.
//! 2. A cluster keeps the package that it runs, if any source still provides it.
//! 3. An unavailable source falls back to the next. A source that delivers an invalid file aborts
//!    the search.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use tokio::sync::OnceCell;
use tracing::debug;

use sdtd_model::OperatorSystem;
use sdtd_model::digest::sha256_hex;

use super::bundle::{PackageBundle, UNPACKED_DIR};
use super::cache_files::{run_blocking, with_ending};
use super::cached_checksum::{self, CachedChecksum};
use super::checksums::FileChecksums;
use super::download::NetworkAccess;
use super::error::FailedSource;
use super::jar_lock_file::JarLockFile;
use super::jdk::{self, InstalledJdk};
use super::local_tools::LocalTool;
use super::retry::OUTAGE_TIMEOUT;
use super::user_package::UserPackage;
use super::{
    CpuArchitecture, PackageArchive, PackageError, PackageProgress, PackageRequest, PackageSource,
    ProgressListener, user_folder,
};

/// Finds packages among the user's files and in the cache, and downloads or builds the others.
#[derive(Debug)]
pub struct PackageCache {
    pub(super) cache: PathBuf,
    packages: Option<PathBuf>,
    /// The directory into which the cluster's bundles are unpacked.
    unpacked: PathBuf,
    /// The bundle that the user gave, once it is opened; `None` if `packages` is a plain folder.
    bundle: OnceCell<Option<PackageBundle>>,
    network: bool,
    pub(super) net: NetworkAccess,
    pub(super) maven: PathBuf,
    pub(super) apt: PathBuf,
    /// Whether Maven has failed to reach its repository, so that later Maven runs stay offline.
    pub(super) maven_down: AtomicBool,
    pub(super) jdks: Vec<PathBuf>,
    pub(super) system: OperatorSystem,
}

impl PackageCache {
    /// Creates a package cache in this folder, which is created when something is stored.
    pub fn new(cache: impl Into<PathBuf>) -> Self {
        let cache = cache.into();
        Self {
            unpacked: cache.join(UNPACKED_DIR),
            cache,
            packages: None,
            bundle: OnceCell::new(),
            network: true,
            net: NetworkAccess::new(OUTAGE_TIMEOUT),
            maven: "mvn".into(),
            apt: "apt-get".into(),
            maven_down: AtomicBool::new(false),
            jdks: jdk::candidate_homes(),
            system: OperatorSystem::current(Path::exists),
        }
    }

    /// Sets the user's own folder of packages, which is searched first, or a bundle, which replaces
    /// all other sources.
    #[must_use]
    pub fn with_user_packages(mut self, place: impl Into<PathBuf>) -> Self {
        self.packages = Some(place.into());
        self
    }

    /// Keeps the unpacked bundles of the cluster with this identity apart from those of others.
    ///
    /// A cluster names its packages by only 48 bits of their checksums, which a package in a
    /// stranger's bundle can be made to share.
    #[must_use]
    pub fn for_cluster(mut self, identity: &str) -> Self {
        self.unpacked
            .push(format!("of-{}", &sha256_hex(identity)[..24]));
        self
    }

    /// Turns off everything that needs the network.
    #[must_use]
    pub fn offline(mut self) -> Self {
        self.network = false;
        self
    }

    /// Opens the user's bundle, if there is one. A bundle file is unpacked into the cache once.
    ///
    /// # Errors
    /// [`PackageError::Bundle`] if the file is damaged or not a bundle; [`PackageError::Io`].
    pub async fn open_bundle(&self, progress: ProgressListener<'_>) -> Result<(), PackageError> {
        let bundle = async || match &self.packages {
            Some(file) if file.is_file() => Ok(Some(
                PackageBundle::open_file(file, &self.unpacked, progress).await?,
            )),
            Some(folder) => PackageBundle::open_folder(folder),
            None => Ok(None),
        };
        self.bundle.get_or_try_init(bundle).await.map(|_| ())
    }

    fn bundle(&self) -> Option<&PackageBundle> {
        self.bundle.get()?.as_ref()
    }

    /// Whether a bundle is open, from which all packages must come.
    pub fn has_bundle(&self) -> bool {
        self.bundle().is_some()
    }

    /// Whether packages may be downloaded: not if the user turned it off or gave a bundle.
    pub(super) fn may_use_network(&self) -> bool {
        self.network && !self.has_bundle()
    }

    /// Returns a package that is on this machine with a known checksum. Downloads nothing, and
    /// reads no large file.
    ///
    /// `None` only means that [`PackageCache::resolve`] has work to do.
    pub fn find_cached(&self, package_request: &PackageRequest) -> Option<PackageArchive> {
        // Errors are ignored here: `resolve` hits them again and reports them.
        if let Some(user_package) = self.find_user_package(package_request).ok()? {
            let known = self
                .cached_user_package(&user_package, package_request)
                .ok()?;
            return known.or_else(|| self.bundle()?.find_listed(package_request));
        }

        package_request
            .sources
            .iter()
            .filter_map(|source| self.cached_from(package_request, source))
            .min_by_key(|archive| !package_request.is_in_use(&archive.sha256))
    }

    /// Returns a package from the user's files or the cache, or downloads or builds it.
    ///
    /// If no source provides the package that the cluster runs, returns the package of the first
    /// source that works.
    ///
    /// # Errors
    /// An invalid file aborts the search with its error. [`PackageError::NotFound`] lists every
    /// source that was tried, with the reason why it failed.
    pub async fn resolve(
        &self,
        package_request: &PackageRequest,
        progress: ProgressListener<'_>,
    ) -> Result<PackageArchive, PackageError> {
        self.open_bundle(progress).await?;
        self.repair_unpacked_copy(package_request).await?;

        let PackageRequest { name, version, .. } = package_request;
        if let Some(user_package) = self.find_user_package(package_request)? {
            debug!(name, version, file = ?user_package.file, "taking the user's package");
            return self.read_user_package(user_package, package_request).await;
        }

        let sources = self.sources_in_order(package_request);
        if let Some(archive) = self.choose_cached(package_request, &sources).await {
            debug!(
                name,
                version,
                origin = archive.origin,
                "taking a package from the cache"
            );
            return Ok(archive);
        }
        self.try_sources(package_request, &sources, progress).await
    }

    /// Repairs a damaged package in the cache's unpacked copy of a bundle. The package is unpacked
    /// again if the bundle is open; otherwise it is deleted, so that the sources are tried.
    async fn repair_unpacked_copy(&self, request: &PackageRequest) -> Result<(), PackageError> {
        let copy = self.find_user_package(request)?;
        let Some(copy) =
            copy.filter(|copy| PackageBundle::is_unpacked_copy(&self.cache, &copy.file))
        else {
            return Ok(());
        };

        let file = copy.file.clone();
        let checked = self.read_user_package(copy, request).await;
        if file.exists() && !matches!(checked, Err(PackageError::Checksum { .. })) {
            return Ok(());
        }
        debug!(?file, "an unpacked package is damaged or missing");
        if let Some(bundle) = self.bundle() {
            return bundle.unpack_again(file).await;
        }
        // The request for another architecture may have deleted it already.
        if let Err(error) = fs::remove_file(&file) {
            debug!(?file, %error, "could not delete it");
        }
        Ok(())
    }

    /// Returns the sources in the catalog's order, except that an archive comes first if the
    /// cluster runs from it, or the user has put it into their folder.
    pub(super) fn sources_in_order<'a>(
        &self,
        package_request: &'a PackageRequest,
    ) -> Vec<&'a PackageSource> {
        let mut sources: Vec<_> = package_request.sources.iter().collect();
        sources.sort_by_cached_key(|source| {
            let pinned = source.pinned_sha256();
            let is_in_use = pinned.is_some_and(|sum| package_request.is_in_use(&sum));
            let own_file = source.main_part().and_then(|part| self.user_copy_of(part));
            !is_in_use && own_file.is_none()
        });
        sources
    }

    /// Returns a cached package, unless a source might provide a preferable package.
    async fn choose_cached(
        &self,
        package_request: &PackageRequest,
        sources: &[&PackageSource],
    ) -> Option<PackageArchive> {
        let is_first_package = package_request.in_use.is_empty();
        for source in sources {
            if let Some(archive) = self.recheck_cached(package_request, source).await
                && (is_first_package || package_request.is_in_use(&archive.sha256))
            {
                return Some(archive);
            }
            // An archive cached before the tool was installed must not shadow the locked source.
            let has_tool = LocalTool::of_source(source).is_some_and(|tool| self.has_tool(tool));
            if is_first_package && has_tool {
                break;
            }
        }
        None
    }

    /// Tries the sources in order until one provides the package that the cluster runs, or any
    /// package if the cluster has none yet.
    async fn try_sources(
        &self,
        package_request: &PackageRequest,
        sources: &[&PackageSource],
        progress: ProgressListener<'_>,
    ) -> Result<PackageArchive, PackageError> {
        let PackageRequest { name, in_use, .. } = package_request;
        let mut tried = self.describe_local_misses(package_request);
        let mut wrong_architecture = None;
        let mut has_other_errors = false;
        // The first valid package that differs from the one that the cluster runs.
        let mut different = None;

        if let Some(first) = sources.first() {
            let place = first.describe_briefly();
            progress(PackageProgress::Trying { place });
        }

        for (n, source) in sources.iter().enumerate() {
            // Skip pinned archives: if the cluster ran one of them, it would have been tried first.
            if different.is_some() && source.pinned_sha256().is_some() {
                continue;
            }

            debug!(name, source = source.describe(), "asking a source");
            let error = match self
                .fetch_with_retries(package_request, source, progress)
                .await
            {
                Ok(archive) if in_use.is_empty() || package_request.is_in_use(&archive.sha256) => {
                    debug!(name, sha256 = archive.sha256, "the source has the package");
                    return Ok(archive);
                }
                Ok(archive) => {
                    debug!(
                        name,
                        sha256 = archive.sha256,
                        ?in_use,
                        "the cluster has another package"
                    );
                    different.get_or_insert(archive);
                    continue;
                }
                Err(error) if error.allows_next_source() => error,
                Err(error) => return Err(error),
            };
            debug!(name, %error, "the source does not have the package");

            // The user gets the reason only if all sources fail.
            if let Some(next) = sources.get(n + 1) {
                progress(PackageProgress::Passed {
                    place: source.describe_briefly(),
                    next: next.describe_briefly(),
                });
            }
            tried.push(FailedSource {
                place: source.describe(),
                why: error.to_string(),
            });
            match error {
                PackageError::Architecture { .. } => wrong_architecture = Some(error),
                _ => has_other_errors = true,
            }
        }

        match (different, wrong_architecture) {
            (Some(archive), _) => Ok(archive),
            (None, Some(error)) if !has_other_errors => Err(error),
            _ => Err(PackageError::NotFound {
                name: package_request.name.clone(),
                version: package_request.version.clone(),
                arch: package_request.arch,
                tried,
            }),
        }
    }

    pub(super) fn has_bundle_or_package(&self, package_request: &PackageRequest) -> bool {
        self.has_bundle() || !matches!(self.find_user_package(package_request), Ok(None))
    }

    /// Returns the file in the user's folder that has the name of a source's archive, if any.
    pub(super) fn user_copy_of(&self, source: &PackageSource) -> Option<PathBuf> {
        let file = self.packages.as_ref()?.join(source.file_name()?);
        file.is_file().then_some(file)
    }

    fn describe_local_misses(&self, package_request: &PackageRequest) -> Vec<FailedSource> {
        let user_place = match (self.bundle(), &self.packages) {
            (Some(bundle), _) => FailedSource {
                place: format!("bundle {}", bundle.given_path.display()),
                why: bundle.describe_missing(package_request),
            },
            (None, Some(folder)) => FailedSource {
                place: format!("folder {}", folder.display()),
                why: "has no matching .tar, .tgz or .tar.gz file".into(),
            },
            (None, None) => FailedSource {
                place: "folder of packages".into(),
                why: "none was given (--packages)".into(),
            },
        };
        let cache = FailedSource {
            place: format!("cache {}", self.cache.display()),
            why: "does not have it".into(),
        };
        vec![user_place, cache]
    }

    /// Finds a user-supplied package: the file that the inventory names, else a file in the user's
    /// bundle or folder, else the cluster's package in a bundle that an earlier run unpacked.
    fn find_user_package(
        &self,
        package_request: &PackageRequest,
    ) -> Result<Option<UserPackage>, PackageError> {
        let bundled = match self.bundle() {
            Some(bundle) => bundle.find(package_request),
            None => PackageBundle::find_unpacked(&self.unpacked, package_request),
        };
        match &package_request.given {
            // The file that the inventory names may exist only on the machine that wrote the
            // bundle.
            Some(given) if bundled.is_none() || given.exists() => {
                return Ok(Some(UserPackage::named_by_user(given.clone())));
            }
            _ if self.has_bundle() => return Ok(bundled),
            _ => {}
        }

        let Some(folder) = &self.packages else {
            return Ok(bundled);
        };
        let Some(file) = user_folder::find_package_file(folder, package_request)? else {
            return Ok(bundled);
        };

        let source = package_request
            .sources
            .iter()
            .find(|source| user_folder::is_named_by(&file, source));
        UserPackage::from_user_folder(file, source).map(Some)
    }

    /// Checks the user's file by its cached checksum; `None` if it must be hashed first.
    fn cached_user_package(
        &self,
        user_package: &UserPackage,
        package_request: &PackageRequest,
    ) -> Result<Option<PackageArchive>, PackageError> {
        user_package.check_architecture(package_request.arch)?;
        let file =
            fs::canonicalize(&user_package.file).map_err(PackageError::io(&user_package.file))?;
        let Some(cached) = CachedChecksum::read_current(&self.checksum_path(&file), &file) else {
            return Ok(None);
        };
        user_package.check_checksums(&file, &cached.checksums())?;
        Ok(Some(user_package.apply_manifest(cached).into_archive()))
    }

    /// Checks the user's file, and hashes it only if its checksum is not cached yet.
    pub(super) async fn read_user_package(
        &self,
        user_package: UserPackage,
        package_request: &PackageRequest,
    ) -> Result<PackageArchive, PackageError> {
        if let Some(archive) = self.cached_user_package(&user_package, package_request)? {
            return Ok(archive);
        }

        let file =
            fs::canonicalize(&user_package.file).map_err(PackageError::io(&user_package.file))?;
        let at = self.checksum_path(&file);
        run_blocking(move || {
            let sums = FileChecksums::compute(&file)?;
            user_package.check_checksums(&file, &sums)?;
            let cached =
                CachedChecksum::with_checksums(&file, sums, user_package.describe_origin(&file))?;
            cached.write(&at)?;
            Ok(user_package.apply_manifest(cached).into_archive())
        })
        .await
    }

    fn checksum_path(&self, file: &Path) -> PathBuf {
        let key = &sha256_hex(&file.to_string_lossy())[..24];
        self.cache.join("stamps").join(format!("{key}.json"))
    }

    /// Returns a source's package from the cache, if its size and modification time are unchanged.
    pub(super) fn cached_from(
        &self,
        package_request: &PackageRequest,
        source: &PackageSource,
    ) -> Option<PackageArchive> {
        let file = self.cache_path(package_request, source).ok()?;
        Some(CachedChecksum::read_current(&with_ending(&file, ".json"), &file)?.into_archive())
    }

    /// Like [`Self::cached_from`], but hashes a file again if its mtime has changed, as happens
    /// when the cache is copied.
    pub(super) async fn recheck_cached(
        &self,
        package_request: &PackageRequest,
        source: &PackageSource,
    ) -> Option<PackageArchive> {
        if let Some(archive) = self.cached_from(package_request, source) {
            return Some(archive);
        }

        let file = self.cache_path(package_request, source).ok()?;
        let renewed =
            run_blocking(move || Ok(CachedChecksum::refresh(&with_ending(&file, ".json"), &file)));
        renewed.await.ok()?.map(CachedChecksum::into_archive)
    }

    /// Returns the cache file of a source's package. The name includes a hash of all inputs that
    /// determine the content, so a changed source never finds a stale file.
    pub(super) fn cache_path(
        &self,
        package_request: &PackageRequest,
        source: &PackageSource,
    ) -> Result<PathBuf, PackageError> {
        let (what, ending) = match source {
            PackageSource::Archive {
                url,
                sha512,
                sums,
                sha256,
                ..
            } => (format!("{url} {sha512:?} {sums:?} {sha256:?}"), "tar.gz"),
            PackageSource::Parts { parts, .. } => (format!("{parts:?}"), "tar"),
            PackageSource::Maven { lock, into } => (
                format!("{into} {}", JarLockFile::parse(lock)?.canonical_text()),
                "tar",
            ),
            PackageSource::Files {
                texts,
                others,
                links,
                locks,
            } => {
                let mut states = Vec::new();
                for (name, file) in others {
                    let state =
                        cached_checksum::length_and_mtime(file).map_err(PackageError::io(file))?;
                    states.push((name, state));
                }
                (format!("{texts:?} {states:?} {links:?} {locks:?}"), "tar")
            }
            PackageSource::OwnProgram => {
                let program = find_own_program(package_request.arch)?;
                let state = cached_checksum::length_and_mtime(&program)
                    .map_err(PackageError::io(&program))?;
                (format!("{program:?} {state:?}"), "tar")
            }
            PackageSource::Pip(pip) => (format!("{} {}", pip.sha256, pip.folder), "tar"),
            PackageSource::Wheels(_) | PackageSource::Go(_) => {
                (format!("{source:?} {}", package_request.arch), "tar")
            }
            PackageSource::Jlink { modules } => {
                let version = self.find_jdk_for(package_request)?.version;
                (
                    format!("{version} {} {}", package_request.arch, modules.join(",")),
                    "tar.gz",
                )
            }
        };

        let key = &sha256_hex(&what)[..16];
        // Several packages may be made of one archive, which is downloaded once.
        let name = match source.file_name() {
            Some(file) => format!("{key}-{file}"),
            None => format!(
                "{}-{}-{key}.{ending}",
                package_request.name, package_request.version
            ),
        };
        Ok(self.cache.join(name.replace(['/', '\0'], "_")))
    }

    /// Finds the JDK for a runtime request. `jlink` only builds for its own JDK's system and
    /// architecture.
    pub(super) fn find_jdk_for(
        &self,
        package_request: &PackageRequest,
    ) -> Result<InstalledJdk, PackageError> {
        if !self.system.is_linux() {
            let why = "a runtime of this machine's JDK would not run on Linux".to_owned();
            return Err(PackageError::Tool { why });
        }
        if CpuArchitecture::current() != Some(package_request.arch) {
            return Err(PackageError::Architecture {
                what: "a runtime of the local JDK".into(),
                has: CpuArchitecture::current()
                    .map_or(std::env::consts::ARCH.into(), |arch| arch.to_string()),
                wanted: package_request.arch,
            });
        }
        jdk::find_jdk(&package_request.version, &self.jdks)
            .map_err(|why| PackageError::Tool { why })
    }
}

/// Returns the path of the running program; fails if hosts of this architecture can't run it.
pub(super) fn find_own_program(arch: CpuArchitecture) -> Result<PathBuf, PackageError> {
    if CpuArchitecture::current() != Some(arch) || !cfg!(target_os = "linux") {
        return Err(PackageError::ForeignProgram { wanted: arch });
    }
    std::env::current_exe().map_err(PackageError::io(Path::new("sdtd")))
}
