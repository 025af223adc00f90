//! A YAML document as a tree whose every node knows where it was written.
//!
//! Scalars keep the text that the user wrote (`3.10` stays `3.10`, `no` stays `no`): the readers
//! decide their type. Input size, nesting depth and alias expansion are all limited.

use granit_parser::{ErrorKind, Event, Parser, ScalarStyle, ScanError};

use sdtd_model::error_code::ErrorCode;

pub use super::node::{MapEntry, YamlNode, YamlScalar, YamlValue};
pub use crate::diagnostics::source_span::SourceSpan;

use super::tree_builder::TreeBuilder;
use crate::diagnostics::finding::Finding;

/// The maximum size of an inventory, in bytes.
pub const MAX_BYTES: usize = 1 << 20;
/// The maximum nesting depth of an inventory.
const MAX_DEPTH: usize = 64;

/// Parses a YAML document into a tree with positions. Also returns findings such as duplicate keys.
///
/// # Errors
/// One finding if the text is not YAML, has several documents, or is too large.
pub fn parse_yaml(text: &str) -> Result<(YamlNode, Vec<Finding>), Box<Finding>> {
    if text.len() > MAX_BYTES {
        let cause = format!("the file is larger than {} MiB", MAX_BYTES >> 20);
        return Err(
            Finding::error(ErrorCode::InvalidYaml, SourceSpan::default(), cause)
                .with_help("is this the right file?")
                .into(),
        );
    }

    let options = granit_parser::options! {
        emit_comments: false,
        flow_nesting_limit: MAX_DEPTH,
        block_nesting_limit: MAX_DEPTH,
    };
    let mut builder = TreeBuilder::default();
    let mut separator = SourceSpan::default();
    for next in Parser::new_from_str_with_options(text, options) {
        let (event, span) = next.map_err(|error| syntax_error(text, &error))?;
        let span = SourceSpan::new(span);
        match event {
            Event::DocumentStart { .. } => separator = span,
            // A last line `---` begins a document that has nothing.
            Event::Scalar { value, style, .. }
                if builder.has_root()
                    && scalar_value(value.to_string(), style) == YamlValue::Null => {}
            Event::Scalar { .. }
            | Event::SequenceStart { .. }
            | Event::MappingStart { .. }
            | Event::Alias { .. }
                if builder.has_root() =>
            {
                let cause = "a second document begins here";
                let help = "an inventory is one document: remove the `---` and what follows, or use two files";
                let finding = Finding::error(ErrorCode::InvalidYaml, separator, cause);
                return Err(finding.with_help(help).into());
            }
            Event::Scalar {
                value,
                style,
                anchor_id,
                tag,
                ..
            } => {
                let scalar = scalar_value(value.into_owned(), style);
                builder.add_scalar(scalar, span, anchor_id, tag.is_some())?;
            }
            Event::SequenceStart { anchor_id, tag, .. } => {
                builder.open_collection(
                    YamlValue::Seq(Vec::new()),
                    span,
                    anchor_id,
                    tag.is_some(),
                )?;
            }
            Event::MappingStart { anchor_id, tag, .. } => {
                builder.open_collection(
                    YamlValue::Map(Vec::new()),
                    span,
                    anchor_id,
                    tag.is_some(),
                )?;
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                builder.close_collection(span)?
            }
            Event::Alias { anchor_id, .. } => builder.add_alias(anchor_id, span)?,
            _ => {}
        }
    }

    Ok(builder.finish(text))
}

fn scalar_value(text: String, style: ScalarStyle) -> YamlValue {
    let quoted = !matches!(style, ScalarStyle::Plain { .. });
    match text.as_str() {
        "" | "~" | "null" | "Null" | "NULL" if !quoted => YamlValue::Null,
        _ => YamlValue::Scalar(YamlScalar {
            text,
            quoted,
            written: None,
        }),
    }
}

fn syntax_error(text: &str, error: &ScanError) -> Box<Finding> {
    let mark = error.marker();
    let start = mark
        .byte_offset()
        .unwrap_or_else(|| mark.index())
        .min(text.len());
    let span = SourceSpan {
        line: mark.line().max(1),
        col: mark.col() + 1,
        start,
        end: start,
    };

    let line = text.lines().nth(span.line - 1).unwrap_or_default();
    let (cause, help) = match error.kind() {
        ErrorKind::UnknownAnchor => (
            "this alias has no anchor".to_owned(),
            "write `&name` before the value that it repeats, further up; quote a text that begins with `*`",
        ),
        ErrorKind::RecursionLimitExceeded => (
            format!("this is nested more than {MAX_DEPTH} levels deep"),
            "is this the right file?",
        ),
        _ if line.trim_start_matches(' ').starts_with('\t') => (
            describe_syntax_error(error),
            "YAML is indented with spaces: replace the tab",
        ),
        _ if line.contains("${") => (
            describe_syntax_error(error),
            "within `{ … }` and `[ … ]`, put variables in quotes: `\"${NAME}\"`",
        ),
        _ => (
            describe_syntax_error(error),
            "check the indentation, quotes and brackets of this line and the one above",
        ),
    };
    Finding::error(ErrorCode::InvalidYaml, span, cause)
        .with_help(help)
        .into()
}

fn describe_syntax_error(error: &ScanError) -> String {
    format!("this is not YAML: {}", error.info())
}
