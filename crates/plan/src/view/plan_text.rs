//! Formats plans as human-readable text: an overview, and the changes with their reasons.
//!
//! Routine steps are hidden unless the user asks for more detail: directories, new files, and sdtd's
//! own records and programs. Changed settings and removals are always shown. Secrets are masked.
//!
//! Paths, reasons and names may come from hosts. [`push_line`] keeps them from forging a line.

use std::collections::HashSet;
use std::fmt::Write as _;

use similar::{ChangeTag, TextDiff};

use sdtd_facts::is_garbled;
use sdtd_model::error_code::code_suffix;
use sdtd_model::event::Problem;
use sdtd_model::secret::mask_line;
use sdtd_model::text_for_people::{count_noun, describe_plan_size};
use sdtd_model::units::format_mebibytes;
use sdtd_plan_model::{Batch, FolderClaim, JobAction, Plan, Step, UnitChange, Wave};

use crate::hosts::paths::SECRETS_SUFFIX;

pub use crate::view::plan_overview::memory_text;

use super::changed_settings::{is_own_program, is_unit_file, program_line};
use super::plan_overview::{
    describe_width, instance_of_unit, overview_text, push_line, without_root,
};

/// How many lines of changes fit between the overview and the question on a usual terminal.
const LINES_ON_A_SCREEN: usize = 25;

/// The verbosity of a plan's text. Each level includes the levels before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PlanDetail {
    /// What the operator needs in order to approve: changed lines, removals, and changes of
    /// instances.
    Usual,
    /// Every step, except those that write sdtd's own files. New files are only named.
    Steps,
    /// The names of sdtd's own files, and the changed lines of the hosts' records.
    Records,
    /// The content of new files and of sdtd's own files.
    Full,
}

/// Returns a plan as text, with a summary as the last line.
#[must_use]
pub fn plan_text(plan: &Plan, detail: PlanDetail) -> String {
    let summary = describe_plan_size(plan.step_count(), plan.unchanged);
    format!("{}{summary}\n", changes_text(plan, detail))
}

/// Returns a plan as text, with its warnings and follow-up notes but without the summary.
///
/// If `detail` would hide all changes, the level is raised until some are shown.
#[must_use]
pub fn changes_text(plan: &Plan, detail: PlanDetail) -> String {
    let overview = overview_text(plan);
    let mut detail = detail;
    let mut waves = waves_text(plan, detail);
    for more in [PlanDetail::Steps, PlanDetail::Records] {
        if waves.is_empty() && detail < more && program_line(plan).is_none() {
            detail = more;
            waves = waves_text(plan, detail);
        }
    }

    // The overview must be on the screen at the confirmation prompt.
    let is_long = detail == PlanDetail::Usual && waves.lines().count() > LINES_ON_A_SCREEN;
    let mut out = if is_long {
        waves + &overview
    } else {
        overview + &waves
    };

    for warning in plan.warnings.iter().filter(|_| !plan.is_empty()) {
        out.push_str(&warning_text(warning));
    }
    for left in &plan.left {
        let help = left.help.as_deref().unwrap_or_default();
        push_line(
            &mut out,
            &format!("! {}{}", left.cause, code_suffix(left.code)),
        );
        push_line(&mut out, &format!("    help: {help}"));
    }

    let batches = plan.waves.iter().flat_map(|wave| &wave.batches);
    let hidden: usize = batches
        .map(|batch| batch.steps.len() - shown_steps(plan, batch, detail).count())
        .sum();
    if detail == PlanDetail::Usual && hidden > 0 {
        let hidden = count_noun(hidden, "routine step");
        let _ = writeln!(
            out,
            "`-v` also shows {hidden}, such as folders, new files and sdtd's own records."
        );
    }
    out
}

/// Returns a warning as text, with its log lines and help.
#[must_use]
pub fn warning_text(warning: &Problem) -> String {
    let mut out = String::new();
    push_line(
        &mut out,
        &format!("! {}{}", warning.cause, code_suffix(warning.code)),
    );
    for line in &warning.log {
        push_line(&mut out, &format!("    {line}"));
    }
    if let Some(help) = &warning.help {
        push_line(&mut out, &format!("    help: {help}"));
    }
    out
}

fn waves_text(plan: &Plan, detail: PlanDetail) -> String {
    let mut out = String::new();
    for wave in &plan.waves {
        write_wave(&mut out, plan, wave, detail);
    }
    if detail == PlanDetail::Usual {
        return without_repeated_diffs(&out);
    }
    out
}

/// Shortens each diff whose changed lines were all shown before. One new address changes dozens of files.
fn without_repeated_diffs(waves: &str) -> String {
    const DIFF_INDENT: &str = "      ";
    let lines = Vec::from_iter(waves.lines());
    let (mut out, mut shown) = (String::new(), HashSet::<&str>::new());
    for step in lines.chunk_by(|_, next| next.starts_with(DIFF_INDENT)) {
        let is_change = |line: &&&str| line[DIFF_INDENT.len()..].starts_with(['-', '+']);
        let known_count = shown.len();
        shown.extend(step[1..].iter().filter(is_change));
        let _ = if step.len() > 1 && shown.len() == known_count {
            writeln!(out, "{}: as above", step[0])
        } else {
            writeln!(out, "{}", step.join("\n"))
        };
    }
    out
}

/// Appends a wave's title, its batches, and its job and driver changes; nothing if all are hidden.
fn write_wave(out: &mut String, plan: &Plan, wave: &Wave, detail: PlanDetail) {
    let mut body = String::new();
    for (lines, hosts) in group_equal_batches(plan, wave, detail) {
        let _ = writeln!(body, "  {hosts}");
        for line in lines.lines() {
            let _ = writeln!(body, "    {line}");
        }
    }
    for change in &wave.jobs {
        push_line(&mut body, &format!("  {}: {}", change.engine, change.text));
    }
    for change in &wave.connectors {
        push_line(&mut body, &format!("  {}", change.text));
    }
    for change in &wave.resources {
        push_line(&mut body, &format!("  {}", change.text));
    }

    // A wave without steps only waits for something, which its title says.
    let has_steps = wave.batches.iter().any(|batch| !batch.steps.is_empty());
    if body.is_empty() && has_steps {
        return;
    }
    push_line(
        out,
        &format!("{}{}", wave.title, describe_width(wave.width)),
    );
    let _ = writeln!(out, "{body}");
}

/// Returns each text that batches of a wave have, with their hosts separated by commas.
/// Batches that show nothing are left out.
fn group_equal_batches(plan: &Plan, wave: &Wave, detail: PlanDetail) -> Vec<(String, String)> {
    let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
    for batch in &wave.batches {
        let text = without_root(plan, &batch.host, &batch_text(plan, batch, detail));
        if text.is_empty() {
            continue;
        }
        match groups.iter_mut().find(|(lines, _)| *lines == text) {
            Some((_, hosts)) => hosts.push(batch.host.as_str()),
            None => groups.push((text, vec![batch.host.as_str()])),
        }
    }
    groups
        .into_iter()
        .map(|(lines, hosts)| (lines, hosts.join(", ")))
        .collect()
}

/// Returns the text of a batch: its reasons and the steps that are shown.
fn batch_text(plan: &Plan, batch: &Batch, detail: PlanDetail) -> String {
    let mut out = String::new();
    // A new instance needs no reason to start.
    let is_obvious = detail == PlanDetail::Usual && sets_up_new_instance(plan, batch);
    let is_hidden = !batch.steps.is_empty() && shown_steps(plan, batch, detail).next().is_none();
    if !batch.because.is_empty() && !is_obvious && !is_hidden {
        push_line(&mut out, &format!("because: {}", batch.because.join(", ")));
    }
    for step in shown_steps(plan, batch, detail) {
        write_step(&mut out, step, detail);
    }
    out
}

/// Whether a batch configures or starts a new instance. Later stages may restart that instance.
fn sets_up_new_instance(plan: &Plan, batch: &Batch) -> bool {
    batch.steps.iter().any(|step| match step {
        Step::Unit {
            unit,
            to: UnitChange::Enable | UnitChange::Start,
            ..
        } => instance_of_unit(plan, &batch.host, unit)
            .is_some_and(|instance| plan.new_instances.contains(&instance.id)),
        _ => false,
    })
}

fn shown_steps<'a>(
    plan: &'a Plan,
    batch: &'a Batch,
    detail: PlanDetail,
) -> impl Iterator<Item = &'a Step> {
    let steps = batch.steps.iter();
    steps.filter(move |step| detail >= min_detail(plan, batch, step))
}

/// Returns the level of detail from which a step is shown.
fn min_detail(plan: &Plan, batch: &Batch, step: &Step) -> PlanDetail {
    match step {
        Step::File {
            is_internal: true, ..
        } => PlanDetail::Records,
        Step::File { path, .. } if is_own_program(path) => PlanDetail::Steps,
        // An existing foreign directory gets a new owner, which the user should see.
        Step::Dir {
            claim: FolderClaim::Borrowed,
            ..
        } => PlanDetail::Usual,
        // The overview names the packages.
        Step::Dir { .. }
        | Step::File { before: None, .. }
        | Step::Link { before: None, .. }
        | Step::Package { .. }
        | Step::Distribution { .. }
        | Step::RequireEmpty { .. }
        | Step::RemoveEmpty { .. } => PlanDetail::Steps,
        Step::Remove { path, data: false } if is_below_state_folder(plan, path) => {
            PlanDetail::Steps
        }
        Step::Unit {
            to: UnitChange::Enable,
            ..
        } if sets_up_new_instance(plan, batch) => PlanDetail::Steps,
        _ => PlanDetail::Usual,
    }
}

fn is_below_state_folder(plan: &Plan, path: &str) -> bool {
    path.contains(&format!("/var/lib/sdtd/{}/", plan.view.cluster))
}

/// Appends the text of a step, with a diff of its file.
fn write_step(out: &mut String, step: &Step, detail: PlanDetail) {
    match step {
        Step::File {
            before: Some(before),
            ..
        } if is_garbled(before) => push_line(out, &format!("~ {step}: it is damaged")),
        // A value that only this host has is not among the masked ones.
        Step::File {
            path,
            before: Some(_),
            ..
        } if path.ends_with(SECRETS_SUFFIX) => push_line(out, &format!("~ {step}")),
        Step::File {
            path,
            before: Some(_),
            ..
        } if detail < PlanDetail::Full && is_own_program(path)
            || detail == PlanDetail::Usual && is_unit_file(path) =>
        {
            push_line(out, &format!("~ {step}"))
        }
        // Of sdtd's internal files, only the record's diff is useful to users.
        Step::File {
            path,
            before: Some(_),
            is_internal: true,
            ..
        } if detail < PlanDetail::Full && !path.ends_with("/record.json") => {
            push_line(out, &format!("~ {step}"));
        }
        Step::File {
            before: Some(before),
            after,
            ..
        } if before == after => push_line(out, &format!("~ {step}: its owner or permissions")),
        Step::File {
            before: Some(before),
            after,
            ..
        } => {
            push_line(out, &format!("~ {step}"));
            out.push_str(&diff_text(before, after));
        }
        Step::File { after, .. } => {
            push_line(
                out,
                &format!("+ {step} ({})", count_noun(after.lines().count(), "line")),
            );
            if detail == PlanDetail::Full {
                out.push_str(&diff_text("", after));
            }
        }
        Step::Block { before, after, .. } => {
            let mark = if before.is_none() { '+' } else { '~' };
            push_line(out, &format!("{mark} {step}"));
            let text_or_empty = |t: &Option<String>| t.clone().unwrap_or_default();
            out.push_str(&diff_text(&text_or_empty(before), &text_or_empty(after)));
        }
        Step::Sysctl { key, before, after } => {
            push_line(out, &format!("~ {step}"));
            push_line(out, &format!("  - {key}={before}"));
            push_line(out, &format!("  + {key}={after}"));
        }
        Step::Package { size, sha256, .. } => {
            let from = match sha256.get(..12) {
                Some(hash) => format!("{}, sha256 {hash}…", format_mebibytes(*size)),
                None => "not fetched yet".to_owned(),
            };
            push_line(out, &format!("+ {step} ({from})"));
        }
        Step::Link {
            before: Some(_), ..
        } => push_line(out, &format!("~ {step}")),
        Step::Remove { .. }
        | Step::RemoveEmpty { .. }
        | Step::GiveBack { .. }
        | Step::RemoveUser { .. } => push_line(out, &format!("- {step}")),
        Step::User { .. }
        | Step::RequireEmpty { .. }
        | Step::Dir { .. }
        | Step::Link { .. }
        | Step::Distribution { .. }
        | Step::Certificate { .. } => {
            push_line(out, &format!("+ {step}"));
        }
        Step::Once { .. } | Step::Unit { .. } | Step::SetAside { .. } | Step::MoveData { .. } => {
            push_line(out, &format!("> {step}"));
        }
    }
}

/// Returns the changed lines with one line of context; secret values are masked.
fn diff_text(before: &str, after: &str) -> String {
    let text = TextDiff::from_lines(before, after);
    let mut out = String::new();
    for group in text.grouped_ops(1) {
        for change in group.iter().flat_map(|op| text.iter_changes(op)) {
            let mark = match change.tag() {
                ChangeTag::Delete => '-',
                ChangeTag::Insert => '+',
                ChangeTag::Equal => ' ',
            };
            let line = change.value().trim_end_matches('\n');
            let _ = writeln!(out, "  {mark} {}", mask_line(line));
        }
    }
    out
}

/// Returns a copy of the plan with the secrets in its files masked, and all arguments and settings
/// of jobs.
#[must_use]
pub fn mask_plan(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    let mask_lines = |text: &mut String| {
        let ended = text.ends_with('\n');
        *text = text.lines().map(mask_line).collect::<Vec<_>>().join("\n");
        if ended {
            text.push('\n');
        }
    };

    let steps = plan
        .waves
        .iter_mut()
        .flat_map(|w| &mut w.batches)
        .flat_map(|b| &mut b.steps);
    for step in steps {
        if let Step::File {
            path,
            before,
            after,
            ..
        } = step
        {
            for text in before.iter_mut().chain([after]) {
                if path.ends_with(SECRETS_SUFFIX) {
                    sdtd_model::secret::SECRET_MASK.clone_into(text);
                } else {
                    mask_lines(text);
                }
            }
        }
    }

    for change in plan.waves.iter_mut().flat_map(|wave| &mut wave.jobs) {
        // Any argument, setting or variable may be a password.
        if let JobAction::Deploy(job, _) = &mut change.action {
            let definition = &mut job.definition;
            for value in definition
                .args
                .iter_mut()
                .chain(definition.config.values_mut())
                .chain(definition.env.values_mut())
            {
                sdtd_model::secret::SECRET_MASK.clone_into(value);
            }
        }
    }
    plan
}
