//! The kinds of hosts that scenarios run on.

use std::sync::{Arc, Mutex};

use sdtd_host::{
    CommandChannel, HookResult, HostStatePaths, LocalMachine, RemoteHost, ShellHost, SocketPaths,
    SshConnection, SshOptions,
};
use sdtd_model::id::HostName;
use sdtd_testkit::fake_host::{FakeCluster, FakeHost, FakeHostState};

use crate::support::lab::ssh_config;

/// A host, with a folder in which a scenario may write.
pub struct Host {
    /// `fake`, `local` or `ssh`, for messages.
    pub kind: &'static str,
    pub remote: RemoteHost,
    /// The prefix of every path.
    pub root: String,
    world: Option<Arc<Mutex<FakeCluster>>>,
    _folder: tempfile::TempDir,
}

fn fake_name() -> HostName {
    "fake".parse().unwrap()
}

impl Host {
    pub fn fake() -> Self {
        let world = Arc::new(Mutex::new(FakeCluster::default()));
        // A fake host runs no hooks, so the exit code is derived from the hook's text.
        let respond = |world: &FakeCluster, host: &HostName, path: &str| {
            let fails = world.hosts[host]
                .files
                .get(path)
                .is_none_or(|f| f.text.contains("exit 3"));
            HookResult {
                code: Some(if fails { 3 } else { 0 }),
                lines: Vec::new(),
            }
        };
        world.lock().unwrap().hooks = Some(Arc::new(respond));
        let remote = RemoteHost::from(FakeHost::new(&world, &fake_name()));
        let folder = tempfile::tempdir().unwrap();
        Self {
            kind: "fake",
            remote,
            root: "/root".into(),
            world: Some(world),
            _folder: folder,
        }
    }

    pub fn local() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let remote =
            RemoteHost::Shell(ShellHost::new("local", CommandChannel::Local(LocalMachine)));
        let root = folder.path().join("root").display().to_string();
        Self {
            kind: "local",
            remote,
            root,
            world: None,
            _folder: folder,
        }
    }

    /// Connects to a lab host as an unprivileged user. Each scenario has its own folder there.
    pub async fn ssh(host: &str, scenario: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let options = SshOptions {
            destination: host.to_owned(),
            config: Some(ssh_config()),
            ..SshOptions::default()
        };
        let sockets = SocketPaths {
            run: folder.path(),
            kept: folder.path(),
        };
        let ssh = SshConnection::connect(&options, sockets).await;
        let ssh = ssh.unwrap();
        let remote = RemoteHost::Shell(ShellHost::new(
            &options.destination,
            CommandChannel::Ssh(ssh),
        ));
        let root = format!("/tmp/sdtd-conformance-{scenario}");
        Self {
            kind: "ssh",
            remote,
            root,
            world: None,
            _folder: folder,
        }
    }

    /// Returns sdtd's state paths below the root. Units are managed by pid files.
    pub fn state_paths(&self) -> HostStatePaths {
        HostStatePaths {
            state: format!("{}/var/lib/sdtd/c", self.root),
            incoming: format!("{}/opt/sdtd/incoming", self.root),
            pidfiles: true,
        }
    }

    /// Changes the state of a fake host. Returns false if this host is not a fake.
    pub fn edit_fake_state(&self, change: impl FnOnce(&mut FakeHostState)) -> bool {
        let Some(world) = &self.world else {
            return false;
        };
        change(world.lock().unwrap().hosts.get_mut(&fake_name()).unwrap());
        true
    }
}
