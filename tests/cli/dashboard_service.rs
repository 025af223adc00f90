//! The `dashboard` service on three local hosts.

use std::sync::atomic::Ordering;

use sdtd::dashboard::list_routes;
use sdtd_catalog::Catalog;

use crate::support::cli::{Cli, run_with_timeout};

use super::dashboard::PUBLIC_ROUTES;
use crate::support::dashboard::{
    HostedDashboard, PASSWORD, PASSWORD_HEADER, WebhookReceiver, send_request, wait_for,
};

/// A cluster of local hosts, which is destroyed when this is dropped.
struct LocalCluster(Cli);

impl Drop for LocalCluster {
    fn drop(&mut self) {
        self.0.run(&["destroy", "--yes"]);
    }
}

/// Returns an inventory of three local hosts, with these settings of the dashboard.
fn format_inventory(settings: &str) -> String {
    let hosts = (1..=3)
        .map(|n| format!("  n{n}: {{ connection: local, address: 127.99.1.{n}, memory: 1G }}\n"));
    format!(
        "cluster: hosted\nhosts:\n{}services:\n  dashboard: {{ password: {PASSWORD}, {settings} }}\n",
        hosts.collect::<String>()
    )
}

#[test]
fn the_service_has_the_version_of_the_program() {
    let catalog = Catalog::load(&[]).unwrap();
    let folder = catalog
        .service_folder(&"dashboard".parse().unwrap())
        .unwrap();
    assert_eq!(
        folder.descriptor.versions.keys().next().unwrap(),
        env!("CARGO_PKG_VERSION")
    );
}

#[test]
#[ignore = "slow"]
fn dashboards_watch_each_other_and_one_of_them_sends_each_alert() {
    let (cluster, webhook) = (
        LocalCluster(Cli::new()),
        WebhookReceiver::start("127.0.0.1"),
    );
    let cli = &cluster.0;
    let settings = format!(
        "webhook: '{}', alert_after_s: 3, names: shop.example",
        webhook.url
    );
    let on_two_hosts = format_inventory(&format!("on: [n1, n2], {settings}"));
    cli.write("idle/idle.sh", "exec sleep 600\n");
    let app = "apps: { idle: { from: idle, run: sh idle.sh, on: [n3] } }\n";
    let inventory = cli.write_inventory(&(on_two_hosts + app));
    cli.deploy(&inventory).assert_success();
    let [first, second] = [1, 2].map(|n| HostedDashboard(format!("127.99.1.{n}:7381")));
    first.wait_for_text("/", "no dashboard runs there: n3.");

    cli.write_inventory(&format_inventory(&settings));
    cli.deploy(&inventory).assert_success();
    cli.assert_up_to_date(&inventory);
    first.wait_for_text(
        "/metrics",
        "sdtd_instance_healthy{member=\"dashboard.server@n3\"",
    );
    assert!(!first.fetch("/").text().contains("no dashboard runs there"));

    let token = cli
        .run(&["secret", "dashboard", "peer_token"])
        .assert_success()
        .stdout;
    assert_read_only_access(&first, token.trim());

    let run_on = |command: &str, host: &str| {
        cli.run(&[command, "--only", host, "--yes"])
            .assert_success()
    };
    webhook.is_broken.store(true, Ordering::Relaxed);
    run_on("stop", "n3");
    let page = second.wait_for_text("/", "dashboard.server@n3 is down");
    assert!(!page.contains("n3 does not answer"), "{page}");
    second.wait_for_text(
        "/",
        "Alerts are not being sent: the webhook failed: it answered 502",
    );
    webhook.is_broken.store(false, Ordering::Relaxed);
    webhook.assert_messages("dashboard.server@n3", &["firing InstanceDown"]);

    // Both dashboards persist the sent alert across a restart, and n2 takes over the sending.
    for host in ["n1", "n2"] {
        let script = format!("find local/hosted/{host} -name sent-alerts.json -exec cat {{}} +");
        wait_for("the alert is saved", 120, || {
            let saved = run_with_timeout(&mut cli.shell(&script), 60).stdout;
            let is_saved = saved.contains("dashboard.server@n3");
            is_saved.then_some(()).ok_or(saved)
        });
    }
    run_on("stop", "dashboard");
    run_on("start", "n2");

    webhook.assert_messages("dashboard.server@n1", &["firing InstanceDown"]);
    run_on("start", "dashboard");
    for instance in ["dashboard.server@n1", "dashboard.server@n3"] {
        webhook.assert_messages(instance, &["firing InstanceDown", "resolved InstanceDown"]);
    }
}

#[test]
#[ignore = "slow"]
fn dashboards_call_the_heartbeat_and_report_an_overdue_backup_and_an_expiring_certificate() {
    let (cluster, receiver) = (
        LocalCluster(Cli::new()),
        WebhookReceiver::start("127.0.0.1"),
    );
    let (cli, url) = (&cluster.0, &receiver.url);
    let settings =
        format!("webhook: '{url}?tpl=1&m={{{{.text}}}}', heartbeat: '{url}/secret-path'");
    let inventory = format_inventory(&settings).replace("127.99.1.", "127.99.2.");
    let inventory = cli.write_inventory(&inventory);
    let planned = cli.run(&["plan", "--verbose"]).combined();
    let deployed = cli.deploy(&inventory).assert_success().combined();
    assert!(!(planned + &deployed).contains("secret-path"));
    wait_for("a heartbeat", 120, || {
        (receiver.count_heartbeats() > 0)
            .then_some(())
            .ok_or_else(String::new)
    });

    // The cluster has no store, so no backup succeeds. Then the schedule's machine is "closed".
    cli.run(&[
        "watch",
        "--once",
        "--backup-to",
        "saved",
        "--backup-every",
        "1s",
    ]);
    receiver.assert_messages("", &["firing BackupOverdue"]);
    let dashboard = HostedDashboard("127.99.2.2:7381".to_owned());
    dashboard.wait_for_text("/", "No complete backup was made yet.");
    dashboard.wait_for_text("/metrics", "sdtd_backup_overdue 1");
    cli.run(&["watch", "--once", "--backup-every", "never"]);
    receiver.assert_messages("", &["firing BackupOverdue", "resolved BackupOverdue"]);

    let file = "local/hosted/n3/var/lib/sdtd/hosted/units/dashboard-server/route-certificates";
    cli.write(file, "shop expires at 1000\n");
    receiver.assert_messages("shop", &["firing CertificateExpiring"]);
}

/// Checks every route: an unauthenticated request is refused, the peer token opens only the peer
/// report, and the password gives read-only access.
fn assert_read_only_access(dashboard: &HostedDashboard, peer_token: &str) {
    let request = |line: &str, headers: &[&str]| send_request(&dashboard.0, line, headers, "");
    let bearer = format!("Authorization: Bearer {peer_token}");
    for path in list_routes()
        .iter()
        .filter(|path| !PUBLIC_ROUTES.contains(&path.as_str()))
    {
        let response = request(&format!("GET {path}"), &[]);
        assert!(
            response.status == 401 && response.head.contains("Basic realm"),
            "{path}"
        );
        let expected = if path == "/peer-report" { 200 } else { 401 };
        assert_eq!(
            request(&format!("GET {path}?exported=true"), &[&bearer]).status,
            expected,
            "{path}"
        );
    }

    assert_eq!(dashboard.fetch("/peer-report?exported=true").status, 401);
    for path in [
        "/actions",
        "/messages",
        "/search?topic=a",
        "/chart-values.events?name=a&value=b",
        "/logs",
        "/log-lines",
        "/runs",
    ] {
        assert_eq!(dashboard.fetch(path).status, 403, "{path}");
    }

    let origin = format!("Origin: http://{}", dashboard.0);
    assert_eq!(
        request(
            "POST /start-action",
            &[PASSWORD_HEADER, &origin, "X-Sdtd-Request: 1"]
        )
        .status,
        403
    );

    for (name, status) in [("shop.example", 200), ("n3", 200), ("evil.example", 421)] {
        assert_eq!(
            request("GET /", &[PASSWORD_HEADER, &format!("Host: {name}")]).status,
            status,
            "{name}"
        );
    }
}
