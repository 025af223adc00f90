//! The service `dashboard` while security is switched on: its certificate has the ACLs that the
//! pages need, and no others.

use crate::support::cli::{CommandOutput, path_str};
use crate::support::dashboard::{HostedDashboard, PASSWORD, wait_until_page_is_healthy};
use crate::support::lab::{Lab, address};

use super::cluster::{SecuredCluster, USERS};
use super::programs::run_kcat;

/// Secures a running cluster with a dashboard, and then allows the dashboard to read messages.
pub fn the_dashboard_has_least_privilege_acls(lab: &mut Lab) {
    let services = format!(
        "services:\n  kafka: {{ version: 4.1.1, controllers: [pi1], brokers: [pi2, pi3] }}\n  \
         haproxy: {{ on: [pi5] }}\n  dashboard: {{ password: {PASSWORD}, messages: false }}\n"
    );
    let cluster = SecuredCluster::new(lab, &format!("security: off\n{services}"));
    cluster.change("deploy");
    cluster.run("produce salaries top-secret");
    cluster.run("consume salaries --group payroll");

    cluster.edit(
        "inventory.yaml",
        "security: off\n",
        &format!("security: on\n{USERS}"),
    );
    cluster
        .change("deploy --accept-unavailable")
        .assert_contains(&["dashboard: let it see topics and groups, but no messages"]);
    cluster.change("security on --finalize --accept-unavailable");
    assert_eq!(cluster.status_codes(), [""; 0]);

    let dashboard = HostedDashboard(format!("{}:7381", address("pi4")));
    dashboard.wait_for_text(
        "/metrics",
        "kafka_consumergroup_lag_sum{consumergroup=\"payroll\",topic=\"salaries\"} 0",
    );
    dashboard.wait_for_text("/metrics", "sdtd_topic_disk_bytes{topic=\"salaries\"}");
    wait_until_page_is_healthy(|| dashboard.fetch("/").text());
    dashboard.wait_for_text("/instances", "controller 3001");
    assert_eq!(dashboard.fetch("/messages").status, 403);

    let (read, write) = (
        "kcat -C -t salaries -e",
        "echo forged | kcat -P -t salaries",
    );
    run_with_dashboard_key(&cluster, lab, "kcat -L")
        .assert_success()
        .assert_contains(&["salaries"]);
    for forbidden in [read, write] {
        run_with_dashboard_key(&cluster, lab, forbidden)
            .assert_contains(&["Topic authorization failed"]);
    }

    cluster.edit("inventory.yaml", "messages: false", "messages: true");
    cluster.change("deploy");
    dashboard.wait_for_text("/message?topic=salaries&partition=0&offset=0", "top-secret");
    run_with_dashboard_key(&cluster, lab, write).assert_contains(&["Topic authorization failed"]);
    cluster.assert_only_reported_ports_are_open(lab);
    cluster.run("destroy");
}

/// Runs a script in which `kcat` connects with the key and certificate of the dashboard on pi4.
fn run_with_dashboard_key(cluster: &SecuredCluster, lab: &Lab, script: &str) -> CommandOutput {
    let [key, trust] = ["key", "trust"].map(|kind| {
        let pem = lab.on(
            "pi4",
            &format!("cat /etc/sdtd-dashboard/dashboard-server.{kind}.pem"),
        );
        cluster.cli.write(&format!("client-{kind}.pem"), &pem)
    });
    let (key, trust) = (path_str(&key), path_str(&trust));
    let settings = format!(
        "bootstrap.servers={}:9294\nsecurity.protocol=ssl\nssl.ca.location={trust}\n\
         ssl.key.location={key}\nssl.certificate.location={key}\n",
        address("pi2")
    );
    run_kcat(cluster, &settings, script)
}
