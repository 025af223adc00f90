//! `sdtd lock-requirements`: resolves an app's Python requirements for the hosts, and writes their
//! lock file.

use std::path::PathBuf;

use clap::Args;

use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::CpuArchitecture;
use sdtd_packages::wheels::{HostPlatform, lock_requirements};

use crate::cli::args::global::GlobalArgs;
use crate::cli::output::{output_error, print_text};
use crate::report::{count_noun, print_note, standard_output};

#[derive(Debug, Args)]
pub struct LockRequirementsArgs {
    /// A file of requirements for pip, such as api/requirements.txt. The lock file gets the ending `.lock`.
    file: PathBuf,
    /// The architectures of the hosts (x86_64, aarch64, armhf).
    #[arg(long, value_name = "ARCH,…", value_delimiter = ',', default_value = "aarch64,x86_64", value_parser = CpuArchitecture::parse_any)]
    arch: Vec<CpuArchitecture>,
    /// The versions of Python on the hosts: Debian 12 has 3.11, Debian 13 has 3.13.
    #[arg(
        long,
        value_name = "VERSION,…",
        value_delimiter = ',',
        default_value = "3.11,3.13"
    )]
    python: Vec<String>,
}

/// Runs `sdtd lock-requirements`. It replaces an existing lock file, and contacts no host.
///
/// # Errors
/// When a file can't be read or written, or a requirement has no wheel for one of the platforms.
pub(crate) async fn run_lock_requirements_command(
    global: &GlobalArgs,
    args: &LockRequirementsArgs,
) -> Result<(), CommandFailure> {
    let lock_file = args.file.with_extension("lock");
    if !args.file.is_file() || lock_file == args.file {
        let cause = format!("{} is not a file of requirements", args.file.display());
        let problem = Problem::new(ErrorCode::InvalidArgument, cause)
            .with_help("name a file such as requirements.txt, with one requirement a line");
        return Err(CommandFailure::new(FailureKind::Usage, problem));
    }

    let mut platforms = Vec::new();
    for python_version in &args.python {
        platforms.extend(args.arch.iter().map(|arch| HostPlatform {
            arch: *arch,
            python_version: python_version.clone(),
        }));
    }
    let architectures: Vec<String> = args.arch.iter().map(ToString::to_string).collect();
    let hosts = format!(
        "Python {} on {}",
        args.python.join(" and "),
        architectures.join(" and ")
    );

    if !global.json && !global.quiet {
        print_note(&format!("resolving {} for {hosts}", args.file.display()));
    }
    let lines = lock_requirements(&args.file, &platforms).await;
    let lines = lines.map_err(|error| {
        let help = "each requirement needs a wheel: allow other versions, or name only your hosts with `--arch` and `--python`";
        let problem = Problem::new(error.code(), error.to_string()).with_help(help);
        CommandFailure::new(FailureKind::Failed, problem)
    })?;

    let text = format!("# Written by `sdtd lock-requirements` for {hosts}; do not edit.\n{lines}");
    std::fs::write(&lock_file, text).map_err(|error| {
        let cause = format!("{}: {error}", lock_file.display());
        CommandFailure::from_cause(FailureKind::Failed, ErrorCode::LocalFileFailed, cause)
    })?;

    let count = lines.matches("==").count();
    if global.json {
        let result = serde_json::json!({ "file": lock_file, "packages": count });
        return standard_output().write_json(&result).map_err(output_error);
    }
    let packages = count_noun(count, "package");
    print_text(&format!("{}: {packages} locked", lock_file.display()))
}
