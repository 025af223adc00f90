//! Python requirements for hosts: resolved into a lock file by `uv`, and installed from it by the
//! operator's own `pip`.
//!
//! 1. Markers and tags are evaluated for the hosts, never for this machine (`platform.rs`).
//! 2. A deploy installs only wheels, by name, version and hash (`pip_requirement.rs`), so it runs
//!    no code of a requirement here.
//! 3. A requirement without a wheel is built once, while it is locked, and kept as a file of the
//!    app (`lock.rs`).

mod lock;
mod platform;
mod uv;

use std::fs;
use std::io::{self, Read as _};
use std::path::Path;

use super::pip::run_pip;
use super::pip_requirement::IndexRequirement;
use super::{CpuArchitecture, PackageError, WheelSet};

pub use lock::{CodePolicy, RequirementsLockError, lock_requirements};
pub use platform::{DEFAULT_PYTHON, HostPlatform};

/// The maximum size of a wheel's list of entry points, in bytes.
const MAX_ENTRY_POINTS_BYTES: u64 = 1 << 20;

/// Installs the wheels of a lock file below `tree`; fails if one is missing or has another hash.
/// The lock file is written beside `tree`.
pub(crate) async fn install_wheels(
    wheels: &WheelSet,
    arch: CpuArchitecture,
    tree: &Path,
) -> Result<(), PackageError> {
    let platform = HostPlatform {
        arch,
        python_version: wheels.python_version.clone(),
    };
    let requirements = requirements_for_platform(&wheels.lock, &platform)
        .map_err(|why| PackageError::Refused { why })?;

    let target = tree.join(&wheels.into);
    let lock = tree.with_file_name("requirements.txt");
    fs::create_dir_all(&target).map_err(PackageError::io(&target))?;
    fs::write(&lock, requirements).map_err(PackageError::io(&lock))?;

    let mut common = platform.pip_arguments();
    common.extend(["--no-deps", "--require-hashes"].map(str::to_owned));
    common.push(format!("--requirement={}", lock.display()));
    let downloads = tree.with_file_name("wheels");

    let mut download = vec![
        "download".to_owned(),
        format!("--dest={}", downloads.display()),
    ];
    for folder in &wheels.local_folders {
        download.push(format!("--find-links={}", folder.display()));
    }
    let work = tree.parent().unwrap_or(tree);
    run_pip(&[download, common.clone()].concat(), work).await?;
    for wheel in fs::read_dir(&downloads).into_iter().flatten().flatten() {
        check_script_names(&wheel.path()).map_err(|error| PackageError::Refused {
            why: format!("{}: {error}", wheel.file_name().display()),
        })?;
    }

    // `download` has checked `Requires-Python` against the hosts' version. `install` would check it
    // against this machine's.
    let options = [
        "install",
        "--ignore-requires-python",
        "--no-index",
        "--no-compile",
    ];
    let mut install = options.map(str::to_owned).to_vec();
    install.push(format!("--find-links={}", downloads.display()));
    install.push(format!("--target={}", target.display()));
    run_pip(&[install, common].concat(), work).await?;

    let scripts = target.join("bin");
    use_hosts_interpreter(&scripts).map_err(PackageError::io(&scripts))
}

/// Writes the lock file's requirements anew, if their markers hold on a platform. The markers are
/// left out, since pip would evaluate them for its own Python.
fn requirements_for_platform(lock: &str, platform: &HostPlatform) -> Result<String, String> {
    let mut kept = String::new();
    for line in logical_lines(lock) {
        let requirement = IndexRequirement::parse(&line);
        let locked = requirement.and_then(|parsed| Some((parsed.to_locked_line()?, parsed.marker)));
        let Some((locked, marker)) = locked else {
            let start: String = line.chars().take(60).collect();
            return Err(format!(
                "the lock file has {start:?}, which is not `name==version --hash=…`; write the file \
                 with `sdtd lock-requirements`"
            ));
        };
        if marker.map_or(Ok(true), |marker| platform.satisfies(&marker))? {
            kept += &locked;
        }
    }
    Ok(kept)
}

/// Fails if a wheel names a script by a path that leaves its folder. pip checks the paths of a
/// wheel's files, but writes the script of an entry point wherever its name says.
fn check_script_names(wheel: &Path) -> io::Result<()> {
    let mut wheel = zip::ZipArchive::new(fs::File::open(wheel)?)?;
    for index in 0..wheel.len() {
        let name = wheel.name_for_index(index).transpose()?;
        if !name.is_some_and(|name| name.ends_with("entry_points.txt")) {
            continue;
        }

        let mut bytes = Vec::new();
        let mut file = wheel.by_index(index)?.take(MAX_ENTRY_POINTS_BYTES);
        let is_cut = file.read_to_end(&mut bytes)? as u64 == MAX_ENTRY_POINTS_BYTES;
        let text = String::from_utf8_lossy(&bytes);
        // Python has more line breaks than Rust, so look at every word.
        let mut words = text.split(|c: char| c.is_whitespace() || c.is_control());
        if is_cut || words.any(|word| word.starts_with('/') || word.contains("../")) {
            return Err(io::Error::other("it has a script outside its own folder"));
        }
    }
    Ok(())
}

/// Returns the lines of a lock file without comments, and without the requirements of these names.
#[must_use]
pub fn without_requirements(lock: &str, names: &[String]) -> String {
    let is_name_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let mut lines = logical_lines(lock);
    lines.retain(|line| {
        let name = line.split(|c| !is_name_part(c)).next().unwrap_or_default();
        !names
            .iter()
            .any(|skipped| skipped.eq_ignore_ascii_case(name))
    });
    lines.join("\n") + "\n"
}

/// Splits a file of requirements as pip does: continued lines are joined, comments are dropped.
fn logical_lines(text: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for line in text.replace("\r\n", "\n").replace("\\\n", " ").lines() {
        let line = line.split(" #").next().unwrap_or_default().trim();
        if !line.is_empty() && !line.starts_with('#') {
            lines.push(line.to_owned());
        }
    }
    lines
}

/// Rewrites each script's shebang: pip writes this machine's Python path, which hosts don't have.
fn use_hosts_interpreter(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let path = entry?.path();
        // A binary file is not a script; treat it as empty.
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

#[cfg(test)]
mod tests {
    use super::*;

    fn names_for(lock: &str, arch: CpuArchitecture, python: &str) -> Vec<String> {
        let platform = HostPlatform {
            arch,
            python_version: python.to_owned(),
        };
        let text = requirements_for_platform(lock, &platform).unwrap();
        assert!(!text.contains(';'), "{text}");
        assert!(text.lines().all(|line| line.ends_with("sha256:aa")));
        text.lines().map(|line| line[..1].to_owned()).collect()
    }

    #[test]
    fn markers_are_evaluated_for_the_host_platform() {
        let lock = "# a comment; no marker\n\
            a==1 --hash=sha256:aa\n\
            b==1 ; python_full_version < '3.11.3' \\\n    --hash=sha256:aa\n    # via a\n\
            c==1 ; platform_machine == 'armv7l' --hash=sha256:aa\n\
            d==1 ; sys_platform == 'win32' --hash=sha256:aa\n";
        assert_eq!(
            names_for(lock, CpuArchitecture::Aarch64, "3.11"),
            ["a", "b"]
        );
        assert_eq!(names_for(lock, CpuArchitecture::Armhf, "3.13"), ["a", "c"]);
    }

    #[test]
    fn every_lock_file_of_the_catalog_and_the_examples_is_accepted() {
        let platform = HostPlatform::from(CpuArchitecture::Aarch64);
        let mut count = 0;
        for folder in ["../../templates", "../../examples"] {
            for file in crate::files_below(Path::new(folder)).unwrap().values() {
                let text = fs::read_to_string(file).unwrap_or_default();
                if file.extension() == Some("lock".as_ref()) && text.contains("--hash=") {
                    requirements_for_platform(&text, &platform).unwrap();
                    count += 1;
                }
            }
        }
        assert!(count > 0);
    }

    #[test]
    fn script_shebangs_are_rewritten_for_hosts() {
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
