//! How a command names its inventory: `-i FILE`, or the last positional argument.

use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

/// The inventory of a command, given as `-i FILE` or as a positional argument.
#[derive(Debug, Clone, Default, Args)]
pub struct InventoryArg {
    /// The inventory; by default $SDTD_INVENTORY, ./inventory.yaml, or the one deployed last.
    #[arg(
        id = "inventory",
        value_name = "INVENTORY",
        value_hint = ValueHint::FilePath,
        conflicts_with = "inventory_file"
    )]
    positional: Option<PathBuf>,
    #[command(flatten)]
    option: InventoryOption,
}

/// The inventory as `-i FILE` only, for commands whose positional arguments mean something else.
#[derive(Debug, Clone, Default, Args)]
pub struct InventoryOption {
    /// The inventory, as an option.
    #[arg(
        id = "inventory_file",
        short = 'i',
        long = "inventory",
        value_name = "FILE",
        value_hint = ValueHint::FilePath
    )]
    file: Option<PathBuf>,
}

impl InventoryArg {
    /// Returns the inventory given as an option or argument, if any.
    pub fn file(&self) -> Option<&Path> {
        self.option.file.as_deref().or(self.positional.as_deref())
    }

    /// Swaps `subject` and the inventory if the user reversed them. `noun` names the subject in the
    /// error, such as "topic".
    ///
    /// # Errors
    /// When only an inventory was named.
    pub fn separate_from_subject(
        &mut self,
        noun: &str,
        subject: &mut String,
    ) -> Result<(), CommandFailure> {
        self.swap_with_subject(subject);
        if self.file().is_none() && looks_like_inventory(subject) {
            let cause = format!("`{subject}` is a file, and the {noun} is missing");
            let help = format!("name the {noun} first, then the inventory");
            return Err(CommandFailure::new(
                FailureKind::Usage,
                Problem::new(ErrorCode::InvalidArgument, cause).with_help(help),
            ));
        }
        Ok(())
    }

    /// Swaps the positional inventory with `subject` if only `subject` is an existing file.
    pub fn swap_with_subject(&mut self, subject: &mut String) {
        let Some(inventory) = &mut self.positional else {
            return;
        };
        if !exists_and_is_not_folder(inventory) && exists_and_is_not_folder(Path::new(subject)) {
            let name = inventory.to_string_lossy().into_owned();
            *inventory = std::mem::replace(subject, name).into();
        }
    }
}

impl From<InventoryOption> for InventoryArg {
    fn from(option: InventoryOption) -> Self {
        let positional = None;
        Self { positional, option }
    }
}

impl InventoryOption {
    /// Returns the inventory of `-i`, or else removes it from `names` if exactly one name is an
    /// existing YAML file.
    pub fn take_from(&self, names: &mut Vec<String>) -> InventoryArg {
        let mut positional = None;
        if self.file.is_none() {
            let mut files = (0..names.len()).filter(|at| looks_like_inventory(&names[*at]));
            if let (Some(at), None) = (files.next(), files.next()) {
                positional = Some(names.remove(at).into());
            }
        }
        let option = self.clone();
        InventoryArg { positional, option }
    }

    /// Returns the inventory of `-i`, or else removes it from `arguments` if there are more than
    /// `subjects` arguments. The inventory is the last existing file, or else the last argument.
    pub fn take_beyond(&self, subjects: usize, arguments: &mut Vec<String>) -> InventoryArg {
        let mut positional = None;
        if self.file.is_none() && arguments.len() > subjects {
            let last = arguments.len() - 1;
            let file = arguments
                .iter()
                .rposition(|arg| exists_and_is_not_folder(Path::new(arg)));
            positional = Some(arguments.remove(file.unwrap_or(last)).into());
        }
        let option = self.clone();
        InventoryArg { positional, option }
    }
}

/// Unlike `Path::is_file`, this is true for a pipe.
fn exists_and_is_not_folder(path: &Path) -> bool {
    path.exists() && !path.is_dir()
}

/// Whether an argument is the path of an existing YAML file, and so neither a host nor a topic.
pub fn looks_like_inventory(arg: &str) -> bool {
    let path = Path::new(arg);
    let extension = path.extension().and_then(|extension| extension.to_str());
    matches!(extension, Some("yaml" | "yml")) && exists_and_is_not_folder(path)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    /// Commands that work on no inventory.
    const COMMANDS_WITHOUT_INVENTORY: [&str; 9] = [
        "lock-requirements",
        "serve-dashboard",
        "bench-worker",
        "completions",
        "schema",
        "reference",
        "history",
        "explain",
        "manual",
    ];

    fn leaf_commands(command: &clap::Command, path: &str) -> Vec<(String, bool)> {
        let mut all = Vec::new();
        let inner = command.get_subcommands();
        for inner in inner.filter(|inner| inner.get_name() != "help") {
            let path = format!("{path} {}", inner.get_name());
            if inner.has_subcommands() && inner.get_name() != "history" {
                all.extend(leaf_commands(inner, &path));
            } else {
                let takes = inner
                    .get_arguments()
                    .any(|arg| arg.get_short() == Some('i'));
                all.push((path, takes));
            }
        }
        all
    }

    #[test]
    fn every_inventory_command_accepts_the_inventory_option() {
        let mut command = Cli::command();
        command.build();
        for (path, takes) in leaf_commands(&command, "") {
            let name = path.rsplit(' ').next().unwrap_or_default();
            let without = COMMANDS_WITHOUT_INVENTORY.contains(&name)
                || [" drill list", " service new", " service check"].contains(&path.as_str());
            assert_eq!(takes, !without, "sdtd{path}");
        }
    }

    fn folder() -> (tempfile::TempDir, String) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("inv.yaml");
        std::fs::write(&file, "").unwrap();
        let file = file.to_str().unwrap().to_owned();
        (folder, file)
    }

    fn named(positional: Option<&str>) -> InventoryArg {
        InventoryArg {
            positional: positional.map(PathBuf::from),
            ..InventoryArg::default()
        }
    }

    #[test]
    fn inventory_and_topic_are_accepted_in_either_order() {
        let (_folder, file) = folder();
        for (first, second) in [(&*file, "clicks"), ("clicks", &*file)] {
            let (mut topic, mut inventory) = (first.to_owned(), named(Some(second)));
            inventory
                .separate_from_subject("topic", &mut topic)
                .unwrap();
            assert_eq!(topic, "clicks");
            assert_eq!(inventory.file(), Some(Path::new(&file)));
        }
    }

    #[test]
    fn inventory_without_topic_is_rejected() {
        let (_folder, file) = folder();
        let failure = named(None).separate_from_subject("topic", &mut file.clone());
        let failure = failure.unwrap_err().to_string();
        assert!(failure.contains("the topic is missing"), "{failure}");
    }

    #[test]
    fn inventory_is_extracted_from_names_unless_given_as_option() {
        let (_folder, file) = folder();
        let names = || vec!["a".to_owned(), file.clone(), "b".to_owned()];
        let mut left = names();
        let inventory = InventoryOption::default().take_from(&mut left);
        assert_eq!((inventory.file(), left.len()), (Some(Path::new(&file)), 2));
        let option = InventoryOption {
            file: Some("other.yaml".into()),
        };
        let mut left = names();
        let inventory = option.take_from(&mut left);
        assert_eq!(inventory.file(), Some(Path::new("other.yaml")));
        assert_eq!(left, names());
    }

    #[test]
    fn existing_file_is_the_inventory_at_any_position() {
        let (_folder, file) = folder();
        for at in 0..3 {
            let mut words = vec!["db".to_owned(), "3.9".to_owned()];
            words.insert(at, file.clone());
            let inventory = InventoryOption::default().take_beyond(2, &mut words);
            assert_eq!(inventory.file(), Some(Path::new(&file)));
            assert_eq!(words, ["db", "3.9"]);
        }
    }
}
