//! Simulated services: they take time to start, elect leaders, and respond to probes.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_catalog::Catalog;
use sdtd_inventory::{Cluster, RolePlacement};
use sdtd_model::DesiredTopic;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_testkit::fake_host::FakeCluster;

use super::ensemble::{self, EnsembleView, EnsembleViews};

/// The file that lists the members of an ensemble, and the unit that reads it.
const ENSEMBLE_FILE: &str = "/etc/zookeeper/zoo.cfg";
const ENSEMBLE_UNIT: &str = "zookeeper-server";

/// How many probes a service needs after its start to become ready.
const WARM_UP_PROBES: u32 = 3;

/// A role of a simulated service.
#[derive(Debug, Clone)]
pub struct Role {
    pub service: String,
    /// The name of the role's unit, which is the same on every host.
    pub unit: String,
    /// The role's number of members.
    pub members: usize,
    pub ports: Vec<u16>,
    /// Whether a majority must be up.
    pub quorum: bool,
}

/// The state of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// The member's unit is not running, or its host is off.
    Down,
    /// The member is running, but does not respond yet.
    Starting,
    /// The member responds to requests.
    Up,
}

/// The state of all simulated services.
#[derive(Debug, Clone, Default)]
pub struct SimulatedServices {
    /// The roles of the inventory.
    pub roles: Vec<Role>,
    /// The prefix of all unit names: the inventory's `prefix` and a dash, or nothing.
    pub unit_prefix: String,
    /// The leader of each role, by unit.
    pub leaders: BTreeMap<String, HostName>,
    /// The host that becomes the leader when this unit is stopped on this host.
    pub moves: BTreeMap<(String, HostName), HostName>,
    /// Units that run and never respond.
    pub mute: BTreeSet<(HostName, String)>,
    /// Units that do not respond until the process with this pid is replaced.
    pub broken: BTreeMap<(HostName, String), Option<u32>>,
    /// Members that hold the only replica of something, with its description.
    pub alone: BTreeMap<InstanceId, String>,
    /// If set, the reason why all restarts are refused.
    pub forbidden: Option<String>,
    /// The members that hold data. Empty until replica moves are first planned.
    pub holders: BTreeSet<InstanceId>,
    /// Whether a replication throttle is set.
    pub is_throttled: bool,
    /// The voters of a dynamic quorum. Empty until their status is first queried.
    pub voters: BTreeSet<InstanceId>,
    /// Hosts that were replaced. Their units do not count as down.
    pub replaced_hosts: BTreeSet<HostName>,
    /// The units of removed roles, which may all stop simultaneously.
    pub retired: BTreeSet<String>,
    /// The units of removed services.
    pub removed: BTreeSet<String>,
    /// The members that were formatted together at first. Each is a voter as soon as it starts.
    pub first_voters: BTreeSet<InstanceId>,
    /// The topics that were created.
    pub topics: BTreeMap<String, DesiredTopic>,
    /// The dynamic settings of each member.
    pub given: BTreeMap<InstanceId, BTreeMap<String, String>>,
    /// The configuration file with which each broker was started.
    pub started_with: BTreeMap<(HostName, String), String>,
    started: BTreeMap<(HostName, String), (Option<u32>, u32)>,
    /// Each member's view of its ensemble at the time it was started.
    lists: BTreeMap<(HostName, String), EnsembleView>,
    addresses: BTreeMap<String, HostName>,
}

impl SimulatedServices {
    /// Loads the roles and addresses of a cluster.
    pub fn load_roles(&mut self, cluster: &Cluster, catalog: &Catalog) {
        self.roles.clear();
        let prefix = cluster.prefix.as_ref().map(|prefix| format!("{prefix}-"));
        self.unit_prefix = prefix.unwrap_or_default();
        let address =
            |(name, host): (&HostName, &sdtd_inventory::Host)| (host.address.clone(), name.clone());
        self.addresses.extend(cluster.hosts.iter().map(address));

        for (name, service) in &cluster.services {
            let Some(folder) = catalog.service_folder(name) else {
                continue;
            };
            for (role, spec) in folder.descriptor.roles_with(&service.settings) {
                for slot in 0..spec.max_per_host(service.per_host) {
                    let port = |(name, port): (&String, &u16)| {
                        service.ports.get(name).unwrap_or(port) + slot
                    };
                    let suffix = match slot {
                        0 => String::new(),
                        n => format!("-{}", n + 1),
                    };
                    let hosts = cluster.hosts.len();
                    self.roles.push(Role {
                        service: name.to_string(),
                        unit: format!("{}{name}-{role}{suffix}", self.unit_prefix),
                        members: match service.roles.get(role) {
                            // A host gets a second instance only when all hosts have one.
                            Some(RolePlacement::Count(n)) => usize::from(*n)
                                .saturating_sub(usize::from(slot) * hosts)
                                .min(hosts),
                            Some(RolePlacement::Hosts(listed)) => listed.len(),
                            None => hosts,
                        },
                        ports: spec.ports.iter().map(port).collect(),
                        quorum: spec.lifecycle.static_quorum.is_some()
                            || spec.ports.contains_key("controller"),
                    });
                }
            }
        }
    }

    /// Transfers the votes and data of a host's members to its replacement.
    pub fn rename(&mut self, old: &HostName, by: &HostName) {
        let now = |id: InstanceId| InstanceId {
            host: if &id.host == old {
                by.clone()
            } else {
                id.host.clone()
            },
            ..id
        };
        for all in [&mut self.holders, &mut self.voters, &mut self.first_voters] {
            *all = std::mem::take(all).into_iter().map(now).collect();
        }
        self.replaced_hosts.insert(old.clone());
    }

    /// Returns the health of a unit. Each call with `is_probe` brings a starting unit closer to
    /// ready.
    pub fn health(
        &mut self,
        world: &FakeCluster,
        host: &HostName,
        unit: &str,
        is_probe: bool,
    ) -> Health {
        let key = (host.clone(), unit.to_owned());
        if !world.is_unit_running(host.as_str(), unit) {
            self.started.remove(&key);
            return Health::Down;
        }

        let pid = world.hosts[host].units[unit].pid;
        if self.is_broken(world, host, unit) {
            return Health::Starting;
        }

        let before = self.started.get(&key).map(|(pid, _)| *pid);
        if before != Some(pid) {
            self.lists
                .insert(key.clone(), self.read_ensemble_view(world, host));
            let file = super::dynamic_config::file(world, host, unit);
            self.started_with.insert(key.clone(), file);
        }

        let entry = self.started.entry(key).or_insert((pid, WARM_UP_PROBES));
        if entry.0 != pid {
            *entry = (pid, WARM_UP_PROBES);
        }
        if is_probe {
            entry.1 = entry.1.saturating_sub(1);
        }
        if entry.1 == 0 {
            Health::Up
        } else {
            Health::Starting
        }
    }

    /// Whether a unit is muted or broken, so that it never becomes ready.
    pub fn is_broken(&self, world: &FakeCluster, host: &HostName, unit: &str) -> bool {
        let key = (host.clone(), unit.to_owned());
        let pid = world.hosts[host].units[unit].pid;
        self.mute.contains(&key) || self.broken.get(&key) == Some(&pid)
    }

    /// Reads a host's view of the ensemble from its configuration file.
    fn read_ensemble_view(&self, world: &FakeCluster, host: &HostName) -> EnsembleView {
        let files = &world.hosts[host].files;
        let file = files.iter().find(|(path, _)| path.ends_with(ENSEMBLE_FILE));
        let lines = file.into_iter().flat_map(|(_, file)| file.text.lines());
        let members = lines.filter_map(|line| {
            let (number, rest) = line.strip_prefix("server.")?.split_once('=')?;
            let address = rest.split(':').next()?;
            Some((number.parse().ok()?, self.addresses.get(address)?.clone()))
        });
        let list: BTreeMap<u32, HostName> = members.collect();
        let own = list.iter().find(|(_, other)| *other == host);
        EnsembleView {
            number: own.map(|(number, _)| *number),
            list,
        }
    }

    /// Returns the running members and their views, or `None` if the unit is not part of an
    /// ensemble.
    pub fn ensemble(&mut self, world: &FakeCluster, unit: &str) -> Option<EnsembleViews> {
        let up = self.hosts(world, unit, Health::Up);
        let list = |host: HostName| {
            let list = self.lists.get(&(host.clone(), unit.to_owned()))?.clone();
            Some((host, list))
        };
        let lists: EnsembleViews = up.into_iter().filter_map(list).collect();
        let listing = unit == ENSEMBLE_UNIT;
        listing.then_some(lists)
    }

    /// Returns the hosts on which a unit has this health.
    pub fn hosts(&mut self, world: &FakeCluster, unit: &str, health: Health) -> Vec<HostName> {
        let mut found = Vec::new();
        for host in world.hosts.keys() {
            let is_present = world.hosts[host].units.contains_key(unit);
            let is_counted = health != Health::Down || !self.replaced_hosts.contains(host);
            if is_present && is_counted && self.health(world, host, unit, false) == health {
                found.push(host.clone());
            }
        }
        found
    }

    /// Returns the leader: the current one while it is up, otherwise the last member that is up.
    pub fn leader(&mut self, world: &FakeCluster, role: &Role) -> Option<HostName> {
        if let Some(lists) = self.ensemble(world, &role.unit) {
            // A leader that loses its quorum, even briefly, is no longer preferred.
            let before = self.leaders.remove(&role.unit);
            let leader = ensemble::leader(&lists, before.as_ref())?;
            self.leaders.insert(role.unit.clone(), leader.clone());
            return Some(leader);
        }

        let up = self.hosts(world, &role.unit, Health::Up);
        let enough = !role.quorum || up.len() > role.members / 2;
        if !enough {
            return None;
        }
        let now = self
            .leaders
            .get(&role.unit)
            .filter(|host| up.contains(host));
        let leader = now.or(up.last())?.clone();
        self.leaders.insert(role.unit.clone(), leader.clone());
        Some(leader)
    }

    /// Returns a port's response to a request, or `None` if no ready service listens there.
    pub fn answer(
        &mut self,
        world: &FakeCluster,
        host: &HostName,
        port: u16,
        request: &str,
    ) -> Option<String> {
        let is_present = |role: &&Role| {
            role.ports.contains(&port) && world.is_unit_running(host.as_str(), &role.unit)
        };
        let role = self.roles.iter().find(is_present)?.clone();
        if self.health(world, host, &role.unit, request.is_empty()) != Health::Up {
            return None;
        }
        Some(self.format_response(world, host, &role, request))
    }

    fn format_response(
        &mut self,
        world: &FakeCluster,
        host: &HostName,
        role: &Role,
        request: &str,
    ) -> String {
        let leader = self.leader(world, role);
        let leads = leader.as_ref() == Some(host);
        let others = self
            .hosts(world, &role.unit, Health::Up)
            .len()
            .saturating_sub(1);
        if let Some(lists) = self.ensemble(world, &role.unit) {
            return ensemble_response(&lists, host, leader.as_ref(), request);
        }

        let mode_names = match role.service.as_str() {
            "zookeeper" => ["standalone", "leader", "follower"],
            _ => ["alone", "chief", "mate"],
        };
        let mode = match (role.members, leads) {
            (1, _) => mode_names[0],
            (_, true) => mode_names[1],
            _ => mode_names[2],
        };

        match request {
            "srvr" | "isro" | "mntr" | "mode" | "mate" if leader.is_none() => {
                "not serving requests\n".to_owned()
            }
            "srvr" => format!("Zookeeper version: 3.8.4-1, built on some day\nMode: {mode}\n"),
            "isro" => "rw".to_owned(),
            "ruok" => "imok".to_owned(),
            "mntr" => format!("zk_version\t3.8.4\nzk_synced_followers\t{others}\n"),
            "mode" => format!("mode {mode}\n"),
            "mate" => format!("mates {others}\n"),
            get if get.starts_with("GET / ") || get.starts_with("GET /ready ") => {
                "HTTP/1.0 200 OK\r\n\r\n<p>glow: amber</p>\n".to_owned()
            }
            get if get.starts_with("GET ") => "HTTP/1.0 404 Not Found\r\n\r\n\n".to_owned(),
            _ => String::new(),
        }
    }
}

/// Returns the response of an ensemble member.
fn ensemble_response(
    lists: &EnsembleViews,
    host: &HostName,
    leader: Option<&HostName>,
    request: &str,
) -> String {
    let alone = lists.get(host).is_some_and(|known| known.list.is_empty());
    let follows =
        |member: &HostName| leader.is_some_and(|leader| ensemble::follows(lists, member, leader));
    let mode = if alone {
        "standalone"
    } else if leader == Some(host) {
        "leader"
    } else if follows(host) {
        "follower"
    } else {
        let not_serving = "This ZooKeeper instance is not currently serving requests\n";
        return if request == "ruok" {
            "imok"
        } else {
            not_serving
        }
        .to_owned();
    };

    let synced = lists.keys().filter(|member| follows(member)).count();
    match request {
        "srvr" => format!("Zookeeper version: 3.8.4-1, built on some day\nMode: {mode}\n"),
        "isro" => "rw".to_owned(),
        "ruok" => "imok".to_owned(),
        "mntr" => format!("zk_version\t3.8.4\nzk_synced_followers\t{synced}\n"),
        _ => String::new(),
    }
}
