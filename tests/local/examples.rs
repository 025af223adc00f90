//! Runs the walk-throughs of `examples/` and of "Getting started" as written, and checks their
//! output.

use crate::support::cli::Cli;
use crate::support::golden::project_path;

use crate::support::pages::walk_through;

use super::{DestroyOnDrop, address};

pub fn tp3_example_output_matches_its_readme() {
    let cli = Cli::new();
    let page = std::fs::read_to_string(project_path("examples/tp3/README.md")).unwrap();
    // Another address than usual, since a person's own cluster may be running.
    let own = address(9, 0);
    let edit = format!("cd tp3\nsed -i 's/127.0.0.1/{own}/' inventory.yaml\n");
    let page = page.replace("localhost", &own).replace("cd tp3\n", &edit);
    let _cleanup = DestroyOnDrop(&cli, cli.path("tp3/inventory.yaml"));
    walk_through(&cli, &page, 500);
}

pub fn one_machine_guide_output_matches_the_docs() {
    let cli = Cli::new();
    let page = project_path("docs/getting-started/one-machine.md");
    let mut edit = "cd local\nsdtd() { command sdtd \"$@\" --yes; }\n".to_owned();
    for host in 1..=5 {
        let own = address(230 + host, 0);
        edit += &format!("sed -i 's/n{host}: {{/& address: {own},/' inventory.yaml\n");
    }
    let page = std::fs::read_to_string(page).unwrap();
    let _cleanup = DestroyOnDrop(&cli, cli.path("local/inventory.yaml"));
    walk_through(&cli, &page.replace("cd local\n", &edit), 900);
}

pub fn the_jobs_of_the_streams_example_produce_their_results() {
    let cli = Cli::new();
    let [mut inventory, page, ..] = [
        "inventory.yaml",
        "README.md",
        "bikes-and-weather.sql",
        "empty_stations.py",
    ]
    .map(|name| {
        let content = std::fs::read_to_string(project_path("examples/streams").join(name)).unwrap();
        cli.write(name, &content);
        content
    });
    // The hosts' folders inherit this set-group-ID bit, which must not count as a change.
    std::fs::set_permissions(
        cli.path(""),
        std::os::unix::fs::PermissionsExt::from_mode(0o2755),
    )
    .unwrap();
    for host in 0..3 {
        inventory = inventory.replacen(
            "{ connection",
            &format!("{{ address: {}, connection", address(240 + host, 0)),
            1,
        );
    }
    let _cleanup = DestroyOnDrop(&cli, cli.write_inventory(&inventory));
    walk_through(&cli, &page, 1800);
}
