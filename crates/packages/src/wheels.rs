//! Python requirements for hosts: resolved into a lock file, and installed from it, by the
//! operator's own `pip`.
//!
//! Only wheels are used, so no code of a requirement runs on this machine, and its architecture
//! does not matter.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::Path;

use serde_json::Value as Json;

use super::pip::run_pip;
use super::{CpuArchitecture, PackageError, WheelSet};

/// The version of Python that is assumed if no host says another one: that of Debian 13.
pub const USUAL_PYTHON: &str = "3.13";

/// The minor version of the oldest glibc 2 on supported hosts, that of Debian 11. Wheels must not
/// need a newer one.
const OLDEST_GLIBC: u32 = 31;

/// The architecture and the version of Python of the hosts that a package is for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPlatform {
    /// The architecture.
    pub arch: CpuArchitecture,
    /// The version of Python, such as `3.11`.
    pub python_version: String,
}

impl From<CpuArchitecture> for HostPlatform {
    fn from(arch: CpuArchitecture) -> Self {
        let python_version = USUAL_PYTHON.to_owned();
        Self {
            arch,
            python_version,
        }
    }
}

impl HostPlatform {
    fn install_arguments(&self, target: &Path) -> Vec<String> {
        let machine = match self.arch {
            CpuArchitecture::Armhf => "armv7l".to_owned(),
            other => other.to_string(),
        };
        let mut arguments = vec![
            "install".to_owned(),
            "--only-binary=:all:".to_owned(),
            "--implementation=cp".to_owned(),
            format!("--python-version={}", self.python_version),
            format!("--target={}", target.display()),
        ];

        // Each tag of PEP 600 is listed: pip does not add older ones, and would silently take older
        // releases.
        for minor in (5..=OLDEST_GLIBC).rev() {
            arguments.push(format!("--platform=manylinux_2_{minor}_{machine}"));
        }
        arguments.push(format!("--platform=manylinux2014_{machine}"));
        arguments.push(format!("--platform=linux_{machine}"));
        arguments
    }
}

/// Installs the wheels of a lock file below `tree`; fails if one is missing or has another hash.
/// The lock file is written beside `tree`.
pub(crate) async fn install_wheels(
    wheels: &WheelSet,
    arch: CpuArchitecture,
    tree: &Path,
) -> Result<(), PackageError> {
    let target = tree.join(&wheels.into);
    let lock = tree.with_file_name("requirements.txt");
    fs::create_dir_all(&target).map_err(PackageError::io(&target))?;
    fs::write(&lock, &wheels.lock).map_err(PackageError::io(&lock))?;

    let platform = HostPlatform {
        arch,
        python_version: wheels.python_version.clone(),
    };
    let mut arguments = platform.install_arguments(&target);
    arguments.extend(["--no-deps", "--require-hashes", "--no-compile"].map(str::to_owned));
    arguments.push(format!("--requirement={}", lock.display()));
    run_pip(&arguments, Path::new(".")).await?;

    let scripts = target.join("bin");
    use_hosts_interpreter(&scripts).map_err(PackageError::io(&scripts))
}

/// pip writes this machine's Python into the `#!` line of each script, which hosts don't have.
fn use_hosts_interpreter(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let path = entry?.path();
        // A file that is no text is no script.
        let text = fs::read_to_string(&path).unwrap_or_default();
        if let Some((first_line, rest)) = text.split_once('\n')
            && first_line.starts_with("#!")
            && first_line.contains("python")
        {
            fs::write(&path, format!("#!/usr/bin/python3\n{rest}"))?;
        }
    }
    Ok(())
}

/// The SHA-256 of each wheel, by the requirement that it satisfies, such as `mill==1.0`.
type HashesByRequirement = BTreeMap<String, BTreeSet<String>>;

/// Resolves requirements to the same versions for all platforms, and returns the text of a lock
/// file with their hashes. The first platform decides the versions.
///
/// # Errors
/// [`PackageError::Tool`] if pip can't be run, or finds no wheel of a requirement for a platform.
pub async fn lock_requirements(
    requirements: &Path,
    platforms: &[HostPlatform],
) -> Result<String, PackageError> {
    let work = tempfile::tempdir().map_err(PackageError::io(&std::env::temp_dir()))?;
    let chosen = work.path().join("chosen");
    let report = work.path().join("report");
    let mut hashes = HashesByRequirement::new();

    for platform in platforms {
        // What earlier platforms have chosen binds this one.
        let pins: String = hashes.keys().map(|pin| format!("{pin}\n")).collect();
        fs::write(&chosen, pins).map_err(PackageError::io(&chosen))?;

        let mut arguments = platform.install_arguments(&work.path().join("unused"));
        arguments.extend([
            "--dry-run".to_owned(),
            "--ignore-installed".to_owned(),
            format!("--report={}", report.display()),
            format!("--constraint={}", chosen.display()),
            format!("--requirement={}", requirements.display()),
        ]);
        let resolved = run_pip(&arguments, Path::new(".")).await;
        resolved.map_err(|error| PackageError::Tool {
            why: format!(
                "for Python {} on {}: {error}",
                platform.python_version, platform.arch
            ),
        })?;

        let text = fs::read_to_string(&report).map_err(PackageError::io(&report))?;
        add_reported_hashes(&text, &mut hashes).map_err(|why| PackageError::Tool { why })?;
    }

    let mut lock = String::new();
    for (requirement, of_wheels) in hashes {
        lock += &requirement;
        for hash in of_wheels {
            lock += &format!(" \\\n    --hash=sha256:{hash}");
        }
        lock.push('\n');
    }
    Ok(lock)
}

fn add_reported_hashes(report: &str, hashes: &mut HashesByRequirement) -> Result<(), String> {
    let report: Json =
        serde_json::from_str(report).map_err(|error| format!("pip's report: {error}"))?;
    for item in report["install"].as_array().into_iter().flatten() {
        let name = item["metadata"]["name"].as_str().unwrap_or_default();
        let version = item["metadata"]["version"].as_str().unwrap_or_default();
        let hash = item["download_info"]["archive_info"]["hash"].as_str();
        let hash = hash
            .and_then(|hash| hash.strip_prefix("sha256="))
            .ok_or_else(|| format!("pip knows no SHA-256 of {name} {version}"))?;
        let requirement = format!("{}=={version}", name.to_lowercase().replace('_', "-"));
        hashes.entry(requirement).or_default().insert(hash.into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(name: &str, hash: &str) -> String {
        let item = serde_json::json!({
            "metadata": { "name": name, "version": "1.0" },
            "download_info": { "archive_info": { "hash": hash } },
        });
        serde_json::json!({ "install": [item] }).to_string()
    }

    #[test]
    fn the_wheels_of_all_platforms_are_listed_under_one_requirement() {
        let mut hashes = HashesByRequirement::new();
        add_reported_hashes(&report("My_Mill", "sha256=aa"), &mut hashes).unwrap();
        add_reported_hashes(&report("my-mill", "sha256=bb"), &mut hashes).unwrap();
        assert_eq!(Vec::from_iter(&hashes["my-mill==1.0"]), ["aa", "bb"]);
        assert!(add_reported_hashes(&report("other", "md5=cc"), &mut hashes).is_err());
    }

    #[test]
    fn scripts_get_the_interpreter_of_the_hosts() {
        let folder = tempfile::tempdir().unwrap();
        let (script, other) = (folder.path().join("a"), folder.path().join("b"));
        fs::write(&script, "#!/home/me/venv/bin/python3.12\nmain()\n").unwrap();
        fs::write(&other, "#!/bin/sh\npython3\n").unwrap();
        use_hosts_interpreter(folder.path()).unwrap();
        let texts = [script, other].map(|path| fs::read_to_string(path).unwrap());
        assert_eq!(
            texts,
            ["#!/usr/bin/python3\nmain()\n", "#!/bin/sh\npython3\n"]
        );
    }
}
