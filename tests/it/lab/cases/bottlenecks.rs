//! Brokers that this machine can't reach: messages go through tunnels, and `sdtd bench` finds three prepared limits.

use serde_json::{Value, json};

use crate::lab::hosts::Lab;
use crate::lab::inventory::Inventory;
use crate::lab::laptop::{Laptop, run_for};
use crate::lab::say;

use super::Done;

const DATA: &str = "/var/lib/kafka";

pub fn bottlenecks(lab: &mut Lab) -> Done {
    lab.bare();
    lab.spoiled();
    lab.run(&["loop", "pi3", DATA, "8000"]);
    let laptop = Laptop::new();
    let services = "services:\n  zookeeper: { servers: [pi4] }\n  kafka: { brokers: [pi1, pi2, pi3] }\ntopics:\n  numbers: { partitions: 3 }\n";
    // Only the hosts and the lab's SSH configuration know these names.
    let inventory = laptop.inventory(
        &Inventory::new()
            .with_services(services)
            .replace("10.77.0.", "pi"),
    );
    laptop.deploy(&inventory).expect(0);
    run_for(&mut laptop.shell("seq 50000 >lines; sdtd produce numbers <lines; sdtd consume numbers --group far | sort -n | cmp - lines"), 120).expect(0);

    // This also warms the brokers up.
    let unlimited = run_bench(&laptop);
    assert_eq!(unlimited["load_on"], json!(["pi4", "pi5"]));
    for (command, limit, bottleneck) in [
        (&["limit", "pi1"][..], "24", "network"),
        (&["cpu", "pi2"], "5", "cpu"),
        (&["disk", "pi3", DATA], "3", "disk"),
    ] {
        lab.on("pi3", &format!("sync -f {DATA}"));
        lab.run(&[command, &[limit]].concat());
        let result = run_bench(&laptop);
        lab.run(&[command, &["0"]].concat());
        assert_eq!(
            (
                &result["verdict"]["bottleneck"],
                &result["verdict"]["hosts"]
            ),
            (&json!(bottleneck), &json!([command[1]])),
            "{result}"
        );
    }

    lab.run(&["kill", "pi1"]);
    laptop.run(&["top"]).expect(0).says(&[
        "4/5 hosts up",
        "3/4 instances running",
        "pi1 does not answer",
    ]);
    lab.run(&["boot", "pi1"]);
    laptop.run(&["destroy", "--yes"]).expect(0);
    lab.on("pi4", "test ! -e /var/lib/sdtd/lab");
    Done::Passed
}

/// Runs a benchmark at a rate that each of the limits prevents, and returns its result.
fn run_bench(laptop: &Laptop) -> Value {
    let ran = laptop
        .run(&[
            "bench", "--rate", "30M", "--size", "50K", "--for", "15s", "--yes", "--json",
        ])
        .expect(0);
    let result = serde_json::from_str::<Value>(&ran.stdout).expect("JSON")["result"].take();
    say(&format!("bench: {}", result["verdict"]["summary"]));
    result
}
