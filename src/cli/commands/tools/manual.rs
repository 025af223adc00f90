//! The hidden `sdtd manual`: writes the man pages for `scripts/release`.

use std::path::Path;

use clap::Command;

use crate::failure::CommandFailure;

use crate::cli::help;
use crate::report::OutputError;

/// Writes a page for the command line `root`, and one for each of its commands, into a folder that
/// exists.
pub fn run_manual_command(root: Command, folder: &Path) -> Result<(), CommandFailure> {
    let root = root
        .disable_help_subcommand(true)
        .after_long_help(crate::exit_code::EXIT_CODES)
        .mut_subcommands(|command| help::add_command_help(command, "", ""));
    Ok(clap_mangen::generate_to(root, folder).map_err(OutputError::from)?)
}
