//! Files that sdtd does not manage survive every command byte for byte, wherever it is interrupted.
//!
//! The clusters are random, seeded by `SDTD_SEED`. `./test --full` tries a thousand of them.

use std::collections::BTreeMap;

use sdtd_facts::{DirFact, FileFact};
use sdtd_model::id::HostName;
use sdtd_testkit::fake_host::{FakeCluster, FakeHostState, StepFaultKind};

use crate::support::harness::is_exhaustive;
use crate::support::random::seeded_rng;
use crate::support::simulator::Simulator;
use crate::support::simulator::commands::{make_folder, run_lifecycle_command};
use crate::support::simulator::step_observer::FaultRule;
use crate::support::simulator::with_paused_time;

const HOSTS: [&str; 4] = ["a", "b", "c", "d"];

/// Paths that the test services use, and paths that only a user would.
const CANDIDATE_PATHS: [&str; 25] = [
    "/etc/lamp",
    "/etc/lamp/lamp.conf",
    "/etc/lamp/notes.txt",
    "/etc/ring/ring.conf",
    "/etc/ring/old/ring.conf",
    "/etc/systemd/system/lamp-light.service",
    "/etc/systemd/system/ring-node.service",
    "/etc/systemd/system/others.service",
    "/home/pi/orders.csv",
    "/opt/lamp",
    "/opt/lamp/bin/lampd",
    "/opt/sdtd/notes.txt",
    "/opt/sdtd/store/lamp-mine/bin/lampd",
    "/srv/disk",
    "/srv/disk/lost+found/x",
    "/srv/disk/photos/1.jpg",
    "/var/lib/lamp",
    "/var/lib/lamp/tmp/x",
    "/var/lib/ring/node/ring.db",
    "/var/lib/ring/node/ring.id",
    "/var/log/lamp",
    "/var/log/lamp/lamp-light.log",
    "/var/log/ring/ring-node.log",
    "/var/log/syslog",
    "/usr/local/bin/lamp",
];

/// What `/etc/profile` may contain before the first deploy.
const PROFILE_CONTENTS: [&str; 4] = [
    "export EDITOR=vi\n",
    "# >>> conda initialize >>>\nexport A=1\n# <<< conda initialize <<<\n",
    "# >>> sdtd others (written by sdtd) >>>\nexport B=1\n# <<< sdtd others <<<\nalias l=ls\n",
    "# >>> sdtd mine >>>\nno end\n",
];

/// The files and folders on one host that sdtd does not manage.
#[derive(Clone, Default)]
struct ForeignFiles {
    files: BTreeMap<String, FileFact>,
    folders: BTreeMap<String, DirFact>,
    profile: String,
}

impl ForeignFiles {
    /// Creates random files and folders on a host.
    fn create_random(rng: &mut fastrand::Rng, state: &mut FakeHostState) -> Self {
        let how_many = [0, 1, 3][rng.usize(..3)];
        for _ in 0..how_many {
            let place = CANDIDATE_PATHS[rng.usize(..CANDIDATE_PATHS.len())];
            let (parent, name) = place.rsplit_once('/').unwrap();
            let taken = state
                .files
                .keys()
                .any(|file| place.starts_with(&format!("{file}/")));
            if taken || state.dirs.contains_key(place) {
                continue;
            }
            make_folder(state, parent);
            if name.contains('.') || rng.usize(..2) == 0 {
                let file = FileFact {
                    text: format!("theirs {}\n", rng.usize(..1000)),
                    mode: "0640".to_owned(),
                    owner: "pi".to_owned(),
                };
                state.files.insert(place.to_owned(), file);
            } else {
                make_folder(state, place);
            }
        }

        let profile = match rng.usize(..2) {
            0 => String::new(),
            _ => PROFILE_CONTENTS[rng.usize(..PROFILE_CONTENTS.len())].to_owned(),
        };
        let mut foreign = Self {
            files: state.files.clone(),
            folders: state.dirs.clone(),
            profile,
        };
        if !foreign.profile.is_empty() {
            let file = FileFact {
                text: foreign.profile.clone(),
                mode: "0644".to_owned(),
                owner: "root".to_owned(),
            };
            state.files.insert("/etc/profile".to_owned(), file);
        }
        foreign.files.remove("/etc/profile");
        foreign
    }

    /// Lists the foreign paths that are missing or have changed.
    fn find_damage(&self, state: &FakeHostState, is_destroyed: bool) -> Vec<String> {
        let files = self
            .files
            .iter()
            .filter(|(path, file)| state.files.get(*path) != Some(file));
        let mut damage: Vec<String> = files.map(|(path, _)| path.clone()).collect();

        for (path, folder) in &self.folders {
            // sdtd may use an empty folder for a while, but `destroy` restores its owner.
            let now = state.dirs.get(path);
            let same = if is_destroyed {
                now == Some(folder)
            } else {
                now.is_some()
            };
            damage.extend((!same).then(|| format!("{path}: {now:?}, not {folder:?}")));
        }

        let profile = state
            .files
            .get("/etc/profile")
            .map(|file| file.text.as_str());
        let profile = profile.unwrap_or_default();
        if !profile.starts_with(&self.profile) {
            damage.push(format!("/etc/profile: {profile:?}, not {:?}", self.profile));
        }
        damage
    }
}

/// Returns a random inventory of one of two clusters.
fn random_inventory(rng: &mut fastrand::Rng) -> String {
    let name = ["mine", "mine", "others"][rng.usize(..3)];
    let prefix = if rng.usize(..4) == 0 {
        "prefix: two\n"
    } else {
        ""
    };
    let hosts: Vec<String> = (0..=rng.usize(..3))
        .map(|n| format!("{}: 10.0.0.{n}", HOSTS[n]))
        .collect();
    let services = [
        "lamp: {}",
        "ring: { nodes: 1 }",
        "ring: { nodes: 1, data: /srv/disk }",
        "lamp: { greeting: hi }, ring: { nodes: 1 }",
    ];
    let services = services[rng.usize(..services.len())];
    format!(
        "cluster: {name}\n{prefix}hosts: {{ {} }}\nservices: {{ {services} }}\n",
        hosts.join(", ")
    )
}

/// Counts the outcomes of commands, so that the test can't pass by doing nothing.
#[derive(Debug, Default)]
struct OutcomeCounts {
    done: usize,
    refused: usize,
    destroyed: usize,
}

async fn run_random_command(
    simulator: &mut Simulator,
    rng: &mut fastrand::Rng,
    counts: &mut OutcomeCounts,
) -> String {
    let faults = match rng.usize(..3) {
        0 => vec![FaultRule::From(rng.usize(..60), StepFaultKind::LostBefore)],
        1 => vec![FaultRule::At(rng.usize(..60), StepFaultKind::Fails)],
        _ => Vec::new(),
    };
    simulator.observer.lock().unwrap().rules = faults;

    let command = [
        "deploy",
        "deploy",
        "deploy",
        "replace",
        "rollback",
        "destroy",
        "destroy --keep-data",
    ];
    let command = command[rng.usize(..command.len())];
    let words: Vec<&str> = command.split(' ').collect();

    match words[0] {
        "destroy" | "rollback" => {
            let output = run_lifecycle_command(simulator, &words).await;
            counts.refused += usize::from(output.starts_with("exit "));
            counts.destroyed += usize::from(words[0] == "destroy" && output.contains("done"));
        }
        _ => {
            simulator.replace = (words[0] == "replace").then(|| "a".parse().unwrap());
            match simulator.deploy_unverified().await {
                Ok(result) => counts.done += usize::from(result.report.is_complete()),
                Err(_) => counts.refused += 1,
            }
            simulator.replace = None;
        }
    }

    simulator.observer.lock().unwrap().rules.clear();
    command.to_owned()
}

/// Destroys both clusters, with and without a prefix, on all hosts.
async fn destroy_all(simulator: &mut Simulator) {
    for name in ["mine", "others"] {
        for prefix in ["", "prefix: two\n"] {
            let hosts: Vec<String> = (0..HOSTS.len())
                .map(|n| format!("{}: 10.0.0.{n}", HOSTS[n]))
                .collect();
            simulator.inventory = format!(
                "cluster: {name}\n{prefix}hosts: {{ {} }}\nservices: {{ lamp: {{}}, ring: {{ nodes: 1 }} }}\n",
                hosts.join(", ")
            );
            run_lifecycle_command(simulator, &["destroy"]).await;
        }
    }
}

/// Creates foreign files on the hosts, then runs random commands, each of which may be interrupted.
async fn run_random_history(
    simulator: &mut Simulator,
    rng: &mut fastrand::Rng,
    counts: &mut OutcomeCounts,
) {
    let mut foreign = BTreeMap::new();
    for host in HOSTS {
        let mut found = ForeignFiles::default();
        simulator.edit_host(host, |state| {
            found = ForeignFiles::create_random(rng, state)
        });
        foreign.insert(host.parse::<HostName>().unwrap(), found);
    }

    let mut history = Vec::new();
    for _ in 0..=rng.usize(..4) {
        simulator.inventory = random_inventory(rng);
        let command = run_random_command(simulator, rng, counts).await;
        history.push(format!("{}{command}", simulator.inventory));
        assert_foreign_files_intact(&simulator.world.lock().unwrap(), &foreign, &history, false);
    }

    destroy_all(simulator).await;
    assert_foreign_files_intact(&simulator.world.lock().unwrap(), &foreign, &history, true);
}

#[test]
#[ignore = "slow"]
fn foreign_files_survive_every_command() {
    let mut rng = seeded_rng();
    let rounds = if is_exhaustive() { 1_000 } else { 150 };
    let mut counts = OutcomeCounts::default();
    let mut simulator = Simulator::new();

    for _ in 0..rounds {
        simulator.start_over();
        with_paused_time(run_random_history(&mut simulator, &mut rng, &mut counts));
    }

    assert!(
        counts.done > rounds / 4 && counts.refused > rounds / 4 && counts.destroyed > rounds / 20,
        "too few meaningful runs in {rounds} clusters: {counts:?}"
    );
}

#[track_caller]
fn assert_foreign_files_intact(
    world: &FakeCluster,
    foreign: &BTreeMap<HostName, ForeignFiles>,
    history: &[String],
    is_destroyed: bool,
) {
    for (host, foreign) in foreign {
        let state = &world.hosts[host];
        let mut damage = foreign.find_damage(state, is_destroyed);
        if is_destroyed {
            let left = state
                .files
                .keys()
                .filter(|path| !foreign.files.contains_key(*path));
            let left = left.filter(|path| *path != "/etc/profile");
            damage.extend(left.map(|path| format!("{path} is left behind")));
        }
        assert!(
            damage.is_empty(),
            "{host}: {}\nafter:\n{}",
            damage.join("\n"),
            history.join("\n")
        );
    }
}

/// With two clusters on one host, an interrupted first deploy can leave a record without a ledger.
#[test]
fn destroy_keeps_foreign_folders_if_the_ledger_is_missing() {
    let mut simulator = Simulator::new();
    let inventory = |text: &str| format!("{text}\nhosts: {{ a: 10.0.0.0 }}\n");
    for step in 0..10 {
        simulator.start_over();
        with_paused_time(async {
            simulator.inventory = inventory("cluster: mine\nservices: { ring: { nodes: 1 } }");
            let deployed = simulator.deploy_unverified().await;
            assert!(deployed.is_ok_and(|result| result.report.is_complete()));

            let mut foreign = ForeignFiles::default();
            simulator.edit_host("a", |state| {
                make_folder(state, "/var/log/lamp");
                foreign.folders = state.dirs.clone();
                foreign
                    .folders
                    .retain(|path, _| path.starts_with("/var/log/lamp"));
            });

            let rule = FaultRule::At(step, StepFaultKind::Fails);
            simulator.observer.lock().unwrap().rules = vec![rule];
            simulator.inventory = inventory("cluster: others\nprefix: two\nservices: { lamp: {} }");
            let _ = simulator.deploy_unverified().await;
            simulator.observer.lock().unwrap().rules.clear();
            simulator.inventory = inventory("cluster: others\nservices: { lamp: {} }");
            run_lifecycle_command(&mut simulator, &["destroy"]).await;

            let world = simulator.world.lock().unwrap();
            let host = "a".parse::<HostName>().unwrap();
            let damage = foreign.find_damage(&world.hosts[&host], true);
            assert!(damage.is_empty(), "failed at {step}: {damage:?}");
        });
    }
}
