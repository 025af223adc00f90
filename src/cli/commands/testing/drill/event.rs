//! The JSON events that `sdtd drill` prints.

use serde::Serialize;

use crate::failure::CommandFailure;

use crate::report::standard_output;

#[derive(Serialize)]
struct DrillEventDocument<'a, T> {
    v: u32,
    event: &'a str,
    #[serde(flatten)]
    what: &'a T,
}

/// Prints an event of `sdtd drill` as a line of JSON.
pub(super) fn print_event<T: Serialize>(event: &str, what: &T) -> Result<(), CommandFailure> {
    let v = sdtd_model::event::SCHEMA_VERSION;
    Ok(standard_output().write_json_line(&DrillEventDocument { v, event, what })?)
}
