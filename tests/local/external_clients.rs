//! A client on another network comes through a forwarded port, as behind a router.

use std::io::copy;
use std::net::{TcpListener, TcpStream};
use std::thread::spawn;

use crate::support::cli::{Cli, path_str};

use super::{DestroyOnDrop, address, cluster_index};

/// Forwards all connections from one address to another, for as long as the test runs.
fn forward(from: String, to: String) {
    let listener = TcpListener::bind(from).unwrap();
    spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(&to) else {
                continue;
            };
            for (mut a, mut b) in [
                (client.try_clone(), server.try_clone()),
                (Ok(server), Ok(client)),
            ]
            .map(|(a, b)| (a.unwrap(), b.unwrap()))
            {
                spawn(move || copy(&mut a, &mut b));
            }
        }
    });
}

pub fn a_broker_is_reached_through_a_forwarded_port() {
    let cli = Cli::new();
    let first = 20 + 3 * cluster_index(&cli);
    let (inside, router) = (address(first + 1, 0), address(first + 2, 0));
    let outside = format!("{router}:20001");
    let path = cli.write_inventory(&format!(
        "cluster: tried\nhosts:\n  n1: {{ connection: local, address: {inside}, memory: 1G, outside: \"{outside}\" }}\n\
         services:\n  kafka: {{ version: 4.1.1, combined: true, brokers: 1 }}\n"
    ));
    let _cleanup = DestroyOnDrop(&cli, path.clone());

    let deployed = cli
        .run(&["deploy", path_str(&path), "--yes"])
        .assert_success();
    let unreachable = format!("{outside} is unreachable from this machine");
    deployed.assert_contains(&[
        &unreachable,
        "anyone who reaches these addresses can read, write and delete all topics",
    ]);

    forward(outside.clone(), format!("{inside}:19092"));
    let reached = format!("broker 1 at {outside}");
    cli.run(&["verify"])
        .assert_success()
        .assert_contains(&[&reached]);
    cli.assert_up_to_date(&path);
}
