//! The service `dashboard` on three local hosts, and what the lab's cases share with these tests.

use std::io::{BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::Value;

use sdtd::dashboard::list_routes;
use sdtd_catalog::Catalog;

use crate::lab::laptop::Laptop;

use super::ANONYMOUS;
use super::server::{HttpAnswer, PASSWORD, PASSWORD_HEADER, send_request, wait_for};

/// The address of a dashboard on a host, or of the load balancer before it, as `address:port`.
pub struct HostedDashboard(pub String);

impl HostedDashboard {
    /// Fetches a path with the password.
    pub fn fetch(&self, path: &str) -> HttpAnswer {
        send_request(&self.0, &format!("GET {path}"), &[PASSWORD_HEADER], "")
    }

    /// Fetches a path until it contains a text, and returns it.
    pub fn wait_for_text(&self, path: &str, text: &str) -> String {
        wait_for(&format!("`{text}` in {}{path}", self.0), 90, || {
            let page = self.fetch(path).text();
            if page.contains(text) {
                Ok(page)
            } else {
                Err(page)
            }
        })
    }
}

/// A web server that accepts alerts, and keeps each as `STATE KIND SUBJECT`.
pub struct WebhookReceiver {
    pub url: String,
    /// Whether it answers with an error, and keeps nothing.
    is_broken: Arc<AtomicBool>,
    received: Arc<Mutex<Vec<String>>>,
}

impl WebhookReceiver {
    /// Starts to listen on a free port of an address, until the tests end.
    pub fn start(ip: &str) -> Self {
        let listener = TcpListener::bind((ip, 0)).unwrap();
        let url = format!("http://{}/alerts", listener.local_addr().unwrap());
        let received = Arc::new(Mutex::new(Vec::new()));
        let is_broken = Arc::new(AtomicBool::new(false));
        let (lines, must_fail) = (Arc::clone(&received), Arc::clone(&is_broken));
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (mut reader, mut head, mut byte) = (BufReader::new(&stream), Vec::new(), [0]);
                while !head.ends_with(b"\r\n\r\n") && reader.read_exact(&mut byte).is_ok() {
                    head.extend(byte);
                }
                let mut values = serde_json::Deserializer::from_reader(reader).into_iter::<Value>();
                let Some(Ok(alert)) = values.next() else {
                    continue;
                };
                if must_fail.load(Ordering::Relaxed) {
                    let _ = (&stream)
                        .write_all(b"HTTP/1.1 502 Bad Gateway\r\ncontent-length: 0\r\n\r\n");
                    continue;
                }
                let fields = ["state", "kind", "subject"].map(|name| alert[name].as_str().unwrap());
                lines.lock().unwrap().push(fields.join(" "));
                let _ = (&stream).write_all(b"HTTP/1.1 204 No Content\r\n\r\n");
            }
        });
        Self {
            url,
            is_broken,
            received,
        }
    }

    /// Waits until the messages about a subject are exactly these, each `STATE KIND`.
    pub fn expect_messages(&self, subject: &str, expected: &[&str]) {
        wait_for(&format!("{expected:?} about {subject}"), 120, || {
            let received = self.received.lock().unwrap();
            let about = received
                .iter()
                .filter_map(|line| line.strip_suffix(&format!(" {subject}")));
            // The machine of the tests may be busy or full.
            let about = about
                .filter(|line| !line.ends_with("HostOverloaded") && !line.ends_with("DiskFilling"));
            about
                .eq(expected.iter().copied())
                .then_some(())
                .ok_or(received.join("\n"))
        });
    }
}

/// A cluster of local hosts, which is destroyed when this is dropped.
struct LocalCluster(Laptop);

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
        String::from_iter(hosts)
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
fn dashboards_watch_each_other_and_one_of_them_sends_each_alert() {
    let (cluster, webhook) = (
        LocalCluster(Laptop::new()),
        WebhookReceiver::start("127.0.0.1"),
    );
    let laptop = &cluster.0;
    let settings = format!(
        "webhook: '{}', alert_after_s: 3, names: shop.example",
        webhook.url
    );
    let inventory = laptop.inventory(&format_inventory(&format!("on: [n1, n2], {settings}")));
    laptop.deploy(&inventory).expect(0);
    let [first, second] = [1, 2].map(|n| HostedDashboard(format!("127.99.1.{n}:7381")));
    first.wait_for_text("/", "no dashboard runs there: n3.");

    laptop.inventory(&format_inventory(&settings));
    laptop.deploy(&inventory).expect(0);
    laptop.expect_settled(&inventory);
    first.wait_for_text(
        "/metrics",
        "sdtd_instance_healthy{member=\"dashboard.server@n3\"",
    );
    assert!(!first.fetch("/").text().contains("no dashboard runs there"));
    let token = laptop
        .run(&["secret", "dashboard", "peer_token"])
        .expect(0)
        .stdout;
    expect_read_only_access(&first, token.trim());

    let run_on =
        |command: &str, host: &str| laptop.run(&[command, "--only", host, "--yes"]).expect(0);
    webhook.is_broken.store(true, Ordering::Relaxed);
    run_on("stop", "n3");
    let page = second.wait_for_text("/", "dashboard.server@n3 is down");
    assert!(!page.contains("Host n3"), "{page}");
    second.wait_for_text(
        "/",
        "Alerts are not being sent: the webhook failed: it answered 502",
    );
    webhook.is_broken.store(false, Ordering::Relaxed);
    webhook.expect_messages("dashboard.server@n3", &["firing InstanceDown"]);
    // Both remember that alert through a restart, and the second one takes over.
    std::thread::sleep(std::time::Duration::from_secs(3));
    run_on("stop", "dashboard");
    run_on("start", "n2");

    webhook.expect_messages("dashboard.server@n1", &["firing InstanceDown"]);
    run_on("start", "dashboard");
    for instance in ["dashboard.server@n1", "dashboard.server@n3"] {
        webhook.expect_messages(instance, &["firing InstanceDown", "resolved InstanceDown"]);
    }
}

/// Checks all routes: strangers get nothing, the peers' token only the report, and the password no more than the state.
fn expect_read_only_access(dashboard: &HostedDashboard, peer_token: &str) {
    let request = |line: &str, headers: &[&str]| send_request(&dashboard.0, line, headers, "");
    let bearer = format!("Authorization: Bearer {peer_token}");
    for path in list_routes()
        .iter()
        .filter(|path| !ANONYMOUS.contains(&path.as_str()))
    {
        let answer = request(&format!("GET {path}"), &[]);
        assert!(
            answer.status == 401 && answer.head.contains("Basic realm"),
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
