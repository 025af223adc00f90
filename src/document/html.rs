//! Writes a document as one HTML file, with its pictures as SVG and without scripts.

use std::fmt::Write as _;

use minijinja::HtmlEscape;

use crate::diagram::to_svg;

use super::{Block, Chart, Document, Language};

/// The edges of a chart's plot, in a picture of 420 by 190 pixels. Two fit side by side.
const PLOT_LEFT: f64 = 48.0;
const PLOT_RIGHT: f64 = 396.0;
const PLOT_TOP: f64 = 30.0;
const PLOT_BOTTOM: f64 = 162.0;

/// The width of a timeline's labels, and the length of its longest bar.
const LABELS_WIDTH: f64 = 150.0;
const BAR_WIDTH: f64 = 560.0;
const ROW_HEIGHT: usize = 22;

/// Returns a document as HTML.
#[must_use]
pub fn to_html(document: &Document) -> String {
    let language = document.language;
    let title = HtmlEscape(&document.title);
    let mut html = format!(
        "<!doctype html>\n<html lang=\"{}\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>{title}</title>\n<style>\n{}</style>\n<h1>{title}</h1>\n",
        language.pick("en", "fr"),
        include_str!("style.css"),
    );

    for block in &document.blocks {
        html += &match block {
            Block::Section(text) => element("h2", text),
            Block::Subsection(text) => element("h3", text),
            Block::Paragraph(text) => element("p", text),
            Block::Table { headers, rows } => format_table(headers, rows),
            Block::Diagram(diagram) => to_svg(diagram, None),
            Block::Chart(chart) => draw_chart(chart, language),
            Block::Timeline(events) => draw_timeline(events, language),
        };
        html.push('\n');
    }
    html + "</html>\n"
}

fn element(tag: &str, text: &str) -> String {
    format!("<{tag}>{}</{tag}>", HtmlEscape(text))
}

fn format_table(headers: &[&str], rows: &[Vec<String>]) -> String {
    let head: String = headers.iter().map(|text| element("th", text)).collect();
    let mut html = format!("<table>\n<tr>{head}</tr>\n");
    for row in rows {
        let cells: String = row.iter().map(|text| element("td", text)).collect();
        let _ = writeln!(html, "<tr>{cells}</tr>");
    }
    html + "</table>"
}

fn draw_chart(chart: &Chart, language: Language) -> String {
    let mut svg = format!(
        r#"<svg class="figure" width="420" height="190" viewBox="0 0 420 190">
<text class="title" x="{PLOT_LEFT}" y="16">{}</text>
<text x="{PLOT_LEFT}" y="180">0 s</text><text x="{PLOT_RIGHT}" y="180" text-anchor="end">{} s</text>
"#,
        HtmlEscape(chart.title),
        chart.seconds
    );

    let top = chart.axis_top();
    let decimals = (-(top / 2.0).log10().floor()).max(0.0) as usize;
    for fraction in [0.0, 0.5, 1.0] {
        let y = PLOT_BOTTOM - fraction * (PLOT_BOTTOM - PLOT_TOP);
        let _ = writeln!(
            svg,
            r#"<path class="grid" d="M{PLOT_LEFT} {y}H{PLOT_RIGHT}"/><text x="{}" y="{}" text-anchor="end">{}</text>"#,
            PLOT_LEFT - 6.0,
            y + 4.0,
            language.decimal(top * fraction, decimals)
        );
    }

    // Each value stands in the middle of the time that it covers.
    let step = (PLOT_RIGHT - PLOT_LEFT) / chart.values.len() as f64;
    let mut points = String::new();
    for (index, value) in chart.values.iter().enumerate() {
        let x = PLOT_LEFT + (index as f64 + 0.5) * step;
        let y = PLOT_BOTTOM - value / top * (PLOT_BOTTOM - PLOT_TOP);
        let _ = write!(points, "{x:.1},{y:.1} ");
    }
    svg + &format!(r#"<polyline class="line" points="{points}"/></svg>"#)
}

/// Each event has a row of its own, since two may happen in the same moment.
fn draw_timeline(events: &[(f64, &str)], language: Language) -> String {
    let height = events.len() * ROW_HEIGHT + 4;
    let mut svg =
        format!(r#"<svg class="figure" width="780" height="{height}" viewBox="0 0 780 {height}">"#);

    let last = events
        .iter()
        .map(|(seconds, _)| *seconds)
        .fold(0.1, f64::max);
    for (row, (seconds, text)) in events.iter().enumerate() {
        let y = row * ROW_HEIGHT + 12;
        let x = LABELS_WIDTH + seconds / last * BAR_WIDTH;
        let _ = write!(
            svg,
            r#"
<text y="{baseline}">{}</text><path class="line" d="M{LABELS_WIDTH} {y}H{x:.1}"/>
<circle class="mark" cx="{x:.1}" cy="{y}" r="4"/><text x="{:.1}" y="{baseline}">{} s</text>"#,
            HtmlEscape(text),
            x + 10.0,
            language.decimal(*seconds, 1),
            baseline = y + 4,
        );
    }
    svg + "</svg>"
}
