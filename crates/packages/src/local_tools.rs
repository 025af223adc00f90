//! The tools on the operator's machine that fetch packages, and whether they are installed.

use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use sdtd_model::{OperatorProgram, OperatorSystem};

use super::{PackageCache, PackageError, PackageSource};

/// A program that fetches or builds locked packages on the operator's machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LocalTool {
    /// Maven, for jars.
    Maven,
    /// Go, for Go programs.
    Go,
    /// pip, for Python's wheels and source distributions.
    Pip,
}

impl LocalTool {
    /// Returns the tool that a source requires; `None` if it requires none of these.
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

    /// Returns how to get the tool on this machine, as the end of a sentence.
    #[must_use]
    pub fn install_advice(self) -> String {
        OperatorSystem::current(Path::exists).install_advice(match self {
            Self::Maven => OperatorProgram::Maven,
            Self::Go => OperatorProgram::Go,
            Self::Pip => OperatorProgram::Pip,
        })
    }

    /// Returns the error for a tool that could not be started.
    pub(crate) fn start_error(self, error: &io::Error) -> PackageError {
        let command = self.command();
        let why = match error.kind() {
            io::ErrorKind::NotFound => {
                format!(
                    "`{command}` is not installed here: {}",
                    self.install_advice()
                )
            }
            _ => format!("`{command}` can't be run: {error}"),
        };
        PackageError::Tool { why }
    }
}

impl PackageCache {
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
