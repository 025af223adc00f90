//! Finds the operator's JDK and its version, without running it.

use std::fs;
use std::path::{Path, PathBuf};

/// The folder and the version of a JDK with `jlink` on the machine that runs sdtd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InstalledJdk {
    pub(crate) home: PathBuf,
    /// The full version, as in `17.0.15+6-Debian-1deb12u1`.
    pub(crate) version: String,
}

/// Returns the first JDK of a major version such as `17`; for a patch such as `17.0.3`, the first
/// that has at least this patch. The error lists the installed versions.
pub(crate) fn find_jdk(version: &str, homes: &[PathBuf]) -> Result<InstalledJdk, String> {
    let mut other_versions = Vec::new();
    for home in homes {
        match InstalledJdk::open(home) {
            Some(jdk) if jdk.provides(version) => return Ok(jdk),
            Some(jdk) => other_versions.push(format!("{} in {}", jdk.version, home.display())),
            None => {}
        }
    }

    other_versions.dedup();
    let wanted = format!("this needs a JDK {version} with jlink");
    Err(match other_versions[..] {
        [] => format!("{wanted}, but none is installed here"),
        _ => format!(
            "{wanted}, but only {} is installed here",
            other_versions.join(", ")
        ),
    })
}

/// Lists the folders that may have a JDK: `JAVA_HOME`, those in the PATH, and `/usr/lib/jvm/*`.
pub(crate) fn candidate_homes() -> Vec<PathBuf> {
    let named = std::env::var_os("JAVA_HOME").map(PathBuf::from);
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path)
        .flat_map(|folder| [folder.join("javac"), folder.join("jlink")])
        .filter_map(|tool| Some(tool.canonicalize().ok()?.parent()?.parent()?.to_owned()));
    let mut installed: Vec<PathBuf> = fs::read_dir("/usr/lib/jvm")
        .into_iter()
        .flatten()
        .filter_map(|entry| Some(entry.ok()?.path()))
        .collect();
    installed.sort();
    named.into_iter().chain(found).chain(installed).collect()
}

impl InstalledJdk {
    fn provides(&self, version: &str) -> bool {
        let major = major_version(version);
        major_version(&self.version) == major
            && (version == major || leading_numbers(&self.version) >= leading_numbers(version))
    }

    /// Reads the version of the JDK in a folder; `None` if there is none with `jlink`.
    fn open(home: &Path) -> Option<Self> {
        if !home.join("bin/jlink").is_file() {
            return None;
        }
        let text = fs::read_to_string(home.join("release")).ok()?;
        let value = |key: &str| {
            let line = text
                .lines()
                .find_map(|line| line.strip_prefix(key)?.strip_prefix('='))?;
            Some(line.trim().trim_matches('"').to_owned())
        };

        let mut version = value("JAVA_RUNTIME_VERSION").or_else(|| value("JAVA_VERSION"))?;
        if let Some(vendor) = value("IMPLEMENTOR").filter(|vendor| !vendor.is_empty()) {
            version.push_str(&format!(" ({vendor})"));
        }
        Some(Self {
            home: home.into(),
            version,
        })
    }
}

/// Returns the numbers before a version's build: 17, 0 and 15 of `17.0.15+6`.
fn leading_numbers(version: &str) -> Vec<u64> {
    let mut parts = version.split(|c: char| !c.is_ascii_digit() && c != '.');
    let numbers = parts.next().unwrap_or_default().split('.');
    numbers.filter_map(|number| number.parse().ok()).collect()
}

/// Returns the major version: 17 of `17.0.15+6`, 8 of `1.8.0_402`.
fn major_version(version: &str) -> &str {
    let version = version.strip_prefix("1.").unwrap_or(version);
    version
        .split(|c: char| !c.is_ascii_digit())
        .next()
        .unwrap_or(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jdk_with_requested_major_version_is_found() {
        let dir = tempfile::tempdir().unwrap();
        let home = |name: &str, release: &str| {
            let home = dir.path().join(name);
            fs::create_dir_all(home.join("bin")).unwrap();
            fs::write(home.join("bin/jlink"), "").unwrap();
            fs::write(home.join("release"), release).unwrap();
            home
        };
        let old = home("8", "JAVA_VERSION=\"1.8.0_402\"\n");
        let new = home(
            "17",
            "IMPLEMENTOR=\"X\"\nJAVA_RUNTIME_VERSION=\"17.0.15+6\"\n",
        );
        let homes = [dir.path().join("none"), old, new.clone()];
        let jdk = find_jdk("17", &homes).unwrap();
        assert_eq!(
            jdk,
            InstalledJdk {
                home: new,
                version: "17.0.15+6 (X)".into()
            }
        );
        assert_eq!(find_jdk("17.0.3", &homes).unwrap(), jdk);
        assert_eq!(find_jdk("17.0.15", &homes).unwrap(), jdk);
        assert!(find_jdk("17.0.16", &homes).is_err());
        let why = find_jdk("21", &homes).unwrap_err();
        assert!(
            why.starts_with("this needs a JDK 21 with jlink, but only 1.8.0_402 in"),
            "{why}"
        );
        assert!(
            find_jdk("21", &[])
                .unwrap_err()
                .ends_with("none is installed here")
        );
    }
}
