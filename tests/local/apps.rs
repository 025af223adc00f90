//! Users' own apps on two hosts behind the load balancer: updates under load, an update that fails,
//! and each kind of app.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::support::cli::{Cli, CommandOutput, RunningCommand, path_str};
use crate::support::harness::skip_unless_root;

use super::{DestroyOnDrop, address, cluster_index, read_pid_files};

const SECRET: &str = "a-secret-of-the-test";

/// An HTTP server that responds with its version and the length of its secret.
const SERVER_SOURCE: &str = r#"
import http.server, os
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(404 if self.path == "/missing" else 200)
        self.end_headers()
        self.wfile.write(b"VERSION %d" % len(os.environ["KEY"]))
    def log_message(self, *_):
        pass
server = http.server.HTTPServer((os.environ["BIND"], int(os.environ["PORT"])), Handler)
import signal, threading
signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
server.serve_forever()
"#;

/// A cluster of two local hosts with a load balancer.
struct AppCluster {
    cli: Cli,
    hosts: [String; 2],
}

impl AppCluster {
    fn new() -> Self {
        let cli = Cli::new();
        let first = 20 + 3 * cluster_index(&cli);
        let hosts = [1, 2].map(|n| address(first + n, 1));
        std::fs::create_dir(cli.path("code")).unwrap();
        Self { cli, hosts }
    }

    /// Writes the inventory with further lines under `services:`, which may be followed by `apps:`.
    fn write_inventory(&self, rest: &str) -> PathBuf {
        let [first, second] = &self.hosts;
        self.cli.write_inventory(&format!(
            "cluster: tried\nhosts:\n  n1: {{ connection: local, address: {first} }}\n  \
             n2: {{ connection: local, address: {second} }}\nservices:\n  haproxy: {{}}\n{rest}"
        ))
    }

    /// Sends a GET through the first host's load balancer. Returns the body if the status is 200,
    /// and otherwise the whole response.
    fn get(&self, path: &str) -> String {
        let mut stream = TcpStream::connect((self.hosts[0].as_str(), 8080)).unwrap();
        let mut response = String::new();
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").unwrap();
        stream.read_to_string(&mut response).unwrap();
        match response.split_once("\r\n\r\n") {
            Some((head, body)) if head.contains(" 200 OK") => body.to_owned(),
            _ => response,
        }
    }

    /// Deploys while polling the app. Returns the deploy's output and the distinct responses.
    fn deploy_under_load(&self) -> (CommandOutput, BTreeSet<String>) {
        let mut deploy = RunningCommand::start(&mut self.cli.sdtd(&["deploy", "--yes"]));
        let mut responses = BTreeSet::new();
        while !deploy.has_exited() {
            responses.insert(self.get("/api/version"));
            std::thread::sleep(Duration::from_millis(100));
        }
        (deploy.wait(10), responses)
    }

    /// Returns a file that an app wrote to `$APP_DATA` on a host; empty if there is none.
    fn data_file(&self, host: &str, app: &str) -> String {
        let path = format!("local/tried/{host}/var/lib/app-{app}/files/out");
        std::fs::read_to_string(self.cli.path(&path)).unwrap_or_default()
    }

    /// Waits up to 90 seconds until an app has written its file on one of these hosts.
    #[track_caller]
    fn wait_for_data_file(&self, hosts: &[&str], app: &str) {
        let until = Instant::now() + Duration::from_secs(90);
        while hosts
            .iter()
            .all(|host| self.data_file(host, app).is_empty())
        {
            assert!(Instant::now() < until, "{app} wrote nothing on {hosts:?}");
            std::thread::sleep(Duration::from_millis(250));
        }
    }
}

pub fn an_app_is_updated_rolled_back_and_removed_while_it_serves() {
    skip_unless_root("to install packages");
    let site = AppCluster::new();
    let cli = &site.cli;
    cli.write("code/main.py", &SERVER_SOURCE.replace("VERSION", "first"));
    cli.write("key", &format!("{SECRET}\n"));
    let apps = "apps:\n  api: { from: code, run: python3 main.py, on: 2, port: 8000, health: /up,\n    \
        route: { port: 8080, path: /api }, secrets: { KEY: { file: key } }, ready_within: 40s }\n";
    let inventory = site.write_inventory(apps);
    let _cleanup = DestroyOnDrop(cli, inventory.clone());

    let deployed = cli.run(&["deploy", "--yes", "--verbose"]).assert_success();
    assert!(
        !deployed.combined().contains(SECRET),
        "{}",
        deployed.combined()
    );
    assert_eq!(site.get("/api/version"), "first 20");
    cli.assert_up_to_date(&inventory);

    cli.write("code/main.py", &SERVER_SOURCE.replace("VERSION", "second"));
    let (updated, responses) = site.deploy_under_load();
    updated.assert_success();
    assert_eq!(
        responses.into_iter().collect::<Vec<_>>(),
        ["first 20", "second 20"]
    );

    let untouched = read_pid_files(cli)["api-app@n2"].clone();
    cli.write("code/main.py", "def start():\n    return 1 / 0\nstart()\n");
    let (failed, responses) = site.deploy_under_load();
    failed.assert_code(1).assert_contains(&[
        "SDTD-RUN-02",
        "line 2, in start",
        "ZeroDivisionError",
        "the earlier version runs again",
    ]);
    assert_eq!(responses.into_iter().collect::<Vec<_>>(), ["second 20"]);
    assert_eq!(read_pid_files(cli)["api-app@n2"], untouched);
    cli.run(&["status", path_str(&inventory)]).assert_success();

    // The load balancer checks the new health path, so its configuration must be rolled back too.
    cli.write("code/main.py", &SERVER_SOURCE.replace("VERSION", "second"));
    site.write_inventory(&apps.replace("health: /up", "health: /missing"));
    let failed = cli.run(&["deploy", "--yes"]).assert_code(1);
    failed.assert_contains(&["status 404", "the earlier version runs again"]);
    assert_eq!(site.get("/api/version"), "second 20");

    let running = read_pid_files(cli);
    site.write_inventory(apps);
    cli.deploy(&inventory).assert_success();
    assert_eq!(read_pid_files(cli), running);

    site.write_inventory("");
    cli.deploy(&inventory).assert_success();
    cli.assert_up_to_date(&inventory);
    assert!(TcpStream::connect((site.hosts[0].as_str(), 8000)).is_err());
    assert!(!cli.path("local/tried/n1/etc/app-api").exists());
}

pub fn a_static_site_a_single_worker_and_jobs_run() {
    skip_unless_root("to install packages");
    let site = AppCluster::new();
    let cli = &site.cli;
    cli.write("code/index.html", "hello");
    cli.write("code/requirements.txt", "markupsafe==3.0.2\n");
    cli.run(&["lock-requirements", "code/requirements.txt"])
        .assert_success();
    let inventory = site.write_inventory(
        r#"  zookeeper: { servers: 1 }
apps:
  site: { from: code, static: true, port: 8090, on: 2, route: { port: 8080, path: /docs } }
  worker: { from: code, run: "echo $APP_HOST >$APP_DATA/out; sleep 999", on: 2, runs: one }
  nightly: { from: code, run: "date >$APP_DATA/out", on: 2, schedule: "* * * * *" }
  schema:
    from: code
    python: requirements.lock
    run: python3 -c 'import markupsafe._speedups; print("${cluster.name}")' >>$APP_DATA/out
    on: [n1]
    runs: once
"#,
    );

    let _cleanup = DestroyOnDrop(cli, inventory.clone());
    cli.deploy(&inventory).assert_success();
    cli.assert_up_to_date(&inventory);
    assert_eq!(site.get("/docs/"), "hello");

    cli.run(&["restart", "--only", "schema", "--yes"])
        .assert_success();
    assert_eq!(site.data_file("n1", "schema"), "tried\n");

    let (working, waiting): (Vec<&str>, Vec<&str>) = ["n1", "n2"]
        .into_iter()
        .partition(|host| !site.data_file(host, "worker").is_empty());
    assert_eq!((working.len(), waiting.len()), (1, 1));
    let instance = format!("worker.app@{}", working[0]);
    cli.run(&["stop", "--only", &instance, "--yes"])
        .assert_success();
    site.wait_for_data_file(&waiting, "worker");

    site.wait_for_data_file(&["n1", "n2"], "nightly");
}
