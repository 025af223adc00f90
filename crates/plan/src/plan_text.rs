//! Writes plans as text for people: the changes with their reasons, and with masked secrets.

use std::fmt::Write as _;

use similar::{ChangeTag, TextDiff};

use sdtd_model::error_code::code_suffix;
use sdtd_model::event::Problem;
use sdtd_model::secret::mask_line;
use sdtd_model::text_for_people::describe_plan_size;
use sdtd_plan_model::job_model::JobAction;
use sdtd_plan_model::{Batch, ClusterView, MemoryDemand, Plan, Step, Wave};

/// How much a plan's text shows: the usual diffs, or also new files in full and sdtd's internal files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlanDetail {
    /// The changed lines of files, and the sizes of new files.
    Usual,
    /// New files in full, and sdtd's internal files, too.
    Full,
}

/// Returns a plan as text, with a summary as the last line.
#[must_use]
pub fn plan_text(plan: &Plan, detail: PlanDetail) -> String {
    let summary = describe_plan_size(plan.step_count(), plan.unchanged);
    format!("{}{summary}\n", changes_text(plan, detail))
}

/// Returns a plan as text, with its warnings and follow-up notes but without the summary.
#[must_use]
pub fn changes_text(plan: &Plan, detail: PlanDetail) -> String {
    let mut out = String::new();
    for wave in &plan.waves {
        write_wave(&mut out, wave, &plan.view, detail);
    }
    for warning in plan.warnings.iter().filter(|_| !plan.is_empty()) {
        out.push_str(&warning_text(warning));
    }
    for left in &plan.left {
        let help = left.help.as_deref().unwrap_or_default();
        let _ = writeln!(
            out,
            "! {}{}\n    help: {help}",
            left.cause,
            code_suffix(left.code)
        );
    }
    out
}

/// Returns a warning as text, with its log lines and help.
#[must_use]
pub fn warning_text(warning: &Problem) -> String {
    let mut out = format!("! {}{}\n", warning.cause, code_suffix(warning.code));
    for line in &warning.log {
        let _ = writeln!(out, "    {line}");
    }
    let help = warning.help.as_deref().unwrap_or_default();
    let _ = writeln!(out, "    help: {help}");
    out
}

/// Returns how the plan uses the memory of each host, as text.
#[must_use]
pub fn memory_text(plan: &Plan) -> String {
    let mut out = String::new();
    let planned = plan.memory.iter().filter(|budget| budget.planned_mb > 0);
    for (n, budget) in planned.enumerate() {
        if n == 0 {
            out.push_str("Memory in MiB: planned of usable of total\n");
        }
        let part = |part: &MemoryDemand| {
            let (id, mb) = (&part.instance, part.heap_mb + part.overhead_mb);
            format!("{}.{} {mb}", id.service, id.role)
        };
        let parts: Vec<String> = budget.parts.iter().map(part).collect();
        let (host, planned, usable, total) = (
            &budget.host,
            budget.planned_mb,
            budget.usable_mb,
            budget.total_mb,
        );
        let list = parts.join(", ");
        let _ = writeln!(out, "  {host}  {planned} of {usable} of {total}: {list}");
        let format_shrunk_heap = |part: &MemoryDemand| {
            let (id, heap) = (&part.instance, part.heap_mb);
            let usual = part.usual_heap_mb?;
            Some(format!(
                "{}.{} {heap} instead of {usual}",
                id.service, id.role
            ))
        };
        let shrunk: Vec<String> = budget.parts.iter().filter_map(format_shrunk_heap).collect();
        if !shrunk.is_empty() {
            let _ = writeln!(out, "    heaps reduced to fit: {}", shrunk.join(", "));
        }
    }
    out
}

/// Appends the text of a wave: its title, its batches with equal ones merged, and its job and driver changes.
fn write_wave(out: &mut String, wave: &Wave, view: &ClusterView, detail: PlanDetail) {
    let order = match wave.width {
        Some(1) => ", one at a time".to_owned(),
        Some(n) => format!(", {n} at a time"),
        None => String::new(),
    };
    let _ = writeln!(out, "{}{order}", wave.title);
    for (lines, hosts) in group_equal_batches(wave, view, detail) {
        let _ = writeln!(out, "  {hosts}");
        for line in lines.lines() {
            let _ = writeln!(out, "    {line}");
        }
    }
    for change in &wave.jobs {
        let _ = writeln!(out, "  {}: {}", change.engine, change.text);
    }
    for change in &wave.resources {
        let _ = writeln!(out, "  {}", change.text);
    }
    let _ = writeln!(out);
}

/// Groups the batches of a wave that have the same text; returns pairs of the text and its comma-separated hosts.
/// Paths of a local host are written without its root.
fn group_equal_batches(
    wave: &Wave,
    view: &ClusterView,
    detail: PlanDetail,
) -> Vec<(String, String)> {
    let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
    for batch in &wave.batches {
        let mut text = batch_text(batch, detail);
        if let Some(root) = view.roots.get(&batch.host) {
            text = text.replace(root, "");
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

/// Returns the text of a batch: its reasons and its steps.
fn batch_text(batch: &Batch, detail: PlanDetail) -> String {
    let mut out = String::new();
    if !batch.because.is_empty() {
        let _ = writeln!(out, "because: {}", batch.because.join(", "));
    }
    for step in &batch.steps {
        write_step(&mut out, step, detail);
    }
    out
}

/// Appends the text of a step, with a diff of its file; internal files are left out unless full detail is wanted.
fn write_step(out: &mut String, step: &Step, detail: PlanDetail) {
    match step {
        Step::File {
            is_internal: true, ..
        } if detail == PlanDetail::Usual => {}
        Step::File {
            before: Some(before),
            after,
            ..
        } => {
            let _ = writeln!(out, "~ {step}");
            out.push_str(&diff_text(before, after));
        }
        Step::File { after, .. } => {
            let _ = writeln!(out, "+ {step} ({} lines)", after.lines().count());
            if detail == PlanDetail::Full {
                out.push_str(&diff_text("", after));
            }
        }
        Step::Block { before, after, .. } => {
            let mark = if before.is_none() { '+' } else { '~' };
            let _ = writeln!(out, "{mark} {step}");
            let text_or_empty = |t: &Option<String>| t.clone().unwrap_or_default();
            out.push_str(&diff_text(&text_or_empty(before), &text_or_empty(after)));
        }
        Step::Sysctl { key, before, after } => {
            let _ = writeln!(out, "~ {step}\n  - {key}={before}\n  + {key}={after}");
        }
        Step::Package { size, sha256, .. } => {
            let from = match sha256.get(..12) {
                Some(hash) => format!("{}, sha256 {hash}…", format_mebibytes(*size)),
                None => "not fetched yet".to_owned(),
            };
            let _ = writeln!(out, "+ {step} ({from})");
        }
        Step::Link {
            before: Some(_), ..
        } => _ = writeln!(out, "~ {step}"),
        Step::Remove { .. }
        | Step::RemoveEmpty { .. }
        | Step::GiveBack { .. }
        | Step::RemoveUser { .. } => _ = writeln!(out, "- {step}"),
        Step::User { .. }
        | Step::Dir { .. }
        | Step::Link { .. }
        | Step::Distribution { .. }
        | Step::Certificate { .. } => {
            let _ = writeln!(out, "+ {step}");
        }
        Step::Once { .. } | Step::Unit { .. } => _ = writeln!(out, "> {step}"),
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

/// Returns a copy of the plan with secrets masked in its files, and with all arguments and settings of jobs masked.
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
        if let Step::File { before, after, .. } = step {
            before.iter_mut().for_each(mask_lines);
            mask_lines(after);
        }
    }
    for change in plan.waves.iter_mut().flat_map(|wave| &mut wave.jobs) {
        // Any argument or setting may be a password.
        if let JobAction::Deploy(job, _) = &mut change.action {
            let definition = &mut job.definition;
            for value in definition
                .args
                .iter_mut()
                .chain(definition.config.values_mut())
            {
                sdtd_model::secret::DOTS.clone_into(value);
            }
        }
    }
    plan
}

/// Formats a number of bytes in MiB, with one decimal.
fn format_mebibytes(bytes: u64) -> String {
    let tenths = bytes * 10 / (1024 * 1024);
    format!("{}.{} MiB", tenths / 10, tenths % 10)
}
