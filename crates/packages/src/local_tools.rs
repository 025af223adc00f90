//! The programs on the operator's machine that fetch packages, and whether they are there.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use super::package_cache::find_own_program;
use super::{PackageCache, PackageError, PackageRequest, PackageSource};

/// A program that fetches or builds locked packages on the operator's machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LocalTool {
    /// Maven, for jars.
    Maven,
    /// Go, for programs that are written in it.
    Go,
    /// pip, for Python's wheels and source distributions.
    Pip,
}

impl LocalTool {
    /// Returns the tool that a source takes; `None` if it takes none of them.
    pub(crate) fn of_source(source: &PackageSource) -> Option<Self> {
        match source {
            PackageSource::Maven { .. } => Some(Self::Maven),
            PackageSource::Go(_) => Some(Self::Go),
            PackageSource::Pip(_) | PackageSource::Wheels(_) => Some(Self::Pip),
            _ => None,
        }
    }

    /// Returns the name of the command, such as `mvn`.
    #[must_use]
    pub fn command(self) -> &'static str {
        match self {
            Self::Maven => "mvn",
            Self::Go => "go",
            Self::Pip => "pip3",
        }
    }

    /// Returns the name of Debian's package of it, such as `maven`.
    #[must_use]
    pub fn debian_package(self) -> &'static str {
        match self {
            Self::Maven => "maven",
            Self::Go => "golang-go",
            Self::Pip => "python3-pip",
        }
    }
}

/// What keeps this machine from a package, as far as it shows without the network.
#[derive(Debug)]
pub enum PackageObstacle {
    /// The locked source takes a tool that is not installed.
    MissingTool {
        /// The tool.
        tool: LocalTool,
        /// Whether another source does without it.
        has_other_source: bool,
    },
    /// The package can't be made here, whatever is installed.
    Impossible(PackageError),
}

impl PackageCache {
    /// Returns what keeps this machine from a package; `None` if it has the package, or all that it
    /// takes to fetch it. Downloads nothing.
    #[must_use]
    pub fn find_obstacle(&self, request: &PackageRequest) -> Option<PackageObstacle> {
        // What is wrong with the user's own files is reported when they are read.
        if self.has_bundle_or_package(request) {
            return None;
        }
        let sources = &request.sources;
        let mut places = sources
            .iter()
            .map(|source| self.cache_path(request, source));
        if places.any(|place| place.is_ok_and(|file| file.exists())) {
            return None;
        }

        if sources[..] == [PackageSource::OwnProgram] {
            let error = find_own_program(request.arch).err();
            return error.map(PackageObstacle::Impossible);
        }
        let tool = LocalTool::of_source(sources.first()?).filter(|tool| !self.has_tool(*tool))?;
        let has_other_source = sources
            .iter()
            .any(|source| LocalTool::of_source(source).is_none_or(|tool| self.has_tool(tool)));
        Some(PackageObstacle::MissingTool {
            tool,
            has_other_source,
        })
    }

    pub(crate) fn has_tool(&self, tool: LocalTool) -> bool {
        let program = match tool {
            LocalTool::Maven => &self.maven,
            _ => Path::new(tool.command()),
        };
        let path = std::env::var_os("PATH").unwrap_or_default();
        std::env::split_paths(&path).any(|folder| {
            let data = folder.join(program).metadata();
            data.is_ok_and(|data| data.is_file() && data.permissions().mode() & 0o111 != 0)
        })
    }
}
