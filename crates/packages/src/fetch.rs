//! Fetches a package from one source into the cache.
//!
//! 1. A package is written to a temporary path, verified, and then renamed, so the cache never has
//!    a partial package under its final name.
//! 2. A lock lets only one process fetch a package. The others wait, and use its result.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

use tempfile::TempDir;
use tracing::debug;

use super::cache_files::{lock_cache_file, run_blocking, with_ending};
use super::cached_checksum::CachedChecksum;
use super::checksums::{self, ExpectedChecksum, FileChecksums};
use super::jar_lock_file::JarLockFile;
use super::local_tools::LocalTool;
use super::maven::{MavenClient, MavenFailureKind};
use super::package_cache::{PackageCache, find_own_program};
use super::remote_file::delete_partial_file;
use super::request::server_of_url;
use super::retry::Retries;
use super::user_package::UserPackage;
use super::{
    ArchivePart, NAME_FILE, PackageArchive, PackageError, PackageProgress, PackageRequest,
    PackageSource, ProgressListener, archive_parts, archive_writer, go_program, jlink, pip, wheels,
};

/// The name prefix of temporary directories in the cache.
const WORK_DIR_PREFIX: &str = ".work-";
/// The subdirectory of a temporary directory that holds a package's files before they are packed.
const TREE_DIR: &str = "tree";
/// The age after which a temporary directory is assumed to be left over from a killed run.
const MAX_WORK_DIR_AGE: Duration = Duration::from_secs(24 * 60 * 60);

impl PackageCache {
    /// Fetches a package from one source. If Maven, Go or pip lose the network midway, they are
    /// retried until it is back; they keep what they have already downloaded.
    pub(super) async fn fetch_with_retries(
        &self,
        package_request: &PackageRequest,
        source: &PackageSource,
        progress: ProgressListener<'_>,
    ) -> Result<PackageArchive, PackageError> {
        let mut fetched = self.fetch_from(package_request, source, progress).await;
        // The download of an archive has its own retries.
        let was_interrupted = LocalTool::of_source(source).is_some()
            && matches!(fetched, Err(PackageError::Interrupted { .. }));

        let mut retries = Retries::default();
        while was_interrupted
            && let Err(error) = &fetched
            && error.allows_next_source()
            && retries
                .pause(error, self.net.outage_timeout, progress)
                .await
        {
            self.maven_down.store(false, Ordering::Relaxed);
            fetched = self.fetch_from(package_request, source, progress).await;
        }
        fetched
    }

    async fn fetch_from(
        &self,
        package_request: &PackageRequest,
        source: &PackageSource,
        progress: ProgressListener<'_>,
    ) -> Result<PackageArchive, PackageError> {
        if let Some(archive) = self.recheck_cached(package_request, source).await {
            return Ok(archive);
        }

        let place = self.cache_path(package_request, source)?;
        fs::create_dir_all(&self.cache).map_err(PackageError::io(&self.cache))?;
        let _lock = lock_cache_file(&place, progress).await?;
        // Another process may have fetched the package while this one waited for the lock.
        if let Some(archive) = self.cached_from(package_request, source) {
            return Ok(archive);
        }

        match source {
            PackageSource::Archive { .. } => self.fetch_archive(source, &place, progress).await,
            PackageSource::Parts { parts, .. } => {
                let archives = self.fetch_parts(package_request, parts, progress).await?;
                let work = create_work_folder(&self.cache)?;
                let folder = work.path().to_owned();
                run_blocking(move || archive_parts::pack_parts(&archives, &folder)).await?;
                store_built_package(work, &place, source.describe()).await
            }
            PackageSource::Maven { lock, into } => {
                let lock = JarLockFile::parse(lock)?;
                self.assemble_jars(&lock, into, &place, progress).await
            }
            PackageSource::Files {
                texts,
                others,
                links,
                locks,
            } => {
                let mut files = others.clone();
                let mut downloads = Vec::new();
                for (folder, lock) in locks {
                    let work = create_work_folder(&self.cache)?;
                    let lock = JarLockFile::parse(lock)?;
                    let maven = self.maven_client();
                    let jars = maven.fetch_jars(&lock, folder, work.path(), progress).await;
                    for (path, jar) in jars.map_err(|failure| failure.error)? {
                        files.insert(path.display().to_string(), jar);
                    }
                    // Keep the temporary directory alive until its jars are packed.
                    downloads.push(work);
                }

                let origin = format!("catalog ({} files)", texts.len() + files.len());
                self.pack_files(texts, &files, links, &place, origin).await
            }
            PackageSource::OwnProgram => {
                let program = find_own_program(package_request.arch)?;
                let files = BTreeMap::from([("bin/sdtd".to_owned(), program)]);
                self.pack_files(
                    &BTreeMap::new(),
                    &files,
                    &BTreeMap::new(),
                    &place,
                    source.describe(),
                )
                .await
            }
            PackageSource::Pip(_) | PackageSource::Wheels(_) | PackageSource::Go(_)
                if !self.may_use_network() =>
            {
                Err(PackageError::Offline)
            }
            PackageSource::Wheels(wheel_set) => {
                let work = create_work_folder(&self.cache)?;
                let tree = work.path().join(TREE_DIR);
                wheels::install_wheels(wheel_set, package_request.arch, &tree).await?;

                let name_file = tree.join(NAME_FILE);
                fs::write(&name_file, &package_request.name)
                    .map_err(PackageError::io(&name_file))?;
                let origin = format!("pip (Python {}, locked)", wheel_set.python_version);
                store_tree(work, &place, origin).await
            }
            PackageSource::Go(program) => {
                let work = create_work_folder(&self.cache)?;
                let tree = work.path().join(TREE_DIR);
                go_program::build_program(program, package_request.arch, &tree).await?;
                store_tree(work, &place, format!("go install {}", program.package)).await
            }
            PackageSource::Pip(distribution) => {
                let work = create_work_folder(&self.cache)?;
                pip::build_package(distribution, work.path()).await?;
                let origin = format!("pip ({}, locked)", distribution.requirement);
                store_built_package(work, &place, origin).await
            }
            PackageSource::Jlink { modules } => {
                self.link_java_runtime(package_request, modules, &place)
                    .await
            }
        }
    }

    /// Returns the archive of each part: from the user's folder, from the cache, or downloaded.
    async fn fetch_parts(
        &self,
        package_request: &PackageRequest,
        parts: &[ArchivePart],
        progress: ProgressListener<'_>,
    ) -> Result<Vec<(ArchivePart, PackageArchive)>, PackageError> {
        let mut archives = Vec::new();
        for part in parts {
            let archive = match self.user_copy_of(&part.archive) {
                Some(file) => {
                    let own = UserPackage::from_user_folder(file, Some(&part.archive))?;
                    self.read_user_package(own, package_request).await?
                }
                None => Box::pin(self.fetch_from(package_request, &part.archive, progress)).await?,
            };
            archives.push((part.clone(), archive));
        }
        Ok(archives)
    }

    /// Downloads an archive to the cache file `place`, and verifies it against the catalog's
    /// checksum, or else against upstream's published checksum, if any.
    async fn fetch_archive(
        &self,
        source: &PackageSource,
        place: &Path,
        progress: ProgressListener<'_>,
    ) -> Result<PackageArchive, PackageError> {
        let PackageSource::Archive {
            url,
            sha512,
            sums,
            sha256,
            strip,
        } = source
        else {
            return Err(PackageError::Refused {
                why: "is not an archive".into(),
            });
        };

        if !self.may_use_network() {
            return Err(PackageError::Offline);
        }

        let mut expected =
            ExpectedChecksum::declared_by_source(sha512.as_deref(), sha256.as_deref())?;
        let mut checked = "checked";
        if expected.is_empty() {
            checked = "no checksum known";
            if let Some(address) = sums {
                expected.push(self.published_checksum(address, source, progress).await?);
                checked = "checked by upstream's own sum file";
            }
        }

        let part = with_ending(place, ".part");
        let (url, sums) = self
            .download_from_mirror_first(url, &expected, &part, progress)
            .await?;

        let strip = *strip;
        let origin = format!("archive {url} ({checked})");
        let place = place.to_owned();
        run_blocking(move || {
            // Delete a file that can't be unpacked, or the next run would resume it.
            if let Err(error) = super::archive_layout::detect_layout(&part) {
                delete_partial_file(&part)?;
                return Err(name_download(error, &origin));
            }

            fs::rename(&part, &place).map_err(PackageError::io(&place))?;
            delete_partial_file(&part)?;
            store_checksum(
                CachedChecksum::with_checksums(&place, sums, origin)?.with_strip(strip),
                &place,
            )
        })
        .await
    }

    /// Downloads a file from its site's mirror, or else from `url`, and returns the address that had
    /// it. The mirror is only used if a checksum proves that its file is the same.
    async fn download_from_mirror_first(
        &self,
        url: &str,
        expected: &[ExpectedChecksum],
        part: &Path,
        progress: ProgressListener<'_>,
    ) -> Result<(String, FileChecksums), PackageError> {
        if let Some(copy) = self.net.mirror.url_of(url).filter(|_| !expected.is_empty()) {
            match self
                .download_verified(&copy, expected, part, progress)
                .await
            {
                Ok(sums) => return Ok((copy, sums)),
                Err(error @ PackageError::Io { .. }) => return Err(error),
                Err(error) => debug!(%error, "the mirror does not have the file"),
            }
            progress(PackageProgress::Passed {
                place: server_of_url(&copy).to_owned(),
                next: server_of_url(url).to_owned(),
            });
        }

        let sums = self
            .download_verified(url, expected, part, progress)
            .await?;
        Ok((url.to_owned(), sums))
    }

    /// Downloads a file to `part`, and deletes it again if it has a wrong checksum.
    async fn download_verified(
        &self,
        url: &str,
        expected: &[ExpectedChecksum],
        part: &Path,
        progress: ProgressListener<'_>,
    ) -> Result<FileChecksums, PackageError> {
        loop {
            let resumed = self.net.fetch_file(url, part, progress).await?;
            let file = part.to_owned();
            let sums = run_blocking(move || FileChecksums::compute(&file)).await?;
            let Err(error) = expected
                .iter()
                .try_for_each(|checksum| sums.verify(url, checksum))
            else {
                return Ok(sums);
            };
            delete_partial_file(part)?;
            // The resumed part may be from another version of the file: download it from the start,
            // once.
            if !resumed {
                return Err(error);
            }
            debug!(%error, "downloading a resumed file again from its start");
        }
    }

    /// Returns the archive's checksum from the file that upstream publishes at `address`. The mirror
    /// is upstream's own, and is asked first.
    async fn published_checksum(
        &self,
        address: &str,
        source: &PackageSource,
        progress: ProgressListener<'_>,
    ) -> Result<ExpectedChecksum, PackageError> {
        if let Some(copy) = self.net.mirror.url_of(address) {
            match self.checksum_at(&copy, source, progress).await {
                Ok(checksum) => return Ok(checksum),
                Err(error) => debug!(%error, "the mirror does not have the checksum"),
            }
        }
        self.checksum_at(address, source, progress).await
    }

    async fn checksum_at(
        &self,
        address: &str,
        source: &PackageSource,
        progress: ProgressListener<'_>,
    ) -> Result<ExpectedChecksum, PackageError> {
        let text = self.net.fetch_text(address, progress).await?;
        let file = source.file_name().unwrap_or_default();
        match checksums::find_published_checksum(&text, file) {
            Some(sum) => Ok(ExpectedChecksum::from_length(sum)),
            None => {
                let why = format!("{address} has no checksum for {file}");
                Err(PackageError::Refused { why })
            }
        }
    }

    fn maven_client(&self) -> MavenClient {
        MavenClient {
            program: self.maven.clone(),
            offline: !self.may_use_network() || self.maven_down.load(Ordering::Relaxed),
        }
    }

    /// Packs a lock file's jars below the folder `into`, as the cache file `place`.
    async fn assemble_jars(
        &self,
        lock: &JarLockFile,
        into: &str,
        place: &Path,
        progress: ProgressListener<'_>,
    ) -> Result<PackageArchive, PackageError> {
        let maven = self.maven_client();
        let work = create_work_folder(&self.cache)?;
        let assembled = maven
            .assemble_package(lock, into, work.path(), progress)
            .await;
        if let Err(failure) = assembled {
            let is_down = failure.kind == MavenFailureKind::Network;
            self.maven_down.fetch_or(is_down, Ordering::Relaxed);
            return Err(failure.error);
        }

        let origin = format!("maven ({} jars, locked)", lock.jars.len());
        store_built_package(work, place, origin).await
    }

    /// Packs texts, local files and symlinks as the cache file `place`. Files in `bin/` are made
    /// executable, and local files keep their executable bit.
    async fn pack_files(
        &self,
        texts: &BTreeMap<String, String>,
        others: &BTreeMap<String, PathBuf>,
        links: &BTreeMap<String, PathBuf>,
        place: &Path,
        origin: String,
    ) -> Result<PackageArchive, PackageError> {
        let work = create_work_folder(&self.cache)?;
        let root = work.path().join(TREE_DIR);

        for (path, text) in texts {
            put_file(&root, path, |file| fs::write(file, text))?;
        }
        for (path, from) in others {
            put_file(&root, path, |file| fs::copy(from, file).map(drop))?;
        }
        for (path, target) in links {
            put_file(&root, path, |file| std::os::unix::fs::symlink(target, file))?;
        }
        store_tree(work, place, origin).await
    }

    async fn link_java_runtime(
        &self,
        package_request: &PackageRequest,
        modules: &[String],
        place: &Path,
    ) -> Result<PackageArchive, PackageError> {
        let jdk = self.find_jdk_for(package_request)?;
        let work = create_work_folder(&self.cache)?;
        jlink::link_runtime(&jdk, modules, work.path()).await?;
        let origin = format!("jlink of {} ({} modules)", jdk.version, modules.len());
        store_built_package(work, place, origin).await
    }
}

/// Creates the file `path` under `root` by calling `write`. Files in `bin/` are made executable.
fn put_file(
    root: &Path,
    path: &str,
    write: impl FnOnce(&Path) -> io::Result<()>,
) -> Result<(), PackageError> {
    let file = root.join(path);
    fs::create_dir_all(file.parent().unwrap_or(root)).map_err(PackageError::io(&file))?;
    write(&file).map_err(PackageError::io(&file))?;

    if path.starts_with("bin/") {
        let executable = fs::Permissions::from_mode(0o755);
        fs::set_permissions(&file, executable).map_err(PackageError::io(&file))?;
    }
    Ok(())
}

/// Packs the folder [`TREE_DIR`] of `work` as the cache file `place`.
async fn store_tree(
    work: TempDir,
    place: &Path,
    origin: String,
) -> Result<PackageArchive, PackageError> {
    let root = work.path().join(TREE_DIR);
    run_blocking(move || {
        let tree = archive_writer::files_below(&root).map_err(PackageError::io(&root))?;
        let into = root.with_file_name("package");
        archive_writer::write_file(&into, |file| archive_writer::write_tar(&tree, file))
    })
    .await?;
    store_built_package(work, place, origin).await
}

/// Creates a temporary folder in the cache, and removes old ones that killed runs left.
fn create_work_folder(cache: &Path) -> Result<TempDir, PackageError> {
    for old in fs::read_dir(cache).into_iter().flatten().flatten() {
        let is_work = old
            .file_name()
            .to_string_lossy()
            .starts_with(WORK_DIR_PREFIX);
        let changed = old.metadata().and_then(|data| data.modified());
        let age = changed.ok().and_then(|changed| changed.elapsed().ok());
        if is_work && age.is_some_and(|age| age > MAX_WORK_DIR_AGE) {
            // A failure only wastes disk space.
            if let Err(error) = fs::remove_dir_all(old.path()) {
                debug!(folder = ?old.path(), %error, "could not remove an abandoned folder");
            }
        }
    }

    tempfile::Builder::new()
        .prefix(WORK_DIR_PREFIX)
        .tempdir_in(cache)
        .map_err(PackageError::io(cache))
}

/// Moves the file `package` of `work` to the cache file `place`.
async fn store_built_package(
    work: TempDir,
    place: &Path,
    origin: String,
) -> Result<PackageArchive, PackageError> {
    let place = place.to_owned();
    run_blocking(move || {
        let package_file = work.path().join("package");
        fs::rename(&package_file, &place).map_err(PackageError::io(&place))?;
        store_checksum(
            CachedChecksum::compute(&place, origin)?.with_strip(0),
            &place,
        )
    })
    .await
}

fn store_checksum(cached: CachedChecksum, place: &Path) -> Result<PackageArchive, PackageError> {
    cached.write(&with_ending(place, ".json"))?;
    Ok(cached.into_archive())
}

/// Replaces the path in a layout error with `origin`, since the damaged download is deleted.
fn name_download(error: PackageError, origin: &str) -> PackageError {
    match error {
        PackageError::Layout { source, .. } => PackageError::Layout {
            path: origin.into(),
            source,
        },
        other => other,
    }
}
