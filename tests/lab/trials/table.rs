//! The table of the trials in `docs/reference/tested.md`, from their recorded results.

use crate::runner::results::{Outcome, Results};

use super::subjects::Subject;
use super::{STACKS, Stack};

pub const HEADER: &str = "| service | power cut | damaged member | frozen member | missed deploy | stalled data | journey |\n|---|---|---|---|---|---|---|\n";

pub fn format_rows(results: &Results) -> String {
    let mut rows = Vec::new();
    for stack in &STACKS {
        let subjects = stack.subjects.iter();
        rows.extend(subjects.map(|subject| format_row(stack, subject, results)));
    }
    rows.sort_by_key(|row| row.replace(" |", "").to_lowercase());
    rows.concat()
}

/// The services of a stack meet each fault together, so they share its result.
fn format_row(stack: &Stack, subject: &Subject, results: &Results) -> String {
    let cell = |trial: &str, exemption: Option<&str>, pass: &str| {
        let outcome = results.outcome(&format!("lab::trials::{}::{trial}", stack.name));
        match (exemption, outcome) {
            (Some(reason), _) => format!("— {reason}"),
            (None, Some(Outcome::Passed)) => pass.to_owned(),
            (None, Some(Outcome::Failed)) => "**fails**".to_owned(),
            (None, None) => "no result".to_owned(),
        }
    };
    let after_cut = if subject.max_lost > 0 {
        "may lose the last writes, and says so"
    } else {
        "loses nothing"
    };
    let without_first = match subject.single {
        Some(reason) => &format!("is shown; {reason}"),
        None => "passes",
    };

    let cells = [
        cell("power_cuts", None, after_cut),
        cell("damaged_member", subject.damage.err(), "passes"),
        cell("frozen_member", None, without_first),
        cell("missed_deploy", None, without_first),
        cell("stalled_data", subject.stall.err(), "passes"),
        cell("journey", subject.members.err(), "passes"),
    ];
    format!("| {} | {} |\n", subject.title, cells.join(" | "))
}

pub fn has_row(service: &str) -> bool {
    let mut subjects = STACKS.iter().flat_map(|stack| stack.subjects);
    subjects.any(|row| row.service == service || row.title == service)
}
