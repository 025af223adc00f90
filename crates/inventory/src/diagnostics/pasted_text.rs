//! Explains the errors of a text that comes from a web page, a word processor or another tool.
//!
//! The parser and the readers only see the consequences, often many. Where the cause is certain,
//! one finding about it replaces them.

use sdtd_model::error_code::ErrorCode;
use sdtd_model::text_input::LookAlike;

use super::finding::{Finding, FindingSeverity};
use super::source_span::SourceSpan;

/// Returns the findings of an inventory that has errors, with their causes named where possible.
pub(crate) fn explain_pasted_text(mut findings: Vec<Finding>, text: &str) -> Vec<Finding> {
    let (invisible, visible): (Vec<_>, Vec<_>) =
        find_look_alikes(text).partition(|(_, odd)| odd.is_invisible());
    let is_error = |finding: &Finding| finding.severity == FindingSeverity::Error;

    let mut errors = findings.iter().filter(|finding| is_error(finding));
    if let Some(first) = errors.find_map(|finding| find_on_lines(&invisible, finding)) {
        let mut finding = describe_look_alike(first);
        if let (Some(help), count @ 2..) = (&mut finding.help, invisible.len()) {
            *help += &format!("; the file has {count} such characters");
        }
        return vec![finding];
    }
    if let Some(finding) = find_other_format(&findings, text) {
        return vec![finding];
    }

    for finding in findings.iter_mut().filter(|finding| is_error(finding)) {
        let cause = match finding.code {
            ErrorCode::InvalidYaml => find_on_lines(&visible, finding),
            _ => find_in_span(&visible, finding.span),
        };
        match (cause, &mut finding.help) {
            // The character may also be meant, as in a title, so the finding stays.
            (Some((_, odd)), Some(help)) => *help = format!("here is {odd}: {}", odd.advice()),
            (None, Some(help)) if is_cut_off_by_comma(finding.span, text) => {
                *help += ". Within `{ … }` a comma ends a value: quote one that has commas, as in \
                          `\"a,b\"`";
            }
            _ => {}
        }
    }
    findings
}

type FoundCharacter = (SourceSpan, LookAlike);

/// Returns the look-alikes outside comments, in the order of the text.
fn find_look_alikes(text: &str) -> impl Iterator<Item = FoundCharacter> {
    lines_with_spans(text).flat_map(|(line, span)| {
        let code = line.split(" #").next().filter(|_| !line.starts_with('#'));
        let characters = code.unwrap_or_default().char_indices().zip(1..);
        characters.filter_map(move |((at, character), col)| {
            let (start, end) = (span.start + at, span.start + at + character.len_utf8());
            let span = SourceSpan {
                col,
                start,
                end,
                ..span
            };
            Some((span, LookAlike::of(character)?))
        })
    })
}

fn lines_with_spans(text: &str) -> impl Iterator<Item = (&str, SourceSpan)> {
    let mut next = 0;
    text.split_inclusive('\n').zip(1..).map(move |(all, line)| {
        let (start, end) = (next, next + all.trim_end().len());
        next += all.len();
        let span = SourceSpan {
            line,
            col: 1,
            start,
            end,
        };
        (all, span)
    })
}

/// The parser only fails at the next key, so the cause of its error may be on the previous line.
fn find_on_lines(all: &[FoundCharacter], finding: &Finding) -> Option<FoundCharacter> {
    let last = finding.span.line;
    let first = last.saturating_sub(usize::from(finding.code == ErrorCode::InvalidYaml));
    let next = all.get(all.partition_point(|(span, _)| span.line < first));
    next.filter(|(span, _)| span.line <= last).copied()
}

fn find_in_span(all: &[FoundCharacter], within: SourceSpan) -> Option<FoundCharacter> {
    let next = all.get(all.partition_point(|(span, _)| span.start < within.start));
    next.filter(|(span, _)| span.end <= within.end && span.line == within.line)
        .copied()
}

fn describe_look_alike((span, odd): FoundCharacter) -> Finding {
    Finding::error(ErrorCode::InvalidYaml, span, format!("here is {odd}")).with_help(odd.advice())
}

/// Whether a span is a key without a value that follows `key: text,` within braces.
fn is_cut_off_by_comma(span: SourceSpan, text: &str) -> bool {
    /// Bounds the search, which runs for each finding.
    const MAX_VALUE_LENGTH: usize = 200;

    let before = text.get(..span.start).unwrap_or_default().trim_end();
    let after = text.get(span.end..).unwrap_or_default().trim_start();
    if !before.ends_with(',') || !after.starts_with([',', '}']) {
        return false;
    }
    let mut marks = before.chars().rev().take(MAX_VALUE_LENGTH);
    marks.find(|c| ":{}[]\"\n".contains(*c)) == Some(':')
}

/// Recognizes a Markdown fence, and the inventories of Ansible.
fn find_other_format(findings: &[Finding], text: &str) -> Option<Finding> {
    let find_line = |is_sign: fn(&str) -> bool| {
        let mut lines = lines_with_spans(text);
        lines.find_map(|(line, span)| is_sign(line.trim_end()).then_some(span))
    };
    let is_yaml = findings.iter().all(|f| f.code != ErrorCode::InvalidYaml);
    if let Some(span) = find_line(|line| line.starts_with("```")).filter(|_| !is_yaml) {
        let cause = "this is the fence of a code block in Markdown";
        let finding = Finding::error(ErrorCode::InvalidYaml, span, cause);
        return Some(finding.with_help("keep only the lines between the two fences"));
    }
    if find_line(|line| line.starts_with("cluster:")).is_some() {
        return None;
    }

    let span = find_line(|line| {
        let group = line.strip_prefix('[').and_then(|l| l.strip_suffix(']'));
        let is_group = group.is_some_and(|name| !name.is_empty() && !name.contains([' ', ',']));
        is_group || line == "all:" || line.contains("ansible_")
    })?;
    let cause = "this looks like an inventory of Ansible, and sdtd's has another format";
    let help = "`sdtd init FILE` asks for your hosts, and writes one";
    Some(Finding::error(ErrorCode::InvalidYaml, span, cause).with_help(help))
}
