//! What `status`, `logs` and `history` say about real brokers and a real quorum.

use crate::support::cli::Cli;
use crate::support::dashboard::wait_for;

use super::{CURRENT_VERSIONS, DestroyOnDrop, write_inventory};

pub fn a_lost_quorum_and_a_failed_start_are_explained() {
    let cli = Cli::new();
    let path = write_inventory(&cli, &CURRENT_VERSIONS, "");
    let _cleanup = DestroyOnDrop(&cli, path.clone());
    let run = |line: &str| cli.run(&Vec::from_iter(line.split(' ')));
    run("deploy --yes").assert_success();

    let status = run("status").assert_success().stdout;
    assert_eq!(
        status.lines().count(),
        9,
        "a sentence and a table: {status}"
    );
    run("status --verbose").assert_contains(&["newer: "]);

    run("topics create news --yes").assert_success();
    run("history show").assert_contains(&[
        "sdtd topics create news --yes",
        "topic news: create",
        "state: done",
    ]);
    let refused = run("topics alter news --replication 9").assert_code(6);
    refused.assert_contains(&["can't have 9 replicas on 3 brokers"]);

    run("stop --only zookeeper.server@n1 --only zookeeper.server@n2 --yes").assert_success();
    let status = run("status").assert_code(4).stdout;
    let sentence = status.lines().next().unwrap();
    assert!(
        sentence.contains("are down; zookeeper.server has lost its majority"),
        "{status}"
    );
    assert!(
        status.contains("`sdtd start`") && !status.contains("--reinitialize"),
        "{status}"
    );
    run("start --yes").assert_success();
    wait_for("the cluster heals", 120, || {
        let status = run("status");
        (status.code == Some(0)).then_some(()).ok_or(status.stdout)
    });

    let text = std::fs::read_to_string(&path).unwrap();
    cli.write_inventory(&format!("{text}drills: allowed\n"));
    run("topics create weak --replication 1 --yes").assert_success();
    run("drill run kill-leader --yes")
        .assert_contains(&["may lose messages in the same fault: weak"]);
    run("topics delete weak --yes").assert_success();

    cli.write_inventory(&text.replace("brokers: 3,", r#"brokers: 3, jvm: ["-XX:+UseZGX"],"#));
    for command in ["deploy --yes", "status", "logs --only kafka"] {
        let output = run(command).assert_contains(&["Unrecognized VM option 'UseZGX'"]);
        assert!(!output.combined().contains("--reinitialize"), "{output}");
    }
}
