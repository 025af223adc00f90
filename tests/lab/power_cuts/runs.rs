//! The power is cut while sdtd changes a cluster. Repeating the command then succeeds, and
//! `destroy` leaves nothing. `SDTD_SEED` varies the times of the cuts.

use std::time::Duration;

use crate::lab::connect::{psql_command, wait_for_query_result};
use crate::lab::custom_service::assert_nothing_left;
use crate::support::cli::{Cli, RunningCommand, run_with_timeout};
use crate::support::dashboard::wait_for;
use crate::support::harness::report_progress;
use crate::support::lab::Lab;
use crate::support::random::seeded_rng;

use super::{BOARDS, KRAFT_SERVICES, TOPIC, ZOOKEEPER_SERVICES, write_inventory};

const HOSTS: [&str; 4] = ["pi1", "pi2", "pi3", "pi4"];
/// The seconds that a run may take to notice that its hosts have rebooted.
const RUN_TIMEOUT: u64 = 600;

/// A cluster on fresh hosts, with the paths that the hosts had before the deploy.
struct Trial<'a> {
    lab: &'a mut Lab,
    cli: Cli,
    hosts: &'a [&'a str],
    paths_before: Vec<Vec<String>>,
}

impl<'a> Trial<'a> {
    fn begin(lab: &'a mut Lab, hosts: &'a [&'a str], services: &str) -> Self {
        lab.reset_hosts();
        let cli = Cli::new();
        write_inventory(&cli, hosts, services);
        let paths_before = hosts.iter().map(|host| lab.list_all_paths(host)).collect();
        Self {
            lab,
            cli,
            hosts,
            paths_before,
        }
    }

    /// Runs a command, cuts the power of `victims` once `is_due` holds or the command has ended,
    /// and runs it again.
    fn cut_when(
        &mut self,
        command: &[&str],
        victims: &[&str],
        mut is_due: impl FnMut(&Lab, &RunningCommand) -> bool,
    ) {
        let command = [command, &["--yes", "--verbose"]].concat();
        let mut running = RunningCommand::start(&mut self.cli.sdtd(&command));
        while !running.has_exited() && !is_due(self.lab, &running) {
            std::thread::sleep(Duration::from_millis(10));
        }
        let (moment, printed) = (running.elapsed(), running.stdout_so_far());
        self.lab.run(&[&["unplug"], victims].concat());
        self.lab.run(&[&["boot"], victims].concat());
        let first = running.wait(RUN_TIMEOUT);

        let last_line = printed.lines().last().unwrap_or_default().trim();
        report_progress(&format!(
            "{}: {victims:?} cut at {moment:.1?}, after `{last_line}`; exit {:?} after {:.0?}",
            command[0], first.code, first.took
        ));
        self.cli.run(&command).assert_success();
    }

    /// Cuts the power up to `max_ms` after `text` first appears in the command's output.
    fn cut_at_random(
        &mut self,
        command: &[&str],
        victims: &[&str],
        (text, max_ms): (&str, u64),
        rng: &mut fastrand::Rng,
    ) {
        let delay = Duration::from_millis(rng.u64(..max_ms));
        let mut seen_at = None;
        self.cut_when(command, victims, |_, running| {
            if seen_at.is_none() && running.stdout_so_far().contains(text) {
                seen_at = Some(running.elapsed());
            }
            seen_at.is_some_and(|at| running.elapsed() > at + delay)
        });
    }

    fn assert_up_to_date(&self) {
        self.cli.assert_up_to_date(&self.cli.path("inventory.yaml"));
    }

    fn destroy(self) {
        self.assert_up_to_date();
        self.cli.run(&["destroy", "--yes"]).assert_success();
        for (host, before) in self.hosts.iter().zip(&self.paths_before) {
            assert_nothing_left(host, before, &self.lab.list_all_paths(host));
            self.lab.on(
                host,
                "! grep -E '^(kafka|zookeeper):' /etc/passwd /etc/group",
            );
        }
    }
}

/// For each kind of run: the output that marks its first change, and how many milliseconds the rest
/// of the run takes on two cores.
const FIRST_DEPLOY_WINDOW: (&str, u64) = ("prepare hosts", 15_000);
const ROLL_WINDOW: (&str, u64) = ("restart kafka", 15_000);
const SCALING_WINDOW: (&str, u64) = ("Applying", 7_000);
const RESTORE_WINDOW: (&str, u64) = ("Restoring", 3_000);

pub fn a_first_deploy_resumes_after_all_hosts_lose_power(lab: &mut Lab) {
    let mut trial = Trial::begin(lab, &BOARDS, ZOOKEEPER_SERVICES);
    trial.cut_at_random(&["deploy"], &BOARDS, FIRST_DEPLOY_WINDOW, &mut seeded_rng());

    // The list of data folders is among the last files of a deploy.
    trial.lab.run(&[&["unplug"], &BOARDS[..]].concat());
    trial.lab.run(&[&["boot"], &BOARDS[..]].concat());
    for host in BOARDS {
        let held = trial.lab.on(host, "cat /var/lib/sdtd/lab/held");
        assert_eq!(held.lines().count(), 6, "{host}: {held}");
    }
    trial.cli.run(&["deploy", "--yes"]).assert_success();
    trial.destroy();
}

/// ZooKeeper writes its first snapshot without a sync, and then its epochs one by one.
pub fn zookeeper_forms_its_ensemble_after_a_power_cut_at_first_start(lab: &mut Lab) {
    let cli = super::deploy(lab, &BOARDS, "zookeeper: { servers: 3 }");
    let leftovers = [
        ": >snapshot.0; printf 0 >currentEpoch",
        "head -c 457 /dev/zero >snapshot.0; printf 1 | tee currentEpoch >acceptedEpoch",
        ": >snapshot.0; printf -- -1 | tee currentEpoch >acceptedEpoch",
    ];
    for host in BOARDS {
        lab.on(host, "systemctl stop zookeeper-server");
    }
    for (host, script) in BOARDS.into_iter().zip(leftovers) {
        let folder = "/var/lib/zookeeper/server/version-2";
        lab.on(
            host,
            &format!("cd {folder} && rm ./* && {{ {script}; }} && chown zookeeper: ./*"),
        );
        lab.on(host, "systemctl start zookeeper-server");
    }
    super::wait_until_healthy(&cli);
}

pub fn first_deploys_continue_after_cuts_at_random_moments(lab: &mut Lab) {
    let mut rng = seeded_rng();
    for round in 0..4 {
        let services = [KRAFT_SERVICES, ZOOKEEPER_SERVICES][round / 2];
        let victims = [&BOARDS[..], &BOARDS[1..2]][round % 2];
        let mut trial = Trial::begin(lab, &BOARDS, services);
        trial.cut_at_random(&["deploy"], victims, FIRST_DEPLOY_WINDOW, &mut rng);
        trial.destroy();
    }
}

pub fn a_roll_a_scaling_and_a_restore_continue_after_cuts(lab: &mut Lab) {
    let mut rng = seeded_rng();
    let mut trial = Trial::begin(lab, &HOSTS, ZOOKEEPER_SERVICES);
    trial.cli.run(&["deploy", "--yes"]).assert_success();
    let fill = format!("seq 200000 | sdtd produce {TOPIC} && sdtd backup --to backups --yes");
    run_with_timeout(&mut trial.cli.shell(&fill), 300).assert_success();

    for (requests, victims) in [(401, &HOSTS[..]), (402, &HOSTS[1..2])] {
        let config = format!("brokers: 3, config: {{ queued.max.requests: {requests} }}");
        write_inventory(
            &trial.cli,
            &HOSTS,
            &ZOOKEEPER_SERVICES.replace("brokers: 3", &config),
        );
        trial.cut_at_random(&["deploy"], victims, ROLL_WINDOW, &mut rng);
    }
    for (brokers, victims) in [("4", &HOSTS[..]), ("3", &HOSTS[1..2])] {
        trial.cut_at_random(
            &["scale", "--brokers", brokers],
            victims,
            SCALING_WINDOW,
            &mut rng,
        );
    }
    for victims in [&HOSTS[..], &HOSTS[1..2]] {
        let restore = ["restore", "--from", "backups", "--replace"];
        trial.cut_at_random(&restore, victims, RESTORE_WINDOW, &mut rng);
    }

    // "Restored" means that the messages are on the disks.
    trial.lab.run(&[&["unplug"], &HOSTS[..]].concat());
    trial.lab.run(&[&["boot"], &HOSTS[..]].concat());
    super::wait_until_healthy(&trial.cli);
    let compare = format!("seq 200000 >lines; sdtd consume {TOPIC} | sort -n | cmp - lines");
    run_with_timeout(&mut trial.cli.shell(&compare), 300).assert_success();
    trial.destroy();
}

/// dpkg refuses all work after an interruption, and lists packages that it has not configured.
pub fn an_installation_by_apt_continues_after_a_cut(lab: &mut Lab) {
    let moments = [
        "grep -qs 'Status: install ok unpacked' /var/lib/dpkg/updates/*",
        "grep -qs 'Status: install ok half-configured' /var/lib/dpkg/updates/*",
    ];
    for moment in moments {
        let mut trial = Trial::begin(lab, &BOARDS[..1], "postgresql: { servers: 1 }");
        trial.cut_when(&["deploy"], &BOARDS[..1], |lab, _| {
            lab.try_on("pi1", moment).code == Some(0)
        });
        trial.assert_up_to_date();
        assert_eq!(trial.lab.on("pi1", "dpkg --audit"), "");
        trial
            .lab
            .on("pi1", "! systemctl is-enabled --quiet postgresql");
    }
}

/// Patroni neither resumes a base backup nor deletes an incomplete one.
pub fn a_new_standby_is_cloned_again_after_a_cut(lab: &mut Lab) {
    let services =
        |servers| format!("zookeeper: {{ servers: 1 }}\n  postgresql: {{ servers: {servers} }}");
    let mut trial = Trial::begin(lab, &BOARDS[..1], &services(1));
    trial.cli.run(&["deploy", "--yes"]).assert_success();
    // About 300 MB, so that the throttled base backup takes several seconds.
    let fill = "create table filler as select lpad('', 1000) from generate_series(1, 280000)";
    trial.lab.on("pi1", &psql_command(fill));

    write_inventory(&trial.cli, &BOARDS[..2], &services(2));
    let freeze_clone = "cd /var/lib/sdtd-postgresql/server/main && test -d base \
        && ! test -e global/pg_control && systemctl kill --signal STOP postgresql-server && sync";
    let mut was_cloning = false;
    trial.cut_when(&["deploy"], &["pi2"], |lab, _| {
        std::thread::sleep(Duration::from_millis(500));
        was_cloning = lab.try_on("pi2", freeze_clone).code == Some(0);
        was_cloning
    });
    assert!(was_cloning, "the base backup ended before the cut");

    trial.assert_up_to_date();
    wait_for_query_result(trial.lab, "pi2", "select count(*) from filler", "280000");
}

/// Kafka's restart may take 15 minutes, which a run must not spend on a host that is off.
pub fn a_roll_ends_if_the_restarted_host_stays_off(lab: &mut Lab) {
    let services = |requests: u32| {
        let config = format!("brokers: 1, config: {{ queued.max.requests: {requests} }}");
        KRAFT_SERVICES.replace("brokers: 3", &config)
    };
    let cli = super::deploy(lab, &["pi1"], &services(400));
    let deploy = ["deploy", "--yes", "--accept-unavailable"];

    for (requests, is_interrupted, max_seconds) in [(401, false, 240), (402, true, 90)] {
        write_inventory(&cli, &["pi1"], &services(requests));
        let mut running = RunningCommand::start(&mut cli.sdtd(&deploy));
        wait_for("the broker's restart", 120, || {
            let printed = running.stdout_so_far();
            let is_restarted = printed.contains("pi1   restart kafka.node");
            is_restarted.then_some(()).ok_or(printed)
        });
        lab.run(&["unplug", "pi1"]);
        assert!(!running.has_exited());
        if is_interrupted {
            running.interrupt();
        }

        let output = running.wait(max_seconds);
        assert_ne!(output.code, Some(0));
        output.assert_contains(&["pi1 stopped answering", "SDTD-SSH-01"]);

        lab.run(&["boot", "pi1"]);
        super::wait_until_healthy(&cli);
        cli.run(&deploy).assert_success();
        cli.assert_up_to_date(&cli.path("inventory.yaml"));
    }
}
