//! Bundles: all packages of an inventory in one file, for a machine without network access.
//!
//! A bundle is a plain tar file of one directory: the packages, and a manifest that lists each with
//! its SHA-256. Only regular files that match the manifest are extracted.
//!
//! A bundle's author chooses its packages and their checksums. So they are unpacked apart from the
//! cache's own files, into a directory of the cluster for which the bundle was given.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tracing::debug;

use sdtd_model::digest::{sha256_hex, to_hex};
use sdtd_model::text_input::read_small_text;

use super::bundle_entry::BundleEntry;
use super::cache_files::{lock_cache_file, run_blocking, with_ending};
use super::user_package::UserPackage;
use super::{
    CpuArchitecture, PackageArchive, PackageError, PackageProgress, PackageRequest,
    ProgressListener, archive_writer,
};

/// The manifest's file name. A folder with such a file is an unpacked bundle.
pub(crate) const MANIFEST_FILE: &str = "sdtd-packages.json";
/// The cache subdirectory into which bundle files are unpacked.
pub(crate) const UNPACKED_DIR: &str = "bundles";
/// The manifest's format version. Increment it when an older sdtd would misread a new manifest.
const FORMAT_VERSION: u32 = 1;
/// The maximum size of a manifest, in bytes.
const MAX_MANIFEST_BYTES: u64 = 1024 * 1024;

/// The list of the packages in a bundle.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct BundleManifest {
    format: u32,
    /// The SHA-256 of the serialized `packages`, to detect modifications.
    sum: String,
    packages: Vec<BundleEntry>,
}

/// A bundle that is unpacked on this machine.
#[derive(Debug)]
pub(crate) struct PackageBundle {
    /// The path that the user gave: of the bundle file, or of a folder.
    pub(crate) given_path: PathBuf,
    folder: PathBuf,
    manifest: BundleManifest,
}

/// The number of packages in a bundle that was written, and the size of its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrittenBundle {
    /// The number of packages in the bundle.
    pub packages: usize,
    /// The bundle's size in bytes.
    pub size: u64,
}

/// Writes packages into one bundle file, verifies it, and atomically renames it to `out`.
///
/// # Errors
/// [`PackageError::Bundle`] if another sdtd process is writing the same bundle, or a package has
/// changed since it was fetched; [`PackageError::Io`].
pub async fn write_bundle(
    out: &Path,
    packages: Vec<(PackageRequest, PackageArchive)>,
) -> Result<WrittenBundle, PackageError> {
    let out = out.to_owned();
    run_blocking(move || write_bundle_file(&out, &packages)).await
}

fn write_bundle_file(
    out: &Path,
    packages: &[(PackageRequest, PackageArchive)],
) -> Result<WrittenBundle, PackageError> {
    // Truncate the file only after locking it. The lock is released when the file is closed.
    let part = with_ending(out, ".part");
    if part.is_symlink() {
        let error = io::Error::other("it is a link; delete it");
        return Err(PackageError::io(&part)(error));
    }
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(&part)
        .map_err(PackageError::io(&part))?;
    if let Err(error) = file.try_lock() {
        debug!(?part, %error, "could not lock a bundle");
        return Err(bundle_error(&part, "another sdtd is writing it".to_owned()));
    }
    file.set_len(0).map_err(PackageError::io(&part))?;

    let temp_dir = tempfile::tempdir().map_err(PackageError::io(&part))?;
    let manifest = BundleManifest::of_packages(packages);
    let folder = PathBuf::from(out.file_stem().unwrap_or(OsStr::new("packages")));
    let tree = manifest.archive_tree(&folder, temp_dir.path(), packages)?;
    archive_writer::write_tar(&tree, &file).map_err(PackageError::io(&part))?;
    file.sync_all().map_err(PackageError::io(&part))?;

    // Verify the bundle now: the offline machine can't download a damaged package again.
    if let Err(error) = manifest.extract_all(&part, |_| Ok(Box::new(io::sink()))) {
        if let Err(error) = fs::remove_file(&part) {
            debug!(?part, %error, "could not remove a damaged bundle");
        }
        return Err(error);
    }

    let size = fs::metadata(&part).map_err(PackageError::io(&part))?.len();
    fs::rename(&part, out).map_err(PackageError::io(out))?;
    Ok(WrittenBundle {
        packages: manifest.packages.len(),
        size,
    })
}

impl BundleManifest {
    /// Builds the manifest. A package that is identical for several architectures gets one entry.
    fn of_packages(packages: &[(PackageRequest, PackageArchive)]) -> Self {
        let mut entries: BTreeMap<(&str, &str, &str), BundleEntry> = BTreeMap::new();
        for (wanted, artifact) in packages {
            let key = (&*wanted.name, &*wanted.version, &*artifact.sha256);
            let entry = entries.entry(key).or_insert_with(|| BundleEntry {
                name: wanted.name.clone(),
                version: wanted.version.clone(),
                archs: Vec::new(),
                file: String::new(),
                sha256: artifact.sha256.clone(),
                size: artifact.size,
                format: artifact.format,
                strip: artifact.strip,
                origin: artifact.origin.clone(),
            });
            entry.archs.push(wanted.arch);
        }

        // A file's name depends on its architectures, which are known only now.
        let mut packages: Vec<BundleEntry> = entries.into_values().collect();
        for entry in &mut packages {
            entry.file = entry.file_name();
        }
        Self {
            format: FORMAT_VERSION,
            sum: manifest_hash(&packages),
            packages,
        }
    }

    /// Returns the manifest and the packages as archive entries under `folder`. The manifest file
    /// is written into `temp_dir`.
    fn archive_tree(
        &self,
        folder: &Path,
        temp_dir: &Path,
        packages: &[(PackageRequest, PackageArchive)],
    ) -> Result<archive_writer::ArchiveTree, PackageError> {
        let text = serde_json::to_string_pretty(self).unwrap_or_default() + "\n";
        let manifest = temp_dir.join(MANIFEST_FILE);
        fs::write(&manifest, text).map_err(PackageError::io(&manifest))?;

        let mut tree = archive_writer::ArchiveTree::new();
        for entry in &self.packages {
            if let Some((_, archive)) = packages
                .iter()
                .find(|(_, archive)| archive.sha256 == entry.sha256)
            {
                tree.insert(folder.join(&entry.file), archive.path.clone());
            }
        }
        tree.insert(folder.join(MANIFEST_FILE), manifest);
        Ok(tree)
    }

    /// Returns the text of the manifest in a bundle file, without reading the packages.
    fn read_manifest_text(file: &Path) -> Result<String, PackageError> {
        let wrong = |why: String| bundle_error(file, why);
        let opened = File::open(file).map_err(PackageError::io(file))?;
        let mut archive = tar::Archive::new(opened);

        let entries = archive.entries_with_seek();
        for entry in entries.map_err(|e| wrong(e.to_string()))? {
            let entry = entry
                .inspect_err(|error| debug!(?file, %error, "could not read a bundle"))
                .map_err(|_| wrong(NO_MANIFEST_REASON.to_owned()))?;
            let path = entry.path().map_err(|e| wrong(e.to_string()))?;
            if path.file_name() == Some(OsStr::new(MANIFEST_FILE)) {
                let mut text = String::new();
                let read = entry.take(MAX_MANIFEST_BYTES).read_to_string(&mut text);
                read.map_err(|e| wrong(format!("is damaged: {e}")))?;
                return Ok(text);
            }
        }
        Err(wrong(NO_MANIFEST_REASON.to_owned()))
    }

    /// Parses and validates a manifest. `place` names the bundle in errors.
    fn parse(text: &str, place: &Path) -> Result<Self, PackageError> {
        let wrong = |why: String| bundle_error(place, why);
        let parsed = serde_json::from_str(text);
        let parsed: Self =
            parsed.map_err(|e| wrong(format!("is damaged: {MANIFEST_FILE}: {e}")))?;

        if parsed.format != FORMAT_VERSION {
            let why = format!(
                "was made by another version of sdtd: its format is {}",
                parsed.format
            );
            return Err(wrong(why));
        }
        if parsed.sum != manifest_hash(&parsed.packages) {
            return Err(wrong(format!("is damaged: {MANIFEST_FILE} was changed")));
        }

        // Reject path traversal: the file names are joined to the bundle's directory.
        for entry in &parsed.packages {
            if !entry.has_valid_values() || entry.file == MANIFEST_FILE {
                let why = format!("is damaged: {MANIFEST_FILE} has an invalid entry");
                return Err(wrong(why));
            }
            if Path::new(&entry.file).file_name() != Some(OsStr::new(&entry.file)) {
                let why = format!("names a file outside the bundle: {}", entry.file);
                return Err(wrong(why));
            }
        }
        Ok(parsed)
    }

    /// Copies each package to the writer that `to` returns for it. Fails if a package is missing or
    /// has the wrong checksum.
    fn extract_all(
        &self,
        file: &Path,
        to: impl Fn(&BundleEntry) -> io::Result<Box<dyn Write>>,
    ) -> Result<(), PackageError> {
        let cut = |e: io::Error| bundle_error(file, format!("is damaged or incomplete: {e}"));
        let opened = File::open(file).map_err(PackageError::io(file))?;
        let mut archive = tar::Archive::new(io::BufReader::with_capacity(128 * 1024, opened));

        let mut missing: BTreeMap<&str, &BundleEntry> =
            self.packages.iter().map(|e| (&*e.file, e)).collect();
        for inside in archive.entries().map_err(cut)? {
            let mut inside = inside.map_err(cut)?;
            let path = inside.path().map_err(cut)?.into_owned();
            let name = path.file_name().and_then(OsStr::to_str).unwrap_or_default();
            let Some(entry) = missing.remove(name) else {
                continue;
            };

            // A small sparse entry could fill the disk.
            if !inside.header().entry_type().is_file() || inside.size() != entry.size {
                let why = format!("is damaged: {name} is not a regular file of the listed size");
                return Err(bundle_error(file, why));
            }
            let got = copy_and_hash(&mut inside, to(entry).map_err(cut)?).map_err(cut)?;
            if got != entry.sha256 {
                let why = format!("is damaged: the SHA-256 of {name} differs");
                return Err(bundle_error(file, why));
            }
        }

        match missing.keys().next() {
            Some(name) => Err(bundle_error(
                file,
                format!("is incomplete: {name} is missing"),
            )),
            None => Ok(()),
        }
    }
}

impl PackageBundle {
    /// Opens a folder as an unpacked bundle; `None` if it has no manifest.
    pub(crate) fn open_folder(folder: &Path) -> Result<Option<Self>, PackageError> {
        let path = folder.join(MANIFEST_FILE);
        let text = match read_small_text(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(PackageError::io(&path))?,
        };
        let manifest = BundleManifest::parse(&text, &path)?;

        // A link could lead to a device, or send a file of this machine to the hosts.
        for entry in &manifest.packages {
            let data = fs::symlink_metadata(folder.join(&entry.file));
            if data.is_ok_and(|data| !data.is_file()) {
                let why = format!("is damaged: {} is not a regular file", entry.file);
                return Err(bundle_error(folder, why));
            }
        }
        Ok(Some(Self {
            given_path: folder.into(),
            folder: folder.into(),
            manifest,
        }))
    }

    /// Opens a bundle file. Checks it and unpacks it below `unpacked`, unless that was done before.
    pub(crate) async fn open_file(
        file: &Path,
        unpacked: &Path,
        progress: ProgressListener<'_>,
    ) -> Result<Self, PackageError> {
        let text = BundleManifest::read_manifest_text(file)?;
        let manifest = BundleManifest::parse(&text, file)?;

        let folder = unpacked.join(&sha256_hex(&text)[..24]);
        fs::create_dir_all(unpacked).map_err(PackageError::io(unpacked))?;
        let _lock = lock_cache_file(&folder, progress).await?;
        if !folder.is_dir() {
            let place = format!("bundle {}", file.display());
            progress(PackageProgress::Trying { place });

            let manifest = manifest.clone();
            let file = file.to_owned();
            let folder = folder.clone();
            run_blocking(move || unpack_packages(&manifest, &text, &file, &folder)).await?;
        }

        Ok(Self {
            given_path: file.into(),
            folder,
            manifest,
        })
    }

    /// Whether a file is the cache's copy of a package from a bundle file.
    pub(crate) fn is_unpacked_copy(cache: &Path, file: &Path) -> bool {
        file.starts_with(cache.join(UNPACKED_DIR))
    }

    /// Replaces the cache's copy of a package with the original from the bundle file.
    pub(crate) async fn unpack_again(&self, copy: PathBuf) -> Result<(), PackageError> {
        let manifest = self.manifest.clone();
        let file = self.given_path.clone();
        let folder = self.folder.clone();
        run_blocking(move || {
            let temp_file = tempfile::NamedTempFile::new_in(&folder);
            let temp_file = temp_file.map_err(PackageError::io(&folder))?;
            manifest.extract_all(&file, |entry| {
                if folder.join(&entry.file) == copy {
                    Ok(Box::new(temp_file.reopen()?))
                } else {
                    Ok(Box::new(io::sink()))
                }
            })?;
            fs::rename(temp_file.path(), &copy).map_err(PackageError::io(&copy))
        })
        .await
    }

    /// Returns a package's file with the checksum that it must have; `None` if it is not listed.
    pub(crate) fn find(&self, package_request: &PackageRequest) -> Option<UserPackage> {
        let entry = self.find_entry(package_request)?;
        Some(UserPackage::from_bundle(
            self.folder.join(&entry.file),
            entry,
        ))
    }

    /// Searches the bundles that earlier runs unpacked below `unpacked` for the exact package that
    /// the cluster runs. Unreadable bundles are skipped.
    pub(crate) fn find_unpacked(unpacked: &Path, request: &PackageRequest) -> Option<UserPackage> {
        let folders = fs::read_dir(unpacked).ok()?;
        folders.flatten().find_map(|folder| {
            let bundle = Self::open_folder(&folder.path()).ok()??;
            let listed = bundle.find_listed(request)?;
            bundle
                .find(request)
                .filter(|_| request.is_in_use(&listed.sha256))
        })
    }

    /// Returns a package as the manifest describes it; `None` if its file is missing or has the
    /// wrong size. The checksum is not verified here, but before the upload.
    pub(crate) fn find_listed(&self, package_request: &PackageRequest) -> Option<PackageArchive> {
        let entry = self.find_entry(package_request)?;
        let file = self.folder.join(&entry.file);
        let there = fs::metadata(&file).is_ok_and(|data| data.len() == entry.size);
        there.then(|| entry.to_archive(file))
    }

    fn find_entry(&self, package_request: &PackageRequest) -> Option<&BundleEntry> {
        self.manifest.packages.iter().find(|entry| {
            entry.name == package_request.name
                && entry.version == package_request.version
                && entry.archs.contains(&package_request.arch)
        })
    }

    /// Returns the reason why a package is not in the bundle, with the versions that are there.
    pub(crate) fn describe_missing(&self, package_request: &PackageRequest) -> String {
        let mut has = Vec::new();
        for entry in &self.manifest.packages {
            if entry.name != package_request.name {
                continue;
            }
            let archs: Vec<String> = entry.archs.iter().map(CpuArchitecture::to_string).collect();
            has.push(format!("{} for {}", entry.version, archs.join(" and ")));
        }
        match has[..] {
            [] => format!("has no {}", package_request.name),
            _ => format!("has only {}", has.join(", ")),
        }
    }
}

/// The reason for refusing a file without a manifest.
const NO_MANIFEST_REASON: &str =
    "is not a bundle of packages, or incomplete: it has no sdtd-packages.json";

fn bundle_error(path: &Path, why: String) -> PackageError {
    PackageError::Bundle {
        path: path.into(),
        why,
    }
}

/// Unpacks a bundle's packages and manifest atomically: into a temporary directory, which is then
/// renamed to `folder`.
fn unpack_packages(
    manifest: &BundleManifest,
    manifest_text: &str,
    file: &Path,
    folder: &Path,
) -> Result<(), PackageError> {
    let above = folder.parent().unwrap_or(folder);
    let temp_dir = tempfile::tempdir_in(above).map_err(PackageError::io(above))?;
    manifest.extract_all(file, |entry| {
        Ok(Box::new(File::create_new(
            temp_dir.path().join(&entry.file),
        )?))
    })?;
    fs::write(temp_dir.path().join(MANIFEST_FILE), manifest_text)
        .map_err(PackageError::io(folder))?;
    fs::rename(temp_dir.path(), folder).map_err(PackageError::io(folder))
}

/// Copies a stream and returns its SHA-256.
fn copy_and_hash(from: &mut impl Read, mut to: Box<dyn Write>) -> io::Result<String> {
    let mut hasher = Sha256::new();
    let mut buffer = vec![0; 1024 * 1024];
    loop {
        let count = from.read(&mut buffer)?;
        if count == 0 {
            to.flush()?;
            return Ok(to_hex(&hasher.finalize()));
        }
        hasher.update(&buffer[..count]);
        to.write_all(&buffer[..count])?;
    }
}

fn manifest_hash(packages: &[BundleEntry]) -> String {
    sha256_hex(&serde_json::to_string(packages).unwrap_or_default())
}

/// Writes a manifest whose entries were changed by `edit` (for tests).
#[cfg(test)]
pub(crate) fn edited_manifest(
    packages: &[(PackageRequest, PackageArchive)],
    edit: impl Fn(&mut BundleEntry),
) -> String {
    let mut manifest = BundleManifest::of_packages(packages);
    manifest.packages.iter_mut().for_each(edit);
    manifest.sum = manifest_hash(&manifest.packages);
    serde_json::to_string(&manifest).unwrap_or_default()
}
