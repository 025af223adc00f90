//! The request for a package, and the sources that may have it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::id::CpuArchitecture;

use super::checksums::{ExpectedChecksum, find_published_checksum};
use super::download::APACHE_ARCHIVE;

/// A request for one version of a package, for one architecture.
#[derive(Clone, Debug)]
pub struct PackageRequest {
    /// The package's name, as in `mill`.
    pub name: String,
    /// The package's version; for a Java runtime the major version is enough.
    pub version: String,
    /// The architecture of the target hosts.
    pub arch: CpuArchitecture,
    /// The sources to download or build the package from, in order of preference.
    pub sources: Vec<PackageSource>,
    /// The file that the user named for this package. If there is one, nothing else is tried.
    pub given: Option<PathBuf>,
    /// Patterns (`*`, `?`) for the package's file in the user's folder, if it is not named
    /// `<name>-<version>…`.
    pub file_names: Vec<String>,
    /// SHA-256 prefixes of the packages of this version that the cluster runs. A matching package
    /// is preferred if any source provides it.
    pub in_use: Vec<String>,
}

impl PackageRequest {
    /// Whether the cluster has the package with this SHA-256.
    pub(crate) fn is_in_use(&self, sha256: &str) -> bool {
        self.in_use.iter().any(|digits| sha256.starts_with(digits))
    }

    /// Removes the sources that lack something that one of `services` needs. Returns a user-facing
    /// description of what they lack; `None` if nothing was removed.
    pub fn remove_incomplete_sources(&mut self, services: &[&str]) -> Option<String> {
        let mut lacking = None;
        self.sources.retain(|source| {
            let PackageSource::Parts { lacks, .. } = source else {
                return true;
            };
            let needed = services.iter().find_map(|service| lacks.get(*service));
            lacking = needed.cloned().or(lacking.take());
            needed.is_none()
        });
        lacking
    }
}

/// Returns the architecture that a file's name has as a whole word: `arm`, but not `charm`.
pub(crate) fn arch_in_file_name(name: &str) -> Option<CpuArchitecture> {
    const ARCHITECTURE_NAMES: [(&str, CpuArchitecture); 9] = [
        ("x86_64", CpuArchitecture::X86_64),
        ("amd64", CpuArchitecture::X86_64),
        ("x64", CpuArchitecture::X86_64),
        ("aarch64", CpuArchitecture::Aarch64),
        ("arm64", CpuArchitecture::Aarch64),
        ("armhf", CpuArchitecture::Armhf),
        ("armv7", CpuArchitecture::Armhf),
        ("armv7l", CpuArchitecture::Armhf),
        ("arm", CpuArchitecture::Armhf),
    ];

    let name = name.to_lowercase();
    ARCHITECTURE_NAMES
        .iter()
        .find(|(word, _)| contains_word(&name, word))
        .map(|(_, arch)| *arch)
}

fn contains_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(|c: char| c.is_ascii_alphanumeric())
            && !text[at + word.len()..].starts_with(|c: char| c.is_ascii_alphanumeric())
    })
}

/// Returns the server's name in an address, with its port if it has one.
pub(crate) fn server_of_url(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split('/').next().unwrap_or(rest)
}

/// Where a package comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum PackageSource {
    /// A release archive, as its makers publish it.
    Archive {
        /// Where it is downloaded from.
        url: String,
        /// Its SHA-512, in hex.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sha512: Option<String>,
        /// Where its makers publish its SHA-512 or SHA-256; asked only where no checksum is given.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sums: Option<String>,
        /// Its SHA-256, in hex.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sha256: Option<String>,
        /// Leading path components to drop when it is unpacked.
        #[serde(default = "one")]
        strip: usize,
    },
    /// Files of several release archives, packed into one.
    Parts {
        /// The archives, the service's own first.
        parts: Vec<ArchivePart>,
        /// What none of them has, for people, by the other service for which it is needed.
        #[serde(default)]
        lacks: BTreeMap<String, String>,
    },
    /// Jars from a Maven repository, each locked by its SHA-256.
    Maven {
        /// The text of the lock file.
        lock: String,
        /// The folder of the tree that the jars go to, as in `lib`.
        into: String,
    },
    /// A folder of a source distribution that `pip` fetches.
    Pip(PipDistribution),
    /// Python packages that `pip` fetches as wheels, each locked by its SHA-256.
    Wheels(WheelSet),
    /// A program that `go` builds.
    Go(GoProgram),
    /// Files of the catalog itself, packed as they are.
    Files {
        /// Texts, by path.
        texts: BTreeMap<String, String>,
        /// Files of this machine, by path: what is no text.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        others: BTreeMap<String, PathBuf>,
        /// The targets of symbolic links, by path.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        links: BTreeMap<String, PathBuf>,
        /// The texts of lock files, by the folder that gets their jars from a Maven repository.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        locks: BTreeMap<String, String>,
    },
    /// The running program as `bin/sdtd`, for the operator's own architecture.
    OwnProgram,
    /// A Java runtime linked from the operator's own JDK, for the operator's own architecture.
    Jlink {
        /// The modules it has; those they need are added.
        modules: Vec<String>,
    },
}

/// A release archive, and the files of it that go into a package.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ArchivePart {
    /// The archive: a [`PackageSource::Archive`].
    pub archive: PackageSource,
    /// Patterns (`*`, `?`) for paths below its top folder. Without any, the whole tree is taken.
    pub take: Vec<String>,
    /// The folder of the package that gets them, as in `lib`; empty for its top.
    pub into: String,
}

/// A source distribution of Python, and the folder of it that makes a package.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PipDistribution {
    /// The name and exact version, such as `mill==1.0`.
    pub requirement: String,
    /// The SHA-256 of its archive, in hex.
    pub sha256: String,
    /// The folder, below the archive's top folder.
    pub folder: String,
}

/// The wheels of a lock file, for one version of Python.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WheelSet {
    /// The text of the lock file: pip's requirements, each with its hashes.
    pub lock: String,
    /// The version of Python on the hosts, such as `3.11`.
    pub python_version: String,
    /// The folder of the package, such as `lib`.
    pub into: String,
    /// Folders of this machine with wheels that no index has.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub local_folders: BTreeSet<PathBuf>,
}

/// A program that is written in Go: its import path with the version, and its build tags.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GoProgram {
    /// The import path and exact version, such as `example.org/mill/cmd/mill@v1.0.0`.
    pub package: String,
    /// The build tags.
    pub tags: Vec<String>,
}

/// The default of `strip`: most archives have one top-level directory.
fn one() -> usize {
    1
}

impl PackageSource {
    /// Gives an archive without a checksum the one that `checksums` has for its file name, if any.
    /// `checksums` has lines as `sha256sum` and `sha512sum` print them.
    #[must_use]
    pub fn pinned_by(mut self, checksums: &str) -> Self {
        let pinned = self
            .file_name()
            .and_then(|file| find_published_checksum(checksums, file));
        if let Self::Archive {
            sha512: sha512 @ None,
            sha256: sha256 @ None,
            ..
        } = &mut self
        {
            match pinned.map(ExpectedChecksum::from_length) {
                Some(ExpectedChecksum::Sha256(sum)) => *sha256 = Some(sum),
                Some(ExpectedChecksum::Sha512(sum)) => *sha512 = Some(sum),
                None => {}
            }
        }
        self
    }

    /// Returns the SHA-256 of the source's package if it is known without fetching it.
    pub(crate) fn pinned_sha256(&self) -> Option<String> {
        match self {
            Self::Archive { sha256, .. } => sha256.as_deref().map(str::to_ascii_lowercase),
            _ => None,
        }
    }

    /// Returns the service's own archive if the source has several; `None` for other sources.
    pub(crate) fn main_part(&self) -> Option<&Self> {
        match self {
            Self::Parts { parts, .. } => parts.first().map(|part| &part.archive),
            _ => None,
        }
    }

    /// Describes the source for messages: an archive by its full address, others by their kind.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Archive { url, .. } => format!("archive {url}"),
            Self::Parts { parts, .. } => {
                let names = parts.iter().filter_map(|part| part.archive.file_name());
                format!("files of {}", names.collect::<Vec<_>>().join(", "))
            }
            Self::Maven { .. } => "Maven repository".into(),
            Self::Pip(_) => "pip".into(),
            Self::Wheels(wheels) => format!("pip (wheels for Python {})", wheels.python_version),
            Self::Go(_) => "go install, which can take minutes".into(),
            Self::Files { .. } => "the catalog".into(),
            Self::OwnProgram => "this program".into(),
            Self::Jlink { .. } => "jlink of the local JDK".into(),
        }
    }

    /// Describes the source for progress messages: an archive only by its server's name.
    pub(crate) fn describe_briefly(&self) -> String {
        match self {
            Self::Archive { url, .. } if url.starts_with(APACHE_ARCHIVE) => {
                "Apache's download sites".into()
            }
            Self::Archive { url, .. } => server_of_url(url).to_owned(),
            Self::Parts { .. } => "upstream's archives".into(),
            Self::Maven { .. } => "the Maven repository".into(),
            _ => self.describe(),
        }
    }

    /// Returns the file name in an archive's address; `None` for other sources.
    pub(crate) fn file_name(&self) -> Option<&str> {
        match self {
            Self::Archive { url, .. } => {
                let path = url.split(['?', '#']).next().unwrap_or(url);
                path.rsplit('/').next().filter(|name| !name.is_empty())
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn architecture_is_detected_in_file_name() {
        let of = arch_in_file_name;
        assert_eq!(
            of("OpenJDK17U-jre_x64_linux_hotspot_17.0.15_6.tar.gz"),
            Some(CpuArchitecture::X86_64)
        );
        assert_eq!(
            of("OpenJDK17U-jre_aarch64_linux.tar.gz"),
            Some(CpuArchitecture::Aarch64)
        );
        assert_eq!(
            of("OpenJDK17U-jre_arm_linux.tar.gz"),
            Some(CpuArchitecture::Armhf)
        );
        assert_eq!(of("mill-1-armv7l.tar.gz"), Some(CpuArchitecture::Armhf));
        assert_eq!(of("charm-1.0.tar.gz"), None);
        assert_eq!(of("mill_2.13-3.9.1.tgz"), None);
    }

    #[test]
    fn package_source_is_parsed_from_yaml() {
        let archive: PackageSource =
            serde_yaml::from_str("archive: { url: 'http://127.0.0.1/a/mill-1.tgz' }").unwrap();
        assert_eq!(archive.file_name(), Some("mill-1.tgz"));
        assert!(matches!(archive, PackageSource::Archive { strip: 1, .. }));
        assert!(serde_yaml::from_str::<PackageSource>("jlink: { modules: [], extra: 1 }").is_err());
    }
}
