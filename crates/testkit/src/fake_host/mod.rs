//! In-memory hosts, for fast scenarios and for faults that are hard to cause on real hosts.
//!
//! A fake host mimics `steps.sh`, as far as a plan can observe it; the conformance scenarios run
//! identically on fake, local and real hosts.

mod power_cut;
mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use sdtd_facts::{
    DirFact, FactsRequest, FileFact, HostFacts, UnitFact, is_garbled, read_state_files,
};
use sdtd_host::lock::{LEASE_SECONDS, LockOwner, LockRequest, LockResponse};
use sdtd_host::{
    HookResult, HostError, HostStatePaths, InMemoryHost, PackageUpload, RemoteHost, StepResult,
    sync_groups,
};
use sdtd_model::dialer::BoxedStream;
use sdtd_model::id::{CpuArchitecture, HostName};
use sdtd_plan_model::{InstanceView, Step, UnitChange};

use power_cut::GroupUndo;
pub use power_cut::UnsyncedFiles;

/// A test's callback that responds to a request to a fake host's port; `None` if nothing listens
/// there. It gets the cluster's state, the host, the port and the request text.
pub type PortResponder =
    Arc<dyn Fn(&FakeCluster, &HostName, u16, &str) -> Option<String> + Send + Sync>;

/// A test's callback that returns a hook's result on a fake host, given the cluster's state, the
/// host and the hook's path.
pub type HookResponder = Arc<dyn Fn(&FakeCluster, &HostName, &str) -> HookResult + Send + Sync>;

/// A test's callback that injects a fault into a step on a fake host; `None` lets the step run. It
/// gets the cluster's state before the step, the host and the step.
pub type StepFault =
    Arc<dyn Fn(&FakeCluster, &HostName, &Step) -> Option<StepFaultKind> + Send + Sync>;

/// A test's callback for each start or restart of a unit, which changes the fake host's state as
/// the service would.
pub type UnitStarter = Arc<dyn Fn(&mut FakeHostState, &HostName, &str) + Send + Sync>;

/// A fault injected into a step on a fake host: the step fails, the connection breaks before or
/// after it, or the host loses power.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepFaultKind {
    /// The step reports a failure; nothing was changed.
    Fails,
    /// The connection breaks before the step is done.
    LostBefore,
    /// The connection breaks after the step is done, before its result arrives.
    LostAfter,
    /// The host loses power after the step is done, before its group is synced. It stays off.
    PowerCut(UnsyncedFiles),
}

/// The state of all fake hosts of a test, the log of their steps, and callbacks for ports, hooks
/// and faults.
#[derive(Default)]
pub struct FakeCluster {
    /// The state of each fake host, by name.
    pub hosts: BTreeMap<HostName, FakeHostState>,
    /// The hosts by address; any other address belongs to the host that dials it.
    pub addresses: BTreeMap<String, HostName>,
    /// Every step that was done, as `<host>: <step>`, in order.
    pub done: Vec<String>,
    /// The callback that responds on the ports of all hosts.
    pub responder: Option<PortResponder>,
    /// The callback that returns the results of all hooks.
    pub hooks: Option<HookResponder>,
    /// Decides which steps fail.
    pub fault: Option<StepFault>,
    /// Called when a unit starts.
    pub starter: Option<UnitStarter>,
}

/// The state of a fake host: its files, users, units, packages and faults.
#[derive(Debug, Clone, Default)]
pub struct FakeHostState {
    /// Whether the host is powered off.
    pub dead: bool,
    /// Whether the host's service manager fails at every change of a unit.
    pub has_broken_systemd: bool,
    /// Whether the host never responds to a lock request.
    pub hangs: bool,
    /// The host's memory in megabytes.
    pub memory_mb: u64,
    /// The host's clock, in seconds since 1970.
    pub time: i64,
    /// The host's own IP address, if known.
    pub address: Option<std::net::Ipv4Addr>,
    /// The host's `vm.swappiness`, if it has one.
    pub swappiness: Option<u32>,
    /// Whether the host can resolve its own name only through an entry in `/etc/hosts`.
    pub nameless: bool,
    /// Whether the host has no `getent`, and so can't look up names.
    pub lacks_getent: bool,
    /// Overrides of name resolution on the host; `None` makes a name unresolvable.
    pub names: BTreeMap<String, Option<String>>,
    /// The host's architecture; this machine's if not set.
    pub arch: Option<CpuArchitecture>,
    /// The host's files, by path.
    pub files: BTreeMap<String, FileFact>,
    /// The free MiB of the disks beside the system's, by mount point.
    pub data_disks: BTreeMap<String, u64>,
    /// The host's directories, by path.
    pub dirs: BTreeMap<String, DirFact>,
    /// The targets of the host's symlinks, by path.
    pub links: BTreeMap<String, String>,
    /// The names of the host's users.
    pub users: std::collections::BTreeSet<String>,
    /// Names of packages in the store.
    pub store: std::collections::BTreeSet<String>,
    /// Packages in the store that have a damaged file.
    pub damaged: std::collections::BTreeSet<String>,
    /// Whether the connection breaks at every script that is not a step.
    pub cut_off: bool,
    /// The installed packages of the distribution.
    pub distribution: std::collections::BTreeSet<String>,
    /// The sizes of uploaded packages, by SHA-256.
    pub incoming: BTreeMap<String, u64>,
    /// The host's systemd units, by name.
    pub units: BTreeMap<String, UnitFact>,
    /// The number of times that the host was rebooted.
    pub boots: u32,
    /// The run that holds the cluster's lock on the host, and the seconds since the last renewal.
    pub lock: Option<(LockOwner, u64)>,
    /// Ports on which programs other than sdtd's services listen.
    pub listening: Vec<sdtd_facts::ListeningPort>,
    /// The number of package bytes that were uploaded to the host.
    pub bytes_received: u64,
}

impl FakeHostState {
    /// Reboots the fake host: enabled units start with their current configuration, others stop.
    pub fn reboot(&mut self) {
        self.boots += 1;
        self.dead = false;
        let files = &self.files;
        for (unit, fact) in &mut self.units {
            let end = format!("/units/{unit}/wanted");
            let wanted = files.iter().find(|(path, _)| path.ends_with(&end));
            fact.running = wanted.map(|(_, file)| file.text.trim().to_owned());
            fact.active = fact.enabled;
            fact.pid = fact.pid.map(|pid| pid + 1);
        }
    }
}

impl FakeHostState {
    /// Returns the packages in the store that units of other clusters run from.
    fn packages_of_other_clusters(&self, request: &FactsRequest) -> BTreeSet<String> {
        let is_own_path = |path: &str| {
            let unit = path
                .rsplit('/')
                .next()
                .and_then(|name| name.strip_suffix(".service"));
            unit.is_some_and(|unit| request.units.contains(unit))
        };
        let units = self
            .files
            .iter()
            .filter(|(path, _)| path.ends_with(".service") && !is_own_path(path));
        let texts: Vec<&String> = units.map(|(_, file)| &file.text).collect();
        let is_in_use = |tree: &&String| texts.iter().any(|text| text.contains(tree.as_str()));
        self.store.iter().filter(is_in_use).cloned().collect()
    }
}

impl FakeCluster {
    /// Whether a unit of a host runs; false if the host is off.
    #[must_use]
    pub fn is_unit_running(&self, host: &str, unit: &str) -> bool {
        self.hosts
            .get(host)
            .is_some_and(|h| !h.dead && h.units.get(unit).is_some_and(|u| u.active))
    }
}

/// A host in memory, for tests.
#[derive(Clone)]
pub struct FakeHost {
    cluster: Arc<Mutex<FakeCluster>>,
    host: HostName,
}

impl FakeHost {
    /// Returns a host of the fake cluster, and creates it there if needed.
    #[must_use]
    pub fn new(cluster: &Arc<Mutex<FakeCluster>>, host: &HostName) -> Self {
        let fake = Self {
            cluster: Arc::clone(cluster),
            host: host.clone(),
        };
        let new_host_state = || FakeHostState {
            memory_mb: 4096,
            time: 1_700_000_000,
            ..FakeHostState::default()
        };
        fake.lock_cluster()
            .hosts
            .entry(host.clone())
            .or_insert_with(new_host_state);
        fake
    }

    /// Locks the fake cluster's state for this thread.
    fn lock_cluster(&self) -> MutexGuard<'_, FakeCluster> {
        self.cluster.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl From<FakeHost> for RemoteHost {
    fn from(fake: FakeHost) -> Self {
        Self::Fake(Box::new(fake))
    }
}

impl InMemoryHost for FakeHost {
    /// Returns the facts about the fake host that a request asks for.
    fn collect_facts(&self, request: &FactsRequest) -> Result<HostFacts, HostError> {
        let cluster = self.lock_cluster();
        let state = running_host(&cluster, &self.host)?;
        let is_requested =
            |path: &String| request.paths.contains(path) || request.shared_files.contains(path);
        let clusters = request.state.rsplit_once('/').map_or("", |(all, _)| all);
        let is_state_file = |path: &String| {
            path.starts_with(clusters)
                && (path.ends_with("/record.json") || path.ends_with("/ledger"))
        };
        let files = state
            .files
            .iter()
            .filter(|(path, _)| is_requested(path) || is_state_file(path))
            .map(clone_pair)
            .collect();
        let is_damaged_key = |path: &&String| {
            let text = state.files.get(*path).map(|file| file.text.trim_end());
            text.is_some_and(|text| {
                is_garbled(text) || !text.ends_with("-----END CERTIFICATE-----")
            })
        };
        let mut facts = HostFacts {
            hostname: self.host.to_string(),
            machine_id: format!("{:0>32}", self.host),
            arch: state
                .arch
                .or(CpuArchitecture::current())
                .unwrap_or(CpuArchitecture::X86_64),
            os: "Fake Linux".to_owned(),
            release: String::new(),
            memory_mb: state.memory_mb,
            cpus: 4,
            page_size: 4096,
            time: state.time,
            clock_offset: 0,
            user: "root".to_owned(),
            systemd: !request.pidfiles,
            disks: (request.disks.iter())
                .filter_map(|path| Some((path.clone(), state.disk_of(path)?)))
                .collect(),
            users: state.users.intersection(&request.users).cloned().collect(),
            files,
            dirs: state
                .dirs
                .iter()
                .filter(|(p, _)| is_requested(p))
                .map(clone_pair)
                .collect(),
            empty: state
                .dirs
                .keys()
                .filter(|path| is_requested(path) && state.is_empty(path))
                .cloned()
                .collect(),
            sizes: (request.sizes.iter())
                .filter(|path| state.dirs.contains_key(*path))
                .map(|path| (path.clone(), state.bytes_below(path)))
                .collect(),
            links: state
                .links
                .iter()
                .filter(|(p, _)| is_requested(p))
                .map(clone_pair)
                .collect(),
            store: state.store.clone(),
            used: state.packages_of_other_clusters(request),
            damaged: BTreeMap::new(),
            markers: request
                .markers
                .iter()
                .filter(|m| {
                    let mut installed = state.distribution.iter();
                    state.files.contains_key(*m)
                        || installed.any(|name| **m == format!("/var/lib/dpkg/info/{name}.md5sums"))
                })
                .cloned()
                .collect(),
            units: state
                .units
                .iter()
                .filter(|(u, _)| request.units.contains(*u))
                .map(clone_pair)
                .collect(),
            listening: state.listening.clone(),
            resolves: resolvable_names(state, &self.host, &request.names),
            looks_up: !state.lacks_getent,
            addresses: state.address.into_iter().collect(),
            mac_addresses: BTreeMap::new(),
            swappiness: state.swappiness,
            service_accounts: state.users.intersection(&request.users).cloned().collect(),
            damaged_files: request
                .keys
                .iter()
                .filter(is_damaged_key)
                .cloned()
                .collect(),
            record: None,
            ledger: None,
            is_ledger_derived: false,
            neighbours: BTreeMap::new(),
        };
        read_state_files(&mut facts, &request.state)?;
        Ok(facts)
    }

    /// Applies steps, with the test's faults, and passes each result to `report`. A failed step
    /// ends the batch, but is not an error.
    fn run_steps(
        &self,
        state_paths: &HostStatePaths,
        first: usize,
        steps: &[Step],
        report: &mut (dyn FnMut(usize, StepResult) + Send),
    ) -> Result<(), HostError> {
        let groups = sync_groups(steps).into_iter();
        let in_groups = groups.flat_map(|group| (0..group.len()).map(move |index| (group, index)));
        let mut undo = GroupUndo::default();
        for (offset, (group, index)) in in_groups.enumerate() {
            let step = &group[index];
            let mut cluster = self.lock_cluster();
            running_host(&cluster, &self.host)?;
            let fault = cluster
                .fault
                .clone()
                .and_then(|f| f(&cluster, &self.host, step));
            match fault {
                Some(StepFaultKind::LostBefore) => return Err(cut_link_error()),
                Some(StepFaultKind::Fails) => {
                    if let Some(state) = cluster.hosts.get_mut(&self.host) {
                        state.mark_begun(step);
                    }
                    report(
                        first + offset,
                        StepResult::Failed(vec!["a fault was asked for".to_owned()]),
                    );
                    return Ok(());
                }
                _ => {}
            }
            let refused = run_one_time_hook(&cluster, &self.host, step);
            cluster.done.push(format!("{}: {step}", self.host));
            let starter = cluster.starter.clone();
            let Some(state) = cluster.hosts.get_mut(&self.host) else {
                return Err(cut_link_error());
            };
            if index == 0 {
                undo = GroupUndo::default();
            }
            undo.remember(state, state_paths, step);
            let result = match refused {
                Some(result) => {
                    state.mark_begun(step);
                    result
                }
                None => state.apply_step(state_paths, step),
            };
            if let (Step::Unit { unit, to, .. }, Some(starter)) = (step, starter)
                && matches!(to, UnitChange::Start | UnitChange::Restart)
            {
                starter(state, &self.host, unit);
            }
            if let Some(StepFaultKind::PowerCut(files)) = fault {
                state.cut_power(state_paths, group, undo, files);
                return Err(cut_link_error());
            }
            drop(cluster);
            if fault == Some(StepFaultKind::LostAfter) {
                return Err(cut_link_error());
            }
            let bad = !matches!(result, StepResult::Changed | StepResult::Ok);
            report(first + offset, result);
            if bad {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Records an upload to the fake host, and returns how many bytes were missing there.
    fn upload_package(
        &self,
        _state_paths: &HostStatePaths,
        upload: PackageUpload<'_>,
        report: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<u64, HostError> {
        let mut cluster = self.lock_cluster();
        running_host(&cluster, &self.host)?;
        let Some(state) = cluster.hosts.get_mut(&self.host) else {
            return Err(cut_link_error());
        };
        // Continue a partial upload even if it is damaged: only unpacking verifies the checksum.
        let have = state.incoming.entry(upload.sha256.to_owned()).or_insert(0);
        let sent = upload.size.saturating_sub(*have);
        *have += sent;
        state.bytes_received += sent;
        report(upload.size);
        Ok(sent)
    }

    /// Opens an in-memory stream on which the test's responder handles one request; fails if
    /// nothing listens on the port.
    fn dial(&self, address: &str, port: u16) -> io::Result<BoxedStream> {
        let refused_error = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let (responder, host) = {
            let cluster = self.lock_cluster();
            running_host(&cluster, &self.host).map_err(io::Error::other)?;
            let host = cluster.addresses.get(address).unwrap_or(&self.host).clone();
            running_host(&cluster, &host).map_err(io::Error::other)?;
            let responder = cluster.responder.clone().ok_or_else(refused_error)?;
            responder(&cluster, &host, port, "").ok_or_else(refused_error)?;
            (responder, host)
        };
        let (near, mut far) = tokio::io::duplex(64 << 10);
        let cluster = Arc::clone(&self.cluster);
        tokio::spawn(async move {
            let mut request = vec![0; 1024];
            let n = far.read(&mut request).await.unwrap_or(0);
            let request = String::from_utf8_lossy(&request[..n]).into_owned();
            let response = {
                let cluster = cluster.lock().unwrap_or_else(PoisonError::into_inner);
                responder(&cluster, &host, port, request.trim())
            };
            let _ = far.write_all(response.unwrap_or_default().as_bytes()).await;
        });
        Ok(Box::pin(near))
    }

    /// Returns the result of the test's hook callback for a hook; exit code 0 without a callback.
    fn run_hook(&self, member: &InstanceView, hook: &str) -> HookResult {
        let cluster = self.lock_cluster();
        let path = format!("{}/{hook}", member.hooks);
        let success = HookResult {
            code: Some(0),
            lines: Vec::new(),
        };
        cluster
            .hooks
            .clone()
            .map_or(success, |hooks| hooks(&cluster, &self.host, &path))
    }

    /// Whether the host never responds to a lock request.
    fn hangs(&self) -> bool {
        self.lock_cluster()
            .hosts
            .get(&self.host)
            .is_some_and(|state| state.hangs)
    }

    /// Takes, renews, releases or breaks the lock on the fake host, as real hosts do.
    fn request_lock(&self, request: &LockRequest) -> Result<LockResponse, HostError> {
        let mut cluster = self.lock_cluster();
        running_host(&cluster, &self.host)?;
        let Some(state) = cluster.hosts.get_mut(&self.host) else {
            return Err(cut_link_error());
        };
        let (owner, gone) = match request {
            LockRequest::Break => {
                state.lock = None;
                return Ok(LockResponse::Yes);
            }
            LockRequest::Release(owner) => {
                state.lock.take_if(|(held, _)| held == owner);
                return Ok(LockResponse::Yes);
            }
            LockRequest::Take(owner) => (owner, None),
            LockRequest::TakeOver { owner, dead } => (owner, Some(dead)),
            LockRequest::Renew(owner) => {
                return Ok(match &mut state.lock {
                    Some((held, age)) if held == owner => {
                        *age = 0;
                        LockResponse::Yes
                    }
                    Some((held, age)) => LockResponse::Held(Some(held.clone()), *age),
                    None => LockResponse::Held(None, 0),
                });
            }
        };
        match &state.lock {
            Some((held, age)) if held != owner && Some(held) != gone && *age <= LEASE_SECONDS => {
                Ok(LockResponse::Held(Some(held.clone()), *age))
            }
            _ => {
                state.lock = Some((owner.clone(), 0));
                Ok(LockResponse::Yes)
            }
        }
    }

    /// Succeeds if the fake host is on.
    fn reconnect(&self) -> Result<(), HostError> {
        running_host(&self.lock_cluster(), &self.host).map(|_| ())
    }

    /// Simulates a script based on its text: reboots, times out, prints the boot count or a damaged
    /// file, or fails; otherwise exits with 0.
    fn run_script(
        &self,
        script: &str,
        line: &mut (dyn FnMut(&str) + Send),
    ) -> Result<Option<i32>, HostError> {
        let mut cluster = self.lock_cluster();
        if running_host(&cluster, &self.host)?.cut_off {
            return Err(cut_link_error());
        }
        if let Some(state) = cluster.hosts.get_mut(&self.host) {
            if script.contains("\nreboot\n") {
                state.reboot();
                return Err(cut_link_error());
            }
            if script.contains("\nsleep infinity\n") {
                return Ok(Some(124));
            }
            if script.contains("boot_id") {
                line(&format!("@boot {}", state.boots));
            }
            if script.contains("\nexit 124\n") {
                return Ok(Some(124));
            }
            if script.contains("\nfalse\n") {
                line("it did not work");
                return Ok(Some(1));
            }
        }
        let damaged = cluster
            .hosts
            .get(&self.host)
            .into_iter()
            .flat_map(|s| &s.damaged);
        if damaged
            .into_iter()
            .any(|tree| script.contains(&format!("/{tree}'")))
        {
            line("lib/damaged");
        }
        Ok(Some(0))
    }

    /// Returns all lines of an instance's log file on the fake host; a placeholder if there is
    /// none.
    fn read_log_tail(&self, member: &InstanceView) -> Vec<String> {
        let cluster = self.lock_cluster();
        let state = cluster.hosts.get(&self.host);
        let log = state.and_then(|state| state.files.get(&member.log));
        match log {
            Some(log) => log.text.lines().map(str::to_owned).collect(),
            None => vec![format!("(the log of {})", member.id)],
        }
    }
}

/// Returns a map from the fake host's own name to `127.0.1.1`; empty if it can't resolve that name.
fn hostname_entry(state: &FakeHostState, host: &HostName) -> BTreeMap<String, String> {
    let hosts = state.files.get("/etc/hosts");
    let line = format!("127.0.1.1 {host}");
    let is_in_file = hosts.is_some_and(|file| file.text.lines().any(|l| l == line));
    let known = !state.nameless || is_in_file;
    let pair = (host.to_string(), "127.0.1.1".to_owned());
    known.then_some(pair).into_iter().collect()
}

/// Returns the addresses of the names that the fake host can resolve, including its own name; empty
/// without `getent`.
fn resolvable_names(
    state: &FakeHostState,
    host: &HostName,
    names: &std::collections::BTreeSet<String>,
) -> BTreeMap<String, String> {
    if state.lacks_getent {
        return BTreeMap::new();
    }
    let mut all = hostname_entry(state, host);
    for name in names.iter().filter(|name| *name != host.as_str()) {
        let default_address = || Some("192.0.2.1".to_owned());
        let at = state
            .names
            .get(name)
            .cloned()
            .unwrap_or_else(default_address);
        all.extend(at.map(|at| (name.clone(), at)));
    }
    all
}

/// Clones a pair of references.
fn clone_pair<K: Clone, V: Clone>((key, value): (&K, &V)) -> (K, V) {
    (key.clone(), value.clone())
}

/// Runs the hook of a one-time step that is not done yet. Returns the step's result if the hook
/// fails, else `None`.
fn run_one_time_hook(cluster: &FakeCluster, host: &HostName, step: &Step) -> Option<StepResult> {
    let Step::Once { hook, marker, .. } = step else {
        return None;
    };
    if cluster.hosts.get(host)?.files.contains_key(marker) {
        return None;
    }
    let result = (cluster.hooks.as_ref()?)(cluster, host, hook);
    (result.code != Some(0)).then_some(StepResult::Failed(result.lines))
}

/// Returns the error of a connection that was cut.
fn cut_link_error() -> HostError {
    HostError::Lost("the link was cut".to_owned())
}

/// Returns the state of a host that is on, or an error.
fn running_host<'a>(
    cluster: &'a FakeCluster,
    host: &HostName,
) -> Result<&'a FakeHostState, HostError> {
    let state = cluster.hosts.get(host).filter(|state| !state.dead);
    state.ok_or_else(|| HostError::Unreachable("no route to host".to_owned()))
}
