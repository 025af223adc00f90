//! A picture that any browser shows: services above with arrows to those that they talk to, hosts below.

use std::fmt::Write as _;

use sdtd_model::format::xml::escape;

use super::{Diagram, DiagramHost};

/// Sizes in pixels.
const WIDE: usize = 190;
const GAP: usize = 24;
const LINE: usize = 20;
const TOP: usize = 60;
/// The number of hosts in a row.
const ROW: usize = 5;
/// The services' colors, reused if there are more services. Color-blind readers can distinguish them.
const COLOURS: [&str; 6] = [
    "#4477aa", "#ee6677", "#228833", "#ccbb44", "#66ccee", "#aa3377",
];

/// Returns the color of a service, by its index.
fn service_color(service: usize) -> &'static str {
    COLOURS[service % COLOURS.len()]
}

/// Returns the left edge of a column in pixels.
fn left_edge(n: usize) -> usize {
    GAP + n * (WIDE + GAP)
}

/// Appends a text element to the SVG. `more` is added to its attributes.
fn write_text(out: &mut String, (x, y): (usize, usize), content: &str, more: &str) {
    let _ = writeln!(
        out,
        "<text x=\"{x}\" y=\"{y}\" {more}>{}</text>",
        escape(content)
    );
}

/// Appends a rounded rectangle to the SVG.
fn write_frame(out: &mut String, (x, y): (usize, usize), (wide, high): (usize, usize), fill: &str) {
    let _ = writeln!(
        out,
        "<rect x=\"{x}\" y=\"{y}\" width=\"{wide}\" height=\"{high}\" rx=\"6\" fill=\"{fill}\" stroke=\"#888\"/>"
    );
}

/// Formats a diagram as an SVG picture: services at the top, hosts below.
#[must_use]
pub fn to_svg(diagram: &Diagram) -> String {
    let columns = diagram
        .services
        .len()
        .max(diagram.hosts.len().min(ROW))
        .max(1);
    let arrows: usize = diagram.services.iter().map(|s| s.talks_to.len()).sum();
    let below = TOP + LINE * 2 + GAP * (arrows + 2);
    let mut body = String::new();
    let mut high = below;
    for row in diagram.hosts.chunks(ROW) {
        let most = row
            .iter()
            .map(|host| host.instances.len())
            .max()
            .unwrap_or(0);
        let tall = LINE * (most + 3);
        for (n, host) in row.iter().enumerate() {
            write_host(&mut body, host, (left_edge(n), high), tall);
        }
        high += tall + GAP;
    }
    let wide = left_edge(columns);
    let mut out = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{wide}\" height=\"{high}\" viewBox=\"0 0 {wide} {high}\" \
         font-family=\"sans-serif\" font-size=\"13\">\n<rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n\
         <defs><marker id=\"to\" markerWidth=\"9\" markerHeight=\"9\" refX=\"8\" refY=\"4\" orient=\"auto\">\
         <path d=\"M0,0 L9,4 L0,8 z\" fill=\"#555\"/></marker></defs>\n"
    );
    write_text(
        &mut out,
        (GAP, GAP + 8),
        &diagram.title,
        "font-size=\"18\" font-weight=\"bold\"",
    );
    write_services(&mut out, diagram);
    out.push_str(&body);
    out.push_str("</svg>\n");
    out
}

/// Appends the services side by side, with an arrow for each connection.
fn write_services(out: &mut String, diagram: &Diagram) {
    out.push_str("<g>\n");
    let mut depth = TOP + LINE * 2;
    for (n, service) in diagram.services.iter().enumerate() {
        write_frame(out, (left_edge(n), TOP), (WIDE, LINE * 2), service_color(n));
        let label = format!("{} {}", service.name, service.version);
        let style = "fill=\"#fff\" font-weight=\"bold\"";
        write_text(out, (left_edge(n) + 10, TOP + LINE + 4), &label, style);
        for link in &service.talks_to {
            let m = link.to;
            depth += GAP;
            let (from, to) = (
                left_edge(n) + WIDE / 2 + 8 * (m + 1),
                left_edge(m) + WIDE / 2 - 8 * (n + 1),
            );
            let (start, line) = (TOP + LINE * 2, service_color(n));
            let _ = writeln!(
                out,
                "<path d=\"M{from},{start} V{depth} H{to} V{}\" fill=\"none\" stroke=\"{line}\" marker-end=\"url(#to)\"/>",
                start + 2
            );
            let place = (to.min(from) + 6, depth - 4);
            write_text(out, place, &link.label, "font-size=\"11\" fill=\"#555\"");
        }
    }
    out.push_str("</g>\n");
}

/// Appends a host with its instances.
fn write_host(out: &mut String, host: &DiagramHost, (x, y): (usize, usize), tall: usize) {
    out.push_str("<g>\n");
    write_frame(out, (x, y), (WIDE, tall), "#f4f4f4");
    write_text(out, (x + 10, y + LINE), &host.name, "font-weight=\"bold\"");
    write_text(
        out,
        (x + 10, y + LINE * 2 - 4),
        &host.address,
        "font-size=\"11\" fill=\"#555\"",
    );
    for (n, (service, line)) in host.instances.iter().enumerate() {
        let at = y + LINE * (n + 3) - 6;
        let fill = service_color(*service);
        let _ = writeln!(
            out,
            "<rect x=\"{}\" y=\"{}\" width=\"6\" height=\"12\" fill=\"{fill}\"/>",
            x + 10,
            at - 11
        );
        write_text(out, (x + 22, at), line, "font-size=\"12\"");
    }
    out.push_str("</g>\n");
}
