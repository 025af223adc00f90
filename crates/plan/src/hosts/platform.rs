//! Determines the Python version that a host has or will get, since wheels are built for a single
//! version.

use sdtd_facts::HostFacts;
use sdtd_packages::{DEFAULT_PYTHON, HostPlatform};

/// The Python version of each Linux release, which need not be installed on the host yet.
const PYTHON_OF_RELEASE: [(&str, &str); 6] = [
    ("bullseye", "3.9"),  // Debian 11
    ("bookworm", "3.11"), // Debian 12
    ("trixie", "3.13"),   // Debian 13
    ("jammy", "3.10"),    // Ubuntu 22.04
    ("noble", "3.12"),    // Ubuntu 24.04
    ("resolute", "3.14"), // Ubuntu 26.04
];

/// The path of a Python interpreter, without its version suffix.
const INTERPRETER_PREFIX: &str = "/usr/bin/python";

/// Returns the paths `/usr/bin/python3.9` to `3.18`, which are looked for on hosts, the oldest
/// version first.
pub(crate) fn python_interpreter_paths() -> impl Iterator<Item = String> {
    (9..=18).map(|minor| format!("{INTERPRETER_PREFIX}3.{minor}"))
}

/// Returns the code name of the release of Linux that has this version of Python, such as `3.13`.
#[must_use]
pub fn release_with_python(version: &str) -> Option<&'static str> {
    let mut releases = PYTHON_OF_RELEASE.into_iter();
    releases.find_map(|(release, python)| (python == version).then_some(release))
}

/// Returns a host's architecture and Python version: the version of its Linux release, else the
/// oldest installed version, else the default.
#[must_use]
pub fn host_platform(facts: &HostFacts) -> HostPlatform {
    let mut releases = PYTHON_OF_RELEASE.into_iter();
    let of_release = releases.find(|(release, _)| facts.release == *release);
    let installed = python_interpreter_paths().find(|path| facts.markers.contains(path));
    let python_version = match (of_release, &installed) {
        (Some((_, version)), _) => version,
        (None, Some(path)) => path.trim_start_matches(INTERPRETER_PREFIX),
        (None, None) => DEFAULT_PYTHON,
    };
    HostPlatform {
        arch: facts.arch,
        python_version: python_version.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sdtd_model::id::CpuArchitecture;

    #[test]
    fn release_takes_precedence_over_installed_python() {
        let mut facts = HostFacts::bare("pi1", CpuArchitecture::Aarch64, 1024);
        assert_eq!(host_platform(&facts).python_version, DEFAULT_PYTHON);
        facts.markers.insert("/usr/bin/python3.14".to_owned());
        assert_eq!(host_platform(&facts).python_version, "3.14");
        facts.release = "bookworm".to_owned();
        assert_eq!(host_platform(&facts).python_version, "3.11");
    }
}
