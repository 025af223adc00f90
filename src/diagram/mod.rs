//! Draws a cluster's [`Diagram`](sdtd_plan::Diagram) as SVG or as Mermaid.

mod mermaid;
mod svg;

pub use mermaid::to_mermaid;
pub use svg::{DiagramOverlay, InstanceBadge, to_svg};

#[cfg(test)]
mod tests {
    use sdtd_plan::{Diagram, DiagramHost, DiagramInstance, DiagramLink, DiagramService};

    use super::*;

    fn instance(id: &str, ports: &[&str]) -> DiagramInstance {
        DiagramInstance {
            id: id.parse().unwrap(),
            ports: ports.iter().map(ToString::to_string).collect(),
        }
    }

    #[test]
    fn many_hosts_with_the_same_instances_share_a_column() {
        let mut diagram = diagram();
        diagram.hosts.extend((1..200).map(|n| DiagramHost {
            name: format!("b{n}"),
            address: String::new(),
            instances: vec![instance(&format!("web.page@b{n}"), &[])],
        }));
        let mut overlay = DiagramOverlay::default();
        for (id, is_faulty) in [("web.page@b1", false), ("web.page@b77", true)] {
            let text = id.to_owned();
            overlay
                .badges
                .insert(id.parse().unwrap(), InstanceBadge { text, is_faulty });
        }
        let text = to_svg(&diagram, Some(&overlay));
        assert_eq!(text.matches("class=\"host\"").count(), 2);
        assert!(
            text.contains("b1 … b199") && text.contains("web.page@b77"),
            "{text}"
        );
    }

    #[test]
    fn a_line_joins_the_hosts_of_instances_that_talk_to_each_other() {
        let mut diagram = diagram();
        diagram.hosts.push(DiagramHost {
            name: "b".to_owned(),
            address: String::new(),
            instances: vec![instance("db.node@b", &[]), instance("web.page@b", &[])],
        });
        assert_eq!(to_svg(&diagram, None).matches("class=\"peers\"").count(), 1);
        let text = to_mermaid(&diagram);
        assert!(text.ends_with("  end\n  h0i0 --- h1i0\n"), "{text}");
    }

    fn diagram() -> Diagram {
        let service = |name: &str, talks_to: &[(usize, &str)]| DiagramService {
            name: name.to_owned(),
            version: "1".to_owned(),
            talks_to: talks_to
                .iter()
                .map(|(to, label)| DiagramLink {
                    to: *to,
                    ports: vec![(*label).to_owned()],
                })
                .collect(),
            has_peers: name == "db",
            topics: (name == "db")
                .then(|| "clicks (6 × 3)".to_owned())
                .into_iter()
                .collect(),
        };
        Diagram {
            title: "two & more".to_owned(),
            services: vec![
                service("db", &[]),
                service("web", &[(0, "7000")]),
                service("front", &[(1, "80 to 8080")]),
            ],
            hosts: vec![DiagramHost {
                name: "a-1".to_owned(),
                address: "10.0.0.1".to_owned(),
                instances: vec![
                    instance("db.node@a-1", &["7000", "7001"]),
                    instance("web.page@a-1", &[]),
                ],
            }],
        }
    }

    #[test]
    fn as_mermaid_it_names_hosts_instances_ports_and_who_talks_to_whom() {
        insta::assert_snapshot!(to_mermaid(&diagram()));
    }

    #[test]
    fn svg_has_all_labels_and_balanced_groups() {
        let text = to_svg(&diagram(), None);
        for word in [
            "two &amp; more",
            "a-1",
            "10.0.0.1",
            "7000, 7001",
            "page",
            "web",
            "7000",
            "80 to 8080",
            "clicks (6 × 3)",
        ] {
            assert!(text.contains(word), "no {word} in\n{text}");
        }
        let (opened, closed) = (text.matches("<g").count(), text.matches("</g>").count());
        assert_eq!(opened, closed);
    }
}
