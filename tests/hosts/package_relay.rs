//! The package relay between hosts, over real SSH. Each server has its own loopback address and
//! mount namespace, which needs root and sshd. The lab tests repeat this on real hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use crate::support::ssh_servers::{Servers, address};
use indexmap::IndexMap;
use sha2::{Digest as _, Sha256};
use tokio::sync::{Mutex, Semaphore};

use sdtd_driver::DriverRegistry;
use sdtd_facts::DirFact;
use sdtd_host::lock::LockRequest;
use sdtd_host::{
    CommandChannel, ConnectedHosts, HostStatePaths, PrivilegeMethod, RemoteHost, ShellHost,
    SocketPaths, SshConnection, SshOptions,
};
use sdtd_inventory::{Cluster, Host, HostConnection};
use sdtd_model::StopSignal;
use sdtd_model::event::EventKind;
use sdtd_model::id::HostName;
use sdtd_packages::PackageCache;
use sdtd_plan_model::{Batch, ClusterView, Plan, Step, Wave};
use sdtd_run::exec::{ExecutionReport, Executor, PackageRelay, RelayPolicy};
use sdtd_run::verify::Prober;
use sdtd_testkit::CollectedEvents;

use crate::support::simulator::Simulator;
use crate::support::simulator::with_paused_time;

/// Large enough that relaying pays off with four hosts.
const PACKAGE_SIZE: usize = 12 << 20;
const AUTHORIZED_KEYS: &str = "/root/.ssh/authorized_keys";
const STORE_PATH: &str = "/opt/sdtd/store/kit-1-x";

/// SSH servers, and a package to install on them.
struct RelayFixture {
    servers: Servers,
    folder: tempfile::TempDir,
    hosts: Vec<HostName>,
    sha256: String,
    size: u64,
}

struct RelayOutcome {
    report: ExecutionReport,
    /// The sources from which each host received data. The operator's machine is the empty string.
    from: BTreeMap<HostName, BTreeSet<String>>,
    notes: Vec<String>,
}

fn host_name(n: usize) -> HostName {
    format!("h{n}").parse().unwrap()
}

impl RelayFixture {
    fn new(count: usize) -> Self {
        let servers = Servers::start(count).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let mut tar = tar::Builder::new(fs::File::create(folder.path().join("kit.tar")).unwrap());
        let mut header = tar::Header::new_gnu();
        header.set_size(PACKAGE_SIZE as u64);
        header.set_mode(0o644);
        header.set_cksum();
        let bytes: Vec<u8> = (0..PACKAGE_SIZE).map(|n| (n * n / 7) as u8).collect();
        tar.append_data(&mut header, "kit/data", &bytes[..])
            .unwrap();
        tar.finish().unwrap();

        let archive = fs::read(folder.path().join("kit.tar")).unwrap();
        Self {
            servers,
            folder,
            hosts: (1..=count).map(host_name).collect(),
            sha256: sdtd_model::digest::to_hex(&Sha256::digest(&archive)),
            size: archive.len() as u64,
        }
    }

    fn package(&self) -> PathBuf {
        self.folder.path().join("kit.tar")
    }

    fn cluster(&self) -> Cluster {
        let host = |n: usize| Host {
            name: host_name(n),
            address: address(n),
            outside: None,
            connection: HostConnection::Ssh {
                user: None,
                port: None,
                key: None,
                config: Some(self.servers.config()),
                kex: None,
                persist: None,
            },
            rack: None,
            memory_mb: None,
            leaving: false,
        };
        Cluster {
            security: sdtd_inventory::ClusterSecurity::default(),
            name: "lab".parse().unwrap(),
            prefix: None,
            hosts: (1..=self.hosts.len())
                .map(|n| (host_name(n), host(n)))
                .collect(),
            services: IndexMap::new(),
            topics: BTreeMap::new(),
            jobs: Default::default(),
            connectors: Default::default(),
            charts: Vec::new(),
            apps: Default::default(),
            firewall: None,
            drills: false,
            replaced: BTreeMap::new(),
            renamed: BTreeMap::new(),
        }
    }

    fn plan(&self) -> Plan {
        let batch = |host: &HostName| Batch {
            host: host.clone(),
            instance: None,
            because: Vec::new(),
            steps: vec![Step::Package {
                links: BTreeMap::new(),
                private: false,
                name: "kit".to_owned(),
                version: "1".to_owned(),
                sha256: self.sha256.clone(),
                store: STORE_PATH.to_owned(),
                size: self.size,
                strip: 1,
                gzip: false,
                owner: None,
                tools: BTreeMap::new(),
            }],
        };
        Plan {
            format: sdtd_plan_model::PLAN_FORMAT_VERSION,
            basis: String::new(),
            memory: Vec::new(),
            new_instances: BTreeSet::new(),
            package_titles: Default::default(),
            deleted_bytes: BTreeMap::new(),
            view: ClusterView {
                security: sdtd_model::security::SecurityState::default(),
                cluster: "lab".parse().unwrap(),
                members: Vec::new(),
                leaving: Vec::new(),
                roles: Vec::new(),
                absent: BTreeSet::new(),
                accepted_losses: Default::default(),
                roots: BTreeMap::new(),
                verify: Vec::new(),
            },
            waves: vec![Wave {
                title: "install kit".to_owned(),
                batches: self.hosts.iter().map(batch).collect(),
                ..Wave::default()
            }],
            unchanged: 0,
            warnings: Vec::new(),
            left: Vec::new(),
        }
    }

    fn state_paths(&self) -> BTreeMap<HostName, HostStatePaths> {
        let paths = HostStatePaths {
            state: "/var/lib/sdtd/lab".to_owned(),
            incoming: "/opt/sdtd/incoming".to_owned(),
            pidfiles: false,
        };
        self.hosts
            .iter()
            .map(|host| (host.clone(), paths.clone()))
            .collect()
    }

    async fn connect(&self) -> ConnectedHosts {
        let mut hosts = BTreeMap::new();
        for (n, host) in self.hosts.iter().enumerate() {
            let options = SshOptions {
                destination: address(n + 1),
                config: Some(self.servers.config()),
                ..SshOptions::default()
            };
            let sockets = SocketPaths {
                run: self.folder.path(),
                kept: self.folder.path(),
            };
            let ssh = SshConnection::connect(&options, sockets).await.unwrap();
            let shell = ShellHost {
                rights: PrivilegeMethod::Sudo,
                ..ShellHost::new(host, CommandChannel::Ssh(ssh))
            };
            hosts.insert(host.clone(), RemoteHost::Shell(shell));
        }
        hosts.into_iter().collect()
    }

    async fn run(&self) -> RelayOutcome {
        let (plan, hosts) = (Arc::new(self.plan()), self.connect().await);
        let (events, mut collected) = CollectedEvents::new();
        let executor = Arc::new(Executor {
            prober: Prober::new(
                Arc::new(plan.view.clone()),
                hosts,
                DriverRegistry::default(),
                sdtd_security::ClusterSecrets::default(),
            ),
            state_paths: self.state_paths(),
            packages: BTreeMap::from([(self.sha256.clone(), self.package())]),
            package_cache: Arc::new(PackageCache::new(self.folder.path())),
            events,
            // Fewer than the hosts: a host that waits for its upstream peer must not hold a permit.
            forks: Arc::new(Semaphore::new(2)),
            rolls: Arc::new(Mutex::new(())),
            relay: PackageRelay::for_plan(&plan, &self.cluster(), RelayPolicy::Always),
            stop: StopSignal::default(),
        });
        let report = executor.run_plan(&plan).await;

        let mut outcome = RelayOutcome {
            report,
            from: BTreeMap::new(),
            notes: Vec::new(),
        };
        for kind in collected.take_kinds() {
            match kind {
                EventKind::Transfer { host, from, .. } => {
                    let from = from.map(|from| from.to_string()).unwrap_or_default();
                    outcome.from.entry(host).or_default().insert(from);
                }
                EventKind::Note { text } => outcome.notes.push(text),
                _ => {}
            }
        }
        outcome
    }

    /// Asserts that every host has the complete package, and that the relay has cleaned up.
    fn assert_installed(&self, outcome: &RelayOutcome) {
        assert!(
            outcome.report.is_complete(),
            "{:?} {:?}",
            outcome.report,
            outcome.notes
        );
        for n in 1..=self.hosts.len() {
            let size = fs::metadata(self.servers.on(n, STORE_PATH).join("data"))
                .unwrap()
                .len();
            assert_eq!(size, PACKAGE_SIZE as u64);
            self.assert_cleaned_up(n);
        }
    }

    fn assert_cleaned_up(&self, n: usize) {
        let on = |path: &str| self.servers.on(n, path);
        if on(AUTHORIZED_KEYS).exists() {
            let keys = fs::read_to_string(on(AUTHORIZED_KEYS)).unwrap();
            assert!(!keys.contains("sdtd-fan-out"), "on h{n}: {keys}");
        }
        assert!(!on("/var/lib/sdtd/lab/fan-out").exists());
        assert!(!on("/run/sdtd-fan-out.lab").exists());
        let incoming = fs::read_dir(on("/opt/sdtd/incoming")).unwrap();
        assert_eq!(incoming.count(), 0, "on h{n}");
        let ssh_files = fs::read_dir(on("/root/.ssh")).unwrap();
        assert!(ssh_files.count() <= 1, "on h{n}");
    }
}

fn only_source(from: &str) -> BTreeSet<String> {
    BTreeSet::from([from.to_owned()])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, to start SSH servers"]
async fn a_package_is_uploaded_only_once() {
    let fixture = RelayFixture::new(5);
    let before: Vec<Vec<u8>> = (1..=5)
        .map(|n| fs::read(fixture.servers.on(n, AUTHORIZED_KEYS)).unwrap())
        .collect();

    let outcome = fixture.run().await;
    fixture.assert_installed(&outcome);
    assert_eq!(outcome.from[&host_name(1)], only_source(""));
    for n in 2..=5 {
        assert_eq!(
            outcome.from[&host_name(n)],
            only_source(&format!("h{}", n - 1)),
            "{:?}",
            outcome.notes
        );
        let keys = fs::read(fixture.servers.on(n, AUTHORIZED_KEYS)).unwrap();
        assert_eq!(keys, before[n - 1], "the key file is restored exactly");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, to start SSH servers"]
async fn a_host_that_cannot_relay_is_skipped() {
    let fixture = RelayFixture::new(5);
    // h2 can't authorize a peer, because its key file has a hard link. h3 announces a wrong host
    // key. h4 has a corrupt partial upload from an earlier run.
    let on = |n, path: &str| fixture.servers.on(n, path);
    let other = fs::read_to_string(on(5, "/etc/ssh/ssh_host_ed25519_key.pub")).unwrap();
    fs::write(on(3, "/etc/ssh/ssh_host_ed25519_key.pub"), other).unwrap();
    fs::create_dir_all(on(4, "/opt/sdtd/incoming")).unwrap();
    let part = on(4, &format!("/opt/sdtd/incoming/{}.part", fixture.sha256));
    fs::write(part, vec![0; PACKAGE_SIZE / 2]).unwrap();
    fs::hard_link(on(2, AUTHORIZED_KEYS), on(2, "/root/keys")).unwrap();

    let outcome = fixture.run().await;
    fixture.assert_installed(&outcome);
    let from = |n| outcome.from[&host_name(n)].clone();
    assert_eq!(from(2), only_source("h1"), "{:?}", outcome.notes);
    assert_eq!(from(3), only_source("h1"), "h2 is skipped as a source");
    assert!(
        from(4).contains(""),
        "h3 is skipped as a source: {:?}",
        outcome.notes
    );
    assert_eq!(from(5), only_source("h4"));
    assert!(
        outcome
            .notes
            .iter()
            .any(|note| note.contains("Host key verification failed")),
        "{:?}",
        outcome.notes
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, to start SSH servers"]
async fn taking_the_lock_removes_relay_leftovers_of_a_dead_run() {
    let fixture = RelayFixture::new(3);
    let before = fs::read_to_string(fixture.servers.on(2, AUTHORIZED_KEYS)).unwrap();
    let marker = fixture.servers.on(2, "/var/lib/sdtd/lab/fan-out");
    fs::create_dir_all(&marker).unwrap();
    fs::write(marker.join("dead"), AUTHORIZED_KEYS).unwrap();
    let with_stale_key = format!("restrict ssh-ed25519 K sdtd-fan-out lab dead\n{before}");
    fs::write(fixture.servers.on(2, AUTHORIZED_KEYS), with_stale_key).unwrap();
    fs::create_dir_all(fixture.servers.on(2, "/run/sdtd-fan-out.lab/dead")).unwrap();
    fs::create_dir_all(fixture.servers.on(2, "/opt/sdtd/incoming")).unwrap();

    let hosts = fixture.connect().await;
    let take = LockRequest::Take(sdtd_host::lock::LockOwner::current_process("next"));
    let responses = sdtd_host::lock::ask_all_hosts(&hosts, &fixture.state_paths(), &take).await;
    assert!(
        responses.iter().all(|(_, response)| response.is_ok()),
        "{responses:?}"
    );

    fixture.assert_cleaned_up(2);
    assert_eq!(
        fs::read_to_string(fixture.servers.on(2, AUTHORIZED_KEYS)).unwrap(),
        before
    );
}

const SMALL_INVENTORY: &str = "cluster: c\nhosts: { h1: 10.0.0.1, h2: 10.0.0.2, h3: 10.0.0.3 }\nservices: { zookeeper: { servers: 3 } }\n";

/// The lock holder cleans up, so leftovers must make an otherwise empty plan take the lock.
#[test]
fn relay_leftovers_make_the_plan_non_empty() {
    with_paused_time(async {
        let mut simulator = Simulator::new();
        SMALL_INVENTORY.clone_into(&mut simulator.inventory);
        simulator.deploy().await.unwrap();

        let dir = DirFact {
            mode: "0700".to_owned(),
            owner: "root".to_owned(),
        };
        let path = "/var/lib/sdtd/c/fan-out".to_owned();
        simulator.edit_host("h2", |host| _ = host.dirs.insert(path.clone(), dir));

        let outcome = simulator.deploy().await.unwrap();
        assert_eq!(outcome.plan.step_count(), 1);
        let step = format!("h2: remove {path} if it is empty");
        assert_eq!(outcome.done, [step]);
    });
}
