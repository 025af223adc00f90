//! `sdtd explain`: what an error code means.

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_inventory::nearest::did_you_mean;
use sdtd_model::error_code::{ErrorCode, UnknownErrorCode};
use sdtd_model::event::Problem;

use crate::cli::args::global::GlobalArgs;
use crate::report::{error_explanation, standard_output};

#[derive(Debug, Args)]
pub struct ExplainArgs {
    /// The code, as in an error message: `SDTD-LOCK-01`.
    code: String,
}

/// Runs `sdtd explain`.
pub fn run_explain_command(global: &GlobalArgs, args: &ExplainArgs) -> Result<(), CommandFailure> {
    let code = find_code(&args.code)?;
    if global.json {
        return Ok(standard_output().write_json(&code.explanation())?);
    }
    Ok(standard_output().write_wrapped(error_explanation(code).trim_end())?)
}

/// Parses an error code. For an unknown code, the error suggests the most similar code.
fn find_code(text: &str) -> Result<ErrorCode, CommandFailure> {
    text.parse().map_err(|error: UnknownErrorCode| {
        let codes = ErrorCode::ALL.iter().map(|code| code.as_str());
        let help = did_you_mean(text, codes)
            .unwrap_or_else(|| "`docs/reference/errors.md` lists all codes".to_owned());
        let problem = Problem::new(ErrorCode::InvalidArgument, error.to_string());
        CommandFailure::new(FailureKind::Usage, problem.with_help(help))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelled_code_gets_a_suggestion() {
        assert_eq!(find_code("sdtd-lock-01").ok(), Some(ErrorCode::LockHeld));
        let failure = find_code("SDTD-LOK-01").expect_err("there is none");
        let problem = &failure.problems[0];
        assert_eq!(problem.code, ErrorCode::InvalidArgument);
        let help = problem.help.as_deref();
        assert_eq!(help, Some("did you mean `SDTD-LOCK-01`?"));
    }
}
