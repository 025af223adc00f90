//! A service of one's own, as the guide says: deployed, changed, and taken off again. No line of Rust knows it.

use crate::lab::hosts::Lab;
use crate::lab::inventory::Inventory;
use crate::lab::laptop::{Laptop, text};

use super::Done;

/// Deploys and changes the guide's service, and the one that `sdtd service new` writes.
pub fn guide(lab: &mut Lab) -> Done {
    lab.bare();
    lab.spoiled();
    let laptop = Laptop::new();
    let folder = tempfile::tempdir().expect("a folder");
    let written = crate::guide::written(folder.path());
    let guide = std::fs::read_to_string(&written).expect("the guide's inventory");
    let services = &format!(
        "{}  hello: {{ servers: [pi1], greeting: hi }}\n",
        &guide[guide.find("services:").expect("services")..]
    );
    let inventory = |services: &str| laptop.inventory(&Inventory::new().with_services(services));
    let path = inventory(services);
    let my = folder.path().join("my");
    laptop
        .run(&[
            "service",
            "new",
            "hello",
            "--data",
            "yes",
            "--dir",
            text(&my),
        ])
        .expect(0);
    let words = |command: &'static str| {
        [command, text(&path), "--templates", text(&my), "--yes"].map(str::to_owned)
    };
    let run = |command| {
        let words = words(command);
        laptop
            .run(&words.iter().map(String::as_str).collect::<Vec<_>>())
            .expect(0)
    };
    run("deploy");
    run("deploy").says(&["no change"]);
    inventory(&services.replace("64mb", "65mb").replace(": hi", ": salut"));
    run("deploy").says(&["restart redis.store"]);
    let host = lab.on("pi1", "grep -h '^maxmemory ' /etc/sdtd-redis/redis.conf");
    assert_eq!(host.trim(), "maxmemory 65mb");
    let greeting = "python3 -c 'import urllib.request as r; print(r.urlopen(\"http://127.0.0.1:8000\").read().decode())'";
    assert_eq!(lab.on("pi1", greeting).trim(), "salut from pi1");
    assert_eq!(
        lab.on("pi1", "cat /var/lib/hello/server/starts.log").trim(),
        "started",
        "it was reloaded"
    );
    run("destroy");
    lab.on("pi1", "! pgrep redis-server");
    Done::Passed
}
