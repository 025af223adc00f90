//! The load balancer in front of a small HTTP service. Backends die and its configuration changes,
//! and clients notice neither.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::support::cli::{Cli, CommandOutput, path_str};
use crate::support::golden::project_path;
use crate::support::harness::skip_unless_installed;

use super::{address, cluster_index, read_pid_files};

/// The longest that a request may take, and the time after which a dead backend is taken out.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The ports of the endpoints: sticky sessions, a single active backend, and plain TCP.
const STICKY_PORT: u16 = 8091;
const SINGLE_BACKEND_PORT: u16 = 8092;
const TCP_PORT: u16 = 8093;

struct BalancedCluster {
    services: &'static str,
    cli: Cli,
    inventory: PathBuf,
    hosts: [String; 3],
}

impl BalancedCluster {
    fn new(services: &'static str) -> Self {
        let cli = Cli::new();
        let first = 20 + 3 * cluster_index(&cli);
        let hosts = [1, 2, 3].map(|n| address(first + n, 1));
        let inventory = cli.path("inventory.yaml");
        let balanced = Self {
            services,
            cli,
            inventory,
            hosts,
        };
        balanced.write_inventory("");
        balanced
    }

    fn write_inventory(&self, settings: &str) {
        let hosts = (1..).zip(&self.hosts);
        let host = |(n, address)| {
            format!("  n{n}: {{ connection: local, address: {address}, memory: 1G }}\n")
        };
        let hosts: String = hosts.map(host).collect();
        let services = format!("  {}\n  haproxy: {{ {settings} }}\n", self.services);
        let text = format!("cluster: tried\nhosts:\n{hosts}services:\n{services}");
        self.cli.write_inventory(&text);
    }

    fn run(&self, args: &[&str]) -> CommandOutput {
        let templates = project_path("tests/fixtures/services");
        let more = [
            path_str(&self.inventory),
            "--templates",
            path_str(&templates),
        ];
        self.cli.run(&[args, &more].concat())
    }

    /// Changes the inventory and deploys it.
    fn deploy(&self, settings: &str) -> CommandOutput {
        self.write_inventory(settings);
        self.run(&["deploy", "--yes"])
    }

    /// Kills a unit's process, as a crash would.
    fn kill(&self, unit: &str) {
        let process = read_pid_files(&self.cli)[unit].clone();
        let pid = process.split(' ').next().unwrap().to_owned();
        let killed = std::process::Command::new("kill")
            .args(["-KILL", &pid])
            .status();
        assert!(killed.is_ok_and(|status| status.success()), "{unit}");
    }

    /// Sends a request through a host's load balancer on a new connection, and returns the backend
    /// that responded.
    fn try_request(&self, host: usize, port: u16, cookie: &str) -> Result<String, String> {
        let began = Instant::now();
        let address = format!("{}:{port}", self.hosts[host]);
        let response = get(&address, "/", cookie);
        let response = response.map_err(|error| error.to_string())?;
        if began.elapsed() > REQUEST_TIMEOUT || !response.starts_with("HTTP/1.0 200") {
            return Err(format!("after {:?}: {response}", began.elapsed()));
        }
        let backend = response.split("hello from ").nth(1).unwrap_or_default();
        Ok(backend.chars().take(2).collect())
    }

    #[track_caller]
    fn request_backend(&self, host: usize, port: u16, cookie: &str) -> String {
        let backend = self.try_request(host, port, cookie);
        backend.unwrap_or_else(|error| panic!("{}:{port} {cookie}: {error}", self.hosts[host]))
    }
}

impl Drop for BalancedCluster {
    fn drop(&mut self) {
        self.write_inventory("");
        let _ = self.run(&["destroy", "--yes", "--quiet"]);
    }
}

fn get(address: &str, path: &str, cookie: &str) -> std::io::Result<String> {
    let address: SocketAddr = address.parse().unwrap();
    let mut stream = TcpStream::connect_timeout(&address, REQUEST_TIMEOUT)?;
    stream.set_read_timeout(Some(2 * REQUEST_TIMEOUT))?;
    let request = format!("GET {path} HTTP/1.0\r\nCookie: sdtd-lamp-page={cookie}\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}

/// Polls all endpoints while `action` runs. Returns the errors, and the number of good responses.
fn poll_during(balanced: &BalancedCluster, action: impl FnOnce()) -> (Vec<String>, usize) {
    let is_done = AtomicBool::new(false);
    let poll = || {
        let (mut errors, mut successes) = (Vec::new(), 0);
        while !is_done.load(Ordering::Relaxed) {
            for (host, port) in [(0, STICKY_PORT), (1, SINGLE_BACKEND_PORT), (2, TCP_PORT)] {
                match balanced.try_request(host, port, "n2") {
                    Ok(_) => successes += 1,
                    Err(error) => errors.push(format!("{port}: {error}")),
                }
            }
        }
        (errors, successes)
    };
    std::thread::scope(|scope| {
        let poller = scope.spawn(poll);
        action();
        is_done.store(true, Ordering::Relaxed);
        poller.join().unwrap()
    })
}

/// The standby takes over when the active server is killed, and a deploy starts that one again.
pub fn zeppelin_has_one_active_server_and_fails_over() {
    skip_unless_installed("haproxy");
    let balanced =
        BalancedCluster::new("zeppelin: { servers: [n1, n2], heap: 256M, ports: { web: 8090 } }");
    balanced
        .deploy("")
        .assert_success()
        .assert_contains(&["deployed and verified"]);
    balanced.run(&["plan", "--check"]).assert_success();
    balanced
        .run(&["status"])
        .assert_success()
        .assert_contains(&["0.9.0"]);

    let version = |host: usize| {
        let address = format!("{}:8090", balanced.hosts[host]);
        let began = Instant::now();
        let response = get(&address, "/api/version", "").unwrap();
        assert!(began.elapsed() < REQUEST_TIMEOUT, "{:?}", began.elapsed());
        assert!(
            response.contains(" 200 OK") && response.contains("0.9.0"),
            "{response}"
        );
    };

    (0..3).for_each(version);
    balanced.kill("zeppelin-server@n1");
    (0..9).for_each(|n| version(n % 3));
    balanced.deploy("").assert_success();
    (0..3).for_each(version);
}

pub fn clients_notice_neither_a_dead_member_nor_a_reload() {
    skip_unless_installed("haproxy");
    let balanced = BalancedCluster::new("lamp: {}");
    balanced
        .deploy("")
        .assert_success()
        .assert_contains(&["deployed and verified"]);
    balanced.run(&["plan", "--check"]).assert_success();

    for (host, port) in (0..3)
        .flat_map(|host| [STICKY_PORT, SINGLE_BACKEND_PORT, TCP_PORT].map(|port| (host, port)))
    {
        balanced.request_backend(host, port, "");
    }

    let is_sticky =
        |name: &str| (0..6).all(|n| balanced.request_backend(n % 3, STICKY_PORT, name) == name);
    assert!(
        is_sticky("n1") && is_sticky("n3"),
        "a session must stay with its backend"
    );
    assert!((0..3).all(|host| balanced.request_backend(host, SINGLE_BACKEND_PORT, "") == "n1"));

    kill_backend(&balanced);
    restart_backend(&balanced);
    reload_under_load(&balanced);
    deploy_invalid_config(&balanced);
}

/// No request fails: with the dead backend's cookie, without a cookie, or where it was the active
/// backend.
fn kill_backend(balanced: &BalancedCluster) {
    balanced.kill("lamp-light@n1");
    let began = Instant::now();
    let mut longest = Duration::ZERO;
    while began.elapsed() < 2 * REQUEST_TIMEOUT {
        for (port, cookie) in [
            (STICKY_PORT, "n1"),
            (STICKY_PORT, ""),
            (SINGLE_BACKEND_PORT, ""),
            (TCP_PORT, ""),
        ] {
            let sent_at = Instant::now();
            assert_ne!(balanced.request_backend(1, port, cookie), "n1", "{port}");
            longest = longest.max(sent_at.elapsed());
        }
    }
    eprintln!("this machine: the longest wait after a member's death: {longest:?}");
    assert!((0..3).all(|host| balanced.request_backend(host, SINGLE_BACKEND_PORT, "") == "n2"));
}

fn restart_backend(balanced: &BalancedCluster) {
    balanced.deploy("").assert_success();
    let began = Instant::now();
    while !(0..3).all(|host| balanced.request_backend(host, SINGLE_BACKEND_PORT, "") == "n1") {
        assert!(
            began.elapsed() < 4 * REQUEST_TIMEOUT,
            "n1 does not become the active backend again"
        );
        std::thread::sleep(Duration::from_millis(100));
    }
    assert_eq!(balanced.request_backend(2, STICKY_PORT, "n1"), "n1");
}

/// A reload restarts no process and loses no request.
fn reload_under_load(balanced: &BalancedCluster) {
    let began = read_pid_files(&balanced.cli);
    let (errors, successes) = poll_during(balanced, || {
        for settings in ["check_ms: 1500", "check_ms: 1600", "check_ms: 1500"] {
            balanced
                .deploy(settings)
                .assert_success()
                .assert_contains(&["reload haproxy.proxy"]);
        }
    });
    eprintln!("this machine: {successes} responses during three reloads");
    assert_eq!(
        errors,
        Vec::<String>::new(),
        "besides {successes} good responses"
    );
    assert!(successes > 100, "{successes}");
    assert_eq!(read_pid_files(&balanced.cli), began);
}

/// An invalid configuration is refused with the reason. The endpoints keep working, even after a
/// restart.
fn deploy_invalid_config(balanced: &BalancedCluster) {
    let broken = "check_ms: 1500, config: { nonsense: 1 }";
    let (errors, successes) = poll_during(balanced, || {
        let refused = balanced.deploy(broken);
        assert_ne!(refused.code, Some(0));
        refused.assert_contains(&["unknown keyword 'nonsense'"]);
    });
    assert_eq!(
        errors,
        Vec::<String>::new(),
        "besides {successes} good responses"
    );

    let status = balanced.run(&["status"]);
    assert_ne!(status.code, Some(0), "{}", status.combined());
    balanced.kill("haproxy-proxy@n2");
    assert_ne!(balanced.run(&["start", "--yes"]).code, Some(0));
    balanced.request_backend(1, STICKY_PORT, "");

    balanced.deploy("check_ms: 1500").assert_success();
    balanced.run(&["status"]).assert_success();
    balanced.run(&["plan", "--check"]).assert_success();
}
