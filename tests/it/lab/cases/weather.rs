//! `examples/weather` on five hosts: data flow through all layers, each host dies in turn under load, and a backup is
//! restored onto empty hosts. The example's own `check.py` judges. This takes 40 minutes on two cores, and 10 GB of memory.

use std::process::Command;
use std::time::{Duration, Instant};

use crate::golden::project;
use crate::lab::hosts::{HOSTS, Lab, address, ssh_config};
use crate::lab::laptop::{Laptop, Ran, Running, run_for, text};
use crate::lab::say;

use super::Done;

/// The longest that one command may take, in seconds.
const TIME_LIMIT: u64 = 3600;
/// How long a killed host stays off: long enough for every failover to end.
const OUTAGE: Duration = Duration::from_secs(75);

/// Deploys the example, kills each host, and restores a backup.
pub fn weather(lab: &mut Lab) -> Done {
    lab.bare();
    lab.spoiled();
    let laptop = Laptop::new();
    copy_example(&laptop);
    run_sdtd(&laptop, "deploy");
    laptop.expect_settled(&laptop.path("inventory.yaml"));
    run_check(&laptop, &[]);

    for host in HOSTS {
        kill_under_load(lab, &laptop, host);
    }
    run_check(&laptop, &["stores", "--record", "acknowledged"]);
    restore_onto_empty_hosts(lab, &laptop);
    Done::Passed
}

/// Copies the example to the laptop, with the lab's hosts in its inventory.
fn copy_example(laptop: &Laptop) {
    let example = project("examples/weather");
    let copy = format!("cp -R '{}'/. .", text(&example));
    run_for(&mut laptop.shell(&copy), 60).expect(0);
    let inventory = std::fs::read_to_string(example.join("inventory.yaml")).expect("the inventory");
    let ssh = format!("ssh: {{ config: {} }}", text(&ssh_config()));
    let mut inventory = inventory.replace("ssh: { user: pi }", &ssh);
    for host in HOSTS {
        inventory = inventory.replace(&format!("{host}.local"), &address(host));
    }
    laptop.inventory(&inventory);
}

/// Runs a command of sdtd, which must succeed, and says how long it took.
fn run_sdtd(laptop: &Laptop, arguments: &str) {
    let command = format!("sdtd {arguments} --yes --patience 4");
    let ran = run_for(&mut laptop.shell(&command), TIME_LIMIT).expect(0);
    say(&format!("weather: {arguments}: {} s", ran.took.as_secs()));
}

/// Returns `check.py` with these arguments, not started yet.
fn check_command(laptop: &Laptop, arguments: &[&str]) -> Command {
    let mut command = Command::new("python3");
    command
        .args(["check.py", "--hosts", &HOSTS.map(address).join(",")])
        .args(arguments)
        .current_dir(laptop.path(""));
    command
}

/// Runs `check.py`, which must succeed, and shows its figures.
fn run_check(laptop: &Laptop, arguments: &[&str]) -> Ran {
    let ran = run_for(&mut check_command(laptop, arguments), TIME_LIMIT).expect(0);
    say(&format!("weather:\n{}", ran.stdout));
    ran
}

/// Kills a host and boots it again while `check.py` watches the pages. The cluster must heal without a deploy.
fn kill_under_load(lab: &mut Lab, laptop: &Laptop, host: &str) {
    let watch = ["watch", "--record", "acknowledged"];
    let watcher = Running::start(&mut check_command(laptop, &watch));
    std::thread::sleep(Duration::from_secs(10));
    lab.run(&["kill", host]);
    std::thread::sleep(OUTAGE);
    lab.run(&["boot", host]);
    let deadline = Instant::now() + Duration::from_secs(900);
    loop {
        std::thread::sleep(Duration::from_secs(30));
        let status = laptop.run(&["status"]);
        if status.code == Some(0) {
            break;
        }
        let is_late = Instant::now() > deadline;
        assert!(!is_late, "{host} does not heal: {}", status.all());
    }
    watcher.interrupt();
    let watched = watcher.wait(TIME_LIMIT).expect(0);
    say(&format!("weather: {host} was killed:\n{}", watched.stdout));
}

/// Takes a backup, destroys the cluster, and restores it. Each store must count the same observations as before.
fn restore_onto_empty_hosts(lab: &mut Lab, laptop: &Laptop) {
    let now = run_for(&mut laptop.shell("date -u +%FT%TZ"), 60).expect(0);
    let until = now.stdout.trim();
    run_check(laptop, &["stores", "--until", until]);
    let before = run_check(laptop, &["counts", "--until", until]);
    run_sdtd(laptop, "backup --to backups");
    run_sdtd(laptop, "destroy");
    lab.bare();
    lab.spoiled();
    run_sdtd(laptop, "deploy");
    run_sdtd(laptop, "restore --from backups --replace");
    let after = run_check(laptop, &["counts", "--until", until]);
    assert_eq!(before.stdout, after.stdout);
    // This reads HDFS, and shows that the stream goes on from its restored checkpoints.
    run_check(laptop, &["stores", "--record", "acknowledged"]);
}
