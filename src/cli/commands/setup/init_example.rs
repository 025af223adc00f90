//! `sdtd init --example`: writes a folder of `examples/`, which is built into the program.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use clap::builder::{PossibleValue, PossibleValuesParser};

use crate::failure::{CommandFailure, FailureKind};
use crate::report::OutputResult;
use sdtd_model::OperatorSystem;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, SCHEMA_VERSION};

use crate::cli::args::global::GlobalArgs;
use crate::cli::context::local_hosts::require_local_hosts;
use crate::report::{StatusMark, count_noun, standard_output};

struct Example {
    name: &'static str,
    /// The path in its folder and the text of each file. The first is `README.md`.
    files: &'static [(&'static str, &'static str)],
}

macro_rules! examples {
    ($($name:literal: [$($file:literal),* $(,)?],)*) => {
        &[$(Example {
            name: $name,
            files: &[$(($file, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/examples/", $name, "/", $file)))),*],
        }),*]
    };
}

/// The built-in examples. Their files are listed explicitly, since an example's directory also
/// contains secrets once someone has deployed from it.
const EXAMPLES: &[Example] = include!("../../../../examples/contents.in");

impl Example {
    fn title(&self) -> &'static str {
        let (_, readme) = self.files[0];
        let heading = readme.lines().next().unwrap_or_default();
        heading.trim_start_matches("# ")
    }

    /// Refuses an example with local hosts on a system that can't run them.
    fn check_system(&self, system: OperatorSystem) -> Result<(), CommandFailure> {
        let is_local = |(name, text): &(&str, &str)| {
            *name == "inventory.yaml" && text.contains("connection: local")
        };
        if !self.files.iter().any(is_local) {
            return Ok(());
        }
        require_local_hosts(
            system,
            &format!("the example `{}` has local hosts", self.name),
        )
    }
}

/// Returns the parser of an example's name. It lists the examples' titles in `--help`.
pub(super) fn example_names() -> PossibleValuesParser {
    let system = OperatorSystem::current(Path::exists);
    PossibleValuesParser::new(EXAMPLES.iter().map(|example| {
        let value = PossibleValue::new(example.name).help(example.title());
        value.hide(example.check_system(system).is_err())
    }))
}

/// Writes an example into a new folder with its name.
///
/// # Errors
/// `Usage` if the example can't run on this machine, `Refused` if something has that name already,
/// and `Failed` if the folder can't be written.
pub(super) fn write_example(global: &GlobalArgs, name: &str) -> Result<(), CommandFailure> {
    let example = EXAMPLES.iter().find(|example| example.name == name);
    let example = example.expect("the command line takes only the names of examples");
    example.check_system(OperatorSystem::current(Path::exists))?;

    if fs::symlink_metadata(name).is_ok() {
        let cause = format!("`{name}` exists already and was not changed");
        let problem = Problem::new(ErrorCode::InventoryExists, cause)
            .with_help("rename it, or run this command in another folder");
        return Err(CommandFailure::new(FailureKind::Refused, problem));
    }
    write_folder(example).map_err(|error| {
        let cause = format!("the folder `{name}` can't be written: {error}");
        let problem = Problem::new(ErrorCode::OutputFailed, cause)
            .with_help("run this command in a folder of your own");
        CommandFailure::new(FailureKind::Failed, problem)
    })?;

    Ok(print_summary(global, example)?)
}

/// Writes to a staging directory and renames it, so that an interruption leaves no partial example.
fn write_folder(example: &Example) -> io::Result<()> {
    let staging = tempfile::tempdir_in(".")?;
    let folder = staging.path().join(example.name);
    for (name, text) in example.files {
        let path = folder.join(name);
        fs::create_dir_all(path.parent().unwrap_or(&folder))?;
        fs::write(&path, text)?;
        if text.starts_with("#!") {
            let mode = fs::metadata(&path)?.permissions().mode();
            fs::set_permissions(&path, fs::Permissions::from_mode(mode | 0o100))?;
        }
    }
    fs::rename(folder, example.name)
}

fn print_summary(global: &GlobalArgs, example: &Example) -> OutputResult {
    let mut out = standard_output();
    let name = example.name;
    if global.json {
        let inventory = Path::new(name).join("inventory.yaml");
        return out.write_json(&serde_json::json!({ "v": SCHEMA_VERSION, "inventory": inventory }));
    }

    let files = count_noun(example.files.len(), "file");
    let found = format!("{}; {files}", example.title());
    out.write_check(StatusMark::Done, &format!("wrote {name}/"), 0, &found)?;
    out.write_line(&format!("next: cd {name}, and follow README.md"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mac_is_offered_only_the_examples_for_boards() {
        let mac = OperatorSystem::MacOs { has_homebrew: true };
        let offered = EXAMPLES
            .iter()
            .filter(|example| example.check_system(mac).is_ok());

        let mut names: Vec<&str> = offered.map(|example| example.name).collect();
        names.sort_unstable();
        assert_eq!(names, ["minimal", "sdtd", "velib", "weather"]);
    }
}
