//! Writes the lock file of an app's Python requirements.
//!
//! 1. uv resolves for all platforms at once, so a package can have one version for each Python.
//! 2. Each package must have a wheel for each platform that needs it. A source-only package is
//!    built, and stored in the app's `wheels` directory if it is pure Python.
//! 3. All faulty requirements are reported together. uv stops at the first, so after a failure each
//!    requirement is resolved separately.
//! 4. Without consent, no code of the app or of a requirement runs. uv then gets the requirements
//!    written anew, in an empty directory, and builds nothing.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use pep508_rs::pep440_rs::VersionSpecifiers;
use serde::Deserialize;
use sha2::{Digest, Sha256};
use tracing::debug;

use sdtd_model::digest::to_hex;
use sdtd_model::text_input::read_small_text;

use super::uv::{PackageFile, ResolveError, ResolveObstacle, ResolvedPackage, Uv};
use super::{HostPlatform, logical_lines};
use crate::PackageError;
use crate::pip::run_pip;
use crate::pip_requirement::{IndexRequirement, explain_mistyped_line};

/// The folder beside the requirements that has the user's own wheels, and those built here.
const WHEELS_FOLDER: &str = "wheels";

/// Compiled packages that are common in tutorials, each with an alternative that has wheels.
const SUBSTITUTE_PACKAGES: [(&str, &str); 3] = [
    ("psycopg2", "psycopg2-binary"),
    ("mysqlclient", "PyMySQL"),
    ("uwsgi", "gunicorn"),
];

/// Whether locking may run code that the requirements' author chooses, such as a build backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CodePolicy {
    /// Locking fails with [`RequirementsLockError::NeedsConsent`] instead.
    Refuse,
    /// uv and pip work in the app's folder, as if the user ran them there.
    Allow,
}

/// Requirements with their versions and hashes.
#[derive(Debug, Default)]
pub struct LockedRequirements {
    /// One requirement of pip for each package, with line breaks between its hashes.
    pub entries: Vec<String>,
    /// The requested platforms that the project's `requires-python` allows.
    pub platforms: Vec<HostPlatform>,
    /// The wheels that were added to the folder `wheels`.
    pub added_wheels: Vec<PathBuf>,
}

/// Why one requirement can't be installed on the hosts.
#[derive(Debug)]
pub struct RequirementFault {
    /// The requirement and what is wrong with it.
    pub cause: String,
    /// Advice on how to make the requirement installable.
    pub help: String,
}

/// Why requirements could not be locked.
#[derive(Debug)]
pub enum RequirementsLockError {
    /// These requirements can't be installed; the list is never empty.
    Requirements(Vec<RequirementFault>),
    /// These requirements or files need [`CodePolicy::Allow`]; the list is never empty.
    NeedsConsent(Vec<String>),
    /// A local file or tool has failed.
    Machine(PackageError),
}

impl From<PackageError> for RequirementsLockError {
    fn from(error: PackageError) -> Self {
        Self::Machine(error)
    }
}

/// The table `project` of a `pyproject.toml`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Project {
    dependencies: Vec<String>,
    /// The keys whose values only the build backend knows.
    dynamic: Vec<String>,
    requires_python: Option<VersionSpecifiers>,
}

/// Resolves a `requirements.txt`, `pyproject.toml` or `uv.lock` for these platforms. `tools` is the
/// directory into which uv is installed.
///
/// If `policy` allows that, it runs the build scripts of requirements that have no wheel, as
/// `pip install` does.
///
/// # Errors
/// Each requirement that has no version or no wheel for one of the platforms; or pip or uv can't be
/// run.
pub async fn lock_requirements(
    file: &Path,
    platforms: &[HostPlatform],
    tools: &Path,
    policy: CodePolicy,
) -> Result<LockedRequirements, RequirementsLockError> {
    let file = std::path::absolute(file).map_err(PackageError::io(file))?;
    let folder = file.parent().unwrap_or(&file);
    let is_project = file.ends_with("pyproject.toml") || file.ends_with("uv.lock");
    let uv_lock = find_uv_lock(folder).filter(|_| is_project);
    let mut project = if is_project {
        read_project(&folder.join("pyproject.toml"), uv_lock.as_deref())?
    } else {
        Project {
            dependencies: logical_lines(&read_text(&file)?),
            ..Project::default()
        }
    };

    let mistakes = project.dependencies.iter().filter_map(|line| {
        let (cause, help) = explain_mistyped_line(line)?;
        Some(RequirementFault { cause, help })
    });
    let mistakes: Vec<_> = mistakes.collect();
    if !mistakes.is_empty() {
        return Err(RequirementsLockError::Requirements(mistakes));
    }

    let empty_folder;
    let mut work = folder;
    if policy == CodePolicy::Refuse {
        let mut risks = find_uv_settings(folder);
        // The dependencies of any other project come from its build backend, or from uv's lock.
        let is_static = !project.dependencies.is_empty()
            && !project.dynamic.iter().any(|key| key == "dependencies");
        if uv_lock.is_some() || is_project && !is_static {
            risks.push(uv_lock.as_ref().unwrap_or(&file).display().to_string());
        }
        risks.extend(rewrite_requirements(&mut project.dependencies));
        if !risks.is_empty() {
            return Err(RequirementsLockError::NeedsConsent(risks));
        }
        empty_folder = create_folder_for_uv(tools, folder).map_err(PackageError::io(tools))?;
        work = empty_folder.path();
    }

    let mut locker = Locker {
        uv: Uv::install(tools, work).await?,
        folder,
        policy,
        unbuilt: Vec::new(),
        locked: LockedRequirements {
            platforms: supported_platforms(&project, platforms)?,
            ..LockedRequirements::default()
        },
        faults: Vec::new(),
    };
    let resolved = if uv_lock.is_some() {
        locker.export_lock().await
    } else if policy == CodePolicy::Refuse {
        locker.compile("-", &project.dependencies.join("\n")).await
    } else {
        locker.compile(&file.to_string_lossy(), "").await
    };
    let packages = match resolved {
        Ok(packages) => packages,
        Err(reason) => {
            locker
                .isolate_faulty_requirements(&project.dependencies, reason)
                .await
        }
    };

    for package in &packages {
        locker.lock_package(package).await?;
    }
    if !locker.unbuilt.is_empty() {
        Err(RequirementsLockError::NeedsConsent(locker.unbuilt))
    } else if locker.faults.is_empty() {
        Ok(locker.locked)
    } else {
        Err(RequirementsLockError::Requirements(locker.faults))
    }
}

/// Writes each requirement anew, and returns the lines that are something else.
fn rewrite_requirements(lines: &mut [String]) -> Vec<String> {
    let mut others = Vec::new();
    for line in lines {
        match IndexRequirement::parse(line) {
            Some(requirement) => *line = requirement.to_string(),
            None => others.push(line.clone()),
        }
    }
    others
}

/// Returns the files in and above a folder with settings for uv. They can name programs, but also
/// a private index, so they must not be ignored silently.
fn find_uv_settings(folder: &Path) -> Vec<String> {
    let has_uv_table = |file: &PathBuf| {
        let tables = read_small_text(file)
            .unwrap_or_default()
            .parse::<toml::Table>();
        tables.is_ok_and(|tables| tables.get("tool").is_some_and(|t| t.get("uv").is_some()))
    };
    let mut files = Vec::new();
    for above in folder.ancestors() {
        files.extend(Some(above.join("uv.toml")).filter(|file| file.exists()));
        files.extend(Some(above.join("pyproject.toml")).filter(has_uv_table));
    }
    let names = files.iter().map(|file| file.display().to_string());
    names.collect()
}

/// Creates a temporary directory below `tools` that has only a link to the app's wheels.
fn create_folder_for_uv(tools: &Path, app: &Path) -> std::io::Result<tempfile::TempDir> {
    fs::create_dir_all(tools)?;
    let work = tempfile::tempdir_in(tools)?;
    std::os::unix::fs::symlink(app.join(WHEELS_FOLDER), work.path().join(WHEELS_FOLDER))?;
    Ok(work)
}

struct Locker<'a> {
    uv: Uv,
    folder: &'a Path,
    policy: CodePolicy,
    /// The requirements that would have been built, if the policy allowed that.
    unbuilt: Vec<String>,
    locked: LockedRequirements,
    faults: Vec<RequirementFault>,
}

impl Locker<'_> {
    /// Exports the versions in `uv.lock` without resolving them again.
    async fn export_lock(&self) -> Result<Vec<ResolvedPackage>, ResolveError> {
        let arguments = [
            "export",
            "--frozen",
            "--no-default-groups",
            "--no-emit-project",
        ];
        self.uv.resolve(&arguments.map(str::to_owned), "").await
    }

    /// Resolves a file; `-` stands for `input`.
    async fn compile(&self, file: &str, input: &str) -> Result<Vec<ResolvedPackage>, ResolveError> {
        let oldest = self.locked.platforms.iter().map(HostPlatform::python_minor);
        let mut arguments = Vec::from(["pip", "compile", "--universal", file].map(str::to_owned));
        arguments.push(format!("--python-version=3.{}", oldest.min().unwrap_or(0)));
        if self.folder.join(WHEELS_FOLDER).is_dir() {
            arguments.push(format!("--find-links={WHEELS_FOLDER}"));
        }
        if self.policy == CodePolicy::Refuse {
            arguments.push("--no-build".to_owned());
        }
        self.uv.resolve(&arguments, input).await
    }

    /// Records a fault for each requirement that fails on its own, and resolves the others.
    /// `reason` is why they failed together.
    async fn isolate_faulty_requirements(
        &mut self,
        lines: &[String],
        reason: ResolveError,
    ) -> Vec<ResolvedPackage> {
        let (options, requirements): (Vec<&str>, Vec<&str>) = lines
            .iter()
            .map(String::as_str)
            .partition(|line| line.starts_with("--") || line.starts_with("-i "));
        let options = options.join("\n");

        let mut good = options.clone();
        for line in requirements {
            match self.compile("-", &format!("{options}\n{line}")).await {
                Ok(_) => good += &format!("\n{line}"),
                Err(reason) => self.record_unresolved(Some(line), &reason),
            }
        }

        let rest = if self.faults.is_empty() && self.unbuilt.is_empty() {
            Err(reason)
        } else {
            self.compile("-", &good).await
        };
        rest.unwrap_or_else(|reason| {
            self.record_unresolved(None, &reason);
            Vec::new()
        })
    }

    fn record_unresolved(&mut self, line: Option<&str>, reason: &ResolveError) {
        if self.policy == CodePolicy::Refuse && reason.obstacle() == Some(ResolveObstacle::NoWheel)
        {
            let requirement = line.map_or_else(|| reason.to_string(), str::to_owned);
            self.unbuilt.push(requirement);
        } else {
            self.faults.push(unresolved_fault(line, reason));
        }
    }

    /// Adds a package's lock entry, or records its fault. Skips a package that no platform needs.
    async fn lock_package(&mut self, package: &ResolvedPackage) -> Result<(), PackageError> {
        let mut needing = Vec::new();
        for platform in &self.locked.platforms {
            let marker = package.marker.as_deref();
            let is_needed = marker.map_or(Ok(true), |marker| platform.satisfies(marker));
            if is_needed.map_err(|why| PackageError::Tool { why })? {
                needing.push(platform.clone());
            }
        }
        if needing.is_empty() {
            return Ok(());
        }

        let mut version = package.version.clone().unwrap_or_default();
        let made;
        let mut wheels = package.wheels.as_slice();
        if has_only_source(package) {
            if self.policy == CodePolicy::Refuse {
                self.unbuilt.push(describe_package(package));
                return Ok(());
            }
            let Some(wheel) = self.make_wheel(package, &needing).await? else {
                return Ok(());
            };
            let in_name = wheel.file_name().split('-').nth(1);
            in_name.unwrap_or_default().clone_into(&mut version);
            made = [wheel];
            wheels = &made;
        }

        let mut lacking = needing.clone();
        lacking.retain(|platform| !wheels.iter().any(|w| platform.accepts_wheel(w.file_name())));
        if !lacking.is_empty() {
            let fault = missing_wheel_fault(package, &lacking, &self.locked.platforms);
            self.faults.push(fault);
            return Ok(());
        }

        let mut entry = format!("{}=={version}", package.name);
        if let Some(marker) = &package.marker
            && needing.len() < self.locked.platforms.len()
        {
            entry += &format!(" ; {marker}");
        }
        // Include the wheels for other Python versions, so that the lock survives a host upgrade.
        for wheel in wheels {
            if needing.iter().any(|p| p.has_machine_for(wheel.file_name())) {
                entry += &format!(" \\\n    --hash=sha256:{}", self.hash_of(wheel)?);
            }
        }
        self.locked.entries.push(entry);
        Ok(())
    }

    /// Runs pip to build or fetch a package's wheel, and stores it in the app's folder. Returns
    /// `None` after recording a fault.
    async fn make_wheel(
        &mut self,
        package: &ResolvedPackage,
        needing: &[HostPlatform],
    ) -> Result<Option<PackageFile>, PackageError> {
        let work = tempfile::tempdir().map_err(PackageError::io(&std::env::temp_dir()))?;
        let source = source_of(package, self.folder);
        let mut arguments = ["wheel", "--no-deps", "--ignore-requires-python", &source]
            .map(str::to_owned)
            .to_vec();
        arguments.push(format!("--wheel-dir={}", work.path().display()));
        if let Err(error) = run_pip(&arguments, self.folder).await {
            self.faults.push(RequirementFault {
                cause: format!(
                    "{} has no wheel, and its build failed: {error}",
                    package.name
                ),
                help: format!("`pip3 wheel --no-deps '{source}'` shows why"),
            });
            return Ok(None);
        }

        let mut files = fs::read_dir(work.path()).map_err(PackageError::io(work.path()))?;
        let built = files.find_map(Result::ok).map(|entry| entry.path());
        let built = built.unwrap_or_default();
        let name = built.file_name().unwrap_or_default().to_string_lossy();
        // A wheel compiled here depends on this machine's libraries, whatever its tags say.
        if !name.ends_with("-any.whl") && !source.ends_with(".whl") {
            let fault = missing_wheel_fault(package, needing, &self.locked.platforms);
            self.faults.push(fault);
            return Ok(None);
        }

        let folder = self.folder.join(WHEELS_FOLDER);
        let kept = folder.join(&*name);
        let bytes = fs::read(&built).map_err(PackageError::io(&built))?;
        fs::create_dir_all(&folder).map_err(PackageError::io(&folder))?;
        fs::write(&kept, bytes).map_err(PackageError::io(&kept))?;
        let path = Path::new(WHEELS_FOLDER).join(&*name);
        self.locked.added_wheels.push(path.clone());
        Ok(Some(PackageFile {
            url: None,
            path: Some(path.to_string_lossy().into_owned()),
            hashes: Default::default(),
        }))
    }

    /// Returns a wheel's SHA-256: from the index if given, else computed from the local file.
    fn hash_of(&self, wheel: &PackageFile) -> Result<String, PackageError> {
        if let Some(hash) = wheel.hashes.get("sha256") {
            return Ok(hash.clone());
        }
        let path = self
            .uv
            .folder
            .join(wheel.location().trim_start_matches("file://"));
        let bytes = fs::read(&path).map_err(PackageError::io(&path))?;
        Ok(to_hex(&Sha256::digest(bytes)))
    }
}

/// Whether a package has no Python 3 wheel at all. A package with wheels only for other platforms
/// has compiled code, so building it here would not help.
fn has_only_source(package: &ResolvedPackage) -> bool {
    let mut wheels = package.wheels.iter();
    wheels.all(|wheel| wheel.file_name().ends_with("-py2-none-any.whl"))
}

/// Returns the pip argument that selects exactly the source that uv has resolved.
fn source_of(package: &ResolvedPackage, folder: &Path) -> String {
    if let Some(repository) = &package.vcs {
        let inside = repository.subdirectory.as_ref();
        let inside = inside.map_or(String::new(), |path| format!("#subdirectory={path}"));
        return format!("git+{}@{}{inside}", repository.url, repository.commit_id);
    }
    match package.archive.as_ref().or(package.directory.as_ref()) {
        Some(PackageFile { url: Some(url), .. }) => url.clone(),
        Some(local) => folder.join(local.location()).display().to_string(),
        None => describe_package(package),
    }
}

fn describe_package(package: &ResolvedPackage) -> String {
    match &package.version {
        Some(version) => format!("{}=={version}", package.name),
        None => package.name.clone(),
    }
}

fn unresolved_fault(line: Option<&str>, reason: &ResolveError) -> RequirementFault {
    let cause = match line {
        Some(line) => format!("`{line}` can't be resolved: {reason}"),
        None => format!("the requirements can't be resolved: {reason}"),
    };
    let help = match reason.obstacle() {
        Some(ResolveObstacle::PythonVersion) => {
            "if all hosts have a newer Python, name it: `--python 3.13` is Debian 13's. Or allow an older version"
        }
        Some(ResolveObstacle::Network) => "check this machine's network, and run the command again",
        Some(ResolveObstacle::Unsatisfiable | ResolveObstacle::NoWheel) => {
            "correct the name, or allow other versions"
        }
        None => {
            "write one requirement a line, such as `flask==3.1.0`. With Poetry or Pipenv, export a requirements.txt first"
        }
    };
    let help = help.to_owned();
    RequirementFault { cause, help }
}

fn missing_wheel_fault(
    package: &ResolvedPackage,
    lacking: &[HostPlatform],
    all: &[HostPlatform],
) -> RequirementFault {
    let pythons = lacking
        .iter()
        .map(|p| p.python_version.clone())
        .collect::<BTreeSet<_>>();
    let machines = lacking
        .iter()
        .map(|p| p.arch.to_string())
        .collect::<BTreeSet<_>>();
    let cause = format!(
        "{} is compiled, and has no wheel for Python {} on {}",
        describe_package(package),
        pythons.into_iter().collect::<Vec<_>>().join(" or "),
        machines.into_iter().collect::<Vec<_>>().join(" or ")
    );

    let substitute = SUBSTITUTE_PACKAGES
        .iter()
        .find(|(name, _)| *name == package.name);
    let help = match substitute {
        Some((_, other)) => format!("write `{other}` instead"),
        None if lacking.len() < all.len() => {
            "allow a newer version, or name only your hosts with `--python` and `--arch`".to_owned()
        }
        None => format!(
            "allow a newer version, or remove it if the app does not need it on Linux. Or run `pip3 wheel {}` on a machine like the hosts, and put the file into the folder `{WHEELS_FOLDER}` beside the requirements",
            package.name
        ),
    };
    RequirementFault { cause, help }
}

fn supported_platforms(
    project: &Project,
    platforms: &[HostPlatform],
) -> Result<Vec<HostPlatform>, RequirementsLockError> {
    let mut supported = platforms.to_vec();
    let Some(versions) = &project.requires_python else {
        return Ok(supported);
    };
    supported.retain(|platform| platform.has_python_in(versions));
    if supported.is_empty() {
        return Err(RequirementsLockError::Requirements(vec![RequirementFault {
            cause: format!("the project needs Python {versions}, which the hosts don't have"),
            help: "change `requires-python` in pyproject.toml, or name the hosts' version with `--python`".to_owned(),
        }]));
    }
    Ok(supported)
}

/// Returns the `uv.lock` of a project's folder, or that of the workspace around it.
fn find_uv_lock(folder: &Path) -> Option<PathBuf> {
    let roots = folder.ancestors().filter(|above| {
        let project = read_small_text(&above.join("pyproject.toml"));
        *above == folder || project.is_ok_and(|text| text.contains("[tool.uv.workspace]"))
    });
    roots
        .map(|root| root.join("uv.lock"))
        .find(|lock| lock.exists())
}

/// Reads `pyproject.toml`. Invalid TOML counts as empty, since uv reports it with a line number.
fn read_project(file: &Path, uv_lock: Option<&Path>) -> Result<Project, PackageError> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Tables {
        project: Project,
    }

    let tables = toml::from_str::<Tables>(&read_text(file)?);
    let tables = tables.inspect_err(|error| debug!(%error, "could not read pyproject.toml"));
    let mut project = tables.unwrap_or_default().project;

    // `uv.lock` has `requires-python` for the whole workspace, whose root may not be a project.
    if let Some(lock) = uv_lock
        && let Ok(locked) = toml::from_str::<Project>(&read_text(lock)?)
    {
        project.requires_python = locked.requires_python;
    }
    Ok(project)
}

fn read_text(file: &Path) -> Result<String, PackageError> {
    read_small_text(file).map_err(PackageError::io(file))
}
