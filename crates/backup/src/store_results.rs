//! What the dump and the load of any kind of store give.

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use crate::data_summary::DataSummary;
use crate::manifest::DumpContent;

/// The files that a store has written, and what is and is not in them.
pub(crate) struct DumpedData {
    pub content: DumpContent,
    pub summary: DataSummary,
    /// What a backup can't hold.
    pub omissions: Vec<String>,
    /// Why parts that it should hold are missing.
    pub failures: Vec<Problem>,
}

/// Why a store does not have the data of a dump.
pub(crate) enum ReplaceFailure {
    /// It still has its own.
    Unchanged(Problem),
    /// It may have only a part of either.
    Partial(Vec<Problem>),
}

/// Fails unless what a store gives back is what it was given. `name` says in the error what it is.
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
