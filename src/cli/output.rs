//! Helpers for commands that print their results themselves.

use crate::failure::CommandFailure;

use crate::report::standard_output;

/// Prints a text to the standard output, with a single line break at its end.
pub fn print_text(text: &str) -> Result<(), CommandFailure> {
    let mut out = standard_output();
    Ok(out.write_line(text.trim_end())?)
}
