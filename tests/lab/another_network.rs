//! A cluster is switched off, all its hosts get new addresses, and one deploy brings it back.

use crate::support::cli::{Cli, CommandOutput};
use crate::support::dashboard::wait_for;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab};

const PSQL: &str = "/opt/postgresql/bin/psql -h /var/lib/sdtd-postgresql/tmp -U postgres -At";
const HDFS_COMMAND: &str = "HADOOP_USER_NAME=hdfs sh /etc/hdfs/client/run.sh hdfs dfs";

pub fn kraft_4_keeps_its_messages(lab: &mut Lab) {
    move_kafka(lab, "kafka: { version: 4.1.1, controllers: 3, brokers: 3 }");
}

pub fn zookeeper_keeps_its_messages_and_returns_after_a_poweroff(lab: &mut Lab) {
    let cli = move_kafka(lab, "zookeeper: { servers: 3 }\n  kafka: { brokers: 3 }");
    power_off_and_boot(lab, &cli);
}

/// The old host names do not resolve in the new network, so the inventory switches to IP addresses.
pub fn kraft_keeps_its_messages_when_host_names_stop_resolving(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let numbers = Inventory::new().with_services(
        "services:\n  kafka: { mode: kraft, combined: true, brokers: 3 }\n\
         topics: { notes: { partitions: 3 } }\n",
    );
    let names = cli.write_inventory(&numbers.replace("address: 10.77.0.", "address: pi"));
    cli.deploy(&names).assert_success();
    run(&cli, "produce notes kept");

    for n in 1..=5 {
        let host = format!("pi{n}");
        lab.run(&["kill", &host]);
        lab.run(&["address", &host, &format!("10.77.0.2{n}")]);
        lab.run(&["boot", &host]);
    }
    let inventory = cli.write_inventory(&numbers.replace("10.77.0.", "10.77.0.2"));
    cli.run(&["status"])
        .assert_contains(&["hosts have new addresses", "run `sdtd deploy`"]);
    run(&cli, "deploy").assert_contains(&["topic notes: compare", "deployed and verified"]);

    cli.assert_up_to_date(&inventory);
    run(&cli, "consume notes --from beginning").assert_contains(&["kept"]);
    assert_restart_works(&cli);
}

pub fn hdfs_and_postgresql_keep_their_data(lab: &mut Lab) {
    let (cli, inventory) = deploy(
        lab,
        "zookeeper: { servers: [pi1, pi2, pi3] }\n  \
         hdfs: { namenodes: [pi1, pi2], journalnodes: [pi1, pi2, pi3], datanodes: [pi3, pi4, pi5] }\n  \
         postgresql: { servers: [pi4, pi5] }",
    );
    lab.on(
        "pi3",
        &format!("echo kept | {HDFS_COMMAND} -put - /tmp/note"),
    );
    run_on_primary(lab, "create table notes as select 42 as answer");

    move_hosts(lab, &cli, &inventory);

    assert_eq!(
        lab.on("pi3", &format!("{HDFS_COMMAND} -cat /tmp/note"))
            .trim(),
        "kept"
    );
    run_on_primary(lab, "insert into notes select answer + 1 from notes");
    for host in ["pi4", "pi5"] {
        wait_for("both rows", 30, || {
            let sum = lab.on(host, &format!("{PSQL} -c 'select sum(answer) from notes'"));
            (sum.trim() == "85").then_some(()).ok_or(sum)
        });
    }
}

fn run_on_primary(lab: &Lab, statement: &str) {
    let script = format!("{PSQL} -c '{statement}'");
    if lab.try_on("pi4", &script).code != Some(0) {
        lab.on("pi5", &script);
    }
}

fn move_kafka(lab: &mut Lab, services: &str) -> Cli {
    let (cli, inventory) = deploy(lab, services);
    let numbers: String = (0..1000).map(|number| format!("{number}\n")).collect();
    cli.write("numbers.txt", &numbers);
    run(&cli, "topics create numbers");
    run(&cli, "produce numbers --file numbers.txt");

    move_hosts(lab, &cli, &inventory);

    assert_eq!(
        run(&cli, "consume numbers --from beginning").stdout,
        numbers
    );
    assert_restart_works(&cli);
    cli
}

/// The controllers must find each other again after their own restarts, too.
fn assert_restart_works(cli: &Cli) {
    run(cli, "restart");
    run(cli, "verify");
}

fn deploy(lab: &mut Lab, services: &str) -> (Cli, String) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = Inventory::new().with_services(&format!("services:\n  {services}\n"));
    cli.deploy(&cli.write_inventory(&inventory))
        .assert_success();
    (cli, inventory)
}

#[track_caller]
fn run(cli: &Cli, line: &str) -> CommandOutput {
    let words: Vec<&str> = line.split(' ').chain(["--yes"]).collect();
    cli.run(&words).assert_success()
}

/// Every host comes up in the new network with its old files, and its units start by themselves.
fn move_hosts(lab: &mut Lab, cli: &Cli, inventory: &str) {
    for (number, host) in (1..).zip(HOSTS) {
        lab.run(&["address", host, &format!("10.77.0.2{number}")]);
    }
    for host in HOSTS {
        lab.run(&["kill", host]);
    }
    for host in HOSTS {
        lab.run(&["boot", host]);
    }

    let moved = cli.write_inventory(&inventory.replace("address: 10.77.0.", "address: 10.77.0.2"));
    run(cli, "deploy").assert_contains(&["hosts have new addresses", "deployed and verified"]);
    cli.assert_up_to_date(&moved);
}

/// The cluster must return by itself.
fn power_off_and_boot(lab: &mut Lab, cli: &Cli) {
    run(cli, "topics create notes");
    run(cli, "produce notes kept");

    run(cli, "stop --poweroff");
    for host in HOSTS {
        wait_for("the host is off", 60, || {
            let output = lab.try_on(host, "true");
            (output.code != Some(0)).then_some(()).ok_or(String::new())
        });
    }
    // A host is still shutting down after its sshd has exited.
    std::thread::sleep(std::time::Duration::from_secs(10));
    for host in HOSTS {
        lab.run(&["boot", host]);
    }

    wait_for("all is well", 120, || {
        let status = cli.run(&["status"]);
        (status.code == Some(0))
            .then_some(())
            .ok_or(status.combined())
    });
    run(cli, "consume notes --from beginning").assert_contains(&["kept"]);
    run(cli, "topics create more");
}
