//! Connections to hosts and between them, with real SSH servers on loopback addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use sdtd_host::{
    CommandChannel, ConnectedHosts, RemoteHost, ShellHost, SocketPaths, SshConnection, SshOptions,
};
use sdtd_model::id::HostName;
use sdtd_plan::{
    CheckVerdict, RequiredConnection, connection_checks, connections_to_test, problems_with_verdict,
};
use sdtd_run::observe::observe_all;
use sdtd_run::prepare::test_connections;

use crate::support::dashboard::wait_for;
use crate::support::simulator::Simulator;
use crate::support::simulator::with_paused_time;
use crate::support::ssh_servers::{Servers, address};

/// How long an unused connection persists.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

fn host_name(n: usize) -> HostName {
    format!("h{n}").parse().unwrap()
}

async fn connect(servers: &Servers, n: usize, folder: &Path) -> RemoteHost {
    let options = SshOptions {
        destination: address(n),
        config: Some(servers.config()),
        persist: Some(IDLE_TIMEOUT),
        ..SshOptions::default()
    };
    let sockets = SocketPaths {
        run: folder,
        kept: &folder.join("kept"),
    };
    let ssh = SshConnection::connect(&options, sockets).await.unwrap();
    RemoteHost::Shell(ShellHost::new(address(n), CommandChannel::Ssh(ssh)))
}

async fn is_responsive(remote: &RemoteHost) -> bool {
    let timeout = Duration::from_secs(20);
    let result = remote.run_script("true", timeout, &mut |_| ()).await;
    result == Ok(Some(0))
}

/// Returns the pid of the only SSH master whose socket is in this folder.
fn master_pid(folder: &Path) -> String {
    let entries = std::fs::read_dir(folder.join("kept")).unwrap();
    let links = entries.map(|entry| entry.unwrap().path());
    let link = links.into_iter().find(|path| path.is_symlink()).unwrap();
    let socket = std::fs::read_link(link).unwrap();
    let output = Command::new("ssh")
        .args(["-O", "check", "-S"])
        .arg(socket)
        .arg("host")
        .output()
        .unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    let pid = stderr.split_once("pid=").unwrap().1;
    pid.split_once(')').unwrap().0.to_owned()
}

#[tokio::test]
#[ignore = "needs root, to start SSH servers"]
async fn a_connection_survives_idle_time_and_reconnects_when_lost() {
    let servers = Servers::start(1).unwrap();
    let folder = tempfile::tempdir_in("/tmp").unwrap();
    let remote = connect(&servers, 1, folder.path()).await;
    let first = master_pid(folder.path());

    tokio::time::sleep(3 * IDLE_TIMEOUT).await;
    assert!(is_responsive(&remote).await, "after a pause");
    assert_eq!(
        master_pid(folder.path()),
        first,
        "the connection stayed open"
    );

    // As if this machine had been suspended, or had changed networks.
    assert!(Command::new("kill").arg(&first).status().unwrap().success());
    wait_for("the master's exit", 60, || {
        let stat = std::fs::read_to_string(format!("/proc/{first}/stat")).unwrap_or_default();
        let has_exited = stat.is_empty() || stat.contains(") Z");
        has_exited.then_some(()).ok_or(stat)
    });
    assert!(is_responsive(&remote).await, "after reconnecting");
    let second = master_pid(folder.path());
    assert_ne!(second, first);

    // Once it is released, the master exits after the idle time.
    remote.close().await;
    let ended = async {
        while Path::new("/proc").join(&second).exists() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let ended = tokio::time::timeout(10 * IDLE_TIMEOUT, ended).await;
    ended.expect("the master ends soon after the run");
}

#[tokio::test]
#[ignore = "needs root, to start SSH servers"]
async fn hosts_listen_only_during_the_connection_test() {
    let servers = Servers::start(2).unwrap();
    let folder = tempfile::tempdir_in("/tmp").unwrap();
    let mut hosts = BTreeMap::new();
    for n in [1, 2] {
        hosts.insert(host_name(n), connect(&servers, n, folder.path()).await);
    }
    let hosts: ConnectedHosts = hosts.into_iter().collect();

    // One port already has a listener, which must be left alone.
    let listener = std::net::TcpListener::bind((address(1), 0)).unwrap();
    let taken = listener.local_addr().unwrap().port();
    let free = |n| {
        std::net::TcpListener::bind((address(n), 0))
            .unwrap()
            .local_addr()
            .unwrap()
    };
    let connection = |to, port, from| RequiredConnection {
        to: host_name(to),
        address: address(to),
        port,
        server: format!("ring.node@h{to}").parse().unwrap(),
        from: host_name(from),
    };
    let connections = vec![
        connection(1, taken, 2),
        connection(1, free(1).port(), 2),
        connection(2, free(2).port(), 1),
    ];

    let tested = test_connections(&hosts, connections.clone()).await;
    assert!(tested.without_perl.is_empty());
    let results: Vec<_> = tested.results.into_iter().collect();
    let mut expected: Vec<_> = connections.into_iter().map(|c| (c, None)).collect();
    expected.sort();
    assert_eq!(results, expected);
    let listens = std::net::TcpListener::bind((address(2), expected[2].0.port));
    assert!(listens.is_ok(), "the port is free again");
}

/// Returns the connections that a new cluster needs, as `FROM > TO:PORT`.
fn list_required_connections(services: &str) -> BTreeSet<String> {
    let mut simulator = Simulator::new();
    let hosts = "hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3, d: 10.0.0.4 }";
    simulator.inventory = format!("cluster: net\n{hosts}\nservices: {services}\n");
    with_paused_time(async {
        let (session, _collected) = simulator.create_session();
        let observed = observe_all(&session).await.unwrap();
        let all = connections_to_test(session.plan_input(&observed), |_| true).unwrap();
        let line = |c: RequiredConnection| format!("{} > {}:{}", c.from, c.to, c.port);
        all.into_iter().map(line).collect()
    })
}

#[test]
fn only_connections_that_services_need_are_tested() {
    let all = list_required_connections(
        "{ zookeeper: { servers: [a, b, c] }, kafka: { brokers: [c, d] } }",
    );
    let expected = [
        "a > b:2888 a > b:3888 a > c:2888 a > c:3888",
        "b > a:2888 b > a:3888 b > c:2888 b > c:3888",
        "c > a:2888 c > a:3888 c > b:2888 c > b:3888",
        "c > a:2181 c > b:2181 d > a:2181 d > b:2181 d > c:2181",
        "c > d:9092 d > c:9092",
    ];
    let lines: Vec<&str> = expected.iter().flat_map(|line| line.split(' ')).collect();
    let expected = lines.chunks(3).map(|words| words.join(" ")).collect();
    assert_eq!(all, expected);
}

#[test]
fn blocked_hosts_are_reported_with_the_ports_to_open() {
    let simulator = {
        let mut simulator = Simulator::new();
        "cluster: net\nhosts: { h1: 10.0.0.1, h2: 10.0.0.2, h3: 10.0.0.3 }\nservices: { ring: { nodes: 3 } }\n"
            .clone_into(&mut simulator.inventory);
        simulator
    };
    let cluster = simulator.cluster();

    let mut tested = BTreeMap::new();
    for to in 1..=3 {
        for from in (1..=3).filter(|from| *from != to) {
            for port in [7000, 7001] {
                let connection = RequiredConnection {
                    to: host_name(to),
                    address: format!("10.0.0.{to}"),
                    port,
                    server: format!("ring.node@h{to}").parse().unwrap(),
                    from: host_name(from),
                };
                tested.insert(connection, Some(sdtd_plan::ConnectionFailure::Dropped));
            }
        }
    }

    let problems = problems_with_verdict(&connection_checks(&cluster, &tested), CheckVerdict::Fail);
    assert_eq!(problems.len(), 1, "{problems:?}");
    assert_eq!(
        problems[0].cause,
        "h1, h2, h3: other hosts can't connect to ring 7000, 7001"
    );
    let help = problems[0].help.as_deref().unwrap();
    assert!(
        help.contains("ufw allow proto tcp from 10.0.0.0/24 to any port 7000,7001"),
        "{help}"
    );
}
