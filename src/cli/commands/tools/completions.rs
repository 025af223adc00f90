//! `sdtd completions`: prints the completions for a shell.

use clap::Command;
use clap_complete::Shell;

use crate::failure::CommandFailure;

use crate::cli::output::print_text;

/// Runs `sdtd completions` for the command line `root`.
pub fn run_completions_command(mut root: Command, shell: Shell) -> Result<(), CommandFailure> {
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut root, "sdtd", &mut text);
    print_text(&String::from_utf8_lossy(&text))
}
