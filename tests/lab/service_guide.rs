//! A user's service is deployed, changed and destroyed, following the guide. sdtd has no code for
//! it.

use crate::support::cli::{Cli, path_str};
use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;

/// Deploys and changes the guide's service, and the one that `sdtd service new` writes.
pub fn the_service_of_the_guide_is_deployed_and_changed(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let folder = tempfile::tempdir().unwrap();
    let written = crate::support::pages::write_service_guide_files(folder.path());
    let guide = std::fs::read_to_string(&written).unwrap();
    let services = &format!(
        "{}  hello: {{ servers: [pi1], greeting: hi }}\n",
        &guide[guide.find("services:").unwrap()..]
    );
    let write_inventory =
        |services: &str| cli.write_inventory(&Inventory::new().with_services(services));
    let path = write_inventory(services);

    let templates = folder.path().join("my");
    cli.run(&[
        "service",
        "new",
        "hello",
        "--data",
        "yes",
        "--dir",
        path_str(&templates),
    ])
    .assert_success();

    let build_args = |command: &'static str| {
        [
            command,
            path_str(&path),
            "--templates",
            path_str(&templates),
            "--yes",
        ]
        .map(str::to_owned)
    };
    let run = |command| {
        let args = build_args(command);
        cli.run(&args.iter().map(String::as_str).collect::<Vec<_>>())
            .assert_success()
    };

    run("deploy");
    run("deploy").assert_contains(&["no change"]);

    write_inventory(&services.replace("64mb", "65mb").replace(": hi", ": salut"));
    run("deploy").assert_contains(&["restart redis.store"]);
    let host = lab.on("pi1", "grep -h '^maxmemory ' /etc/sdtd-redis/redis.conf");
    assert_eq!(host.trim(), "maxmemory 65mb");
    let greeting = "python3 -c 'import urllib.request as r; print(r.urlopen(\"http://127.0.0.1:8000\").read().decode())'";
    assert_eq!(lab.on("pi1", greeting).trim(), "salut from pi1");
    assert_eq!(
        lab.on("pi1", "cat /var/lib/hello/server/starts.log").trim(),
        "started",
        "the service must be reloaded, not restarted"
    );

    run("destroy");
    lab.on("pi1", "! pgrep redis-server");
}
