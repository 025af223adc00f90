//! The errors and warnings of an inventory, and how they are shown.

use std::fmt;
use std::path::{Path, PathBuf};

use annotate_snippets::{AnnotationKind, Group, Level, Renderer, Snippet};
use serde::Serialize;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::secret::star_out_secrets;

use super::source_span::SourceSpan;

/// Whether a finding is an error or a warning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FindingSeverity {
    /// An error: the inventory can't be used until the finding is fixed.
    Error,
    /// The finding is most likely a mistake, but the inventory can be used.
    Warning,
}

/// The maximum number of findings that are shown; the others are only counted.
const MAX_SHOWN_FINDINGS: usize = 200;

/// An error or a warning about a place in the inventory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The error code.
    pub code: ErrorCode,
    /// Whether the finding is an error or a warning.
    pub severity: FindingSeverity,
    /// The finding's position in the inventory file.
    pub span: SourceSpan,
    /// What is wrong at this place in the inventory.
    pub cause: String,
    /// A short text that is shown under the position.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// Advice on how to fix the finding.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub help: Option<String>,
    /// Other positions in the file that are related to the finding.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub also: Vec<RelatedLocation>,
    /// Whether the finding is about a value that stands where a map is required.
    #[serde(skip)]
    pub expects_map: bool,
}

/// Another position in the file that is related to a [`Finding`], such as the first of two
/// duplicates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RelatedLocation {
    /// The related position in the file.
    pub span: SourceSpan,
    /// A label that says how this position relates to the finding.
    pub label: String,
}

impl Finding {
    /// Creates an error at a position of the file.
    #[must_use]
    pub fn error(code: ErrorCode, span: SourceSpan, cause: impl Into<String>) -> Self {
        let cause = cause.into();
        Self {
            code,
            severity: FindingSeverity::Error,
            span,
            cause,
            label: None,
            help: None,
            also: Vec::new(),
            expects_map: false,
        }
    }

    /// Creates a warning at a position of the file.
    #[must_use]
    pub fn warning(code: ErrorCode, span: SourceSpan, cause: impl Into<String>) -> Self {
        Self {
            severity: FindingSeverity::Warning,
            ..Self::error(code, span, cause)
        }
    }

    /// Sets the help text, which says how to fix the finding.
    #[must_use]
    pub fn with_help(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }

    /// Sets a short text that is shown under the position.
    #[must_use]
    pub fn with_label(mut self, label: impl Into<String>) -> Self {
        self.label = Some(label.into());
        self
    }

    /// Adds a related position with its own label, unless it is the finding's own position.
    #[must_use]
    pub fn with_related(mut self, span: SourceSpan, label: impl Into<String>) -> Self {
        if span != self.span {
            self.also.push(RelatedLocation {
                span,
                label: label.into(),
            });
        }
        self
    }
}

/// Whether findings are shown with colors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum FindingStyle {
    /// Without colour, for pipes and logs.
    #[default]
    Plain,
    /// Findings are shown with colors, for terminals.
    Coloured,
}

/// All errors and warnings of a file, in line order, with the file's text for source snippets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Findings {
    /// The path of the file with the findings, as the user gave it.
    pub path: PathBuf,
    /// The errors and warnings.
    pub findings: Vec<Finding>,
    #[serde(skip)]
    text: String,
}

impl Findings {
    /// Creates the findings of a file with its path and text: sorted by position, and without
    /// duplicates.
    #[must_use]
    pub fn new(path: &Path, text: &str, mut findings: Vec<Finding>) -> Self {
        findings
            .sort_by(|a, b| (a.span, a.severity, &a.cause).cmp(&(b.span, b.severity, &b.cause)));
        findings.dedup_by(|a, b| (a.span, &a.cause) == (b.span, &b.cause));
        Self {
            path: path.to_owned(),
            findings,
            text: text.to_owned(),
        }
    }

    /// Whether there are no findings.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.findings.is_empty()
    }

    /// Whether any finding is an error.
    #[must_use]
    pub fn has_errors(&self) -> bool {
        self.findings
            .iter()
            .any(|finding| finding.severity == FindingSeverity::Error)
    }

    /// Converts the findings of one severity into problems, each with its file and line.
    #[must_use]
    pub fn to_problems(&self, severity: FindingSeverity) -> Vec<Problem> {
        let path = self.path.display();
        self.findings
            .iter()
            .filter(|finding| finding.severity == severity)
            .map(|finding| {
                let cause = format!("{path}:{}: {}", finding.span.line, finding.cause);
                Problem::new(finding.code, cause).with_optional_help(finding.help.clone())
            })
            .collect()
    }

    /// Formats the first 200 findings as text, each with its lines of the file, then the number of
    /// errors and warnings.
    #[must_use]
    pub fn render(&self, style: FindingStyle) -> String {
        let renderer = match style {
            FindingStyle::Plain => Renderer::plain(),
            FindingStyle::Coloured => Renderer::styled(),
        };

        let drawn = self.findings.iter().take(MAX_SHOWN_FINDINGS);
        let mut blocks: Vec<String> = drawn
            .map(|finding| self.draw_finding(&renderer, finding))
            .collect();
        if self.findings.len() > MAX_SHOWN_FINDINGS {
            blocks.push(format!(
                "… and {} more",
                self.findings.len() - MAX_SHOWN_FINDINGS
            ));
        }
        if let Some(count) = self.describe_count() {
            blocks.push(count);
        }
        blocks.join("\n\n")
    }

    /// Summarizes the numbers of errors and warnings; `None` for fewer than two findings.
    fn describe_count(&self) -> Option<String> {
        let errors = self
            .findings
            .iter()
            .filter(|finding| finding.severity == FindingSeverity::Error)
            .count();
        let warnings = self.findings.len() - errors;
        if self.findings.len() < 2 {
            return None;
        }

        let mut parts = Vec::new();
        for (count, noun) in [(errors, "error"), (warnings, "warning")] {
            match count {
                0 => {}
                1 => parts.push(format!("1 {noun}")),
                _ => parts.push(format!("{count} {noun}s")),
            }
        }
        Some(format!("{}: {}", self.path.display(), parts.join(", ")))
    }

    /// Formats one finding with its lines of the file, as compilers do. Secrets are masked.
    fn draw_finding(&self, renderer: &Renderer, finding: &Finding) -> String {
        let level = match finding.severity {
            FindingSeverity::Error => Level::ERROR,
            FindingSeverity::Warning => Level::WARNING,
        };

        // The renderer numbers lines from the start of its input, so pass only the lines to show.
        let mut spans = vec![finding.span];
        spans.extend(finding.also.iter().map(|also| also.span));
        let from = spans
            .iter()
            .map(|span| floor_boundary(&self.text, span.start))
            .min()
            .unwrap_or_default();
        let from = self.text[..from].rfind('\n').map_or(0, |at| at + 1);
        let to = spans
            .iter()
            .map(|span| self.first_line_range(*span).end)
            .max()
            .unwrap_or_default();
        let to = self.text[to..]
            .find('\n')
            .map_or(self.text.len(), |at| to + at);
        let line = spans.iter().map(|span| span.line).min().unwrap_or(1);

        let range = |span| {
            let range = self.first_line_range(span);
            range.start - from..range.end - from
        };

        let first = AnnotationKind::Primary.span(range(finding.span));
        let first = match &finding.label {
            Some(label) => first.label(label.as_str()),
            None => first,
        };
        let related = finding.also.iter().map(|also| {
            AnnotationKind::Context
                .span(range(also.span))
                .label(also.label.as_str())
        });

        let shown = star_out_secrets(&self.text[from..to]);
        let snippet = Snippet::source(&shown)
            .line_start(line)
            .path(self.path.to_string_lossy().into_owned())
            .annotation(first)
            .annotations(related);
        let group = level
            .primary_title(finding.cause.as_str())
            .id(finding.code.as_str())
            .element(snippet);
        let group: Group<'_> = match &finding.help {
            Some(help) => group.element(Level::HELP.message(help.as_str())),
            None => group,
        };
        renderer.render(&[group])
    }

    /// Returns the bytes of a span that are on its first line, without trailing blanks.
    fn first_line_range(&self, span: SourceSpan) -> std::ops::Range<usize> {
        let start = floor_boundary(&self.text, span.start);
        let line = self.text[start..]
            .find(['\n', '\r'])
            .map_or(self.text.len(), |at| start + at);
        let end = floor_boundary(&self.text, span.end).min(line).max(start);
        let shown = self.text[start..end].trim_end().len();
        start..start + shown
    }
}

fn floor_boundary(text: &str, at: usize) -> usize {
    text.floor_char_boundary(at.min(text.len()))
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(FindingStyle::Plain))
    }
}
