//! A host's Python platform: which environment markers hold on it (PEP 508), and which wheels are
//! compatible with it (PEP 425).

use pep508_rs::pep440_rs::{Version, VersionSpecifiers};
use pep508_rs::{MarkerEnvironment, MarkerEnvironmentBuilder, MarkerTree};

use crate::CpuArchitecture;

/// The Python version that is assumed unless a host reports another: that of Debian 13.
pub const DEFAULT_PYTHON: &str = "3.13";

/// The minor version of the oldest glibc 2 on supported hosts, that of Debian 11. Wheels must not
/// need a newer one.
const MIN_GLIBC_MINOR: u32 = 31;

/// The Python patch versions of Debian 11 to 13, and of Ubuntu 22.04 and 24.04. A release stays on
/// its patch, and markers can depend on it: `redis` needs an extra package before 3.11.3.
const DISTRIBUTION_PATCHES: [&str; 5] = ["3.9.2", "3.10.12", "3.11.2", "3.12.3", "3.13.5"];

/// The architecture and the version of Python of the hosts that a package is for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPlatform {
    /// The CPU architecture for which wheels are selected.
    pub arch: CpuArchitecture,
    /// The version of Python, such as `3.11`.
    pub python_version: String,
}

impl From<CpuArchitecture> for HostPlatform {
    fn from(arch: CpuArchitecture) -> Self {
        let python_version = DEFAULT_PYTHON.to_owned();
        Self {
            arch,
            python_version,
        }
    }
}

impl HostPlatform {
    /// Returns the options that make pip choose wheels for this platform.
    pub(super) fn pip_arguments(&self) -> Vec<String> {
        let mut arguments = vec![
            "--only-binary=:all:".to_owned(),
            "--implementation=cp".to_owned(),
            format!("--python-version={}", self.full_version()),
        ];
        // Each tag is listed: pip does not add older ones.
        let tags = self.platform_tags().into_iter();
        arguments.extend(tags.map(|tag| format!("--platform={tag}")));
        arguments
    }

    /// Whether a marker, such as `python_version < "3.12"`, holds. The error says what is invalid.
    pub(super) fn satisfies(&self, marker: &str) -> Result<bool, String> {
        let marker = marker.trim();
        let tree: MarkerTree = marker
            .parse()
            .map_err(|error| format!("`{marker}` is not a valid marker: {error}"))?;
        let environment = MarkerEnvironment::try_from(MarkerEnvironmentBuilder {
            implementation_name: "cpython",
            implementation_version: self.full_version(),
            os_name: "posix",
            platform_machine: &self.machine(),
            platform_python_implementation: "CPython",
            platform_release: "",
            platform_system: "Linux",
            platform_version: "",
            python_full_version: self.full_version(),
            python_version: &self.python_version,
            sys_platform: "linux",
        });
        Ok(tree.evaluate(&environment.map_err(|error| error.to_string())?, &[]))
    }

    /// Whether the platform's Python version matches `versions`, such as `>=3.12`.
    pub(super) fn has_python_in(&self, versions: &VersionSpecifiers) -> bool {
        let own = self.full_version().parse::<Version>();
        own.is_ok_and(|own| versions.contains(&own))
    }

    /// Whether the wheel with this file name can be installed.
    pub(super) fn accepts_wheel(&self, file_name: &str) -> bool {
        let Some([pythons, abis, _]) = wheel_tags(file_name) else {
            return false;
        };
        let mut pairs = pythons
            .split('.')
            .flat_map(|python| abis.split('.').map(move |abi| (python, abi)));
        self.has_machine_for(file_name) && pairs.any(|(python, abi)| self.has_python(python, abi))
    }

    /// Whether the wheel with this file name is for the platform's architecture, with any Python.
    pub(super) fn has_machine_for(&self, file_name: &str) -> bool {
        let own = self.platform_tags();
        wheel_tags(file_name).is_some_and(|[_, _, platforms]| {
            let mut tags = platforms.split('.');
            tags.any(|tag| tag == "any" || own.iter().any(|own| own == tag))
        })
    }

    /// Returns the minor version of the platform's Python: 11 for `3.11`.
    pub(super) fn python_minor(&self) -> u32 {
        let minor = self.python_version.strip_prefix("3.");
        minor.and_then(|minor| minor.parse().ok()).unwrap_or(0)
    }

    fn has_python(&self, python: &str, abi: &str) -> bool {
        let Some((kind, minor)) = python.split_at_checked(3) else {
            return false;
        };
        let minor: u32 = minor.parse().unwrap_or(0);
        match (kind, abi) {
            ("py3", "none") | ("cp3", "abi3") => minor <= self.python_minor(),
            ("cp3", _) => minor == self.python_minor() && (abi == python || abi == "none"),
            _ => false,
        }
    }

    fn full_version(&self) -> &str {
        let line = format!("{}.", self.python_version);
        let mut patches = DISTRIBUTION_PATCHES.into_iter();
        let patch = patches.find(|patch| patch.starts_with(&line));
        patch.unwrap_or(&self.python_version)
    }

    fn machine(&self) -> String {
        match self.arch {
            CpuArchitecture::Armhf => "armv7l".to_owned(),
            other => other.to_string(),
        }
    }

    /// Lists the tags of PEP 600 and their older names, the most recent first.
    fn platform_tags(&self) -> Vec<String> {
        let machine = self.machine();
        let recent = (5..=MIN_GLIBC_MINOR).rev();
        let recent = recent.map(|minor| format!("manylinux_2_{minor}"));
        let older = ["manylinux2014", "manylinux2010", "manylinux1", "linux"].map(str::to_owned);
        let systems = recent.chain(older);
        systems.map(|name| format!("{name}_{machine}")).collect()
    }
}

/// Returns the tags for Python, the ABI and the platform that end a wheel's file name.
fn wheel_tags(file_name: &str) -> Option<[&str; 3]> {
    let mut parts = file_name.strip_suffix(".whl")?.rsplit('-');
    let platforms = parts.next()?;
    let abis = parts.next()?;
    Some([parts.next()?, abis, platforms])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wheel_compatibility_follows_its_tags() {
        let platform = HostPlatform::from(CpuArchitecture::Aarch64);
        for (tags, fits) in [
            ("py2.py3-none-any", true),
            ("py2-none-any", false),
            (
                "cp313-cp313-manylinux2014_aarch64.manylinux_2_17_aarch64",
                true,
            ),
            ("cp39-abi3-manylinux_2_28_aarch64", true),
            ("cp314-abi3-manylinux_2_28_aarch64", false),
            ("cp312-cp312-manylinux_2_17_aarch64", false),
            ("cp313-cp313t-manylinux_2_17_aarch64", false),
            ("cp313-cp313-manylinux_2_39_aarch64", false),
            ("cp313-cp313-musllinux_1_2_aarch64", false),
            ("cp313-cp313-manylinux_2_17_x86_64", false),
        ] {
            let name = format!("mill-1.0-{tags}.whl");
            assert_eq!(platform.accepts_wheel(&name), fits, "{tags}");
        }
    }
}
