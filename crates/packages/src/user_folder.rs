//! Finds a package's file in the user's folder of packages.

use std::fs;
use std::path::{Path, PathBuf};

use super::request::arch_in_file_name;
use super::{CpuArchitecture, PackageError, PackageRequest, PackageSource};

/// The file extensions of supported archives.
const ARCHIVE_EXTENSIONS: [&str; 3] = [".tar", ".tgz", ".tar.gz"];

/// Name suffixes of source and documentation archives, which are never installed.
const IGNORED_SUFFIXES: [&str; 5] = ["-src", "-source", "-sources", "-site-docs", "-javadoc"];

/// How well a file's name fits a package, the best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NameFit {
    /// The name equals that of upstream's archive.
    Upstream,
    /// The name is `<name>-<version>` plus an archive extension.
    Exact,
    /// The name starts with `<name>-<version>`.
    Prefix,
    /// The name matches a pattern of the catalog, and includes the architecture.
    PatternWithArchitecture,
    Pattern,
}

impl NameFit {
    fn of(file: &str, request: &PackageRequest) -> Option<Self> {
        let PackageRequest { name, version, .. } = request;
        if request
            .sources
            .iter()
            .any(|source| source.file_name() == Some(file))
        {
            Some(Self::Upstream)
        } else if strip_archive_ending(file) == Some(format!("{name}-{version}").as_str()) {
            Some(Self::Exact)
        } else if starts_with_version(file, name, version) {
            Some(Self::Prefix)
        } else if !request
            .file_names
            .iter()
            .any(|pattern| matches_pattern(pattern, file))
        {
            None
        } else if arch_in_file_name(file).is_some() {
            Some(Self::PatternWithArchitecture)
        } else {
            Some(Self::Pattern)
        }
    }
}

/// Finds the file in the user's folder that fits a package best; `None` if none fits, an error if
/// several tie.
pub(crate) fn find_package_file(
    folder: &Path,
    package_request: &PackageRequest,
) -> Result<Option<PathBuf>, PackageError> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder).map_err(PackageError::io(folder))? {
        let entry = entry.map_err(PackageError::io(folder))?;
        names.extend(entry.file_name().into_string().ok());
    }

    names.retain(|name| is_usable_archive(name, package_request.arch));
    // The main archive of a multi-part source is not a package; it only replaces its download.
    let sources = package_request.sources.iter();
    for part in sources.filter_map(PackageSource::main_part) {
        names.retain(|name| part.file_name() != Some(name));
    }

    let Some(best) = names
        .iter()
        .filter_map(|name| NameFit::of(name, package_request))
        .min()
    else {
        return Ok(None);
    };
    names.retain(|name| NameFit::of(name, package_request) == Some(best));
    if let [name] = &names[..] {
        return Ok(Some(folder.join(name)));
    }

    names.sort();
    Err(PackageError::Ambiguous {
        folder: folder.into(),
        files: names,
    })
}

/// Whether a file has the same name as the archive that this source downloads.
pub(crate) fn is_named_by(file: &Path, source: &PackageSource) -> bool {
    file.file_name().and_then(|name| name.to_str()) == source.file_name()
}

fn strip_archive_ending(name: &str) -> Option<&str> {
    ARCHIVE_EXTENSIONS
        .iter()
        .find_map(|ending| name.strip_suffix(ending))
}

/// Whether `name` is a tar archive, not of sources or docs, and not for another architecture.
fn is_usable_archive(name: &str, arch: CpuArchitecture) -> bool {
    let fits = arch_in_file_name(name).is_none_or(|named| named == arch);
    fits && strip_archive_ending(name)
        .is_some_and(|stem| !IGNORED_SUFFIXES.iter().any(|other| stem.ends_with(other)))
}

/// Whether a name starts with `<name>-<version>`, and not with a longer version: 3.9.1 is not
/// 3.9.10.
fn starts_with_version(file: &str, name: &str, version: &str) -> bool {
    let rest = file
        .strip_prefix(name)
        .and_then(|rest| rest.strip_prefix('-'));
    let rest = rest.and_then(|rest| rest.strip_prefix(version));
    rest.is_some_and(|rest| rest.starts_with(['-', '_']) || ARCHIVE_EXTENSIONS.contains(&rest))
}

/// Whether a whole file name matches a pattern with `*` and `?`.
pub(crate) fn matches_pattern(pattern: &str, name: &str) -> bool {
    let mut rest = pattern.chars();
    match rest.next() {
        None => name.is_empty(),
        Some('*') => {
            let rest = rest.as_str();
            let mut ends = name.char_indices().map(|(at, _)| at).chain([name.len()]);
            ends.any(|at| matches_pattern(rest, &name[at..]))
        }
        Some(c) => {
            let mut chars = name.chars();
            chars.next().is_some_and(|first| c == '?' || c == first)
                && matches_pattern(rest.as_str(), chars.as_str())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::support::request;

    fn choose(package_request: &PackageRequest, files: &[&str]) -> Result<Option<String>, String> {
        let dir = tempfile::tempdir().unwrap();
        for file in files {
            fs::write(dir.path().join(file), "").unwrap();
        }
        let found = find_package_file(dir.path(), package_request).map_err(|e| e.to_string())?;
        Ok(found.map(|path| path.file_name().unwrap().to_str().unwrap().to_owned()))
    }

    #[test]
    fn package_file_is_found_by_each_name_form() {
        let mut mill = request("mill", "3.9.1");
        mill.file_names = vec!["mill_2.1?-3.9.1.t*".into()];
        let some = |name: &str| Ok(Some(name.to_owned()));
        assert_eq!(
            choose(&mill, &["mill-3.9.10.tgz", "mill-3.9.1.zip"]),
            Ok(None)
        );
        assert_eq!(
            choose(&mill, &["mill-3.9.10.tgz", "mill-3.9.1.tgz"]),
            some("mill-3.9.1.tgz")
        );
        assert_eq!(
            choose(&mill, &["mill_2.13-3.9.1.tgz", "mill_2.13-3.9.1-src.tgz"]),
            some("mill_2.13-3.9.1.tgz")
        );
        let both = choose(&mill, &["mill-3.9.1-a.tar", "mill-3.9.1-b.tgz"]).unwrap_err();
        assert!(
            both.ends_with("match: mill-3.9.1-a.tar, mill-3.9.1-b.tgz"),
            "{both}"
        );
        let other = choose(&mill, &["mill-3.9.1-aarch64.tgz", "mill-3.9.1-x64.tgz"]);
        assert_eq!(other, some("mill-3.9.1-x64.tgz"));
    }

    #[test]
    fn upstream_file_name_takes_precedence() {
        let mut wanted = request("loom", "3.8.4");
        wanted.sources = vec![PackageSource::Archive {
            url: "http://127.0.0.1/x/apache-loom-3.8.4-bin.tar.gz".into(),
            sha512: None,
            sums: None,
            sha256: None,
            strip: 1,
        }];
        let files = ["loom-3.8.4.tar", "apache-loom-3.8.4-bin.tar.gz"];
        assert_eq!(choose(&wanted, &files), Ok(Some(files[1].into())));
    }
}
