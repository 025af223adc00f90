//! State that an earlier version of sdtd left on hosts can still be read.

use sdtd_facts::{FileFact, PathClaim};

use crate::support::simulator::commands::run_lifecycle_command;
use crate::support::simulator::{Simulator, with_paused_time};

#[test]
fn a_hosted_dashboard_follows_the_version_of_sdtd() {
    let entry = |version: &str| format!("\"dashboard\": \"{version}\"");
    let own = entry(env!("CARGO_PKG_VERSION"));
    let patch = env!("CARGO_PKG_VERSION")
        .rsplit_once('.')
        .unwrap()
        .0
        .to_owned()
        + ".99";
    for other in ["0.1.0", &patch] {
        with_paused_time(async {
            let mut simulator = Simulator::new();
            simulator.inventory =
                "cluster: c\nhosts: { a: 10.0.0.1 }\nservices: { dashboard: {} }".into();
            simulator.deploy().await.unwrap();
            simulator.edit_host("a", |host| {
                let record = host.files.get_mut("/var/lib/sdtd/c/record.json").unwrap();
                assert!(record.text.contains(&own), "{}", record.text);
                record.text = record.text.replace(&own, &entry(other));
            });

            simulator.deploy().await.unwrap();
            simulator.edit_host("a", |host| {
                assert!(
                    host.files["/var/lib/sdtd/c/record.json"]
                        .text
                        .contains(&own)
                );
            });
        });
    }
}

#[test]
fn a_file_that_only_an_earlier_version_wrote_is_removed_and_a_rollback_restores_it() {
    const OBSOLETE: &str = "/etc/zookeeper/backup.pl";
    const FOREIGN: &str = "/etc/zookeeper/notes.txt";
    let script = FileFact {
        text: "#!/usr/bin/perl\n".to_owned(),
        mode: "0755".to_owned(),
        owner: "root".to_owned(),
    };
    let read_file = |simulator: &Simulator, path: &str| {
        let world = simulator.world.lock().unwrap();
        world.hosts["a"].files.get(path).cloned()
    };

    with_paused_time(async {
        let mut simulator = Simulator::new();
        simulator.inventory =
            "cluster: c\nhosts: { a: 10.0.0.1 }\nservices: { zookeeper: { servers: 1 } }".into();
        simulator.deploy().await.unwrap();
        simulator.edit_host("a", |host| {
            let ledger = host.files.get_mut("/var/lib/sdtd/c/ledger").unwrap();
            ledger.text += &PathClaim::File.ledger_line(OBSOLETE);
            host.files.insert(OBSOLETE.to_owned(), script.clone());
            host.files.insert(FOREIGN.to_owned(), script.clone());
        });

        simulator.deploy().await.unwrap();
        assert_eq!(read_file(&simulator, OBSOLETE), None);
        assert!(read_file(&simulator, FOREIGN).is_some());
        simulator.assert_converged().await;

        let output = run_lifecycle_command(&mut simulator, &["rollback"]).await;
        assert_eq!(read_file(&simulator, OBSOLETE), Some(script), "{output}");
    });
}
