//! Independent clients use `sdtd connect` while hosts die and the network is lost.

use std::collections::BTreeSet;

use crate::support::cli::{Cli, RunningCommand, run_with_timeout};
use crate::support::dashboard::wait_for;
use crate::support::harness::{report_progress, skip_unless_installed};
use crate::support::lab::Lab;

const SERVICES: &str = "services:
  zookeeper: { servers: 3, heap: 96M }
  kafka: { brokers: 3, heap: 256M }
  postgresql: { servers: 3, database_password: password-of-app }
topics: { numbers: { partitions: 3 } }
";
const PRELUDE: &str = "unset LD_LIBRARY_PATH
    export SDTD_SUDO_PASSWORD=lab SDTD_PATIENCE=3 PGHOST=localhost PGUSER=app PGPASSWORD=password-of-app PYTHONPATH=packages";
/// Prints the number of each committed row.
const WRITE_ROWS: &str = r#"n=0; until [ -e enough ]; do
    n=$((n + 1)); psql -qAtc "insert into numbers values ($n)" && echo $n; sleep 0.3; done"#;

pub fn clients_go_on_through_connect_while_hosts_die(lab: &mut Lab) {
    skip_unless_installed("psql");
    lab.recreate_hosts_with_packages("nftables");
    let cli = Cli::new();
    let shell = |script: &str| cli.shell(&format!("{PRELUDE}\n{script}"));
    let run = |script: &str| {
        run_with_timeout(&mut shell(script), 1200)
            .assert_success()
            .stdout
    };
    let start = |script: &str| RunningCommand::start(&mut shell(script));
    cli.write_inventory(&super::inventory(3, SERVICES));
    cli.write("producer.py", include_str!("producer.py"));
    run("pip3 install -q --target packages confluent-kafka==2.16.2; sdtd deploy --yes
        ! kcat -b 10.77.0.1:9092 -L -m 2; sdtd shell postgresql -- -c 'create table numbers (n int)'");

    let connect = start("exec sdtd connect");
    wait_for("the addresses", 60, || {
        let output = connect.stdout_so_far();
        output.contains("Connected").then_some(()).ok_or(output)
    });
    let producer = start("exec python3 producer.py");
    let consumer = start(
        "exec kcat -E -u -q -b localhost:9092 -G readers -X auto.offset.reset=earliest numbers",
    );
    let rows = start(WRITE_ROWS);
    let wait_for_progress = |event: &str| {
        let began = std::time::Instant::now();
        for (client, more) in [(&producer, 200), (&consumer, 200), (&rows, 5)] {
            let wanted = client.stdout_so_far().lines().count() + more;
            wait_for(event, 180, || {
                let count = client.stdout_so_far().lines().count();
                (count >= wanted)
                    .then_some(())
                    .ok_or(format!("{count} of {wanted}"))
            });
        }
        report_progress(&format!(
            "{event}: all clients go on after {:.0?}",
            began.elapsed()
        ));
    };
    wait_for_progress("the start");

    // Every host has a broker too.
    let primary = run("sdtd shell postgresql -- hostname");
    let primary = primary.trim();
    lab.run(&["kill", primary]);
    wait_for_progress("the primary's host is killed");
    let off = run_with_timeout(
        &mut shell(&format!("sdtd shell kafka@{primary} -- true")),
        120,
    );
    off.assert_code(3).assert_contains(&[primary]);
    assert_eq!(
        run("sdtd shell postgresql -- -Atc 'select pg_is_in_recovery()'"),
        "f\n"
    );
    lab.run(&["boot", primary]);
    run("until sdtd status >/dev/null; do sleep 5; done");

    // Long enough for ssh to give its connections up. The hosts still reach each other.
    run("nft 'add table inet sdtdtest; add chain inet sdtdtest out { type filter hook output priority 0; }
            add rule inet sdtdtest out ip daddr 10.77.0.1-10.77.0.3 drop'
        trap 'nft delete table inet sdtdtest' EXIT; sleep 30");
    wait_for_progress("the network is back");

    run("touch enough");
    let lines = |text: &str| -> BTreeSet<String> { text.lines().map(str::to_owned).collect() };
    let acknowledged = lines(&producer.wait(3600).assert_success().stdout);
    wait_for("all acknowledged messages", 120, || {
        let missing = acknowledged
            .difference(&lines(&consumer.stdout_so_far()))
            .count();
        (missing == 0)
            .then_some(())
            .ok_or(format!("{missing} are missing"))
    });
    let committed = lines(&rows.wait(3600).stdout);
    assert!(committed.is_subset(&lines(&run("psql -Atc 'select n from numbers'"))));
    report_progress(&format!(
        "{} messages and {} rows, none lost",
        acknowledged.len(),
        committed.len()
    ));

    consumer.kill();
    connect.interrupt();
    connect.wait(3600).assert_success();
    assert_eq!(run("ss -Hltn 'sport = 9092 or sport = 5432'"), "");
}
