//! Helpers for commands that print their results themselves.

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;

use crate::report::standard_output;

/// Prints a text to the standard output, with a single line break at its end.
pub fn print_text(text: &str) -> Result<(), CommandFailure> {
    let mut out = standard_output();
    out.write_line(text.trim_end()).map_err(output_error)
}

/// Converts an error while writing output into a command's failure.
pub fn output_error(error: std::io::Error) -> CommandFailure {
    CommandFailure::from_error(FailureKind::Failed, ErrorCode::OutputFailed, error)
}
