//! Real faults make each alert fire and resolve: in a real Prometheus that scrapes the dashboard,
//! and in `sdtd watch`.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use serde_json::Value;

use crate::support::cli::{Cli, RunningCommand, run_with_timeout};
use crate::support::dashboard::{
    DashboardProcess, PASSWORD, names_machine_alert, send_request, wait_for,
};
use crate::support::harness::report_progress;
use crate::support::harness::skip_unless_installed;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{Lab, address};

/// The delay of all alerts in this test.
const ALERT_DELAY_ARGS: [&str; 2] = ["--alert-after", "10s"];

/// A cluster of five hosts: pi4 has only a broker, and pi5 has only a server of the quorum.
const SERVICES: &str = "services:\n  zookeeper: { servers: [pi1, pi2, pi5] }\n  kafka: { brokers: [pi2, pi3, pi4] }\n\
    topics:\n  safe: { partitions: 3, replication: 3 }\n  single: { partitions: 3, replication: 1 }\n";

/// A Prometheus that scrapes a dashboard each second, and the machine on which `sdtd watch` runs.
struct AlertObservers {
    address: String,
    _prometheus: RunningCommand,
    cli: Cli,
}

impl AlertObservers {
    /// Checks the metrics and the rules with promtool, and starts Prometheus with them.
    fn start(cli: Cli, dashboard: &DashboardProcess) -> Self {
        cli.write(
            "metrics",
            &dashboard.wait_for_text("/metrics", "kafka_consumergroup_lag_sum"),
        );

        let config = format!(
            "global: {{ scrape_interval: 1s, evaluation_interval: 1s }}\nrule_files: [rules.yml]\nscrape_configs:\n  \
             - {{ job_name: sdtd, basic_auth: {{ username: x, password: {PASSWORD} }}, static_configs: [{{ targets: ['{}'] }}] }}\n",
            dashboard.address
        );
        cli.write("prometheus.yml", &config);

        let checks = format!(
            "promtool check metrics <metrics; grep -q ^zk_znode_count metrics
             sdtd dashboard --print prometheus-rules >rules.yml; promtool check rules rules.yml
             sdtd dashboard --print prometheus-rules {} >rules.yml",
            ALERT_DELAY_ARGS.join(" ")
        );
        run_with_timeout(&mut cli.shell(&checks), 60).assert_success();

        let address = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .to_string();
        let command = format!(
            "exec prometheus --config.file=prometheus.yml --storage.tsdb.path=tsdb --web.listen-address={address}"
        );
        let mut prometheus = RunningCommand::start(&mut cli.shell(&command));
        prometheus.wait_until("Prometheus listens", || {
            TcpStream::connect(&address).is_ok()
        });
        Self {
            address,
            _prometheus: prometheus,
            cli,
        }
    }

    /// Waits until a query of Prometheus has a result, or has none.
    fn wait_for_query(&self, query: &str, has_result: bool) {
        let form: String = form_urlencoded::Serializer::new(String::new())
            .append_pair("query", query)
            .finish();
        wait_for(&format!("{query} has a result: {has_result}"), 240, || {
            let response = send_request(&self.address, "POST /api/v1/query", &[], &form).text();
            let result =
                serde_json::from_str::<Value>(&response).unwrap_or_default()["data"]["result"]
                    .clone();
            (result.as_array().map(|series| !series.is_empty()) == Some(has_result))
                .then_some(())
                .ok_or(response)
        });
    }

    /// Runs one check of `sdtd watch`, and returns all notifications sent so far, one
    /// `STATE KIND SUBJECT` per line.
    fn run_watch(&self) -> String {
        let command = r#"echo "$SDTD_ALERT_STATE $SDTD_ALERT_KIND $SDTD_ALERT_SUBJECT" >>sent"#;
        let output = self.cli.run(
            &[
                &["watch", "--once", "--command", command][..],
                &ALERT_DELAY_ARGS,
            ]
            .concat(),
        );
        assert!(matches!(output.code, Some(0 | 4)), "{}", output.combined());
        std::fs::read_to_string(self.cli.path("sent")).unwrap_or_default()
    }

    /// Waits until alerts, each `(kind, subject)`, are `firing` or `resolved` in Prometheus
    /// and in `sdtd watch`.
    fn assert_alerts(&self, state: &str, alerts: &[(&str, &str)]) {
        for (kind, subject) in alerts {
            self.wait_for_query(
                &format!("ALERTS{{alertname='{kind}',alertstate='firing',subject='{subject}'}}"),
                state == "firing",
            );
        }
        self.assert_sent(state, alerts);
        report_progress(&format!("alerts: {state}: {alerts:?}"));
    }

    /// Runs checks until the last message of `sdtd watch` about each of these alerts has this
    /// state.
    fn assert_sent(&self, state: &str, alerts: &[(&str, &str)]) {
        wait_for(&format!("watch says {state}: {alerts:?}"), 120, || {
            let sent = self.run_watch();
            let are_sent = alerts.iter().all(|(kind, subject)| {
                sent.lines()
                    .rfind(|line| line.ends_with(&format!(" {kind} {subject}")))
                    .is_some_and(|line| line.starts_with(state))
            });
            are_sent.then_some(()).ok_or(sent)
        });
    }
}

/// Each alert fires and resolves, none fires for maintenance by sdtd, and each panel of Grafana's
/// dashboard has data.
pub fn each_alert_fires_and_resolves_on_a_real_fault(lab: &mut Lab) {
    skip_unless_installed("promtool");
    lab.reset_hosts();
    lab.run(&["loop", "pi3", "/var/lib/kafka", "600"]);
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().with_services(SERVICES));
    cli.deploy(&inventory).assert_success();
    run_with_timeout(
        &mut cli
            .shell("sdtd produce safe --sample clicks --count 30; sdtd consume safe --group slow"),
        120,
    )
    .assert_success();

    let dashboard = DashboardProcess::start(&mut cli.sdtd(&["dashboard"]), "127.0.0.1");
    let observers = AlertObservers::start(cli, &dashboard);
    let cli = &observers.cli;

    let grafana: Value = serde_json::from_str(
        &cli.run(&["dashboard", "--print", "grafana-dashboard"])
            .stdout,
    )
    .unwrap();
    for panel in grafana["panels"].as_array().unwrap() {
        observers.wait_for_query(panel["targets"][0]["expr"].as_str().unwrap(), true);
    }

    let maintenance = RunningCommand::start(&mut cli.sdtd(&[
        "maintain",
        "pi4",
        "--yes",
        "--accept-unavailable",
        "--",
        "sleep 25; until [ -e /run/watched ]; do sleep 1; done",
    ]));
    observers.wait_for_query("sdtd_instance_up == 0", true);
    let sent = observers.run_watch();
    assert!(sent.lines().all(names_machine_alert), "{sent}");
    lab.on("pi4", "touch /run/watched");
    maintenance.wait(300).assert_success();
    observers.wait_for_query(
        "count_over_time(ALERTS{alertname=~'Instance.*',alertstate='firing'}[1h])",
        false,
    );

    let load = RunningCommand::start(
        &mut cli.sdtd(&["produce", "safe", "--sample", "clicks", "--rate", "20"]),
    );
    // 75 MB are 13 % of the disk, and enough for the broker's class archive, which may come later.
    lab.on(
        "pi3",
        "cd /var/lib/kafka && fallocate -l $(($(df -m --output=avail . | tail -n 1) - 75))M filler",
    );
    lab.on("pi3", "echo '# by hand' >>/etc/kafka/log4j.properties");
    lab.run(&["cpu", "pi1", "20"]);
    lab.on("pi1", "systemd-run --unit=busy sh -c 'while :; do :; done'");
    let trends = [
        ("DiskFilling", "pi3"),
        ("GroupFallsBehind", "slow"),
        ("HostOverloaded", "pi1"),
    ];
    observers.assert_alerts("firing", &trends);
    observers.assert_sent("firing", &[("ClusterDrifted", "")]);

    drop(load);
    lab.on("pi1", "systemctl stop busy");
    // Keep a CPU quota, so that pi1 reports its own load instead of the test machine's.
    lab.run(&["cpu", "pi1", "100"]);
    lab.on(
        "pi3",
        "rm /var/lib/kafka/filler; sed -i '$d' /etc/kafka/log4j.properties",
    );
    cli.run(&["consume", "safe", "--group", "slow"])
        .assert_success();
    observers.assert_alerts("resolved", &trends);
    observers.assert_sent("resolved", &[("ClusterDrifted", "")]);

    lab.on("pi4", "systemctl stop kafka-broker");
    lab.run(&["kill", "pi5"]);
    let outages = [
        ("InstanceDown", "kafka.broker@pi4"),
        ("HostDown", "pi5"),
        ("PartitionsOffline", ""),
        ("ReplicasMissing", ""),
    ];
    observers.assert_alerts("firing", &outages);

    lab.on("pi2", "systemctl kill -s STOP zookeeper-server");
    let frozen = [("InstanceFrozen", "zookeeper.server@pi2")];
    observers.assert_alerts("firing", &frozen);

    lab.on("pi2", "systemctl kill -s CONT zookeeper-server");
    lab.on("pi4", "systemctl start kafka-broker");
    lab.run(&["boot", "pi5"]);
    observers.assert_alerts("resolved", &[&outages[..], &frozen].concat());

    // A server that runs, but is cut off from its quorum.
    lab.on(
        "pi5",
        "ip route add blackhole 10.77.0.1; ip route add blackhole 10.77.0.2",
    );
    let unhealthy = [("InstanceUnhealthy", "zookeeper.server@pi5")];
    observers.assert_alerts("firing", &unhealthy);
    lab.on(
        "pi5",
        "ip route del blackhole 10.77.0.1; ip route del blackhole 10.77.0.2",
    );
    observers.assert_alerts("resolved", &unhealthy);

    raise_latency(lab);
    let slow = [("MetricAboveLimit", "zookeeper.server@pi5")];
    observers.assert_alerts("firing", &slow);
    lab.on("pi5", "systemctl restart zookeeper-server");
    observers.assert_alerts("resolved", &slow);
}

/// Makes clients of pi5 wait for new sessions while the other servers are frozen. The mean latency
/// of pi5 then stays high.
fn raise_latency(lab: &Lab) {
    let signal_others = |signal: &str| {
        for host in ["pi1", "pi2"] {
            lab.on(
                host,
                &format!("systemctl kill -s {signal} zookeeper-server"),
            );
        }
    };

    // ZooKeeper's ConnectRequest: length, protocol version and last zxid, a timeout of 30 s, no
    // session id, and an empty password.
    let request = [
        &44_u32.to_be_bytes()[..],
        &[0; 12],
        &30_000_u32.to_be_bytes(),
        &[0; 8],
        &16_u32.to_be_bytes(),
        &[0; 16],
    ]
    .concat();

    signal_others("STOP");
    let clients = [(); 40].map(|()| {
        let mut client = TcpStream::connect((address("pi5"), 2181)).unwrap();
        client.write_all(&request).unwrap();
        client
    });

    std::thread::sleep(Duration::from_secs(4));
    signal_others("CONT");
    for mut client in clients {
        client.read_exact(&mut [0; 4]).unwrap();
    }
}
