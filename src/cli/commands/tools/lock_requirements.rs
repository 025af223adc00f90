//! `sdtd lock-requirements`: resolves an app's Python requirements for the hosts, or the jars of a
//! plugin, and writes their lock file.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::CpuArchitecture;
use sdtd_model::text_input::read_small_text;
use sdtd_packages::{CodePolicy, HostPlatform, JarRoots, RequirementsLockError, lock_requirements};

use crate::cli::args::global::GlobalArgs;
use crate::cli::context::trust::ask_consent;
use crate::cli::context::user_folders::UserFolders;
use crate::cli::output::print_text;
use crate::output_file::{FileAccess, write_output_file};
use crate::report::{count_noun, print_note, standard_output};

#[derive(Debug, Args)]
pub struct LockRequirementsArgs {
    /// A requirements.txt, pyproject.toml or uv.lock. The file requirements.lock is written beside it; dev.txt would give dev.lock. Or NAME.roots with Maven coordinates, which gives NAME.lock.
    file: PathBuf,
    /// The architectures of the hosts (x86_64, aarch64, armhf).
    #[arg(long, value_name = "ARCH,…", value_delimiter = ',', default_value = "aarch64,x86_64", value_parser = CpuArchitecture::parse_any)]
    arch: Vec<CpuArchitecture>,
    /// The versions of Python on the hosts: Debian 12 has 3.11, Debian 13 has 3.13.
    #[arg(long, value_name = "VERSION,…", value_delimiter = ',', default_value = "3.11,3.13", value_parser = parse_python_version)]
    python: Vec<String>,
}

/// Runs `sdtd lock-requirements`. It replaces an existing lock file, and contacts no host.
///
/// # Errors
/// When a file can't be read or written, and one problem for each requirement that can't be
/// installed on one of the platforms.
pub(crate) async fn run_lock_requirements_command(
    global: &GlobalArgs,
    args: &LockRequirementsArgs,
) -> Result<(), CommandFailure> {
    let lock_file = lock_file_for(&args.file);
    if !args.file.is_file() || lock_file == args.file {
        let cause = format!("{} is not a file of requirements", args.file.display());
        let problem = Problem::new(ErrorCode::InvalidArgument, cause)
            .with_help("name a requirements.txt, pyproject.toml, uv.lock or NAME.roots");
        return Err(CommandFailure::new(FailureKind::Usage, problem));
    }
    if args
        .file
        .extension()
        .is_some_and(|extension| extension == "roots")
    {
        return lock_jars(global, &args.file, &lock_file).await;
    }

    let mut platforms = Vec::new();
    for python_version in &args.python {
        platforms.extend(args.arch.iter().map(|arch| HostPlatform {
            arch: *arch,
            python_version: python_version.clone(),
        }));
    }
    let tools = UserFolders::find()?.cache.join("tools");
    let lock = async |policy| {
        if !global.json && !global.quiet {
            let note = match policy {
                CodePolicy::Refuse => "",
                CodePolicy::Allow => {
                    "; a requirement without a wheel is built, which runs its code on this machine"
                }
            };
            print_note(&format!("resolving {}{note}", args.file.display()));
        }
        lock_requirements(&args.file, &platforms, &tools, policy).await
    };

    let policy = if global.gives_consent() {
        CodePolicy::Allow
    } else {
        CodePolicy::Refuse
    };
    let mut locked = lock(policy).await;
    // The consent is not kept: the code behind a line can change while the line stays the same.
    if let Err(RequirementsLockError::NeedsConsent(lines)) = &locked {
        let cause = "locking can run code of these requirements or files on this machine";
        let help = "if you trust them, run the same command with `--yes`";
        ask_consent(global, cause.to_owned(), lines, help)?;
        locked = lock(CodePolicy::Allow).await;
    }
    let locked = locked.map_err(lock_failure)?;

    let hosts = describe_platforms(&locked.platforms);
    let mut text = format!("# Written by `sdtd lock-requirements` for {hosts}; do not edit.\n");
    text.extend(locked.entries.iter().map(|entry| format!("{entry}\n")));
    write_lock_file(&lock_file, &text)?;

    let count = locked.entries.len();
    let wheels = locked.added_wheels.iter();
    let wheels = wheels
        .map(|wheel| lock_file.with_file_name(wheel))
        .collect::<Vec<_>>();
    if global.json {
        let result = serde_json::json!({ "file": lock_file, "packages": count, "wheels": wheels });
        return Ok(standard_output().write_json(&result)?);
    }
    for wheel in wheels {
        print_text(&format!("{}: added; keep it in git", wheel.display()))?;
    }
    let packages = count_noun(count, "package");
    print_text(&format!(
        "{}: {packages} locked for {hosts}",
        lock_file.display()
    ))
}

async fn lock_jars(
    global: &GlobalArgs,
    file: &Path,
    lock_file: &Path,
) -> Result<(), CommandFailure> {
    let text = read_small_text(file).map_err(|error| file_failure(file, &error))?;
    let roots = JarRoots::parse(&text).map_err(|error| {
        let problem = Problem::new(
            ErrorCode::InvalidArgument,
            format!("{}: {error}", file.display()),
        )
        .with_help("write a jar on each line, such as `org.example:thing:1.0`");
        CommandFailure::new(FailureKind::Usage, problem)
    })?;
    let lock = roots.lock().await.map_err(|error| {
        let problem = Problem::new(error.code(), error.to_string()).with_help(
            "check the coordinates, and that `mvn` is installed and reaches its repository",
        );
        CommandFailure::new(FailureKind::Failed, problem)
    })?;

    let head =
        "# Written by `sdtd lock-requirements`: group:artifact:version[:classifier] SHA-256.";
    let text = format!("{head}\n{}", lock.canonical_text());
    write_lock_file(lock_file, &text)?;

    let count = lock.jars.len();
    if global.json {
        let result = serde_json::json!({ "file": lock_file, "packages": count });
        return Ok(standard_output().write_json(&result)?);
    }
    let jars = count_noun(count, "jar");
    print_text(&format!("{}: {jars} locked", lock_file.display()))
}

fn write_lock_file(file: &Path, text: &str) -> Result<(), CommandFailure> {
    write_output_file(file, text, FileAccess::Usual).map_err(|error| file_failure(file, &error))
}

fn file_failure(file: &Path, error: &std::io::Error) -> CommandFailure {
    let cause = format!("{}: {error}", file.display());
    CommandFailure::from_cause(FailureKind::Failed, ErrorCode::LocalFileFailed, cause)
}

fn lock_file_for(file: &Path) -> PathBuf {
    if file.ends_with("pyproject.toml") || file.ends_with("uv.lock") {
        file.with_file_name("requirements.lock")
    } else {
        file.with_extension("lock")
    }
}

fn parse_python_version(text: &str) -> Result<String, String> {
    match text.strip_prefix("3.").map(str::parse::<u8>) {
        Some(Ok(_)) => Ok(text.to_owned()),
        _ => Err("write two numbers, such as 3.13".to_owned()),
    }
}

fn describe_platforms(platforms: &[HostPlatform]) -> String {
    let pythons: BTreeSet<_> = platforms
        .iter()
        .map(|platform| platform.python_version.clone())
        .collect();
    let machines: BTreeSet<_> = platforms
        .iter()
        .map(|platform| platform.arch.to_string())
        .collect();
    format!(
        "Python {} on {}",
        pythons.into_iter().collect::<Vec<_>>().join(" and "),
        machines.into_iter().collect::<Vec<_>>().join(" and ")
    )
}

fn lock_failure(error: RequirementsLockError) -> CommandFailure {
    let problems = match error {
        RequirementsLockError::Machine(error) => {
            vec![Problem::new(error.code(), error.to_string())]
        }
        RequirementsLockError::NeedsConsent(lines) => {
            vec![Problem::new(ErrorCode::NotConfirmed, lines.join(", "))]
        }
        RequirementsLockError::Requirements(faults) => faults
            .into_iter()
            .map(|fault| {
                Problem::new(ErrorCode::PackageNotFound, fault.cause).with_help(fault.help)
            })
            .collect(),
    };
    CommandFailure::of_problems(FailureKind::Failed, problems)
}
