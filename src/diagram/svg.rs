//! Draws a diagram as a grid: a row for each service, a column for each host, and the instances
//! where they cross.
//!
//! Left of the services is a strip for the labels of arrows, and left of that a lane for each
//! service that others talk to. Arrows run vertically only in their lane, so none crosses a label
//! or a box. Colors are attributes, for standalone files; a page overrides them by CSS class.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use sdtd_model::format::xml::escape;
use sdtd_model::id::InstanceId;
use sdtd_plan::{Diagram, DiagramHost, DiagramInstance, DiagramService};

/// The space around the picture in pixels, the unit of all sizes here.
const MARGIN: usize = 16;
/// The space between the diagram's boxes, in pixels.
const BOX_GAP: usize = 8;
/// The height of a line of small text.
const LINE_HEIGHT: usize = 15;
/// The height of a host's name with its address, and the minimum height of a service.
const HEADING_HEIGHT: usize = 46;
/// The distance between two lanes.
const LANE_WIDTH: usize = 14;
/// The ports in one line of an instance.
const PORTS_PER_LINE: usize = 3;
/// The number of hosts above which those with the same instances share a column.
const MAX_COLUMNS: usize = 8;
/// The services' colors, reused if there are more services: Paul Tol's "vibrant" scheme for
/// color-blind readers.
const COLORS: [&str; 6] = [
    "#0077bb", "#ee7733", "#009988", "#ee3377", "#33bbee", "#9977dd",
];

/// The SVG text attributes of a name.
const STRONG_STYLE: &str = r##"class="strong" fill="#1c2330" font-size="13" font-weight="600""##;
/// The attributes of ports, addresses and versions.
const FAINT_STYLE: &str = r##"class="faint" fill="#556070" font-size="11""##;

/// The live states that the dashboard adds to a diagram: a badge for each instance, and a rate for
/// each service.
#[derive(Debug, Default)]
pub struct DiagramOverlay {
    /// The role or the fault of each instance.
    pub badges: BTreeMap<InstanceId, InstanceBadge>,
    /// The rate of requests or messages to each service, by its name.
    pub rates: BTreeMap<String, String>,
}

/// The label on an instance's box in a live diagram: its role, or its fault.
#[derive(Debug)]
pub struct InstanceBadge {
    /// The badge's text.
    pub text: String,
    /// Whether the badge shows a fault rather than a role.
    pub is_faulty: bool,
}

/// The place and the size of a box.
#[derive(Debug, Clone, Copy)]
struct Rectangle {
    x: usize,
    y: usize,
    width: usize,
    height: usize,
}

/// The places of everything in a diagram.
struct GridLayout<'a> {
    /// The box of each service.
    rows: Vec<Rectangle>,
    /// The hosts of each column, with its box.
    columns: Vec<(Vec<&'a DiagramHost>, Rectangle)>,
    /// The horizontal position of the lane of each service that others talk to, by its index.
    lanes: BTreeMap<usize, usize>,
    /// The left edge of the arrows' labels.
    label_x: usize,
    width: usize,
    height: usize,
}

/// Draws a diagram as SVG. With an overlay it shows live states, and has no title and no
/// background, since it is part of a page.
#[must_use]
pub fn to_svg(diagram: &Diagram, overlay: Option<&DiagramOverlay>) -> String {
    let layout = compute_layout(diagram, overlay);
    let GridLayout { width, height, .. } = layout;
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {width} {height}\" \
         font-family=\"system-ui, sans-serif\">\n"
    );
    if overlay.is_none() {
        svg.push_str("<rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n");
        let attributes = r##"fill="#1c2330" font-size="18" font-weight="700""##;
        write_text(&mut svg, MARGIN, MARGIN + 26, attributes, &diagram.title);
    }

    for (hosts, column) in &layout.columns {
        let (name, address) = column_heading(hosts);
        write_box(&mut svg, *column, r##"class="host" fill="#f1f3f7""##);
        write_text(
            &mut svg,
            column.x + 2 * BOX_GAP,
            column.y + 21,
            STRONG_STYLE,
            &name,
        );
        write_text(
            &mut svg,
            column.x + 2 * BOX_GAP,
            column.y + 36,
            FAINT_STYLE,
            &address,
        );
    }

    let no_overlay = DiagramOverlay::default();
    let overlay = overlay.unwrap_or(&no_overlay);
    for (index, service) in diagram.services.iter().enumerate() {
        write_service(&mut svg, &layout, index, service);
        write_peer_line(&mut svg, &layout, index, service);
        write_instances(&mut svg, &layout, index, service, overlay);
        if let Some(rate) = overlay.rates.get(&service.name) {
            write_rate(&mut svg, &layout, index, rate);
        }
    }
    svg + "</svg>\n"
}

/// Computes the places of all boxes. With an overlay, it leaves room for states and rates.
fn compute_layout<'a>(diagram: &'a Diagram, overlay: Option<&DiagramOverlay>) -> GridLayout<'a> {
    let is_live = overlay.is_some();

    // From left to right: lanes, labels, services.
    let all_links = || {
        diagram
            .services
            .iter()
            .flat_map(|service| &service.talks_to)
    };
    let mut lanes: BTreeMap<usize, usize> = all_links().map(|link| (link.to, 0)).collect();
    for (number, x) in lanes.values_mut().enumerate() {
        *x = MARGIN + number * LANE_WIDTH;
    }
    let label_x = MARGIN + lanes.len() * LANE_WIDTH;
    let labels = all_links()
        .flat_map(|link| &link.ports)
        .map(|port| text_width(port) + 2 * BOX_GAP);
    let x = label_x + labels.fold(if is_live { 130 } else { 0 }, usize::max);
    let names = diagram.services.iter().flat_map(|service| {
        [&service.name, &service.version]
            .into_iter()
            .chain(&service.topics)
    });
    let width = names
        .map(|name| text_width(name) + 4 * BOX_GAP)
        .fold(100, usize::max);

    // A row is as high as its highest stack of instances, as its arrows, or as its topics.
    let mut rows = Vec::new();
    let mut y = MARGIN + HEADING_HEIGHT;
    for service in &diagram.services {
        let stacks = diagram.hosts.iter().map(|host| {
            instances_of(host, service)
                .map(|instance| instance_height(instance) + BOX_GAP / 2)
                .sum::<usize>()
        });
        let arrows: usize = service
            .talks_to
            .iter()
            .map(|link| arrow_height(&link.ports))
            .sum();
        let own_height = HEADING_HEIGHT + LINE_HEIGHT * service.topics.len();
        let height = stacks.fold(
            own_height.max(arrows + HEADING_HEIGHT / 2 + 12) + BOX_GAP / 2,
            usize::max,
        ) - BOX_GAP / 2;
        rows.push(Rectangle {
            x,
            y,
            width,
            height,
        });
        y += height + 2 * BOX_GAP;
    }

    // All columns are as wide as the longest text in any of them.
    let groups = group_hosts(&diagram.hosts);
    let headings = groups
        .iter()
        .map(|hosts| column_heading(hosts))
        .flat_map(<[String; 2]>::from);
    let instances = diagram.hosts.iter().flat_map(|host| &host.instances);
    let badge_width = if is_live { 92 } else { 0 };
    let texts = instances.flat_map(|instance| {
        let ports = port_lines(instance).map(|line| text_width(&line) * 9 / 10);
        ports.chain([text_width(&instance.role_label()) + badge_width])
    });
    let column_width = texts
        .chain(headings.map(|text| text_width(&text)))
        .fold(80, usize::max)
        + 4 * BOX_GAP;
    let mut columns = Vec::new();
    let mut x = x + width + 2 * BOX_GAP;
    for hosts in groups {
        columns.push((
            hosts,
            Rectangle {
                x,
                y: MARGIN,
                width: column_width,
                height: y - BOX_GAP - MARGIN,
            },
        ));
        x += column_width + BOX_GAP;
    }

    GridLayout {
        rows,
        columns,
        lanes,
        label_x,
        width: x - BOX_GAP + MARGIN,
        height: y - BOX_GAP + MARGIN,
    }
}

/// Groups hosts into columns: one host in each, or with over 8 hosts all that have the same roles
/// and ports.
fn group_hosts(hosts: &[DiagramHost]) -> Vec<Vec<&DiagramHost>> {
    let mut groups: indexmap::IndexMap<String, Vec<&DiagramHost>> = indexmap::IndexMap::new();
    for host in hosts {
        let roles = host.instances.iter();
        let roles = roles.map(|instance| {
            format!(
                "{} {} {:?}",
                instance.id.service,
                instance.role_label(),
                instance.ports
            )
        });
        let key = if hosts.len() > MAX_COLUMNS {
            roles.collect()
        } else {
            host.name.clone()
        };
        groups.entry(key).or_default().push(host);
    }
    groups.into_values().collect()
}

/// Returns the two lines above a column: the name and address of its host, or the range and number
/// of its hosts.
fn column_heading(hosts: &[&DiagramHost]) -> (String, String) {
    match hosts {
        [first, .., last] => (
            format!("{} … {}", first.name, last.name),
            format!("× {}", hosts.len()),
        ),
        [host] => (host.name.clone(), host.address.clone()),
        [] => Default::default(),
    }
}

fn instances_of<'a>(
    host: &'a DiagramHost,
    service: &'a DiagramService,
) -> impl Iterator<Item = &'a DiagramInstance> {
    host.instances
        .iter()
        .filter(|instance| instance.id.service.as_str() == service.name)
}

/// Returns the ports of an instance as lines of text, with up to three ports in each.
fn port_lines(instance: &DiagramInstance) -> impl Iterator<Item = String> {
    instance
        .ports
        .chunks(PORTS_PER_LINE)
        .map(|ports| ports.join(", "))
}

/// Estimates the width of a text in pixels, generously enough for wide fonts.
fn text_width(text: &str) -> usize {
    text.chars().count() * 15 / 2
}

fn instance_height(instance: &DiagramInstance) -> usize {
    28 + LINE_HEIGHT * port_lines(instance).count()
}

/// Returns the height of an arrow with its label.
fn arrow_height(ports: &[String]) -> usize {
    ports.len().max(1) * LINE_HEIGHT + BOX_GAP
}

fn service_color(index: usize) -> &'static str {
    COLORS[index % COLORS.len()]
}

/// Appends the box of a service, and an arrow with its ports to each service that it talks to.
fn write_service(
    svg: &mut String,
    layout: &GridLayout<'_>,
    index: usize,
    service: &DiagramService,
) {
    let row = layout.rows[index];
    let color = service_color(index);
    write_box(
        svg,
        row,
        &format!(r#"fill="{color}" fill-opacity="0.14" stroke="{color}""#),
    );
    write_text(svg, row.x + 12, row.y + 20, STRONG_STYLE, &service.name);
    write_text(svg, row.x + 12, row.y + 35, FAINT_STYLE, &service.version);
    for (line, topic) in service.topics.iter().enumerate() {
        write_text(
            svg,
            row.x + 12,
            row.y + 35 + (line + 1) * LINE_HEIGHT,
            FAINT_STYLE,
            topic,
        );
    }

    let mut y = row.y + HEADING_HEIGHT / 2;
    for link in &service.talks_to {
        for (line, port) in link.ports.iter().enumerate() {
            write_text(
                svg,
                row.x - BOX_GAP,
                y + (line + 1) * LINE_HEIGHT + 3,
                &format!(r#"{FAINT_STYLE} text-anchor="end""#),
                port,
            );
        }
        y += arrow_height(&link.ports);

        // The arrow runs left to the target's lane, and up or down in it, with round corners.
        let lane = layout.lanes[&link.to];
        let end = layout.rows[link.to].y + HEADING_HEIGHT / 2;
        let bend = lane + BOX_GAP;
        let (turn, straighten) = if end < y {
            (y - BOX_GAP, end + BOX_GAP)
        } else {
            (y + BOX_GAP, end - BOX_GAP)
        };
        let path = format!(
            "M{},{y} H{bend} Q{lane},{y} {lane},{turn} V{straighten} Q{lane},{end} {bend},{end}",
            row.x
        );
        write_arrow(svg, layout, link.to, &path);
    }
}

/// Appends a line from a service's first host to its last, if its instances talk to each other.
/// The line has gaps for their boxes, which may be transparent on a page.
fn write_peer_line(
    svg: &mut String,
    layout: &GridLayout<'_>,
    index: usize,
    service: &DiagramService,
) {
    let columns = layout.columns.iter();
    let with_instance =
        columns.filter(|(hosts, _)| instances_of(hosts[0], service).next().is_some());
    let boxes = Vec::from_iter(with_instance.map(|(_, column)| column));
    let y = layout.rows[index].y + HEADING_HEIGHT / 3;
    for pair in boxes.windows(2).filter(|_| service.has_peers) {
        let (from, to) = (pair[0].x + pair[0].width - BOX_GAP, pair[1].x + BOX_GAP);
        let color = service_color(index);
        let _ = writeln!(
            svg,
            r#"<path class="peers" d="M{from},{y} H{to}" stroke="{color}" stroke-width="1.5"/>"#
        );
    }
}

/// Appends the rate of requests to a service above the arrow that ends there; adds that arrow if
/// there is none.
fn write_rate(svg: &mut String, layout: &GridLayout<'_>, index: usize, rate: &str) {
    let x = layout.rows[index].x;
    let y = layout.rows[index].y + HEADING_HEIGHT / 2;
    if !layout.lanes.contains_key(&index) {
        write_arrow(svg, layout, index, &format!("M{},{y}", layout.label_x));
    }
    write_text(
        svg,
        x - 12,
        y - 6,
        r#"class="strong" font-size="11" font-weight="600" text-anchor="end""#,
        rate,
    );
}

/// Appends an arrow in a service's color that follows `path`, and then runs straight to the
/// service's box.
fn write_arrow(svg: &mut String, layout: &GridLayout<'_>, target: usize, path: &str) {
    let row = layout.rows[target];
    let color = service_color(target);
    let x = row.x - BOX_GAP;
    let y = row.y + HEADING_HEIGHT / 2;

    let _ = writeln!(
        svg,
        r#"<path d="{path} H{x}" fill="none" stroke="{color}" stroke-width="1.5"/>"#
    );
    let _ = writeln!(
        svg,
        r#"<path d="M{x},{y} v-4 l8,4 l-8,4 z" fill="{color}"/>"#
    );
}

/// Appends a box with role, ports and badge for each instance of a service, in the column of its
/// host. A column that several hosts share gets a badge only if one of its instances is faulty.
fn write_instances(
    svg: &mut String,
    layout: &GridLayout<'_>,
    index: usize,
    service: &DiagramService,
    overlay: &DiagramOverlay,
) {
    for (hosts, column) in &layout.columns {
        let x = column.x + BOX_GAP;
        let width = column.width - 2 * BOX_GAP;
        let mut y = layout.rows[index].y;
        for (number, instance) in instances_of(hosts[0], service).enumerate() {
            let alike = hosts
                .iter()
                .filter_map(|host| instances_of(host, service).nth(number));
            let mut badges = alike.filter_map(|instance| overlay.badges.get(&instance.id));
            let badge = badges.find(|badge| badge.is_faulty || hosts.len() == 1);
            let class = if badge.is_some_and(|badge| badge.is_faulty) {
                "instance faulty"
            } else {
                "instance"
            };

            let _ = writeln!(svg, r#"<g class="{class}">"#);
            let height = instance_height(instance);
            let attributes = format!(r##"fill="#fff" stroke="{}""##, service_color(index));
            write_box(
                svg,
                Rectangle {
                    x,
                    y,
                    width,
                    height,
                },
                &attributes,
            );
            write_text(
                svg,
                x + BOX_GAP,
                y + 18,
                STRONG_STYLE,
                &instance.role_label(),
            );
            for (line, ports) in port_lines(instance).enumerate() {
                write_text(
                    svg,
                    x + BOX_GAP,
                    y + 19 + (line + 1) * LINE_HEIGHT,
                    FAINT_STYLE,
                    &ports,
                );
            }
            if let Some(badge) = badge {
                // Beside the role there is room for one fact, such as `controller`.
                let fact = badge.text.split(", ").next().unwrap_or_default();
                write_text(
                    svg,
                    x + width - BOX_GAP,
                    y + 18,
                    &format!(r#"{FAINT_STYLE} text-anchor="end""#),
                    fact,
                );
            }
            svg.push_str("</g>\n");
            y += height + BOX_GAP / 2;
        }
    }
}

fn write_text(svg: &mut String, x: usize, y: usize, attributes: &str, text: &str) {
    let _ = writeln!(
        svg,
        r#"<text x="{x}" y="{y}" {attributes}>{}</text>"#,
        escape(text)
    );
}

fn write_box(
    svg: &mut String,
    Rectangle {
        x,
        y,
        width,
        height,
    }: Rectangle,
    attributes: &str,
) {
    let _ = writeln!(
        svg,
        r#"<rect x="{x}" y="{y}" width="{width}" height="{height}" rx="7" {attributes}/>"#
    );
}
