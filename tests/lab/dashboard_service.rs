//! The service `dashboard` behind HAProxy, in a real browser, while brokers and hosts die.

use std::time::Instant;

use crate::support::browser::Browser;
use crate::support::cli::{Cli, RunningCommand, run_with_timeout};
use crate::support::dashboard::{HostedDashboard, WebhookReceiver};
use crate::support::dashboard::{
    PASSWORD, PASSWORD_HEADER, send_request, wait_for, wait_until_page_is_healthy,
};
use crate::support::harness::report_progress;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab, OPERATOR_ADDRESS, address};
use crate::support::load::slack;

/// The page shows the whole cluster without SSH and survives the loss of the host that serves it.
/// Each alert is sent once.
pub fn the_dashboard_outlives_its_host_and_alerts_once(lab: &mut Lab) {
    lab.reset_hosts();
    let (cli, webhook) = (Cli::new(), WebhookReceiver::start(OPERATOR_ADDRESS));
    let services = format!(
        "services:\n  zookeeper: {{ servers: [pi1, pi2, pi3] }}\n  kafka: {{ brokers: [pi2, pi3, pi4] }}\n  \
         haproxy: {{ on: [pi4, pi5] }}\n  \
         dashboard: {{ password: {PASSWORD}, messages: true, webhook: '{}', alert_after_s: 10 }}\n\
         topics:\n  clicks: {{ partitions: 3, replication: 3 }}\n",
        webhook.url
    );
    let inventory = cli.write_inventory(&Inventory::new().with_services(&services));
    cli.deploy(&inventory).assert_success();
    cli.assert_up_to_date(&inventory);

    let traffic = "sdtd produce clicks --sample clicks --count 30; sdtd consume clicks --group shop --count 10";
    run_with_timeout(&mut cli.shell(traffic), 120).assert_success();

    let balancer = HostedDashboard(format!("{}:7380", address("pi5")));
    for host in HOSTS {
        let dashboard = HostedDashboard(format!("{}:7381", address(host)));
        wait_until_page_is_healthy(|| dashboard.fetch("/").text());
        dashboard.wait_for_text(
            "/metrics",
            "kafka_consumergroup_lag_sum{consumergroup=\"shop\",topic=\"clicks\"} 20",
        );
        let metrics =
            dashboard.wait_for_text("/metrics", "zk_znode_count{member=\"zookeeper.server@pi3\"");
        assert_eq!(
            metrics.matches("\nsdtd_host_disk_free_bytes{").count(),
            5,
            "{metrics}"
        );
    }

    let mut browser = Browser::open("about:blank");
    browser.send_header(PASSWORD_HEADER);
    browser.visit(&format!("http://{}/messages?topic=clicks", balancer.0));
    browser.wait_for_text("#search-progress", "Reached the end", 30);
    browser.visit("instances");
    browser.wait_for_text("main", "leader", 30);
    browser.check_appearance("hosted-instances");
    browser.visit("overview");
    browser.check_appearance("hosted-overview");

    lab.on(
        "pi3",
        "systemctl kill -s KILL kafka-broker; systemctl stop kafka-broker",
    );
    assert_sentence(&mut browser, "kafka.broker@pi3 is down", 3);
    browser.wait_for_text("#status", "It was killed.", 20);
    webhook.assert_messages("kafka.broker@pi3", &["firing InstanceDown"]);

    lose_serving_host(lab, &balancer, &mut browser);
    webhook.assert_messages("pi1", &["firing HostDown"]);
    let plan = cli.run(&["plan"]).combined();
    assert!(!plan.contains("cluster.json"), "{plan}");

    lab.on("pi3", "systemctl start kafka-broker");
    lab.run(&["join", "pi1"]);
    webhook.assert_messages(
        "kafka.broker@pi3",
        &["firing InstanceDown", "resolved InstanceDown"],
    );
    webhook.assert_messages("pi1", &["firing HostDown", "resolved HostDown"]);
    wait_until_page_is_healthy(|| browser.text_of("#sentence"));
    lab.on(
        "pi2",
        "grep -q pi1 /var/lib/sdtd-dashboard/sent-alerts.json",
    );
    // To pi1, all other hosts seemed to be down.
    webhook.assert_messages("pi2", &[]);

    lab.on("pi2", "systemctl kill -s STOP dashboard-server");
    assert_sentence(&mut browser, "dashboard.server@pi2 is not healthy", 20);
    lab.on("pi2", "systemctl kill -s CONT dashboard-server");
    wait_until_page_is_healthy(|| browser.text_of("#sentence"));

    assert_new_broker_without_restart(lab, &cli, &balancer);
    let memory = lab.on(
        "pi5",
        "grep RssAnon /proc/$(systemctl show -P MainPID dashboard-server)/status",
    );
    report_progress(&format!("dashboard: {}", memory.trim()));
    cli.run(&["destroy", "--yes"]).assert_success();
    assert_eq!(lab.on("pi5", "find /etc /opt /var -name '*dashboard*'"), "");
}

/// Waits until the page shows a sentence, and reports how long that took. `seconds` is the limit on
/// an idle machine.
fn assert_sentence(browser: &mut Browser, sentence: &str, seconds: u64) {
    let began = Instant::now();
    browser.wait_for_text("#sentence", sentence, seconds * slack() + 1);
    report_progress(&format!(
        "dashboard: `{sentence}` after {:.1?}",
        began.elapsed()
    ));
}

/// Cuts off pi1, which serves the open page and sends the alerts. The page must reconnect by
/// itself, and name the host.
fn lose_serving_host(lab: &mut Lab, balancer: &HostedDashboard, browser: &mut Browser) {
    let cookie = "sdtd-dashboard-web=pi1";
    browser.set_cookie(&balancer.0, cookie);
    browser.visit("overview");
    wait_for("pi1 streams to the browser", 20, || {
        let streams = lab.on("pi1", "ss -Htn state established src :7381 dst 10.77.0.5");
        (!streams.is_empty()).then_some(()).ok_or(streams)
    });

    lab.run(&["cut", "pi1"]);
    let began = Instant::now();
    let response = send_request(
        &balancer.0,
        "GET /",
        &[PASSWORD_HEADER, &format!("Cookie: {cookie}")],
        "",
    );
    assert_eq!(response.status, 200);
    report_progress(&format!(
        "dashboard: a request for the dead host was answered after {:.1?}",
        began.elapsed()
    ));
    assert_sentence(browser, "pi1 does not answer", 10);
    browser.check_appearance("hosted-host-off");
}

/// Adds a broker. The dashboards show the run and then the broker, and none of them restarts.
fn assert_new_broker_without_restart(lab: &Lab, cli: &Cli, balancer: &HostedDashboard) {
    let read_pids = || HOSTS.map(|host| lab.on(host, "systemctl show -P MainPID dashboard-server"));
    let pids = read_pids();

    let inventory = std::fs::read_to_string(cli.path("inventory.yaml")).unwrap();
    let inventory =
        cli.write_inventory(&inventory.replace("[pi2, pi3, pi4]", "[pi2, pi3, pi4, pi5]"));
    let deploy = RunningCommand::start(&mut cli.sdtd(&["deploy", "--yes"]));
    balancer.wait_for_text("/", "A run of sdtd is under way");
    deploy.wait(600).assert_success();
    cli.assert_up_to_date(&inventory);
    balancer.wait_for_text("/metrics", "kafka_brokers 4");
    assert_eq!(read_pids(), pids);
}
