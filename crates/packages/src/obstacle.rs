//! Detects, before any download, why this machine can't get a package.

use super::local_tools::LocalTool;
use super::package_cache::find_own_program;
use super::pip_program::PipProgram;
use super::{PackageCache, PackageError, PackageRequest, PackageSource};

/// A reason why this machine can't get a package, detectable without network access.
#[derive(Debug)]
pub enum PackageObstacle {
    /// The locked source requires a tool that is not installed.
    MissingTool {
        /// The required tool that is not installed on the operator's machine.
        tool: LocalTool,
        /// Whether another source works without the missing tool.
        has_other_source: bool,
    },
    /// The locked source is a source distribution, and the Python of `pip3` may be too old for it.
    OldPython {
        /// The minor version of that Python 3.
        minor: u32,
    },
    /// The package can't be built on this machine, whichever tools are installed.
    Impossible(PackageError),
}

impl PackageCache {
    /// Returns why this machine can't get a package; `None` if it has the package or the tools to
    /// fetch it. Downloads nothing.
    #[must_use]
    pub fn find_obstacle(&self, request: &PackageRequest) -> Option<PackageObstacle> {
        // Problems with user-supplied files are reported when the files are read.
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
        if matches!(sources.first(), Some(PackageSource::Pip(_)))
            && let Some(minor) = PipProgram::of_this_machine().old_python
        {
            return Some(PackageObstacle::OldPython { minor });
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
}
