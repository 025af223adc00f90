//! Numbered messages go into a table while workers, a broker and the primary are killed. `kcat`
//! writes them.

use std::time::Instant;

use crate::support::cli::{Cli, RunningCommand};
use crate::support::dashboard::wait_for;
use crate::support::harness::report_progress;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{Lab, address};

use super::{fetch_status, find_primary, psql_command, wait_for_connector, wait_for_query_result};

const HOSTS: [&str; 3] = ["pi1", "pi2", "pi3"];
/// The messages that are written during each event.
const MESSAGES_PER_EVENT: usize = 25_000;
const SERVICES: &str = "
services:
  zookeeper: { servers: [pi1, pi2, pi3] }
  kafka: { mode: kraft, combined: true, version: 4.4.0, brokers: [pi1, pi2, pi3], heap: 256M }
  postgresql: { servers: [pi1, pi2, pi3] }
  connect: { workers: [pi1, pi2, pi3] }
topics: { numbers: { partitions: 6 } }
connectors:
  store: { class: PostgresSink, config: { topics: numbers, table: numbers, column.n: integer, tasks.max: 3 } }
";

/// A deployed cluster, and the number of messages produced so far.
struct Pipeline {
    cli: Cli,
    written: usize,
}

pub fn a_table_gets_each_message_once(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let text = Inventory::new().with_services(SERVICES);
    let inventory = cli.write_inventory(&text.replace("memory: 1G", "memory: 2G"));
    cli.deploy(&inventory).assert_success();
    let mut pipeline = Pipeline { cli, written: 0 };

    for is_leader in [false, true] {
        pipeline.kill_worker(lab, is_leader);
    }
    pipeline.write_during(lab, "a broker is killed", |lab, _| {
        kill_and_stop_unit(lab, "pi2", "kafka-node");
    });
    lab.on("pi2", "systemctl start kafka-node");
    pipeline.kill_primary_during_write(lab);
    assert_eq!(pipeline.written, 100_000);

    for line in [
        "restart --only connect --yes",
        "scale --connect-workers 4 --on pi4 --yes",
    ] {
        pipeline.write_during(lab, line, |_, cli| {
            cli.run(&line.split(' ').collect::<Vec<_>>())
                .assert_success();
        });
    }
    pipeline.write_during(lab, "two workers leave", |_, cli| {
        let text = std::fs::read_to_string(&inventory).unwrap();
        cli.write_inventory(&text.replace("[pi1, pi2, pi3, pi4]", "[pi1, pi4]"));
        cli.deploy(&inventory).assert_success();
    });
    lab.on("pi2", "! systemctl is-active connect-worker");
    pipeline.write_during(lab, "a dead host is replaced", |lab, cli| {
        lab.run(&["kill", "pi1"]);
        cli.run(&["replace", "pi1", "--with", "pi5", "--yes"])
            .assert_success();
    });
    pipeline.cli.assert_up_to_date(&inventory);
}

impl Pipeline {
    /// Runs an event while messages are written, and waits until the table has each of them once.
    fn write_during(&mut self, lab: &mut Lab, what: &str, event: impl FnOnce(&mut Lab, &Cli)) {
        let first = self.written;
        self.written += MESSAGES_PER_EVENT;
        let script = format!(
            "for n in $(seq {first} 100 {}); do seq -f '{{\"n\":%.0f}}' $n $((n + 99)); sleep 0.08; done | \
             kcat -P -E -b 10.77.0.2,10.77.0.3 -t numbers -X enable.idempotence=true \
               -X message.timeout.ms=0 -X topic.metadata.refresh.interval.ms=3000",
            self.written - 1
        );
        let writer = RunningCommand::start(&mut self.cli.shell(&script));
        let has_begun = format!("select count(*) > {first} from numbers");
        wait_for_query_result(lab, &self.wait_for_primary(), &has_begun, "t");

        let began = Instant::now();
        event(lab, &self.cli);
        writer.wait(300).assert_success();
        let counts = "select count(*), count(distinct n), max(n) + 1 from numbers";
        let expected = format!("{0}|{0}|{0}", self.written);
        wait_for_query_result(lab, &self.wait_for_primary(), counts, &expected);
        let took = began.elapsed();
        report_progress(&format!("connect: {what}: all rows after {took:.1?}"));
    }

    fn kill_worker(&mut self, lab: &mut Lab, is_leader: bool) {
        // Wait until each worker has a task, so that the killed worker's task has to move.
        wait_for_connector(&self.cli, "store", |row| {
            row["state"] == "running" && row["hosts"].as_array().unwrap().len() == 3
        });
        let last_assignment = "grep -ho \"leaderUrl='[^']*'\" /var/log/connect/*.log | tail -n 1";
        let leader = lab.on("pi1", last_assignment);
        let mut hosts = HOSTS.into_iter();
        let host = hosts.find(|host| leader.contains(&address(host)) == is_leader);
        let host = host.unwrap();

        let role = if is_leader { "leader" } else { "follower" };
        self.write_during(lab, &format!("the {role} is killed"), |lab, cli| {
            let began = Instant::now();
            kill_and_stop_unit(lab, host, "connect-worker");
            wait_for_connector(cli, "store", |row| row["working_tasks"] == 3);
            let took = began.elapsed();
            report_progress(&format!(
                "connect: the {role}'s task has moved after {took:.1?}"
            ));
        });
        lab.on(host, "systemctl start connect-worker");
    }

    /// Kills the primary while an insert is in flight, which a table lock keeps blocked.
    fn kill_primary_during_write(&mut self, lab: &mut Lab) {
        // `verify` waits for a synchronous standby, since no other standby can be promoted.
        self.cli.run(&["verify"]).assert_success();
        let primary = self.wait_for_primary();
        self.write_during(lab, "the primary is killed", |lab, _| {
            let lock =
                psql_command("begin; lock table numbers in share mode; select pg_sleep(120)");
            lab.on(&primary, &format!("systemd-run --quiet --collect {lock}"));
            let waiting = "select count(*) > 0 from pg_stat_activity \
                           where wait_event_type = 'Lock' and query like '%insert into%'";
            wait_for_query_result(lab, &primary, waiting, "t");
            kill_and_stop_unit(lab, &primary, "postgresql-server");
        });
        assert_ne!(self.wait_for_primary(), primary);
        lab.on(&primary, "systemctl start postgresql-server");
        self.cli.run(&["verify"]).assert_success();
    }

    fn wait_for_primary(&self) -> String {
        wait_for("a primary", 120, || {
            let status = fetch_status(&self.cli);
            find_primary(&status).ok_or_else(|| status.to_string())
        })
    }
}

/// Kills all processes of a unit, and keeps systemd from starting it again.
fn kill_and_stop_unit(lab: &Lab, host: &str, unit: &str) {
    let script = format!("systemctl kill -s KILL {unit}; systemctl stop {unit}");
    lab.on(host, &script);
}

/// The sink refills its table from the topic, after the database is lost and after an older backup
/// is restored.
pub fn the_only_database_is_lost_and_restored(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let services = "
services:
  kafka: { mode: kraft, combined: true, brokers: [pi1] }
  postgresql: { servers: [pi2] }
  connect: { workers: [pi1] }
topics: { numbers: { partitions: 2 } }
connectors:
  store: { class: PostgresSink, config: { topics: numbers, table: raw.numbers } }
";
    let text = Inventory::new().with_services(services);
    let inventory = cli.write_inventory(&text.replace("memory: 1G", "memory: 2G"));
    cli.deploy(&inventory).assert_success();
    let run = |line: &str| cli.run(&line.split(' ').collect::<Vec<_>>());
    let count = "select count(*) from raw.numbers";

    run("produce numbers --sample clicks --count 100").assert_success();
    wait_for_query_result(lab, "pi2", count, "100");
    run("backup --only postgresql --to backups").assert_success();
    run("produce numbers --sample clicks --count 50").assert_success();
    wait_for_query_result(lab, "pi2", count, "150");

    lab.run(&["kill", "pi2"]);
    wait_for_connector(&cli, "store", |row| row["state"] == "retrying");
    run("replace pi2 --with pi3 --yes")
        .assert_code(6)
        .assert_contains(&["pi2 had the only copy", "--accept-loss postgresql"]);
    run("replace pi2 --with pi3 --accept-loss postgresql --yes").assert_success();
    wait_for_query_result(lab, "pi3", count, "150");

    run("restore --only postgresql --from backups --replace --yes").assert_success();
    wait_for_query_result(lab, "pi3", count, "150");
}
