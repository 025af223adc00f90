//! Hosts that have the names of real boards. `pi2.local` is answered by pi2's Avahi, so it dies with
//! pi2, and `/etc/hosts` is written anew at each boot. The operator and the clients are on a laptop
//! that uses mDNS too.

use std::time::{Duration, Instant};

use crate::support::cli::{Cli, CommandOutput, RunningCommand, run_with_timeout};
use crate::support::dashboard::wait_for;
use crate::support::harness::report_progress;
use crate::support::lab::{Lab, address, ssh_config};

const HOSTS: [&str; 3] = ["pi1", "pi2", "pi3"];
/// The seconds that services may need after a fault. Many of them start on two cores.
const RECOVERY_TIMEOUT: u64 = 600;

/// A script for a service's own client. It writes the number `$N`, and succeeds if it then reads all
/// numbers from 1 to `$N`. `$LIVE` is the name of a host that is on.
type Client = &'static str;

const KAFKA: Client = "echo $N | kcat -P -b $LIVE:9092 -t numbers -X message.timeout.ms=20000
    [ $(timeout 30 kcat -C -e -q -b $LIVE:9092 -t numbers | sort -u | wc -l) = $N ]";
const JOB: Client =
    "[ $(timeout 30 kcat -C -e -q -b $LIVE:9092 -t copies | sort -u | wc -l) = $N ]";
const POSTGRESQL: Client = r#"export PGPASSWORD=$(sdtd secret postgresql database_password) PGCONNECT_TIMEOUT=10
    [ "$(timeout 30 psql -h $LIVE -p 5000 -U app app -qAt -c 'create table if not exists t (n int)' \
        -c "insert into t values ($N)" -c 'select count(distinct n) from t')" = $N ]"#;
const HDFS: Client = r#"[ $(sdtd shell hdfs -- sh -c "echo $N | hdfs dfs -put -f - /n$N && hdfs dfs -cat '/n*'" | wc -l) = $N ]"#;
const HBASE: Client = r#"rest() { curl -fsm 30 -H 'Accept: application/json' "$@"; }
    rest $LIVE:16080/t/schema || rest -X PUT -H 'Content-Type: application/json' -d '{"ColumnSchema":[{"name":"f"}]}' $LIVE:16080/t/schema
    rest -X PUT -H 'Content-Type: application/octet-stream' -d x $LIVE:16080/t/r$N/f:x
    [ $(rest "$LIVE:16080/t/r*" | grep -o '"key"' | wc -l) = $N ]"#;
const CASSANDRA: Client = r#"echo "consistency quorum;
    create keyspace if not exists k with replication = {'class': 'SimpleStrategy', 'replication_factor': 3};
    create table if not exists k.t (n int primary key); insert into k.t (n) values ($N); select * from k.t;" |
    sdtd shell cassandra | grep "($N rows)""#;
/// The number passes through Kafka, and then through Telegraf into InfluxDB and through Connect into
/// PostgreSQL.
const PIPELINES: Client = r#"echo "{\"n\":$N}" | kcat -P -b $LIVE:9092 -t points -X message.timeout.ms=20000
    sleep 10
    curl -fsm 20 -G $LIVE:8186/query -d db=seen --data-urlencode 'q=select count(distinct(n)) from points' | grep ",$N]"
    [ "$(sdtd shell postgresql -- -Atc 'select count(distinct n) from points')" = $N ]"#;
const AIRFLOW: Client =
    r#"curl -fsm 20 $LIVE:19180/api/v2/monitor/health | grep '"scheduler":{"status":"healthy"'"#;
const FLOATING_PAGE: Client = "curl -fsm 10 10.77.0.100 | grep hello";

/// The NameNodes are not listed in the order of `hosts:`, and pi2 has the active one or the standby.
pub fn hdfs_and_haproxy_outlive_a_host_and_its_name(lab: &mut Lab) {
    let services = "firewall: { allow: { all: [10.77.0.254] } }
services:
  zookeeper: { servers: 3, heap: 64M, jvm: *quick }
  postgresql: { servers: [pi1, pi2] }
  haproxy: {}
  hdfs: { namenodes: [pi3, pi2], journalnodes: [pi1, pi2, pi3], datanodes: [pi1, pi2], heap: 128M, jvm: *quick }";
    let mut trial = Trial::deploy(lab, Cli::on_laptop(), services, &[HDFS, POSTGRESQL]);

    trial.switch_off("pi2");
    for (command, code) in [("status", 4), ("plan", 4), ("deploy --yes", 3)] {
        let output = trial.run(&format!("sdtd {command}")).assert_code(code);
        report_progress(&format!("{command} without pi2: {:.1?}", output.took));
        assert!(!output.combined().contains("SDTD-CHECK-05"), "{output}");
    }
    trial.reboot_all_but("pi2");
    trial.return_with_new_address("pi2");

    trial.run("sdtd destroy --yes").assert_success();
    for host in HOSTS {
        let expected = format!("127.0.1.1 {host} {host}\n127.0.0.1 localhost\n");
        assert_eq!(trial.lab.on(host, "cat /etc/hosts"), expected);
        trial.lab.on(host, "! ls /etc/systemd/system | grep sdtd");
    }
}

pub fn hadoop_flink_and_kafka_outlive_a_host_and_its_name(lab: &mut Lab) {
    let cli = Cli::on_laptop();
    cli.write("copy.sql", include_str!("jobs/copy.sql"));
    let services = "services:
  zookeeper: { servers: 3, heap: 64M, jvm: *quick }
  kafka: { brokers: 3, heap: 256M, jvm: *quick }
  hdfs: { namenodes: [pi3, pi2], journalnodes: 3, datanodes: 3, heap: 128M, jvm: *quick }
  hbase: { masters: [pi2, pi3], regionservers: [pi1, pi3], heap: 256M, jvm: *quick }
  hbase-gateway: { thrift: 0, rest: [pi1, pi3], jvm: *quick }
  flink: { jobmanagers: [pi1, pi3], taskmanagers: [pi2, pi3], jvm: *quick }
topics: { numbers: {}, copies: {} }
jobs: { copy: { file: copy.sql } }";
    Trial::deploy(lab, cli, services, &[KAFKA, HDFS, HBASE, JOB]).lose_last_host();
}

pub fn databases_and_their_pipelines_outlive_a_host_and_its_name(lab: &mut Lab) {
    let cli = Cli::on_laptop();
    cli.write("site/index.html", "hello");
    let services = "services:
  zookeeper: { servers: 3, heap: 64M, jvm: *quick }
  kafka: { mode: kraft, combined: true, brokers: 3, heap: 256M, jvm: *quick }
  connect: { workers: [pi1, pi3], jvm: *quick }
  postgresql: { servers: [pi3, pi2] }
  cassandra:
    servers: 3
    heap: 256M
    jvm: [-XX:TieredStopAtLevel=1, -Dcassandra.ring_delay_ms=5000, -Dcassandra.skip_wait_for_gossip_to_settle=0]
  influxdb: { servers: [pi2, pi3] }
  telegraf: { database: seen, topics: { points: { numbers: [n] } } }
  haproxy: {}
  keepalived: { address: 10.77.0.100/24 }
apps:
  site: { from: ./site, static: true, port: 8001, route: { port: 80, path: / }, on: [pi2, pi3] }
topics: { points: {} }
connectors:
  store: { class: PostgresSink, config: { topics: points, table: points, column.n: integer } }";
    let clients = [POSTGRESQL, CASSANDRA, PIPELINES, FLOATING_PAGE];
    let mut trial = Trial::deploy(lab, cli, services, &clients);

    // pi1 has the floating address, which its Avahi must not publish.
    let forget = "systemctl restart avahi-daemon; sleep 2";
    for _ in 0..5 {
        trial.lab.on("pi4", forget);
        let answer = trial.lab.on("pi4", "getent ahostsv4 pi1.local");
        assert!(answer.starts_with("10.77.0.1 "), "{answer}");
    }
    trial.lose_last_host();
}

pub fn spark_and_airflow_outlive_a_host_and_its_name(lab: &mut Lab) {
    let cli = Cli::on_laptop();
    cli.write("copy.py", include_str!("jobs/copy.py"));
    cli.write("dags/none.py", "");
    let services = "services:
  zookeeper: { servers: 3, heap: 64M, jvm: *quick }
  kafka: { mode: kraft, combined: true, brokers: 3, heap: 256M, jvm: *quick }
  hdfs: { namenodes: [pi3, pi2], journalnodes: 3, datanodes: 3, heap: 128M, jvm: *quick }
  spark: { masters: [pi1, pi3], workers: [pi2, pi3], history_servers: 0, python: true, heap: 1536M, jvm: *quick }
  postgresql: { servers: [pi1, pi3] }
  haproxy: {}
  airflow: { apis: [pi1, pi3], schedulers: [pi2, pi3], dags: ./dags }
topics: { numbers: {}, copies: {} }
jobs: { copy: { file: copy.py, args: ['${kafka.bootstrap}'] } }";
    Trial::deploy(lab, cli, services, &[KAFKA, JOB, AIRFLOW]).lose_last_host();
}

/// A broker's host gets a new address while it runs, and another one while it is off.
pub fn kcat_loses_no_message_while_a_host_gets_new_addresses(lab: &mut Lab) {
    let services = "firewall: { allow: { all: [10.77.0.254] } }
services: { kafka: { mode: kraft, combined: true, brokers: 3, heap: 256M, jvm: *quick } }
topics: { numbers: {}, load: { partitions: 3 } }";
    let mut trial = Trial::deploy(lab, Cli::on_laptop(), services, &[KAFKA]);
    // kcat succeeds only if the brokers have acknowledged each line.
    let produce = "n=0; while [ ! -e stop ]; do n=$((n + 1)); echo $n; echo $n >sent; sleep 0.05; done |
        kcat -P -b pi1.local:9092,pi3.local:9092 -t load -X enable.idempotence=true -X message.timeout.ms=600000";
    let producer = RunningCommand::start(&mut trial.cli.shell(produce));

    trial.lab.run(&["address", "pi2", "10.77.0.32"]);
    trial.wait_for_address("pi2", "10.77.0.32");
    trial.wait_until_healthy();
    trial.switch_off("pi2");
    trial.return_with_new_address("pi2");

    trial.cli.write("stop", "");
    producer.wait(1800).assert_success();
    let compare = "kcat -C -e -q -b pi2.local:9092 -t load | sort -n >read; seq $(cat sent) | cmp - read; cat sent";
    let count = trial.run(compare).assert_success().stdout;
    report_progress(&format!("{} messages were read", count.trim()));
}

/// Nothing answers for pi2's name, as after Avahi has renamed it. Then pi2 gets a new address.
pub fn a_deploy_gives_the_address_of_a_host_whose_name_has_no_answer(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    // The lab's ssh configuration knows these names, but no host does: each has only its own name,
    // at 127.0.1.1.
    let hosts = "hosts: { pi1: pi1, pi2: pi2, pi3: pi3 }\nservices: { zookeeper: { servers: 3 } }";
    let ssh = format!("ssh: {{ config: {} }}", ssh_config().display());
    cli.write_inventory(&format!("cluster: lab\n{ssh}\n{hosts}\n"));
    let run = |command: &str| run_with_timeout(&mut cli.shell(command), 600);
    run("sdtd deploy --yes")
        .assert_success()
        .assert_contains(&["pi1, pi3 can't look up its name `pi2`"]);

    lab.run(&["kill", "pi2"]);
    lab.run(&["address", "pi2", "10.77.0.22"]);
    lab.run(&["boot", "pi2"]);
    let note = "on pi1, pi3, the addresses of the other hosts are not kept up to date";
    run("sdtd status").assert_contains(&[note, "run `sdtd deploy`"]);
    run("sdtd deploy --yes").assert_success();
    run("sdtd status && sdtd plan --check").assert_success();
}

/// A deployed cluster on three hosts, with the clients that must go on.
struct Trial<'a> {
    lab: &'a mut Lab,
    cli: Cli,
    clients: Vec<Client>,
    /// The last number that the clients have written.
    round: u32,
}

impl<'a> Trial<'a> {
    fn deploy(lab: &'a mut Lab, cli: Cli, sections: &str, clients: &[Client]) -> Self {
        lab.recreate_hosts_with_packages("nftables,haproxy,python3");
        let hosts = HOSTS.map(|host| format!("{host}: {{ address: {host}.local, memory: 8G }}"));
        cli.write_inventory(&format!(
            "cluster: lab\nssh: {{ config: {} }}\nhosts: {{ {} }}\nx: &quick [-XX:TieredStopAtLevel=1]\n{sections}\n",
            ssh_config().display(),
            hosts.join(", ")
        ));
        let mut trial = Self {
            lab,
            cli,
            clients: clients.to_vec(),
            round: 0,
        };
        trial.run("sdtd deploy --yes --patience 3").assert_success();
        trial.run_clients("pi1", "after the deploy");
        trial
    }

    fn run(&self, script: &str) -> CommandOutput {
        run_with_timeout(&mut self.cli.shell(script), 1800)
    }

    /// The last host, which has a member of each role, is off while the others reboot. It returns
    /// with a new address.
    fn lose_last_host(&mut self) {
        self.switch_off("pi3");
        self.reboot_all_but("pi3");
        self.return_with_new_address("pi3");
    }

    fn switch_off(&mut self, host: &str) {
        self.lab.run(&["kill", host]);
        // Without a restart, Avahi's cache has the name for two more minutes.
        for other in others(host) {
            self.lab.on(other, "systemctl restart avahi-daemon");
        }
        let lookup = format!("getent -s hosts:mdns4_minimal ahostsv4 {host}.local");
        let live = others(host)[0];
        self.lab.try_on(live, &lookup).assert_code(2);
        self.run_clients(live, &format!("without {host}"));
    }

    fn reboot_all_but(&mut self, host: &str) {
        let others = others(host);
        for other in &others {
            self.lab.run(&["kill", other]);
        }
        self.lab.run(&[&["boot"], &others[..]].concat());
        self.run_clients(others[0], &format!("after a reboot without {host}"));
    }

    fn return_with_new_address(&mut self, host: &str) {
        let new = address(&format!("2{}", host.trim_start_matches("pi")));
        self.lab.run(&["address", host, &new]);
        self.lab.run(&["boot", host]);
        self.wait_for_address(host, &new);
        self.wait_until_healthy();
        self.run_clients("pi1", &format!("with {host} at {new}"));
        self.run("sdtd plan --check").assert_success();
    }

    fn wait_for_address(&self, host: &str, new: &str) {
        for other in HOSTS {
            wait_for(&format!("{other} finds {host} at {new}"), 180, || {
                let lookup = format!("getent ahostsv4 {host}.local");
                let answer = self.lab.try_on(other, &lookup).stdout;
                let is_new = answer.starts_with(&format!("{new} "));
                is_new.then_some(()).ok_or(answer)
            });
        }
    }

    fn wait_until_healthy(&self) {
        let began = Instant::now();
        self.retry("sdtd status");
        report_progress(&format!("all is well after {:.0?}", began.elapsed()));
    }

    fn run_clients(&mut self, live: &str, when: &str) {
        let began = Instant::now();
        self.round += 1;
        for client in &self.clients {
            self.retry(&format!("N={} LIVE={live}.local\n{client}", self.round));
        }
        report_progress(&format!("clients work {when}: {:.0?}", began.elapsed()));
    }

    fn retry(&self, script: &str) {
        wait_for(script, RECOVERY_TIMEOUT, || {
            let output = self.run(script);
            if output.code == Some(0) {
                return Ok(());
            }
            std::thread::sleep(Duration::from_secs(5));
            Err(output.combined())
        });
    }
}

fn others(host: &str) -> Vec<&'static str> {
    HOSTS.into_iter().filter(|other| *other != host).collect()
}
