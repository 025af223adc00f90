//! Starts `sdtd dashboard`, and sends it plain HTTP requests.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use regex_lite::Regex;

use sdtd_monitor::FindingKind;

/// The password of the dashboards in tests.
pub const PASSWORD: &str = "a-password-for-tests";
/// The HTTP Basic authentication header for [`PASSWORD`].
pub const PASSWORD_HEADER: &str = "Authorization: Basic eDphLXBhc3N3b3JkLWZvci10ZXN0cw==";

/// A running dashboard. The process is stopped on drop.
pub struct DashboardProcess {
    pub child: Child,
    /// The URL that the dashboard printed.
    pub link: String,
    /// The dashboard's `address:port` on loopback.
    pub address: String,
}

/// The status, headers and body of a response.
pub struct HttpResponse {
    pub status: u16,
    pub head: String,
    pub body: Vec<u8>,
}

impl HttpResponse {
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }
}

impl DashboardProcess {
    /// Starts an `sdtd dashboard` command with the test password, on a free port of `ip`.
    pub fn start(command: &mut Command, ip: &str) -> Self {
        command
            .args(["--json", "--listen", &format!("{ip}:0")])
            .env("DASHBOARD_PASSWORD", PASSWORD);
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();

        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap())
            .read_line(&mut line)
            .unwrap();
        let event: serde_json::Value = serde_json::from_str(&line).expect(&line);
        let link = event["url"].as_str().expect(&line).to_owned();
        let address = link
            .split('/')
            .nth(2)
            .unwrap()
            .replace("0.0.0.0", "127.0.0.1");
        Self {
            child,
            link,
            address,
        }
    }

    /// Sends a request such as `GET /`. A `Host` header is added unless `headers` has one.
    pub fn request(&self, line: &str, headers: &[&str], body: &str) -> HttpResponse {
        send_request(&self.address, line, headers, body)
    }

    /// Fetches a path with the password.
    pub fn fetch(&self, path: &str) -> HttpResponse {
        self.request(&format!("GET {path}"), &[PASSWORD_HEADER], "")
    }

    /// Sends a form as the page's script does.
    pub fn post_form(&self, path: &str, form: &str) -> HttpResponse {
        let origin = format!("Origin: http://{}", self.address);
        self.request(
            &format!("POST {path}"),
            &[PASSWORD_HEADER, &origin, "X-Sdtd-Request: 1"],
            form,
        )
    }

    /// Polls a path until the response body contains `text`, and returns the body.
    pub fn wait_for_text(&self, path: &str, text: &str) -> String {
        wait_for(&format!("`{text}` in {path}"), 60, || {
            let page = self.fetch(path).text();
            if page.contains(text) {
                Ok(page)
            } else {
                Err(page)
            }
        })
    }

    /// Returns the dashboard's peak resident memory, in kB.
    pub fn peak_memory_kb(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).unwrap();
        status
            .split("VmHWM:")
            .nth(1)
            .unwrap()
            .split_whitespace()
            .next()
            .unwrap()
            .parse()
            .unwrap()
    }
}

impl Drop for DashboardProcess {
    fn drop(&mut self) {
        // SIGINT, as from Ctrl-C, lets the dashboard close its connections.
        let _ = Command::new("kill")
            .args(["-INT", &self.child.id().to_string()])
            .status();
        let _ = self.child.wait();
    }
}

/// Sends a request, and reads the response. Of an event stream, only the headers are read.
pub fn send_request(address: &str, line: &str, headers: &[&str], body: &str) -> HttpResponse {
    let mut stream = TcpStream::connect(address).unwrap();
    stream
        .set_read_timeout(Some(Duration::from_secs(120)))
        .unwrap();

    let mut request =
        format!("{line} HTTP/1.0\r\nContent-Type: application/x-www-form-urlencoded\r\n");
    if !headers.iter().any(|header| header.starts_with("Host:")) {
        request += &format!("Host: {address}\r\n");
    }
    headers
        .iter()
        .for_each(|header| request += &format!("{header}\r\n"));
    request += &format!("Content-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).unwrap();

    let (mut reader, mut head, mut body) = (BufReader::new(stream), String::new(), Vec::new());
    while !head.ends_with("\r\n\r\n") {
        assert!(reader.read_line(&mut head).unwrap() > 0, "{line}: {head}");
    }
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    if !line.ends_with(".events") || status != 200 {
        reader.read_to_end(&mut body).unwrap();
    }
    HttpResponse { status, head, body }
}

/// Retries until an attempt succeeds; panics with the last error after this many seconds.
#[track_caller]
pub fn wait_for<T>(what: &str, seconds: u64, mut attempt: impl FnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + Duration::from_secs(seconds);
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(seen) => assert!(
                Instant::now() < deadline,
                "not within {seconds} s: {what}; last seen: {seen:.3000}"
            ),
        }
        super::timeout::check();
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// The alerts that the machine which runs the tests can cause: local hosts and those of the lab
/// share its processor, disks and sensors.
const MACHINE_ALERTS: [FindingKind; 7] = [
    FindingKind::CardWear,
    FindingKind::DiskErrors,
    FindingKind::DiskFilling,
    FindingKind::HostHot,
    FindingKind::HostOverloaded,
    FindingKind::HostThrottled,
    FindingKind::UnderVoltage,
];

/// Whether a line has the name of one of the [`MACHINE_ALERTS`].
pub fn names_machine_alert(line: &str) -> bool {
    let mut names = MACHINE_ALERTS.iter().map(|kind| format!("{kind:?}"));
    names.any(|name| line.contains(&name))
}

/// Waits until a page reports no outage and no problem with a partition. The banner shows the most
/// severe alert, so a metric alert or one of the [`MACHINE_ALERTS`] there also counts as healthy.
pub fn wait_until_page_is_healthy(mut read_page: impl FnMut() -> String) {
    let accepted_kinds = MACHINE_ALERTS
        .iter()
        .chain([&FindingKind::MetricAboveLimit]);
    let mut patterns = vec!["All is well|No fault was found".to_owned()];
    patterns.extend(accepted_kinds.map(|kind| {
        let sentence = kind.definition().sentence.english;
        sentence.replace("{subject}", ".*").replace("{value}", ".*")
    }));
    let accepted = Regex::new(&patterns.join("|")).unwrap();

    wait_for("all is well", 180, || {
        let page = read_page();
        let banner = page.rsplit("id=\"sentence\"").next().unwrap();
        let sentence = banner.split("</p>").next().unwrap();
        accepted.is_match(sentence).then_some(()).ok_or(page)
    });
}

/// The `address:port` of a deployed dashboard, or of its load balancer.
pub struct HostedDashboard(pub String);

impl HostedDashboard {
    /// Fetches a path with the password.
    pub fn fetch(&self, path: &str) -> HttpResponse {
        send_request(&self.0, &format!("GET {path}"), &[PASSWORD_HEADER], "")
    }

    /// Polls a path until the response body contains `text`, and returns the body.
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

/// A web server that accepts alerts, and keeps each as `STATE KIND SUBJECT`. A GET of its URL is a
/// heartbeat.
pub struct WebhookReceiver {
    pub url: String,
    /// Whether the server responds with 502 and discards the alerts.
    pub is_broken: Arc<AtomicBool>,
    received: Arc<Mutex<Vec<String>>>,
    heartbeats: Arc<AtomicUsize>,
}

impl WebhookReceiver {
    /// Starts to listen on a free port of an address, until the tests end.
    pub fn start(ip: &str) -> Self {
        let listener = TcpListener::bind((ip, 0)).unwrap();
        let url = format!("http://{}/alerts", listener.local_addr().unwrap());
        let received = Arc::new(Mutex::new(Vec::new()));
        let is_broken = Arc::new(AtomicBool::new(false));
        let (lines, must_fail) = (Arc::clone(&received), Arc::clone(&is_broken));
        let heartbeats = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&heartbeats);

        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (mut reader, mut head, mut byte) = (BufReader::new(&stream), Vec::new(), [0]);
                while !head.ends_with(b"\r\n\r\n") && reader.read_exact(&mut byte).is_ok() {
                    head.extend(byte);
                }
                let is_heartbeat = head.starts_with(b"GET /alerts");
                counter.fetch_add(usize::from(is_heartbeat), Ordering::SeqCst);
                if is_heartbeat || head.starts_with(b"HEAD / ") {
                    let _ = (&stream).write_all(b"HTTP/1.1 204 No Content\r\n\r\n");
                    continue;
                }
                let mut values =
                    serde_json::Deserializer::from_reader(reader).into_iter::<serde_json::Value>();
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
            heartbeats,
        }
    }

    pub fn count_heartbeats(&self) -> usize {
        self.heartbeats.load(Ordering::SeqCst)
    }

    /// Waits until the messages about a subject are exactly these, each `STATE KIND`.
    pub fn assert_messages(&self, subject: &str, expected: &[&str]) {
        wait_for(&format!("{expected:?} about {subject}"), 120, || {
            let received = self.received.lock().unwrap();
            let about = received
                .iter()
                .filter_map(|line| line.strip_suffix(&format!(" {subject}")));
            let about = about.filter(|line| !names_machine_alert(line));
            about
                .eq(expected.iter().copied())
                .then_some(())
                .ok_or(received.join("\n"))
        });
    }
}
