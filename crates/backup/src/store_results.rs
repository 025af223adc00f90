//! The results of dumping and restoring, which all kinds of stores share.

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use crate::data_summary::DataSummary;
use crate::manifest::DumpContent;

/// The files that a store has written, and what is and is not in them.
pub(crate) struct DumpedData {
    pub content: DumpContent,
    pub summary: DataSummary,
    /// Descriptions of data that backups don't support.
    pub omissions: Vec<String>,
    /// The failures that have left gaps in the dump.
    pub failures: Vec<Problem>,
}

/// Why a store does not have the data of a dump.
pub(crate) enum ReplaceFailure {
    /// The store still has its earlier data.
    Unchanged(Problem),
    /// The store may have only a part of the earlier data or of the dump's.
    Partial(Vec<Problem>),
}

/// Fails unless the data read back from a store match those loaded. `name` is for the error.
pub(crate) fn compare_data(
    name: &str,
    expected: &DataSummary,
    found: &DataSummary,
) -> Result<(), Problem> {
    let differences = expected.list_differences(found);
    if differences.is_empty() {
        return Ok(());
    }
    let cause = format!("the data in {name} differ from the backup");
    Err(Problem::new(ErrorCode::RestoredDataDiffer, cause).with_log(differences))
}

/// Why a dump could not be staged.
#[derive(Debug)]
pub(crate) enum StageFailure {
    /// The store has no usable instance.
    Unavailable(Problem),
    /// The dump could not be read or loaded, or other records came back.
    Failed(Problem),
}

impl StageFailure {
    pub(crate) fn into_problem(self) -> Problem {
        let (Self::Unavailable(problem) | Self::Failed(problem)) = self;
        problem
    }

    /// Returns the problem with advice to restore the other stores. The problems of an unavailable
    /// store and of a damaged dump give that advice themselves.
    pub(crate) fn into_problem_with_alternative(self) -> Problem {
        const ADVICE: &str = "`--only` restores the other stores";
        match self {
            Self::Failed(mut problem) if problem.code != ErrorCode::BackupDamaged => {
                let help = match problem.help.take() {
                    Some(help) => format!("{help}; {ADVICE}"),
                    None => ADVICE.to_owned(),
                };
                problem.with_help(help)
            }
            advised => advised.into_problem(),
        }
    }
}

impl From<Problem> for StageFailure {
    fn from(problem: Problem) -> Self {
        Self::Failed(problem)
    }
}
