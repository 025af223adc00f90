//! What keeps this machine from a package, found out before any download.

use super::local_tools::LocalTool;
use super::package_cache::find_own_program;
use super::{PackageCache, PackageError, PackageRequest, PackageSource};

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
}
