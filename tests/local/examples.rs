//! Runs the walk-throughs of `examples/` exactly as written, and checks their output.

use crate::support::cli::{Cli, path_str};
use crate::support::golden::project_path;

use crate::support::pages::walk_through;

use super::{DestroyOnDrop, address};

pub fn the_tp3_example_prints_what_its_page_shows() {
    let cli = Cli::new();
    let read_example = |name: &str| {
        let text = std::fs::read_to_string(project_path("examples/tp3").join(name)).unwrap();
        text.replace("127.0.0.1", &address(9, 0))
            .replace("localhost", &address(9, 0))
    };
    let inventory = cli.write_inventory(&read_example("inventory.yaml"));
    let page = read_example("README.md")
        .replace("examples/tp3/inventory.yaml", path_str(&inventory))
        .replace(
            "examples/tp3/velib",
            path_str(&project_path("examples/tp3/velib")),
        );
    let _cleanup = DestroyOnDrop(&cli, inventory);
    walk_through(&cli, &page, 500);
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
    walk_through(
        &cli,
        &page.replace("examples/streams", path_str(&cli.path(""))),
        1800,
    );
}
