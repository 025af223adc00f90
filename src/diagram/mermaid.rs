//! Formats a diagram as a Mermaid flowchart, which GitHub and others draw from a fenced `mermaid`
//! block.

use std::fmt::Write as _;

use sdtd_plan::Diagram;

/// Formats a diagram as a Mermaid flowchart: the services with arrows between them, and each host
/// with its instances.
#[must_use]
pub fn to_mermaid(diagram: &Diagram) -> String {
    let mut out = format!("---\ntitle: {}\n---\nflowchart TB\n", diagram.title);
    for (n, service) in diagram.services.iter().enumerate() {
        let label = format!("{} {}", service.name, service.version);
        let _ = writeln!(out, "  s{n}([\"{}\"])", label.trim_end());
        for (t, topic) in service.topics.iter().enumerate() {
            let _ = writeln!(out, "  s{n} -.- s{n}t{t}[(\"{topic}\")]");
        }
    }

    for (n, service) in diagram.services.iter().enumerate() {
        for link in &service.talks_to {
            let label = match link.ports.join(", ").as_str() {
                "" => String::new(),
                label => format!("|{label}|"),
            };
            let _ = writeln!(out, "  s{n} -->{label} s{}", link.to);
        }
    }

    for (h, host) in diagram.hosts.iter().enumerate() {
        let _ = writeln!(out, "  subgraph h{h}[\"{} ({})\"]", host.name, host.address);
        for (i, instance) in host.instances.iter().enumerate() {
            let role = instance.role_label();
            let ports = instance.ports.join(", ");
            let label = format!("{} {role} {ports}", instance.id.service);
            let _ = writeln!(out, "    h{h}i{i}[\"{}\"]", label.trim_end());
        }
        out.push_str("  end\n");
    }

    for service in diagram.services.iter().filter(|service| service.has_peers) {
        let boxes = diagram.hosts.iter().enumerate().filter_map(|(h, host)| {
            let mut instances = host.instances.iter();
            let i = instances.position(|instance| instance.id.service.as_str() == service.name)?;
            Some(format!("h{h}i{i}"))
        });
        let boxes = Vec::from_iter(boxes);
        if boxes.len() > 1 {
            let _ = writeln!(out, "  {}", boxes.join(" --- "));
        }
    }
    out
}
