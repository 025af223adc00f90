//! A position in the inventory's text.

/// A range of the inventory's text, with the line and column at which it begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, serde::Serialize)]
pub struct SourceSpan {
    /// The line at which the span begins, counted from 1.
    pub line: usize,
    /// The column in characters, from 1.
    pub col: usize,
    /// The byte offset at which the span starts.
    pub start: usize,
    /// The byte offset at which the span ends (exclusive).
    pub end: usize,
}

impl SourceSpan {
    /// Converts a span of the YAML parser, which counts columns from 0.
    pub(crate) fn new(span: granit_parser::Span) -> Self {
        let (start, end) = span.byte_range().map_or_else(
            || (span.start.index(), span.end.index()),
            |range| (range.start, range.end),
        );
        Self {
            line: span.start.line().max(1),
            col: span.start.col() + 1,
            start,
            end: end.max(start),
        }
    }
}
